/* test_plan.c - plans and decisions without a socket. */
#include "grapevine/base/mem.h"
#include "grapevine/proxy/plan_builder.h"
#include "grapevine/routing/workers/departed_models.h"
#include "support/suite.h"
#include <stdio.h>

struct fixture {
    struct gv_config config;
    struct gv_fingerprint_secret secret;
    struct gv_proxy_shared shared;
    struct gv_placement placement;
    struct gv_prompt_reader *reader;
    struct gv_buf text;
    const struct gv_registry_view *view;
    const struct gv_worker *eligible[GV_WORKERS_MAX];
};

static void setup(struct fixture *fixture)
{
    memset(fixture, 0, sizeof *fixture);
    static const uint8_t key[32];
    struct gv_tries_limits limits = {.max_bytes = 16u << 20,
                                     .touch_interval_s = 5,
                                     .max_keys = 8,
                                     .worker_blocks = 1u << 20,
                                     .min_age_s = 10,
                                     .max_ahead_s = 60};
    struct gv_policy_options options = {.cache_threshold = 0.3,
                                        .balance_abs_threshold = 64,
                                        .balance_rel_threshold = 1.5,
                                        .load_bound = 1.25,
                                        .block_bytes = 256};
    fixture->config.block_bytes = 16;
    gv_fingerprint_secret_init(&fixture->secret, key);
    fixture->shared.config = &fixture->config;
    fixture->shared.secret = &fixture->secret;
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&fixture->shared.registry), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&fixture->shared.load), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &fixture->shared.tries), GV_OK);
    for (int i = 0; i < GV_POOL_COUNT; i++) {
        CU_ASSERT_EQUAL_FATAL(gv_policy_new("cache_aware", options, fixture->shared.tries,
                                            fixture->shared.load, &fixture->shared.policies[i]),
                              GV_OK);
    }
    CU_ASSERT_EQUAL_FATAL(gv_prompt_reader_new(&fixture->reader), GV_OK);
    struct gv_breaker_limits breakers = {1, 1, 1, 1};
    CU_ASSERT_EQUAL_FATAL(gv_breakers_new(breakers, &fixture->shared.breakers), GV_OK);
    fixture->placement = gv_proxy_placement(&fixture->shared, fixture->eligible);
    gv_buf_init(&fixture->text, GV_MEM_REQUEST, 1u << 20);
}

static void add(struct fixture *fixture, const char *url, enum gv_pool pool, const char *model)
{
    struct gv_worker worker = {.pool = pool, .state = GV_WORKER_READY, .bootstrap_port = -1};
    snprintf(worker.url, sizeof worker.url, "%s", url);
    if (model != NULL) {
        worker.model_count = 1;
        worker.models = &model;
    }
    CU_ASSERT_EQUAL_FATAL(gv_registry_put(fixture->shared.registry, &worker), GV_OK);
}

static void teardown(struct fixture *fixture)
{
    gv_registry_release(fixture->shared.registry, fixture->view);
    gv_prompt_reader_free(fixture->reader);
    gv_buf_deinit(&fixture->text);
    for (int i = 0; i < GV_POOL_COUNT; i++) {
        gv_policy_free(fixture->shared.policies[i]);
    }
    gv_breakers_free(fixture->shared.breakers);
    gv_tries_free(fixture->shared.tries);
    gv_load_free(fixture->shared.load);
    gv_registry_free(fixture->shared.registry);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REQUEST), 0);
}

static enum gv_err read_plan(struct fixture *fixture, struct gv_plan *plan, enum gv_api api,
                             struct gv_slice body, enum gv_problem *problem)
{
    struct gv_prompt prompt;
    enum gv_err err = gv_prompt_read(fixture->reader, api, body, &fixture->text, &prompt, problem);
    return err == GV_OK
               ? gv_plan_make(plan, &fixture->shared, fixture->view, api, &prompt, body, problem)
               : err;
}

