/* admit.c - see admit.h. */
#include "routing/admission/admit.h"

#include "grapevine/routing/admission/queues.h"
#include "grapevine/routing/health/not_now.h"
#include "routing/admission/budgets.h"
#include "routing/admission/partition.h"
#include <math.h>

/* The share of the engines' time in which requests go without the memory for them, unless the
 * operator sets one. It must not be 0, since some sessions never end. */
#define LEAST_SHARE 0.03
/* Bulk gets at least this share of the time for its prefill, however busy higher classes are. */
#define SPARE_SHARE_MIN 0.1
/* Limit of queues: The fraction of the engines' time that swaps take for a TTFT target, unless
 * --swap-share is given. Beyond: The target is given up, since prefills would only queue in the
 * engines. */
#define TARGET_SHARE_MAX 0.9
/* Under contention, a request goes to another worker than the chosen one only if it needs at most
 * this many times the memory there. Otherwise copies of large system prompts would crowd the
 * sessions out. */
#define MOVE_MEMORY_FACTOR 1.5

/* Holding a turn back reduces the load only if its client waits for the response before it sends
 * the next one. */
static bool clients_overlap_turns(const struct gv_applicant *applicant)
{
    return gv_applicant_mean_exceeds(applicant, gv_overlap_of, 1 / GV_OVERLAP_TURNS);
}

/* Even then a queue is needed to stop thrashing, to let classes and tenants overtake each other, or
 * to send requests to a fallback. */
static bool needs_queue_despite_overlap(const struct gv_applicant *applicant)
{
    return applicant->is_contended || applicant->queue->has_urgent ||
           applicant->queue->yields_slots || applicant->request->has_fallback;
}

static bool may_use_other_workers(const struct gv_applicant *applicant)
{
    return !applicant->is_partitioned &&
           (!applicant->is_contended || applicant->policy->row->seeks_cache);
}

/* May a session that is in no working set enter that of `candidate`, in place of `chosen`? */
static bool is_acceptable_alternative(const struct gv_applicant *applicant, uint32_t candidate,
                                      uint32_t chosen)
{
    return !applicant->facts->is_full[candidate] &&
           gv_applicant_bytes(applicant, candidate) <=
               MOVE_MEMORY_FACTOR * gv_applicant_bytes(applicant, chosen);
}

/* Mark the candidates that have room in `is_open`, and return whether there are any. If the request
 * `must_move` to one of them, a member has room only at its home. Otherwise the caller needs only
 * the result, so the search stops at the first candidate with room. */
static bool mark_candidates_with_room(const struct gv_applicant *applicant, uint32_t chosen,
                                      bool must_move, bool *is_open)
{
    bool has_any = false;
    for (uint32_t i = 0; i < applicant->request->eligible_count && (must_move || !has_any); i++) {
        bool is_allowed = applicant->is_member ? i == applicant->home
                                               : is_acceptable_alternative(applicant, i, chosen);
        is_open[i] = (is_allowed || !must_move) && gv_budgets_check(applicant, i) == GV_HOLD_NONE;
        has_any = has_any || is_open[i];
    }
    return has_any;
}

/* Mark in `is_open` the one candidate at which a session without room does least harm. It waits
 * there for its own prefill and that ahead of it, and what exceeds the limit is prefilled again
 * later. The score sees only the former, so its choice makes the TTFT of swapped sessions uneven,
 * and they miss tight targets. */
static void mark_least_crowded(const struct gv_applicant *applicant, uint32_t chosen, bool *is_open)
{
    uint32_t best = chosen;
    double least_bytes = INFINITY;
    for (uint32_t i = 0; i < applicant->request->eligible_count; i++) {
        struct gv_working_set set = gv_applicant_working_set(applicant, i);
        double excess_bytes =
            ((double)set.blocks - (double)set.limit) * applicant->swapper.block_bytes;
        double uncached_bytes =
            (double)applicant->request->prompt_bytes - (double)applicant->facts->held_bytes[i];
        double bytes = (double)applicant->facts->queued_bytes[i] + uncached_bytes + excess_bytes;
        if (bytes < least_bytes && is_acceptable_alternative(applicant, i, chosen)) {
            least_bytes = bytes;
            best = i;
        }
        is_open[i] = false;
    }
    is_open[best] = true;
}

/* The engine time that the response takes: its duration, divided among the slots of the batch. 200
 * tokens at a TPOT of 20 ms in a batch of 16 take 4,000 / 16 = 250 ms. */
static double batch_share_ms(const struct gv_applicant *applicant, uint32_t candidate)
{
    const struct gv_service_time *service = applicant->facts->service[candidate];
    return gv_policy_answer_tokens(applicant->request, service) * service->token_ms /
           applicant->facts->slots[candidate];
}

