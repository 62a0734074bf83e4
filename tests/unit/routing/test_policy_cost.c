/*
 * test_policy_cost.c - the policy prefix_cost. A block has 256 bytes and an engine computes 32
 * bytes per ms, so a block takes 8 ms. The cost of an uncached block is multiplied by the requests
 * that it delays, 1 in an idle cluster, plus 24 if another worker holds it. A queued one counts
 * twice.
 */
#include "unit/routing/policy_fixture.h"

#define BLOCK    256
#define BLOCK_MS 8.0

static const uint64_t path[20] = {21, 22, 23, 24, 25, 26, 27, 28, 29, 30,
                                  31, 32, 33, 34, 35, 36, 37, 38, 39, 40};

static void wait_at(struct fixture *fixture, uint32_t worker, uint64_t blocks)
{
    gv_load_set_remote(fixture->load, worker, 0, blocks * BLOCK);
}

static void unique(struct gv_prng *prng, uint64_t *chain, uint32_t from, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        chain[i] = i < from ? 900 + i : gv_prng_next(prng) | 1;
    }
}

/* Set the speed of all engines: `token_ms` per token, `crowd_ms` more for each other request in the
 * batch, 100 tokens per answer, and at most `slots` requests in the batch; 0: no limit. */
static void pace(struct fixture *fixture, double token_ms, double crowd_ms, uint32_t slots)
{
    for (uint32_t i = 0; i < fixture->count; i++) {
        struct gv_load_belief belief = {.service = {32, token_ms, crowd_ms, 100},
                                        .trust_permille = GV_TRUST_FULL};
        struct gv_load_report full = {.at_ms = 1, .running = slots, .waiting = 1};
        gv_load_believe(fixture->load, i, belief);
        if (slots > 0) {
            gv_load_hear(fixture->load, i, &full);
            full.at_ms += 1; /* one report is not believed */
            gv_load_hear(fixture->load, i, &full);
        }
    }
}

static double score_at(struct fixture *fixture, struct gv_policy_request request, uint32_t worker)
{
    struct gv_candidate candidates[WORKER_COUNT];
    struct gv_decision decision = {.candidates = candidates, .candidate_room = WORKER_COUNT};
    request.key = "regular::m";
    request.eligible = fixture->eligible;
    request.eligible_count = fixture->count;
    gv_policy_decide(fixture->policy, &request, &decision);
    double sum = 0;
    for (uint32_t i = 0; i < candidates[worker].cost_count; i++) {
        sum += candidates[worker].costs[i];
    }
    CU_ASSERT_DOUBLE_EQUAL(sum, candidates[worker].score, 1e-6);
    return candidates[worker].score;
}

static const struct gv_policy_request whole_path = {
    .chain = path, .count = 20, .prompt_bytes = 20 * BLOCK};

static void queued_prefill_is_weighed_against_uncached_blocks(void)
{
    struct fixture fixture = fixture_of("prefix_cost", 2);
    pace(&fixture, 10, 0.01, 0);
    record(&fixture, "regular::m", path, 20, 1);
    struct gv_decision decision = decide(&fixture, "regular::m", path, 20);
    CU_ASSERT_EQUAL(decision.worker, 1);
    CU_ASSERT_EQUAL(decision.rule, GV_RULE_COST);
    CU_ASSERT_EQUAL(decision.depth, 20);
    CU_ASSERT_EQUAL(decision.held_bytes, 20 * BLOCK);
    wait_at(&fixture, 1, 20 * 25 / 6 - 1);
    CU_ASSERT_EQUAL(decide(&fixture, "regular::m", path, 20).worker, 1);
    wait_at(&fixture, 1, 20 * 25 / 6 + 1);
    CU_ASSERT_EQUAL(decide(&fixture, "regular::m", path, 20).worker, 0);
    fixture_free(&fixture);
}

