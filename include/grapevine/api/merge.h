/*
 * merge.h - merges the input log-probabilities of a prefill/decode request.
 *
 * Each leg reports a part of them. The client gets the response of decode, in which
 * meta_info.input_token_logprobs is that of prefill followed by that of decode; every other byte is
 * unchanged. This works on one JSON object, on an array of objects (a batch), and on server-sent
 * events, however the bytes were split into reads. Items of a batch are matched by "index". What
 * cannot be parsed is passed on unchanged.
 *
 *     gv_merge_prefill() ... gv_merge_prefill_end() --> gv_merge_feed() ... gv_merge_end()
 *
 * Pure; one thread.
 */
#ifndef GV_API_MERGE_H
#define GV_API_MERGE_H

#include "grapevine/api/sse.h"

#define GV_MERGE_BYTES_MAX (64u * 1024 * 1024) /* of prefill's response, and of a decode event */
#define GV_MERGE_ITEMS_MAX 4096                /* of a batch */

struct gv_merge {
    struct gv_buf prefill; /* owned: the response of prefill */
    struct gv_sse
        decode; /* what is incomplete of the response of decode, also if it is no stream */
    struct gv_slice *logprobs; /* owned: by item, raw arrays inside `prefill`; len 0: none */
    uint32_t item_count;
    bool stream;      /* the response of decode is a stream of events */
    bool is_disabled; /* too large, or no memory: everything is passed on unchanged */
};

/** Allocates nothing. */
void gv_merge_init(struct gv_merge *merge);
void gv_merge_deinit(struct gv_merge *merge);

/** Add bytes of prefill's response. */
void gv_merge_prefill(struct gv_merge *merge, struct gv_slice bytes);

/** Prefill's response is complete. gv_merge_feed() may be called from now on. */
void gv_merge_prefill_end(struct gv_merge *merge);

/** Store bytes of decode's response that arrive before prefill's is complete. Errors: as
 * gv_buf_append(). */
GV_MUST_USE enum gv_err gv_merge_hold(struct gv_merge *merge, struct gv_slice bytes);

/** Add bytes of decode's response (may be none), and append to `out` what is complete. Errors: as
 * gv_buf_append(). */
GV_MUST_USE enum gv_err gv_merge_feed(struct gv_merge *merge, struct gv_slice bytes,
                                      struct gv_buf *out);

/** Decode's response is complete: append the rest to `out`. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_merge_end(struct gv_merge *merge, struct gv_buf *out);

#endif
