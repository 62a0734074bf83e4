/*
 * cluster_api.c - the cluster as this node sees it: status, nodes, workers, trees, digest.
 *
 * vinectl and the dashboard read these paths. Their JSON is a public interface: fields are added,
 * never renamed.
 */
#include "admin/admin_internal.h"
#include "admin/api/cache_state.h"
#include "admin/api/link_state.h"
#include "admin/api/queue_state.h"
#include "admin/api/rank_state.h"
#include "admin/dashboard/pressures.h"
#include "admin/dashboard/recorder.h"
#include "admin/json_input.h"
#include "grapevine/mesh/view.h"
#include "grapevine/net/wall_clock.h"
#include "grapevine/routing/estimation/worker_totals.h"
#include "grapevine/routing/health/outlier.h"
#include "grapevine/routing/health/panic.h"
#include "grapevine/routing/workers/labels.h"

#include <stdio.h>
#include <string.h>

#define TREES_MAX 1024u

static json_t *hex(const uint8_t bytes[16])
{
    char text[33];
    for (size_t i = 0; i < 16; i++) {
        snprintf(text + 2 * i, 3, "%02x", bytes[i]);
    }
    return json_string(text);
}

static json_t *number(uint64_t value)
{
    return json_integer((json_int_t)value);
}

static json_t *address(const struct gv_addr *addr)
{
    char text[GV_ADDR_TEXT_BYTES];
    return json_string(gv_addr_format(addr, text));
}

static json_t *member_json(const struct gv_mesh_view *view, const struct gv_member *member)
{
    json_t *json =
        json_pack("{s:s, s:s, s:b, s:b, s:b, s:s, s:s}", "name", member->name, "status",
                  gv_member_status_name(member->status), "self",
                  strcmp(member->name, view->node) == 0, "ready", (int)member->ready, "connected",
                  (int)member->connected, "http_url", member->http_url, "version", member->version);
    if (json != NULL) {
        json_object_set_new(json, "address", address(&member->gossip_addr));
        json_object_set_new(json, "incarnation", number(member->incarnation));
        json_object_set_new(json, "boot_id", number(gv_mesh_shown_boot_id(member->boot_id)));
        json_object_set_new(json, "rtt_us", number(member->rtt_us));
        json_object_set_new(json, "applied", number(member->applied));
        json_object_set_new(json, "missing", number(member->refused));
        json_object_set_new(json, "link", gv_link_state_json(view, member));
        if (member->knows_clock) {
            json_object_set_new(json, "clock_offset_ms", json_integer(member->clock_offset_ms));
            json_object_set_new(json, "clock_off", json_boolean(gv_member_clock_is_off(member)));
        }
        uint64_t now_ms = gv_clock_us() / 1000;
        if (member->last_contact_ms != 0 && now_ms >= member->last_contact_ms) {
            json_object_set_new(json, "last_contact_age_ms",
                                number(now_ms - member->last_contact_ms));
        }
    }
    return json;
}

static json_t *sessions_json(const struct gv_mesh_view *view)
{
    json_t *sessions = json_array();
    for (uint32_t i = 0; i < view->session_count; i++) {
        const struct gv_mesh_session *session = &view->sessions[i];
        json_t *json = json_pack("{s:s, s:b, s:b}", "peer", session->peer, "outgoing",
                                 (int)session->outgoing, "encrypted", (int)session->encrypted);
        if (json != NULL) {
            json_object_set_new(json, "address", address(&session->addr));
            json_object_set_new(json, "queued_bytes", number(session->queued_bytes));
            json_object_set_new(json, "age_ms", number(session->age_ms));
        }
        json_array_append_new(sessions, json);
    }
    return sessions;
}

static json_t *members_json(const struct gv_mesh_view *view)
{
    json_t *members = json_array();
    for (uint32_t i = 0; i < view->member_count; i++) {
        json_array_append_new(members, member_json(view, &view->members[i]));
    }
    return members;
}

