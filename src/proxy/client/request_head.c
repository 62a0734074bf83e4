/*
 * request_head.c - handles the head of a client's request: route, authorization and request id, and
 * the header lines that every response to it carries.
 */
#include "grapevine/api/path.h"
#include "grapevine/api/quirk.h"
#include "grapevine/api/route.h"
#include "grapevine/base/assert.h"
#include "grapevine/config/tenant_models.h"
#include "grapevine/engines/engine.h"
#include "grapevine/http/cors.h"
#include "grapevine/http/writer.h"
#include "proxy/peer/peer.h"
#include "proxy/proxy_internal.h"
#include "proxy/read/limits/tenant_limits.h"

/* Does the admin API have a handler for this method and path that reads the body? */
static bool is_taken_locally(const struct gv_client *client, const struct gv_head *head)
{
    char path[GV_LOCAL_ROUTE_BYTES];
    const struct gv_proxy_events *events = client->proxy->shared->events;
    return events->takes_body == NULL || (gv_slice_copy_text(head->path, path, sizeof path) &&
                                          events->takes_body(head->method, path));
}

/* Will a handler read the body? */
static bool needs_body(const struct gv_client *client, const struct gv_head *head)
{
    if (client->route != GV_ROUTE_LOCAL) {
        return client->route == GV_ROUTE_WORKER;
    }
    return head->method != GV_METHOD_GET && head->method != GV_METHOD_HEAD &&
           is_taken_locally(client, head);
}

/* Does the router answer this path itself? */
static bool has_route(const struct gv_client *client, struct gv_slice path)
{
    char text[GV_LOCAL_ROUTE_BYTES];
    const struct gv_proxy_events *events = client->proxy->shared->events;
    return events->has_route == NULL ||
           (gv_slice_copy_text(path, text, sizeof text) && events->has_route(text));
}

/* Is `path` a route of the router, or listed as one of an engine's by more than a wildcard? */
static bool is_listed(const struct gv_client *client, struct gv_slice path)
{
    const char *form = gv_route_of(GV_METHOD_POST, path)->path;
    return (form[0] != '\0' && strchr(form, '*') == NULL) || has_route(client, path);
}

/* Most engines redirect a known path with a trailing slash to the plain one, so clients that send
 * it work with them. Here it is the plain path for every purpose, which saves the redirect and lets
 * no spelling avoid a rule. A slash that may mean something, as in a model's name, stays. */
static void drop_trailing_slashes(struct gv_client *client)
{
    struct gv_slice path = client->head.path;
    while (path.len > 1 && path.data[path.len - 1] == '/') {
        path.len -= 1;
    }
    if (path.len < client->head.path.len && !is_listed(client, client->head.path) &&
        is_listed(client, path)) {
        client->head.path = path;
    }
}

static bool is_opened_to_tenants(const struct gv_client *client, const struct gv_head *head)
{
    const struct gv_config_list *rules = &client->proxy->shared->config->open_tenant_paths;
    return gv_path_is_opened(head->method, head->path, rules->items, rules->count);
}

/*
 * The route of a path that only engines may have: one worker, or the admin API, which asks all. A
 * path that is one of the router's own in another spelling is refused, because engines clean a path
 * before they use it and would answer it without an operator's key.
 */
static enum gv_problem find_engine_route(struct gv_client *client, const struct gv_head *head,
                                         bool is_known)
{
    const struct gv_config *config = client->proxy->shared->config;
    char normal[GV_PATH_BYTES_MAX];
    client->route = GV_ROUTE_LOCAL;
    if (!gv_path_normalise(head->path, normal)) {
        return GV_PROBLEM_NO_ROUTE;
    }
    /* A path that --open-tenant-paths opens to tenants is open to all other clients too. */
    bool is_opened = is_opened_to_tenants(client, head);
    switch (gv_path_reach(head->method, normal)) {
    case GV_PATH_ALL:
        return GV_PROBLEM_NONE;
    case GV_PATH_CLOSED:
        if (is_opened) {
            break;
        }
        return config->enable_rl || gv_path_is_any(normal, config->open_engine_paths.items,
                                                   config->open_engine_paths.count)
                   ? GV_PROBLEM_NONE
                   : GV_PROBLEM_CLOSED_PATH;
    case GV_PATH_ONE:
        break;
    }
    if (!is_known && has_route(client, gv_slice_text(normal))) {
        return GV_PROBLEM_NO_ROUTE;
    }
    bool only_known = config->forward_paths != NULL && strcmp(config->forward_paths, "all") != 0;
    if (only_known && !is_known && !is_opened) {
        client->problem_detail = "workers get only known paths, see --forward-paths";
        return GV_PROBLEM_NO_ROUTE;
    }
    client->route = GV_ROUTE_WORKER;
    client->asks_description = gv_path_is_description(head->method, normal);
    return GV_PROBLEM_NONE;
}

