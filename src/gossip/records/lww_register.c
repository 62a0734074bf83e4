/*
 * lww_register.c - see lww_register.h.
 */
#include "gossip/records/lww_register.h"

#include "gossip/limits.h"
#include "grapevine/base/array.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/map.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/text.h"

/* One allocation for many entries; it is freed with the last of them. */
struct block {
    size_t entry_count;
    _Alignas(max_align_t) uint8_t entries[];
};

struct gv_worker_entry {
    struct gv_gossip_worker record; /* slices point into text */
    struct block *block;            /* where it lies; NULL: in an allocation of its own */
    uint64_t hash;
    size_t bytes; /* as it travels */
    char text[];
};

void gv_worker_table_init(struct gv_worker_table *table)
{
    *table = (struct gv_worker_table){0};
}

static void free_entry(struct gv_worker_entry *entry)
{
    struct block *block = entry->block;
    if (block == NULL) {
        gv_mem_free(GV_MEM_GOSSIP, entry);
    } else if (--block->entry_count == 0) {
        gv_mem_free(GV_MEM_GOSSIP, block);
    }
}

void gv_worker_table_deinit(struct gv_worker_table *table)
{
    for (uint32_t i = 0; i < table->count; i++) {
        free_entry(table->entries[i]);
    }
    gv_mem_free(GV_MEM_GOSSIP, table->entries);
    gv_mem_free(GV_MEM_GOSSIP, table->tombstones);
    *table = (struct gv_worker_table){0};
}

const struct gv_gossip_worker *gv_worker_table_at(const struct gv_worker_table *table, uint32_t i)
{
    GV_ASSERT(i < table->count);
    return &table->entries[i]->record;
}

static int compare_url(const void *item, const void *url)
{
    const struct gv_worker_entry *const *entry = item;
    return gv_text_compare((*entry)->record.url, *(const struct gv_slice *)url);
}

static uint32_t search(const struct gv_worker_table *table, struct gv_slice url, bool *found)
{
    return gv_array_search(table->entries, table->count, sizeof(void *), compare_url, &url, found);
}

const struct gv_gossip_worker *gv_worker_table_find(const struct gv_worker_table *table,
                                                    struct gv_slice url)
{
    bool found;
    uint32_t at = search(table, url, &found);
    return found ? &table->entries[at]->record : NULL;
}

const struct gv_gossip_worker *gv_worker_table_next(const struct gv_worker_table *table,
                                                    struct gv_slice url)
{
    bool found;
    uint32_t at = search(table, url, &found);
    at += found;
    return at < table->count ? &table->entries[at]->record : NULL;
}

static size_t more_models_bytes(const struct gv_gossip_worker *worker)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < worker->more_model_count; i++) {
        bytes += strlen(worker->more_models[i]) + 1;
    }
    return bytes;
}

static bool more_models_fit(const struct gv_gossip_worker *worker)
{
    if (worker->more_model_count > GV_GOSSIP_MORE_MODELS_MAX ||
        more_models_bytes(worker) > GV_GOSSIP_MORE_BYTES_MAX) {
        return false;
    }
    for (uint32_t i = 0; i < worker->more_model_count; i++) {
        struct gv_slice model = gv_slice_text(worker->more_models[i]);
        if (model.len == 0 || model.len > GV_GOSSIP_MODEL_MAX || !gv_text_is_utf8(model)) {
            return false;
        }
    }
    return true;
}

/* A record that cannot be printed, as a line or as JSON, could not be removed by an operator. */
static bool fits(const struct gv_gossip_worker *worker)
{
    if (!gv_text_is_clean(worker->url) || !gv_text_is_utf8(worker->runtime) ||
        !gv_text_is_utf8(worker->labels) || worker->url.len == 0 ||
        worker->url.len > GV_GOSSIP_URL_MAX || worker->origin.len == 0 ||
        worker->origin.len >= GV_NODE_NAME_MAX || worker->runtime.len > GV_GOSSIP_RUNTIME_MAX ||
        worker->labels.len > GV_GOSSIP_LABELS_MAX || worker->model_count > GV_GOSSIP_MODELS_MAX) {
        return false;
    }
    for (uint32_t i = 0; i < worker->model_count; i++) {
        if (worker->models[i].len == 0 || worker->models[i].len > GV_GOSSIP_MODEL_MAX ||
            !gv_text_is_utf8(worker->models[i])) {
            return false;
        }
    }
    return more_models_fit(worker);
}

/* Copy a text into the memory of the entry, and return the copy. */
static struct gv_slice copy_text(char *text, size_t *used, struct gv_slice slice)
{
    char *at = text + *used;
    if (slice.len > 0) {
        memcpy(at, slice.data, slice.len);
    }
    *used += slice.len;
    return gv_slice_of(at, slice.len);
}

