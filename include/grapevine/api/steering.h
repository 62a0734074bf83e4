/*
 * steering.h - the fields and headers by which a router steers an engine, and their removal from
 * the request of a client.
 *
 * They tell an engine from which host to fetch a KV cache, under which transfer id, and on which
 * rank to compute. Engines trust them, and some stop on an incomplete one. A name is recognised in
 * every spelling that an engine accepts: escaped, repeated, in any letter case (Go's JSON decoder),
 * and inside objects that engines merge into the request, such as "sampling_params". Pure; any
 * thread.
 */
#ifndef GV_API_STEERING_H
#define GV_API_STEERING_H

#include "grapevine/base/buf.h"

/* How much is removed. Each level includes the previous one. */
enum gv_steering {
    GV_STEERING_NONE = 0,
    GV_STEERING_PAIRS, /* the fields that a prefill/decode router sets */
    GV_STEERING_TENANT /* also those that affect other clients' requests, caches and models */
};

bool gv_steering_has_header(enum gv_steering steering, struct gv_slice name);

/** Is the unescaped member `name` a steering field, or an object that may contain one? */
bool gv_steering_concerns(struct gv_slice name);

/** Overwrite the steering fields in `body` with spaces; no other byte moves. Returns false if the
 * body is not one valid JSON object in UTF-8. It may then be partly changed, and must not be
 * sent. */
GV_MUST_USE bool gv_steering_remove(enum gv_steering steering, struct gv_buf *body);

/** Could an engine parse a body that starts with `beginning` as a JSON object? Most engines ignore
 * the Content-Type, and Python also detects UTF-16 and UTF-32. */
bool gv_steering_may_be_object(struct gv_slice beginning);

#define GV_STEERING_FORM_FIELD "vllm_xargs" /* the only form field that can steer */

/** Search the next `bytes` of a form for GV_STEERING_FORM_FIELD. A form is forwarded as it arrives,
 * so the field can be detected but not removed. `*matched` starts at 0, and carries a partial match
 * from call to call. */
bool gv_steering_is_in_form(struct gv_slice bytes, uint8_t *matched);

#endif
