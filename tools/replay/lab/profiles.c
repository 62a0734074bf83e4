/* profiles.c - what an engine profile (mockworker/profile.h) means for a run. See lab.h. */
#include "lab.h"

void lab_profile_set_defaults(struct lab_options *options)
{
    options->knowledge = LAB_COUNTERS;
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
    struct lab_statement statement = {.block_tokens = lab_page_tokens(profile),
                                      .has_full_attention = lab_checkpoint_tokens(profile) == 0};
    if (profile->store_times > 0) {
        statement.has_host = context->engines[engine].has_loaded;
    } else {
        statement.has_host = options->host_tokens > 0;
        statement.host_tokens = (uint64_t)((double)options->host_tokens * options->told);
    }
    return statement;
}
