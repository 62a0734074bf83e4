/*
 * workers.c - vinectl workers: the workers with their state, load and cached blocks; with -o wide
 * also the load that each engine reported last, and its data-parallel ranks.
 */
#include "vinectl/ask.h"
#include "vinectl/commands/worker_ranks.h"
#include "vinectl/commands/worker_verbs.h"
#include "vinectl/selection.h"
#include "vinectl/table.h"
#include "vinectl/visible.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define WORKERS_PATH  "/grapevine/v1/workers"
#define NODES_SHOWN   5
#define LISTERS_SHOWN 3
#define TIERS_SHOWN   8

/* The engine's kind, capacity and reported load, as "3 running, 1 waiting, 2 from other clients, 45
 * % of tokens", with the age of the report. */
static void add_wide_columns(struct table *table, const struct gv_report_worker_details *worker)
{
    const char *load = "-";
    const char *age = "-";
    const struct gv_report_engine_load *engine = worker->use.engine;
    if (engine != nullptr) {
        load = gv_report_print(
            scratch, "%" PRIu64 " running, %" PRIu64 " waiting, %" PRIu64 " from other clients",
            engine->running, engine->waiting, engine->foreign);
        if (engine->token_usage.is_known) {
            load = gv_report_print(scratch, "%s, %.1f %% of tokens", load,
                                   100 * engine->token_usage.value);
        }
        age = gv_report_print(scratch, "%.1f s%s", (double)engine->age_ms / 1000,
                              engine->stale ? ", ignored" : "");
    }
    table_text(table, worker->cache.capacity_reason);
    table_text(table, worker->info.runtime_type);
    table_number(table, worker->use.capacity_tokens);
    table_text(table, load);
    table_text(table, age);
    if (worker->cache.prefill_speed_assumed) {
        table_text(table, gv_report_print(scratch, "%.1f KiB (assumed)",
                                          (double)worker->cache.prefill_bytes_per_s / 1024));
    } else {
        table_bytes(table, worker->cache.prefill_bytes_per_s);
    }
    table_number(table, worker->info.context_tokens);
}

/* How much of the reported capacity the engine really caches, and by what this is known: "as
 * reported", "35 % of reported, by events" or "off, by responses". Further tiers follow with the
 * time that loading takes, as a share of computing: "; host loads in 12 %". */
static const char *describe_cache(const struct gv_report_worker_cache *cache,
                                  const struct gv_report_worker_use *use)
{
    const char *text = "as reported";
    const char *source = cache->capacity_source;
    if (!cache->prefix_caching) {
        text = "off";
    } else if (cache->capacity_assumed && strcmp(source, "told") == 0) {
        text = "assumed";
    } else if (cache->evidence.trust != 1 && use->capacity_tokens == 0) {
        text = gv_report_print(scratch, "%" PRIu64 " blocks", use->capacity_blocks);
    } else if (cache->evidence.trust != 1) {
        text = gv_report_print(scratch, "%.0f %% of reported", 100 * cache->evidence.trust);
    }
    if (strcmp(source, "events") == 0 || strcmp(source, "answers") == 0) {
        text = gv_report_print(scratch, "%s, by %s", text,
                               strcmp(source, "events") == 0 ? source : "responses");
    }
    for (size_t i = 1; i < cache->cache_tiers.count && i < TIERS_SHOWN; i++) {
        const struct gv_report_cache_tier *tier = &cache->cache_tiers.items[i];
        text = gv_report_print(scratch, "%s; %s loads in %.0f %%", text, tier->tier,
                               100 * tier->load_cost);
    }
    return text;
}

/* "zone-a (named), costs 12 % (measured)" */
static const char *describe_store(const struct gv_report_kv_store *store)
{
    if (store == nullptr) {
        return "";
    }
    const char *name = gv_or_empty(store->name);
    return gv_report_print(scratch, "%s%s(%s), costs %.0f %% (%s)%s", name,
                           name[0] != '\0' ? " " : "", store->kind, 100 * store->cost,
                           store->measured ? "measured" : "assumed",
                           store->works ? "" : ", not used");
}

/* "32768 (engine)". A count may be unknown. */
static void add_estimate(struct table *table, struct gv_maybe_count count, const char *source)
{
    table_figure(table,
                 count.is_known ? gv_report_print(scratch, "%" PRIu64 " (%s)", count.value, source)
                                : "-",
                 (double)count.value);
}

