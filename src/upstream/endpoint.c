/* endpoint.c - see endpoint.h. */
#include "grapevine/upstream/endpoint.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/log.h"
#include "grapevine/base/mem.h"
#include "grapevine/http/http_proxy.h"
#include "grapevine/routing/workers/labels.h"
#include "grapevine/routing/workers/loopback.h"
#include <stdio.h>

/* Bounds for the time to live that DNS gives. */
#define TTL_MIN_MS 1000u
#define TTL_MAX_MS 60000u

void gv_endpoints_free_if_closed(struct gv_endpoints *endpoints)
{
    if (!endpoints->closing || endpoints->connection_count > 0 || endpoints->lookup_count > 0) {
        return;
    }
    endpoints->on_closed(endpoints->owner);
    for (uint32_t i = 0; i < endpoints->room; i++) {
        gv_mem_free(GV_MEM_NET, endpoints->by_index[i]);
    }
    gv_mem_free(GV_MEM_NET, endpoints->by_index);
    gv_mem_free(GV_MEM_NET, endpoints);
}

/* ---- addresses ---- */

/* What connections are made to. Behind a proxy, the endpoint's own name need not resolve. */
static const struct gv_uri *next_hop(const struct gv_endpoint *endpoint)
{
    return endpoint->proxy != NULL ? &endpoint->proxy->uri : &endpoint->uri;
}

static void warn_of_several_hosts(struct gv_endpoint *endpoint)
{
    const struct gv_addr *addrs = endpoint->addrs; /* sorted by family */
    if (endpoint->expects_one_host && endpoint->addr_count > 1 &&
        addrs[0].family == addrs[1].family) {
        endpoint->expects_one_host = false;
        /* Event: The name of one worker, from POST /workers or the discovery file, has several
         * addresses. It still counts as one worker. */
        gv_log(GV_LOG_WARN, "worker.several_addresses", GV_STR("worker", endpoint->url),
               GV_STR("advice", "if they are several engines, their caches cannot be told apart: "
                                "give the name in --worker-urls, or add each address"));
    }
}

/* An index may pass to another engine, so what is kept by index names the host and port. */
static uint32_t name_hash(const struct gv_endpoint *endpoint)
{
    return gv_model_hash(gv_worker_engine_url(endpoint->url));
}

void gv_endpoint_note_reached(const struct gv_endpoint *endpoint, const struct gv_addr *addr)
{
    if (!endpoint->is_numeric && endpoint->endpoints->activity != NULL) {
        gv_activity_reach(endpoint->endpoints->activity, endpoint->engine, name_hash(endpoint),
                          addr);
    }
}

/* DNS does not help. This loop may not have called the worker for long, or ever, but the health
 * checks have. */
static void use_last_reached(struct gv_endpoint *endpoint)
{
    struct gv_activity *activity = endpoint->endpoints->activity;
    struct gv_addr addr;
    if (activity == NULL ||
        !gv_activity_reached_at(activity, endpoint->engine, name_hash(endpoint), &addr)) {
        return;
    }
    for (uint32_t i = 0; i < endpoint->addr_count; i++) {
        if (gv_addr_equal(&addr, &endpoint->addrs[i])) {
            return;
        }
    }
    endpoint->addrs[0] = addr;
    endpoint->addr_count = 1;
    endpoint->addr_at = 0;
}

void gv_endpoint_note_unresolved(struct gv_endpoint *endpoint, enum gv_err err)
{
    const char *why = err == GV_ENOTFOUND  ? "knows no address of"
                      : err == GV_ETIMEOUT ? "has not responded for"
                                           : "has failed to resolve";
    (void)snprintf(endpoint->trouble, sizeof endpoint->trouble, "DNS %s %.200s", why,
                   next_hop(endpoint)->host);
}