static json_t *alarms_json(const struct gv_mesh_view *view)
{
    json_t *alarms = json_array();
    for (unsigned i = 0; i < GV_ALARM_COUNT; i++) {
        if (view->alarms[i]) {
            json_array_append_new(alarms,
                                  json_pack("{s:s, s:s}", "alarm", gv_alarm_name((enum gv_alarm)i),
                                            "meaning", gv_alarm_text((enum gv_alarm)i)));
        }
    }
    return alarms;
}

static json_t *mesh_json(const struct gv_admin_parts *parts, const struct gv_mesh_view *view)
{
    json_t *mesh = json_pack("{s:b, s:b, s:b}", "enabled", (int)view->enabled, "encrypted",
                             (int)view->encrypted, "synced", (int)view->synced);
    if (mesh != NULL) {
        json_object_set_new(mesh, "bound", address(&view->bound));
        json_object_set_new(mesh, "advertised", address(&view->advertised));
        json_object_set_new(mesh, "digest", hex(view->digest));
        json_object_set_new(mesh, "clock_is_right", json_boolean(view->clock_is_right));
        json_object_set_new(mesh, "alarms", alarms_json(view));
        json_object_set_new(mesh, "refused", gv_link_state_refused(view));
        json_object_set_new(mesh, "join_error", gv_link_state_join_error(view));
    }
    if (gv_recorder_is_settled(parts->recorder, view->digest, gv_clock_us() / 1000)) {
        json_object_set_new(mesh, "settled_digest", hex(view->digest));
    }
    return mesh;
}

json_t *gv_cluster_api_membership(const struct gv_admin_parts *parts)
{
    struct gv_mesh_view view;
    if (gv_mesh_view_get(parts->mesh, &view) != GV_OK) {
        return NULL;
    }
    json_t *json =
        json_pack("{s:o, s:o}", "mesh", mesh_json(parts, &view), "members", members_json(&view));
    gv_mesh_view_deinit(&view);
    return json;
}

static json_t *counters_json(const struct gv_mesh_view *view)
{
    json_t *counters = json_object();
#define GOSSIP_COUNTER(name, text) json_object_set_new(counters, #name, number(view->gossip.name));
    GV_GOSSIP_COUNTER_LIST(GOSSIP_COUNTER)
#undef GOSSIP_COUNTER
#define MESH_COUNTER(name, text) json_object_set_new(counters, #name, number(view->mesh.name));
    GV_MESH_COUNTER_LIST(MESH_COUNTER)
#undef MESH_COUNTER
    return counters;
}

static json_t *tries_json(struct gv_tries *tries)
{
    struct gv_tries_stats stats;
    gv_tries_stats(tries, &stats);
    json_t *json = json_object();
    json_object_set_new(json, "bytes", number(stats.bytes));
    json_object_set_new(json, "blocks", number(stats.blocks));
    json_object_set_new(json, "entries", number(stats.entries));
    json_object_set_new(json, "keys", number(stats.keys));
    json_object_set_new(json, "applied", number(stats.applied));
    json_object_set_new(json, "refused", number(stats.refused));
    json_object_set_new(json, "evictions", number(stats.evictions));
    return json;
}

static json_t *workers_summary(const struct gv_registry_view *view)
{
    json_t *json = json_object();
    for (int pool = 0; pool < GV_POOL_COUNT; pool++) {
        uint32_t total = 0;
        uint32_t draining = 0;
        for (uint32_t i = 0; i < view->count; i++) {
            total += (int)view->workers[i].pool == pool;
            draining +=
                (int)view->workers[i].pool == pool && view->workers[i].state == GV_WORKER_DRAINING;
        }
        json_object_set_new(json, gv_pool_name((enum gv_pool)pool),
                            json_pack("{s:i, s:i, s:i}", "total", (int)total, "ready",
                                      (int)view->ready_count[pool], "draining", (int)draining));
    }
    return json;
}

