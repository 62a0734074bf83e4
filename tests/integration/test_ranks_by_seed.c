/*
 * test_ranks_by_seed.c - while ranks and engines grow, shrink, die, freeze and pause, three nodes
 * with default flags lose no more requests than with --rank-routing off, and no empty response
 * looks whole.
 *
 * A seed draws the frontend and the events. GV_RANKS_SEED=N runs the seeds from N on.
 */
#include "integration/ranks_fixture.h"

#include "grapevine/base/prng.h"
#include <stdarg.h>

#define RANKS_MOST 6
#define STEPS      8
#define BURST      15
#define ADMIN_KEY  "admin-key"

enum event {
    EVENT_SCALE,
    EVENT_LOSE_RANK,
    EVENT_KILL,
    EVENT_FREEZE_RANK,
    EVENT_PAUSE,
    EVENT_COUNT
};

struct frontend {
    const char *kind, *members; /* of the mock's order to launch */
    const char *pause_path, *resume_path;
};

static const struct frontend frontends[] = {
    {"sglang", "", "/pause_generation", "/continue_generation"},
    {"vllm", "", "/pause", "/resume"},
    {"vllm", ",\"first\":2,\"frontend\":\"rust\"", "/pause", "/resume"},
    {"vllm", ",\"first\":8", "/pause", "/resume"},
};

struct run {
    const struct frontend *frontend;
    struct gv_prng prng;
    unsigned sizes[2]; /* of the engines */
    int session;
    int lost_count;
};

[[gnu::format(printf, 3, 4)]] static void order(const struct gv_world_worker *engine,
                                                const char *path, const char *format, ...)
{
    char json[160];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(json, sizeof json, format, arguments);
    va_end(arguments);
    CU_ASSERT_EQUAL(gv_talk_status(engine->port, "POST", path, gv_talk_bearer(ADMIN_KEY), json),
                    200);
}

static void launch(struct run *run, size_t which)
{
    run->sizes[which] = 2 + (unsigned)gv_prng_below(&run->prng, RANKS_MOST - 1);
    order(&world.workers[which], "/_mock/ranks", "{\"launched\":%u%s}", run->sizes[which],
          run->frontend->members);
}

/* Half of the requests continue the sessions of the step before, so they return to their ranks. */
static void send_requests(struct run *run, int fds[static BURST])
{
    int api_count = strcmp(run->frontend->kind, "sglang") == 0 ? API_COUNT : API_GENERATE;
    for (int i = 0; i < BURST; i++) {
        int session = run->session + i - (i % 2 == 0 ? 0 : BURST + 1);
        struct turn turn = {.api = (enum api)((session + 2 * BURST) % api_count),
                            .session = session + 2 * BURST,
                            .number = i % 2,
                            .is_stream = gv_prng_below(&run->prng, 2) == 0};
        fds[i] = post(&world.nodes[i % 3], turn);
    }
    run->session += BURST;
}

/* A freeze, a pause or the scaling of vLLM ends while its requests wait. A lost rank stays so until
 * the next is lost. */
static void play_step(struct run *run, enum event event)
{
    size_t which = gv_prng_below(&run->prng, 2);
    struct gv_world_worker *engine = &world.workers[which];
    unsigned rank = (unsigned)gv_prng_below(&run->prng, run->sizes[which]);
    bool can_lose = strcmp(run->frontend->kind, "sglang") == 0 && run->sizes[which] > 1;
    bool announces_scaling = event == EVENT_SCALE && strcmp(run->frontend->kind, "vllm") == 0;
    if (announces_scaling) {
        order(engine, "/_mock/scaling", "{\"scaling\":true}");
    }
    if (event == EVENT_LOSE_RANK && can_lose) {
        order(engine, "/_mock/ranks", "{\"lost\":[%u]}", rank);
    } else if (event == EVENT_SCALE || event == EVENT_LOSE_RANK) {
        run->sizes[which] = 1 + (unsigned)gv_prng_below(&run->prng, RANKS_MOST);
        order(engine, "/_mock/ranks", "{\"size\":%u,\"lost\":[]}", run->sizes[which]);
    } else if (event == EVENT_FREEZE_RANK) {
        order(engine, "/_mock/hold", "{\"rank\":%u,\"frozen\":true}", rank);
    } else if (event == EVENT_PAUSE) {
        order(engine, run->frontend->pause_path, "{}");
    }
    int fds[BURST];
    send_requests(run, fds);
    if (event == EVENT_KILL) {
        gv_process_kill(&engine->process);
        gv_world_restart_worker(&world, engine);
        launch(run, which);
    }
    gv_test_outlast_ms(1000 + gv_prng_below(&run->prng, event >= EVENT_FREEZE_RANK ? 40000 : 5000));
    if (event == EVENT_FREEZE_RANK) {
        order(engine, "/_mock/hold", "{\"rank\":%u}", rank);
    } else if (event == EVENT_PAUSE) {
        order(engine, run->frontend->resume_path, "{}");
    } else if (announces_scaling) {
        order(engine, "/_mock/scaling", "{\"scaling\":false}");
    }
    for (int i = 0; i < BURST; i++) {
        run->lost_count += !is_served(fds[i]);
    }
}

static int count_lost(uint64_t seed, const char *routing)
{
    struct run run = {.frontend = &frontends[seed % (sizeof frontends / sizeof frontends[0])]};
    gv_prng_init(&run.prng, seed);
    const char *engine_flags[] = {
        "--kind", run.frontend->kind, "--dp-size", "6",          "--speed",
        "1",      "--admin-api-key",  ADMIN_KEY,   "--dev-mode", nullptr};
    gv_world_init(&world, 2, engine_flags);
    launch(&run, 0);
    launch(&run, 1);
    gv_world_add_cluster(&world, 3, ARGS("--rank-routing", routing));
    for (int step = 0; step < STEPS; step++) {
        play_step(&run, (enum event)(step < EVENT_COUNT ? ((uint64_t)step + seed) % EVENT_COUNT
                                                        : gv_prng_below(&run.prng, EVENT_COUNT)));
    }
    gv_world_end(&world);
    return run.lost_count;
}

static void the_choice_of_the_nodes_loses_no_more_than_that_of_the_engines(void)
{
    const char *given = getenv("GV_RANKS_SEED");
    uint64_t first = given != nullptr ? strtoull(given, nullptr, 10) : 0;
    for (uint64_t seed = first; seed < first + sizeof frontends / sizeof frontends[0]; seed++) {
        int lost_count = count_lost(seed, "on");
        int lost_without = count_lost(seed, "off");
        (void)printf("seed %llu: %d of %d lost, and %d with --rank-routing off\n",
                     (unsigned long long)seed, lost_count, STEPS * BURST, lost_without);
        GV_ASSERT_THAT(lost_count, <=, lost_without);
    }
}

GV_COARSE_VIRTUAL_SUITE("integration/ranks_by_seed",
                        GV_CASE(the_choice_of_the_nodes_loses_no_more_than_that_of_the_engines))
