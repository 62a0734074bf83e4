/*
 * report.c - prints the results of all contenders as a table or as JSON.
 */
#include "figures.h"
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

static double share(double part, double whole)
{
    return whole > 0 ? part / whole : 0;
}

static double quantile_ms(const struct gv_hist *us, double at)
{
    return (double)gv_hist_quantile(us, at) / 1000;
}

static void print_head(const struct lab_options *options, const struct corpus *corpus,
                       const struct lab_possible *possible)
{
    double span_s = (double)corpus->prompts[corpus->prompt_count - 1].at_us / 1e6;
    double mean_tokens = share((double)corpus->tokens, (double)corpus->prompt_count);
    if (options->end_s > 0) {
        (void)printf("load        %s, seed %llu: for %.0f s, prompts of %.0f tokens\n",
                     options->trace.trace_file, (unsigned long long)options->trace.seed,
                     options->end_s, mean_tokens);
    } else {
        (void)printf("trace       %s: %zu requests in %.0f s (%.1f/s), %.0f tokens each\n",
                     options->trace.trace_file, corpus->prompt_count, span_s,
                     share((double)corpus->prompt_count, span_s), mean_tokens);
    }
    const struct sched_limits *engine = &options->engine;
    (void)printf(
        "engines     %u: %llu tokens of KV memory, %u requests at once; an iteration of at "
        "most %u tokens\n            takes %.2f ms, %.3f ms a request and %.2f us a prompt "
        "token\n",
        options->engines, (unsigned long long)engine->memory_tokens, engine->max_running,
        engine->max_batched_tokens, engine->step_us / 1000, engine->per_running_us / 1000,
        engine->prefill_us_per_token);
    (void)printf("situation   %s\n", lab_situation_name(options->situation));
    (void)printf("mesh        the product's gossip engine over a simulated network: %u + %u us one "
                 "way, %.1f %% loss%s%s",
                 options->delay_us == 0 ? 200 : options->delay_us,
                 options->delay_us == 0 && options->jitter_us == 0 ? 800 : options->jitter_us,
                 options->loss * 100, options->no_prefix_sync ? ", NO PREFIX SYNC" : "",
                 options->no_load_sync ? ", NO LOAD SYNC" : "");
    if (options->load_age_ms > 0) {
        (void)printf(", loads told every %u ms", options->load_age_ms);
    }
    (void)printf("\npossible    %.4f one cache that never forgets; %.4f one cache as large as all "
                 "together\n\n",
                 possible->infinite, possible->pooled);
}

static void print_row(const struct lab_possible *possible, const struct lab_result *result)
{
    (void)printf(
        "%-20s %2u %7llu  %.4f %5.3f  %6.0f %6.0f  %7.0f %7.0f  %5.3f %5.3f %5.3f "
        "%4.2f-%-4.2f  %4.2f %6llu %5llu %6llu\n",
        result->contender.name, result->contender.routers, (unsigned long long)result->requests,
        lab_hit_rate(result), share(lab_hit_rate(result), possible->infinite),
        quantile_ms(&result->first_us, 0.5), quantile_ms(&result->first_us, 0.99),
        quantile_ms(&result->last_us, 0.5), quantile_ms(&result->last_us, 0.99),
        result->spread_requests, result->spread_tokens, result->spread_load, result->least_requests,
        result->most_requests, result->busy, (unsigned long long)result->preemptions,
        (unsigned long long)result->retries, (unsigned long long)result->failed);
}

static void print_table(const struct lab_options *options, const struct corpus *corpus,
                        const struct lab_possible *possible, const struct lab_result *results,
                        uint32_t count)
{
    print_head(options, corpus, possible);
    (void)printf("%-20s %2s %7s  %6s %5s  %-13s  %-15s  %-27s\n", "", "", "", "cached", "of",
                 "first, ms", "last token, ms", "spread over engines");
    (void)printf("%-20s %2s %7s  %6s %5s  %6s %6s  %7s %7s  %5s %5s %5s %9s  %4s %6s %5s %6s\n",
                 "contender", "n", "requests", "share", "poss.", "p50", "p99", "p50", "p99", "req.",
                 "tok.", "load", "of mean", "busy", "preem.", "retr.", "failed");
    for (uint32_t i = 0; i < count; i++) {
        print_row(possible, &results[i]);
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct lab_result *result = &results[i];
        if (result->node_blocks > 0) {
            (void)printf("%s%-20s a node remembers %llu blocks in %.1f MiB", i == 0 ? "\n" : "",
                         result->contender.name, (unsigned long long)result->node_blocks,
                         (double)result->node_bytes / 1048576);
            (void)printf(
                "; forecast hit rate %.4f, %.4f wrongly",
                share((double)result->predicted_tokens, (double)result->prompt_tokens),
                share((double)result->overpredicted_tokens, (double)result->prompt_tokens));
            if (result->contender.routers > 1) {
                (void)printf("; mesh %.0f bytes a request, seen everywhere in %.1f ms (p99)",
                             share((double)result->mesh_bytes, (double)result->requests),
                             (double)result->visible_p99_us / 1000);
            }
            (void)printf("\n");
        }
        if (result->violation[0] != '\0') {
            (void)printf("%-20s the mesh broke a promise: %s\n", result->contender.name,
                         result->violation);
        }
    }
}

