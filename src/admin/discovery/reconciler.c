/*
 * reconciler.c - see reconciler.h.
 */
#include "admin/discovery/reconciler.h"

#include "grapevine/mesh/mesh.h"
#include "grapevine/routing/labels.h"

#include <stdio.h>
#include <stdlib.h>

/* The input of one step, and the state that it builds for the next. */
struct step {
    const struct gv_reconciler *reconciler;
    const struct gv_listing *listings;
    const struct gv_registry_view *view;
    uint64_t now_ms;
    json_t *listed;
    json_t *differs_since;
};

const char *gv_discovery_source_name(enum gv_discovery_source source)
{
    static const char *const names[GV_DISCOVERY_COUNT] = {[GV_DISCOVERY_FILE] = "file",
                                                          [GV_DISCOVERY_KUBERNETES] = "kubernetes",
                                                          [GV_DISCOVERY_DNS] = "dns"};
    return names[source];
}

bool gv_reconciler_is_removed(const struct gv_worker *worker)
{
    return worker->state == GV_WORKER_DRAINING &&
           strcmp(worker->reason, GV_MESH_REASON_REMOVED) == 0;
}

static int compare_prefix(const void *prefix, const void *worker)
{
    return strncmp(prefix, ((const struct gv_worker *)worker)->url, strlen(prefix));
}

const struct gv_worker *gv_reconciler_find(const struct gv_registry_view *view, const char *url)
{
    const struct gv_worker *worker = gv_registry_find(view, gv_slice_text(url));
    if ((worker == NULL || gv_reconciler_is_removed(worker)) && view->count > 0) {
        char ranks[GV_WORKER_URL_MAX + 1];
        (void)snprintf(ranks, sizeof ranks, "%s@", url);
        worker = bsearch(ranks, view->workers, view->count, sizeof *worker, compare_prefix);
    }
    return worker == NULL || gv_reconciler_is_removed(worker) ? NULL : worker;
}

/* Has the difference about `url` lasted for `wait_ms` at `at_ms`? Otherwise it is remembered. */
static bool has_lasted(const struct step *step, const char *url, uint64_t wait_ms, uint64_t at_ms)
{
    const json_t *known = json_object_get(step->reconciler->differs_since, url);
    uint64_t since_ms = known != NULL ? (uint64_t)json_integer_value(known) : step->now_ms;
    if (at_ms >= since_ms + wait_ms) {
        return true;
    }
    (void)json_object_set_new(step->differs_since, url, json_integer((json_int_t)since_ms));
    return false;
}

/* Rules 1 to 3. */
static bool needs_put(const struct step *step, const char *url, const json_t *spec,
                      uint64_t confirmed_at_ms)
{
    const struct gv_reconciler *reconciler = step->reconciler;
    const struct gv_worker *worker = gv_reconciler_find(step->view, url);
    if (worker != NULL && !gv_worker_is_discovered(worker)) {
        return false;
    }
    if (!json_equal(json_object_get(reconciler->listed, url), spec)) {
        return true;
    }
    if (worker == NULL) {
        return has_lasted(step, url, reconciler->settle_ms, confirmed_at_ms);
    }
    const struct gv_reconciler_cluster *cluster = reconciler->cluster;
    if (cluster->is_member(reconciler->owner, gv_worker_label(worker, GV_LABEL_OWNER))) {
        return false;
    }
    /* One write is enough. The other nodes act if the chosen one does not list the worker, and
     * before rule 4 removes it. */
    bool is_chosen = cluster->is_chosen(reconciler->owner, gv_slice_text(url));
    return has_lasted(step, url, reconciler->settle_ms / (is_chosen ? 4 : 2), step->now_ms);
}

bool gv_reconciler_lists(const json_t *listed, const struct gv_worker *worker)
{
    struct gv_slice engine = gv_worker_engine_url(worker->url);
    return json_object_get(listed, worker->url) != NULL ||
           json_object_getn(listed, (const char *)engine.data, engine.len) != NULL;
}

/* When this node's list was confirmed by the kind of source that the worker is from. */
static uint64_t confirmation_for(const struct step *step, const struct gv_worker *worker)
{
    struct gv_slice name = gv_worker_label(worker, GV_LABEL_DISCOVERY);
    for (enum gv_discovery_source source = 0; source < GV_DISCOVERY_COUNT; source++) {
        if (gv_slice_is(name, gv_discovery_source_name(source))) {
            return step->listings[source].confirmed_at_ms;
        }
    }
    return 0;
}

/* Rules 1 and 4. */
static bool needs_removal(const struct step *step, const struct gv_worker *worker)
{
    const struct gv_reconciler *reconciler = step->reconciler;
    if (!gv_worker_is_discovered(worker) || gv_reconciler_is_removed(worker) ||
        gv_reconciler_lists(step->listed, worker)) {
        return false;
    }
    if (gv_reconciler_lists(reconciler->listed, worker)) {
        return true;
    }
    struct gv_slice node = gv_worker_label(worker, GV_LABEL_OWNER);
    if (!gv_slice_is(node, reconciler->node) &&
        reconciler->cluster->is_member(reconciler->owner, node)) {
        return false;
    }
    return has_lasted(step, worker->url, reconciler->settle_ms,
                      worker->state == GV_WORKER_READY ? confirmation_for(step, worker)
                                                       : step->now_ms);
}

/* false: out of memory. */
static bool put_listed(struct step *step, enum gv_discovery_source source)
{
    const struct gv_listing *listing = &step->listings[source];
    const char *url;
    json_t *spec;
    json_object_foreach(listing->workers, url, spec)
    {
        if (json_object_get(step->listed, url) != NULL) {
            continue;
        }
        if (json_object_set(step->listed, url, spec) != 0) {
            return false;
        }
        if (needs_put(step, url, spec, listing->confirmed_at_ms)) {
            step->reconciler->cluster->put(step->reconciler->owner, spec, source);
        }
    }
    return true;
}

void gv_reconciler_step(struct gv_reconciler *reconciler,
                        const struct gv_listing listings[GV_DISCOVERY_COUNT],
                        const struct gv_registry_view *view, uint64_t now_ms)
{
    struct step step = {.reconciler = reconciler,
                        .listings = listings,
                        .view = view,
                        .now_ms = now_ms,
                        .listed = json_object(),
                        .differs_since = json_object()};
    for (enum gv_discovery_source source = 0; source < GV_DISCOVERY_COUNT; source++) {
        if (!put_listed(&step, source)) { /* an incomplete list must remove nothing */
            json_decref(step.listed);
            json_decref(step.differs_since);
            return;
        }
    }
    for (uint32_t i = 0; i < view->count; i++) {
        if (needs_removal(&step, &view->workers[i])) {
            reconciler->cluster->remove(reconciler->owner, &view->workers[i]);
        }
    }
    gv_reconciler_deinit(reconciler);
    reconciler->listed = step.listed;
    reconciler->differs_since = step.differs_since;
}

void gv_reconciler_deinit(struct gv_reconciler *reconciler)
{
    json_decref(reconciler->listed);
    json_decref(reconciler->differs_since);
    reconciler->listed = NULL;
    reconciler->differs_since = NULL;
}
