/*
 * test_mesh_lists.c - workers that the flags or the service discovery of a node name.
 */
#include "gossip/gossip_internal.h"
#include "grapevine/routing/admission/queues.h"
#include "grapevine/routing/workers/labels.h"
#include "integration/stepped_mesh.h"

#define SETTLE_MS 3000
#define RANK_0    WORKER "@0"
#define RANK_1    WORKER "@1"

static void begin_listing(void)
{
    begin();
    a.config.discovery_settle_ms = b.config.discovery_settle_ms = SETTLE_MS;
    start(&a);
    start(&b);
    CU_ASSERT_EQUAL(gv_mesh_publish_list(a.mesh, 0), GV_OK);
    CU_ASSERT_EQUAL(gv_mesh_publish_list(b.mesh, 0), GV_OK);
    settle();
}

/* Wait until any node has done what the lists ask for. */
static void reconcile(void)
{
    pass(GV_RECONCILE_BACKUP_MS + 300);
}

static void unlist(struct gv_test_mesh_node *node, const char *url)
{
    CU_ASSERT_EQUAL(gv_mesh_unlist_worker(node->mesh, url), GV_OK);
    CU_ASSERT_EQUAL(gv_mesh_publish_list(node->mesh, 0), GV_OK);
    reconcile();
}

static struct gv_worker dns_worker(const char *url)
{
    struct gv_worker worker = flag_worker(url);
    (void)strcpy(worker.labels, "{\"" GV_LABEL_DISCOVERY "\":\"dns\"}");
    return worker;
}

static void a_worker_is_in_the_cluster_until_the_last_node_unlists_it(void)
{
    begin_listing();
    list(&a, flag_worker(WORKER));
    CU_ASSERT_EQUAL(worker_at(&a, WORKER).source, GV_SOURCE_FLAG);
    CU_ASSERT_EQUAL(worker_at(&b, WORKER).source, GV_SOURCE_MESH);
    CU_ASSERT_STRING_EQUAL(key_at(&b, WORKER), "");
    CU_ASSERT_STRING_EQUAL(worker_at(&b, WORKER).labels, "");
    list(&b, flag_worker(WORKER));
    CU_ASSERT_EQUAL(worker_at(&b, WORKER).source, GV_SOURCE_FLAG);
    CU_ASSERT_STRING_EQUAL(key_at(&b, WORKER), "secret");
    route_prompt(&a, WORKER);
    unlist(&a, WORKER);
    CU_ASSERT_TRUE(has_prompt(&a, WORKER));
    unlist(&b, WORKER);
    CU_ASSERT_EQUAL(state_at(&a, WORKER), ABSENT);
    CU_ASSERT_FALSE(has_prompt(&a, WORKER));
    GV_ASSERT_THAT(logged("the last node has taken it off its list"), >, 0);
    route_prompt(&a, WORKER); /* a request that was under way */
    list(&a, flag_worker(WORKER));
    PASS_UNTIL(state_at(&a, WORKER) != ABSENT);
    CU_ASSERT_FALSE(has_prompt(&a, WORKER));
    CU_ASSERT_EQUAL(a.mesh->counters.apply_refused, 0);
    end();
}

static void a_worker_that_only_others_still_list_keeps_its_key(void)
{
    struct gv_worker shares = flag_worker(OTHER);
    shares.api_key[0] = '\0';
    shares.node_key = "of the first configuration";
    begin_listing();
    CU_ASSERT_EQUAL(gv_mesh_set_worker_key(a.mesh, "of the node", true), GV_OK);
    list(&a, flag_worker(WORKER));
    list(&a, shares);
    list(&b, flag_worker(WORKER));
    list(&b, shares);
    CU_ASSERT_STRING_EQUAL(key_at(&a, OTHER), "of the node");
    unlist(&a, WORKER);
    unlist(&a, OTHER);
    CU_ASSERT_EQUAL(worker_at(&a, WORKER).source, GV_SOURCE_MESH);
    CU_ASSERT_STRING_EQUAL(key_at(&a, WORKER), "secret");
    CU_ASSERT_STRING_EQUAL(key_at(&a, OTHER), "of the node");
    shares.node_key = NULL;
    list(&a, shares);
    CU_ASSERT_EQUAL(worker_at(&a, OTHER).source, GV_SOURCE_FLAG);
    CU_ASSERT_STRING_EQUAL(key_at(&a, OTHER), "");
    end();
}

