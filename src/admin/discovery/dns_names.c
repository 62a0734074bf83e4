/*
 * dns_names.c - see dns_names.h.
 */
#include "admin/discovery/dns_names.h"

#include "admin/discovery/flags.h"
#include "grapevine/base/log.h"
#include "grapevine/base/mem.h"
#include "grapevine/http/uri.h"
#include "grapevine/routing/workers/labels.h"

#include <stdio.h>

#define LOOKUPS_MAX 32 /* at a time */
/* Limit of workers, in ms: The time for which a starting node waits for DNS and the other nodes to
 * tell whether a host name stands for several engines. Beyond: The name is one worker until they
 * do. */
#define WITHHOLD_MS 1000

struct name {
    struct gv_list link;
    struct gv_dns_names *dns; /* borrowed; NULL: no longer followed, and its lookup frees it */
    json_t *found;            /* owned: the set of URLs in the last usable answer; NULL: none */
    char url[GV_URI_BYTES_MAX];
    struct gv_uri uri;
    enum gv_pool pool;
    int32_t bootstrap_port;
    uint8_t family;     /* of `found`; 0 for SRV */
    uint64_t due_at_ms; /* of the next lookup; 0: the first has not ended */
    uint64_t confirmed_at_ms;
    uint64_t doubted_since_ms; /* since when answers have no record of `family`; 0: they have */
    bool is_resolving;
    bool is_failing;
    bool is_expanded;
    bool is_superseded; /* its own URL is no worker */
    bool is_withheld;   /* it has not been one since the node started */
};

static void drop(struct name *name)
{
    gv_list_remove(&name->link);
    if (name->is_resolving) {
        name->dns->lookup_count -= 1;
        name->dns = NULL;
        return;
    }
    json_decref(name->found);
    gv_mem_free(GV_MEM_GENERAL, name);
}

/* ---- lookups ---- */

static void start_lookups(struct gv_dns_names *dns);

/* Add the name's URL with another "host:port" to a set. */
static void add_url(json_t *set, const struct name *name, const char *authority)
{
    char url[GV_URI_BYTES_MAX];
    struct gv_uri uri = name->uri;
    gv_slice_copy_text(gv_slice_text(authority), uri.authority, sizeof uri.authority);
    /* Parsing makes it canonical. */
    if (gv_uri_format(&uri, url) == GV_OK && gv_uri_parse(gv_slice_text(url), &uri) == GV_OK &&
        gv_uri_format(&uri, url) == GV_OK) {
        (void)json_object_set(set, url, json_true());
    }
}

/* An answer that would replace all workers at once may be a fault: a DNS server that has just
 * started knows no names, and one of the two queries may have been lost. So it has to persist. */
static bool is_credible(struct name *name, const json_t *found, uint8_t family, uint64_t now_ms)
{
    if (json_object_size(name->found) == 0 ||
        (json_object_size(found) > 0 && family == name->family)) {
        return true;
    }
    name->doubted_since_ms = name->doubted_since_ms == 0 ? now_ms : name->doubted_since_ms;
    return now_ms - name->doubted_since_ms >= name->dns->config->discovery_settle_ms;
}

static void log_answer(struct name *name, enum gv_err err, const json_t *found)
{
    if (err != GV_OK && !name->is_failing && name->is_expanded) {
        /* Event: The DNS name of several workers cannot be resolved. The workers that were found
         * before stay. */
        gv_log(GV_LOG_WARN, "dns.unresolved", GV_STR("name", name->uri.host), GV_ERR(err),
               GV_UINT("workers_kept", json_object_size(name->found)));
    }
    if (json_object_size(found) == GV_RESOLVE_MAX &&
        json_object_size(name->found) < GV_RESOLVE_MAX) {
        /* Event: The DNS name of workers has as many records as a node reads; further ones are
         * ignored. */
        gv_log(GV_LOG_WARN, "dns.full", GV_STR("name", name->uri.host),
               GV_UINT("max", GV_RESOLVE_MAX),
               GV_STR("advice",
                      "further records are ignored: use several names, or --service-discovery"));
    }
    name->is_failing = err != GV_OK;
}

