/* budgets.c - see budgets.h. */
#include "routing/admission/budgets.h"

#include "grapevine/routing/estimation/batch_limit.h"
#include "routing/admission/partition.h"
#include <math.h>

/* A prompt is short if it takes at most SHORT_MS to prefill, and at most SHORT_SHARE of the limit.
 * At the example engine (admission.h) these are 8,000 and 5,000 tokens, so 5,000 tokens are
 * short. While memory is short, GV_QUESTION_BYTES is a further bound. */
#define SHORT_MS    500.0
#define SHORT_SHARE (1.0 / 64)
/* An engine gets this many requests more than it runs at a time. So it never idles between two
 * requests, and its reports keep showing its batch limit. */
#define SPARE_SLOTS 2u
/* A start fills a working set less far than GV_FILLED_SHARE, because it cannot be taken back when
 * the sessions grow. An engine without a request fills it further. More sessions are suspended
 * then, but their prefill takes time that was unused, and the queue moves faster. */
#define START_FILLED_SHARE 0.85
#define IDLE_FILLED_SHARE  0.95

/* A request fits if use + need <= limit. An unused budget takes a request of any size. */
struct budget {
    double need, use, limit;
};

static const struct budget unlimited = {.limit = INFINITY};

static double longest_short_bytes(const struct gv_applicant *applicant, uint32_t candidate)
{
    uint64_t limit =
        gv_working_set_bounds(&applicant->swapper, applicant->facts->index[candidate], 0).limit;
    const struct gv_service_time *service = applicant->facts->service[candidate];
    double at_peak = SHORT_MS * gv_applicant_speed(applicant, candidate) *
                     gv_service_peak_speed(service) / service->prefill_bytes_per_ms;
    /* This solves the equation of a prefill's time (service_time.h) for its bytes. */
    double quick_bytes = 2 * at_peak / (1 + sqrt(1 + 2 * service->slowdown * at_peak));
    return fmin(fmin(quick_bytes, SHORT_SHARE * (double)limit * applicant->swapper.block_bytes),
                applicant->is_memory_short ? GV_QUESTION_BYTES : (double)INFINITY);
}

/* ---- batch slots, in sequences ---- */

/* Does the engine itself report a full batch with requests waiting? A burst of long prompts makes
 * requests wait too, but that is left to the prefill budget. */
static bool is_batch_full(const struct gv_applicant *applicant, uint32_t candidate)
{
    uint32_t worker = applicant->facts->index[candidate];
    struct gv_load_report report;
    return applicant->facts->load[candidate] > applicant->facts->slots[candidate] &&
           (double)applicant->facts->queued_bytes[candidate] <=
               GV_ENGINE_QUEUE_MS * gv_applicant_speed(applicant, candidate) &&
           gv_batch_limit_of(applicant->swapper.load, worker).is_firm &&
           gv_load_heard(applicant->swapper.load, worker, &report) && report.waiting > 0 &&
           report.running >= applicant->facts->slots[candidate];
}

/* The sequences that may wait in an engine's own queue: as many as start within GV_ENGINE_QUEUE_MS.
 * With 16 slots and responses of 4,000 ms, that is 16 x 2,000 / 4,000 = 8.
 *
 * The engine serves that queue in the order of arrival. So requests that others must be able to
 * overtake (`yields_slots`) get only SPARE_SLOTS, and none while urgent requests are active. */
static double engine_queue_limit(const struct gv_applicant *applicant, uint32_t candidate)
{
    if (applicant->queue->yields_slots) {
        return applicant->queue->has_urgent ? 0 : SPARE_SLOTS;
    }
    const struct gv_service_time *service = applicant->facts->service[candidate];
    double response_ms = service->answer_tokens * service->token_ms;
    return fmax(applicant->facts->slots[candidate] * GV_ENGINE_QUEUE_MS / response_ms, SPARE_SLOTS);
}

/* One budget covers the slots of all candidates, because the score has already weighed the wait for
 * a slot at each against its cache hits. While urgent requests are active, one slot stays free for
 * them.
 *
 * The budget always applies to requests that others must be able to overtake. Of the others, it
 * holds only new sessions of the default class, without contention, and if the chosen engine
 * reports a full batch. */
static struct budget slot_budget(const struct gv_applicant *applicant, uint32_t candidate)
{
    const struct gv_policy_facts *facts = applicant->facts;
    const struct gv_queue_status *queue = applicant->queue;
    if (!queue->yields_slots && (queue->is_urgent || applicant->is_contended ||
                                 applicant->is_member || !is_batch_full(applicant, candidate))) {
        return unlimited;
    }
    struct budget budget = {.need = queue->has_urgent ? 2 : 1};
    for (uint32_t i = 0;
         i < applicant->request->eligible_count && budget.use + budget.need > budget.limit; i++) {
        /* A worker whose batch limit is unknown is left out. It soon gets that of its peers, if
         * they have one. */
        if (facts->slots[i] != GV_LOAD_SLOTS_UNKNOWN) {
            double limit = facts->slots[i] + engine_queue_limit(applicant, i);
            budget.limit += limit;
            budget.use += fmin(facts->load[i], limit);
        }
    }
    return budget;
}

/* ---- KV memory, in blocks ---- */

/* A session may enter while the working set with it stays within its share of the limit. At the
 * example engine that is 4,250 blocks for a start, so one of 500 fits into a set of up to 3,750. */
