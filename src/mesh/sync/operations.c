/* operations.c - see mesh/operations.h. */
#include "grapevine/mesh/operations.h"

#include <string.h>

bool gv_operations_translate(struct gv_registry *registry, const struct gv_gossip_operation *from,
                             struct gv_operation *to)
{
    if (from->kind > GV_OPERATION_WITHDRAW || from->reason >= GV_WATERMARK_REASON_COUNT ||
        from->count > GV_FINGERPRINTS_MAX || from->key.len >= GV_KEY_MAX) {
        return false;
    }
    to->kind = (enum gv_operation_kind)from->kind;
    to->reason = (enum gv_watermark_reason)from->reason;
    to->stamp = from->stamp;
    to->depth = from->depth;
    to->parent = from->parent;
    to->count = from->count;
    to->withdrawn = from->withdrawn;
    to->former_stamp = from->former_stamp;
    to->marks = from->marks;
    to->fingerprints = from->fingerprints;
    gv_slice_copy_text(from->key, to->key, sizeof to->key);
    return gv_registry_index(registry, from->worker, &to->worker) == GV_OK;
}

/* The next operation of the tries, of `part` or (NULL) of all. */
static bool next_of(struct gv_operation_reader *reader, struct gv_tries_cursor *at,
                    const struct gv_gossip_part *part, uint32_t since_stamp)
{
    uint32_t room = sizeof reader->scratch / sizeof reader->scratch[0];
    if (part == NULL) {
        return gv_tries_next(reader->tries, at, since_stamp, reader->scratch, room,
                             &reader->operation);
    }
    struct gv_tries_part share;
    if (!gv_slice_copy_text(part->key, share.key, sizeof share.key)) {
        return false; /* longer than any key here */
    }
    memcpy(share.buckets, part->buckets, sizeof share.buckets);
    return gv_tries_next_part(reader->tries, at, &share, since_stamp, reader->scratch, room,
                              &reader->operation);
}

bool gv_operations_next(void *owner, uint8_t cursor[32], const struct gv_gossip_part *part,
                        uint32_t since_stamp, struct gv_gossip_operation *operation)
{
    struct gv_operation_reader *reader = owner;
    struct gv_tries_cursor at;
    static_assert(sizeof at <= 32, "a cursor of the tries fits into one of the engine");
    memcpy(&at, cursor, sizeof at);
    do {
        if (!next_of(reader, &at, part, since_stamp)) {
            memcpy(cursor, &at, sizeof at);
            return false;
        }
    } while (!gv_registry_url(reader->registry, reader->operation.worker, reader->url));
    memcpy(cursor, &at, sizeof at);
    *operation = (struct gv_gossip_operation){.kind = (uint8_t)reader->operation.kind,
                                              .key = gv_slice_text(reader->operation.key),
                                              .worker = gv_slice_text(reader->url),
                                              .stamp = reader->operation.stamp,
                                              .reason = (uint32_t)reader->operation.reason,
                                              .depth = reader->operation.depth,
                                              .parent = reader->operation.parent,
                                              .fingerprints = reader->operation.fingerprints,
                                              .count = reader->operation.count};
    return true;
}

enum gv_err gv_operations_encode(struct gv_operation_reader *reader, struct gv_chunk_cursor *cursor,
                                 struct gv_buf *bytes)
{
    const struct gv_gossip_store store = {.owner = reader, .snapshot_next = gv_operations_next};
    return gv_chunk_encode(&store, cursor, bytes);
}

static void pass_on(void *owner, const struct gv_gossip_operation *from)
{
    const struct gv_operation_sink *sink = owner;
    struct gv_operation operation;
    if (gv_operations_translate(sink->registry, from, &operation)) {
        sink->take(sink->owner, &operation);
    }
}

enum gv_err gv_operations_decode(struct gv_operation_sink sink, struct gv_slice bytes)
{
    return gv_chunk_apply(&(struct gv_gossip_store){.owner = &sink, .apply = pass_on}, bytes);
}
