/*
 * dns_names.h - the workers behind the host names of --worker-urls, --prefill and --decode.
 *
 * A URL starts as one worker, the named worker. Once its name has several addresses of one family
 * it is expanded: each address is a worker, which keeps the name for Host and TLS (GV_LABEL_HOST),
 * and the named worker is superseded. It stays expanded when addresses go, so that the last engine
 * keeps its identity and what is known about its cache.
 *
 * A node that starts withholds the named worker until it knows whether the name is expanded.
 * Otherwise all nodes would get one more worker, which may lead to an engine that is drained.
 *
 * Names that share their addresses are virtual hosts of a proxy. They are not expanded, because an
 * address can be only one worker.
 *
 * A name such as _http._tcp.example is looked up as SRV records: each target of the best priority
 * is a worker under its own name.
 *
 * On the service thread.
 */
#ifndef GV_ADMIN_DISCOVERY_DNS_NAMES_H
#define GV_ADMIN_DISCOVERY_DNS_NAMES_H

#include "admin/discovery/listing.h"
#include "grapevine/config/config.h"
#include "grapevine/net/resolve.h"

/* The caller sets the first four fields, zeroes the rest, and calls gv_dns_names_follow(). */
struct gv_dns_names {
    struct gv_loop *loop;           /* borrowed */
    struct gv_resolver *resolver;   /* borrowed */
    void (*on_change)(void *owner); /* gv_dns_names_list() may have another result */
    void *owner;                    /* borrowed */
    const struct gv_config *config; /* borrowed */
    struct gv_list names;           /* owned */
    json_t *workers;                /* owned: the last listing */
    uint32_t lookup_count;          /* under way */
    uint64_t started_at_ms;         /* of the first listing; 0: there was none */
    bool has_all_answers; /* the first lookup of each name had ended at the last listing */
};

/** Follow the names of `config` from now on, and no others. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_dns_names_follow(struct gv_dns_names *dns,
                                            const struct gv_config *config);

/** Start the lookups that are due, and list the workers. Borrowed until the next call. */
struct gv_listing gv_dns_names_list(struct gv_dns_names *dns, const struct gv_registry_view *view);

/** Take from `flags`, the result of gv_flags_list(), the names whose requests the workers of the
 * last listing can take. */
void gv_dns_names_supersede(const struct gv_dns_names *dns, json_t *flags);

/** The same for the flags of another configuration, to which the workers behind its names are
 * added, as far as they are known. false: out of memory. */
bool gv_dns_names_expand(const struct gv_dns_names *dns, json_t *flags);

/** Take the named workers that are withheld from `workers`, after a listing. Returns whether one
 * still waits for DNS or the mesh. */
bool gv_dns_names_withhold(struct gv_dns_names *dns, json_t *workers,
                           const struct gv_registry_view *view, bool is_synced);

void gv_dns_names_deinit(struct gv_dns_names *dns);

#endif
