/*
 * loose_value.h - reads a request's booleans and integers in every spelling that engines accept.
 *
 * Any other value yields false or 0, and is left for the engine to refuse. The only error is
 * GV_EINVAL, for invalid JSON. Pure.
 */
#ifndef GV_API_LOOSE_VALUE_H
#define GV_API_LOOSE_VALUE_H

#include "api/request/json.h"

/** Read a boolean. Values such as 1, "yes" and "on" are true, too. */
GV_MUST_USE enum gv_err gv_loose_flag(struct gv_json_value *value, bool *flag);

/** Read a boolean, or an array with one per prompt of a batch. `*is_any` says whether any is
 * true. */
GV_MUST_USE enum gv_err gv_loose_flags(struct gv_json_value *value, bool *is_any);

/** Read a non-negative integer, which may also be written as 3.0 or "3". */
GV_MUST_USE enum gv_err gv_loose_count(struct gv_json_value *value, uint32_t *count);

#endif