static void take_answer(struct gv_endpoint *endpoint, enum gv_err err, const struct gv_addr *addrs,
                        size_t count, uint32_t ttl_s)
{
    struct gv_endpoints *endpoints = endpoint->endpoints;
    endpoint->is_resolving = false;
    endpoint->is_overdue = false;
    if (err == GV_OK && count > 0) {
        endpoint->addr_count =
            count < GV_ENDPOINT_ADDRS_MAX ? (uint32_t)count : (uint32_t)GV_ENDPOINT_ADDRS_MAX;
        memcpy(endpoint->addrs, addrs, endpoint->addr_count * sizeof *addrs);
        endpoint->addr_at %= endpoint->addr_count;
        uint64_t ttl_ms = (uint64_t)ttl_s * 1000;
        ttl_ms = ttl_ms < TTL_MIN_MS ? TTL_MIN_MS : ttl_ms;
        ttl_ms = ttl_ms > TTL_MAX_MS ? TTL_MAX_MS : ttl_ms;
        endpoint->addrs_until_ms = gv_loop_now_ms(endpoints->loop) + ttl_ms;
        warn_of_several_hosts(endpoint);
        gv_connections_close_moved(endpoint);
    } else {
        use_last_reached(endpoint);
        gv_endpoint_note_unresolved(endpoint, err);
        /* Old addresses are better than none. They count as good for a moment, so that not every
         * request sends a DNS query. */
        endpoint->addrs_until_ms = gv_loop_now_ms(endpoints->loop) + TTL_MIN_MS;
    }
    gv_connections_connect(endpoint);
}

static void on_resolved(void *owner, enum gv_err err, const struct gv_addr *addrs, size_t count,
                        uint32_t ttl_s)
{
    struct gv_endpoint *endpoint = owner;
    struct gv_endpoints *endpoints = endpoint->endpoints;
    if (!endpoints->closing) {
        take_answer(endpoint, err, addrs, count, ttl_s);
    }
    endpoints->lookup_count -= 1;
    gv_endpoints_free_if_closed(endpoints);
}

bool gv_endpoint_has_address(const struct gv_endpoint *endpoint, uint64_t now_ms)
{
    return endpoint->addr_count > 0 &&
           (endpoint->is_numeric || endpoint->is_overdue || now_ms < endpoint->addrs_until_ms);
}

static void set_dns_timer(struct gv_endpoints *endpoints, uint64_t delay_ms)
{
    if (!endpoints->is_dns_timer_set) {
        endpoints->is_dns_timer_set = true;
        gv_timer_start(endpoints->dns_timer, delay_ms, 0);
    }
}

static void on_dns_timer(void *owner)
{
    struct gv_endpoints *endpoints = owner;
    uint64_t now_ms = gv_loop_now_ms(endpoints->loop);
    uint64_t next_at_ms = UINT64_MAX;
    endpoints->is_dns_timer_set = false;
    for (uint32_t i = 0; i < endpoints->room; i++) {
        struct gv_endpoint *endpoint = endpoints->by_index[i];
        if (endpoint == NULL || !endpoint->is_resolving || endpoint->is_overdue) {
            continue;
        }
        uint64_t due_at_ms = endpoint->asked_at_ms + GV_ENDPOINT_DNS_WAIT_MS;
        if (now_ms < due_at_ms) {
            next_at_ms = due_at_ms < next_at_ms ? due_at_ms : next_at_ms;
            continue;
        }
        endpoint->is_overdue = true;
        use_last_reached(endpoint);
        if (endpoint->addr_count > 0) {
            gv_connections_connect(endpoint);
        }
    }
    if (next_at_ms != UINT64_MAX) {
        set_dns_timer(endpoints, next_at_ms - now_ms);
    }
}

enum gv_err gv_endpoint_resolve(struct gv_endpoint *endpoint)
{
    if (endpoint->is_resolving) {
        return GV_OK;
    }
    enum gv_err err = gv_resolve(endpoint->endpoints->resolver, next_hop(endpoint)->host,
                                 next_hop(endpoint)->port, on_resolved, endpoint);
    if (err == GV_OK) {
        endpoint->is_resolving = true;
        endpoint->endpoints->lookup_count += 1;
        endpoint->asked_at_ms = gv_endpoint_now_ms(endpoint);
        set_dns_timer(endpoint->endpoints, GV_ENDPOINT_DNS_WAIT_MS);
    }
    return err;
}

void gv_endpoint_skip_address(struct gv_endpoint *endpoint)
{
    if (endpoint->addr_count > 0) {
        endpoint->addr_at = (endpoint->addr_at + 1) % endpoint->addr_count;
        endpoint->addrs_until_ms = 0;
    }
}

void gv_endpoint_refresh(struct gv_endpoint *endpoint)
{
    if (gv_endpoint_has_address(endpoint, gv_endpoint_now_ms(endpoint))) {
        return;
    }
    enum gv_err err = gv_endpoint_resolve(endpoint);
    if (err != GV_OK) { /* the next request tries again */
        endpoint->is_resolving = false;
    }
}

/* ---- endpoints ---- */

