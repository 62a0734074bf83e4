/* sides.c - see sides.h. */
#include "grapevine/routing/placement/sides.h"

#include "grapevine/base/assert.h"
#include "grapevine/routing/estimation/batch_limit.h"
#include "grapevine/routing/sessions/sessions.h"
#include "routing/filter/eligibility.h"
#include "routing/score/cost.h"

/* A side has cached clearly more of a prompt if its lead is at least 1 / PREFIX_PART of it. */
#define PREFIX_PART 4

const char *gv_side_reason_name(enum gv_side_reason reason)
{
#define REASON_NAME(name, text, meaning) text,
    static const char *const names[] = {GV_SIDE_REASON_LIST(REASON_NAME)};
#undef REASON_NAME
    GV_ASSERT(reason < GV_SIDE_REASON_COUNT);
    return names[reason];
}

const char *gv_side_reason_meaning(enum gv_side_reason reason)
{
#define REASON_MEANING(name, text, meaning) meaning,
    static const char *const meanings[] = {GV_SIDE_REASON_LIST(REASON_MEANING)};
#undef REASON_MEANING
    GV_ASSERT(reason < GV_SIDE_REASON_COUNT);
    return meanings[reason];
}

/* ---- what a side offers ---- */

static enum gv_side_state state_of(const struct gv_placement *placement,
                                   const struct gv_registry_view *view,
                                   struct gv_placement_query query, const struct gv_plan *side)
{
    enum gv_side_state state = GV_SIDE_READY;
    query.plan = side;
    struct gv_eligibility healthy = {placement, view, &query, GV_REACH_HEALTHY};
    for (query.leg = 0; query.leg < side->leg_count; query.leg++) {
        if (gv_eligibility_has_another(&healthy)) {
            continue;
        }
        if (gv_eligibility_needs_stalled(&healthy)) {
            state = state == GV_SIDE_READY ? GV_SIDE_STALLED : state;
            continue;
        }
        if (!gv_placement_may_recover(placement, view, &query)) {
            return GV_SIDE_LACKING;
        }
        state = GV_SIDE_RECOVERING;
    }
    return state;
}

/* A request that names its worker has no other side, as it has no other worker. */
static bool is_targeted(const struct gv_placement *placement,
                        const struct gv_placement_query *query)
{
    return query->target.len > 0 &&
           gv_policy_obeys_target(placement->policies[query->plan->legs[0].pool]);
}

enum gv_side_state gv_sides_other_state(const struct gv_placement *placement,
                                        const struct gv_registry_view *view,
                                        struct gv_placement_query query)
{
    if (query.plan->other == NULL || is_targeted(placement, &query)) {
        return GV_SIDE_LACKING;
    }
    struct gv_plan other = gv_plan_other_side(query.plan);
    query.target = gv_slice_of(NULL, 0);
    return state_of(placement, view, query, &other);
}

/* What the policies of a side would do with the request. */
struct trial {
    bool is_placed;      /* every leg would get a worker at once */
    uint64_t held_bytes; /* the most that one of these workers has cached of the prompt */
    const struct gv_worker *worker; /* that would generate the response; may be NULL */
    uint32_t target;                /* its index, or that of its rank */
};

static struct trial try_side(const struct gv_side_request *request, const struct gv_plan *side,
                             struct gv_queue_status queue_status)
{
    struct trial trial = {.is_placed = true};
    struct gv_placement_query query = request->query;
    query.plan = side;
    query.dry = true;
    query.queue_status = queue_status;
    for (query.leg = 0; query.leg < side->leg_count; query.leg++) {
        struct gv_reservation none = {.has_load = false};
        struct gv_pick pick = gv_placement_pick(request->placement, request->view, &query, &none);
        trial.is_placed = trial.is_placed && pick.result == GV_PICK_PLACED && !none.panics;
        trial.worker = pick.worker;
        trial.target = none.decision.worker;
        if (none.decision.held_bytes > trial.held_bytes) {
            trial.held_bytes = none.decision.held_bytes;
        }
    }
    return trial;
}

static struct trial try_without_queue(const struct gv_side_request *request,
                                      const struct gv_plan *side)
{
    return try_side(request, side, (struct gv_queue_status){.position = GV_POSITION_EXEMPT});
}

