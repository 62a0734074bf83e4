/*
 * test_mesh_reports.c - what a node tells the others of itself: operations, loads, health, the
 * demands of tenants and the pauses of providers.
 */
#include "grapevine/routing/estimation/batch_limit.h"
#include "grapevine/routing/tenants/rate_limit.h"
#include "grapevine/routing/tenants/token_limit.h"
#include "integration/stepped_mesh.h"

static uint32_t at_a, at_b; /* the indexes of WORKER */

static void begin_with_worker(void)
{
    begin_pair();
    add(&a, OTHER);
    add(&a, WORKER);
    at_a = worker_at(&a, WORKER).index;
    at_b = worker_at(&b, WORKER).index;
}

/* ---- operations ---- */

static void a_comparison_brings_what_was_never_published(void)
{
    uint64_t chain[GV_TEST_MESH_CHAIN];
    struct gv_operation operation;
    begin_with_worker();
    route_prompt(&b, OTHER);
    gv_test_mesh_chain(chain, 1);
    CU_ASSERT_TRUE(gv_tries_record(a.tries, GV_TEST_MESH_KEY, chain, GV_TEST_MESH_CHAIN, at_a,
                                   gv_clock_wall_ms() - 60000, &operation));
    CU_ASSERT_FALSE(gv_test_mesh_same_digest(&a, &b));
    mark_time();
    gv_mesh_compare(b.mesh);
    ASSERT_BEGINS_AFTER(0, 2000, has_prompt(&b, WORKER));
    CU_ASSERT_TRUE(gv_test_mesh_same_digest(&a, &b));
    CU_ASSERT_EQUAL(b.mesh->counters.apply_refused, 0);
    end();
}

static void a_longer_prompt_and_its_withdrawal_reach_the_other_node(void)
{
    uint64_t chain[GV_TEST_MESH_CHAIN];
    struct gv_operation operation;
    begin_with_worker();
    gv_test_mesh_chain(chain, 1);
    gv_test_mesh_record(&a, WORKER, chain, 16);
    uint32_t former_stamp = gv_tries_now(a.tries, gv_clock_wall_ms());
    pass(1000);
    CU_ASSERT_TRUE(gv_tries_record(a.tries, GV_TEST_MESH_KEY, chain, GV_TEST_MESH_CHAIN, at_a,
                                   gv_clock_wall_ms(), &operation));
    gv_mesh_publish(a.mesh, &operation);
    list(&a, flag_worker(OTHER)); /* withdrawals wait for the lists of all nodes */
    list(&b, flag_worker(OTHER));
    CU_ASSERT_EQUAL(gv_test_mesh_depth(&b, WORKER, chain, GV_TEST_MESH_CHAIN), GV_TEST_MESH_CHAIN);
    struct gv_tries_given given[] = {{at_a, 24, GV_TEST_MESH_CHAIN, operation.stamp, 0},
                                     {at_a, 16, 24, operation.stamp, former_stamp}};
    for (size_t i = 0; i < 2; i++) {
        CU_ASSERT_TRUE_FATAL(gv_tries_withdraw(a.tries, GV_TEST_MESH_KEY, chain, &given[i],
                                               gv_clock_wall_ms(), &operation));
        gv_mesh_publish(a.mesh, &operation);
        settle();
        CU_ASSERT_EQUAL(gv_test_mesh_depth(&b, WORKER, chain, GV_TEST_MESH_CHAIN), 24);
        CU_ASSERT_TRUE(gv_test_mesh_same_digest(&a, &b));
    }
    end();
}

