/* test_warm_restart.c - sessions keep their caches, and tenants their limits, when nodes restart or
 * have wrong clocks. */
#include "support/harness.h"

#define SESSIONS     20
#define HOUR_MS      INT64_C(3600000)
#define PROMPT_BYTES 4000

static unsigned world_number;
static struct {
    char worker[GV_WORLD_URL_BYTES];
    size_t turns;
} sessions[SESSIONS];

static void begin(bool has_pairs)
{
    world_number += 1;
    memset(sessions, 0, sizeof sessions);
    gv_world_init(&world, has_pairs ? 0 : 3, NULL);
    for (int i = 0; has_pairs && i < 4; i++) {
        gv_world_add_worker(&world, i < 2 ? "prefill" : "decode");
    }
}

static const char *path_of(size_t node, const char *file)
{
    char name[64];
    (void)snprintf(name, sizeof name, "state-%u-%zu%s", world_number, node, file);
    return gv_test_path(name);
}

static void start(size_t node)
{
    const char *const *flags = ARGS("--state-dir", path_of(node, ""));
    if (node == world.node_count) {
        gv_world_add_node(&world, flags);
    } else {
        CU_ASSERT_FATAL(gv_world_restart_node(&world, &world.nodes[node], flags));
    }
}

static void start_all(size_t count)
{
    for (size_t i = 0; i < count; i++) {
        start(i);
    }
    CU_ASSERT_FATAL(gv_world_await_members(&world, (int)count) && gv_world_await_ready(&world));
}

static void stop(size_t node)
{
    CU_ASSERT_EQUAL(gv_process_stop(&world.nodes[node].process), 0);
}

static bool logs(size_t node, const char *text)
{
    return gv_process_await(&world.nodes[node].process, text, NULL, 0);
}

static long entries(size_t node)
{
    return gv_world_number(&world.nodes[node], "/grapevine/v1/status", "\"forest\"", "entries");
}

/* Send the next turn of each session. Returns how many went to the engine of their last one. */
static int take_turns(size_t node)
{
    static char prompt[4 * PROMPT_BYTES];
    static char body[5 * PROMPT_BYTES];
    int returned = 0;
    for (int i = 0; i < SESSIONS; i++) {
        char worker[GV_WORLD_URL_BYTES] = "";
        gv_world_prompt(prompt, sizeof prompt, i);
        prompt[PROMPT_BYTES + (size_t)i * 331 + sessions[i].turns++ * 300] = '\0';
        /* One token is no sample of an engine's speed, so timing cannot move a session. */
        (void)snprintf(body, sizeof body,
                       "{\"max_tokens\":1,\"model\":\"mock-model\","
                       "\"messages\":[{\"role\":\"user\",\"content\":\"%s\"}]}",
                       prompt);
        struct gv_reply reply = gv_talk_ask(world.nodes[node].port, "POST", CHAT, JSON, body);
        CU_ASSERT_EQUAL(reply.status, 200);
        if (!gv_reply_header(&reply, "x-grapevine-prefill", worker, sizeof worker)) {
            CU_ASSERT(gv_reply_header(&reply, "x-grapevine-worker", worker, sizeof worker));
        }
        returned += strcmp(worker, sessions[i].worker) == 0;
        memcpy(sessions[i].worker, worker, sizeof worker);
    }
    CU_ASSERT(gv_world_await_idle(&world));
    for (size_t i = 0; i < world.node_count; i++) {
        GV_AWAIT(world.nodes[i].process.pid == 0 || entries(i) == entries(node));
    }
    return returned;
}

/* ---- restarts ---- */

static void expect_no_prompt_text(size_t node)
{
    static char saved[1 << 20];
    char prompt[PROMPT_BYTES];
    FILE *file = fopen(path_of(node, "/routing.state"), "rb");
    GV_ASSERT(file != NULL);
    size_t len = fread(saved, 1, sizeof saved, file);
    (void)fclose(file);
    GV_ASSERT(len < sizeof saved);
    for (size_t at = 0; at < len; at++) {
        if (saved[at] == '\0') {
            saved[at] = '\n';
        }
    }
    saved[len] = '\0';
    GV_ASSERT_CONTAINS(saved, "mock-model");
    gv_world_prompt(prompt, sizeof prompt, 0);
    for (size_t end = strlen(prompt); end >= 16; end -= 16) {
        prompt[end] = '\0';
        GV_ASSERT_LACKS(saved, prompt + end - 16);
    }
}

