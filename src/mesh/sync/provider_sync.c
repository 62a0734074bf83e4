/* provider_sync.c - see provider_sync.h. */
#include "mesh/sync/provider_sync.h"

static_assert((int)MESH__PAUSE_REASON__PAUSE_THROTTLED == (int)GV_PAUSE_THROTTLED &&
                  (int)MESH__PAUSE_REASON__PAUSE_NO_CREDIT == (int)GV_PAUSE_NO_CREDIT,
              "the numbers travel as they are");

/* Limit of models, in bytes: The prompts that are remembered for one model of a provider, about
 * 2,500 sessions of 100,000 tokens. Beyond: The oldest sessions count as new ones. */
#define REMEMBERED_BYTES (1024u * 1024 * 1024)

/* A table outlives the view that it came from. */
static const struct gv_providers *providers_of(struct gv_mesh *mesh)
{
    const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
    const struct gv_providers *providers = view->providers;
    gv_registry_release(mesh->options.registry, view);
    return providers;
}

static bool is_shared(uint32_t pause)
{
    return pause == GV_PAUSE_THROTTLED || pause == GV_PAUSE_NO_CREDIT;
}

/* Publish the pauses that last beyond `wall_ms`, and clear the records of all other models. */
static void publish(struct gv_mesh *mesh, uint64_t wall_ms)
{
    const struct gv_providers *providers = providers_of(mesh);
    for (uint32_t i = 0; i < gv_providers_model_count(providers); i++) {
        struct gv_provider_condition condition =
            gv_provider_condition(providers->models[i], wall_ms);
        Mesh__ProviderPause pause = MESH__PROVIDER_PAUSE__INIT;
        pause.reason = (Mesh__PauseReason)condition.pause;
        pause.resumes_at_ms = condition.resumes_at_ms;
        struct gv_node_record record = {.kind = GV_KIND_PROVIDER_PAUSE,
                                        .key = gv_slice_text(providers->models[i]->worker.id),
                                        .provider_pause =
                                            is_shared(condition.pause) ? &pause : NULL};
        gv_gossip_put_own(mesh->gossip, &record, gv_mesh_now());
    }
}

void gv_provider_sync_publish(struct gv_mesh *mesh)
{
    publish(mesh, gv_clock_wall_ms());
}

void gv_mesh_on_provider_pause(struct gv_mesh *mesh, const char *node,
                               const struct gv_node_record *record)
{
    (void)node;
    const struct gv_provider_condition news = {
        .pause = (enum gv_provider_pause)record->provider_pause->reason,
        .resumes_at_ms = record->provider_pause->resumes_at_ms};
    const struct gv_providers *providers = providers_of(mesh);
    for (uint32_t i = 0; i < gv_providers_model_count(providers) && is_shared(news.pause); i++) {
        if (gv_slice_is(record->key, providers->models[i]->worker.id)) {
            (void)gv_provider_note(providers->models[i], news, gv_clock_wall_ms());
        }
    }
}

void gv_provider_sync_set(struct gv_mesh *mesh, struct gv_providers *providers)
{
    if (mesh->gossip != NULL) {
        publish(mesh, UINT64_MAX); /* or the record of a removed model would stay for ever */
    }
    enum gv_err err = gv_registry_set_providers(mesh->options.registry, providers);
    if (err != GV_OK) {
        /* Event: The configured providers are not in force, for lack of memory or of room for
         * workers. Restart the node. */
        gv_log(GV_LOG_ERROR, "provider.not_set", GV_ERR(err));
        return;
    }
    for (uint32_t i = 0; i < gv_providers_model_count(providers); i++) {
        gv_tries_set_capacity(mesh->options.tries, providers->models[i]->worker.index,
                              REMEMBERED_BYTES / mesh->options.config->block_bytes);
    }
}
