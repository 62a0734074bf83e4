/* budgets.c - see budgets.h. */
#include "routing/admission/budgets.h"

#include "grapevine/routing/estimation/batch_limit.h"
#include "routing/admission/partition.h"
#include <math.h>

/* A prompt is short if it takes at most this long to prefill, and this share of the cache. */
#define SHORT_MS    500.0
#define SHORT_SHARE (1.0 / 64)
/* An engine gets this many requests more than it runs at a time. So it never idles between two
 * requests, and its reports keep showing its batch limit. */
#define SPARE_SLOTS 2u

/* A request fits if use + need <= limit. An unused budget takes a request of any size. */
struct budget {
    double need, use, limit;
};

static const struct budget unlimited = {.limit = INFINITY};

static double short_bytes(const struct gv_applicant *applicant, uint32_t candidate)
{
    uint64_t limit =
        gv_working_set_bounds(&applicant->swapper, applicant->facts->index[candidate], 0).limit;
    return fmin(SHORT_MS * gv_applicant_speed(applicant, candidate),
                SHORT_SHARE * (double)limit * applicant->swapper.block_bytes);
}

/* ---- batch slots, in sequences ---- */

/* Has the engine itself shown that its batch limit makes requests wait? A burst of prompts can look
 * like that too, and is left to the prefill budget. */
static bool is_batch_full(const struct gv_applicant *applicant, uint32_t candidate)
{
    uint32_t worker = applicant->facts->index[candidate];
    struct gv_load_report report;
    return applicant->facts->load[candidate] > applicant->facts->slots[candidate] &&
           (double)applicant->facts->queued_bytes[candidate] <=
               GV_SOON_MS * gv_applicant_speed(applicant, candidate) &&
           gv_batch_limit_of(applicant->swapper.load, worker).is_firm &&
           gv_load_heard(applicant->swapper.load, worker, &report) && report.waiting > 0 &&
           report.running >= applicant->facts->slots[candidate];
}

/* The sequences that may wait in an engine. It serves them in the order of arrival, so they are few
 * where requests must be able to overtake each other. */
static double engine_queue(const struct gv_applicant *applicant, uint32_t candidate)
{
    if (applicant->queue->yields_slots) {
        return applicant->queue->has_urgent ? 0 : SPARE_SLOTS;
    }
    const struct gv_service_time *service = applicant->facts->service[candidate];
    double response_ms = service->answer_tokens * service->token_ms;
    return fmax(applicant->facts->slots[candidate] * GV_SOON_MS / response_ms, SPARE_SLOTS);
}

/* The candidates share this budget, because the score has weighed the wait for a slot against what
 * each has cached. Beside urgent requests, one more slot must stay free. */
static struct budget slots(const struct gv_applicant *applicant, uint32_t candidate)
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
        /* A worker without a limit is about to get that of its peers, if they have one. */
        if (facts->slots[i] != GV_LOAD_SLOTS_UNKNOWN) {
            double limit = facts->slots[i] + engine_queue(applicant, i);
            budget.limit += limit;
            budget.use += fmin(facts->load[i], limit);
        }
    }
    return budget;
}

/* ---- KV memory, in blocks ---- */

static struct budget memory(const struct gv_applicant *applicant, uint32_t candidate)
{
    if (!applicant->is_contended && applicant->queue->position == GV_POSITION_ALONE) {
        return unlimited;
    }
    struct gv_working_set set = gv_applicant_working_set(applicant, candidate);
    return (struct budget){
        .need = gv_applicant_bytes(applicant, candidate) / applicant->swapper.block_bytes,
        .use = (double)set.blocks,
        .limit = GV_FILLED_SHARE * gv_applicant_limit(applicant, candidate, set) /
                 gv_partition_sides(applicant)};
}

/* ---- prefill time, in bytes of prompt ---- */

