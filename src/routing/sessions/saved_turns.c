/* saved_turns.c - see saved_turns.h. */
#include "grapevine/routing/sessions/saved_turns.h"

#include "routing/sessions/turn_table.h"
#include <stdlib.h>

/* Version 1 has a copy of a turn for each of its keys, and lists of lengths apart from them. */
struct slot_v1 {
    uint32_t position;
    uint32_t tag; /* the lowest bit is clear for a list */
    uint32_t stamp, number;
    union {
        struct gv_turn turn;
        uint32_t lengths[8]; /* 0 ends the list */
    };
};

static_assert(sizeof(struct slot_v1) == 52 && sizeof(struct gv_turn_record) == GV_SAVED_TURN_BYTES,
              "another layout needs another version");

bool gv_saved_turns_get(struct gv_turn_table *sessions, uint32_t at,
                        uint8_t saved[GV_SAVED_TURN_BYTES])
{
    gv_mutex_lock(&sessions->lock);
    bool exists = at < sessions->count;
    if (exists) {
        memcpy(saved, &sessions->entries[GV_RECORD_KINDS + at].record, GV_SAVED_TURN_BYTES);
    }
    gv_mutex_unlock(&sessions->lock);
    return exists;
}

/* A tag that does not follow from the turn is that of its last message or its tail. */
static struct gv_turn_record migrate_turn(const struct slot_v1 *slot)
{
    struct gv_turn_record record = {.turn = slot->turn};
    for (enum gv_turn_index index = GV_BY_ID; index <= GV_BY_NAME; index++) {
        if (gv_turn_tag(gv_turn_key_of(&record, index)) == slot->tag) {
            record.keys = GV_KEY_BIT(index);
            return record;
        }
    }
    record.keys = GV_KEY_BIT(GV_BY_LAST) | GV_KEY_BIT(GV_BY_TAIL);
    record.last_tag = slot->tag;
    return record;
}

enum gv_err gv_saved_turns_migrate(struct gv_slice slots, struct gv_buf *saved)
{
    enum gv_err err = GV_OK;
    struct slot_v1 slot;
    for (size_t at = 0; err == GV_OK && at + sizeof slot <= slots.len; at += sizeof slot) {
        memcpy(&slot, slots.data + at, sizeof slot);
        struct gv_turn_record record = {.turn.stamp = slot.stamp,
                                        .anchor_tag = gv_turn_tag(slot.tag),
                                        .keys = GV_KEY_BIT(GV_BY_ANCHOR)};
        if (slot.tag == gv_turn_tag(slot.tag)) {
            record = migrate_turn(&slot);
            err = gv_buf_append(saved, gv_slice_of(&record, sizeof record));
            continue;
        }
        for (size_t i = 0;
             err == GV_OK && i < sizeof slot.lengths / sizeof *slot.lengths && slot.lengths[i] != 0;
             i++) {
            record.bytes = slot.lengths[i];
            err = gv_buf_append(saved, gv_slice_of(&record, sizeof record));
        }
    }
    return err;
}

static int by_age(const void *left, const void *right)
{
    const struct gv_turn *a = left;
    const struct gv_turn *b = right;
    return a->stamp != b->stamp ? (a->stamp > b->stamp) - (a->stamp < b->stamp)
                                : memcmp(a, b, sizeof *a);
}

/* Join the adjacent copies of each turn that version 1 has left. Returns the new count. */
static size_t join_copies(struct gv_turn_record *records, size_t count)
{
    struct gv_turn_record *kept = records;
    for (const struct gv_turn_record *next = records + 1; next < records + count; next++) {
        if (next->bytes != 0 || by_age(kept, next) != 0) {
            *++kept = *next;
            continue;
        }
        kept->keys |= next->keys;
        if (next->last_tag != 0) {
            *(kept->last_tag == 0 ? &kept->last_tag : &kept->tail_tag) = next->last_tag;
        }
    }
    return (size_t)(kept - records) + 1;
}

void gv_saved_turns_restore(struct gv_turn_table *sessions, struct gv_buf *saved,
                            const uint32_t *workers, uint32_t back_s)
{
    struct gv_turn_record *records = (void *)saved->data;
    size_t count = saved->len / sizeof *records;
    if (sessions == NULL || count == 0) {
        return;
    }
    qsort(records, count, sizeof *records, by_age);
    count = join_copies(records, count);
    gv_mutex_lock(&sessions->lock);
    gv_turn_table_clear(sessions);
    (void)gv_turn_table_grow(sessions, count);
    for (size_t i = 0; i < count; i++) {
        struct gv_turn *turn = &records[i].turn;
        uint32_t worker = turn->worker < GV_WORKERS_MAX ? workers[turn->worker] : 0;
        worker = turn->id != 0 ? worker : 1; /* a length of version 1 has no turn */
        if (worker != 0 && turn->stamp > back_s) {
            turn->worker = (uint16_t)(worker - 1);
            turn->stamp -= back_s;
            gv_turn_table_add(sessions, records[i], NULL);
        }
    }
    gv_mutex_unlock(&sessions->lock);
}
