/*
 * test_probe.c - health checks of workers, against fake engines.
 */
#include "engines/health_check.h"
#include "support/replies.h"
#include "support/suite.h"
#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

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
    char answer[1024];
    snprintf(answer, sizeof answer,
             "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: %zu\r\n\r\n%s",
             strlen(body), body);
    gv_fake_say(fd, answer);
    return true;
}

struct wanted {
    struct gv_rig *rig;
    const char *url;
    enum gv_worker_state state;
};

static bool has_state(void *owner)
{
    struct wanted *wanted = owner;
    const struct gv_registry_view *view = gv_registry_acquire(wanted->rig->registry);
    const struct gv_worker *worker = gv_registry_find(view, gv_slice_text(wanted->url));
    bool is = worker != NULL && worker->state == wanted->state;
    gv_registry_release(wanted->rig->registry, view);
    return is;
}

static bool was_published(void *owner)
{
    struct gv_rig *rig = owner;
    return atomic_load(&rig->published) > 0;
}

static void worker_becomes_ready_with_metadata_and_its_restart_is_noticed(void)
{
    struct gv_rig rig;
    struct gv_fake fake;
    gv_rig_init(&rig);
    atomic_store(&engine_role, 0);
    gv_fake_start(&fake, reply_as_engine);
    gv_rig_add_worker(&rig, fake.url, GV_POOL_REGULAR, GV_WORKER_PENDING);
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    struct wanted ready = {&rig, fake.url, GV_WORKER_READY};
    CU_ASSERT(gv_test_await(has_state, &ready, 0));
    const struct gv_registry_view *view = gv_registry_acquire(rig.registry);
    CU_ASSERT_STRING_EQUAL(view->workers[0].models[0], "llama");
    CU_ASSERT_EQUAL(view->workers[0].capacity_tokens, 4000);
    CU_ASSERT_STRING_EQUAL(view->workers[0].runtime, "sglang");
    gv_registry_release(rig.registry, view);
    CU_ASSERT_EQUAL(atomic_load(&rig.published), 0);
    atomic_fetch_add(&boot_id, 1); /* the engine restarts */
    CU_ASSERT(gv_test_await(was_published, &rig, 0));
    gv_rig_stop(&rig);
    gv_fake_stop(&fake);
}

static atomic_int health_count;

static bool reply_as_counted_engine(struct gv_fake *fake, int fd)
{
    bool of_health = gv_fake_was_sent(fake, "GET /health ");
    atomic_fetch_add(&health_count, of_health ? 1 : 0);
    return reply_as_engine(fake, fd);
}

static bool has_four_opinions(void *owner)
{
    return atomic_load(&((struct gv_rig *)owner)->opinions) == 4;
}

/* The engine is probed once for all of its ranks. */
static void ranks_of_one_engine_are_probed_once_and_change_state_together(void)
{
    struct gv_rig rig;
    struct gv_fake fake;
    char urls[4][GV_WORKER_URL_MAX];
    gv_rig_init(&rig);
    atomic_store(&engine_role, 0);
    atomic_store(&health_count, 0);
    gv_fake_start(&fake, reply_as_counted_engine);
    for (int i = 0; i < 4; i++) {
        snprintf(urls[i], sizeof urls[i], "%s@%d", fake.url, i);
        gv_rig_add_worker(&rig, urls[i], GV_POOL_REGULAR, GV_WORKER_PENDING);
    }
    rig.config.health_interval_ms = 1000000;
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    for (int i = 0; i < 4; i++) {
        struct wanted ready = {&rig, urls[i], GV_WORKER_READY};
        CU_ASSERT(gv_test_await(has_state, &ready, 0));
    }
    CU_ASSERT_EQUAL(atomic_load(&health_count), 2); /* the success threshold */
    const struct gv_registry_view *view = gv_registry_acquire(rig.registry);
    for (int i = 0; i < 4; i++) {
        CU_ASSERT_STRING_EQUAL(view->workers[i].models[0], "llama");
        CU_ASSERT_STRING_EQUAL(view->workers[i].runtime, "sglang");
    }
    uint32_t last = view->workers[3].index;
    gv_registry_release(rig.registry, view);
    CU_ASSERT(gv_test_await(has_four_opinions, &rig, 0)); /* they follow the registry */
    gv_fake_stop(&fake);
    gv_load_suspect(rig.load, last); /* a loop could not connect to the last rank */
    for (int i = 0; i < 4; i++) {
        struct wanted not_ready = {&rig, urls[i], GV_WORKER_NOT_READY};
        CU_ASSERT(gv_test_await(has_state, &not_ready, 0));
    }
    gv_rig_stop(&rig);
}