/* Set client->route and client->api. Returns why the path is refused, or GV_PROBLEM_NONE. */
static enum gv_problem find_route(struct gv_client *client, const struct gv_head *head)
{
    client->asks_description = false;
    bool is_known = gv_api_find(head->path, &client->api);
    if (head->method != GV_METHOD_POST) {
        client->api = gv_api_of_method(client->api, head->method);
    }
    bool is_probe = gv_slice_is(head->path, "/health") || gv_slice_is(head->path, "/liveness") ||
                    gv_slice_is(head->path, "/readiness");
    if (head->method == GV_METHOD_OPTIONS) {
        client->route = GV_ROUTE_OPTIONS;
    } else if (!gv_api_get(client->api)->is_opaque) {
        client->route = GV_ROUTE_WORKER;
    } else if (is_probe) {
        client->route = GV_ROUTE_PROBE;
    } else if (!is_known && has_route(client, head->path)) {
        client->route = GV_ROUTE_LOCAL;
    } else {
        return find_engine_route(client, head, is_known);
    }
    return GV_PROBLEM_NONE;
}

/* Check Content-Encoding, and set client->coding if the router is to unpack the body. It does so
 * for known paths: it reads those bodies, and engines do not unpack them. A body for an unknown
 * path is forwarded as it is, unless steering fields have to be removed from it. */
static enum gv_problem judge_coding(struct gv_client *client, const struct gv_head *head)
{
    struct gv_slice name = gv_head_find(head, "content-encoding");
    if (name.len == 0 || (!head->chunked && head->content_length == 0)) {
        return GV_PROBLEM_NONE;
    }
    enum gv_api api;
    enum gv_coding coding = gv_coding_find(name);
    if (client->route != GV_ROUTE_WORKER) {
        return coding == GV_CODING_IDENTITY ? GV_PROBLEM_NONE : GV_PROBLEM_COMPRESSED;
    }
    bool is_read = !gv_api_get(client->api)->is_opaque || client->steering != GV_STEERING_NONE;
    if (coding == GV_CODING_UNKNOWN) {
        return is_read ? GV_PROBLEM_COMPRESSED : GV_PROBLEM_NONE;
    }
    client->coding = is_read || gv_api_find(head->path, &api) ? coding : GV_CODING_IDENTITY;
    return GV_PROBLEM_NONE;
}

bool gv_request_head_has_model_list(const struct gv_client *client)
{
    const struct gv_config *config = client->proxy->shared->config;
    return config->allowlist_count > 0 &&
           gv_allowlist_of(config, gv_tenant_limits_sender(client)).restricts_engines;
}

/* A list of models holds only if the node reads all that an engine could, as it does for steering.
 */
enum gv_steering gv_request_head_steering(const struct gv_client *client)
{
    if (gv_tenant_limits_sender(client).len > 0 || gv_request_head_has_model_list(client)) {
        return GV_STEERING_TENANT;
    }
    return gv_proxy_runs_pairs(client->proxy) ? GV_STEERING_PAIRS : GV_STEERING_NONE;
}

/* Would one engine's /models lack models of others? If not, its own response has more details. */
static bool needs_short_list(const struct gv_registry_view *view)
{
    bool is_offered = false;
    bool differ = false;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        is_offered = is_offered || gv_engine_find(worker->runtime)->has_short_model_list;
        differ = differ || worker->model_count != view->workers[0].model_count ||
                 strcmp(gv_worker_first_model(worker), gv_worker_first_model(view->workers)) != 0;
    }
    return is_offered && differ;
}

/* Must the admin API merge this list of models from several workers? With ?model=NAME, a client
 * asks for the list of one. */
