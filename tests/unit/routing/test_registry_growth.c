/* The work that changes of the registry cause does not grow with the fleet, and views that are
 * brought up to date equal what was written. */
#include "grapevine/base/mem.h"
#include "grapevine/base/prng.h"
#include "grapevine/routing/workers/former_views.h"
#include "routing/workers/registry/snapshot.h"
#include "support/suite.h"

#include <stdio.h>

static struct gv_registry *registry;

/* The order of the URLs differs from that of the numbers. */
static struct gv_worker worker_of(uint32_t number)
{
    struct gv_worker worker = {};
    (void)snprintf(worker.url, sizeof worker.url, "http://w%u:1", number * 7919 % 100003);
    return worker;
}

static void open_fleet(uint32_t count)
{
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&registry), GV_OK);
    for (uint32_t i = 0; i < count; i++) {
        struct gv_worker worker = worker_of(i);
        CU_ASSERT_EQUAL_FATAL(gv_registry_put(registry, &worker), GV_OK);
    }
}

static void renew(const struct gv_registry_view **view)
{
    gv_registry_release(registry, *view);
    *view = gv_registry_acquire(registry);
}

/* A health check changes its worker four times, and keeps each view until it has ended. */
static void check(uint32_t number, const struct gv_registry_view **view)
{
    struct gv_worker worker = worker_of(number);
    struct gv_former_views former;
    gv_former_views_init(&former);
    for (uint32_t tokens = 1; tokens <= 4; tokens++) {
        CU_ASSERT_EQUAL(gv_registry_set_context(registry, gv_slice_text(worker.url), tokens),
                        GV_OK);
        CU_ASSERT(gv_former_views_follow(&former, registry, view));
        CU_ASSERT_EQUAL(gv_registry_find(*view, gv_slice_text(worker.url))->context_tokens, tokens);
    }
    gv_former_views_deinit(&former, registry);
}

/* Meanwhile three other threads renew their views, some of them only after hundreds of changes. */
static void a_start_copies_each_worker_a_few_times_in_any_fleet(void)
{
    static const uint32_t periods[] = {3, 50, 400};
    for (uint32_t count = 160; count <= 3200; count *= 20) {
        open_fleet(count);
        CU_ASSERT_EQUAL(gv_registry_copy_count(registry), 0);
        const struct gv_registry_view *views[4];
        for (uint32_t i = 0; i < 4; i++) {
            views[i] = gv_registry_acquire(registry);
        }
        for (uint32_t number = 0; number < count; number++) {
            check(number, &views[3]);
            for (uint32_t i = 0; i < 3; i++) {
                if (number % periods[i] == 0) {
                    renew(&views[i]);
                }
            }
        }
        /* Each of at most eight snapshots gets a worker at first, and in two of its versions. */
        GV_ASSERT_THAT(gv_registry_copy_count(registry), <=, 8 * 3 * count);
        for (uint32_t i = 0; i < 4; i++) {
            gv_registry_release(registry, views[i]);
        }
        gv_registry_free(registry);
    }
}

static void workers_that_come_and_go_between_two_views_are_copied_once(void)
{
    open_fleet(1000);
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    for (uint32_t i = 0; i < 500; i++) {
        struct gv_worker added = worker_of(1000 + i), removed = worker_of(i);
        CU_ASSERT_EQUAL(gv_registry_put(registry, &added), GV_OK);
        CU_ASSERT_EQUAL(gv_registry_remove(registry, gv_slice_text(removed.url)), GV_OK);
    }
    renew(&view);
    CU_ASSERT_EQUAL(gv_registry_copy_count(registry), 2000);
    gv_registry_release(registry, view);
    gv_registry_free(registry);
}