static void among_equal_prefixes_the_shortest_prefill_queue_wins(void)
{
    struct fixture fixture = fixture_of("prefix_cost", 4);
    pace(&fixture, 10, 0.01, 0);
    for (uint32_t i = 0; i < 4; i++) {
        record(&fixture, "regular::m", path, 20, i);
        wait_at(&fixture, i, 30 - 5 * i);
    }
    CU_ASSERT_EQUAL(decide(&fixture, "regular::m", path, 20).worker, 3);
    gv_load_take(fixture.load, 3,
                 100 * BLOCK); /* requests of this node count like those of others */
    CU_ASSERT_EQUAL(decide(&fixture, "regular::m", path, 20).worker, 2);
    gv_load_give(fixture.load, 3, 100 * BLOCK); /* the request has ended */
    CU_ASSERT_EQUAL(decide(&fixture, "regular::m", path, 20).worker, 3);
    fixture_free(&fixture);
}

static void every_cached_block_lowers_the_score(void)
{
    struct fixture fixture = fixture_of("prefix_cost", 8);
    for (uint32_t held = 1; held <= 20; held++) {
        record(&fixture, "regular::m", path, held, 2);
        double saved = score_at(&fixture, whole_path, 3) - score_at(&fixture, whole_path, 2);
        CU_ASSERT_DOUBLE_EQUAL(saved, held * 25 * BLOCK_MS, 1e-6);
        CU_ASSERT_EQUAL(decide(&fixture, "regular::m", path, 20).worker, 2);
    }
    fixture_free(&fixture);
}

/* 10 ms per token, 1 ms more for each other request, 100 tokens per answer. With 5 other requests
 * this answer takes 500 ms longer, and each of the 5 is delayed by 50 ms. */
static void a_larger_batch_delays_this_request_and_the_running_ones(void)
{
    struct fixture fixture = fixture_of("prefix_cost", 2);
    pace(&fixture, 10, 1, 0);
    record(&fixture, "regular::m", path, 20, 0);
    record(&fixture, "regular::m", path, 20, 1);
    take(&fixture, 1, 5);
    double more = score_at(&fixture, whole_path, 1) - score_at(&fixture, whole_path, 0);
    CU_ASSERT_DOUBLE_EQUAL(more, 5 * 100 + 5 * 50, 1e-6);
    struct gv_policy_request brief = whole_path;
    brief.max_tokens = 10; /* its own answer has only a tenth of the tokens */
    more = score_at(&fixture, brief, 1) - score_at(&fixture, brief, 0);
    CU_ASSERT_DOUBLE_EQUAL(more, 5 * 10 + 5 * 50, 1e-6);
    fixture_free(&fixture);
}

/* With 16 slots, 10 ms per token and 100 tokens per answer, a slot becomes free every 62.5 ms. */
static void a_request_to_a_full_engine_waits_for_a_slot(void)
{
    struct fixture fixture = fixture_of("prefix_cost", 2);
    pace(&fixture, 10, 1e-9, 16);
    record(&fixture, "regular::m", path, 20, 0);
    record(&fixture, "regular::m", path, 20, 1);
    take(&fixture, 1, 15);
    CU_ASSERT_DOUBLE_EQUAL(score_at(&fixture, whole_path, 1), score_at(&fixture, whole_path, 0),
                           1e-3);
    for (uint32_t waiting = 1; waiting < 10; waiting++) {
        take(&fixture, 1, 1);
        double more = score_at(&fixture, whole_path, 1) - score_at(&fixture, whole_path, 0);
        CU_ASSERT_DOUBLE_EQUAL(more, waiting * 62.5, 1e-3);
    }
    fixture_free(&fixture);
}

/* An engine also lets requests wait while it computes a long prompt. Taken for its limit, that
 * would keep requests away, and so hide for good that it can run more. */
