/* test_stores.c - who shares a KV store, what it holds, and how its cost is learnt. */
#include "placement_fixture.h"
#include "routing/estimation/cache/store_table.h"

#define PROMPT_BYTES ((uint64_t)BLOCKS * BLOCK_BYTES)
#define PREFILL_MS   1024

static struct node node;

static uint32_t join(uint32_t index, enum gv_pool pool, const char *model, const char *name)
{
    struct gv_worker worker = {.index = index, .pool = pool, .models = &model, .model_count = 1};
    (void)snprintf(worker.labels, sizeof worker.labels, "{\"kv_store\":\"%s\"}", name);
    gv_store_join(node.placement.load, &worker, true, node.now_ms);
    return gv_store_number(node.placement.load, index);
}

/* Each character of `names` is a worker's store: a name, "?" for no label, or "p" for pulls. */
static void open_stores(const char *names)
{
    open_node(&node, "prefix_cost", (uint32_t)strlen(names), "m");
    struct gv_load_table *load = node.placement.load;
    for (uint32_t i = 0; names[i] != '\0'; i++) {
        struct gv_load_belief belief = gv_load_belief(load, i);
        belief.service.prefill_bytes_per_ms = (double)PROMPT_BYTES / PREFILL_MS;
        belief.has_prefill_speed = true;
        gv_load_believe(load, i, belief);
        gv_engine_cache_set_told(gv_load_cache(load, i),
                                 &(struct gv_cache_told){.peer_port = names[i] == 'p'});
        (void)join(i, GV_POOL_REGULAR, "m",
                   strchr("?p", names[i]) != NULL ? "" : (char[]){names[i], 0});
    }
}

/* Worker 0 computes a new prompt. */
static void compute(uint64_t number)
{
    struct gv_operation operation;
    node.now_ms += 2000;
    set_prompt(&node, number);
    node.plan.stream = true;
    CU_ASSERT(gv_tries_record(node.placement.tries, "regular::m", node.chain, BLOCKS, 0,
                              WALL_MS + node.now_ms, &operation));
}

static void set_first_state(enum gv_worker_state state)
{
    struct gv_registry *registry = node.placement.registry;
    gv_registry_release(registry, node.view);
    CU_ASSERT_EQUAL(
        gv_registry_set_state(registry, gv_slice_text("http://10.0.0.1:8000"), state, "", WALL_MS),
        GV_OK);
    node.view = gv_registry_acquire(registry);
}

/* `cached_share` below 0: the engine reports no cached tokens. */
static struct gv_decision serve(uint64_t ttft_ms, double cached_share)
{
    struct gv_placement_query query = {
        .plan = &node.plan, .now_ms = node.now_ms, .wall_ms = WALL_MS + node.now_ms};
    struct gv_reservation held = {.has_load = false};
    struct gv_pick pick = gv_placement_pick(&node.placement, node.view, &query, &held);
    CU_ASSERT_EQUAL_FATAL(pick.result, GV_PICK_PLACED);
    gv_placement_record(&node.placement, &node.plan, pick.worker, gv_slice_text(""), &held);
    (void)gv_placement_finish(&node.placement, &held, GV_BREAKER_GOOD, node.now_ms);
    const struct gv_placement_answer answer = {.prompt_tokens = 4096,
                                               .cached_tokens =
                                                   (uint64_t)(4096 * fmax(cached_share, 0)),
                                               .has_cached = cached_share >= 0,
                                               .is_timed = true,
                                               .first_us = 1000 * ttft_ms,
                                               .total_us = 1000 * ttft_ms};
    (void)gv_placement_learn(&node.placement, &node.plan, &held, &answer);
    return held.decision;
}

static void stores_are_apart_by_name_model_and_pool(void)
{
    open_stores("a");
    uint32_t first = gv_store_number(node.placement.load, 0);
    CU_ASSERT_EQUAL(join(1, GV_POOL_REGULAR, "m", "a"), first);
    CU_ASSERT_EQUAL(join(2, GV_POOL_REGULAR, "m", "b"), first + 1);
    CU_ASSERT_EQUAL(join(3, GV_POOL_REGULAR, "n", "a"), first + 2);
    CU_ASSERT_EQUAL(join(4, GV_POOL_PREFILL, "m", "a"), first + 3);
    CU_ASSERT_EQUAL(join(5, GV_POOL_REGULAR, "m", ""), first + 4);
    CU_ASSERT_EQUAL(join(6, GV_POOL_DECODE, "m", "a"), 0);
    CU_ASSERT_EQUAL(join(1, GV_POOL_REGULAR, "m", "off"), 0);
    CU_ASSERT_EQUAL(join(1, GV_POOL_REGULAR, "m", "OFF"), 0);
    CU_ASSERT_EQUAL(join(1, GV_POOL_REGULAR, "m", "false"), 0);
    close_node(&node);
}

