/*
 * test_mesh_upkeep.c - the periodic work of the mesh thread: queues, sweeps, estimates and clocks.
 */
#include "grapevine/net/wall_clock.h"
#include "grapevine/routing/admission/queues.h"
#include "grapevine/routing/workers/departed_models.h"
#include "integration/stepped_mesh.h"
#include "mesh/sync/rule_forms.h"

/* ---- the pace of the rounds ---- */

/* The skipped time until `a` next compares its loads. */
static uint64_t await_round(void)
{
    uint64_t last_ms = a.mesh->own_loads.compared_at_ms;
    mark_time();
    while (a.mesh->own_loads.compared_at_ms == last_ms && skipped_since_mark_ms < 1000) {
        jump(1);
    }
    return skipped_since_mark_ms;
}

static void loads_are_compared_more_often_while_requests_are_in_flight(void)
{
    begin_alone();
    add(&a, WORKER);
    add(&a, OTHER);
    GV_ASSERT_THAT(await_round(), <=, 26);
    CU_ASSERT_FALSE(a.mesh->own_loads.is_busy);
    gv_load_take(a.load, worker_at(&a, WORKER).index, 0);
    (void)await_round();
    for (int i = 0; i < 2; i++) {
        GV_ASSERT_THAT(await_round(), <=, GV_MESH_BUSY_MS + 1);
    }
    gv_load_give(a.load, worker_at(&a, WORKER).index, 0);
    (void)await_round();
    CU_ASSERT_FALSE(a.mesh->own_loads.is_busy);
    end();
}

static void many_commands_are_handled_in_rounds_and_few_at_once(void)
{
    begin_alone();
    for (uint32_t count = 2; count > 0; count--) {
        for (uint32_t i = 0; i < count; i++) {
            gv_commands_wake(a.mesh);
        }
        gv_commands_handle_all(a.mesh);
        CU_ASSERT_EQUAL(gv_commands_poll(a.mesh), count == 2);
        CU_ASSERT_EQUAL(a.mesh->commands.is_polling, count == 2);
        gv_test_mesh_put(&a, count == 2 ? WORKER : OTHER);
        mark_time();
        ASSERT_BEGINS_AFTER(0, 40, state_at(&a, count == 2 ? WORKER : OTHER) != ABSENT);
        settle();
    }
    end();
}

static void a_change_is_in_the_view_without_waiting_for_the_next_refresh(void)
{
    struct gv_mesh_setting settings[GV_SETTINGS_MAX];
    uint64_t chain[GV_TEST_MESH_CHAIN];
    begin_alone();
    gv_timer_stop(a.mesh->refresh_timer);
    gv_mesh_set_ready(a.mesh, true);
    PASS_UNTIL(gv_test_mesh_summary(&a).ready);
    CU_ASSERT_FALSE(a.mesh->dirty);
    CU_ASSERT_EQUAL(gv_mesh_put_setting(a.mesh, "x", "1"), GV_OK);
    PASS_UNTIL(gv_mesh_settings(a.mesh, settings) == 1);
    gv_test_mesh_chain(chain, 1);
    gv_test_mesh_record(&a, WORKER, chain, GV_TEST_MESH_CHAIN);
    PASS_UNTIL(gv_test_mesh_summary(&a).gossip.operations_published == 1);
    start(&b);
    CU_ASSERT_EQUAL(gv_test_mesh_alive(&a), 2);
    gv_test_mesh_kill(&b);
    PASS_UNTIL(gv_test_mesh_counters(&a).sessions_closed == 1);
    gv_mesh_leave(a.mesh, NULL, NULL);
    PASS_UNTIL(gv_test_mesh_summary(&a).leaving);
    end();
}

static void a_node_without_a_mesh_waits_for_no_seed_and_publishes_nothing(void)
{
    begin_alone();
    b.config.enable_mesh = 0;
    mark_time();
    start(&b);
    GV_ASSERT_THAT(skipped_since_mark_ms, <, b.config.mesh_sync_timeout_ms);
    add(&b, WORKER);
    route_prompt(&b, WORKER);
    gv_load_take(b.load, worker_at(&b, WORKER).index, 0);
    act(&b, WORKER, GV_ACTION_REMOVE);
    CU_ASSERT_FALSE(has_prompt(&b, WORKER));
    CU_ASSERT_FALSE(b.mesh->own_loads.is_busy);
    CU_ASSERT_EQUAL(gv_test_mesh_summary(&b).gossip.operations_published, 0);
    mark_time();
    gv_mesh_leave(b.mesh, NULL, NULL);
    ASSERT_BEGINS_AFTER(0, 50, logged("mesh.left sent=true") == 1);
    end();
}

