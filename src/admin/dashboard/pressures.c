/* pressures.c - see pressures.h. */
#include "admin/dashboard/pressures.h"

#include "admin/api/queue_state.h"
#include "grapevine/base/metric.h"
#include "grapevine/net/loop.h"
#include "grapevine/routing/admission/queues.h"
#include "grapevine/routing/estimation/demand.h"

#include "grapevine/base/decay.h"
#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/health/outlier.h"
#include <math.h>
#include <stdio.h>
#include <string.h>

#define PACE_FADE 0.7 /* with each tick */

/* How quickly the engines of a model get through their requests. */
struct pace {
    uint64_t own_count; /* this node's requests at them, at this tick as the next two */
    double expected_ms; /* the sum of the times for which waiting requests should wait */
    double ended;       /* attempts of this node since its start */
    double last_ended;  /* at the tick before, if `last_at_ms` is above 0 */
    uint64_t last_at_ms;
    double recent_request_ms; /* fading sums: the time that this node's requests spent there, ... */
    double recent_ended;      /* ... and how many of them ended */
};

struct model {
    char key[GV_KEY_MAX];
    struct gv_pressure now;
    struct pace pace;
    struct gv_engine_counts engines;
    struct gv_saturation saturation;
};

GV_METRIC(saturated_family, GAUGE, "gv_model_saturated",
          "1 for the cause for which a model is saturated; absent while it is not.",
          .labels = {"key", "cause"},
          .remark = "`cause` is `slow_worker`, `kv_memory`, `cache_misses` or `queue`; see "
                    "[troubleshooting.md](../monitor/troubleshooting.md#high-ttft).");

static bool is_present_cause(const void *owner, const char *const *values)
{
    const struct gv_pressures *pressures = owner;
    const struct model *model = gv_map_find(&pressures->models, gv_slice_text(values[0]));
    return model != NULL &&
           strcmp(gv_saturation_cause_name(model->saturation.cause), values[1]) == 0;
}

void gv_pressures_init(struct gv_pressures *pressures)
{
    uint64_t secret[2];
    gv_random_bytes(secret, sizeof secret);
    gv_map_init(&pressures->models, GV_MEM_GENERAL, 2 * GV_WORKERS_MAX, secret);
}

void gv_pressures_deinit(struct gv_pressures *pressures)
{
    gv_map_deinit_with_values(&pressures->models, GV_MEM_GENERAL);
}

static struct gv_slice key_of(const struct gv_worker *worker, uint32_t model, char key[GV_KEY_MAX])
{
    (void)snprintf(key, GV_KEY_MAX, "%s::%s", gv_pool_name(worker->pool),
                   model < worker->model_count ? worker->models[model] : "");
    return gv_slice_text(key);
}

/* NULL: out of memory. */
static struct model *find_or_add(struct gv_pressures *pressures, const struct gv_worker *worker)
{
    char text[GV_KEY_MAX];
    struct gv_slice key = key_of(worker, 0, text);
    struct model *model = gv_map_find(&pressures->models, key);
    if (model != NULL) {
        return model;
    }
    model = gv_mem_new(GV_MEM_GENERAL, sizeof *model);
    if (model == NULL || gv_map_put(&pressures->models, key, model) != GV_OK) {
        gv_mem_free(GV_MEM_GENERAL, model);
        return NULL;
    }
    memcpy(model->key, text, key.len + 1);
    return model;
}

/* The queues of the worker's model and of its adapters. */
static void add_queues(struct gv_pressure *sum, const struct gv_proxy_shared *shared,
                       const struct gv_worker *worker)
{
    for (uint32_t i = 0; shared->queues != NULL && i < worker->model_count; i++) {
        char key[GV_KEY_MAX];
        struct gv_queue_view view;
        (void)key_of(worker, i, key);
        if (gv_queues_view(shared->queues, key, gv_clock_wall_ms(), &view)) {
            for (size_t priority = 0; priority < GV_PRIORITY_COUNT; priority++) {
                sum->queued += view.all[priority];
            }
            sum->wait_ms = fmax(sum->wait_ms, (double)view.longest_ms);
            sum->is_held_for_memory = sum->is_held_for_memory || view.reason == GV_HOLD_MEMORY;
        }
    }
}

