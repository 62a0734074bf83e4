/*
 * node_store.c - see node_store.h.
 */
#include "gossip/gossip_internal.h"

#define EXPIRE_MS 1000

/* The clocks of two nodes drift, one may stand still for a while, and a path may become slower for
 * good. So the least lag that was seen counts as one millisecond more after so many. */
#define LAG_FORGOTTEN_MS 16

void gv_node_store_init(struct gv_gossip *gossip)
{
    gv_arena_init(&gossip->nodes.value, GV_MEM_GOSSIP, GV_UNPACK_BYTES_MAX);
}

void gv_node_store_deinit(struct gv_gossip *gossip)
{
    gv_arena_deinit(&gossip->nodes.value);
}

/* ---- telling the store ---- */

/* Set the value of `record`, which holds until the next call. false: it does not fit its kind. */
static bool unpack(struct gv_gossip *gossip, struct gv_node_record *record)
{
    gv_arena_reset(&gossip->nodes.value);
    return gv_kind_unpack(gv_kind_of(record->kind, false), &gossip->nodes.value, record->key,
                          record->packed, &record->value);
}

static void notify(struct gv_gossip *gossip, struct gv_peer *peer,
                   const struct gv_node_record *record)
{
    if (record->kind == GV_KIND_WORKER_LIST) {
        gv_reconciler_note_list(gossip, peer, record);
    } else if (gossip->store.node_changed != NULL) {
        gossip->store.node_changed(gossip->store.owner, peer->member.name, record);
    }
}

/* The records of this node do not count for the limit. */
static void remove_row(struct gv_gossip *gossip, struct gv_peer *peer, uint32_t at)
{
    size_t before = peer->records.table.bytes;
    gv_node_table_remove(&peer->records.table, at);
    gossip->nodes.bytes -= peer != gossip->self ? before - peer->records.table.bytes : 0;
}

/* Remove a row, and tell the store that the record is empty now, unless it was so already. */
static void end_row(struct gv_gossip *gossip, struct gv_peer *peer, uint32_t at, bool is_withdrawn)
{
    const struct gv_node_row *row = peer->records.table.rows[at];
    char key[GV_RECORD_KEY_MAX + 1];
    (void)gv_slice_copy_text(gv_slice_text(row->key), key, sizeof key);
    struct gv_node_record record = {
        .kind = row->kind, .key = gv_slice_text(key), .is_withdrawn = is_withdrawn};
    bool is_news = peer != gossip->self && gv_node_value_bytes(row->value).len > 0;
    remove_row(gossip, peer, at);
    if (is_news && unpack(gossip, &record)) {
        notify(gossip, peer, &record);
    }
}

/* ---- the end of records ---- */

static bool has_expired(const struct gv_gossip *gossip, const struct gv_node_value *value)
{
    uint64_t end_ms = gv_node_value_end_ms(value);
    return end_ms != 0 && gossip->now.now_ms >= end_ms;
}

static void expire_rows(struct gv_gossip *gossip, struct gv_peer *peer)
{
    struct gv_node_table *table = &peer->records.table;
    table->expires_at_ms = 0;
    for (uint32_t i = table->count; i-- > 0;) {
        if (table->rows[i]->next == NULL && has_expired(gossip, table->rows[i]->value)) {
            end_row(gossip, peer, i, false);
        } else {
            gv_node_table_watch(table, table->rows[i]->value);
        }
    }
}

void gv_node_store_expire(struct gv_gossip *gossip)
{
    if (gossip->now.now_ms < gossip->nodes.expire_at_ms) {
        return;
    }
    gossip->nodes.expire_at_ms = gossip->now.now_ms + EXPIRE_MS;
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        struct gv_peer *peer = gv_members_at(gossip, i);
        uint64_t due_ms = peer->records.table.expires_at_ms;
        if (due_ms != 0 && gossip->now.now_ms >= due_ms) {
            expire_rows(gossip, peer);
        }
    }
}

void gv_gossip_forget_key(struct gv_gossip *gossip, uint32_t kind, struct gv_slice key)
{
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        struct gv_peer *peer = gv_members_at(gossip, i);
        bool found;
        uint32_t at = gv_node_table_search(&peer->records.table, kind, key, &found);
        if (found) {
            remove_row(gossip, peer, at);
        }
    }
}

