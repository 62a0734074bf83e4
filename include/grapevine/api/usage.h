/*
 * usage.h - finds the token counts in an engine's response while it is relayed.
 *
 * Looks for the last "cached_tokens":N, "prompt_tokens":N and "completion_tokens":N in the body,
 * however it is split into reads. Only the state of the match is kept, so memory is constant. Used
 * for metrics and for the load table, which can do without a count that is missed. Pure.
 */
#ifndef GV_API_USAGE_H
#define GV_API_USAGE_H

#include "grapevine/base/slice.h"

enum gv_usage_name {
    GV_USAGE_CACHED = 0,
    GV_USAGE_PROMPT,
    GV_USAGE_OUTPUT, /* missed when a read ends inside its name */
    GV_USAGE_COUNT
};

struct gv_usage {
    uint8_t name;                    /* that is being matched */
    uint8_t matched;                 /* bytes of the name */
    bool in_number;                  /* a digit was read */
    uint64_t number;                 /* its value so far */
    uint64_t piece_count;            /* calls of gv_usage_feed(): about one per token in a stream */
    bool found[GV_USAGE_COUNT];      /* `tokens` is set */
    uint64_t tokens[GV_USAGE_COUNT]; /* the last complete number */
};

/** Search the next bytes of the body. Begin with a zeroed struct. */
void gv_usage_feed(struct gv_usage *usage, struct gv_slice bytes);

#endif
