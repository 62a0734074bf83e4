/*
 * ending.h - the last that a client gets of a request: the end of its answer, an error, or the news
 * that the answer is cut. And what becomes of its connection then.
 *
 * A stream of events that is cut ends in good order, behind an error event. Any other response, and
 * a stream whose client has a part of an event, can show that only by a broken connection.
 * One thread.
 */
#ifndef GV_PROXY_ENDING_H
#define GV_PROXY_ENDING_H

#include "proxy/request/request_internal.h"

enum gv_ending_kind {
    GV_ENDING_GONE = 0, /* the connection is not the request's to end */
    GV_ENDING_KEEP,     /* the response has ended, and another request may follow */
    GV_ENDING_CLOSE,    /* the response has ended, and has said that none may */
    GV_ENDING_CUT,      /* see gv_client_cut() */
    GV_ENDING_RESET     /* see gv_client_reset() */
};

struct gv_ending {
    enum gv_ending_kind kind;
    enum gv_outcome outcome;
};

/** The retry state machine has ended the request with `effects`: send the rest of the response. */
struct gv_ending gv_ending_send(struct gv_request *request, const struct gv_retry_effects *effects);

/** The client has no request any more: go on with its connection, or end it. */
void gv_ending_leave(struct gv_client *client, struct gv_ending ending);

/** The connection has sent `problem` to the client, for a body that was still arriving. The access
 * log gets it when the request ends. */
static inline void gv_ending_note_refusal(struct gv_request *request, enum gv_problem problem)
{
    request->problem = problem;
}

#endif