/* How many workers' time the request's queue may use. The adapters of an engine have a queue each,
 * and divide its time by the lengths of their queues: with 4 workers, an adapter that has 10 of the
 * 40 waiting requests gets 1. */
static double workers_serving_queue(const struct gv_applicant *applicant, uint32_t candidate)
{
    const struct gv_policy_request *request = applicant->request;
    struct gv_queues *queues = applicant->queue->queues;
    double workers = (double)request->eligible_count / gv_partition_sides(applicant);
    if (gv_policy_cache_key(request, candidate) == NULL && queues != NULL) {
        workers *= gv_queues_share(queues, request->key, request->eligible[candidate]);
    }
    return workers;
}

/* No start counts as shorter than GV_QUESTION_BYTES. Otherwise a few tiny requests would lower the
 * mean of the starts so far that no subagent is small beside it. */
static uint32_t start_bytes(const struct gv_applicant *applicant)
{
    double bytes = fmax(gv_applicant_bytes(applicant, applicant->home), GV_QUESTION_BYTES);
    return applicant->is_begun ? 0 : (uint32_t)fmin(bytes, UINT32_MAX);
}

/* A subagent without a session header looks like a start, and its parent stalls while it waits. But
 * its first prompt is far smaller than most, so all such starts count as begun. */
static enum gv_claim claim_of(const struct gv_applicant *applicant)
{
    if (!applicant->is_memory_short || applicant->is_member || gv_applicant_rotates(applicant)) {
        return GV_CLAIM_TURN;
    }
    bool goes_first =
        applicant->is_begun || start_bytes(applicant) <= applicant->queue->small_bytes;
    return goes_first && !applicant->is_outranked ? GV_CLAIM_BEGUN : GV_CLAIM_START;
}

/* The share of the time in which an engine runs no request of a class above bulk, and so can
 * prefill without delaying one. All their service is taken for output, which overstates their time.
 */
static double spare_share(const struct gv_applicant *applicant, uint32_t candidate)
{
    double busy_ms = applicant->queue->higher_tokens / GV_QUEUE_OUTPUT_WEIGHT *
                     applicant->facts->service[candidate]->token_ms;
    return fmax(1 - busy_ms / GV_QUEUE_PERIOD_MS / applicant->request->eligible_count,
                SPARE_SHARE_MIN);
}

/* The fraction of the engines' time that swaps may take. A queue for slots or prefill time saves
 * the engines no work, so it moves at the usual share. A TTFT target raises the share to the one
 * that it needs (pacing.h).
 *
 * The ranks of an engine may step together, so that a prefill at one stalls all. They therefore
 * divide the least share among them. */
static double swap_share(const struct gv_applicant *applicant, uint32_t candidate)
{
    const struct gv_policy_options *options = &applicant->policy->options;
    bool is_least = applicant->is_memory_short && !applicant->is_member && !options->is_share_fixed;
    uint32_t worker = applicant->facts->index[candidate];
    double ranks = fmax(gv_load_belief(applicant->swapper.load, worker).engine_ranks, 1);
    return fmax(is_least ? LEAST_SHARE / ranks : options->swap_share, applicant->queue->pace.share);
}

/* The prefill time for which a request counts in its queue. A suspended history counts even while
 * it is still cached, because letting it in evicts another one. A session grows, so a small start
 * counts as a usual one, unless sessions take turns quickly. */
static double swap_ms(const struct gv_applicant *applicant, uint32_t candidate)
{
    bool stays = applicant->is_memory_short && !applicant->is_begun &&
                 !applicant->policy->options.is_share_fixed && applicant->queue->pace.share == 0;
    double usual_ms = applicant->facts->service[candidate]->usual_bytes /
                      gv_applicant_speed(applicant, candidate);
    return applicant->is_member
               ? 0
               : fmax(gv_applicant_prefill_ms(applicant, candidate), stays ? usual_ms : 0);
}

/* The credit that the head of the queue needs to go in a `share` of the engines' time. The queue
 * earns 1 ms of credit in each ms, so this is also the interval between two swaps:
 *
 *      cost in ms = engine time of the request in ms / (share x workers)
 *
 * A prefill of 2,000 ms at a share of 0.25 of 2 workers costs 4,000 ms.
 *
 * The engine time is the longer of the prefill and, if the request waits for slots here, the share
 * of a batch. */
static uint32_t cost_ms(const struct gv_applicant *applicant, uint32_t candidate, double share)
{
    double ms = fmax(applicant->queue->yields_slots ? batch_share_ms(applicant, candidate) : 0,
                     swap_ms(applicant, candidate));
    return (uint32_t)fmin(ms / share / workers_serving_queue(applicant, candidate) + 1, UINT32_MAX);
}