/* `found` is moved. */
static void take_answer(struct name *name, enum gv_err err, json_t *found, uint8_t family,
                        uint32_t ttl_s)
{
    struct gv_dns_names *dns = name->dns;
    name->is_resolving = false;
    if (dns == NULL) {
        json_decref(found);
        drop(name);
        return;
    }
    uint64_t now_ms = gv_loop_now_ms(dns->loop);
    if (name->due_at_ms == 0 || !json_equal(found, name->found)) {
        dns->on_change(dns->owner);
    }
    log_answer(name, err, found);
    if ((err == GV_OK || err == GV_ENOTFOUND) && is_credible(name, found, family, now_ms)) {
        json_decref(name->found);
        name->found = json_incref(found);
        name->family = family;
        name->confirmed_at_ms = now_ms;
        name->doubted_since_ms = 0;
    }
    json_decref(found);
    uint64_t most_ms = dns->config->dns_refresh_ms;
    uint64_t ttl_ms = (uint64_t)ttl_s * 1000;
    name->due_at_ms = now_ms + (ttl_ms > 0 && ttl_ms < most_ms ? ttl_ms : most_ms);
    dns->lookup_count -= 1;
    start_lookups(dns);
}

/* A dual-stack host has an address of each family, so only one family counts. */
static void on_addresses(void *owner, enum gv_err err, const struct gv_addr *addrs, size_t count,
                         uint32_t ttl_s)
{
    struct name *name = owner;
    bool prefers_ipv6 = name->dns != NULL && strcmp(name->dns->config->dns_discovery, "ipv6") == 0;
    uint8_t family =
        count == 0 ? 0 : addrs[prefers_ipv6 ? count - 1 : 0].family; /* IPv4 is first */
    json_t *found = json_object();
    for (size_t i = 0; i < count; i++) {
        char authority[GV_ADDR_TEXT_BYTES];
        if (addrs[i].family == family) {
            add_url(found, name, gv_addr_format(&addrs[i], authority));
        }
    }
    take_answer(name, err, found, family, ttl_s);
}

static void on_targets(void *owner, enum gv_err err, const struct gv_srv_record *records,
                       size_t count, uint32_t ttl_s)
{
    struct name *name = owner;
    json_t *found = json_object();
    for (size_t i = 0; i < count && records[i].priority == records[0].priority; i++) {
        char authority[sizeof name->uri.authority];
        (void)snprintf(authority, sizeof authority, "%s:%u", records[i].target, records[i].port);
        add_url(found, name, authority);
    }
    take_answer(name, err, found, 0, ttl_s);
}

/* A name that is looked up moves to the end of the list, so that slow ones starve no others. */
static void start_lookups(struct gv_dns_names *dns)
{
    GV_LIST_EACH(&dns->names, at, following)
    {
        struct name *name = GV_CONTAINER(at, struct name, link);
        if (dns->lookup_count == LOOKUPS_MAX) {
            return;
        }
        if (name->is_resolving || gv_loop_now_ms(dns->loop) < name->due_at_ms) {
            continue;
        }
        const struct gv_uri *uri = &name->uri;
        enum gv_err err = gv_uri_names_service(uri)
                              ? gv_resolve_srv(dns->resolver, uri->host, on_targets, name)
                              : gv_resolve(dns->resolver, uri->host, uri->port, on_addresses, name);
        if (err == GV_OK) {
            name->is_resolving = true;
            dns->lookup_count += 1;
            gv_list_remove(at);
            gv_list_add(&dns->names, at);
        }
    }
}

/* ---- the listing ---- */

/* For each URL of an address, the number of names that have it. NULL: a name has no answer yet. */
static json_t *count_names(const struct gv_dns_names *dns)
{
    json_t *counts = json_object();
    GV_LIST_EACH(&dns->names, at, following)
    {
        const struct name *name = GV_CONTAINER(at, struct name, link);
        const char *url;
        json_t *unused;
        if (name->due_at_ms == 0) {
            json_decref(counts);
            return NULL;
        }
        json_object_foreach(name->found, url, unused)
        {
            json_int_t count = json_integer_value(json_object_get(counts, url));
            (void)json_object_set_new(counts, url, json_integer(count + 1));
        }
    }
    return counts;
}

/* What is true of the addresses of one name. */
struct survey {
    size_t shared_count; /* with other names */
    bool has_worker;     /* a node has expanded the name */
    bool has_ready_worker;
};

