/*
 * report_agents.c - prints the results of a load of agents: as rows of a table, or as a line of
 * JSON for each contender.
 */
#include "description.h"
#include "figures.h"
#include <jansson.h>
#include <math.h>
#include <stdio.h>

#define ENGINES_LISTED_MAX 8 /* in the table; of more, it has the least and the most */

static double quantile_s(const struct gv_hist *us, double at)
{
    return (double)gv_hist_quantile(us, at) / 1e6;
}

static double engine_share(const struct lab_options *options, const struct lab_result *result,
                           uint32_t engine)
{
    uint32_t prefill = options->pairs.prefill_engines;
    uint32_t pool = engine < prefill ? prefill : lab_most_engines(options) - prefill;
    return (double)result->turns.by_engine[engine] * pool / fmax(1, (double)result->first_us.count);
}

static double held_share(const struct lab_result *result, uint32_t reason)
{
    return (double)result->turns.held[reason] / fmax(1, (double)result->requests);
}

static double attainment(const struct lab_turns *turns)
{
    return (double)turns->met / (double)(turns->met + turns->missed);
}

/* How a fixed set of sessions has ended. */
static const char *outcome_of(const struct lab_turns *turns)
{
    if (turns->unended_sessions > 0) {
        return "cut";
    }
    return turns->unserved_turns > 0 ? "failed" : "finished";
}

static void print_head(const struct lab_options *options)
{
    const struct lab_agents *agents = &options->agents;
    const struct sched_limits *engine = &options->engine;
    struct session_means means = sessions_measure(&agents->source);
    (void)printf("agents      %s, seed %llu: %.0f s, measured from %.0f s; %.1f users fit",
                 agents->name, (unsigned long long)options->trace.seed, options->end_s,
                 agents->warm_up_s, lab_agents_that_fit(options));
    if (agents->visitors_per_s > 0) {
        (void)printf("; an open loop of %.3g sessions a second", agents->visitors_per_s);
    }
    (void)printf("\nmeans       %.1f turns of %u shared and %.0f own tokens, %.0f of them new and "
                 "%.0f answered; pauses of %.1f s\n",
                 means.turns, agents->source.shape.shared_tokens, means.own_tokens,
                 means.new_tokens, means.answer_tokens, means.pause_s);
    (void)printf("engines     %u with %llu tokens, %u slots, %.0f prompt tokens a second; an "
                 "iteration takes %.1f ms, %.3f ms a request and %.4f us a token of context\n",
                 options->engines, (unsigned long long)engine->memory_tokens, engine->max_running,
                 1e6 / engine->prefill_us_per_token, engine->step_us / 1000,
                 engine->per_running_us / 1000, engine->context_us_per_token);
    if (engine->gpus != NULL) {
        (void)printf("            at least; the times are those of tools/h100 %s\n",
                     engine->gpus->name);
    }
    if (options->host_tokens > 0) {
        (void)printf("host tier   %llu tokens\n", (unsigned long long)options->host_tokens);
    }
    if (options->pairs.prefill_engines > 0) {
        (void)printf("pools       the first %u prefill; %s dispatch\n",
                     options->pairs.prefill_engines,
                     options->pairs.dispatch == LAB_SEQUENTIAL ? "sequential" : "concurrent");
    }
    char flags[DESCRIPTION_BYTES] = "";
    description_add_flags(options, flags);
    (void)printf("%ssituation   %s\n\n", flags, lab_situation_name(options->situation));
    (void)printf("%31s %8s %6s %7s  %-22s %-14s\n", "", "turns a", "cached", "a turn,",
                 "first token, s", agents->chats_per_s > 0 ? " of chats, s" : "");
    (void)printf("%5s  %-21s %2s %8s %6s %7s  %6s %6s %7s  ", "users", "contender", "n", "minute",
                 "share", "s", "p50", "p99", "longest");
    if (agents->chats_per_s > 0) {
        (void)printf("%6s %6s  ", "p50", "p99");
    }
    (void)printf("%5s  %s\n", "held", "engines' shares of the mean");
}

