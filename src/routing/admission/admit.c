/* admit.c - see admit.h. */
#include "routing/admission/admit.h"

#include "grapevine/routing/admission/queues.h"
#include "routing/admission/budgets.h"
#include "routing/admission/partition.h"
#include <math.h>

/* While waits are short, throughput matters more than fairness. So a part of the swap share applies
 * at first, rising linearly to all of it when the longest wait reaches this time. Clients begin to
 * give up soon after. A mere wait for prefill saves no work, so there all of it applies at once. */
#define FULL_SHARE_MS 200000.0
#define FIRST_PART    0.6
/* Limit of queues: The fraction of the engines' time that swaps take for a TTFT target, unless
 * --swap-share is given. Beyond: The target is given up, since prefills would only queue in the
 * engines. */
#define TARGET_SHARE_MAX 0.9
/* Under contention, a request goes to another worker only if it needs at most this many times the
 * memory there. Copies of large system prompts would crowd the sessions out. */
#define COPY_FACTOR 1.5

/* Would a wait only delay the request, because clients send their turns regardless? It
 * still has a use where a queue lets requests overtake each other, or overflow. */
static bool waits_in_vain(const struct gv_applicant *applicant)
{
    return !applicant->is_contended && !applicant->queue->has_urgent &&
           !applicant->queue->yields_slots && !applicant->request->has_fallback &&
           gv_applicant_mean_exceeds(applicant, gv_overlap_of, 1 / GV_OVERLAP_TURNS);
}

static bool may_move(const struct gv_applicant *applicant)
{
    return !applicant->is_partitioned &&
           (!applicant->is_contended || applicant->policy->row->seeks_cache);
}

/* May a session that is in no working set enter that of `candidate`, in place of `chosen`? */
static bool may_enter(const struct gv_applicant *applicant, uint32_t candidate, uint32_t chosen)
{
    return !applicant->facts->is_full[candidate] &&
           gv_applicant_bytes(applicant, candidate) <=
               COPY_FACTOR * gv_applicant_bytes(applicant, chosen);
}

/* Mark the candidates that have room, and return whether there are any. Under contention, a member
 * may only stay. Otherwise the marks are not used, so the search ends at the first. */
static bool find_room(const struct gv_applicant *applicant, uint32_t chosen, bool *is_open)
{
    bool has_any = false;
    for (uint32_t i = 0;
         i < applicant->request->eligible_count && (applicant->is_contended || !has_any); i++) {
        bool is_allowed =
            applicant->is_member ? i == applicant->home : may_enter(applicant, i, chosen);
        is_open[i] = (is_allowed || !applicant->is_contended) &&
                     gv_budgets_check(applicant, i) == GV_HOLD_NONE;
        has_any = has_any || is_open[i];
    }
    return has_any;
}

/* The share of a batch that the request takes, as engine time. */
static double slot_ms(const struct gv_applicant *applicant, uint32_t candidate)
{
    const struct gv_service_time *service = applicant->facts->service[candidate];
    return gv_policy_answer_tokens(applicant->request, service) * service->token_ms /
           applicant->facts->slots[candidate];
}

/* The workers whose time the request's queue has. The adapters of an engine have a queue each, and
 * divide its time in proportion to the lengths of their queues. */
static double workers_of(const struct gv_applicant *applicant, uint32_t candidate)
{
    const struct gv_policy_request *request = applicant->request;
    struct gv_queues *queues = applicant->queue->queues;
    double workers = (double)request->eligible_count / gv_partition_sides(applicant);
    if (gv_policy_cache_key(request, candidate) == NULL && queues != NULL) {
        workers *= gv_queues_share(queues, request->key, request->eligible[candidate]);
    }
    return workers;
}

/* Lenient targets may halve the usual share, and no more. Credit and debt are times, so those of a
 * much lower share would release or block a whole queue when the share rises again.
 *
 * The ranks of an engine may step together, so that a prefill at one takes the time of all. If each
 * rotated its sessions with the automatic share, the engine would do nothing else. */
static double swap_share(const struct gv_applicant *applicant, uint32_t candidate)
{
    const struct gv_policy_options *options = &applicant->policy->options;
    const struct gv_queue_status *queue = applicant->queue;
    double share = options->swap_share;
    if (applicant->is_contended || queue->yields_slots) {
        double waited = fmin((double)queue->longest_wait_ms / FULL_SHARE_MS, 1);
        share *= FIRST_PART + (1 - FIRST_PART) * waited;
    }
    if (applicant->is_contended && !options->is_share_fixed) {
        uint32_t worker = applicant->facts->index[candidate];
        share /= fmax(gv_load_belief(applicant->swapper.load, worker).engine_ranks, 1);
    }
    bool may_slow = queue->pace.covers_all && queue->pace.share > 0 && !queue->is_urgent;
    return fmax(may_slow ? share / 2 : share, queue->pace.share);
}

