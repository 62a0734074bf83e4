/*
 * resolve.c - name resolution by c-ares.
 *
 * c-ares is used because getaddrinfo() blocks a thread and returns no TTL.
 *
 * A name is looked up as a numeric address, then in /etc/hosts, then by DNS queries. For "srv:name"
 * the SRV records are queried first and then A and AAAA of every target; the result is in the order
 * of priority (ascending) and weight (descending). The result is always delivered by a deferred
 * call, so that the owner is never called from inside a function of c-ares.
 */
#include "grapevine/net/resolve.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "net/dns_answer.h"
#include "net/dns_channel.h"
#include <arpa/nameser.h>
#include <netdb.h>
#include <string.h>
#include <strings.h>

#define HOSTS_TTL_S 30 /* of entries in /etc/hosts, which may be edited */
#define NAME_BYTES  256

static const char srv_prefix[] = "srv:";

/* A host whose addresses are looked up: the name itself, or the target of a SRV record. */
struct target {
    struct lookup *lookup; /* borrowed */
    struct gv_addr *addrs; /* owned */
    size_t count;
    uint16_t port;
    char host[NAME_BYTES];
};

struct lookup {
    struct gv_deferral deferral;
    struct gv_list link;          /* in resolver->lookups until all queries are answered */
    struct gv_resolver *resolver; /* borrowed; NULL when the queries are answered */
    gv_resolve_fn on_resolved;
    gv_resolve_srv_fn on_records;  /* instead of on_resolved */
    struct gv_srv_record *records; /* owned; room for GV_SRV_MAX, or NULL */
    size_t record_count;
    void *owner;            /* borrowed */
    struct target *targets; /* owned */
    size_t target_count;
    uint32_t pending_count; /* pending queries, plus one while gv_resolve() runs */
    uint32_t ttl_s;
    enum gv_err trouble; /* the error to report when no address is found */
    uint16_t port;
};

/* ---- the result of a lookup ---- */

static void release(struct lookup *lookup)
{
    for (size_t i = 0; i < lookup->target_count; i++) {
        gv_mem_free(GV_MEM_NET, lookup->targets[i].addrs);
    }
    gv_mem_free(GV_MEM_NET, lookup->targets);
    gv_mem_free(GV_MEM_NET, lookup->records);
    gv_mem_free(GV_MEM_NET, lookup);
}

/* Append the addresses of one family to `addrs`. Returns how many were dropped at the limit. */
static size_t collect(const struct target *target, uint8_t family, struct gv_addr *addrs,
                      size_t *count)
{
    size_t cut = 0;
    for (size_t i = 0; i < target->count; i++) {
        if (target->addrs[i].family != family) {
            continue;
        }
        if (*count == GV_RESOLVE_MAX) {
            cut += 1;
            continue;
        }
        addrs[*count] = target->addrs[i];
        addrs[*count].port = target->port;
        *count += 1;
    }
    return cut;
}

/* Call the owner. IPv4 addresses come first, whichever response arrived first. */
static void deliver(struct gv_deferral *deferral)
{
    struct lookup *lookup = GV_CONTAINER(deferral, struct lookup, deferral);
    struct gv_addr addrs[GV_RESOLVE_MAX];
    size_t count = 0;
    size_t cut = 0;
    for (size_t i = 0; lookup->trouble != GV_ECANCELED && i < lookup->target_count; i++) {
        cut += collect(&lookup->targets[i], 4, addrs, &count);
        cut += collect(&lookup->targets[i], 6, addrs, &count);
    }
    count = lookup->on_records != NULL ? lookup->record_count : count;
    enum gv_err err = GV_OK;
    if (count == 0) {
        err = lookup->trouble == GV_OK ? GV_ENOTFOUND : lookup->trouble;
    }
    gv_net_count_lookup(err, cut);
    uint32_t ttl_s = err == GV_OK ? lookup->ttl_s : 0;
    if (lookup->on_records != NULL) {
        lookup->on_records(lookup->owner, err, lookup->records, count, ttl_s);
    } else {
        lookup->on_resolved(lookup->owner, err, addrs, count, ttl_s);
    }
    release(lookup);
}

static void complete(struct lookup *lookup, enum gv_err trouble)
{
    struct gv_loop *loop = lookup->resolver->resource.loop;
    if (trouble != GV_OK) {
        lookup->trouble = trouble;
    }
    gv_list_remove(&lookup->link);
    lookup->resolver = NULL;
    gv_loop_defer(loop, &lookup->deferral, deliver);
}

/* A query is answered. The last one completes the lookup. */
static void complete_query(struct lookup *lookup)
{
    GV_ASSERT(lookup->pending_count > 0);
    lookup->pending_count -= 1;
    if (lookup->pending_count == 0) {
        complete(lookup, GV_OK);
    }
}

