/* queue_state.c - see queue_state.h. */
#include "admin/api/queue_state.h"

#include "admin/dashboard/dashboard.h"
#include "grapevine/base/metric.h"
#include "grapevine/routing/admission/queues.h"

#include "grapevine/routing/admission/admission.h"
#include <stdlib.h>
#include <string.h>

/* ---- the state of admission ---- */

enum state {
    STATE_ON = 0,
    STATE_OFF,
    STATE_UNSIZED,
    STATE_COUNT
};

static const struct {
    const char *name;
    const char *note;
} states[STATE_COUNT] = {
    [STATE_ON] = {"on", ""},
    [STATE_OFF] = {"off", "Admission control is off (--admission): no request is queued."},
    [STATE_UNSIZED] =
        {"unsized", "No worker has a prefix cache of a known size: admission control assumes one."},
};

struct admission {
    enum state state;
    uint32_t ready_count;   /* workers */
    uint32_t unsized_count; /* of them */
};

static struct admission admission_of(const struct gv_proxy_shared *shared)
{
    struct admission admission = {.state = STATE_ON};
    const struct gv_registry_view *view = gv_registry_acquire(shared->registry);
    for (uint32_t i = 0; i < view->count; i++) {
        if (view->workers[i].state == GV_WORKER_READY) {
            admission.ready_count += 1;
            admission.unsized_count +=
                !gv_load_belief(shared->load, view->workers[i].index).is_sized;
        }
    }
    gv_registry_release(shared->registry, view);
    if (shared->queues == NULL || shared->config->admission_off != 0) {
        admission.state = STATE_OFF;
    } else if (admission.ready_count > 0 && admission.unsized_count == admission.ready_count) {
        admission.state = STATE_UNSIZED;
    }
    return admission;
}

static json_t *note_json(struct admission admission)
{
    if (admission.state == STATE_ON && admission.unsized_count > 0) {
        return json_sprintf("Admission control assumes a size at %u of %u workers: they have no "
                            "prefix cache of a known size.",
                            admission.unsized_count, admission.ready_count);
    }
    return json_string(states[admission.state].note);
}

/* ---- working sets ---- */

struct working_set {
    uint64_t blocks;
    double share, limit_share; /* of the worker's capacity */
    uint32_t horizon_ms;
};

static uint64_t running_blocks(const struct gv_swapper *swapper, uint32_t index)
{
    struct gv_load load = gv_load_get(swapper->load, index);
    return (load.own_kv_bytes + load.remote_kv_bytes) / swapper->block_bytes;
}

/* Over all keys, since the adapters of a model share its cache. */
static struct gv_working_set measure_target(const struct gv_swapper *swapper, uint32_t index)
{
    struct gv_working_set found = gv_working_set_of(swapper, NULL, index, gv_clock_wall_ms());
    if (!gv_swap_has_reuse(swapper->load, index)) { /* only the requests that run count */
        found.blocks = running_blocks(swapper, index);
        found.horizon_s = 0;
    }
    return found;
}

/* The sums over the ranks, with their longest horizon, and the prompts whose rank the engine has
 * chosen. The running requests at the worker's index include those of its ranks, so they are only a
 * lower bound. */
static struct gv_working_set measure_ranks(const struct gv_swapper *swapper,
                                           const struct gv_worker *worker)
{
    struct gv_working_set sum = {.blocks = 0};
    GV_EACH_TARGET(worker, rank)
    {
        struct gv_working_set its = measure_target(swapper, rank->index);
        sum.blocks += its.blocks;
        sum.limit += its.limit;
        sum.horizon_s = its.horizon_s > sum.horizon_s ? its.horizon_s : sum.horizon_s;
    }
    if (gv_swap_has_reuse(swapper->load, worker->index)) {
        uint32_t oldest =
            gv_working_set_bounds(swapper, worker->index, gv_clock_wall_ms()).oldest_stamp;
        sum.blocks += gv_tries_blocks_since(swapper->tries, NULL, worker->index, oldest);
    }
    uint64_t running = running_blocks(swapper, worker->index);
    sum.blocks = sum.blocks > running ? sum.blocks : running;
    return sum;
}

/* `worker` may be a rank. false: the size is not known. */
static bool find_working_set(const struct gv_proxy_shared *shared, const struct gv_worker *worker,
                             struct working_set *set)
{
    uint64_t capacity = gv_tries_worker_capacity(shared->tries, worker->index);
    if (!gv_load_belief(shared->load, worker->index).is_sized || capacity == 0) {
        return false;
    }
    const struct gv_swapper swapper = {shared->tries, shared->load, shared->config->block_bytes};
    struct gv_working_set found = worker->rank_count > 0 ? measure_ranks(&swapper, worker)
                                                         : measure_target(&swapper, worker->index);
    *set = (struct working_set){.blocks = found.blocks,
                                .share = (double)found.blocks / (double)capacity,
                                .limit_share = (double)found.limit / (double)capacity,
                                .horizon_ms = found.horizon_s * 1000};
    return true;
}