static json_t *result_json(const struct lab_possible *possible, const struct lab_result *result)
{
    json_t *json = json_pack(
        "{s:s,s:I,s:f,s:f,s:f,s:f,s:f}", "contender", result->contender.name, "routers",
        (json_int_t)result->contender.routers, "hit_rate", lab_hit_rate(result), "of_possible",
        share(lab_hit_rate(result), possible->infinite), "first_token_ms_mean",
        lab_first_ms(result), "first_token_ms_p50", quantile_ms(&result->first_us, 0.5),
        "first_token_ms_p99", quantile_ms(&result->first_us, 0.99));
    json_object_set_new(json, "last_token_ms_p50", json_real(quantile_ms(&result->last_us, 0.5)));
    json_object_set_new(json, "last_token_ms_p99", json_real(quantile_ms(&result->last_us, 0.99)));
    json_object_set_new(json, "most_requests", json_real(result->most_requests));
    json_object_set_new(json, "least_requests", json_real(result->least_requests));
    json_object_set_new(json, "preemptions", json_integer((json_int_t)result->preemptions));
    json_object_set_new(json, "spread_requests", json_real(result->spread_requests));
    json_object_set_new(json, "spread_tokens", json_real(result->spread_tokens));
    json_object_set_new(json, "spread_load", json_real(result->spread_load));
    json_object_set_new(
        json, "forecast_hit_rate",
        json_real(share((double)result->predicted_tokens, (double)result->prompt_tokens)));
    json_object_set_new(
        json, "overrated",
        json_real(share((double)result->overpredicted_tokens, (double)result->prompt_tokens)));
    json_object_set_new(json, "busy", json_real(result->busy));
    json_object_set_new(json, "requests", json_integer((json_int_t)result->requests));
    json_object_set_new(json, "retries", json_integer((json_int_t)result->retries));
    json_object_set_new(json, "failed", json_integer((json_int_t)result->failed));
    json_object_set_new(json, "moves", json_integer((json_int_t)result->moves.count));
    json_object_set_new(json, "moves_back", json_integer((json_int_t)result->moves.back_count));
    json_object_set_new(json, "node_bytes", json_integer((json_int_t)result->node_bytes));
    json_object_set_new(json, "node_blocks", json_integer((json_int_t)result->node_blocks));
    json_object_set_new(json, "right_sessions", json_real(result->right_sessions));
    json_object_set_new(json, "mesh_bytes", json_integer((json_int_t)result->mesh_bytes));
    json_object_set_new(json, "visible_p99_us", json_integer((json_int_t)result->visible_p99_us));
    json_object_set_new(json, "trouble", json_string(result->violation));
    const struct figures figures = figures_of(result);
    json_object_update_missing_new(json, figures_json(&figures));
    return json;
}

static void print_json(const struct lab_options *options, const struct corpus *corpus,
                       const struct lab_possible *possible, const struct lab_result *results,
                       uint32_t count)
{
    json_t *json =
        json_pack("{s:s,s:s,s:I,s:I,s:I,s:f,s:f}", "trace", options->trace.trace_file, "situation",
                  lab_situation_name(options->situation), "requests",
                  (json_int_t)corpus->prompt_count, "engines", (json_int_t)options->engines,
                  "cache_tokens", (json_int_t)options->engine.memory_tokens, "possible_infinite",
                  possible->infinite, "possible_pooled", possible->pooled);
    json_t *rows = json_array();
    for (uint32_t i = 0; i < count; i++) {
        json_array_append_new(rows, result_json(possible, &results[i]));
    }
    json_object_set_new(json, "results", rows);
    char *text = json_dumps(json, JSON_INDENT(2) | JSON_REAL_PRECISION(6));
    (void)printf("%s\n", text == NULL ? "{}" : text);
    free(text);
    json_decref(json);
}

void lab_print(const struct lab_options *options, const struct corpus *corpus,
               const struct lab_possible *possible, const struct lab_result *results,
               uint32_t count)
{
    if (options->json) {
        print_json(options, corpus, possible, results, count);
    } else {
        print_table(options, corpus, possible, results, count);
    }
}
