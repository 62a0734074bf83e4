/*
 * test_silent_engines.c - engines that have stopped with their connections open. Requests move away
 * from them until the first byte of a response; from an engine that computes for long they do not.
 */
#include "support/harness.h"

static void expect_answer_of_other(int fd, const char *stopped)
{
    char worker[GV_WORLD_URL_BYTES] = "";
    struct gv_reply reply = gv_talk_read(fd);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT_TRUE(gv_reply_header(&reply, "x-grapevine-worker", worker, sizeof worker));
    CU_ASSERT_STRING_NOT_EQUAL(worker, stopped);
    close(fd);
}

/* With default settings. The engine is stopped until the requests are answered. */
static void waiting_and_new_requests_move_away_from_a_stopped_engine(void)
{
    struct gv_world_node *node = gv_world_start(&world, 2, NULL);
    char prompt[900];
    char home[GV_WORLD_URL_BYTES];
    gv_world_prompt(prompt, sizeof prompt, 1);
    CU_ASSERT_EQUAL(gv_world_chat(node, prompt, home, sizeof home), 200);
    struct gv_world_worker *stopped = gv_world_worker_at(&world, home);
    gv_process_signal(&stopped->process, SIGSTOP);
    int waiting = gv_world_send_chat(node, prompt, false);
    int streaming = gv_world_send_chat(node, prompt, true);
    expect_answer_of_other(waiting, home);
    expect_answer_of_other(streaming, home);
    GV_AWAIT(gv_talk_says_both(node->port, "/grapevine/v1/workers", "\"reason\":\"silent for ",
                               "not_ready"));
    expect_answer_of_other(gv_world_send_chat(node, prompt, false), home);
    gv_process_signal(&stopped->process, SIGCONT);
    CU_ASSERT_TRUE(gv_world_await_ready(&world)); /* no breaker was opened */
    gv_world_end(&world);
}

static void prefill_moves_away_from_a_stopped_engine(void)
{
    struct gv_world_worker *prefills[2];
    prefills[0] = gv_world_add_worker(&world, "prefill");
    prefills[1] = gv_world_add_worker(&world, "prefill");
    gv_world_add_worker(&world, "decode");
    struct gv_world_node *node = gv_world_add_ready_node(&world, NULL);
    char prompt[900];
    gv_world_prompt(prompt, sizeof prompt, 2);
    CU_ASSERT_EQUAL(gv_world_chat(node, prompt, NULL, 0), 200);
    struct gv_world_worker *home = prefills[gv_world_stat(prefills[0], "requests") > 0 ? 0 : 1];
    gv_process_signal(&home->process, SIGSTOP);
    CU_ASSERT_EQUAL(gv_world_chat(node, prompt, NULL, 0), 200);
    gv_process_signal(&home->process, SIGCONT);
    gv_world_end(&world);
}

/* Without another worker a request waits, and is answered when the engine goes on. */
static void request_waits_for_a_stopped_engine_that_is_the_only_one(void)
{
    static const char *const quick[] = {"--worker-silence-timeout-secs", "0.4", NULL};
    struct gv_world_node *node = gv_world_start(&world, 1, quick);
    gv_process_signal(&world.workers[0].process, SIGSTOP);
    int fd = gv_world_send_chat(node, "one moment", false);
    CU_ASSERT_TRUE(gv_world_await_load(node, world.workers[0].url, 1));
    gv_test_outlast_ms(1000);
    gv_process_signal(&world.workers[0].process, SIGCONT);
    CU_ASSERT_EQUAL(gv_talk_finish(fd).status, 200);
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "requests"), 1);
    CU_ASSERT_FALSE(gv_process_has_said(&node->process, "silent for"));
    gv_world_end(&world);
}

/* The engine computes for longer than the silence timeout, and answers other requests meanwhile. */
static void request_stays_at_an_engine_that_computes_for_long(void)
{
    static const char *const flags[] = {"--worker-silence-timeout-secs", "4", NULL};
    struct gv_world_node *node = gv_world_start(&world, 2, flags);
    char prompt[900];
    char home[GV_WORLD_URL_BYTES];
    char worker[GV_WORLD_URL_BYTES];
    gv_world_prompt(prompt, sizeof prompt, 1);
    CU_ASSERT_EQUAL(gv_world_chat(node, prompt, home, sizeof home), 200);
    gv_world_fault(gv_world_worker_at(&world, home), "{\"kind\":\"slow\",\"ms\":6000}");
    CU_ASSERT_EQUAL(gv_world_chat(node, prompt, worker, sizeof worker), 200);
    CU_ASSERT_STRING_EQUAL(worker, home);
    CU_ASSERT_EQUAL(gv_world_sum(&world, "requests"), 2);
    CU_ASSERT_FALSE(gv_process_has_said(&node->process, "silent for"));
    gv_world_end(&world);
}

/* ---- probes that time out ---- */

static atomic_int answered_count;

/* The health endpoint waits for the busy scheduler; other requests are answered. */
static bool reply_busy(struct gv_fake *fake, int fd)
{
    if (gv_fake_was_sent(fake, "GET /health")) {
        return gv_fake_never(fake, fd);
    }
    gv_fake_say(fd, "HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n");
    atomic_fetch_add(&answered_count, 1);
    return true;
}

