/*
 * usage.h - finds the token counts in an engine's response while it is relayed.
 *
 * The request's route (route.h) lists the JSON paths ("places") of the counts. In a stream, a later
 * count replaces an earlier one. If each prompt of a batch has its own counts, they are added up.
 *
 * Anthropic's Messages API reports the prompt in three parts: tokens read from the cache, tokens
 * written to it, and the rest. Their sum is stored as the prompt.
 *
 * Providers bill tokens that these counts leave out. Gemini and xAI add reasoning only to the
 * total, and Anthropic lists a compaction only among its "iterations". They are kept apart for the
 * bill (spent.h), because they say nothing about the length of the prompt or the speed of the
 * output. Pure.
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

/* Further values of gv_walk_place.meaning, besides those of enum gv_usage_name. */
#define GV_USAGE_WRITTEN    GV_USAGE_COUNT       /* prompt tokens written to the cache */
#define GV_USAGE_SECONDS    (GV_USAGE_COUNT + 1) /* the duration of an audio input */
#define GV_USAGE_ITEM_INDEX (GV_USAGE_COUNT + 2) /* the index of a prompt in a batch */
#define GV_USAGE_ITEM_END   (GV_USAGE_COUNT + 3) /* marks the last event of such a prompt */
#define GV_USAGE_TOTAL      (GV_USAGE_COUNT + 4) /* all tokens that are billed */
#define GV_USAGE_ITERATION                                                                         \
    (GV_USAGE_COUNT + 5) /* plus a name: a count of one of several passes                          \
                          */

/* Where the answers of a route have their counts; see src/api/formats/usage_formats.c. */
struct gv_usage_format {
    const struct gv_walk_place *places;
    bool is_under_usage; /* each path has a member "usage", and ends in "tokens" */
    bool is_in_parts;    /* GV_USAGE_PROMPT excludes the cached and the written tokens */
    bool needs_asking;   /* a stream has counts only if "stream_options" asks for them */
};

/** Return the usage format of the first path of `api`, which is its main one. */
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
    bool found[GV_USAGE_COUNT];        /* `tokens` is set */
    uint64_t tokens[GV_USAGE_COUNT];   /* the counts of the whole answer so far */
    uint64_t ended[GV_USAGE_COUNT];    /* the share of a batch's finished prompts in `tokens` */
    uint64_t total, ended_total;       /* the same two for GV_USAGE_TOTAL; 0: not reported */
    uint64_t iterated[GV_USAGE_COUNT]; /* the sums over the latest list of iterations */
    uint64_t written, rest;  /* prompt tokens written to the cache, and those it had no part in */
    uint64_t sound_s;        /* reported duration of the audio; 0: not reported */
    uint64_t piece_count;    /* calls of gv_usage_feed(): about one per token in a stream */
    uint64_t event_count;    /* complete events so far */
    uint64_t counted_events; /* events before the one with the latest count of output tokens */
    bool is_stream;          /* set by the caller: the answer consists of events */
    bool is_lines;           /* set by the caller: each line is an event, as in Ollama's streams */
    uint8_t zeros, others;   /* a bit for each count that the current item gives as 0, or as more */
    bool has_iteration;      /* the current JSON text has begun to replace `iterated` */
    bool has_placeholders;   /* an event has given the prompt as 0 tokens */
    bool is_line_empty;      /* the last read ended at the beginning of a line */
    bool has_item_index, has_item_end; /* GV_USAGE_ITEM_* were found in the current event */
};

/** Are `bytes`, which come next for `walk`, whole events that certainly have no count? */
bool gv_usage_can_skip(const struct gv_member_walk *walk, const struct gv_usage_format *format,
                       struct gv_slice bytes);

/** Search the next bytes of an answer. Begin with a zeroed struct. */
void gv_usage_feed(struct gv_usage *usage, const struct gv_usage_format *format,
                   struct gv_slice bytes);

/** Like gv_usage_feed(), for a caller that has already added the events to `event_count`. */
void gv_usage_scan(struct gv_usage *usage, const struct gv_usage_format *format,
                   struct gv_slice bytes);

#endif