static void an_operation_without_room_is_counted_and_published_once_there_is_some(void)
{
    begin_with_worker();
    struct gv_backlog *backlog = &a.mesh->commands.backlog;
    struct gv_worker worker = gv_test_mesh_worker(WORKER);
    CU_ASSERT_TRUE_FATAL(gv_backlog_reserve(backlog, backlog->limit_bytes));
    route_prompt(&a, WORKER);
    route_prompt(&a, OTHER);
    CU_ASSERT_EQUAL(gv_test_mesh_counters(&a).publish_dropped, 2);
    CU_ASSERT_FALSE(has_prompt(&b, WORKER));
    CU_ASSERT_EQUAL(gv_mesh_put_worker(a.mesh, &worker), GV_EFULL);
    CU_ASSERT_EQUAL(gv_mesh_delete_worker(a.mesh, WORKER), GV_EFULL);
    CU_ASSERT_EQUAL(gv_mesh_publish_list(a.mesh, 0), GV_EFULL);
    CU_ASSERT_EQUAL(gv_mesh_set_worker_key(a.mesh, "", true), GV_EFULL);
    CU_ASSERT_EQUAL(gv_mesh_set_rate_limiter(a.mesh, NULL), GV_EFULL);
    CU_ASSERT_EQUAL(gv_mesh_set_providers(a.mesh, NULL), GV_EFULL);
    CU_ASSERT_EQUAL(gv_mesh_put_setting(a.mesh, "x", "1"), GV_EFULL);
    CU_ASSERT_EQUAL(gv_mesh_forget_member(a.mesh, "b"), GV_EFULL);
    gv_mesh_set_health(a.mesh, WORKER, GV_WORKER_READY, NULL);
    gv_mesh_compare(a.mesh);
    gv_mesh_set_ready(a.mesh, true);
    PASS_UNTIL(gv_test_mesh_summary(&a).ready); /* this one is no message that could be lost */
    gv_backlog_release(backlog, backlog->limit_bytes);
    settle();
    CU_ASSERT_TRUE(has_prompt(&b, WORKER) && has_prompt(&b, OTHER));
    uint64_t published = gv_test_mesh_summary(&a).gossip.operations_published;
    settle();
    CU_ASSERT_EQUAL(gv_test_mesh_summary(&a).gossip.operations_published, published);
    CU_ASSERT_EQUAL(logged("mesh.restate"), 1);
    end();
}

static void lost_operations_are_published_again_from_the_lowest_stamp_on(void)
{
    uint64_t chain[GV_TEST_MESH_CHAIN];
    struct gv_operation operation;
    begin_with_worker();
    uint64_t wall_ms = gv_clock_wall_ms();
    for (uint64_t seed = 1; seed <= 200; seed++) { /* more than are published at a time */
        gv_test_mesh_chain(chain, seed);
        CU_ASSERT_TRUE(gv_tries_record(a.tries, GV_TEST_MESH_KEY, chain, 4, at_a,
                                       wall_ms + (seed > 1) * 1000U + (seed > 100) * 1000U,
                                       &operation));
    }
    gv_lost_operations_add(&a.mesh->commands.lost, operation.stamp - 1);
    gv_publish_lost(a.mesh);
    gv_lost_operations_add(&a.mesh->commands.lost, operation.stamp);
    pass(500);
    CU_ASSERT_EQUAL(gv_tries_live_blocks(b.tries, GV_TEST_MESH_KEY, at_b), 199 * 4);
    CU_ASSERT_FALSE(has_prompt(&b, WORKER));
    end();
}

static void an_operation_beyond_a_limit_of_this_node_is_refused_and_counted(void)
{
    static char key[GV_KEY_MAX + 1];
    const struct gv_gossip_operation good = {
        .kind = GV_OPERATION_REMOVE, .key = GV_SLICE("*"), .worker = GV_SLICE(WORKER), .stamp = 1};
    struct gv_gossip_operation bad[] = {good, good, good, good};
    struct gv_operation translated;
    bad[0].kind = GV_OPERATION_WITHDRAW + 1;
    bad[1].reason = GV_WATERMARK_REASON_COUNT;
    bad[2].count = GV_FINGERPRINTS_MAX + 1;
    bad[3].key = gv_slice_of(memset(key, 'k', GV_KEY_MAX), GV_KEY_MAX);
    begin_alone();
    a.mesh->store.apply(a.mesh, &good);
    for (size_t i = 0; i < 4; i++) {
        CU_ASSERT_FALSE(gv_operations_translate(a.registry, &bad[i], &translated));
        a.mesh->store.apply(a.mesh, &bad[i]);
    }
    CU_ASSERT_EQUAL(a.mesh->counters.apply_refused, 4);
    bad[1].reason -= 1;
    bad[2].count -= 1;
    bad[3].key.len -= 1;
    for (size_t i = 1; i < 4; i++) {
        CU_ASSERT_TRUE(gv_operations_translate(a.registry, &bad[i], &translated));
        CU_ASSERT_EQUAL(translated.reason, bad[i].reason);
    }
    end();
}

/* ---- loads and health ---- */

#define REMOTE gv_load_get(b.load, at_b)

