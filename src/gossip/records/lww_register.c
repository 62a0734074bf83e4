/*
 * lww_register.c - see lww_register.h.
 */
#include "gossip/records/lww_register.h"

#include "gossip/codec.h"
#include "gossip/limits.h"
#include "grapevine/base/array.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/map.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/text.h"

/* One allocation for many entries; it is freed with the last of them. */
struct block {
    size_t entry_count;
    alignas(max_align_t) uint8_t entries[];
};

struct gv_lww_entry {
    struct gv_shared_record record; /* it points into `memory` */
    struct block *block;            /* where it lies; NULL: in an allocation of its own */
    size_t memory_bytes;
    uint64_t hash;
    alignas(max_align_t) uint8_t memory[];
};

static void free_entry(struct gv_lww_entry *entry)
{
    struct block *block = entry->block;
    if (block == NULL) {
        gv_mem_free(GV_MEM_GOSSIP, entry);
    } else if (--block->entry_count == 0) {
        gv_mem_free(GV_MEM_GOSSIP, block);
    }
}

void gv_lww_table_deinit(struct gv_lww_table *table)
{
    for (uint32_t i = 0; i < table->count; i++) {
        free_entry(table->entries[i]);
    }
    gv_mem_free(GV_MEM_GOSSIP, table->entries);
    gv_mem_free(GV_MEM_GOSSIP, table->tombstones);
    *table = (struct gv_lww_table){.kind = NULL};
}

const struct gv_shared_record *gv_lww_table_at(const struct gv_lww_table *table, uint32_t i)
{
    GV_ASSERT(i < table->count);
    return &table->entries[i]->record;
}

static int compare_key(const void *item, const void *key)
{
    const struct gv_lww_entry *const *entry = item;
    return gv_text_compare((*entry)->record.key, *(const struct gv_slice *)key);
}

static uint32_t search(const struct gv_lww_table *table, struct gv_slice key, bool *found)
{
    return gv_array_search(table->entries, table->count, sizeof(void *), compare_key, &key, found);
}

const struct gv_shared_record *gv_lww_table_find(const struct gv_lww_table *table,
                                                 struct gv_slice key)
{
    bool found;
    uint32_t at = search(table, key, &found);
    return found ? &table->entries[at]->record : NULL;
}

const struct gv_shared_record *gv_lww_table_next(const struct gv_lww_table *table,
                                                 struct gv_slice key)
{
    bool found;
    uint32_t at = search(table, key, &found);
    at += found;
    return at < table->count ? &table->entries[at]->record : NULL;
}

static uint64_t hash_of(const struct gv_shared_record *record)
{
    uint64_t secret[2] = {record->version_ms, 0};
    secret[1] = gv_siphash(secret, record->key);
    return gv_siphash(secret, record->origin);
}

static size_t wire_bytes(const struct gv_shared_record *record)
{
    return record->key.len + record->origin.len + record->packed.len + GV_RECORD_OVERHEAD;
}

/* ---- the memory of an entry ---- */

static size_t aligned(size_t bytes)
{
    return (bytes + alignof(max_align_t) - 1) / alignof(max_align_t) * alignof(max_align_t);
}

/* An allocator that cuts pieces off the memory at `*cursor`, which was measured before. */
static void *cut(void *cursor, size_t bytes)
{
    uint8_t *piece = *(uint8_t **)cursor;
    *(uint8_t **)cursor += aligned(bytes > 0 ? bytes : 1);
    return piece;
}

static void ignore_free(void *cursor, void *memory)
{
    (void)cursor;
    (void)memory;
}

/* The memory is zeroed, so the copy ends with a NUL. */
static struct gv_slice copy_bytes(uint8_t **cursor, struct gv_slice bytes)
{
    uint8_t *copy = *cursor;
    if (bytes.len > 0) {
        memcpy(copy, bytes.data, bytes.len);
    }
    *cursor += bytes.len + 1;
    return gv_slice_of(copy, bytes.len);
}

