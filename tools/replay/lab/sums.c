/*
 * sums.c - figures derived from a result, and the best hit rate that the trace allows.
 */
#include "lab.h"
#include <math.h>

const char *lab_situation_name(enum lab_situation situation)
{
    static const char *const names[] = {
#define LAB_SITUATION_TEXT(name, text, meaning) text,
        LAB_SITUATION_LIST(LAB_SITUATION_TEXT)
#undef LAB_SITUATION_TEXT
    };
    return names[situation];
}

double lab_hit_rate(const struct lab_result *result)
{
    return result->prompt_tokens == 0
               ? 0
               : (double)result->cached_tokens / (double)result->prompt_tokens;
}

double lab_first_ms(const struct lab_result *result)
{
    return gv_hist_mean(&result->first_us) / 1000;
}

double lab_turns_per_minute(const struct lab_result *result)
{
    return (double)result->last_us.count * 60 / result->turns.counted_s;
}

double lab_turn_s(const struct lab_result *result)
{
    return result->turns.sum_us / 1e6 / fmax(1, (double)result->last_us.count);
}

double lab_held_share(const struct lab_result *result)
{
    uint64_t held = 0;
    for (uint32_t i = 0; i < GV_HOLD_COUNT; i++) {
        held += result->turns.held[i];
    }
    return (double)held / fmax(1, (double)result->requests);
}

double lab_tenant_share(const struct lab_result *result, uint32_t tenant)
{
    uint64_t tokens = 0;
    for (uint32_t i = 0; i < LAB_TENANTS_MAX; i++) {
        tokens += result->turns.tenants[i].tokens;
    }
    return (double)result->turns.tenants[tenant].tokens / fmax(1, (double)tokens);
}

double lab_variation(const double *values, uint32_t count)
{
    double sum = 0;
    double squares = 0;
    for (uint32_t i = 0; i < count; i++) {
        sum += values[i];
        squares += values[i] * values[i];
    }
    double mean = count == 0 ? 0 : sum / count;
    double variance = count == 0 ? 0 : squares / count - mean * mean;
    return mean > 0 && variance > 0 ? sqrt(variance) / mean : 0;
}

static double cached_share(const struct corpus *corpus, uint64_t capacity_blocks)
{
    struct lab_cache cache;
    uint64_t cached = 0;
    lab_cache_init(&cache, corpus);
    for (size_t i = 0; i < corpus->prompt_count; i++) {
        cached += lab_cache_find(&cache, &corpus->prompts[i]);
        lab_cache_add(&cache, &corpus->prompts[i], capacity_blocks);
    }
    lab_cache_deinit(&cache);
    return corpus->tokens == 0 ? 0 : (double)cached / (double)corpus->tokens;
}

void lab_possible(const struct lab_options *options, const struct corpus *corpus,
                  struct lab_possible *possible)
{
    uint64_t blocks = options->engine.cache_tokens / LAB_BLOCK_TOKENS;
    possible->infinite = cached_share(corpus, UINT64_MAX);
    possible->pooled = cached_share(corpus, blocks * options->engines);
}
