/*
 * loopback.c - see loopback.h.
 */
#include "grapevine/routing/workers/loopback.h"

#include "grapevine/routing/workers/labels.h"

#include <stdio.h>

bool gv_worker_is_loopback_only(const struct gv_worker *worker)
{
    return worker->state == GV_WORKER_NOT_READY &&
           strcmp(worker->reason, GV_REASON_LOOPBACK_ONLY) == 0;
}

struct gv_slice gv_url_host(const char *url)
{
    const char *scheme_end = strstr(url, "://");
    const char *host = scheme_end != NULL ? scheme_end + 3 : url;
    const char *bracket = host[0] == '[' ? strchr(host, ']') : NULL;
    return gv_slice_of(host, bracket != NULL ? (size_t)(bracket + 1 - host) : strcspn(host, ":/@"));
}

bool gv_url_with_host(const char *url, struct gv_slice host, char into[GV_WORKER_URL_MAX])
{
    struct gv_slice former = gv_url_host(url);
    int before = (int)((const char *)former.data - url);
    int len = snprintf(into, GV_WORKER_URL_MAX, "%.*s%.*s%s", before, url, (int)host.len,
                       (const char *)host.data, url + before + former.len);
    return len > 0 && len < GV_WORKER_URL_MAX;
}

/* RFC 6761 reserves "localhost" and its subdomains. The others are in the usual /etc/hosts. */
static bool is_loopback_name(struct gv_slice host)
{
    static const char *const names[] = {"localhost",  "localhost.localdomain", "localhost4",
                                        "localhost6", "ip6-localhost",         "ip6-loopback"};
    static const char suffix[] = ".localhost";
    const size_t suffix_len = sizeof suffix - 1;
    host.len -= host.len > 0 && host.data[host.len - 1] == '.';
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (gv_slice_is(host, names[i])) {
            return true;
        }
    }
    return host.len > suffix_len &&
           memcmp(host.data + host.len - suffix_len, suffix, suffix_len) == 0;
}

bool gv_host_is_loopback(struct gv_slice host)
{
    static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff}; /* IPv4 within IPv6 */
    struct gv_addr addr;
    if (gv_addr_parse(host, 1, &addr) != GV_OK) {
        return is_loopback_name(host);
    }
    if (addr.family == 6 && memcmp(addr.ip, mapped, sizeof mapped) == 0) {
        addr.family = 4;
        memmove(addr.ip, addr.ip + sizeof mapped, 4);
    }
    return gv_addr_is_loopback(&addr) || gv_addr_is_unspecified(&addr);
}

/* Anybody who may add a worker can set the label, so its value is checked. */
struct gv_slice gv_worker_loopback(const struct gv_worker *worker)
{
    struct gv_slice host = gv_worker_label(worker, GV_LABEL_LOOPBACK);
    return host.len > 0 && gv_host_is_loopback(host) ? host : gv_slice_text("");
}

bool gv_worker_loopback_url(const struct gv_worker *worker, char url[GV_WORKER_URL_MAX])
{
    struct gv_slice host = gv_worker_loopback(worker);
    return host.len > 0 && gv_url_with_host(worker->url, host, url);
}

struct gv_slice gv_worker_own_url(const struct gv_worker *worker, char room[GV_WORKER_URL_MAX])
{
    return gv_slice_text(worker->is_local && gv_worker_loopback_url(worker, room) ? room
                                                                                  : worker->url);
}

const struct gv_worker *gv_registry_find_local(const struct gv_registry_view *view, const char *url)
{
    char own[GV_WORKER_URL_MAX];
    uint32_t count = gv_host_is_loopback(gv_url_host(url)) ? view->count : 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->is_local && gv_worker_loopback_url(worker, own) &&
            (strcmp(own, url) == 0 || gv_slice_is(gv_worker_engine_url(own), url))) {
            return worker;
        }
    }
    return NULL;
}

/* Just after a node has joined, its engine still has the loopback URL, while those of the other
 * hosts have their names already. */
struct gv_own_engines gv_registry_own_engines(const struct gv_registry_view *view)
{
    struct gv_own_engines own = {};
    for (const struct gv_worker *at = view->workers; at < view->workers + view->count; at++) {
        bool is_on_loopback = gv_host_is_loopback(gv_url_host(at->url));
        own.is_one_of_many |= !is_on_loopback && gv_worker_loopback(at).len > 0;
        if (at->is_local || is_on_loopback) {
            bool is_settled = at->state == GV_WORKER_READY || at->state == GV_WORKER_DRAINING;
            own.count += 1;
            own.unready = is_settled ? own.unready : at;
        }
    }
    return own;
}

void gv_worker_host_for(const struct gv_worker *target, const char *caller_url,
                        char host[GV_WORKER_URL_MAX])
{
    struct gv_slice named = gv_url_host(target->url);
    struct gv_slice caller = gv_url_host(caller_url);
    struct gv_slice loopback = gv_worker_loopback(target);
    bool is_beside = loopback.len > 0 && (gv_slice_equal(named, caller) ||
                                          (target->is_local && gv_host_is_loopback(caller)));
    struct gv_slice chosen = is_beside ? loopback : named;
    if (chosen.len >= 2 && chosen.data[0] == '[') {
        chosen = gv_slice_of(chosen.data + 1, chosen.len - 2);
    }
    (void)gv_slice_copy_text(chosen, host, GV_WORKER_URL_MAX);
}