/* ---- queues ---- */

static void ignore_turn(struct gv_queued *request)
{
    (void)request;
}

static struct gv_queue_view queue_at_a(void)
{
    struct gv_queue_view view;
    (void)gv_queues_view(a.options.queues, GV_TEST_MESH_KEY, gv_clock_wall_ms(), &view);
    return view;
}

static void hold(struct gv_test_mesh_node *node, struct gv_queued *request,
                 enum gv_priority priority)
{
    uint32_t again_ms;
    *request = (struct gv_queued){
        .sender = {.weight = 1, .priority = priority}, .on_first = ignore_turn, .fingerprint = 7};
    CU_ASSERT_EQUAL(gv_queues_hold(node->options.queues, GV_TEST_MESH_KEY, request, GV_HOLD_TURN,
                                   gv_clock_wall_ms(), &again_ms),
                    GV_OK);
}

static void begin_with_queues(void)
{
    begin();
    CU_ASSERT_EQUAL_FATAL(gv_queues_new(&a.options.queues), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_queues_new(&b.options.queues), GV_OK);
    start(&a);
    start(&b);
}

static void end_with_queues(void)
{
    end();
    gv_queues_free(a.options.queues);
    gv_queues_free(b.options.queues);
}

static void waiting_requests_are_known_to_the_others_by_class_until_their_node_leaves(void)
{
    struct gv_queued requests[10];
    size_t count = 0;
    begin_with_queues();
    uint64_t before_ms = gv_clock_wall_ms();
    for (enum gv_priority priority = 0; priority < GV_PRIORITY_COUNT; priority++) {
        for (unsigned i = 0; i <= priority; i++) {
            hold(&b, &requests[count++], priority);
        }
    }
    pass(1000);
    for (unsigned priority = 0; priority < GV_PRIORITY_COUNT; priority++) {
        CU_ASSERT_EQUAL(queue_at_a().all[priority], priority + 1);
    }
    CU_ASSERT_EQUAL(queue_at_a().reason, GV_HOLD_TURN);
    uint64_t longest_ms = queue_at_a().longest_ms;
    GV_ASSERT_BETWEEN(longest_ms, 1, gv_clock_wall_ms() - before_ms + 1);
    mark_time();
    gv_mesh_leave(b.mesh, NULL, NULL);
    ASSERT_BEGINS_AFTER(0, 500, queue_at_a().all[GV_PRIORITY_BULK] == 0);
    while (count > 0) {
        gv_queues_leave(b.options.queues, &requests[--count], gv_clock_wall_ms());
    }
    end_with_queues();
}

static void a_retry_at_another_node_keeps_the_place_of_its_request(void)
{
    struct gv_queued request, retry;
    begin_with_queues();
    hold(&b, &request, GV_PRIORITY_DEFAULT);
    uint64_t since_ms = request.since_ms;
    pass(2000);
    gv_queues_leave(b.options.queues, &request, gv_clock_wall_ms());
    settle();
    hold(&a, &retry, GV_PRIORITY_DEFAULT);
    GV_ASSERT_BETWEEN(retry.since_ms, since_ms - 1, gv_clock_wall_ms() - 2000);
    gv_queues_leave(a.options.queues, &retry, gv_clock_wall_ms());
    end_with_queues();
}

/* ---- what workers and models leave behind ---- */

static void only_the_trie_of_a_model_that_nobody_serves_is_given_up(void)
{
    static const char *const keys[] = {"regular::m", "decode::m", "regular::other"};
    static const uint64_t chain[] = {1, 2, 3, 4};
    struct gv_operation operation;
    begin_alone();
    add(&a, WORKER);
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_TRUE(gv_tries_record(a.tries, keys[i], chain, 4, worker_at(&a, WORKER).index,
                                       gv_clock_wall_ms(), &operation));
    }
    for (int i = 0; i < 100 && gv_tries_key(a.tries, 1, operation.key); i++) {
        jump(GV_TRIES_UNSERVED_S * UINT64_C(100));
        settle();
    }
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(gv_tries_has_key(a.tries, keys[i]), i == 0);
    }
    CU_ASSERT_EQUAL(gv_test_mesh_summary(&a).gossip.operations_published, 2); /* the watermarks */
    end();
}

