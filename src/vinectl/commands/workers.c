/*
 * workers.c - vinectl workers: the workers with their state, load and cached blocks; with -o wide
 * also the load that each engine reported last, and its data-parallel ranks.
 */
#include "grapevine/diagnosis/json.h"
#include "vinectl/ask.h"
#include "vinectl/commands/worker_ranks.h"
#include "vinectl/commands/worker_verbs.h"
#include "vinectl/selection.h"
#include "vinectl/table.h"
#include "vinectl/visible.h"

#include <stdio.h>
#include <string.h>

#define WORKERS_PATH "/grapevine/v1/workers"
#define NODES_SHOWN  5

/* The engine's kind, capacity and reported load, as "3 running, 1 waiting, 2 foreign, 45 % of
 * tokens", with the age of the report. */
static void add_wide_columns(struct table *table, const json_t *worker)
{
    char text[160] = "-";
    char age[48] = "-";
    const json_t *engine = json_object_get(worker, "engine");
    const json_t *usage = json_object_get(engine, "token_usage");
    if (engine != NULL) {
        int len = snprintf(text, sizeof text, "%llu running, %llu waiting, %llu foreign",
                           (unsigned long long)number_of(engine, "running"),
                           (unsigned long long)number_of(engine, "waiting"),
                           (unsigned long long)number_of(engine, "foreign"));
        if (usage != NULL && len > 0 && (size_t)len < sizeof text) {
            snprintf(text + len, sizeof text - (size_t)len, ", %.1f %% of tokens",
                     100 * json_number_value(usage));
        }
        snprintf(age, sizeof age, "%.1f s%s", (double)number_of(engine, "age_ms") / 1000,
                 flag_of(engine, "stale") ? ", ignored" : "");
    }
    table_text(table, text_of(worker, "capacity_reason"));
    table_text(table, text_of(worker, "runtime_type"));
    table_number(table, number_of(worker, "capacity_tokens"));
    table_text(table, text);
    table_text(table, age);
    if (flag_of(worker, "prefill_speed_assumed")) {
        snprintf(text, sizeof text, "%.1f KiB (assumed)",
                 (double)number_of(worker, "prefill_bytes_per_s") / 1024);
        table_text(table, text);
    } else {
        table_bytes(table, number_of(worker, "prefill_bytes_per_s"));
    }
    table_number(table, number_of(worker, "context_tokens"));
}

/* How much of the reported capacity the engine really caches, and by what this is known: "as told",
 * "35 % of told, by events" or "off, by answers". Further tiers follow with the time that loading
 * takes, as a share of computing: "; host loads in 12 %". */
static void add_cache_column(struct table *table, const json_t *worker)
{
    char text[128] = "as told";
    const char *source = text_of(worker, "capacity_source");
    double trust = json_number_value(json_object_get(worker, "trust"));
    if (json_is_false(json_object_get(worker, "prefix_caching"))) {
        snprintf(text, sizeof text, "off");
    } else if (flag_of(worker, "capacity_assumed") && strcmp(source, "told") == 0) {
        snprintf(text, sizeof text, "assumed");
    } else if (json_object_get(worker, "trust") != NULL && trust != 1 &&
               number_of(worker, "capacity_tokens") == 0) {
        snprintf(text, sizeof text, "%.0f blocks", (double)number_of(worker, "capacity_blocks"));
    } else if (json_object_get(worker, "trust") != NULL && trust != 1) {
        snprintf(text, sizeof text, "%.0f %% of told", 100 * trust);
    }
    if (strcmp(source, "events") == 0 || strcmp(source, "answers") == 0) {
        size_t len = strlen(text);
        snprintf(text + len, sizeof text - len, ", by %s", source);
    }
    const json_t *tiers = json_object_get(worker, "cache_tiers");
    for (size_t i = 1; i < json_array_size(tiers); i++) {
        const json_t *tier = json_array_get(tiers, i);
        size_t len = strlen(text);
        snprintf(text + len, sizeof text - len, "; %s loads in %.0f %%", text_of(tier, "tier"),
                 100 * json_number_value(json_object_get(tier, "load_cost")));
    }
    table_text(table, text);
}

/* "zone-a (named), costs 12 % (measured)" */
static void add_store_column(struct table *table, const json_t *store)
{
    char text[640] = "";
    const char *name = text_of(store, "name");
    if (json_is_object(store)) {
        snprintf(text, sizeof text, "%s%s(%s), costs %.0f %% (%s)%s", name,
                 name[0] != '\0' ? " " : "", text_of(store, "kind"),
                 100 * json_number_value(json_object_get(store, "cost")),
                 flag_of(store, "measured") ? "measured" : "assumed",
                 flag_of(store, "works") ? "" : ", not used");
    }
    table_text(table, text);
}