static uint64_t hash_of(const struct gv_gossip_worker *worker)
{
    uint64_t secret[2] = {worker->version_ms, 0x776f726b6572};
    uint64_t hash = gv_siphash(secret, worker->url);
    secret[1] = hash;
    return gv_siphash(secret, worker->origin);
}

static size_t text_bytes(const struct gv_gossip_worker *worker)
{
    size_t bytes = worker->url.len + worker->origin.len + worker->runtime.len + worker->labels.len;
    for (uint32_t i = 0; i < worker->model_count; i++) {
        bytes += worker->models[i].len;
    }
    return bytes + more_models_bytes(worker);
}

/* Copy the names to `names`, and their texts into the memory of the entry. */
static void copy_more_models(const char **names, char *text, size_t *used,
                             const struct gv_gossip_worker *worker)
{
    for (uint32_t i = 0; i < worker->more_model_count; i++) {
        size_t bytes = strlen(worker->more_models[i]) + 1;
        names[i] = memcpy(text + *used, worker->more_models[i], bytes);
        *used += bytes;
    }
}

/* The memory of an entry, so that another one may follow it. */
static size_t entry_bytes(const struct gv_gossip_worker *worker)
{
    const size_t step = _Alignof(struct gv_worker_entry);
    size_t bytes = worker->more_model_count * sizeof(char *) + text_bytes(worker) + 1;
    return sizeof(struct gv_worker_entry) + (bytes + step - 1) / step * step;
}

/* `entry` has entry_bytes() of zeros. */
static void fill(struct gv_worker_entry *entry, const struct gv_gossip_worker *worker)
{
    /* The names of more_models come first, because they are aligned. */
    size_t used = worker->more_model_count * sizeof(char *);
    entry->bytes = text_bytes(worker) + GV_RECORD_OVERHEAD;
    entry->record = *worker;
    entry->record.url = copy_text(entry->text, &used, worker->url);
    entry->record.origin = copy_text(entry->text, &used, worker->origin);
    entry->record.runtime = copy_text(entry->text, &used, worker->runtime);
    entry->record.labels = copy_text(entry->text, &used, worker->labels);
    for (uint32_t i = 0; i < worker->model_count; i++) {
        entry->record.models[i] = copy_text(entry->text, &used, worker->models[i]);
    }
    entry->record.more_models = (const char *const *)(void *)entry->text;
    copy_more_models((const char **)(void *)entry->text, entry->text, &used, worker);
    entry->hash = hash_of(worker);
}

static struct gv_worker_entry *copy(const struct gv_gossip_worker *worker)
{
    struct gv_worker_entry *entry = gv_mem_new(GV_MEM_GOSSIP, entry_bytes(worker));
    if (entry != NULL) {
        fill(entry, worker);
    }
    return entry;
}

static bool is_newer(const struct gv_gossip_worker *a, const struct gv_gossip_worker *b)
{
    if (a->version_ms != b->version_ms) {
        return a->version_ms > b->version_ms;
    }
    return gv_text_compare(a->origin, b->origin) > 0;
}

/* A deleted record needs only what it takes to win over older ones. */
static struct gv_gossip_worker without_details(const struct gv_gossip_worker *worker)
{
    return (struct gv_gossip_worker){.url = worker->url,
                                     .deleted = true,
                                     .version_ms = worker->version_ms,
                                     .origin = worker->origin,
                                     .pool = worker->pool,
                                     .by_operator = worker->by_operator,
                                     .bootstrap_port = -1};
}

static int compare_age(const void *item, const void *key)
{
    const struct gv_gossip_worker *there = &(*(const struct gv_worker_entry *const *)item)->record;
    const struct gv_gossip_worker *record = key;
    if (there->version_ms != record->version_ms) {
        return there->version_ms < record->version_ms ? -1 : 1;
    }
    return gv_text_compare(there->url, record->url);
}

/* The number of tombstones that are older than `record`. */
static uint32_t older_tombstones(const struct gv_worker_table *table,
                                 const struct gv_gossip_worker *record)
{
    bool found;
    return gv_array_search(table->tombstones, table->tombstone_count, sizeof(void *), compare_age,
                           record, &found);
}

static void link_entry(struct gv_worker_table *table, struct gv_worker_entry *entry)
{
    bool found;
    uint32_t at = search(table, entry->record.url, &found);
    GV_ASSERT(!found && table->count < table->room);
    gv_array_insert(table->entries, &table->count, sizeof(void *), at, &entry);
    if (entry->record.deleted) {
        gv_array_insert(table->tombstones, &table->tombstone_count, sizeof(void *),
                        older_tombstones(table, &entry->record), &entry);
    }
    table->bytes += entry->bytes;
    table->hash_sum += entry->hash;
}

