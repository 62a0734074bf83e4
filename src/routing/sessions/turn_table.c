/* turn_table.c - see turn_table.h. */
#include "routing/sessions/turn_table.h"

#include "grapevine/base/mem.h"

/* The index uses linear probing, so slots with one tag stay in the order of their insertion. */
struct gv_turn_slot {
    uint32_t tag; /* 0: the slot is free */
    unsigned entry : 28, index : 4;
};

/* A record has fewer keys than this, and usually half as many. */
#define SLOTS_PER_RECORD ((size_t)GV_BY_TAIL)

_Static_assert(sizeof(struct gv_turn_entry) + SLOTS_PER_RECORD * sizeof(struct gv_turn_slot) ==
                   GV_SESSION_RECORD_BYTES,
               "the manual has this size");

/* ---- the index ---- */

static size_t home_of(const struct gv_turn_table *table, uint32_t tag)
{
    return (uint32_t)(tag * table->multiplier) * (table->room * SLOTS_PER_RECORD) >> 32;
}

static size_t after(const struct gv_turn_table *table, size_t at)
{
    return at + 1 < table->room * SLOTS_PER_RECORD ? at + 1 : 0;
}

static void insert_slot(struct gv_turn_table *table, struct gv_turn_slot slot)
{
    size_t at = home_of(table, slot.tag);
    while (table->slots[at].tag != 0) {
        at = after(table, at);
    }
    table->slots[at] = slot;
}

/* Later slots move up, unless that would put them before their home. */
static void remove_slot(struct gv_turn_table *table, size_t gap)
{
    struct gv_turn_slot *slots = table->slots;
    table->entries[slots[gap].entry].record.keys &= (uint16_t)~GV_KEY_BIT(slots[gap].index);
    for (size_t at = after(table, gap); slots[at].tag != 0; at = after(table, at)) {
        if (at - home_of(table, slots[at].tag) >= at - gap) {
            slots[gap] = slots[at];
            gap = at;
        }
    }
    slots[gap].tag = 0;
}

/* The next record with `key`, from the slot `*at` on, which becomes its slot. Files of 0.5.0 do not
 * tell GV_BY_LAST from GV_BY_TAIL, so only their tags do. */
static struct gv_turn_record *probe(const struct gv_turn_table *table, enum gv_turn_index index,
                                    uint64_t key, size_t *at)
{
    for (; table->slots[*at].tag != 0; *at = after(table, *at)) {
        struct gv_turn_slot slot = table->slots[*at];
        if (slot.tag != gv_turn_tag(key) ||
            (slot.index == GV_BY_ANCHOR) != (index == GV_BY_ANCHOR)) {
            continue;
        }
        struct gv_turn_record *record = &table->entries[slot.entry].record;
        if (gv_turn_key_of(record, slot.index) ==
            ((GV_KEY_BIT(index) & GV_KEYS_TAGGED) != 0 ? slot.tag : key)) {
            return record;
        }
    }
    return NULL;
}

const struct gv_turn_record *gv_turn_table_find(const struct gv_turn_table *table,
                                                enum gv_turn_index index, uint64_t key)
{
    size_t at = home_of(table, gv_turn_tag(key));
    return probe(table, index, key, &at);
}

uint32_t gv_turn_table_lengths(const struct gv_turn_table *table, uint64_t key,
                               uint32_t lengths[GV_SESSION_ENDS_MAX])
{
    const struct gv_turn_record *record = NULL;
    uint32_t count = 0;
    for (size_t at = home_of(table, gv_turn_tag(key));
         count < GV_SESSION_ENDS_MAX && (record = probe(table, GV_BY_ANCHOR, key, &at)) != NULL;
         at = after(table, at)) {
        lengths[count++] = record->bytes;
    }
    return count;
}

/* ---- memory ---- */

bool gv_turn_table_grow(struct gv_turn_table *table, size_t room)
{
    struct gv_turn_slot *old_slots = table->slots;
    size_t old_slot_count = table->room * SLOTS_PER_RECORD;
    room = room < table->max_room ? room : table->max_room;
    size_t index_bytes = room * SLOTS_PER_RECORD * sizeof *old_slots;
    struct gv_turn_slot *slots =
        room > table->room ? gv_mem_new(GV_MEM_GENERAL, index_bytes) : NULL;
    struct gv_turn_entry *entries = slots != NULL
                                        ? gv_mem_resize(GV_MEM_GENERAL, table->entries,
                                                        (GV_RECORD_KINDS + room) * sizeof *entries)
                                        : NULL;
    if (entries == NULL) {
        gv_mem_free(GV_MEM_GENERAL, slots);
        return false;
    }
    if (table->count > 0) {
        memset(slots, 0, index_bytes); /* a page that is read first would fault twice */
    }
    table->entries = entries;
    table->slots = slots;
    table->room = (uint32_t)room;
    for (size_t at = 0; at < old_slot_count; at++) {
        if (old_slots[at].tag != 0) {
            insert_slot(table, old_slots[at]);
        }
    }
    gv_mem_free(GV_MEM_GENERAL, old_slots);
    return true;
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
    /* Without a key ring, clients can compute tags. They must not know which ones are adjacent. */
    table->multiplier = gv_turn_tag(gv_turn_key(GV_BY_ID, (uintptr_t)table, 0));
    if (!gv_turn_table_grow(table, bytes / GV_SESSION_RECORD_BYTES)) {
        gv_sessions_free(table);
        return NULL;
    }
    for (uint32_t kind = 0; kind < GV_RECORD_KINDS; kind++) {
        table->entries[kind] = (struct gv_turn_entry){.older = kind, .newer = kind};
    }
    return table;
}