static bool needs_merged_list(const struct gv_client *client, const struct gv_head *head)
{
    if (gv_path_is_short_model_list(head->method, head->path) && head->query.len == 0) {
        return needs_short_list(gv_proxy_view(client->proxy));
    }
    if (!gv_path_is_model_list(head->method, head->path) || head->query.len > 0) {
        return false;
    }
    const struct gv_registry_view *view = gv_proxy_view(client->proxy);
    bool is_offered = false;
    for (uint32_t i = 0; i < view->count && !is_offered; i++) {
        is_offered = gv_engine_offers_model_lists(&view->workers[i]);
    }
    return is_offered && view->count > 1;
}

static struct gv_route_rule rule_of(const struct gv_client *client, const struct gv_head *head)
{
    const struct gv_proxy_events *events = client->proxy->shared->events;
    char path[GV_LOCAL_ROUTE_BYTES];
    switch (client->route) {
    case GV_ROUTE_WORKER: {
        bool is_closed = (client->tenant != NULL || client->principal.is_named_tenant) &&
                         !gv_api_is_open_to_tenants(head) && !is_opened_to_tenants(client, head);
        return (struct gv_route_rule){is_closed ? GV_AUTH_CLIENT : GV_AUTH_INFERENCE,
                                      GV_CHARGE_REQUEST};
    }
    case GV_ROUTE_LOCAL:
        (void)gv_slice_copy_text(head->path, path, sizeof path);
        return events->rule_of != NULL ? events->rule_of(head->method, path)
                                       : (struct gv_route_rule){GV_AUTH_INFERENCE, GV_CHARGE_FREE};
    case GV_ROUTE_PROBE:
    case GV_ROUTE_OPTIONS: /* browsers send a preflight without the key */
        break;
    }
    return (struct gv_route_rule){GV_AUTH_NOTHING, GV_CHARGE_FREE};
}

/* Check the principal against the rule of the route, and note what the request is charged. */
static enum gv_clearance guard(struct gv_client *client, const struct gv_head *head)
{
    const struct gv_proxy_shared *shared = client->proxy->shared;
    struct gv_route_rule rule = rule_of(client, head);
    client->is_for_admin = gv_auth_is_admin(rule.need);
    if (client->is_for_admin) {
        struct gv_addr peer = gv_stream_peer(client->stream);
        struct gv_addr local = gv_stream_local(client->stream);
        gv_principal_locate(&client->principal, head, &peer, &local);
    }
    enum gv_clearance clearance = gv_principal_check(shared->config, &client->principal, rule.need);
    /* A stranger must not use up a tenant's limits with a header that names it. */
    client->charge = clearance == GV_CLEARANCE_GRANTED ? rule.charge : GV_CHARGE_FREE;
    client->keeps_body = clearance == GV_CLEARANCE_GRANTED && needs_body(client, head);
    return clearance;
}

enum gv_problem gv_request_head_judge(struct gv_client *client)
{
    const struct gv_head *head = &client->head;
    drop_trailing_slashes(client);
    client->problem_detail = NULL;
    const struct gv_proxy_shared *shared = client->proxy->shared;
    gv_principal_find(gv_proxy_known_keys(shared), head, &client->principal);
    client->tenant = client->principal.role == GV_ROLE_TENANT ? &client->principal.tenant : NULL;
    enum gv_problem problem = find_route(client, head);
    enum gv_clearance clearance = guard(client, head);
    /* The admin API makes its other refusals itself, since it words and audits them. */
    if (clearance == GV_CLEARANCE_LACKS_KEY &&
        (client->route != GV_ROUTE_LOCAL || gv_principal_is_stranger(&client->principal))) {
        return GV_PROBLEM_UNAUTHORIZED;
    }
    client->steering = gv_request_head_steering(client);
    client->form_matched = 0;
    client->coding = GV_CODING_IDENTITY;
    /* This error precedes those of the route: only 426 makes clients fall back to HTTP at once. */
    if (gv_head_opens_websocket(head)) {
        client->problem_detail = NULL;
        return GV_PROBLEM_WEBSOCKET;
    }
    if (problem != GV_PROBLEM_NONE) {
        return problem;
    }
    if (client->route == GV_ROUTE_WORKER && !gv_api_get(client->api)->is_opaque &&
        head->method != GV_METHOD_POST) {
        return GV_PROBLEM_BAD_METHOD;
    }
    if (client->route == GV_ROUTE_PROBE && head->method != GV_METHOD_GET &&
        head->method != GV_METHOD_HEAD) {
        return GV_PROBLEM_BAD_METHOD;
    }
    if (head->method == GV_METHOD_OTHER) {
        return GV_PROBLEM_BAD_METHOD;
    }
    if (client->route == GV_ROUTE_WORKER && clearance != GV_CLEARANCE_GRANTED) {
        client->problem_detail = "a tenant reaches only the paths that are known to be harmless, "
                                 "and those that the router's --open-tenant-paths lists";
        return GV_PROBLEM_FORBIDDEN;
    }
    /* This comes after the checks of the key, which are those of an engine's path. */
    if (client->route == GV_ROUTE_WORKER && needs_merged_list(client, head)) {
        client->route = GV_ROUTE_LOCAL;
        (void)guard(client, head); /* the admin API checks the clearance again */
    }
    if (client->route != GV_ROUTE_WORKER && head->has_content_length &&
        head->content_length > GV_LOCAL_BODY_MAX) {
        return GV_PROBLEM_BODY_TOO_BIG;
    }
    return judge_coding(client, head);
}