/* `entry` is followed by `memory_bytes` of zeros. */
static void fill(const struct gv_kind *kind, struct gv_lww_entry *entry, size_t memory_bytes,
                 const struct gv_shared_record *record)
{
    uint8_t *cursor = entry->memory;
    ProtobufCAllocator allocator = {.alloc = cut, .free = ignore_free, .allocator_data = &cursor};
    entry->record = *record;
    if (kind->type != NULL) {
        const uint8_t *bytes = record->packed.len > 0 ? record->packed.data : cursor;
        entry->record.value =
            protobuf_c_message_unpack(kind->type, &allocator, record->packed.len, bytes);
    }
    entry->record.key = copy_bytes(&cursor, record->key);
    entry->record.origin = copy_bytes(&cursor, record->origin);
    entry->record.packed = copy_bytes(&cursor, record->packed);
    GV_ASSERT(cursor <= entry->memory + memory_bytes);
    entry->memory_bytes = memory_bytes;
    entry->hash = hash_of(record);
}

static struct gv_lww_entry *copy(const struct gv_kind *kind, const struct gv_shared_record *record)
{
    struct gv_arena trial; /* it aligns its pieces as cut() does */
    gv_arena_init(&trial, GV_MEM_GOSSIP, GV_UNPACK_BYTES_MAX);
    bool is_measured =
        kind->type == NULL || gv_codec_unpack_as(&trial, kind->type, record->packed) != NULL;
    size_t bytes =
        trial.used_bytes + aligned(record->key.len + record->origin.len + record->packed.len + 3);
    gv_arena_deinit(&trial);
    struct gv_lww_entry *entry =
        is_measured ? gv_mem_new(GV_MEM_GOSSIP, sizeof *entry + bytes) : NULL;
    if (entry != NULL) {
        fill(kind, entry, bytes, record);
    }
    return entry;
}

/* ---- changes ---- */

static bool is_newer(const struct gv_shared_record *a, const struct gv_shared_record *b)
{
    if (a->version_ms != b->version_ms) {
        return a->version_ms > b->version_ms;
    }
    return gv_text_compare(a->origin, b->origin) > 0;
}

static int compare_age(const void *item, const void *wanted)
{
    const struct gv_shared_record *there = &(*(const struct gv_lww_entry *const *)item)->record;
    const struct gv_shared_record *record = wanted;
    if (there->version_ms != record->version_ms) {
        return there->version_ms < record->version_ms ? -1 : 1;
    }
    return gv_text_compare(there->key, record->key);
}

/* The number of tombstones that are older than `record`. */
static uint32_t older_tombstones(const struct gv_lww_table *table,
                                 const struct gv_shared_record *record)
{
    bool found;
    return gv_array_search(table->tombstones, table->tombstone_count, sizeof(void *), compare_age,
                           record, &found);
}

static void link_entry(struct gv_lww_table *table, struct gv_lww_entry *entry)
{
    bool found;
    uint32_t at = search(table, entry->record.key, &found);
    GV_ASSERT(!found && table->count < table->room);
    gv_array_insert(table->entries, &table->count, sizeof(void *), at, &entry);
    if (entry->record.deleted) {
        gv_array_insert(table->tombstones, &table->tombstone_count, sizeof(void *),
                        older_tombstones(table, &entry->record), &entry);
    }
    table->bytes += wire_bytes(&entry->record);
    table->hash_sum += entry->hash;
}

static void unlink_entry(struct gv_lww_table *table, const struct gv_lww_entry *entry)
{
    bool found;
    uint32_t at = search(table, entry->record.key, &found);
    GV_ASSERT(found);
    gv_array_remove(table->entries, &table->count, sizeof(void *), at);
    if (entry->record.deleted) {
        gv_array_remove(table->tombstones, &table->tombstone_count, sizeof(void *),
                        older_tombstones(table, &entry->record));
    }
    table->bytes -= wire_bytes(&entry->record);
    table->hash_sum -= entry->hash;
}

static void drop(struct gv_lww_table *table, struct gv_lww_entry *entry)
{
    unlink_entry(table, entry);
    free_entry(entry);
}

static bool grow(struct gv_lww_table *table)
{
    uint32_t room = table->room == 0 ? 16 : table->room * 2;
    struct gv_lww_entry **grown =
        gv_mem_resize(GV_MEM_GOSSIP, table->entries, room * sizeof *grown);
    if (grown == NULL) {
        return false;
    }
    table->entries = grown;
    grown = gv_mem_resize(GV_MEM_GOSSIP, table->tombstones, room * sizeof *grown);
    if (grown == NULL) {
        return false;
    }
    table->tombstones = grown;
    table->room = room;
    return true;
}