void gv_sessions_free(struct gv_turn_table *sessions)
{
    if (sessions != NULL) {
        gv_mutex_deinit(&sessions->lock);
        gv_mem_free(GV_MEM_GENERAL, sessions->entries);
        gv_mem_free(GV_MEM_GENERAL, sessions->slots);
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
    while (record->keys != 0) {
        enum gv_turn_index index = (enum gv_turn_index)__builtin_ctz(record->keys);
        size_t at = home_of(table, gv_turn_tag(gv_turn_key_of(record, index)));
        while (table->slots[at].entry != entry) {
            at = after(table, at);
        }
        remove_slot(table, at);
    }
    return entry;
}

void gv_turn_table_clear(struct gv_turn_table *table)
{
    while (table->count > 0) {
        (void)vacate(table, GV_RECORD_KINDS + --table->count);
    }
}

/* In a full table, the first kind that has its equal share gives up its oldest record. The table
 * grows instead if that would forget a session, and if the fleet can serve more of them. */
static uint32_t take_entry(struct gv_turn_table *table, uint32_t now)
{
    if (table->count < table->room) {
        return GV_RECORD_KINDS + table->count++;
    }
    uint32_t kind = 0;
    while (kind < GV_RECORD_SESSION && table->stats.records[kind] * GV_RECORD_KINDS < table->room) {
        kind += 1;
    }
    if (kind != GV_RECORD_SUPERSEDED &&
        table->room / GV_RECORD_KINDS < table->worker_count * GV_SESSIONS_PER_WORKER &&
        gv_turn_table_grow(table, (size_t)table->room * 2)) {
        return GV_RECORD_KINDS + table->count++;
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
 * not take the id from a conversation, nor does a side question take its name. */
static bool free_key(struct gv_turn_table *table, const struct gv_turn_record *record,
                     enum gv_turn_index index, uint64_t key)
{
    size_t at = home_of(table, gv_turn_tag(key));
    const struct gv_turn_record *holder = probe(table, index, key, &at);
    if (holder == NULL) {
        return true;
    }
    bool is_aside = record->turn.number == 0 && holder->turn.number > 0;
    if (!is_newer(&record->turn, &holder->turn) ||
        (is_aside && (index == GV_BY_ID || index == GV_BY_NAME))) {
        return false;
    }
    uint32_t entry = table->slots[at].entry;
    remove_slot(table, at);
    if (index == GV_BY_ID) {
        delist(table, entry);
        enlist(table, entry);
    }
    return true;
}

/* The same for a list, which has each length once, and drops its oldest one when it is full. A
 * length goes with its record, so a session does not leave it to a first turn. */
static bool free_length(struct gv_turn_table *table, const struct gv_turn_record *record)
{
    const struct gv_turn_record *holder = NULL;
    size_t oldest = 0;
    uint32_t count = 0;
    for (size_t at = home_of(table, record->anchor_tag);
         (holder = probe(table, GV_BY_ANCHOR, record->anchor_tag, &at)) != NULL;
         at = after(table, at)) {
        bool is_equal = holder->bytes == record->bytes;
        if (is_equal && holder->kind == GV_RECORD_SESSION && record->turn.number == 0) {
            return false;
        }
        oldest = count++ == 0 ? at : oldest;
        if (is_equal || count == GV_SESSION_ENDS_MAX) {
            remove_slot(table, is_equal ? at : oldest);
            break;
        }
    }
    return true;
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
        entry = vacate(table, (uint32_t)((const struct gv_turn_entry *)same - table->entries));
    }
    struct gv_turn_record *added = &table->entries[entry].record;
    *added = record;
    added->keys = 0;
    for (uint32_t keys = record.keys; keys != 0; keys &= keys - 1) {
        enum gv_turn_index index = (enum gv_turn_index)__builtin_ctz(keys);
        uint64_t key = gv_turn_key_of(added, index);
        if (key != 0 && (index == GV_BY_ANCHOR ? free_length(table, added)
                                               : free_key(table, added, index, key))) {
            insert_slot(table,
                        (struct gv_turn_slot){gv_turn_tag(key), entry & 0xfffffff, index & 0xf});
            added->keys |= GV_KEY_BIT(index);
        }
    }
    enlist(table, entry);
}