static void add_estimate_columns(struct table *table,
                                 const struct gv_report_engine_estimates *estimates)
{
    add_estimate(table, gv_known_count(estimates->cache_size.tokens), estimates->cache_size.source);
    add_estimate(table, estimates->batch_limit.requests, estimates->batch_limit.source);
    double token_ms = estimates->speed.output_token_ms;
    table_figure(table, gv_report_print(scratch, "%.1f ms (%s)", token_ms, estimates->speed.source),
                 token_ms);
}

/* "a,b,c", or "a,b,c,+27". A worker that an operator has added needs no node to list it. */
static const char *describe_listers(const struct gv_report_worker_info *worker)
{
    const char *text = "";
    size_t shown = 0;
    for (; shown < worker->listed_by.count && shown < LISTERS_SHOWN; shown++) {
        text = gv_report_print(scratch, "%s%s%.63s", text, shown > 0 ? "," : "",
                               worker->listed_by.items[shown].text);
    }
    if (worker->listed_by_count > shown) {
        text = gv_report_print(scratch, "%s,+%" PRIu64, text, worker->listed_by_count - shown);
    }
    return worker->added_by_operator ? "(operator)" : shown == 0 ? "(none)" : text;
}

static bool is_ready(const struct gv_report_worker_details *worker)
{
    return strcmp(worker->info.status, "ready") == 0;
}

/* Why this node does not send requests to a ready worker; NULL: it does, or that is not ready. */
static const char *describe_breaker(const struct gv_report_worker_details *worker)
{
    const char *state = is_ready(worker) ? worker->breaker : "";
    return strcmp(state, "open") == 0    ? "breaker open: its requests failed"
           : strcmp(state, "trial") == 0 ? "breaker on trial: one request at a time"
                                         : NULL;
}

/* Why the worker is in its state, or gets few requests although it is ready. */
static const char *describe_reason(const struct gv_report_worker_details *worker)
{
    if (describe_breaker(worker) != nullptr) {
        return describe_breaker(worker);
    }
    if (is_ready(worker) && worker->slow_ratio > 1) {
        return gv_report_print(scratch,
                               "slow: %.3g times as long as its peers, so it gets fewer requests",
                               worker->slow_ratio);
    }
    if (worker->info.reason[0] != '\0') {
        return worker->info.reason;
    }
    if (worker->use.frozen) {
        return "frozen, but no other worker can take its requests";
    }
    const char *fault = worker_ranks_fault(worker);
    if (fault == nullptr && worker->stalled_s > 0) {
        return gv_report_print(scratch, "stalled for about %" PRIu64 " s, and has recovered",
                               worker->stalled_s);
    }
    return gv_or_empty(fault);
}

static void print_warnings(const struct gv_report_panic *panic, size_t avoided)
{
    if (avoided > 0) {
        print_line(stdout, "BREAKER: %zu of them get no or few requests until they respond again",
                   avoided);
    }
    if (panic != nullptr && panic->active) {
        print_line(stdout,
                   "PANIC: some requests find no healthy worker; up to %" PRIu64
                   " a second are sent "
                   "anyway (%" PRIu64 " so far, %" PRIu64 " refused)",
                   panic->per_second, panic->tried, panic->refused);
    }
}

static void init_table(struct table *table, bool is_wide)
{
    static const char *const names[] = {
        "WORKER",        "POOL",         "MODEL", "STATE",   "#IN-FLIGHT",
        "#QUEUED",       "#BLOCKS",      "CACHE", "SOURCE",  "LISTED-BY",
        "#CACHE-TOKENS", "#BATCH-LIMIT", "#TPOT", ">REASON", NULL};
    static const char *const wide_names[] = {"CACHE-REASON", "ENGINE",   "#CAPACITY-TOKENS",
                                             "ENGINE-LOAD",  "LOAD-AGE", "#PREFILL/S",
                                             "#CONTEXT",     "KV-STORE"};
    table_init(table, names);
    for (size_t i = 0; is_wide && i < sizeof wide_names / sizeof wide_names[0]; i++) {
        table_add_column(table, wide_names[i]);
    }
    static const char *const optional[] = {"TPOT",   "BATCH-LIMIT", "CACHE-TOKENS", "SOURCE",
                                           "QUEUED", "BLOCKS",      "CACHE",        "LISTED-BY",
                                           "POOL",   NULL};
    table->optional = optional;
}

