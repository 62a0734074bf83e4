/*
 * reload.c - reads the configuration again, from all places that a start reads it from, and applies
 * all of its changes or none.
 *
 *     load --> compare --> prepare what can fail --> commit
 *
 * The result is a new generation of what the loops share (proxy/latest.h). Requests under way and
 * workers' keys refer to earlier ones, so these stay until the node ends, and their number has a
 * limit. What grows with tenants and keys is freed as soon as all loops have left it.
 *
 * A change of the key files makes a generation too, by the same steps, from a renewal of the keys
 * alone (config/key_renewal.h). Service thread.
 */
#include "grapevine/config/reload.h"
#include "grapevine/base/access_output.h"
#include "grapevine/base/log.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/mem_limit.h"
#include "grapevine/base/text.h"
#include "grapevine/config/key_renewal.h"
#include "grapevine/mesh/model_rules.h"
#include "grapevine/net/resident.h"
#include "grapevine/proxy/access/lockouts.h"
#include "main/node_internal.h"
#include "main/notify.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

extern char **environ;

/* Limit of administration: Reloads that change something, in the life of a process. Beyond: Reloads
 * are refused until the node restarts, since each leaves some KiB in memory. */
#define GENERATIONS_MAX  10000 /* a change an hour for a year */
#define REPORT_BYTES_MAX (64 * 1024)

struct gv_generation {
    struct gv_config config;
    struct gv_proxy_shared shared;  /* owns the other parts that are not those of the one before */
    struct gv_tenants *tenants;     /* owned, until a generation that shares them takes them over */
    struct gv_generation *previous; /* owned; NULL: the start came before */
    uint32_t number;                /* from 1 */
    bool has_dropped_tenants;
    bool is_renewal; /* `config` has only keys of its own, and borrows the rest from `previous` */
    struct gv_key_renewal renewal;
};

struct reload {
    struct gv_node *node;
    struct gv_generation *next; /* owned until it is committed */
    struct gv_reload_report *report;
    bool changes[GV_RELOAD_PART_COUNT];
    bool is_refused;
    bool may_be_cut; /* a file seems to be half written, so the keys that it lacks stay in force */
};

static void free_generation(struct gv_node *node, struct gv_generation *generation)
{
    const struct gv_proxy_shared *own = &generation->shared;
    const struct gv_proxy_shared *before =
        generation->previous != NULL ? &generation->previous->shared : &node->first_shared;
    for (unsigned pool = 0; pool < GV_POOL_COUNT; pool++) {
        gv_policy_free(own->policies[pool] != before->policies[pool] ? own->policies[pool] : NULL);
        gv_policy_free(own->keyed[pool] != before->keyed[pool] ? own->keyed[pool] : NULL);
    }
    gv_concurrency_free(own->concurrency != before->concurrency ? own->concurrency : NULL);
    gv_tenants_free(generation->tenants);
    gv_rate_limiter_free(own->rate_limiter != before->rate_limiter ? own->rate_limiter : NULL);
    if (generation->is_renewal) {
        gv_key_renewal_deinit(&generation->renewal, &generation->config);
    } else {
        gv_config_deinit(&generation->config);
    }
    gv_mem_free(GV_MEM_GENERAL, generation);
}

void gv_reload_free(struct gv_node *node)
{
    while (node->generation != NULL) {
        struct gv_generation *newest = node->generation;
        node->generation = newest->previous;
        free_generation(node, newest);
    }
}

void gv_reload_reclaim(struct gv_node *node)
{
    if (!node->has_old_tenants || gv_latest_confirmed_count(node->latest) < node->proxy_count) {
        return;
    }
    bool is_borrowed = node->generation->is_renewal;
    for (struct gv_generation *old = node->generation->previous; old != NULL; old = old->previous) {
        gv_tenants_free(old->tenants);
        old->tenants = NULL;
        if (is_borrowed && !old->is_renewal) {
            is_borrowed = false;
        } else if (!old->has_dropped_tenants) {
            (old->is_renewal ? gv_key_renewal_drop_tenants : gv_config_drop_tenants)(&old->config);
            old->has_dropped_tenants = true;
        }
    }
    node->has_old_tenants = false;
    gv_mem_trim();
}

static void add_line(struct gv_buf *lines, const char *line)
{
    enum gv_err err = gv_buf_append_format(lines, "%s\n", line);
    (void)err; /* the log has it, too */
}

