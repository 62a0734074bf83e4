/*
 * engines.c - findings about engines that respond, but lack something; see observers.h.
 *
 * They rest on the traffic that passes anyway. `vinectl doctor` finds more, by asking the engines.
 */
#include "admin/observers/observers.h"

#include "admin/dashboard/figures.h"
#include "grapevine/base/metric.h"
#include "grapevine/engines/engine.h"
#include "grapevine/routing/health/outlier.h"
#include "grapevine/routing/workers/loopback.h"

#define ANSWERS_MIN    10      /* of a worker in the window, before anything is concluded */
#define ERROR_SHARE    0.1     /* of its attempts, as in the alert GrapevineWorkerErrors */
#define REJECTED_SHARE 0.5     /* of its attempts, while another worker has a tenth of that */
#define REUSE_SHARE    0.25    /* of the node's prompt blocks; with so many, hits must show */
#define SLOW_FIRST_MS  500.0   /* below such first tokens, the prefill speed hardly matters */
#define IDS_MEMORY_MS  3600000 /* streams break rarely, so the evidence is kept for long */

struct evidence {
    struct gv_figures counts; /* in the window */
    uint64_t ignored_ids_at_ms;
};

/* What is known of all workers. */
struct survey {
    const struct gv_proxy_shared *shared;
    const struct gv_registry_view *view;
    struct evidence *workers; /* one for each of `view`, in its order */
    const struct gv_report_faults *causes;
    bool has_reuse;
};

static struct evidence *evidence_of(const struct survey *survey, const struct gv_worker *worker)
{
    return &survey->workers[worker - survey->view->workers];
}

static void read_ignored(void *owner, const char *const *values, const struct gv_metric *cell)
{
    const struct survey *survey = owner;
    const struct gv_worker *worker = gv_registry_find(survey->view, gv_slice_text(values[0]));
    if (worker != nullptr) {
        evidence_of(survey, worker)->ignored_ids_at_ms = (uint64_t)(1000 * gv_metric_value(cell));
    }
}

/* An engine that has become ready since then may have been given the flag. */
static bool has_ignored_ids(const struct survey *survey, const struct gv_worker *worker)
{
    uint64_t at_ms = evidence_of(survey, worker)->ignored_ids_at_ms;
    return at_ms > worker->ready_since_ms && gv_clock_wall_ms() < at_ms + IDS_MEMORY_MS;
}

static bool hides_load(const struct gv_proxy_shared *shared, const struct gv_worker *worker)
{
    struct gv_load_report report;
    uint64_t patience_ms = shared->config->load_monitor_interval_ms * GV_LOAD_STALE_INTERVALS;
    return patience_ms > 0 && gv_engine_find(worker->runtime)->flags.load.name != NULL &&
           gv_clock_wall_ms() > worker->ready_since_ms + patience_ms &&
           !gv_load_heard(shared->load, worker->index, &report);
}

/* -1: it has had too few requests. */
static double rejected_share(const struct survey *survey, const struct gv_worker *worker)
{
    double requests = evidence_of(survey, worker)->counts.of[GV_FIGURE_REQUESTS];
    return requests >= ANSWERS_MIN
               ? gv_failures_of_worker(&survey->causes->client, worker->url) / requests
               : -1;
}

static bool is_peer(const struct gv_worker *worker, const struct gv_worker *other)
{
    return other->pool == worker->pool && worker->model_count > 0 &&
           gv_worker_serves(other, gv_slice_text(worker->models[0]));
}

static bool rejects_alone(const struct survey *survey, const struct gv_worker *worker)
{
    if (rejected_share(survey, worker) < REJECTED_SHARE) {
        return false;
    }
    for (uint32_t i = 0; i < survey->view->count; i++) {
        const struct gv_worker *other = &survey->view->workers[i];
        double share = is_peer(worker, other) ? rejected_share(survey, other) : -1;
        if (share >= 0 && share < REJECTED_SHARE / 10) {
            return true;
        }
    }
    return false;
}