enum gv_err gv_endpoints_open(struct gv_loop *loop, const struct gv_config *config,
                              struct gv_tls *tls, struct gv_activity *activity,
                              struct gv_endpoints **out)
{
    struct gv_endpoints *endpoints = gv_mem_new(GV_MEM_NET, sizeof *endpoints);
    if (endpoints == NULL) {
        return GV_ENOMEM;
    }
    endpoints->loop = loop;
    endpoints->config = config;
    endpoints->tls = tls;
    endpoints->activity = activity;
    gv_list_init(&endpoints->connections);
    enum gv_err err = gv_timer_open(loop, on_dns_timer, endpoints, &endpoints->dns_timer);
    if (err == GV_OK) {
        err = gv_resolver_open(loop, &endpoints->resolver);
    }
    if (err != GV_OK) {
        gv_timer_close(endpoints->dns_timer);
        gv_mem_free(GV_MEM_NET, endpoints);
        return err;
    }
    *out = endpoints;
    return GV_OK;
}

void gv_endpoints_set_provider_tls(struct gv_endpoints *endpoints, struct gv_tls *tls)
{
    endpoints->provider_tls = tls;
}

struct gv_tls *gv_endpoint_tls(const struct gv_endpoint *endpoint)
{
    return endpoint->provider != NULL ? endpoint->endpoints->provider_tls
                                      : endpoint->endpoints->tls;
}

void gv_endpoints_close(struct gv_endpoints *endpoints, void (*on_closed)(void *owner), void *owner)
{
    GV_ASSERT(!endpoints->closing);
    endpoints->closing = true;
    endpoints->on_closed = on_closed;
    endpoints->owner = owner;
    gv_connections_close(endpoints);
    gv_timer_close(endpoints->dns_timer);
    gv_resolver_close(endpoints->resolver);
    endpoints->resolver = NULL;
    gv_endpoints_free_if_closed(endpoints);
}

/* `endpoint` is zeroed. */
static enum gv_err set_uri(struct gv_endpoints *endpoints, const struct gv_uri *uri,
                           struct gv_endpoint *endpoint)
{
    endpoint->endpoints = endpoints;
    endpoint->uri = *uri;
    endpoint->is_secure = strcmp(uri->scheme, "https") == 0;
    gv_list_init(&endpoint->idle);
    gv_list_init(&endpoint->waiting);
    char text[GV_ADDR_TEXT_BYTES + 2];
    const struct gv_uri *hop = next_hop(endpoint);
    bool v6 = strchr(hop->host, ':') != NULL;
    int len = snprintf(text, sizeof text, v6 ? "[%s]:%u" : "%s:%u", hop->host, hop->port);
    if (len > 0 && (size_t)len < sizeof text &&
        gv_addr_parse(gv_slice_text(text), 0, &endpoint->addrs[0]) == GV_OK) {
        endpoint->addr_count = 1;
        endpoint->is_numeric = true;
    }
    return endpoint->is_secure && gv_endpoint_tls(endpoint) == NULL ? GV_EUNSUPPORTED : GV_OK;
}

/* `endpoint` is zeroed. */
static enum gv_err describe(struct gv_endpoints *endpoints, const struct gv_worker *worker,
                            struct gv_endpoint *endpoint)
{
    struct gv_uri uri;
    endpoint->index = worker->index;
    endpoint->engine = worker->engine;
    endpoint->expects_one_host = worker->source == GV_SOURCE_API || gv_worker_is_discovered(worker);
    memcpy(endpoint->url, worker->url, sizeof endpoint->url);
    memcpy(endpoint->id, worker->id, sizeof endpoint->id);
    const struct gv_provider *provider =
        worker->provider != NULL ? worker->provider->provider : NULL;
    char loopback[GV_WORKER_URL_MAX];
    endpoint->is_local = worker->is_local;
    enum gv_err err = gv_uri_parse(provider != NULL ? gv_slice_text(provider->url)
                                                    : gv_worker_own_url(worker, loopback),
                                   &uri);
    if (err == GV_OK && provider != NULL) {
        endpoint->provider = worker->provider;
        endpoint->proxy = provider->proxy;
        memcpy(endpoint->name, uri.host, sizeof endpoint->name);
    }
    return err == GV_OK ? set_uri(endpoints, &uri, endpoint) : err;
}

static enum gv_err make_endpoint(struct gv_endpoints *endpoints, const struct gv_worker *worker,
                                 struct gv_endpoint **out)
{
    struct gv_endpoint *endpoint = gv_mem_new(GV_MEM_NET, sizeof *endpoint);
    if (endpoint == NULL) {
        return GV_ENOMEM;
    }
    enum gv_err err = describe(endpoints, worker, endpoint);
    if (err != GV_OK) {
        gv_mem_free(GV_MEM_NET, endpoint);
        return err;
    }
    *out = endpoint;
    return GV_OK;
}