/* What it would take to serve the request. Its lead is the time from its release to its first
 * token: the prefill of the engine's backlog and of its own prompt, plus the wait for a slot. With
 * 2 s of its own behind a backlog of 1 s, at an engine that has 19 sequences for 16 slots, that is
 * 3,000 + 4 x 250 = 4,000 ms. */
static struct gv_quote quote_of(const struct gv_applicant *applicant, uint32_t candidate)
{
    const struct gv_policy_options *options = &applicant->policy->options;
    double speed = gv_applicant_speed(applicant, candidate);
    double own_ms = applicant->is_member ? 0 : gv_applicant_prefill_ms(applicant, candidate);
    double slots_lacking =
        (double)applicant->facts->load[candidate] + 1 - applicant->facts->slots[candidate];
    double lead_ms = own_ms + (double)applicant->facts->queued_bytes[candidate] / speed +
                     fmax(slots_lacking, 0) * batch_share_ms(applicant, candidate);
    return (struct gv_quote){
        .bytes = (uint32_t)fmin(swap_ms(applicant, candidate) * speed + 1, UINT32_MAX),
        .lead_ms = (uint32_t)fmin(lead_ms, GV_TTFT_TARGET_MAX_MS),
        .prefill_ms = (uint32_t)fmin(own_ms, GV_TTFT_TARGET_MAX_MS),
        .memory_bytes = (uint32_t)fmin(gv_applicant_bytes(applicant, candidate), UINT32_MAX),
        .start_bytes = start_bytes(applicant),
        .cost_ms = cost_ms(applicant, candidate, swap_share(applicant, candidate)),
        .claim = claim_of(applicant),
        .fleet_bytes = GV_FILLED_SHARE * (double)applicant->home_set.limit *
                       applicant->swapper.block_bytes * applicant->request->eligible_count,
        .bytes_per_ms = speed * workers_serving_queue(applicant, candidate),
        .target_share = options->is_share_fixed ? options->swap_share : TARGET_SHARE_MAX,
        .asked_share = options->is_share_fixed ? options->swap_share : LEAST_SHARE,
        .is_rotating = applicant->is_memory_short};
}

/* Find out whether the mesh is split, whether the workers thrash, and whether the session is a
 * member of a working set. */
static void classify(struct gv_applicant *applicant, uint32_t chosen)
{
    uint32_t sides = gv_partition_detect(applicant);
    if (!applicant->facts->is_cacheless) {
        /* The mean of the workers decides. While only one of them thrashes, its sessions should
         * move to the others rather than wait. */
        applicant->is_contended |= applicant->policy->row->uses_trie &&
                                   gv_applicant_mean_exceeds(applicant, gv_contention_of, 1);
        /* Bulk does not wait for misses, since they would be those of the higher classes. */
        applicant->is_outranked = applicant->queue->is_outranked &&
                                  applicant->policy->row->uses_trie &&
                                  applicant->request->pool != GV_POOL_DECODE;
        applicant->is_contended |= applicant->is_outranked;
        applicant->is_memory_short =
            applicant->is_contended || applicant->queue->first_reason == GV_HOLD_MEMORY;
        gv_applicant_find_session(applicant, chosen, sides);
    }
    /* A decode worker receives the KV cache. It can thrash only by the turns that skip prefill, and
     * until it does, every request counts as a member of its working set. */
    if (applicant->request->pool == GV_POOL_DECODE && !applicant->is_contended) {
        applicant->home = chosen;
        applicant->is_member = true;
    }
}

enum outcome {
    GOES_TO_CHOSEN,
    GOES_TO_OPEN, /* only to the candidates that are marked in `is_open` */
    WAITS         /* for hold->reason */
};

/* Steps 1 to 5 of docs/internals/scheduler.md. */
static enum outcome check_budgets(struct gv_applicant *applicant, uint32_t chosen, bool *is_open,
                                  struct gv_hold *hold)
{
    enum gv_hold_reason reason = gv_budgets_check(applicant, chosen);
    applicant->is_memory_short |= reason == GV_HOLD_MEMORY;
    if (reason == GV_HOLD_NONE ||
        (!needs_queue_despite_overlap(applicant) && clients_overlap_turns(applicant))) {
        return GOES_TO_CHOSEN;
    }
    if (reason != GV_HOLD_SLOTS) {
        if (gv_budgets_may_pass_as_short(applicant, chosen)) {
            double bytes =
                gv_applicant_prefill_ms(applicant, chosen) * gv_applicant_speed(applicant, chosen);
            hold->passing_blocks = (uint32_t)ceil(bytes / applicant->swapper.block_bytes);
            return GOES_TO_CHOSEN;
        }
        /* Where memory lacks, the request must go to a worker with room. Otherwise room at any
         * worker shows that the fleet is not overloaded, and the request goes to the chosen one:
         * the score has already weighed the backlog there against its cache hits. */
        bool must_move = applicant->is_contended || reason == GV_HOLD_MEMORY;
        if (may_use_other_workers(applicant) &&
            mark_candidates_with_room(applicant, chosen, must_move, is_open)) {
            return must_move ? GOES_TO_OPEN : GOES_TO_CHOSEN;
        }
    }
    hold->reason = reason;
    return WAITS;
}