static void one_report_of_waiting_requests_is_no_batch_limit(void)
{
    struct fixture fixture = fixture_of("prefix_cost", 2);
    struct gv_load_report burst = {.at_ms = 1, .running = 1, .waiting = 1};
    gv_load_hear(fixture.load, 0, &burst);
    take(&fixture, 0, 2);
    take(&fixture, 1, 6);
    CU_ASSERT_EQUAL(decide(&fixture, "regular::m", path, 20).worker, 0);
    fixture_free(&fixture);
}

#define LONG_BLOCKS 160u /* 40 KB */

/* Worker 0 was given a long prompt, and after it another one if `is_stale`. Where does a prompt
 * with the same beginning go while it runs `busy` requests, and the others `rest` each? */
static bool is_copied(uint32_t busy, uint32_t rest, bool is_stale, bool is_next_turn)
{
    struct fixture fixture = fixture_of("prefix_cost", 4);
    uint64_t first[LONG_BLOCKS + 1];
    uint64_t second[LONG_BLOCKS + 2];
    struct gv_operation operation;
    pace(&fixture, 10, 2, 0);
    unique(&fixture.prng, first, LONG_BLOCKS, LONG_BLOCKS + 1);
    unique(&fixture.prng, second, LONG_BLOCKS, LONG_BLOCKS + 2);
    record(&fixture, "regular::m", first, LONG_BLOCKS + 1, 0);
    if (is_stale) {
        CU_ASSERT(
            gv_tries_record(fixture.tries, "regular::m", path, 20, 0, WALL + 9000, &operation));
    }
    for (uint32_t i = 0; i < 4; i++) {
        take(&fixture, i, i == 0 ? busy : rest);
    }
    struct gv_policy_request request = {.chain = second,
                                        .count = LONG_BLOCKS + 2,
                                        .asked = is_next_turn ? first : NULL,
                                        .asked_count = is_next_turn ? LONG_BLOCKS + 1 : 0,
                                        .answered_bytes =
                                            is_next_turn ? (LONG_BLOCKS + 1) * BLOCK : 0,
                                        .prompt_bytes = (LONG_BLOCKS + 2) * BLOCK};
    uint32_t worker = decide_on(&fixture, request).worker;
    fixture_free(&fixture);
    return worker != 0;
}

static void a_shared_prefix_is_copied_when_its_holder_has_too_many_requests(void)
{
    CU_ASSERT_FALSE(is_copied(1, 0, false, false));
    CU_ASSERT_TRUE(is_copied(3, 0, false, false));
    CU_ASSERT_FALSE(is_copied(12, 10, false, false)); /* within the load bound */
    CU_ASSERT_TRUE(is_copied(26, 10, false, false));
}

/* A client's next request can reach a node before the news that its last one has ended at another.
 * That one may even still count as queued. */
static void one_request_at_the_holder_is_no_reason_for_a_copy(void)
{
    for (uint32_t count = 2; count <= WORKER_COUNT; count++) {
        for (uint32_t blocks = 2; blocks <= LONG_BLOCKS; blocks += 1 + blocks / 2) {
            struct fixture fixture = fixture_of("prefix_cost", count);
            uint32_t holder = blocks % count;
            uint64_t last[LONG_BLOCKS];
            uint64_t next[LONG_BLOCKS + 1];
            unique(&fixture.prng, last, blocks, blocks);
            unique(&fixture.prng, next, blocks, blocks + 1);
            record(&fixture, "regular::m", last, blocks, holder);
            gv_load_take(fixture.load, holder, (uint64_t)blocks * BLOCK);
            CU_ASSERT_EQUAL(decide(&fixture, "regular::m", last, blocks).worker, holder);
            CU_ASSERT_EQUAL(decide(&fixture, "regular::m", next, blocks + 1).worker, holder);
            fixture_free(&fixture);
        }
    }
}

/* The requests at its holder are not there for this prefix, so a copy would take none of them. */
static void a_history_or_a_prefix_that_was_not_used_lately_is_not_copied(void)
{
    for (uint32_t busy = 1; busy <= 30; busy++) {
        CU_ASSERT_FALSE(is_copied(busy, 0, true, false));
        CU_ASSERT_FALSE(is_copied(busy, 0, false, true));
    }
}

