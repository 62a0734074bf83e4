/*
 * policy.c - the table of policies, and the steps of a decision that all of them share: collect the
 * facts about each eligible worker (facts.c), leave out the overloaded ones, let the policy choose.
 */
#include "grapevine/routing/policy/policy.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "routing/policy/policy_internal.h"

#define POLICY_ROW(name) &gv_policy_##name,
static const struct gv_policy_row *const rows[] = {GV_POLICY_LIST(POLICY_ROW)};
#undef POLICY_ROW
#define ROW_COUNT (sizeof rows / sizeof rows[0])

const char *const *gv_policy_names(void)
{
#define POLICY_NAME(name) #name,
    static const char *const names[ROW_COUNT + 1] = {GV_POLICY_LIST(POLICY_NAME) NULL};
#undef POLICY_NAME
    return names;
}

static const char *const assignments[GV_ASSIGN_COUNT] = {
    [GV_ASSIGN_RANDOM] = "random",
    [GV_ASSIGN_MIN_LOAD] = "min_load",
    [GV_ASSIGN_MIN_GROUP] = "min_group",
};

bool gv_assignment_parse(const char *name, enum gv_assignment *assignment)
{
    for (unsigned i = 0; i < GV_ASSIGN_COUNT; i++) {
        if (strcmp(assignments[i], name) == 0) {
            *assignment = (enum gv_assignment)i;
            return true;
        }
    }
    return false;
}

enum gv_err gv_policy_new(const char *name, struct gv_policy_options options,
                          struct gv_tries *tries, struct gv_load_table *load,
                          struct gv_policy **policy)
{
    for (size_t i = 0; i < ROW_COUNT; i++) {
        if (strcmp(rows[i]->name, name) != 0) {
            continue;
        }
        struct gv_policy *made = gv_mem_new(GV_MEM_GENERAL, sizeof *made);
        if (made == NULL) {
            return GV_ENOMEM;
        }
        made->row = rows[i];
        made->tries = tries;
        made->load = load;
        made->options = options;
        gv_policy_tune(made, options.cache_threshold, options.balance_abs_threshold,
                       options.balance_rel_threshold);
        enum gv_err err = made->row->init != NULL ? made->row->init(made) : GV_OK;
        if (err != GV_OK) {
            gv_mem_free(GV_MEM_GENERAL, made);
            return err;
        }
        *policy = made;
        return GV_OK;
    }
    return GV_ENOTFOUND;
}

void gv_policy_free(struct gv_policy *policy)
{
    if (policy == NULL) {
        return;
    }
    if (policy->row->deinit != NULL) {
        policy->row->deinit(policy);
    }
    gv_scratch_pool_deinit(&policy->scratch);
    gv_mem_free(GV_MEM_GENERAL, policy);
}

void gv_policy_tune(struct gv_policy *policy, double cache_threshold,
                    uint32_t balance_abs_threshold, double balance_rel_threshold)
{
    atomic_store_explicit(&policy->cache_threshold, cache_threshold, memory_order_relaxed);
    atomic_store_explicit(&policy->balance_abs_threshold, balance_abs_threshold,
                          memory_order_relaxed);
    atomic_store_explicit(&policy->balance_rel_threshold, balance_rel_threshold,
                          memory_order_relaxed);
}

bool gv_policy_uses_cache_threshold(const struct gv_policy *policy)
{
    return policy != NULL && policy->row->uses_cache_threshold;
}

bool gv_policy_uses_balance_thresholds(const struct gv_policy *policy)
{
    return policy != NULL && (!policy->row->sees_overloaded || policy->row->judges_balance);
}

bool gv_policy_uses_prefix(const struct gv_policy *policy)
{
    return policy->row->uses_prefix;
}

bool gv_policy_uses_trie(const struct gv_policy *policy)
{
    return policy->row->uses_trie;
}

