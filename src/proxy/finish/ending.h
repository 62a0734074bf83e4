/*
 * ending.h - sends the last part of a response: the end of the answer, an error, or the notice that
 * the answer is cut. Then it keeps or closes the client's connection.
 *
 * A response that fails after its head has said 200 never ends normally: its transfer is aborted,
 * which every HTTP client notices. A stream of events first gets an error event with the reason,
 * unless its client has got only a part of an event. One thread.
 */
#ifndef GV_PROXY_ENDING_H
#define GV_PROXY_ENDING_H

#include "proxy/request/request_internal.h"

enum gv_ending_kind {
    GV_ENDING_GONE = 0, /* the connection has ended or is being ended by other code */
    GV_ENDING_KEEP,     /* the response has ended, and another request may follow */
    GV_ENDING_CLOSE,    /* the response has ended, and the connection is closed after it */
    GV_ENDING_ABORT,    /* the stream has ended in an error event; see gv_client_abort() */
    GV_ENDING_CUT,      /* the response is incomplete; see gv_client_cut() */
    GV_ENDING_RESET     /* it is incomplete and has no framing; see gv_client_reset() */
};

struct gv_ending {
    enum gv_ending_kind kind;
    enum gv_outcome outcome;
};

/** The retry state machine has ended the request with `effects`: send the rest of the response. */
struct gv_ending gv_ending_send(struct gv_request *request, const struct gv_retry_effects *effects);

/** Keep or end the client's connection as `ending` says. Call this after the request has ended. */
void gv_ending_leave(struct gv_client *client, struct gv_ending ending);

/** Note for the access log that gv_client_refuse() has sent `problem` to the client while the
 * request's body was still arriving. */
static inline void gv_ending_note_refusal(struct gv_request *request, enum gv_problem problem)
{
    request->problem = problem;
}

#endif