/* May `record` replace `old`, which is NULL for a new key? */
static enum gv_err admit(const struct gv_lww_table *table, const struct gv_shared_record *record,
                         const struct gv_lww_entry *old)
{
    if (old != NULL && !is_newer(record, &old->record)) {
        return GV_ESTALE;
    }
    if (old != NULL && record->deleted) {
        return GV_OK;
    }
    size_t bytes = table->bytes + wire_bytes(record);
    if (record->deleted) {
        if (table->tombstone_count - older_tombstones(table, record) >= GV_TOMBSTONES_MAX) {
            return GV_ESTALE;
        }
    } else {
        if (old != NULL && !old->record.deleted) {
            bytes -= wire_bytes(&old->record);
        } else if (table->count - table->tombstone_count == table->kind->count_max) {
            return GV_EFULL;
        }
        for (uint32_t i = 0; i < table->tombstone_count && bytes > GV_RECORDS_BYTES; i++) {
            bytes -= wire_bytes(&table->tombstones[i]->record);
        }
    }
    return bytes > GV_RECORDS_BYTES ? GV_EFULL : GV_OK;
}

enum gv_err gv_lww_table_put(struct gv_lww_table *table, const struct gv_shared_record *record)
{
    bool found;
    uint32_t at = search(table, record->key, &found);
    struct gv_lww_entry *old = found ? table->entries[at] : NULL;
    enum gv_err err = admit(table, record, old);
    if (err != GV_OK) {
        return err;
    }
    struct gv_lww_entry *entry =
        found || table->count < table->room || grow(table) ? copy(table->kind, record) : NULL;
    if (entry == NULL) {
        return GV_ENOMEM;
    }
    if (found) {
        drop(table, old);
    }
    link_entry(table, entry);
    while (!entry->record.deleted && table->bytes > GV_RECORDS_BYTES) {
        drop(table, table->tombstones[0]);
    }
    return GV_OK;
}

void gv_lww_table_redate(struct gv_lww_table *table, uint32_t i, uint64_t version_ms)
{
    GV_ASSERT(i < table->count);
    struct gv_lww_entry *entry = table->entries[i];
    unlink_entry(table, entry);
    entry->record.version_ms = version_ms;
    entry->hash = hash_of(&entry->record);
    link_entry(table, entry);
}

/* Is there a tombstone `i`, and is it to be forgotten? */
static bool is_expired(const struct gv_lww_table *table, uint32_t i, uint64_t before_ms)
{
    return i < table->tombstone_count && (table->tombstone_count - i > GV_TOMBSTONES_MAX ||
                                          table->tombstones[i]->record.version_ms < before_ms);
}

void gv_lww_table_expire(struct gv_lww_table *table, uint64_t before_ms)
{
    while (is_expired(table, 0, before_ms)) {
        drop(table, table->tombstones[0]);
    }
}

void gv_lww_table_compact(struct gv_lww_table *table)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < table->tombstone_count; i++) {
        bytes += sizeof(struct gv_lww_entry) + table->tombstones[i]->memory_bytes;
    }
    struct block *block = bytes > 0 ? gv_mem_new(GV_MEM_GOSSIP, sizeof *block + bytes) : NULL;
    if (block == NULL) {
        return;
    }
    block->entry_count = table->tombstone_count;
    uint8_t *at = block->entries;
    for (uint32_t i = 0; i < table->tombstone_count; i++) {
        struct gv_lww_entry *moved = (struct gv_lww_entry *)(void *)at;
        bool found;
        fill(table->kind, moved, table->tombstones[i]->memory_bytes, &table->tombstones[i]->record);
        moved->block = block;
        at += sizeof *moved + moved->memory_bytes;
        table->entries[search(table, moved->record.key, &found)] = moved;
        free_entry(table->tombstones[i]);
        table->tombstones[i] = moved;
    }
}

uint64_t gv_lww_table_digest(const struct gv_lww_table *table, uint64_t before_ms)
{
    uint64_t sum = table->hash_sum;
    for (uint32_t i = 0; is_expired(table, i, before_ms); i++) {
        sum -= table->tombstones[i]->hash;
    }
    return sum;
}
