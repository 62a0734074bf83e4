/*
 * relay.h - sends a worker's response to the client: status and header fields, with those that the
 * router adds, then the body as it arrives.
 *
 * The framing is chosen anew: Content-Length where the worker sent it, else chunks or HTTP/2
 * frames, or for HTTP/1.0 clients until the connection closes. While the client's queue is full,
 * the worker is not read. When nothing can be sent, the client is closed, which ends its request.
 *
 * An engine or the router (keep_alive.h) may keep a waiting stream alive. Then the head goes to the
 * client before there is output. The request can still be retried, but an error has to become an
 * event. So does the news that a stream is cut. One thread.
 */
#ifndef GV_PROXY_RELAY_H
#define GV_PROXY_RELAY_H

#include "grapevine/api/cut_reason.h"
#include "grapevine/api/stream_position.h"
#include "grapevine/http/problem.h"
#include "grapevine/http/writer.h"
#include "proxy/retry/buffered_response.h"

/* Limit of answers, in ms: The wait for the end of a worker's response behind the last event of its
 * stream. Beyond: The client gets the end, and the worker's connection is closed. */
#define GV_RELAY_LINGER_MS 1000u

struct gv_request;

struct gv_relay {
    uint64_t framing;          /* as in gv_writer_end_head() */
    uint64_t body_bytes;       /* sent so far, without framing */
    uint64_t first_byte_us;    /* from the end of the request to the first output; 0: none yet */
    uint64_t stalled_since_ms; /* when the client stopped reading; 0: it reads */
    uint64_t quiet_bytes;      /* body_bytes at the last tick, see keep_alive.h */
    uint64_t quiet_since_ms;   /* the tick that has last seen them grow */
    uint64_t last_event_at_ms; /* when the last event of a stream was sent; 0: it was not */
    struct gv_stream_position position; /* if has_events */
    uint16_t status;
    bool has_events; /* the body is a stream of events of a known API, of no fixed length */
    bool close;      /* the client's connection ends with this answer */
    bool started;
    bool has_error; /* the stream has ended with an error event: nothing may follow */
};

/** Send the head that the filters have left, with the `first` bytes of the body. */
void gv_relay_start(struct gv_request *request, struct gv_slice first);

/** Send `event`, which only keeps the stream of the answer's leg alive, and first the head. */
void gv_relay_keep_alive(struct gv_request *request, struct gv_slice event);

/** The same for an event of the router, with a head of the router. There may be no worker yet. */
void gv_relay_own_event(struct gv_request *request, struct gv_slice event);

/** The client has the head of a stream and no output: end it with an error of the router. */
void gv_relay_problem(struct gv_request *request, enum gv_problem problem);

/** May an event of the router follow what the client has? */
bool gv_relay_can_add_event(const struct gv_request *request);

/** The answer is cut for `reason`: say so in an error event, and end the response. false: it has
 * not ended, and only a broken connection tells the client that it is incomplete. */
bool gv_relay_cut(struct gv_request *request, enum gv_cut_reason reason);

/** Send a whole response of an earlier attempt, through the filters. */
void gv_relay_buffered(struct gv_request *request, struct gv_buffered_response *buffered);

void gv_relay_body(struct gv_request *request, struct gv_slice bytes);

/** All that the worker has sent has passed the filters: note whether that ends the stream. */
void gv_relay_note_last_event(struct gv_request *request);

/** The response is complete. */
void gv_relay_end(struct gv_request *request);

/** The client has read what was queued for it: read on from the worker. */
void gv_relay_resume(struct gv_request *request);

/** Has the client read nothing for --stream-idle-timeout-secs? */
bool gv_relay_is_stalled(const struct gv_request *request, uint64_t now_ms);

#endif
