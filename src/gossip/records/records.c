/*
 * records.c - see records.h.
 *
 * In a small mesh a node sends its state to every peer. In a relaying mesh it goes along the
 * spanning tree, and the number of each node's last message is announced once a second, so that
 * whatever was lost is requested (overlay/pull.h).
 */
#include "gossip/gossip_internal.h"
#include "grapevine/base/assert.h"

#define REFRESH_MS                   1000
#define LOAD_INTERVAL_PER_SESSION_MS 2   /* with three nodes: every 6 ms */
#define REPLACE_SEARCH_MAX           512 /* rows that are looked at for one that may be replaced */

void gv_records_init(struct gv_gossip *gossip)
{
    gv_node_state_init(&gossip->records.own);
}

void gv_records_deinit(struct gv_gossip *gossip)
{
    gv_node_state_deinit(&gossip->records.own);
}

uint64_t gv_records_expiry_ms(const struct gv_gossip *gossip)
{
    uint64_t keep_ms = (uint64_t)gossip->options.forget_after_s * 1000;
    return gossip->now.wall_ms > keep_ms ? gossip->now.wall_ms - keep_ms : 0;
}

uint64_t gv_records_digest(const struct gv_gossip *gossip)
{
    return gv_workers_digest(gossip) + gv_settings_digest(gossip);
}

uint64_t gv_records_sequence(const struct gv_peer *peer)
{
    return peer->records.sequence;
}

uint64_t gv_records_round_of(const struct gv_peer *peer)
{
    return peer->records.round;
}

uint64_t gv_records_round(const struct gv_gossip *gossip)
{
    return gossip->records.round;
}

/* Every message of the node's state up to this one is here. */
static void set_sequence(struct gv_gossip *gossip, struct gv_peer *peer, uint64_t sequence)
{
    peer->records.sequence = sequence;
    peer->records.round = ++gossip->records.round;
}

const struct gv_worker_list *gv_records_list(const struct gv_peer *peer)
{
    return &peer->records.list;
}

/* `list` is moved. */
static void replace_list(struct gv_gossip *gossip, struct gv_peer *peer,
                         const struct gv_worker_list *list)
{
    gv_worker_list_deinit(&peer->records.list);
    peer->records.list = *list;
    gv_reconciler_wake(gossip);
    if (gossip->store.list_changed != NULL) {
        gossip->store.list_changed(gossip->store.owner, peer->member.name, list->hashes,
                                   list->count);
    }
}

/* ---- the state of this node --------------------------------------------------------------------
 */

static bool is_busy(const struct gv_node_state_row *row)
{
    return row->count > 0 || row->bytes > 0;
}

static bool bytes_differ(uint64_t bytes, uint64_t sent_bytes)
{
    return (bytes < sent_bytes ? sent_bytes - bytes : bytes - sent_bytes) > sent_bytes / 20;
}

static bool has_new_measurements(const struct gv_node_state_row *row)
{
    return row->prompt_bytes != row->sent_prompt_bytes ||
           row->learned.prefill_bytes != row->sent_prefill_bytes ||
           row->learned.service[0] != row->sent_answers;
}

/* Estimates change slowly, so new measurements can wait for the next refresh. */
static bool needs_refresh(const struct gv_node_state_row *row)
{
    return is_busy(row) || has_new_measurements(row);
}

/* Has the load changed by more than 5 % since it was sent, or anything else that cannot wait? */
static bool differs_enough(const struct gv_node_state_row *row)
{
    if (row->count != row->sent_count || row->report.at_ms != row->sent_report_ms ||
        row->admission.window != row->sent_window ||
        row->admission.correction != row->sent_correction ||
        row->learned.trust != row->sent_trust ||
        row->learned.cache_digest != row->sent_cache_digest ||
        row->learned.service[0] < row->sent_answers) {
        return true;
    }
    return bytes_differ(row->bytes, row->sent_bytes) ||
           bytes_differ(row->watched_bytes, row->sent_watched_bytes) ||
           bytes_differ(row->kv_bytes, row->sent_kv_bytes);
}

static void note_load_sent(struct gv_node_state_row *row)
{
    row->is_load_pending = false;
    row->sent_count = row->count;
    row->sent_bytes = row->bytes;
    row->sent_watched_bytes = row->watched_bytes;
    row->sent_kv_bytes = row->kv_bytes;
    row->sent_report_ms = row->report.at_ms;
    row->sent_window = row->admission.window;
    row->sent_correction = row->admission.correction;
    row->sent_trust = row->learned.trust;
    row->sent_cache_digest = row->learned.cache_digest;
    row->sent_prompt_bytes = row->prompt_bytes;
    row->sent_prefill_bytes = row->learned.prefill_bytes;
    row->sent_answers = row->learned.service[0];
}