/* The eligible workers of a side. */
struct survey {
    double load;         /* sequences of all nodes per worker, in the busier pool */
    double queued_bytes; /* per worker, of prompts that wait for prefill */
    uint32_t count;      /* the workers that generate responses */
    bool is_short;       /* in some pool, no worker's context seems long enough */
};

static struct survey survey_side(const struct gv_side_request *request, const struct gv_plan *side)
{
    const struct gv_placement *placement = request->placement;
    struct survey survey = {.load = 0};
    struct gv_placement_query query = request->query;
    struct gv_eligibility search = {placement, request->view, &query, GV_REACH_HEALTHY};
    query.plan = side;
    for (query.leg = 0; query.leg < side->leg_count; query.leg++) {
        uint64_t sum = 0;
        survey.count = gv_eligibility_gather(&search);
        for (uint32_t i = 0; i < survey.count; i++) {
            uint32_t worker = placement->eligible[i]->index;
            sum += gv_load_sequences(gv_load_get(placement->load, worker));
            survey.queued_bytes +=
                (double)gv_load_uncomputed_bytes(placement->load, worker, query.now_ms) /
                survey.count;
        }
        if (survey.count == 0) { /* a breaker has opened since the state was found */
            return (struct survey){.load = INFINITY};
        }
        survey.load = fmax(survey.load, (double)sum / survey.count);
        /* If some workers are long enough, no shorter one is eligible. So the first one tells. */
        const struct gv_worker *first = placement->eligible[0];
        survey.is_short |=
            first->context_tokens > 0 &&
            first->context_tokens < gv_placement_context_needed(placement, side, first);
    }
    return survey;
}

/* ---- the first choice ---- */

enum side {
    REGULAR = 0,
    PAIRED
};

/* Both sides have workers. The arrays are indexed by enum side. */
struct contest {
    const struct gv_side_request *request;
    const struct gv_plan *sides[2];
    struct survey surveys[2];
};

static enum side opposite(enum side side)
{
    return side == REGULAR ? PAIRED : REGULAR;
}

/* Each side gets a share of all seeds that equals its share of the workers. */
static enum side draw(const struct contest *contest, uint64_t seed, struct gv_slice text)
{
    uint64_t regular = contest->surveys[REGULAR].count;
    uint64_t point = gv_fingerprint_rendezvous(seed, text) >> 32;
    return point * (regular + contest->surveys[PAIRED].count) >> 32 < regular ? REGULAR : PAIRED;
}

/* The seed is the same for all turns of a conversation where possible, so that they stay together
 * even if a node has not heard of the last one yet. */
static enum side draw_by_prompt(const struct contest *contest)
{
    const struct gv_plan *plan = contest->sides[REGULAR];
    const struct gv_placement_query *query = &contest->request->query;
    uint64_t seed = plan->legs[0].outline.position / GV_OUTLINE_POSITIONS;
    seed = seed != 0 ? seed : gv_plan_fingerprint(plan);
    return query->routing_key.len > 0
               ? draw(contest, 0, query->routing_key)
               : draw(contest, seed != 0 ? seed : query->random, gv_slice_text("side"));
}

/* Set `*side` if one has cached clearly more of the prompt. A policy that hashes prefixes keeps no
 * trie, so there the first block selects the side. */
static bool find_cache(const struct contest *contest, const struct gv_policy *policy,
                       enum side *side)
{
    const struct gv_plan *plan = contest->sides[REGULAR];
    if (plan->legs[0].count > 0 && !gv_policy_uses_trie(policy)) {
        *side = draw(contest, plan->legs[0].chain[0], gv_slice_text("side"));
        return true;
    }
    uint64_t regular = try_without_queue(contest->request, plan).held_bytes;
    uint64_t paired = try_without_queue(contest->request, contest->sides[PAIRED]).held_bytes;
    uint64_t lead = regular > paired ? regular - paired : paired - regular;
    *side = regular > paired ? REGULAR : PAIRED;
    return lead > 0 && lead * PREFIX_PART >= plan->text_bytes;
}

static bool is_within(const struct contest *contest, enum side side, double factor, double slack)
{
    return contest->surveys[side].load <= factor * contest->surveys[opposite(side)].load + slack;
}

/* Price each side as one worker with its mean load. Both get the same speeds, or a side that has
 * not been measured yet might never get a request. A faster side shows in its lower load. */
