/* other_nodes.c - see other_nodes.h. */
#include "admin/other_nodes.h"

#include "grapevine/base/log.h"
#include "grapevine/base/text.h"
#include "grapevine/mesh/keys.h"
#include "grapevine/routing/workers/labels.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define LAST_UNSIGNED_VERSION "0.7.0" /* It knows no query keys. */

/* ---- whom to ask ---- */

static void aim(struct gv_other_node *node, uint32_t index, const char *tls_name)
{
    memcpy(node->target.url, node->member.http_url, sizeof node->member.http_url);
    node->target.index = index;
    if (tls_name != NULL && tls_name[0] != '\0' && strncmp(node->target.url, "https://", 8) == 0) {
        /* The configuration was checked: a host name needs no escapes. */
        (void)snprintf(node->target.labels, sizeof node->target.labels, "{\"%s\":\"%s\"}",
                       GV_LABEL_HOST, tls_name);
    }
}

static void choose(const struct gv_admin_parts *parts, struct gv_other_nodes *list, bool needs_tls,
                   uint32_t asked_max)
{
    const struct gv_config *config = parts->shared->config;
    struct gv_mesh_keys ring;
    gv_mesh_keys_list(parts->mesh, &ring);
    bool has_ring = ring.count > 0;
    uint32_t count = 0;
    for (uint32_t i = 0; i < list->count; i++) {
        struct gv_other_node *node = &list->nodes[i];
        bool is_safe = !needs_tls || strncmp(node->member.http_url, "https://", 8) == 0;
        bool takes_callers_key =
            !has_ring || gv_text_compare_natural(node->member.version, LAST_UNSIGNED_VERSION) <= 0;
        if (node->is_self || node->member.status == GV_MEMBER_DEAD) {
            node->why_not_asked = "";
        } else if (count == asked_max) {
            node->why_not_asked = "there are more nodes than --dashboard-max-peers";
        } else if (!is_safe && !has_ring) {
            node->why_not_asked = "the key came over TLS, and its --advertise-url has none";
        } else {
            aim(node, i, config->cluster_tls_name);
            node->target.node_key = is_safe && takes_callers_key ? list->api_key : "";
            count += 1;
        }
    }
}

struct gv_other_nodes *gv_other_nodes_new(const struct gv_admin_parts *parts,
                                          const struct gv_admin_request *request,
                                          uint32_t asked_max)
{
    const struct gv_proxy_shared *shared = parts->shared;
    struct gv_mesh_view view;
    if (gv_mesh_view_get(parts->mesh, &view) != GV_OK) {
        return NULL;
    }
    struct gv_other_nodes *list =
        gv_mem_new(GV_MEM_GENERAL, sizeof *list + view.member_count * sizeof list->nodes[0]);
    for (uint32_t i = 0; list != NULL && i < view.member_count; i++) {
        bool is_self = strcmp(view.members[i].name, shared->node_name) == 0;
        if (view.members[i].status != GV_MEMBER_LEFT || is_self) {
            list->nodes[list->count].member = view.members[i];
            list->nodes[list->count++].is_self = is_self;
        }
    }
    gv_mesh_view_deinit(&view);
    if (list != NULL) {
        struct gv_slice key = gv_slice_text(request->key);
        (void)gv_slice_copy_text(key, list->api_key, sizeof list->api_key);
        bool has_tls = (request->is_from_data_port ? shared->client_tls : parts->tls) != NULL;
        choose(parts, list, has_tls && key.len > 0, asked_max);
    }
    return list;
}

/* ---- requests and replies ---- */

/* Until a node is found dead, a node of another cluster may have its address, and its name too.
 * The boot id comes first, so that no cut of a long query can lose it. */
static void name_the_node(const char *path, const struct gv_worker *target,
                          char own_path[GV_FAN_OUT_PATH_BYTES])
{
    const struct gv_other_node *node =
        GV_CONTAINER((uintptr_t)target, const struct gv_other_node, target);
    int len = (int)strcspn(path, "?");
    bool has_query = path[len] == '?';
    (void)snprintf(own_path, GV_FAN_OUT_PATH_BYTES, "%.*s?boot_id=%" PRIu64 "%s%s", len, path,
                   gv_mesh_shown_boot_id(node->member.boot_id), has_query ? "&" : "",
                   has_query ? path + len + 1 : "");
}

struct gv_fan_out *gv_other_nodes_ask(const struct gv_admin_parts *parts,
                                      struct gv_other_nodes *nodes, struct gv_fan_out_plan plan,
                                      struct gv_response *response)
{
    const struct gv_worker **targets =
        gv_mem_new(GV_MEM_GENERAL, (nodes->count + 1) * sizeof *targets);
    if (targets == NULL) {
        gv_fan_out_free_state(&plan);
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return NULL;
    }
    uint32_t count = 0;
    for (uint32_t i = 0; i < nodes->count; i++) {
        struct gv_other_node *node = &nodes->nodes[i];
        static_assert(sizeof node->target.api_key >= GV_OWN_KEY_BYTES, "a query key fits");
        if (node->why_not_asked == NULL) {
            char path[GV_FAN_OUT_PATH_BYTES];
            name_the_node(plan.path, &node->target, path);
            (void)gv_own_keys_sign(parts->own_keys, &node->member, plan.method, path,
                                   node->target.api_key);
            targets[count++] = &node->target;
        }
    }
    plan.asks_nodes = true;
    plan.write_path = name_the_node;
    struct gv_fan_out *fan_out = gv_fan_out_new(
        parts, &plan, gv_registry_acquire(parts->shared->registry), targets, count, response);
    gv_mem_free(GV_MEM_GENERAL, targets);
    return fan_out;
}