static struct survey survey_of(const struct name *name, const json_t *counts,
                               const struct gv_registry_view *view)
{
    struct survey survey = {.shared_count = 0};
    const char *url;
    json_t *unused;
    json_object_foreach(name->found, url, unused)
    {
        const struct gv_worker *worker = gv_listing_find(view, url);
        survey.shared_count += json_integer_value(json_object_get(counts, url)) > 1;
        if (worker != NULL && gv_slice_is(gv_worker_label(worker, GV_LABEL_HOST), name->uri.host)) {
            survey.has_worker = true;
            survey.has_ready_worker |= worker->state == GV_WORKER_READY;
        }
    }
    return survey;
}

/* `host` is NULL when `url` has a name itself. */
static void list_worker(const struct name *name, const char *url, const char *host)
{
    json_t *body = gv_flags_describe(name->dns->config, url, name->pool, name->bootstrap_port);
    (void)json_object_set_new(body, "labels", json_pack("{s:s*}", GV_LABEL_HOST, host));
    (void)json_object_set_new(name->dns->workers, url, body);
}

static void list_name(struct name *name, const json_t *counts, const struct gv_registry_view *view)
{
    struct survey survey = survey_of(name, counts, view);
    size_t count = json_object_size(name->found);
    bool is_service = gv_uri_names_service(&name->uri);
    if (!name->is_expanded && counts != NULL && survey.shared_count == 0 &&
        (count > 1 || survey.has_worker)) {
        name->is_expanded = true;
        /* Event: The name in a worker's URL stands for several engines. Each address is a worker
         * from now on. */
        gv_log(GV_LOG_INFO, "dns.expanded", GV_STR("worker", name->url),
               GV_UINT("addresses", count));
    }
    if (!name->is_expanded) {
        return;
    }
    if (!is_service && count > 0 && survey.shared_count == count) {
        list_worker(name, name->url, NULL); /* it has become a virtual host */
        return;
    }
    const char *url;
    json_t *unused;
    json_object_foreach(name->found, url, unused)
    {
        /* An address that moves from one name to another is in both answers for a while. */
        if (is_service || json_integer_value(json_object_get(counts, url)) <= 1) {
            list_worker(name, url, is_service ? NULL : name->uri.host);
        }
    }
    name->is_superseded |= survey.has_ready_worker;
}

struct gv_listing gv_dns_names_list(struct gv_dns_names *dns, const struct gv_registry_view *view)
{
    struct gv_listing listing = {.workers = dns->workers, .confirmed_at_ms = UINT64_MAX};
    start_lookups(dns);
    json_t *counts = count_names(dns);
    dns->has_all_answers = counts != NULL;
    if (dns->started_at_ms == 0) {
        dns->started_at_ms = gv_loop_now_ms(dns->loop);
    }
    (void)json_object_clear(dns->workers);
    GV_LIST_EACH(&dns->names, at, following)
    {
        struct name *name = GV_CONTAINER(at, struct name, link);
        list_name(name, counts, view);
        if (name->confirmed_at_ms < listing.confirmed_at_ms) {
            listing.confirmed_at_ms = name->confirmed_at_ms;
        }
    }
    json_decref(counts);
    return gv_list_is_empty(&dns->names) ? (struct gv_listing){.workers = NULL} : listing;
}

void gv_dns_names_supersede(const struct gv_dns_names *dns, json_t *flags)
{
    GV_LIST_EACH(&dns->names, at, following)
    {
        const struct name *name = GV_CONTAINER(at, struct name, link);
        if (name->is_superseded) {
            (void)json_object_del(flags, name->url);
        }
    }
}

/* Does the cluster have an address of this name as a worker, which is not known to be down? */
static bool has_address_worker(const struct name *name, const struct gv_registry_view *view)
{
    for (uint32_t i = 0; i < view->count; i++) {
        if (view->workers[i].state != GV_WORKER_NOT_READY &&
            gv_slice_is(gv_worker_label(&view->workers[i], GV_LABEL_HOST), name->uri.host)) {
            return true;
        }
    }
    return false;
}

bool gv_dns_names_withhold(struct gv_dns_names *dns, json_t *workers,
                           const struct gv_registry_view *view, bool is_synced)
{
    bool is_early = gv_loop_now_ms(dns->loop) < dns->started_at_ms + WITHHOLD_MS;
    bool is_informed = is_synced && dns->has_all_answers;
    bool is_undecided = false;
    GV_LIST_EACH(&dns->names, at, following)
    {
        struct name *name = GV_CONTAINER(at, struct name, link);
        if (!name->is_withheld || name->is_superseded) {
            continue;
        }
        bool is_open = !dns->has_all_answers || json_object_size(name->found) == 0;
        name->is_withheld =
            (is_early && (name->is_expanded || !is_informed)) ||
            ((name->is_expanded || is_open) && (!is_synced || has_address_worker(name, view)));
        if (name->is_withheld) {
            (void)json_object_del(workers, name->url);
            is_undecided |= is_early && !name->is_expanded;
        }
    }
    return is_undecided;
}

