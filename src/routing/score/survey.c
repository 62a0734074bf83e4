/* survey.c - turns the facts of a decision into the job and the offers that costs read. */
#include "routing/score/scoring.h"

/* Blocks beyond a worker's estimated capacity count with this share. They may still be cached, and
 * only a request that goes there can show that the capacity is larger. */
#define GHOST_WEIGHT 0.5

static double saved_bytes(const struct gv_scoring *scoring, uint32_t candidate)
{
    const struct gv_policy_facts *facts = scoring->facts;
    double saved = (double)facts->saved_bytes[candidate];
    if (facts->ghost.depth == 0 || candidate != facts->ghost.place) {
        return saved;
    }
    double given = fmin((double)facts->ghost.depth * scoring->job.policy->options.block_bytes,
                        (double)scoring->job.request->prompt_bytes);
    return saved + GHOST_WEIGHT * fmax(given - (double)facts->held_bytes[candidate], 0);
}

/* The share of a prefill that a load from the candidate's store saves. */
static double store_saving(const struct gv_scoring *scoring, uint32_t candidate)
{
    const struct gv_load_table *load = scoring->job.policy->load;
    uint32_t worker = scoring->facts->index[candidate];
    if (scoring->tried_store != 0 && scoring->tried_store == gv_store_number(load, worker)) {
        return 1 - GV_TIER_COST_USUAL * GV_TIER_DISK;
    }
    struct gv_store store = gv_store_of(load, worker);
    return gv_store_works(store) ? 1 - store.cost : 0;
}

static void add_store(const struct gv_scoring *scoring, uint32_t candidate, struct gv_offer *offer)
{
    const struct gv_policy_facts *facts = scoring->facts;
    double saving = store_saving(scoring, candidate);
    double stored = (double)facts->stored_bytes[candidate];
    double ghost = offer->saved_bytes - (double)facts->saved_bytes[candidate];
    offer->store_bytes = fmax(saving * (stored - (double)facts->held_bytes[candidate]) - ghost, 0);
}

struct gv_offer gv_scoring_offer(const struct gv_scoring *scoring, uint32_t candidate)
{
    const struct gv_policy_facts *facts = scoring->facts;
    struct gv_offer offer = {.worker = scoring->job.request->eligible[candidate],
                             .service = facts->service[candidate],
                             .load = facts->load[candidate],
                             .slots = facts->slots[candidate],
                             .saved_bytes = saved_bytes(scoring, candidate),
                             .queued_bytes = (double)facts->queued_bytes[candidate],
                             .kv_bytes = (double)facts->kv_bytes[candidate],
                             .memory_bytes = (double)facts->memory_bytes[candidate],
                             .sharers = facts->load[candidate] == 0 ? scoring->idle_sharers
                                                                    : scoring->busy_sharers};
    offer.residency = facts->residency != NULL ? &facts->residency[candidate] : NULL;
    if (facts->has_stores) {
        add_store(scoring, candidate, &offer);
    }
    return offer;
}

/* The candidates that hold the longest prefix of the prompt. */
struct holders {
    uint64_t bytes, load_sum;
    uint32_t count, least_busy;
};

/*
 * A decode worker computes no prefill, so its load alone decides. If a system prompt counted, the
 * first worker that got it would get every new conversation, and the others would be idle until a
 * burst.
 *
 * But if one has the session's history, or most of the prompt, any other must receive and store all
 * of that, and the prefill pool lacks it if requests have skipped prefill. Then decode workers are
 * priced like regular ones.
 */
static bool only_decodes(const struct gv_cost_job *job, uint64_t held_bytes, uint32_t depth)
{
    const struct gv_policy_request *request = job->request;
    bool has_history = (request->answered_bytes > 0 && held_bytes >= request->answered_bytes) ||
                       (held_bytes > 0 && gv_policy_is_history(job->policy, request, depth));
    return request->pool == GV_POOL_DECODE && !has_history &&
           held_bytes <= request->prompt_bytes / 2;
}

/* Does the candidate hold a shared prefix that its latest prompt has used too? That samples its
 * traffic, so a rare prefix is seldom copied. */