/* What the request adds to the memory of its flow; see gv_flows_spare_bytes(). */
static uint32_t held_bytes(const struct gv_applicant *applicant, uint32_t chosen, uint32_t cycle_s)
{
    double periods = fmin(cycle_s, applicant->home_set.horizon_s) * 1000 / GV_QUEUE_PERIOD_MS;
    return (uint32_t)fmin(
        gv_applicant_bytes(applicant, chosen) * (applicant->is_member ? periods : 1), UINT32_MAX);
}

/* Step 6. The head of the queue is swapped in if the credit covers its cost. It pays that also if
 * it has found room; see spend_credit() in fair_queue.c. The credit is there for the starts, so a
 * begun session neither uses it nor pays. */
static void apply_credit(const struct gv_applicant *applicant, uint32_t chosen,
                         struct gv_hold *hold)
{
    const struct gv_queue_status *queue = applicant->queue;
    bool is_begun = claim_of(applicant) == GV_CLAIM_BEGUN;
    hold->cost_ms = is_begun ? 0 : cost_ms(applicant, chosen, swap_share(applicant, chosen));
    hold->is_forced =
        hold->reason != GV_HOLD_NONE && queue->credit_ms >= (is_begun ? UINT64_MAX : hold->cost_ms);
    if (hold->reason == GV_HOLD_NONE && queue->higher_tokens > 0 && !applicant->is_member) {
        hold->cost_ms = cost_ms(applicant, chosen, spare_share(applicant, chosen));
        hold->reason = queue->credit_ms >= hold->cost_ms ? GV_HOLD_NONE : GV_HOLD_PREFILL;
    }
    hold->reason = hold->is_forced ? GV_HOLD_NONE : hold->reason;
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
    classify(&applicant, chosen);
    *hold = (struct gv_hold){.history = applicant.history,
                             .is_partitioned = applicant.is_partitioned,
                             .cycle_s = gv_applicant_cycle_s(&applicant)};
    if (queue.position == GV_POSITION_EXEMPT) {
        return false;
    }
    hold->held_bytes = held_bytes(&applicant, chosen, hold->cycle_s);
    if (applicant.is_partitioned) {
        chosen = gv_partition_pin(&applicant, is_open);
    }
    /* Once the head of the queue waits for a slot, all requests of the default class must, or they
     * would take every slot that becomes free. Under contention that leaves out members, so that
     * they do not wait behind new sessions that would evict them. */
    queue.yields_slots |= queue.has_slot_queue && !queue.is_urgent &&
                          !(applicant.is_contended && applicant.is_member);
    bool must_move = check_budgets(&applicant, chosen, is_open, hold) == GOES_TO_OPEN;
    bool waits_for_slot = hold->reason == GV_HOLD_SLOTS;
    if (queue.position == GV_POSITION_FIRST && (queue.yields_slots || !applicant.is_member)) {
        apply_credit(&applicant, chosen, hold);
        /* A target, a stall and a start without room need an even load. Otherwise the policy's
         * choice is better, because an engine that overstates its size looks least crowded. It is
         * also quicker for an urgent request. */
        if (hold->is_forced && (queue.pace.share > 0 || claim_of(&applicant) != GV_CLAIM_TURN) &&
            !waits_for_slot && applicant.is_memory_short && !queue.is_urgent &&
            may_use_other_workers(&applicant)) {
            mark_least_crowded(&applicant, chosen, is_open);
            must_move = true;
        }
    }
    /* No credit gets a request into an engine that would refuse it. */
    if (hold->reason == GV_HOLD_NONE && gv_not_now_has_limits(policy->load, request->now_ms) &&
        !gv_not_now_has_room(policy->load, request->eligible[chosen], 1 + request->extra_sequences,
                             request->now_ms)) {
        hold->reason = GV_HOLD_SLOTS;
        hold->is_forced = false;
        hold->passing_blocks = 0;
    }
    if (hold->reason != GV_HOLD_NONE) {
        hold->quote = quote_of(&applicant, chosen);
    }
    return (must_move && hold->reason == GV_HOLD_NONE) || applicant.is_partitioned;
}
