/*
 * test_probe.c - health checks of workers, against fake engines.
 */
#include "engines/health_check.h"
#include "support/harness.h"

static atomic_int engine_role; /* 0: regular, 1: decode */
static atomic_int boot_id;
static atomic_int
    run_evidence;            /* what tells restarts: 0 boot id, 1 uptime, 2 prompt tokens, 3 seed */
static atomic_int run_value; /* of the uptime, the prompt tokens or the seed */
static atomic_bool other_model;

static bool reply_as_engine(struct gv_fake *fake, int fd)
{
    char body[512] = "{}";
    if (gv_fake_was_sent(fake, "GET /v1/models ")) {
        snprintf(body, sizeof body,
                 "{\"object\":\"list\",\"data\":[{\"id\":\"%s\",\"owned_by\":\"sglang\"}]}",
                 atomic_load(&other_model) ? "mistral" : "llama");
    } else if (gv_fake_was_sent(fake, "GET /server_info ")) {
        snprintf(
            body, sizeof body,
            "{\"disaggregation_mode\":\"%s\",\"max_total_num_tokens\":4000,\"boot_id\":\"b%d\"}",
            atomic_load(&engine_role) == 1 ? "decode" : "null", atomic_load(&boot_id));
    }
    bool of_info = gv_fake_was_sent(fake, "GET /server_info ");
    if (of_info && atomic_load(&run_evidence) == 1) {
        snprintf(body, sizeof body, "{\"tp_size\":1,\"uptime_seconds\":%d}",
                 atomic_load(&run_value));
    } else if (of_info && atomic_load(&run_evidence) == 3) {
        snprintf(body, sizeof body, "{\"tp_size\":1,\"random_seed\":%d}", atomic_load(&run_value));
    } else if (of_info && atomic_load(&run_evidence) == 2) {
        snprintf(body, sizeof body, "{\"tp_size\":1}");
    } else if (gv_fake_was_sent(fake, "GET /metrics ") && atomic_load(&run_evidence) == 2) {
        snprintf(body, sizeof body, "sglang:prompt_tokens_total{m=\"a\"} %d\n",
                 atomic_load(&run_value));
    }
    gv_fake_answer_json(fd, body);
    return true;
}

/* Start a rig that probes one regular engine, and wait until its worker is ready. */
static struct gv_fake *start_ready(void)
{
    gv_rig_init(&rig);
    atomic_store(&engine_role, 0);
    struct gv_fake *fake =
        gv_rig_add_fake_as(&rig, reply_as_engine, GV_POOL_REGULAR, GV_WORKER_PENDING);
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    GV_AWAIT(gv_rig_has_state(&rig, fake->url, GV_WORKER_READY));
    return fake;
}

static void worker_becomes_ready_with_metadata_and_its_restart_is_noticed(void)
{
    start_ready();
    const struct gv_registry_view *view = gv_registry_acquire(rig.registry);
    CU_ASSERT_STRING_EQUAL(view->workers[0].models[0], "llama");
    CU_ASSERT_EQUAL(view->workers[0].capacity_tokens, 4000);
    CU_ASSERT_STRING_EQUAL(view->workers[0].runtime, "sglang");
    gv_registry_release(rig.registry, view);
    CU_ASSERT_EQUAL(atomic_load(&rig.published), 0);
    atomic_fetch_add(&boot_id, 1); /* the engine restarts */
    GV_AWAIT_THAT(atomic_load(&rig.published), >, 0);
    gv_rig_stop(&rig);
}

static atomic_int health_count;

static bool reply_as_counted_engine(struct gv_fake *fake, int fd)
{
    bool of_health = gv_fake_was_sent(fake, "GET /health ");
    atomic_fetch_add(&health_count, of_health ? 1 : 0);
    return reply_as_engine(fake, fd);
}

/* The engine is probed once for all of its ranks. */
static void ranks_of_one_engine_are_probed_once_and_change_state_together(void)
{
    char urls[4][GV_WORKER_URL_MAX];
    gv_rig_init(&rig);
    atomic_store(&engine_role, 0);
    atomic_store(&health_count, 0);
    struct gv_fake *fake = gv_fake_start(reply_as_counted_engine);
    for (int i = 0; i < 4; i++) {
        snprintf(urls[i], sizeof urls[i], "%s@%d", fake->url, i);
        gv_rig_add_worker(&rig, urls[i], GV_POOL_REGULAR, GV_WORKER_PENDING);
    }
    rig.config.health_interval_ms = 1000000;
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    for (int i = 0; i < 4; i++) {
        GV_AWAIT(gv_rig_has_state(&rig, urls[i], GV_WORKER_READY));
    }
    CU_ASSERT_EQUAL(atomic_load(&health_count), 2); /* the success threshold */
    const struct gv_registry_view *view = gv_registry_acquire(rig.registry);
    for (int i = 0; i < 4; i++) {
        CU_ASSERT_STRING_EQUAL(view->workers[i].models[0], "llama");
        CU_ASSERT_STRING_EQUAL(view->workers[i].runtime, "sglang");
    }
    uint32_t last = view->workers[3].index;
    gv_registry_release(rig.registry, view);
    GV_AWAIT_THAT(atomic_load(&rig.opinions), ==, 4); /* they follow the registry */
    gv_fake_stop_all();
    gv_load_suspect(rig.load, last); /* a loop could not connect to the last rank */
    for (int i = 0; i < 4; i++) {
        GV_AWAIT(gv_rig_has_state(&rig, urls[i], GV_WORKER_NOT_READY));
    }
    gv_rig_stop(&rig);
}