GV_PRINTF(2, 3) static void refuse(struct reload *reload, const char *format, ...)
{
    char why[GV_DISCOVERY_WHY_BYTES];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(why, sizeof why, format, args);
    va_end(args);
    reload->is_refused = true;
    add_line(&reload->report->reasons, why);
    /* Event: A reload was refused, and all old options stay in force. */
    gv_log(GV_LOG_ERROR, "reload.refused", GV_STR("why", why));
}

/* ---- load and compare ---- */

static const char error_prefix[] = "grapevine: error: ";
static const char warning_prefix[] = "grapevine: note: WARNING: ";

static bool skip_prefix(struct gv_slice *line, const char *prefix)
{
    size_t len = strlen(prefix);
    bool has_prefix = gv_slice_starts_with(*line, prefix);
    if (has_prefix) {
        *line = gv_slice_of(line->data + len, line->len - len);
    }
    return has_prefix;
}

/* Errors refuse the reload. Warnings go to the log, where a start would have put them too. */
static void take_messages(struct reload *reload, struct gv_slice text)
{
    while (text.len > 0) {
        struct gv_slice why = gv_text_take_line(&text);
        if (skip_prefix(&why, warning_prefix)) {
            /* Event: The configuration or the key files that the node has read again are valid, but
             * may not be what was meant. */
            gv_log(GV_LOG_WARN, "reload.warning", GV_BYTES("why", why));
        } else if (!skip_prefix(&why, error_prefix)) {
            continue;
        } else if (reload->next->is_renewal) {
            /* Event: A key file has changed and has an error. Keys that it lacks are revoked, and
             * no new ones are accepted until it is mended. */
            gv_log(GV_LOG_ERROR, "keys.unusable", GV_BYTES("why", why));
        } else {
            refuse(reload, "%.*s", (int)why.len, (const char *)why.data);
        }
    }
}

static void load(struct reload *reload)
{
    struct gv_buf messages;
    gv_buf_init(&messages, GV_MEM_GENERAL, REPORT_BYTES_MAX);
    bool is_good = reload->node->load_config(&reload->next->config, &messages) == GV_CONFIG_RUN;
    take_messages(reload, gv_buf_slice(&messages));
    gv_buf_deinit(&messages);
    if (!is_good) {
        reload->next->config = (struct gv_config){.host = NULL}; /* it owns nothing */
        reload->may_be_cut = true;
    }
    if (!is_good && !reload->is_refused) {
        refuse(reload, "the configuration cannot be read; grapevine --config-test says why");
    }
}

static void load_keys(struct reload *reload, const struct gv_config *wanted)
{
    struct gv_generation *next = reload->next;
    struct gv_buf messages;
    gv_buf_init(&messages, GV_MEM_GENERAL, REPORT_BYTES_MAX);
    next->is_renewal = true;
    if (!gv_key_renewal_init(&next->renewal, reload->node->shared.config, wanted, environ,
                             &next->config, &messages)) {
        refuse(reload, "out of memory");
    }
    take_messages(reload, gv_buf_slice(&messages));
    gv_buf_deinit(&messages);
}

static bool loses_all(const struct gv_config_list *old, const struct gv_config_list *fresh)
{
    return old->count > 0 && fresh->count == 0;
}

/* A file may be caught half written, or be a pipe that was read already. That must neither open the
 * port to everybody nor remove all workers. */
static void compare(struct reload *reload)
{
    const struct gv_config *old = reload->node->shared.config;
    const struct gv_config *fresh = &reload->next->config;
    bool had_file = false, has_file = false;
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    for (const struct gv_option *option = table; option < table + count; option++) {
        had_file |= strcmp(gv_option_source(option, old), "file") == 0;
        has_file |= strcmp(gv_option_source(option, fresh), "file") == 0;
        if (!gv_option_differs(option, old, fresh)) {
            continue;
        }
        enum gv_reload_part part = option->reload;
        reload->changes[part] = true;
        add_line(&reload->report->changed, option->name);
        if (part == GV_RELOAD_RESTART) {
            refuse(reload, "%s has changed, which needs a restart", option->name);
        }
    }
    if (old->limit_file_hash != fresh->limit_file_hash &&
        strcmp(old->limit_file, fresh->limit_file) == 0) {
        add_line(&reload->report->changed, "tenant-rate-limit-config");
    }
    if (had_file && !has_file) {
        reload->may_be_cut = true;
        refuse(reload, "%s sets no option any more; if that is meant, restart", fresh->config_file);
    }
    if (!reload->next->is_renewal && (loses_all(&old->api_keys, &fresh->api_keys) ||
                                      loses_all(&old->tenant_api_keys, &fresh->tenant_api_keys) ||
                                      loses_all(&old->control_keys, &fresh->control_keys) ||
                                      (old->has_api_keys && !fresh->has_api_keys))) {
        reload->may_be_cut = true;
        refuse(
            reload,
            "no key is left of clients, tenants or operators; only a restart takes away the last");
    }
}

