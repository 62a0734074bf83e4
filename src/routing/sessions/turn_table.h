/*
 * turn_table.h - the memory of sessions.h: its records, and an index that leads from several keys
 * to each of them.
 *
 * A key belongs to the newest record that has it. So when a turn takes its session's id, the former
 * record is superseded, and keeps only the keys of its own prompt.
 *
 * The index is a chained hash table that gains a few buckets with each record (Litwin's linear
 * hashing), so routing never waits for all keys to be rehashed. Private to sessions/.
 */
#ifndef GV_ROUTING_TURN_TABLE_H
#define GV_ROUTING_TURN_TABLE_H

#include "grapevine/base/lock.h"
#include "grapevine/routing/sessions/sessions.h"

#define GV_TURN_BRANCHES 16u /* the values of gv_turn.branch */
/* The highest of those values says that the session's turns overlap, and so have no order. */
/* Limit of routing: Turns after one history that count for its session while none of them has been
 * continued. Beyond: Each further one has a session of its own at once. */
#define GV_TURN_UNORDERED 15u

/* The mesh protocol depends on these values. */
enum gv_turn_flag {
    GV_TURN_OVERFLOW = 1,  /* see gv_plan_leg.is_overflow */
    GV_TURN_COMPACTED = 2, /* this turn or an earlier one has replaced the history */
    GV_TURN_REPLACES = 4,  /* this turn has */
    GV_TURN_REJECTIONS = 8 /* gv_session.rejections is multiplied by this */
};

static_assert(GV_TURN_REJECTIONS << GV_SESSION_REJECTERS_MAX == UINT8_MAX + 1, "they fill a byte");

/* What has come after a turn in its session. Each node sees that for itself. */
enum gv_turn_fate : uint8_t {
    GV_FATE_OPEN = 0,
    GV_FATE_CONTINUED, /* the very next turn has continued it */
    GV_FATE_OUTRUN     /* another turn got the same number, and has taken the id */
};

/* Hashes include the tenant, and are 0 if they are not known. */
struct gv_turn {
    uint32_t id, stamp;
    uint32_t end, position, digests; /* as in struct gv_outline */
    uint32_t name;                   /* as in struct gv_session_sender */
    uint16_t number;                 /* the turns before it; it saturates, as the next two */
    uint16_t turns_here;
    uint16_t blocks;
    uint16_t worker;
    uint16_t key; /* gv_turn_hash_key() */
    /* As in struct gv_session. Up to 0.7.0 it counted the session's edits and forks. */
    uint8_t branch;
    uint8_t flags;
};

/* Files have this layout; see saved_turns.h. */
struct gv_turn_record {
    struct gv_turn turn;
    /* gv_turn_tag() of the keys that do not follow from the turn; 0: it has no such key. */
    uint32_t last_tag, tail_tag, anchor_tag;
    uint32_t bytes; /* of the prompt; 0: not known */
    uint16_t keys;  /* GV_KEY_BIT() of each index that leads to it */
    enum gv_turn_kind kind;
    enum gv_turn_fate fate; /* releases up to 0.7.0 write 0, and ignore it */
};

/* What the two numbers of a key are. Files depend on these values. */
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
    GV_BY_BLOCK,  /* within one block; the `anchor_tag` if the list of the anchor is full */
    /* A prompt without messages: the fingerprint before its last block, and the tenant. */
    GV_BY_TAIL,
    GV_BY_TASK /* the name alone; releases up to 0.7.0 ignore this key in a file */
};

#define GV_KEY_BIT(index) ((uint16_t)(1U << (index)))
#define GV_KEYS_TAGGED (GV_KEY_BIT(GV_BY_LAST) | GV_KEY_BIT(GV_BY_ANCHOR) | GV_KEY_BIT(GV_BY_TAIL))

#define GV_TURN_INDEXES ((uint32_t)GV_BY_TASK)

