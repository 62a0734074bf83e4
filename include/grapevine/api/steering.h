/*
 * steering.h - the fields and headers by which a router steers an engine, and their removal from
 * the request of a client.
 *
 * They tell an engine from which host to read a KV cache, under which number, and on which rank to
 * compute. Engines trust them, and some stop at an incomplete one. A name counts in every spelling
 * that an engine accepts: with escapes, repeated, in any case as for Go's JSON decoder, and inside
 * the objects that engines merge into a request, such as "sampling_params". Pure; any thread.
 */
#ifndef GV_API_STEERING_H
#define GV_API_STEERING_H

#include "grapevine/base/buf.h"

/* What is removed. Each includes the one before. */
enum gv_steering {
    GV_STEERING_NONE = 0,
    GV_STEERING_PAIRS, /* what a router of prefill and decode workers sets */
    GV_STEERING_TENANT /* also what reaches the requests, caches and models of other clients */
};

bool gv_steering_has_header(enum gv_steering steering, struct gv_slice name);

/** May gv_steering_remove() change a body for its member `name`, which has no escapes? */
bool gv_steering_concerns(struct gv_slice name);

/** Overwrite the fields in the JSON object `body` with blanks; all other bytes stay where they are.
 * false: it is not one valid object in UTF-8, may be partly changed, and must not be sent. */
GV_MUST_USE bool gv_steering_remove(enum gv_steering steering, struct gv_buf *body);

/** Could an engine read a body that begins so as a JSON object? Most ignore the Content-Type, and
 * Python detects UTF-16 and UTF-32. */
bool gv_steering_may_be_object(struct gv_slice beginning);

#define GV_STEERING_FORM_FIELD                                                                     \
    "vllm_xargs" /* the one field of a form that may hold such fields                              \
                  */

/** Look for that name in the next `bytes` of a form, which cannot be changed since it is sent on
 * while it arrives. `*matched` is 0 at its beginning, and is kept between the calls. */
bool gv_steering_is_in_form(struct gv_slice bytes, uint8_t *matched);

#endif
