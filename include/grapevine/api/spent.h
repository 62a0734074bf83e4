/*
 * spent.h - computes the tokens that one request is charged for.
 *
 * The client's prompt counts once, however many workers have processed it, and the output is what
 * was generated for the client. Counts that the engine has reported are used as they are, together
 * with what a provider bills beyond them. Missing ones are estimated, and marked as estimates.
 * Pure.
 */
#ifndef GV_API_SPENT_H
#define GV_API_SPENT_H

#include "grapevine/api/usage.h"

/* All zero: the request cost nothing. */
struct gv_spent {
    uint64_t prompt_tokens; /* including the cached tokens */
    uint64_t cached_tokens; /* never estimated; 0 unless has_cached */
    uint64_t output_tokens;
    uint64_t guessed_tokens; /* further output as guessed from time: for limits, never for bills */
    bool has_cached;
    bool is_prompt_estimated;
    bool is_output_estimated;
};

/* What is known of a request besides the counts in its answer. */
struct gv_spending {
    enum gv_api api;
    enum gv_work work;
    uint32_t answer_count;    /* see struct gv_request_size */
    uint64_t prompt_estimate; /* tokens */
    uint64_t unseen_tokens;   /* output of an answer that is not streamed, guessed from time */
    bool is_whole;            /* the answer is complete */
    bool is_continued;        /* another worker has continued the answer */
    bool knows_prompt;        /* for a continued answer: the original prompt was counted exactly */
};

/** Compute the cost of a request that reached an engine. `usage` was read from the client's
 * answer. */
struct gv_spent gv_spent_of(const struct gv_usage *usage, const struct gv_spending *spending);

/** Which counts are estimates: "", "prompt", "output" or "both"; static. */
const char *gv_spent_mark(const struct gv_spent *spent);

#endif
