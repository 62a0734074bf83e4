/* chunk.c - makes the chunks of a snapshot, for a peer (snapshot.h) or a file (gossip/chunk.h). */
#include "grapevine/gossip/chunk.h"

#include "gossip/replication/pack.h"
#include "gossip/replication/snapshot.h"

/* The store lends an operation only until its next call, so its fingerprints are copied. */
static bool add_operation(const struct gv_chunk_source *source, struct gv_pack *pack,
                          struct gv_gossip_operation *operation)
{
    size_t bytes = (size_t)operation->count * 8;
    if (bytes > 0) {
        uint64_t *prints = gv_arena_take_raw(source->arena, bytes);
        if (prints == NULL) {
            return false;
        }
        memcpy(prints, operation->fingerprints, bytes);
        operation->fingerprints = prints;
    }
    struct gv_interned *key = gv_intern_take(source->keys, operation->key);
    struct gv_interned *worker = gv_intern_take(source->workers, operation->worker);
    return key != NULL && worker != NULL && gv_pack_add(pack, operation, key, worker);
}

bool gv_chunk_fill(const struct gv_chunk_source *source, struct gv_snapshot_out *out,
                   Mesh__SnapshotChunk *chunk)
{
    struct gv_pack pack;
    struct gv_gossip_part selected = {.key = gv_slice_text(out->key)};
    memcpy(selected.buckets, out->buckets, sizeof selected.buckets);
    const struct gv_gossip_part *part = out->in_part ? &selected : NULL;
    if (!gv_pack_init(&pack, source->arena, source->keys, source->workers, GV_CHUNK_OPERATIONS)) {
        return false;
    }
    while (pack.bytes < GV_SNAPSHOT_CHUNK_BYTES && pack.count < GV_CHUNK_OPERATIONS) {
        struct gv_gossip_operation operation;
        if (!source->store->snapshot_next(source->store->owner, out->cursor, part, out->since_stamp,
                                          &operation)) {
            chunk->last = true;
            break;
        }
        if (!gv_operation_is_valid(&operation)) {
            GV_ASSERT(false && "the store gave an operation that cannot travel");
        }
        if (!add_operation(source, &pack, &operation)) {
            return false;
        }
    }
    chunk->operations = pack.operations;
    chunk->n_operations = pack.count;
    chunk->keys = pack.keys;
    chunk->n_keys = pack.key_count;
    chunk->workers = pack.workers;
    chunk->n_workers = pack.worker_count;
    return true;
}

enum gv_err gv_chunk_encode(const struct gv_gossip_store *store, struct gv_chunk_cursor *cursor,
                            struct gv_buf *bytes)
{
    struct gv_arena arena;
    struct gv_intern keys;
    struct gv_intern workers;
    gv_arena_init(&arena, GV_MEM_GOSSIP, (size_t)GV_UNPACK_BYTES_MAX);
    gv_intern_init(&keys, GV_CHUNK_OPERATIONS);
    gv_intern_init(&workers, GV_CHUNK_OPERATIONS);
    struct gv_snapshot_out out = {.active = true};
    memcpy(out.cursor, cursor->at, sizeof out.cursor);
    Mesh__SnapshotChunk chunk = MESH__SNAPSHOT_CHUNK__INIT;
    Mesh__Message message = GV_MESSAGE(SNAPSHOT_CHUNK, snapshot_chunk, &chunk);
    uint8_t *where = NULL;
    enum gv_err err = GV_ENOMEM;
    if (gv_chunk_fill(&(struct gv_chunk_source){store, &arena, &keys, &workers}, &out, &chunk)) {
        err = gv_buf_reserve(bytes, mesh__message__get_packed_size(&message), &where);
    }
    if (err == GV_OK) {
        gv_buf_commit(bytes, mesh__message__pack(&message, where));
        memcpy(cursor->at, out.cursor, sizeof out.cursor);
        cursor->is_done = chunk.last != 0;
    }
    gv_intern_deinit(&workers);
    gv_intern_deinit(&keys);
    gv_arena_deinit(&arena);
    return err;
}

enum gv_err gv_chunk_apply(const struct gv_gossip_store *store, struct gv_slice bytes)
{
    struct gv_arena arena;
    Mesh__Message *message = NULL;
    gv_arena_init(&arena, GV_MEM_GOSSIP, (size_t)GV_UNPACK_BYTES_MAX);
    bool is_chunk = gv_codec_unpack(&arena, bytes, &message) == GV_OK &&
                    message->body_case == MESH__MESSAGE__BODY_SNAPSHOT_CHUNK;
    for (size_t i = 0; is_chunk && i < message->snapshot_chunk->n_operations; i++) {
        const Mesh__SnapshotChunk *chunk = message->snapshot_chunk;
        struct gv_gossip_operation operation;
        gv_operation_in(chunk->operations[i], chunk->keys, chunk->workers, &operation);
        store->apply(store->owner, &operation);
    }
    gv_arena_deinit(&arena);
    return is_chunk ? GV_OK : GV_EPROTO;
}
