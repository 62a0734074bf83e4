/* turn_table.c - see turn_table.h. */
#include "routing/sessions/turn_table.h"

#include "grapevine/base/mem.h"
#include "grapevine/routing/sessions/saved_turns.h"
#include <stdatomic.h>

#define WAYS    4u
#define IS_TURN 1u /* the bit of a stored tag that tells a turn from a list of lengths */

/* The tags lie apart from the entries, so that a miss reads little memory. */
struct gv_turn_set {
    _Atomic uint32_t tags[WAYS]; /* written under the lock; 0: the way is free */
    uint32_t stamps[WAYS];
    uint8_t numbers[WAYS]; /* the highest gv_turn.number that has used the entry; it saturates */
};

struct gv_turn_table *gv_sessions_new(size_t bytes, uint32_t block_bytes)
{
    const size_t set_bytes = sizeof(struct gv_turn_set) + WAYS * sizeof(union gv_turn_entry);
    size_t count = bytes > set_bytes ? bytes / set_bytes : 1;
    struct gv_turn_table *sessions =
        gv_mem_new(GV_MEM_GENERAL, sizeof *sessions + count * set_bytes);
    if (sessions != NULL) {
        sessions->sets = (void *)(sessions + 1);
        sessions->entries = (void *)(sessions->sets + count);
        sessions->set_count = (uint32_t)count;
        sessions->block_bytes = block_bytes;
        gv_mutex_init(&sessions->lock);
    }
    return sessions;
}

void gv_sessions_free(struct gv_turn_table *sessions)
{
    if (sessions != NULL) {
        gv_mutex_deinit(&sessions->lock);
        gv_mem_free(GV_MEM_GENERAL, sessions);
    }
}

/* The high half of a key chooses the set, and the low half is the tag. */
static size_t set_of(const struct gv_turn_table *sessions, uint64_t key)
{
    return (key >> 32) * sessions->set_count >> 32;
}

static uint32_t tag_of(uint64_t key)
{
    return (uint32_t)key | IS_TURN;
}

static bool has_key(const struct gv_turn_set *set, size_t way, uint64_t key)
{
    return (atomic_load_explicit(&set->tags[way], memory_order_relaxed) | IS_TURN) == tag_of(key);
}

/* First ways lie together, so a table with few entries touches only a part of its pages. */
static union gv_turn_entry *entry_at(const struct gv_turn_table *sessions, size_t set, size_t way)
{
    return &sessions->entries[way * sessions->set_count + set];
}

bool gv_turn_table_read(struct gv_turn_table *sessions, uint64_t key, union gv_turn_entry *entry)
{
    size_t at = set_of(sessions, key);
    const struct gv_turn_set *set = &sessions->sets[at];
#pragma GCC unroll 4
    for (size_t way = 0; way < WAYS; way++) {
        if (has_key(set, way, key)) {
            gv_mutex_lock(&sessions->lock);
            bool is_found = has_key(set, way, key);
            *entry = *entry_at(sessions, at, way);
            gv_mutex_unlock(&sessions->lock);
            return is_found;
        }
    }
    return false;
}

/* The way of a full set that a first turn takes. Most first turns are never continued, and a flood
 * of them must not push out sessions that pause. So an entry's age is divided by its turns. The
 * newest entry of a first turn is spared, so that long sessions cannot keep new ones out. */
static size_t way_for_first_turn(const struct gv_turn_set *set, uint32_t now)
{
    size_t spared = WAYS;
    for (size_t way = 0; way < WAYS; way++) {
        if (set->numbers[way] == 0 && (spared == WAYS || set->stamps[way] >= set->stamps[spared])) {
            spared = way;
        }
    }
    size_t chosen = 0;
    double most = 0;
    for (size_t way = 0; way < WAYS; way++) {
        uint32_t age = now > set->stamps[way] ? now - set->stamps[way] : 0;
        double age_per_turn = (age + 1.0) / (set->numbers[way] + 1);
        if (way != spared && age_per_turn > most) {
            most = age_per_turn;
            chosen = way;
        }
    }
    return chosen;
}

