/* call_effects.c - see call_effects.h. */
#include "admin/api/call_effects.h"

#include "grapevine/base/log.h"
#include "grapevine/engines/admin_call.h"
#include "grapevine/engines/engine.h"
#include "grapevine/mesh/mesh.h"

void gv_call_effects_forget_cache(const struct gv_proxy_shared *shared,
                                  const struct gv_worker *worker)
{
    GV_EACH_WITH_RANKS(worker, at)
    {
        struct gv_operation operation;
        gv_tries_forget(shared->tries, "*", at->index, GV_WATERMARK_RESTARTED, gv_clock_wall_ms(),
                        &operation);
        shared->events->publish(shared->owner, &operation);
    }
    /* Event: An operator has flushed the worker's KV cache, so all nodes forget its cached
     * prefixes. */
    gv_log(GV_LOG_INFO, "worker.flushed", GV_STR("worker", worker->url));
}

static struct gv_call_effects effects_of(const struct gv_fan_out_reply *reply)
{
    const struct gv_fan_out_plan *plan = &reply->fan_out->plan;
    return gv_admin_call_effects(gv_engine_find(reply->worker->runtime), plan->method, plan->path,
                                 plan->body);
}

/* The order is published at once, so that it reaches other nodes before they notice its effect.
 * They would take a pause that they find by themselves for one that has emptied the cache. */
static void give_order(const struct gv_fan_out_reply *reply, unsigned begins, unsigned ends)
{
    const struct gv_admin_parts *parts = reply->fan_out->parts;
    const struct gv_registry_view *view = gv_registry_acquire(parts->shared->registry);
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->engine != reply->worker->engine) {
            continue;
        }
        gv_not_now_give_order(parts->shared->load, worker->index, begins, ends, gv_clock_wall_ms());
        if (parts->mesh != nullptr) {
            gv_mesh_set_health(parts->mesh, worker->url, worker->state, worker->reason);
        }
    }
    gv_registry_release(parts->shared->registry, view);
}

void gv_call_effects_on_asking(const struct gv_fan_out_reply *reply)
{
    unsigned during = effects_of(reply).during;
    if (during != 0) {
        give_order(reply, during, 0);
    }
}

/* vLLM responds with 200 also if it could not reset its cache. */
static bool has_succeeded(const struct gv_fan_out_reply *reply)
{
    struct gv_slice body = gv_buf_slice(&reply->body);
    json_t *answer = json_loadb((const char *)body.data, body.len, 0, nullptr);
    bool is_denied = json_is_false(json_object_get(answer, "success"));
    json_decref(answer);
    return reply->cause == GV_CAUSE_NONE && reply->status / 100 == 2 && !is_denied;
}

void gv_call_effects_on_reply(const struct gv_fan_out_reply *reply)
{
    const struct gv_proxy_shared *shared = reply->fan_out->parts->shared;
    const struct gv_registry_view *view = reply->fan_out->view;
    struct gv_call_effects effects = effects_of(reply);
    if (!has_succeeded(reply)) {
        effects = (struct gv_call_effects){.during = effects.during};
    }
    for (uint32_t i = 0; i < view->count && effects.empties_cache; i++) {
        if (view->workers[i].engine == reply->worker->engine) {
            gv_call_effects_forget_cache(shared, &view->workers[i]);
        }
    }
    if ((effects.during | effects.begins | effects.ends) != 0) {
        give_order(reply, effects.begins, effects.ends | effects.during);
    }
    if (effects.adds_model || effects.removes_model) { /* ask engines for their models at once */
        gv_activity_miss_model(shared->activity, gv_clock_us() / 1000);
    }
}
