/*
 * rebalance.c - moves a session to another worker when its later turns gain more than that costs.
 *
 * A policy prices one request, and for one request a cached history nearly always wins. But a move
 * is paid once, and gains at every later turn. It pays in two cases:
 *
 *   time     Turns are quicker at the target, because it has fewer requests or is faster.
 *   memory   The session's worker is about to evict histories, and the target is not.
 *
 * Requests in flight vary from moment to moment, so the working sets must be uneven too, and remain
 * so in the same direction after the move. That rules out a move back. A target takes one mover at
 * a time, and its working set grows at once on all nodes, so no herd forms.
 */
#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/estimation/sampling.h"
#include "routing/policy/policy_internal.h"
#include <math.h>

struct move {
    const struct gv_policy *policy;
    const struct gv_policy_request *request;
    const struct gv_policy_facts *facts;
    struct gv_swapper swapper;
    uint32_t home, target; /* places */
    uint32_t turns_here;   /* of the session at `home` */
};

/* The time that a turn with a cached history adds to all requests at `place`, itself included. */
static double turn_ms(const struct move *move, uint32_t place, double load)
{
    const struct gv_service_time *service = move->facts->service[place];
    double slots = move->facts->slots[place];
    double running = fmin(load, slots);
    double new_bytes = (double)(move->request->prompt_bytes - move->facts->held_bytes[move->home]);
    double decode_ms = gv_policy_answer_tokens(move->request, service) *
                       (service->token_ms + 2 * service->crowd_ms * running);
    return decode_ms * fmax((load + 1) / slots, 1) +
           new_bytes / service->prefill_bytes_per_ms * (1 + running);
}

static double copied_bytes(const struct move *move, uint32_t place)
{
    return (double)move->facts->saved_bytes[move->home] - (double)move->facts->saved_bytes[place];
}

/* Find the worker with the quickest turns among those that compute no history like this one. Each
 * turn looks at another sample. Returns false if there is none. */
static bool find_target(struct move *move)
{
    const struct gv_policy_request *request = move->request;
    const struct gv_policy_facts *facts = move->facts;
    double least_ms = INFINITY;
    uint32_t place = (request->session.id + request->session.turns * (GV_SAMPLE_WORKERS - 1)) %
                     request->eligible_count;
    for (uint32_t i = 0; i < request->eligible_count && i < GV_SAMPLE_WORKERS; i++) {
        place = place + 1 < request->eligible_count ? place + 1 : 0;
        if (place == move->home || facts->is_full[place] ||
            (double)facts->queued_bytes[place] > fmax(copied_bytes(move, place) / 2, 0)) {
            continue;
        }
        double ms = turn_ms(move, place, facts->load[place]);
        if (ms < least_ms) {
            least_ms = ms;
            move->target = place;
        }
    }
    return move->target != move->home;
}

/* The working set at `place`. It reaches back at least to the session's last turn, because all that
 * is used between two turns competes with the history. */
static struct gv_working_set working_set_at(const struct move *move, uint32_t place)
{
    const struct gv_policy *policy = move->policy;
    const struct gv_policy_request *request = move->request;
    const char *key = gv_policy_cache_key(request, place);
    uint32_t worker = move->facts->index[place];
    struct gv_working_set set = gv_working_set_of(&move->swapper, key, worker, request->wall_ms);
    if (request->session.stamp < set.oldest_stamp) {
        uint64_t blocks = gv_tries_blocks_since(policy->tries, key, worker, request->session.stamp);
        set.blocks = blocks > set.blocks ? blocks : set.blocks;
    }
    return set;
}

/* Is the session's worker about to evict histories? The tries must confirm that, because the sizes
 * of running requests are estimates. */