void gv_queue_state_add_worker(json_t *json, const struct gv_proxy_shared *shared,
                               const struct gv_worker *worker)
{
    struct working_set set;
    if (find_working_set(shared, worker, &set)) {
        json_object_set_new(json, "working_set_blocks", json_integer((json_int_t)set.blocks));
        json_object_set_new(json, "working_set_share", json_real(set.share));
        json_object_set_new(json, "working_set_limit_share", json_real(set.limit_share));
        json_object_set_new(json, "horizon_ms", json_integer(set.horizon_ms));
    }
}

double gv_queue_state_working_share(const struct gv_proxy_shared *shared,
                                    const struct gv_worker *worker)
{
    struct working_set set;
    return find_working_set(shared, worker, &set) ? set.share : 0;
}

/* ---- queues ---- */

static uint64_t total_of(const uint32_t counts[GV_PRIORITY_COUNT])
{
    uint64_t total = 0;
    for (int i = 0; i < GV_PRIORITY_COUNT; i++) {
        total += counts[i];
    }
    return total;
}

static int by_key(const void *first, const void *second)
{
    const struct gv_queue_view *a = first, *b = second;
    return strcmp(a->key, b->key);
}

/* Sorted by key. The caller frees them. NULL, with a count of 0: there is no memory. */
static struct gv_queue_view *take_views(const struct gv_proxy_shared *shared, uint32_t *count)
{
    struct gv_queue_view *views =
        gv_mem_resize(GV_MEM_GENERAL, NULL, GV_QUEUES_MAX * sizeof *views);
    *count = 0;
    if (views != NULL && shared->queues != NULL) {
        *count = gv_queues_views(shared->queues, gv_clock_wall_ms(), views, GV_QUEUES_MAX);
        qsort(views, *count, sizeof *views, by_key);
    }
    return views;
}

static json_t *tenants_json(const struct gv_proxy_shared *shared, const char *key)
{
    struct gv_flow_view flows[GV_QUEUE_STATE_FLOWS_MAX];
    uint32_t count =
        gv_queues_flows(shared->queues, key, gv_clock_wall_ms(), flows, GV_QUEUE_STATE_FLOWS_MAX);
    json_t *json = json_array();
    for (const struct gv_flow_view *flow = flows; flow < flows + count; flow++) {
        json_array_append_new(json, json_pack("{s:o, s:s, s:f, s:I, s:I, s:I}", "tenant",
                                              gv_dashboard_text(flow->tenant), "class",
                                              gv_priority_name(flow->priority), "weight",
                                              flow->weight, "waiting", (json_int_t)flow->waiting,
                                              "longest_wait_ms", (json_int_t)flow->longest_ms,
                                              "served_tokens", (json_int_t)flow->served_tokens));
    }
    return json;
}

static json_t *queue_json(const struct gv_proxy_shared *shared, const struct gv_queue_view *view)
{
    json_t *classes = json_object();
    for (enum gv_priority priority = 0; priority < GV_PRIORITY_COUNT; priority++) {
        json_object_set_new(classes, gv_priority_name(priority), json_integer(view->all[priority]));
    }
    json_t *json = json_object();
    json_object_set_new(json, "key", gv_dashboard_text(view->key));
    json_object_set_new(json, "waiting", json_integer((json_int_t)total_of(view->all)));
    json_object_set_new(json, "waiting_here", json_integer((json_int_t)total_of(view->own)));
    json_object_set_new(json, "classes", classes);
    json_object_set_new(json, "longest_wait_ms", json_integer((json_int_t)view->longest_ms));
    json_object_set_new(json, "reason", json_string(gv_hold_name(view->reason)));
    json_object_set_new(json, "why", json_string(gv_hold_meaning(view->reason)));
    json_object_set_new(json, "tenants", tenants_json(shared, view->key));
    return json;
}

json_t *gv_queue_state_json(const struct gv_proxy_shared *shared)
{
    uint32_t count;
    struct gv_queue_view *views = take_views(shared, &count);
    if (views == NULL) {
        return NULL;
    }
    uint64_t waiting = 0, waiting_here = 0;
    json_t *queues = json_array();
    for (uint32_t i = 0; i < count; i++) {
        if (total_of(views[i].all) > 0) {
            waiting += total_of(views[i].all);
            waiting_here += total_of(views[i].own);
            json_array_append_new(queues, queue_json(shared, &views[i]));
        }
    }
    gv_mem_free(GV_MEM_GENERAL, views);
    struct admission admission = admission_of(shared);
    return json_pack("{s:s, s:o, s:I, s:I, s:o}", "state", states[admission.state].name, "note",
                     note_json(admission), "waiting", (json_int_t)waiting, "waiting_here",
                     (json_int_t)waiting_here, "queues", queues);
}

void gv_queue_state_get(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                        struct gv_response *response)
{
    (void)request;
    json_t *json = gv_queue_state_json(parts->shared);
    json_object_set_new(json, "node", json_string(parts->shared->node_name));
    gv_response_json(response, 200, json);
}

/* ---- metrics ---- */

GV_METRIC(state_family, GAUGE, "gv_queue_state",
          "1 for the state of admission control: on, off, or unsized while no cache has a known "
          "size.",
          .labels = {"state"},
          .remark = "`off` means `--admission off`. While it is `unsized`, admission control "
                    "assumes a size.");
