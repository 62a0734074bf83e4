/* turn_table.c - see turn_table.h. */
#include "routing/sessions/turn_table.h"

#include "grapevine/base/mem.h"

static_assert(sizeof(struct gv_turn_entry) == GV_SESSION_RECORD_BYTES, "the manual has this size");

/* ---- the index ---- */

static uint32_t highest_bit(uint32_t number)
{
    return 1U << (31 - __builtin_clz(number));
}

/* A key whose entry does not exist yet is in the one that will be split for it. */
static struct gv_turn_link *bucket_of(const struct gv_turn_table *table, uint64_t key)
{
    uint32_t tag = gv_turn_tag(key);
    uint32_t end = GV_RECORD_KINDS + table->count;
    uint32_t half = highest_bit(end);
    uint32_t entry = (uint32_t)(tag * table->multiplier >> 32) & (2 * half - 1);
    return &table->entries[entry < end ? entry : entry - half]
                .buckets[(uint64_t)tag * GV_TURN_INDEXES >> 32];
}

static struct gv_turn_record *record_of(const struct gv_turn_table *table, struct gv_turn_link link)
{
    return &table->entries[link.entry].record;
}

static struct gv_turn_link *after(const struct gv_turn_table *table, struct gv_turn_link link)
{
    return &table->entries[link.entry].next[link.index - GV_BY_ID];
}

/* Find the bucket of each key of `record`, and return the GV_KEY_BIT() of those that exist. Buckets
 * and chains are rarely in the processor's cache, so all are prefetched together. */
static uint32_t find_buckets(const struct gv_turn_table *table, const struct gv_turn_record *record,
                             struct gv_turn_link *buckets[GV_BY_ID + GV_TURN_INDEXES])
{
    uint32_t found = 0;
    for (uint32_t keys = record->keys; keys != 0; keys &= keys - 1) {
        unsigned index = (unsigned)__builtin_ctz(keys);
        uint64_t key = gv_turn_key_of(record, index);
        if (key != 0) {
            buckets[index] = bucket_of(table, key);
            __builtin_prefetch(buckets[index]);
            found |= GV_KEY_BIT(index);
        }
    }
    for (uint32_t keys = found; keys != 0; keys &= keys - 1) {
        const struct gv_turn_entry *first = &table->entries[buckets[__builtin_ctz(keys)]->entry];
        __builtin_prefetch(first);
        __builtin_prefetch(&first->next[GV_TURN_INDEXES - 1]);
    }
    return found;
}

/* Equal keys stay in the order of their insertion. */
static void append_key(struct gv_turn_table *table, struct gv_turn_link link,
                       struct gv_turn_link *at)
{
    while (at->entry != 0) {
        at = after(table, *at);
    }
    *at = link;
    *after(table, link) = (struct gv_turn_link){.entry = 0};
}

static void remove_key(struct gv_turn_table *table, struct gv_turn_link *at)
{
    record_of(table, *at)->keys &= (uint16_t)~GV_KEY_BIT(at->index);
    *at = *after(table, *at);
}

/* The first link to `key` from `at` on, or NULL. Files of 0.5.0 do not tell GV_BY_LAST from
 * GV_BY_TAIL, so only their tags do. */
static struct gv_turn_link *probe(const struct gv_turn_table *table, enum gv_turn_index index,
                                  uint64_t key, struct gv_turn_link *at)
{
    for (; at->entry != 0; at = after(table, *at)) {
        if ((at->index == GV_BY_ANCHOR) == (index == GV_BY_ANCHOR) &&
            gv_turn_key_of(record_of(table, *at), at->index) ==
                ((GV_KEY_BIT(index) & GV_KEYS_TAGGED) != 0 ? gv_turn_tag(key) : key)) {
            return at;
        }
    }
    return NULL;
}

const struct gv_turn_record *gv_turn_table_find(const struct gv_turn_table *table,
                                                enum gv_turn_index index, uint64_t key)
{
    const struct gv_turn_link *at = probe(table, index, key, bucket_of(table, key));
    return at != NULL ? record_of(table, *at) : NULL;
}

uint32_t gv_turn_table_lengths(const struct gv_turn_table *table, uint64_t key,
                               uint32_t lengths[GV_SESSION_ENDS_MAX])
{
    uint32_t count = 0;
    for (struct gv_turn_link *at = bucket_of(table, key);
         count < GV_SESSION_ENDS_MAX && (at = probe(table, GV_BY_ANCHOR, key, at)) != NULL;
         at = after(table, *at)) {
        lengths[count++] = record_of(table, *at)->bytes;
    }
    return count;
}

/* Begin to use one more entry, whose buckets take over about half the keys of one older entry's. */
static uint32_t append_entry(struct gv_turn_table *table)
{
    uint32_t entry = GV_RECORD_KINDS + table->count++;
    struct gv_turn_link *split = table->entries[entry - highest_bit(entry)].buckets;
    table->entries[entry] = (struct gv_turn_entry){.older = 0};
    for (uint32_t i = 0; i < GV_TURN_INDEXES; i++) {
        struct gv_turn_link link = split[i];
        split[i] = (struct gv_turn_link){.entry = 0};
        while (link.entry != 0) {
            struct gv_turn_link next = *after(table, link);
            uint64_t key = gv_turn_key_of(record_of(table, link), link.index);
            append_key(table, link, bucket_of(table, key));
            link = next;
        }
    }
    return entry;
}

