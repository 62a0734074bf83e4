/* provider_sync.c - see provider_sync.h. */
#include "mesh/sync/provider_sync.h"

/* Limit of models, in bytes: The prompts that are remembered for one model of a provider, about
 * 2,500 sessions of 100,000 tokens. Beyond: The oldest sessions count as new ones. */
#define REMEMBERED_BYTES (1024u * 1024 * 1024)

void gv_provider_sync_set(struct gv_mesh *mesh, struct gv_providers *providers)
{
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