static json_t *clients_json(const struct gv_admin_parts *parts)
{
    uint64_t connections = 0;
    uint64_t http2 = 0;
    for (uint32_t i = 0; parts->proxies != NULL && i < parts->shared->loop_count; i++) {
        struct gv_proxy_stats stats;
        gv_proxy_stats(parts->proxies[i], &stats);
        connections += stats.connections;
        http2 += stats.http2_connections;
    }
    return json_pack("{s:o, s:o}", "connections", number(connections), "http2", number(http2));
}

static void set_queues(json_t *status, const struct gv_admin_parts *parts)
{
    struct gv_report_memory memory;
    gv_report_memory_init(&memory);
    struct gv_report_admission admission = gv_queue_state_report(&memory, parts->shared);
    struct gv_report_saturation_list saturated = gv_pressures_saturated(&memory, parts->pressures);
    json_object_set_new(status, "admission", GV_REPORT_ENCODE(&memory, admission, &admission));
    json_object_set_new(status, "saturation",
                        GV_REPORT_ENCODE_LIST(&memory, saturation, &saturated));
    gv_report_memory_deinit(&memory);
}

void gv_cluster_api_status(const struct gv_admin_parts *parts,
                           const struct gv_admin_request *request, struct gv_response *response)
{
    (void)request;
    struct gv_mesh_view view;
    if (gv_mesh_view_get(parts->mesh, &view) != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return;
    }
    const struct gv_proxy_shared *shared = parts->shared;
    const struct gv_registry_view *registry = gv_registry_acquire(shared->registry);
    char reason[GV_PROXY_REASON_BYTES] = "";
    bool ready = shared->events->is_ready(shared->owner, reason);
    uint64_t now_ms = gv_clock_system_ms();
    json_t *json =
        json_pack("{s:s, s:s, s:s, s:s, s:b, s:s, s:b, s:s}", "node", view.node, "version",
                  GV_VERSION, "cluster_id", view.cluster_id, "http_url", parts->http_url, "ready",
                  (int)ready, "reason", ready ? "" : reason, "pd",
                  (int)gv_proxy_has_pairs(shared, registry), "policy", shared->config->policy);
    if (json != NULL) {
        json_object_set_new(json, "uptime_s",
                            number((gv_clock_us() / 1000 - parts->started_at_ms) / 1000));
        json_object_set_new(json, "wall_ms", number(now_ms));
        json_object_set_new(json, "block_bytes", number(shared->config->block_bytes));
        json_object_set_new(json, "mesh", mesh_json(parts, &view));
        json_object_set_new(json, "members", members_json(&view));
        json_object_set_new(json, "sessions", sessions_json(&view));
        json_object_set_new(json, "workers", workers_summary(registry));
        json_object_set_new(json, "in_flight", number(gv_load_own_total(shared->load)));
        json_object_set_new(json, "forest", tries_json(shared->tries));
        json_object_set_new(json, "counters", counters_json(&view));
        json_object_set_new(json, "clients", clients_json(parts));
        set_queues(json, parts);
    }
    gv_registry_release(shared->registry, registry);
    gv_mesh_view_deinit(&view);
    gv_response_json(response, 200, json);
}

static json_t *own_member_json(const struct gv_mesh_view *view)
{
    json_t *members = json_array();
    for (uint32_t i = 0; i < view->member_count; i++) {
        if (strcmp(view->members[i].name, view->node) == 0) {
            json_array_append_new(members, member_json(view, &view->members[i]));
        }
    }
    return members;
}