/*
 * Add rows from *next on until the message is full: all rows for a new session; else those that are
 * pending and, for a refresh, those that need one. false: no row was added, or out of memory.
 */
static bool add_own_rows(struct gv_gossip *gossip, uint32_t *next, bool is_new_session,
                         bool is_refresh, Mesh__NodeState *message)
{
    struct gv_node_state *own = &gossip->records.own;
    size_t bytes = 0;
    for (; *next < own->count && gv_node_state_has_room(message, bytes); (*next)++) {
        struct gv_node_state_row *row = own->rows[*next];
        if (row->has_load &&
            (row->is_load_pending || is_new_session || (is_refresh && needs_refresh(row)))) {
            if (!gv_node_state_add_load(&gossip->scratch, message, row, gossip->now.now_ms,
                                        &bytes)) {
                return false;
            }
            if (!is_new_session) {
                note_load_sent(row);
            }
        }
        if (row->has_health && (row->is_health_pending || is_new_session)) {
            if (!gv_node_state_add_health(&gossip->scratch, message, row, &bytes)) {
                return false;
            }
            row->is_health_pending = row->is_health_pending && is_new_session;
        }
    }
    return message->n_loads + message->n_healths > 0;
}

/* `session` NULL: to all, as the next message of this node. */
static void send_own_message(struct gv_gossip *gossip, struct gv_peer_session *session,
                             Mesh__NodeState *state)
{
    struct gv_records *records = &gossip->records;
    if (session == NULL || records->sequence == 0) {
        set_sequence(gossip, gossip->self, ++records->sequence);
    }
    state->sequence = records->sequence;
    if (gv_neighbours_is_relaying(gossip)) {
        state->node = gossip->self->member.name;
        state->boot_id = gossip->self->member.boot_id;
    }
    Mesh__Message message = GV_MESSAGE(NODE_STATE, node_state, state);
    if (session != NULL) {
        gv_wire_send(gossip, session, &message);
    } else {
        gv_spanning_tree_broadcast(gossip, &message, NULL);
    }
}

void gv_records_broadcast(struct gv_gossip *gossip, Mesh__NodeState *state)
{
    send_own_message(gossip, NULL, state);
}

/* `session` NULL: what is pending goes to all, and with `is_refresh` every row that needs it. */
static void send_own(struct gv_gossip *gossip, struct gv_peer_session *session, bool is_refresh)
{
    uint32_t next = 0;
    while (next < gossip->records.own.count) {
        Mesh__NodeState state;
        if (!gv_node_state_begin(&gossip->scratch, &state) ||
            !add_own_rows(gossip, &next, session != NULL, is_refresh, &state)) {
            return;
        }
        state.whole = session != NULL && next == gossip->records.own.count;
        send_own_message(gossip, session, &state);
    }
}

static void send_own_list(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    Mesh__NodeState state = MESH__NODE_STATE__INIT;
    Mesh__WorkerList list;
    if (gossip->self->records.list.version != 0) {
        gv_worker_list_encode(&gossip->self->records.list, &list);
        state.list = &list;
        state.whole = session != NULL && gossip->records.own.count == 0;
        send_own_message(gossip, session, &state);
    }
}

void gv_records_send_own(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    send_own_list(gossip, session);
    send_own(gossip, session, true);
}

void gv_records_publish_list(struct gv_gossip *gossip, struct gv_worker_list *list)
{
    replace_list(gossip, gossip->self, list);
    send_own_list(gossip, NULL);
}

void gv_records_resend_own(struct gv_gossip *gossip)
{
    gv_own_list_repeat(gossip);
    for (uint32_t i = 0; i < gossip->records.own.count; i++) {
        struct gv_node_state_row *row = gossip->records.own.rows[i];
        row->is_load_pending = row->is_load_pending || row->has_load;
        row->is_health_pending = row->is_health_pending || row->has_health;
    }
}

/*
 * Routers that know old loads all choose the same worker. So a few nodes send theirs as fast as
 * operations travel. Many nodes send theirs less often, because every node must read them all: with
 * 1,000 nodes each sends every 250 ms.
 */
