/*
 * policy.c - the table of policies, and the steps of a decision that all of them share: collect the
 * facts about each eligible worker (facts.h), leave out the overloaded ones, let the policy choose.
 */
#include "grapevine/routing/policy/policy.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "routing/policy/facts.h"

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
                                          struct gv_facts_memory *memory, uint64_t load_limit)
{
    gv_facts_keep(memory, request, load_limit);
    uint32_t count = memory->kept_count;
    GV_ASSERT(count > 0);
    uint32_t place = 0;
    if (count > 1 || policy->row->is_always_asked) {
        struct gv_policy_request kept_request = *request;
        kept_request.eligible = memory->kept_workers;
        kept_request.eligible_count = count;
        enum gv_rule rule; /* replaced by GV_RULE_BALANCE */
        place = policy->row->choose(policy, &kept_request, &memory->kept, &rule);
        GV_ASSERT(place < count);
    }
    for (uint32_t i = 0; i < count; i++) {
        memory->all.score[memory->kept_places[i]] = memory->kept.score[i];
    }
    return memory->kept_places[place];
}

/* Choose the worker with the fewest requests among those that are not full. A hash of the whole
 * prompt breaks ties, so that nodes agree and prompts with a common beginning are spread. */
static uint32_t choose_by_load(const struct gv_policy_request *request,
                               const struct gv_policy_facts *facts)
{
    uint64_t seed = request->count > 0 ? request->chain[request->count - 1] : request->random;
    uint32_t best = GV_POLICY_NONE;
    uint64_t best_weight = 0;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        facts->score[i] = facts->load[i];
        if (facts->is_full[i] || (best != GV_POLICY_NONE && facts->load[i] > facts->load[best])) {
            continue;
        }
        uint64_t weight = gv_policy_weight(request, i, seed);
        if (best == GV_POLICY_NONE || facts->load[i] < facts->load[best] || weight > best_weight) {
            best = i;
            best_weight = weight;
        }
    }
    return best;
}

static uint32_t choose(struct gv_policy *policy, const struct gv_policy_request *request,
                       struct gv_facts_memory *memory, enum gv_rule *rule)
{
    const struct gv_policy_facts *facts = &memory->all;
    const struct gv_policy_row *row = policy->row;
    bool has_target = row->obeys_target && request->target.len > 0;
    if (request->eligible_count == 1 && !row->is_always_asked && !has_target) {
        *rule = GV_RULE_ONLY;
        return 0;
    }
    if (facts->is_cacheless) {
        *rule = GV_RULE_LEAST;
        return choose_by_load(request, facts);
    }
    uint64_t load_limit;
    if (!row->sees_overloaded && !has_target &&
        gv_policy_is_uneven(policy, request, facts, &load_limit)) {
        *rule = GV_RULE_BALANCE;
        return choose_without_overloaded(policy, request, memory, load_limit);
    }
    uint32_t place = row->choose(policy, request, facts, rule);
    if (request->eligible_count == 1 && !has_target) {
        *rule = GV_RULE_ONLY;
    }
    return place;
}

/* Choose a worker, and choose again if admission allows the request only at other workers. */
static uint32_t choose_admitted(struct gv_policy *policy, const struct gv_policy_request *request,
                                struct gv_facts_memory *memory, enum gv_rule *rule,
                                struct gv_hold *hold)
{
    uint32_t place = choose(policy, request, memory, rule);
    bool *is_open = memory->kept.is_full;
    if (place != GV_POLICY_NONE && request->admit != NULL &&
        request->admit(policy, request, &memory->all, place, is_open, hold)) {
        for (uint32_t i = 0; i < request->eligible_count; i++) {
            memory->all.is_full[i] = !is_open[i];
        }
        memory->all.any_full = true;
        place = choose(policy, request, memory, rule);
    }
    return place;
}

/* Policies count sequences, but users are shown requests. */
static uint32_t requests_at(const struct gv_policy *policy, const struct gv_policy_facts *facts,
                            uint32_t candidate)
{
    uint32_t extra = gv_load_get(policy->load, facts->index[candidate]).extra_sequences;
    return facts->load[candidate] > extra ? facts->load[candidate] - extra : 0;
}

static void list_candidates(const struct gv_policy *policy, const struct gv_policy_request *request,
                            const struct gv_policy_facts *facts, struct gv_decision *decision)
{
    for (uint32_t i = 0; decision->candidates != NULL && i < request->eligible_count &&
                         i < decision->candidate_room;
         i++) {
        decision->candidates[i] = (struct gv_candidate){.worker = facts->index[i],
                                                        .depth = facts->depth[i],
                                                        .load = requests_at(policy, facts, i),
                                                        .score = facts->score[i]};
        decision->candidate_count += 1;
    }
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
    void *block = gv_scratch_take(&policy->scratch, gv_facts_bytes(count));
    if (block == NULL) {
        decide_blindly(policy, request, decision);
        return;
    }
    struct gv_facts_memory memory;
    gv_facts_lay_out(&memory, block, count);
    gv_facts_collect(policy, request, &memory);
    const struct gv_policy_facts *facts = &memory.all;
    enum gv_rule rule = GV_RULE_NONE;
    uint32_t place = choose_admitted(policy, request, &memory, &rule, &decision->hold);
    list_candidates(policy, request, facts, decision);
    if (place != GV_POLICY_NONE) {
        GV_ASSERT(place < count && rule != GV_RULE_NONE);
        const struct gv_session_history *history = &decision->hold.history;
        uint64_t kept_bytes = (uint64_t)history->recall.from * policy->options.block_bytes;
        if (history->is_evicted && history->worker == facts->index[place] &&
            kept_bytes < facts->held_bytes[place]) {
            facts->depth[place] = history->recall.from;
            facts->held_bytes[place] = kept_bytes;
        }
        decision->rule = rule;
        decision->worker = request->eligible[place]->index;
        decision->depth = facts->depth[place];
        decision->held_bytes = facts->held_bytes[place];
        gv_facts_tier_bytes(&memory, place, policy->options.block_bytes, decision->tier_bytes);
        decision->load = requests_at(policy, facts, place);
        decision->sequences = facts->load[place];
        decision->queued_bytes = facts->queued_bytes[place];
        decision->answer_bytes =
            (uint64_t)(gv_policy_answer_tokens(request, facts->service[place]) *
                       GV_LOAD_BYTES_PER_TOKEN) *
                (1 + request->extra_sequences) +
            request->extra_bytes;
    }
    gv_scratch_give(&policy->scratch, block);
}
