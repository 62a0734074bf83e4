/*
 * relay.h - sends a worker's response to the client: status and header fields, with those that the
 * router adds, then the body as it arrives.
 *
 * The framing is chosen anew: Content-Length where the worker sent it, else chunks or HTTP/2
 * frames, or for HTTP/1.0 clients until the connection closes. While the client's queue is full,
 * the worker is not read. When nothing can be sent, the client is closed, which ends its request.
 *
 * An engine or the router (keep_alive.h) may keep a waiting stream alive. Then the head goes to the
 * client before there is output. The request can still be retried, but its status can no longer
 * change, so an error is sent as an event. A cut stream also ends with an error event. One thread.
 */
#ifndef GV_PROXY_RELAY_H
#define GV_PROXY_RELAY_H

#include "grapevine/api/cut_reason.h"
#include "grapevine/api/stream_position.h"
#include "grapevine/http/problem.h"
#include "grapevine/http/writer.h"
#include "proxy/retry/buffered_response.h"

/* Limit of responses, in ms: The wait for the end of a worker's response after the last event of
 * its stream. Beyond: The client gets the end, and the worker's connection is closed. */
#define GV_RELAY_LINGER_MS 1000u

struct gv_request;

struct gv_relay {
    uint64_t framing;    /* as in gv_writer_end_head() */
    uint64_t body_bytes; /* sent so far, without framing */
    /* The time from the last byte of the request to the first output; 0: none yet. */
    uint64_t first_byte_us;
    uint64_t stalled_since_ms; /* when the client stopped reading; 0: it reads */
    uint64_t quiet_bytes;      /* body_bytes at the last tick, see keep_alive.h */
    uint64_t quiet_since_ms;   /* when a tick last found that body_bytes had grown */
    uint64_t last_event_at_ms; /* when the event that ends the stream was sent; 0: not yet */
    struct gv_stream_position position; /* where the client is in the stream, if has_events */
    uint16_t status;
    bool has_events; /* the body is a stream of events of a known API, of no fixed length */
    bool close;      /* the client's connection ends with this answer */
    bool started;
    bool has_error; /* the stream has ended with an error event: nothing may follow */
};

/** Send the response head as the filters have changed it, with the `first` bytes of the body. */
void gv_relay_start(struct gv_request *request, struct gv_slice first);

/** Send the keep-alive `event`. If the client has no head yet, send the worker's head first. */
void gv_relay_keep_alive(struct gv_request *request, struct gv_slice event);

/** Send an `event` that the router has made. If the client has no head yet, first send the router's
 * own head with status 200, since the request may not have a worker yet. */
void gv_relay_own_event(struct gv_request *request, struct gv_slice event);

/** Send `body`, which the router has made, as the whole answer: events if the request is for a
 * stream, else JSON. The client must not have any output yet. */
void gv_relay_own_answer(struct gv_request *request, struct gv_slice body);

/** Send `problem` as the last event of a stream. This is for a client that has got a head with a
 * keep-alive event, but no output. */
void gv_relay_problem(struct gv_request *request, enum gv_problem problem);

/** Can the router insert an event now? The response must be an open stream that is between two
 * events and has had no error. */
bool gv_relay_can_add_event(const struct gv_request *request);

/** Send an error event which says that the answer is cut for `reason`. Returns whether the stream
 * now ends in an error event. */
bool gv_relay_cut(struct gv_request *request, enum gv_cut_reason reason);

/** Send a whole response of an earlier attempt, through the filters. If the client had a head
 * before, the caller must end the response. */
void gv_relay_buffered(struct gv_request *request, struct gv_buffered_response *buffered);

void gv_relay_body(struct gv_request *request, struct gv_slice bytes);

/** Set last_event_at_ms if the client has now got the event that ends its stream. Call this after
 * the output of the filters was sent. */
void gv_relay_note_last_event(struct gv_request *request);

/** The response is complete. */
void gv_relay_end(struct gv_request *request);

/** The client has read what was queued for it: read on from the worker. */
void gv_relay_resume(struct gv_request *request);

/** Has the client read nothing for --stream-idle-timeout-secs? */
bool gv_relay_is_stalled(const struct gv_request *request, uint64_t now_ms);

#endif