static enum gv_side_reason compare_costs(const struct contest *contest,
                                         const struct gv_policy *policy, enum side *side)
{
    const struct gv_plan *plan = contest->sides[REGULAR];
    const struct survey *surveys = contest->surveys;
    const struct trial trials[] = {try_without_queue(contest->request, plan),
                                   try_without_queue(contest->request, contest->sides[PAIRED])};
    if (trials[REGULAR].worker == NULL || trials[PAIRED].worker == NULL) {
        *side = trials[REGULAR].worker == NULL ? PAIRED : REGULAR;
        return GV_SIDE_NO_WORKER;
    }
    enum side holder = trials[REGULAR].held_bytes > trials[PAIRED].held_bytes ? REGULAR : PAIRED;
    const struct gv_service_time service =
        gv_load_belief(policy->load, trials[REGULAR].worker->index).service;
    const struct gv_policy_request request = {.key = plan->legs[0].key,
                                              .chain = plan->legs[0].chain,
                                              .count = plan->legs[0].count,
                                              .prompt_bytes = plan->text_bytes,
                                              .extra_bytes = plan->extra_bytes,
                                              .extra_sequences = plan->extra_sequences,
                                              .session = plan->session,
                                              .max_tokens = plan->max_tokens};
    const struct gv_cost_job job = {.policy = policy,
                                    .request = &request,
                                    .known_bytes = (double)trials[holder].held_bytes,
                                    .evicted_age_ms = INFINITY};
    /* A copy of the prefix is shared by the requests that its side has too many. */
    double excess =
        surveys[holder].count *
        (surveys[holder].load - gv_policy_load_bound(policy) * surveys[opposite(holder)].load);
    double scores[2];
    struct gv_offer offers[2];
    struct gv_residency residencies[2];
    for (int i = REGULAR; i <= PAIRED; i++) {
        residencies[i] = gv_residency_of(policy->load, trials[i].target, plan->loaded_model,
                                         contest->request->query.now_ms);
        offers[i] = (struct gv_offer){
            .residency = &residencies[i],
            .worker = trials[i].worker,
            .service = &service,
            .load = surveys[i].load,
            .slots = gv_batch_limit_of(policy->load, trials[i].worker->index).requests,
            .saved_bytes = (double)trials[i].held_bytes,
            .queued_bytes = surveys[i].queued_bytes,
            .sharers = excess > 1 ? 1 + excess : 0};
        scores[i] = gv_score(&job, &offers[i], NULL);
    }
    *side = scores[REGULAR] < scores[PAIRED] ? REGULAR : PAIRED;
    if (trials[*side].held_bytes > trials[opposite(*side)].held_bytes) {
        return GV_SIDE_PREFIX;
    }
    offers[*side].load += 1; /* a smaller lead may be a late report */
    if (scores[opposite(*side)] >= gv_score(&job, &offers[*side], NULL)) {
        return GV_SIDE_LOAD;
    }
    *side = draw_by_prompt(contest);
    return GV_SIDE_HASH;
}

static enum gv_side_reason decide(const struct contest *contest, enum side *side)
{
    const struct gv_placement *placement = contest->request->placement;
    const struct gv_policy *policy = placement->policies[GV_POOL_REGULAR];
    const struct survey *surveys = contest->surveys;
    if (surveys[REGULAR].is_short != surveys[PAIRED].is_short) {
        *side = surveys[REGULAR].is_short ? PAIRED : REGULAR;
        return GV_SIDE_CONTEXT;
    }
    if (contest->request->query.plan->other->is_stored) {
        *side = REGULAR;
        return GV_SIDE_STORED;
    }
    if (contest->request->query.routing_key.len > 0 &&
        (placement->keyed[GV_POOL_REGULAR] != NULL || !policy->row->seeks_cache)) {
        *side = draw_by_prompt(contest);
        return GV_SIDE_KEY;
    }
    *side = gv_session_was_at_side(contest->sides[PAIRED]) ? PAIRED : REGULAR;
    if (gv_session_was_at_side(contest->sides[*side]) &&
        is_within(contest, *side, 2, GV_SIDES_SESSION_SLACK)) {
        return GV_SIDE_SESSION;
    }
    if (policy->row == &gv_policy_prefix_cost) {
        return compare_costs(contest, policy, side);
    }
    if (find_cache(contest, policy, side) &&
        is_within(contest, *side, gv_policy_load_bound(policy), 1)) {
        return GV_SIDE_PREFIX;
    }
    if (fabs(surveys[REGULAR].load - surveys[PAIRED].load) >= 1) {
        *side = surveys[REGULAR].load < surveys[PAIRED].load ? REGULAR : PAIRED;
        return GV_SIDE_LOAD;
    }
    *side = draw_by_prompt(contest);
    return GV_SIDE_HASH;
}