static void add_with(const char *url, struct gv_worker_health health)
{
    struct gv_worker worker = {.pool = GV_POOL_REGULAR,
                               .state = GV_WORKER_PENDING,
                               .source = GV_SOURCE_API,
                               .bootstrap_port = -1,
                               .cost = 1,
                               .health = health};
    snprintf(worker.url, sizeof worker.url, "%s", url);
    CU_ASSERT_EQUAL_FATAL(gv_registry_put(rig.registry, &worker), GV_OK);
}

/* The settings of a registration go before the options. A worker without probes counts as ready. */
static void health_settings_of_a_registration_override_the_options(void)
{
    gv_rig_init(&rig);
    atomic_store(&engine_role, 0);
    atomic_store(&health_count, 0);
    struct gv_fake *fake = gv_fake_start(reply_as_counted_engine);
    const char *dead_url = gv_test_dead_url();
    add_with(fake->url, (struct gv_worker_health){.success_threshold = 4, .interval_ms = 1000000});
    add_with(dead_url, (struct gv_worker_health){.is_off = true});
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    GV_AWAIT(gv_rig_has_state(&rig, fake->url, GV_WORKER_READY));
    GV_AWAIT(gv_rig_has_state(&rig, dead_url, GV_WORKER_READY));
    CU_ASSERT_EQUAL(atomic_load(&health_count), 4); /* the option says 2 */
    gv_rig_stop(&rig);
}

/* A value that grows belongs to the same run. One that went back means a restart, and an empty
 * cache. */
static void uptime_or_prompt_tokens_that_go_back_mean_a_restart(void)
{
    for (int kind = 1; kind <= 2; kind++) {
        atomic_store(&run_evidence, kind);
        atomic_store(&run_value, 100);
        struct gv_fake *fake = start_ready();
        atomic_store(&run_value, 200);
        int asked = atomic_load(&fake->request_count) + 10;
        GV_AWAIT_THAT(atomic_load(&fake->request_count), >=, asked); /* two health checks */
        CU_ASSERT_EQUAL(atomic_load(&rig.published), 0);
        atomic_store(&run_value, 50);
        GV_AWAIT_THAT(atomic_load(&rig.published), >=, 1);
        gv_rig_stop(&rig);
    }
    atomic_store(&run_evidence, 0);
}

/* SGLang says nothing else that differs from run to run, unless its metrics are switched on. */
static void another_random_seed_means_a_restart(void)
{
    atomic_store(&run_evidence, 3);
    atomic_store(&run_value, 100);
    struct gv_fake *fake = start_ready();
    int asked = atomic_load(&fake->request_count) + 10;
    GV_AWAIT_THAT(atomic_load(&fake->request_count), >=, asked); /* two health checks */
    CU_ASSERT_EQUAL(atomic_load(&rig.published), 0);
    atomic_store(&run_value, 101);
    GV_AWAIT_THAT(atomic_load(&rig.published), >=, 1);
    gv_rig_stop(&rig);
    atomic_store(&run_evidence, 0);
}

/* Ready workers are probed rarely, but one that a loop could not connect to is probed at once. */
static void failed_connection_causes_a_probe_at_once(void)
{
    gv_rig_init(&rig);
    atomic_store(&engine_role, 0);
    struct gv_fake *fake =
        gv_rig_add_fake_as(&rig, reply_as_engine, GV_POOL_REGULAR, GV_WORKER_PENDING);
    gv_rig_probe(&rig);
    rig.config.health_interval_ms = 1000000;
    gv_rig_start(&rig);
    GV_AWAIT(gv_rig_has_state(&rig, fake->url, GV_WORKER_READY));
    int asked = atomic_load(&fake->request_count) + 1;
    gv_load_suspect(rig.load, 0);
    GV_AWAIT_THAT(atomic_load(&fake->request_count), >=, asked);
    gv_rig_stop(&rig);
}

static bool serves_only_the_new_model(void)
{
    const struct gv_registry_view *view = gv_registry_acquire(rig.registry);
    bool does = view->workers[0].model_count == 1 &&
                strcmp(view->workers[0].models[0], "mistral") == 0 &&
                view->workers[0].state == GV_WORKER_READY;
    gv_registry_release(rig.registry, view);
    return does;
}

