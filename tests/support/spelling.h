/*
 * spelling.h - writes valid JSON again in a random spelling that means the same. It shares no code
 * with the scanners that it serves to test.
 */
#ifndef GV_TESTS_SUPPORT_SPELLING_H
#define GV_TESTS_SUPPORT_SPELLING_H

#include "grapevine/base/buf.h"
#include "grapevine/base/prng.h"

struct gv_spelling {
    struct gv_prng prng;
    uint32_t space_percent;  /* of the gaps between tokens that get white space */
    uint32_t escape_percent; /* of the characters that are escaped without need */
    bool reorders;           /* members */
    bool is_one_line;        /* white space has no line break */
};

/** Choose a spelling. Each way to differ is left out for some seeds, so that fast paths run too. */
struct gv_spelling gv_spelling_of(uint64_t seed);

/** Append the JSON text `json` to `out`. */
void gv_spelling_write(struct gv_spelling *spelling, struct gv_slice json, struct gv_buf *out);

/** The same for each JSON text in server-sent events or in lines of JSON. */
void gv_spelling_write_stream(struct gv_spelling *spelling, struct gv_slice stream,
                              struct gv_buf *out);

#endif