/* A single failed probe would make the worker not ready. */
static void start_busy(gv_fake_fn reply, uint64_t busy_ms, uint64_t timeout_ms,
                       enum gv_worker_state state)
{
    gv_rig_init(&rig);
    atomic_store(&answered_count, 0);
    rig.config.worker_busy_ms = busy_ms;
    rig.config.health_timeout_ms = timeout_ms;
    rig.config.health_failure_threshold = 1;
    gv_rig_add_fake_as(&rig, reply, GV_POOL_REGULAR, state);
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
}

static void engine_that_answers_all_but_its_probe_stays_ready(void)
{
    start_busy(reply_busy, 3600000, 50, GV_WORKER_READY);
    GV_AWAIT_THAT(atomic_load(&answered_count), >=, 4);
    CU_ASSERT_EQUAL(atomic_load(&rig.opinions), 0);
    gv_rig_stop(&rig);
}

/* The engine has a time limit of its own for its health, as SGLang does. */
static bool reply_late(struct gv_fake *fake, int fd)
{
    if (gv_fake_was_sent(fake, "GET /health")) {
        gv_test_skip_ms(2100);
        gv_fake_say(fd, "HTTP/1.1 503 x\r\nContent-Length: 0\r\n\r\n");
        return true;
    }
    return reply_busy(fake, fd);
}

static void engine_whose_probe_fails_after_seconds_is_busy(void)
{
    start_busy(reply_late, 3600000, 60000, GV_WORKER_READY);
    GV_AWAIT_THAT(atomic_load(&answered_count), >, 0); /* the question after the probe */
    CU_ASSERT_EQUAL(atomic_load(&rig.opinions), 0);
    gv_rig_stop(&rig);
}

static void busy_engine_is_ready_for_a_router_that_has_just_started(void)
{
    start_busy(reply_busy, 3600000, 50, GV_WORKER_PENDING);
    GV_AWAIT_THAT(atomic_load(&rig.opinions), >, 0);
    const struct gv_registry_view *view = gv_registry_acquire(rig.registry);
    CU_ASSERT_EQUAL(view->workers[0].state, GV_WORKER_READY);
    gv_registry_release(rig.registry, view);
    gv_rig_stop(&rig);
}

static void engine_that_is_busy_for_too_long_is_not_ready(void)
{
    start_busy(reply_busy, 200, 50, GV_WORKER_READY);
    GV_AWAIT_THAT(atomic_load(&rig.opinions), >, 0);
    const struct gv_registry_view *view = gv_registry_acquire(rig.registry);
    CU_ASSERT_EQUAL(view->workers[0].state, GV_WORKER_NOT_READY);
    CU_ASSERT_STRING_EQUAL(view->workers[0].reason, "health probe: timeout");
    gv_registry_release(rig.registry, view);
    gv_rig_stop(&rig);
}

/* ---- an engine that answers nothing but its clients ---- */

static atomic_int probe_count;
static atomic_int question_count; /* for the models */
static atomic_bool has_served;
static bool serves_late; /* only while the question after the probe is open */

static bool reply_to_clients_only(struct gv_fake *fake, int fd)
{
    if (gv_fake_was_sent(fake, "POST ")) {
        return gv_fake_hello(fake, fd);
    }
    bool is_probe = gv_fake_was_sent(fake, "GET /health");
    if (atomic_fetch_add(is_probe ? &probe_count : &question_count, 1) > 0) {
        return gv_fake_never(fake, fd);
    }
    if (!is_probe || !serves_late) {
        bool holds;
        GV_POLL(holds, atomic_load(&has_served));
    }
    if (is_probe) {
        gv_test_skip_ms(2100);
        gv_fake_say(fd, "HTTP/1.1 503 x\r\nContent-Length: 0\r\n\r\n");
    }
    return is_probe;
}

/* The question after a probe has two seconds. An answer that came later proves nothing. */
static void engine_that_answers_only_its_clients_stays_ready(void)
{
    for (int late = 0; late <= 1; late++) {
        uint64_t begun_ms = gv_test_now_ms();
        serves_late = late == 1;
        atomic_store(&probe_count, 0);
        atomic_store(&question_count, 0);
        atomic_store(&has_served, false);
        start_busy(reply_to_clients_only, 3600000, 600000, GV_WORKER_READY);
        GV_AWAIT_THAT(atomic_load(serves_late ? &question_count : &probe_count), >, 0);
        gv_test_pause(); /* the clock of the loop counts milliseconds */
        struct gv_reply reply = gv_rig_chat(&rig);
        bool is_in_time = !serves_late || gv_test_now_ms() < begun_ms + 4000;
        atomic_store(&has_served, true);
        GV_AWAIT_THAT(atomic_load(&probe_count), >, 1);
        if (is_in_time) {
            CU_ASSERT_EQUAL(reply.status, 200);
            CU_ASSERT_EQUAL(atomic_load(&rig.opinions), 0);
        }
        gv_rig_stop(&rig);
    }
}

GV_VIRTUAL_SUITE("integration/silent_engines",
                 GV_CASE(waiting_and_new_requests_move_away_from_a_stopped_engine),
                 GV_CASE(prefill_moves_away_from_a_stopped_engine),
                 GV_CASE(request_waits_for_a_stopped_engine_that_is_the_only_one),
                 GV_CASE(request_stays_at_an_engine_that_computes_for_long),
                 GV_CASE(engine_that_answers_all_but_its_probe_stays_ready),
                 GV_CASE(engine_whose_probe_fails_after_seconds_is_busy),
                 GV_CASE(busy_engine_is_ready_for_a_router_that_has_just_started),
                 GV_CASE(engine_that_is_busy_for_too_long_is_not_ready),
                 GV_CASE(engine_that_answers_only_its_clients_stays_ready))