uint64_t gv_records_interval_ms(const struct gv_gossip *gossip)
{
    uint64_t active = gv_members_counts(gossip).active;
    uint64_t most_ms = gossip->options.load_interval_ms;
    if (gv_neighbours_is_relaying(gossip) && active > most_ms * 4) {
        return active / 4;
    }
    uint64_t interval_ms = (uint64_t)LOAD_INTERVAL_PER_SESSION_MS * (gv_sessions_count(gossip) + 1);
    return interval_ms < most_ms ? interval_ms : most_ms;
}

/* Is any row pending? `wants_refresh`: does any need a refresh? */
static bool has_pending(const struct gv_gossip *gossip, bool *wants_refresh)
{
    bool has_pending_row = false;
    *wants_refresh = false;
    for (uint32_t i = 0; i < gossip->records.own.count; i++) {
        const struct gv_node_state_row *row = gossip->records.own.rows[i];
        has_pending_row = has_pending_row || row->is_load_pending || row->is_health_pending;
        *wants_refresh = *wants_refresh || needs_refresh(row);
    }
    return has_pending_row;
}

void gv_records_tick(struct gv_gossip *gossip)
{
    struct gv_records *records = &gossip->records;
    uint64_t now_ms = gossip->now.now_ms;
    bool wants_refresh;
    bool is_pending = has_pending(gossip, &wants_refresh);
    bool is_refresh = wants_refresh && now_ms >= records->refresh_at_ms;
    bool is_due = now_ms >= records->sent_at_ms + gv_records_interval_ms(gossip);
    if (is_refresh || (is_pending && is_due)) {
        if (is_refresh) {
            records->refresh_at_ms = now_ms + REFRESH_MS;
        }
        records->sent_at_ms = now_ms;
        send_own(gossip, NULL, is_refresh);
    }
    gv_workers_expire(gossip);
}

void gv_records_flush(struct gv_gossip *gossip)
{
    bool wants_refresh;
    if (has_pending(gossip, &wants_refresh)) {
        gossip->records.sent_at_ms = gossip->now.now_ms;
        send_own(gossip, NULL, false);
    }
}

uint64_t gv_records_wake_at(const struct gv_gossip *gossip)
{
    const struct gv_records *records = &gossip->records;
    bool wants_refresh;
    uint64_t at_ms = GV_NEVER_MS;
    if (has_pending(gossip, &wants_refresh)) {
        at_ms = records->sent_at_ms + gv_records_interval_ms(gossip);
    }
    if (wants_refresh && records->refresh_at_ms < at_ms) {
        at_ms = records->refresh_at_ms;
    }
    return at_ms;
}

void gv_gossip_set_load(struct gv_gossip *gossip, const struct gv_gossip_load *load,
                        struct gv_now now)
{
    gv_wire_begin(gossip, now);
    struct gv_node_state_row *row = gv_node_state_open(&gossip->records.own, load->worker);
    if (row == NULL) {
        return;
    }
    row->has_load = true;
    row->count = load->count;
    row->bytes = load->bytes;
    row->watched_bytes = load->watched_bytes;
    row->kv_bytes = load->kv_bytes;
    row->report = load->report;
    row->prompt_bytes = load->prompt_bytes;
    row->prompt_tokens = load->prompt_tokens;
    row->learned = load->learned;
    row->admission = load->admission;
    row->is_load_pending = differs_enough(row);
    gossip->holds_something = gossip->holds_something || row->is_load_pending;
    if (row->is_load_pending && !gossip->is_holding &&
        now.now_ms >= gossip->records.sent_at_ms + gv_records_interval_ms(gossip)) {
        gv_records_tick(gossip);
    }
}

void gv_gossip_set_health(struct gv_gossip *gossip, const struct gv_gossip_health *health,
                          struct gv_now now)
{
    gv_wire_begin(gossip, now);
    struct gv_node_state_row *row = gv_node_state_open(&gossip->records.own, health->worker);
    if (row == NULL) {
        return;
    }
    bool is_same = row->has_health && row->state == health->state &&
                   row->since_ms == health->since_ms && gv_slice_is(health->reason, row->reason);
    row->has_health = true;
    row->state = health->state;
    row->since_ms = health->since_ms;
    (void)gv_slice_copy_text(health->reason, row->reason, sizeof row->reason);
    row->is_health_pending = row->is_health_pending || !is_same;
    if (row->is_health_pending) {
        gossip->records.sent_at_ms = 0; /* sent without waiting for the interval */
        gossip->holds_something = true;
        if (!gossip->is_holding) {
            gv_records_tick(gossip);
        }
    }
}

/* ---- the states of other nodes -----------------------------------------------------------------
 */

