/*
 * test_worker_verbs.c - an operator adds, drains and removes workers with vinectl, and restarts
 * nodes in between.
 */
#include "vinectl_run.h"

#include <sys/stat.h>

static struct gv_world_node *const a = &world.nodes[0];
static struct gv_world_node *const b = &world.nodes[1];
static char state_dirs[2][200];

static const char *const *with_state(const struct gv_world_node *node)
{
    static const char *flags[] = {"--state-dir", NULL, NULL};
    flags[1] = state_dirs[node - a];
    return flags;
}

static void begin(int worker_count, int node_count, const char *const *node_flags,
                  const char *const *worker_flags)
{
    static int number;
    world = (struct gv_world){.node_flags = node_flags, .worker_flags = worker_flags};
    for (int i = 0; i < worker_count; i++) {
        (void)gv_world_add_worker(&world, "regular");
    }
    for (int i = 0; i < node_count; i++) {
        snprintf(state_dirs[i], sizeof state_dirs[i], "%s/state-%d", gv_test_folder(), number++);
        (void)gv_world_add_node(&world, with_state(&world.nodes[i]));
    }
    CU_ASSERT_TRUE_FATAL(gv_world_await_members(&world, node_count));
    for (int i = 0; i < worker_count; i++) {
        CU_ASSERT_EQUAL(run(a->port, ARGS("workers", "wait", world.workers[i].url, "--for=ready")),
                        0);
    }
}

static int verb(struct gv_world_node *node, const char *name, const char *url)
{
    return run(node->port, ARGS("workers", name, url));
}

static void restart(struct gv_world_node *node, const char *const *flags)
{
    CU_ASSERT_EQUAL(gv_process_stop(&node->process), 0);
    CU_ASSERT_TRUE_FATAL(gv_world_restart_node(&world, node, flags));
}

static bool lists(struct gv_world_node *node, const char *text)
{
    (void)run(node->port, ARGS("workers", "-o", "json"));
    return printed("\"workers\"") && strstr(all, text) != NULL;
}

/* A request that stays at the only worker until its connection is closed. */
static int hold_request(struct gv_world_node *node)
{
    gv_world_fault(&world.workers[0], "{\"kind\":\"hang_before_head\"}");
    int fd = gv_world_send_chat(node, "hello", true);
    CU_ASSERT_TRUE_FATAL(gv_world_await_load(a, world.workers[0].url, 1));
    return fd;
}

static void removed_worker_is_listed_as_draining_until_no_node_has_a_request_there(void)
{
    struct gv_process waiter;
    char endpoint[32];
    begin(1, 2, NULL, NULL);
    const char *url = world.workers[0].url;
    int fd = hold_request(b);
    CU_ASSERT_EQUAL(gv_world_remove_worker(a, url), 202);
    snprintf(endpoint, sizeof endpoint, ":%u", (unsigned)a->port);
    CU_ASSERT_TRUE_FATAL(gv_process_start(
        &waiter, "waiter", ARGS("vinectl", "--endpoint", endpoint, "workers", "remove", url)));
    CU_ASSERT_TRUE(gv_process_await(&waiter, "waiting: 1 request is in flight", NULL, 0));
    CU_ASSERT_TRUE(lists(a, "\"status\": \"draining\""));
    CU_ASSERT_TRUE(printed("\"in_flight\": 1"));
    CU_ASSERT_EQUAL(verb(a, "undrain", url), 2);
    close(fd);
    CU_ASSERT_EQUAL(gv_process_wait(&waiter), 0);
    CU_ASSERT_TRUE(gv_process_has_said(&waiter, "the engine may be stopped"));
    CU_ASSERT_FALSE(lists(b, url));
    gv_world_end(&world);
}

static void drained_worker_gets_no_request_from_any_node_until_it_is_undrained(void)
{
    begin(1, 2, ARGS("--disable-retries"), NULL);
    const char *url = world.workers[0].url;
    int fd = hold_request(b);
    CU_ASSERT_EQUAL(run(a->port, ARGS("workers", "drain", url, "--timeout=0.1")), 124);
    CU_ASSERT_TRUE(said("do not stop"));
    close(fd);
    CU_ASSERT_EQUAL(verb(b, "wait", url), 0);
    CU_ASSERT_TRUE(said("the engine may be stopped"));
    CU_ASSERT_EQUAL(gv_world_chat(b, "hello", NULL, 0), 503);
    gv_process_kill(&world.workers[0].process);
    world.worker_flags = ARGS("--model", "next-model");
    gv_world_restart_worker(&world, &world.workers[0]);
    CU_ASSERT_EQUAL(verb(b, "undrain", url), 0);
    CU_ASSERT_TRUE(lists(a, "next-model"));
    CU_ASSERT_EQUAL(gv_world_chat(a, "hello", NULL, 0), 503); /* for the model that has gone */
    CU_ASSERT_EQUAL(gv_talk_status(a->port, "POST", "/v1/completions",
                                   "Content-Type: application/json\r\n",
                                   "{\"model\":\"next-model\",\"prompt\":\"hello\"}"),
                    200);
    gv_world_end(&world);
}