static enum gv_problem make(struct fixture *fixture, struct gv_plan *plan, enum gv_api endpoint,
                            const char *body)
{
    enum gv_problem problem = GV_PROBLEM_NONE;
    if (fixture->view == NULL) {
        fixture->view = gv_registry_acquire(fixture->shared.registry);
    }
    enum gv_err err = read_plan(fixture, plan, endpoint, gv_slice_text(body), &problem);
    CU_ASSERT_EQUAL(err, problem == GV_PROBLEM_NONE ? GV_OK : GV_EINVAL);
    return problem;
}

#define CHAT(model, text)                                                                          \
    "{\"model\":\"" model "\",\"messages\":[{\"role\":\"user\",\"content\":\"" text "\"}]}"

static enum gv_problem pick(struct fixture *fixture, const struct gv_placement_query *question,
                            struct gv_decision *decision)
{
    struct gv_reservation held = {.has_load = false};
    struct gv_pick picked = gv_placement_pick(&fixture->placement, fixture->view, question, &held);
    (void)gv_placement_finish(&fixture->placement, &held, GV_BREAKER_NEUTRAL, 0);
    *decision = held.decision;
    return gv_plan_problem(question->plan, picked.result);
}

static enum gv_problem decide(struct fixture *fixture, const struct gv_plan *plan, uint32_t leg,
                              const uint32_t *avoid, uint32_t excluded_count,
                              struct gv_decision *decision)
{
    struct gv_placement_query question = {
        .plan = plan,
        .leg = leg,
        .random = 1,
        .excluded = avoid,
        .excluded_count = excluded_count,
    };
    return pick(fixture, &question, decision);
}

static void prefill_and_decode_have_keys_and_fingerprints_of_their_own(void)
{
    struct fixture fixture;
    struct gv_plan plan;
    setup(&fixture);
    add(&fixture, "http://p:1", GV_POOL_PREFILL, "m");
    add(&fixture, "http://d:1", GV_POOL_DECODE, "m");
    add(&fixture, "http://r:1", GV_POOL_REGULAR, "other");
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_CHAT, CHAT("other", "hello")), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(plan.leg_count, 1);
    CU_ASSERT_STRING_EQUAL(plan.legs[0].key, "regular::other");
    gv_plan_deinit(&plan);
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_CHAT, CHAT("m", "hello")), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(plan.leg_count, 2);
    CU_ASSERT_STRING_EQUAL(plan.legs[0].key, "prefill::m");
    CU_ASSERT_STRING_EQUAL(plan.legs[1].key, "decode::m");
    CU_ASSERT_EQUAL(plan.legs[0].count, plan.legs[1].count);
    GV_ASSERT_THAT(plan.legs[0].count, >, 0);
    for (uint32_t i = 0; i < plan.legs[0].count; i++) {
        CU_ASSERT_NOT_EQUAL(plan.legs[0].chain[i], plan.legs[1].chain[i]);
    }
    gv_plan_deinit(&plan);
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_EMBEDDINGS, "{\"model\":\"m\",\"input\":\"x\"}"),
                    GV_PROBLEM_NOT_IMPLEMENTED);
    teardown(&fixture);
}