/* Examples of questions and answers in a system prompt are no history of a conversation. */
static void a_shared_prefix_with_answers_in_it_is_copied_too(void)
{
    struct fixture fixture = fixture_of("prefix_cost", 4);
    uint32_t given[WORKER_COUNT] = {0};
    pace(&fixture, 10, 2, 0);
    for (int i = 0; i < 24; i++) {
        uint64_t chain[LONG_BLOCKS + 1];
        unique(&fixture.prng, chain, LONG_BLOCKS, LONG_BLOCKS + 1);
        struct gv_policy_request request = {.chain = chain,
                                            .count = LONG_BLOCKS + 1,
                                            .asked = chain,
                                            .asked_count = LONG_BLOCKS - 8,
                                            .answered_bytes = (LONG_BLOCKS - 1) * BLOCK,
                                            .prompt_bytes = (LONG_BLOCKS + 1) * BLOCK};
        uint32_t worker = decide_on(&fixture, request).worker;
        record(&fixture, "regular::m", chain, LONG_BLOCKS + 1, worker);
        take(&fixture, worker, 1);
        given[worker] += 1;
    }
    for (int i = 0; i < 4; i++) {
        GV_ASSERT_BETWEEN(given[i], 3, 9);
    }
    fixture_free(&fixture);
}

/* The most common load: clients with the same system prompt and short questions, each with one
 * request in flight. */
static void requests_with_a_common_system_prompt_are_spread_over_all_workers(void)
{
    for (uint32_t count = 2; count <= 6; count++) {
        struct fixture fixture = fixture_of("prefix_cost", count);
        pace(&fixture, 8, 0.6, 16);
        uint32_t given[WORKER_COUNT] = {0};
        uint32_t under_way[14 * WORKER_COUNT];
        uint32_t clients = 14 * count;
        for (uint32_t i = 0; i < 100 * count; i++) {
            uint64_t chain[8];
            unique(&fixture.prng, chain, 7, 8);
            if (i >= clients) {
                gv_load_give(fixture.load, under_way[i % clients], 0);
            }
            uint32_t worker = decide(&fixture, "regular::m", chain, 8).worker;
            record(&fixture, "regular::m", chain, 8, worker);
            gv_load_take(fixture.load, worker, 0);
            under_way[i % clients] = worker;
            given[worker] += 1;
        }
        for (uint32_t i = 0; i < count; i++) {
            GV_ASSERT_BETWEEN(given[i], 50, 150);
        }
        fixture_free(&fixture);
    }
}

/* All workers hold the system prompt, and one of them has generated the answer that the next turn
 * contains. The blocks do not show this, because the first question was short. */
static void a_short_next_turn_returns_to_the_worker_of_the_last_answer(void)
{
    struct fixture fixture = fixture_of("prefix_cost", 4);
    static const uint64_t first[5] = {21, 22, 23, 24, 700};
    static const uint64_t other[5] = {21, 22, 23, 24, 800};
    static const uint64_t next[6] = {21, 22, 23, 24, 701, 702};
    record(&fixture, "regular::m", other, 5, 0);
    record(&fixture, "regular::m", other, 5, 1);
    record(&fixture, "regular::m", first, 5, 2);
    record(&fixture, "regular::m", other, 5, 3);
    struct gv_policy_request request = {.chain = next,
                                        .count = 6,
                                        .asked = first,
                                        .asked_count = 5,
                                        .answered_bytes = 5 * BLOCK + 100,
                                        .prompt_bytes = 6 * BLOCK};
    struct gv_decision decision = decide_on(&fixture, request);
    CU_ASSERT_EQUAL(decision.worker, 2);
    CU_ASSERT_EQUAL(decision.depth, 4);
    CU_ASSERT_EQUAL(decision.held_bytes, 5 * BLOCK + 100);
    take(&fixture, 2, 2); /* it stays there although others are less loaded */
    CU_ASSERT_EQUAL(decide_on(&fixture, request).worker, 2);
    fixture_free(&fixture);
}