static void a_store_beyond_the_limit_waits_for_an_unused_row(void)
{
    char name[16];
    open_stores("a");
    for (uint32_t i = 2; i <= GV_STORES_MAX + 1; i++) {
        (void)snprintf(name, sizeof name, "%u", i);
        CU_ASSERT_EQUAL(join(1, GV_POOL_REGULAR, "m", name), i <= GV_STORES_MAX ? i : 0);
        gv_store_add_sample(node.placement.load, 1, 1, 1, WALL_MS);
    }
    node.now_ms += 600001;
    CU_ASSERT_EQUAL(join(0, GV_POOL_REGULAR, "m", "a"), 1);
    CU_ASSERT_EQUAL(join(1, GV_POOL_REGULAR, "m", name), 2);
    CU_ASSERT_FALSE(gv_store_of(node.placement.load, 1).is_measured);
    close_node(&node);
}

/* The second fleet is so large that only a sample of it is scored. */
static void a_prefix_outlives_its_engine_and_stays_in_its_store(void)
{
    static const char *const fleets[] = {"abbca", "abbbbbbbbbbbbbbbbccccccccccccccccca"};
    for (uint32_t run = 0; run < 32; run++) {
        struct gv_operation operation;
        open_stores(fleets[run % 2]);
        compute(run);
        set_first_state(GV_WORKER_DRAINING);
        if (run >= 16) {
            gv_tries_forget(node.placement.tries, "*", 0, GV_WATERMARK_REMOVED,
                            WALL_MS + node.now_ms, &operation);
        }
        struct gv_decision decision = serve(100, 1);
        CU_ASSERT_EQUAL(decision.worker, strlen(fleets[run % 2]) - 1);
        CU_ASSERT_EQUAL(gv_transfer_loaded_bytes(&decision.transfer), PROMPT_BYTES);
        close_node(&node);
    }
}

static void only_a_live_peer_is_a_source(void)
{
    for (int is_live = 0; is_live <= 1; is_live++) {
        open_stores("ppp");
        compute(1);
        set_first_state(is_live ? GV_WORKER_DRAINING : GV_WORKER_NOT_READY);
        struct gv_transfer transfer = serve(100, 1).transfer;
        CU_ASSERT_EQUAL(transfer.bytes, (is_live ? PROMPT_BYTES : 0));
        CU_ASSERT_EQUAL(transfer.source, 0);
        close_node(&node);
    }
}

static void a_store_is_found_given_up_and_found_again(void)
{
    static const struct {
        uint64_t bad_ms;
        double bad_share, good_share;
    } faults[] = {{PREFILL_MS, -1, -1}, {PREFILL_MS, 0, 1}, {3000, 1, 1}, {50, 0, 1}};
    static const char goods[] = "01011001", works[] = "01111101";
    for (size_t i = 0; i < sizeof faults / sizeof faults[0]; i++) {
        open_stores("???");
        set_first_state(GV_WORKER_DRAINING);
        for (size_t at = 0; goods[at] != '\0'; at++) {
            compute(at);
            (void)(goods[at] == '1' ? serve(100, faults[i].good_share)
                                    : serve(faults[i].bad_ms, faults[i].bad_share));
            CU_ASSERT_EQUAL(gv_store_works(gv_store_of(node.placement.load, 0)), works[at] == '1');
        }
        close_node(&node);
    }
}

static void a_late_hit_of_uncertain_timing_does_not_clear_a_slow_store(void)
{
    open_stores("aa");
    set_first_state(GV_WORKER_DRAINING);
    for (uint64_t i = 0; i < 4; i++) {
        gv_load_set_remote(node.placement.load, 1, i < 2 ? 0 : 100000, 0);
        compute(i);
        (void)serve(1000000, 1);
        if (i != 0) {
            CU_ASSERT_FALSE(gv_store_works(gv_store_of(node.placement.load, 1)));
        }
    }
    close_node(&node);
}