union gv_turn_entry *gv_turn_table_add(struct gv_turn_table *sessions, uint64_t key,
                                       const struct gv_turn *turn, bool is_list)
{
    size_t at = set_of(sessions, key);
    struct gv_turn_set *set = &sessions->sets[at];
    uint32_t stamp = turn->stamp;
    uint8_t number = turn->number < UINT8_MAX ? (uint8_t)turn->number : UINT8_MAX;
    size_t oldest = 0;
    for (size_t way = 0; way < WAYS; way++) {
        if (has_key(set, way, key)) {
            set->stamps[way] = stamp > set->stamps[way] ? stamp : set->stamps[way];
            set->numbers[way] = number > set->numbers[way] ? number : set->numbers[way];
            return entry_at(sessions, at, way);
        }
        oldest = set->stamps[way] < set->stamps[oldest] ? way : oldest;
    }
    size_t way = number == 0 && set->numbers[oldest] > 0 ? way_for_first_turn(set, stamp) : oldest;
    atomic_store_explicit(&set->tags[way], tag_of(key) - (is_list ? IS_TURN : 0),
                          memory_order_relaxed);
    set->stamps[way] = stamp;
    set->numbers[way] = number;
    return memset(entry_at(sessions, at, way), 0, sizeof(union gv_turn_entry));
}

/* ---- saved_turns.h ---- */

_Static_assert(sizeof(union gv_turn_entry) == sizeof((struct gv_saved_turn){0}.entry),
               "an entry is saved as it is");

uint32_t gv_saved_turns_slot_count(const struct gv_turn_table *sessions)
{
    return sessions != NULL ? sessions->set_count * WAYS : 0;
}

bool gv_saved_turns_get(struct gv_turn_table *sessions, uint32_t slot, struct gv_saved_turn *saved)
{
    const struct gv_turn_set *set = &sessions->sets[slot / WAYS];
    size_t way = slot % WAYS;
    if (atomic_load_explicit(&set->tags[way], memory_order_relaxed) == 0) {
        return false;
    }
    gv_mutex_lock(&sessions->lock);
    *saved =
        (struct gv_saved_turn){.slot = slot,
                               .tag = atomic_load_explicit(&set->tags[way], memory_order_relaxed),
                               .stamp = set->stamps[way],
                               .number = set->numbers[way]};
    memcpy(saved->entry, entry_at(sessions, slot / WAYS, way), sizeof saved->entry);
    gv_mutex_unlock(&sessions->lock);
    return true;
}

static void set_slot(struct gv_turn_table *sessions, const struct gv_saved_turn *saved)
{
    struct gv_turn_set *set = &sessions->sets[saved->slot / WAYS];
    size_t way = saved->slot % WAYS;
    gv_mutex_lock(&sessions->lock);
    atomic_store_explicit(&set->tags[way], saved->tag, memory_order_relaxed);
    set->stamps[way] = saved->stamp;
    set->numbers[way] = (uint8_t)saved->number;
    memcpy(entry_at(sessions, saved->slot / WAYS, way), saved->entry, sizeof saved->entry);
    gv_mutex_unlock(&sessions->lock);
}

/* Free slots are not written, so that their pages do not become resident. */
void gv_saved_turns_clear(struct gv_turn_table *sessions)
{
    struct gv_saved_turn saved;
    for (uint32_t slot = 0; slot < gv_saved_turns_slot_count(sessions); slot++) {
        if (gv_saved_turns_get(sessions, slot, &saved)) {
            set_slot(sessions, &(struct gv_saved_turn){.slot = slot});
        }
    }
}

void gv_saved_turns_put(struct gv_turn_table *sessions, const struct gv_saved_turn *saved,
                        const uint32_t *workers, uint32_t back_s)
{
    struct gv_saved_turn moved = *saved;
    if (saved->slot >= gv_saved_turns_slot_count(sessions) || saved->stamp <= back_s) {
        return;
    }
    if ((saved->tag & IS_TURN) != 0) {
        struct gv_turn turn;
        memcpy(&turn, saved->entry, sizeof turn);
        if (turn.worker >= GV_WORKERS_MAX || workers[turn.worker] == 0 || turn.stamp <= back_s) {
            return;
        }
        turn.worker = (uint16_t)(workers[turn.worker] - 1);
        turn.stamp -= back_s;
        memcpy(moved.entry, &turn, sizeof turn);
    }
    moved.stamp -= back_s;
    set_slot(sessions, &moved);
}