static void an_index_is_given_back_without_the_loads_and_the_capacity_of_its_worker(void)
{
    char url[GV_WORKER_URL_MAX];
    begin_alone();
    add(&a, WORKER "@0");
    add(&a, OTHER);
    struct gv_worker rank = worker_at(&a, WORKER "@0");
    uint32_t index = worker_at(&a, OTHER).index;
    gv_load_note_prompt(a.load, index, 4000, 900);
    act(&a, OTHER, GV_ACTION_REMOVE);
    gv_tries_set_capacity(a.tries, index, 77);
    jump(1000);
    jump(GV_RECLAIM_AFTER_MS);
    CU_ASSERT_FALSE(gv_registry_url(a.registry, index, url));
    CU_ASSERT_NOT_EQUAL(gv_tries_worker_capacity(a.tries, index), 77);
    CU_ASSERT_EQUAL(a.mesh->own_loads.published[index].prompt_bytes, 0);
    CU_ASSERT_TRUE(gv_registry_url(a.registry, rank.engine, url));
    CU_ASSERT_TRUE(gv_registry_url(a.registry, rank.index, url));
    end();
}

static void the_heap_is_trimmed_once_a_wave_of_removals_is_over(void)
{
    char url[32];
    uint32_t index;
    begin_alone();
    for (int count = 63; count > 0; count -= 62) {
        for (int i = 0; i < count; i++) {
            (void)snprintf(url, sizeof url, "http://gone:%d", i);
            CU_ASSERT_EQUAL(gv_registry_index(a.registry, gv_slice_text(url), &index), GV_OK);
        }
        jump(30000);
        mark_time();
        jump(GV_RECLAIM_AFTER_MS);
        CU_ASSERT_EQUAL(a.mesh->reclaim.freed_count, count == 63 ? 63 : 64);
    }
    jump(29000);
    ASSERT_BEGINS_AFTER(GV_RECLAIM_AFTER_MS + 30000, 1100, a.mesh->reclaim.freed_count == 0);
    end();
}

static bool remembers_model(struct gv_test_mesh_node *node)
{
    char model[GV_WORKER_MODEL_MAX];
    enum gv_pool pool;
    size_t at = 0;
    return gv_departed_models_next(gv_registry_departed_models(node->registry), &at, &pool, model);
}

static void a_node_that_joins_learns_of_a_model_that_has_lost_its_last_worker(void)
{
    begin();
    a.config.model_memory_ms = b.config.model_memory_ms = 3600000;
    start(&a);
    add(&a, WORKER);
    set_state(&a, WORKER, GV_WORKER_READY);
    act(&a, WORKER, GV_ACTION_REMOVE);
    start(&b);
    PASS_UNTIL(remembers_model(&b));
    end();
}

static void a_rule_of_another_node_comes_into_force_and_is_reviewed_within_half_a_minute(void)
{
    static const struct gv_name_rule rule = {.name = "r", .target_count = 1, .targets = {{"x", 1}}};
    begin();
    give_state_dir(&a);
    mark_time();
    start(&a);
    start(&b);
    CU_ASSERT_EQUAL(
        gv_rule_put(b.mesh->gossip, &rule, (struct gv_shared_record){.kind = 0}, gv_mesh_now()),
        GV_OK);
    settle();
    const struct gv_registry_view *view = gv_registry_acquire(a.registry);
    CU_ASSERT_EQUAL(gv_names_count(view->names), 1);
    gv_registry_release(a.registry, view);
    CU_ASSERT_EQUAL(unlink(state_file(&a, "models.json")), 0);
    leave(&b);
    jump(28500);
    ASSERT_BEGINS_AFTER(30000, 200, logged("models.faulty name=r") == 1);
    CU_ASSERT_EQUAL(logged("models.changed rules=1"), 2);
    CU_ASSERT_EQUAL(access(state_file(&a, "models.json"), F_OK), -1); /* nothing has changed */
    end();
}

/* ---- estimates ---- */

static void note_estimate(struct gv_load_belief before, struct gv_load_belief after)
{
    struct gv_worker worker = worker_at(&a, WORKER);
    struct gv_estimate estimate = {&worker, before, after, 123};
    a.mesh->estimator.options.on_estimate(a.mesh->estimator.options.owner, &estimate);
}

