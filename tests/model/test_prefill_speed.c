/*
 * test_prefill_speed.c - fresh nodes learn how fast an overloaded engine computes prompts: the
 * product's placement and estimator in virtual time, with the scheduler of mockworker.
 * GV_SEEDS=FIRST-LAST runs other seeds, and prints each one.
 *
 * The nodes share one set of tries, and see each other's loads at once.
 */
#include "grapevine/base/prng.h"
#include "mockworker/scheduler.h"
#include "model/node.h"
#include "model/seeds.h"
#include <math.h>
#include <stdio.h>
#include <string.h>

#define TREE_BLOCKS 1048576u
#define WALL_MS     ((GV_STAMP_EPOCH_S + 1000) * 1000)
#define NODES_MAX   3u
#define USERS_MAX   64u
#define CHAIN_MAX   4096u
#define ALL_ANSWERS 300u
/* For each node. The first answers in one piece are delayed by the prompts that came after them. */
#define FEW_STREAMS       3u
#define FEW_WHOLE_ANSWERS 15u

/* An engine, and more agents than fit. */
struct scene {
    struct sched_limits limits;
    uint32_t users, prompt_tokens, growth_tokens, answer_tokens;
};

static const struct scene scenes[] = {
    {{60000, 5000, 1e6 / 200, 256, 2048, 5632, 5632, false, .load_us_per_token = 0},
     15,
     1000,
     10,
     8}, /* a CPU */
    {{8000, 100, 1e6 / 24000, 256, 8192, 2237040, 2237040, false, .context_us_per_token = 0.0105},
     64,
     100000,
     1500,
     300}};

struct user {
    struct sched_request work;
    struct node *node;
    struct gv_plan plan;
    struct gv_reservation reservation;
    uint64_t chain[CHAIN_MAX];
    uint64_t tokens, earlier_tokens, pinned_tokens;
    uint64_t sent_us, due_us;
    bool is_tokenizing; /* the request is sent, and reaches the scheduler at `due_us` */
};

static struct {
    struct scene scene;
    bool keeps_all; /* as with a host tier: it only lacks memory to run them. Else it thrashes */
    bool is_stream, tells_cached;
    bool reorders; /* all users begin at once, and the engine tokenizes short prompts sooner */
    uint32_t node_count, answer_count;
    struct gv_prng prng;
    struct gv_registry *registry;
    struct gv_tries *tries;
    struct node nodes[NODES_MAX];
    struct user users[USERS_MAX];
    struct sched sched;
    uint64_t now_us, pinned_tokens;
} run;

/* ---- the engine's cache ---- */

static uint64_t hold(void *cache, struct sched_request *request)
{
    (void)cache;
    struct user *user = GV_CONTAINER(request, struct user, work);
    user->pinned_tokens = run.keeps_all ? user->earlier_tokens : 0;
    run.pinned_tokens += user->pinned_tokens;
    return user->pinned_tokens;
}

static uint64_t store(void *cache, struct sched_request *request, uint64_t tokens)
{
    (void)cache;
    (void)tokens;
    return request->held_tokens;
}

static void release(void *cache, struct sched_request *request)
{
    (void)cache;
    run.pinned_tokens -= GV_CONTAINER(request, struct user, work)->pinned_tokens;
}

static uint64_t held(const void *cache)
{
    (void)cache;
    return run.pinned_tokens;
}

static void trim(void *cache, uint64_t tokens)
{
    (void)cache;
    (void)tokens;
}

/* ---- the nodes ---- */

static void gossip(void)
{
    for (uint32_t i = 0; i < run.node_count; i++) {
        struct node *node = &run.nodes[i];
        struct gv_load others = {.own_count = 0};
        node->remote = (struct gv_load_prompts){.bytes = 0};
        for (uint32_t step = 1; step < run.node_count; step++) {
            struct gv_load_table *table = run.nodes[(i + step) % run.node_count].placement.load;
            struct gv_load_prompts sums = gv_load_own_prompts(table, 0);
            gv_load_prompts_add(&node->remote, &sums, 1);
            others.own_count += gv_load_get(table, 0).own_count;
            others.own_bytes += gv_load_get(table, 0).own_bytes;
        }
        gv_load_set_remote(node->placement.load, 0, others.own_count, others.own_bytes);
        gv_estimator_update(&node->estimator, run.now_us / 1000);
    }
}

/* ---- the users ---- */

static uint32_t around(uint32_t mean)
{
    return mean / 2 + (uint32_t)gv_prng_below(&run.prng, mean + 1);
}

