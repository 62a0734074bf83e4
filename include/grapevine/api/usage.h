/*
 * usage.h - finds the token counts in an engine's response while it is relayed.
 *
 * Of each count, the last one in the body is kept. The row of the API has their names.
 *
 * Anthropic's messages give the prompt in three parts: what was read from the cache, what was
 * written to it, and the rest. Their sum is kept as the prompt. Pure.
 */
#ifndef GV_API_USAGE_H
#define GV_API_USAGE_H

#include "grapevine/api/api.h"
#include "grapevine/api/scan.h"

enum gv_usage_name {
    GV_USAGE_CACHED = 0,
    GV_USAGE_PROMPT,
    GV_USAGE_OUTPUT,
    GV_USAGE_COUNT
};

/* The name of the tokens that were written to the cache. An API that has it gives the prompt in
 * parts, and the name at GV_USAGE_PROMPT is that of the rest. */
#define GV_USAGE_WRITTEN GV_USAGE_COUNT

static inline bool gv_usage_is_in_parts(enum gv_api api)
{
    return gv_api_get(api)->usage->names[GV_USAGE_WRITTEN].len > 0;
}

struct gv_usage {
    struct gv_scan scan;
    bool found[GV_USAGE_COUNT];      /* `tokens` is set */
    uint64_t tokens[GV_USAGE_COUNT]; /* the last complete number */
    uint64_t number;                 /* the value so far of the one that is being read */
    uint64_t written, rest;          /* parts of the prompt */
    uint64_t piece_count;            /* calls of gv_usage_feed(): about one per token in a stream */
    uint64_t event_count;            /* events that have ended since the last count of the output */
    bool is_blank;      /* the last count of the prompt was 0, which only stands in for one */
    bool is_line_empty; /* the last read ended at the beginning of a line */
};

/** Search the next bytes of an answer to `api`. Begin with a zeroed struct. */
void gv_usage_feed(struct gv_usage *usage, enum gv_api api, struct gv_slice bytes);

/** The same for a caller that knows the number of events in `bytes`, and has added it to
 * `event_count`. true: they have a count of the output, so that number has begun anew. */
bool gv_usage_scan(struct gv_usage *usage, enum gv_api api, struct gv_slice bytes);

#endif
