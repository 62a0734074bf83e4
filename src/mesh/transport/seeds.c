/*
 * seeds.c - the addresses at which this node looks for others.
 *
 * A seed is "host:port", "[v6]:port", a name that has many addresses, or "srv:_name._proto.domain".
 * Names are resolved again and again, as often as their TTL says but at least every 30 s, so that a
 * cluster behind DNS is found whenever it appears. A successful answer replaces the last one of the
 * same seed; after a failure the last one stays, but only as a remembered one. The engine
 * recognises the addresses of this node.
 */
#include "grapevine/mesh/seeds.h"

#include "mesh/mesh_internal.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define SEED_WAIT_MIN_MS 5000
#define SEED_WAIT_MAX_MS 30000
#define SEED_SAVED_MAX   64   /* members known before the last restart */
#define SEED_UPDATES_MAX 1024 /* calls of gv_mesh_set_seeds() that wait */

struct discovered {
    size_t count;
    struct gv_addr addrs[];
};

struct seed {
    struct gv_seeds *seeds; /* borrowed */
    struct gv_timer *timer; /* NULL for a numeric seed */
    struct gv_addr *addrs;  /* owned; the last answer */
    size_t addr_count;
    bool is_resolved;           /* at least once */
    enum gv_seed_source source; /* of `addrs` */
    struct gv_seed_name name;
};

struct gv_seeds {
    struct gv_mesh *mesh; /* borrowed */
    struct gv_resolver *resolver;
    struct gv_inbox *inbox;        /* owned; of struct discovered */
    struct discovered *discovered; /* owned; NULL: none so far */
    struct seed *items;            /* owned */
    size_t count;                  /* parsed */
    size_t room;                   /* allocated */
    struct gv_gossip_seed saved[SEED_SAVED_MAX];
    size_t saved_count;
    uint32_t lookup_count; /* under way; the last one frees the struct when it is closing */
    bool closing;
};

static bool is_name(struct gv_slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        bool is_allowed = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
                          (c >= '0' && c <= '9') || c == '-' || c == '.' || c == '_';
        if (!is_allowed) {
            return false;
        }
    }
    return text.len > 0;
}

enum gv_err gv_seed_parse(struct gv_slice text, uint16_t default_port, struct gv_seed_name *seed)
{
    struct gv_seed_name found = {.port = default_port};
    text = gv_slice_trim(text);
    if (text.len == 0 || text.len >= sizeof found.host) {
        return GV_EINVAL;
    }
    if (gv_addr_parse(text, default_port, &found.addr) == GV_OK) {
        if (found.addr.port == 0 || gv_addr_is_unspecified(&found.addr)) {
            return GV_EINVAL;
        }
        found.is_numeric = true;
        found.port = found.addr.port;
        gv_slice_copy_text(text, found.host, sizeof found.host);
        *seed = found;
        return GV_OK;
    }
    const char srv[] = "srv:";
    bool is_srv = gv_slice_starts_with(text, srv);
    size_t skip = is_srv ? sizeof srv - 1 : 0;
    struct gv_slice host = gv_slice_of(text.data + skip, text.len - skip);
    const uint8_t *colon = is_srv ? NULL : memchr(host.data, ':', host.len);
    if (colon != NULL) {
        size_t len = (size_t)(colon - host.data);
        if (!gv_addr_parse_port(gv_slice_of(colon + 1, host.len - len - 1), &found.port)) {
            return GV_EINVAL;
        }
        host.len = len;
    }
    if (!is_name(host)) {
        return GV_EINVAL;
    }
    (void)snprintf(found.host, sizeof found.host, "%s%.*s", is_srv ? srv : "", (int)host.len,
                   (const char *)host.data);
    *seed = found;
    return GV_OK;
}

uint64_t gv_seed_wait_ms(enum gv_err err, uint32_t ttl_s)
{
    uint64_t wait_ms = err == GV_OK ? (uint64_t)ttl_s * 1000 : SEED_WAIT_MIN_MS;
    if (wait_ms < SEED_WAIT_MIN_MS) {
        return SEED_WAIT_MIN_MS;
    }
    return wait_ms > SEED_WAIT_MAX_MS ? SEED_WAIT_MAX_MS : wait_ms;
}

struct seed_list {
    struct gv_gossip_seed items[GV_GOSSIP_SEEDS_MAX];
    size_t count;
};

/* An address that comes from several sources counts as of the most trusted one. */
static void add_seed(struct seed_list *list, const struct gv_gossip_seed *seed)
{
    for (size_t i = 0; i < list->count; i++) {
        if (gv_addr_equal(&list->items[i].addr, &seed->addr)) {
            list->items[i] = seed->source < list->items[i].source ? *seed : list->items[i];
            return;
        }
    }
    if (list->count < GV_GOSSIP_SEEDS_MAX) {
        list->items[list->count++] = *seed;
    }
}

