/*
 * replacement.c - see replacement.h.
 */
#include "admin/discovery/replacement.h"

#include "grapevine/base/log.h"

static bool is_dropped(const json_t *listed, const json_t *wanted, const struct gv_worker *worker)
{
    return gv_listing_has(listed, worker) && !gv_listing_has(wanted, worker);
}

/* A worker that names no model serves any; it is noted as serving "". */
static const char *model_at(const struct gv_worker *worker, uint32_t i)
{
    return i < worker->model_count ? worker->models[i] : i == 0 ? "" : NULL;
}

/* For each pool, the set of the models of the ready workers that stay. false: out of memory. */
static bool find_served(const json_t *listed, const json_t *wanted,
                        const struct gv_registry_view *view, json_t *served[GV_POOL_COUNT])
{
    bool is_whole = true;
    for (unsigned pool = 0; pool < GV_POOL_COUNT; pool++) {
        served[pool] = json_object();
        is_whole = is_whole && served[pool] != NULL;
    }
    for (const struct gv_worker *at = view->workers; at < view->workers + view->count; at++) {
        bool stays = at->state == GV_WORKER_READY && !is_dropped(listed, wanted, at);
        for (uint32_t i = 0; is_whole && stays && model_at(at, i) != NULL; i++) {
            is_whole = json_object_set_nocheck(served[at->pool], model_at(at, i), json_true()) == 0;
        }
    }
    return is_whole;
}

/* A model of the worker that is not `served`; NULL: there is none. */
static const char *find_unserved(const struct gv_worker *worker, const json_t *served)
{
    if (worker->model_count == 0) {
        return json_object_size(served) == 0 ? GV_MODEL_UNKNOWN : NULL;
    }
    for (uint32_t i = 0; i < worker->model_count && json_object_get(served, "") == NULL; i++) {
        if (json_object_get(served, worker->models[i]) == NULL) {
            return worker->models[i];
        }
    }
    return NULL;
}

static bool may_be_needed(const json_t *listed, const json_t *wanted,
                          const struct gv_worker *worker)
{
    return worker->state == GV_WORKER_READY && !worker->by_operator &&
           is_dropped(listed, wanted, worker) &&
           gv_worker_discovery(worker) != GV_DISCOVERY_KUBERNETES;
}

json_t *gv_replacement_find_needed(const json_t *listed, const json_t *wanted,
                                   const struct gv_registry_view *view)
{
    json_t *served[GV_POOL_COUNT] = {NULL};
    json_t *needed = json_object();
    bool is_whole = needed != NULL;
    for (uint32_t i = 0; is_whole && i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (!may_be_needed(listed, wanted, worker)) {
            continue;
        }
        is_whole = served[0] != NULL || find_served(listed, wanted, view, served);
        const char *model = is_whole ? find_unserved(worker, served[worker->pool]) : NULL;
        char url[GV_WORKER_URL_MAX];
        if (model != NULL && gv_listing_find_key(listed, worker, url)) {
            is_whole = json_object_set_new(needed, url, json_string_nocheck(model)) == 0;
        }
    }
    for (unsigned pool = 0; pool < GV_POOL_COUNT; pool++) {
        json_decref(served[pool]);
    }
    if (!is_whole) {
        json_decref(needed);
        return NULL;
    }
    return needed;
}

static bool is_expected(const struct gv_replacement *replacement, const json_t *listed,
                        const char *url)
{
    return json_object_get(listed, url) == NULL ||
           json_object_get(replacement->awaited, url) != NULL;
}

bool gv_replacement_expects_workers(const struct gv_replacement *replacement, const json_t *listed,
                                    const json_t *wanted)
{
    json_t *members = (json_t *)(uintptr_t)wanted; /* jansson iterates only without const */
    for (void *at = json_object_iter(members); at != NULL;
         at = json_object_iter_next(members, at)) {
        if (is_expected(replacement, listed, json_object_iter_key(at))) {
            return true;
        }
    }
    return false;
}

/* A new set of the expected workers that are not ready. NULL: out of memory. */
static json_t *find_awaited(const struct gv_replacement *replacement, const json_t *listed,
                            json_t *wanted, const struct gv_registry_view *view)
{
    json_t *awaited = json_object();
    for (void *at = json_object_iter(wanted); at != NULL; at = json_object_iter_next(wanted, at)) {
        const char *url = json_object_iter_key(at);
        const struct gv_worker *worker = gv_listing_find(view, url);
        if (is_expected(replacement, listed, url) &&
            (worker == NULL || worker->state != GV_WORKER_READY) &&
            json_object_set(awaited, url, json_true()) != 0) {
            json_decref(awaited);
            return NULL;
        }
    }
    return awaited;
}

bool gv_replacement_keep(struct gv_replacement *replacement, const json_t *listed, json_t *wanted,
                         const struct gv_registry_view *view, bool is_resolving)
{
    json_t *needed = gv_replacement_find_needed(listed, wanted, view);
    bool is_needed = json_object_size(needed) > 0;
    json_t *awaited = is_needed ? find_awaited(replacement, listed, wanted, view) : NULL;
    bool is_whole = needed != NULL && (!is_needed || awaited != NULL);
    bool keeps = is_needed && (is_resolving || json_object_size(awaited) > 0);
    for (void *at = json_object_iter(needed); is_whole && keeps && at != NULL;
         at = json_object_iter_next(needed, at)) {
        const char *url = json_object_iter_key(at);
        is_whole = json_object_set(wanted, url, json_object_get(listed, url)) == 0;
        if (replacement->awaited == NULL) {
            /* Event: A worker that is no longer listed stays for now, because it is the last ready
             * one of its model. */
            gv_log(
                GV_LOG_INFO, "worker.kept", GV_STR("worker", url),
                GV_STR("model", json_string_value(json_object_iter_value(at))),
                GV_STR("awaited", json_object_iter_key(json_object_iter(awaited))),
                GV_STR("why", "its model has no other ready worker, and new ones are not ready"));
        }
    }
    if (is_whole) {
        json_decref(replacement->awaited);
        replacement->awaited = keeps ? json_incref(awaited) : NULL;
    }
    json_decref(awaited);
    json_decref(needed);
    return is_whole;
}

void gv_replacement_deinit(struct gv_replacement *replacement)
{
    json_decref(replacement->awaited);
    replacement->awaited = NULL;
}
