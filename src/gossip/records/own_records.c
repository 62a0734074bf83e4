/*
 * own_records.c - see own_records.h and grapevine/gossip/records.h.
 */
#include "gossip/gossip_internal.h"

#define MINOR_MS                1000
#define INTERVAL_PER_SESSION_MS 2 /* with three nodes: every 6 ms */

void gv_own_records_init(struct gv_gossip *gossip)
{
    gv_arena_init(&gossip->own.value, GV_MEM_GOSSIP, GV_UNPACK_BYTES_MAX);
}

void gv_own_records_deinit(struct gv_gossip *gossip)
{
    gv_arena_deinit(&gossip->own.value);
}

/* ---- sending ---- */

/*
 * Routers that know old loads all choose the same worker. So a few nodes send theirs as fast as
 * operations travel. Many nodes send theirs less often, because every node must read them all: with
 * 1,000 nodes each sends every 250 ms.
 */
static uint64_t interval_ms(const struct gv_gossip *gossip)
{
    uint64_t active = gv_members_counts(gossip).active;
    uint64_t most_ms = gossip->options.load_interval_ms;
    if (gv_neighbours_is_relaying(gossip) && active > most_ms * 4) {
        return active / 4;
    }
    uint64_t least_ms = (uint64_t)INTERVAL_PER_SESSION_MS * (gv_sessions_count(gossip) + 1);
    return least_ms < most_ms ? least_ms : most_ms;
}

/* If the row's change is to be sent now, it becomes the row's value. */
static bool take_change(struct gv_gossip *gossip, struct gv_node_row *row)
{
    if (row->next == NULL || (row->is_minor && !gossip->own.sends_minor)) {
        return false;
    }
    gv_node_table_set(&gossip->self->records.table, row, row->next);
    row->next = NULL;
    row->is_forced = false;
    return true;
}

static void send_changes(struct gv_gossip *gossip, bool sends_minor)
{
    struct gv_own_records *own = &gossip->own;
    struct gv_peer *self = gossip->self;
    Mesh__NodeState state;
    own->sends_minor = sends_minor;
    for (uint32_t next = 0; next < self->records.table.count;) {
        if (!gv_node_store_fill(gossip, self, &next, take_change, &state)) {
            own->sent_at_ms = gossip->now.now_ms; /* out of memory: the rest follows later */
            own->minor_at_ms = gossip->now.now_ms + MINOR_MS;
            return;
        }
        if (state.n_records == 0) {
            continue;
        }
        for (size_t i = 0; i < state.n_records; i++) {
            state.sent_ms = state.records[i]->lifetime_ms != 0 ? gossip->now.now_ms : state.sent_ms;
        }
        state.sequence = self->records.sequence + 1;
        (void)gv_node_store_note_sequence(gossip, self, &state);
        gv_spanning_tree_broadcast(gossip, &GV_MESSAGE(NODE_STATE, node_state, &state), NULL);
        own->sent_at_ms = gossip->now.now_ms;
    }
    own->has_major = false;
    own->has_minor = own->has_minor && !sends_minor;
    own->minor_at_ms = sends_minor ? gossip->now.now_ms + MINOR_MS : own->minor_at_ms;
}

uint64_t gv_own_records_wake_at(const struct gv_gossip *gossip)
{
    const struct gv_own_records *own = &gossip->own;
    uint64_t at_ms = own->has_major ? own->sent_at_ms + interval_ms(gossip) : GV_NEVER_MS;
    return own->has_minor && own->minor_at_ms < at_ms ? own->minor_at_ms : at_ms;
}

void gv_own_records_tick(struct gv_gossip *gossip)
{
    if (gossip->now.now_ms >= gv_own_records_wake_at(gossip)) {
        send_changes(gossip,
                     gossip->own.has_minor && gossip->now.now_ms >= gossip->own.minor_at_ms);
    }
}

bool gv_gossip_may_send_notices(const struct gv_gossip *gossip, struct gv_now now)
{
    return !gossip->leaving && !gossip->stopped && gv_sessions_count(gossip) > 0 &&
           now.now_ms >= gossip->own.notice_at_ms + interval_ms(gossip);
}

/* ---- writing ---- */

/* `change` is moved. */
static void set_change(struct gv_gossip *gossip, struct gv_node_row *row,
                       struct gv_node_value *change, bool is_minor)
{
    gv_mem_free(GV_MEM_GOSSIP, row->next);
    row->next = change;
    row->is_minor = is_minor;
    gossip->own.has_major |= !is_minor;
    gossip->own.has_minor |= is_minor;
}