static void drained_worker_hands_a_long_stream_over(void)
{
    static char seen[16384];
    begin(1, 1, ARGS("--drain-timeout-secs", "0.1"), NULL);
    gv_world_fault(&world.workers[0], "{\"kind\":\"hang_mid_stream\",\"after_bytes\":600}");
    int fd = gv_world_send_chat(a, "hello", true);
    CU_ASSERT_TRUE(gv_talk_read_until(fd, "data:", seen, sizeof seen));
    CU_ASSERT_EQUAL(verb(a, "add", gv_world_add_worker(&world, "regular")->url), 0);
    CU_ASSERT_EQUAL(verb(a, "drain", world.workers[0].url), 0);
    CU_ASSERT_TRUE(gv_talk_read_until(fd, "[DONE]", seen, sizeof seen));
    GV_ASSERT_LACKS(seen, "error");
    CU_ASSERT_EQUAL(run(a->port, ARGS("workers")), 0); /* a drained worker is no fault */
    CU_ASSERT_EQUAL(run(a->port, ARGS("status")), 0);
    close(fd);
    gv_world_end(&world);
}

static void configured_workers_stay_removed_and_drained_over_restarts(void)
{
    /* One node knows it from its disk; of two, the one without a disk hears it from the other. */
    for (int node_count = 1; node_count <= 2; node_count++) {
        begin(2, node_count, NULL, NULL);
        const char *removed = world.workers[0].url;
        CU_ASSERT_EQUAL(verb(a, "remove", removed), 0);
        CU_ASSERT_EQUAL(verb(a, "drain", world.workers[1].url), 0);
        restart(a, node_count == 1 ? with_state(a) : NULL);
        CU_ASSERT_TRUE(gv_process_await(&a->process, "worker.stays_removed", NULL, 0));
        CU_ASSERT_EQUAL(verb(a, "wait", world.workers[1].url), 0);
        CU_ASSERT_TRUE(said("drained: "));
        CU_ASSERT_TRUE(gv_world_await_load(a, removed, -1));
        CU_ASSERT_EQUAL(verb(a, "add", removed), 0);
        restart(a, node_count == 1 ? with_state(a) : NULL);
        CU_ASSERT_EQUAL(run(a->port, ARGS("workers", "wait", removed, "--for=ready")), 0);
        gv_world_end(&world);
    }
}

static void added_worker_survives_a_restart_with_its_fields_and_key(void)
{
    static struct gv_world outside;
    char text[300];
    struct stat about;
    begin(0, 1, NULL, NULL);
    const char *url = gv_world_add_worker(&outside, "regular")->url;
    snprintf(text, sizeof text, "key-file=%s/key", gv_test_folder());
    gv_test_write(strchr(text, '=') + 1, "engine-key\n");
    CU_ASSERT_EQUAL(run(a->port, ARGS("workers", "add", url, text, "priority=7", "label=zone=a\"b",
                                      "model=mock-model", "model=alias")),
                    0);
    restart(a, with_state(a));
    CU_ASSERT_EQUAL(run(a->port, ARGS("workers", "wait", url, "--for=ready")), 0);
    CU_ASSERT_EQUAL(gv_world_chat(a, "hello", NULL, 0), 200);
    CU_ASSERT_TRUE(gv_world_was_sent(&outside.workers[0], "Bearer engine-key"));
    CU_ASSERT_TRUE(lists(a, "\"priority\": 7") && printed("a\\\"b") && printed("alias"));
    snprintf(text, sizeof text, "%s/workers.json", state_dirs[0]);
    CU_ASSERT_EQUAL(stat(text, &about), 0);
    CU_ASSERT_EQUAL((about.st_mode & 0777), 0600);
    gv_world_end(&world);
    gv_world_end(&outside);
}