static bool has_slow_first_tokens(const struct gv_figures *counts)
{
    return gv_figures_first_token_ms(counts, 0.5).value >= SLOW_FIRST_MS;
}

/* The estimator takes a minute to conclude this, since it first tries smaller sizes. */
static bool misses_everything(const struct gv_figures *counts)
{
    return counts->of[GV_FIGURE_CACHED_TOKENS] <= 0 &&
           counts->of[GV_FIGURE_PREDICTED_TOKENS] >
               REUSE_SHARE * counts->of[GV_FIGURE_CACHEABLE_TOKENS];
}

static void examine(const struct survey *survey, const struct gv_worker *worker,
                    bool lacks[GV_FINDING_COUNT])
{
    struct gv_load_table *load = survey->shared->load;
    struct gv_load_belief belief = gv_load_belief(load, worker->index);
    const struct gv_figures counts = evidence_of(survey, worker)->counts;
    bool computes_prompts = worker->pool != GV_POOL_DECODE;
    bool is_off = gv_load_is_cache_off(load, worker->index);
    /* The policy sends such workers few requests, so these need no recent ones. */
    lacks[GV_FINDING_SLOW] = gv_outlier_get(load, worker->index).slow_ratio > 0;
    lacks[GV_FINDING_STALLED] = gv_outlier_get(load, worker->index).stalled_s > 0;
    lacks[GV_FINDING_IGNORES_IDS] = has_ignored_ids(survey, worker);
    lacks[GV_FINDING_NO_CACHE] = computes_prompts && belief.is_uncached && !is_off;
    if (counts.of[GV_FIGURE_REQUESTS] < ANSWERS_MIN) {
        return;
    }
    double hidden =
        counts.of[GV_FIGURE_FAILED] - gv_failures_of_worker(&survey->causes->service, worker->url);
    lacks[GV_FINDING_HIDDEN_ERRORS] =
        hidden >= GV_FINDINGS_REQUESTS_MIN && hidden >= ERROR_SHARE * counts.of[GV_FIGURE_REQUESTS];
    lacks[GV_FINDING_REJECTS] = rejects_alone(survey, worker);
    lacks[GV_FINDING_NO_LOAD] = hides_load(survey->shared, worker);
    /* Engines for embeddings generate nothing, and often have no prefix cache. */
    if (!computes_prompts ||
        (worker->pool == GV_POOL_REGULAR && counts.of[GV_FIGURE_OUTPUT_TOKENS] <= 0)) {
        return;
    }
    lacks[GV_FINDING_NO_CACHE] = belief.is_uncached || is_off || misses_everything(&counts);
    lacks[GV_FINDING_NO_CACHED_TOKENS] = survey->has_reuse && !lacks[GV_FINDING_NO_CACHE] &&
                                         counts.of[GV_FIGURE_UNREPORTED_TOKENS] > 0;
    lacks[GV_FINDING_SILENT_EVENTS] =
        belief.events == GV_EVENTS_SILENT && !lacks[GV_FINDING_NO_CACHE];
    lacks[GV_FINDING_ASSUMED_SPEED] = !belief.has_prefill_speed && has_slow_first_tokens(&counts);
}

struct gv_report_observation gv_findings_observe_engine(struct gv_report_memory *memory,
                                                        enum gv_finding_id id,
                                                        const struct gv_engine_flag *flag,
                                                        const char *subject, const char *detail)
{
    struct gv_report_observation seen = gv_observation(memory, id, subject, detail);
    const char *more = seen.remedy;
    if (flag != nullptr && flag->name == nullptr) {
        seen.level = "note";
        seen.flag = nullptr;
        seen.remedy = "No flag is known for this at this kind of engine.";
    } else if (flag != nullptr) {
        seen.flag = flag->name;
        seen.remedy = gv_report_print(memory, "Start the engine %s %s%s%s.%s%s",
                                      flag->must_be_absent ? "without" : "with", flag->name,
                                      flag->value != nullptr ? " " : "", gv_or_empty(flag->value),
                                      more[0] != '\0' ? " " : "", more);
    }
    return seen;
}