bool gv_dns_names_expand(const struct gv_dns_names *dns, json_t *flags)
{
    bool is_whole = true;
    GV_LIST_EACH(&dns->names, at, following)
    {
        const struct name *name = GV_CONTAINER(at, struct name, link);
        const char *url;
        json_t *unused;
        if (json_object_get(flags, name->url) == NULL) {
            continue;
        }
        if (name->is_superseded) {
            (void)json_object_del(flags, name->url);
        }
        json_object_foreach(name->found, url, unused)
        {
            json_t *body = json_object_get(dns->workers, url);
            is_whole = is_whole && (body == NULL || json_object_set(flags, url, body) == 0);
        }
    }
    return is_whole;
}

/* ---- the names ---- */

static bool may_expand(const struct gv_config *config, const struct gv_uri *uri)
{
    struct gv_addr addr;
    return gv_uri_names_service(uri) ||
           (strcmp(config->dns_discovery, "off") != 0 && strcmp(uri->host, "localhost") != 0 &&
            gv_addr_parse(gv_slice_text(uri->authority), uri->port, &addr) != GV_OK);
}

static struct name *find_name(const struct gv_list *names, const char *url)
{
    GV_LIST_EACH(names, at, following)
    {
        struct name *name = GV_CONTAINER(at, struct name, link);
        if (strcmp(name->url, url) == 0) {
            return name;
        }
    }
    return NULL;
}

/* A name that is among the `former` ones keeps its state. false: out of memory. */
static bool follow(struct gv_dns_names *dns, struct gv_list *former, const char *url,
                   enum gv_pool pool, int32_t bootstrap_port)
{
    struct name fresh = {.dns = dns};
    if (gv_uri_parse(gv_slice_text(url), &fresh.uri) != GV_OK ||
        gv_uri_format(&fresh.uri, fresh.url) != GV_OK || !may_expand(dns->config, &fresh.uri)) {
        return true;
    }
    struct name *name = find_name(former, fresh.url);
    if (name == NULL) {
        name = gv_mem_new(GV_MEM_GENERAL, sizeof *name);
        if (name == NULL) {
            return false;
        }
        *name = fresh;
        name->is_expanded = gv_uri_names_service(&name->uri);
        name->is_superseded = name->is_expanded;
        name->is_withheld = dns->started_at_ms == 0;
        gv_list_init(&name->link);
    }
    name->pool = pool;
    name->bootstrap_port = bootstrap_port;
    gv_list_remove(&name->link);
    gv_list_add(&dns->names, &name->link);
    return true;
}

static void drop_all(struct gv_list *names)
{
    GV_LIST_EACH(names, at, following)
    {
        drop(GV_CONTAINER(at, struct name, link));
    }
}

enum gv_err gv_dns_names_follow(struct gv_dns_names *dns, const struct gv_config *config)
{
    if (dns->config == NULL) {
        gv_list_init(&dns->names);
        dns->workers = json_object();
    }
    dns->config = config;
    struct gv_list former;
    gv_list_init(&former);
    GV_LIST_EACH(&dns->names, at, following)
    {
        gv_list_remove(at);
        gv_list_add(&former, at);
    }
    bool has_all = dns->workers != NULL;
    for (size_t i = 0; i < config->worker_urls.count; i++) {
        has_all &= follow(dns, &former, config->worker_urls.items[i], GV_POOL_REGULAR, -1);
    }
    for (size_t i = 0; i < config->prefill_count; i++) {
        has_all &= follow(dns, &former, config->prefills[i].url, GV_POOL_PREFILL,
                          config->prefills[i].bootstrap_port);
    }
    for (size_t i = 0; i < config->decode_urls.count; i++) {
        has_all &= follow(dns, &former, config->decode_urls.items[i], GV_POOL_DECODE, -1);
    }
    drop_all(&former);
    return has_all ? GV_OK : GV_ENOMEM;
}

void gv_dns_names_deinit(struct gv_dns_names *dns)
{
    if (dns->config != NULL) {
        drop_all(&dns->names);
    }
    json_decref(dns->workers);
}
