/*
 * cache_marker.h - leaves the markers for prompt caching out of a JSON value.
 *
 * Clients put "cache_control": {"type": "ephemeral"} on the last tool, call or block, and move it
 * as a conversation goes on; some write null on the others. Engines do not render it. A member of
 * that name with another value, such as a parameter in the schema of a tool, is no marker. Pure.
 */
#ifndef GV_API_CACHE_MARKER_H
#define GV_API_CACHE_MARKER_H

#include "grapevine/base/slice.h"

#define GV_CACHE_MARKER_BYTES_MAX 1024 /* a longer member is not treated as a marker */

/** Like gv_escape_normalise_value(), but leave out the cache markers at any depth of `raw`. */
size_t gv_cache_marker_normalise(struct gv_slice raw, uint8_t *out, size_t room);

#endif
