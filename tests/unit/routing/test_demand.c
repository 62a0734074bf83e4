/* test_demand.c - the engines that a demand needs. */
#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/estimation/batch_limit.h"
#include "grapevine/routing/estimation/demand.h"
#include "grapevine/routing/workers/departed_models.h"
#include "routing/estimation/cache/store_table.h"
#include "support/suite.h"
#include <stdio.h>

#define WINDOW_MS   10000u
#define BLOCK_BYTES 64u

static struct gv_demand *demand;
static struct gv_demand_sources sources;
static struct gv_demand_options options;
static const char *const models[] = {"m", "adapter"};

static void begin(void)
{
    const struct gv_tries_limits limits = {
        .max_bytes = 1 << 24, .max_keys = 8, .worker_blocks = 100000, .max_ahead_s = 60};
    sources = (struct gv_demand_sources){.now_ms = 1, .wall_ms = UINT64_C(1800000000000)};
    options = (struct gv_demand_options){.utilization = 0.5,
                                         .window_ms = WINDOW_MS,
                                         .block_bytes = BLOCK_BYTES,
                                         .report_stale_ms = 1000000};
    demand = gv_demand_new();
    CU_ASSERT_PTR_NOT_NULL_FATAL(demand);
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&sources.registry), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&sources.load), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_queues_new(&sources.queues), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &sources.tries), GV_OK);
}

static void end(void)
{
    gv_demand_free(demand);
    gv_tries_free(sources.tries);
    gv_queues_free(sources.queues);
    gv_load_free(sources.load);
    gv_registry_free(sources.registry);
}

/* A `rank` below 0: the worker is the whole engine. Returns its index. */
static uint32_t add(enum gv_pool pool, uint32_t engine, int rank, uint32_t model_count)
{
    struct gv_worker worker = {
        .pool = pool, .state = GV_WORKER_READY, .models = models, .model_count = model_count};
    int len = snprintf(worker.url, sizeof worker.url, "http://e%u:1", engine);
    if (rank >= 0) {
        (void)snprintf(worker.url + len, sizeof worker.url - (size_t)len, "@%d", rank);
    }
    uint32_t index = 0;
    CU_ASSERT_EQUAL(gv_registry_put(sources.registry, &worker), GV_OK);
    CU_ASSERT_EQUAL(gv_registry_index(sources.registry, gv_slice_text(worker.url), &index), GV_OK);
    return index;
}

static void show_slots(uint32_t worker, uint32_t slots)
{
    for (uint64_t at_ms = 1; at_ms <= 2; at_ms++) {
        gv_load_hear(sources.load, worker,
                     &(struct gv_load_report){.at_ms = at_ms, .running = slots, .waiting = 2});
    }
}

static uint32_t firm_limit(uint32_t worker)
{
    struct gv_batch_limit limit = gv_batch_limit_of(sources.load, worker);
    return limit.is_firm ? limit.requests : GV_LOAD_SLOTS_UNKNOWN;
}

static void set_crowd_ms(uint32_t worker, double crowd_ms)
{
    const struct gv_service_time service = {
        .prefill_bytes_per_ms = 30, .token_ms = 10, .crowd_ms = crowd_ms};
    gv_load_believe(sources.load, worker, (struct gv_load_belief){.service = service});
}

static void give(const char *key, uint32_t worker, uint64_t seed, uint32_t blocks)
{
    static uint64_t chain[1000];
    struct gv_operation operation;
    for (uint32_t i = 0; i < blocks; i++) {
        chain[i] = (seed * 1000 + i + 1) * UINT64_C(0x9e3779b97f4a7c15);
    }
    (void)gv_tries_record(sources.tries, key, chain, blocks, worker, sources.wall_ms, &operation);
}

static void pass(uint32_t span_ms)
{
    for (uint32_t ms = 0; ms < span_ms; ms += GV_DEMAND_SAMPLE_MS) {
        sources.now_ms += GV_DEMAND_SAMPLE_MS;
        sources.wall_ms += GV_DEMAND_SAMPLE_MS;
        gv_demand_sample(demand, &sources, &options);
    }
}