struct gv_side_choice gv_sides_locate(const struct gv_side_request *request)
{
    const struct gv_plan *plan = request->query.plan;
    GV_ASSERT(plan->other != NULL && plan->skip != GV_SKIP_HELD);
    const struct gv_plan other = gv_plan_other_side(plan);
    if (is_targeted(request->placement, &request->query)) {
        return (struct gv_side_choice){!try_without_queue(request, plan).is_placed &&
                                           try_without_queue(request, &other).is_placed,
                                       GV_SIDE_TARGET};
    }
    enum gv_side_state here = state_of(request->placement, request->view, request->query, plan);
    enum gv_side_state there = state_of(request->placement, request->view, request->query, &other);
    if (here != GV_SIDE_READY || there != GV_SIDE_READY) {
        return (struct gv_side_choice){there > here, GV_SIDE_NO_WORKER};
    }
    enum side current = plan->legs[0].pool == GV_POOL_REGULAR ? REGULAR : PAIRED;
    struct contest contest = {.request = request};
    contest.sides[current] = plan;
    contest.sides[opposite(current)] = &other;
    contest.surveys[REGULAR] = survey_side(request, contest.sides[REGULAR]);
    contest.surveys[PAIRED] = survey_side(request, contest.sides[PAIRED]);
    enum side side;
    enum gv_side_reason reason = decide(&contest, &side);
    return (struct gv_side_choice){side != current, reason};
}

/* ---- later ---- */

/* Should a queued request go to the other side, whose plan is `other`? It overtakes no request that
 * waits there. A session whose history is cached does not give that up to avoid a wait for a slot
 * or a prefill, since these are short. */
static bool finds_room(const struct gv_side_request *request, const struct gv_plan *other)
{
    const struct gv_plan *plan = request->query.plan;
    const struct gv_queued newcomer = {.sender = request->held->sender};
    struct gv_queue_status there =
        gv_queues_status(request->queues, other->legs[0].key, &newcomer, request->query.wall_ms);
    if (there.position != GV_POSITION_ALONE || plan->other->is_stored ||
        (survey_side(request, other).is_short && !survey_side(request, plan).is_short)) {
        return false;
    }
    struct gv_queue_view queue;
    (void)gv_queues_view(request->queues, plan->legs[0].key, request->query.wall_ms, &queue);
    enum gv_hold_reason reason =
        request->held->reason == GV_HOLD_TURN ? queue.reason : request->held->reason;
    if (reason != GV_HOLD_MEMORY && gv_session_was_at_side(plan) &&
        try_without_queue(request, plan).held_bytes * 2 > plan->text_bytes) {
        return false;
    }
    return try_side(request, other, there).is_placed;
}

struct gv_side_choice gv_sides_review(const struct gv_side_request *request)
{
    const struct gv_plan *plan = request->query.plan;
    GV_ASSERT(plan->other != NULL && plan->skip != GV_SKIP_HELD);
    enum gv_side_state here = state_of(request->placement, request->view, request->query, plan);
    enum gv_side_state there =
        gv_sides_other_state(request->placement, request->view, request->query);
    if (there > here) {
        return (struct gv_side_choice){true, GV_SIDE_NO_WORKER};
    }
    if (there == GV_SIDE_READY && request->failed_count > 0 &&
        (request->failed_count >= GV_SIDES_FAILURES_MAX || request->is_last_attempt)) {
        return (struct gv_side_choice){true, GV_SIDE_FAILED};
    }
    const struct gv_plan other = gv_plan_other_side(plan);
    if (there == GV_SIDE_READY && request->held != NULL && finds_room(request, &other)) {
        return (struct gv_side_choice){true, GV_SIDE_ROOM};
    }
    return (struct gv_side_choice){false, GV_SIDE_NONE};
}
