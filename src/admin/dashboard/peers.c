/*
 * peers.c - GET /grapevine/v1/overview: asks the other nodes for their reports.
 *
 * They are asked as vinectl asks them: at the URL that they advertise, with the viewer's key. So
 * each node decides by its own keys what the viewer may see. A key that came over TLS is not sent
 * on without it.
 */
#include "admin/dashboard/dashboard.h"
#include "admin/dashboard/overview.h"
#include "admin/fan_out.h"

#include "grapevine/config/key_file.h"
#include "grapevine/routing/workers/labels.h"

#include <stdio.h>
#include <string.h>

#define WHY_BYTES 300

struct peer {
    struct gv_member member;
    const char *why_not_asked; /* static; NULL: it is asked; "": it is dead, or this node */
    struct gv_worker target;   /* the form in which the HTTP client takes a URL */
};

/* The members that have not left, as they were when the request came. */
struct peer_list {
    char api_key[GV_API_KEY_BYTES_MAX + 1];
    bool with_history;
    uint32_t prefill_window_s;
    char path[sizeof GV_LOCAL_REPORT_PATH + 48]; /* with its query */
    uint32_t count;
    struct peer peers[];
};

static bool is_self(const struct gv_admin_parts *parts, const struct gv_member *member)
{
    return strcmp(member->name, parts->shared->node_name) == 0;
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
    if (reply->status == 401 || reply->status == 403) {
        return "it does not accept this key";
    }
    if (reply->status == 404) {
        return "its version has no dashboard";
    }
    return reply->status == 200 ? "another node or program answered; check its --advertise-url"
                                : "see its log";
}

/* A new reference. NULL: `why` says why there is none. */
static json_t *read_report(const struct gv_fan_out_reply *reply, const struct gv_member *member,
                           char why[WHY_BYTES])
{
    struct gv_slice body = gv_buf_slice(&reply->body);
    json_t *report = gv_fan_out_reply_is_ok(reply)
                         ? json_loadb((const char *)body.data, body.len, 0, NULL)
                         : NULL;
    const char *name = json_string_value(json_object_get(report, "node"));
    /* Nodes that all advertise one load balancer must not count each other twice. */
    if (name != NULL && strcmp(name, member->name) == 0) {
        return report;
    }
    char result[64];
    json_decref(report);
    gv_fan_out_reply_describe(reply, result);
    (void)snprintf(why, WHY_BYTES, "%s (%s: %s)", advice_for(reply), member->http_url, result);
    return NULL;
}

static void finish(struct gv_fan_out *fan_out, struct gv_response *response)
{
    const struct peer_list *list = fan_out->plan.state;
    const struct gv_fan_out_reply *reply = fan_out->replies;
    struct gv_overview overview;
    if (gv_overview_init(&overview, fan_out->parts, fan_out->view) != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return;
    }
    for (uint32_t i = 0; i < list->count; i++) {
        const struct peer *peer = &list->peers[i];
        char why[WHY_BYTES] = "";
        if (is_self(fan_out->parts, &peer->member)) {
            json_t *own = gv_dashboard_report_json(fan_out->parts, list->with_history);
            gv_overview_add(&overview, &peer->member,
                            gv_dashboard_with_details(fan_out->parts, own, list->prefill_window_s),
                            "");
        } else if (peer->why_not_asked != NULL) {
            gv_overview_add(&overview, &peer->member, NULL, peer->why_not_asked);
        } else {
            gv_overview_add(&overview, &peer->member, read_report(reply++, &peer->member, why),
                            why);
        }
    }
    overview.prefill_window_s = list->prefill_window_s;
    gv_response_json(response, 200, gv_overview_json(&overview));
    gv_overview_deinit(&overview);
}