/* "32768 (engine)". A value may be unknown. */
static void add_estimate(struct table *table, const json_t *estimate, const char *member,
                         const char *unit)
{
    char text[96] = "-";
    const json_t *value = json_object_get(estimate, member);
    if (json_is_number(value)) {
        snprintf(text, sizeof text, "%.*f%s (%s)", json_is_real(value) ? 1 : 0,
                 json_number_value(value), unit, text_of(estimate, "source"));
    }
    table_figure(table, text, json_number_value(value));
}

static void add_estimate_columns(struct table *table, const json_t *estimates)
{
    add_estimate(table, json_object_get(estimates, "cache_size"), "tokens", "");
    add_estimate(table, json_object_get(estimates, "batch_limit"), "requests", "");
    add_estimate(table, json_object_get(estimates, "speed"), "output_token_ms", " ms");
}

/* "a,b,c", or "a,b,c,+27". A worker that an operator has added needs no node to list it. */
static void add_listers_column(struct table *table, const json_t *worker)
{
    enum {
        SHOWN_MAX = 3
    };
    char text[SHOWN_MAX * 64 + 32] = "";
    const json_t *nodes = json_object_get(worker, "listed_by");
    size_t shown = json_array_size(nodes) < SHOWN_MAX ? json_array_size(nodes) : SHOWN_MAX;
    for (size_t i = 0; i < shown; i++) {
        const char *node = json_string_value(json_array_get(nodes, i));
        size_t len = strlen(text);
        snprintf(text + len, sizeof text - len, "%s%.63s", i > 0 ? "," : "",
                 node != NULL ? node : "?");
    }
    if (number_of(worker, "listed_by_count") > shown) {
        size_t len = strlen(text);
        snprintf(text + len, sizeof text - len, ",+%llu",
                 (unsigned long long)(number_of(worker, "listed_by_count") - shown));
    }
    table_text(table, flag_of(worker, "added_by_operator") ? "(operator)"
                      : nodes == NULL                      ? "-"
                      : shown == 0                         ? "(none)"
                                                           : text);
}

/* Why this node does not send requests to a ready worker; NULL: it does. */
static const char *describe_breaker(const json_t *worker)
{
    const char *state = text_of(worker, "breaker");
    return strcmp(state, "open") == 0    ? "breaker open: its requests failed"
           : strcmp(state, "trial") == 0 ? "breaker on trial: one request at a time"
                                         : NULL;
}

/* Why the worker is in its state, or gets few requests although it is ready. */
static void add_reason_column(struct table *table, const json_t *worker, bool is_ready,
                              const char *breaker)
{
    char text[80];
    double slowness = json_number_value(json_object_get(worker, "slow_ratio"));
    const char *reason = text_of(worker, "reason");
    const char *rank_fault = worker_ranks_count(worker, "lost") > 0 ? "lost" : "frozen";
    if (is_ready && slowness > 1) {
        snprintf(text, sizeof text,
                 "slow: %.3g times as long as its peers, so it gets fewer requests", slowness);
        reason = text;
    } else if (reason[0] == '\0' && flag_of(worker, "frozen")) {
        reason = "frozen, but no other worker can take its requests";
    } else if (reason[0] == '\0' && worker_ranks_count(worker, rank_fault) > 0) {
        snprintf(text, sizeof text, "%zu of its ranks %s; -o wide lists them",
                 worker_ranks_count(worker, rank_fault), rank_fault);
        reason = text;
    } else if (reason[0] == '\0' && number_of(worker, "stalled_s") > 0) {
        snprintf(text, sizeof text, "stalled for about %llu s, and has recovered",
                 (unsigned long long)number_of(worker, "stalled_s"));
        reason = text;
    }
    table_text(table, breaker != NULL ? breaker : reason);
}

static void print_warnings(const json_t *json, size_t avoided)
{
    if (avoided > 0) {
        print_line(stdout, "BREAKER: %zu of them get no or few requests until they respond again",
                   avoided);
    }
    const json_t *panic = json_object_get(json, "panic");
    if (flag_of(panic, "active")) {
        print_line(stdout,
                   "PANIC: some requests find no healthy worker; up to %llu a second are sent "
                   "anyway (%llu so far, %llu refused)",
                   (unsigned long long)number_of(panic, "per_second"),
                   (unsigned long long)number_of(panic, "tried"),
                   (unsigned long long)number_of(panic, "refused"));
    }
}

