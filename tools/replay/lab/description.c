/* description.c - see description.h. */
#include "description.h"
#include <stdio.h>

void description_add_flags(const struct lab_options *options, char text[DESCRIPTION_BYTES])
{
    static const char *const pacings[] = {"", " --pacing interval", " --pacing overlap"};
    const struct lab_agents *agents = &options->agents;
    const struct {
        const char *flag;
        double value, usual;
    } flags[] = {
        {"--host-tokens", (double)options->host_tokens, 0},
        {"--block-tokens", options->profile.block_tokens, 0},
        {"--visitors", agents->visitors_per_s, 0},
        {"--sessions", agents->sessions, 0},
        {"--concurrency", agents->concurrency, 0},
        {"--questions", agents->questions, 0},
        {"--resize-to", options->fleet.resize_to, 0},
        {"--resize-at-s", options->fleet.resize_at_s, 0},
        {"--roll-s", options->fleet.roll_s, 0},
        {"--drain-s", options->fleet.drain_s, 0},
        {"--shared-store-tokens", (double)options->store_tokens, 0},
        {"--store-zones", options->store_zones, 0},
        {"--store-cost", options->store_cost, 0},
        {"--prefill-engines", options->pairs.prefill_engines, 0},
        {"--prompt-delay-ms", options->profile.delay_ms, 0},
        {"--tokenize",
         options->engine.tokenize_us_per_token > 0 ? 1e6 / options->engine.tokenize_us_per_token
                                                   : 0,
         0},
        {"--dp-size",
         options->profile.rank_count == PROFILE_RANKS ? 0 : options->profile.rank_count, 0},
        {"--dp-aware --dp-size", options->lockstep, 0},
        {"--told", options->told, 1},
        {"--unstreamed", agents->unstreamed, 0},
        {"--patience-s", agents->patience_s, 0},
        {"--tries", agents->tries, 0},
        {"--stray-misses", agents->stray_misses, 0},
        {"--adapter-skew", agents->adapter_skew, 0},
        {"--idle-adapters", agents->idle_adapters, 0},
        {"--max-loras", options->engine.adapter_slots, 0},
        {"--max-cpu-loras", options->engine.host_adapters, 0},
        {"--lora-load-ms",
         options->engine.adapter_slots > 0 ? options->engine.adapter_load_us / 1000 : -1, -1},
        {"--adapters", lab_model_count(agents), 1}};
    char line[DESCRIPTION_BYTES / 2];
    char names[PROFILE_NAMES_BYTES];
    profile_names(options->profile.members, names);
    const struct gpus *gpus = options->engine.gpus;
    bool has_profile = names[0] != '\0';
    (void)snprintf(line, sizeof line, "%s%s%s%s%s%s%s%s%s%s%s%s", gpus != NULL ? " --engine " : "",
                   gpus != NULL ? gpus->name : "", has_profile ? " --profile " : "", names,
                   has_profile && options->knowledge == LAB_ANSWERS ? " --knowledge answers" : "",
                   options->pairs.dispatch == LAB_CONCURRENT ? " --dispatch concurrent" : "",
                   options->has_pulls ? " --pulls" : "", options->has_raw_prompts ? " --raw" : "",
                   pacings[agents->pacing], options->has_free_ranks ? " --no-lockstep" : "",
                   options->profile.rank_count > 0 && !options->rank_routing ? " --rank-routing off"
                                                                             : "",
                   options->knowledge == LAB_COUNTERS ? " --knowledge counters" : "");
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        size_t len = strlen(line);
        if (flags[i].value != flags[i].usual) {
            (void)snprintf(line + len, sizeof line - len, " %s %.10g", flags[i].flag,
                           flags[i].value);
        }
    }
    if (line[0] != '\0') {
        size_t len = strlen(text);
        (void)snprintf(text + len, DESCRIPTION_BYTES - len, "with       %s\n", line);
    }
}