static void a_list_does_not_change_a_worker_that_an_operator_has_added(void)
{
    struct gv_worker listed = flag_worker(WORKER);
    (void)strcpy(listed.api_key, "listed");
    begin_listing();
    put(&a, unusual_worker(WORKER));
    list(&a, listed);
    list(&b, listed);
    CU_ASSERT_STRING_EQUAL(key_at(&a, WORKER), "secret");
    CU_ASSERT_STRING_EQUAL(key_at(&b, WORKER), "listed");
    CU_ASSERT_EQUAL(worker_at(&b, WORKER).source, GV_SOURCE_MESH);
    unlist(&a, WORKER);
    unlist(&b, WORKER);
    CU_ASSERT_EQUAL(worker_at(&a, WORKER).source, GV_SOURCE_API);
    assert_settings(worker_at(&b, WORKER), unusual_worker(WORKER));
    end();
}

static void assert_is_rewritten(struct gv_worker worker)
{
    list(&a, worker);
    assert_settings(worker_at(&a, WORKER), worker);
}

static void a_change_of_any_setting_rewrites_the_record(void)
{
    static const char *const first[] = {"other", "adapter"}, *const second[] = {"other", "new"};
    struct gv_worker worker = unusual_worker(WORKER);
    uint32_t *numbers[] = {&worker.health.timeout_ms, &worker.health.interval_ms,
                           &worker.health.success_threshold, &worker.health.failure_threshold,
                           &worker.health.drain_settle_ms};
    worker.source = GV_SOURCE_FLAG;
    begin_alone();
    assert_is_rewritten(worker);
    for (size_t i = 0; i < 5; i++) {
        *numbers[i] += 1000;
        assert_is_rewritten(worker);
    }
    worker.cost = 2.25;
    assert_is_rewritten(worker);
    (void)strcpy(worker.runtime, "vllm");
    assert_is_rewritten(worker);
    (void)strcpy(worker.labels, "{\"zone\":\"y\"}");
    assert_is_rewritten(worker);
    worker.models = first;
    assert_is_rewritten(worker);
    worker.models = second;
    assert_is_rewritten(worker);
    end();
}

static uint64_t version_of(const char *url)
{
    return gv_gossip_find_worker(a.mesh->gossip, gv_slice_text(url))->version_ms;
}

/* As the health check does that finds the ranks. */
static void replace_by_ranks(void)
{
    a.config.dp_aware = true;
    CU_ASSERT_EQUAL(gv_mesh_split_worker(a.mesh, WORKER, (struct gv_rank_numbers){.count = 2}),
                    GV_OK);
    settle();
}

static void the_ranks_of_a_listed_engine_follow_its_description(void)
{
    struct gv_worker engine = flag_worker(WORKER);
    begin_alone();
    list(&a, engine);
    uint32_t listed_as =
        gv_gossip_find_worker(a.mesh->gossip, gv_slice_text(WORKER))->worker->listed_as;
    replace_by_ranks();
    CU_ASSERT_EQUAL(gv_gossip_find_worker(a.mesh->gossip, gv_slice_text(RANK_0))->worker->listed_as,
                    listed_as);
    add(&a, WORKER "@2");
    uint64_t version_ms = version_of(RANK_1);
    reconcile();
    CU_ASSERT_EQUAL(version_of(RANK_1), version_ms);
    engine.priority = 9;
    (void)strcpy(engine.api_key, "new");
    list(&a, engine);
    CU_ASSERT_EQUAL(state_at(&a, WORKER), ABSENT);
    CU_ASSERT_EQUAL(worker_at(&a, RANK_0).priority, 9);
    CU_ASSERT_EQUAL(worker_at(&a, RANK_1).priority, 9);
    CU_ASSERT_STRING_EQUAL(key_at(&a, RANK_1), "new");
    CU_ASSERT_EQUAL(worker_at(&a, WORKER "@2").priority, GV_WORKER_PRIORITY_USUAL);
    end();
}

