/* saturation.c - see saturation.h. */
#include "grapevine/diagnosis/saturation.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>

#define SLOW_FLEET_MAX 4 /* workers; among so few, one slow one is a large loss */
/* The signs of a cause come and go, as KV use does with each request that ends. So a cause is named
 * from a share of the recent steps on, and until that has fallen well below. */
#define STEP_WEIGHT 0.2
#define NAMED_SHARE 0.35
#define KEPT_SHARE  0.1

const char *gv_saturation_cause_name(enum gv_saturation_cause cause)
{
    static const char *const names[] = {"", "queue", "kv_memory", "cache_misses", "slow_worker"};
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

/* The share of one engine's memory that a running request takes on average. */
static double kv_share_of_request(const struct gv_pressure *pressure)
{
    return pressure->running > 0
               ? kv_usage_of(pressure) * pressure->worker_count / (double)pressure->running
               : 0;
}

/* Where requests are large, the memory is full long before 100 %: one more would not fit. */
static bool is_kv_full(const struct gv_pressure *pressure)
{
    return kv_usage_of(pressure) + kv_share_of_request(pressure) >= GV_SATURATION_KV_FULL;
}

static bool has_queue(const struct gv_pressure *pressure, bool is_saturated)
{
    uint64_t waiting = waiting_of(pressure);
    double share = is_saturated ? GV_SATURATION_END_SHARE : GV_SATURATION_BEGIN_SHARE;
    return pressure->worker_count > 0 &&
           waiting >= (is_saturated ? 1 : GV_SATURATION_WAITING_MIN) &&
           (double)waiting >= share * (double)pressure->running &&
           pressure->wait_ms >=
               (is_saturated ? GV_SATURATION_END_WAIT_MS : GV_SATURATION_BEGIN_WAIT_MS);
}

/* Of the slowest worker, over the mean of the others. */
static double slowness_of(const struct gv_pressure *pressure)
{
    double others = pressure->slowness_sum - pressure->slowness;
    return others > 0 ? pressure->slowness * (pressure->worker_count - 1) / others : 1;
}

/* Under a policy that ignores load, prompts are always queued at a slow worker, so outlier
 * detection gets no samples. It then shows by the requests that pile up there alone. */
static bool has_laggard(const struct gv_pressure *pressure)
{
    uint64_t held = pressure->slowest_running + pressure->slowest_waiting;
    uint64_t others = pressure->running + pressure->engine_waiting - held;
    bool has_most = 2 * pressure->slowest_waiting >= waiting_of(pressure);
    if (slowness_of(pressure) >= GV_SATURATION_SLOWNESS) {
        return has_most || pressure->worker_count <= SLOW_FLEET_MAX;
    }
    return !pressure->follows_caches && has_most &&
           held * (pressure->worker_count - 1) >= GV_SATURATION_BACKLOG * others;
}

static enum gv_saturation_cause find_cause(const struct gv_pressure *pressure)
{
    if (pressure->worker_count > 1 && has_laggard(pressure)) {
        return GV_SATURATION_SLOW_WORKER;
    }
    if (is_kv_full(pressure)) {
        return GV_SATURATION_KV_MEMORY;
    }
    /* Routers also hold requests for memory when they have found a cache to be too small. */
    return 2 * pressure->missing_count >= pressure->worker_count ? GV_SATURATION_CACHE_MISSES
           : pressure->is_held_for_memory                        ? GV_SATURATION_KV_MEMORY
                                                                 : GV_SATURATION_QUEUE;
}

/* A plain queue is what is left when no other cause has been seen lately. */
static bool is_worth_naming(const struct gv_saturation *state, enum gv_saturation_cause shown)
{
    for (size_t i = GV_SATURATION_QUEUE + 1; i < GV_SATURATION_CAUSE_COUNT; i++) {
        if (shown == GV_SATURATION_QUEUE && state->shares[i] >= KEPT_SHARE) {
            return false;
        }
    }
    return true;
}

/* Memory lacks for running requests, or for sessions between their turns. Both show in turn under
 * one load, so the one that is named stays until it has become rare. */
static bool renews_evidence(const struct gv_saturation *state, const struct gv_pressure *pressure)
{
    bool was_full = is_kv_full(&state->evidence);
    return state->cause != GV_SATURATION_KV_MEMORY || is_kv_full(pressure) == was_full ||
           (was_full ? state->full_share : 1 - state->full_share) < KEPT_SHARE;
}

/* Only a cause that this step shows is taken up, so there is evidence for it. */
static void name_cause(struct gv_saturation *state, const struct gv_pressure *pressure,
                       enum gv_saturation_cause shown)
{
    enum gv_saturation_cause before = state->cause;
    if (state->cause == GV_SATURATION_NONE ||
        (state->shares[state->cause] < KEPT_SHARE && is_worth_naming(state, shown)) ||
        (shown > state->cause && state->shares[shown] >= NAMED_SHARE)) {
        state->cause = shown;
    }
    if (state->cause == shown && (shown != before || renews_evidence(state, pressure))) {
        state->evidence = *pressure;
    }
}

void gv_saturation_step(struct gv_saturation *state, const struct gv_pressure *pressure,
                        uint64_t now_ms)
{
    bool is_saturated = state->cause != GV_SATURATION_NONE;
    enum gv_saturation_cause shown =
        has_queue(pressure, is_saturated) ? find_cause(pressure) : GV_SATURATION_NONE;
    bool is_changing = is_saturated == (shown == GV_SATURATION_NONE);
    if (is_changing && !state->is_changing) {
        state->changing_since_ms = now_ms;
    }
    state->is_changing = is_changing;
    bool is_due = is_changing && now_ms - state->changing_since_ms >=
                                     (is_saturated ? GV_SATURATION_END_MS : GV_SATURATION_BEGIN_MS);
    if (shown == GV_SATURATION_NONE) {
        if (is_due || !is_saturated) {
            *state = (struct gv_saturation){.cause = GV_SATURATION_NONE};
        }
        return;
    }
    for (size_t i = GV_SATURATION_QUEUE; i < GV_SATURATION_CAUSE_COUNT; i++) {
        state->shares[i] += STEP_WEIGHT * ((i == shown) - state->shares[i]);
    }
    if (shown == GV_SATURATION_KV_MEMORY) {
        double weight = state->cause == shown ? STEP_WEIGHT : 1;
        state->full_share += weight * (is_kv_full(pressure) - state->full_share);
    }
    if (is_due) {
        state->since_ms = state->changing_since_ms;
        state->is_changing = false;
    }
    if (is_due || is_saturated) {
        name_cause(state, pressure, shown);
    }
}

static const char *summary_of(const struct gv_saturation *state)
{
    static const char *const summaries[] = {"", "requests queue up", "no room in the KV cache",
                                            "prompts miss the cache", "a worker is slow"};
    return state->cause == GV_SATURATION_KV_MEMORY && !is_kv_full(&state->evidence)
               ? "more sessions than the caches hold"
               : summaries[state->cause];
}

static void describe_cause(const struct gv_saturation *state, char *text, size_t size)
{
    const struct gv_pressure *seen = &state->evidence;
    if (state->cause == GV_SATURATION_SLOW_WORKER && slowness_of(seen) >= GV_SATURATION_SLOWNESS) {
        (void)snprintf(text, size, "A worker takes %.1f times as long for a token",
                       slowness_of(seen));
    } else if (state->cause == GV_SATURATION_SLOW_WORKER) {
        (void)snprintf(text, size, "One worker falls behind while the others keep up");
    } else if (state->cause == GV_SATURATION_CACHE_MISSES) {
        (void)snprintf(text, size, "%u of %u workers cannot keep the prefixes that return",
                       seen->missing_count, seen->worker_count);
    } else if (state->cause == GV_SATURATION_QUEUE) {
        (void)snprintf(text, size, "Requests queue");
    } else if (is_kv_full(seen)) {
        (void)snprintf(text, size,
                       "KV cache is %.0f%% full, and one more request would take %.0f%%",
                       100 * kv_usage_of(seen), fmax(100 * kv_share_of_request(seen), 1));
    } else {
        (void)snprintf(text, size,
                       "Sessions keep their prompts cached between turns, which \"KV cache usage\" "
                       "does not count, and new ones would evict them");
    }
}

static uint32_t more_engines(struct gv_engine_counts engines)
{
    return engines.needed > engines.ready ? engines.needed - engines.ready : 0;
}

/* The need is a mean, so at the beginning of a burst it may not yet exceed what is there. */
static void describe_remedy(const struct gv_saturation *state, struct gv_engine_counts engines,
                            char *text, size_t size)
{
    uint32_t more = more_engines(engines);
    char added[64] = "engines if it lasts";
    if (more > 0) {
        (void)snprintf(added, sizeof added, "%u engine%s to the %u", more, more == 1 ? "" : "s",
                       engines.ready);
    }
    if (state->cause == GV_SATURATION_SLOW_WORKER &&
        slowness_of(&state->evidence) < GV_SATURATION_SLOWNESS) {
        (void)snprintf(text, size, "Look at %s, or use a --policy that follows load.",
                       state->evidence.slowest);
    } else if (state->cause == GV_SATURATION_SLOW_WORKER) {
        (void)snprintf(text, size, "Repair or replace %s, or add %s.", state->evidence.slowest,
                       added);
    } else if (state->cause == GV_SATURATION_CACHE_MISSES) {
        (void)snprintf(text, size, "Check that prefix caching is on and has room, or add %s.",
                       added);
    } else if (state->cause == GV_SATURATION_KV_MEMORY && engines.host_cache_tokens > 0 &&
               engines.ready > 0) {
        uint32_t ratio = (engines.needed + engines.ready - 1) / engines.ready;
        (void)snprintf(
            text, size,
            "Give each engine a cache in host memory of %" PRIu64
            "k tokens, about %u times its KV memory (SGLang: --enable-hierarchical-cache "
            "--hicache-ratio %u; vLLM: --kv-offloading-size, in GiB), or add %s.",
            engines.host_cache_tokens / 1000 + 1, ratio, ratio, added);
    } else {
        (void)snprintf(text, size, "Add %s%s.", added,
                       state->cause == GV_SATURATION_KV_MEMORY ? ", or give them more KV memory"
                                                               : "");
    }
}

const struct gv_report_saturation *
gv_saturation_describe(struct gv_report_memory *memory, const struct gv_saturation *state,
                       const char *key, struct gv_engine_counts engines, uint64_t now_ms)
{
    const struct gv_pressure *seen = &state->evidence;
    if (state->cause == GV_SATURATION_NONE) {
        return NULL;
    }
    char why[160];
    char remedy[sizeof seen->slowest + 320];
    describe_cause(state, why, sizeof why);
    describe_remedy(state, engines, remedy, sizeof remedy);
    struct gv_report_saturation saturation = {
        .key = gv_report_text(memory, key),
        .cause = gv_saturation_cause_name(state->cause),
        .summary = summary_of(state),
        .evidence = gv_report_print(
            memory, "%s: %" PRIu64 " wait at engines and %" PRIu64 " at nodes, %" PRIu64 " run.",
            why, seen->engine_waiting, seen->queued, seen->running),
        .remedy = gv_report_text(memory, remedy),
        .since_ms = now_ms > state->since_ms ? now_ms - state->since_ms : 0,
        .more_engines = more_engines(engines),
        .worker = state->cause == GV_SATURATION_SLOW_WORKER ? gv_report_text(memory, seen->slowest)
                                                            : nullptr};
    saturation.text =
        gv_report_print(memory, "%s has been saturated for %" PRIu64 " s. %s %s", saturation.key,
                        saturation.since_ms / 1000, saturation.evidence, saturation.remedy);
    return GV_REPORT_COPY(memory, &saturation);
}