/* Leads to one key of a record. An entry of 0 ends the chain. */
struct gv_turn_link {
    unsigned entry : 28, index : 4;
};

struct gv_turn_entry {
    struct gv_turn_record record;
    struct gv_turn_link next[GV_TURN_INDEXES]; /* what follows each of its keys in their chains */
    struct gv_turn_link buckets[GV_TURN_INDEXES]; /* a part of the index, for keys of any record */
    uint32_t older, newer; /* its neighbours in the circular list of its kind */
};

struct gv_turn_table {
    uint32_t block_bytes;
    struct gv_mutex lock;          /* guards the rest; callers of gv_turn_table_*() hold it */
    struct gv_turn_entry *entries; /* owned: the head of each kind's list, and then the records */
    size_t max_room;
    uint32_t count, room;  /* in records */
    uint32_t worker_count; /* the highest index that a turn has gone to, plus 1 */
    uint64_t multiplier;   /* spreads tags over the entries */
    struct gv_sessions_stats stats;
};

/* The multiplier is that of Fibonacci hashing. */
static inline uint64_t gv_turn_key(enum gv_turn_index index, uint64_t first, uint32_t second)
{
    const uint64_t golden = UINT64_C(0x9e3779b97f4a7c15);
    uint64_t key = (first + ((uint64_t)second << 32) + index * golden) * golden;
    return key ^ key >> 32;
}

static inline uint32_t gv_turn_tag(uint64_t key)
{
    return (uint32_t)key | 1U;
}

/** The key of `record` in `index`, or only its tag for GV_KEYS_TAGGED; 0: it has none. */
static inline uint64_t gv_turn_key_of(const struct gv_turn_record *record, unsigned index)
{
    const struct gv_turn *turn = &record->turn;
    switch (index) {
    case GV_BY_ID:
        return gv_turn_key(index, turn->id, 0);
    case GV_BY_END:
    case GV_BY_BARE_END:
        return gv_turn_key(index, turn->end, turn->blocks);
    case GV_BY_OWN_END:
        return gv_turn_key(index, turn->end, turn->name);
    case GV_BY_POSITION:
        return turn->position != 0 ? gv_turn_key(index, turn->position, 0) : 0;
    case GV_BY_NAME:
        return turn->name != 0 ? gv_turn_key(index, turn->name, turn->digests) : 0;
    case GV_BY_TASK:
        return turn->name != 0 ? gv_turn_key(index, turn->name, 0) : 0;
    case GV_BY_LAST:
        return record->last_tag;
    case GV_BY_ANCHOR:
        return record->anchor_tag;
    case GV_BY_TAIL:
        return record->tail_tag;
    default: /* a number from a file, not an enum */
        return 0;
    }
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

/** The record of `key`, or NULL. It is valid until the table changes. */
const struct gv_turn_record *gv_turn_table_find(const struct gv_turn_table *table,
                                                enum gv_turn_index index, uint64_t key);

/** Copy the lengths under a key of GV_BY_ANCHOR or GV_BY_BLOCK, and return their number. */
uint32_t gv_turn_table_lengths(const struct gv_turn_table *table, uint64_t key,
                               uint32_t lengths[GV_SESSION_ENDS_MAX]);

/** Add `record` under those of its keys that no newer one has. `same` is the table's record of the
 * same prompt, or NULL. It is replaced if `record` is another attempt of that turn. */
void gv_turn_table_add(struct gv_turn_table *table, struct gv_turn_record record,
                       const struct gv_turn_record *same);

/** Set the fate of one of the table's records. */
void gv_turn_table_settle(struct gv_turn_table *table, const struct gv_turn_record *record,
                          enum gv_turn_fate fate);

/** Make room for so many records, or as many as are allowed. false: nothing has changed. */
bool gv_turn_table_grow(struct gv_turn_table *table, size_t room);

void gv_turn_table_clear(struct gv_turn_table *table);

#endif
