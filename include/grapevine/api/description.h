/*
 * description.h - takes the secrets out of what an engine says about itself.
 *
 * Engines answer paths such as /server_info with their whole configuration: API keys, the command
 * line, the environment, passwords of KV stores. Each version adds settings, so the filter
 * keeps what is known to be harmless, and the form of the JSON:
 *
 *     booleans, null, ""   stay
 *     numbers              stay, except below a member that is named like a key or password
 *     texts                stay if the name of their member is listed; others become "<redacted>"
 *
 * The text of an error may quote any of that, so it is not passed on. Pure; any thread.
 */
#ifndef GV_API_DESCRIPTION_H
#define GV_API_DESCRIPTION_H

#include "grapevine/base/buf.h"

#define GV_DESCRIPTION_DEPTH_MAX 16 /* objects and arrays nested deeper are redacted whole */

/** Append the value `json` without its secrets.
 * Errors: GV_EINVAL it is not valid JSON; those of gv_buf_append(). */
GV_MUST_USE enum gv_err gv_description_filter(struct gv_slice json, struct gv_buf *out);

/**
 * Append the JSON that a client gets for an engine's answer with `*status` and `body`: the filtered
 * description, or an error that names the status. `*status` becomes 502 if the engine reports
 * success but sends no JSON. Errors: those of gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_description_answer(uint16_t *status, struct gv_slice body,
                                              struct gv_buf *out);

#endif