static const char *advice_for(const struct gv_fan_out_reply *reply)
{
    if (reply->cause == GV_CAUSE_TLS) {
        return "this node needs --ca-cert-path, --cluster-tls-name if certificates are not for "
               "addresses, and --client-cert-path if they are demanded";
    }
    if (reply->cause != GV_CAUSE_NONE) {
        return "can this node reach its --advertise-url?";
    }
    if (reply->status == 403 && reply->has_admin_key) {
        return "it does not accept this node's signature; is it of another cluster?";
    }
    if (reply->status == 401 || reply->status == 403) {
        return "it does not accept this key";
    }
    if (reply->status == 404) {
        return "its version cannot do this";
    }
    return reply->status == 200 || reply->status == 421
               ? "another node or process responded; check its --advertise-url"
               : "see its log";
}

json_t *gv_other_nodes_read(struct gv_report_memory *memory, const struct gv_fan_out_reply *reply,
                            const struct gv_other_node *node, char why[GV_OTHER_NODES_WHY_BYTES])
{
    struct gv_slice body = gv_buf_slice(&reply->body);
    json_t *json =
        gv_fan_out_reply_is_ok(reply)
            ? gv_report_keep(memory, json_loadb((const char *)body.data, body.len, 0, NULL))
            : NULL;
    /* Nodes that all advertise one load balancer must not count each other twice. */
    if (strcmp(GV_REPORT_DECODE(memory, responder, json).node, node->member.name) == 0) {
        return json;
    }
    char result[64];
    gv_fan_out_reply_describe(reply, result);
    (void)snprintf(why, GV_OTHER_NODES_WHY_BYTES, "%s (%s: %s)", advice_for(reply),
                   node->member.http_url, result);
    return NULL;
}

/* ---- orders ---- */

/* Why `node` has not made the change; "" if it has, or is dead. Takes its reply off `*replies`. */
static const char *find_failure(struct gv_report_memory *memory, const struct gv_other_node *node,
                                const struct gv_fan_out_reply **replies)
{
    if (node->why_not_asked != NULL) {
        return node->why_not_asked;
    }
    char why[GV_OTHER_NODES_WHY_BYTES] = "";
    (void)gv_other_nodes_read(memory, (*replies)++, node, why);
    return gv_report_string(memory, why);
}

static void finish_telling(struct gv_fan_out *fan_out, struct gv_response *response)
{
    struct gv_report_memory *memory = &response->memory;
    const struct gv_other_nodes *nodes = fan_out->plan.state;
    const struct gv_fan_out_reply *reply = fan_out->replies;
    struct gv_report_told_nodes told = {};
    gv_report_add_line(memory, &told.nodes, fan_out->parts->shared->node_name);
    for (uint32_t i = 0; i < nodes->count; i++) {
        const struct gv_other_node *node = &nodes->nodes[i];
        const char *why = find_failure(memory, node, &reply);
        if (why[0] != '\0') {
            struct gv_report_failed_node failed = {.node = node->member.name, .error = why};
            GV_REPORT_APPEND(memory, &told.failed_nodes, &failed);
            /* Event: Another node has not taken an abort or the end of a session that this node has
             * passed on. The requests that are queued there are still served. */
            gv_log(GV_LOG_WARN, "admin.node_failed", GV_STR("peer", node->member.name),
                   GV_STR("path", fan_out->plan.path), GV_STR("why", why));
        } else if (node->why_not_asked == NULL) {
            gv_report_add_line(memory, &told.nodes, node->member.name);
        }
    }
    json_t *report = fan_out->plan.notes;
    bool is_added =
        json_object_update_new(report, GV_REPORT_ENCODE(memory, told_nodes, &told)) == 0;
    gv_response_json(response, told.failed_nodes.count > 0 ? 206 : 200,
                     is_added ? json_incref(report) : nullptr);
}

struct gv_fan_out *gv_other_nodes_tell(const struct gv_admin_parts *parts,
                                       const struct gv_admin_request *request,
                                       struct gv_node_order order, struct gv_response *response)
{
    struct gv_other_nodes *nodes = gv_other_nodes_new(parts, request, UINT32_MAX);
    if (nodes == NULL) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return NULL;
    }
    const struct gv_fan_out_plan plan = {.method = "POST",
                                         .path = order.path,
                                         .body = order.body,
                                         .timeout_ms = GV_OTHER_NODES_TIMEOUT_MS,
                                         .finish = finish_telling,
                                         .state = nodes,
                                         .notes = order.report};
    return gv_other_nodes_ask(parts, nodes, plan, response);
}
