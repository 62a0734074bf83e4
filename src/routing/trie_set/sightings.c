/* sightings.c - see sightings.h. */
#include "grapevine/routing/trie_set/sightings.h"

#include "grapevine/base/mem.h"
#include <stdatomic.h>

#define WAYS         4u                           /* entries of a set, which fill one cache line */
#define GOLDEN_RATIO UINT64_C(0x9e3779b97f4a7c15) /* the multiplier of Fibonacci hashing */

/* The two words of an entry are written one after the other. The tag is stored XORed with a hash
 * of `data`, so an entry that two threads have torn matches nothing (lockless hashing; Hyatt and
 * Mann, 2002). */
struct slot {
    _Atomic uint64_t head; /* the tag, 16 bits of worker, and 16 of the key's hash */
    _Atomic uint64_t data; /* the stamp and the value; 0: the slot is free */
};

struct entry {
    uint32_t stamp;
    uint32_t value; /* of a prefix: the worker's `added_blocks` then; of a mark: the digests */
    uint16_t worker;
    uint16_t key_hash;
};

struct gv_sightings {
    struct slot *slots; /* behind this struct, at the start of a cache line */
    uint32_t set_count;
    _Atomic uint32_t added_blocks[GV_WORKERS_MAX]; /* since the start; they wrap */
};

static_assert(GV_WORKERS_MAX <= UINT16_MAX, "a worker's index fits into an entry");

struct gv_sightings *gv_sightings_new(size_t bytes)
{
    const size_t set_bytes = WAYS * sizeof(struct slot);
    bytes = bytes > set_bytes ? bytes : set_bytes;
    struct gv_sightings *sightings =
        gv_mem_new(GV_MEM_GENERAL, sizeof *sightings + set_bytes + bytes);
    if (sightings != NULL) {
        uint8_t *behind = (uint8_t *)(sightings + 1);
        sightings->slots = (void *)(behind + set_bytes - (uintptr_t)behind % set_bytes);
        sightings->set_count = (uint32_t)(bytes / set_bytes);
    }
    return sightings;
}

void gv_sightings_free(struct gv_sightings *sightings)
{
    gv_mem_free(GV_MEM_GENERAL, sightings);
}

/* The high half of a hash chooses the set, and the low half is the tag. */
static struct slot *set_of(const struct gv_sightings *sightings, uint64_t hash)
{
    return sightings->slots + ((hash >> 32) * sightings->set_count >> 32) * WAYS;
}

static uint64_t hash_of_mark(uint32_t mark)
{
    return mark * GOLDEN_RATIO;
}

static uint16_t hash_of_key(const char *key)
{
    return (uint16_t)gv_fingerprint_rendezvous(0, gv_slice_text(key));
}

/* Stamps and values are counters, which differ in their low bits. Folding the halves of `data`
 * would let those differences cancel; the high half of a product keeps near words far apart. */
static uint32_t check_of(uint64_t hash, uint64_t data)
{
    return (uint32_t)(hash ^ data * GOLDEN_RATIO >> 32);
}

static bool get(const struct gv_sightings *sightings, uint64_t hash, struct entry *entry)
{
    const struct slot *set = set_of(sightings, hash);
    for (uint32_t i = 0; i < WAYS; i++) {
        uint64_t head = atomic_load_explicit(&set[i].head, memory_order_relaxed);
        uint64_t data = atomic_load_explicit(&set[i].data, memory_order_acquire);
        if (head >> 32 == check_of(hash, data) && data != 0) {
            *entry = (struct entry){.stamp = (uint32_t)(data >> 32),
                                    .value = (uint32_t)data,
                                    .worker = (uint16_t)(head >> 16),
                                    .key_hash = (uint16_t)head};
            return true;
        }
    }
    return false;
}

