/*
 * merge.h - joins the log-probabilities of a prefill/decode request.
 *
 * Only prefill computes those of the prompt. The client gets the response of decode with them:
 *
 *   - In "meta_info", each member "input_...logprobs..." is that of prefill; lists of both are
 *     joined.
 *   - In a completion that echoes its prompt, the lists in "logprobs" of each choice begin with
 *     those of prefill. Both workers have the first generated token, which is kept once.
 *
 * Every other byte is unchanged. This works on one JSON object, on an array of objects (a batch),
 * and on server-sent events, however the bytes were split into reads. Items of a batch are matched
 * by "index". What cannot be parsed is passed on unchanged.
 *
 *     gv_merge_prefill() ... gv_merge_prefill_end() --> gv_merge_feed() ... gv_merge_end()
 *
 * Pure; one thread.
 */
#ifndef GV_API_MERGE_H
#define GV_API_MERGE_H

#include "grapevine/api/sse.h"

/* Limit of responses, in bytes: The response of a prefill worker, and an event of decode that is
 * merged with it. Beyond: The response fails. */
#define GV_MERGE_BYTES_MAX (64u * 1024 * 1024)
#define GV_MERGE_ITEMS_MAX 4096 /* of a batch */

/* Prefill's log-probabilities for one prompt: slices of its response, empty if absent. */
struct gv_merge_item {
    struct gv_slice meta;
    struct gv_slice echoed; /* the "logprobs" of an echoed prompt; emptied once they are sent */
};

struct gv_merge {
    struct gv_buf prefill;       /* owned: the response of prefill */
    struct gv_sse decode;        /* decode's incomplete event, or its body so far if not streamed */
    struct gv_merge_item *items; /* owned */
    uint32_t item_count;
    enum gv_err err; /* the error that occurred while prefill's response was stored */
    bool stream;     /* the response of decode is a stream of events */
    bool echoes;     /* the request has "echo" */
    bool is_passing; /* decode's response is too large to hold and needs no merging */
};

/** Allocates nothing. */
void gv_merge_init(struct gv_merge *merge);
void gv_merge_deinit(struct gv_merge *merge);

/** Add bytes of prefill's response. If that fails, gv_merge_feed() returns the error later. */
void gv_merge_prefill(struct gv_merge *merge, struct gv_slice bytes);

/** Prefill's response is complete. gv_merge_feed() may be called from now on. */
void gv_merge_prefill_end(struct gv_merge *merge);

/** Store bytes of decode's response that arrive before prefill's is complete. Errors: as
 * gv_buf_append(). */
GV_MUST_USE enum gv_err gv_merge_hold(struct gv_merge *merge, struct gv_slice bytes);

/** Add bytes of decode's response (may be none), and append to `out` what is complete. Errors: as
 * gv_buf_append(), also for GV_MERGE_BYTES_MAX; the response cannot be made whole then. */
GV_MUST_USE enum gv_err gv_merge_feed(struct gv_merge *merge, struct gv_slice bytes,
                                      struct gv_buf *out);

/** Decode's response is complete: append the rest to `out`. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_merge_end(struct gv_merge *merge, struct gv_buf *out);

#endif
