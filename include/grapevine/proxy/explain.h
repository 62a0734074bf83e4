/*
 * explain.h - a dry run: which worker would get this request, and why?
 *
 * Uses the code of real requests up to the decision (routing/placement/placement.h), but reserves,
 * records and sends nothing. Any thread.
 */
#ifndef GV_PROXY_EXPLAIN_H
#define GV_PROXY_EXPLAIN_H

#include "grapevine/api/prompt.h"
#include "grapevine/proxy/proxy.h"
#include "grapevine/routing/names/fallback.h"
#include "grapevine/routing/placement/sides.h"

/* The decision for one leg. */
struct gv_explain_leg {
    enum gv_pool pool;
    char key[GV_KEY_MAX];           /* "pool::model" */
    char worker[GV_WORKER_URL_MAX]; /* the chosen one; "" when the rule is NONE */
    bool panics; /* no worker is healthy, so an unhealthy one was chosen (panic.h) */
    struct gv_decision decision; /* owns its candidates */
    uint64_t context_tokens; /* estimated context that the request needs; 0: no worker was chosen */
    uint64_t prompt_bytes;
    uint32_t passed_count;
    struct gv_passed_over passed[GV_PASSED_OVER_MAX];
};

/* The parts of the request head that affect the decision. Each may be empty. */
struct gv_explain_headers {
    struct gv_slice path;
    struct gv_slice routing_key; /* X-SMG-Routing-Key */
    struct gv_slice target;      /* X-SMG-Target-Worker */
    struct gv_slice priority;    /* X-SMG-Priority */
    struct gv_slice slo_ttft_ms; /* x-llm-d-slo-ttft-ms */
    struct gv_slice rank;        /* X-Data-Parallel-Rank */
    struct gv_slice tenant;      /* the tenant that an API key or a trusted header would name */
};

/* Whether the request would wait in the router, and for how long. Even if it would, the legs of
 * struct gv_explain name the workers that it would get without waiting. */
struct gv_explain_wait {
    enum gv_priority priority; /* the priority class that the request would get */
    const char *reason;   /* static: what the request would wait for; NULL: it would not wait */
    const char *meaning;  /* static: `reason` as a sentence */
    uint64_t ahead_count; /* waiting requests of the same or a higher class, at all nodes */
    uint64_t longest_ms;  /* for how long the oldest request of its queue has waited */
    uint64_t expected_ms; /* see gv_queues_expected_wait() */
    uint32_t target_ms;   /* its TTFT target; 0: none */
};

struct gv_explain {
    enum gv_problem problem; /* the error that the client would get, or GV_PROBLEM_NONE */
    char detail[GV_PLACEMENT_DETAIL_BYTES]; /* explains `problem`; "" without */
    char model[GV_WORKER_MODEL_MAX];
    /* The requested name, if a rule applies to it; else "". */
    char asked_model[GV_WORKER_MODEL_MAX];
    bool is_fallback;                          /* `model` is used in place of `preferred_model` */
    char preferred_model[GV_WORKER_MODEL_MAX]; /* the first choice of that rule */
    enum gv_fallback_reason fallback_reason;
    enum gv_side_reason side_reason; /* NONE unless the model has regular workers and pairs */
    uint32_t leg_count; /* 1; 2 with prefill and decode, in this order; 0 with some problems */
    enum gv_skip skip;  /* why prefill is skipped, so that a pair has only its decode leg */
    struct gv_explain_leg legs[2];
    struct gv_session session;
    struct gv_explain_wait wait;
    const struct gv_registry_view *view; /* a reference: the candidates point to its workers */
    struct gv_registry *registry;        /* borrowed */
};

/**
 * Decide for a request to `api` with `body` and `headers`.
 * On GV_OK `*explain` must be given to gv_explain_deinit(); also when `problem` is set.
 * Errors: GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_explain_init(struct gv_explain *explain,
                                        const struct gv_proxy_shared *shared, enum gv_api api,
                                        struct gv_slice body, struct gv_explain_headers headers);
void gv_explain_deinit(struct gv_explain *explain);

#endif