/* ---- prepare ---- */

/* A pool has one table of routing keys for the life of the node, also if its policy was another one
 * in between. So sessions stay where they are, and no generation keeps a table of its own. */
static void share_routing_keys(const struct reload *reload, unsigned pool)
{
    const struct gv_proxy_shared *next = &reload->next->shared;
    struct gv_policy *policy = next->keyed[pool] != NULL ? next->keyed[pool] : next->policies[pool];
    for (const struct gv_generation *at = reload->next->previous;; at = at->previous) {
        const struct gv_proxy_shared *old = at != NULL ? &at->shared : &reload->node->first_shared;
        struct gv_policy *earlier =
            old->keyed[pool] != NULL ? old->keyed[pool] : old->policies[pool];
        if (gv_policy_share_keys(policy, earlier) || at == NULL) {
            return;
        }
    }
}

static enum gv_err make_parts(struct reload *reload)
{
    const struct gv_config *config = &reload->next->config;
    struct gv_proxy_shared *shared = &reload->next->shared;
    enum gv_err err = GV_OK;
    if (reload->changes[GV_RELOAD_POLICIES]) {
        memset(shared->keyed, 0, sizeof shared->keyed);
        err = gv_node_make_policies(reload->node, config, shared->policies, shared->keyed);
        for (unsigned pool = 0; err == GV_OK && pool < GV_POOL_COUNT; pool++) {
            share_routing_keys(reload, pool);
        }
    }
    if (err == GV_OK && shared->concurrency == NULL) {
        err = gv_node_make_concurrency_limiter(config, &shared->concurrency);
    }
    if (err == GV_OK && reload->changes[GV_RELOAD_RATE_LIMIT]) {
        err = gv_node_make_rate_limiter(config, &shared->rate_limiter);
        if (shared->rate_limiter != NULL && reload->node->shared.rate_limiter != NULL) {
            gv_rate_limiter_inherit(shared->rate_limiter, reload->node->shared.rate_limiter);
        }
    }
    /* When the last key is revoked, an empty table keeps inference closed. */
    if (err == GV_OK &&
        (config->tenant_api_keys.count + config->api_keys.count > 0 || shared->tenants != NULL) &&
        (reload->changes[GV_RELOAD_KEYS] || reload->changes[GV_RELOAD_RATE_LIMIT])) {
        err = gv_tenants_new(config, shared->rate_limiter, &reload->next->tenants);
        shared->tenants = reload->next->tenants;
    }
    return err;
}

/* The new lists count for the old rules too, so a tenant may lose what is taken out of its list. */
static bool locks_tenants_out(const struct reload *reload, char why[GV_NAMES_WHY_BYTES])
{
    struct gv_node *node = reload->node;
    struct gv_names *next;
    if (!gv_mesh_preview_options(node->mesh, &reload->next->config, &next)) {
        return false;
    }
    const struct gv_registry_view *view = gv_registry_acquire(node->registry);
    bool locks_out = gv_lockout_would_follow(&reload->next->config, view, next, why);
    gv_registry_release(node->registry, view);
    gv_names_free(next);
    return locks_out;
}

/* The access log comes last, because only opening it shows that it can be used. */
static void prepare(struct reload *reload)
{
    const struct gv_config *config = &reload->next->config;
    char why[GV_DISCOVERY_WHY_BYTES];
    char loss[GV_NAMES_WHY_BYTES];
    enum gv_err err = make_parts(reload);
    if (reload->next->number > GENERATIONS_MAX) {
        refuse(reload, "the configuration was changed %d times; restart the node", GENERATIONS_MAX);
    } else if (err != GV_OK) {
        refuse(reload, "policies or limits cannot be made: %s", gv_err_text(err));
    } else if (reload->changes[GV_RELOAD_NAMES] && locks_tenants_out(reload, loss)) {
        refuse(reload, "%s, or restart if that is meant", loss);
    } else if (reload->changes[GV_RELOAD_WORKERS] && !gv_discovery_test(config)) {
        refuse(reload, "service discovery cannot use its files; the node's log says why");
    } else if (reload->changes[GV_RELOAD_WORKERS] &&
               !gv_discovery_foresee(reload->node->discovery, config, &reload->report->waiting,
                                     why)) {
        refuse(reload, "%s", why);
    } else if (reload->changes[GV_RELOAD_ACCESS_LOG] &&
               !gv_access_output_set(config->access_log, config->access_log_sample)) {
        refuse(reload, "access-log: %s cannot be opened; the node's log says why",
               config->access_log);
    }
}

