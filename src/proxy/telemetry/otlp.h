/*
 * otlp.h - spans in the JSON encoding of the OpenTelemetry protocol (OTLP).
 *
 * A request to a collector is gv_otlp_begin(), spans with commas between them, and GV_OTLP_END.
 * The text is written directly, because a tree of jansson would take a hundred allocations a span
 * on a data loop. Pure.
 */
#ifndef GV_PROXY_OTLP_H
#define GV_PROXY_OTLP_H

#include "grapevine/base/buf.h"

#define GV_OTLP_END            "]}]}]}"
#define GV_OTLP_TEXT_BYTES     512 /* longer texts are cut */
#define GV_OTLP_ATTRIBUTES_MAX 20

struct gv_otlp_attribute {
    const char *key;      /* static */
    struct gv_slice text; /* borrowed; empty: the value is `number` */
    uint64_t number;
};

struct gv_otlp_attributes {
    struct gv_otlp_attribute items[GV_OTLP_ATTRIBUTES_MAX];
    size_t count;
};

/* With the numbers of OTLP's SpanKind. */
enum gv_otlp_kind {
    GV_OTLP_INTERNAL = 1,
    GV_OTLP_INBOUND = 2,
    GV_OTLP_OUTBOUND = 3
};

/* All pointers are borrowed. */
struct gv_otlp_span {
    uint64_t trace_id[2];
    uint64_t id;
    uint64_t parent_id;    /* 0: it is the root */
    struct gv_slice state; /* W3C tracestate; may be empty */
    const char *name;
    enum gv_otlp_kind kind;
    uint64_t start_us; /* since 1970, as `end_us` */
    uint64_t end_us;
    const char *error;                           /* NULL: it did not fail */
    const struct gv_otlp_attributes *attributes; /* NULL: none */
};

/** Add an attribute. An empty text is left out. Bytes that are not UTF-8 will be sent as U+FFFD. */
void gv_otlp_add_bytes(struct gv_otlp_attributes *to, const char *key, struct gv_slice text);
void gv_otlp_add_text(struct gv_otlp_attributes *to, const char *key, const char *text);
void gv_otlp_add_number(struct gv_otlp_attributes *to, const char *key, uint64_t number);

/** Append all that precedes the first span; `resource` describes this process. Errors: as
 * gv_buf_append(); a part may have been appended. */
GV_MUST_USE enum gv_err gv_otlp_begin(struct gv_buf *out,
                                      const struct gv_otlp_attributes *resource);

/** Append one span. Errors: as above. */
GV_MUST_USE enum gv_err gv_otlp_encode(struct gv_buf *out, const struct gv_otlp_span *span);

/** How many spans does a collector's answer of success say that it has rejected? */
uint64_t gv_otlp_rejected_count(struct gv_slice answer);

/** The text to log from a collector's answer: the message of an error or of a partial success, or
 * the whole answer if it is not JSON. Borrowed, and still escaped as JSON; empty if there is none.
 */
struct gv_slice gv_otlp_message(struct gv_slice answer);

#endif