static bool is_crowded(const struct move *move)
{
    const struct gv_policy_request *request = move->request;
    uint32_t worker = move->facts->index[move->home];
    struct gv_working_set bounds = gv_working_set_bounds(&move->swapper, worker, request->wall_ms);
    uint32_t since = (uint32_t)fmin(bounds.oldest_stamp, request->session.stamp);
    double most = GV_FILLED_SHARE * (double)bounds.limit;
    return (double)gv_tries_blocks_since(move->swapper.tries,
                                         gv_policy_cache_key(request, move->home), worker,
                                         since) > most &&
           (double)working_set_at(move, move->home).blocks > most;
}

/* The blocks that the session adds to the target's working set. A copy of its history that it once
 * left there is no part of that set. */
static double moved_blocks(const struct move *move)
{
    const struct gv_policy_request *request = move->request;
    struct gv_tries_recall recall = {.from = 0};
    (void)gv_tries_recall(move->policy->tries, request->key, request->chain, request->count,
                          move->facts->index[move->home], &recall);
    return request->count - fmin(recall.from, move->facts->depth[move->target]);
}

/* The factor by which two workers may differ before sessions move between them. */
static double unevenness(const struct gv_policy *policy)
{
    return fmax(policy->options.load_bound, 1);
}

static double mean_load_at(const struct move *move, uint32_t place)
{
    return gv_mean_load_of(move->policy->load, move->facts->index[place]);
}

/* A session is expected to stay for as many turns as it has stayed at its worker so far. Of the
 * present and the mean load, the one counts that speaks against a move. The mean includes the
 * session's own requests, which would move with it. */
static bool saves_time(const struct move *move)
{
    const struct gv_policy_facts *facts = move->facts;
    double from = fmin(facts->load[move->home], fmax(mean_load_at(move, move->home) - 1, 0));
    double to = fmax(facts->load[move->target], mean_load_at(move, move->target));
    double gain_ms = turn_ms(move, move->home, from) -
                     turn_ms(move, move->target, to * unevenness(move->policy));
    double copy_ms =
        copied_bytes(move, move->target) / facts->service[move->target]->prefill_bytes_per_ms;
    return gain_ms * move->turns_here > copy_ms * (1 + facts->load[move->target]);
}

/* The turns in a row that the session has had at the worker at `place`. Sessions follow the prefill
 * leg of a pair, so at a decode worker with the history all turns count. */
static uint32_t turns_at(const struct gv_policy *policy, const struct gv_policy_request *request,
                         const struct gv_policy_facts *facts, uint32_t place)
{
    const struct gv_session *session = &request->session;
    if (request->pool == GV_POOL_DECODE) {
        return gv_policy_is_history(policy, request, facts->depth[place]) ? session->turns : 0;
    }
    return session->turns > 0 && session->worker == facts->index[place] ? session->turns_here : 0;
}

uint32_t gv_policy_rebalance(const struct gv_policy *policy,
                             const struct gv_policy_request *request,
                             const struct gv_policy_facts *facts, uint32_t home)
{
    struct move move = {.policy = policy,
                        .request = request,
                        .facts = facts,
                        .swapper = {policy->tries, policy->load, policy->options.block_bytes},
                        .home = home,
                        .target = home,
                        .turns_here = turns_at(policy, request, facts, home)};
    if (move.turns_here == 0 || request->queue_status.position == GV_POSITION_BEHIND ||
        !find_target(&move)) {
        return home;
    }
    bool lacks_room = is_crowded(&move);
    bool is_quicker = saves_time(&move);
    if (!lacks_room && !is_quicker) {
        return home;
    }
    struct gv_working_set to = working_set_at(&move, move.target);
    double blocks = (double)to.blocks + moved_blocks(&move);
    double slowness = facts->service[home]->token_ms / facts->service[move.target]->token_ms;
    bool pays =
        (lacks_room && blocks * GV_NOISE_FACTOR < (double)to.limit) ||
        (is_quicker &&
         blocks * unevenness(policy) < (double)working_set_at(&move, home).blocks * slowness &&
         blocks <= GV_FILLED_SHARE * (double)to.limit);
    return pays ? move.target : home;
}