static void note_error(struct lookup *lookup, int status)
{
    switch (status) {
    case ARES_SUCCESS:
    case ARES_ENODATA:
    case ARES_ENOTFOUND:
    case ARES_EBADNAME:
        return; /* no such record: GV_ENOTFOUND unless another query finds an address */
    case ARES_ETIMEOUT:
        lookup->trouble = lookup->trouble == GV_OK ? GV_ETIMEOUT : lookup->trouble;
        return;
    case ARES_ECANCELLED:
    case ARES_EDESTRUCTION:
        lookup->trouble = GV_ECANCELED;
        return;
    default:
        lookup->trouble = lookup->trouble == GV_OK ? GV_EIO : lookup->trouble;
        return;
    }
}

/* ---- queries ---- */

static void update_ttl(struct lookup *lookup, uint32_t ttl_s)
{
    if (lookup->ttl_s == 0 || ttl_s < lookup->ttl_s) {
        lookup->ttl_s = ttl_s > 0 ? ttl_s : 1;
    }
}

static enum gv_err add_address(struct target *target, const struct gv_addr *addr)
{
    struct gv_addr *addrs =
        gv_mem_resize(GV_MEM_NET, target->addrs, (target->count + 1) * sizeof *addrs);
    if (addrs == NULL) {
        return GV_ENOMEM;
    }
    target->addrs = addrs;
    addrs[target->count++] = *addr;
    return GV_OK;
}

static void add_found_address(struct target *target, uint8_t family, const void *ip, int ttl_s)
{
    struct gv_addr addr = {.family = family};
    memcpy(addr.ip, ip, family == 4 ? 4 : 16);
    if (add_address(target, &addr) != GV_OK) {
        note_error(target->lookup, ARES_ENOMEM);
        return;
    }
    update_ttl(target->lookup, ttl_s > 0 ? (uint32_t)ttl_s : 0);
}

static void on_a(void *arg, int status, int timeouts, unsigned char *bytes, int len)
{
    (void)timeouts;
    struct target *target = arg;
    struct ares_addrttl found[GV_RESOLVE_MAX];
    int count = GV_RESOLVE_MAX;
    if (status == ARES_SUCCESS) {
        status = ares_parse_a_reply(bytes, len, NULL, found, &count);
    }
    note_error(target->lookup, status);
    for (int i = 0; status == ARES_SUCCESS && i < count; i++) {
        add_found_address(target, 4, &found[i].ipaddr, found[i].ttl);
    }
    complete_query(target->lookup);
}

static void on_aaaa(void *arg, int status, int timeouts, unsigned char *bytes, int len)
{
    (void)timeouts;
    struct target *target = arg;
    struct ares_addr6ttl found[GV_RESOLVE_MAX];
    int count = GV_RESOLVE_MAX;
    if (status == ARES_SUCCESS) {
        status = ares_parse_aaaa_reply(bytes, len, NULL, found, &count);
    }
    note_error(target->lookup, status);
    for (int i = 0; status == ARES_SUCCESS && i < count; i++) {
        add_found_address(target, 6, &found[i].ip6addr, found[i].ttl);
    }
    complete_query(target->lookup);
}

static bool is_localhost(const char *host)
{
    static const char suffix[] = ".localhost";
    size_t len = strlen(host);
    return strcasecmp(host, "localhost") == 0 ||
           (len > sizeof suffix - 1 && strcasecmp(host + len - (sizeof suffix - 1), suffix) == 0);
}

/* Look the host up in /etc/hosts. "localhost" is always found (RFC 6761). */
static bool add_from_hosts_file(struct target *target)
{
    static const int families[] = {AF_INET, AF_INET6};
    for (size_t i = 0; i < 2; i++) {
        struct hostent *entry = NULL;
        if (ares_gethostbyname_file(target->lookup->resolver->channel, target->host, families[i],
                                    &entry) != ARES_SUCCESS) {
            continue;
        }
        for (char **at = entry->h_addr_list; *at != NULL; at++) {
            add_found_address(target, families[i] == AF_INET ? 4 : 6, *at, HOSTS_TTL_S);
        }
        ares_free_hostent(entry);
    }
    if (target->count == 0 && is_localhost(target->host)) {
        static const uint8_t loopback[4] = {127, 0, 0, 1};
        add_found_address(target, 4, loopback, HOSTS_TTL_S);
    }
    return target->count > 0;
}

