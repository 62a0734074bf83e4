/*
 * engines.c - findings about engines that are ready, but lack something; see findings.h.
 *
 * They rest on the traffic that passes anyway. `vinectl doctor` finds more, by asking the engines.
 */
#include "admin/verdict/findings.h"

#include "admin/dashboard/figures.h"
#include "grapevine/base/metric.h"
#include "grapevine/engines/engine.h"
#include "grapevine/routing/health/outlier.h"

#include <math.h>
#include <string.h>

#define ANSWERS_MIN    10      /* of a worker in the window, before anything is concluded */
#define ERROR_SHARE    0.1     /* of its attempts, as in the alert GrapevineWorkerErrors */
#define REJECTED_SHARE 0.5     /* of its attempts, while another worker has a tenth of that */
#define REUSE_SHARE    0.25    /* of the node's prompt blocks; with so many, hits must show */
#define SLOW_FIRST_MS  500.0   /* below such first tokens, the prefill speed hardly matters */
#define IDS_MEMORY_MS  3600000 /* streams break rarely, so the evidence is kept for long */

enum lack {
    LACK_ANSWERS = 0,
    LACK_ACCEPTANCE,
    LACK_SPEED,
    LACK_PROMPT_IDS,
    LACK_PREFIX_CACHE,
    LACK_CACHED_TOKENS,
    LACK_EVENTS,
    LACK_LOAD,
    LACK_MEASUREMENT,
    LACK_COUNT
};

static const struct wording {
    enum gv_severity severity;
    const char *kind;
    const char *title;
    const char *evidence;
    const char *remedy; /* NULL: a flag of the engine */
} wordings[LACK_COUNT] = {
    [LACK_ANSWERS] = {GV_SEVERITY_WARNING, "worker_errors", "Attempts at an engine fail",
                      "A tenth or more of them end with an error, which retries hide from clients.",
                      "Read the engine's log, and the log event exchange.leg_failed."},
    [LACK_ACCEPTANCE] = {GV_SEVERITY_WARNING, "worker_errors",
                         "An engine rejects requests that the others take",
                         "Half or more of its requests get a 4xx status, and hardly any at another "
                         "worker of its model.",
                         "Drain it with `vinectl workers drain URL`, and compare its model, "
                         "context length and flags with the others'."},
    [LACK_SPEED] = {GV_SEVERITY_WARNING, "slow_worker",
                    "An engine is slower than the others of its model",
                    "It takes much longer for each token of an answer.",
                    "Unless its hardware is weaker, drain it and look at its GPU and flags."},
    [LACK_PROMPT_IDS] =
        {GV_SEVERITY_WARNING, "engine_flag", "An engine cannot continue broken streams",
         "A stream broke at another engine, and this one would not take the answer so far as token "
         "ids. Clients then get a cut stream. (If that prompt had images, no flag helps.)",
         NULL},
    [LACK_PREFIX_CACHE] = {GV_SEVERITY_WARNING, "engine_flag", "An engine caches no prompts",
                           "Prompts that return are computed again from their start.", NULL},
    [LACK_CACHED_TOKENS] = {GV_SEVERITY_NOTICE, "engine_flag",
                            "An engine does not report cached tokens",
                            "Its answers teach nothing about its cache, so hits are predicted, and "
                            "tenants' usage lacks them.",
                            NULL},
    [LACK_EVENTS] = {GV_SEVERITY_NOTICE, "engine_flag", "An engine's KV cache events do not arrive",
                     "It sends none, or nodes cannot reach their port, so evictions are estimated.",
                     NULL},
    [LACK_LOAD] = {GV_SEVERITY_NOTICE, "engine_flag", "An engine does not report its load",
                   "Its queue and its KV memory are invisible, so saturation may go unnoticed.",
                   NULL},
    [LACK_MEASUREMENT] =
        {GV_SEVERITY_NOTICE, "assumed", "An engine's prefill speed is assumed, not measured",
         "Its first tokens are slow, but no prompt was long enough to time it. "
         "Expected waits and engines needed may be far too low.",
         "Send it one new prompt of 2 KiB or more as a stream; `vinectl workers -o "
         "wide` then shows the measured speed."},
};