static void print_details(const struct lab_options *options, const struct lab_result *result)
{
    uint32_t engines = lab_most_engines(options);
    for (uint32_t i = 0; engines <= ENGINES_LISTED_MAX && i < engines; i++) {
        (void)printf(" %.2f", engine_share(options, result, i));
    }
    if (engines > ENGINES_LISTED_MAX) {
        (void)printf(" %.2f to %.2f", result->least_requests, result->most_requests);
    }
    const char *before = "; held for";
    for (uint32_t i = 0; i < GV_HOLD_COUNT; i++) {
        if (result->turns.held[i] > 0) {
            (void)printf("%s %s %.3f", before, gv_hold_name(i), held_share(result, i));
            before = ",";
        }
    }
    for (uint32_t i = 0; i < options->agents.tenant_count; i++) {
        (void)printf("%s %.3f", i == 0 ? "; tenants' tokens" : "", lab_tenant_share(result, i));
    }
    if (result->turns.met + result->turns.missed > 0) {
        (void)printf("; %.3f within the target", attainment(&result->turns));
    }
    if (options->fleet.resize_to > 0) {
        (void)printf("; %llu moves, %llu back", (unsigned long long)result->moves.count,
                     (unsigned long long)result->moves.back_count);
    }
    if (result->moves.added_share >= 0) {
        (void)printf("; added engines have %.2f of an even share", result->moves.added_share);
    }
    if (result->failed > 0) {
        (void)printf("; %llu failed", (unsigned long long)result->failed);
    }
    if (options->agents.patience_s > 0) {
        (void)printf("; %llu tries given up, %llu sessions failed",
                     (unsigned long long)result->turns.timeouts,
                     (unsigned long long)result->turns.failed_sessions);
    }
    if (options->agents.sessions > 0) {
        (void)printf("; set: %s after %.0f s", outcome_of(&result->turns), result->span_s);
    }
    if (result->emptied > 0) {
        (void)printf("; %llu times a cache seemed emptied", (unsigned long long)result->emptied);
    }
    if (result->violation[0] != '\0') {
        (void)printf("; the mesh broke a promise: %s", result->violation);
    }
}

static void print_row(const struct lab_options *options, const struct lab_result *result)
{
    (void)printf("%5u  %-21s %2u %8.1f %6.3f %7.2f  %6.2f %6.2f %7.1f  ", options->agents.users,
                 result->contender.name, result->contender.routers, lab_turns_per_minute(result),
                 lab_hit_rate(result), lab_turn_s(result), quantile_s(&result->first_us, 0.5),
                 quantile_s(&result->first_us, 0.99), (double)result->turns.longest_wait_us / 1e6);
    if (options->agents.chats_per_s > 0) {
        (void)printf("%6.2f %6.2f  ", quantile_s(&result->turns.chat_first_us, 0.5),
                     quantile_s(&result->turns.chat_first_us, 0.99));
    }
    (void)printf("%5.3f ", lab_held_share(result));
    print_details(options, result);
    (void)printf("\n");
}

static json_t *tenant_json(const struct lab_result *result, uint32_t tenant)
{
    const struct lab_served *served = &result->turns.tenants[tenant];
    return json_pack("{s:f,s:I,s:f,s:f}", "token_share", lab_tenant_share(result, tenant), "turns",
                     (json_int_t)served->turns, "turns_per_minute",
                     (double)served->turns * 60 / result->turns.counted_s, "hit_rate",
                     (double)served->cached_tokens / fmax(1, (double)served->prompt_tokens));
}

static void add_sessions(const struct lab_options *options, const struct lab_result *result,
                         json_t *json)
{
    const struct lab_turns *turns = &result->turns;
    json_object_update_new(
        json, json_pack("{s:f,s:f,s:I}", "longest_stall_s", (double)turns->longest_stall_us / 1e6,
                        "longest_start_s", (double)turns->longest_start_us / 1e6,
                        "failed_begun_sessions", (json_int_t)turns->failed_begun_sessions));
    if (options->agents.sessions > 0) {
        json_object_update_new(json, json_pack("{s:f,s:s,s:I}", "finish_s", result->span_s,
                                               "outcome", outcome_of(turns), "unserved_turns",
                                               (json_int_t)turns->unserved_turns));
    }
}

static void add_lists(const struct lab_options *options, const struct lab_result *result,
                      json_t *json)
{
    json_t *engines = json_array();
    json_t *held = json_object();
    json_t *tenants = json_array();
    for (uint32_t i = 0; i < lab_most_engines(options); i++) {
        json_array_append_new(engines, json_real(engine_share(options, result, i)));
    }
    for (uint32_t i = 0; i < GV_HOLD_COUNT; i++) {
        if (result->turns.held[i] > 0) {
            json_object_set_new(held, gv_hold_name(i), json_real(held_share(result, i)));
        }
    }
    for (uint32_t i = 0; i < options->agents.tenant_count; i++) {
        json_array_append_new(tenants, tenant_json(result, i));
    }
    json_object_set_new(json, "engine_shares", engines);
    json_object_set_new(json, "held_by_reason", held);
    json_object_set_new(json, "tenants", tenants);
}