static void worker_with_a_changed_model_serves_only_the_new_one(void)
{
    atomic_store(&other_model, false);
    start_ready();
    atomic_store(&other_model, true);
    GV_AWAIT(serves_only_the_new_model());
    gv_rig_stop(&rig);
    atomic_store(&other_model, false);
}

static void worker_with_a_contradicting_role_is_refused(void)
{
    gv_rig_init(&rig);
    atomic_store(&engine_role, 1);
    struct gv_fake *fake =
        gv_rig_add_fake_as(&rig, reply_as_engine, GV_POOL_PREFILL, GV_WORKER_PENDING);
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    GV_AWAIT(gv_rig_has_state(&rig, fake->url, GV_WORKER_REFUSED));
    const struct gv_registry_view *view = gv_registry_acquire(rig.registry);
    GV_ASSERT_CONTAINS(view->workers[0].reason, "prefill");
    GV_ASSERT_CONTAINS(view->workers[0].reason, "decode");
    gv_registry_release(rig.registry, view);
    gv_rig_stop(&rig);
}

static void failing_worker_is_not_ready_and_is_probed_forever(void)
{
    gv_rig_init(&rig);
    atomic_store(&engine_role, 0);
    struct gv_fake *fake =
        gv_rig_add_fake_as(&rig, gv_fake_busy, GV_POOL_REGULAR, GV_WORKER_PENDING);
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    GV_AWAIT(gv_rig_has_state(&rig, fake->url, GV_WORKER_NOT_READY));
    int before = atomic_load(&fake->request_count);
    GV_AWAIT_THAT(atomic_load(&fake->request_count), >=, before + 3);
    gv_rig_stop(&rig);
}

/* Also when that happens between two ticks of the probe. */
static void worker_registered_again_becomes_ready_again(void)
{
    gv_rig_init(&rig);
    rig.config.health_interval_ms = 3600000;
    atomic_store(&engine_role, 0);
    struct gv_fake *fake = gv_fake_start(reply_as_engine);
    gv_rig_add_worker(&rig, fake->url, GV_POOL_REGULAR, GV_WORKER_PENDING);
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    for (int i = 0; i < 3; i++) {
        GV_AWAIT(gv_rig_has_state(&rig, fake->url, GV_WORKER_READY));
        CU_ASSERT_EQUAL(gv_registry_remove(rig.registry, gv_slice_text(fake->url)), GV_OK);
        gv_rig_add_worker(&rig, fake->url, GV_POOL_REGULAR, GV_WORKER_PENDING);
    }
    GV_AWAIT(gv_rig_has_state(&rig, fake->url, GV_WORKER_READY));
    gv_rig_stop(&rig);
}

/* Listens, so that the kernel accepts every connection, but never answers. */
static int listen_and_hang(char *url, size_t size)
{
    uint16_t port;
    int listener = gv_talk_listen(4096, &port);
    snprintf(url, size, "http://127.0.0.1:%u", (unsigned)port);
    return listener;
}

/* The number of probes in progress is limited, and those that hang could take every place again. */
static void engines_that_hang_do_not_block_probes_of_others(void)
{
    char url[64];
    char good[80];
    gv_rig_init(&rig);
    atomic_store(&engine_role, 0);
    rig.config.health_timeout_ms = 1000;
    rig.config.health_interval_ms = 10;
    struct gv_fake *fake = gv_fake_start(reply_as_engine);
    int listener = listen_and_hang(url, sizeof url);
    for (int i = 0; i < 3 * (int)GV_HEALTH_CHECK_ACTIVE_MAX; i++) {
        char of_one[80];
        snprintf(of_one, sizeof of_one, "%s/%d", url, i);
        gv_rig_add_worker(&rig, of_one, GV_POOL_REGULAR, GV_WORKER_PENDING);
    }
    snprintf(good, sizeof good, "http://localhost:%u", (unsigned)fake->port); /* last in the view */
    gv_rig_add_worker(&rig, good, GV_POOL_REGULAR, GV_WORKER_PENDING);
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    GV_AWAIT(gv_rig_has_state(&rig, good, GV_WORKER_READY));
    gv_rig_stop(&rig);
    close(listener);
}

GV_VIRTUAL_SUITE("integration/probe",
                 GV_CASE(health_settings_of_a_registration_override_the_options),
                 GV_CASE(ranks_of_one_engine_are_probed_once_and_change_state_together),
                 GV_CASE(engines_that_hang_do_not_block_probes_of_others),
                 GV_CASE(worker_registered_again_becomes_ready_again),
                 GV_CASE(worker_becomes_ready_with_metadata_and_its_restart_is_noticed),
                 GV_CASE(worker_with_a_changed_model_serves_only_the_new_one),
                 GV_CASE(worker_with_a_contradicting_role_is_refused),
                 GV_CASE(uptime_or_prompt_tokens_that_go_back_mean_a_restart),
                 GV_CASE(another_random_seed_means_a_restart),
                 GV_CASE(failed_connection_causes_a_probe_at_once),
                 GV_CASE(failing_worker_is_not_ready_and_is_probed_forever))