static void init_table(struct table *table, bool is_wide)
{
    static const char *const names[] = {
        "WORKER",        "POOL",         "MODEL", "STATE",   "#IN-FLIGHT",
        "#QUEUED",       "#BLOCKS",      "CACHE", "SOURCE",  "LISTED-BY",
        "#CACHE-TOKENS", "#BATCH-LIMIT", "#TPOT", ">REASON", NULL};
    static const char *const wide_names[] = {"WORKER",
                                             "POOL",
                                             "MODEL",
                                             "STATE",
                                             "#IN-FLIGHT",
                                             "#QUEUED",
                                             "#BLOCKS",
                                             "CACHE",
                                             "SOURCE",
                                             "LISTED-BY",
                                             "#CACHE-TOKENS",
                                             "#BATCH-LIMIT",
                                             "#TPOT",
                                             ">REASON",
                                             "CACHE-REASON",
                                             "ENGINE",
                                             "#CAPACITY-TOKENS",
                                             "ENGINE-LOAD",
                                             "SAID",
                                             "#PREFILL/S",
                                             "#CONTEXT",
                                             "KV-STORE",
                                             NULL};
    table_init(table, is_wide ? wide_names : names);
    static const char *const optional[] = {"TPOT",   "BATCH-LIMIT", "CACHE-TOKENS", "SOURCE",
                                           "QUEUED", "BLOCKS",      "CACHE",        "LISTED-BY",
                                           "POOL",   NULL};
    table->optional = optional;
}

/* Judge the view of one node, and leave the selected workers in it. The caller prints JSON. */
static enum outcome show(const struct context *context, json_t *json)
{
    struct table table;
    init_table(&table, context->wide);
    size_t ready = 0;
    size_t avoided = 0;
    size_t total = 0;
    size_t at;
    json_t *worker;
    json_array_foreach(json_object_get(json, "workers"), at, worker)
    {
        table_text(&table, text_of(worker, "url"));
        table_text(&table, text_of(worker, "worker_type"));
        table_text(&table, text_of(worker, "model_id"));
        table_text(&table, text_of(worker, "status"));
        table_number(&table, number_of(worker, "in_flight"));
        table_bytes(&table, number_of(worker, "queued_bytes"));
        table_number(&table, number_of(worker, "blocks"));
        add_cache_column(&table, worker);
        table_text(&table, text_of(worker, "source"));
        add_listers_column(&table, worker);
        add_estimate_columns(&table, json_object_get(worker, "estimates"));
        bool is_ready = strcmp(text_of(worker, "status"), "ready") == 0;
        const char *breaker = is_ready ? describe_breaker(worker) : NULL;
        add_reason_column(&table, worker, is_ready, breaker);
        if (context->wide) {
            add_wide_columns(&table, worker);
            add_store_column(&table, json_object_get(worker, "kv_store"));
        }
        ready += is_ready;
        avoided += breaker != NULL;
        total += strcmp(text_of(worker, "status"), "draining") != 0; /* which is no fault */
    }
    bool good = total > 0 && ready == total && avoided == 0;
    enum outcome outcome = good ? OUTCOME_OK : OUTCOME_DEGRADED;
    if (!selection_apply(&context->selection, &table, json_object_get(json, "workers"))) {
        outcome = OUTCOME_USAGE;
    } else if (!context->json) {
        table_print(&table, context->headers);
        print_line(stdout, "%s: %zu of %zu workers ready, seen from %s%s",
                   good ? "healthy" : "DEGRADED", ready, total, text_of(json, "node"),
                   total == 0 ? "; see vinectl workers --help to add or undrain one" : "");
        print_warnings(json, avoided);
        if (context->wide) {
            worker_ranks_print(json_object_get(json, "workers"), context->headers);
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
                     const json_t *degraded)
{
    if (context->json) {
        /* The members of one node's view stay, since scripts may read them with this flag too. */
        json_t *json = json_pack("{s:o}", "nodes", answers_json(answers));
        json_object_update_new(json, json_deep_copy(answers_own(answers)));
        print_verdict_json(answers, json);
    } else if (json_array_size(degraded) > 0) {
        print_verdict_line(answers, "DEGRADED: %zu of %zu nodes lack workers: %s",
                           json_array_size(degraded), answers->answered,
                           gv_json_join(degraded, NODES_SHOWN).text);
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
    json_t *degraded = json_array();
    for (size_t i = 0; i < answers.count && outcome != OUTCOME_USAGE; i++) {
        if (answers.items[i].json == NULL) {
            continue;
        }
        outcome = show(context, answers.items[i].json);
        if (outcome == OUTCOME_DEGRADED) {
            json_array_append_new(degraded, json_string(answers.items[i].node));
        }
        if (!context->json) {
            putchar('\n');
        }
    }
    if (outcome != OUTCOME_USAGE) {
        conclude(context, &answers, degraded);
        outcome = answers_outcome(&answers, json_array_size(degraded) == 0);
    }
    json_decref(degraded);
    answers_deinit(&answers);
    return outcome;
}

enum outcome workers_command(const struct context *context)
{
    return context->arg_count > 0 ? worker_verb(context)
           : context->all_nodes   ? list_all(context)
                                  : list_one(context);
}
