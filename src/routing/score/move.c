/*
 * move.c - moves a session to another worker if its later turns cost less there.
 *
 * For one request a cached history nearly always wins. But its copy is paid once, so a move spreads
 * it over the expected turns: as many as the session has had at its worker so far.
 *
 * Loads vary from moment to moment, so the working sets must be uneven too, and remain so in the
 * same direction after the move. That rules out a move back. A target takes one mover at a time,
 * and its working set grows at once on all nodes, so no herd forms.
 */
#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/estimation/sampling.h"
#include "routing/score/scoring.h"

/* Sessions follow the prefill leg of a pair, so at a decode worker with the history all turns
 * count. */
static uint32_t turns_at(const struct gv_scoring *scoring, uint32_t candidate)
{
    const struct gv_cost_job *job = &scoring->job;
    const struct gv_session *session = &job->request->session;
    if (job->request->pool == GV_POOL_DECODE) {
        return gv_policy_is_history(job->policy, job->request, scoring->facts->depth[candidate])
                   ? session->turns
                   : 0;
    }
    return session->turns > 0 && session->worker == scoring->facts->index[candidate]
               ? session->turns_here
               : 0;
}

/* What a later turn would find. The present queue and memory use will be gone by then. */
static struct gv_offer later_offer(const struct gv_scoring *scoring, uint32_t candidate,
                                   uint32_t turns)
{
    struct gv_offer offer = gv_scoring_offer(scoring, candidate);
    offer.queued_bytes = offer.kv_bytes = 0;
    offer.sharers = turns;
    return offer;
}

/* The cheapest candidate that computes no history like this one; `home` if there is none. Each turn
 * looks at another sample. */
static uint32_t find_target(const struct gv_scoring *scoring, uint32_t home, uint32_t turns)
{
    const struct gv_policy_request *request = scoring->job.request;
    const struct gv_policy_facts *facts = scoring->facts;
    double lowest = INFINITY;
    uint32_t target = home;
    uint32_t candidate = (request->session.id + request->session.turns * (GV_SAMPLE_WORKERS - 1)) %
                         request->eligible_count;
    for (uint32_t i = 0; i < request->eligible_count && i < GV_SAMPLE_WORKERS; i++) {
        candidate = candidate + 1 < request->eligible_count ? candidate + 1 : 0;
        struct gv_offer offer = later_offer(scoring, candidate, turns);
        if (candidate == home || facts->is_full[candidate] ||
            (double)facts->queued_bytes[candidate] >
                (scoring->job.known_bytes - offer.saved_bytes - offer.store_bytes) / 2) {
            continue;
        }
        /* The copy is left out, or a full cache with the system prompt would hide an empty one. */
        offer.saved_bytes = scoring->job.known_bytes;
        offer.store_bytes = 0;
        double score = gv_score(&scoring->job, &offer, NULL);
        if (score < lowest) {
            lowest = score;
            target = candidate;
        }
    }
    return target;
}

/* The working set of a candidate. It reaches back at least to the session's last turn, because all
 * that is used between two turns competes with the history. */
static struct gv_working_set working_set_at(const struct gv_swapper *swapper,
                                            const struct gv_policy_request *request,
                                            uint32_t candidate)
{
    const char *key = gv_policy_cache_key(request, candidate);
    uint32_t worker = request->eligible[candidate]->index;
    struct gv_working_set set = gv_working_set_of(swapper, key, worker, request->wall_ms);
    if (request->session.stamp < set.oldest_stamp) {
        uint64_t blocks =
            gv_tries_blocks_since(swapper->tries, key, worker, request->session.stamp);
        set.blocks = blocks > set.blocks ? blocks : set.blocks;
    }
    return set;
}

/* Is the session's worker about to evict histories? The tries must confirm that, because the sizes
 * of running requests are estimates. */
static bool is_crowded(const struct gv_swapper *swapper, const struct gv_policy_request *request,
                       uint32_t home)
{
    uint32_t worker = request->eligible[home]->index;
    struct gv_working_set bounds = gv_working_set_bounds(swapper, worker, request->wall_ms);
    uint32_t since = (uint32_t)fmin(bounds.oldest_stamp, request->session.stamp);
    double most = GV_FILLED_SHARE * (double)bounds.limit;
    return (double)gv_tries_blocks_since(swapper->tries, gv_policy_cache_key(request, home), worker,
                                         since) > most &&
           (double)working_set_at(swapper, request, home).blocks > most;
}