static void excluded_worker_is_not_chosen_even_if_it_is_the_only_one(void)
{
    struct fixture fixture;
    struct gv_plan plan;
    struct gv_decision decision;
    setup(&fixture);
    add(&fixture, "http://a:1", GV_POOL_REGULAR, NULL);
    add(&fixture, "http://b:1", GV_POOL_REGULAR, NULL);
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_CHAT, CHAT("m", "hello")), GV_PROBLEM_NONE);
    uint32_t failed[2] = {fixture.view->workers[0].index, fixture.view->workers[1].index};
    CU_ASSERT_EQUAL(decide(&fixture, &plan, 0, failed, 1, &decision), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(decision.worker, failed[1]);
    CU_ASSERT_EQUAL(decide(&fixture, &plan, 0, failed + 1, 1, &decision), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(decision.worker, failed[0]);
    CU_ASSERT_EQUAL(decide(&fixture, &plan, 0, failed, 2, &decision), GV_PROBLEM_NO_AVAILABLE);
    struct gv_placement_query question = {.plan = &plan, .excluded = failed, .excluded_count = 1};
    CU_ASSERT(gv_placement_has_another(&fixture.placement, fixture.view, &question));
    question.excluded_count = 2;
    CU_ASSERT_FALSE(gv_placement_has_another(&fixture.placement, fixture.view, &question));
    CU_ASSERT_FALSE(gv_placement_may_recover(&fixture.placement, fixture.view, &question));
    gv_plan_deinit(&plan);
    teardown(&fixture);
}

static void excluded_engine_excludes_all_its_ranks_and_no_others(void)
{
    struct fixture fixture;
    struct gv_plan plan;
    struct gv_decision decision;
    setup(&fixture);
    add(&fixture, "http://a:1@0", GV_POOL_REGULAR, NULL);
    add(&fixture, "http://a:1@1", GV_POOL_REGULAR, NULL);
    add(&fixture, "http://b:1@0", GV_POOL_REGULAR, NULL);
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_CHAT, CHAT("m", "hello")), GV_PROBLEM_NONE);
    const struct gv_worker *workers = fixture.view->workers;
    CU_ASSERT_EQUAL(workers[0].engine, workers[1].engine);
    CU_ASSERT_NOT_EQUAL(workers[0].engine, workers[2].engine);
    CU_ASSERT_NOT_EQUAL(workers[0].engine, workers[0].index);
    CU_ASSERT_EQUAL(decide(&fixture, &plan, 0, &workers[1].engine, 1, &decision), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(decision.worker, workers[2].index);
    uint32_t failed[2] = {workers[2].index, workers[0].index};
    CU_ASSERT_EQUAL(decide(&fixture, &plan, 0, failed, 2, &decision), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(decision.worker, workers[1].index);
    gv_plan_deinit(&plan);
    teardown(&fixture);
}

static void only_workers_that_serve_the_model_may_recover(void)
{
    static const bool expected[GV_WORKER_STATE_COUNT] = {[GV_WORKER_PENDING] = true,
                                                         [GV_WORKER_READY] =
                                                             true, /* its breaker may be open */
                                                         [GV_WORKER_NOT_READY] = true};
    for (int state = 0; state < GV_WORKER_STATE_COUNT; state++) {
        struct fixture fixture;
        struct gv_plan plan;
        setup(&fixture);
        add(&fixture, "http://a:1", GV_POOL_REGULAR, "m");
        CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_CHAT, CHAT("m", "hello")), GV_PROBLEM_NONE);
        struct gv_worker worker = fixture.view->workers[0];
        worker.state = (enum gv_worker_state)state;
        struct gv_registry_view view = {.count = 1, .workers = &worker};
        struct gv_placement_query question = {.plan = &plan};
        CU_ASSERT_EQUAL(gv_placement_may_recover(&fixture.placement, &view, &question),
                        expected[state]);
        worker.models = (const char *const[]){"another"};
        worker.model_hashes = NULL;
        CU_ASSERT_FALSE(gv_placement_may_recover(&fixture.placement, &view, &question));
        worker.model_count = 0;
        worker.pool = GV_POOL_DECODE;
        CU_ASSERT_FALSE(gv_placement_may_recover(&fixture.placement, &view, &question));
        gv_plan_deinit(&plan);
        teardown(&fixture);
    }
}

static bool allows_none(void *owner, const struct gv_worker *worker)
{
    (void)owner;
    (void)worker;
    return false;
}

