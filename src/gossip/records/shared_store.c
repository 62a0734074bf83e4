/*
 * shared_store.c - see shared_store.h and grapevine/gossip/records.h.
 */
#include "gossip/gossip_internal.h"
#include "grapevine/base/text.h"

#define LIST_MAX 64 /* records in one message */

void gv_shared_store_init(struct gv_gossip *gossip)
{
    struct gv_shared_store *store = &gossip->shared;
    const struct gv_kind *kind;
    for (uint32_t i = 0; (kind = gv_kind_at(i)) != NULL; i++) {
        if (kind->is_shared) {
            store->tables[store->count++] =
                (struct gv_lww_table){.number = kind->number, .kind = kind};
        }
    }
}

void gv_shared_store_deinit(struct gv_gossip *gossip)
{
    for (uint32_t i = 0; i < gossip->shared.count; i++) {
        gv_lww_table_deinit(&gossip->shared.tables[i]);
    }
}

/* store->count: the kind has no table. */
static uint32_t index_of(const struct gv_shared_store *store, uint32_t kind)
{
    uint32_t i = 0;
    while (i < store->count && store->tables[i].number != kind) {
        i += 1;
    }
    return i;
}

/* An unknown kind takes the table of another one that has become empty, or a new one. NULL: there
 * are GV_UNKNOWN_KINDS_MAX. */
static struct gv_lww_table *open_table(struct gv_shared_store *store, uint32_t kind)
{
    uint32_t at = index_of(store, kind);
    for (uint32_t i = 0; at == store->count && i < store->count; i++) {
        at = store->tables[i].kind->type == NULL && store->tables[i].count == 0 ? i : at;
    }
    if (at == GV_SHARED_TABLES_MAX) {
        return NULL;
    }
    store->count += at == store->count;
    store->tables[at].number = kind;
    store->tables[at].kind = gv_kind_of(kind, true);
    return &store->tables[at];
}

const struct gv_shared_record *gv_gossip_find_shared(const struct gv_gossip *gossip, uint32_t kind,
                                                     struct gv_slice key)
{
    uint32_t at = index_of(&gossip->shared, kind);
    return at < gossip->shared.count ? gv_lww_table_find(&gossip->shared.tables[at], key) : NULL;
}

const struct gv_shared_record *gv_gossip_next_shared(const struct gv_gossip *gossip, uint32_t kind,
                                                     struct gv_slice key)
{
    uint32_t at = index_of(&gossip->shared, kind);
    return at < gossip->shared.count ? gv_lww_table_next(&gossip->shared.tables[at], key) : NULL;
}

uint64_t gv_shared_store_expiry_ms(const struct gv_gossip *gossip, const struct gv_lww_table *table)
{
    uint64_t keep_ms = (uint64_t)gossip->options.forget_after_s * 1000;
    return !table->kind->keeps_deletions && gossip->now.wall_ms > keep_ms
               ? gossip->now.wall_ms - keep_ms
               : 0;
}

void gv_shared_store_expire(struct gv_gossip *gossip)
{
    for (uint32_t i = 0; i < gossip->shared.count; i++) {
        struct gv_lww_table *table = &gossip->shared.tables[i];
        gv_lww_table_expire(table, gv_shared_store_expiry_ms(gossip, table));
    }
}

void gv_gossip_compact_shared(struct gv_gossip *gossip)
{
    for (uint32_t i = 0; i < gossip->shared.count; i++) {
        gv_lww_table_compact(&gossip->shared.tables[i]);
    }
}

/* ---- sending ---- */

void gv_shared_store_encode(const struct gv_shared_record *record, Mesh__SharedRecord *message)
{
    mesh__shared_record__init(message);
    message->kind = (Mesh__Kind)record->kind;
    message->key = gv_record_text((const char *)record->key.data);
    message->value = gv_codec_bytes_out(record->packed);
    message->version_ms = record->version_ms;
    message->origin = gv_record_text((const char *)record->origin.data);
    message->deleted = record->deleted;
}