/* The prompt bytes that a worker has yet to compute. Only streams and the prefill legs of pairs
 * show when their prefill ends. Of other prompts, those count that do not fit into the memory of an
 * engine that reports a queue. */
static double backlog_at(const struct gv_applicant *applicant, uint32_t candidate)
{
    const struct gv_policy_facts *facts = applicant->facts;
    struct gv_load load = gv_load_get(applicant->swapper.load, facts->index[candidate]);
    double watched = (double)(load.own_watched_bytes + load.remote_watched_bytes);
    double excess = (double)facts->queued_bytes[candidate] - (double)facts->memory_bytes[candidate];
    struct gv_load_report report;
    bool is_full = excess > watched && facts->memory_bytes[candidate] > 0 &&
                   gv_load_heard(applicant->swapper.load, facts->index[candidate], &report) &&
                   report.waiting > 0;
    return is_full ? excess : watched;
}

/* A prompt needs only to begin soon, however long it takes. Once a queue has formed beside running
 * sessions or urgent requests, an engine gets one long prompt at a time, so that these find at most
 * one prefill ahead of them. Which of several ranks has a backlog is not known. */
static struct budget prefill(const struct gv_applicant *applicant, uint32_t candidate)
{
    uint32_t worker = applicant->facts->index[candidate];
    if (gv_engine_cache_told(gv_load_cache(applicant->swapper.load, worker)).rank_count > 1) {
        return unlimited;
    }
    bool takes_turns = (applicant->is_contended || applicant->queue->has_urgent) &&
                       applicant->queue->position != GV_POSITION_ALONE;
    return (struct budget){.use = backlog_at(applicant, candidate),
                           .limit = takes_turns
                                        ? short_bytes(applicant, candidate)
                                        : GV_SOON_MS * gv_applicant_speed(applicant, candidate)};
}

/* ---- the table ---- */

static const struct {
    enum gv_hold_reason reason;
    struct budget (*measure)(const struct gv_applicant *applicant, uint32_t candidate);
    bool is_per_turn; /* otherwise a session needs it only to enter a working set */
} budgets[] = {
    {GV_HOLD_SLOTS, slots, true},
    {GV_HOLD_MEMORY, memory, false},
    {GV_HOLD_PREFILL, prefill, false},
};

enum gv_hold_reason gv_budgets_check(const struct gv_applicant *applicant, uint32_t candidate)
{
    const struct gv_queue_status *queue = applicant->queue;
    bool is_behind = queue->position == GV_POSITION_BEHIND;
    if (is_behind && queue->yields_slots && queue->first_reason == GV_HOLD_SLOTS) {
        return GV_HOLD_SLOTS;
    }
    for (size_t i = 0; i < sizeof budgets / sizeof budgets[0]; i++) {
        if (!budgets[i].is_per_turn && applicant->is_member && candidate == applicant->home) {
            continue;
        }
        if (!budgets[i].is_per_turn && is_behind && !applicant->is_partitioned) {
            return GV_HOLD_TURN;
        }
        struct budget budget = budgets[i].measure(applicant, candidate);
        if (budget.use > 0 && budget.use + budget.need > budget.limit) {
            return budgets[i].reason;
        }
    }
    return GV_HOLD_NONE;
}

/* The size that counts as short falls as the share is used up, slowly at first. So no size is a
 * threshold at which the throughput jumps, and the shortest requests are the last to be queued. */
bool gv_budgets_let_pass(const struct gv_applicant *applicant, uint32_t candidate)
{
    double size = gv_applicant_bytes(applicant, candidate) / short_bytes(applicant, candidate);
    /* Where they evict no session, it pays to serve them first, in all the time that the queue
     * leaves. */
    double share = fmax(applicant->is_contended ? 0 : 1 - applicant->policy->options.swap_share,
                        GV_TOLERATED_SHARE);
    return !applicant->queue->is_suspended &&
           !gv_applicant_mean_exceeds(applicant, gv_passing_share_of, share * (1 - size * size));
}