static struct gv_quote quote_of(const struct gv_applicant *applicant, uint32_t candidate)
{
    const struct gv_policy_options *options = &applicant->policy->options;
    double bytes = applicant->is_member ? 0 : gv_applicant_bytes(applicant, candidate);
    double speed = gv_applicant_speed(applicant, candidate);
    double ahead =
        (double)applicant->facts->load[candidate] + 1 - applicant->facts->slots[candidate];
    double lead_ms = (bytes + (double)applicant->facts->queued_bytes[candidate]) / speed +
                     fmax(ahead, 0) * slot_ms(applicant, candidate);
    return (struct gv_quote){
        .bytes = (uint32_t)fmin(bytes + 1, UINT32_MAX),
        .lead_ms = (uint32_t)fmin(lead_ms, GV_TTFT_TARGET_MAX_MS),
        .prefill_ms = (uint32_t)fmin(bytes / speed, GV_TTFT_TARGET_MAX_MS),
        .bytes_per_ms = speed * workers_of(applicant, candidate),
        .target_share = options->is_share_fixed ? options->swap_share : TARGET_SHARE_MAX,
        .asked_share = options->swap_share,
        .is_rotating = applicant->is_contended || applicant->queue->first_reason == GV_HOLD_MEMORY};
}

/* The credit in ms that the request needs to go without room: the engine time that it takes,
 * divided by the swap share of all eligible workers. That engine time is its prefill or its share
 * of a batch, whichever is longer of those it can be held for. A suspended history counts as
 * prefill even while it is cached, because another one is evicted in its stead. */
static uint32_t cost_ms(const struct gv_applicant *applicant, uint32_t candidate)
{
    double prefill_ms =
        gv_applicant_bytes(applicant, candidate) / gv_applicant_speed(applicant, candidate);
    double ms = fmax(applicant->queue->yields_slots ? slot_ms(applicant, candidate) : 0,
                     applicant->is_member ? 0 : prefill_ms);
    double share = swap_share(applicant, candidate) * workers_of(applicant, candidate);
    return (uint32_t)fmin(ms / share + 1, UINT32_MAX);
}

static void survey(struct gv_applicant *applicant, uint32_t chosen)
{
    uint32_t sides = gv_partition_detect(applicant);
    if (!applicant->facts->is_cacheless) {
        /* The workers count together: while only one thrashes, its sessions should move rather than
         * wait. */
        applicant->is_contended |= applicant->policy->row->uses_trie &&
                                   gv_applicant_mean_exceeds(applicant, gv_contention_of, 1);
        gv_applicant_find_session(applicant, chosen, sides);
    }
    /* A decode worker receives the KV cache. It can thrash only by the turns that skip prefill, and
     * until it does, every request counts as a member of its working set. */
    if (applicant->request->pool == GV_POOL_DECODE && !applicant->is_contended) {
        applicant->home = chosen;
        applicant->is_member = true;
    }
}

/* Set hold->reason. Returns whether the request may go only to the candidates in `is_open`. */
static bool check_budgets(const struct gv_applicant *applicant, uint32_t chosen, bool *is_open,
                          struct gv_hold *hold)
{
    enum gv_hold_reason reason = gv_budgets_check(applicant, chosen);
    if (reason == GV_HOLD_NONE || waits_in_vain(applicant)) {
        return false;
    }
    if (reason != GV_HOLD_SLOTS) {
        if (gv_budgets_let_pass(applicant, chosen)) {
            hold->passing_blocks = (uint32_t)ceil(gv_applicant_bytes(applicant, chosen) /
                                                  applicant->swapper.block_bytes);
            return false;
        }
        /* Without contention, room anywhere lets the request go where it was to: the score has
         * weighed the wait there against what is cached. */
        if (may_move(applicant) && find_room(applicant, chosen, is_open)) {
            return applicant->is_contended;
        }
    }
    hold->reason = reason;
    return false;
}

bool gv_admission_decide(const struct gv_policy *policy, const struct gv_policy_request *request,
                         const struct gv_policy_facts *facts, uint32_t chosen, bool *is_open,
                         struct gv_hold *hold)
{
    struct gv_queue_status queue = request->queue_status;
    struct gv_applicant applicant = {
        .policy = policy,
        .request = request,
        .facts = facts,
        .queue = &queue,
        .swapper = {policy->tries, policy->load, policy->options.block_bytes}};
    survey(&applicant, chosen);
    *hold = (struct gv_hold){.history = applicant.history,
                             .is_partitioned = applicant.is_partitioned,
                             .cycle_s = gv_applicant_cycle_s(&applicant)};
    if (queue.position == GV_POSITION_EXEMPT) {
        return false;
    }
    if (applicant.is_partitioned) {
        chosen = gv_partition_pin(&applicant, is_open);
    }
    /* While requests wait for slots, others of the default class would take each one that becomes
     * free. But a session must not wait behind those that would evict it. */
    queue.yields_slots |= queue.has_slot_queue && !queue.is_urgent &&
                          !(applicant.is_contended && applicant.is_member);
    bool must_move = check_budgets(&applicant, chosen, is_open, hold);
    if (queue.position == GV_POSITION_FIRST && (queue.yields_slots || !applicant.is_member)) {
        hold->cost_ms = cost_ms(&applicant, chosen);
        hold->is_forced = hold->reason != GV_HOLD_NONE && queue.credit_ms >= hold->cost_ms;
        hold->reason = hold->is_forced ? GV_HOLD_NONE : hold->reason;
    }
    if (hold->reason != GV_HOLD_NONE) {
        hold->quote = quote_of(&applicant, chosen);
    }
    return must_move || applicant.is_partitioned;
}