/* At a quarter of the speed 20 blocks cost as much as 80. */
static void uncached_blocks_cost_more_on_a_slow_engine(void)
{
    struct fixture fixture = fixture_of("prefix_cost", 2);
    pace(&fixture, 10, 1, 0);
    double usual_ms = score_at(&fixture, whole_path, 0);
    struct gv_load_belief slow = {.service = {8, 10, 1, 100}, .trust_permille = GV_TRUST_FULL};
    gv_load_believe(fixture.load, 0, slow);
    CU_ASSERT_DOUBLE_EQUAL(score_at(&fixture, whole_path, 0) - usual_ms, 3 * 20 * BLOCK_MS, 1e-6);
    CU_ASSERT_EQUAL(decide(&fixture, "regular::m", path, 20).worker, 1);
    fixture_free(&fixture);
}

/* Half of each prompt is the same document. Requests queue at its only holder until a second copy
 * costs less. */
static void a_hot_prefix_is_replicated_under_load(void)
{
    struct fixture fixture = fixture_of("prefix_cost", 4);
    uint32_t given[WORKER_COUNT] = {0};
    for (int i = 0; i < 200; i++) { /* all are sent before any is computed */
        uint64_t chain[20];
        unique(&fixture.prng, chain, 10, 20);
        struct gv_decision decision = decide(&fixture, "regular::m", chain, 20);
        record(&fixture, "regular::m", chain, 20, decision.worker);
        gv_load_take(fixture.load, decision.worker, (uint64_t)(20 - decision.depth) * BLOCK);
        given[decision.worker] += 1;
    }
    for (int i = 0; i < 4; i++) {
        GV_ASSERT_THAT(given[i], >, 35);
        GV_ASSERT_THAT(given[i], <, 65);
    }
    fixture_free(&fixture);
}

static void give(struct fixture *fixture, uint32_t worker, uint64_t at_s)
{
    uint64_t chain[40];
    struct gv_operation operation;
    unique(&fixture->prng, chain, 0, 40);
    CU_ASSERT_TRUE(gv_tries_record(fixture->tries, "regular::m", chain, 40, worker,
                                   (GV_STAMP_EPOCH_S + at_s) * 1000, &operation));
}

/* All caches are full. A new prompt goes to the worker that evicts the oldest entries, not to the
 * one that its hash determines. */
static void a_new_prompt_goes_where_it_evicts_the_oldest_entries(void)
{
    struct fixture fixture = fixture_of("prefix_cost", 4);
    pace(&fixture, 10, 0.01, 0);
    static const uint32_t order[4] = {2, 0, 3, 1};
    for (uint32_t i = 0; i < 4; i++) {
        gv_tries_set_capacity(fixture.tries, i, 80);
        give(&fixture, order[i], 100 + 150 * i);
    }
    for (uint32_t i = 0; i < 4; i++) {
        give(&fixture, i, 700);
    }
    for (int i = 0; i < 100; i++) {
        uint64_t chain[20];
        unique(&fixture.prng, chain, 0, 20);
        CU_ASSERT_EQUAL(decide(&fixture, "regular::m", chain, 20).worker, 2);
    }
    gv_tries_set_capacity(fixture.tries, 1, 100); /* this worker evicts nothing */
    uint64_t chain[20];
    unique(&fixture.prng, chain, 0, 20);
    CU_ASSERT_EQUAL(decide(&fixture, "regular::m", chain, 20).worker, 1);
    wait_at(&fixture, 1, 40); /* a queue costs more than the eviction */
    CU_ASSERT_EQUAL(decide(&fixture, "regular::m", chain, 20).worker, 2);
    fixture_free(&fixture);
}

