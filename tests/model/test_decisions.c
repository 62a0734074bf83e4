/*
 * test_decisions.c - prefix_cost chooses the same worker, with the same scores, as a plain
 * implementation of its definition: one worker after another, nothing kept and nothing skipped.
 */
#include "grapevine/base/prng.h"
#include "grapevine/routing/estimation/batch_limit.h"
#include "grapevine/routing/fingerprint.h"
#include "grapevine/routing/policy/policy.h"
#include "routing/admission/admit.h"
#include "support/suite.h"
#include "support/usual_limits.h"
#include <math.h>
#include <stdio.h>
#include <string.h>

#define WALL_MS     ((GV_STAMP_EPOCH_S + 1000) * 1000)
#define WORKERS_MAX 300u
#define BLOCK_BYTES 256u
#define BLOCKS      12u
#define KEY         "regular::m"
#define FLEETS      60
#define REQUESTS    40

struct fleet {
    struct gv_tries *tries;
    struct gv_load_table *load;
    struct gv_policy *policy;
    struct gv_policy_options options;
    struct gv_prng prng;
    uint32_t count;
    const struct gv_worker *eligible[WORKERS_MAX];
};

static struct gv_worker workers[WORKERS_MAX];

static uint32_t draw(struct fleet *fleet, uint32_t below)
{
    return (uint32_t)gv_prng_below(&fleet->prng, below);
}

/* ---- the plain implementation ---- */

struct plain {
    double load, slots, queued_bytes, held_bytes, score, prefill_ms;
    uint64_t kv_bytes, memory_bytes;
    uint32_t depth, usage;
    bool is_full; /* or left out for another reason */
    struct gv_service_time service;
};

static struct plain plains[WORKERS_MAX];

static void look_at(struct fleet *fleet, const struct gv_policy_request *request, uint32_t i)
{
    uint32_t index = fleet->eligible[i]->index;
    struct gv_load load = gv_load_get(fleet->load, index);
    struct gv_load_report report;
    struct plain *plain = &plains[i];
    *plain = (struct plain){.load = (double)load.own_count + load.remote_count,
                            .slots = gv_batch_limit_of(fleet->load, index).requests,
                            .kv_bytes = load.own_kv_bytes + load.remote_kv_bytes,
                            .memory_bytes = gv_load_belief(fleet->load, index).memory_bytes,
                            .queued_bytes = (double)(load.own_bytes + load.remote_bytes),
                            .usage = GV_LOAD_USAGE_UNKNOWN,
                            .service = gv_load_belief(fleet->load, index).service};
    if (gv_load_heard(fleet->load, index, &report) &&
        request->now_ms <= report.at_ms + fleet->options.report_stale_ms) {
        plain->usage = report.usage_permille;
        plain->load += report.foreign;
        uint64_t used = plain->usage <= 1000 ? plain->memory_bytes * plain->usage / 1000 : 0;
        used = plain->load < report.running ? used / report.running * (uint64_t)plain->load : used;
        plain->kv_bytes = used > plain->kv_bytes ? used : plain->kv_bytes;
    }
    uint32_t asked = 0;
    gv_tries_match(fleet->tries, KEY, request->chain, request->count, &index, 1, &plain->depth);
    plain->held_bytes = (double)plain->depth * BLOCK_BYTES;
    if (request->asked_count > 0) {
        gv_tries_match(fleet->tries, KEY, request->asked, request->asked_count, &index, 1, &asked);
        if (asked == request->asked_count && plain->held_bytes < (double)request->answered_bytes) {
            plain->held_bytes = (double)request->answered_bytes;
        }
    }
    if (plain->held_bytes > (double)request->prompt_bytes) {
        plain->held_bytes = (double)request->prompt_bytes;
    }
}