/* ---- commit ---- */

/* Fails only when memory, or the inbox of the mesh thread, has run out. */
static enum gv_err tell_mesh(struct reload *reload)
{
    struct gv_node *node = reload->node;
    const struct gv_config *config = node->shared.config;
    bool keeps_providers =
        node->generation->is_renewal && node->generation->renewal.providers == NULL;
    enum gv_err err =
        keeps_providers ? GV_OK : gv_mesh_set_providers(node->mesh, config->providers);
    if (err == GV_OK && reload->changes[GV_RELOAD_RATE_LIMIT]) {
        err = gv_mesh_set_rate_limiter(node->mesh, node->shared.rate_limiter);
    }
    if (err == GV_OK && reload->changes[GV_RELOAD_NAMES]) {
        err = gv_mesh_set_option_rules(node->mesh, config);
    }
    if (err == GV_OK && reload->changes[GV_RELOAD_WORKER_KEY]) {
        err = gv_mesh_set_worker_key(node->mesh, gv_config_worker_key(config),
                                     gv_config_added_workers_get_key(config));
    }
    if (err == GV_OK &&
        (reload->changes[GV_RELOAD_WORKERS] || reload->changes[GV_RELOAD_WORKER_KEY])) {
        err = gv_discovery_reconfigure(node->discovery, config);
    }
    return err;
}

static void log_changes(const struct reload *reload, const struct gv_config *old)
{
    const struct gv_config *config = reload->node->shared.config;
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    for (size_t i = 0; i < count; i++) {
        if (gv_option_differs(&table[i], old, config)) {
            /* Event: A reload has changed this option. */
            gv_log(GV_LOG_INFO, "reload.changed", GV_STR("option", table[i].name));
        }
    }
    if (!reload->changes[GV_RELOAD_WORKER_KEY] && gv_config_worker_key(old)[0] != '\0' &&
        strcmp(gv_config_worker_key(old), gv_config_worker_key(config)) != 0) {
        /* Event: The only `--api-key` has changed. Workers still get the former one, until the node
         * restarts. */
        gv_log(
            GV_LOG_WARN, "keys.worker_key_kept",
            GV_STR("advice", "put the engines' key into --worker-api-key-file before a restart"));
    }
    if (reload->changes[GV_RELOAD_KEYS]) {
        /* Event: A reload or an edit of a key file has changed API keys. The fields count the keys
         * that are in force now. */
        gv_log(GV_LOG_INFO, "keys.replaced", GV_UINT("clients", config->api_keys.count),
               GV_UINT("tenants", config->tenant_api_keys.count),
               GV_UINT("operators", config->control_keys.count));
    }
}

static void commit(struct reload *reload)
{
    struct gv_node *node = reload->node;
    const struct gv_config *old = node->shared.config;
    const struct gv_proxy_shared *shared = &reload->next->shared;
    if (reload->next->tenants == NULL && node->generation != NULL) {
        reload->next->tenants = node->generation->tenants;
        node->generation->tenants = NULL;
    }
    node->has_old_tenants = node->generation != NULL;
    node->generation = reload->next;
    reload->next = NULL;
    gv_mutex_lock(&node->lock);
    node->shared = *shared;
    node->probe_shared.config = shared->config;
    gv_node_apply_settings(node);
    gv_mutex_unlock(&node->lock);
    gv_log_set_json(shared->config->log_json != 0);
    if (shared->concurrency != NULL) {
        gv_concurrency_set_limits(shared->concurrency, gv_node_concurrency_limits(shared->config),
                                  gv_clock_us());
    }
    gv_latest_set(node->latest, shared);
    gv_probe_follow_reload(node->probe, old);
    gv_discovery_set_timeouts(node->discovery, shared->config);
    if (old->admin_access_mode != shared->config->admin_access_mode) {
        gv_lifecycle_warn_of_open_ports(node);
    }
    enum gv_err err = tell_mesh(reload);
    if (err != GV_OK) {
        const char *advice =
            "not all changes to workers or tenants were passed on; restart the node";
        add_line(&reload->report->warnings, advice);
        /* Event: A reload was applied, but not all of its changes were passed on. Restart the
         * node. */
        gv_log(GV_LOG_ERROR, "reload.incomplete", GV_ERR(err), GV_STR("advice", advice));
    }
    log_changes(reload, old);
}