/* For how long a request waits behind `waiting` others, by the speed that the cluster has learnt.
 */
static double expected_wait_ms(const struct gv_service_time *service, const struct gv_load *load,
                               uint64_t running, uint64_t waiting)
{
    double places = fmax((double)running, 1);
    double context_bytes = (double)(load->own_kv_bytes + load->remote_kv_bytes) * places /
                           fmax((double)gv_load_sequences(*load), places);
    double answer_ms =
        service->answer_tokens * gv_service_token_ms(service, places - 1, context_bytes);
    return answer_ms * (double)waiting / places +
           (double)(load->own_bytes + load->remote_bytes) / service->prefill_bytes_per_ms;
}

/* The estimate of the size falls only when histories miss, so a low one shows by itself that the
 * cache is short. Reuse cannot confirm that, because the horizon in which it counts falls too. */
static bool is_cache_short(const struct gv_proxy_shared *shared, const struct gv_worker *worker)
{
    struct gv_load_belief belief = gv_load_belief(shared->load, worker->index);
    bool has_reuse = gv_swap_has_reuse(shared->load, worker->index);
    if (has_reuse && (belief.is_uncached || gv_load_is_cache_off(shared->load, worker->index))) {
        return true;
    }
    if (!gv_swap_is_size_binding(shared->load, worker->index)) {
        return false;
    }
    if (!belief.is_unsized && belief.trust_permille <= GV_TRUST_FULL * GV_SATURATION_TRUST) {
        return true;
    }
    /* The cache may be larger than the engine says, so an overflow counts only with misses. */
    return has_reuse && gv_contention_of(shared->load, worker->index) > GV_SATURATION_CONTENTION &&
           gv_queue_state_working_set(shared, worker).working_set_share.value >=
               GV_SATURATION_OVERFLOW;
}

/* Each data-parallel rank has its own cache. Half of them speak for the engine. */
static bool are_caches_short(const struct gv_proxy_shared *shared, const struct gv_worker *worker)
{
    uint32_t count = 0;
    GV_EACH_TARGET(worker, target)
    {
        count += is_cache_short(shared, target);
    }
    return count > 0 && 2 * count >= worker->rank_count;
}

static void add_worker(struct model *model, const struct gv_proxy_shared *shared,
                       const struct gv_worker *worker, uint64_t now_ms)
{
    struct gv_pressure *sum = &model->now;
    struct gv_load load = gv_load_get(shared->load, worker->index);
    struct gv_load_belief belief = gv_load_belief(shared->load, worker->index);
    struct gv_load_report report;
    uint64_t held = (uint64_t)load.own_count + load.remote_count;
    uint64_t waiting = 0;
    uint64_t stale_ms = shared->config->load_monitor_interval_ms * GV_LOAD_STALE_INTERVALS;
    if (gv_load_heard(shared->load, worker->index, &report) && now_ms <= report.at_ms + stale_ms) {
        /* The routers' count is newer than the report: a burst that has ended waits no more. */
        held += gv_load_reported_surplus(load, &report);
        waiting = held > report.running ? held - report.running : 0;
        waiting = waiting < report.waiting ? waiting : report.waiting;
        held = waiting > 0 ? waiting + report.running : held;
        if (report.usage_permille != GV_LOAD_USAGE_UNKNOWN) {
            sum->kv_count += 1;
            sum->kv_sum += report.usage_permille / 1000.0;
        }
    }
    sum->follows_caches = gv_policy_uses_trie(shared->policies[worker->pool]);
    sum->worker_count += 1;
    sum->running += held - waiting;
    sum->engine_waiting += waiting;
    model->pace.own_count += load.own_count;
    model->pace.expected_ms +=
        (double)waiting * expected_wait_ms(&belief.service, &load, held - waiting, waiting);
    if (waiting + sum->queued > 0) {
        sum->missing_count += are_caches_short(shared, worker);
    }
    double slowness = fmax(gv_outlier_get(shared->load, worker->index).slow_ratio, 1);
    sum->slowness_sum += slowness;
    if (slowness > sum->slowness || (slowness == sum->slowness && waiting > sum->slowest_waiting)) {
        sum->slowness = slowness;
        sum->slowest_running = held - waiting;
        sum->slowest_waiting = waiting;
        (void)snprintf(sum->slowest, sizeof sum->slowest, "%.255s", worker->url);
    }
}