static void missing_worker_is_explained_by_pool_model_and_state(void)
{
    struct fixture fixture;
    struct gv_plan plan;
    struct gv_decision decision;
    char detail[GV_PLACEMENT_DETAIL_BYTES];
    setup(&fixture);
    add(&fixture, "http://a:1", GV_POOL_REGULAR, "m");
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_CHAT, CHAT("x", "hello")), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(decide(&fixture, &plan, 0, NULL, 0, &decision), GV_PROBLEM_NO_MODEL);
    gv_plan_deinit(&plan);
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_CHAT, CHAT("m", "hello")), GV_PROBLEM_NONE);
    struct gv_placement_query question = {.plan = &plan, .allows = allows_none};
    decision = (struct gv_decision){.policy = ""};
    CU_ASSERT_EQUAL(pick(&fixture, &question, &decision), GV_PROBLEM_NO_AVAILABLE);
    gv_placement_describe(&fixture.placement, fixture.view, &question, detail);
    CU_ASSERT_STRING_EQUAL(
        detail, "pool regular, model 'm': 1 of 1 workers, 1 ready (1 unfit for this request)");
    gv_plan_deinit(&plan);
    teardown(&fixture);
}

static void request_must_name_its_model_only_if_workers_serve_several(void)
{
    static const char body[] = "{\"text\":\"hello\"}";
    struct fixture fixture;
    struct gv_plan plan;
    setup(&fixture);
    add(&fixture, "http://a:1", GV_POOL_REGULAR, "m");
    add(&fixture, "http://b:1", GV_POOL_REGULAR, "m");
    add(&fixture, "http://c:1", GV_POOL_REGULAR, NULL);
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_GENERATE, body), GV_PROBLEM_NONE);
    gv_plan_deinit(&plan);
    gv_registry_release(fixture.shared.registry, fixture.view);
    fixture.view = NULL;
    add(&fixture, "http://d:1", GV_POOL_REGULAR, "other");
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_GENERATE, body), GV_PROBLEM_MISSING_MODEL);
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_CHAT, CHAT("m", "hello")), GV_PROBLEM_NONE);
    gv_plan_deinit(&plan);
    teardown(&fixture);
}

static void drop_view(struct fixture *fixture)
{
    gv_registry_release(fixture->shared.registry, fixture->view);
    fixture->view = NULL;
}

/* With another key it would not find the blocks that other requests have cached. */
static void request_without_a_model_uses_the_trie_key_of_the_only_model(void)
{
    static const char unnamed[] = "{\"messages\":[{\"role\":\"user\",\"content\":\"hello\"}]}";
    struct fixture fixture;
    struct gv_plan plan;
    struct gv_plan named;
    setup(&fixture);
    add(&fixture, "http://a:1", GV_POOL_REGULAR, NULL);
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_CHAT, unnamed), GV_PROBLEM_NONE);
    CU_ASSERT_STRING_EQUAL(plan.legs[0].key, "regular::unknown"); /* no worker reports its model */
    gv_plan_deinit(&plan);
    drop_view(&fixture);
    add(&fixture, "http://p:1", GV_POOL_PREFILL, "m");
    add(&fixture, "http://d:1", GV_POOL_DECODE, "m");
    CU_ASSERT_EQUAL(gv_registry_remove(fixture.shared.registry, gv_slice_text("http://a:1")),
                    GV_OK);
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_CHAT, unnamed), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(make(&fixture, &named, GV_API_CHAT, CHAT("m", "hello")), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(plan.model.len, 0); /* the set of eligible workers is unchanged */
    CU_ASSERT_EQUAL_FATAL(plan.leg_count, 2);
    CU_ASSERT_STRING_EQUAL(plan.legs[0].key, "prefill::m");
    CU_ASSERT_STRING_EQUAL(plan.legs[1].key, "decode::m");
    for (uint32_t i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL_FATAL(plan.legs[i].count, named.legs[i].count);
        CU_ASSERT_EQUAL(memcmp(plan.legs[i].chain, named.legs[i].chain,
                               named.legs[i].count * sizeof *named.legs[i].chain),
                        0);
    }
    gv_plan_deinit(&plan);
    gv_plan_deinit(&named);
    teardown(&fixture);
}