void gv_own_records_repeat(struct gv_gossip *gossip)
{
    const struct gv_node_table *table = &gossip->self->records.table;
    for (uint32_t i = 0; i < table->count; i++) {
        struct gv_node_row *row = table->rows[i];
        const struct gv_node_value *value = row->next != NULL ? row->next : row->value;
        int64_t written_ms = value->len > 0 ? value->written_ms : (int64_t)gossip->now.now_ms;
        struct gv_node_value *copy =
            gv_node_value_new(gv_node_value_bytes(value), written_ms, value->lifetime_ms);
        if (copy != NULL) {
            row->is_forced = true;
            set_change(gossip, row, copy, false);
        }
    }
}

static bool is_minor(struct gv_gossip *gossip, const struct gv_kind *kind,
                     const struct gv_node_row *row, const struct gv_node_record *record)
{
    const void *sent;
    return kind->is_minor != NULL && !row->is_forced &&
           gv_kind_unpack(kind, &gossip->own.value, record->key, gv_node_value_bytes(row->value),
                          &sent) &&
           kind->is_minor(sent, record->value);
}

/* Is there nothing new to send? A change that `packed` undoes before it was sent is dropped. */
static bool is_unchanged(struct gv_node_row *row, struct gv_slice packed, bool is_major)
{
    if (row == NULL) {
        return packed.len == 0;
    }
    if (row->value != NULL && !row->is_forced && row->value->lifetime_ms == 0 &&
        gv_slice_equal(packed, gv_node_value_bytes(row->value))) {
        gv_mem_free(GV_MEM_GOSSIP, row->next);
        row->next = NULL;
        return true;
    }
    return row->next != NULL && row->next->lifetime_ms == 0 && !is_major &&
           gv_slice_equal(packed, gv_node_value_bytes(row->next));
}

/* Note `record`, which has only its packed value, as a change. false: it is refused. */
static bool write_change(struct gv_gossip *gossip, const struct gv_kind *kind,
                         struct gv_node_row *row, struct gv_node_record *record)
{
    struct gv_node_value *change =
        gv_kind_unpack(kind, &gossip->own.value, record->key, record->packed, &record->value)
            ? gv_node_value_new(record->packed, (int64_t)gossip->now.now_ms, record->lifetime_ms)
            : NULL;
    if (change != NULL && row == NULL) {
        row = gv_node_table_add(&gossip->self->records.table, record->kind, record->key);
    }
    if (change == NULL || row == NULL) {
        gv_mem_free(GV_MEM_GOSSIP, change);
        return false;
    }
    row->is_forced |= record->is_major;
    set_change(gossip, row, change, is_minor(gossip, kind, row, record));
    gossip->holds_something |= !row->is_minor;
    return true;
}

void gv_gossip_put_own(struct gv_gossip *gossip, const struct gv_node_record *given,
                       struct gv_now now)
{
    const struct gv_kind *kind = gv_kind_of(given->kind, false);
    struct gv_node_table *table = &gossip->self->records.table;
    struct gv_node_row *row = gv_node_table_find(table, given->kind, given->key);
    struct gv_node_record record = *given;
    gv_wire_begin(gossip, now);
    gv_arena_reset(&gossip->own.value);
    if (!gv_kind_pack(&gossip->own.value, given->value, &record.packed)) {
        gossip->counters.records_refused += 1;
        return;
    }
    record.lifetime_ms = given->lifetime_ms != 0 ? given->lifetime_ms : kind->lifetime_ms;
    bool is_notice = record.lifetime_ms != 0 && record.packed.len > 0;
    if (!is_notice && is_unchanged(row, record.packed, record.is_major)) {
        return;
    }
    if (!write_change(gossip, kind, row, &record)) {
        gossip->counters.records_refused += 1;
        return;
    }
    if (is_notice) {
        gossip->own.notice_at_ms = now.now_ms;
        gossip->counters.notices_sent += 1;
    }
    if (kind->is_urgent && gossip->is_holding && !is_notice) {
        gossip->own.sent_at_ms = 0;
    } else if (kind->is_urgent) {
        send_changes(gossip, false);
    } else if (!gossip->is_holding) {
        gv_own_records_tick(gossip);
    }
}
