/*
 * test_mesh_workers.c - workers that operators add, drain and remove, as each node sees them.
 */
#include "integration/stepped_mesh.h"

#define RANK_0 WORKER "@0"
#define RANK_1 WORKER "@1"

static void all_settings_of_a_worker_travel_but_its_key_and_source(void)
{
    begin_pair();
    put(&a, unusual_worker(WORKER));
    assert_settings(worker_at(&a, WORKER), unusual_worker(WORKER));
    assert_settings(worker_at(&b, WORKER), unusual_worker(WORKER));
    CU_ASSERT_EQUAL(state_at(&b, WORKER), GV_WORKER_PENDING);
    CU_ASSERT_TRUE(worker_at(&b, WORKER).by_operator);
    CU_ASSERT_EQUAL(worker_at(&a, WORKER).source, GV_SOURCE_API);
    CU_ASSERT_EQUAL(worker_at(&b, WORKER).source, GV_SOURCE_MESH);
    CU_ASSERT_STRING_EQUAL(key_at(&a, WORKER), "secret");
    CU_ASSERT_STRING_EQUAL(key_at(&b, WORKER), "");
    put(&a, unusual_worker(WORKER));
    CU_ASSERT_EQUAL(logged("worker.added"), 2);
    CU_ASSERT_EQUAL(logged("worker.beyond"), 0);
    CU_ASSERT_EQUAL(a.mesh->counters.apply_refused, 0);
    end();
}

static void a_key_is_forgotten_with_its_worker(void)
{
    begin_pair();
    add(&a, WORKER);
    act(&a, WORKER, GV_ACTION_REMOVE);
    CU_ASSERT_PTR_NULL(gv_worker_records_own_key(a.mesh, gv_slice_text(WORKER)));
    add(&b, WORKER);
    CU_ASSERT_EQUAL(worker_at(&a, WORKER).source, GV_SOURCE_MESH);
    CU_ASSERT_STRING_EQUAL(key_at(&a, WORKER), "");
    end();
}

static void a_new_key_of_the_node_replaces_only_the_former_one(void)
{
    struct gv_worker shares = gv_test_mesh_worker(WORKER);
    struct gv_worker keyless = gv_test_mesh_worker(OTHER);
    shares.api_key[0] = keyless.api_key[0] = '\0';
    shares.node_key = "old";
    begin();
    a.config.worker_api_key = gv_record_text("old");
    start(&a);
    start(&b);
    put(&a, shares);
    put(&a, keyless);
    add(&a, "http://own:1");
    add(&b, "http://foreign:1");
    CU_ASSERT_STRING_EQUAL(key_at(&a, WORKER), "old");
    CU_ASSERT_STRING_EQUAL(key_at(&a, "http://foreign:1"), "old");
    CU_ASSERT_EQUAL(gv_mesh_set_worker_key(a.mesh, "new", true), GV_OK);
    settle();
    CU_ASSERT_STRING_EQUAL(key_at(&a, WORKER), "new");
    CU_ASSERT_STRING_EQUAL(key_at(&a, "http://foreign:1"), "new");
    CU_ASSERT_STRING_EQUAL(key_at(&a, OTHER), "new");
    CU_ASSERT_STRING_EQUAL(key_at(&a, "http://own:1"), "secret");
    end();
}

static void numbers_out_of_range_are_counted_each_and_logged_once(void)
{
    struct gv_worker worker = gv_test_mesh_worker(WORKER);
    worker.priority = GV_WORKER_PRIORITY_MAX + 1;
    begin_alone();
    put(&a, worker);
    CU_ASSERT_EQUAL(a.mesh->counters.numbers_beyond, 1);
    worker.cost = -1;
    put(&a, worker);
    CU_ASSERT_EQUAL(a.mesh->counters.numbers_beyond, 3);
    CU_ASSERT_EQUAL(logged("worker.beyond"), 1);
    end();
}

static size_t models_in_record(void)
{
    return gv_gossip_find_worker(a.mesh->gossip, gv_slice_text(WORKER))->worker->n_models;
}