static void describe_agents(const struct lab_options *options, char text[DESCRIPTION_BYTES])
{
    const struct lab_agents *agents = &options->agents;
    const struct session_shape *shape = &agents->source.shape;
    const struct sched_limits *engine = &options->engine;
    const struct spread spreads[] = {shape->first_tokens, shape->growth_tokens,
                                     shape->answer_tokens, shape->pause_s, shape->turns};
    char words[5][SPREAD_TEXT_BYTES];
    for (size_t i = 0; i < 5; i++) {
        spread_format(spreads[i], words[i]);
    }
    (void)snprintf(
        text, DESCRIPTION_BYTES,
        "%s, %s loop: %u users fill %.2f of %u engines (%s) behind %u routers, %.0f to %.0f s\n"
        "shared %u x %u, first %s, growth %s, answers %s, pauses %s s, turns %s\n"
        "memory %llu, prefill %.0f/s%s, batch %u, slots %u, iteration %g + %g ms + %.2g us\n",
        agents->name, agents->visitors_per_s > 0 ? "open" : "closed", agents->users,
        agents->users / lab_agents_that_fit(options), options->engines,
        lab_situation_name(options->situation), options->routers, agents->warm_up_s, options->end_s,
        shape->shared_count, shape->shared_tokens, words[0], words[1], words[2], words[3], words[4],
        (unsigned long long)engine->memory_tokens, 1e6 / engine->prefill_us_per_token,
        engine->prefill_first ? " first" : "", engine->max_batched_tokens, engine->max_running,
        engine->step_us / 1000, engine->per_running_us / 1000, engine->context_us_per_token);
}

static void describe(const struct lab_options *options, char text[DESCRIPTION_BYTES])
{
    if (options->agents.name != NULL) {
        describe_agents(options, text);
    } else {
        (void)snprintf(text, DESCRIPTION_BYTES,
                       "%s at speed %g: %u engines (%s) behind %u routers\n",
                       options->trace.trace_file, options->trace.speed, options->engines,
                       lab_situation_name(options->situation), options->routers);
    }
    description_add_flags(options, text);
}

/* The numbers are those that the text rounds or leaves out. */
uint64_t description_key(const struct lab_options *options, const struct lab_contender *contender)
{
    const struct lab_agents *agents = &options->agents;
    const struct session_source *source = &agents->source;
    const struct sched_limits *engine = &options->engine;
    const struct options *trace = &options->trace;
    const struct gv_policy_options *policy = &options->policy;
    const double of_agents[] = {agents->wave_s,
                                agents->ramp_s,
                                agents->warm_up_s,
                                agents->chats_per_s,
                                agents->chat_tokens,
                                agents->chats_are_interactive,
                                source->shape.context_tokens,
                                source->shape.pause_max_s,
                                source->library != NULL ? (double)source->library->all.count : 0};
    const double of_trace[] = {trace->rate,
                               trace->session_spread_s,
                               (double)trace->request_max,
                               (double)options->skip_count,
                               options->gap_max_s,
                               options->clients,
                               options->end_s};
    const double of_engines[] = {engine->step_us,
                                 engine->per_running_us,
                                 engine->prefill_us_per_token,
                                 engine->context_us_per_token,
                                 engine->max_running,
                                 engine->max_batched_tokens,
                                 engine->prefill_first,
                                 (double)engine->memory_tokens};
    const double of_routers[] = {options->knowledge,
                                 (double)options->poll_ms,
                                 options->sweep_ms,
                                 options->look_ms,
                                 options->no_prefix_sync,
                                 options->no_load_sync,
                                 options->load_age_ms,
                                 options->delay_us,
                                 options->jitter_us,
                                 options->loss,
                                 policy->cache_threshold,
                                 policy->balance_abs_threshold,
                                 policy->balance_rel_threshold};
    char text[DESCRIPTION_BYTES];
    describe(options, text);
    const struct gv_slice parts[] = {gv_slice_text(text),
                                     gv_slice_text(contender->name),
                                     gv_slice_of(of_agents, sizeof of_agents),
                                     gv_slice_of(of_trace, sizeof of_trace),
                                     gv_slice_of(of_engines, sizeof of_engines),
                                     gv_slice_of(of_routers, sizeof of_routers),
                                     gv_slice_of(agents->tenants, sizeof agents->tenants)};
    uint64_t key[2] = {trace->seed, 0};
    if (options->pairs.prefill_engines > 0) {
        const double of_pairs[] = {options->pairs.transfer_per_s, options->pairs.skip_tokens};
        key[1] = gv_siphash(key, gv_slice_of(of_pairs, sizeof of_pairs));
    }
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        key[1] = gv_siphash(key, parts[i]);
    }
    return key[1];
}