static void mark_full(const struct fleet *fleet)
{
    uint32_t lowest = GV_LOAD_USAGE_UNKNOWN;
    uint32_t full_count = 0;
    for (uint32_t i = 0; i < fleet->count; i++) {
        lowest = plains[i].usage < lowest ? plains[i].usage : lowest;
    }
    for (uint32_t i = 0; i < fleet->count; i++) {
        uint32_t usage = plains[i].usage;
        plains[i].is_full = usage != GV_LOAD_USAGE_UNKNOWN &&
                            (usage > lowest + fleet->options.usage_spread * 1000 ||
                             usage > fleet->options.usage_most * 1000);
        full_count += plains[i].is_full ? 1 : 0;
    }
    for (uint32_t i = 0; i < fleet->count && full_count == fleet->count; i++) {
        plains[i].is_full = false;
    }
}

/* The longest prefix that is held. */
struct prefix {
    double bytes, holder_count, holder_load, holder_sum, mean_load;
    bool is_shared;
};

static struct prefix find_prefix(const struct fleet *fleet, const struct gv_policy_request *request)
{
    struct prefix prefix = {.holder_load = INFINITY};
    uint32_t holder = 0;
    for (uint32_t i = 0; i < fleet->count; i++) {
        prefix.bytes = fmax(prefix.bytes, plains[i].held_bytes);
        prefix.mean_load += plains[i].load;
    }
    prefix.mean_load /= fleet->count;
    for (uint32_t i = 0; i < fleet->count; i++) {
        if (plains[i].held_bytes == prefix.bytes) {
            prefix.holder_count += 1;
            prefix.holder_sum += plains[i].load;
            holder = plains[i].load < prefix.holder_load ? i : holder;
            prefix.holder_load = plains[holder].load;
        }
    }
    struct gv_tries_recall recall;
    bool is_repeated_turn = request->answered_bytes > 0 && plains[holder].depth == request->count;
    prefix.is_shared = !is_repeated_turn && prefix.holder_sum > 1 && prefix.bytes > 0 &&
                       prefix.bytes <= plains[holder].depth * BLOCK_BYTES &&
                       gv_tries_recall(fleet->tries, KEY, request->chain, plains[holder].depth,
                                       fleet->eligible[holder]->index, &recall) &&
                       recall.newer == 0;
    return prefix;
}

static void set_score(const struct gv_policy_request *request, struct plain *plain,
                      const struct prefix *prefix)
{
    const struct gv_service_time *service = &plain->service;
    double running = fmin(plain->load, plain->slots);
    double usual = service->answer_tokens;
    double tokens = request->max_tokens > 0 ? fmin(request->max_tokens, usual) : usual;
    double token_ms = service->token_ms + service->crowd_ms * running;
    double turnover_ms = running > 0 ? usual * token_ms / running : 0;
    double wait_ms = fmax(plain->load + 1 - plain->slots, 0) * turnover_ms;
    double decode_ms = tokens * token_ms + running * service->crowd_ms * usual / 2;
    double over_bound =
        prefix->holder_count * fmax(prefix->holder_load - 1.25 * prefix->mean_load, 0);
    double over_idle = prefix->holder_load > 0 ? prefix->holder_sum : 0;
    double surplus = !prefix->is_shared ? 0 : plain->load == 0 ? over_idle : over_bound;
    double byte_ms = 1 / service->prefill_bytes_per_ms;
    double copy_ms = (prefix->bytes - plain->held_bytes) * byte_ms / (1 + surplus);
    double prefill_ms = ((double)request->prompt_bytes - prefix->bytes) * byte_ms + copy_ms;
    double delayed = 1 + running + prefix->mean_load;
    double compute_ms = prefill_ms * delayed + (surplus > 0 ? 0 : 24 * copy_ms);
    plain->prefill_ms = prefill_ms;
    plain->score = wait_ms + decode_ms + compute_ms + plain->queued_bytes * (6 * byte_ms);
    double kv_bytes = (double)plain->kv_bytes;
    double excess = kv_bytes + (double)request->prompt_bytes - plain->held_bytes + 4 * tokens -
                    (double)plain->memory_bytes;
    if (excess > 0 && plain->memory_bytes > 0 && kv_bytes > 0 && plain->load > 0) {
        double ahead = ceil(fmin(excess / kv_bytes, 1) * plain->load);
        plain->score += fmax(ahead * turnover_ms - wait_ms, 0) + prefill_ms * (delayed + 24);
    }
}