static void put(struct gv_sightings *sightings, uint64_t hash, struct entry entry)
{
    struct slot *set = set_of(sightings, hash);
    struct slot *victim = set;
    uint64_t oldest = UINT64_MAX;
    for (uint32_t i = 0; i < WAYS; i++) {
        uint64_t head = atomic_load_explicit(&set[i].head, memory_order_relaxed);
        uint64_t data = atomic_load_explicit(&set[i].data, memory_order_relaxed);
        bool is_same = head >> 32 == check_of(hash, data);
        if (is_same && data >> 32 > entry.stamp) {
            return; /* anti-entropy repeats old operations */
        }
        if (is_same || data < oldest) {
            victim = &set[i];
            oldest = is_same ? 0 : data;
        }
    }
    uint64_t data = (uint64_t)entry.stamp << 32 | entry.value;
    uint64_t head =
        (uint64_t)check_of(hash, data) << 32 | (uint64_t)entry.worker << 16 | entry.key_hash;
    atomic_store_explicit(&victim->head, head, memory_order_relaxed);
    /* A reader subtracts the value from `added_blocks`, so it must not see an older count there. */
    atomic_store_explicit(&victim->data, data, memory_order_release);
}

void gv_sightings_note_marks(struct gv_sightings *sightings, const struct gv_operation *operation)
{
    const struct gv_marks *marks = &operation->marks;
    if (sightings == NULL || marks->count == 0) {
        return;
    }
    const struct entry entry = {.stamp = operation->stamp,
                                .value = marks->digests,
                                .worker = (uint16_t)operation->worker,
                                .key_hash = hash_of_key(operation->key)};
    for (uint32_t i = 0; i < marks->count; i++) {
        put(sightings, hash_of_mark(marks->list[i]), entry);
    }
}

void gv_sightings_note(struct gv_sightings *sightings, const struct gv_operation *operation)
{
    if (sightings == NULL || !gv_operation_is_use(operation) ||
        operation->depth + operation->count < GV_SIGHTINGS_MIN_BLOCKS) {
        return;
    }
    uint32_t before = atomic_fetch_add_explicit(&sightings->added_blocks[operation->worker],
                                                operation->count, memory_order_relaxed);
    const struct entry entry = {.stamp = operation->stamp,
                                .value = before + operation->count,
                                .worker = (uint16_t)operation->worker};
    for (uint32_t blocks = operation->depth + operation->count; blocks > operation->depth;
         blocks = gv_sightings_sample_below(blocks)) {
        put(sightings, operation->fingerprints[blocks - 1 - operation->depth], entry);
    }
    gv_sightings_note_marks(sightings, operation);
}

bool gv_sightings_find_prefix(const struct gv_sightings *sightings, uint64_t fingerprint,
                              struct gv_sighting *found)
{
    struct entry entry;
    if (sightings == NULL || !get(sightings, fingerprint, &entry)) {
        return false;
    }
    uint32_t added =
        atomic_load_explicit(&sightings->added_blocks[entry.worker], memory_order_relaxed);
    *found = (struct gv_sighting){
        .worker = entry.worker, .stamp = entry.stamp, .newer_blocks = added - entry.value};
    return true;
}

bool gv_sightings_find_mark(const struct gv_sightings *sightings, uint32_t mark, const char *key,
                            struct gv_sighting *found)
{
    struct entry entry;
    if (sightings == NULL || !get(sightings, hash_of_mark(mark), &entry)) {
        return false;
    }
    *found = (struct gv_sighting){.worker = entry.worker,
                                  .stamp = entry.stamp,
                                  .digests = entry.value,
                                  .has_same_key = entry.key_hash == hash_of_key(key)};
    return true;
}

void gv_sightings_prefetch(const struct gv_sightings *sightings, const uint64_t *chain,
                           uint32_t from, uint32_t count)
{
    for (uint32_t blocks = count; sightings != NULL && blocks > from;
         blocks = gv_sightings_sample_below(blocks)) {
        __builtin_prefetch(set_of(sightings, chain[blocks - 1]));
    }
}
