/*
 * engine_ranks.h - which data-parallel ranks exist at an engine's address, and how they are
 * numbered. All that a node does with ranks derives from gv_engine_ranks_of().
 *
 * Reports alone do not tell. vLLM keeps the metrics of ranks that it has retired. And on a host
 * that serves a part of a larger engine, its Python frontend counts ranks from 0, while its Rust
 * frontend counts as the metrics do. But an engine that refuses a rank states the ones it has, and
 * that statement overrides the reports.
 *
 * Pure.
 */
#ifndef GV_ENGINES_ENGINE_RANKS_H
#define GV_ENGINES_ENGINE_RANKS_H

#include "grapevine/engines/info.h"

struct gv_engine_ranks {
    struct gv_rank_numbers numbers; /* as requests name them; a count of 0 is unknown */
    uint32_t report_offset;         /* to add to such a number for that in the engine's reports */
    bool is_exact;                  /* reports of other ranks do not concern this address */
};

struct gv_engine_ranks gv_engine_ranks_of(const struct gv_engine_info *info);

/** Read the ranks that an engine states when it refuses another one. Returns false if `text` has no
 * such statement. Ranks in a gap of a list are included, so that they are found lost. */
bool gv_engine_ranks_read_refusal(struct gv_slice text, struct gv_rank_numbers *stated);

/** Do the reports allow for `rank`, in either way of counting? */
bool gv_engine_ranks_may_have(const struct gv_engine_info *info, uint32_t rank);

/** The tokens in the KV cache of one rank, or with a `rank` of -1 in those of all. */
uint64_t gv_engine_ranks_capacity(const struct gv_engine_info *info, int32_t rank);

#endif
