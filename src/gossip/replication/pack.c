/*
 * pack.c - see pack.h.
 */
#include "gossip/replication/pack.h"

#include "gossip/limits.h"
#include "grapevine/base/assert.h"

#define OPERATION_BYTES 32 /* estimated size of an operation without its fingerprints */
#define KIND_WITHDRAW   3  /* travels as an insert with two more fields */

bool gv_pack_init(struct gv_pack *pack, struct gv_arena *arena, struct gv_intern *keys,
                  struct gv_intern *workers, size_t room)
{
    *pack = (struct gv_pack){
        .arena = arena, .room = room, .key_round = ++keys->round, .worker_round = ++workers->round};
    pack->operations = gv_arena_take(arena, room * sizeof(Mesh__TreeOp *));
    pack->keys = gv_arena_take(arena, room * sizeof(char *));
    pack->workers = gv_arena_take(arena, room * sizeof(char *));
    return pack->operations != NULL && pack->keys != NULL && pack->workers != NULL;
}

/* The index of a text in the dictionary of this message, where it is added at its first use. */
static uint32_t index_of(struct gv_interned *interned, uint64_t round, struct gv_pack *pack,
                         char **texts, size_t *count)
{
    if (interned->dictionary_round != round) {
        interned->dictionary_round = round;
        interned->dictionary_index = (uint32_t)*count;
        texts[(*count)++] = interned->text;
        pack->bytes += interned->len + 3;
    }
    return interned->dictionary_index;
}

static bool pack_marks(struct gv_pack *pack, const struct gv_marks *marks, Mesh__TreeOp *op)
{
    op->n_marks = 1 + (size_t)marks->count;
    op->marks = gv_arena_take(pack->arena, op->n_marks * sizeof *op->marks);
    if (op->marks == NULL) {
        return false;
    }
    op->marks[0] = marks->digests;
    memcpy(op->marks + 1, marks->list, marks->count * sizeof *op->marks);
    pack->bytes += 2 + op->n_marks * sizeof *op->marks;
    return true;
}

static bool pack_note(struct gv_pack *pack, const struct gv_marks *marks, Mesh__TreeOp *op)
{
    op->note.len = marks->note_bytes;
    op->note.data = gv_arena_take(pack->arena, op->note.len);
    if (op->note.data == NULL) {
        return false;
    }
    memcpy(op->note.data, marks->note, op->note.len);
    pack->bytes += 2 + op->note.len;
    return true;
}

/* A later version may send more marks, or a longer note, than this one knows. */
static struct gv_marks marks_in(const Mesh__TreeOp *op)
{
    struct gv_marks marks = {.digests = op->n_marks > 0 ? op->marks[0] : 0};
    for (size_t i = 1; i < op->n_marks && i <= GV_MARKS_MAX; i++) {
        marks.list[marks.count++] = op->marks[i];
    }
    if (op->note.len > 0) {
        marks.note_bytes =
            (uint8_t)(op->note.len < sizeof marks.note ? op->note.len : sizeof marks.note);
        memcpy(marks.note, op->note.data, marks.note_bytes);
    }
    return marks;
}

bool gv_pack_add(struct gv_pack *pack, const struct gv_gossip_operation *operation,
                 struct gv_interned *key, struct gv_interned *worker)
{
    if (pack->count == pack->room) {
        return false;
    }
    Mesh__TreeOp *op = gv_arena_take(pack->arena, sizeof *op);
    if (op == NULL) {
        return false;
    }
    mesh__tree_op__init(op);
    if ((operation->marks.count > 0 && !pack_marks(pack, &operation->marks, op)) ||
        (operation->marks.note_bytes > 0 && !pack_note(pack, &operation->marks, op))) {
        return false;
    }
    if (operation->kind == KIND_WITHDRAW) {
        op->kind = MESH__OP_KIND__INSERT;
        op->withdrawn = operation->withdrawn;
        op->former_stamp = operation->former_stamp;
    } else {
        op->kind = (Mesh__OpKind)operation->kind;
    }
    op->key = index_of(key, pack->key_round, pack, pack->keys, &pack->key_count);
    op->worker = index_of(worker, pack->worker_round, pack, pack->workers, &pack->worker_count);
    op->stamp = operation->stamp;
    op->reason = (Mesh__RemoveReason)operation->reason;
    op->depth = operation->depth;
    op->parent = operation->parent;
    op->n_fingerprints = operation->count;
    op->fingerprints = (uint64_t *)(uintptr_t)operation->fingerprints;
    pack->operations[pack->count++] = op;
    pack->bytes += OPERATION_BYTES + (size_t)operation->count * 8;
    return true;
}

bool gv_operation_is_valid(const struct gv_gossip_operation *operation)
{
    if (operation->key.len == 0 || operation->key.len > GV_GOSSIP_KEY_MAX ||
        operation->worker.len == 0 || operation->worker.len > GV_GOSSIP_URL_MAX ||
        operation->count > GV_OPERATION_PRINTS_MAX || operation->marks.count > GV_MARKS_MAX) {
        return false;
    }
    switch (operation->kind) {
    case 0:
        return operation->count >= 1;
    case 1:
        return operation->count == 1;
    case 2:
        return operation->count == 0;
    case KIND_WITHDRAW:
        return operation->count >= 1 && operation->withdrawn >= 1;
    default: /* a number from the caller, not an enum */
        return false;
    }
}

void gv_operation_in(const Mesh__TreeOp *op, char *const *keys, char *const *workers,
                     struct gv_gossip_operation *operation)
{
    bool withdraws = op->kind == MESH__OP_KIND__INSERT && op->withdrawn > 0;
    *operation = (struct gv_gossip_operation){.kind = withdraws ? KIND_WITHDRAW : (uint8_t)op->kind,
                                              .key = gv_slice_text(keys[op->key]),
                                              .worker = gv_slice_text(workers[op->worker]),
                                              .stamp = op->stamp,
                                              .reason = (uint32_t)op->reason,
                                              .depth = op->depth,
                                              .parent = op->parent,
                                              .fingerprints = op->fingerprints,
                                              .count = (uint32_t)op->n_fingerprints,
                                              .withdrawn = op->withdrawn,
                                              .former_stamp = op->former_stamp,
                                              .marks = marks_in(op)};
}
