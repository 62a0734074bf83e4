/*
 * usage.h - finds the token counts in an engine's response while it is relayed.
 *
 * The route of the request (route.h) says at which places of the answer they stand. In a stream, a
 * later count replaces an earlier one. Where each prompt of a batch has counts of its own, they are
 * added up.
 *
 * Anthropic's messages give the prompt in three parts: what was read from the cache, what was
 * written to it, and the rest. Their sum is kept as the prompt. Pure.
 */
#ifndef GV_API_USAGE_H
#define GV_API_USAGE_H

#include "grapevine/api/member_walk.h"
#include "grapevine/api/route.h"

enum gv_usage_name {
    GV_USAGE_CACHED = 0,
    GV_USAGE_PROMPT,
    GV_USAGE_OUTPUT,
    GV_USAGE_COUNT
};

/* What a place can mean besides those counts. */
#define GV_USAGE_WRITTEN    GV_USAGE_COUNT       /* a further part of a prompt that is in parts */
#define GV_USAGE_SECONDS    (GV_USAGE_COUNT + 1) /* the length of a sound */
#define GV_USAGE_ITEM_INDEX (GV_USAGE_COUNT + 2) /* the event belongs to one prompt of a batch */
#define GV_USAGE_ITEM_END   (GV_USAGE_COUNT + 3) /* it is the last event of that prompt */

/* Where the answers of a route have their counts; see src/api/formats/usage_formats.c. */
struct gv_usage_format {
    const struct gv_walk_place *places;
    struct gv_slice mark; /* an event without this text has no count; empty: any may have one */
    bool is_in_parts;     /* the place of GV_USAGE_PROMPT has only the rest of the prompt */
    bool needs_asking;    /* a stream has counts only if "stream_options" asks for them */
};

/** The format of the first path of `api`. */
static inline const struct gv_usage_format *gv_usage_format_of(enum gv_api api)
{
    return gv_api_get(api)->paths[0].usage;
}

static inline bool gv_usage_is_in_parts(enum gv_api api)
{
    return gv_usage_format_of(api)->is_in_parts;
}

struct gv_usage {
    struct gv_member_walk walk;
    bool found[GV_USAGE_COUNT];      /* `tokens` is set */
    uint64_t tokens[GV_USAGE_COUNT]; /* of the whole answer so far */
    uint64_t ended[GV_USAGE_COUNT];  /* the part of them from prompts of a batch that have ended */
    uint64_t written, rest;          /* parts of the prompt */
    uint64_t sound_s;                /* 0: the engine has reported no length of a sound */
    uint64_t piece_count;            /* calls of gv_usage_feed(): about one per token in a stream */
    uint64_t event_count;            /* events that have ended */
    uint64_t counted_events;         /* those of them that precede the last count of the output */
    bool is_stream;     /* set by the caller, as the next one: the answer consists of events */
    bool is_lines;      /* each line is an event, as in the streams of Ollama */
    bool is_blank;      /* the last count of the prompt was 0, which only stands in for one */
    bool is_line_empty; /* the last read ended at the beginning of a line */
    bool has_item_index, has_item_end; /* the present event has these places */
};

/** Search the next bytes of an answer. Begin with a zeroed struct. */
void gv_usage_feed(struct gv_usage *usage, const struct gv_usage_format *format,
                   struct gv_slice bytes);

/** The same for a caller that has added the events of `bytes` to `event_count` itself. */
void gv_usage_scan(struct gv_usage *usage, const struct gv_usage_format *format,
                   struct gv_slice bytes);

#endif
