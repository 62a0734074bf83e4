/*
 * stream_position.h - where a client is in its stream of events, so that the router can add events
 * of its own: one that keeps the stream alive, or an error that ends it (verdict.h).
 *
 * It sees the bytes that the client gets, whichever worker and filter they come from, and whether
 * or not a transcript is kept. Numbers and names are read from whole events, which is
 * how a stream is relayed. Pure.
 */
#ifndef GV_API_STREAM_POSITION_H
#define GV_API_STREAM_POSITION_H

#include "grapevine/api/api.h"

#define GV_STREAM_NAME_BYTES_MAX 256u /* a longer id or model name is treated as absent */

/* Zero it before the first byte goes to the client. */
struct gv_stream_position {
    /* Owned: the answer's "id", "created_at" and "model" as JSON members, for an error event. Kept
     * only in APIs that number their events, and NULL until the client has received them. */
    char *names;
    uint32_t next_number; /* the sequence number that the next event must have */
    uint8_t tail[3];      /* the last bytes sent, which show whether an event has ended */
    uint8_t number_at;    /* bytes from the last sequence number to the end of its event */
    bool has_bytes;
};

/** Note that `bytes` are sent to the client. `api` must have an answer format. */
void gv_stream_position_advance(struct gv_stream_position *position, enum gv_api api,
                                struct gv_slice bytes);

/** Has the client received only complete events, so that the router may insert one? */
bool gv_stream_position_is_between_events(const struct gv_stream_position *position);

/** Free the memory. Harmless when repeated. */
void gv_stream_position_deinit(struct gv_stream_position *position);

#endif