static void node_that_was_down_does_not_bring_a_removed_worker_back(void)
{
    static struct gv_world outside;
    begin(0, 2, NULL, NULL);
    const char *url = gv_world_add_worker(&outside, "regular")->url;
    CU_ASSERT_EQUAL(verb(a, "add", url), 0);
    CU_ASSERT_EQUAL(gv_process_stop(&b->process), 0);
    CU_ASSERT_EQUAL(verb(a, "remove", url), 0);
    CU_ASSERT_EQUAL(gv_process_stop(&a->process), 0);
    CU_ASSERT_TRUE_FATAL(gv_world_restart_node(&world, b, with_state(b)));
    CU_ASSERT_TRUE(lists(b, url)); /* every node saves it */
    CU_ASSERT_TRUE_FATAL(gv_world_restart_node(&world, a, with_state(a)));
    CU_ASSERT_TRUE(gv_process_await(&b->process, "worker.gone", NULL, 0));
    CU_ASSERT_FALSE(lists(a, url));
    gv_world_end(&world);
    gv_world_end(&outside);
}

static void verbs_take_all_ranks_of_an_engine(void)
{
    begin(1, 1, ARGS("--dp-aware"), ARGS("--dp-size", "2"));
    const char *url = world.workers[0].url;
    CU_ASSERT_EQUAL(verb(a, "drain", url), 0);
    restart(a, with_state(a));
    CU_ASSERT_TRUE(gv_process_await(&a->process, "worker.gone", NULL, 0)); /* for its ranks */
    CU_ASSERT_EQUAL(verb(a, "wait", url), 0);
    CU_ASSERT_TRUE(lists(a, "@1"));
    CU_ASSERT_EQUAL(verb(a, "remove", url), 0);
    restart(a, with_state(a));
    CU_ASSERT_TRUE(gv_process_await(&a->process, "worker.stays_removed", NULL, 0));
    CU_ASSERT_EQUAL(verb(a, "add", url), 0);
    CU_ASSERT_TRUE(lists(a, "@1"));
    gv_world_end(&world);
}

static void unusable_file_is_set_aside_and_the_node_starts(void)
{
    static const char *const texts[] = {"{\"version\": 1, \"rec",
                                        "{\"version\": 2, \"records\": []}"};
    char path[300];
    begin(0, 1, NULL, NULL);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        snprintf(path, sizeof path, "%s/workers.json", state_dirs[0]);
        gv_test_write(path, texts[i]);
        restart(a, with_state(a));
        CU_ASSERT_TRUE(gv_process_has_said(&a->process, "workers.unrestored"));
        snprintf(path, sizeof path, "%s/workers.json.unusable", state_dirs[0]);
        CU_ASSERT_EQUAL(remove(path), 0);
    }
    snprintf(path, sizeof path, "%s/workers.json", state_dirs[0]);
    gv_test_write(
        path,
        "{\"version\": 1, \"records\": [7, {\"api_key\": \"\"}, {\"url\": 1, \"models\": [2]}]}");
    restart(a, with_state(a));
    CU_ASSERT_TRUE(gv_process_has_said(&a->process, "records=3 refused=3"));
    gv_world_end(&world);
}

static void mistakes_are_named(void)
{
    char other[100];
    begin(1, 1, NULL, NULL);
    snprintf(other, sizeof other, "%s/other", world.workers[0].url);
    CU_ASSERT_EQUAL(verb(a, "add", world.workers[0].url + strlen("http://")), 2);
    CU_ASSERT(said("already"));
    CU_ASSERT_EQUAL(verb(a, "drain", other), 2);
    CU_ASSERT(said("no such worker"));
    CU_ASSERT_EQUAL(verb(a, "drain", "engine"), 2);
    CU_ASSERT(said("'engine' is not a URL"));
    CU_ASSERT_EQUAL(verb(a, "pause", other), 2);
    CU_ASSERT(said("usage"));
    CU_ASSERT_EQUAL(run(a->port, ARGS("workers", "add", other, "cost=much")), 2);
    CU_ASSERT(said("cost=much"));
    CU_ASSERT_EQUAL(run(a->port, ARGS("workers", "add", other, "pool=x")), 2);
    CU_ASSERT(said("prefill or decode"));
    gv_world_end(&world);
}

GV_VIRTUAL_SUITE("integration/worker_verbs",
                 GV_CASE(removed_worker_is_listed_as_draining_until_no_node_has_a_request_there),
                 GV_CASE(drained_worker_gets_no_request_from_any_node_until_it_is_undrained),
                 GV_CASE(drained_worker_hands_a_long_stream_over),
                 GV_CASE(configured_workers_stay_removed_and_drained_over_restarts),
                 GV_CASE(added_worker_survives_a_restart_with_its_fields_and_key),
                 GV_CASE(node_that_was_down_does_not_bring_a_removed_worker_back),
                 GV_CASE(verbs_take_all_ranks_of_an_engine),
                 GV_CASE(unusable_file_is_set_aside_and_the_node_starts),
                 GV_CASE(mistakes_are_named))