static uint32_t find_lowest(const struct fleet *fleet)
{
    uint32_t lowest = fleet->count;
    for (uint32_t i = 0; i < fleet->count; i++) {
        if (!plains[i].is_full &&
            (lowest == fleet->count || plains[i].score < plains[lowest].score)) {
            lowest = i;
        }
    }
    return lowest;
}

static double near_ms(uint32_t i)
{
    return plains[i].service.crowd_ms * plains[i].service.answer_tokens;
}

/* Leave out the workers that are outside the sample and hold no more than its best. */
static void leave_sample(const struct fleet *fleet, uint64_t seed, double mean_load)
{
    uint32_t open[WORKERS_MAX];
    uint32_t count = 0;
    double least_load = INFINITY;
    for (uint32_t i = 0; i < fleet->count; i++) {
        if (!plains[i].is_full) {
            open[count++] = i;
        }
    }
    uint32_t step = count / 8;
    if (step < 2) {
        return;
    }
    uint32_t best = open[(seed >> 1) % step];
    for (uint32_t i = 0; i < count; i++) {
        bool is_sampled = i % step == (seed >> 1) % step;
        best = is_sampled && plains[open[i]].score < plains[best].score ? open[i] : best;
        least_load = is_sampled ? fmin(least_load, plains[open[i]].load) : least_load;
    }
    for (uint32_t i = 0; i < count && least_load <= mean_load + 1; i++) {
        plains[open[i]].is_full =
            i % step != (seed >> 1) % step && plains[open[i]].held_bytes <= plains[best].held_bytes;
    }
}

static void add_evictions(struct fleet *fleet, const struct gv_policy_request *request)
{
    uint32_t places[WORKERS_MAX];
    uint32_t indexes[WORKERS_MAX];
    uint32_t ages_s[WORKERS_MAX];
    uint32_t count = 0;
    uint32_t missing = request->count;
    uint32_t youngest_s = GV_TRIES_NO_EVICTION;
    bool any_half_empty = false;
    for (uint32_t i = 0; i < fleet->count; i++) {
        if (!plains[i].is_full) {
            uint32_t own = request->count - plains[i].depth;
            missing = own < missing ? own : missing;
            places[count] = i;
            indexes[count++] = fleet->eligible[i]->index;
        }
    }
    (void)gv_tries_eviction_ages(fleet->tries, KEY, missing, indexes, count, ages_s);
    for (uint32_t i = 0; i < count; i++) {
        youngest_s = ages_s[i] < youngest_s ? ages_s[i] : youngest_s;
        any_half_empty =
            any_half_empty || (ages_s[i] == GV_TRIES_NO_EVICTION &&
                               gv_tries_worker_blocks(fleet->tries, KEY, indexes[i]) <
                                   gv_tries_worker_capacity(fleet->tries, indexes[i]) / 2);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (ages_s[i] != GV_TRIES_NO_EVICTION) {
            double youth = ((double)youngest_s + 1) / ((double)ages_s[i] + 1);
            plains[places[i]].score +=
                6 * (any_half_empty ? 1 : youth) * plains[places[i]].prefill_ms;
        }
    }
}

static uint32_t choose_plainly(struct fleet *fleet, const struct gv_policy_request *request)
{
    uint32_t deepest = 0;
    for (uint32_t i = 0; i < fleet->count; i++) {
        look_at(fleet, request, i);
        deepest = plains[i].depth > deepest ? plains[i].depth : deepest;
    }
    mark_full(fleet);
    struct prefix prefix = find_prefix(fleet, request);
    for (uint32_t i = 0; i < fleet->count; i++) {
        set_score(request, &plains[i], &prefix);
    }
    uint64_t seed = request->chain[deepest < request->count ? deepest : request->count - 1];
    leave_sample(fleet, seed, prefix.mean_load);
    add_evictions(fleet, request);
    uint32_t lowest = find_lowest(fleet);
    uint32_t best = lowest;
    uint64_t best_weight = 0;
    for (uint32_t i = 0; i < fleet->count; i++) {
        if (!plains[i].is_full && plains[i].score <= plains[lowest].score + near_ms(lowest) &&
            plains[i].held_bytes >= plains[lowest].held_bytes) {
            uint64_t weight =
                gv_fingerprint_rendezvous(seed, gv_slice_text(fleet->eligible[i]->url));
            best = weight > best_weight ? i : best;
            best_weight = weight > best_weight ? weight : best_weight;
        }
    }
    return best;
}