struct ended_reader {
    struct gv_pressures *pressures;
    const struct gv_registry_view *view;
};

static void add_ended(void *owner, const char *const *values, const struct gv_metric *cell)
{
    const struct ended_reader *reader = owner;
    double count = gv_metric_value(cell);
    const struct gv_worker *worker =
        count > 0 ? gv_registry_find(reader->view, gv_slice_text(values[0])) : NULL;
    char key[GV_KEY_MAX];
    struct model *model =
        worker != NULL ? gv_map_find(&reader->pressures->models, key_of(worker, 0, key)) : NULL;
    if (model != NULL) {
        model->pace.ended += count;
    }
}

/* Engines do not say for how long requests wait. By Little's law, that is the time which this
 * node's requests spend there, times the share of requests that wait. A node that has sent none
 * relies on the learnt speed, which knows nothing of embeddings and lags behind a change of load.
 */
static double engine_wait_ms(struct pace *pace, const struct gv_pressure *now, uint64_t now_ms)
{
    double waiting = (double)now->engine_waiting;
    if (now->engine_waiting == 0) {
        *pace = (struct pace){.own_count = 0};
        return 0;
    }
    if (pace->last_at_ms > 0) {
        pace->recent_request_ms = gv_decay(pace->recent_request_ms, PACE_FADE,
                                           (double)(pace->own_count * (now_ms - pace->last_at_ms)));
        pace->recent_ended =
            gv_decay(pace->recent_ended, PACE_FADE, fmax(pace->ended - pace->last_ended, 0));
    }
    pace->last_ended = pace->ended;
    pace->last_at_ms = now_ms;
    if (pace->own_count == 0 || pace->recent_request_ms <= 0) {
        return pace->expected_ms / waiting;
    }
    return pace->recent_request_ms / fmax(pace->recent_ended, 0.1) * waiting /
           (waiting + (double)now->running);
}

/* The need of the models of `worker`: that of its first one, and of its adapters. */
static struct gv_engine_counts count_engines(const struct gv_admin_parts *parts,
                                             const struct gv_worker *worker)
{
    double needed = 0;
    uint32_t ready = 0;
    bool is_by_size = false;
    double sessions = 0;
    double used = 0; /* the share of the fleet that these take */
    uint64_t host_cache_tokens = 0;
    for (uint32_t i = 0; i == 0 || i < worker->model_count; i++) {
        const char *model = worker->model_count > 0 ? worker->models[i] : GV_MODEL_UNKNOWN;
        const struct gv_need *need =
            gv_demand_find(parts->demand, worker->pool, gv_slice_text(model));
        if (need != NULL) {
            needed += need->parts[need->deciding];
            sessions += need->sessions;
            used += need->carried_sessions > 0 ? need->sessions / need->carried_sessions : 0;
            host_cache_tokens += need->host_cache_tokens;
            is_by_size = is_by_size || need->deciding == GV_DEMAND_WORKING_SET;
            ready = i == 0 ? need->ready_engines : ready;
        }
    }
    /* With the true speed, prefill might decide even where it does not now. */
    struct gv_load_belief belief = gv_load_belief(parts->shared->load, worker->index);
    bool is_assumed = (!belief.has_prefill_speed && worker->pool != GV_POOL_DECODE) ||
                      (is_by_size && !belief.is_sized);
    return (struct gv_engine_counts){.needed = (uint32_t)fmin(ceil(needed), UINT32_MAX),
                                     .ready = ready,
                                     .is_assumed = is_assumed && needed > 0,
                                     .sessions = (uint64_t)round(sessions),
                                     .carried_sessions = used > 0 ? (uint64_t)(sessions / used) : 0,
                                     .host_cache_tokens = host_cache_tokens};
}