bool gv_request_head_is_key_header(struct gv_slice name)
{
    return gv_slice_equal_nocase(name, gv_slice_text("authorization")) ||
           gv_slice_equal_nocase(name, gv_slice_text("x-api-key")) ||
           gv_slice_equal_nocase(name, gv_slice_text("api-key")); /* Azure's clients */
}

/* A key that the node has checked is never passed on. Where it checks none, a client may bring the
 * engine's own. It may send several such headers, or forget the scheme, so each one is looked at.
 */
bool gv_request_head_hides_key(const struct gv_client *client)
{
    const struct gv_head *head = &client->head;
    const struct gv_proxy_shared *shared = client->proxy->shared;
    bool hides = !client->principal.needs_no_key;
    for (size_t i = 0; !hides && i < head->header_count; i++) {
        struct gv_slice value = head->headers[i].value;
        hides = gv_request_head_is_key_header(head->headers[i].name) &&
                (gv_principal_is_operator_key(shared->config, value) ||
                 gv_principal_is_operator_key(shared->config, gv_head_bearer(value)));
    }
    return hides;
}

const char *gv_request_head_tenant(const struct gv_client *client)
{
    return client->has_head && client->tenant != NULL ? client->tenant->name : "";
}

const char *gv_request_head_key_name(const struct gv_client *client)
{
    return client->has_head ? client->principal.key_name : "";
}

/* ---- the request id ---- */

#define GV_REQUEST_HEAD_ID_RANDOM 24u /* random characters after the prefix */

static const char *id_prefix(const struct gv_client *client)
{
    return client->route == GV_ROUTE_WORKER ? gv_api_get(client->api)->id_prefix : "req-";
}

static const struct gv_head no_head = {.method = GV_METHOD_OTHER};

/* Use the client's id, from the first header of `names` that has one. */
static bool take_id(struct gv_client *client, const struct gv_head *head, const char *const *names,
                    size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct gv_slice given = gv_head_find(head, names[i]);
        if (given.len > 0 && given.len < sizeof client->request_id) {
            (void)gv_slice_copy_text(given, client->request_id, sizeof client->request_id);
            return true;
        }
    }
    return false;
}

