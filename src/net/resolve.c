/*
 * resolve.c - name resolution by c-ares.
 *
 * c-ares is used because getaddrinfo() blocks a thread and returns no TTL.
 *
 * A name is looked up as a numeric address, then in /etc/hosts, then by DNS queries. For "srv:name"
 * the SRV records are queried first and then A and AAAA of every target; the result is in the order
 * of priority (ascending) and weight (descending). The result is always delivered by a deferred
 * call, so that the owner is never called from inside a function of c-ares.
 *
 * Each query walks the search list (dns_search.h) until a name has records or a query times out. A
 * domain whose name server fails does not end the walk, but the result is then never
 * GV_ENOTFOUND. When only one of A and AAAA is answered, the other is awaited for
 * GV_RESOLVE_DELAY_MS (the resolution delay of RFC 8305).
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

static const char srv_prefix[] = "srv:";

/* The search for the records of one type. */
struct query {
    struct lookup *lookup; /* borrowed */
    struct target *target; /* borrowed; NULL for SRV */
    const char *host;      /* borrowed */
    int type;              /* ns_t_a, ns_t_aaaa or ns_t_srv */
    uint32_t step;         /* in the search list */
    bool is_pending;
};

/* A host whose addresses are looked up: the name itself, or the target of a SRV record. */
struct target {
    struct lookup *lookup; /* borrowed */
    struct gv_addr *addrs; /* owned */
    size_t count;
    uint32_t step; /* in the search list, of the name that has `addrs` */
    uint16_t port;
    char host[GV_DNS_NAME_BYTES];
    struct query a;
    struct query aaaa;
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
    uint64_t due_at_ms; /* then the addresses so far are the result; 0: some are still missing */
    bool is_settled;    /* the result is about to be delivered, or it was */
    bool is_delivered;
    struct query srv;
    char service[GV_DNS_NAME_BYTES]; /* the name of the SRV records */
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
    bool is_complete = lookup->resolver == NULL;
    lookup->is_delivered = true;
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
    if (is_complete) {
        release(lookup);
    }
}

/* The result is what has been found so far. */
static void settle(struct lookup *lookup)
{
    if (!lookup->is_settled) {
        lookup->is_settled = true;
        lookup->resolver->awaited_count -= 1;
        gv_loop_defer(lookup->resolver->resource.loop, &lookup->deferral, deliver);
    }
}

/* Is every target that still waits for an answer known by an address of the other family? */
static bool lacks_one_family_only(const struct lookup *lookup)
{
    for (size_t i = 0; i < lookup->target_count; i++) {
        const struct target *target = &lookup->targets[i];
        if (target->count == 0 && (target->a.is_pending || target->aaaa.is_pending)) {
            return false;
        }
    }
    return !lookup->srv.is_pending;
}

static void wake_at(struct gv_resolver *resolver, uint64_t at_ms)
{
    if (resolver->due_at_ms == 0 || at_ms < resolver->due_at_ms) {
        resolver->due_at_ms = at_ms;
    }
}

void gv_resolver_expire(struct gv_resolver *resolver)
{
    resolver->due_at_ms = 0;
    GV_LIST_EACH(&resolver->lookups, at, following)
    {
        struct lookup *lookup = GV_CONTAINER(at, struct lookup, link);
        if (lookup->due_at_ms > gv_loop_now_ms(resolver->resource.loop)) {
            wake_at(resolver, lookup->due_at_ms);
        } else if (lookup->due_at_ms > 0) {
            settle(lookup);
        }
    }
}