static void each_part_of_a_load_travels_when_it_alone_changes(void)
{
    begin_with_worker();
    gv_load_take(a.load, at_a, 1000);
    PASS_UNTIL(REMOTE.remote_count == 1 && REMOTE.remote_bytes == 1000);
    gv_load_first_byte(a.load, at_a, 1000);
    PASS_UNTIL(REMOTE.remote_bytes == 0);
    gv_load_watch_bytes(a.load, at_a, 200);
    PASS_UNTIL(REMOTE.remote_watched_bytes == 200);
    gv_load_add_kv_bytes(a.load, at_a, 300);
    PASS_UNTIL(REMOTE.remote_kv_bytes == 300);
    gv_load_add_sequences(a.load, at_a, 4, true);
    PASS_UNTIL(REMOTE.extra_sequences == 4);
    gv_load_give(a.load, at_a, 0);
    PASS_UNTIL(REMOTE.remote_count == 0);
    CU_ASSERT_EQUAL(REMOTE.remote_watched_bytes, 200);
    CU_ASSERT_EQUAL(REMOTE.remote_kv_bytes, 300);
    CU_ASSERT_EQUAL(REMOTE.own_extra_sequences, 0);
    leave(&a);
    CU_ASSERT_EQUAL(REMOTE.remote_watched_bytes + REMOTE.remote_kv_bytes + REMOTE.extra_sequences,
                    0);
    end();
}

static struct gv_load_report heard_at_b(void)
{
    struct gv_load_report report = {.at_ms = 0};
    (void)gv_load_heard(b.load, at_b, &report);
    return report;
}

static void the_report_of_an_engine_travels_from_the_node_that_has_polled_it(void)
{
    static const uint32_t usages[] = {1000, GV_LOAD_USAGE_UNKNOWN};
    struct gv_load_report sent = {.running = 5,
                                  .waiting = 6,
                                  .foreign = 7,
                                  .used_tokens = 8,
                                  .progress = 9,
                                  .queried_tokens = 12,
                                  .prefilled_tokens = 11,
                                  .generated_tokens = 10,
                                  .deferred = 4,
                                  .has_store = true};
    begin_with_worker();
    sent.at_ms = gv_mesh_now().now_ms - 500;
    gv_load_hear(a.load, at_a, &sent);
    gv_load_take(a.load, at_a, 0);
    PASS_UNTIL(REMOTE.remote_count == 1);
    CU_ASSERT_EQUAL(heard_at_b().at_ms, 0);
    sent.is_own = true;
    for (size_t i = 0; i < 2; i++) {
        sent.at_ms = gv_mesh_now().now_ms - 200;
        sent.usage_permille = usages[i];
        gv_load_hear(a.load, at_a, &sent);
        mark_time();
        ASSERT_BEGINS_AFTER(0, 200, heard_at_b().usage_permille == usages[i]);
        struct gv_load_report heard = heard_at_b();
        GV_ASSERT_BETWEEN(heard.at_ms, sent.at_ms - 2, gv_mesh_now().now_ms - 198);
        CU_ASSERT_EQUAL(heard.running, 5);
        CU_ASSERT_EQUAL(heard.waiting, 6);
        CU_ASSERT_EQUAL(heard.deferred, 4);
        CU_ASSERT(heard.has_store);
        CU_ASSERT_EQUAL(heard.foreign, 7);
        CU_ASSERT_EQUAL(heard.used_tokens, 8);
        CU_ASSERT_EQUAL(heard.progress, 9);
        CU_ASSERT_EQUAL(heard.generated_tokens, 10);
        CU_ASSERT_EQUAL(heard.prefilled_tokens, 11);
        CU_ASSERT_EQUAL(heard.queried_tokens, 12);
        CU_ASSERT_FALSE(heard.is_own);
        settle();
    }
    end();
}