/* What is known of all workers. The JSON is borrowed. */
struct survey {
    const struct gv_proxy_shared *shared;
    const struct gv_registry_view *view;
    const json_t *window;
    const json_t *causes;
    json_t *ignored_at_s; /* by URL */
    bool has_reuse;
};

static void read_ignored(void *by_url, const char *const *values, const struct gv_metric *cell)
{
    json_object_set_new(by_url, values[0], json_real(gv_metric_value(cell)));
}

/* An engine that has become ready since then may have been given the flag. */
static bool has_ignored_ids(const struct survey *survey, const struct gv_worker *worker)
{
    uint64_t at_ms = (uint64_t)(1000 * gv_tally_get(survey->ignored_at_s, worker->url));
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
    double requests = gv_tally_get(
        json_object_get(json_object_get(survey->window, "workers"), worker->url), "requests");
    return requests >= ANSWERS_MIN
               ? gv_findings_count_failures(survey->causes, GV_FAULT_CLIENT, worker->url) / requests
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
    json_t *traffic = gv_figures_describe(counts);
    bool is_slow = gv_tally_get(traffic, "first_token_p50_ms") >= SLOW_FIRST_MS;
    json_decref(traffic);
    return is_slow;
}

/* The estimator takes a minute to conclude this, since it first tries smaller sizes. */
static bool misses_everything(const struct gv_figures *counts)
{
    return counts->of[GV_FIGURE_CACHED_TOKENS] <= 0 &&
           counts->of[GV_FIGURE_PREDICTED_TOKENS] >
               REUSE_SHARE * counts->of[GV_FIGURE_CACHEABLE_TOKENS];
}

static void examine(const struct survey *survey, const struct gv_worker *worker,
                    bool lacks[LACK_COUNT])
{
    struct gv_load_table *load = survey->shared->load;
    struct gv_load_belief belief = gv_load_belief(load, worker->index);
    const json_t *encoded =
        json_object_get(json_object_get(survey->window, "workers"), worker->url);
    bool computes_prompts = worker->pool != GV_POOL_DECODE;
    bool is_off = gv_load_is_cache_off(load, worker->index);
    /* The policy sends such workers few requests, so these need no recent ones. */
    lacks[LACK_SPEED] = gv_outlier_get(load, worker->index).slow_ratio > 0;
    lacks[LACK_PROMPT_IDS] = has_ignored_ids(survey, worker);
    lacks[LACK_PREFIX_CACHE] = computes_prompts && belief.is_uncached && !is_off;
    if (gv_tally_get(encoded, "requests") < ANSWERS_MIN) {
        return;
    }
    struct gv_figures counts = gv_figures_decode(encoded);
    double hidden = counts.of[GV_FIGURE_FAILED] -
                    gv_findings_count_failures(survey->causes, GV_FAULT_SERVICE, worker->url);
    lacks[LACK_ANSWERS] =
        hidden >= GV_FINDINGS_REQUESTS_MIN && hidden >= ERROR_SHARE * counts.of[GV_FIGURE_REQUESTS];
    lacks[LACK_ACCEPTANCE] = rejects_alone(survey, worker);
    lacks[LACK_LOAD] = hides_load(survey->shared, worker);
    /* Engines for embeddings generate nothing, and often have no prefix cache. */
    if (!computes_prompts ||
        (worker->pool == GV_POOL_REGULAR && counts.of[GV_FIGURE_OUTPUT_TOKENS] <= 0)) {
        return;
    }
    lacks[LACK_PREFIX_CACHE] = belief.is_uncached || is_off || misses_everything(&counts);
    lacks[LACK_CACHED_TOKENS] = survey->has_reuse && !lacks[LACK_PREFIX_CACHE] &&
                                gv_tally_get(encoded, "unreported_tokens") > 0;
    lacks[LACK_EVENTS] = belief.events == GV_EVENTS_SILENT && !lacks[LACK_PREFIX_CACHE];
    lacks[LACK_MEASUREMENT] = !belief.has_prefill_speed && has_slow_first_tokens(&counts);
}