static void models_that_were_learned_from_the_engine_stay_out_of_the_record(void)
{
    static const char *const learned[] = {"m", "n"};
    static const char *const others[] = {"m", "o"};
    static const struct {
        const char *const *models;
        uint32_t count, recorded;
    } changes[] = {{learned, 2, 0}, {learned, 1, 1}, {others, 2, 2}};
    struct gv_worker worker = gv_test_mesh_worker(WORKER);
    begin_alone();
    for (size_t i = 0; i < 3; i++) {
        worker.model_count = 0;
        put(&a, worker);
        CU_ASSERT_EQUAL(gv_registry_set_models(a.registry, gv_slice_text(WORKER), learned, 2),
                        GV_OK);
        worker.models = changes[i].models;
        worker.model_count = changes[i].count;
        put(&a, worker);
        CU_ASSERT_EQUAL(models_in_record(), changes[i].recorded);
    }
    put(&a, worker); /* now the record is where they come from */
    CU_ASSERT_EQUAL(models_in_record(), 2);
    end();
}

/* ---- removal ---- */

static void delete_now(const char *url)
{
    mark_time();
    CU_ASSERT_EQUAL(gv_mesh_delete_worker(a.mesh, url), GV_OK);
    gv_commands_handle_all(a.mesh);
}

static void a_removed_worker_that_was_not_in_use_goes_at_once(void)
{
    begin_alone();
    add(&a, WORKER);
    delete_now(WORKER);
    CU_ASSERT_EQUAL(state_at(&a, WORKER), ABSENT);
    delete_now(WORKER);
    delete_now(OTHER);
    settle();
    CU_ASSERT_EQUAL(logged("worker.gone"), 1);
    CU_ASSERT_EQUAL(logged("worker.removed"), 0);
    CU_ASSERT_PTR_NULL(gv_gossip_find_worker(a.mesh->gossip, gv_slice_text(OTHER)));
    end();
}

static void a_removed_worker_drains_for_its_settle_time_and_at_least_100_ms(void)
{
    static const uint32_t settle_ms[] = {0, 2000}, drains_ms[] = {100, 2000};
    struct gv_worker worker = gv_test_mesh_worker(WORKER);
    begin_alone();
    for (int i = 0; i < 2; i++) {
        worker.health.drain_settle_ms = settle_ms[i];
        put(&a, worker);
        set_state(&a, WORKER, GV_WORKER_READY);
        delete_now(WORKER);
        struct gv_worker leaving = worker_at(&a, WORKER);
        CU_ASSERT_TRUE(gv_mesh_is_removed(&leaving));
        gv_worker_records_settle(a.mesh, marked_at_ms + drains_ms[i] - 1);
        gv_worker_records_expire(a.mesh, UINT64_MAX, 0);
        CU_ASSERT_EQUAL(state_at(&a, WORKER), GV_WORKER_DRAINING);
        ASSERT_BEGINS_AFTER(drains_ms[i], 120, state_at(&a, WORKER) == ABSENT);
        settle();
        CU_ASSERT_EQUAL(logged("worker.removed"), i + 1);
    }
    end();
}

static void a_removed_worker_stays_while_any_node_has_a_request_there(void)
{
    begin_pair();
    add(&a, WORKER);
    uint32_t index = worker_at(&b, WORKER).index;
    gv_load_take(b.load, index, 0);
    settle();
    act(&a, WORKER, GV_ACTION_REMOVE);
    pass(1000);
    CU_ASSERT_EQUAL(state_at(&a, WORKER), GV_WORKER_DRAINING);
    CU_ASSERT_EQUAL(state_at(&b, WORKER), GV_WORKER_DRAINING);
    gv_load_give(b.load, index, 0);
    settle();
    CU_ASSERT_EQUAL(state_at(&a, WORKER), ABSENT);
    CU_ASSERT_EQUAL(state_at(&b, WORKER), ABSENT);
    end();
}