static void sessions_return_to_their_engines_after_a_restart_of_all_nodes(void)
{
    for (int has_pairs = 0; has_pairs <= 1; has_pairs++) {
        begin(has_pairs);
        start_all(2);
        (void)take_turns(0);
        long before = entries(0);
        stop(0);
        stop(1);
        expect_no_prompt_text(0);
        start_all(2);
        CU_ASSERT_EQUAL(entries(1), before);
        CU_ASSERT_EQUAL(take_turns(1), SESSIONS);
        gv_world_end(&world);
    }
}

static void start_without_mesh(void)
{
    world.node_count = 1;
    CU_ASSERT_FATAL(
        gv_world_launch(&world.nodes[0],
                        ARGS("--host", "127.0.0.1", "--port", "0", "--prometheus-host", "127.0.0.1",
                             "--prometheus-port", "0", "--decision-headers", "--threads", "1",
                             "--drain-settle-secs", "0", "--log-level", "debug"),
                        ARGS("--state-dir", path_of(0, ""), "--worker-urls", world.workers[0].url,
                             world.workers[1].url, world.workers[2].url)));
    CU_ASSERT_FATAL(gv_world_await_ready(&world));
}

static void a_node_without_a_mesh_survives_a_crash_by_its_periodic_file(void)
{
    begin(false);
    start_without_mesh();
    (void)take_turns(0);
    const char *log = world.nodes[0].process.log;
    int saved = gv_test_count_lines(log, "routing.saved");
    gv_test_skip_ms(60000);
    GV_AWAIT_THAT(gv_test_count_lines(log, "routing.saved"), >, saved);
    gv_process_kill(&world.nodes[0].process);
    start_without_mesh();
    CU_ASSERT_EQUAL(take_turns(0), SESSIONS);
    gv_world_end(&world);
}

static void restart_engines(void)
{
    for (size_t i = 0; i < world.worker_count; i++) {
        gv_process_kill(&world.workers[i].process);
        gv_world_restart_worker(&world, &world.workers[i]);
    }
}

static void engines_that_have_restarted_meanwhile_overrule_the_file(void)
{
    const char *const kinds[] = {"sglang", "vllm"};
    for (size_t i = 0; i < 2; i++) {
        world_number += 1;
        gv_world_init(&world, 1, ARGS("--kind", kinds[i]));
        start_all(1);
        (void)take_turns(0);
        stop(0);
        restart_engines();
        start_all(1);
        CU_ASSERT(logs(0, "routing.outdated"));
        GV_AWAIT_THAT(entries(0), ==, 0);
        gv_world_end(&world);
    }
}

static void an_old_file_takes_nothing_from_what_live_peers_know(void)
{
    begin(false);
    world.node_flags = ARGS("--health-check-interval-secs", "1");
    start_all(2);
    (void)take_turns(0);
    stop(1);
    restart_engines();
    GV_AWAIT_THAT(gv_test_count_lines(world.nodes[0].process.log, "worker.forgotten"), >=, 3);
    CU_ASSERT(gv_world_await_ready(&world));
    gv_test_skip_ms(2000); /* stamps are seconds */
    (void)take_turns(0);
    long known = entries(0);
    start(1);
    CU_ASSERT(gv_world_await_ready(&world) && logs(1, "routing.outdated"));
    GV_AWAIT(entries(0) == known && entries(1) == known);
    CU_ASSERT_EQUAL(take_turns(1), SESSIONS);
    gv_world_end(&world);
}

static void a_full_disk_leaves_the_last_file_and_a_torn_one_is_skipped(void)
{
    begin(false);
    start_all(1);
    (void)take_turns(0);
    stop(0);
    start_all(1);
    CU_ASSERT_EQUAL(symlink("/dev/full", path_of(0, "/routing.state.new")), 0);
    gv_test_skip_ms(60000);
    CU_ASSERT(logs(0, "routing.unsaved"));
    CU_ASSERT_EQUAL(take_turns(0), SESSIONS);
    gv_process_kill(&world.nodes[0].process);
    start_all(1);
    CU_ASSERT_EQUAL(take_turns(0), SESSIONS);
    stop(0);
    CU_ASSERT_EQUAL(truncate(path_of(0, "/routing.state"), 3000), 0);
    start_all(1);
    CU_ASSERT(logs(0, "routing.unrestored"));
    CU_ASSERT_EQUAL(entries(0), 0);
    gv_world_end(&world);
}

/* ---- tenants ---- */