static bool is_popular(const struct gv_cost_job *job, const struct gv_policy_facts *facts,
                       uint32_t candidate)
{
    uint32_t depth = facts->depth[candidate];
    struct gv_tries_recall recall;
    /* What a worker holds beyond the prompts that it was sent is its response to this client. */
    return facts->held_bytes[candidate] <= (uint64_t)depth * job->policy->options.block_bytes &&
           !gv_policy_is_history(job->policy, job->request, depth) &&
           gv_tries_recall(job->policy->tries, job->request->key, job->request->chain, depth,
                           facts->index[candidate], &recall) &&
           recall.newer == 0;
}

/* A copy of a popular prefix is shared by the requests that it takes from the holders: all of them
 * at an idle worker, and those above the load bound at a busy one. So each prefix gets copies in
 * proportion to its traffic. A single request never justifies one. It may be this client's previous
 * one, whose end at another node is not yet known here. */
static void count_sharers(struct gv_scoring *scoring, const struct holders *holders, bool any_idle)
{
    const struct gv_cost_job *job = &scoring->job;
    uint32_t load = scoring->facts->load[holders->least_busy];
    double excess = load - gv_policy_load_bound(job->policy) * job->mean_load;
    if (holders->load_sum > 1 && load > 0 && (any_idle || excess > 0) &&
        is_popular(job, scoring->facts, holders->least_busy)) {
        scoring->idle_sharers = 1 + (double)holders->load_sum;
        scoring->busy_sharers = excess > 0 ? 1 + holders->count * excess : 0;
    }
}

/* The main copy of the adapter or model has the most requests, or else was used last. */
static void survey_models(struct gv_cost_job *job, const struct gv_policy_facts *facts)
{
    job->evicted_age_ms = INFINITY;
    for (uint32_t i = 0; facts->residency != NULL && i < job->request->eligible_count; i++) {
        const struct gv_residency *copy = &facts->residency[i], *best = job->main_copy;
        if (copy->state != GV_RESIDENT_ALWAYS) {
            job->evicted_age_ms = fmin(job->evicted_age_ms, copy->evicted_age_ms);
        }
        if (copy->state == GV_RESIDENT_NOW &&
            (best == NULL || copy->requests > best->requests || copy->age_ms < best->age_ms)) {
            job->main_copy = copy;
        }
    }
}

struct gv_scoring gv_scoring_survey(const struct gv_policy *policy,
                                    const struct gv_policy_request *request,
                                    const struct gv_policy_facts *facts)
{
    struct gv_scoring scoring = {.job = {.policy = policy, .request = request}, .facts = facts};
    struct holders holders = {.bytes = 0};
    uint64_t load_sum = 0;
    bool any_idle = false;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        if (facts->index[i] == request->session.worker && request->session.turns > 0 &&
            gv_policy_is_history(policy, request, facts->depth[i])) {
            scoring.job.home = request->eligible[i];
        }
        load_sum += facts->load[i];
        any_idle |= facts->load[i] == 0;
        if (facts->held_bytes[i] > holders.bytes) {
            holders = (struct holders){facts->held_bytes[i], facts->load[i], 1, i};
        } else if (facts->held_bytes[i] == holders.bytes && holders.bytes > 0) {
            holders.count += 1;
            holders.load_sum += facts->load[i];
            holders.least_busy =
                facts->load[i] < facts->load[holders.least_busy] ? i : holders.least_busy;
        }
    }
    double ghost_bytes = facts->ghost.depth > 0 ? saved_bytes(&scoring, facts->ghost.place) : 0;
    survey_models(&scoring.job, facts);
    scoring.job.mean_load = (double)load_sum / request->eligible_count;
    scoring.job.known_bytes = fmax(ghost_bytes, (double)holders.bytes);
    for (uint32_t i = 0; facts->has_stores && i < request->eligible_count; i++) {
        if ((double)facts->stored_bytes[i] > scoring.job.known_bytes &&
            store_saving(&scoring, i) > 0) {
            scoring.job.known_bytes = (double)facts->stored_bytes[i];
        }
    }
    scoring.job.only_decodes =
        only_decodes(&scoring.job, holders.bytes, facts->depth[holders.least_busy]);
    if (scoring.job.known_bytes <= (double)holders.bytes) {
        count_sharers(&scoring, &holders, any_idle);
    }
    return scoring;
}