static void add_with(struct gv_rig *rig, const char *url, struct gv_worker_health health)
{
    struct gv_worker worker = {.pool = GV_POOL_REGULAR,
                               .state = GV_WORKER_PENDING,
                               .source = GV_SOURCE_API,
                               .bootstrap_port = -1,
                               .cost = 1,
                               .health = health};
    snprintf(worker.url, sizeof worker.url, "%s", url);
    CU_ASSERT_EQUAL_FATAL(gv_registry_put(rig->registry, &worker), GV_OK);
}

/* The settings of a registration go before the options. A worker without probes counts as ready. */
static void health_settings_of_a_registration_override_the_options(void)
{
    struct gv_rig rig;
    struct gv_fake fake;
    struct gv_fake dead;
    gv_rig_init(&rig);
    atomic_store(&engine_role, 0);
    atomic_store(&health_count, 0);
    gv_fake_start(&fake, reply_as_counted_engine);
    gv_fake_start(&dead, gv_fake_busy);
    gv_fake_stop(&dead);
    add_with(&rig, fake.url,
             (struct gv_worker_health){.success_threshold = 4, .interval_ms = 1000000});
    add_with(&rig, dead.url, (struct gv_worker_health){.is_off = true});
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    struct wanted ready = {&rig, fake.url, GV_WORKER_READY};
    struct wanted unprobed = {&rig, dead.url, GV_WORKER_READY};
    CU_ASSERT(gv_test_await(has_state, &ready, 0));
    CU_ASSERT(gv_test_await(has_state, &unprobed, 0));
    CU_ASSERT_EQUAL(atomic_load(&health_count), 4); /* the option says 2 */
    gv_rig_stop(&rig);
    gv_fake_stop(&fake);
}

struct wanted_count {
    atomic_int *count;
    int least;
};

static bool is_reached(void *owner)
{
    const struct wanted_count *wanted = owner;
    return atomic_load(wanted->count) >= wanted->least;
}

/* A value that grows belongs to the same run. One that went back means a restart, and an empty
 * cache. */
static void uptime_or_prompt_tokens_that_go_back_mean_a_restart(void)
{
    for (int kind = 1; kind <= 2; kind++) {
        struct gv_rig rig;
        struct gv_fake fake;
        gv_rig_init(&rig);
        atomic_store(&engine_role, 0);
        atomic_store(&run_evidence, kind);
        atomic_store(&run_value, 100);
        gv_fake_start(&fake, reply_as_engine);
        gv_rig_add_worker(&rig, fake.url, GV_POOL_REGULAR, GV_WORKER_PENDING);
        gv_rig_probe(&rig);
        gv_rig_start(&rig);
        struct wanted ready = {&rig, fake.url, GV_WORKER_READY};
        CU_ASSERT(gv_test_await(has_state, &ready, 0));
        atomic_store(&run_value, 200);
        struct wanted_count asked = {&fake.request_count, atomic_load(&fake.request_count) + 10};
        CU_ASSERT(gv_test_await(is_reached, &asked, 0)); /* two health checks */
        CU_ASSERT_EQUAL(atomic_load(&rig.published), 0);
        atomic_store(&run_value, 50);
        struct wanted_count watermark = {&rig.published, 1};
        CU_ASSERT(gv_test_await(is_reached, &watermark, 0));
        gv_rig_stop(&rig);
        gv_fake_stop(&fake);
    }
    atomic_store(&run_evidence, 0);
}