static void measure(struct gv_pressures *pressures, const struct gv_admin_parts *parts,
                    uint64_t now_ms)
{
    const struct gv_proxy_shared *shared = parts->shared;
    const struct gv_registry_view *view = gv_registry_acquire(shared->registry);
    bool has_engine_queue = false;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        struct model *model =
            worker->state == GV_WORKER_READY ? find_or_add(pressures, worker) : NULL;
        if (model == NULL) {
            continue;
        }
        if (model->now.worker_count == 0) {
            add_queues(&model->now, shared, worker);
            model->engines = count_engines(parts, worker);
        }
        add_worker(model, shared, worker, now_ms);
        has_engine_queue = has_engine_queue || model->now.engine_waiting > 0;
    }
    if (has_engine_queue) {
        gv_metric_each("gv_worker_requests_total", add_ended,
                       &(struct ended_reader){pressures, view});
    }
    gv_registry_release(shared->registry, view);
}

void gv_pressures_tick(struct gv_pressures *pressures, const struct gv_admin_parts *parts)
{
    uint64_t now_ms = gv_clock_us() / 1000;
    struct gv_slice key;
    void *value;
    for (size_t at = 0; gv_map_next(&pressures->models, &at, &key, &value);) {
        struct model *model = value;
        model->now = (struct gv_pressure){.worker_count = 0};
        model->pace.own_count = 0;
        model->pace.expected_ms = 0;
        model->pace.ended = 0;
    }
    measure(pressures, parts, now_ms);
    for (size_t at = 0; gv_map_next(&pressures->models, &at, &key, &value);) {
        struct model *model = value;
        model->now.wait_ms += engine_wait_ms(&model->pace, &model->now, now_ms);
        gv_saturation_step(&model->saturation, &model->now, now_ms);
        if (model->now.worker_count == 0) {
            gv_mem_free(GV_MEM_GENERAL, gv_map_take(&pressures->models, key));
        } else if (model->saturation.cause != GV_SATURATION_NONE) {
            gv_metric_set(GV_CELL(saturated_family, model->key,
                                  gv_saturation_cause_name(model->saturation.cause)),
                          1);
        }
    }
    gv_metric_retain(&saturated_family, is_present_cause, pressures);
}

void gv_pressures_describe(struct gv_report_memory *memory, const struct gv_admin_parts *parts,
                           const struct gv_worker *worker, struct gv_report_group *group)
{
    struct gv_engine_counts engines = count_engines(parts, worker);
    group->engines_needed = engines.needed;
    group->engines_needed_assumed = engines.is_assumed;
    group->active_sessions = engines.sessions;
    group->carried_sessions = engines.carried_sessions;
    char key[GV_KEY_MAX];
    const struct model *model = gv_map_find(&parts->pressures->models, key_of(worker, 0, key));
    if (model == NULL) {
        return;
    }
    const struct gv_pressure *now = &model->now;
    group->engine_waiting = gv_known_count(now->engine_waiting);
    group->queued = gv_known_count(now->queued);
    if (now->kv_count > 0) {
        group->kv_usage = gv_known_number(now->kv_sum / now->kv_count);
    }
    group->saturation = gv_saturation_describe(memory, &model->saturation, model->key, engines,
                                               gv_clock_us() / 1000);
}

struct gv_report_levels gv_pressures_levels(const struct gv_pressures *pressures)
{
    struct gv_report_levels levels = {.engine_waiting = gv_known_number(0)};
    struct gv_slice key;
    void *model;
    for (size_t at = 0; gv_map_next(&pressures->models, &at, &key, &model);) {
        const struct gv_pressure *now = &((const struct model *)model)->now;
        levels.engine_waiting.value += (double)now->engine_waiting;
        if (now->kv_count > 0) {
            levels.kv_usage =
                gv_known_number(fmax(levels.kv_usage.value, now->kv_sum / now->kv_count));
        }
    }
    return levels;
}

struct gv_report_saturation_list gv_pressures_saturated(struct gv_report_memory *memory,
                                                        const struct gv_pressures *pressures)
{
    struct gv_report_saturation_list list = {};
    struct gv_slice key;
    void *value;
    for (size_t at = 0; gv_map_next(&pressures->models, &at, &key, &value);) {
        const struct model *model = value;
        const struct gv_report_saturation *saturation = gv_saturation_describe(
            memory, &model->saturation, model->key, model->engines, gv_clock_us() / 1000);
        if (saturation != nullptr) {
            GV_REPORT_APPEND(memory, &list, saturation);
        }
    }
    return list;
}