/* The records of one message have one kind. */
static void send_table(struct gv_gossip *gossip, struct gv_peer_session *session,
                       const struct gv_lww_table *table)
{
    Mesh__SharedRecord records[LIST_MAX], *list[LIST_MAX];
    Mesh__SharedRecords message = MESH__SHARED_RECORDS__INIT;
    size_t bytes = 0;
    message.records = list;
    for (uint32_t i = 0; i < table->count; i++) {
        Mesh__SharedRecord *record = &records[message.n_records];
        gv_shared_store_encode(gv_lww_table_at(table, i), record);
        list[message.n_records++] = record;
        bytes += mesh__shared_record__get_packed_size(record);
        if (message.n_records == LIST_MAX || bytes >= GV_MESSAGE_RECORDS_BYTES ||
            i + 1 == table->count) {
            gv_wire_send(gossip, session, &GV_MESSAGE(SHARED_RECORDS, shared_records, &message));
            message.n_records = 0;
            bytes = 0;
        }
    }
}

/* A record of a table has changed: pass it on, and tell the store. That comes last, since the store
 * may write other records, which must not overtake this one. */
static void publish(struct gv_gossip *gossip, const struct gv_shared_record *record,
                    const struct gv_peer_session *except)
{
    Mesh__SharedRecord encoded, *list = &encoded;
    Mesh__SharedRecords message = MESH__SHARED_RECORDS__INIT;
    gv_shared_store_encode(record, &encoded);
    message.records = &list;
    message.n_records = 1;
    gv_spanning_tree_broadcast(gossip, &GV_MESSAGE(SHARED_RECORDS, shared_records, &message),
                               except);
    gv_reconciler_note_record(gossip, record);
    if (gossip->store.shared_changed != NULL) {
        gossip->store.shared_changed(gossip->store.owner, record);
    }
}

/* ---- merging ---- */

/* `record` has only the packed value. `from` is NULL for a record that no peer has sent. */
static enum gv_err merge(struct gv_gossip *gossip, struct gv_arena *arena,
                         struct gv_shared_record record, const struct gv_peer_session *from)
{
    if (record.key.len == 0 || !gv_text_is_clean(record.key) || !gv_codec_is_name(record.origin) ||
        (record.deleted && record.packed.len > GV_TOMBSTONE_VALUE_MAX) ||
        !gv_kind_unpack(gv_kind_of(record.kind, true), arena, record.key, record.packed,
                        &record.value)) {
        return GV_EINVAL;
    }
    struct gv_lww_table *table = open_table(&gossip->shared, record.kind);
    if (table == NULL) {
        return GV_EFULL;
    }
    uint64_t expiry_ms = gv_shared_store_expiry_ms(gossip, table);
    if ((from != NULL && !gv_reconciler_admits(gossip, &record)) ||
        (record.deleted && record.version_ms < expiry_ms)) {
        return GV_ESTALE;
    }
    char key[GV_RECORD_KEY_MAX + 1]; /* it may point into the record that is replaced */
    (void)gv_slice_copy_text(record.key, key, sizeof key);
    enum gv_err err = gv_lww_table_put(table, &record);
    if (err == GV_OK) {
        publish(gossip, gv_lww_table_find(table, gv_slice_text(key)), from);
        gv_lww_table_expire(table, expiry_ms);
    }
    return err;
}

void gv_shared_store_on_records(struct gv_gossip *gossip, struct gv_peer_session *session,
                                const Mesh__SharedRecords *message)
{
    struct gv_arena arena;
    gv_arena_init(&arena, GV_MEM_GOSSIP, GV_UNPACK_BYTES_MAX);
    for (size_t i = 0; i < message->n_records; i++) {
        const Mesh__SharedRecord *from = message->records[i];
        struct gv_shared_record record = {.kind = (uint32_t)from->kind,
                                          .key = gv_slice_text(from->key),
                                          .deleted = from->deleted != 0,
                                          .version_ms = from->version_ms,
                                          .origin = gv_slice_text(from->origin),
                                          .packed = gv_codec_bytes_in(from->value)};
        if (record.version_ms > gossip->now.wall_ms + GV_INCARNATION_AHEAD_MAX_MS) {
            gossip->counters.refused_stamps += 1;
            continue;
        }
        enum gv_err err = merge(gossip, &arena, record, session);
        gossip->counters.records_refused += err != GV_OK && err != GV_ESTALE;
        gv_arena_reset(&arena);
    }
    gv_arena_deinit(&arena);
}

/* The arena is this call's own, since the store may write records from inside. */
static enum gv_err pack_and_merge(struct gv_gossip *gossip, struct gv_shared_record record)
{
    struct gv_arena arena;
    gv_arena_init(&arena, GV_MEM_GOSSIP, GV_UNPACK_BYTES_MAX);
    enum gv_err err = gv_kind_pack(&arena, record.value, &record.packed)
                          ? merge(gossip, &arena, record, NULL)
                          : GV_ENOMEM;
    gv_arena_deinit(&arena);
    return err;
}