/* ---- memory ---- */

/* The allocator remaps the pages of a large block, so nothing is copied. */
bool gv_turn_table_grow(struct gv_turn_table *table, size_t room)
{
    room = room < table->max_room ? room : table->max_room;
    size_t bytes = (GV_RECORD_KINDS + room) * sizeof *table->entries;
    struct gv_turn_entry *entries =
        room > table->room ? gv_mem_resize(GV_MEM_GENERAL, table->entries, bytes) : NULL;
    if (entries != NULL) {
        table->entries = entries;
        table->room = (uint32_t)room;
    }
    return entries != NULL;
}

void gv_turn_table_clear(struct gv_turn_table *table)
{
    table->count = 0;
    for (uint32_t kind = 0; kind < GV_RECORD_KINDS; kind++) {
        table->entries[kind] = (struct gv_turn_entry){.older = kind, .newer = kind};
        table->stats.records[kind] = 0;
    }
}

struct gv_turn_table *gv_sessions_new(size_t bytes, size_t max_bytes, uint32_t block_bytes)
{
    struct gv_turn_table *table = gv_mem_new(GV_MEM_GENERAL, sizeof *table);
    if (table == NULL) {
        return NULL;
    }
    gv_mutex_init(&table->lock);
    table->block_bytes = block_bytes;
    table->max_room = (max_bytes > bytes ? max_bytes : bytes) / GV_SESSION_RECORD_BYTES;
    /* Without a key ring, clients can compute tags. They must not know which ones collide. */
    table->multiplier = gv_turn_key(GV_BY_ID, (uintptr_t)table, 0) | 1;
    if (!gv_turn_table_grow(table, bytes / GV_SESSION_RECORD_BYTES)) {
        gv_sessions_free(table);
        return NULL;
    }
    gv_turn_table_clear(table);
    return table;
}

void gv_sessions_free(struct gv_turn_table *sessions)
{
    if (sessions != NULL) {
        gv_mutex_deinit(&sessions->lock);
        gv_mem_free(GV_MEM_GENERAL, sessions->entries);
        gv_mem_free(GV_MEM_GENERAL, sessions);
    }
}

struct gv_sessions_stats gv_sessions_stats(struct gv_turn_table *sessions)
{
    struct gv_sessions_stats stats = {.records = {0}};
    if (sessions != NULL) {
        gv_mutex_lock(&sessions->lock);
        stats = sessions->stats;
        gv_mutex_unlock(&sessions->lock);
    }
    return stats;
}

/* ---- eviction ---- */

static void enlist(struct gv_turn_table *table, uint32_t at)
{
    struct gv_turn_entry *entries = table->entries;
    struct gv_turn_record *record = &entries[at].record;
    record->kind = record->turn.number > 0 ? GV_RECORD_SESSION : GV_RECORD_FIRST_TURN;
    record->kind = (record->keys & GV_KEY_BIT(GV_BY_ID)) != 0 ? record->kind : GV_RECORD_SUPERSEDED;
    entries[at].newer = record->kind;
    entries[at].older = entries[record->kind].older;
    entries[entries[at].older].newer = at;
    entries[record->kind].older = at;
    table->stats.records[record->kind] += 1;
}

static void delist(struct gv_turn_table *table, uint32_t at)
{
    const struct gv_turn_entry *entry = &table->entries[at];
    table->entries[entry->older].newer = entry->newer;
    table->entries[entry->newer].older = entry->older;
    table->stats.records[entry->record.kind] -= 1;
}

/* Take an entry out of its list and the index, and return it. */
static uint32_t vacate(struct gv_turn_table *table, uint32_t entry)
{
    const struct gv_turn_record *record = &table->entries[entry].record;
    delist(table, entry);
    struct gv_turn_link *buckets[GV_BY_ID + GV_TURN_INDEXES];
    for (uint32_t keys = find_buckets(table, record, buckets); keys != 0; keys &= keys - 1) {
        struct gv_turn_link *at = buckets[__builtin_ctz(keys)];
        while (at->entry != entry) {
            at = after(table, *at);
        }
        remove_key(table, at);
    }
    return entry;
}

/* In a full table, the first kind that has its equal share gives up its oldest record. The table
 * grows instead if that would forget a session, and if the fleet can serve more of them. */
static uint32_t take_entry(struct gv_turn_table *table, uint32_t now)
{
    if (table->count < table->room) {
        return append_entry(table);
    }
    uint32_t kind = 0;
    while (kind < GV_RECORD_SESSION && table->stats.records[kind] * GV_RECORD_KINDS < table->room) {
        kind += 1;
    }
    if (kind != GV_RECORD_SUPERSEDED &&
        table->room / GV_RECORD_KINDS < table->worker_count * GV_SESSIONS_PER_WORKER &&
        gv_turn_table_grow(table, (size_t)table->room * 2)) {
        return append_entry(table);
    }
    uint32_t oldest = table->entries[kind].newer;
    uint32_t stamp = table->entries[oldest].record.turn.stamp;
    table->stats.evictions[kind] += 1;
    table->stats.evicted_age_s[kind] = now > stamp ? now - stamp : 0;
    return vacate(table, oldest);
}