static bool begin(struct reload *reload)
{
    struct gv_node *node = reload->node;
    gv_reload_reclaim(node);
    struct gv_generation *next = gv_mem_new(GV_MEM_GENERAL, sizeof *next);
    if (next == NULL) {
        refuse(reload, "out of memory");
        return false;
    }
    next->previous = node->generation;
    next->number = next->previous != NULL ? next->previous->number + 1 : 1;
    next->shared = node->shared;
    next->shared.config = &next->config;
    reload->next = next;
    return true;
}

/* Commit what was loaded, if it is new and nothing refuses it. Otherwise reload->next stays. */
static void apply(struct reload *reload)
{
    const struct gv_config *fresh = &reload->next->config;
    if (!reload->is_refused) {
        compare(reload);
    }
    bool is_new =
        reload->report->changed.len > 0 ||
        memcmp(fresh->origins, reload->node->shared.config->origins, sizeof fresh->origins) != 0 ||
        (!reload->next->is_renewal && !gv_key_files_are_same(fresh, reload->node->shared.config));
    if (!reload->is_refused && is_new) {
        prepare(reload);
    }
    if (!reload->is_refused && is_new) {
        commit(reload);
    } else {
        gv_buf_clear(&reload->report->changed);
        gv_buf_clear(&reload->report->waiting);
    }
}

static void init_report(struct gv_reload_report *report)
{
    gv_buf_init(&report->changed, GV_MEM_GENERAL, REPORT_BYTES_MAX);
    gv_buf_init(&report->reasons, GV_MEM_GENERAL, REPORT_BYTES_MAX);
    gv_buf_init(&report->warnings, GV_MEM_GENERAL, REPORT_BYTES_MAX);
    gv_buf_init(&report->waiting, GV_MEM_GENERAL, REPORT_BYTES_MAX);
}

static void renew_keys(struct gv_node *node, const struct gv_config *wanted)
{
    struct gv_reload_report report;
    struct reload reload = {.node = node, .report = &report};
    init_report(&report);
    if (begin(&reload)) {
        load_keys(&reload, wanted);
        apply(&reload);
    }
    if (reload.next != NULL) {
        free_generation(node, reload.next);
    }
    gv_reload_report_deinit(&report);
}

/* A file that has changed must stay the same for one more period, so that its writer can finish. */
void gv_reload_watch_keys(void *owner)
{
    struct gv_node *node = owner;
    uint64_t stamp = gv_key_files_stamp(node->shared.config);
    if (stamp == node->seen_key_stamp && stamp != node->read_key_stamp &&
        node->phase == GV_NODE_RUNNING) {
        node->read_key_stamp = stamp;
        renew_keys(node, NULL);
    }
    node->seen_key_stamp = stamp;
}

/* A reload that is refused still revokes keys, since nobody may keep access by another mistake. */
static void run(struct reload *reload)
{
    load(reload);
    apply(reload);
    if (reload->next == NULL) {
        return;
    }
    if (reload->is_refused && !reload->may_be_cut) {
        renew_keys(reload->node, &reload->next->config);
    }
    free_generation(reload->node, reload->next);
}

bool gv_reload(void *owner, struct gv_reload_report *report)
{
    struct reload reload = {.node = owner, .report = report};
    init_report(report);
    gv_certs_reload(reload.node);
    if (reload.node->phase != GV_NODE_RUNNING) {
        refuse(&reload, "the node is shutting down");
        return false;
    }
    gv_notify_reloading();
    gv_mem_limit_set(gv_memory_limit(), gv_resident_bytes); /* a container can be resized */
    if (begin(&reload)) {
        run(&reload);
    }
    if (!reload.is_refused) {
        /* Event: A reload has succeeded. */
        gv_log(GV_LOG_INFO, "reload.done", GV_FLAG("changed", report->changed.len > 0));
    }
    gv_notify("READY=1");
    return !reload.is_refused;
}