static json_t *remedy_of(enum lack lack, const char *runtime)
{
    const struct gv_engine_flags *flags = &gv_engine_find(runtime)->flags;
    const struct gv_engine_flag *const by_lack[LACK_COUNT] = {
        [LACK_PROMPT_IDS] = &flags->prompt_ids,
        [LACK_PREFIX_CACHE] = &flags->prefix_cache,
        [LACK_CACHED_TOKENS] = &flags->cached_tokens,
        [LACK_EVENTS] = &flags->events,
        [LACK_LOAD] = &flags->load};
    const struct gv_engine_flag *flag = by_lack[lack];
    if (flag == NULL) {
        return json_string(wordings[lack].remedy);
    }
    if (flag->name == NULL) {
        return json_string("`vinectl doctor` tries what the engine can do.");
    }
    return json_sprintf("Start %s %s %s. `vinectl doctor` checks this and the other flags.",
                        runtime, flag->must_be_absent ? "without" : "with", flag->name);
}

static void note_lack(json_t *found, enum lack lack, const struct survey *survey,
                      const struct gv_worker *worker)
{
    json_t *urls = gv_tally_part(gv_tally_part(found, wordings[lack].title), worker->runtime);
    if (lack == LACK_SPEED && json_object_size(urls) < GV_TALLY_MEMBERS_MAX) {
        char text[GV_WORKER_URL_MAX + 64];
        double times = gv_outlier_get(survey->shared->load, worker->index).slow_ratio;
        (void)snprintf(text, sizeof text, "%s (about %.0f times as long as its peers)", worker->url,
                       times);
        gv_tally_count(urls, text, (json_int_t)times);
    } else {
        gv_tally_count(urls, worker->url, 1);
    }
}

/* Each kind of engine has its own flags, and so a finding of its own. */
static void add_lack(json_t *findings, enum lack lack, json_t *by_runtime)
{
    const struct wording *wording = &wordings[lack];
    const char *runtime;
    json_t *urls;
    json_object_foreach(by_runtime, runtime, urls)
    {
        gv_findings_add(findings, (struct gv_finding){
                                      .severity = wording->severity,
                                      .kind = wording->kind,
                                      .subject = json_sprintf("%s (%s)", wording->title, runtime),
                                      .title = json_string(wording->title),
                                      .evidence = json_string(wording->evidence),
                                      .culprit = json_sprintf("Worker%s %s.",
                                                              json_object_size(urls) > 1 ? "s" : "",
                                                              gv_tally_leaders(urls, 0).text),
                                      .remedy = remedy_of(lack, runtime)});
    }
}

void gv_findings_of_engines(json_t *findings, const struct gv_admin_parts *parts,
                            const struct gv_registry_view *view, const json_t *window)
{
    const json_t *counts = json_object_get(window, "counts");
    struct survey survey = {.shared = parts->shared,
                            .view = view,
                            .window = window,
                            .causes = json_object_get(window, "causes"),
                            .ignored_at_s = json_object(),
                            .has_reuse = gv_tally_get(counts, "matched_blocks") >
                                         REUSE_SHARE * gv_tally_get(counts, "blocks")};
    json_t *found = json_object(); /* {TITLE: {RUNTIME: {URL: 1}}} */
    gv_metric_each("gv_stream_token_ids_ignored_timestamp_seconds", read_ignored,
                   survey.ignored_at_s);
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        bool lacks[LACK_COUNT] = {false};
        if (worker->state == GV_WORKER_READY) {
            examine(&survey, worker, lacks);
        }
        for (enum lack lack = 0; lack < LACK_COUNT; lack++) {
            if (lacks[lack]) {
                note_lack(found, lack, &survey, worker);
            }
        }
    }
    for (enum lack lack = 0; lack < LACK_COUNT; lack++) {
        add_lack(findings, lack, json_object_get(found, wordings[lack].title));
    }
    json_decref(found);
    json_decref(survey.ignored_at_s);
}
