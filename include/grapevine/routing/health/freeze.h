/*
 * freeze.h - tell an engine that computes nothing from one that is busy, while both answer probes.
 *
 * Progress is a token of any stream, a change in the engine's own counters, or the response to a
 * canary, which is a request for one token. Each covers a case that the others miss. A full engine
 * queues the canary, and a chunked prefill yields no token, but in both cases the counters move. An
 * engine whose requests wait for something else, such as a prefill worker, answers the canary.
 *
 *     a request is in flight                            any progress starts this again
 *     |--- limit / 4 ---|--- limit / 4 ---|--- limit / 4 ---|--- limit / 4 ---| FROZEN
 *                      poll          poll, canary          poll              poll
 *
 * The time keeps running when the clients give up. A prefill that is not chunked shows no progress
 * at all, so the limit is at least the time that the queued prompts may take. An engine whose
 * counters cannot be read is never frozen; silence.h covers one that answers nothing.
 *
 * Pure: the caller passes the time in, polls, and sends the canary.
 */
#ifndef GV_ROUTING_FREEZE_H
#define GV_ROUTING_FREEZE_H

#include <stdint.h>

#define GV_FREEZE_POLLS 4u /* within the limit */

struct gv_freeze_facts {
    bool has_requests;     /* any node has a request in flight at the worker */
    bool has_output;       /* a token or a canary's response has arrived since the last step */
    uint32_t counters;     /* a hash of the counters in the latest poll; 0: unknown */
    uint64_t polled_at_ms; /* the time of that poll */
    uint64_t prefill_ms;   /* how long the prompts that are queued now may take */
};

/* The state for one worker; zeroed memory is its start. */
struct gv_freeze {
    uint64_t since_ms;     /* the worker has owed progress since then; 0: it owes none */
    uint64_t due_at_ms;    /* a poll from then on that shows no progress makes it frozen */
    uint64_t polled_at_ms; /* the time of `counters` */
    uint32_t counters;
    bool had_requests;
    bool is_suspect;   /* the caller must keep a canary in flight */
    bool is_confirmed; /* it has answered a poll since it became suspect, but no canary */
    bool is_frozen;    /* it is also suspect */
};

/** Advance to `now_ms`. `limit_ms` is above 0. */
void gv_freeze_step(struct gv_freeze *freeze, const struct gv_freeze_facts *facts,
                    uint64_t limit_ms, uint64_t now_ms);

/** When the counters should be polled next; UINT64_MAX: they are not needed. */
uint64_t gv_freeze_poll_at_ms(const struct gv_freeze *freeze, uint64_t limit_ms);

#endif
