/* test_sides.c - the choice between the regular workers of a model and its pairs. */
#include "grapevine/routing/placement/sides.h"
#include "grapevine/routing/sessions/sessions.h"
#include "routing/sessions/turn_table.h"
#include "unit/routing/placement_fixture.h"

#define PROMPT_COUNT 2000u

static struct node node;
static struct gv_plan_side other;
static struct gv_side_request request;

static void set_sides(uint64_t prompt)
{
    static char prefill_key[] = "prefill::m";
    static char decode_key[] = "decode::m";
    set_prompt(&node, prompt);
    other = (struct gv_plan_side){.leg_count = 2, .legs = {node.plan.legs[0], node.plan.legs[0]}};
    other.legs[0].pool = GV_POOL_PREFILL;
    other.legs[0].key = prefill_key;
    other.legs[1].pool = GV_POOL_DECODE;
    other.legs[1].key = decode_key;
    node.plan.other = &other;
}

/* One regular worker, one for prefill, and `decode_count` for decode. */
static void open_sides(const char *policy, uint32_t decode_count)
{
    static const char *const model = "m";
    open_node(&node, policy, 1, model);
    node.policies[GV_POOL_PREFILL] = node.policies[GV_POOL_REGULAR];
    node.policies[GV_POOL_DECODE] = node.policies[GV_POOL_REGULAR];
    for (uint32_t i = 0; i <= decode_count; i++) {
        struct gv_worker worker = {.pool = i == 0 ? GV_POOL_PREFILL : GV_POOL_DECODE,
                                   .state = GV_WORKER_READY,
                                   .model_count = 1,
                                   .models = &model};
        (void)snprintf(worker.url, sizeof worker.url, "http://10.0.1.%u:8000", i + 1);
        CU_ASSERT_EQUAL_FATAL(gv_registry_put(node.placement.registry, &worker), GV_OK);
    }
    gv_registry_release(node.placement.registry, node.view);
    node.view = gv_registry_acquire(node.placement.registry);
    set_sides(0);
    request = (struct gv_side_request){.placement = &node.placement,
                                       .view = node.view,
                                       .query = {.plan = &node.plan, .wall_ms = WALL_MS}};
}

/* The regular worker is at place 0, the prefill worker at 1, and the decode workers follow. */
static void set_load(uint32_t place, uint32_t count)
{
    gv_load_set_remote(node.placement.load, node.view->workers[place].index, count, 0);
}

/* The choice must not depend on the side that the plan uses. */
static bool is_paired(enum gv_side_reason reason)
{
    struct gv_side_choice choice = gv_sides_locate(&request);
    CU_ASSERT_EQUAL(choice.reason, reason);
    gv_plan_change_side(&node.plan);
    CU_ASSERT_NOT_EQUAL(gv_sides_locate(&request).changes, choice.changes);
    gv_plan_change_side(&node.plan);
    return choice.changes;
}

static void idle_sides_share_new_prompts_by_their_numbers_of_workers(void)
{
    for (uint32_t decode_count = 1; decode_count <= 4; decode_count++) {
        uint32_t regular_count = 0;
        open_sides("prefix_cost", decode_count);
        for (uint32_t i = 0; i < PROMPT_COUNT; i++) {
            set_sides(i);
            regular_count += is_paired(GV_SIDE_HASH) ? 0 : 1;
        }
        CU_ASSERT_DOUBLE_EQUAL((double)regular_count / PROMPT_COUNT, 1.0 / (1 + decode_count),
                               0.04);
        close_node(&node);
    }
}

static void a_pair_is_as_busy_as_its_busier_pool(void)
{
    open_sides("prefix_cost", 2);
    set_load(0, 3);
    set_load(2, 4);
    CU_ASSERT_TRUE(is_paired(GV_SIDE_LOAD));
    set_load(2, 5);
    (void)is_paired(GV_SIDE_HASH);
    set_load(1, 4);
    CU_ASSERT_FALSE(is_paired(GV_SIDE_LOAD));
    close_node(&node);
}