static struct gv_need need_of(enum gv_pool pool, const char *model)
{
    const struct gv_need *need = gv_demand_find(demand, pool, gv_slice_text(model));
    CU_ASSERT_PTR_NOT_NULL_FATAL(need);
    return need != NULL ? *need : (struct gv_need){.engines = 0};
}

static void the_need_counts_engines_and_ignores_how_many_there_are(void)
{
    for (uint32_t engines = 1; engines <= 12; engines++) {
        for (int ranks = 1; ranks <= 4; ranks *= 2) {
            begin();
            uint32_t count = engines * (uint32_t)ranks;
            for (uint32_t i = 0; i < count; i++) {
                uint32_t worker =
                    add(GV_POOL_REGULAR, i % engines, ranks > 1 ? (int)(i / engines) : -1, 1);
                gv_load_set_remote(sources.load, worker, 96 / count + (i < 96 % count), 0);
                set_crowd_ms(worker, 0);
                if (i == 0) {
                    show_slots(worker, 8);
                }
            }
            pass(1000);
            CU_ASSERT_EQUAL(need_of(GV_POOL_REGULAR, "m").engines, (uint32_t)(24 / ranks));
            CU_ASSERT_EQUAL(need_of(GV_POOL_REGULAR, "m").ready_engines, engines);
            end();
        }
    }
}

/* 10 tokens a ms, in iterations of 10 ms and 0.5 ms for each other request. */
static void spare_engines_that_answer_faster_do_not_lower_the_need(void)
{
    static const uint32_t engine_counts[] = {10, 24}, batches[] = {19, 5};
    for (uint32_t fleet = 0; fleet < 2; fleet++) {
        begin();
        options.engine_requests = 40;
        for (uint32_t i = 0; i < engine_counts[fleet]; i++) {
            uint32_t worker = add(GV_POOL_REGULAR, i, -1, 1);
            set_crowd_ms(worker, 0.5);
            gv_load_set_remote(sources.load, worker, batches[fleet], 0);
        }
        pass(1000);
        CU_ASSERT_DOUBLE_EQUAL(need_of(GV_POOL_REGULAR, "m").parts[GV_DEMAND_REQUESTS], 9.5, 0.6);
        end();
    }
}

static void unequal_engines_count_as_their_mean(void)
{
    begin();
    for (uint32_t i = 0; i < 3; i++) { /* the first reports no size */
        uint32_t worker = add(GV_POOL_DECODE, i, -1, 1);
        gv_load_believe(sources.load, worker,
                        (struct gv_load_belief){.memory_bytes = i * i * UINT64_C(1000)});
        gv_load_set_remote(sources.load, worker, 1, 1000000);
        gv_load_set_remote_parts(sources.load, worker, 0, 2500);
    }
    pass(1000);
    struct gv_need need = need_of(GV_POOL_DECODE, "m");
    CU_ASSERT_EQUAL(need.engines, 6);
    CU_ASSERT_EQUAL(need.deciding, GV_DEMAND_MEMORY);
    CU_ASSERT_EQUAL(need.parts[GV_DEMAND_PREFILL], 0);
    end();
}

static void a_backlog_of_prompts_decides_in_a_prefill_pool(void)
{
    begin();
    gv_load_set_remote(sources.load, add(GV_POOL_PREFILL, 0, -1, 1), 2, 1000000);
    pass(1000);
    struct gv_need need = need_of(GV_POOL_PREFILL, "m");
    GV_ASSERT_THAT(need.engines, >=, 2);
    CU_ASSERT_EQUAL(need.deciding, GV_DEMAND_PREFILL);
    end();
}

static void the_working_set_counts_until_its_horizon_has_passed(void)
{
    begin();
    uint32_t worker = add(GV_POOL_REGULAR, 0, -1, 1);
    gv_tries_set_capacity(sources.tries, worker, 1000);
    /* At this speed the horizon is one and a half windows. */
    gv_load_believe(
        sources.load, worker,
        (struct gv_load_belief){.service = {.prefill_bytes_per_ms = 2}, .is_sized = true});
    give("regular::m", worker, 1, 800);
    pass(WINDOW_MS);
    struct gv_need need = need_of(GV_POOL_REGULAR, "m");
    CU_ASSERT_EQUAL(need.engines, 2);
    CU_ASSERT_EQUAL(need.deciding, GV_DEMAND_WORKING_SET);
    pass(2 * WINDOW_MS);
    CU_ASSERT_EQUAL(need_of(GV_POOL_REGULAR, "m").engines, 0);
    end();
}