/* SGLang says nothing else that differs from run to run, unless its metrics are switched on. */
static void another_random_seed_means_a_restart(void)
{
    struct gv_rig rig;
    struct gv_fake fake;
    gv_rig_init(&rig);
    atomic_store(&engine_role, 0);
    atomic_store(&run_evidence, 3);
    atomic_store(&run_value, 100);
    gv_fake_start(&fake, reply_as_engine);
    gv_rig_add_worker(&rig, fake.url, GV_POOL_REGULAR, GV_WORKER_PENDING);
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    struct wanted ready = {&rig, fake.url, GV_WORKER_READY};
    CU_ASSERT(gv_test_await(has_state, &ready, 0));
    struct wanted_count asked = {&fake.request_count, atomic_load(&fake.request_count) + 10};
    CU_ASSERT(gv_test_await(is_reached, &asked, 0)); /* two health checks */
    CU_ASSERT_EQUAL(atomic_load(&rig.published), 0);
    atomic_store(&run_value, 101);
    struct wanted_count watermark = {&rig.published, 1};
    CU_ASSERT(gv_test_await(is_reached, &watermark, 0));
    gv_rig_stop(&rig);
    gv_fake_stop(&fake);
    atomic_store(&run_evidence, 0);
}

/* Ready workers are probed rarely, but one that a loop could not connect to is probed at once. */
static void failed_connection_causes_a_probe_at_once(void)
{
    struct gv_rig rig;
    struct gv_fake fake;
    gv_rig_init(&rig);
    atomic_store(&engine_role, 0);
    gv_fake_start(&fake, reply_as_engine);
    gv_rig_add_worker(&rig, fake.url, GV_POOL_REGULAR, GV_WORKER_PENDING);
    gv_rig_probe(&rig);
    rig.config.health_interval_ms = 1000000;
    gv_rig_start(&rig);
    struct wanted ready = {&rig, fake.url, GV_WORKER_READY};
    CU_ASSERT(gv_test_await(has_state, &ready, 0));
    struct wanted_count asked = {&fake.request_count, atomic_load(&fake.request_count) + 1};
    gv_load_suspect(rig.load, 0);
    CU_ASSERT(gv_test_await(is_reached, &asked, 0));
    gv_rig_stop(&rig);
    gv_fake_stop(&fake);
}

static bool serves_only_the_new_model(void *owner)
{
    struct gv_rig *rig = owner;
    const struct gv_registry_view *view = gv_registry_acquire(rig->registry);
    bool does = view->workers[0].model_count == 1 &&
                strcmp(view->workers[0].models[0], "mistral") == 0 &&
                view->workers[0].state == GV_WORKER_READY;
    gv_registry_release(rig->registry, view);
    return does;
}

static void worker_with_a_changed_model_serves_only_the_new_one(void)
{
    struct gv_rig rig;
    struct gv_fake fake;
    gv_rig_init(&rig);
    atomic_store(&engine_role, 0);
    atomic_store(&other_model, false);
    gv_fake_start(&fake, reply_as_engine);
    gv_rig_add_worker(&rig, fake.url, GV_POOL_REGULAR, GV_WORKER_PENDING);
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    struct wanted ready = {&rig, fake.url, GV_WORKER_READY};
    CU_ASSERT(gv_test_await(has_state, &ready, 0));
    atomic_store(&other_model, true);
    CU_ASSERT(gv_test_await(serves_only_the_new_model, &rig, 0));
    gv_rig_stop(&rig);
    gv_fake_stop(&fake);
    atomic_store(&other_model, false);
}

static void worker_with_a_contradicting_role_is_refused(void)
{
    struct gv_rig rig;
    struct gv_fake fake;
    gv_rig_init(&rig);
    atomic_store(&engine_role, 1);
    gv_fake_start(&fake, reply_as_engine);
    gv_rig_add_worker(&rig, fake.url, GV_POOL_PREFILL, GV_WORKER_PENDING);
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    struct wanted refused = {&rig, fake.url, GV_WORKER_REFUSED};
    CU_ASSERT(gv_test_await(has_state, &refused, 0));
    const struct gv_registry_view *view = gv_registry_acquire(rig.registry);
    CU_ASSERT_PTR_NOT_NULL(strstr(view->workers[0].reason, "prefill"));
    CU_ASSERT_PTR_NOT_NULL(strstr(view->workers[0].reason, "decode"));
    gv_registry_release(rig.registry, view);
    gv_rig_stop(&rig);
    gv_fake_stop(&fake);
}

