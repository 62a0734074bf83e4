/*
 * records_digest.c - see records_digest.h.
 *
 * Workers, drains, removals and departed models are hashed as one table, in which a prefix of the
 * name tells the kind, and which has one limit of tombstones. Settings are added to that, and so
 * are the hashes of the kinds from FIRST_PLAIN_KIND on.
 */
#include "gossip/gossip_internal.h"

#include <stdio.h>
#include <stdlib.h>

static constexpr uint32_t FIRST_PLAIN_KIND = 17;
static constexpr size_t NAME_BYTES = GV_RECORD_KEY_MAX + 16;

/* NULL: the kind is not in the one table. */
static const char *prefix_of(uint32_t kind)
{
    static const char *const prefixes[] = {[GV_KIND_WORKER] = "",
                                           [GV_KIND_DRAIN] = "drained:",
                                           [GV_KIND_REMOVAL] = "removed:",
                                           [GV_KIND_DEPARTED_MODEL] = "departed:"};
    return kind < sizeof prefixes / sizeof prefixes[0] ? prefixes[kind] : nullptr;
}

static const char *name_of(const struct gv_shared_record *record, char name[NAME_BYTES])
{
    const char *prefix = prefix_of(record->kind);
    (void)snprintf(name, NAME_BYTES, "%s%.*s", prefix != nullptr ? prefix : "",
                   (int)record->key.len, (const char *)record->key.data);
    return name;
}

/* 0: the record does not count. */
static uint64_t hash_of(const struct gv_shared_record *record)
{
    char text[NAME_BYTES];
    struct gv_slice name = gv_slice_text(name_of(record, text));
    if (name.len > GV_GOSSIP_URL_MAX ||
        (record->kind == GV_KIND_WORKER && (uint32_t)record->worker->pool > UINT8_MAX)) {
        return 0;
    }
    bool is_setting = record->kind == GV_KIND_SETTING;
    uint64_t secret[2] = {record->version_ms, is_setting ? 0x73657474 : 0x776f726b6572};
    uint64_t hash = gv_siphash(secret, name);
    secret[1] = is_setting ? secret[1] ^ hash : hash;
    return gv_siphash(secret, record->origin);
}

static int compare_age(const void *one, const void *other)
{
    const struct gv_shared_record *a = *(const struct gv_shared_record *const *)one;
    const struct gv_shared_record *b = *(const struct gv_shared_record *const *)other;
    if (a->version_ms != b->version_ms) {
        return a->version_ms < b->version_ms ? -1 : 1;
    }
    char a_name[NAME_BYTES], b_name[NAME_BYTES];
    return strcmp(name_of(a, a_name), name_of(b, b_name));
}

/* The hashes of those tombstones for which the one table has no room. */
static uint64_t hash_of_forgotten(const struct gv_shared_record **tombstones, size_t count)
{
    uint64_t sum = 0;
    if (count > GV_TOMBSTONES_MAX) {
        qsort((void *)tombstones, count, sizeof(void *), compare_age);
    }
    for (size_t i = GV_TOMBSTONES_MAX; i < count; i++) {
        sum += hash_of(tombstones[i - GV_TOMBSTONES_MAX]);
    }
    return sum;
}

static uint64_t hash_records(const struct gv_gossip *gossip)
{
    uint64_t sum = 0;
    size_t room = 1, count = 0;
    for (uint32_t at = 0; at < gossip->shared.count; at++) {
        room += gossip->shared.tables[at].tombstone_count;
    }
    const struct gv_shared_record **tombstones = gv_mem_new(GV_MEM_GOSSIP, room * sizeof(void *));
    for (uint32_t at = 0; at < gossip->shared.count; at++) {
        const struct gv_lww_table *table = &gossip->shared.tables[at];
        uint64_t expiry_ms = gv_shared_store_expiry_ms(gossip, table);
        bool shares_table = prefix_of(table->number) != nullptr;
        bool counts = shares_table || table->number == GV_KIND_SETTING;
        for (uint32_t i = 0; counts && i < table->count; i++) {
            const struct gv_shared_record *record = gv_lww_table_at(table, i);
            uint64_t hash = record->deleted && record->version_ms < expiry_ms ? 0 : hash_of(record);
            sum += hash;
            if (hash != 0 && record->deleted && shares_table && tombstones != nullptr) {
                tombstones[count++] = record;
            }
        }
    }
    sum -= hash_of_forgotten(tombstones, count);
    gv_mem_free(GV_MEM_GOSSIP, (void *)tombstones);
    return sum;
}

uint64_t gv_records_digest_get(struct gv_gossip *gossip)
{
    struct gv_shared_hashes kinds;
    gv_shared_store_hashes(gossip, &kinds);
    uint64_t kinds_sum = gv_shared_hashes_sum(&kinds);
    if (kinds_sum != gossip->records_digest.hashed_sum) {
        gossip->records_digest =
            (struct gv_records_digest){.hash = hash_records(gossip), .hashed_sum = kinds_sum};
    }
    uint64_t sum = gossip->records_digest.hash;
    for (size_t i = 0; i < kinds.count; i++) {
        uint32_t kind = (uint32_t)kinds.hashes[i].kind;
        sum += kind == MESH__KIND__NO_KIND || kind >= FIRST_PLAIN_KIND ? kinds.hashes[i].hash : 0;
    }
    return sum;
}
