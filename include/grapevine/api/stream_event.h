/*
 * stream_event.h - reads one event of a streamed answer: a chunk of /v1/chat/completions or
 * /v1/completions, or an event of SGLang's /generate.
 *
 * Few events are read, see transcript.h. All slices are borrowed from the event. Pure.
 */
#ifndef GV_API_STREAM_EVENT_H
#define GV_API_STREAM_EVENT_H

#include "grapevine/api/cut_reason.h"
#include "grapevine/api/prompt.h"
#include "grapevine/base/slice.h"

struct gv_stream_event {
    struct gv_slice json; /* the data of the event; what follows are parts of it, as raw JSON. Empty
                             where it is absent or null */
    struct gv_slice id;
    struct gv_slice created;
    struct gv_slice model;
    struct gv_slice usage;     /* the object with the token counts; of /generate, its meta_info */
    struct gv_slice delta;     /* of a chat */
    struct gv_slice finish;    /* the finish reason */
    struct gv_slice ids;       /* of /generate: the array output_ids */
    struct gv_slice text;      /* the inside of the string; data is NULL when there is none */
    struct gv_slice reasoning; /* the same of the reasoning of a chat */
    bool is_known;             /* it has the members of an answer to this API */
    bool has_choice;           /* it has a part of the answer, maybe an empty one */
    bool has_role;
    bool is_done;             /* "[DONE]" */
    bool is_error;            /* an error took the place of the answer */
    enum gv_cut_reason limit; /* an answer with this event cannot be continued behind it */
};

/**
 * Take the first complete event, with the blank line that ends it, from the front of `*bytes`.
 * false: there is none.
 */
bool gv_stream_event_next(struct gv_slice *bytes, struct gv_slice *event);

/** The bytes of `bytes` up to the end of its last complete event. */
size_t gv_stream_event_whole_bytes(struct gv_slice bytes);

/** Read an event of the answer to `api`. false: it has no data, such as a comment. */
bool gv_stream_event_read(enum gv_api api, struct gv_slice bytes, struct gv_stream_event *event);

/** The number `name` in the usage of an event; 0: there is none. */
uint64_t gv_stream_event_count(const struct gv_stream_event *event, const char *name);

#endif