/* Encoders differ in what they escape. The engine sees one model and one prompt. */
static void escaped_request_has_the_worker_and_the_fingerprints_of_the_plain_one(void)
{
    struct fixture fixture;
    struct gv_plan plain = {0};
    struct gv_plan escaped = {0};
    struct gv_decision decision;
    setup(&fixture);
    add(&fixture, "http://a:1", GV_POOL_REGULAR, "org/Gr\xc3\xbcn");
    add(&fixture, "http://b:1", GV_POOL_REGULAR, "other");
    CU_ASSERT_EQUAL(make(&fixture, &plain, GV_API_CHAT,
                         CHAT("org/Gr\xc3\xbcn", "a/b \xc3\xbc, longer than a block of 16 bytes")),
                    GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(
        make(&fixture, &escaped, GV_API_CHAT,
             CHAT("org\\/Gr\\u00fcn", "a\\u002fb \\u00FC, longer than a block of 16 bytes")),
        GV_PROBLEM_NONE);
    CU_ASSERT_STRING_EQUAL(escaped.legs[0].key, "regular::org/Gr\xc3\xbcn");
    CU_ASSERT_EQUAL(decide(&fixture, &escaped, 0, NULL, 0, &decision), GV_PROBLEM_NONE);
    GV_ASSERT_THAT_FATAL(plain.legs[0].count, >, 2);
    CU_ASSERT_EQUAL_FATAL(escaped.legs[0].count, plain.legs[0].count);
    CU_ASSERT_EQUAL(memcmp(escaped.legs[0].chain, plain.legs[0].chain,
                           plain.legs[0].count * sizeof *plain.legs[0].chain),
                    0);
    gv_plan_deinit(&plain);
    gv_plan_deinit(&escaped);
    teardown(&fixture);
}

/* The adapter changes the KV cache, but not which workers can answer. */
static void lora_adapter_behind_a_colon_is_routed_by_its_base_model(void)
{
    struct fixture fixture;
    struct gv_plan base;
    struct gv_plan plan;
    struct gv_decision decision;
    setup(&fixture);
    add(&fixture, "http://a:1", GV_POOL_REGULAR, "org/m");
    add(&fixture, "http://b:1", GV_POOL_REGULAR, "other:8b");
    CU_ASSERT_EQUAL(make(&fixture, &base, GV_API_CHAT, CHAT("org/m", "hello")), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_CHAT, CHAT("org/m:sql", "hello")),
                    GV_PROBLEM_NONE);
    CU_ASSERT_STRING_EQUAL(plan.legs[0].key, "regular::org/m");
    CU_ASSERT_EQUAL_FATAL(plan.legs[0].count, base.legs[0].count);
    CU_ASSERT_NOT_EQUAL(plan.legs[0].chain[0], base.legs[0].chain[0]);
    CU_ASSERT_EQUAL(decide(&fixture, &plan, 0, NULL, 0, &decision), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(decision.eligible_count, 1);
    gv_plan_deinit(&plan);
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_CHAT, CHAT("other:8b", "hello")), GV_PROBLEM_NONE);
    CU_ASSERT_STRING_EQUAL(plan.legs[0].key, "regular::other:8b");
    gv_plan_deinit(&plan);
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_CHAT, CHAT("other:8b:sql", "hello")),
                    GV_PROBLEM_NONE);
    CU_ASSERT_STRING_EQUAL(plan.legs[0].key, "regular::other:8b");
    gv_plan_deinit(&plan);
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_CHAT, CHAT("third:sql", "hello")),
                    GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(decide(&fixture, &plan, 0, NULL, 0, &decision), GV_PROBLEM_NO_MODEL);
    gv_plan_deinit(&plan);
    gv_plan_deinit(&base);
    teardown(&fixture);
}

static enum gv_problem decide_unlisted(struct fixture *fixture)
{
    struct gv_plan plan;
    struct gv_decision decision;
    CU_ASSERT_EQUAL(make(fixture, &plan, GV_API_CHAT, CHAT("default", "hello")), GV_PROBLEM_NONE);
    enum gv_problem problem = decide(fixture, &plan, 0, NULL, 0, &decision);
    gv_plan_deinit(&plan);
    return problem;
}