static void unlink_entry(struct gv_worker_table *table, const struct gv_worker_entry *entry)
{
    bool found;
    uint32_t at = search(table, entry->record.url, &found);
    GV_ASSERT(found);
    gv_array_remove(table->entries, &table->count, sizeof(void *), at);
    if (entry->record.deleted) {
        gv_array_remove(table->tombstones, &table->tombstone_count, sizeof(void *),
                        older_tombstones(table, &entry->record));
    }
    table->bytes -= entry->bytes;
    table->hash_sum -= entry->hash;
}

static void drop(struct gv_worker_table *table, struct gv_worker_entry *entry)
{
    unlink_entry(table, entry);
    free_entry(entry);
}

static bool grow(struct gv_worker_table *table)
{
    uint32_t room = table->room == 0 ? 16 : table->room * 2;
    struct gv_worker_entry **grown =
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

/* May `worker` replace `old`, which is NULL for a new URL? */
static enum gv_err admit(const struct gv_worker_table *table, const struct gv_gossip_worker *worker,
                         const struct gv_worker_entry *old)
{
    if (old != NULL && !is_newer(worker, &old->record)) {
        return GV_ESTALE;
    }
    if (old != NULL && worker->deleted) {
        return GV_OK;
    }
    size_t bytes = table->bytes + text_bytes(worker) + GV_RECORD_OVERHEAD;
    if (worker->deleted) {
        if (table->tombstone_count - older_tombstones(table, worker) >= GV_TOMBSTONES_MAX) {
            return GV_ESTALE;
        }
    } else {
        if (old != NULL && !old->record.deleted) {
            bytes -= old->bytes;
        } else if (table->count - table->tombstone_count == GV_RECORDS_MAX) {
            return GV_EFULL;
        }
        for (uint32_t i = 0; i < table->tombstone_count && bytes > GV_RECORDS_BYTES; i++) {
            bytes -= table->tombstones[i]->bytes;
        }
    }
    return bytes > GV_RECORDS_BYTES ? GV_EFULL : GV_OK;
}

enum gv_err gv_worker_table_put(struct gv_worker_table *table,
                                const struct gv_gossip_worker *worker)
{
    struct gv_gossip_worker tombstone;
    bool found;
    if (!fits(worker)) {
        return GV_EINVAL;
    }
    if (worker->deleted) {
        tombstone = without_details(worker);
        worker = &tombstone;
    }
    uint32_t at = search(table, worker->url, &found);
    struct gv_worker_entry *old = found ? table->entries[at] : NULL;
    enum gv_err err = admit(table, worker, old);
    if (err != GV_OK) {
        return err;
    }
    struct gv_worker_entry *entry =
        found || table->count < table->room || grow(table) ? copy(worker) : NULL;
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

void gv_worker_table_redate(struct gv_worker_table *table, uint32_t i, uint64_t version_ms)
{
    GV_ASSERT(i < table->count);
    struct gv_worker_entry *entry = table->entries[i];
    unlink_entry(table, entry);
    entry->record.version_ms = version_ms;
    entry->hash = hash_of(&entry->record);
    link_entry(table, entry);
}

/* Is there a tombstone `i`, and is it to be forgotten? */
static bool is_expired(const struct gv_worker_table *table, uint32_t i, uint64_t before_ms)
{
    return i < table->tombstone_count && (table->tombstone_count - i > GV_TOMBSTONES_MAX ||
                                          table->tombstones[i]->record.version_ms < before_ms);
}

void gv_worker_table_expire(struct gv_worker_table *table, uint64_t before_ms)
{
    while (is_expired(table, 0, before_ms)) {
        drop(table, table->tombstones[0]);
    }
}

void gv_worker_table_compact(struct gv_worker_table *table)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < table->tombstone_count; i++) {
        bytes += entry_bytes(&table->tombstones[i]->record);
    }
    struct block *block = bytes > 0 ? gv_mem_new(GV_MEM_GOSSIP, sizeof *block + bytes) : NULL;
    if (block == NULL) {
        return;
    }
    block->entry_count = table->tombstone_count;
    uint8_t *at = block->entries;
    for (uint32_t i = 0; i < table->tombstone_count; i++) {
        struct gv_worker_entry *moved = (struct gv_worker_entry *)(void *)at;
        bool found;
        fill(moved, &table->tombstones[i]->record);
        moved->block = block;
        at += entry_bytes(&moved->record);
        table->entries[search(table, moved->record.url, &found)] = moved;
        free_entry(table->tombstones[i]);
        table->tombstones[i] = moved;
    }
}

uint64_t gv_worker_table_digest(const struct gv_worker_table *table, uint64_t before_ms)
{
    uint64_t sum = table->hash_sum;
    for (uint32_t i = 0; is_expired(table, i, before_ms); i++) {
        sum -= table->tombstones[i]->hash;
    }
    return sum;
}
