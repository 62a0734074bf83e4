/* iteration.h - what the ranks of an engine compute in one iteration. Private to scheduler.c. */
#ifndef MOCKWORKER_ITERATION_H
#define MOCKWORKER_ITERATION_H

#include "scheduler.h"

static inline uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline struct sched_request *request_at(struct gv_list *link)
{
    return GV_CONTAINER(link, struct sched_request, link);
}

/* Tokens to compute before the next token of the answer exists; 1 while it decodes. */
static inline uint64_t missing(const struct sched_request *request)
{
    return request->prompt_tokens + request->made_tokens - request->computed_tokens;
}

static inline bool is_decoding(const struct sched_request *request)
{
    return request->made_tokens > 0 && missing(request) == 1;
}

/* Computed tokens that are not in the cache. */
static inline uint64_t private_tokens(const struct sched_request *request)
{
    return request->computed_tokens > request->held_tokens
               ? request->computed_tokens - request->held_tokens
               : 0;
}

/** Decide what each rank computes in the iteration that begins at `at_us`, how long that takes, and
 * how many equal iterations follow each other. */
void iteration_plan(struct sched *first, uint64_t at_us);

/** Apply the next `count` of the planned iterations. */
void iteration_apply(struct sched *first, uint64_t count);

/** Free the request's memory. What was computed of it stays cached until it is evicted. */
void iteration_free_memory(struct sched *sched, struct sched_request *request);

#endif
