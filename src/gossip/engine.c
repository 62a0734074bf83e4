/*
 * engine.c - the public calls of one node's part of the mesh.
 *
 *     begin()   the event's time; effects of the last event are released
 *     ...       the component that the event is for
 *     end()     every component does what has become due
 *
 * gossip_internal.h lists the components. Public calls about sessions and records are in
 * the files of their components.
 */
#include "gossip/gossip_internal.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"

#define PROTOCOL_VERSION  1
#define JUMP_MS           1000 /* of the wall clock; logs are swept after one that is as large */
#define SCRATCH_BYTES_MAX (16 * 1024 * 1024)
/* Limit of clusters: Nodes that a node knows of, with those that are dead or have left. Beyond:
 * Further ones are refused unless a node that is gone can make room;
 * `gv_mesh_records_refused_total` counts them. */
#define MEMBERS_MAX 2048

/* ---- events of membership ---- */

static void on_alive(struct gv_gossip *gossip, struct gv_peer *peer)
{
    gv_log_gc_revive(gossip, peer);
    gv_pull_resume_node_state(gossip, peer);
}

static void on_gone(struct gv_gossip *gossip, struct gv_peer *peer)
{
    gv_link_checks_forget(peer);
    gv_node_store_withdraw(gossip, peer);
    gv_reconciler_wake(gossip);
    gv_pull_has_node_state(peer);
}

static void on_removed(struct gv_gossip *gossip, struct gv_peer *peer)
{
    gv_node_store_drop(gossip, peer);
    gv_worker_list_deinit(&peer->list);
}

/* The node state that came over this session was taken for the earlier start's. */
static void on_restarted(struct gv_gossip *gossip, struct gv_peer *peer)
{
    gv_pull_node_state(gossip, peer->session, 1);
}

static void on_refuted(struct gv_gossip *gossip)
{
    if (gv_neighbours_is_relaying(gossip)) {
        gv_own_records_repeat(gossip);
    }
}

static void on_session_opened(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    gv_relay_session_opened(gossip, session);
    gv_spanning_tree_invalidate(gossip);
    gv_replication_wake(gossip);
    gv_anti_entropy_send_state(gossip, session);
    gv_link_checks_on_session(gossip, session);
}

static void on_session_closed(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    gv_snapshot_session_closed(gossip, session);
    gv_spanning_tree_session_closed(gossip, session);
    gv_detours_session_closed(gossip, session);
}

static void on_disconnected(struct gv_gossip *gossip, struct gv_peer *peer)
{
    gv_peer_manager_on_disconnect(gossip, peer);
    gv_members_notify(gossip, peer);
}

static void on_clock_jumped(struct gv_gossip *gossip, int64_t jump_ms)
{
    if (jump_ms <= -JUMP_MS || jump_ms >= JUMP_MS) {
        gv_log_gc_sweep_soon(gossip);
    }
    if (jump_ms < 0) {
        gv_shared_store_redate(gossip, (uint64_t)-jump_ms);
    }
}

static bool is_watched_by_others(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    return gv_detours_reaches(peer) || gv_neighbours_is_out_of_reach(gossip, peer);
}

static const struct gv_membership_events membership_events = {
    .on_members_changed = gv_neighbours_invalidate,
    .on_alive = on_alive,
    .on_gone = on_gone,
    .on_restarted = on_restarted,
    .on_removed = on_removed,
    .on_refuted = on_refuted,
    .on_adopted = gv_detours_forward_member,
    .on_name_held = gv_anti_entropy_wait_for_name,
    .is_watched_by_others = is_watched_by_others,
    .find_neighbour = gv_neighbours_find_of,
    .on_session_opened = on_session_opened,
    .on_session_closed = on_session_closed,
    .on_disconnected = on_disconnected,
    .on_clock_jumped = on_clock_jumped,
};

/* ---- start and end ---- */

static void default_u32(uint32_t *value, uint32_t otherwise)
{
    *value = *value == 0 ? otherwise : *value;
}

