/*
 * relay.h - passes a worker's response on to the client: status and header fields, then the body as
 * it arrives.
 *
 * Body bytes are passed on unchanged and at once. The framing is chosen anew: Content-Length where
 * the worker sent it, else chunks or HTTP/2 frames, or for HTTP/1.0 clients until the connection
 * closes. One thread.
 */
#ifndef GV_PROXY_RELAY_H
#define GV_PROXY_RELAY_H

#include "proxy/client/client.h"

struct gv_relay {
    struct gv_client *client; /* borrowed */
    uint64_t framing;         /* as in gv_writer_end_head() */
    uint64_t body_bytes;      /* sent so far, without framing */
    bool close;               /* the client's connection ends with this answer */
    bool started;
};

struct gv_relay_start {
    const struct gv_head *answer; /* the head of the worker's response */
    struct gv_slice extra;        /* header lines to add, each with CRLF; may be empty */
    struct gv_slice first;        /* first body bytes; may be empty */
};

/**
 * Send the head with the first body bytes.
 * Errors: GV_EFULL the bytes are queued, but the worker must be paused; GV_ECLOSED, GV_ENOMEM,
 * GV_EINVAL the response cannot be sent.
 */
GV_MUST_USE enum gv_err gv_relay_start(struct gv_relay *relay, struct gv_client *client,
                                       const struct gv_relay_start *start);

/** Send body bytes. Errors: as gv_relay_start(). */
GV_MUST_USE enum gv_err gv_relay_body(struct gv_relay *relay, struct gv_slice bytes);

/** The response is complete. Errors: as gv_relay_start(). */
GV_MUST_USE enum gv_err gv_relay_end(struct gv_relay *relay);

#endif