static void unlisted_model_is_refused_also_where_workers_serve_only_one(void)
{
    static char load[] = "load";
    static char refuse[] = "refuse";
    struct fixture fixture;
    setup(&fixture);
    add(&fixture, "http://a:1", GV_POOL_REGULAR, "m");
    add(&fixture, "http://b:1", GV_POOL_REGULAR, "m");
    fixture.config.unknown_model = refuse;
    CU_ASSERT_EQUAL(decide_unlisted(&fixture), GV_PROBLEM_NO_MODEL);
    fixture.config.unknown_model = load;
    CU_ASSERT_EQUAL(decide_unlisted(&fixture), GV_PROBLEM_NO_MODEL);
    drop_view(&fixture);
    add(&fixture, "http://c:1", GV_POOL_REGULAR, "other");
    CU_ASSERT_EQUAL(decide_unlisted(&fixture), GV_PROBLEM_NO_MODEL);
    teardown(&fixture);
}

static void load_is_the_uncached_bytes_and_zero_for_decode(void)
{
    struct fixture fixture;
    struct gv_plan plan = {.text_bytes = 100, .leg_count = 2};
    setup(&fixture);
    fixture.view = gv_registry_acquire(fixture.shared.registry);
    plan.legs[0].pool = GV_POOL_PREFILL;
    plan.legs[1].pool = GV_POOL_DECODE;
    struct gv_decision decision = {.depth = 0};
    CU_ASSERT_EQUAL(gv_placement_uncached_bytes(&plan, 0, &decision), 100);
    decision.held_bytes = 96;
    CU_ASSERT_EQUAL(gv_placement_uncached_bytes(&plan, 0, &decision), 4);
    decision.held_bytes = 100;
    CU_ASSERT_EQUAL(gv_placement_uncached_bytes(&plan, 0, &decision), 0);
    CU_ASSERT_EQUAL(gv_placement_uncached_bytes(&plan, 1, &decision), 0);
    teardown(&fixture);
}

static void failed_allocation_in_a_plan_leaks_nothing(void)
{
    struct fixture fixture;
    setup(&fixture);
    add(&fixture, "http://p:1", GV_POOL_PREFILL, "m");
    add(&fixture, "http://d:1", GV_POOL_DECODE, "m");
    fixture.view = gv_registry_acquire(fixture.shared.registry);
    struct gv_slice body = gv_slice_text("{\"model\":\"m\",\"prompt\":\"a prompt of some blocks "
                                         "that are sixteen bytes long\"}");
    bool made = false;
    uint64_t n = 1;
    for (; !made; n++) {
        GV_ASSERT_THAT_FATAL(n, <, 50);
        struct gv_plan plan;
        enum gv_problem problem = GV_PROBLEM_NONE;
        gv_buf_reset(&fixture.text);
        gv_mem_fail_nth(n);
        enum gv_err err = read_plan(&fixture, &plan, GV_API_COMPLETIONS, body, &problem);
        gv_mem_fail_nth(0);
        made = err == GV_OK;
        if (!made) {
            CU_ASSERT_EQUAL(err, GV_ENOMEM);
        }
        if (made) {
            CU_ASSERT_EQUAL(plan.leg_count, 2);
            gv_plan_deinit(&plan);
        }
        gv_buf_reset(&fixture.text);
        CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REQUEST), 0);
    }
    GV_ASSERT_THAT(n, >, 3); /* it allocates the text, and a chain for each leg */
    teardown(&fixture);
}