void gv_node_store_withdraw(struct gv_gossip *gossip, struct gv_peer *peer)
{
    while (peer->records.table.count > 0) {
        end_row(gossip, peer, peer->records.table.count - 1, true);
    }
    gv_node_store_drop(gossip, peer);
}

void gv_node_store_drop(struct gv_gossip *gossip, struct gv_peer *peer)
{
    gossip->nodes.bytes -= peer != gossip->self ? peer->records.table.bytes : 0;
    gv_node_table_deinit(&peer->records.table);
    peer->records = (struct gv_node_store_peer){.round = peer->records.round};
}

/* ---- receiving ---- */

bool gv_node_store_note_sequence(struct gv_gossip *gossip, struct gv_peer *peer,
                                 const Mesh__NodeState *state)
{
    struct gv_node_store_peer *records = &peer->records;
    bool is_next = state->whole || state->sequence == records->sequence + 1;
    bool is_new = state->sequence > records->highest_sequence;
    if (is_next && state->sequence > records->sequence) {
        records->sequence = state->sequence;
        records->round = ++gossip->nodes.round;
    }
    if (is_new) {
        records->highest_sequence = state->sequence;
    }
    return is_new;
}

/* The monotonic clocks of two nodes differ by an unknown amount. So the delay of a message is by
 * how much it lags more than the fastest one did. Such delays come from a full session, or from a
 * standstill of this node. */
static uint64_t measure_delay(struct gv_node_store_peer *records, uint64_t sent_ms, uint64_t now_ms)
{
    int64_t lag_ms = (int64_t)now_ms - (int64_t)sent_ms;
    int64_t usual_ms =
        records->least_lag_ms + (int64_t)((now_ms - records->least_lag_at_ms) / LAG_FORGOTTEN_MS);
    if (records->least_lag_at_ms != 0 && lag_ms > usual_ms) {
        return (uint64_t)(lag_ms - usual_ms);
    }
    records->least_lag_ms = lag_ms;
    records->least_lag_at_ms = now_ms;
    return 0;
}

/* When the memory of all nodes is used up, each may still have its equal share. */
static bool may_grow(const struct gv_gossip *gossip, const struct gv_node_table *table)
{
    size_t most = gossip->options.node_records_bytes;
    return gossip->nodes.bytes < most || table->bytes * gv_members_counts(gossip).active < most;
}

/* `row` is NULL for a new record. NULL: there is no room. */
static struct gv_node_row *keep(struct gv_gossip *gossip, struct gv_node_table *table,
                                struct gv_node_row *row, const Mesh__NodeRecord *from,
                                uint64_t age_ms)
{
    size_t before = table->bytes;
    struct gv_node_value *value = NULL;
    if ((row != NULL && from->value.len <= row->value->len) || may_grow(gossip, table)) {
        value = gv_node_value_new(gv_codec_bytes_in(from->value),
                                  (int64_t)(gossip->now.now_ms - age_ms), from->lifetime_ms);
    }
    if (value != NULL && row == NULL) {
        row = gv_node_table_add(table, (uint32_t)from->kind, gv_slice_text(from->key));
    }
    if (value != NULL && row != NULL) {
        gv_node_table_set(table, row, value);
    } else {
        gv_mem_free(GV_MEM_GOSSIP, value);
    }
    gossip->nodes.bytes = gossip->nodes.bytes - before + table->bytes; /* a row may have gone */
    return value != NULL ? row : NULL;
}

static void merge_record(struct gv_gossip *gossip, struct gv_peer *peer,
                         const Mesh__NodeState *state, const Mesh__NodeRecord *from,
                         uint64_t delay_ms)
{
    struct gv_node_record record = {.kind = (uint32_t)from->kind,
                                    .key = gv_slice_text(from->key),
                                    .lifetime_ms = from->lifetime_ms,
                                    .packed = gv_codec_bytes_in(from->value),
                                    .age_ms = from->age_ms};
    struct gv_node_row *row = gv_node_table_find(&peer->records.table, record.kind, record.key);
    if (row != NULL && state->sequence <= row->sequence) {
        return;
    }
    uint64_t age_ms = from->age_ms + (from->lifetime_ms != 0 ? delay_ms : 0);
    if (from->lifetime_ms != 0 && age_ms >= from->lifetime_ms) {
        gossip->counters.notices_late += 1;
        return;
    }
    bool is_renewal = from->lifetime_ms != 0 && state->sent_ms != 0;
    bool is_news =
        is_renewal ||
        !gv_slice_equal(record.packed, gv_node_value_bytes(row != NULL ? row->value : NULL));
    if (is_news || row == NULL || row->value->lifetime_ms != 0 || from->lifetime_ms != 0) {
        row =
            unpack(gossip, &record) ? keep(gossip, &peer->records.table, row, from, age_ms) : NULL;
    }
    if (row == NULL) {
        gossip->counters.records_refused += 1;
        return;
    }
    row->sequence = state->sequence;
    if (is_news) {
        notify(gossip, peer, &record);
    }
}