/* ---- random fleets ---- */

/* Give a worker a random load, speed and report. Few values, so that equal workers are common. */
static void set_worker(struct fleet *fleet, uint32_t index, uint32_t kinds)
{
    double factor = 1 + draw(fleet, kinds);
    struct gv_load_belief belief = {.service = {.prefill_bytes_per_ms = 20 * factor,
                                                .token_ms = 16 / factor,
                                                .crowd_ms = 0.25 * factor,
                                                .answer_tokens = 128},
                                    .memory_bytes = draw(fleet, 3) * 30000,
                                    .trust_permille = GV_TRUST_FULL};
    if (draw(fleet, 4) > 0) {
        gv_load_believe(fleet->load, index, belief);
    }
    for (uint32_t i = draw(fleet, 6); i > 0; i--) {
        gv_load_take(fleet->load, index, draw(fleet, 3) * 1000);
    }
    gv_load_set_remote(fleet->load, index, draw(fleet, 4) * draw(fleet, 10), draw(fleet, 5) * 700);
    gv_load_set_remote_parts(fleet->load, index, 0, draw(fleet, 5) * 9000);
    if (draw(fleet, 2) == 0) {
        bool is_known = draw(fleet, 5) > 0;
        struct gv_load_report report = {.at_ms = 1 + draw(fleet, 10000),
                                        .running = 1 + draw(fleet, 8),
                                        .waiting = draw(fleet, 3),
                                        .foreign = draw(fleet, 3),
                                        .usage_permille =
                                            is_known ? draw(fleet, 1001) : GV_LOAD_USAGE_UNKNOWN};
        gv_load_hear(fleet->load, index, &report);
        report.at_ms += draw(fleet, 2); /* a second one makes the batch limit certain */
        gv_load_hear(fleet->load, index, &report);
    }
}

static void open_fleet(struct fleet *fleet, uint32_t seed)
{
    *fleet = (struct fleet){.options = {.balance_abs_threshold = 64,
                                        .balance_rel_threshold = 1.5,
                                        .usage_spread = seed % 3 == 0 ? 0.5 : 1,
                                        .usage_most = seed % 2 == 0 ? 0.95 : 1,
                                        .report_stale_ms = 5000,
                                        .load_bound = 1.25,
                                        .block_bytes = BLOCK_BYTES}};
    gv_prng_init(&fleet->prng, seed);
    struct gv_tries_limits limits = gv_usual_tries(64u << 20, 8, seed % 2 == 0 ? 30 : 10000);
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &fleet->tries), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&fleet->load), GV_OK);
    CU_ASSERT_EQUAL_FATAL(
        gv_policy_new("prefix_cost", fleet->options, fleet->tries, fleet->load, &fleet->policy),
        GV_OK);
    fleet->count = 2 + draw(fleet, WORKERS_MAX - 1);
    uint32_t kinds = 1 + draw(fleet, 3);
    for (uint32_t i = 0; i < fleet->count; i++) {
        workers[i].index = (i * 7 + seed) % 5000; /* not in the order of the places */
        snprintf(workers[i].url, sizeof workers[i].url, "http://worker-%u:8000", i);
        fleet->eligible[i] = &workers[i];
        set_worker(fleet, workers[i].index, kinds);
    }
}

static void close_fleet(struct fleet *fleet)
{
    gv_policy_free(fleet->policy);
    gv_load_free(fleet->load);
    gv_tries_free(fleet->tries);
}