static void send(struct user *user)
{
    static char key[] = "regular::m";
    uint32_t count = (uint32_t)(user->tokens * 4 / BLOCK_BYTES);
    GV_ASSERT_THAT_FATAL(count, <=, CHAIN_MAX);
    for (uint32_t i = 0; i < count; i++) {
        user->chain[i] = 1 + (uint64_t)(user - run.users) * CHAIN_MAX + i;
    }
    user->plan = (struct gv_plan){.model = gv_slice_text("m"),
                                  .records = true,
                                  .stream = run.is_stream,
                                  .text_bytes = user->tokens * 4,
                                  .answered_bytes = user->earlier_tokens * 4,
                                  .leg_count = 1,
                                  .legs = {{.key = key, .chain = user->chain, .count = count}}};
    user->node = &run.nodes[gv_prng_below(&run.prng, run.node_count)];
    struct gv_placement_query query = {
        .plan = &user->plan, .now_ms = run.now_us / 1000, .wall_ms = WALL_MS + run.now_us / 1000};
    const struct gv_registry_view *view = gv_registry_acquire(run.registry);
    const struct gv_placement *placement = &user->node->placement;
    struct gv_pick pick = gv_placement_pick(placement, view, &query, &user->reservation);
    CU_ASSERT_EQUAL_FATAL(pick.result, GV_PICK_PLACED);
    gv_placement_record(placement, &user->plan, pick.worker, gv_slice_text(""), &user->reservation);
    gv_registry_release(run.registry, view);
    user->work = (struct sched_request){.prompt_tokens = user->tokens,
                                        .output_tokens = around(run.scene.answer_tokens)};
    user->sent_us = run.now_us;
    user->is_tokenizing = true;
    user->due_us = run.now_us + (run.reorders ? 50000 * user->tokens / run.scene.prompt_tokens : 0);
}

static void submit(struct user *user)
{
    user->is_tokenizing = false;
    user->due_us = SCHED_NEVER;
    sched_submit(&run.sched, &user->work, run.now_us);
}

static void finish(struct user *user)
{
    const struct gv_placement *placement = &user->node->placement;
    struct gv_placement_answer answer = {
        .prompt_tokens = user->tokens,
        .cached_tokens = run.tells_cached ? user->work.cached_tokens : 0,
        .has_cached = run.tells_cached,
        .is_timed = true,
        .first_us = (run.is_stream ? user->work.first_at_us : run.now_us) - user->sent_us,
        .total_us = run.now_us - user->sent_us,
        .output_tokens = user->work.output_tokens};
    gv_placement_settle(placement, &user->plan, &user->reservation, true);
    (void)gv_placement_finish(placement, &user->reservation, GV_BREAKER_GOOD, run.now_us / 1000);
    (void)gv_placement_learn(placement, &user->plan, &user->reservation, &answer);
    user->earlier_tokens = user->tokens + answer.output_tokens;
    user->tokens = user->earlier_tokens + around(run.scene.growth_tokens);
    user->due_us = run.now_us + around(1500000);
    run.answer_count += 1;
}

/* Go on to the next event, or for a second. */
static void step(void)
{
    uint64_t due_us = sched_due(&run.sched);
    due_us = due_us < run.now_us + 1000000 ? due_us : run.now_us + 1000000;
    for (uint32_t i = 0; i < run.scene.users; i++) {
        due_us = run.users[i].due_us < due_us ? run.users[i].due_us : due_us;
    }
    run.now_us = due_us;
    struct sched_request *work;
    enum sched_event event;
    while ((event = sched_take_event(&run.sched, run.now_us, &work)) != SCHED_NOTHING) {
        struct user *user = GV_CONTAINER(work, struct user, work);
        if (event == SCHED_END) {
            finish(user);
        } else if (run.is_stream) {
            gv_placement_first_output(&user->node->placement, &user->reservation);
        }
    }
    for (uint32_t i = 0; i < run.scene.users; i++) {
        while (run.users[i].due_us <= run.now_us) {
            (run.users[i].is_tokenizing ? submit : send)(&run.users[i]);
        }
    }
    gossip();
}

/* ---- runs ---- */

