/*
 * cluster_api.c - the cluster as this node sees it: status, nodes, trees, digest.
 *
 * vinectl and the dashboard read these paths. Their JSON is a public interface: fields are added,
 * never renamed.
 */
#include "admin/admin_internal.h"
#include "admin/api/link_state.h"
#include "admin/api/queue_state.h"
#include "admin/dashboard/pressures.h"
#include "admin/dashboard/recorder.h"
#include "admin/json_input.h"
#include "grapevine/mesh/view.h"
#include "grapevine/net/wall_clock.h"
#include "grapevine/routing/estimation/worker_totals.h"

#include <stdio.h>

#define TREES_MAX 1024u

static const char *hex(struct gv_report_memory *memory, const uint8_t bytes[16])
{
    char text[33];
    for (size_t i = 0; i < 16; i++) {
        snprintf(text + 2 * i, 3, "%02x", bytes[i]);
    }
    return gv_report_string(memory, text);
}

/* false: the response is a problem. */
static bool get_view(const struct gv_admin_parts *parts, struct gv_mesh_view *view,
                     struct gv_response *response)
{
    if (gv_mesh_view_get(parts->mesh, view) != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return false;
    }
    return true;
}

static struct gv_report_member describe_member(struct gv_report_memory *memory,
                                               const struct gv_mesh_view *view,
                                               const struct gv_member *member)
{
    struct gv_report_member described = {.name = gv_report_string(memory, member->name),
                                         .status = gv_member_status_name(member->status),
                                         .self = strcmp(member->name, view->node) == 0,
                                         .ready = member->ready,
                                         .connected = member->connected,
                                         .http_url = gv_report_string(memory, member->http_url),
                                         .version = gv_report_string(memory, member->version),
                                         .address =
                                             gv_link_state_address(memory, &member->gossip_addr),
                                         .incarnation = member->incarnation,
                                         .boot_id = gv_mesh_shown_boot_id(member->boot_id),
                                         .rtt_us = member->rtt_us,
                                         .applied = member->applied,
                                         .missing = member->refused,
                                         .link = gv_link_state_describe(memory, view, member)};
    if (member->knows_clock) {
        described.clock_offset_ms = gv_known_integer(member->clock_offset_ms);
        described.clock_off = gv_known_flag(gv_member_clock_is_off(member));
    }
    uint64_t now_ms = gv_clock_us() / 1000;
    if (member->last_contact_ms != 0 && now_ms >= member->last_contact_ms) {
        described.last_contact_age_ms = gv_known_count(now_ms - member->last_contact_ms);
    }
    return described;
}

static struct gv_report_mesh describe_mesh(struct gv_report_memory *memory,
                                           const struct gv_admin_parts *parts,
                                           const struct gv_mesh_view *view)
{
    struct gv_report_mesh mesh = {.enabled = view->enabled,
                                  .encrypted = view->encrypted,
                                  .synced = view->synced,
                                  .bound = gv_link_state_address(memory, &view->bound),
                                  .advertised = gv_link_state_address(memory, &view->advertised),
                                  .digest = hex(memory, view->digest),
                                  .clock_is_right = view->clock_is_right};
    for (enum gv_alarm alarm = 0; alarm < GV_ALARM_COUNT; alarm++) {
        const struct gv_report_mesh_alarm raised = {gv_alarm_name(alarm), gv_alarm_text(alarm)};
        if (view->alarms[alarm]) {
            GV_REPORT_APPEND(memory, &mesh.alarms, &raised);
        }
    }
    gv_link_state_add_failures(memory, view, &mesh);
    if (gv_recorder_is_settled(parts->recorder, view->digest, gv_clock_us() / 1000)) {
        mesh.settled_digest = mesh.digest;
    }
    return mesh;
}

/* `is_brief`: it lists only this node. */
static struct gv_report_membership describe_membership(struct gv_report_memory *memory,
                                                       const struct gv_admin_parts *parts,
                                                       const struct gv_mesh_view *view,
                                                       bool is_brief)
{
    struct gv_report_membership membership = {.mesh = describe_mesh(memory, parts, view)};
    for (uint32_t i = 0; i < view->member_count; i++) {
        if (!is_brief || strcmp(view->members[i].name, view->node) == 0) {
            struct gv_report_member member = describe_member(memory, view, &view->members[i]);
            GV_REPORT_APPEND(memory, &membership.members, &member);
        }
    }
    return membership;
}

const struct gv_report_membership *gv_cluster_api_membership(struct gv_report_memory *memory,
                                                             const struct gv_admin_parts *parts)
{
    struct gv_mesh_view view;
    if (gv_mesh_view_get(parts->mesh, &view) != GV_OK) {
        return nullptr;
    }
    struct gv_report_membership membership = describe_membership(memory, parts, &view, false);
    gv_mesh_view_deinit(&view);
    return GV_REPORT_COPY(memory, &membership);
}