/* Decide once by the policy and once plainly, then record the prompt. */
static void compare(struct fleet *fleet, uint32_t number)
{
    uint64_t chain[BLOCKS];
    struct gv_candidate candidates[WORKERS_MAX];
    struct gv_operation operation;
    uint64_t session = 1 + draw(fleet, 6);
    uint32_t shared = draw(fleet, BLOCKS + 1);
    for (uint32_t i = 0; i < BLOCKS; i++) {
        chain[i] = i < shared ? session << 32 | (i + 1) : gv_prng_next(&fleet->prng) | 1;
    }
    bool has_answer = draw(fleet, 2) == 0;
    struct gv_policy_request request = {.key = KEY,
                                        .admit = gv_admission_decide,
                                        .chain = chain,
                                        .count = BLOCKS,
                                        .asked = has_answer ? chain : NULL,
                                        .asked_count = has_answer ? 4 : 0,
                                        .answered_bytes = has_answer ? 5 * BLOCK_BYTES + 9 : 0,
                                        .prompt_bytes = BLOCKS * BLOCK_BYTES - 100,
                                        .max_tokens = draw(fleet, 3) * 60,
                                        .eligible = fleet->eligible,
                                        .eligible_count = fleet->count,
                                        .random = gv_prng_next(&fleet->prng),
                                        .now_ms = 10000};
    struct gv_decision decision = {.candidates = candidates, .candidate_room = WORKERS_MAX};
    gv_policy_decide(fleet->policy, &request, &decision);
    struct gv_decision unlisted = {.candidates = NULL};
    gv_policy_decide(fleet->policy, &request, &unlisted);
    CU_ASSERT_EQUAL(unlisted.worker, decision.worker);
    uint32_t expected = choose_plainly(fleet, &request);
    CU_ASSERT_EQUAL(decision.worker, fleet->eligible[expected]->index);
    CU_ASSERT_EQUAL(decision.load, (uint32_t)plains[expected].load);
    CU_ASSERT_EQUAL(decision.held_bytes, (uint64_t)plains[expected].held_bytes);
    uint32_t same_count = 0;
    for (uint32_t i = 0; i < decision.candidate_count; i++) {
        /* The costs are added in another order, which rounds differently. */
        same_count += fabs(candidates[i].score / plains[i].score - 1) < 1e-12 ? 1 : 0;
    }
    CU_ASSERT_EQUAL(same_count, fleet->count);
    gv_load_take(fleet->load, decision.worker, 500);
    (void)gv_tries_record(fleet->tries, KEY, chain, BLOCKS, decision.worker,
                          WALL_MS + number * 3000, &operation);
}

static void decisions_in_random_fleets_are_those_of_the_definition(void)
{
    for (uint32_t seed = 1; seed <= FLEETS; seed++) {
        struct fleet fleet;
        open_fleet(&fleet, seed);
        for (uint32_t i = 0; i < REQUESTS; i++) {
            compare(&fleet, i);
        }
        close_fleet(&fleet);
    }
}

/* Other nodes do not see these decisions yet, so all are made with the same loads. */
static void new_prompts_of_one_moment_do_not_queue_at_the_best_worker(void)
{
    for (uint32_t seed = 1; seed <= FLEETS; seed += 6) { /* seeds without full workers */
        struct fleet fleet;
        uint32_t given[WORKERS_MAX] = {0};
        uint32_t used = 0;
        open_fleet(&fleet, seed);
        for (uint32_t i = 0; i < fleet.count; i++) {
            uint64_t chain[1] = {gv_prng_next(&fleet.prng) | 1};
            struct gv_policy_request request = {.key = KEY,
                                                .admit = gv_admission_decide,
                                                .chain = chain,
                                                .count = 1,
                                                .prompt_bytes = 40000,
                                                .eligible = fleet.eligible,
                                                .eligible_count = fleet.count,
                                                .now_ms = 10000};
            struct gv_decision decision = {.candidates = NULL};
            gv_policy_decide(fleet.policy, &request, &decision);
            used += given[(decision.worker - seed) / 7]++ == 0 ? 1 : 0;
        }
        GV_ASSERT_THAT(used, >=, fleet.count / 12);
        close_fleet(&fleet);
    }
}

GV_SUITE("model/decisions", GV_CASE(new_prompts_of_one_moment_do_not_queue_at_the_best_worker),
         GV_CASE(decisions_in_random_fleets_are_those_of_the_definition))