void gv_cluster_api_nodes(const struct gv_admin_parts *parts,
                          const struct gv_admin_request *request, struct gv_response *response)
{
    char members[8];
    bool is_brief = gv_request_parameter(request, "members", members, sizeof members) &&
                    strcmp(members, "self") == 0;
    struct gv_mesh_view view;
    if (gv_mesh_view_get(parts->mesh, &view) != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return;
    }
    json_t *json =
        json_pack("{s:s, s:s, s:o, s:s?}", "node", view.node, "cluster_id", view.cluster_id,
                  "nodes", is_brief ? own_member_json(&view) : members_json(&view), "tls_name",
                  parts->shared->config->cluster_tls_name);
    json_object_set_new(json, "mesh", mesh_json(parts, &view));
    gv_mesh_view_deinit(&view);
    gv_response_json(response, 200, json);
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
        gv_response_json(response, 200,
                         json_pack("{s:s, s:s, s:s}", "node", view->node, "name", name, "status",
                                   member != NULL ? "forgotten" : "unknown"));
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
    } else if (gv_mesh_view_get(parts->mesh, &view) != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
    } else {
        forget(parts, &view, name, response);
        gv_mesh_view_deinit(&view);
    }
    json_decref(body);
}

static json_t *workers_of_trie(const struct gv_proxy_shared *shared,
                               const struct gv_registry_view *view, const char *key)
{
    json_t *json = json_array();
    for (uint32_t i = 0; i < view->count; i++) {
        uint64_t blocks = gv_worker_total_blocks(shared->tries, key, &view->workers[i]);
        if (blocks > 0) {
            json_array_append_new(json, json_pack("{s:s, s:I}", "worker", view->workers[i].url,
                                                  "blocks", (json_int_t)blocks));
        }
    }
    return json;
}

void gv_cluster_api_trees(const struct gv_admin_parts *parts,
                          const struct gv_admin_request *request, struct gv_response *response)
{
    (void)request;
    const struct gv_proxy_shared *shared = parts->shared;
    struct gv_tries_tree *trees = gv_mem_new(GV_MEM_GENERAL, TREES_MAX * sizeof *trees);
    if (trees == NULL) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return;
    }
    uint32_t count = gv_tries_trees(shared->tries, trees, TREES_MAX);
    const struct gv_registry_view *view = gv_registry_acquire(shared->registry);
    json_t *list = json_array();
    for (uint32_t i = 0; i < count; i++) {
        json_array_append_new(list, json_pack("{s:s, s:I, s:I, s:I, s:o}", "key", trees[i].key,
                                              "blocks", (json_int_t)trees[i].blocks, "entries",
                                              (json_int_t)trees[i].entries, "bytes",
                                              (json_int_t)trees[i].bytes, "workers",
                                              workers_of_trie(shared, view, trees[i].key)));
    }
    gv_registry_release(shared->registry, view);
    gv_mem_free(GV_MEM_GENERAL, trees);
    json_t *json = json_pack("{s:s, s:o}", "node", shared->node_name, "trees", list);
    if (json != NULL) {
        json_object_set_new(json, "block_bytes", number(shared->config->block_bytes));
        json_object_set_new(json, "forest", tries_json(shared->tries));
    }
    gv_response_json(response, 200, json);
}

void gv_cluster_api_digest(const struct gv_admin_parts *parts,
                           const struct gv_admin_request *request, struct gv_response *response)
{
    struct gv_mesh_view view;
    if (gv_mesh_view_get(parts->mesh, &view) != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return;
    }
    json_t *json = json_pack("{s:s, s:o}", "node", view.node, "digest", hex(view.digest));
    gv_mesh_view_deinit(&view);
    char deep[8];
    if (json != NULL && gv_request_parameter(request, "deep", deep, sizeof deep) &&
        strcmp(deep, "1") == 0) {
        uint8_t digest[16];
        if (gv_mesh_deep_digest(parts->mesh, digest) != GV_OK) {
            json_decref(json);
            gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
            return;
        }
        json_object_set_new(json, "deep", hex(digest));
        gv_mesh_compare(
            parts->mesh); /* start anti-entropy, in case the digests of two nodes differ */
    }
    gv_response_json(response, 200, json);
}