static void set_defaults(struct gv_gossip_options *options)
{
    default_u32(&options->batch_interval_ms, 5);
    default_u32(&options->batch_bytes, 16 * 1024);
    default_u32(&options->digest_interval_ms, 1000);
    default_u32(&options->load_interval_ms, 50);
    default_u32(&options->reconnect_ms, 2000);
    default_u32(&options->sync_timeout_ms, 5000);
    default_u32(&options->log_operations, 65536);
    default_u32(&options->log_keep_ms, 600000);
    default_u32(&options->member_max, MEMBERS_MAX);
    if (options->batch_cache_bytes == 0) {
        options->batch_cache_bytes = 8 * 1024 * 1024;
    }
    if (options->node_records_bytes == 0) {
        options->node_records_bytes = GV_NODE_RECORDS_BYTES_MAX;
    }
    default_u32(&options->forget_after_s, 86400);
    if (options->log_bytes == 0) {
        options->log_bytes = 8 * 1024 * 1024;
    }
    if (options->session_queue_bytes == 0) {
        options->session_queue_bytes = 4 * 1024 * 1024;
    }
    if (options->batch_bytes > GV_SNAPSHOT_CHUNK_BYTES) {
        options->batch_bytes = GV_SNAPSHOT_CHUNK_BYTES; /* a batch is one message */
    }
}

/* The member record and the log of this node. */
static enum gv_err make_self(struct gv_gossip *gossip)
{
    const struct gv_gossip_options *options = &gossip->options;
    gossip->self = gv_members_open(gossip, options->node);
    gossip->own_log = gv_vector_open(&gossip->vector, options->node, options->boot_id);
    if (gossip->self == NULL || gossip->own_log == NULL) {
        return GV_ENOMEM;
    }
    gv_members_set_boot(gossip, gossip->self, options->boot_id);
    struct gv_member *member = &gossip->self->member;
    member->incarnation = options->incarnation == 0 ? 1 : options->incarnation;
    member->gossip_addr = options->gossip_addr;
    memcpy(member->http_url, options->http_url, sizeof member->http_url);
    memcpy(member->version, options->version, sizeof member->version);
    gv_member_auth_sign_self(gossip);
    return gv_replication_init(gossip);
}

/* Nothing here can fail. */
static void init_components(struct gv_gossip *gossip)
{
    gv_arena_init(&gossip->unpacked, GV_MEM_GOSSIP, GV_UNPACK_BYTES_MAX);
    gv_arena_init(&gossip->scratch, GV_MEM_GOSSIP, SCRATCH_BYTES_MAX);
    gv_vector_init(&gossip->vector);
    gv_wire_init(gossip);
    gv_members_init(gossip);
    gv_detector_init(gossip);
    gv_suspicion_init(gossip);
    gv_peer_manager_init(gossip);
    gv_seed_list_init(gossip);
    gv_neighbours_init(gossip);
    gv_spanning_tree_init(gossip);
    gv_relay_init(gossip);
    gv_pull_init(gossip);
    gv_snapshot_init(gossip);
    gv_anti_entropy_init(gossip);
    gv_log_gc_init(gossip);
    gv_shared_store_init(gossip);
    gv_node_store_init(gossip);
    gv_own_records_init(gossip);
    gv_own_list_init(gossip);
    gv_reconciler_init(gossip);
}

