/*
 * least_load - the worker with the least work left, whatever prefixes it holds.
 *
 * The score is in milliseconds, and defined as in SGLang's router: the time to prefill the prompt
 * bytes that are queued at the worker, plus a penalty for a full KV cache. The penalty is
 * proportional to k / (1 - k) for a share k of KV tokens in use, so it grows without bound as the
 * cache fills up. If an engine has not reported its usage, each request in flight counts as a
 * prompt of usual length instead. So slow engines and engines with long prompts get fewer requests.
 *
 * Among equal scores the lowest number of requests in flight wins, then rendezvous hashing of
 * random bits; otherwise an idle cluster would send everything to its first worker.
 */
#include "routing/policy/policy_internal.h"

#define USUAL_PROMPT_BYTES 4096.0 /* 1,024 tokens of 4 bytes */
#define HALF_FULL_MS       150.0  /* the penalty for a half-full KV cache */
#define USAGE_MAX_PERMILLE 999    /* keeps k below 1 */

static double score_of(const struct gv_policy_facts *facts, uint32_t place)
{
    double queued_bytes = (double)facts->queued_bytes[place];
    double bytes_per_ms = facts->service[place]->prefill_bytes_per_ms;
    uint32_t usage = facts->usage_permille[place];
    if (usage == GV_LOAD_USAGE_UNKNOWN) {
        return (queued_bytes + USUAL_PROMPT_BYTES * (double)facts->load[place]) / bytes_per_ms;
    }
    double share = (double)(usage < USAGE_MAX_PERMILLE ? usage : USAGE_MAX_PERMILLE) / 1000;
    return queued_bytes / bytes_per_ms + HALF_FULL_MS * share / (1 - share);
}

static uint32_t choose(struct gv_policy *policy, const struct gv_policy_request *request,
                       const struct gv_policy_facts *facts, enum gv_rule *rule)
{
    (void)policy;
    *rule = GV_RULE_LEAST;
    struct gv_best best = gv_best_of(request, request->random);
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        facts->score[i] = score_of(facts, i);
        gv_best_consider(&best, i, facts->score[i], facts->load[i]);
    }
    return best.candidate;
}

const struct gv_policy_row gv_policy_least_load = {.name = "least_load", .choose = choose};