/* An engine with `count` ranks of 250 blocks each, among which the node chooses. */
static uint32_t add_with_ranks(uint32_t count, uint32_t *ranks)
{
    const struct gv_load_belief belief = {.service = {.prefill_bytes_per_ms = 0.1},
                                          .is_sized = true};
    uint32_t worker = add(GV_POOL_REGULAR, 0, -1, 1);
    CU_ASSERT_EQUAL(gv_registry_set_ranks(sources.registry, gv_slice_text("http://e0:1"),
                                          GV_RANK_ROUTING_ON,
                                          (struct gv_rank_numbers){.count = count}, 1),
                    GV_OK);
    const struct gv_registry_view *view = gv_registry_acquire(sources.registry);
    for (uint32_t i = 0; i < count; i++) {
        ranks[i] = view->workers[0].ranks[i].index;
        gv_tries_set_capacity(sources.tries, ranks[i], 250);
        gv_load_believe(sources.load, ranks[i], belief);
    }
    gv_registry_release(sources.registry, view);
    gv_tries_set_capacity(sources.tries, worker, UINT64_C(250) * count);
    gv_load_believe(sources.load, worker, belief);
    return worker;
}

static void the_working_sets_and_sessions_of_ranks_count_in_whole_engines(void)
{
    begin();
    uint32_t ranks[4];
    uint32_t worker = add_with_ranks(4, ranks);
    for (uint32_t i = 0; i < 4; i++) {
        give("regular::m", ranks[i], i + 1, 200);
        gv_load_swap_state(sources.load, ranks[i])->mean_sessions = 3;
    }
    give("regular::m", worker, 5, 100); /* the engine has chosen the rank of this one */
    gv_load_swap_state(sources.load, worker)->mean_sessions = 1;
    pass(1000);
    struct gv_need need = need_of(GV_POOL_REGULAR, "m");
    CU_ASSERT_DOUBLE_EQUAL(need.parts[GV_DEMAND_WORKING_SET], 0.9 / options.utilization, 0.01);
    CU_ASSERT_DOUBLE_EQUAL(need.sessions, 13, 0.1);
    CU_ASSERT_EQUAL(need.ready_engines, 1);
    end();
}

/* The engine's own reports have a queue as soon as that rank is full. */
static void the_batch_limit_of_one_rank_holds_for_all_ranks_of_its_engine(void)
{
    begin();
    uint32_t ranks[4];
    uint32_t worker = add_with_ranks(4, ranks);
    gv_load_set_remote(sources.load, worker, 96, 0);
    gv_load_set_remote(sources.load, ranks[1], 96, 0);
    set_crowd_ms(worker, 0);
    show_slots(worker, 11);
    show_slots(ranks[1], 8);
    pass(1000);
    CU_ASSERT_EQUAL(need_of(GV_POOL_REGULAR, "m").engines, 6);
    end();
}

/* The store has 2,400 blocks, and each engine 100 of its own. */
static void a_shared_store_counts_once_however_many_engines_there_are(void)
{
    for (uint32_t run = 0; run < 8; run++) {
        uint32_t engines = 3 + run / 2, blocks = run % 2 == 0 ? 2100 : 3000;
        begin();
        for (uint32_t i = 0; i < engines; i++) {
            struct gv_worker worker = {.state = GV_WORKER_READY,
                                       .models = models,
                                       .model_count = 1,
                                       .index = i,
                                       .capacity_tokens = 100 * BLOCK_BYTES / 4,
                                       .labels = "{\"kv_store\":\"a\"}"};
            (void)snprintf(worker.url, sizeof worker.url, "http://e%u:1", i);
            CU_ASSERT_EQUAL(gv_registry_put(sources.registry, &worker), GV_OK);
            gv_store_join(sources.load, &worker, false, 1);
            gv_tries_set_capacity(sources.tries, i, 2400 / engines);
            gv_load_believe(sources.load, i,
                            (struct gv_load_belief){.service = {.prefill_bytes_per_ms = 0.5},
                                                    .bytes_per_token = 4,
                                                    .cache_source = GV_SOURCE_MEASURED,
                                                    .is_sized = true});
            give("regular::m", i, i, blocks / engines);
        }
        pass(WINDOW_MS);
        CU_ASSERT_DOUBLE_EQUAL(need_of(GV_POOL_REGULAR, "m").parts[GV_DEMAND_WORKING_SET],
                               blocks > 2400 ? 60 : 0, 0.1);
        end();
    }
}