static void measurements_travel_even_if_the_load_seems_the_same(void)
{
    struct gv_load_served served = {.load = 3,
                                    .missing_bytes = 40000,
                                    .prompt_bytes = 40000,
                                    .kv_bytes = 200000,
                                    .is_stream = true,
                                    .first_us = 500000,
                                    .total_us = 3000000,
                                    .tokens = 100};
    begin_with_worker();
    const struct gv_load_prompts *heard = &b.mesh->remote_state.prompts[at_b];
    gv_load_note_fill(a.load, at_a, (struct gv_cache_fill){.bytes = 512, .tokens = 130});
    gv_load_note_prompt(a.load, at_a, 4000, 900);
    PASS_UNTIL(heard->bytes > 0);
    gv_load_note_served(a.load, at_a, &served);
    for (size_t tier = 0; tier < GV_TIER_COUNT; tier++) {
        served.missing_bytes = 0;
        memset(served.tier_bytes, 0, sizeof served.tier_bytes);
        served.tier_bytes[tier] = 100000 * (tier + 1);
        gv_load_note_served(a.load, at_a, &served);
    }
    struct gv_load_prompts own = gv_load_own_prompts(a.load, at_a);
    PASS_UNTIL(heard->service.of[GV_SERVICE_US] > 0);
    CU_ASSERT_EQUAL(heard->bytes, own.bytes);
    CU_ASSERT_EQUAL(heard->tokens, own.tokens);
    CU_ASSERT_EQUAL(heard->prefill_bytes, own.prefill_bytes);
    CU_ASSERT_EQUAL(heard->prefill_us, own.prefill_us);
    CU_ASSERT_EQUAL(heard->cache_fill.bytes, own.cache_fill.bytes);
    CU_ASSERT_EQUAL(heard->cache_fill.tokens, own.cache_fill.tokens);
    for (size_t i = 0; i < sizeof own.service.of / sizeof own.service.of[0]; i++) {
        CU_ASSERT_EQUAL(heard->service.of[i], own.service.of[i]);
    }
    for (size_t i = 0; i < GV_CONTEXT_SUM_COUNT; i++) {
        GV_ASSERT_THAT(own.contexts.of[i], >, 0);
        CU_ASSERT_EQUAL(heard->contexts.of[i], own.contexts.of[i]);
    }
    for (size_t tier = 0; tier < GV_TIER_COUNT; tier++) {
        CU_ASSERT_EQUAL(heard->tiers[tier].loaded_bytes, own.tiers[tier].loaded_bytes);
        CU_ASSERT_EQUAL(heard->tiers[tier].loaded_us, own.tiers[tier].loaded_us);
    }
    end();
}

static void the_state_of_events_and_a_firm_batch_limit_travel(void)
{
    begin_with_worker();
    const struct gv_load_prompts *heard = &b.mesh->remote_state.prompts[at_b];
    for (int i = 0; i < 100 && !gv_batch_limit_of(a.load, at_a).is_firm; i++) {
        gv_batch_limit_observe(a.load, at_a, 24, 5, false);
    }
    gv_engine_cache_set_events(gv_load_cache(a.load, at_a),
                               &(struct gv_cache_events){.state = GV_EVENTS_DECISIVE});
    gv_load_take(a.load, at_a, 0);
    PASS_UNTIL(heard->listeners[GV_EVENTS_DECISIVE] == 1);
    CU_ASSERT_EQUAL(gv_batch_limit_of(b.load, at_b).requests, 24);
    gv_load_give(a.load, at_a, 0);
    leave(&a);
    CU_ASSERT_EQUAL(heard->listeners[GV_EVENTS_DECISIVE], 0);
    end();
}

static void a_worker_that_another_node_finds_down_is_checked_here_once(void)
{
    struct gv_mesh_opinion opinion;
    begin_with_worker();
    gv_mesh_set_health(a.mesh, WORKER, GV_WORKER_NOT_READY, NULL);
    settle();
    CU_ASSERT_FALSE(gv_load_take_suspicion(b.load, at_b)); /* it is not ready here anyway */
    CU_ASSERT_FALSE(gv_mesh_has_unchecked_worker(b.mesh));
    gv_mesh_set_health(a.mesh, WORKER, GV_WORKER_READY, NULL);
    PASS_UNTIL(gv_mesh_has_unchecked_worker(b.mesh));
    set_state(&b, WORKER, GV_WORKER_READY);
    CU_ASSERT_FALSE(gv_mesh_has_unchecked_worker(b.mesh));
    gv_mesh_set_health(a.mesh, WORKER, GV_WORKER_READY, NULL);
    settle();
    CU_ASSERT_FALSE(gv_load_take_suspicion(b.load, at_b));
    uint64_t before_ms = gv_clock_wall_ms();
    gv_mesh_set_health(a.mesh, WORKER, GV_WORKER_NOT_READY, "asleep");
    settle();
    CU_ASSERT_TRUE(gv_load_take_suspicion(b.load, at_b));
    CU_ASSERT_EQUAL_FATAL(gv_mesh_opinions(b.mesh, &opinion, 1), 1);
    CU_ASSERT_STRING_EQUAL(opinion.node, "a");
    CU_ASSERT_EQUAL(opinion.state, GV_WORKER_NOT_READY);
    GV_ASSERT_BETWEEN(opinion.since_ms, before_ms, gv_clock_wall_ms());
    CU_ASSERT_EQUAL(b.mesh->counters.loads_dropped, 0);
    end();
}