enum gv_err gv_gossip_new(const struct gv_gossip_options *options,
                          const struct gv_gossip_store *store, uint64_t now_ms,
                          struct gv_gossip **gossip)
{
    GV_ASSERT(store->apply != NULL && store->snapshot_next != NULL && store->deep_digest != NULL);
    if (options->node[0] == '\0') {
        return GV_EINVAL;
    }
    struct gv_gossip *made = gv_mem_new(GV_MEM_GOSSIP, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    made->options = *options;
    set_defaults(&made->options);
    made->detector_options =
        options->detector == NULL ? gv_gossip_detector_default : *options->detector;
    made->options.detector = NULL; /* borrowed for this call only */
    made->store = *store;
    made->events = &membership_events;
    made->now.now_ms = now_ms;
    made->started_at_ms = now_ms;
    gv_prng_init(&made->prng, options->seed);
    init_components(made);
    enum gv_err err = make_self(made);
    if (err != GV_OK) {
        gv_gossip_free(made);
        return err;
    }
    *gossip = made;
    return GV_OK;
}

void gv_gossip_free(struct gv_gossip *gossip)
{
    if (gossip == NULL) {
        return;
    }
    gv_reconciler_deinit(gossip);
    gv_own_list_deinit(gossip);
    gv_own_records_deinit(gossip);
    gv_node_store_deinit(gossip);
    gv_shared_store_deinit(gossip);
    gv_snapshot_deinit(gossip);
    gv_replication_deinit(gossip);
    gv_relay_deinit(gossip);
    gv_seed_list_deinit(gossip);
    gv_detector_deinit(gossip);
    gv_sessions_deinit(gossip);
    gv_members_deinit(gossip);
    gv_wire_deinit(gossip);
    gv_vector_deinit(&gossip->vector);
    gv_arena_deinit(&gossip->scratch);
    gv_arena_deinit(&gossip->unpacked);
    gv_mem_free(GV_MEM_GOSSIP, gossip);
}

void gv_gossip_hello(const struct gv_gossip *gossip, struct gv_gossip_hello *hello)
{
    const struct gv_member *self = &gossip->self->member;
    *hello = (struct gv_gossip_hello){.boot_id = self->boot_id,
                                      .incarnation = self->incarnation,
                                      .block_bytes = gossip->options.block_bytes,
                                      .fingerprint = gossip->options.fingerprint,
                                      .protocol_min = PROTOCOL_VERSION,
                                      .protocol_max = PROTOCOL_VERSION,
                                      .features = GV_FEATURES,
                                      .gossip_addr = self->gossip_addr,
                                      .seed_ids = gossip->options.seed_ids,
                                      .started_ms = gossip->options.incarnation,
                                      .wall_ms = gossip->now.wall_ms,
                                      .uptime_ms = gossip->now.now_ms - gossip->started_at_ms,
                                      .synced = gossip->synced,
                                      .ready = self->ready,
                                      .left = self->status == GV_MEMBER_LEFT};
    memcpy(hello->node, self->name, sizeof hello->node);
    memcpy(hello->cluster_id, gossip->options.cluster_id, sizeof hello->cluster_id);
    memcpy(hello->http_url, self->http_url, sizeof hello->http_url);
    memcpy(hello->version, self->version, sizeof hello->version);
    memcpy(hello->identity, self->identity, sizeof hello->identity);
    memcpy(hello->signature, self->signature, sizeof hello->signature);
}

/* ---- events ------------------------------------------------------------------------------------
 */

static void begin(struct gv_gossip *gossip, struct gv_now now)
{
    gv_wire_begin(gossip, now);
    gv_wire_reset_unreported(gossip);
    gossip->received_from = 0;
}

/* After every event, whatever it was: each component does what has become due by it. */
static void end(struct gv_gossip *gossip)
{
    gv_anti_entropy_check_ready(gossip);
    gv_neighbours_tick(gossip);
    gv_spanning_tree_update(gossip);
    gv_pull_tick(gossip);
    gv_relay_tick(gossip);
    gv_dissemination_tick(gossip);
    gv_peer_manager_tick(gossip);
    gv_seed_list_tick(gossip);
    gv_replication_flush(gossip, false);
    gv_replication_feed_all(gossip);
}

void gv_gossip_tick(struct gv_gossip *gossip, struct gv_now now)
{
    begin(gossip, now);
    gv_members_redate_self(gossip);
    gv_detector_tick(gossip);
    gv_link_checks_tick(gossip);
    gv_snapshot_tick(gossip);
    gv_anti_entropy_tick(gossip);
    gv_log_gc_tick(gossip);
    gv_own_records_tick(gossip);
    gv_node_store_expire(gossip);
    gv_shared_store_expire(gossip);
    end(gossip);
}

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

void gv_gossip_hold(struct gv_gossip *gossip)
{
    gossip->is_holding = true;
    gossip->holds_something = false;
}

void gv_gossip_release(struct gv_gossip *gossip, struct gv_now now)
{
    gossip->is_holding = false;
    if (gossip->holds_something) {
        gv_gossip_tick(gossip, now);
    }
}

uint64_t gv_gossip_wake_at(const struct gv_gossip *gossip)
{
    if (gossip->stopped) {
        return GV_NEVER_MS;
    }
    uint64_t at = gv_replication_wake_at(gossip);
    if (gossip->leaving) {
        return at;
    }
    at = least(at, gv_detector_wake_at(gossip));
    at = least(at, gv_suspicion_wake_at(gossip));
    at = least(at, gv_neighbours_wake_at(gossip));
    at = least(at, gv_relay_wake_at(gossip));
    at = least(at, gv_pull_wake_at(gossip));
    at = least(at, gv_dissemination_wake_at(gossip));
    at = least(at, gv_peer_manager_wake_at(gossip));
    at = least(at, gv_seed_list_wake_at(gossip));
    at = least(at, gv_anti_entropy_wake_at(gossip));
    at = least(at, gv_log_gc_wake_at(gossip));
    return least(at, gv_own_records_wake_at(gossip));
}

static void merge_members(struct gv_gossip *gossip, const Mesh__Members *members)
{
    for (size_t i = 0; i < members->n_members; i++) {
        gv_members_merge(gossip, members->members[i]);
    }
}

/* Errors: GV_EPROTO  the message makes no sense at this point. */
static enum gv_err dispatch(struct gv_gossip *gossip, struct gv_peer_session *session,
                            const Mesh__Message *message)
{
    switch (message->body_case) {
    case MESH__MESSAGE__BODY_STATE:
        gv_anti_entropy_on_state(gossip, session, message->state);
        break;
    case MESH__MESSAGE__BODY_BATCH:
        gv_replication_on_batch(gossip, session, message->batch);
        break;
    case MESH__MESSAGE__BODY_RANGE_REQUEST:
        if (message->range_request->boot_id == gossip->self->member.boot_id) {
            gv_replication_on_range_request(gossip, session, message->range_request);
        } else {
            gv_relay_on_range_request(gossip, session, message->range_request);
        }
        break;
    case MESH__MESSAGE__BODY_RANGE_GONE:
        gv_pull_on_range_gone(gossip, session, message->range_gone);
        break;
    case MESH__MESSAGE__BODY_SNAPSHOT_REQUEST:
        gv_snapshot_on_request(gossip, session, message->snapshot_request);
        break;
    case MESH__MESSAGE__BODY_SNAPSHOT_CHUNK:
        return gv_snapshot_on_chunk(gossip, session, message->snapshot_chunk);
    case MESH__MESSAGE__BODY_MEMBER:
        gv_members_merge(gossip, message->member);
        break;
    case MESH__MESSAGE__BODY_SHARED_RECORDS:
        gv_shared_store_on_records(gossip, session, message->shared_records);
        break;
    case MESH__MESSAGE__BODY_NODE_STATE:
        gv_pull_on_node_state(gossip, session, message->node_state);
        break;
    case MESH__MESSAGE__BODY_DIGEST:
        gv_anti_entropy_on_digest(gossip, session, message->digest);
        break;
    case MESH__MESSAGE__BODY_VECTOR:
        gv_anti_entropy_on_vector(gossip, session, message->vector);
        break;
    case MESH__MESSAGE__BODY_PACKET:
        gv_link_checks_on_packet(gossip, session->peer, session, message->packet);
        gv_detector_on_packet(gossip, session->peer, session, message->packet);
        break;
    case MESH__MESSAGE__BODY_SUMS:
        gv_state_digest_on_sums(gossip, session, message->sums);
        break;
    case MESH__MESSAGE__BODY_WANT:
        gv_state_digest_on_want(gossip, session, message->want);
        break;
    case MESH__MESSAGE__BODY_TREE:
        if (gv_spanning_tree_on_tree(gossip, session, message->tree)) {
            gv_relay_announce_soon(gossip, session);
        }
        break;
    case MESH__MESSAGE__BODY_ANNOUNCE:
        gv_pull_on_announce(gossip, session, message->announce);
        break;
    case MESH__MESSAGE__BODY_STATE_REQUEST:
        gv_pull_on_state_request(gossip, session, message->state_request);
        break;
    case MESH__MESSAGE__BODY_ROSTER:
        gv_dissemination_on_roster(gossip, session, message->roster);
        break;
    case MESH__MESSAGE__BODY_MEMBERS:
        merge_members(gossip, message->members);
        break;
    case MESH__MESSAGE__BODY__NOT_SET:
    case _MESH__MESSAGE__BODY__CASE_IS_INT_SIZE:
        return GV_EPROTO;
    }
    return GV_OK;
}

enum gv_err gv_gossip_message(struct gv_gossip *gossip, uint64_t session_id, struct gv_slice bytes,
                              struct gv_now now)
{
    begin(gossip, now);
    struct gv_peer_session *session = gv_sessions_find(gossip, session_id);
    if (session == NULL || gossip->stopped) {
        return GV_OK; /* we have closed it; the message was on its way */
    }
    gv_detector_watch_self(gossip);
    gossip->counters.bytes_received += bytes.len;
    gv_arena_reset(&gossip->unpacked);
    Mesh__Message *message;
    enum gv_err err = gv_codec_unpack(&gossip->unpacked, bytes, &message);
    if (err == GV_OK) {
        gossip->received = bytes;
        gossip->received_from = session_id;
        session->heard_at_ms = now.now_ms;
        session->peer->member.last_contact_ms = now.now_ms;
        err = dispatch(gossip, session, message);
    }
    if (err != GV_OK) {
        gossip->counters.malformed += 1;
        return GV_EPROTO;
    }
    end(gossip);
    return GV_OK;
}

void gv_gossip_queued(struct gv_gossip *gossip, uint64_t session_id, size_t bytes)
{
    struct gv_peer_session *session = gv_sessions_find(gossip, session_id);
    if (session != NULL) {
        gv_wire_set_queued(session, bytes);
        gv_replication_wake(gossip);
    }
}

void gv_gossip_packet(struct gv_gossip *gossip, const struct gv_addr *from, const char *sender,
                      struct gv_slice bytes, struct gv_now now)
{
    (void)from; /* answers go to the address that the member advertises, never to a spoofed one */
    begin(gossip, now);
    gv_detector_watch_self(gossip);
    gossip->counters.packets_received += 1;
    gossip->counters.packet_bytes_received += bytes.len;
    gv_arena_reset(&gossip->unpacked);
    Mesh__Packet *packet;
    struct gv_peer *peer = gv_members_find(gossip, sender);
    if (gv_codec_unpack_packet(&gossip->unpacked, bytes, &packet) != GV_OK) {
        gossip->counters.malformed += 1;
        return;
    }
    gossip->counters.packets_unknown += peer == NULL;
    if (peer != NULL && !gossip->stopped) {
        gv_link_checks_on_packet(gossip, peer, NULL, packet);
        gv_neighbours_note_datagram(gossip);
        gv_detector_on_packet(gossip, peer, NULL, packet);
        end(gossip);
    }
}

enum gv_err gv_gossip_publish(struct gv_gossip *gossip, const struct gv_gossip_operation *operation,
                              struct gv_now now)
{
    begin(gossip, now);
    enum gv_err err = gv_replication_append(gossip, operation);
    if (err != GV_OK) {
        return err;
    }
    gossip->holds_something = true;
    if (!gossip->is_holding) {
        end(gossip);
    }
    return GV_OK;
}

void gv_gossip_compare(struct gv_gossip *gossip, struct gv_now now)
{
    begin(gossip, now);
    if (!gossip->leaving && !gossip->stopped) {
        gv_anti_entropy_demand_comparison(gossip);
    }
}

enum gv_err gv_gossip_forget_member(struct gv_gossip *gossip, const char *name, struct gv_now now)
{
    begin(gossip, now);
    return gv_members_forget(gossip, name);
}

void gv_gossip_set_ready(struct gv_gossip *gossip, bool ready, struct gv_now now)
{
    begin(gossip, now);
    struct gv_member *self = &gossip->self->member;
    if (self->ready != ready && !gossip->leaving) {
        self->ready = ready;
        gv_members_refute(gossip, self->incarnation);
    }
}

void gv_gossip_leave(struct gv_gossip *gossip, struct gv_now now)
{
    begin(gossip, now);
    if (gossip->leaving) {
        return;
    }
    gv_replication_flush(gossip, true);
    gv_members_write_status(gossip, gossip->self, GV_MEMBER_LEFT);
    gv_members_invalidate(gossip);
    gossip->self->member.ready = false;
    gossip->self->member.incarnation += 1;
    gv_member_auth_sign_self(gossip);
    gv_dissemination_send(gossip, gossip->self);
    gv_detector_announce_leave(gossip);
    gossip->leaving = true;
    end(gossip);
}

bool gv_gossip_next_effect(struct gv_gossip *gossip, struct gv_effect *effect)
{
    return gv_wire_next_effect(gossip, effect);
}