static void notify_load(struct gv_gossip *gossip, const struct gv_peer *peer,
                        const struct gv_node_state_row *row)
{
    struct gv_gossip_load load = {.worker = gv_slice_text(row->url),
                                  .count = row->count,
                                  .bytes = row->bytes,
                                  .watched_bytes = row->watched_bytes,
                                  .kv_bytes = row->kv_bytes,
                                  .report = row->report,
                                  .prompt_bytes = row->prompt_bytes,
                                  .prompt_tokens = row->prompt_tokens,
                                  .learned = row->learned,
                                  .admission = row->admission};
    if (gossip->store.load_changed != NULL) {
        gossip->store.load_changed(gossip->store.owner, peer->member.name, &load);
    }
}

static void notify_health(struct gv_gossip *gossip, const struct gv_peer *peer,
                          const struct gv_node_state_row *row)
{
    struct gv_gossip_health health = {.worker = gv_slice_text(row->url),
                                      .state = row->state,
                                      .since_ms = row->since_ms,
                                      .reason = gv_slice_text(row->reason)};
    if (gossip->store.health_changed != NULL) {
        gossip->store.health_changed(gossip->store.owner, peer->member.name, &health);
    }
}

static void withdraw_load(struct gv_gossip *gossip, const struct gv_peer *peer,
                          const struct gv_node_state_row *row)
{
    if (row->has_load && gossip->store.load_changed != NULL) {
        struct gv_gossip_load none = {.worker = gv_slice_text(row->url), .is_withdrawn = true};
        gossip->store.load_changed(gossip->store.owner, peer->member.name, &none);
    }
}

/* Rows that every node may have, however many the others use: one node cannot take all the room. */
static uint32_t fair_share(const struct gv_gossip *gossip)
{
    uint32_t share = gossip->options.node_state_rows_max / gv_members_counts(gossip).active;
    return share > GV_NODE_STATE_ROWS_FAIR ? share : GV_NODE_STATE_ROWS_FAIR;
}

/*
 * The node has used its share: remove one of its rows without a load, mostly of a worker that is
 * gone. Rows that this very message brought stay. false: there is none.
 */
static bool replace_row(struct gv_gossip *gossip, struct gv_peer *peer, uint64_t sequence)
{
    struct gv_node_state *state = &peer->records.state;
    uint32_t most = state->count < REPLACE_SEARCH_MAX ? state->count : REPLACE_SEARCH_MAX;
    for (uint32_t i = 0; i < most; i++, state->replace_at++) {
        uint32_t at = state->replace_at % state->count;
        struct gv_node_state_row *row = state->rows[at];
        bool is_older = row->load_sequence < sequence && row->health_sequence < sequence;
        if (is_older && !is_busy(row)) {
            withdraw_load(gossip, peer, row);
            gv_node_state_remove(state, at);
            gossip->records.row_count -= 1;
            return true;
        }
    }
    return false;
}

/* The row of `url`, created when missing. NULL: no room, or out of memory. */
static struct gv_node_state_row *open_row(struct gv_gossip *gossip, struct gv_peer *peer,
                                          struct gv_slice url, uint64_t sequence)
{
    struct gv_node_state *state = &peer->records.state;
    struct gv_node_state_row *row = gv_node_state_find(state, url);
    if (row != NULL) {
        return row;
    }
    bool is_full = state->count >= GV_RECORDS_MAX ||
                   (gossip->records.row_count >= gossip->options.node_state_rows_max &&
                    state->count >= fair_share(gossip));
    if (!is_full || replace_row(gossip, peer, sequence)) {
        row = gv_node_state_open(state, url);
    }
    gossip->records.row_count += row != NULL;
    gossip->counters.records_refused += row == NULL;
    return row;
}

static void merge_load(struct gv_gossip *gossip, struct gv_peer *peer, const Mesh__Load *load,
                       uint64_t sequence)
{
    struct gv_node_state_row *row = open_row(gossip, peer, gv_slice_text(load->worker), sequence);
    if (row == NULL || sequence <= row->load_sequence) {
        return;
    }
    row->load_sequence = sequence;
    if (gv_node_state_decode_load(load, gossip->now.now_ms, row)) {
        notify_load(gossip, peer, row);
    }
}

static void merge_health(struct gv_gossip *gossip, struct gv_peer *peer, const Mesh__Health *health,
                         uint64_t sequence)
{
    struct gv_node_state_row *row = open_row(gossip, peer, gv_slice_text(health->worker), sequence);
    if (row == NULL || sequence <= row->health_sequence) {
        return;
    }
    row->health_sequence = sequence;
    row->has_health = true;
    row->state = (uint8_t)health->state;
    row->since_ms = health->since_ms;
    (void)gv_slice_copy_text(gv_slice_text(health->reason), row->reason, sizeof row->reason);
    notify_health(gossip, peer, row);
}