static void the_listers_of_a_worker_are_known_by_name_while_they_live(void)
{
    char names[2][GV_NODE_NAME_MAX] = {"", "untouched"};
    begin_listing();
    list(&b, flag_worker(WORKER));
    list(&b, flag_worker(OTHER));
    list(&a, flag_worker(WORKER));
    CU_ASSERT_EQUAL(gv_mesh_listers(a.mesh, RANK_0, names, 1), 2);
    CU_ASSERT_STRING_EQUAL(names[0], "a");
    CU_ASSERT_STRING_EQUAL(names[1], "untouched");
    list(&a, flag_worker("http://third:1"));
    CU_ASSERT_EQUAL(gv_mesh_listers(b.mesh, WORKER, names, 2), 2);
    CU_ASSERT_STRING_EQUAL(names[1], "b");
    CU_ASSERT_EQUAL(gv_mesh_listers(a.mesh, OTHER, names, 2), 1);
    CU_ASSERT_STRING_EQUAL(names[0], "b");
    leave(&b);
    CU_ASSERT_EQUAL(gv_mesh_listers(a.mesh, OTHER, names, 2), 0);
    CU_ASSERT_EQUAL(gv_mesh_listers(a.mesh, WORKER, names, 2), 1);
    end();
}

/* ---- nodes that go ---- */

static void an_orphan_goes_after_the_settle_time_but_its_drain_and_cache_stay(void)
{
    begin_listing();
    list(&b, flag_worker(WORKER));
    route_prompt(&a, WORKER);
    act(&a, WORKER, GV_ACTION_DRAIN);
    mark_time();
    leave(&b);
    ASSERT_BEGINS_AFTER(SETTLE_MS, GV_RECONCILE_BACKUP_MS, state_at(&a, WORKER) == ABSENT);
    CU_ASSERT_TRUE(has_override(&a, GV_KIND_DRAIN, WORKER));
    CU_ASSERT_TRUE(has_prompt(&a, WORKER));
    CU_ASSERT_EQUAL(logged("no node has listed it"), 1);
    end();
}

static void an_orphan_of_a_silent_source_stays_while_it_is_healthy(void)
{
    begin_listing();
    list(&b, dns_worker(WORKER));
    list(&b, flag_worker(OTHER));
    CU_ASSERT_EQUAL(gv_mesh_publish_list(a.mesh, 1U << GV_DISCOVERY_DNS), GV_OK);
    leave(&b);
    PASS_UNTIL(state_at(&a, OTHER) == ABSENT);
    reconcile();
    CU_ASSERT_EQUAL(state_at(&a, WORKER), GV_WORKER_PENDING);
    set_state(&a, WORKER, GV_WORKER_NOT_READY);
    PASS_UNTIL(state_at(&a, WORKER) == ABSENT);
    end();
}

static void a_list_that_a_removal_has_changed_still_says_that_its_sources_answer(void)
{
    begin_listing();
    list(&b, dns_worker(WORKER));
    list(&a, flag_worker(OTHER));
    act(&a, OTHER, GV_ACTION_REMOVE);
    leave(&b);
    PASS_UNTIL(state_at(&a, WORKER) == ABSENT);
    end();
}

static bool is_owned_by(const char *url, const char *node)
{
    struct gv_worker worker = worker_at(&a, url);
    return gv_slice_is(gv_worker_label(&worker, GV_LABEL_OWNER), node);
}

static void a_discovered_worker_passes_to_a_node_that_still_lists_it(void)
{
    begin_listing();
    list(&b, dns_worker(OTHER));
    list(&b, dns_worker(WORKER));
    list(&a, dns_worker(WORKER));
    list(&a, flag_worker("http://flag:1"));
    reconcile();
    CU_ASSERT_TRUE(is_owned_by(WORKER, "b"));
    unlist(&b, WORKER);
    CU_ASSERT_TRUE(is_owned_by(WORKER, "a"));
    CU_ASSERT_TRUE(is_owned_by(OTHER, "b"));
    CU_ASSERT_TRUE(is_owned_by("http://flag:1", ""));
    struct gv_worker worker = worker_at(&b, WORKER);
    CU_ASSERT_EQUAL(gv_worker_discovery(&worker), GV_DISCOVERY_DNS);
    CU_ASSERT_EQUAL(a.mesh->counters.apply_refused, 0);
    end();
}

/* ---- removals by operators ---- */

static void a_removed_worker_of_the_flags_stays_out_until_it_is_readmitted(void)
{
    begin_listing();
    list(&a, flag_worker(WORKER));
    list(&a, flag_worker(OTHER));
    act(&b, WORKER, GV_ACTION_REMOVE);
    pass(SETTLE_MS);
    reconcile();
    CU_ASSERT_EQUAL(state_at(&a, WORKER), ABSENT);
    CU_ASSERT_EQUAL(gv_mesh_listers(b.mesh, WORKER, NULL, 0), 0);
    CU_ASSERT_EQUAL(gv_mesh_listers(b.mesh, OTHER, NULL, 0), 1);
    CU_ASSERT_EQUAL(logged("worker.stays_removed"), 1);
    act(&b, WORKER, GV_ACTION_READMIT);
    PASS_UNTIL(state_at(&b, WORKER) == GV_WORKER_PENDING);
    CU_ASSERT_FALSE(has_override(&b, GV_KIND_REMOVAL, WORKER));
    end();
}