/* The search domains of resolv.conf apply to short names. */
static void query_addresses(struct target *target)
{
    struct lookup *lookup = target->lookup;
    struct gv_addr addr;
    if (gv_addr_parse(gv_slice_text(target->host), 1, &addr) == GV_OK) {
        add_found_address(target, addr.family, addr.ip, HOSTS_TTL_S);
        return;
    }
    if (add_from_hosts_file(target)) {
        return;
    }
    lookup->pending_count += 2;
    ares_channel channel = lookup->resolver->channel;
    ares_search(channel, target->host, ns_c_in, ns_t_a, on_a, target);
    ares_search(channel, target->host, ns_c_in, ns_t_aaaa, on_aaaa, target);
}

static enum gv_err make_targets(struct lookup *lookup, size_t count)
{
    lookup->targets = gv_mem_new(GV_MEM_NET, count * sizeof *lookup->targets);
    if (lookup->targets == NULL) {
        return GV_ENOMEM;
    }
    lookup->target_count = count;
    return GV_OK;
}

static void on_srv(void *arg, int status, int timeouts, unsigned char *bytes, int len)
{
    (void)timeouts;
    struct lookup *lookup = arg;
    struct gv_srv_record *found = lookup->records;
    size_t count = 0;
    uint32_t ttl_s = 0;
    note_error(lookup, status);
    if (status == ARES_SUCCESS && len > 0 &&
        gv_srv_decode(gv_slice_of(bytes, (size_t)len), found, &count, &ttl_s) != GV_OK) {
        note_error(lookup, ARES_EBADRESP);
        count = 0;
    }
    update_ttl(lookup, ttl_s);
    if (lookup->on_records != NULL) {
        lookup->record_count = count;
    } else if (count > 0 && make_targets(lookup, count) == GV_OK) {
        for (size_t i = 0; i < count; i++) {
            struct target *target = &lookup->targets[i];
            target->lookup = lookup;
            target->port = found[i].port;
            memcpy(target->host, found[i].target, sizeof found[i].target);
            query_addresses(target);
        }
    } else if (count > 0) {
        note_error(lookup, ARES_ENOMEM);
    }
    complete_query(lookup);
}

/* `request` has the resolver, a callback with its owner, and the port. */
static enum gv_err start(struct lookup request, const char *host, bool is_srv)
{
    struct gv_resolver *resolver = request.resolver;
    if (resolver->resource.closed) {
        return GV_ECLOSED;
    }
    if (host[0] == '\0' || strlen(host) >= NAME_BYTES) {
        return GV_EINVAL;
    }
    enum gv_err err = gv_dns_channel_refresh(resolver);
    if (err != GV_OK) {
        return err;
    }
    struct lookup *lookup = gv_mem_new(GV_MEM_NET, sizeof *lookup);
    if (lookup == NULL) {
        return GV_ENOMEM;
    }
    *lookup = request;
    lookup->records = is_srv ? gv_mem_new(GV_MEM_NET, GV_SRV_MAX * sizeof *lookup->records) : NULL;
    gv_list_init(&lookup->link);
    struct gv_addr addr;
    bool is_numeric = !is_srv && gv_addr_parse(gv_slice_text(host), 1, &addr) == GV_OK;
    if (is_srv ? lookup->records == NULL : make_targets(lookup, 1) != GV_OK) {
        release(lookup);
        return GV_ENOMEM;
    }
    gv_list_add(&resolver->lookups, &lookup->link);
    lookup->pending_count = 1; /* c-ares may answer immediately; the lookup must not complete yet */
    if (is_srv) {
        ares_search(resolver->channel, host, ns_c_in, ns_t_srv, on_srv, lookup);
        gv_dns_channel_set_timer(resolver);
        return GV_OK;
    }
    lookup->targets[0] = (struct target){.lookup = lookup, .port = request.port};
    memcpy(lookup->targets[0].host, host, strlen(host) + 1);
    query_addresses(&lookup->targets[0]);
    if (is_numeric) {
        lookup->ttl_s = 0;
    }
    complete_query(lookup);
    gv_dns_channel_set_timer(resolver);
    return GV_OK;
}

enum gv_err gv_resolve(struct gv_resolver *resolver, const char *name, uint16_t port,
                       gv_resolve_fn on_resolved, void *owner)
{
    struct lookup request = {
        .resolver = resolver, .on_resolved = on_resolved, .owner = owner, .port = port};
    bool is_srv = strncmp(name, srv_prefix, sizeof srv_prefix - 1) == 0;
    return start(request, is_srv ? name + sizeof srv_prefix - 1 : name, is_srv);
}

enum gv_err gv_resolve_srv(struct gv_resolver *resolver, const char *name,
                           gv_resolve_srv_fn on_records, void *owner)
{
    struct lookup request = {.resolver = resolver, .on_records = on_records, .owner = owner};
    return start(request, name, true);
}
