/*
 * shared_runners.c - finds the names of Ollama that are one loaded model. See health_check.h.
 *
 * A copy of a model, or one with another system prompt, uses the runner of the original. /api/ps
 * shows only the name that has started it, so the others would seem evicted. No list tells these
 * names apart from other models. So each is described once, which loads nothing, and again when the
 * list changes. That has the time of each model's last change.
 */
#include "engines/health_check.h"

#include <stdlib.h>

#define TIMEOUT_MS 10000u
#define RETRY_MS   60000u

static uint32_t wanted_count(const struct gv_health_check *check)
{
    uint32_t count = check->info.model_count;
    return count < GV_RESIDENCY_MODELS_MAX ? count : GV_RESIDENCY_MODELS_MAX;
}

/* The lowest hash of a group stands for it, so that all nodes choose alike. */
static struct gv_model_synonyms find_synonyms(const struct gv_shared_runners *runners)
{
    struct gv_model_synonyms synonyms = {.names.count = 0};
    for (uint32_t i = 0; i < runners->count; i++) {
        uint32_t lowest = runners->models[i].name;
        for (uint32_t j = 0; j < runners->count && runners->models[i].runner != 0; j++) {
            if (runners->models[j].runner == runners->models[i].runner &&
                runners->models[j].name < lowest) {
                lowest = runners->models[j].name;
            }
        }
        gv_model_synonyms_add(&synonyms, runners->models[i].name, lowest);
    }
    return synonyms;
}

static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_health_check *check = owner;
    struct gv_shared_runners *runners = &check->runners;
    const struct gv_engine *engine = gv_engine_find(check->info.runtime);
    if (response->cause != GV_CAUSE_NONE || engine->read_runner == NULL) {
        runners->due_at_ms = gv_health_check_now_ms(check) + RETRY_MS;
        return;
    }
    runners->models[runners->count++].runner =
        response->status == 200 ? engine->read_runner(response->body) : 0;
    if (runners->count == runners->asked_count) {
        runners->synonyms = find_synonyms(runners);
        if (!gv_health_check_is_asking(check)) { /* otherwise the round does that at its end */
            gv_engine_info_set_up_residency(check);
        }
    }
}

void gv_shared_runners_tick(struct gv_health_check *check, const struct gv_worker *worker)
{
    struct gv_shared_runners *runners = &check->runners;
    if (runners->call != NULL || worker->state != GV_WORKER_READY ||
        check->listing != GV_LISTING_NAMED || gv_health_check_is_asking(check) ||
        check->info.model_count < 2 || gv_engine_find(check->info.runtime)->read_runner == NULL ||
        gv_health_check_now_ms(check) < runners->due_at_ms) {
        return;
    }
    if (runners->asked_hash != runners->list_hash) {
        runners->asked_hash = runners->list_hash;
        runners->count = 0;
    }
    runners->asked_count = wanted_count(check);
    if (runners->count >= runners->asked_count) {
        return;
    }
    const char *name = check->info.models[runners->count];
    json_t *json = json_pack("{s:s}", "model", name);
    char *body = json_dumps(json, JSON_COMPACT);
    if (body != NULL) {
        struct gv_http_call_request request =
            gv_health_check_get(check, worker, "/api/show", TIMEOUT_MS, on_answer);
        request.method = "POST";
        request.json = gv_slice_text(body);
        runners->models[runners->count].name = gv_model_hash(gv_slice_text(name));
        /* The next tick tries again. */
        (void)gv_http_call_start(&check->probe->slow_calls, check->endpoint, &request,
                                 &runners->call);
    }
    free(body);
    json_decref(json);
}