/* ---- tenants ---- */

static struct gv_rate_limiter *limit_rates(struct gv_test_mesh_node *node)
{
    static const struct gv_rate_limit limits[] = {{"idle", 10}, {"acme", 100}};
    struct gv_rate_limiter *limiter = NULL;
    CU_ASSERT_EQUAL_FATAL(gv_rate_limiter_new(limits, 2, gv_clock_us(), &limiter), GV_OK);
    CU_ASSERT_EQUAL(gv_mesh_set_rate_limiter(node->mesh, limiter), GV_OK);
    return limiter;
}

static double share_of(struct gv_rate_limiter *limiter, const char *tenant)
{
    return gv_rate_limiter_share(limiter, gv_rate_limiter_find(limiter, tenant), gv_clock_us());
}

static void a_rate_is_divided_by_demand_also_after_a_reload(void)
{
    uint32_t retry_after_s;
    begin_pair();
    struct gv_rate_limiter *busy = limit_rates(&a);
    for (int i = 0; i < 10000; i++) {
        bool is_admitted = gv_rate_limiter_ask(busy, gv_rate_limiter_find(busy, "acme"),
                                               gv_clock_us(), &retry_after_s);
        (void)is_admitted; /* a refusal is demand, too */
    }
    settle();
    struct gv_rate_limiter *first = limit_rates(&b);
    PASS_UNTIL(share_of(first, "acme") < 10);
    CU_ASSERT_DOUBLE_EQUAL(share_of(first, "idle"), 5, 0.01);
    struct gv_rate_limiter *second = limit_rates(&b);
    PASS_UNTIL(share_of(second, "acme") < 10);
    GV_ASSERT_THAT(share_of(second, "acme"), >, 0.9); /* the demand has not been counted twice */
    CU_ASSERT_EQUAL(gv_mesh_set_rate_limiter(a.mesh, NULL), GV_OK);
    gv_commands_handle_all(a.mesh);
    CU_ASSERT_DOUBLE_EQUAL(metric("gv_tenant_share", "acme"), 0, 0);
    PASS_UNTIL(share_of(second, "acme") > 49);
    settle();
    CU_ASSERT_DOUBLE_EQUAL(metric("gv_tenant_share", "acme"), 50, 0.01);
    CU_ASSERT_EQUAL(b.mesh->tenant_limit_sync.demands.count, 0);
    end();
    gv_rate_limiter_free(busy);
    gv_rate_limiter_free(first);
    gv_rate_limiter_free(second);
}

static const struct gv_token_limit tokens_a_minute = {0xfedcba9876543210U, 10000, 60000, true};

static double tokens_left(struct gv_test_mesh_node *node)
{
    return gv_token_limiter_left(node->options.token_limiter, &tokens_a_minute);
}

static void spent_tokens_count_on_all_nodes_for_their_window_even_if_their_node_goes(void)
{
    struct gv_charge charge = {
        .parts = {{.limit = tokens_a_minute}}, .count = 1, .prompt_tokens = 4000};
    begin();
    for (size_t i = 0; i < 3; i++) {
        const uint64_t secret[2] = {i + 1, 7};
        CU_ASSERT_EQUAL_FATAL(gv_token_limiter_new(secret, &all_nodes[i]->options.token_limiter),
                              GV_OK);
    }
    start(&a);
    start(&b);
    mark_time();
    CU_ASSERT_TRUE_FATAL(gv_token_limiter_ask(b.options.token_limiter, &charge, marked_at_ms));
    gv_token_limiter_settle(b.options.token_limiter, &charge, 4000, 0, marked_at_ms);
    PASS_UNTIL(tokens_left(&a) < 10000);
    leave(&b);
    start(&c);
    PASS_UNTIL(tokens_left(&c) < 10000);
    CU_ASSERT_DOUBLE_EQUAL(tokens_left(&a), 6000, 200);
    CU_ASSERT_DOUBLE_EQUAL(tokens_left(&c), 6000, 200);
    CU_ASSERT_EQUAL(a.mesh->counters.loads_dropped, 0);
    gv_test_mesh_kill(&a);
    jump(55000);
    ASSERT_BEGINS_AFTER(57000, 8000, tokens_left(&c) > 9999);
    end();
    for (size_t i = 0; i < 3; i++) {
        gv_token_limiter_free(all_nodes[i]->options.token_limiter);
    }
}

