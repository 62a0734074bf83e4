/* shared.c - what a loop sees of the parts that all loops share: the options, which a reload
 * replaces, and the registry of workers. */
#include "grapevine/proxy/latest.h"
#include "proxy/proxy_internal.h"

struct gv_placement gv_proxy_placement(const struct gv_proxy_shared *shared,
                                       const struct gv_worker **eligible)
{
    return (struct gv_placement){
        .registry = shared->registry,
        .tries = shared->tries,
        .load = shared->load,
        .breakers = shared->breakers,
        .activity = shared->activity,
        .panic = shared->config->panic_per_second > 0 ? shared->panic : NULL,
        .policies = shared->policies,
        .keyed = shared->keyed,
        .secret = shared->secret,
        .block_bytes = shared->config->block_bytes,
        .eligible = eligible,
    };
}

uint64_t gv_proxy_buffer_budget(const struct gv_config *config)
{
    return config->max_buffer_bytes > 0 ? config->max_buffer_bytes : gv_memory_limit() / 2;
}

static void publish(void *owner, const struct gv_operation *operation)
{
    const struct gv_proxy_shared *shared = ((const struct gv_proxy *)owner)->shared;
    shared->events->publish(shared->owner, operation);
}

static void on_release(void *owner)
{
    ((struct gv_proxy *)owner)->has_release = true;
}

void gv_proxy_use_shared(struct gv_proxy *proxy, const struct gv_proxy_shared *shared)
{
    proxy->shared = shared;
    proxy->placement = gv_proxy_placement(shared, proxy->placement.eligible);
    proxy->placement.publish = publish;
    proxy->placement.on_release = on_release;
    proxy->placement.owner = proxy;
    proxy->buffer_budget_bytes = gv_proxy_buffer_budget(shared->config);
    /* It only grows, because open connections keep their limit. */
    if (proxy->prompt_text.max_bytes < shared->config->max_payload_bytes * 2) {
        proxy->prompt_text.max_bytes = shared->config->max_payload_bytes * 2;
    }
}

void gv_proxy_follow_reload(struct gv_proxy *proxy)
{
    const struct gv_proxy_shared *shared = gv_latest_find(proxy->shared->latest);
    if (shared != NULL && shared != proxy->shared) {
        gv_proxy_use_shared(proxy, shared);
    }
}

void gv_proxy_confirm_reload(struct gv_proxy *proxy)
{
    gv_proxy_follow_reload(proxy);
    if (proxy->confirmed != proxy->shared && proxy->shared->latest != NULL) {
        proxy->confirmed = proxy->shared;
        gv_latest_confirm(proxy->shared->latest, proxy->shared);
    }
}

bool gv_proxy_has_pairs(const struct gv_proxy_shared *shared, const struct gv_registry_view *view)
{
    bool has_pairs = shared->config->pd_disaggregation != 0;
    for (uint32_t i = 0; i < view->count && !has_pairs; i++) {
        has_pairs = view->workers[i].pool != GV_POOL_REGULAR;
    }
    return has_pairs;
}

void gv_proxy_acquire_view(struct gv_proxy *proxy)
{
    gv_former_views_init(&proxy->former_views);
    proxy->view = gv_registry_acquire(proxy->shared->registry);
    proxy->view_has_pairs = gv_proxy_has_pairs(proxy->shared, proxy->view);
}

void gv_proxy_release_view(struct gv_proxy *proxy)
{
    gv_former_views_deinit(&proxy->former_views, proxy->shared->registry);
    gv_registry_release(proxy->shared->registry, proxy->view);
}

const struct gv_registry_view *gv_proxy_view(struct gv_proxy *proxy)
{
    if (gv_former_views_follow(&proxy->former_views, proxy->shared->registry, &proxy->view)) {
        proxy->view_has_pairs = gv_proxy_has_pairs(proxy->shared, proxy->view);
    }
    return proxy->view;
}

bool gv_proxy_runs_pairs(struct gv_proxy *proxy)
{
    (void)gv_proxy_view(proxy);
    return proxy->view_has_pairs;
}
