/*
 * load_table.h - the layout of the load table. Every decision reads the `line` of all workers, so
 * lines are dense; a worker's `cell` has the rest. Each number is correct by itself, but two may be
 * from different moments. Private to the files of this folder.
 */
#ifndef GV_ROUTING_LOAD_TABLE_H
#define GV_ROUTING_LOAD_TABLE_H

#include "grapevine/base/assert.h"
#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/estimation/load.h"
#include "grapevine/routing/health/outlier.h"
#include "routing/estimation/cache/outcome_batch.h"
#include "routing/estimation/cache/store_table.h"
#include <stdatomic.h>

#define CONTACT_WORDS 4u

struct line {
    _Atomic uint32_t own_count, remote_count; /* these and the next as in struct gv_load */
    _Atomic uint32_t extra_sequences, own_extra_sequences;
    _Atomic uint64_t own_bytes, remote_bytes;
    _Atomic uint64_t own_kv_bytes, remote_kv_bytes;
    _Atomic uint32_t batch_limit; /* 0: unknown */
    _Atomic uint32_t store;       /* gv_store_number() */
    GV_PUBLISHED(struct gv_load_report) report;
    GV_PUBLISHED(struct gv_load_belief) estimate;
};

/* Indexes into cell.sums. All sums are halved at the same time, which keeps their ratios. */
enum sum {
    SUM_PROMPT_BYTES = 0,
    SUM_PROMPT_TOKENS,
    SUM_FILL_BYTES,
    SUM_FILL_TOKENS,
    SUM_LOADED_BYTES, /* one sum per tier, as for SUM_LOADED_US */
    SUM_LOADED_US = SUM_LOADED_BYTES + GV_TIER_COUNT,
    SUM_SERVICE = SUM_LOADED_US + GV_TIER_COUNT,      /* by enum gv_service_sum */
    SUM_CONTEXT = SUM_SERVICE + GV_SERVICE_SUM_COUNT, /* by enum gv_context_sum */
    SUM_COUNT = SUM_CONTEXT + GV_CONTEXT_PREFILL_BYTES
};

/* Long prefills are classed by their mean context, which doubles from one class to the next. The
 * first class begins at GV_CONTEXT_UNIT_BYTES, and the last has no end. */
#define CONTEXT_CLASSES 10u

/* See batch_limit.h. */
struct batch {
    _Atomic uint32_t limits[GV_SOURCE_MEASURED + 1]; /* by source; 0: it gives none */
    _Atomic uint32_t last_full; /* the batch of the last report if that had a queue, else 0 */
    _Atomic uint64_t waited;    /* the sum of the queues in the last reports with that batch */
    _Atomic uint32_t is_firm, was_firm;
    _Atomic bool lacked_memory;      /* in the last report that had a queue */
    _Atomic double largest;          /* of the recent batches */
    _Atomic uint64_t prefill_end_ms; /* the latest end of the prefills that reports have shown */
};

/* See not_now.h. */
struct not_now {
    _Atomic uint64_t
        limited_until_ms; /* the members up to `held_at_ms` are meaningful until then */
    _Atomic uint32_t limit;
    _Atomic uint32_t shown;     /* the limit by the last refusal; 0 if it is another node's */
    _Atomic uint32_t raise;     /* the last step by which it was raised since then; 0: none */
    _Atomic uint32_t doublings; /* of the time until the first raise */
    _Atomic bool is_brief;
    _Atomic uint64_t held_ms; /* for which it has held requests back since it last changed */
    _Atomic uint64_t held_at_ms;
    _Atomic uint64_t away_until_ms;
    _Atomic uint64_t order; /* its time, and its halts in the lowest bits */
};

struct cell {
    _Atomic uint64_t own_watched_bytes, remote_watched_bytes;
    struct batch batch;
    struct not_now not_now;
    _Atomic bool is_suspect;
    _Atomic uint32_t reporting; /* one bit per kind of request */
    /* Outlier detection. */
    GV_PUBLISHED(struct gv_service_sums) responses; /* the sums of all nodes */
    GV_PUBLISHED(struct gv_outlier) outlier;
    _Atomic bool has_tokens;
    _Atomic uint32_t ticket, probed_ticket; /* both wrap around */
    /* Sums over completed requests. */
    _Atomic uint64_t sums[SUM_COUNT];
    _Atomic uint64_t answer_count;  /* answers since `sums` were last halved */
    _Atomic double peak_prefill;    /* bytes per ms, by this node's samples; 0: there are none */
    _Atomic double mean_prefill;    /* bytes per ms, the mean of all nodes' peaks */
    _Atomic uint64_t prefill_count; /* this node's prefill samples; see record_prefill() */
    /* The speed and the mean context in bytes of the best sample in each class; 0: it has none. */
    _Atomic double long_speeds[CONTEXT_CLASSES], long_contexts[CONTEXT_CLASSES];
    _Atomic uint64_t empty_at_ms;    /* when the prefill backlog was last seen empty */
    _Atomic uint64_t dequeued_bytes; /* gv_load_dequeued_bytes() */
    _Atomic uint64_t computed_bytes, computed_at_ms; /* see computed_by() */
    _Atomic uint64_t own_store_reading;
    _Atomic uint64_t store_reading; /* to be saved, or known before the worker's store is */
    _Atomic uint64_t contacts[CONTACT_WORDS]; /* its peers in pulls: a bit each, by index */
    _Atomic bool shares_peer_port;            /* see gv_store_can_serve() */
    struct gv_outcomes outcomes;
    struct gv_swap_state swap;
    struct gv_engine_cache cache;
};

/* All arrays are by worker index. */
struct gv_load_table {
    struct line lines[GV_WORKERS_MAX];
    struct cell cells[GV_WORKERS_MAX];
    _Atomic uint64_t own_total;
    struct gv_store_table stores;
    struct residents *_Atomic residents[GV_WORKERS_MAX]; /* owned; NULL until they are needed */
    _Atomic bool has_residents;
    _Atomic uint64_t limited_until_ms, away_until_ms; /* the latest of any worker */
};

/* residency.c */
void gv_residency_reset(struct gv_load_table *table, uint32_t worker);
void gv_residency_free(struct gv_load_table *table);

static inline struct line *line_at(struct gv_load_table *table, uint32_t worker)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    return &table->lines[worker];
}

static inline struct cell *cell_at(struct gv_load_table *table, uint32_t worker)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    return &table->cells[worker];
}

#endif