static struct budget memory_budget(const struct gv_applicant *applicant, uint32_t candidate)
{
    if (applicant->is_below_share || applicant->facts->is_cacheless) {
        return unlimited;
    }
    struct gv_working_set set = candidate == applicant->home
                                    ? applicant->home_set
                                    : gv_applicant_working_set(applicant, candidate);
    /* The requests of the other side of a partition are not known. */
    bool is_idle = applicant->facts->load[candidate] == 0 && !applicant->is_partitioned;
    bool is_start = !applicant->is_begun && !gv_applicant_rotates(applicant);
    double share = is_idle ? IDLE_FILLED_SHARE : is_start ? START_FILLED_SHARE : GV_FILLED_SHARE;
    return (struct budget){
        .need = gv_applicant_bytes(applicant, candidate) / applicant->swapper.block_bytes,
        .use = (double)set.blocks,
        .limit =
            share * gv_applicant_limit(applicant, candidate, set) / gv_partition_sides(applicant)};
}

/* ---- prefill time, in bytes of prompt ---- */

/* The prompt bytes that a worker has yet to prefill. Only streams and the prefill legs of pairs
 * show when their prefill ends, so only they are counted (`watched`). But if the engine reports a
 * queue, and all uncached prompts exceed its memory, that `excess` cannot have been prefilled
 * either, and the larger of the two counts. */
static double prefill_backlog_bytes(const struct gv_applicant *applicant, uint32_t candidate)
{
    const struct gv_policy_facts *facts = applicant->facts;
    struct gv_load load = gv_load_get(applicant->swapper.load, facts->index[candidate]);
    double watched = (double)(load.own_watched_bytes + load.remote_watched_bytes);
    double excess = (double)facts->queued_bytes[candidate] - (double)facts->memory_bytes[candidate];
    struct gv_load_report report;
    bool uses_excess = excess > watched && facts->memory_bytes[candidate] > 0 &&
                       gv_load_heard(applicant->swapper.load, facts->index[candidate], &report) &&
                       report.waiting > 0;
    return uses_excess ? excess : watched;
}

/* Only the backlog counts, and not the request's own prompt, so a prompt of any length may go if it
 * begins within GV_ENGINE_QUEUE_MS. At the example engine, that is a backlog of up to 32,000
 * tokens.
 *
 * If there is a queue, and also contention or urgent requests, the backlog may be only one short
 * prompt (5,000 tokens). The engine then gets one long prompt at a time, and members and urgent
 * requests find at most one prefill ahead of them. */
static struct budget prefill_budget(const struct gv_applicant *applicant, uint32_t candidate)
{
    bool is_one_at_a_time = (applicant->is_contended || applicant->queue->has_urgent) &&
                            applicant->queue->position != GV_POSITION_ALONE;
    return (struct budget){
        .use = prefill_backlog_bytes(applicant, candidate),
        .limit = is_one_at_a_time ? longest_short_bytes(applicant, candidate)
                                  : GV_ENGINE_QUEUE_MS * gv_applicant_speed(applicant, candidate)};
}

/* ---- the table ---- */

static const struct {
    enum gv_hold_reason reason;
    struct budget (*measure)(const struct gv_applicant *applicant, uint32_t candidate);
    bool applies_to_members; /* otherwise a session needs it only to enter a working set */
} budgets[] = {
    {GV_HOLD_SLOTS, slot_budget, true},
    {GV_HOLD_MEMORY, memory_budget, false},
    {GV_HOLD_PREFILL, prefill_budget, false},
};

enum gv_hold_reason gv_budgets_check(const struct gv_applicant *applicant, uint32_t candidate)
{
    const struct gv_queue_status *queue = applicant->queue;
    bool is_behind = queue->position == GV_POSITION_BEHIND;
    /* A slot that has become free belongs to the head of the queue, so none is counted here. */
    if (is_behind && queue->yields_slots && queue->first_reason == GV_HOLD_SLOTS) {
        return GV_HOLD_SLOTS;
    }
    for (size_t i = 0; i < sizeof budgets / sizeof budgets[0]; i++) {
        if (!budgets[i].applies_to_members && applicant->is_member &&
            candidate == applicant->home) {
            continue;
        }
        if (!budgets[i].applies_to_members && is_behind && !applicant->is_partitioned) {
            return GV_HOLD_TURN;
        }
        struct budget budget = budgets[i].measure(applicant, candidate);
        if (budget.use > 0 && budget.use + budget.need > budget.limit) {
            return budgets[i].reason;
        }
    }
    return GV_HOLD_NONE;
}

/* A request passes while
 *
 *      share of the engines' time that short requests have lately taken <= share x (1 - size^2)
 *
 * where `size` is its prompt as a fraction of the longest short one. At the example engine under
 * contention, 2,500 tokens have a size of 0.5, and pass up to 0.15 x 0.75 = 11 %. 4,500 tokens pass
 * up to 3 %, and more than 5,000 never do. So no size is a threshold at which the throughput jumps,
 * and the shortest requests are the last to be queued. */
bool gv_budgets_may_pass_as_short(const struct gv_applicant *applicant, uint32_t candidate)
{
    double size =
        gv_applicant_bytes(applicant, candidate) / longest_short_bytes(applicant, candidate);
    /* Without contention, short requests evict no session, so they may use all the time that is not
     * reserved for swaps: 0.7 by default. */
    double share = fmax(applicant->is_contended ? 0 : 1 - applicant->policy->options.swap_share,
                        GV_TOLERATED_SHARE);
    return !applicant->queue->is_suspended && applicant->queue->higher_tokens == 0 &&
           !gv_applicant_mean_exceeds(applicant, gv_passing_share_of, share * (1 - size * size));
}