GV_METRIC(waiting_family, GAUGE, "gv_queue_waiting",
          "Requests queued by admission control, at this node or in the whole cluster.",
          .labels = {"key", "class", "scope"},
          .remark =
              "`scope` is `node` or `cluster`; the counts of other nodes are up to 250 ms old. A "
              "key has series from its first queued request until a minute after the last.");
GV_METRIC(longest_family, GAUGE, "gv_queue_longest_wait_seconds",
          "Queue time of the oldest queued request, at this node or in the whole cluster.",
          .labels = {"key", "scope"});
GV_METRIC(
    reason_family, GAUGE, "gv_queue_reason",
    "1 for the reason for which the first request in the cluster's queue is held.",
    .labels = {"key", "reason"},
    .remark = "`reason` is `memory`, `prefill`, `slots` or `turn`, as in `gv_queue_holds_total`.");
GV_METRIC(
    working_set_family, GAUGE, "gv_worker_working_set_ratio",
    "Working set of a worker (what runs there or has ended recently), as a share of its "
    "cache.",
    .labels = {"worker"},
    .remark =
        "Suspended sessions do not count. It is absent while the size of the cache is unknown.");
GV_METRIC(limit_family, GAUGE, "gv_worker_working_set_limit_ratio",
          "The share of its estimated cache above which a worker's sessions are suspended.",
          .labels = {"worker"});
GV_METRIC(horizon_family, GAUGE, "gv_worker_horizon_seconds",
          "For how long a prefix is worth keeping at a worker; 0: most prompts never return.",
          .labels = {"worker"});

#define SET(family, value, ...) gv_metric_set(GV_CELL(family, __VA_ARGS__), (value))

static void copy_queue(const struct gv_queue_view *view)
{
    for (enum gv_priority priority = 0; priority < GV_PRIORITY_COUNT; priority++) {
        SET(waiting_family, view->own[priority], view->key, gv_priority_name(priority), "node");
        SET(waiting_family, view->all[priority], view->key, gv_priority_name(priority), "cluster");
    }
    SET(longest_family, (double)view->own_longest_ms / 1000, view->key, "node");
    SET(longest_family, (double)view->longest_ms / 1000, view->key, "cluster");
    for (enum gv_hold_reason reason = GV_HOLD_NONE + 1; reason < GV_HOLD_COUNT; reason++) {
        SET(reason_family, view->reason == reason, view->key, gv_hold_name(reason));
    }
}

struct views {
    const struct gv_queue_view *items; /* borrowed; sorted by key */
    uint32_t count;
};

static int compare_key(const void *key, const void *view)
{
    return strcmp(key, ((const struct gv_queue_view *)view)->key);
}

/* For gv_metric_retain(), as the next one. */
static bool has_queue(const void *owner, const char *const *values)
{
    const struct views *views = owner;
    return views->count > 0 && bsearch(values[0], views->items, views->count, sizeof *views->items,
                                       compare_key) != NULL;
}

struct sizes {
    const struct gv_registry_view *view; /* borrowed, as the next one */
    const struct gv_load_table *load;
};

static bool is_sized(const void *owner, const char *const *values)
{
    const struct sizes *sizes = owner;
    const struct gv_worker *worker = gv_registry_find(sizes->view, gv_slice_text(values[0]));
    return worker != NULL && gv_load_belief(sizes->load, worker->index).is_sized;
}

static void copy_working_sets(const struct gv_proxy_shared *shared)
{
    const struct gv_registry_view *view = gv_registry_acquire(shared->registry);
    gv_metric_retain(&working_set_family, is_sized, &(struct sizes){view, shared->load});
    gv_metric_retain(&limit_family, is_sized, &(struct sizes){view, shared->load});
    gv_metric_retain(&horizon_family, is_sized, &(struct sizes){view, shared->load});
    for (uint32_t i = 0; i < view->count; i++) {
        struct working_set set;
        if (find_working_set(shared, &view->workers[i], &set)) {
            SET(working_set_family, set.share, view->workers[i].url);
            SET(limit_family, set.limit_share, view->workers[i].url);
            SET(horizon_family, (double)set.horizon_ms / 1000, view->workers[i].url);
        }
    }
    gv_registry_release(shared->registry, view);
}

void gv_queue_state_copy_metrics(const struct gv_proxy_shared *shared)
{
    enum state present = admission_of(shared).state;
    for (enum state state = 0; state < STATE_COUNT; state++) {
        SET(state_family, state == present, states[state].name);
    }
    uint32_t count;
    struct gv_queue_view *items = take_views(shared, &count);
    const struct views views = {items, count};
    gv_metric_retain(&waiting_family, has_queue, &views);
    gv_metric_retain(&longest_family, has_queue, &views);
    gv_metric_retain(&reason_family, has_queue, &views);
    for (uint32_t i = 0; i < count; i++) {
        copy_queue(&items[i]);
    }
    gv_mem_free(GV_MEM_GENERAL, items);
    copy_working_sets(shared);
}
