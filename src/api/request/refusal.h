/*
 * refusal.h - says in an error message what is wrong with a JSON body: which value, or which place.
 *
 * Pure.
 */
#ifndef GV_API_REFUSAL_H
#define GV_API_REFUSAL_H

#include "api/request/json.h"
#include "grapevine/api/prompt.h"

/** Describe a value of the wrong type: `what` is its place, `wanted` the type it must have. */
void gv_refusal_value(char detail[GV_PROMPT_DETAIL_BYTES], const char *what, enum gv_json_kind kind,
                      struct gv_slice raw, const char *wanted);

/** The same for a whole body that is valid JSON, but no object. */
void gv_refusal_body(char detail[GV_PROMPT_DETAIL_BYTES], struct gv_slice body);

/** gv_json_read() has just called `body` invalid: describe why, or at least where. */
void gv_refusal_json(char detail[GV_PROMPT_DETAIL_BYTES], const struct gv_json *json,
                     struct gv_slice body);

#endif