static void a_cached_prefix_draws_a_prompt_unless_it_is_short_or_its_side_is_busy(void)
{
    struct gv_operation operation;
    open_sides("cache_aware", 1);
    for (uint32_t blocks = BLOCKS / 4 - 1; blocks <= BLOCKS / 4; blocks++) {
        CU_ASSERT_TRUE(gv_tries_record(node.placement.tries, other.legs[0].key, node.chain, blocks,
                                       node.view->workers[1].index, WALL_MS, &operation));
        set_load(2, 1);
        CU_ASSERT_EQUAL(is_paired(blocks < BLOCKS / 4 ? GV_SIDE_LOAD : GV_SIDE_PREFIX),
                        blocks == BLOCKS / 4);
    }
    set_load(2, 2);
    CU_ASSERT_FALSE(is_paired(GV_SIDE_LOAD));
    close_node(&node);
}

static void a_session_leaves_its_side_only_for_a_much_idler_one(void)
{
    open_sides("prefix_cost", 1);
    node.plan.session = (struct gv_session){.turns = 1, .key = gv_turn_hash_key("decode::m")};
    set_load(0, 5);
    set_load(2, 2 * 5 + GV_SIDES_SESSION_SLACK);
    CU_ASSERT_TRUE(is_paired(GV_SIDE_SESSION));
    set_load(2, 2 * 5 + GV_SIDES_SESSION_SLACK + 1);
    CU_ASSERT_FALSE(is_paired(GV_SIDE_LOAD));
    close_node(&node);
}

static void a_hashed_routing_key_keeps_its_side_under_any_load(void)
{
    open_sides("consistent_hashing", 1);
    request.query.routing_key = gv_slice_text("user-7");
    bool first = is_paired(GV_SIDE_KEY);
    set_load(first ? 2 : 0, 100);
    set_sides(1);
    CU_ASSERT_EQUAL(is_paired(GV_SIDE_KEY), first);
    close_node(&node);
}

static void a_request_that_names_its_worker_stays_with_that_side(void)
{
    open_sides("consistent_hashing", 1);
    request.query.target = gv_slice_text(node.view->workers[0].url);
    CU_ASSERT_FALSE(is_paired(GV_SIDE_TARGET));
    request.query.excluded = &node.view->workers[0].index;
    request.query.excluded_count = 1;
    CU_ASSERT_FALSE(gv_sides_review(&request).changes);
    close_node(&node);
}

static void a_long_prompt_avoids_the_side_whose_context_is_too_short(void)
{
    open_sides("prefix_cost", 1);
    CU_ASSERT_EQUAL(gv_registry_set_context(node.placement.registry,
                                            gv_slice_text(node.view->workers[2].url), 100),
                    GV_OK);
    request.view = gv_registry_acquire(node.placement.registry);
    set_load(0, 50);
    CU_ASSERT_FALSE(is_paired(GV_SIDE_CONTEXT));
    gv_registry_release(node.placement.registry, request.view);
    close_node(&node);
}

static void a_request_leaves_a_side_that_fails_it_or_has_no_worker(void)
{
    open_sides("prefix_cost", 1);
    request.failed_count = GV_SIDES_FAILURES_MAX - 1;
    CU_ASSERT_FALSE(gv_sides_review(&request).changes);
    request.is_last_attempt = true;
    CU_ASSERT_EQUAL(gv_sides_review(&request).reason, GV_SIDE_FAILED);
    request.is_last_attempt = false;
    request.failed_count = GV_SIDES_FAILURES_MAX;
    CU_ASSERT_EQUAL(gv_sides_review(&request).reason, GV_SIDE_FAILED);
    request.query.excluded_count = 1;
    for (uint32_t place = 0; place < 3; place++) {
        request.query.excluded = &node.view->workers[place].index;
        CU_ASSERT_EQUAL(gv_sides_review(&request).reason,
                        place == 0 ? GV_SIDE_NO_WORKER : GV_SIDE_NONE);
    }
    close_node(&node);
}