static void a_worker_that_is_added_again_while_it_drains_stays(void)
{
    begin_alone();
    add(&a, WORKER);
    set_state(&a, WORKER, GV_WORKER_READY);
    delete_now(WORKER);
    add(&a, WORKER);
    settle();
    CU_ASSERT_EQUAL(state_at(&a, WORKER), GV_WORKER_PENDING);
    end();
}

static void what_arrives_after_a_removal_is_forgotten_when_the_worker_returns(void)
{
    begin_pair();
    add(&a, WORKER);
    route_prompt(&a, WORKER);
    act(&a, WORKER, GV_ACTION_REMOVE);
    CU_ASSERT_FALSE(has_prompt(&b, WORKER));
    pass(1000);
    route_prompt(&b, WORKER);
    CU_ASSERT_TRUE(has_prompt(&a, WORKER));
    add(&a, WORKER);
    CU_ASSERT_FALSE(has_prompt(&b, WORKER));
    pass(1000);
    route_prompt(&b, WORKER);
    add(&a, WORKER); /* only a change */
    CU_ASSERT_TRUE(has_prompt(&b, WORKER));
    end();
}

static void a_removal_is_remembered_for_ten_minutes(void)
{
    begin_alone();
    add(&a, WORKER);
    add(&a, OTHER);
    delete_now(WORKER);
    gv_worker_records_expire(a.mesh, marked_at_ms + GV_RECLAIM_AFTER_MS - 1, GV_RECLAIM_AFTER_MS);
    CU_ASSERT_TRUE(gv_worker_records_is_removed(a.mesh, gv_slice_text(WORKER)));
    jump(GV_RECLAIM_AFTER_MS);
    CU_ASSERT_FALSE(gv_worker_records_is_removed(a.mesh, gv_slice_text(WORKER)));
    CU_ASSERT_PTR_NOT_NULL(gv_worker_records_own_key(a.mesh, gv_slice_text(OTHER)));
    end();
}

static void all_removals_that_are_due_are_forgotten_at_once(void)
{
    begin_alone();
    add(&a, WORKER);
    add(&a, OTHER);
    delete_now(WORKER);
    delete_now(OTHER);
    gv_worker_records_expire(a.mesh, marked_at_ms + 2 * GV_RECLAIM_AFTER_MS, GV_RECLAIM_AFTER_MS);
    CU_ASSERT_FALSE(gv_worker_records_is_removed(a.mesh, gv_slice_text(WORKER)));
    CU_ASSERT_FALSE(gv_worker_records_is_removed(a.mesh, gv_slice_text(OTHER)));
    end();
}

static void an_opinion_does_not_outlive_its_worker_at_a_node_that_joins_later(void)
{
    struct gv_mesh_opinion opinion;
    begin_alone();
    add(&a, WORKER);
    add(&a, OTHER);
    gv_mesh_set_health(a.mesh, WORKER, GV_WORKER_READY, NULL);
    gv_mesh_set_health(a.mesh, OTHER, GV_WORKER_NOT_READY, "it is down");
    act(&a, WORKER, GV_ACTION_REMOVE);
    add(&a, WORKER);
    start(&b);
    CU_ASSERT_EQUAL_FATAL(gv_mesh_opinions(b.mesh, &opinion, 1), 1);
    CU_ASSERT_STRING_EQUAL(opinion.worker, OTHER);
    CU_ASSERT_STRING_EQUAL(opinion.reason, "it is down");
    end();
}

static void the_ranks_of_an_engine_are_removed_with_it(void)
{
    begin_alone();
    add(&a, RANK_0);
    add(&a, RANK_1);
    add(&a, OTHER);
    act(&a, WORKER, GV_ACTION_REMOVE);
    CU_ASSERT_EQUAL(state_at(&a, RANK_0), ABSENT);
    CU_ASSERT_EQUAL(state_at(&a, RANK_1), ABSENT);
    CU_ASSERT_EQUAL(state_at(&a, OTHER), GV_WORKER_PENDING);
    CU_ASSERT_FALSE(has_override(&a, GV_KIND_REMOVAL, WORKER)); /* no configuration names it */
    end();
}