static const struct gv_policy_request decode_request = {.key = "decode::m",
                                                        .pool = GV_POOL_DECODE,
                                                        .chain = path,
                                                        .count = 20,
                                                        .prompt_bytes = 20 * BLOCK};

static void for_decode_the_number_of_requests_decides(void)
{
    struct fixture fixture = fixture_of("prefix_cost", 4);
    record(&fixture, "decode::m", path, 10, 1);
    take(&fixture, 0, 5);
    take(&fixture, 1, 7);
    take(&fixture, 2, 1);
    take(&fixture, 3, 5);
    CU_ASSERT_EQUAL(decide_on(&fixture, decode_request).worker, 2);
    fixture_free(&fixture);
}

/* Otherwise a prompt would change its decode worker whenever the end of a request is reported late.
 */
static void a_decode_worker_is_kept_until_it_has_four_requests_more(void)
{
    struct fixture fixture = fixture_of("prefix_cost", 2);
    uint32_t first = decide_on(&fixture, decode_request).worker;
    take(&fixture, first, 3);
    CU_ASSERT_EQUAL(decide_on(&fixture, decode_request).worker, first);
    take(&fixture, first, 1);
    CU_ASSERT_EQUAL(decide_on(&fixture, decode_request).worker, 1 - first);
    fixture_free(&fixture);
}

/* Test both workers, because rendezvous hashing alone would also choose one of them. */
static void a_decode_worker_that_holds_the_prompt_is_chosen_like_a_regular_one(void)
{
    for (uint32_t holder = 0; holder < 2; holder++) {
        struct fixture fixture = fixture_of("prefix_cost", 2);
        record(&fixture, "decode::m", path, 20, holder);
        record(&fixture, "regular::m", path, 20, holder);
        take(&fixture, 1 - holder, 8);
        take(&fixture, holder, 8);
        uint32_t kept = 0;
        for (uint32_t i = 0; i < 64; i++) {
            uint32_t worker = decide_on(&fixture, decode_request).worker;
            CU_ASSERT_EQUAL(worker, decide(&fixture, "regular::m", path, 20).worker);
            kept += worker == holder;
            take(&fixture, holder, 1);
        }
        GV_ASSERT_THAT(kept, >, 4);
        GV_ASSERT_THAT(kept, <, 64);
        fixture_free(&fixture);
    }
}

/* How many of 100 prompts of 20 blocks go to the one of four idle decode workers that holds their
 * first `shared` blocks. */
static uint32_t count_at_decode_holder(uint32_t shared, uint64_t answered_bytes)
{
    struct fixture fixture = fixture_of("prefix_cost", 4);
    struct gv_prng prompts;
    gv_prng_init(&prompts, 1);
    uint64_t chain[20];
    unique(&prompts, chain, shared, 20);
    record(&fixture, "decode::m", chain, 20, 1);
    uint32_t count = 0;
    for (int i = 0; i < 100; i++) {
        unique(&prompts, chain, shared, 20);
        struct gv_policy_request request = {.key = "decode::m",
                                            .pool = GV_POOL_DECODE,
                                            .chain = chain,
                                            .count = 20,
                                            .prompt_bytes = 20 * BLOCK,
                                            .answered_bytes = answered_bytes};
        count += decide_on(&fixture, request).worker == 1;
    }
    fixture_free(&fixture);
    return count;
}

static void a_system_prompt_does_not_draw_new_conversations_to_one_decode_worker(void)
{
    GV_ASSERT_THAT(count_at_decode_holder(2, 0), <, 40);
    GV_ASSERT_THAT(count_at_decode_holder(10, 0), <, 40);
    CU_ASSERT_EQUAL(count_at_decode_holder(11, 0), 100);
}

static void a_short_history_keeps_its_decode_worker(void)
{
    CU_ASSERT_EQUAL(count_at_decode_holder(2, 2 * BLOCK), 100);
    GV_ASSERT_THAT(count_at_decode_holder(2, 3 * BLOCK), <, 40);
}