static void the_latest_reading_holds_in_any_order(void)
{
    static const uint64_t readings[] = {WALL_MS << 8 | 255, (WALL_MS + 1) << 8 | 51, UINT64_MAX};
    for (uint32_t first = 0; first < 3; first++) {
        open_stores("aa");
        for (uint32_t i = 0; i < 3; i++) { /* The store of the third worker is not known yet. */
            gv_store_receive(node.placement.load, i, readings[(first + i) % 3], WALL_MS);
        }
        (void)join(2, GV_POOL_REGULAR, "m", "a");
        CU_ASSERT_DOUBLE_EQUAL(gv_store_of(node.placement.load, 0).cost, 0.2, 1e-9);
        close_node(&node);
    }
}

static void a_store_that_is_not_known_to_work_is_tried_after_a_pause(void)
{
    open_stores("?ap");
    struct gv_load_table *load = node.placement.load;
    CU_ASSERT_TRUE(gv_store_is_due_for_trial(load, 0, WALL_MS));
    CU_ASSERT_FALSE(gv_store_is_due_for_trial(load, 1, WALL_MS));
    gv_store_note_use(load, 0, WALL_MS);
    CU_ASSERT_FALSE(gv_store_is_due_for_trial(load, 0, WALL_MS + GV_STORE_TRIAL_MS - 1));
    CU_ASSERT_TRUE(gv_store_is_due_for_trial(load, 0, WALL_MS + GV_STORE_TRIAL_MS));
    for (uint32_t i = 0; i < 3; i++) {
        gv_store_receive(load, i, WALL_MS << 8 | 255, WALL_MS);
        CU_ASSERT_FALSE(gv_store_is_due_for_trial(load, i, WALL_MS + GV_STORE_RETRIAL_MS - 1));
        CU_ASSERT_EQUAL(gv_store_is_due_for_trial(load, i, WALL_MS + GV_STORE_RETRIAL_MS), i < 2);
    }
    gv_store_note_use(load, 0, WALL_MS + 1);
    gv_store_add_sample(load, 0, 0.2, 0.1, WALL_MS + 1); /* good, but too uncertain to decide */
    CU_ASSERT_TRUE(gv_store_is_due_for_trial(load, 0, WALL_MS + 2));
    gv_store_add_sample(load, 0, 0.9, 0.1, WALL_MS + 3);
    CU_ASSERT_FALSE(gv_store_is_due_for_trial(load, 0, WALL_MS + GV_STORE_RETRIAL_MS));
    close_node(&node);
}

static void a_first_hit_shows_a_store_unless_it_is_surely_late(void)
{
    for (uint64_t ttft_ms = 200; ttft_ms <= 1000; ttft_ms += 800) {
        for (uint64_t own_ms = 0; own_ms <= 900; own_ms += 900) {
            open_stores("??");
            struct gv_load_belief belief = gv_load_belief(node.placement.load, 1);
            belief.service.token_ms = (double)own_ms;
            gv_load_believe(node.placement.load, 1, belief);
            compute(1);
            set_first_state(GV_WORKER_DRAINING);
            (void)serve(own_ms + ttft_ms, 1);
            CU_ASSERT_EQUAL(gv_store_works(gv_store_of(node.placement.load, 1)),
                            ttft_ms == 200 || own_ms > 0);
            close_node(&node);
        }
    }
}

GV_SUITE("routing/stores", GV_CASE(a_store_that_is_not_known_to_work_is_tried_after_a_pause),
         GV_CASE(stores_are_apart_by_name_model_and_pool),
         GV_CASE(a_store_beyond_the_limit_waits_for_an_unused_row),
         GV_CASE(a_prefix_outlives_its_engine_and_stays_in_its_store),
         GV_CASE(a_first_hit_shows_a_store_unless_it_is_surely_late),
         GV_CASE(only_a_live_peer_is_a_source), GV_CASE(a_store_is_found_given_up_and_found_again),
         GV_CASE(a_late_hit_of_uncertain_timing_does_not_clear_a_slow_store),
         GV_CASE(the_latest_reading_holds_in_any_order))