/* ---- adding ---- */

/* Operations of different nodes arrive in any order. */
static bool is_newer(const struct gv_turn *turn, const struct gv_turn *known)
{
    return turn->stamp > known->stamp || (turn->stamp == known->stamp &&
                                          (turn->id != known->id || turn->number >= known->number));
}

/* Free the key of `record`, unless its holder has the better claim. A repeated first prompt does
 * not take the id from a conversation, nor does a side question take its name. Of two turns with
 * one number, the same must have the id at all nodes, whichever has arrived first. */
static bool free_key(struct gv_turn_table *table, const struct gv_turn_record *record,
                     enum gv_turn_index index, struct gv_turn_link *bucket)
{
    struct gv_turn_link *at = probe(table, index, gv_turn_key_of(record, index), bucket);
    if (at == NULL) {
        return true;
    }
    const struct gv_turn_record *holder = record_of(table, *at);
    bool is_aside = record->turn.number == 0 && holder->turn.number > 0;
    bool is_race = index == GV_BY_ID && record->turn.number == holder->turn.number &&
                   (record->fate == GV_FATE_OUTRUN) != (holder->fate == GV_FATE_OUTRUN);
    if ((is_race ? record->fate == GV_FATE_OUTRUN : !is_newer(&record->turn, &holder->turn)) ||
        (is_aside && (index == GV_BY_ID || index == GV_BY_NAME || index == GV_BY_TASK))) {
        return false;
    }
    uint32_t entry = at->entry;
    remove_key(table, at);
    if (index == GV_BY_ID) {
        delist(table, entry);
        enlist(table, entry);
    }
    return true;
}

/* The same for a list, which has each length once, and drops its oldest one when it is full. A
 * length goes with its record, so a session does not leave it to a first turn. */
static bool free_length(struct gv_turn_table *table, const struct gv_turn_record *record,
                        struct gv_turn_link *bucket)
{
    struct gv_turn_link *oldest = NULL;
    uint32_t count = 0;
    for (struct gv_turn_link *at = bucket;
         (at = probe(table, GV_BY_ANCHOR, record->anchor_tag, at)) != NULL;
         at = after(table, *at)) {
        const struct gv_turn_record *holder = record_of(table, *at);
        bool is_equal = holder->bytes == record->bytes;
        if (is_equal && holder->kind == GV_RECORD_SESSION && record->turn.number == 0) {
            return false;
        }
        oldest = count++ == 0 ? at : oldest;
        if (is_equal || count == GV_SESSION_ENDS_MAX) {
            remove_key(table, is_equal ? at : oldest);
            break;
        }
    }
    return true;
}

void gv_turn_table_settle(struct gv_turn_table *table, const struct gv_turn_record *record,
                          enum gv_turn_fate fate)
{
    table->entries[(const struct gv_turn_entry *)record - table->entries].record.fate = fate;
}

void gv_turn_table_add(struct gv_turn_table *table, struct gv_turn_record record,
                       const struct gv_turn_record *same)
{
    if (record.turn.worker >= table->worker_count) {
        table->worker_count = record.turn.worker + 1U;
    }
    uint32_t entry = 0;
    if (same == NULL || same->turn.id != record.turn.id || same->turn.number > record.turn.number ||
        !is_newer(&record.turn, &same->turn)) {
        entry = take_entry(table, record.turn.stamp);
    } else {
        /* An operation that only touches a prompt says less about it than the first one. */
        record.last_tag = record.last_tag != 0 ? record.last_tag : same->last_tag;
        record.tail_tag = record.tail_tag != 0 ? record.tail_tag : same->tail_tag;
        record.anchor_tag = record.bytes != 0 ? record.anchor_tag : same->anchor_tag;
        record.bytes = record.bytes != 0 ? record.bytes : same->bytes;
        record.keys |= same->keys;
        record.fate = same->fate;
        entry = vacate(table, (uint32_t)((const struct gv_turn_entry *)same - table->entries));
    }
    struct gv_turn_record *added = &table->entries[entry].record;
    *added = record;
    added->keys = 0;
    struct gv_turn_link *buckets[GV_BY_ID + GV_TURN_INDEXES];
    for (uint32_t keys = find_buckets(table, &record, buckets); keys != 0; keys &= keys - 1) {
        enum gv_turn_index index = (enum gv_turn_index)__builtin_ctz(keys);
        struct gv_turn_link *bucket = buckets[index];
        if (index == GV_BY_ANCHOR ? free_length(table, added, bucket)
                                  : free_key(table, added, index, bucket)) {
            append_key(table, (struct gv_turn_link){entry & 0xfffffff, index & 0xf}, bucket);
            added->keys |= GV_KEY_BIT(index);
        }
    }
    enlist(table, entry);
}
