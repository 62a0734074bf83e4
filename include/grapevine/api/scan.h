/*
 * scan.h - finds the values of a few named members in an answer while it is relayed.
 *
 * It searches for the quoted names and parses no JSON, so it costs little per streamed token. It
 * matches at any depth, in events or a whole body, however the input is split into reads. Generated
 * text never matches, because its quotes are escaped. Where the position of a member matters, use
 * member_walk.h. Memory is constant. Pure.
 */
#ifndef GV_API_SCAN_H
#define GV_API_SCAN_H

#include "grapevine/base/slice.h"

#define GV_SCAN_NAMES_MAX      4
#define GV_SCAN_NAME_BYTES_MAX 64

struct gv_scan_names {
    struct gv_slice names[GV_SCAN_NAMES_MAX]; /* with their quotes; empty ones are never found */
    /* A suffix of at least two bytes that all names share. The scan searches for its first byte,
     * which should therefore be rare. */
    struct gv_slice ending;
    bool are_texts; /* the values are strings without escapes; otherwise whole numbers */
};

enum gv_scan_state {
    GV_SCAN_SEARCHING = 0,
    GV_SCAN_IN_NAME,
    GV_SCAN_BEHIND_NAME,
    GV_SCAN_IN_VALUE
};

/* The state of the scanner. Zero it at the start of an answer. */
struct gv_scan {
    enum gv_scan_state state;
    uint32_t name;  /* index of the name that is being read, or whose value is */
    uint32_t bytes; /* bytes of the current name or value that have been read */
};

/* The part of a value that is in one read. */
struct gv_scan_part {
    struct gv_slice bytes; /* digits, or the inside of a string; borrowed from the read */
    uint32_t name;
    uint32_t offset; /* position of `bytes` within the whole value */
    bool is_last;
};

/** Advance `*bytes` past the next part of a value, and set `*part`. false: there is none. */
bool gv_scan_next(struct gv_scan *scan, const struct gv_scan_names *names, struct gv_slice *bytes,
                  struct gv_scan_part *part);

#endif
