/*
 * loose_value.h - reads the flags and counts of a request in every spelling that engines take.
 *
 * A value that is none of them gives false or 0; refusing it is left to the engine. The only error
 * is GV_EINVAL, for invalid JSON. Pure.
 */
#ifndef GV_API_LOOSE_VALUE_H
#define GV_API_LOOSE_VALUE_H

#include "api/request/json.h"

/** Engines take a number or a word for a boolean, too. */
GV_MUST_USE enum gv_err gv_loose_flag(struct gv_json_value *value, bool *flag);

/** A flag, or one for each prompt of a batch. */
GV_MUST_USE enum gv_err gv_loose_flags(struct gv_json_value *value, bool *is_any);

/** Engines also take 3.0 and "3". */
GV_MUST_USE enum gv_err gv_loose_count(struct gv_json_value *value, uint32_t *count);

#endif