/* Equal tries and loads, but different random bits. */
static void prefix_cost_is_equal_on_all_nodes(void)
{
    struct fixture here = fixture_of("prefix_cost", 8);
    struct fixture there = fixture_of("prefix_cost", 8);
    gv_prng_init(&there.prng, 4711);
    struct gv_prng prompts;
    gv_prng_init(&prompts, 1);
    for (int i = 0; i < 1000; i++) {
        uint64_t chain[20];
        unique(&prompts, chain, (uint32_t)gv_prng_below(&prompts, 15), 20);
        struct gv_decision decision = decide(&here, "regular::m", chain, 20);
        CU_ASSERT_EQUAL(decide(&there, "regular::m", chain, 20).worker, decision.worker);
        record(&here, "regular::m", chain, 20, decision.worker);
        record(&there, "regular::m", chain, 20, decision.worker);
        uint64_t waits = gv_prng_below(&prompts, 50) * BLOCK;
        uint32_t worker = (uint32_t)gv_prng_below(&prompts, 8);
        gv_load_set_remote(here.load, worker, 2, waits);
        gv_load_set_remote(there.load, worker, 2, waits);
    }
    fixture_free(&there);
    fixture_free(&here);
}

static void a_batch_is_priced_by_its_sequences_and_prompts(void)
{
    struct fixture fixture = fixture_of("prefix_cost", 2);
    struct gv_policy_request batch = whole_path;
    pace(&fixture, 10, 1, 16);
    batch.extra_sequences = 15;
    batch.extra_bytes = 80 * BLOCK;
    CU_ASSERT_DOUBLE_EQUAL(score_at(&fixture, batch, 0), 16 * 1000 + 100 * BLOCK_MS, 1e-6);
    batch.extra_sequences = 16; /* the last one waits for a slot */
    CU_ASSERT_DOUBLE_EQUAL(score_at(&fixture, batch, 0), 17 * 1000 + 100 * BLOCK_MS + 62.5, 1e-6);
    fixture_free(&fixture);
}

GV_SUITE("routing/policy cost", GV_CASE(a_batch_is_priced_by_its_sequences_and_prompts),
         GV_CASE(queued_prefill_is_weighed_against_uncached_blocks),
         GV_CASE(among_equal_prefixes_the_shortest_prefill_queue_wins),
         GV_CASE(every_cached_block_lowers_the_score),
         GV_CASE(a_larger_batch_delays_this_request_and_the_running_ones),
         GV_CASE(a_request_to_a_full_engine_waits_for_a_slot),
         GV_CASE(one_report_of_waiting_requests_is_no_batch_limit),
         GV_CASE(a_shared_prefix_is_copied_when_its_holder_has_too_many_requests),
         GV_CASE(one_request_at_the_holder_is_no_reason_for_a_copy),
         GV_CASE(a_history_or_a_prefix_that_was_not_used_lately_is_not_copied),
         GV_CASE(a_shared_prefix_with_answers_in_it_is_copied_too),
         GV_CASE(requests_with_a_common_system_prompt_are_spread_over_all_workers),
         GV_CASE(a_short_next_turn_returns_to_the_worker_of_the_last_answer),
         GV_CASE(uncached_blocks_cost_more_on_a_slow_engine),
         GV_CASE(a_hot_prefix_is_replicated_under_load),
         GV_CASE(a_new_prompt_goes_where_it_evicts_the_oldest_entries),
         GV_CASE(for_decode_the_number_of_requests_decides),
         GV_CASE(a_decode_worker_is_kept_until_it_has_four_requests_more),
         GV_CASE(a_decode_worker_that_holds_the_prompt_is_chosen_like_a_regular_one),
         GV_CASE(a_system_prompt_does_not_draw_new_conversations_to_one_decode_worker),
         GV_CASE(a_short_history_keeps_its_decode_worker),
         GV_CASE(prefix_cost_is_equal_on_all_nodes))