static void add_addrs(struct seed_list *list, const struct gv_addr *addrs, size_t count,
                      enum gv_seed_source source)
{
    for (size_t i = 0; i < count; i++) {
        add_seed(list, &(struct gv_gossip_seed){.addr = addrs[i], .source = source});
    }
}

/* Give the engine all addresses that are known now. */
static void publish_addresses(struct gv_seeds *seeds)
{
    struct seed_list list = {.count = 0};
    for (size_t i = 0; i < seeds->count; i++) {
        const struct seed *seed = &seeds->items[i];
        add_addrs(&list, seed->addrs, seed->addr_count, seed->source);
    }
    if (seeds->discovered != NULL) {
        add_addrs(&list, seeds->discovered->addrs, seeds->discovered->count, GV_SEED_GIVEN);
    }
    for (size_t i = 0; i < seeds->saved_count; i++) {
        add_seed(&list, &seeds->saved[i]);
    }
    gv_gossip_seeds(seeds->mesh->gossip, list.items, list.count, gv_mesh_now());
    gv_mesh_settle(seeds->mesh);
}

struct gv_seed_ids gv_seeds_identify(const struct gv_config *config)
{
    struct gv_seed_ids ids = {.count = 0};
    for (size_t i = 0; i < config->seeds.count; i++) {
        struct gv_seed_name name;
        char text[sizeof name.host + sizeof ":65535"];
        if (gv_seed_parse(gv_slice_text(config->seeds.items[i]), config->mesh_port, &name) !=
            GV_OK) {
            continue;
        }
        size_t len = strlen(name.host);
        len -= name.host[len - 1] == '.';
        for (size_t at = 0; at < len; at++) {
            name.host[at] = (char)tolower((unsigned char)name.host[at]);
        }
        if (name.is_numeric) {
            (void)gv_addr_format(&name.addr, text);
        } else {
            (void)snprintf(text, sizeof text, "%.*s:%u", (int)len, name.host, (unsigned)name.port);
        }
        gv_seed_ids_add(&ids, gv_slice_text(text), !name.is_numeric);
    }
    return ids;
}

static void on_discovered(void *owner, void *message)
{
    struct gv_seeds *seeds = owner;
    gv_mem_free(GV_MEM_GOSSIP, seeds->discovered);
    seeds->discovered = message;
    if (!seeds->closing) {
        publish_addresses(seeds);
    }
}

void gv_mesh_set_seeds(struct gv_mesh *mesh, const struct gv_addr *addrs, size_t count)
{
    struct discovered *copy = gv_mem_new(GV_MEM_GOSSIP, sizeof *copy + count * sizeof *addrs);
    if (copy == NULL) {
        return;
    }
    copy->count = count;
    memcpy(copy->addrs, addrs, count * sizeof *addrs);
    if (gv_inbox_post(mesh->seeds->inbox, copy) != GV_OK) {
        gv_mem_free(GV_MEM_GOSSIP, copy);
    }
}

static void set_addresses(struct seed *seed, const struct gv_addr *addrs, size_t count)
{
    struct gv_addr *copy = gv_mem_new(GV_MEM_GOSSIP, count * sizeof *copy);
    if (copy == NULL) {
        return;
    }
    memcpy(copy, addrs, count * sizeof *copy);
    gv_mem_free(GV_MEM_GOSSIP, seed->addrs);
    seed->addrs = copy;
    seed->addr_count = count;
}

/* Free the closed seeds, unless a lookup will still call back. */
static void release(struct gv_seeds *seeds)
{
    if (seeds->lookup_count > 0) {
        return;
    }
    for (size_t i = 0; i < seeds->room; i++) {
        gv_mem_free(GV_MEM_GOSSIP, seeds->items[i].addrs);
    }
    gv_mem_free(GV_MEM_GOSSIP, seeds->items);
    gv_mem_free(GV_MEM_GOSSIP, seeds->discovered);
    gv_mem_free(GV_MEM_GOSSIP, seeds);
}

static void on_resolved(void *owner, enum gv_err err, const struct gv_addr *addrs, size_t count,
                        uint32_t ttl_s)
{
    struct seed *seed = owner;
    struct gv_seeds *seeds = seed->seeds;
    seeds->lookup_count -= 1;
    if (seeds->closing) {
        release(seeds);
        return;
    }
    if (err == GV_OK && count > 0) {
        set_addresses(seed, addrs, count);
        if (!seed->is_resolved) {
            /* Event: The DNS name of a seed was resolved, for the first time or after a failure. */
            gv_log(GV_LOG_INFO, "seed.resolved", GV_STR("seed", seed->name.host),
                   GV_UINT("addresses", count));
        }
        seed->is_resolved = true;
        seed->source = GV_SEED_RESOLVED;
        publish_addresses(seeds);
    } else if (seed->source == GV_SEED_RESOLVED) {
        seed->source = GV_SEED_REMEMBERED;
        publish_addresses(seeds);
    }
    if (seed->source != GV_SEED_RESOLVED &&
        gv_mesh_may_log(seeds->mesh, "seed.unresolved", seed->name.host)) {
        /* Event: The DNS name of a seed cannot be resolved. The node keeps trying. */
        gv_log(GV_LOG_WARN, "seed.unresolved", GV_STR("seed", seed->name.host), GV_ERR(err));
    }
    gv_timer_start(seed->timer, gv_seed_wait_ms(err, ttl_s), 0);
}