static void requests_that_wait_for_a_prefill_or_for_memory_show_no_batch_limit(void)
{
    static const struct {
        uint64_t queued_bytes;
        uint32_t usage_permille, waiting_between, limit;
    } rows[] = {{0, 100, 4, 2},
                {2000000, 100, 4, GV_LOAD_SLOTS_UNKNOWN},
                {0, 800, 4, GV_LOAD_SLOTS_UNKNOWN},
                {0, 100, 0, GV_LOAD_SLOTS_UNKNOWN}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        begin();
        uint32_t worker = add(GV_POOL_REGULAR, 0, -1, 1);
        gv_load_set_remote(sources.load, worker, 6, rows[i].queued_bytes);
        for (uint64_t at_ms = 1; at_ms <= 3; at_ms++) {
            const struct gv_load_report report = {.at_ms = at_ms,
                                                  .running = 2,
                                                  .waiting =
                                                      at_ms == 2 ? rows[i].waiting_between : 4,
                                                  .usage_permille = rows[i].usage_permille};
            gv_load_hear(sources.load, worker, &report);
        }
        pass(1000);
        CU_ASSERT_EQUAL(firm_limit(worker), rows[i].limit);
        CU_ASSERT_EQUAL(need_of(GV_POOL_REGULAR, "m").parts[GV_DEMAND_REQUESTS] > 1, i == 0);
        end();
    }
}

static void neither_a_copied_report_nor_a_batch_below_a_recent_one_shows_a_limit(void)
{
    for (uint32_t running = 1; running <= 256; running *= 4) {
        begin();
        uint32_t worker = add(GV_POOL_REGULAR, 0, -1, 1);
        struct gv_load_report report = {.running = 2 * running, .waiting = 4, .progress = 1};
        for (report.at_ms = 1; report.at_ms <= 3; report.at_ms++) {
            gv_load_hear(sources.load, worker, &report);
        }
        CU_ASSERT_EQUAL(gv_batch_limit_of(sources.load, worker).requests, GV_LOAD_SLOTS_UNKNOWN);
        report.running = running;
        for (int i = 0; i < 32; i++, report.at_ms++) {
            if (i <= 10) {
                CU_ASSERT_EQUAL(firm_limit(worker), GV_LOAD_SLOTS_UNKNOWN);
            }
            report.progress += 2;
            gv_load_hear(sources.load, worker, &report);
        }
        CU_ASSERT_EQUAL(firm_limit(worker), running);
        end();
    }
}

/* Fifteen sessions need one and a half caches. */
static void a_cache_in_host_memory_is_advised_only_if_the_running_requests_fit(void)
{
    for (uint64_t running_blocks = 100; running_blocks <= 1200; running_blocks += 1100) {
        begin();
        uint32_t worker = add(GV_POOL_REGULAR, 0, -1, 1);
        gv_tries_set_capacity(sources.tries, worker, 1000);
        gv_load_believe(sources.load, worker,
                        (struct gv_load_belief){.service = {.prefill_bytes_per_ms = 2},
                                                .is_sized = true,
                                                .memory_bytes = UINT64_C(1000) * BLOCK_BYTES});
        gv_load_set_remote(sources.load, worker, 1, 0);
        gv_load_set_remote_parts(sources.load, worker, 0, running_blocks * BLOCK_BYTES);
        gv_load_swap_state(sources.load, worker)->mean_sessions = 15;
        give("regular::m", worker, 1, 750);
        give("regular::m", worker, 2, 750);
        pass(1000);
        struct gv_need need = need_of(GV_POOL_REGULAR, "m");
        CU_ASSERT_DOUBLE_EQUAL(need.sessions, 15, 0.1);
        CU_ASSERT_DOUBLE_EQUAL(need.carried_sessions, 9, 0.1);
        CU_ASSERT_EQUAL(need.host_cache_tokens, running_blocks == 100 ? 3000 * BLOCK_BYTES / 4 : 0);
        end();
    }
}