static void observe(struct gv_report_memory *memory, struct gv_report_observation_list *found,
                    enum gv_finding_id id, const struct survey *survey,
                    const struct gv_worker *worker)
{
    const struct gv_engine_flags *flags = &gv_engine_find(worker->runtime)->flags;
    const struct gv_engine_flag *const mends[GV_FINDING_COUNT] = {
        [GV_FINDING_IGNORES_IDS] = &flags->prompt_ids,
        [GV_FINDING_NO_CACHE] = &flags->prefix_cache,
        [GV_FINDING_NO_CACHED_TOKENS] = &flags->cached_tokens,
        [GV_FINDING_SILENT_EVENTS] = &flags->events,
        [GV_FINDING_NO_LOAD] = &flags->load};
    char detail[64] = "";
    if (id == GV_FINDING_SLOW) {
        (void)snprintf(detail, sizeof detail, "(about %.0f times as long as its peers)",
                       gv_outlier_get(survey->shared->load, worker->index).slow_ratio);
    } else if (id == GV_FINDING_STALLED) {
        (void)snprintf(detail, sizeof detail, "(for about %u s)",
                       gv_outlier_get(survey->shared->load, worker->index).stalled_s);
    }
    struct gv_report_observation seen =
        gv_findings_observe_engine(memory, id, mends[id], worker->url, detail);
    GV_REPORT_APPEND(memory, found, &seen);
}

/* Each kind of engine has its own flags, and so a finding of its own. */
static void add_by_flag(struct gv_findings *findings, enum gv_finding_id id,
                        struct gv_report_observation_list rest)
{
    while (rest.count > 0) {
        struct gv_report_observation_list alike = {};
        struct gv_report_observation_list others = {};
        GV_EACH (seen, rest) {
            bool is_alike = gv_text_is(seen->flag, gv_or_empty(rest.items[0].flag));
            GV_REPORT_APPEND(findings->memory, is_alike ? &alike : &others, seen);
        }
        gv_findings_add_observed(findings, id, "Worker", &alike);
        rest = others;
    }
}

void gv_findings_of_engines(struct gv_findings *findings, const struct gv_admin_parts *parts,
                            const struct gv_registry_view *view,
                            const struct gv_report_part *report)
{
    struct gv_figures counts = gv_figures_of(&report->counts);
    struct survey survey = {
        .shared = parts->shared,
        .view = view,
        .workers = gv_report_take(findings->memory, view->count * sizeof(struct evidence)),
        .causes = &report->causes,
        .has_reuse =
            counts.of[GV_FIGURE_MATCHED_BLOCKS] > REUSE_SHARE * counts.of[GV_FIGURE_BLOCKS]};
    struct gv_report_observation_list found[GV_FINDING_COUNT] = {};
    if (survey.workers == nullptr) {
        return;
    }
    GV_EACH (reported, report->workers) {
        const struct gv_worker *worker = gv_registry_find(view, gv_slice_text(reported->url));
        if (worker != nullptr) {
            evidence_of(&survey, worker)->counts = gv_figures_of(&reported->counts);
        }
    }
    gv_metric_each("gv_stream_token_ids_ignored_timestamp_seconds", read_ignored, &survey);
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        bool lacks[GV_FINDING_COUNT] = {false};
        lacks[GV_FINDING_FROZEN] = worker->state != GV_WORKER_DRAINING &&
                                   gv_outlier_get(parts->shared->load, worker->index).is_frozen;
        lacks[GV_FINDING_LOOPBACK_ONLY] = gv_worker_is_loopback_only(worker);
        if (worker->state == GV_WORKER_READY) {
            examine(&survey, worker, lacks);
        }
        for (enum gv_finding_id id = 0; id < GV_FINDING_COUNT; id++) {
            if (lacks[id]) {
                observe(findings->memory, &found[id], id, &survey, worker);
            }
        }
    }
    for (enum gv_finding_id id = 0; id < GV_FINDING_COUNT; id++) {
        add_by_flag(findings, id, found[id]);
    }
}