/* The target's working set after the move. A copy of the history that the session once left there
 * is no part of it now. */
static struct gv_working_set working_set_after(const struct gv_scoring *scoring,
                                               const struct gv_swapper *swapper, uint32_t home,
                                               uint32_t target)
{
    const struct gv_policy_request *request = scoring->job.request;
    struct gv_tries_recall recall = {.from = 0};
    (void)gv_tries_recall(swapper->tries, request->key, request->chain, request->count,
                          scoring->facts->index[home], &recall);
    struct gv_working_set set = working_set_at(swapper, request, target);
    set.blocks += request->count - (uint32_t)fmin(recall.from, scoring->facts->depth[target]);
    return set;
}

/* A steady load does not show how much faster a smaller batch would be. So a move assumes at least
 * the usual gain, and then provides the samples that were lacking. */
static double score_turn(const struct gv_cost_job *job, struct gv_offer offer)
{
    struct gv_service_time service = *offer.service;
    service.crowd_ms = fmax(service.crowd_ms, gv_service_usual_crowd_ms(&service));
    offer.service = &service;
    return gv_score(job, &offer, NULL);
}

/* What a needless move would waste, as a share of a prefill. Margins against noise shrink with it,
 * so sessions even out further where a shared store makes moves cheap. */
static double stake_of(const struct gv_cost_job *job, const struct gv_offer *to)
{
    return to->store_bytes > 0 ? 1 - to->store_bytes / (job->known_bytes - to->saved_bytes) : 1;
}

/* Later turns find the mean loads, less the session's own request. That pauses, so to subtract all
 * of it is a margin. The mean is slow to show earlier movers, so the target's present load counts
 * too. */
static bool is_cheaper(const struct gv_scoring *scoring, struct gv_offer from, struct gv_offer to)
{
    struct gv_cost_job job = scoring->job;
    job.mean_load = 0; /* the copy delays only what runs at the target */
    from.load =
        fmax(gv_mean_load_of(job.policy->load, from.worker->index) - stake_of(&job, &to), 0);
    to.load = fmax(to.load, gv_mean_load_of(job.policy->load, to.worker->index)) *
              gv_policy_load_bound(job.policy);
    return score_turn(&job, to) < score_turn(&job, from);
}

static uint32_t choose_move(const struct gv_scoring *scoring, uint32_t home)
{
    const struct gv_cost_job *job = &scoring->job;
    const struct gv_policy *policy = job->policy;
    const struct gv_swapper swapper = {policy->tries, policy->load, policy->options.block_bytes};
    uint32_t turns = job->only_decodes ? 0 : turns_at(scoring, home);
    uint32_t target = turns > 0 ? find_target(scoring, home, turns) : home;
    if (target == home) {
        return home;
    }
    struct gv_offer from = later_offer(scoring, home, turns);
    struct gv_offer to = later_offer(scoring, target, turns);
    bool saves_time = is_cheaper(scoring, from, to);
    from.saved_bytes = from.sharers = 0; /* a crowded cache loses the history at each turn */
    bool saves_history = is_crowded(&swapper, job->request, home) && is_cheaper(scoring, from, to);
    if (!saves_time && !saves_history) {
        return home;
    }
    struct gv_working_set after = working_set_after(scoring, &swapper, home, target);
    double blocks = (double)after.blocks;
    double even_blocks = (double)working_set_at(&swapper, job->request, home).blocks *
                         from.service->token_ms / to.service->token_ms;
    double margin = 1 + (gv_policy_load_bound(policy) - 1) * stake_of(job, &to);
    bool evens_out =
        blocks * margin < even_blocks && blocks <= GV_FILLED_SHARE * (double)after.limit;
    bool has_much_room = blocks * GV_NOISE_FACTOR < (double)after.limit;
    return (saves_time && evens_out) || (saves_history && has_much_room) ? target : home;
}

/* A store is measured only by the sessions that change workers, so one that is not known to work
 * gets a trial (stores.h). */
uint32_t gv_scoring_move(const struct gv_scoring *scoring, uint32_t home)
{
    const struct gv_load_table *load = scoring->job.policy->load;
    uint32_t worker = scoring->facts->index[home];
    uint32_t target = choose_move(scoring, home);
    if (target != home || !scoring->facts->has_stores ||
        !gv_store_is_due_for_trial(load, worker, scoring->job.request->wall_ms)) {
        return target;
    }
    struct gv_scoring trial = *scoring;
    trial.tried_store = gv_store_number(load, worker);
    return choose_move(&trial, home);
}