static void failing_worker_is_not_ready_and_is_probed_forever(void)
{
    struct gv_rig rig;
    struct gv_fake fake;
    gv_rig_init(&rig);
    atomic_store(&engine_role, 0);
    gv_fake_start(&fake, gv_fake_busy);
    gv_rig_add_worker(&rig, fake.url, GV_POOL_REGULAR, GV_WORKER_PENDING);
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    struct wanted not_ready = {&rig, fake.url, GV_WORKER_NOT_READY};
    CU_ASSERT(gv_test_await(has_state, &not_ready, 0));
    int before = atomic_load(&fake.request_count);
    while (atomic_load(&fake.request_count) < before + 3) {
        gv_test_pause();
    }
    gv_rig_stop(&rig);
    gv_fake_stop(&fake);
}

/* Also when that happens between two ticks of the probe. */
static void worker_registered_again_becomes_ready_again(void)
{
    struct gv_rig rig;
    struct gv_fake fake;
    gv_rig_init(&rig);
    rig.config.health_interval_ms = 3600000;
    atomic_store(&engine_role, 0);
    gv_fake_start(&fake, reply_as_engine);
    gv_rig_add_worker(&rig, fake.url, GV_POOL_REGULAR, GV_WORKER_PENDING);
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    struct wanted ready = {&rig, fake.url, GV_WORKER_READY};
    for (int i = 0; i < 3; i++) {
        CU_ASSERT(gv_test_await(has_state, &ready, 0));
        CU_ASSERT_EQUAL(gv_registry_remove(rig.registry, gv_slice_text(fake.url)), GV_OK);
        gv_rig_add_worker(&rig, fake.url, GV_POOL_REGULAR, GV_WORKER_PENDING);
    }
    CU_ASSERT(gv_test_await(has_state, &ready, 0));
    gv_rig_stop(&rig);
    gv_fake_stop(&fake);
}

/* Listens, so that the kernel accepts every connection, but never answers. */
static int listen_and_hang(char *url, size_t size)
{
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in addr = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof addr;
    CU_ASSERT_EQUAL_FATAL(bind(listener, (struct sockaddr *)&addr, sizeof addr), 0);
    CU_ASSERT_EQUAL_FATAL(listen(listener, 4096), 0);
    CU_ASSERT_EQUAL_FATAL(getsockname(listener, (struct sockaddr *)&addr, &len), 0);
    snprintf(url, size, "http://127.0.0.1:%u", (unsigned)ntohs(addr.sin_port));
    return listener;
}

/* The number of probes in progress is limited, and those that hang could take every place again. */
static void engines_that_hang_do_not_block_probes_of_others(void)
{
    struct gv_rig rig;
    struct gv_fake fake;
    char url[64];
    char good[80];
    gv_rig_init(&rig);
    atomic_store(&engine_role, 0);
    rig.config.health_timeout_ms = 1000;
    rig.config.health_interval_ms = 10;
    gv_fake_start(&fake, reply_as_engine);
    int listener = listen_and_hang(url, sizeof url);
    for (int i = 0; i < 3 * (int)GV_HEALTH_CHECK_ACTIVE_MAX; i++) {
        char of_one[80];
        snprintf(of_one, sizeof of_one, "%s/%d", url, i);
        gv_rig_add_worker(&rig, of_one, GV_POOL_REGULAR, GV_WORKER_PENDING);
    }
    snprintf(good, sizeof good, "http://localhost:%u", (unsigned)fake.port); /* last in the view */
    gv_rig_add_worker(&rig, good, GV_POOL_REGULAR, GV_WORKER_PENDING);
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    struct wanted ready = {&rig, good, GV_WORKER_READY};
    CU_ASSERT(gv_test_await(has_state, &ready, 0));
    gv_rig_stop(&rig);
    close(listener);
    gv_fake_stop(&fake);
}

GV_SUITE("integration/probe", GV_CASE(health_settings_of_a_registration_override_the_options),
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
