/*
 * turn_table.h - the memory of sessions.h: recent turns, each under several keys.
 *
 * The table is set-associative, and old entries of a set are replaced. Most lookups miss, and
 * those take no lock. Private to sessions/. Any thread.
 */
#ifndef GV_ROUTING_TURN_TABLE_H
#define GV_ROUTING_TURN_TABLE_H

#include "grapevine/base/lock.h"
#include "grapevine/routing/sessions/sessions.h"

#define GV_TURN_BRANCHES 16u /* the numbers of branches wrap at this */

/* The mesh protocol depends on these values. */
enum gv_turn_flag {
    GV_TURN_OVERFLOW = 1,  /* see gv_plan_leg.is_overflow */
    GV_TURN_COMPACTED = 2, /* this turn or an earlier one has replaced the history */
    GV_TURN_REPLACES = 4,  /* this turn has */
    GV_TURN_REJECTIONS = 8 /* gv_session.rejections is multiplied by this */
};

_Static_assert(GV_TURN_REJECTIONS << GV_SESSION_REJECTERS_MAX == UINT8_MAX + 1, "they fill a byte");

/* Hashes include the tenant, and are 0 if they are not known. Files have this layout; see
 * saved_turns.h. */
struct gv_turn {
    uint32_t id, stamp;
    uint32_t end, position, digests; /* as in struct gv_outline */
    uint32_t name;                   /* as in struct gv_session_sender */
    uint16_t number;                 /* the turns before it; it saturates, as the next two */
    uint16_t turns_here;
    uint16_t blocks;
    uint16_t worker;
    uint16_t key; /* gv_turn_hash_key() */
    uint8_t branch, flags;
};

union gv_turn_entry {
    struct gv_turn turn;
    uint32_t lengths[GV_SESSION_ENDS_MAX]; /* in bytes, the newest first; 0 ends the list */
};

/* What the two numbers of a key are. */
enum gv_turn_index {
    GV_BY_ID = 1,   /* the id: the latest turn of a session */
    GV_BY_END,      /* the end and the blocks of a prompt */
    GV_BY_OWN_END,  /* the end and the name, if a session of another name had the prompt first */
    GV_BY_BARE_END, /* as GV_BY_END without the tenant, for an operation that has no note */
    GV_BY_LAST,     /* the last message */
    GV_BY_POSITION, /* the position */
    GV_BY_NAME,     /* the name and the digests */
    /* These two have a fingerprint, and lead to the lengths of the prompts that end behind it. */
    GV_BY_ANCHOR, /* up to the next anchor */
    GV_BY_BLOCK,  /* within one block; used once the list of the anchor is full */
    GV_BY_TAIL /* a prompt without messages: the fingerprint before its last block, and the tenant
                */
};

struct gv_turn_table {
    struct gv_turn_set *sets;     /* behind this struct, as the next */
    union gv_turn_entry *entries; /* guarded by `lock` */
    uint32_t set_count;
    uint32_t block_bytes;
    struct gv_mutex lock;
};

/* The multiplier is that of Fibonacci hashing. */
static inline uint64_t gv_turn_key(enum gv_turn_index index, uint64_t first, uint32_t second)
{
    const uint64_t golden = UINT64_C(0x9e3779b97f4a7c15);
    uint64_t key = (first + ((uint64_t)second << 32) + index * golden) * golden;
    return key ^ key >> 32;
}

/** The id of a session that begins with the prompt `end`. It is never 0. */
static inline uint32_t gv_turn_first_id(uint32_t end, uint32_t name)
{
    uint32_t id = (uint32_t)gv_turn_key(GV_BY_ID, end, name);
    return id != 0 ? id : 1;
}

static inline uint16_t gv_turn_hash_key(const char *key)
{
    return (uint16_t)gv_fingerprint_rendezvous(0, gv_slice_text(key));
}

static inline uint16_t gv_turn_saturate(uint64_t count)
{
    return count < UINT16_MAX ? (uint16_t)count : UINT16_MAX;
}

static inline uint16_t gv_turn_blocks(const struct gv_turn_table *sessions, uint64_t bytes)
{
    return gv_turn_saturate((bytes + sessions->block_bytes - 1) / sessions->block_bytes);
}

/** gv_outline.position for one tenant. Its low bits still count the responses. */
static inline uint32_t gv_turn_position(const struct gv_outline *outline, uint32_t tenant)
{
    return outline->position != 0 ? outline->position + tenant * GV_OUTLINE_POSITIONS : 0;
}

/** Copy the entry of `key`, if there is one. The caller does not hold the lock. */
bool gv_turn_table_read(struct gv_turn_table *sessions, uint64_t key, union gv_turn_entry *entry);

/** The entry of `key`, which is all zero if it is new, and counts as used by `turn`. The caller
 * holds the lock, and may use the entry until the next call. With `is_list` it has `lengths`. */
union gv_turn_entry *gv_turn_table_add(struct gv_turn_table *sessions, uint64_t key,
                                       const struct gv_turn *turn, bool is_list);

#endif