static void a_change_of_a_caches_size_by_over_a_quarter_or_of_its_use_is_logged(void)
{
    static const uint32_t permilles[] = {749, 750, 1000, 1250, 1251};
    const struct gv_load_belief usual = {.trust_permille = 1000};
    const struct gv_load_belief uncached = {.trust_permille = 1000, .is_uncached = true};
    begin_alone();
    add(&a, WORKER);
    for (size_t i = 0; i < 5; i++) {
        note_estimate(usual, (struct gv_load_belief){.trust_permille = permilles[i]});
    }
    CU_ASSERT_EQUAL(logged("permille=749 before=1000 capacity_blocks=123"), 1);
    CU_ASSERT_EQUAL(logged("permille=1251"), 1);
    CU_ASSERT_EQUAL(logged("worker.trust"), 2);
    note_estimate(usual, uncached);
    note_estimate(uncached, uncached);
    CU_ASSERT_EQUAL(logged("is its prefix caching off?"), 1);
    note_estimate(uncached, usual);
    CU_ASSERT_EQUAL(logged("worker.caching"), 2);
    CU_ASSERT_EQUAL(logged("store.working"), 0);
    end();
}

/* ---- clocks ---- */

static void stamps_from_a_clock_that_was_ahead_are_corrected_so_that_the_others_take_them(void)
{
    uint64_t chain[GV_TEST_MESH_CHAIN];
    struct gv_operation operation;
    begin_pair();
    add(&a, WORKER);
    pass(2000);
    gv_test_mesh_chain(chain, 1);
    CU_ASSERT_TRUE(gv_tries_record(a.tries, GV_TEST_MESH_KEY, chain, GV_TEST_MESH_CHAIN,
                                   worker_at(&a, WORKER).index, gv_clock_wall_ms() + 3600000,
                                   &operation));
    mark_time();
    ASSERT_BEGINS_AFTER(0, 1200, logged("mesh.clock_corrected") > 0);
    gv_mesh_compare(b.mesh); /* as a node does that has refused operations */
    ASSERT_BEGINS_AFTER(0, 4000, has_prompt(&b, WORKER));
    CU_ASSERT_EQUAL(logged("mesh.clock_corrected"), 1);
    end();
}

/* A process cannot go back to its system clock, so this case is the last one. */
static void a_node_whose_clock_is_right_again_drops_its_correction(void)
{
    int64_t base_us = 0;
    begin();
    a.config.max_clock_correction_ms = b.config.max_clock_correction_ms = 86400000;
    start(&a);
    start(&b);
    GV_AWAIT(gv_clock_read_base(&base_us));
    gv_clock_set_base(base_us + 5000000);
    a.mesh->clock_correction_ms = 5000;
    gv_view_refresh(a.mesh);
    CU_ASSERT_FALSE(gv_test_mesh_summary(&a).clock_is_right);
    PASS_UNTIL(gv_test_mesh_summary(&a).clock_is_right);
    uint64_t before_ms = gv_clock_system_ms(), wall_ms = gv_clock_wall_ms();
    GV_ASSERT_BETWEEN(wall_ms, before_ms - 1, gv_clock_system_ms() + 1);
    settle();
    CU_ASSERT_EQUAL(logged("mesh.clock_compensated"), 1);
    end();
}

GV_SUITE("integration/mesh_upkeep",
         GV_CASE(loads_are_compared_more_often_while_requests_are_in_flight),
         GV_CASE(many_commands_are_handled_in_rounds_and_few_at_once),
         GV_CASE(a_change_is_in_the_view_without_waiting_for_the_next_refresh),
         GV_CASE(a_node_without_a_mesh_waits_for_no_seed_and_publishes_nothing),
         GV_CASE(waiting_requests_are_known_to_the_others_by_class_until_their_node_leaves),
         GV_CASE(a_retry_at_another_node_keeps_the_place_of_its_request),
         GV_CASE(only_the_trie_of_a_model_that_nobody_serves_is_given_up),
         GV_CASE(an_index_is_given_back_without_the_loads_and_the_capacity_of_its_worker),
         GV_CASE(the_heap_is_trimmed_once_a_wave_of_removals_is_over),
         GV_CASE(a_node_that_joins_learns_of_a_model_that_has_lost_its_last_worker),
         GV_CASE(a_rule_of_another_node_comes_into_force_and_is_reviewed_within_half_a_minute),
         GV_CASE(a_change_of_a_caches_size_by_over_a_quarter_or_of_its_use_is_logged),
         GV_CASE(stamps_from_a_clock_that_was_ahead_are_corrected_so_that_the_others_take_them),
         GV_CASE(a_node_whose_clock_is_right_again_drops_its_correction))
