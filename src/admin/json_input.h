/*
 * json_input.h - reads JSON that operators and their scripts write: bodies of requests, and the
 * file of workers.
 *
 * Such a text may hold API keys, so a message says where it is wrong but never quotes it. Pure; any
 * thread.
 */
#ifndef GV_ADMIN_JSON_INPUT_H
#define GV_ADMIN_JSON_INPUT_H

#include "grapevine/base/slice.h"

#include <jansson.h>

#define GV_JSON_INPUT_WHY_BYTES 200 /* of an error message, with its NUL */

/** The object in `text`; a new reference. NULL: `why` has the place and the likely cause. */
json_t *gv_json_input_parse(struct gv_slice text, char why[GV_JSON_INPUT_WHY_BYTES]);

/** Is `given` the field `name` in any spelling: "worker_type", "workerType", "Worker-Type"? */
bool gv_json_input_is_name(const char *given, const char *name);

/**
 * The field `name` of `object`, in any spelling; borrowed. NULL: it is absent or null, which
 * clients that are generated from a schema send for every field that they do not set.
 */
json_t *gv_json_input_find(const json_t *object, const char *name);

/** The text of `value` without blanks around it; borrowed. Empty also if it is no text. */
struct gv_slice gv_json_input_text(const json_t *value);

#endif