/* With the pools of the two models, under both settings of --unknown-model. */
static void ask_for_departed_model(enum gv_pool left, enum gv_pool gone, char *unknown_model)
{
    static const char *const bodies[] = {CHAT("small:large", "hello"),
                                         CHAT("small:large:adapter", "hello")};
    struct fixture fixture;
    struct gv_plan plan;
    struct gv_decision decision;
    setup(&fixture);
    fixture.config.unknown_model = unknown_model;
    fixture.config.pd_disaggregation = left != GV_POOL_REGULAR;
    gv_departed_models_tick(gv_registry_departed_models(fixture.shared.registry), 0, 1000);
    add(&fixture, "http://a:1", left, "small");
    add(&fixture, "http://b:1", gone, "small:large");
    CU_ASSERT_EQUAL(gv_registry_remove(fixture.shared.registry, gv_slice_text("http://b:1")),
                    GV_OK);
    for (size_t i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL_FATAL(make(&fixture, &plan, GV_API_CHAT, bodies[i]), GV_PROBLEM_NONE);
        CU_ASSERT_EQUAL(decide(&fixture, &plan, 0, NULL, 0, &decision),
                        plan.leg_count == 2 ? GV_PROBLEM_NO_PAIR : GV_PROBLEM_NO_AVAILABLE);
        gv_plan_deinit(&plan);
    }
    CU_ASSERT_EQUAL_FATAL(
        make(&fixture, &plan, GV_API_EMBEDDINGS, "{\"model\":\"small:large\",\"input\":\"x\"}"),
        GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(decide(&fixture, &plan, 0, NULL, 0, &decision), GV_PROBLEM_NO_AVAILABLE);
    gv_plan_deinit(&plan);
    teardown(&fixture);
}

static void departed_model_is_unavailable_and_no_name_of_another(void)
{
    for (enum gv_pool left = GV_POOL_REGULAR; left <= GV_POOL_PREFILL; left++) {
        for (enum gv_pool gone = GV_POOL_REGULAR; gone < GV_POOL_COUNT; gone++) {
            ask_for_departed_model(left, gone, (char[]){"load"});
            ask_for_departed_model(left, gone, (char[]){"refuse"});
        }
    }
}

static void regular_worker_without_models_does_not_take_the_model_of_a_pair(void)
{
    struct fixture fixture;
    struct gv_plan plan;
    setup(&fixture);
    add(&fixture, "http://p:1", GV_POOL_PREFILL, "m");
    add(&fixture, "http://d:1", GV_POOL_DECODE, "m");
    add(&fixture, "http://r:1", GV_POOL_REGULAR, NULL);
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_CHAT, CHAT("m", "hello")), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(plan.leg_count, 2);
    gv_plan_deinit(&plan);
    CU_ASSERT_EQUAL(make(&fixture, &plan, GV_API_CHAT, CHAT("other", "hello")), GV_PROBLEM_NONE);
    CU_ASSERT_STRING_EQUAL(plan.legs[0].key, "regular::other");
    gv_plan_deinit(&plan);
    teardown(&fixture);
}

GV_SUITE("proxy/plan", GV_CASE(departed_model_is_unavailable_and_no_name_of_another),
         GV_CASE(failed_allocation_in_a_plan_leaks_nothing),
         GV_CASE(prefill_and_decode_have_keys_and_fingerprints_of_their_own),
         GV_CASE(excluded_engine_excludes_all_its_ranks_and_no_others),
         GV_CASE(only_workers_that_serve_the_model_may_recover),
         GV_CASE(excluded_worker_is_not_chosen_even_if_it_is_the_only_one),
         GV_CASE(missing_worker_is_explained_by_pool_model_and_state),
         GV_CASE(request_must_name_its_model_only_if_workers_serve_several),
         GV_CASE(request_without_a_model_uses_the_trie_key_of_the_only_model),
         GV_CASE(escaped_request_has_the_worker_and_the_fingerprints_of_the_plain_one),
         GV_CASE(lora_adapter_behind_a_colon_is_routed_by_its_base_model),
         GV_CASE(unlisted_model_is_refused_also_where_workers_serve_only_one),
         GV_CASE(regular_worker_without_models_does_not_take_the_model_of_a_pair),
         GV_CASE(load_is_the_uncached_bytes_and_zero_for_decode))