static void spare_views_are_limited_and_freed_when_they_are_not_used(void)
{
    const struct gv_registry_view *views[GV_SNAPSHOT_SPARES_MAX + 2];
    open_fleet(100);
    size_t quiet_bytes = gv_mem_used(GV_MEM_REGISTRY);
    for (uint32_t i = 0; i < GV_SNAPSHOT_SPARES_MAX + 2; i++) {
        CU_ASSERT_EQUAL(gv_registry_set_names(registry, nullptr), GV_OK);
        views[i] = gv_registry_acquire(registry);
    }
    size_t held_bytes = gv_mem_used(GV_MEM_REGISTRY);
    for (uint32_t i = 0; i < GV_SNAPSHOT_SPARES_MAX; i++) {
        gv_registry_release(registry, views[i]);
    }
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REGISTRY), held_bytes);
    gv_registry_release(registry, views[GV_SNAPSHOT_SPARES_MAX]);
    gv_registry_release(registry, views[GV_SNAPSHOT_SPARES_MAX + 1]);
    size_t spare_bytes = gv_mem_used(GV_MEM_REGISTRY);
    GV_ASSERT_THAT(spare_bytes, <, held_bytes);
    gv_registry_trim(registry);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REGISTRY), spare_bytes);
    gv_registry_trim(registry);
    GV_ASSERT_THAT(gv_mem_used(GV_MEM_REGISTRY), <, quiet_bytes + 50 * sizeof(struct gv_worker));
    gv_registry_free(registry);
}

/* ---- places ---- */

static uint32_t count_ranks(void)
{
    uint32_t count = 0;
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        CU_ASSERT_EQUAL(worker->rank_count > 0, (worker->rank_routing == GV_RANK_ROUTING_ON));
        count += worker->rank_count;
    }
    gv_registry_release(registry, view);
    return count;
}

static void reclaim(void)
{
    for (uint32_t index = 0; index < GV_WORKERS_MAX; index++) {
        (void)gv_registry_free_index(registry, index);
    }
}

static void ranks_give_way_until_all_places_are_taken_by_workers(void)
{
    open_fleet(256);
    for (uint32_t i = 0; i < 256; i++) {
        struct gv_worker worker = worker_of(i);
        enum gv_err err =
            gv_registry_set_ranks(registry, gv_slice_text(worker.url), GV_RANK_ROUTING_ON,
                                  (struct gv_rank_numbers){.count = 64}, 1);
        CU_ASSERT_EQUAL(err,
                        (i < (GV_WORKERS_MAX - GV_RANK_RESERVE - 256) / 64 ? GV_OK : GV_EFULL));
    }
    for (uint32_t count = 256; count < GV_WORKERS_MAX; count++) {
        if (count % GV_RANK_RESERVE == 0) {
            uint32_t room = GV_WORKERS_MAX - GV_RANK_RESERVE - count;
            CU_ASSERT_EQUAL(count_ranks(), room / 64 * 64);
            reclaim();
        }
        struct gv_worker worker = worker_of(count);
        CU_ASSERT_EQUAL_FATAL(gv_registry_make_room(registry, &worker), GV_OK);
        CU_ASSERT_EQUAL_FATAL(gv_registry_put(registry, &worker), GV_OK);
    }
    struct gv_worker beyond = worker_of(GV_WORKERS_MAX);
    CU_ASSERT_EQUAL(gv_registry_make_room(registry, &beyond), GV_EFULL);
    CU_ASSERT_EQUAL(gv_registry_put(registry, &beyond), GV_EFULL);
    gv_registry_free(registry);
}

static void ranks_that_other_nodes_mention_leave_the_reserve_to_workers(void)
{
    struct gv_worker rank = {};
    enum gv_err err = GV_OK;
    open_fleet(0);
    for (uint32_t i = 0, index; err == GV_OK; i++) {
        (void)snprintf(rank.url, sizeof rank.url, "http://other:1@%u", i);
        err = gv_registry_index(registry, gv_slice_text(rank.url), &index);
    }
    CU_ASSERT_EQUAL(err, GV_EFULL);
    CU_ASSERT_EQUAL(gv_registry_index_end(registry), GV_WORKERS_MAX - GV_RANK_RESERVE);
    CU_ASSERT_EQUAL(gv_registry_put(registry, &rank), GV_OK);
    gv_registry_free(registry);
}

