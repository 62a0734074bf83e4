/*
 * test_policy_memory.c - prefix_cost sends a prompt where the KV memory has room for it. Worker 0
 * runs one large request, and the others run more requests, but small ones.
 */
#include "unit/routing/policy_fixture.h"

#define BLOCK      256u
#define BLOCKS_MAX 4096u
#define SEEDS      200u
#define NOW_MS     100000u
#define STALE_MS   30000u

/* Who knows of the large request. */
enum witness {
    THIS_NODE = 0,
    OTHER_NODE,
    OLD_NODE, /* it tells only its number of requests */
    ENGINE,   /* the request did not pass the cluster */
    WITNESS_COUNT
};

struct scene {
    struct fixture fixture;
    uint64_t memory_bytes;
    uint64_t large_bytes;
};

static uint32_t draw(struct scene *scene, uint32_t low, uint32_t high)
{
    return low + (uint32_t)gv_prng_below(&scene->fixture.prng, high - low + 1);
}

static void open_scene(struct scene *scene, uint32_t seed, bool is_sized)
{
    struct gv_policy_options options = default_options;
    options.usage_spread = 1;
    options.usage_most = 1;
    options.report_stale_ms = STALE_MS;
    scene->fixture = fixture_with("prefix_cost", 2 + seed % (WORKER_COUNT - 1), options);
    gv_prng_init(&scene->fixture.prng, seed);
    scene->memory_bytes = (uint64_t)draw(scene, 256, BLOCKS_MAX) * BLOCK;
    scene->large_bytes = scene->memory_bytes * draw(scene, 70, 95) / 100;
    struct gv_load_belief belief = {
        .service = {draw(scene, 10, 200), draw(scene, 5, 30), 0.3, draw(scene, 20, 500)},
        .memory_bytes = is_sized ? scene->memory_bytes : 0,
        .trust_permille = GV_TRUST_FULL};
    for (uint32_t i = 0; i < scene->fixture.count; i++) {
        uint32_t small_count = i == 0 ? 0 : draw(scene, 3, 8);
        gv_load_believe(scene->fixture.load, i, belief);
        take(&scene->fixture, i, small_count);
        gv_load_add_kv_bytes(scene->fixture.load, i, small_count * 200);
    }
}

static void report(struct scene *scene, uint64_t at_ms, uint32_t running, uint32_t foreign)
{
    struct gv_load_report heard = {.at_ms = at_ms,
                                   .running = running,
                                   .foreign = foreign,
                                   .usage_permille =
                                       (uint32_t)(scene->large_bytes * 1000 / scene->memory_bytes)};
    gv_load_hear(scene->fixture.load, 0, &heard);
}

static void run_large(struct scene *scene, enum witness witness)
{
    struct gv_load_table *load = scene->fixture.load;
    if (witness == THIS_NODE) {
        gv_load_take(load, 0, 0);
        gv_load_add_kv_bytes(load, 0, (int64_t)scene->large_bytes);
    } else if (witness == OTHER_NODE) {
        gv_load_set_remote(load, 0, 1, 0);
        gv_load_set_remote_parts(load, 0, 0, scene->large_bytes);
    } else {
        gv_load_set_remote(load, 0, witness == OLD_NODE, 0);
        report(scene, NOW_MS - STALE_MS, 1, witness == ENGINE);
    }
}

/* The worker of a new prompt that has `percent` of the memory beside the large request. */
static uint32_t place(struct scene *scene, uint32_t percent)
{
    static uint64_t chain[2 * BLOCKS_MAX];
    uint64_t bytes = (scene->memory_bytes - scene->large_bytes) * percent / 100;
    uint32_t count = (uint32_t)(bytes / BLOCK) + 1;
    for (uint32_t i = 0; i < count; i++) {
        chain[i] = gv_prng_next(&scene->fixture.prng) | 1;
    }
    struct gv_policy_request request = {
        .chain = chain, .count = count, .prompt_bytes = bytes, .now_ms = NOW_MS};
    return decide_on(&scene->fixture, request).worker;
}

static void a_prompt_avoids_the_worker_whose_memory_it_does_not_fit_in(void)
{
    for (uint32_t seed = 1; seed <= SEEDS; seed++) {
        struct scene scene;
        open_scene(&scene, seed, true);
        run_large(&scene, (enum witness)(seed % WITNESS_COUNT));
        CU_ASSERT_EQUAL(place(&scene, 30), 0);
        CU_ASSERT_NOT_EQUAL(place(&scene, 103), 0);
        CU_ASSERT_NOT_EQUAL(place(&scene, draw(&scene, 110, 250)), 0);
        fixture_free(&scene.fixture);
    }
}

static void the_answer_must_fit_too(void)
{
    struct scene scene;
    open_scene(&scene, 1, true);
    run_large(&scene, THIS_NODE);
    CU_ASSERT_NOT_EQUAL(place(&scene, 100), 0);
    fixture_free(&scene.fixture);
}

static void without_a_known_size_the_number_of_requests_decides(void)
{
    for (uint32_t witness = 0; witness < WITNESS_COUNT; witness++) {
        struct scene scene;
        open_scene(&scene, witness, false);
        run_large(&scene, (enum witness)witness);
        CU_ASSERT_EQUAL(place(&scene, 200), 0);
        fixture_free(&scene.fixture);
    }
}

static void a_report_counts_less_when_requests_have_ended_and_not_when_stale(void)
{
    for (int is_stale = 0; is_stale <= 1; is_stale++) {
        struct scene scene;
        open_scene(&scene, 7, true);
        take(&scene.fixture, 0, 1);
        report(&scene, NOW_MS - STALE_MS - (is_stale ? 1 : 0), is_stale ? 1 : 4, 0);
        CU_ASSERT_EQUAL(place(&scene, 200), 0);
        fixture_free(&scene.fixture);
    }
}

GV_SUITE("routing/policy memory",
         GV_CASE(a_prompt_avoids_the_worker_whose_memory_it_does_not_fit_in),
         GV_CASE(the_answer_must_fit_too),
         GV_CASE(without_a_known_size_the_number_of_requests_decides),
         GV_CASE(a_report_counts_less_when_requests_have_ended_and_not_when_stale))