static void the_default_policy_weighs_a_prefix_against_sequences_and_queued_prefill(void)
{
    struct gv_operation operation;
    open_sides("prefix_cost", 1);
    uint32_t prefill = node.view->workers[1].index;
    CU_ASSERT_TRUE(gv_tries_record(node.placement.tries, other.legs[0].key, node.chain, BLOCKS / 2,
                                   prefill, WALL_MS, &operation));
    set_load(2, 1);
    CU_ASSERT_TRUE(is_paired(GV_SIDE_PREFIX));
    gv_load_watch_bytes(node.placement.load, prefill, 1000000);
    CU_ASSERT_FALSE(is_paired(GV_SIDE_LOAD));
    gv_load_watch_bytes(node.placement.load, prefill, -1000000);
    gv_load_add_sequences(node.placement.load, node.view->workers[2].index, 3, false);
    CU_ASSERT_FALSE(is_paired(GV_SIDE_LOAD));
    close_node(&node);
}

/* Its request stays queued while it decodes, which must not keep short prompts away for good. */
static void a_prompt_that_is_not_streamed_blocks_its_side_while_it_is_computed(void)
{
    for (uint64_t bytes = 100000; bytes <= 1600000; bytes *= 2) {
        for (int is_remote = 0; is_remote <= 1; is_remote++) {
            open_sides("prefix_cost", 1);
            struct gv_load_table *load = node.placement.load;
            uint32_t regular = node.view->workers[0].index;
            uint64_t sent_ms = 3600000, prefill_ms = (uint64_t)((double)bytes / GV_PREFILL_USUAL);
            (void)gv_load_backlog_ms(load, regular, sent_ms);
            if (is_remote) {
                gv_load_set_remote(load, regular, 1, bytes);
            } else {
                gv_load_take(load, regular, bytes);
            }
            set_load(2, 4);
            request.query.now_ms = sent_ms + prefill_ms / 2;
            CU_ASSERT_TRUE(is_paired(GV_SIDE_LOAD));
            request.query.now_ms = sent_ms + prefill_ms;
            CU_ASSERT_FALSE(is_paired(GV_SIDE_LOAD));

            /* The time in which it only decoded earns no credit for the next prompt. */
            (void)gv_load_backlog_ms(load, regular, sent_ms + 10 * prefill_ms);
            gv_load_take(load, regular, bytes);
            request.query.now_ms = sent_ms + 10 * prefill_ms + prefill_ms / 2;
            CU_ASSERT_TRUE(is_paired(GV_SIDE_LOAD));
            for (int i = is_remote; i < 2; i++) {
                gv_load_give(load, regular, bytes);
            }
            close_node(&node);
        }
    }
}

GV_SUITE("routing/sides",
         GV_CASE(a_prompt_that_is_not_streamed_blocks_its_side_while_it_is_computed),
         GV_CASE(the_default_policy_weighs_a_prefix_against_sequences_and_queued_prefill),
         GV_CASE(idle_sides_share_new_prompts_by_their_numbers_of_workers),
         GV_CASE(a_pair_is_as_busy_as_its_busier_pool),
         GV_CASE(a_cached_prefix_draws_a_prompt_unless_it_is_short_or_its_side_is_busy),
         GV_CASE(a_session_leaves_its_side_only_for_a_much_idler_one),
         GV_CASE(a_hashed_routing_key_keeps_its_side_under_any_load),
         GV_CASE(a_request_that_names_its_worker_stays_with_that_side),
         GV_CASE(a_long_prompt_avoids_the_side_whose_context_is_too_short),
         GV_CASE(a_request_leaves_a_side_that_fails_it_or_has_no_worker))