static void on_seed_time(void *owner)
{
    struct seed *seed = owner;
    enum gv_err err =
        gv_resolve(seed->seeds->resolver, seed->name.host, seed->name.port, on_resolved, seed);
    if (err != GV_OK) {
        gv_timer_start(seed->timer, gv_seed_wait_ms(err, 0), 0);
    } else {
        seed->seeds->lookup_count += 1;
    }
}

static enum gv_err start_seed(struct gv_seeds *seeds, struct seed *seed)
{
    seed->seeds = seeds;
    if (seed->name.is_numeric) {
        set_addresses(seed, &seed->name.addr, 1);
        return seed->addrs == NULL ? GV_ENOMEM : GV_OK;
    }
    enum gv_err err = gv_timer_open(seeds->mesh->loop, on_seed_time, seed, &seed->timer);
    if (err == GV_OK) {
        gv_timer_start(seed->timer, 0, 0);
    }
    return err;
}

static void log_unusable(const char *text, enum gv_err err)
{
    /* Event: An item of --seeds is malformed. */
    gv_log(GV_LOG_ERROR, "seed.unusable", GV_STR("seed", text), GV_ERR(err),
           GV_STR("advice", "write HOST:PORT, [V6]:PORT, NAME, or srv:_NAME._PROTO.DOMAIN"));
}

bool gv_mesh_check_seeds(const struct gv_config *config)
{
    bool are_good = true;
    for (size_t i = 0; i < config->seeds.count; i++) {
        struct gv_seed_name name;
        enum gv_err err =
            gv_seed_parse(gv_slice_text(config->seeds.items[i]), config->mesh_port, &name);
        if (err != GV_OK) {
            log_unusable(config->seeds.items[i], err);
            are_good = false;
        }
    }
    return are_good;
}

static enum gv_err read_seeds(struct gv_seeds *seeds, const struct gv_config *config)
{
    for (size_t i = 0; i < config->seeds.count; i++) {
        const char *text = config->seeds.items[i];
        struct seed *seed = &seeds->items[i];
        enum gv_err err = gv_seed_parse(gv_slice_text(text), config->mesh_port, &seed->name);
        if (err == GV_OK) {
            err = start_seed(seeds, seed);
        }
        if (err != GV_OK) {
            log_unusable(text, err);
            return err;
        }
        seeds->count = i + 1;
    }
    return GV_OK;
}

enum gv_err gv_seeds_open(struct gv_mesh *mesh)
{
    const struct gv_config *config = mesh->options.config;
    struct gv_seeds *seeds = gv_mem_new(GV_MEM_GOSSIP, sizeof *seeds);
    if (seeds == NULL) {
        return GV_ENOMEM;
    }
    mesh->seeds = seeds;
    seeds->mesh = mesh;
    seeds->saved_count = gv_saved_state_members(mesh, seeds->saved, SEED_SAVED_MAX);
    enum gv_err err = gv_resolver_open(mesh->loop, &seeds->resolver);
    if (err == GV_OK) {
        err = gv_inbox_open(mesh->loop, SEED_UPDATES_MAX, on_discovered, seeds, &seeds->inbox);
    }
    if (err == GV_OK && config->seeds.count > 0) {
        seeds->items = gv_mem_new(GV_MEM_GOSSIP, config->seeds.count * sizeof seeds->items[0]);
        seeds->room = seeds->items == NULL ? 0 : config->seeds.count;
        err = seeds->items == NULL ? GV_ENOMEM : read_seeds(seeds, config);
    }
    if (err == GV_OK) {
        size_t known = seeds->saved_count;
        for (size_t i = 0; i < seeds->count; i++) {
            known += seeds->items[i].addr_count;
        }
        if (known > 0 || !gv_config_has_seeds(config)) {
            publish_addresses(seeds);
        }
    }
    return err;
}

void gv_seeds_close(struct gv_seeds *seeds)
{
    if (seeds == NULL) {
        return;
    }
    seeds->closing = true;
    for (size_t i = 0; i < seeds->room; i++) {
        gv_timer_close(seeds->items[i].timer);
        seeds->items[i].timer = NULL;
    }
    gv_inbox_close(seeds->inbox);
    gv_resolver_close(seeds->resolver);
    release(seeds);
}