static json_t *gauges_json(const struct lab_result *result)
{
    json_t *pools = json_object();
    double span_s = result->turns.counted_s;
    for (enum gv_pool pool = 0; pool < GV_POOL_COUNT; pool++) {
        const struct lab_gauge *gauge = &result->gauges[pool];
        if (gauge->engine_s == 0) {
            continue;
        }
        json_t *json = json_pack("{s:f,s:f,s:f}", "engines_needed", gauge->engine_s / span_s,
                                 "active_sessions", gauge->session_s / span_s, "carried_sessions",
                                 gauge->carried_session_s / span_s);
        for (enum gv_demand_part part = 0; part < GV_DEMAND_PART_COUNT; part++) {
            json_object_set_new(json, gv_demand_part_name(part),
                                json_real(gauge->part_s[part] / span_s));
        }
        if (gauge->target_s > 0) {
            json_object_set_new(json, "attainable_s",
                                json_real(gauge->attainable_s2 / gauge->target_s));
        }
        json_object_set_new(pools, gv_pool_name(pool), json);
    }
    return pools;
}

static void print_json(const struct lab_options *options, const struct lab_result *result)
{
    const struct lab_turns *turns = &result->turns;
    json_t *json = json_pack(
        "{s:s,s:I,s:I,s:f,s:f,s:f,s:f,s:f,s:f,s:f,s:f,s:f,s:f,s:I,s:I,s:I,s:s}", "contender",
        result->contender.name, "routers", (json_int_t)result->contender.routers, "users",
        (json_int_t)options->agents.users, "turns_per_minute", lab_turns_per_minute(result),
        "hit_rate", lab_hit_rate(result), "turn_s_mean", lab_turn_s(result), "first_token_s_p50",
        quantile_s(&result->first_us, 0.5), "first_token_s_p99",
        quantile_s(&result->first_us, 0.99), "longest_wait_s", (double)turns->longest_wait_us / 1e6,
        "chat_first_token_s_p50", quantile_s(&turns->chat_first_us, 0.5), "chat_first_token_s_p99",
        quantile_s(&turns->chat_first_us, 0.99), "held", lab_held_share(result), "busy",
        result->busy, "unfinished", (json_int_t)turns->unfinished, "preemptions",
        (json_int_t)result->preemptions, "failed", (json_int_t)result->failed, "trouble",
        result->violation);
    json_object_update_new(json, json_pack("{s:f,s:f,s:I,s:I,s:I}", "users_that_fit",
                                           lab_agents_that_fit(options), "output_tokens_per_s",
                                           (double)turns->output_tokens / turns->counted_s,
                                           "timeouts", (json_int_t)turns->timeouts,
                                           "failed_sessions", (json_int_t)turns->failed_sessions,
                                           "emptied", (json_int_t)result->emptied));
    if (options->pairs.prefill_engines > 0) {
        json_object_update_new(json, json_pack("{s:I,s:I}", "transfers",
                                               (json_int_t)result->transfers, "transferred_tokens",
                                               (json_int_t)result->transferred_tokens));
    }
    if (options->engine.adapter_slots > 0) {
        json_object_set_new(json, "adapter_loads", json_integer((json_int_t)result->adapter_loads));
    }
    if (turns->met + turns->missed > 0) {
        json_object_set_new(json, "attainment", json_real(attainment(turns)));
    }
    if (options->reads_gauge) {
        json_object_set_new(json, "gauge", gauges_json(result));
    }
    if (options->judges_causes) {
        json_object_set_new(json, "causes", causes_json(&result->causes));
    }
    json_object_update_new(json,
                           json_pack("{s:f,s:f}", "least_size_share", result->least_size_share,
                                     "low_size_s", result->low_size_s));
    json_object_set_new(json, "right_sessions", json_real(result->right_sessions));
    json_object_set_new(json, "recomputed_tokens",
                        json_integer((json_int_t)result->moves.recomputed_tokens));
    if (options->fleet.resize_to > options->engines) {
        json_object_set_new(json, "early_added_share", json_real(result->moves.early_share));
    }
    add_sessions(options, result, json);
    add_lists(options, result, json);
    const struct figures figures = figures_of(result);
    json_object_update_new(json, figures_json(&figures));
    figures_print_line(json);
}

void lab_print_agents(const struct lab_options *options, const struct lab_result *results,
                      uint32_t count, bool is_first)
{
    if (is_first && !options->json) {
        print_head(options);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (options->json) {
            print_json(options, &results[i]);
        } else {
            print_row(options, &results[i]);
        }
    }
    (void)fflush(stdout);
}