static void a_removed_worker_that_discovery_still_finds_returns_after_the_settle_time(void)
{
    begin_listing();
    list(&a, dns_worker(WORKER));
    mark_time();
    act(&a, WORKER, GV_ACTION_REMOVE);
    CU_ASSERT_FALSE(has_override(&a, GV_KIND_REMOVAL, WORKER));
    ASSERT_BEGINS_AFTER(SETTLE_MS, GV_RECONCILE_BACKUP_MS, state_at(&a, WORKER) != ABSENT);
    end();
}

static void a_removal_does_not_keep_discovery_from_listing_the_worker(void)
{
    begin_alone();
    gv_overrides_set(a.mesh, GV_KIND_REMOVAL, gv_slice_text(WORKER), true);
    list(&a, dns_worker(WORKER));
    put(&a, dns_worker(RANK_0));
    CU_ASSERT_EQUAL(state_at(&a, WORKER), GV_WORKER_PENDING);
    CU_ASSERT_EQUAL(state_at(&a, RANK_0), GV_WORKER_PENDING);
    end();
}

static void the_node_with_the_flag_records_a_removal_that_another_has_not(void)
{
    begin_listing();
    list(&a, flag_worker(WORKER));
    add(&b, WORKER); /* so its record no longer shows that flags name it */
    act(&b, WORKER, GV_ACTION_REMOVE);
    CU_ASSERT_TRUE(has_override(&b, GV_KIND_REMOVAL, WORKER));
    end();
}

static void a_removal_from_before_the_flag_does_not_keep_the_worker_out(void)
{
    begin_listing();
    add(&b, WORKER);
    add(&b, OTHER);
    act(&b, WORKER, GV_ACTION_REMOVE);
    list(&a, flag_worker(WORKER));
    act(&b, OTHER, GV_ACTION_REMOVE);
    PASS_UNTIL(state_at(&a, WORKER) == GV_WORKER_PENDING);
    end();
}

static void a_node_takes_back_a_worker_that_it_wrote_before_it_heard_of_the_removal(void)
{
    begin_alone();
    list(&a, flag_worker(WORKER));
    replace_by_ranks();
    gv_overrides_set(a.mesh, GV_KIND_REMOVAL, gv_slice_text(RANK_1), true);
    settle();
    CU_ASSERT_EQUAL(state_at(&a, RANK_0), GV_WORKER_PENDING);
    CU_ASSERT_EQUAL(state_at(&a, RANK_1), ABSENT);
    CU_ASSERT_FALSE(has_override(&a, GV_KIND_REMOVAL, WORKER));
    end();
}

GV_SUITE("integration/mesh_lists",
         GV_CASE(a_worker_is_in_the_cluster_until_the_last_node_unlists_it),
         GV_CASE(a_worker_that_only_others_still_list_keeps_its_key),
         GV_CASE(a_list_does_not_change_a_worker_that_an_operator_has_added),
         GV_CASE(a_change_of_any_setting_rewrites_the_record),
         GV_CASE(the_ranks_of_a_listed_engine_follow_its_description),
         GV_CASE(the_listers_of_a_worker_are_known_by_name_while_they_live),
         GV_CASE(an_orphan_goes_after_the_settle_time_but_its_drain_and_cache_stay),
         GV_CASE(an_orphan_of_a_silent_source_stays_while_it_is_healthy),
         GV_CASE(a_list_that_a_removal_has_changed_still_says_that_its_sources_answer),
         GV_CASE(a_discovered_worker_passes_to_a_node_that_still_lists_it),
         GV_CASE(a_removed_worker_of_the_flags_stays_out_until_it_is_readmitted),
         GV_CASE(a_removed_worker_that_discovery_still_finds_returns_after_the_settle_time),
         GV_CASE(a_removal_does_not_keep_discovery_from_listing_the_worker),
         GV_CASE(the_node_with_the_flag_records_a_removal_that_another_has_not),
         GV_CASE(a_removal_from_before_the_flag_does_not_keep_the_worker_out),
         GV_CASE(a_node_takes_back_a_worker_that_it_wrote_before_it_heard_of_the_removal))