/* ---- against a plain array ---- */

enum {
    NUMBERS = 40,
    READERS = 12
};

struct fleet {
    uint32_t marks[NUMBERS]; /* of the last change to each worker; 0: it is absent */
};

static void change(struct fleet *fleet, uint32_t number, uint32_t mark, bool removes)
{
    char name[16];
    const char *model = name;
    struct gv_worker worker = worker_of(number);
    struct gv_slice url = gv_slice_text(worker.url);
    (void)snprintf(name, sizeof name, "m%u", mark);
    worker.models = &model;
    worker.model_count = 1;
    enum gv_err err = removes ? gv_registry_remove(registry, url)
                      : fleet->marks[number] == 0
                          ? gv_registry_put(registry, &worker)
                          : gv_registry_set_models(registry, url, &model, 1);
    if (err == GV_OK) {
        fleet->marks[number] = removes ? 0 : mark;
    }
}

static void expect_fleet(const struct gv_registry_view *view, const struct fleet *fleet)
{
    uint32_t count = 0;
    for (uint32_t number = 0; number < NUMBERS; number++) {
        char name[16] = GV_MODEL_UNKNOWN;
        struct gv_worker worker = worker_of(number);
        if (fleet->marks[number] != 0) {
            (void)snprintf(name, sizeof name, "m%u", fleet->marks[number]);
            count += 1;
        }
        CU_ASSERT_STRING_EQUAL_FATAL(
            gv_worker_first_model(gv_registry_find(view, gv_slice_text(worker.url))), name);
    }
    CU_ASSERT_EQUAL_FATAL(view->count, count);
}

/* The fleet grows and shrinks in waves, and some allocations fail. */
static void every_view_has_the_workers_of_its_version(void)
{
    size_t before = gv_mem_used(GV_MEM_REGISTRY);
    struct fleet now = {}, seen[READERS] = {};
    const struct gv_registry_view *views[READERS];
    struct gv_prng prng;
    gv_prng_init(&prng, 1);
    open_fleet(0);
    for (uint32_t i = 0; i < READERS; i++) {
        views[i] = gv_registry_acquire(registry);
    }
    for (uint32_t mark = 1; mark <= 20000; mark++) {
        static const uint32_t removals_of_16[] = {0, 2, 15, 8};
        gv_mem_fail_nth(mark % 11 == 0 ? 1 + mark % 3 : 0);
        change(&now, (uint32_t)(gv_prng_next(&prng) % NUMBERS), mark,
               gv_prng_next(&prng) % 16 < removals_of_16[mark / 500 % 4]);
        gv_mem_fail_nth(0);
        uint32_t reader = (uint32_t)(gv_prng_next(&prng) % (2 * READERS));
        if (reader < READERS) {
            expect_fleet(views[reader], &seen[reader]);
            renew(&views[reader]);
            seen[reader] = now;
            expect_fleet(views[reader], &now);
        }
        if (mark % 97 == 0) {
            gv_registry_trim(registry);
        }
    }
    for (uint32_t i = 0; i < READERS; i++) {
        gv_registry_release(registry, views[i]);
    }
    gv_registry_free(registry);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REGISTRY), before);
}

GV_SUITE("routing/registry_growth", GV_CASE(a_start_copies_each_worker_a_few_times_in_any_fleet),
         GV_CASE(workers_that_come_and_go_between_two_views_are_copied_once),
         GV_CASE(spare_views_are_limited_and_freed_when_they_are_not_used),
         GV_CASE(ranks_give_way_until_all_places_are_taken_by_workers),
         GV_CASE(ranks_that_other_nodes_mention_leave_the_reserve_to_workers),
         GV_CASE(every_view_has_the_workers_of_its_version))