/* ---- providers ---- */

static struct gv_providers *give_providers(struct gv_test_mesh_node *node)
{
    struct gv_providers *providers = gv_providers_new();
    CU_ASSERT_PTR_NOT_NULL_FATAL(providers);
    const struct gv_provider *provider = gv_providers_add(providers, "p", "https://p.test/v1");
    CU_ASSERT_PTR_NOT_NULL(
        gv_providers_add_model(providers, provider, gv_slice_text("x"), gv_slice_text("x")));
    CU_ASSERT_PTR_NOT_NULL(
        gv_providers_add_model(providers, provider, gv_slice_text("y"), gv_slice_text("y")));
    CU_ASSERT_EQUAL(gv_mesh_set_providers(node->mesh, providers), GV_OK);
    settle();
    return providers;
}

static void a_pause_of_a_provider_holds_for_all_nodes_unless_it_refuses_a_key(void)
{
    for (enum gv_provider_pause pause = GV_PAUSE_THROTTLED; pause < GV_PAUSE_COUNT; pause++) {
        begin_pair();
        struct gv_providers *here = give_providers(&a), *there = give_providers(&b);
        uint64_t now_ms = gv_clock_wall_ms();
        struct gv_provider_condition news = {.pause = pause, .resumes_at_ms = now_ms + 600000};
        CU_ASSERT_TRUE(gv_provider_note(here->models[1], news, now_ms));
        settle();
        struct gv_provider_condition heard = gv_provider_condition(there->models[1], now_ms);
        CU_ASSERT_EQUAL(heard.pause, pause == GV_PAUSE_REFUSED ? GV_PAUSE_NONE : pause);
        CU_ASSERT_EQUAL(heard.resumes_at_ms, pause == GV_PAUSE_REFUSED ? 0 : news.resumes_at_ms);
        CU_ASSERT_EQUAL(gv_provider_condition(there->models[0], now_ms).pause, GV_PAUSE_NONE);
        end();
        gv_providers_free(here);
        gv_providers_free(there);
    }
}

static void the_model_of_a_provider_keeps_its_index_and_a_gibibyte_of_prompts(void)
{
    char url[GV_WORKER_URL_MAX];
    begin_alone();
    struct gv_providers *providers = give_providers(&a);
    jump(1000);
    jump(GV_RECLAIM_AFTER_MS);
    for (size_t i = 0; i < 2; i++) {
        uint32_t index = providers->models[i]->worker.index;
        CU_ASSERT_TRUE(gv_registry_url(a.registry, index, url));
        CU_ASSERT_EQUAL(gv_tries_worker_capacity(a.tries, index) * a.config.block_bytes, 1U << 30);
    }
    CU_ASSERT_EQUAL(logged("provider.not_set"), 0);
    end();
    gv_providers_free(providers);
}

GV_SUITE("integration/mesh_reports", GV_CASE(a_comparison_brings_what_was_never_published),
         GV_CASE(a_longer_prompt_and_its_withdrawal_reach_the_other_node),
         GV_CASE(an_operation_without_room_is_counted_and_published_once_there_is_some),
         GV_CASE(lost_operations_are_published_again_from_the_lowest_stamp_on),
         GV_CASE(an_operation_beyond_a_limit_of_this_node_is_refused_and_counted),
         GV_CASE(each_part_of_a_load_travels_when_it_alone_changes),
         GV_CASE(the_report_of_an_engine_travels_from_the_node_that_has_polled_it),
         GV_CASE(measurements_travel_even_if_the_load_seems_the_same),
         GV_CASE(the_state_of_events_and_a_firm_batch_limit_travel),
         GV_CASE(a_worker_that_another_node_finds_down_is_checked_here_once),
         GV_CASE(a_rate_is_divided_by_demand_also_after_a_reload),
         GV_CASE(spent_tokens_count_on_all_nodes_for_their_window_even_if_their_node_goes),
         GV_CASE(a_pause_of_a_provider_holds_for_all_nodes_unless_it_refuses_a_key),
         GV_CASE(the_model_of_a_provider_keeps_its_index_and_a_gibibyte_of_prompts))