static void a_removed_rank_of_a_configured_engine_stays_out_until_it_is_readmitted(void)
{
    begin_alone();
    put(&a, flag_worker(RANK_0));
    put(&a, flag_worker(RANK_1));
    put(&a, flag_worker(OTHER));
    act(&a, OTHER, GV_ACTION_REMOVE);
    act(&a, RANK_0, GV_ACTION_REMOVE);
    put(&a, flag_worker(RANK_0));
    CU_ASSERT_EQUAL(state_at(&a, RANK_0), ABSENT);
    CU_ASSERT_EQUAL(logged("worker.stays_removed"), 1);
    CU_ASSERT_FALSE(has_override(&a, GV_KIND_REMOVAL, WORKER));
    act(&a, RANK_1, GV_ACTION_REMOVE);
    CU_ASSERT_TRUE(gv_overrides_is_removed(a.mesh, WORKER "@2")); /* that was the last rank */
    act(&a, WORKER, GV_ACTION_READMIT);
    CU_ASSERT_FALSE(gv_overrides_is_removed(a.mesh, RANK_1));
    CU_ASSERT_TRUE(gv_overrides_is_removed(a.mesh, OTHER));
    put(&a, flag_worker(RANK_0));
    CU_ASSERT_EQUAL(state_at(&a, RANK_0), GV_WORKER_PENDING);
    add(&a, OTHER);
    CU_ASSERT_FALSE(gv_overrides_is_removed(a.mesh, OTHER));
    end();
}

/* ---- drains ---- */

static void a_drain_holds_on_all_nodes_whoever_writes_the_worker_again(void)
{
    begin_pair();
    add(&a, WORKER);
    act(&a, WORKER, GV_ACTION_DRAIN);
    CU_ASSERT_EQUAL(state_at(&b, WORKER), GV_WORKER_DRAINING);
    CU_ASSERT_EQUAL(logged("worker.drained"), 2);
    add(&b, WORKER);
    CU_ASSERT_EQUAL(state_at(&a, WORKER), GV_WORKER_DRAINING);
    CU_ASSERT_STRING_EQUAL(worker_at(&a, WORKER).reason, GV_MESH_REASON_DRAINED);
    act(&b, WORKER, GV_ACTION_UNDRAIN);
    CU_ASSERT_EQUAL(state_at(&a, WORKER), GV_WORKER_PENDING);
    CU_ASSERT_EQUAL(logged("worker.undrained"), 2);
    end();
}

static void the_cache_of_a_worker_is_forgotten_when_its_drain_ends(void)
{
    begin_alone();
    add(&a, WORKER);
    route_prompt(&a, WORKER);
    act(&a, WORKER, GV_ACTION_UNDRAIN);
    act(&a, WORKER, GV_ACTION_UNDRAIN);
    act(&a, WORKER, GV_ACTION_DRAIN);
    act(&a, WORKER, GV_ACTION_DRAIN);
    CU_ASSERT_TRUE(has_prompt(&a, WORKER));
    act(&a, WORKER, GV_ACTION_UNDRAIN);
    CU_ASSERT_FALSE(has_prompt(&a, WORKER));
    end();
}

static void only_a_worker_that_exists_is_drained(void)
{
    begin_alone();
    act(&a, WORKER, GV_ACTION_DRAIN);
    CU_ASSERT_FALSE(has_override(&a, GV_KIND_DRAIN, WORKER));
    add(&a, WORKER);
    act(&a, WORKER, GV_ACTION_DRAIN);
    delete_now(WORKER);
    CU_ASSERT_STRING_EQUAL(worker_at(&a, WORKER).reason, GV_MESH_REASON_REMOVED);
    CU_ASSERT_FALSE(has_override(&a, GV_KIND_DRAIN, WORKER));
    act(&a, WORKER, GV_ACTION_DRAIN);
    CU_ASSERT_FALSE(has_override(&a, GV_KIND_DRAIN, WORKER));
    gv_overrides_set(a.mesh, GV_KIND_DRAIN, gv_slice_text(WORKER),
                     true); /* it has outlasted the removal */
    CU_ASSERT_EQUAL(logged("worker.drained"), 1);
    add(&a, WORKER);
    CU_ASSERT_EQUAL(state_at(&a, WORKER), GV_WORKER_PENDING);
    end();
}