static void models_of_one_worker_divide_its_load(void)
{
    begin();
    options.engine_requests = 10;
    uint32_t worker = add(GV_POOL_REGULAR, 0, -1, 2);
    gv_load_set_remote(sources.load, worker, 20, 0);
    give("regular::m", worker, 1, 300);
    give("regular::adapter", worker, 2, 100);
    pass(1000);
    CU_ASSERT_EQUAL(need_of(GV_POOL_REGULAR, "m").engines, 3);
    CU_ASSERT_EQUAL(need_of(GV_POOL_REGULAR, "adapter").engines, 1);
    end();
}

static void a_burst_stays_in_the_counter_after_the_gauge_is_zero(void)
{
    begin();
    options.engine_requests = 10;
    uint32_t worker = add(GV_POOL_REGULAR, 0, -1, 1);
    pass(2 * WINDOW_MS);
    gv_load_set_remote(sources.load, worker, 50, 0);
    pass(2000);
    gv_load_set_remote(sources.load, worker, 0, 0);
    pass(WINDOW_MS + 1000);
    CU_ASSERT_EQUAL(need_of(GV_POOL_REGULAR, "m").engines, 0);
    CU_ASSERT_DOUBLE_EQUAL(need_of(GV_POOL_REGULAR, "m").engine_seconds, 20, 1);
    give("regular::m", worker, 1, 1); /* a request that no sample has seen in flight */
    pass(GV_DEMAND_SAMPLE_MS);
    CU_ASSERT_EQUAL(need_of(GV_POOL_REGULAR, "m").engines, 1);
    end();
}

static void declared_models_are_measured_up_to_the_limit_until_they_are_withdrawn(void)
{
    begin();
    struct gv_departed_models *known = gv_registry_departed_models(sources.registry);
    (void)add(GV_POOL_REGULAR, 0, -1, 1);
    for (uint32_t i = 0; i < GV_DEMAND_MODELS_MAX; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "k%u", i);
        gv_departed_models_declare(known, GV_POOL_REGULAR, gv_slice_text(name));
    }
    for (uint32_t round = 0; round < 2; round++) {
        gv_departed_models_end_declarations(known);
        pass(GV_DEMAND_SAMPLE_MS);
        uint32_t count = 0;
        for (size_t at = 0; gv_demand_next(demand, &at) != NULL;) {
            count += 1;
        }
        CU_ASSERT_EQUAL(count, round == 0 ? GV_DEMAND_MODELS_MAX : 1);
        CU_ASSERT_EQUAL(gv_departed_models_has(known, gv_slice_text("k7")), round == 0);
    }
    end();
}

GV_SUITE("routing/demand", GV_CASE(the_need_counts_engines_and_ignores_how_many_there_are),
         GV_CASE(spare_engines_that_answer_faster_do_not_lower_the_need),
         GV_CASE(unequal_engines_count_as_their_mean),
         GV_CASE(a_backlog_of_prompts_decides_in_a_prefill_pool),
         GV_CASE(a_shared_store_counts_once_however_many_engines_there_are),
         GV_CASE(the_working_set_counts_until_its_horizon_has_passed),
         GV_CASE(the_working_sets_and_sessions_of_ranks_count_in_whole_engines),
         GV_CASE(the_batch_limit_of_one_rank_holds_for_all_ranks_of_its_engine),
         GV_CASE(requests_that_wait_for_a_prefill_or_for_memory_show_no_batch_limit),
         GV_CASE(neither_a_copied_report_nor_a_batch_below_a_recent_one_shows_a_limit),
         GV_CASE(a_cache_in_host_memory_is_advised_only_if_the_running_requests_fit),
         GV_CASE(models_of_one_worker_divide_its_load),
         GV_CASE(a_burst_stays_in_the_counter_after_the_gauge_is_zero),
         GV_CASE(declared_models_are_measured_up_to_the_limit_until_they_are_withdrawn))
