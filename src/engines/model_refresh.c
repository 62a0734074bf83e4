/*
 * model_refresh.c - asks engines for their models when a request names one that no worker serves.
 * See health_check.h.
 *
 * vLLM and SGLang load and unload LoRA adapters while they run. The health checks notice that after
 * up to --health-check-interval-secs; a request for an unknown model makes this node ask at once.
 * So does an engine's 404 for a model that it had listed, and a trie for an unknown model, which
 * shows that another node has served it. An engine whose list has failed is asked until it gives
 * one. Clients may send any number of such requests, so an engine is asked once a second at most.
 *
 * Some kinds of engine answer for any model name, so no 404 shows that one with another model has
 * taken over the port. They are also asked after each poll of their load.
 */
#include "engines/health_check.h"

#include <string.h>

#define TIMEOUT_MS 2000u /* the answer costs the engine nothing */
#define REPLACED   "its engine has another model now"

/* Does the engine list models, but no longer the worker's base model? */
static bool is_replaced(struct gv_health_check *check)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    bool is_missing = worker != NULL && worker->model_count > 0 &&
                      check->listing == GV_LISTING_NAMED &&
                      gv_engine_find(worker->runtime)->ignores_model_name;
    for (uint32_t i = 0; i < check->info.model_count && is_missing; i++) {
        is_missing = strcmp(check->info.models[i], worker->models[0]) != 0;
    }
    return is_missing;
}

static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_health_check *check = owner;
    if (gv_health_check_is_asking(check)) {
        return; /* a health check that has begun meanwhile asks for the models itself */
    }
    enum gv_model_listing before = check->listing;
    gv_readiness_read_listing(check, response);
    if (is_replaced(check)) {
        /* The other nodes check the worker when they receive this change of state. */
        gv_health_check_take_out(check, REPLACED);
    }
    gv_ranks_apply(check, gv_engine_info_apply_models, NULL);
    if (check->listing != before && check->listing != GV_LISTING_FAILED) {
        /* The worker's kind, state or reason may have to change, which a health check decides. */
        gv_load_suspect(check->probe->shared->load, check->index);
    }
}

/* The response to the `model_question` of the worker's kind. The health check that follows a change
 * registers the new model. */
static void on_model_named(void *owner, const struct gv_http_call_response *response)
{
    struct gv_health_check *check = owner;
    const struct gv_worker *worker = gv_health_check_worker(check);
    const struct gv_engine_question *question = gv_engine_find(check->info.runtime)->model_question;
    struct gv_engine_info named = {.model_count = 0};
    if (worker != NULL && question != NULL && !gv_health_check_is_asking(check) &&
        response->status == 200 && question->read(&named, response->body) &&
        named.model_count > 0 && strcmp(named.models[0], gv_worker_first_model(worker)) != 0) {
        gv_health_check_take_out(check, REPLACED);
    }
    gv_engine_info_clear_models(&named);
}

static bool is_unlisted(const struct gv_registry_view *view, const char *key)
{
    enum gv_pool pool;
    struct gv_slice model;
    bool is_missing = gv_key_split(gv_slice_text(key), &pool, &model) == GV_OK;
    for (uint32_t i = 0; i < view->count && is_missing; i++) {
        is_missing = !gv_worker_serves(&view->workers[i], model);
    }
    return is_missing;
}

/* New tries have the highest numbers. One that comes in the same tick as a removal is overlooked,
 * and its model is left to the first request for it. */
void gv_model_refresh_begin(struct gv_probe *probe, const struct gv_registry_view *view,
                            uint64_t now_ms)
{
    struct gv_tries *tries = probe->shared->tries;
    char key[GV_KEY_MAX];
    probe->models_known_at_ms = now_ms;
    while (probe->trie_count > 0 && !gv_tries_key(tries, probe->trie_count - 1, key)) {
        probe->trie_count -= 1;
    }
    for (; gv_tries_key(tries, probe->trie_count, key); probe->trie_count++) {
        if (is_unlisted(view, key) && !gv_key_is_of_owners(key)) {
            gv_activity_miss_model(probe->shared->activity, now_ms);
        }
    }
}

/* Is there a reason to ask this engine for its models again? A worker that lists no models gets the
 * requests for unknown ones. If it refuses such a request, all engines are asked, because any of
 * them may have loaded that model meanwhile. */
static bool has_cause(const struct gv_health_check *check, const struct gv_worker *worker)
{
    struct gv_activity *activity = check->probe->shared->activity;
    uint64_t refused_at_ms = gv_activity_last(activity, GV_ACTIVITY_REFUSED_MODEL, worker->engine);
    if (worker->model_count == 0) {
        gv_activity_miss_model(activity, refused_at_ms);
    }
    const struct gv_load_poll *poll = &check->load_poll;
    if (poll->asked_at_ms > check->models_asked_at_ms + GV_ACTIVITY_MODELS_AGE_MS &&
        poll->engine->ignores_model_name) {
        return true;
    }
    return (check->listing == GV_LISTING_FAILED &&
            gv_health_check_has_turn(check, worker, GV_ACTIVITY_MODELS_AGE_MS)) ||
           refused_at_ms > check->models_asked_at_ms ||
           gv_activity_model_missed_at(activity) > check->models_asked_at_ms;
}

void gv_model_refresh_tick(struct gv_health_check *check, const struct gv_worker *worker)
{
    struct gv_probe *probe = check->probe;
    uint64_t now_ms = gv_health_check_now_ms(check);
    bool is_due = (has_cause(check, worker) &&
                   now_ms >= check->models_asked_at_ms + GV_ACTIVITY_MODELS_AGE_MS) ||
                  check->models_asked_at_ms < check->models_stale_before_ms;
    if (!check->learns_models || !check->is_described || check->endpoint == NULL ||
        worker->state != GV_WORKER_READY) {
        return;
    }
    bool is_asking = check->models_call != NULL || gv_health_check_is_asking(check);
    check->models_known_at_ms = is_asking ? check->models_known_at_ms : check->models_asked_at_ms;
    if (check->models_known_at_ms < probe->models_known_at_ms && gv_ranks_leader(check) == check) {
        probe->models_known_at_ms = check->models_known_at_ms;
    }
    if (!is_due || is_asking || probe->calls.count >= GV_HEALTH_CHECK_ACTIVE_MAX ||
        gv_ranks_leader(check) != check) {
        return;
    }
    const struct gv_engine_question *own = gv_engine_find(worker->runtime)->model_question;
    struct gv_http_call_request request =
        own != NULL ? gv_health_check_get(check, worker, own->path, TIMEOUT_MS, on_model_named)
                    : gv_health_check_get(check, worker, GV_HEALTH_CHECK_MODELS_PATH, TIMEOUT_MS,
                                          on_answer);
    check->models_asked_at_ms = now_ms;
    /* The next request for an unknown model tries again. */
    (void)gv_http_call_start(&probe->calls, check->endpoint, &request, &check->models_call);
}

void gv_model_refresh_end(struct gv_probe *probe)
{
    gv_activity_list_models(probe->shared->activity,
                            probe->models_known_at_ms > 0 ? probe->models_known_at_ms : 1);
}