static void a_lease_that_has_run_out_ends_only_ten_minutes_after_the_start(void)
{
    struct gv_shared_record drain = {.kind = GV_KIND_DRAIN,
                                     .key = GV_SLICE(WORKER),
                                     .version_ms = gv_clock_wall_ms() - GV_OVERRIDE_LEASE_MS,
                                     .origin = GV_SLICE("b")};
    begin();
    gv_test_mesh_open(&a, NULL);
    CU_ASSERT_EQUAL(gv_gossip_restore_shared(a.mesh->gossip, &drain, gv_mesh_now()), GV_OK);
    pass(2000);
    jump(GV_RECLAIM_AFTER_MS / 2);
    CU_ASSERT_TRUE(has_override(&a, GV_KIND_DRAIN, WORKER));
    jump(GV_RECLAIM_AFTER_MS / 2);
    CU_ASSERT_FALSE(has_override(&a, GV_KIND_DRAIN, WORKER));
    end();
}

/* ---- what no record can hold ---- */

static void a_worker_beyond_a_limit_is_refused_at_once(void)
{
    static const char *models[GV_WORKER_MODELS_MAX + 1];
    static char name[GV_WORKER_MODELS_BYTES_MAX + 1];
    struct gv_worker worker = gv_test_mesh_worker("");
    begin_alone();
    CU_ASSERT_EQUAL(gv_mesh_put_worker(a.mesh, &worker), GV_EINVAL);
    worker = gv_test_mesh_worker("w");
    worker.pool = GV_POOL_COUNT;
    CU_ASSERT_EQUAL(gv_mesh_list_worker(a.mesh, &worker), GV_EINVAL);
    worker.pool = GV_POOL_DECODE;
    for (size_t i = 0; i <= GV_WORKER_MODELS_MAX; i++) {
        models[i] = "m";
    }
    worker.models = models;
    worker.model_count = GV_WORKER_MODELS_MAX + 1;
    CU_ASSERT_EQUAL(gv_mesh_put_worker(a.mesh, &worker), GV_EINVAL);
    worker.model_count = GV_WORKER_MODELS_MAX;
    CU_ASSERT_EQUAL(gv_mesh_put_worker(a.mesh, &worker), GV_OK);
    models[0] = memset(name, 'm', GV_WORKER_MODELS_BYTES_MAX);
    worker.model_count = 1;
    CU_ASSERT_EQUAL(gv_mesh_put_worker(a.mesh, &worker), GV_EINVAL);
    models[0] += 1;
    CU_ASSERT_EQUAL(gv_mesh_put_worker(a.mesh, &worker), GV_OK);
    end();
}

static void the_url_of_a_command_has_a_limit(void)
{
    char url[GV_WORKER_URL_MAX + 1] = "";
    begin_alone();
    CU_ASSERT_EQUAL(gv_mesh_delete_worker(a.mesh, url), GV_EINVAL);
    memset(url, 'u', GV_WORKER_URL_MAX);
    CU_ASSERT_EQUAL(gv_mesh_unlist_worker(a.mesh, url), GV_EINVAL);
    CU_ASSERT_EQUAL(gv_mesh_unlist_worker(a.mesh, url + 1), GV_OK);
    CU_ASSERT_EQUAL(gv_mesh_unlist_worker(a.mesh, "u"), GV_OK);
    gv_mesh_set_health(a.mesh, "", GV_WORKER_READY, NULL);
    gv_mesh_set_health(a.mesh, url, GV_WORKER_READY, NULL);
    gv_mesh_set_health(a.mesh, url + 1, GV_WORKER_READY, NULL);
    start(&b);
    CU_ASSERT_EQUAL(gv_mesh_opinions(b.mesh, NULL, 0), 1);
    CU_ASSERT_EQUAL(gv_test_mesh_summary(&a).gossip.records_refused, 0);
    end();
}

