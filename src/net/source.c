/*
 * source.c - finds the source address of a route by connecting a UDP socket.
 *
 * connect() on a UDP socket sends nothing, but the kernel chooses the route and thereby the local
 * address of the socket.
 */
#include "grapevine/net/source.h"

#include "grapevine/net/resolve.h"
#include "net/net_internal.h"
#include <errno.h>
#include <ifaddrs.h>
#include <linux/if.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#define ANY_PORT 9 /* connect() needs a port; nothing is sent to it */

static enum gv_err find_source_towards(const struct gv_addr *towards, struct gv_addr *source)
{
    int fd = socket(towards->family == 4 ? AF_INET : AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return GV_EIO;
    }
    struct sockaddr_storage at;
    gv_net_to_sockaddr(towards, false, &at);
    socklen_t len = towards->family == 4 ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6);
    enum gv_err err = GV_ENOTFOUND;
    if (connect(fd, (const struct sockaddr *)&at, len) == 0) {
        len = sizeof at;
        err = getsockname(fd, (struct sockaddr *)&at, &len) == 0 ? GV_OK : GV_EIO;
    }
    (void)close(fd);
    if (err == GV_OK) {
        struct gv_addr found = gv_net_from_sockaddr((const struct sockaddr *)&at);
        if (gv_addr_is_unspecified(&found)) {
            return GV_ENOTFOUND;
        }
        found.port = 0;
        *source = found;
    }
    return err;
}

enum gv_err gv_source_find(const struct gv_addr *towards, struct gv_addr *source)
{
    if (towards != NULL) {
        struct gv_addr there = *towards;
        there.port = there.port == 0 ? ANY_PORT : there.port;
        return find_source_towards(&there, source);
    }
    /* Documentation addresses (RFC 5737, RFC 3849) belong to no network and so use the default
     * route. */
    const struct gv_addr external_4 = {.family = 4, .ip = {192, 0, 2, 1}, .port = ANY_PORT};
    const struct gv_addr external_6 = {
        .family = 6, .ip = {0x20, 0x01, 0x0d, 0xb8, [15] = 1}, .port = ANY_PORT};
    enum gv_err err = find_source_towards(&external_4, source);
    return err == GV_OK ? err : find_source_towards(&external_6, source);
}

static bool is_link_local(const struct gv_addr *addr)
{
    return addr->family == 4 ? addr->ip[0] == 169 && addr->ip[1] == 254
                             : addr->ip[0] == 0xfe && (addr->ip[1] & 0xc0) == 0x80;
}

/* The number of addresses of `family` that other hosts may reach; `*last` is one of them. */
static size_t count_addresses(const struct ifaddrs *list, int family, struct gv_addr *last)
{
    size_t count = 0;
    for (const struct ifaddrs *at = list; at != NULL; at = at->ifa_next) {
        if (at->ifa_addr == NULL || at->ifa_addr->sa_family != family ||
            (at->ifa_flags & (IFF_UP | IFF_LOOPBACK)) != IFF_UP) {
            continue;
        }
        struct gv_addr addr = gv_net_from_sockaddr(at->ifa_addr);
        if (!is_link_local(&addr)) {
            *last = addr;
            count += 1;
        }
    }
    return count;
}

enum gv_err gv_source_find_only(struct gv_addr *source)
{
    struct ifaddrs *list = NULL;
    struct gv_addr found = {.family = 0};
    if (getifaddrs(&list) != 0) {
        return GV_EIO;
    }
    size_t count = count_addresses(list, AF_INET, &found);
    if (count == 0) {
        count = count_addresses(list, AF_INET6, &found);
    }
    freeifaddrs(list);
    if (count != 1) {
        return GV_ENOTFOUND;
    }
    *source = found;
    return GV_OK;
}

bool gv_source_is_own(const struct gv_addr *addr)
{
    struct ifaddrs *list = NULL;
    bool is_own = gv_addr_is_loopback(addr);
    if (is_own || getifaddrs(&list) != 0) {
        return is_own;
    }
    for (const struct ifaddrs *at = list; at != NULL && !is_own; at = at->ifa_next) {
        int family = at->ifa_addr != NULL ? at->ifa_addr->sa_family : AF_UNSPEC;
        if (family == AF_INET || family == AF_INET6) {
            struct gv_addr own = gv_net_from_sockaddr(at->ifa_addr);
            own.port = addr->port;
            is_own = gv_addr_equal(&own, addr);
        }
    }
    freeifaddrs(list);
    return is_own;
}

struct lookup {
    struct gv_loop *loop;
    enum gv_err err;
    struct gv_addr addr;
};

static void on_resolved(void *owner, enum gv_err err, const struct gv_addr *addrs, size_t count,
                        uint32_t ttl_s)
{
    (void)ttl_s;
    struct lookup *lookup = owner;
    lookup->err = err == GV_OK && count == 0 ? GV_ENOTFOUND : err;
    if (lookup->err == GV_OK) {
        lookup->addr = addrs[0];
    }
    gv_loop_stop(lookup->loop);
}

static enum gv_err look_up(const char *host, uint16_t port, struct gv_addr *addr)
{
    struct lookup lookup = {.err = GV_EIO};
    struct gv_resolver *resolver = NULL;
    enum gv_err err = gv_loop_new("gv-start", &lookup.loop);
    if (err != GV_OK) {
        return err;
    }
    err = gv_resolver_open(lookup.loop, &resolver);
    if (err == GV_OK) {
        err = gv_resolve(resolver, host, port, on_resolved, &lookup);
    }
    if (err == GV_OK) {
        gv_loop_run(lookup.loop);
        err = lookup.err;
    }
    gv_resolver_close(resolver);
    gv_loop_free(lookup.loop);
    if (err == GV_OK) {
        *addr = lookup.addr;
    }
    return err;
}

enum gv_err gv_source_read(const char *host, uint16_t port, struct gv_addr *addr)
{
    struct gv_addr found;
    if (gv_addr_parse(gv_slice_text(host), 1, &found) != GV_OK) {
        enum gv_err err = look_up(host, port, &found);
        if (err != GV_OK) {
            return err;
        }
    }
    found.port = port;
    *addr = found;
    return GV_OK;
}
