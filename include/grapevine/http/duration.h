/* duration.h - lengths of time in header fields, as programs in Go write them. Pure. */
#ifndef GV_HTTP_DURATION_H
#define GV_HTTP_DURATION_H

#include "grapevine/base/slice.h"

#define GV_DURATION_MAX_MS UINT64_C(31536000000) /* a year; longer ones count as this */

/**
 * Parse "30s", "1.5s", "1m30s" and the like, with the units h, m, s, ms, us and ns, or a number of
 * seconds alone. A part of a millisecond counts as a whole one. false: `text` has another form, and
 * `*ms` is unchanged.
 */
bool gv_duration_parse(struct gv_slice text, uint64_t *ms);

/** As gv_duration_parse(), for a number of milliseconds without a unit, such as "250" or "0.5". */
bool gv_duration_parse_ms(struct gv_slice text, uint64_t *ms);

#endif
