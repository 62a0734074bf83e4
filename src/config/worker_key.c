/* worker_key.c - which key the router shows to its workers. */
#include "grapevine/config/config.h"

const char *gv_config_worker_key(const struct gv_config *config)
{
    if (config->worker_api_key != NULL && config->worker_api_key[0] != '\0') {
        return config->worker_api_key;
    }
    /* Of several keys it is not known which one the workers take. Keys of tenants and operators are
     * in lists of their own. */
    return config->api_keys.count == 1 ? config->api_keys.items[0] : "";
}

/* A client that may add a worker of its own must learn no key by that. It knows the only --api-key.
 */
bool gv_config_added_workers_get_key(const struct gv_config *config)
{
    return config->admin_access_mode != GV_ADMIN_ACCESS_CLIENTS || config->worker_api_key == NULL ||
           config->worker_api_key[0] == '\0';
}

const char *gv_config_worker_admin_key(const struct gv_config *config, bool is_added)
{
    const char *key = config->worker_admin_api_key;
    bool is_trusted = !is_added || config->admin_access_mode != GV_ADMIN_ACCESS_CLIENTS;
    return key != NULL && key[0] != '\0' && is_trusted ? key : NULL;
}