/* Make this node the writer of `record`, with a version above `above_ms` and the known one. */
static enum gv_err put(struct gv_gossip *gossip, struct gv_shared_record record, uint64_t above_ms)
{
    const struct gv_shared_record *known = gv_gossip_find_shared(gossip, record.kind, record.key);
    above_ms = known != NULL && known->version_ms > above_ms ? known->version_ms : above_ms;
    record.version_ms = gossip->now.wall_ms > above_ms ? gossip->now.wall_ms : above_ms + 1;
    if (known == NULL) {
        record.version_ms = gv_reconciler_first_version(gossip, &record);
    }
    record.origin = gv_slice_text(gossip->self->member.name);
    return pack_and_merge(gossip, record);
}

enum gv_err gv_gossip_put_shared(struct gv_gossip *gossip, const struct gv_shared_record *record,
                                 struct gv_now now)
{
    gv_wire_begin(gossip, now);
    return put(gossip, *record, 0);
}

void gv_shared_store_rewrite(struct gv_gossip *gossip, const struct gv_shared_record *record,
                             uint64_t above_ms)
{
    gossip->counters.records_refused += put(gossip, *record, above_ms) != GV_OK;
}

enum gv_err gv_gossip_restore_shared(struct gv_gossip *gossip,
                                     const struct gv_shared_record *record, struct gv_now now)
{
    gv_wire_begin(gossip, now);
    struct gv_shared_record saved = *record;
    saved.version_ms = saved.version_ms < now.wall_ms ? saved.version_ms : now.wall_ms;
    return pack_and_merge(gossip, saved);
}

void gv_shared_store_redate(struct gv_gossip *gossip, uint64_t back_ms)
{
    for (uint32_t at = 0; at < gossip->shared.count; at++) {
        struct gv_lww_table *table = &gossip->shared.tables[at];
        for (uint32_t i = 0; i < table->count; i++) {
            const struct gv_shared_record *record = gv_lww_table_at(table, i);
            uint64_t version_ms = gv_clock_check_redate(gossip, record->version_ms, back_ms);
            if (version_ms != record->version_ms) {
                gv_lww_table_redate(table, i, version_ms);
                publish(gossip, record, NULL);
            }
        }
    }
}

/* ---- anti-entropy ---- */

static uint64_t hash_of(const struct gv_gossip *gossip, const struct gv_lww_table *table)
{
    return gv_lww_table_digest(table, gv_shared_store_expiry_ms(gossip, table));
}

void gv_shared_store_hashes(const struct gv_gossip *gossip, struct gv_shared_hashes *hashes)
{
    hashes->count = 0;
    for (uint32_t i = 0; i < gossip->shared.count; i++) {
        Mesh__KindHash *hash = &hashes->hashes[hashes->count];
        mesh__kind_hash__init(hash);
        hash->kind = (Mesh__Kind)gossip->shared.tables[i].number;
        hash->hash = hash_of(gossip, &gossip->shared.tables[i]);
        if (hash->hash != 0) {
            hashes->list[hashes->count++] = hash;
        }
    }
}

uint64_t gv_shared_hashes_sum(const struct gv_shared_hashes *hashes)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < hashes->count; i++) {
        sum += hashes->hashes[i].hash * (2 * (uint64_t)hashes->hashes[i].kind + 1);
    }
    return sum;
}

static bool has_same(const struct gv_gossip *gossip, const struct gv_lww_table *table,
                     const Mesh__Digest *digest)
{
    uint64_t theirs = 0;
    for (size_t i = 0; i < digest->n_shared; i++) {
        theirs = digest->shared[i]->kind == table->number ? digest->shared[i]->hash : theirs;
    }
    return theirs == hash_of(gossip, table);
}

void gv_shared_store_send(struct gv_gossip *gossip, struct gv_peer_session *session,
                          const Mesh__Digest *digest)
{
    for (uint32_t i = 0; i < gossip->shared.count; i++) {
        if (digest == NULL || !has_same(gossip, &gossip->shared.tables[i], digest)) {
            send_table(gossip, session, &gossip->shared.tables[i]);
        }
    }
}