static struct gv_report_mesh_session_list list_sessions(struct gv_report_memory *memory,
                                                        const struct gv_mesh_view *view)
{
    struct gv_report_mesh_session_list sessions = {};
    for (uint32_t i = 0; i < view->session_count; i++) {
        const struct gv_mesh_session *session = &view->sessions[i];
        const struct gv_report_mesh_session described = {
            .peer = session->peer,
            .outgoing = session->outgoing,
            .encrypted = session->encrypted,
            .address = gv_link_state_address(memory, &session->addr),
            .queued_bytes = session->queued_bytes,
            .age_ms = session->age_ms};
        GV_REPORT_APPEND(memory, &sessions, &described);
    }
    return sessions;
}

static struct gv_report_forest describe_forest(struct gv_tries *tries)
{
    struct gv_tries_stats stats;
    gv_tries_stats(tries, &stats);
    return (struct gv_report_forest){.bytes = stats.bytes,
                                     .blocks = stats.blocks,
                                     .entries = stats.entries,
                                     .keys = stats.keys,
                                     .applied = stats.applied,
                                     .refused = stats.refused,
                                     .evictions = stats.evictions};
}

static struct gv_report_clients count_clients(const struct gv_admin_parts *parts)
{
    struct gv_report_clients clients = {};
    for (uint32_t i = 0; parts->proxies != NULL && i < parts->shared->loop_count; i++) {
        struct gv_proxy_stats stats;
        gv_proxy_stats(parts->proxies[i], &stats);
        clients.connections += stats.connections;
        clients.http2 += stats.http2_connections;
    }
    return clients;
}

static void count_workers(const struct gv_registry_view *view,
                          struct gv_report_named_pool_size pools[GV_POOL_COUNT])
{
    for (enum gv_pool pool = 0; pool < GV_POOL_COUNT; pool++) {
        pools[pool] = (struct gv_report_named_pool_size){gv_pool_name(pool),
                                                         {.ready = view->ready_count[pool]}};
    }
    for (uint32_t i = 0; i < view->count; i++) {
        pools[view->workers[i].pool].size.total += 1;
        pools[view->workers[i].pool].size.draining += view->workers[i].state == GV_WORKER_DRAINING;
    }
}

void gv_cluster_api_status(const struct gv_admin_parts *parts,
                           const struct gv_admin_request *request, struct gv_response *response)
{
    (void)request;
    struct gv_mesh_view view;
    if (!get_view(parts, &view, response)) {
        return;
    }
    struct gv_report_memory *memory = &response->memory;
    const struct gv_proxy_shared *shared = parts->shared;
    const struct gv_registry_view *registry = gv_registry_acquire(shared->registry);
    char reason[GV_PROXY_REASON_BYTES] = "";
    bool is_ready = shared->events->is_ready(shared->owner, reason);
    struct gv_report_named_pool_size pools[GV_POOL_COUNT];
    count_workers(registry, pools);
#define GOSSIP_COUNTER(name, text) {#name, view.gossip.name},
#define MESH_COUNTER(name, text)   {#name, view.mesh.name},
    struct gv_report_named_count counters[] = {GV_GOSSIP_COUNTER_LIST(GOSSIP_COUNTER)
                                                   GV_MESH_COUNTER_LIST(MESH_COUNTER)};
    const struct gv_report_status status = {
        .node = view.node,
        .version = GV_VERSION,
        .cluster_id = view.cluster_id,
        .http_url = parts->http_url,
        .ready = is_ready,
        .reason = is_ready ? "" : reason,
        .pd = gv_proxy_has_pairs(shared, registry),
        .policy = shared->config->policy,
        .uptime_s = (gv_clock_us() / 1000 - parts->started_at_ms) / 1000,
        .wall_ms = gv_clock_system_ms(),
        .block_bytes = shared->config->block_bytes,
        .membership = describe_membership(memory, parts, &view, false),
        .sessions = list_sessions(memory, &view),
        .workers = {.items = pools, .count = GV_POOL_COUNT},
        .in_flight = gv_load_own_total(shared->load),
        .forest = describe_forest(shared->tries),
        .counters = {.items = counters, .count = sizeof counters / sizeof counters[0]},
        .clients = count_clients(parts),
        .admission = gv_queue_state_report(memory, shared),
        .saturation = gv_pressures_saturated(memory, parts->pressures)};
    GV_RESPOND(response, 200, status, &status);
    gv_registry_release(shared->registry, registry);
    gv_mesh_view_deinit(&view);
}

