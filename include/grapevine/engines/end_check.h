/*
 * end_check.h - finds out whether vLLM's shutdown has cut an answer that it reports as complete.
 *
 * The response does not show it, and /health still succeeds at that moment. But vLLM closes its
 * tokenizer's thread pool before it stops its core, so a working /detokenize proves that the answer
 * is whole. That settles almost every case. With --shutdown-timeout the pool is closed while
 * answers still end normally. So an answer counts as cut only if /metrics has counted an abort
 * (COUNT) and the engine dies right afterwards (HEALTH).
 *
 *     TOKENIZER --no answer, or a failure--> COUNT --not 0--> TOKENIZER_AGAIN --> HEALTH --> cut
 *         |                                    |              (unless it has        |
 *         | it works                           | 0             failed already)      | it lives on
 *         v                                    v                     |              v
 *       whole                                whole                 whole          whole
 *
 * An engine that is merely slow or silent has not cut the answer.
 *
 * The check is meaningless if the engine has been restarted before the end is read, which can
 * happen with a slow client or after a pause of the node. gv_end_check_has_restarted() detects
 * that.
 *
 * Pure: the caller sends the requests.
 */
#ifndef GV_ENGINES_END_CHECK_H
#define GV_ENGINES_END_CHECK_H

#include "grapevine/upstream/http_call.h"

#define GV_END_CHECK_QUICK_MS 200u   /* timeout of the first request */
#define GV_END_CHECK_SLOW_MS  10000u /* timeout of each later request */
#define GV_END_CHECK_DEATH_MS 3000u  /* an engine that survives this long is only draining */
#define GV_END_CHECK_CLOCK_MS 1000u  /* how much too early a reported start time may be */

enum gv_end_check_step {
    GV_END_CHECK_TOKENIZER = 0,
    GV_END_CHECK_COUNT,
    GV_END_CHECK_TOKENIZER_AGAIN,
    GV_END_CHECK_HEALTH
};

enum gv_end_check_result {
    GV_END_CHECK_ASK = 0,
    GV_END_CHECK_ASK_LATER, /* send the next request after a short pause */
    GV_END_CHECK_WHOLE,
    GV_END_CHECK_CUT
};

/* Zero it before the first request. */
struct gv_end_check {
    enum gv_end_check_step step;
    bool is_stopping;     /* the tokenizer's error has mentioned a shutdown */
    uint64_t lives_at_ms; /* an engine that is still healthy at this time has not cut the answer */
};

/** Return the next request to send. The caller fills in the worker and the callback. */
struct gv_http_call_request gv_end_check_question(const struct gv_end_check *check);

/** Process the response to gv_end_check_question(), and say what to do next. */
enum gv_end_check_result gv_end_check_take(struct gv_end_check *check,
                                           const struct gv_http_call_response *response,
                                           uint64_t now_ms);

/** Return the request for the engine's start time. The caller fills in worker and callback. */
struct gv_http_call_request gv_end_check_start_question(void);

/** Does the response to gv_end_check_start_question() show that the engine has restarted since the
 * client's request was sent to it, at `sent_wall_ms`? */
bool gv_end_check_has_restarted(const struct gv_http_call_response *response,
                                uint64_t sent_wall_ms);

#endif