/* The index has belonged to another worker, which is long gone, or the worker is now reached in
 * another way. Errors: GV_EREFUSED a connection to
 * that one is still being made; as describe(). */
static enum gv_err reuse_endpoint(struct gv_endpoints *endpoints, const struct gv_worker *worker)
{
    struct gv_endpoint *endpoint = endpoints->by_index[worker->index];
    struct gv_endpoint fresh = {.index = worker->index};
    gv_connections_close_idle(endpoint);
    if (endpoint->is_resolving || !gv_list_is_empty(&endpoint->waiting)) {
        return GV_EREFUSED;
    }
    enum gv_err err = describe(endpoints, worker, &fresh);
    if (err == GV_OK) {
        *endpoint = fresh;
        gv_list_init(&endpoint->idle);
        gv_list_init(&endpoint->waiting);
    }
    return err;
}

static void set_name(struct gv_endpoint *endpoint, const struct gv_uri *named)
{
    if (strcmp(named->host, endpoint->name) != 0) {
        memcpy(endpoint->name, named->host, sizeof endpoint->name);
        memcpy(endpoint->uri.authority, named->authority, sizeof named->authority);
        gv_connections_close_idle(endpoint);
    }
}

/* An engine that was given on loopback sees the same Host header from every node, and its
 * certificate is checked against the same name. */
static void use_loopback_name(struct gv_endpoint *endpoint, const struct gv_worker *worker,
                              struct gv_slice host)
{
    char url[GV_WORKER_URL_MAX];
    struct gv_uri named;
    if (!gv_slice_is(host, endpoint->name) && gv_worker_loopback_url(worker, url) &&
        gv_uri_parse(gv_slice_text(url), &named) == GV_OK) {
        set_name(endpoint, &named);
    }
}

/* An address may pass from one name to another while the endpoint lives. */
static void update_name(struct gv_endpoint *endpoint, const struct gv_worker *worker)
{
    struct gv_slice label = gv_worker_label(worker, GV_LABEL_HOST);
    struct gv_slice loopback = gv_worker_loopback(worker);
    struct gv_uri named;
    if (label.len == 0 && loopback.len > 0) {
        use_loopback_name(endpoint, worker, loopback);
        return;
    }
    if (gv_slice_is(label.len > 0 ? label : gv_slice_text(endpoint->uri.host), endpoint->name) ||
        gv_uri_parse(gv_slice_text(endpoint->url), &named) != GV_OK) {
        return;
    }
    (void)gv_uri_set_host(&named, label); /* or the host of the URL stays */
    set_name(endpoint, &named);
}

static bool make_room(struct gv_endpoints *endpoints, uint32_t index)
{
    uint32_t room = endpoints->room == 0 ? 64 : endpoints->room;
    while (room <= index) {
        room *= 2;
    }
    struct gv_endpoint **grown =
        gv_mem_resize(GV_MEM_NET, endpoints->by_index, room * sizeof *grown);
    if (grown == NULL) {
        return false;
    }
    for (uint32_t i = endpoints->room; i < room; i++) {
        grown[i] = NULL;
    }
    endpoints->by_index = grown;
    endpoints->room = room;
    return true;
}

enum gv_err gv_endpoint_add(struct gv_endpoints *endpoints,
                            const struct gv_destination *destination, struct gv_endpoint **out)
{
    struct gv_endpoint *endpoint = make_room(endpoints, endpoints->destination_count)
                                       ? gv_mem_new(GV_MEM_NET, sizeof *endpoint)
                                       : NULL;
    enum gv_err err =
        endpoint == NULL ? GV_ENOMEM : set_uri(endpoints, &destination->uri, endpoint);
    if (err != GV_OK) {
        gv_mem_free(GV_MEM_NET, endpoint);
        return err;
    }
    (void)snprintf(endpoint->name, sizeof endpoint->name, "%s",
                   destination->tls_name != NULL ? destination->tls_name : destination->uri.host);
    if (destination->addr.family != 0) {
        endpoint->addrs[0] = destination->addr;
        endpoint->addr_count = 1;
        endpoint->is_numeric = true;
    }
    endpoints->by_index[endpoints->destination_count++] = endpoint;
    *out = endpoint;
    return GV_OK;
}