/* NULL: out of memory. */
static struct peer_list *list_peers(const struct gv_admin_parts *parts)
{
    struct gv_mesh_view view;
    if (gv_mesh_view_get(parts->mesh, &view) != GV_OK) {
        return NULL;
    }
    struct peer_list *list =
        gv_mem_new(GV_MEM_GENERAL, sizeof *list + view.member_count * sizeof list->peers[0]);
    for (uint32_t i = 0; list != NULL && i < view.member_count; i++) {
        if (view.members[i].status != GV_MEMBER_LEFT || is_self(parts, &view.members[i])) {
            list->peers[list->count++].member = view.members[i];
        }
    }
    gv_mesh_view_deinit(&view);
    return list;
}

static void aim(struct peer *peer, uint32_t index, const char *tls_name)
{
    memcpy(peer->target.url, peer->member.http_url, sizeof peer->member.http_url);
    peer->target.index = index;
    if (tls_name != NULL && tls_name[0] != '\0' && strncmp(peer->target.url, "https://", 8) == 0) {
        /* The configuration was checked: a host name needs no escapes. */
        (void)snprintf(peer->target.labels, sizeof peer->target.labels, "{\"%s\":\"%s\"}",
                       GV_LABEL_HOST, tls_name);
    }
}

/* Fill `targets` with the peers to ask; returns how many. */
static uint32_t choose_targets(const struct gv_admin_parts *parts, struct peer_list *list,
                               bool needs_tls, const struct gv_worker **targets)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < list->count; i++) {
        struct peer *peer = &list->peers[i];
        if (is_self(parts, &peer->member) || peer->member.status == GV_MEMBER_DEAD) {
            peer->why_not_asked = "";
        } else if (count == parts->shared->config->dashboard_max_peers) {
            peer->why_not_asked = "there are more nodes than --dashboard-max-peers";
        } else if (needs_tls && strncmp(peer->member.http_url, "https://", 8) != 0) {
            peer->why_not_asked = "the key came over TLS, and its --advertise-url has none";
        } else {
            aim(peer, i, parts->shared->config->cluster_tls_name);
            targets[count++] = &peer->target;
        }
    }
    return count;
}

struct gv_fan_out *gv_dashboard_overview(const struct gv_admin_parts *parts,
                                         const struct gv_admin_request *request,
                                         struct gv_response *response)
{
    const struct gv_proxy_shared *shared = parts->shared;
    uint32_t window_s;
    if (!gv_dashboard_prefill_window(request, &window_s, response)) {
        return NULL;
    }
    struct peer_list *list = list_peers(parts);
    const struct gv_worker **targets =
        list != NULL ? gv_mem_new(GV_MEM_GENERAL, (list->count + 1) * sizeof *targets) : NULL;
    if (targets == NULL) {
        gv_mem_free(GV_MEM_GENERAL, list);
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return NULL;
    }
    struct gv_slice key = gv_head_bearer(gv_slice_text(request->authorization));
    (void)gv_slice_copy_text(key, list->api_key, sizeof list->api_key);
    bool has_tls = (request->is_from_data_port ? shared->client_tls : parts->tls) != NULL;
    uint32_t count = choose_targets(parts, list, has_tls && key.len > 0, targets);
    list->with_history = gv_dashboard_wants_history(request);
    list->prefill_window_s = window_s;
    /* With this precision, 0 has no digit. */
    (void)snprintf(list->path, sizeof list->path, GV_LOCAL_REPORT_PATH "?history=%d%s%.0u",
                   list->with_history, window_s > 0 ? "&prefill_secs=" : "", window_s);
    const struct gv_fan_out_plan plan = {.method = "GET",
                                         .path = list->path,
                                         .timeout_ms = shared->config->dashboard_timeout_ms,
                                         .finish = finish,
                                         .asks_nodes = true,
                                         .api_key = list->api_key,
                                         .state = list};
    struct gv_fan_out *fan_out = gv_fan_out_new(parts, &plan, gv_registry_acquire(shared->registry),
                                                targets, count, response);
    gv_mem_free(GV_MEM_GENERAL, targets);
    return fan_out;
}