/* Every 64 random bits make eight characters. */
void gv_request_head_name(struct gv_client *client, const struct gv_head *head)
{
    if (head == NULL) {
        client->route = GV_ROUTE_LOCAL;
        head = &no_head;
    }
    static const char *const usual[] = {"x-request-id", "x-correlation-id", "x-trace-id",
                                        "request-id"};
    const struct gv_config_list *own = &client->proxy->shared->config->request_id_headers;
    if (own->count > 0 ? take_id(client, head, (const char *const *)own->items, own->count)
                       : take_id(client, head, usual, sizeof usual / sizeof usual[0])) {
        return;
    }
    static const char alphabet[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    const char *prefix = id_prefix(client);
    size_t len = strlen(prefix);
    memcpy(client->request_id, prefix, len);
    for (size_t i = 0; i < GV_REQUEST_HEAD_ID_RANDOM; i += 8) {
        uint64_t random = gv_prng_next(&client->proxy->prng);
        uint64_t halves[2] = {random & UINT32_MAX, random >> 32};
        for (size_t j = 0; j < 8; j++) { /* the next base-62 digit of a 32-bit fraction */
            uint64_t digit = halves[j / 4] * 62;
            halves[j / 4] = digit & UINT32_MAX;
            client->request_id[len++] = alphabet[digit >> 32];
        }
    }
    client->request_id[len] = '\0';
}

/* ---- the response head ---- */

static struct gv_cors cors_of(const struct gv_client *client)
{
    const struct gv_config_list *origins = &client->proxy->shared->config->cors_allowed_origins;
    return (struct gv_cors){.origins = origins->items, .count = origins->count};
}

/* Is the request, or the one that this preflight announces, for the admin API? */
static bool concerns_admin(const struct gv_client *client)
{
    const struct gv_proxy_events *events = client->proxy->shared->events;
    char path[GV_LOCAL_ROUTE_BYTES];
    if (client->route != GV_ROUTE_OPTIONS) {
        return client->is_for_admin;
    }
    return events->rule_of != NULL && events->has_route != NULL &&
           gv_slice_copy_text(client->head.path, path, sizeof path) && events->has_route(path) &&
           gv_auth_is_admin(events->rule_of(GV_METHOD_GET, path).need);
}

/* The methods for the Allow field of a 405 response. */
static const char *allowed_methods(const struct gv_client *client)
{
    switch (client->route) {
    case GV_ROUTE_WORKER:
        return !gv_api_get(client->api)->is_opaque ? "POST, OPTIONS"
                                                   : "GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS";
    case GV_ROUTE_PROBE:
        return "GET, HEAD, OPTIONS";
    case GV_ROUTE_LOCAL:
    case GV_ROUTE_OPTIONS:
        break;
    }
    return "GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS";
}

/* The text is made once a second. */
enum gv_err gv_request_head_date(struct gv_proxy *proxy, struct gv_buf *out)
{
    uint64_t now_s = gv_clock_wall_ms() / 1000;
    if (now_s != proxy->date_s) {
        proxy->date_s = now_s;
        gv_date_format(now_s, proxy->date);
    }
    return gv_writer_header(out, gv_slice_text("Date"), gv_slice_text(proxy->date));
}

enum gv_err gv_request_head_lines(const struct gv_client *client, enum gv_problem problem,
                                  struct gv_buf *out)
{
    struct gv_cors cors = cors_of(client);
    enum gv_err err =
        gv_writer_header(out, gv_slice_text("x-request-id"), gv_slice_text(client->request_id));
    /* Some clients read the id from "request-id". If the parser has refused the head, for example
     * for too long a body, the kind of client is unknown, so that field is sent as well. */
    if (err == GV_OK &&
        (!client->has_head || gv_quirk_applies(GV_QUIRK_READS_REQUEST_ID, &client->head))) {
        err = gv_writer_header(out, gv_slice_text("request-id"), gv_slice_text(client->request_id));
    }
    if (err != GV_OK || !client->has_head) {
        return err;
    }
    if (problem == GV_PROBLEM_BAD_METHOD) {
        err = gv_writer_header(out, gv_slice_text("Allow"), gv_slice_text(allowed_methods(client)));
    }
    if (problem == GV_PROBLEM_UNAUTHORIZED) {
        err = gv_writer_header(out, gv_slice_text("WWW-Authenticate"), gv_slice_text("Bearer"));
    }
    if (problem == GV_PROBLEM_WEBSOCKET) { /* RFC 9110, 15.5.22 and 7.8 */
        err = gv_buf_append_text(out, "Upgrade: HTTP/1.1\r\nConnection: upgrade\r\n");
    }
    if (problem == GV_PROBLEM_COMPRESSED) {
        const char *taken = client->route == GV_ROUTE_WORKER ? GV_CODING_ACCEPTED : "identity";
        err = gv_writer_header(out, gv_slice_text("Accept-Encoding"), gv_slice_text(taken));
    }
    if (problem == GV_PROBLEM_TENANT_LIMIT || problem == GV_PROBLEM_PROVIDER_LIMIT ||
        problem == GV_PROBLEM_WAIT_LIMIT || problem == GV_PROBLEM_PROVIDER_PAUSED) {
        err = gv_buf_append_format(out, "Retry-After: %u\r\n", client->retry_after_s);
    }
    if (err == GV_OK && client->request != NULL) {
        err = gv_tenant_limits_lines(client->request, out);
    }
    err = err == GV_OK ? gv_peer_append_lines(client, out) : err;
    if (err != GV_OK || (cors.count == 0 && concerns_admin(client))) {
        return err;
    }
    return client->route == GV_ROUTE_OPTIONS ? gv_cors_preflight(&cors, &client->head, out)
                                             : gv_cors_answer(&cors, &client->head, out);
}