/* A query has ended. The last one completes the lookup. */
static void complete_query(struct lookup *lookup)
{
    GV_ASSERT(lookup->pending_count > 0);
    lookup->pending_count -= 1;
    if (lookup->pending_count > 0) {
        if (lookup->due_at_ms == 0 && lacks_one_family_only(lookup)) {
            lookup->due_at_ms =
                gv_loop_now_ms(lookup->resolver->resource.loop) + GV_RESOLVE_DELAY_MS;
            wake_at(lookup->resolver, lookup->due_at_ms);
        }
        return;
    }
    settle(lookup);
    gv_list_remove(&lookup->link);
    lookup->resolver = NULL;
    if (lookup->is_delivered) {
        release(lookup);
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

/* A host is the first name of the search list that has addresses. Those that the other family has
 * found under a later name belong to another host. false: these ones do. */
static bool claim_target(const struct query *query)
{
    struct target *target = query->target;
    if (target->count == 0 || query->step < target->step) {
        target->count = 0;
        target->step = query->step;
    }
    return query->step == target->step;
}

/* Returns a status of c-ares. */
static int read_addresses(const struct query *query, const unsigned char *bytes, int len)
{
    union {
        struct ares_addrttl v4[GV_RESOLVE_MAX];
        struct ares_addr6ttl v6[GV_RESOLVE_MAX];
    } found;
    int count = GV_RESOLVE_MAX;
    bool is_v4 = query->type == ns_t_a;
    int status = is_v4 ? ares_parse_a_reply(bytes, len, NULL, found.v4, &count)
                       : ares_parse_aaaa_reply(bytes, len, NULL, found.v6, &count);
    if (status != ARES_SUCCESS || count == 0 || !claim_target(query)) {
        return status;
    }
    for (int i = 0; i < count; i++) {
        if (is_v4) {
            add_found_address(query->target, 4, &found.v4[i].ipaddr, found.v4[i].ttl);
        } else {
            add_found_address(query->target, 6, &found.v6[i].ip6addr, found.v6[i].ttl);
        }
    }
    return ARES_SUCCESS;
}

static void on_answer(void *arg, int status, int timeouts, unsigned char *bytes, int len);

/* Ask for the name at `step` of the search list. false: the list has ended. */
static bool ask(struct query *query, uint32_t step)
{
    struct gv_resolver *resolver = query->lookup->resolver;
    char name[GV_DNS_NAME_BYTES];
    if (!gv_dns_search_name(&resolver->search, query->host, step, name)) {
        return false;
    }
    query->step = step;
    ares_query(resolver->channel, name, ns_c_in, query->type, on_answer, query);
    return true;
}

static void start_query(struct query *query, int type)
{
    query->type = type;
    query->is_pending = true;
    query->lookup->pending_count += 1;
    bool is_asked = ask(query, 0);
    GV_ASSERT(is_asked); /* the name itself is always in the list */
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
    target->a = (struct query){.lookup = lookup, .target = target, .host = target->host};
    target->aaaa = target->a;
    target->aaaa.is_pending = true; /* c-ares may answer the first query immediately */
    start_query(&target->a, ns_t_a);
    start_query(&target->aaaa, ns_t_aaaa);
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

/* Returns a status of c-ares. */
static int read_srv(struct lookup *lookup, const unsigned char *bytes, int len)
{
    struct gv_srv_record *found = lookup->records;
    size_t count = 0;
    uint32_t ttl_s = 0;
    if (gv_srv_decode(gv_slice_of(bytes, (size_t)len), found, &count, &ttl_s) != GV_OK) {
        return ARES_EBADRESP;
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
        return ARES_ENOMEM;
    }
    return ARES_SUCCESS;
}

/* Is a later name of the search list worth a query? A name server that is silent would be so for
 * every name, and the other family may have found the host already. */
static bool may_search_on(const struct query *query, int status)
{
    bool is_found =
        query->target != NULL && query->target->count > 0 && query->target->step <= query->step;
    return status != ARES_SUCCESS && status != ARES_ETIMEOUT && !is_found &&
           query->lookup->trouble != GV_ECANCELED;
}

static void on_answer(void *arg, int status, int timeouts, unsigned char *bytes, int len)
{
    (void)timeouts;
    struct query *query = arg;
    struct lookup *lookup = query->lookup;
    if (!lookup->is_settled) {
        if (status == ARES_SUCCESS) {
            status = query->type == ns_t_srv ? read_srv(lookup, bytes, len)
                                             : read_addresses(query, bytes, len);
        }
        note_error(lookup, status);
        if (may_search_on(query, status) && ask(query, query->step + 1)) {
            return;
        }
    }
    query->is_pending = false;
    complete_query(lookup);
}

/* `request` has the resolver, a callback with its owner, and the port. */
static enum gv_err start(struct lookup request, const char *host, bool is_srv)
{
    struct gv_resolver *resolver = request.resolver;
    if (resolver->resource.closed) {
        return GV_ECLOSED;
    }
    if (host[0] == '\0' || strlen(host) >= GV_DNS_NAME_BYTES) {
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
    resolver->awaited_count += 1;
    lookup->pending_count = 1; /* c-ares may answer immediately; the lookup must not complete yet */
    if (is_srv) {
        memcpy(lookup->service, host, strlen(host) + 1);
        lookup->srv = (struct query){.lookup = lookup, .host = lookup->service};
        start_query(&lookup->srv, ns_t_srv);
    } else {
        lookup->targets[0] = (struct target){.lookup = lookup, .port = request.port};
        memcpy(lookup->targets[0].host, host, strlen(host) + 1);
        query_addresses(&lookup->targets[0]);
    }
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