bool gv_policy_obeys_target(const struct gv_policy *policy)
{
    return policy->row->obeys_target;
}

/* ---- the decision ---- */

/*
 * Let the policy choose among the workers that are not overloaded. So no hash, no turn and no
 * random choice sends requests to a worker that has stopped making progress.
 */
static uint32_t choose_without_overloaded(struct gv_policy *policy,
                                          const struct gv_policy_request *request,
                                          const struct gv_policy_facts *facts, uint64_t load_limit)
{
    uint32_t *candidates = facts->scratch[0];
    struct gv_policy_request narrowed = *request;
    narrowed.eligible = facts->subset;
    narrowed.eligible_count = 0;
    narrowed.held = NULL;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        if (gv_policy_has_room(facts, i, load_limit)) {
            facts->subset[narrowed.eligible_count] = request->eligible[i];
            candidates[narrowed.eligible_count++] = i;
        }
    }
    struct gv_policy_facts rest;
    if (narrowed.eligible_count == 1 || !gv_facts_collect(policy, &narrowed, &rest)) {
        return candidates[0];
    }
    enum gv_rule rule; /* replaced by GV_RULE_BALANCE */
    uint32_t chosen = policy->row->choose(policy, &narrowed, &rest, &rule);
    GV_ASSERT(chosen < narrowed.eligible_count);
    for (uint32_t i = 0; i < narrowed.eligible_count; i++) {
        facts->score[candidates[i]] = rest.score[i];
    }
    gv_scratch_give(&policy->scratch, rest.block);
    return candidates[chosen];
}

/* Choose the worker with the fewest requests among those that are not full. A hash of the whole
 * prompt breaks ties, so that nodes agree and prompts with a common beginning are spread. */
static uint32_t choose_by_load(const struct gv_policy_request *request,
                               const struct gv_policy_facts *facts)
{
    uint64_t seed = request->count > 0 ? request->chain[request->count - 1] : request->random;
    struct gv_best best = gv_best_of(request, seed);
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        facts->score[i] = facts->load[i];
        gv_best_consider(&best, i, facts->is_full[i], facts->load[i]);
    }
    return best.candidate;
}

static uint32_t choose(struct gv_policy *policy, const struct gv_policy_request *request,
                       const struct gv_policy_facts *facts, enum gv_rule *rule)
{
    const struct gv_policy_row *row = policy->row;
    bool has_target = row->obeys_target && request->target.len > 0;
    if (request->eligible_count == 1 && !row->is_always_asked && !has_target) {
        *rule = GV_RULE_ONLY;
        return 0;
    }
    if (facts->is_cacheless && facts->residency == NULL) {
        *rule = GV_RULE_LEAST;
        return choose_by_load(request, facts);
    }
    uint64_t load_limit;
    if (!row->sees_overloaded && !has_target &&
        gv_policy_is_uneven(policy, request, facts, &load_limit)) {
        *rule = GV_RULE_BALANCE;
        return choose_without_overloaded(policy, request, facts, load_limit);
    }
    uint32_t place = row->choose(policy, request, facts, rule);
    if (request->eligible_count == 1 && !has_target) {
        *rule = GV_RULE_ONLY;
    }
    return place;
}

/* Choose a worker, and choose again if admission allows the request only at other workers. */
static uint32_t choose_admitted(struct gv_policy *policy, const struct gv_policy_request *request,
                                const struct gv_policy_facts *facts, enum gv_rule *rule,
                                struct gv_hold *hold)
{
    uint32_t chosen = choose(policy, request, facts, rule);
    if (chosen == GV_POLICY_NONE || request->admit == NULL ||
        !request->admit(policy, request, facts, chosen, facts->is_open, hold)) {
        return chosen;
    }
    struct gv_policy_facts admitted = *facts;
    admitted.is_full = facts->is_open;
    admitted.any_full = true;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        admitted.is_full[i] = !facts->is_open[i];
    }
    return choose(policy, request, &admitted, rule);
}

