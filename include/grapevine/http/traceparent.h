/* traceparent.h - the header field `traceparent` of W3C Trace Context. Pure. */
#ifndef GV_HTTP_TRACEPARENT_H
#define GV_HTTP_TRACEPARENT_H

#include "grapevine/http/head.h"

#define GV_TRACEPARENT_BYTES   56 /* of a value of version 0, with NUL */
#define GV_TRACEPARENT_SAMPLED 1u /* the caller may have recorded its span */
#define GV_TRACEPARENT_RANDOM  2u /* the last 7 bytes of the trace id are random */

struct gv_traceparent {
    uint64_t trace_id[2]; /* the high half first; not both 0 */
    uint64_t span_id;     /* not 0 */
    uint8_t flags;        /* the two above; unknown ones are not passed on */
};

/** Read a value. Of a later version, the fields of version 0 are read. false: it is invalid. */
bool gv_traceparent_parse(struct gv_slice value, struct gv_traceparent *parent);

/** Read the field of a request. false: it is missing, invalid or repeated. */
bool gv_traceparent_find(const struct gv_head *head, struct gv_traceparent *parent);

/** Write a value of version 0. */
void gv_traceparent_format(const struct gv_traceparent *parent, char text[GV_TRACEPARENT_BYTES]);

#endif