/* The prompt is larger than the tenant's limit, so it passes only while nothing is spent. */
static int spend(size_t node)
{
    char prompt[PROMPT_BYTES];
    gv_world_prompt(prompt, sizeof prompt, 1);
    return gv_world_ask(&world.nodes[node], CHAT, gv_talk_bearer("sk-acme-0123456789"), prompt)
        .status;
}

static void a_tenants_limit_holds_over_restarts_for_its_minute(void)
{
    begin(false);
    world.node_flags =
        ARGS("--tenant-api-key", "acme:sk-acme-0123456789", "--tenant-token-limit", "acme=900");
    start(0);
    GV_AWAIT(gv_world_node_is_ready(&world.nodes[0]));
    uint64_t until_ms = gv_test_now_ms() + 60000;
    CU_ASSERT_EQUAL(spend(0), 200);
    stop(0);
    /* The first node has it from its file. Each of the others replaces the one before it. */
    for (size_t i = 0; i < 3; i++) {
        start(i);
        GV_AWAIT(gv_world_node_is_ready(&world.nodes[i]));
        if (i > 0) {
            stop(i - 1);
        }
        if (spend(i) != 429) {
            GV_ASSERT_THAT(gv_test_now_ms(), >=, until_ms);
        }
    }
    gv_test_skip_ms(60000);
    GV_AWAIT_THAT(spend(2), ==, 200);
    until_ms = gv_test_now_ms() + 59000;
    start(3);
    GV_AWAIT(gv_world_node_is_ready(&world.nodes[3]));
    stop(2);
    CU_ASSERT(logs(3, "member.left"));
    if (spend(3) != 429) {
        GV_ASSERT_THAT(gv_test_now_ms(), >=, until_ms);
    }
    gv_world_end(&world);
}

/* ---- clocks ---- */

static bool sees_offset(const struct gv_world_node *node, int64_t offset_ms)
{
    char name[64];
    (void)snprintf(name, sizeof name, "\"name\":\"%s\"", node->name);
    return labs(gv_world_number(&world.nodes[0], "/grapevine/v1/nodes", name, "clock_offset_ms") -
                offset_ms) < 15000;
}

/* The last node starts with a wrong clock, which is then set wrong the other way, and then right.
 */
static void check_wrong_clock(size_t last, bool has_pairs, int64_t error_ms)
{
    begin(has_pairs);
    start_all(last);
    (void)take_turns(0);
    gv_test_set_clock_error_ms(error_ms);
    setenv(GV_TEST_WRONG_CLOCK, "1", 1);
    start(last);
    unsetenv(GV_TEST_WRONG_CLOCK);
    CU_ASSERT(gv_world_await_ready(&world) && logs(last, "mesh.clock_compensated"));
    const int64_t errors_ms[] = {error_ms, -error_ms, 0};
    for (size_t i = 0; i < 3; i++) {
        gv_test_set_clock_error_ms(errors_ms[i]);
        CU_ASSERT_EQUAL(take_turns(last), SESSIONS);
        GV_AWAIT(sees_offset(&world.nodes[last], errors_ms[i]));
        CU_ASSERT_EQUAL(take_turns(0), SESSIONS);
    }
    CU_ASSERT(logs(last, "correction_ms=0"));
    CU_ASSERT_FALSE(gv_process_has_said(&world.nodes[0].process, "mesh.clock_compensated"));
    CU_ASSERT_EQUAL(gv_world_number(&world.nodes[0], "/grapevine/v1/status", "", "refused_stamps"),
                    0);
    gv_world_end(&world);
}

static void a_clock_that_is_an_hour_off_costs_no_session_its_cache(void)
{
    check_wrong_clock(2, false, -HOUR_MS);
    check_wrong_clock(1, true, HOUR_MS);
}

GV_VIRTUAL_SUITE("integration/warm_restart",
                 GV_CASE(sessions_return_to_their_engines_after_a_restart_of_all_nodes),
                 GV_CASE(a_node_without_a_mesh_survives_a_crash_by_its_periodic_file),
                 GV_CASE(engines_that_have_restarted_meanwhile_overrule_the_file),
                 GV_CASE(an_old_file_takes_nothing_from_what_live_peers_know),
                 GV_CASE(a_full_disk_leaves_the_last_file_and_a_torn_one_is_skipped),
                 GV_CASE(a_tenants_limit_holds_over_restarts_for_its_minute),
                 GV_CASE(a_clock_that_is_an_hour_off_costs_no_session_its_cache))
