/*
 * prompt_wait.h - measure an engine while prompts wait there, by its own token counters.
 *
 * A slow engine soon has a queue of prompts that never ends, so none of its steps can be timed
 * alone (pace.h). A span compares the time for which prompts waited with all the work that the
 * engine has counted meanwhile. That includes cache misses that no node expected and the requests
 * of other clients, and all nodes get the same counters.
 *
 * Pure: the caller passes the time in.
 */
#ifndef GV_ROUTING_PROMPT_WAIT_H
#define GV_ROUTING_PROMPT_WAIT_H

#include "grapevine/routing/health/pace.h"

/* A span is at least this long, so that the delay of a report matters little. */
#define GV_PROMPT_WAIT_SPAN_MS 2000u
/* While prompts wait for most of the time, the counters are polled this often. */
#define GV_PROMPT_WAIT_POLL_MS (GV_PACE_WINDOW_MS / 4)
/* An engine that runs nothing although a prompt has waited this long is held up by something else,
 * such as the decode worker of a pair. */
#define GV_PROMPT_WAIT_IDLE_MS 1000u

struct gv_prompt_wait_facts {
    bool has_prompts;     /* a request of the cluster is known to wait for its first token */
    double context_bytes; /* the mean length of the prompts at the worker */
    double tokens_per_ms; /* the best prefill speed that nodes have measured */
    bool generates;       /* it is no prefill worker */
    /* The rest is of the engine's last report; see struct gv_load_report. */
    uint64_t polled_at_ms;
    uint32_t running, prefilled_tokens, generated_tokens;
};

/* The state for one worker; zeroed memory is its start. */
struct gv_prompt_wait {
    uint64_t stepped_at_ms;
    uint64_t prompts_since_ms; /* 0: none waits */
    uint32_t seen_tokens;      /* `prefilled_tokens` at the last step */
    /* SGLang's prefill workers never report a running request, so they would always seem idle. */
    bool has_run;
    /* The rest is of the open span. */
    uint64_t began_at_ms; /* when its first prompt waited */
    double waited_ms;
    double context_byte_ms;
    double unfinished_tokens; /* counted before it, but perhaps computed in it */
    uint32_t running, prefilled_tokens, generated_tokens; /* at its start */
    bool has_idled;
};

/** Call this several times a second. Returns true if a span has ended, and fills `span` then. */
bool gv_prompt_wait_step(struct gv_prompt_wait *meter, const struct gv_prompt_wait_facts *facts,
                         uint64_t now_ms, struct gv_pace_span *span);

/** Have prompts waited for so much of the open span that its end should be hurried by a poll? */
bool gv_prompt_wait_wants_poll(const struct gv_prompt_wait *meter, uint64_t now_ms);

#endif
