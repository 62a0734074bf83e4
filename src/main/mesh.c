/*
 * mesh.c - the node's place in the mesh: what it tells there about itself, and the
 * cluster's settings that it takes from there.
 */
#include "grapevine/base/log.h"
#include "main/node_internal.h"

#include <string.h>

/* In node->set_settings; 0: there is no such setting. */
static uint64_t bit_of(const char *name)
{
    const char *const *names = gv_setting_names();
    for (unsigned i = 0; names[i] != NULL; i++) {
        if (strcmp(names[i], name) == 0) {
            return UINT64_C(1) << i;
        }
    }
    return 0;
}

void gv_node_apply_settings(struct gv_node *node)
{
    struct gv_settings settings = gv_settings_of(node->shared.config);
    for (const char *const *name = gv_setting_names(); *name != NULL; name++) {
        if ((node->set_settings & bit_of(*name)) != 0) {
            gv_setting_copy(*name, &node->settings, &settings);
        }
    }
    gv_log_set_level(settings.log_level);
    for (unsigned pool = 0; pool < GV_POOL_COUNT; pool++) {
        struct gv_policy *both[] = {node->shared.policies[pool], node->shared.keyed[pool]};
        for (size_t i = 0; i < 2 && both[i] != NULL; i++) {
            gv_policy_tune(both[i], settings.cache_threshold, settings.balance_abs_threshold,
                           settings.balance_rel_threshold);
        }
    }
}

bool gv_node_find_setting(void *owner, const char *name, char *value, size_t size)
{
    struct gv_node *node = owner;
    gv_mutex_lock(&node->lock);
    bool is_set = (node->set_settings & bit_of(name)) != 0 &&
                  gv_setting_format(name, &node->settings, value, size) == GV_OK;
    gv_mutex_unlock(&node->lock);
    return is_set;
}

/* A setting of the cluster overrides the option of this node until it is unset. When this version
 * does not know the name, or refuses the value, the option stays in effect. Mesh thread. */
static void on_setting(void *owner, const char *name, const char *value)
{
    struct gv_node *node = owner;
    char why[GV_SETTING_WHY_BYTES];
    gv_mutex_lock(&node->lock);
    bool is_set = value != NULL && gv_setting_read(name, value, &node->settings, why) == GV_OK;
    node->set_settings =
        is_set ? node->set_settings | bit_of(name) : node->set_settings & ~bit_of(name);
    gv_node_apply_settings(node);
    gv_mutex_unlock(&node->lock);
    if (value != NULL && !is_set) {
        /* Event: This node does not know a setting of the cluster, or cannot use its value. It
         * still passes the setting on. */
        gv_log(GV_LOG_WARN, "setting.ignored", GV_STR("setting", name), GV_STR("why", why));
    }
}

enum gv_err gv_node_open_mesh(struct gv_node *node)
{
    enum gv_err err = gv_loop_new("gv-mesh", &node->mesh_loop);
    if (err != GV_OK) {
        return err;
    }
    struct gv_mesh_options options = {.config = node->config,
                                      .node = node->name,
                                      .http_url = node->http_url,
                                      .keyring = node->keyring,
                                      .registry = node->registry,
                                      .tries = node->tries,
                                      .load = node->load,
                                      .rate_limiter = node->rate_limiter,
                                      .token_limiter = node->token_limiter,
                                      .daily_tokens = node->daily_tokens,
                                      .queues = node->queues,
                                      .events = {.on_synced = gv_lifecycle_on_synced,
                                                 .on_conflict = gv_lifecycle_on_conflict,
                                                 .on_setting = on_setting},
                                      .owner = node};
    return gv_mesh_open(node->mesh_loop, &options, &node->mesh);
}
