/*
 * kv_blocks.h - what an engine has in its KV cache, as far as its events tell, and its eviction
 * watermark.
 *
 * Prefix caches drop what was not used for longest. So there is a moment in the past that separates
 * what the engine has from what it has dropped. A router applies it to its own tries, and needs no
 * tokenizer for that.
 *
 * Engines tell when blocks are stored and dropped, but not when they are used again. But blocks
 * that follow others show that these were used, too. So blocks are grouped into runs, the blocks
 * that one request has added, and a new run makes all runs before it as recently used as itself.
 *
 * A block may also be in the memory of the host or on disk. Only what leaves the farthest medium
 * moves the watermark: a block that leaves the device may have a copy of which no event told.
 *
 * Memory is bounded: if there are more than GV_KV_BLOCKS_MAX blocks, every second one by hash is
 * left out, then every second of the rest, and so on. The others stand for them.
 *
 * Pure. One thread. Times are stamps (grapevine/routing/trie_set/operation.h).
 */
#ifndef GV_KVEVENTS_KV_BLOCKS_H
#define GV_KVEVENTS_KV_BLOCKS_H

#include "kvevents/kv_decode.h"

/* Limit of routing: Blocks of one engine that are followed by KV cache events. Beyond: A sample of
 * the blocks stands for all. */
#define GV_KV_BLOCKS_MAX 65536 /* a power of two; 4 MiB with runs and free places */
#define GV_KV_DROPS      256   /* runs that were dropped lately */

struct gv_kv_block;
struct gv_kv_run;

/* A run of which nothing is left. */
struct gv_kv_drop {
    uint32_t used_s;
    uint32_t count; /* of blocks */
};

struct gv_kv_blocks {
    struct gv_kv_block *slots; /* owned; open addressing with linear probing; NULL: empty */
    uint32_t slot_count;       /* a power of two */
    uint32_t count;
    uint32_t max;           /* GV_KV_BLOCKS_MAX; tests set a lower one */
    uint32_t sample_shift;  /* one of 2^sample_shift blocks is kept */
    struct gv_kv_run *runs; /* owned; the first one is not used */
    uint32_t run_room;
    uint32_t run_count; /* in use */
    uint32_t run_end;   /* no run from here on */
    uint32_t free_run;  /* a list; 0: none */
    uint32_t group;     /* of layers, whose blocks are kept */
    uint32_t block_tokens;
    uint64_t sampled[GV_TIER_COUNT];      /* kept blocks by the nearest medium that has them */
    enum gv_tier farthest;                /* medium in which any block was stored */
    struct gv_kv_drop drops[GV_KV_DROPS]; /* a ring */
    uint64_t drop_count;                  /* since the table was cleared */
    uint64_t last_hash;                   /* last block of the event before; 0: none */
    uint32_t last_run;                    /* its run */
    bool last_is_answer;                  /* it was taken for a part of an answer */
};

void gv_kv_blocks_init(struct gv_kv_blocks *blocks);
void gv_kv_blocks_deinit(struct gv_kv_blocks *blocks);

/** Forget all: the engine's cache is empty, or it is not known any more what it holds. */
void gv_kv_blocks_clear(struct gv_kv_blocks *blocks);

/** A new batch of events begins. */
void gv_kv_blocks_begin(struct gv_kv_blocks *blocks);

/** Apply an event of `now_s`. Without memory, blocks are left out. */
void gv_kv_blocks_apply(struct gv_kv_blocks *blocks, const struct gv_kv_event *event,
                        uint32_t now_s);

/**
 * Find the watermark: blocks that were used later are there, the others are dropped. It is exact to
 * 1/256 of the time that blocks stay. false: nothing was dropped of which the last use is known.
 */
bool gv_kv_blocks_watermark(const struct gv_kv_blocks *blocks, uint32_t *stamp);

/** Tokens in a medium and in no nearer one, about. */
uint64_t gv_kv_blocks_tokens(const struct gv_kv_blocks *blocks, enum gv_tier medium);

#endif