static void merge_list(struct gv_gossip *gossip, struct gv_peer *peer,
                       const Mesh__WorkerList *message)
{
    struct gv_worker_list list;
    if (message == NULL || message->version <= peer->records.list.version) {
        return;
    }
    if (gv_worker_list_decode(message, &list) != GV_OK) {
        list = (struct gv_worker_list){.version = 0}; /* an unknown list removes no worker */
        gossip->counters.records_refused += 1;
    }
    replace_list(gossip, peer, &list);
}

bool gv_records_note_sequence(struct gv_gossip *gossip, struct gv_peer *peer,
                              const Mesh__NodeState *state)
{
    struct gv_records_peer *records = &peer->records;
    bool is_next = state->whole || state->sequence == records->sequence + 1;
    bool is_new = state->sequence > records->highest_sequence;
    if (is_next && state->sequence > records->sequence) {
        set_sequence(gossip, peer, state->sequence);
    }
    if (is_new) {
        records->highest_sequence = state->sequence;
    }
    return is_new;
}

void gv_records_merge(struct gv_gossip *gossip, struct gv_peer *peer, const Mesh__NodeState *state)
{
    merge_list(gossip, peer, state->list);
    for (size_t i = 0; i < state->n_loads; i++) {
        merge_load(gossip, peer, state->loads[i], state->sequence);
    }
    for (size_t i = 0; i < state->n_healths; i++) {
        merge_health(gossip, peer, state->healths[i], state->sequence);
    }
}

static void send_state_of(struct gv_gossip *gossip, struct gv_peer_session *session,
                          struct gv_peer *peer, Mesh__NodeState *state)
{
    state->sequence = peer->records.sequence;
    state->node = peer->member.name;
    state->boot_id = peer->member.boot_id;
    gv_wire_send(gossip, session, &GV_MESSAGE(NODE_STATE, node_state, state));
}

void gv_records_on_state_request(struct gv_gossip *gossip, struct gv_peer_session *session,
                                 const Mesh__StateRequest *request)
{
    struct gv_peer *peer = gv_members_find_boot(gossip, request->boot_id);
    if (peer == NULL) {
        return;
    }
    const struct gv_node_state *from =
        peer == gossip->self ? &gossip->records.own : &peer->records.state;
    Mesh__NodeState state = MESH__NODE_STATE__INIT;
    Mesh__WorkerList list;
    if (peer->records.list.version != 0) {
        gv_worker_list_encode(&peer->records.list, &list);
        state.list = &list;
        send_state_of(gossip, session, peer, &state);
    }
    uint32_t next = 0;
    do {
        if (!gv_node_state_begin(&gossip->scratch, &state) ||
            !gv_node_state_add_rows(&gossip->scratch, &state, from, gossip->now.now_ms, &next)) {
            return;
        }
        state.whole = next == from->count;
        send_state_of(gossip, session, peer, &state);
    } while (next < from->count);
}

void gv_gossip_forget_worker(struct gv_gossip *gossip, struct gv_slice url, struct gv_now now)
{
    gv_wire_begin(gossip, now);
    (void)gv_node_state_remove_url(&gossip->records.own, url);
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        if (gv_node_state_remove_url(&gv_members_at(gossip, i)->records.state, url)) {
            gossip->records.row_count -= 1;
        }
    }
}

void gv_records_withdraw(struct gv_gossip *gossip, struct gv_peer *peer)
{
    for (uint32_t i = 0; i < peer->records.state.count; i++) {
        struct gv_node_state_row *row = peer->records.state.rows[i];
        row->state = 0;
        row->since_ms = 0;
        row->reason[0] = '\0';
        withdraw_load(gossip, peer, row);
        if (row->has_health) {
            notify_health(gossip, peer, row);
        }
    }
    replace_list(gossip, peer, &(struct gv_worker_list){.version = 0});
    peer->records.sequence = 0;
    peer->records.highest_sequence = 0;
    gv_records_drop(gossip, peer);
}

void gv_records_drop(struct gv_gossip *gossip, struct gv_peer *peer)
{
    GV_ASSERT(gossip->records.row_count >= peer->records.state.count);
    gossip->records.row_count -= peer->records.state.count;
    gv_node_state_deinit(&peer->records.state);
    gv_node_state_init(&peer->records.state);
    gv_worker_list_deinit(&peer->records.list);
}