enum gv_err gv_endpoint_get(struct gv_endpoints *endpoints, const struct gv_worker *worker,
                            struct gv_endpoint **endpoint)
{
    GV_ASSERT(worker->index < GV_WORKERS_MAX);
    if (worker->index >= endpoints->room && !make_room(endpoints, worker->index)) {
        return GV_ENOMEM;
    }
    const struct gv_endpoint *known = endpoints->by_index[worker->index];
    enum gv_err err = GV_OK;
    if (known == NULL) {
        err = make_endpoint(endpoints, worker, &endpoints->by_index[worker->index]);
    } else if (strcmp(known->url, worker->url) != 0) {
        err = reuse_endpoint(endpoints, worker);
    } else if (known->is_local != worker->is_local) {
        /* The former address serves until the next call. */
        (void)reuse_endpoint(endpoints, worker);
    }
    if (err == GV_OK) {
        *endpoint = endpoints->by_index[worker->index];
        (*endpoint)->provider = worker->provider; /* a reload may have brought another key */
        update_name(*endpoint, worker);
    }
    return err;
}

struct gv_endpoint *gv_endpoint_find(const struct gv_endpoints *endpoints, uint32_t index)
{
    return index < endpoints->room ? endpoints->by_index[index] : NULL;
}

uint64_t gv_endpoint_now_ms(const struct gv_endpoint *endpoint)
{
    return gv_loop_now_ms(endpoint->endpoints->loop);
}

void gv_endpoint_note_activity(const struct gv_endpoint *endpoint)
{
    if (endpoint->endpoints->activity != NULL) {
        gv_activity_note(endpoint->endpoints->activity, GV_ACTIVITY_HEARD, endpoint->engine,
                         gv_endpoint_now_ms(endpoint));
    }
}

bool gv_endpoint_check_silence(const struct gv_endpoint *endpoint)
{
    struct gv_activity *activity = endpoint->endpoints->activity;
    uint64_t limit_ms = endpoint->endpoints->config->worker_silence_ms;
    uint64_t now_ms = gv_endpoint_now_ms(endpoint);
    if (limit_ms == 0 || gv_activity_is_silent(activity, endpoint->engine) ||
        now_ms < gv_activity_last(activity, GV_ACTIVITY_HEARD, endpoint->engine) + limit_ms) {
        return false;
    }
    gv_activity_note(activity, GV_ACTIVITY_FOUND_SILENT, endpoint->engine, now_ms);
    return true;
}

void gv_endpoint_note_port(const struct gv_endpoint *endpoint, bool is_open)
{
    if (endpoint->endpoints->activity != NULL) {
        gv_activity_note_port(endpoint->endpoints->activity, endpoint->engine, is_open,
                              gv_endpoint_now_ms(endpoint));
    }
}

/* Closing a connection takes about 20 us, and those of a burst expire together. */
#define SWEEP_CLOSES_MAX 16u

bool gv_endpoints_sweep(struct gv_endpoints *endpoints, const struct gv_registry_view *view)
{
    uint32_t left = SWEEP_CLOSES_MAX;
    for (uint32_t i = 0; i < endpoints->room && left > 0; i++) {
        struct gv_endpoint *endpoint = endpoints->by_index[i];
        if (endpoint == NULL || endpoint->idle_count == 0) {
            continue;
        }
        bool is_removed = view != NULL && endpoint->provider == NULL &&
                          gv_registry_find(view, gv_slice_text(endpoint->url)) == NULL;
        uint64_t idle_ms = is_removed ? 0 : endpoints->config->pool_idle_timeout_ms;
        left -= gv_connections_expire(endpoint, idle_ms, left);
    }
    return left > 0;
}

void gv_endpoints_shrink(struct gv_endpoints *endpoints, const struct gv_registry_view *view)
{
    if (endpoints->room / 2 <= view->count || endpoints->connection_count > endpoints->idle_count) {
        return;
    }
    uint32_t end = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        end = view->workers[i].index >= end ? view->workers[i].index + 1 : end;
    }
    for (uint32_t i = 0; i < gv_providers_model_count(view->providers); i++) {
        uint32_t index = view->providers->models[i]->worker.index;
        end = index >= end ? index + 1 : end;
    }
    for (; endpoints->room > end; endpoints->room--) {
        struct gv_endpoint *last = endpoints->by_index[endpoints->room - 1];
        if (last != NULL &&
            (last->idle_count > 0 || last->is_resolving || !gv_list_is_empty(&last->waiting))) {
            return;
        }
        gv_mem_free(GV_MEM_NET, last);
    }
}

uint32_t gv_endpoints_idle_count(const struct gv_endpoints *endpoints)
{
    return endpoints->idle_count;
}
