/*
 * test_registry_churn.c - a pointer into a view of the registry does not outlive that view.
 *
 * A peer or a reload can change the registry between any two instructions. Here that happens
 * whenever the product asks whether it has, so every lookup of a worker gets a new view. The linker
 * sends those calls here (cmake/tests.cmake). Under AddressSanitizer, any use of a former view that
 * was freed ends the suite.
 */
#include "grapevine/base/mem.h"
#include "support/harness.h"

#define RANKS 3

uint64_t __real_gv_registry_version(const struct gv_registry *registry);
uint64_t __wrap_gv_registry_version(const struct gv_registry *registry);

static atomic_bool is_churning;
static atomic_uint change_count;

uint64_t __wrap_gv_registry_version(const struct gv_registry *registry)
{
    if (atomic_load(&is_churning)) {
        /* After other changes the former view's memory is reused, where no sanitizer sees a fault.
         */
        CU_ASSERT_EQUAL(gv_registry_set_names(rig.registry, NULL), GV_OK);
        atomic_fetch_add(&change_count, 1);
    }
    return __real_gv_registry_version(registry);
}

static uint32_t ready_count(void)
{
    const struct gv_registry_view *view = gv_registry_acquire(rig.registry);
    uint32_t count = view->ready_count[GV_POOL_REGULAR];
    gv_registry_release(rig.registry, view);
    return count;
}

static long requests_at(struct gv_world_worker *engine)
{
    const char *body = "{\"model\":\"mock-model\",\"prompt\":\"a\",\"max_tokens\":2}";
    CU_ASSERT_EQUAL(gv_talk_ask(rig.port, "POST", "/v1/completions", JSON, body).status, 200);
    return gv_world_stat(engine, "finished");
}

static bool has_load_of(const char *url)
{
    struct gv_load_report report;
    return gv_load_heard(rig.load, gv_rig_index(&rig, url), &report);
}

/* One engine is a single worker, and the other has a worker for each rank. */
static void live_through_churn(const char *kind)
{
    char urls[RANKS][sizeof world.workers[0].url + 8];
    gv_world_init(&world, 1, ARGS("--kind", kind));
    world.worker_flags = ARGS("--kind", kind, "--dp-size", "3");
    struct gv_world_worker *ranked = gv_world_add_worker(&world, "regular");
    gv_rig_init(&rig);
    rig.config.load_monitor_interval_ms = 50;
    gv_rig_add_worker(&rig, world.workers[0].url, GV_POOL_REGULAR, GV_WORKER_PENDING);
    for (int rank = 0; rank < RANKS; rank++) {
        snprintf(urls[rank], sizeof urls[rank], "%s@%d", ranked->url, rank);
        gv_rig_add_worker(&rig, urls[rank], GV_POOL_REGULAR, GV_WORKER_PENDING);
    }
    gv_rig_probe(&rig);
    atomic_store(&is_churning, true);
    gv_rig_start(&rig);
    GV_AWAIT_THAT(ready_count(), ==, 1 + RANKS);
    for (int rank = 0; rank < RANKS; rank++) {
        GV_AWAIT(has_load_of(urls[rank]));
    }
    gv_process_kill(&world.workers[0].process);
    GV_AWAIT_THAT(ready_count(), ==, RANKS);
    GV_AWAIT_THAT(requests_at(ranked), >=, 3);

    /* The former views are not kept for long: a thousand of them would take megabytes. */
    size_t used_bytes = gv_mem_used(GV_MEM_REGISTRY);
    unsigned enough = atomic_load(&change_count) + 1000;
    GV_AWAIT_THAT(atomic_load(&change_count), >=, enough);
    GV_ASSERT_THAT(gv_mem_used(GV_MEM_REGISTRY), <, used_bytes + 500 * sizeof(struct gv_worker));
    gv_rig_stop(&rig);
    atomic_store(&is_churning, false);
    gv_world_end(&world);
}

static void checks_polls_and_requests_survive_a_new_view_at_every_lookup(void)
{
    live_through_churn("sglang");
    live_through_churn("vllm");
}

GV_SUITE("registry_churn", GV_CASE(checks_polls_and_requests_survive_a_new_view_at_every_lookup))