/* Judge the view of one node, and leave the selected workers in it. The caller prints JSON. */
static enum outcome show(const struct context *context, json_t *json)
{
    struct gv_report_worker_listing listing = DECODE(worker_listing, json);
    struct table table;
    init_table(&table, context->wide);
    size_t ready = 0;
    size_t avoided = 0;
    size_t total = 0;
    GV_EACH (worker, listing.workers) {
        table_text(&table, worker->info.url);
        table_text(&table, worker->info.worker_type);
        table_text(&table, worker->info.model_id);
        table_text(&table, worker->info.status);
        table_number(&table, worker->use.in_flight);
        table_bytes(&table, worker->use.queued_bytes);
        table_number(&table, worker->use.blocks);
        table_text(&table, describe_cache(&worker->cache, &worker->use));
        table_text(&table, worker->source);
        table_text(&table, describe_listers(&worker->info));
        add_estimate_columns(&table, &worker->cache.estimates);
        table_text(&table, describe_reason(worker));
        if (context->wide) {
            add_wide_columns(&table, worker);
            table_text(&table, describe_store(worker->cache.kv_store));
        }
        ready += is_ready(worker);
        avoided += describe_breaker(worker) != nullptr;
        total += strcmp(worker->info.status, "draining") != 0; /* which is no fault */
    }
    bool good = total > 0 && ready == total && avoided == 0;
    enum outcome outcome = good ? OUTCOME_OK : OUTCOME_DEGRADED;
    json_t *items = json_object_get(json, GV_REPORT_NAME(worker_listing, workers));
    if (!selection_apply(&context->selection, &table, items)) {
        outcome = OUTCOME_USAGE;
    } else if (!context->json) {
        static const char *const internals[] = {"BLOCKS", NULL};
        table_drop_unless(&table, context->wide, internals);
        table_print(&table, context->headers);
        print_line(stdout, "%s: %zu of %zu workers ready, seen from %s%s",
                   good         ? "healthy"
                   : ready == 0 ? "DOWN"
                                : "DEGRADED",
                   ready, total, listing.node,
                   total == 0 ? "; see vinectl workers --help to add or undrain one" : "");
        print_warnings(listing.panic, avoided);
        if (context->wide) {
            /* The selection has freed the other workers, so `listing.workers` is stale. */
            worker_ranks_print(DECODE(worker_listing, json).workers, context->headers);
        }
    }
    table_deinit(&table);
    return outcome;
}

static enum outcome list_one(const struct context *context)
{
    enum outcome outcome = OUTCOME_OK;
    json_t *json = ask_one(context, WORKERS_PATH, gv_slice_of(NULL, 0), &outcome);
    if (json == NULL) {
        return outcome;
    }
    outcome = show(context, json);
    if (context->json && outcome != OUTCOME_USAGE) {
        print_json(json_incref(json));
    }
    json_decref(json);
    return outcome;
}

/* `degraded` has the names of the nodes that cannot use all workers. */
static void conclude(const struct context *context, const struct answers *answers,
                     const struct gv_report_line_list *degraded)
{
    if (context->json) {
        /* The members of one node's view stay, since scripts may read them with this flag too. */
        json_t *json = json_pack("{s:o}", "nodes", answers_json(answers));
        json_object_update_new(json, json_deep_copy(answers_own(answers)));
        print_verdict_json(answers, json);
    } else if (degraded->count > 0) {
        print_verdict_line(answers, "DEGRADED: %zu of %zu nodes lack workers: %s", degraded->count,
                           answers->answered, gv_report_join(scratch, degraded, NODES_SHOWN));
    } else {
        print_verdict_line(answers, "%s: all workers are ready on %zu nodes", verdict_word(answers),
                           answers->answered);
    }
}

static enum outcome list_all(const struct context *context)
{
    struct answers answers;
    enum outcome outcome = OUTCOME_OK;
    if (!ask_all(context, WORKERS_PATH, gv_slice_of(NULL, 0), &answers, &outcome)) {
        return outcome;
    }
    struct gv_report_line_list degraded = {};
    for (size_t i = 0; i < answers.count && outcome != OUTCOME_USAGE; i++) {
        if (answers.items[i].json == NULL) {
            continue;
        }
        outcome = show(context, answers.items[i].json);
        if (outcome == OUTCOME_DEGRADED) {
            gv_report_add_line(scratch, &degraded, answers.items[i].node);
        }
        if (!context->json) {
            putchar('\n');
        }
    }
    if (outcome != OUTCOME_USAGE) {
        conclude(context, &answers, &degraded);
        outcome = answers_outcome(&answers, degraded.count == 0);
    }
    answers_deinit(&answers);
    return outcome;
}

enum outcome workers_command(const struct context *context)
{
    return context->arg_count > 0 ? worker_verb(context)
           : context->all_nodes   ? list_all(context)
                                  : list_one(context);
}
