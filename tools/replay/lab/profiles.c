/* profiles.c - what an engine profile (mockworker/profile.h) means for a run. See lab.h. */
#include "common/flags.h"
#include "lab.h"

void lab_profile_set_defaults(struct lab_options *options)
{
    uint32_t slots = options->profile.llama_slots;
    options->knowledge = slots > 0 ? LAB_ANSWERS : LAB_COUNTERS;
    if (slots > 0) {
        options->engine.max_running = slots;
        options->told = slots; /* each slot states the memory that all share */
    }
}

void lab_split_ranks(struct lab_options *options)
{
    uint32_t count = options->profile.rank_count;
    if (options->fleet.most > 0 || options->fleet.resize_to > 0 || options->fleet.roll_s > 0 ||
        options->situation == LAB_WORKER_CHURN) {
        flags_refuse("--dp-aware takes no --fleet, --resize-to, --roll-s or worker-churn");
    }
    if (options->engines * count > LAB_FLEET_MAX) {
        flags_refuse("--dp-aware takes at most %d ranks in all", LAB_FLEET_MAX);
    }
    options->profile.rank_count = 0;
    options->lockstep = count;
    options->engines *= count;
    options->pairs.prefill_engines *= count;
    options->engine.memory_tokens /= count;
    options->engine.cache_tokens /= count;
    options->host_tokens /= count;
}

void lab_check_ranks(const struct lab_options *options)
{
    uint32_t count = options->profile.rank_count;
    if (count > 0 && !options->rank_routing &&
        (options->judges_causes || options->knowledge == LAB_TRUTH)) {
        flags_refuse("with --rank-routing off, ranks take no --causes or --knowledge truth");
    }
    /* Engines, their ranks and a provider have an index each. */
    if (count > 0 && options->rank_routing &&
        lab_engine_count(options) * (1 + count) >= LAB_ENGINES_MAX) {
        flags_refuse("engines and their ranks must be fewer than %d in all", LAB_ENGINES_MAX);
    }
}

uint64_t lab_host_tokens(const struct lab_options *options)
{
    return options->host_tokens > 0 ? options->host_tokens
                                    : options->profile.store_times * options->engine.memory_tokens;
}

struct lab_statement lab_statement_of(const struct lab_context *context, uint32_t engine)
{
    const struct lab_options *options = context->options;
    const struct profile *profile = &options->profile;
    if (profile->llama_slots > 0) {
        return (struct lab_statement){.slots = options->engine.max_running};
    }
    struct lab_statement statement = {.rank_count = profile->rank_count,
                                      .block_tokens = lab_page_tokens(profile),
                                      .has_full_attention = lab_checkpoint_tokens(profile) == 0};
    statement.has_store = profile->store_times > 0 || options->store_tokens > 0;
    if (profile->store_times > 0 || (statement.has_store && options->host_tokens == 0)) {
        statement.has_host = context->engines[engine].has_loaded;
    } else {
        statement.has_host = options->host_tokens > 0;
        statement.host_tokens = (uint64_t)((double)options->host_tokens * options->told);
    }
    return statement;
}