void gv_node_store_merge(struct gv_gossip *gossip, struct gv_peer *peer,
                         const Mesh__NodeState *state, bool is_direct)
{
    struct gv_node_table *table = &peer->records.table;
    uint64_t delay_ms =
        state->sent_ms != 0 ? measure_delay(&peer->records, state->sent_ms, gossip->now.now_ms) : 0;
    for (size_t i = 0; i < state->n_records; i++) {
        merge_record(gossip, peer, state, state->records[i], delay_ms);
    }
    /* What the node itself no longer has was deleted so long ago that the deletion is forgotten. A
     * relay may lack records for other reasons. */
    for (uint32_t i = state->whole && is_direct ? table->count : 0; i-- > 0;) {
        if (table->rows[i]->sequence < state->sequence &&
            gv_node_value_end_ms(table->rows[i]->value) == 0) {
            end_row(gossip, peer, i, false);
        }
    }
}

/* ---- sending ---- */

static void encode(const struct gv_gossip *gossip, const struct gv_node_row *row,
                   Mesh__NodeRecord *record)
{
    int64_t age_ms = (int64_t)gossip->now.now_ms - row->value->written_ms;
    mesh__node_record__init(record);
    record->kind = (Mesh__Kind)row->kind;
    record->key = gv_record_text(row->key);
    record->value = gv_codec_bytes_out(gv_node_value_bytes(row->value));
    record->age_ms = age_ms < 0 ? 0 : age_ms < UINT32_MAX ? (uint32_t)age_ms : UINT32_MAX;
    record->lifetime_ms = row->value->lifetime_ms;
}

bool gv_node_store_fill(struct gv_gossip *gossip, struct gv_peer *peer, uint32_t *next,
                        bool (*choose)(struct gv_gossip *gossip, struct gv_node_row *row),
                        Mesh__NodeState *state)
{
    enum {
        LIST_MAX = 512
    };
    const struct gv_node_table *table = &peer->records.table;
    size_t bytes = 0, room = table->count < LIST_MAX ? table->count : LIST_MAX;
    gv_arena_reset(&gossip->scratch);
    mesh__node_state__init(state);
    state->records = gv_arena_take_raw(&gossip->scratch, room * sizeof(void *));
    Mesh__NodeRecord *records = gv_arena_take_raw(&gossip->scratch, room * sizeof *records);
    if (state->records == NULL || records == NULL) {
        return false;
    }
    if (peer != gossip->self || gv_neighbours_is_relaying(gossip)) {
        state->node = peer->member.name;
        state->boot_id = peer->member.boot_id;
    }
    for (; *next < table->count && state->n_records < room; (*next)++) {
        struct gv_node_row *row = table->rows[*next];
        size_t len = gv_node_value_bytes(choose != NULL ? row->next : row->value).len;
        if (state->n_records > 0 && bytes + len >= GV_MESSAGE_RECORDS_BYTES) {
            break;
        }
        if ((choose == NULL || choose(gossip, row)) && row->value != NULL &&
            !has_expired(gossip, row->value)) {
            encode(gossip, row, &records[state->n_records]);
            state->records[state->n_records] = &records[state->n_records];
            state->n_records += 1;
            bytes += strlen(row->key) + len;
        }
    }
    return true;
}

void gv_node_store_send_whole(struct gv_gossip *gossip, struct gv_peer_session *session,
                              struct gv_peer *peer)
{
    Mesh__NodeState state = MESH__NODE_STATE__INIT;
    for (uint32_t next = 0;
         !state.whole && gv_node_store_fill(gossip, peer, &next, NULL, &state);) {
        state.sequence = peer->records.sequence;
        state.whole = next == peer->records.table.count;
        gv_wire_send(gossip, session, &GV_MESSAGE(NODE_STATE, node_state, &state));
    }
}