static void a_record_that_the_cluster_refuses_is_counted_and_logged(void)
{
    begin_alone();
    add(&a, "http://new\nline");
    CU_ASSERT_EQUAL(a.mesh->counters.apply_refused, 1);
    CU_ASSERT_EQUAL(logged("worker.unwritten"), 1);
    act(&a, "http://new\nline", GV_ACTION_UNDRAIN);
    CU_ASSERT_EQUAL(a.mesh->counters.apply_refused, 2);
    CU_ASSERT_EQUAL(logged("drained:http://new"), 1);
    end();
}

static void a_worker_without_room_is_added_once_there_is_some(void)
{
    char url[32];
    uint32_t index = 0;
    begin_alone();
    for (int i = 0; i < GV_WORKERS_MAX; i++) {
        (void)snprintf(url, sizeof url, "http://gone:%d", i);
        CU_ASSERT_EQUAL_FATAL(gv_registry_index(a.registry, gv_slice_text(url), &index), GV_OK);
    }
    struct gv_worker worker = gv_test_mesh_worker(WORKER);
    gv_worker_records_put(a.mesh, &worker);
    gv_worker_records_settle(a.mesh, 0);
    CU_ASSERT_EQUAL(state_at(&a, WORKER), ABSENT);
    CU_ASSERT_EQUAL(a.mesh->counters.apply_refused, 1);
    CU_ASSERT_EQUAL(logged("worker.added"), 0);
    CU_ASSERT_TRUE(gv_registry_free_index(a.registry, index));
    gv_worker_records_settle(a.mesh, 0);
    CU_ASSERT_EQUAL(state_at(&a, WORKER), GV_WORKER_PENDING);
    CU_ASSERT_EQUAL(logged("worker.unplaced"), 1);
    CU_ASSERT_EQUAL(logged("worker.added"), 1);
    end();
}

GV_SUITE("integration/mesh_workers",
         GV_CASE(all_settings_of_a_worker_travel_but_its_key_and_source),
         GV_CASE(a_key_is_forgotten_with_its_worker),
         GV_CASE(a_new_key_of_the_node_replaces_only_the_former_one),
         GV_CASE(numbers_out_of_range_are_counted_each_and_logged_once),
         GV_CASE(models_that_were_learned_from_the_engine_stay_out_of_the_record),
         GV_CASE(a_removed_worker_that_was_not_in_use_goes_at_once),
         GV_CASE(a_removed_worker_drains_for_its_settle_time_and_at_least_100_ms),
         GV_CASE(a_removed_worker_stays_while_any_node_has_a_request_there),
         GV_CASE(a_worker_that_is_added_again_while_it_drains_stays),
         GV_CASE(what_arrives_after_a_removal_is_forgotten_when_the_worker_returns),
         GV_CASE(a_removal_is_remembered_for_ten_minutes),
         GV_CASE(all_removals_that_are_due_are_forgotten_at_once),
         GV_CASE(an_opinion_does_not_outlive_its_worker_at_a_node_that_joins_later),
         GV_CASE(the_ranks_of_an_engine_are_removed_with_it),
         GV_CASE(a_removed_rank_of_a_configured_engine_stays_out_until_it_is_readmitted),
         GV_CASE(a_drain_holds_on_all_nodes_whoever_writes_the_worker_again),
         GV_CASE(the_cache_of_a_worker_is_forgotten_when_its_drain_ends),
         GV_CASE(only_a_worker_that_exists_is_drained),
         GV_CASE(a_lease_that_has_run_out_ends_only_ten_minutes_after_the_start),
         GV_CASE(a_worker_beyond_a_limit_is_refused_at_once),
         GV_CASE(the_url_of_a_command_has_a_limit),
         GV_CASE(a_record_that_the_cluster_refuses_is_counted_and_logged),
         GV_CASE(a_worker_without_room_is_added_once_there_is_some))