void gv_cluster_api_nodes(const struct gv_admin_parts *parts,
                          const struct gv_admin_request *request, struct gv_response *response)
{
    char members[8];
    bool is_brief = gv_request_parameter(request, "members", members, sizeof members) &&
                    strcmp(members, "self") == 0;
    struct gv_mesh_view view;
    if (!get_view(parts, &view, response)) {
        return;
    }
    struct gv_report_membership membership =
        describe_membership(&response->memory, parts, &view, is_brief);
    const struct gv_report_nodes nodes = {.node = view.node,
                                          .cluster_id = view.cluster_id,
                                          .nodes = membership.members,
                                          .tls_name = parts->shared->config->cluster_tls_name,
                                          .mesh = membership.mesh};
    GV_RESPOND(response, 200, nodes, &nodes);
    gv_mesh_view_deinit(&view);
}

/* A name that is not listed is no error: another node may have been asked a moment earlier. */
static void forget(const struct gv_admin_parts *parts, const struct gv_mesh_view *view,
                   const char *name, struct gv_response *response)
{
    const struct gv_member *member = NULL;
    for (uint32_t i = 0; i < view->member_count; i++) {
        member = strcmp(view->members[i].name, name) == 0 ? &view->members[i] : member;
    }
    if (member != NULL && member->status < GV_MEMBER_DEAD) {
        /* Error NODE_IS_ALIVE: The node that is to be forgotten is neither dead nor has left.
         * Remedy: Stop it first. */
        gv_response_error(response, 409, "NODE_IS_ALIVE",
                          "node %s is %s; only one that is dead or has left can be forgotten", name,
                          gv_member_status_name(member->status));
    } else if (member != NULL && gv_mesh_forget_member(parts->mesh, name) != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_OVERLOADED, "too much waits for the mesh");
    } else {
        const struct gv_report_forgotten_node done = {
            .node = view->node, .name = name, .status = member != NULL ? "forgotten" : "unknown"};
        GV_RESPOND(response, 200, forgotten_node, &done);
    }
}

void gv_cluster_api_forget(const struct gv_admin_parts *parts,
                           const struct gv_admin_request *request, struct gv_response *response)
{
    struct gv_mesh_view view;
    json_t *body = gv_request_json(request, response);
    if (body == NULL) {
        return;
    }
    const char *name = json_string_value(gv_json_input_find(body, "name"));
    if (name == NULL) {
        gv_response_problem(response, GV_PROBLEM_BAD_FIELD,
                            "the body must be an object with the string 'name'");
    } else if (get_view(parts, &view, response)) {
        forget(parts, &view, name, response);
        gv_mesh_view_deinit(&view);
    }
    json_decref(body);
}

void gv_cluster_api_trees(const struct gv_admin_parts *parts,
                          const struct gv_admin_request *request, struct gv_response *response)
{
    (void)request;
    struct gv_report_memory *memory = &response->memory;
    const struct gv_proxy_shared *shared = parts->shared;
    struct gv_tries_tree *trees = gv_report_take(memory, TREES_MAX * sizeof *trees);
    uint32_t count = trees != nullptr ? gv_tries_trees(shared->tries, trees, TREES_MAX) : 0;
    const struct gv_registry_view *view = gv_registry_acquire(shared->registry);
    struct gv_report_trees listing = {.node = shared->node_name,
                                      .block_bytes = shared->config->block_bytes,
                                      .forest = describe_forest(shared->tries)};
    for (uint32_t i = 0; i < count; i++) {
        struct gv_report_tree tree = {.key = trees[i].key,
                                      .blocks = trees[i].blocks,
                                      .entries = trees[i].entries,
                                      .bytes = trees[i].bytes};
        for (uint32_t k = 0; k < view->count; k++) {
            const struct gv_worker *worker = &view->workers[k];
            const struct gv_report_tree_share share = {
                worker->url, gv_worker_total_blocks(shared->tries, tree.key, worker)};
            if (share.blocks > 0) {
                GV_REPORT_APPEND(memory, &tree.workers, &share);
            }
        }
        GV_REPORT_APPEND(memory, &listing.trees, &tree);
    }
    GV_RESPOND(response, 200, trees, &listing);
    gv_registry_release(shared->registry, view);
}

void gv_cluster_api_digest(const struct gv_admin_parts *parts,
                           const struct gv_admin_request *request, struct gv_response *response)
{
    struct gv_mesh_view view;
    if (!get_view(parts, &view, response)) {
        return;
    }
    struct gv_report_digest digests = {.node = parts->shared->node_name,
                                       .digest = hex(&response->memory, view.digest)};
    gv_mesh_view_deinit(&view);
    char deep[8];
    if (gv_request_parameter(request, "deep", deep, sizeof deep) && strcmp(deep, "1") == 0) {
        uint8_t digest[16];
        if (gv_mesh_deep_digest(parts->mesh, digest) != GV_OK) {
            gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
            return;
        }
        digests.deep = hex(&response->memory, digest);
        gv_mesh_compare(parts->mesh); /* This starts anti-entropy, in case two nodes differ. */
    }
    GV_RESPOND(response, 200, digest, &digests);
}