/* Every 32 seeds in a row have all combinations of five traits. */
static void begin(uint64_t seed, bool is_stream, bool reorders)
{
    static const char *const model = "m";
    static const struct sched_cache_ops ops = {hold, store, release, held, trim};
    static const uint64_t reported_times[] = {1, 4, 0};
    memset(&run, 0, sizeof run);
    gv_prng_init(&run.prng, seed);
    run.scene = scenes[seed & 1];
    run.keeps_all = (seed & 2) != 0;
    run.tells_cached = (seed & 4) != 0;
    run.node_count = (seed & 8) != 0 ? NODES_MAX : 1;
    run.is_stream = is_stream;
    run.reorders = reorders;
    run.scene.limits.max_running = gv_prng_below(&run.prng, 4) == 0 ? 4 : 256;
    run.now_us = UINT64_C(5000000000);
    struct gv_worker worker = {.url = "http://10.0.0.1",
                               .state = GV_WORKER_READY,
                               .capacity_tokens =
                                   run.scene.limits.memory_tokens * reported_times[seed % 3],
                               .model_count = 1,
                               .models = &model};
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&run.registry), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_registry_put(run.registry, &worker), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(gv_usual_tries(64u << 20, 8, TREE_BLOCKS), &run.tries),
                          GV_OK);
    for (uint32_t i = 0; i < run.node_count; i++) {
        open_node(&run.nodes[i], run.registry, run.tries, (uint64_t)TREE_BLOCKS * BLOCK_BYTES);
    }
    /* They begin at once, or about as fast as the engine computes their first prompts. */
    double start_us = (seed & 16) != 0 ? run.scene.users * run.scene.prompt_tokens *
                                             run.scene.limits.prefill_us_per_token
                                       : 1e6;
    start_us = reorders ? 5000 : start_us;
    for (uint32_t i = 0; i < run.scene.users; i++) {
        run.users[i].tokens = around(run.scene.prompt_tokens);
        run.users[i].due_us = run.now_us + gv_prng_below(&run.prng, (uint64_t)start_us);
    }
    sched_init(&run.sched, run.scene.limits, &ops, NULL);
    gossip();
}

static void end(void)
{
    for (uint32_t i = 0; i < run.scene.users; i++) {
        sched_remove(&run.sched, &run.users[i].work, run.now_us);
    }
    sched_deinit(&run.sched);
    for (uint32_t i = 0; i < run.node_count; i++) {
        close_node(&run.nodes[i]);
    }
    gv_tries_free(run.tries);
    gv_registry_free(run.registry);
}

/* The estimate as a multiple of the truth, from the first update after so many answers. */
static double share_after(uint32_t answer_count)
{
    while (run.answer_count < answer_count) {
        step();
    }
    for (uint64_t until_us = run.now_us + 1000000; run.now_us < until_us;) {
        step();
    }
    double speed = gv_load_belief(run.nodes[0].placement.load, 0).service.prefill_bytes_per_ms;
    return speed / 4000 * run.scene.limits.prefill_us_per_token;
}

static uint32_t bad_count;

static void check(uint64_t seed, bool is_stream, bool reorders, double least, double most)
{
    begin(seed, is_stream, reorders);
    double early = share_after((is_stream ? FEW_STREAMS : FEW_WHOLE_ANSWERS) * run.node_count);
    double late = share_after(ALL_ANSWERS);
    /* The first streams of a reordered burst may all have been overtaken, and show too little. */
    bool is_good = (reorders ? late : fmin(early, late)) >= least && fmax(early, late) <= most;
    if (!is_good || getenv("GV_SEEDS") != NULL) {
        printf("%s seed=%u stream=%d slots=%u: early=%.2f late=%.2f\n", is_good ? "good" : "BAD",
               (unsigned)seed, is_stream, run.scene.limits.max_running, early, late);
    }
    bad_count += !is_good;
    end();
}

static void check_streams(uint64_t seed)
{
    check(seed, true, false, 0.7, 1.3);
}

static void check_reordered_streams(uint64_t seed)
{
    check(seed, true, true, 0.7, 1.3);
}

static void check_whole_answers(uint64_t seed)
{
    check(seed, false, false, 0.5, 2);
}

static void check_reordered_whole_answers(uint64_t seed)
{
    check(seed, false, true, 0.5, 2);
}

static void a_few_streams_show_the_speed_and_overload_does_not_lower_it(void)
{
    bad_count = 0;
    for_seeds(64, check_streams);
    CU_ASSERT_EQUAL(bad_count, 0);
}

static void a_stream_that_overtakes_others_does_not_raise_it(void)
{
    bad_count = 0;
    for_seeds(64, check_reordered_streams);
    CU_ASSERT_EQUAL(bad_count, 0);
}

/* About three runs in a hundred stay a little below half, since all their early answers were long.
 */
static void answers_in_one_piece_show_it_within_a_factor_of_two(void)
{
    bad_count = 0;
    for_seeds(64, check_whole_answers);
    GV_ASSERT_THAT(bad_count, <=, 1);
}

static void an_answer_in_one_piece_that_overtakes_others_does_not_raise_it(void)
{
    bad_count = 0;
    for_seeds(64, check_reordered_whole_answers);
    CU_ASSERT_EQUAL(bad_count, 0);
}

GV_SUITE("model/prefill_speed",
         GV_CASE(a_few_streams_show_the_speed_and_overload_does_not_lower_it),
         GV_CASE(a_stream_that_overtakes_others_does_not_raise_it),
         GV_CASE(answers_in_one_piece_show_it_within_a_factor_of_two),
         GV_CASE(an_answer_in_one_piece_that_overtakes_others_does_not_raise_it))
