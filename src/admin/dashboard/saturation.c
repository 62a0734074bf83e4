/* saturation.c - see saturation.h. */
#include "admin/dashboard/saturation.h"

#include "admin/dashboard/dashboard.h"

#include <inttypes.h>
#include <stdio.h>

#define SLOW_FLEET_MAX 4 /* workers; among so few, one slow one is a large loss */

const char *gv_saturation_cause_name(enum gv_saturation_cause cause)
{
    static const char *const names[] = {"", "queue", "kv_memory", "slow_worker", "cache_misses"};
    return names[cause];
}

static uint64_t waiting_of(const struct gv_pressure *pressure)
{
    return pressure->engine_waiting + pressure->queued;
}

static double kv_usage_of(const struct gv_pressure *pressure)
{
    return pressure->kv_count > 0 ? pressure->kv_sum / pressure->kv_count : 0;
}

/* The causes that more engines would only hide come first. */
static enum gv_saturation_cause find_cause(const struct gv_pressure *pressure, bool is_saturated)
{
    uint64_t waiting = waiting_of(pressure);
    double share = is_saturated ? GV_SATURATION_END_SHARE : GV_SATURATION_BEGIN_SHARE;
    if (pressure->worker_count == 0 || waiting < (is_saturated ? 1 : GV_SATURATION_WAITING_MIN) ||
        (double)waiting < share * (double)pressure->running) {
        return GV_SATURATION_NONE;
    }
    if (pressure->worker_count > 1 && pressure->slowness >= GV_SATURATION_SLOWNESS &&
        (pressure->worker_count <= SLOW_FLEET_MAX || 2 * pressure->slowest_waiting >= waiting)) {
        return GV_SATURATION_SLOW_WORKER;
    }
    if (pressure->is_held_for_memory || kv_usage_of(pressure) >= GV_SATURATION_KV_FULL) {
        return GV_SATURATION_KV_MEMORY;
    }
    return 2 * pressure->missing_count >= pressure->worker_count ? GV_SATURATION_CACHE_MISSES
                                                                 : GV_SATURATION_QUEUE;
}

void gv_saturation_step(struct gv_saturation *state, const struct gv_pressure *pressure,
                        uint64_t now_ms)
{
    bool is_saturated = state->cause != GV_SATURATION_NONE;
    enum gv_saturation_cause cause = find_cause(pressure, is_saturated);
    bool is_ending = cause == GV_SATURATION_NONE;
    if (cause != state->cause) {
        if (!state->is_changing || state->is_ending != is_ending) {
            state->is_changing = true;
            state->is_ending = is_ending;
            state->changing_since_ms = now_ms;
        }
        if (now_ms - state->changing_since_ms <
            (is_ending ? GV_SATURATION_END_MS : GV_SATURATION_BEGIN_MS)) {
            return;
        }
        state->since_ms = is_saturated ? state->since_ms : state->changing_since_ms;
        state->cause = cause;
    }
    state->is_changing = false;
    state->evidence = *pressure;
}

/* As many as would run the waiting requests, each as many as the present ones do. */
static uint64_t more_engines(const struct gv_pressure *pressure)
{
    uint64_t running =
        pressure->running > pressure->worker_count ? pressure->running : pressure->worker_count;
    return (waiting_of(pressure) * pressure->worker_count + running - 1) / running;
}

static void describe_cause(const struct gv_saturation *state, char *text, size_t size)
{
    const struct gv_pressure *seen = &state->evidence;
    if (state->cause == GV_SATURATION_SLOW_WORKER) {
        (void)snprintf(text, size, "A worker takes %.1f times as long for a token", seen->slowness);
    } else if (state->cause == GV_SATURATION_CACHE_MISSES) {
        (void)snprintf(text, size, "%u of %u workers miss prefixes that they should hold",
                       seen->missing_count, seen->worker_count);
    } else if (state->cause == GV_SATURATION_QUEUE) {
        (void)snprintf(text, size, "Requests queue");
    } else if (kv_usage_of(seen) >= GV_SATURATION_KV_FULL) {
        (void)snprintf(text, size, "KV memory is %.0f%% full", 100 * kv_usage_of(seen));
    } else {
        (void)snprintf(text, size, "The prompts in use fill the KV memory");
    }
}

json_t *gv_saturation_json(const struct gv_saturation *state, uint64_t now_ms)
{
    const struct gv_pressure *seen = &state->evidence;
    if (state->cause == GV_SATURATION_NONE) {
        return NULL;
    }
    char why[100];
    char remedy[sizeof seen->slowest + 100];
    uint64_t more = more_engines(seen);
    describe_cause(state, why, sizeof why);
    if (state->cause == GV_SATURATION_SLOW_WORKER) {
        (void)snprintf(remedy, sizeof remedy, "Look at %s, or replace it.", seen->slowest);
    } else {
        (void)snprintf(
            remedy, sizeof remedy, "%s %" PRIu64 " engine%s to the %u%s.",
            state->cause == GV_SATURATION_CACHE_MISSES ? "Give them larger caches, or add" : "Add",
            more, more == 1 ? "" : "s", seen->worker_count,
            state->cause == GV_SATURATION_KV_MEMORY ? ", or give them more KV memory" : "");
    }
    json_t *json = json_pack(
        "{s:s, s:o, s:o, s:I, s:I}", "cause", gv_saturation_cause_name(state->cause), "evidence",
        json_sprintf("%s: %" PRIu64 " wait at engines and %" PRIu64 " at routers, %" PRIu64 " run.",
                     why, seen->engine_waiting, seen->queued, seen->running),
        "remedy", gv_dashboard_text(remedy), "since_ms",
        (json_int_t)(now_ms > state->since_ms ? now_ms - state->since_ms : 0), "more_engines",
        (json_int_t)more);
    if (state->cause == GV_SATURATION_SLOW_WORKER) {
        json_object_set_new(json, "worker", gv_dashboard_text(seen->slowest));
    }
    return json;
}
