/*
 * end_check.h - finds out whether a shutdown of vLLM has cut an answer that it calls complete.
 *
 * Nothing in a response tells, and /health still answers at that moment. But vLLM closes the thread
 * pool of its tokenizer before it tells its core to stop, so one small question clears almost every
 * answer. With --shutdown-timeout that pool is closed as well, while answers still end well. Only
 * an engine that has counted an abort, and that dies right afterwards, has cut the answer.
 *
 *     TOKENIZER --no answer, or a failure--> COUNT --not 0--> TOKENIZER_AGAIN --> HEALTH --> cut
 *         |                                    |              (unless it has        |
 *         | it works                           | 0             failed already)      | it lives on
 *         v                                    v                     |              v
 *       whole                                whole                 whole          whole
 *
 * An engine that is merely slow or silent has not cut the answer.
 *
 * These questions show nothing if another process answers them. That happens when the end is read
 * late, for a slow client or after a pause of the node, and the engine has been restarted. The last
 * two functions find that out.
 *
 * Pure: the caller asks.
 */
#ifndef GV_ENGINES_END_CHECK_H
#define GV_ENGINES_END_CHECK_H

#include "grapevine/upstream/http_call.h"

#define GV_END_CHECK_QUICK_MS 200u   /* for the first question, which long prompts can delay */
#define GV_END_CHECK_SLOW_MS  10000u /* for each of the others */
#define GV_END_CHECK_DEATH_MS 3000u  /* an engine that lives this much longer is draining */
#define GV_END_CHECK_CLOCK_MS 1000u  /* by which an engine may report its start too early */

enum gv_end_check_step {
    GV_END_CHECK_TOKENIZER = 0,
    GV_END_CHECK_COUNT,
    GV_END_CHECK_TOKENIZER_AGAIN,
    GV_END_CHECK_HEALTH
};

enum gv_end_check_result {
    GV_END_CHECK_ASK = 0,
    GV_END_CHECK_ASK_LATER, /* after a short pause */
    GV_END_CHECK_WHOLE,
    GV_END_CHECK_CUT
};

/* All zero: nothing was asked yet. */
struct gv_end_check {
    enum gv_end_check_step step;
    bool is_stopping;     /* the tokenizer has said so */
    uint64_t lives_at_ms; /* with HEALTH: from then on, the engine is taken to live on */
};

/** The next question, without its worker and its callback. */
struct gv_http_call_request gv_end_check_question(const struct gv_end_check *check);

/** Take the outcome of that question. */
enum gv_end_check_result gv_end_check_take(struct gv_end_check *check,
                                           const struct gv_http_call_response *response,
                                           uint64_t now_ms);

/** The question when the engine's process has started, without its worker and its callback. */
struct gv_http_call_request gv_end_check_start_question(void);

/** Does the outcome of that question show another process than the one that was sent a request at
 * `sent_wall_ms`? */
bool gv_end_check_has_restarted(const struct gv_http_call_response *response,
                                uint64_t sent_wall_ms);

#endif