/* Policies count sequences, but users are shown requests. */
static uint32_t requests_at(const struct gv_policy *policy, const struct gv_policy_facts *facts,
                            uint32_t candidate)
{
    uint32_t extra = gv_load_get(policy->load, facts->index[candidate]).extra_sequences;
    return facts->load[candidate] > extra ? facts->load[candidate] - extra : 0;
}

static void describe_choice(const struct gv_policy *policy, const struct gv_policy_request *request,
                            const struct gv_policy_facts *facts, uint32_t chosen,
                            struct gv_decision *decision)
{
    const struct gv_session_history *history = &decision->hold.history;
    uint64_t kept_bytes = (uint64_t)history->recall.from * policy->options.block_bytes;
    bool is_evicted = history->is_evicted && history->worker == facts->index[chosen] &&
                      kept_bytes < facts->held_bytes[chosen];
    decision->worker = facts->index[chosen];
    decision->depth = is_evicted ? history->recall.from : facts->depth[chosen];
    decision->held_bytes = is_evicted ? kept_bytes : facts->held_bytes[chosen];
    gv_facts_tier_bytes(policy, facts, chosen, decision->depth, decision->held_bytes,
                        decision->tier_bytes);
    decision->transfer = gv_facts_transfer(policy, request, facts, chosen);
    decision->load = requests_at(policy, facts, chosen);
    decision->sequences = facts->load[chosen];
    decision->queued_bytes = facts->queued_bytes[chosen];
    decision->answer_bytes = gv_policy_added_bytes(request, facts->service[chosen]);
}

/* Without memory for the facts any worker will do, except for a request that names one. */
static void decide_blindly(const struct gv_policy *policy, const struct gv_policy_request *request,
                           struct gv_decision *decision)
{
    if (!policy->row->obeys_target || request->target.len == 0) {
        decision->rule = GV_RULE_CHANCE;
        decision->worker = request->eligible[request->random % request->eligible_count]->index;
    }
}

void gv_policy_decide(struct gv_policy *policy, const struct gv_policy_request *request,
                      struct gv_decision *decision)
{
    uint32_t count = request->eligible_count;
    GV_ASSERT(count <= GV_WORKERS_MAX);
    *decision = (struct gv_decision){
        .rule = GV_RULE_NONE,
        .policy = policy->row->name,
        .block_count = request->count,
        .eligible_count = count,
        .candidates = decision->candidates,
        .candidate_room = decision->candidate_room,
    };
    if (count == 0) {
        return;
    }
    struct gv_policy_facts facts;
    if (!gv_facts_collect(policy, request, &facts)) {
        decide_blindly(policy, request, decision);
        return;
    }
    facts.listed = decision->candidates;
    for (uint32_t i = 0; facts.listed != NULL && i < count && i < decision->candidate_room; i++) {
        struct gv_transfer transfer = gv_facts_transfer(policy, request, &facts, i);
        facts.listed[facts.listed_count++] =
            (struct gv_candidate){.worker = facts.index[i],
                                  .depth = facts.depth[i],
                                  .held_bytes = facts.held_bytes[i],
                                  .loaded_bytes = gv_transfer_loaded_bytes(&transfer),
                                  .load = requests_at(policy, &facts, i)};
    }
    enum gv_rule rule = GV_RULE_NONE;
    uint32_t chosen = choose_admitted(policy, request, &facts, &rule, &decision->hold);
    for (uint32_t i = 0; i < facts.listed_count; i++) {
        facts.listed[decision->candidate_count++].score = facts.score[i];
    }
    if (chosen != GV_POLICY_NONE) {
        GV_ASSERT(chosen < count && rule != GV_RULE_NONE);
        decision->rule = rule;
        describe_choice(policy, request, &facts, chosen, decision);
    }
    gv_scratch_give(&policy->scratch, facts.block);
}
