/*
 * vector.h - the version vector: how far the log of every node is applied here.
 *
 * There is one position for each (node, boot), because every start of a node begins a new log.
 *
 * A position has no gap below it. Operations that came above a gap (a new node hears new operations
 * before the old ones) are remembered as one run `ahead`, which joins the position when the gap
 * closes. Losing that memory only means that they are requested and merged again.
 *
 * Every move of a position starts a new round. Positions are also linked in the order of their last
 * move, so a component that remembers a round finds what has moved since without looking at the
 * rest. Private to gossip.
 */
#ifndef GV_GOSSIP_VECTOR_H
#define GV_GOSSIP_VECTOR_H

#include "grapevine/base/map.h"
#include "grapevine/gossip/engine.h"

#define GV_SOURCES_MAX 3

struct gv_cached_batch;

/* What other nodes have of a log and this one lacks. Written by overlay/pull.c. */
struct gv_origin_pull {
    struct gv_origin *next;           /* borrowed: the next log of which something is missing */
    bool is_active;                   /* in that list */
    uint64_t upto;                    /* sequence up to which operations are known to exist */
    uint64_t due_ms;                  /* the first request */
    uint64_t asked_at_ms;             /* the last request; 0 none yet */
    uint32_t ask_count;               /* requests so far */
    uint64_t sources[GV_SOURCES_MAX]; /* sessions whose peers have the operations; 0 none */
};

struct gv_origin {
    char name[GV_NODE_NAME_MAX];
    uint64_t boot_id;
    uint64_t applied;                 /* sequences 1..applied are applied */
    uint64_t ahead_first, ahead_last; /* applied too, above a gap; 0: there is no gap */
    uint32_t stamp;                   /* highest of 1..applied: what is missing is hardly older */
    uint32_t ahead_stamp;             /* highest of ahead_first..ahead_last */

    struct gv_vector *vector;        /* borrowed: the vector that it is in */
    struct gv_origin *newer, *older; /* borrowed: neighbours in the order of rounds */
    uint64_t round;                  /* of its last move; 0: it never moved */
    uint64_t counted[2];             /* its share in the vector's sums */

    /* membership/clock_check.c: */
    uint64_t refused; /* operations refused for their stamp, and not repaired yet */
    /* replication/log_gc.c: */
    uint64_t gone_at_ms;  /* since when no member runs under this boot; 0: one does */
    uint32_t heard_stamp; /* highest stamp that any node has told of */
    bool forgotten;       /* gone for long: left out of digests and messages */
    /* overlay/batch_cache.c: */
    struct gv_cached_batch *cached_oldest, *cached_newest; /* borrowed: its batches in the cache */
    /* overlay/relay.c: */
    uint64_t from_session; /* that brought its last operations; 0: none */
    uint64_t relayed_last; /* the highest sequence that was passed on */

    struct gv_origin_pull pull;
};

struct gv_vector {
    struct gv_origin **origins; /* owned; sorted by name, then boot */
    uint32_t count, room;
    struct gv_map by_boot;    /* boot id to origin */
    struct gv_origin *newest; /* borrowed: the one that moved last */
    struct gv_origin *pulled; /* borrowed: first of those with pull.is_active */
    uint32_t marked;          /* origins with refused > 0 */
    uint64_t round;           /* grows with every move */
    uint64_t counted_round;   /* `sums` include all moves up to this round */
    uint64_t sums[2];
};

void gv_vector_init(struct gv_vector *vector);
void gv_vector_deinit(struct gv_vector *vector);

/** The position of (name, boot), or NULL. */
struct gv_origin *gv_vector_find(const struct gv_vector *vector, const char *name,
                                 uint64_t boot_id);

/** The position of the log with this boot id, or NULL. Of several nodes that claim one boot id, the
 * first that was opened. */
struct gv_origin *gv_vector_find_boot(const struct gv_vector *vector, uint64_t boot_id);

/** As gv_vector_find(), created when missing. NULL: there are GV_VECTOR_MAX, or out of memory. */
struct gv_origin *gv_vector_open(struct gv_vector *vector, const char *name, uint64_t boot_id);

/** Forget a position. gv_batch_cache_forget() must have been called for it. */
void gv_vector_remove(struct gv_vector *vector, struct gv_origin *origin);

/**
 * Sequences first .. first + count - 1 are here: advance. Returns how many of them, from the front,
 * were known already; the caller applies the rest, in order.
 */
uint64_t gv_origin_advance(struct gv_origin *origin, uint64_t first, uint64_t count);

/** The operation with this sequence, which has just been applied, has this stamp. */
void gv_origin_stamp(struct gv_origin *origin, uint64_t sequence, uint32_t stamp);

/** Everything up to `applied` is here, because a snapshot brought it. */
void gv_origin_raise(struct gv_origin *origin, uint64_t applied);

/** Is there a gap, and which sequences are missing? */
bool gv_origin_gap(const struct gv_origin *origin, uint64_t *first, uint64_t *last);

/** Mark the log: this many of its operations were refused. 0 clears the mark. */
void gv_origin_mark(struct gv_origin *origin, uint64_t refused);

/** Begin a new round, as if it had moved: it was forgotten, or counts again. */
void gv_origin_touch(struct gv_origin *origin);

/** Add what has moved to the sums, so that the next gv_vector_digest() has little to do. */
void gv_vector_update_sums(struct gv_vector *vector);

/** 16 bytes over all positions above 0 that are not forgotten. */
void gv_vector_digest(const struct gv_vector *vector, uint8_t digest[16]);

#endif
