/* The registry of workers: their indexes, their models, and views that never change. */
#include "grapevine/base/mem.h"
#include "grapevine/routing/estimation/load.h"
#include "grapevine/routing/workers/former_views.h"
#include "grapevine/routing/workers/registry.h"
#include "support/suite.h"

#include <stdio.h>
#include <string.h>

static struct gv_worker worker_at(const char *url)
{
    struct gv_worker worker;
    memset(&worker, 0, sizeof worker);
    snprintf(worker.url, sizeof worker.url, "%s", url);
    return worker;
}

static struct gv_registry *registry_of(const char *const *urls, uint32_t count)
{
    struct gv_registry *registry = NULL;
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&registry), GV_OK);
    for (uint32_t i = 0; i < count; i++) {
        struct gv_worker worker = worker_at(urls[i]);
        CU_ASSERT_EQUAL(gv_registry_put(registry, &worker), GV_OK);
    }
    return registry;
}

static const char *const three[] = {"http://b:1", "http://a:1", "http://a:10"};

static void a_view_is_sorted_by_url_and_immutable(void)
{
    struct gv_registry *registry = registry_of(three, 3);
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    CU_ASSERT_EQUAL(view->count, 3);
    CU_ASSERT_STRING_EQUAL(view->workers[0].url, "http://a:1");
    CU_ASSERT_STRING_EQUAL(view->workers[1].url, "http://a:10");
    CU_ASSERT_STRING_EQUAL(view->workers[2].url, "http://b:1");
    CU_ASSERT_EQUAL(gv_registry_remove(registry, gv_slice_text("http://a:10")), GV_OK);
    CU_ASSERT_EQUAL(gv_registry_remove(registry, gv_slice_text("http://a:10")), GV_ENOTFOUND);
    CU_ASSERT_EQUAL(view->count, 3);
    GV_ASSERT_THAT(gv_registry_version(registry), >, view->version);
    const struct gv_registry_view *next = gv_registry_acquire(registry);
    CU_ASSERT_EQUAL(next->count, 2);
    CU_ASSERT_EQUAL(next->version, gv_registry_version(registry));
    gv_registry_release(registry, next);
    gv_registry_release(registry, view);
    gv_registry_free(registry);
}

static uint32_t index_of(struct gv_registry *registry, const char *url)
{
    uint32_t index = GV_WORKERS_MAX;
    CU_ASSERT_EQUAL(gv_registry_index(registry, gv_slice_text(url), &index), GV_OK);
    return index;
}

static void an_index_is_used_again_only_after_it_was_given_back(void)
{
    struct gv_registry *registry = registry_of(three, 1);
    char url[GV_WORKER_URL_MAX];
    CU_ASSERT_EQUAL(index_of(registry, "http://b:1"), 0);
    CU_ASSERT_FALSE(gv_registry_free_index(registry, 0)); /* its worker is there */
    CU_ASSERT_EQUAL(gv_registry_remove(registry, gv_slice_text("http://b:1")), GV_OK);
    CU_ASSERT_EQUAL(index_of(registry, "http://c:1"), 1);
    CU_ASSERT_EQUAL(index_of(registry, "http://b:1"), 0);
    CU_ASSERT_TRUE(gv_registry_url(registry, 1, url));
    CU_ASSERT_STRING_EQUAL(url, "http://c:1");
    CU_ASSERT_FALSE(gv_registry_url(registry, 2, url));
    CU_ASSERT_TRUE(gv_registry_free_index(registry, 0));
    CU_ASSERT_FALSE(gv_registry_free_index(registry, 0));
    CU_ASSERT_FALSE(gv_registry_url(registry, 0, url));
    CU_ASSERT_EQUAL(gv_registry_index_end(registry), 2);
    CU_ASSERT_EQUAL(index_of(registry, "http://d:1"), 0);
    gv_registry_free(registry);
}

static void the_index_of_an_engine_stays_while_one_of_its_ranks_is_there(void)
{
    static const char *const ranks[] = {"http://a:1@1", "http://a:10"};
    struct gv_registry *registry = registry_of(ranks, 2);
    uint32_t engine = index_of(registry, "http://a:1");
    CU_ASSERT_FALSE(gv_registry_free_index(registry, engine));
    CU_ASSERT_EQUAL(gv_registry_remove(registry, gv_slice_text(ranks[0])), GV_OK);
    CU_ASSERT_TRUE(gv_registry_free_index(registry, engine));
    gv_registry_free(registry);
}

static void an_id_depends_on_the_url_only_and_finds_its_worker(void)
{
    struct gv_registry *here = registry_of(three, 3);
    struct gv_registry *there = registry_of(three + 1, 1);
    const struct gv_registry_view *view = gv_registry_acquire(here);
    const struct gv_registry_view *other = gv_registry_acquire(there);
    const struct gv_worker *worker = gv_registry_find(view, gv_slice_text("http://a:1"));
    CU_ASSERT_PTR_NOT_NULL_FATAL(worker);
    CU_ASSERT_STRING_EQUAL(worker->id, other->workers[0].id);
    CU_ASSERT_EQUAL(strlen(worker->id), 36);
    CU_ASSERT_EQUAL(worker->id[14], '8');
    CU_ASSERT_PTR_EQUAL(gv_registry_find(view, gv_slice_text(worker->id)), worker);
    CU_ASSERT_PTR_NULL(gv_registry_find(view, gv_slice_text("http://a")));
    gv_registry_release(here, view);
    gv_registry_release(there, other);
    gv_registry_free(here);
    gv_registry_free(there);
}

static void ready_workers_are_counted_by_pool(void)
{
    struct gv_registry *registry = registry_of(three, 3);
    struct gv_slice url = gv_slice_text("http://a:1");
    CU_ASSERT_EQUAL(gv_registry_set_state(registry, url, GV_WORKER_READY, "probed", 100), GV_OK);
    CU_ASSERT_EQUAL(gv_registry_set_state(registry, url, GV_WORKER_READY, "probed", 200), GV_OK);
    CU_ASSERT_EQUAL(
        gv_registry_set_state(registry, gv_slice_text("http://x:1"), GV_WORKER_READY, "", 1),
        GV_ENOTFOUND);
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    CU_ASSERT_EQUAL(view->ready_count[GV_POOL_REGULAR], 1);
    CU_ASSERT_EQUAL(view->workers[0].ready_since_ms, 100);
    gv_registry_release(registry, view);
    gv_registry_free(registry);
}

static void a_second_registration_keeps_the_state_unless_pool_or_models_change(void)
{
    struct gv_registry *registry = registry_of(three, 1);
    struct gv_slice url = gv_slice_text(three[0]);
    struct gv_worker worker = worker_at(three[0]);
    CU_ASSERT_EQUAL(gv_registry_set_state(registry, url, GV_WORKER_READY, "probed", 100), GV_OK);
    CU_ASSERT_EQUAL(gv_registry_set_metadata(registry, url, "m", "sglang", 5000), GV_OK);
    worker.priority = 7;
    CU_ASSERT_EQUAL(gv_registry_put(registry, &worker), GV_OK);
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    CU_ASSERT_EQUAL(view->workers[0].state, GV_WORKER_READY);
    CU_ASSERT_EQUAL(view->workers[0].priority, 7);
    CU_ASSERT_STRING_EQUAL(view->workers[0].models[0], "m");
    CU_ASSERT_EQUAL(view->workers[0].capacity_tokens, 5000);
    gv_registry_release(registry, view);
    worker.pool = GV_POOL_DECODE;
    CU_ASSERT_EQUAL(gv_registry_put(registry, &worker), GV_OK);
    view = gv_registry_acquire(registry);
    CU_ASSERT_EQUAL(view->workers[0].state, GV_WORKER_PENDING);
    CU_ASSERT_EQUAL(view->workers[0].ready_since_ms, 0);
    gv_registry_release(registry, view);
    worker.url[0] = '\0';
    CU_ASSERT_EQUAL(gv_registry_put(registry, &worker), GV_EINVAL);
    gv_registry_free(registry);
}

/* The models that this worker serves now. */
static void expect_models(struct gv_registry *registry, const char *const *models, uint32_t count)
{
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    const struct gv_worker *worker = &view->workers[0];
    CU_ASSERT_EQUAL_FATAL(worker->model_count, count);
    for (uint32_t i = 0; i < count; i++) {
        CU_ASSERT_STRING_EQUAL(worker->models[i], models[i]);
        CU_ASSERT_TRUE(gv_worker_serves(worker, gv_slice_text(models[i])));
    }
    CU_ASSERT_FALSE(gv_worker_serves(worker, gv_slice_text("another")));
    gv_registry_release(registry, view);
}

static void a_worker_serves_all_models_that_its_engine_lists_up_to_the_limit(void)
{
    static char texts[GV_WORKER_MODELS_MAX + 1][24];
    static const char *models[GV_WORKER_MODELS_MAX + 1];
    struct gv_registry *registry = registry_of(three, 1);
    struct gv_slice url = gv_slice_text(three[0]);
    for (int i = 0; i <= GV_WORKER_MODELS_MAX; i++) {
        snprintf(texts[i], sizeof texts[i], "adapter-%d", i);
        models[i] = texts[i];
    }
    CU_ASSERT_EQUAL(gv_registry_set_models(registry, url, models, 200), GV_OK);
    expect_models(registry, models, 200);
    CU_ASSERT_EQUAL(gv_registry_set_models(registry, url, models, GV_WORKER_MODELS_MAX + 1), GV_OK);
    expect_models(registry, models, GV_WORKER_MODELS_MAX);
    gv_registry_free(registry);
}

static void setting_models_replaces_the_old_ones(void)
{
    static const char *const models[] = {"m1", "m2", "m2", "m3"};
    static const char *const once[] = {"m1", "m2", "m3"};
    struct gv_registry *registry = registry_of(three, 1);
    struct gv_slice url = gv_slice_text(three[0]);
    CU_ASSERT_EQUAL(gv_registry_set_models(registry, url, models, 4), GV_OK);
    expect_models(registry, once, 3);
    CU_ASSERT_EQUAL(gv_registry_set_models(registry, url, once + 1, 2), GV_OK);
    expect_models(registry, once + 1, 2);
    uint64_t version = gv_registry_version(registry);
    CU_ASSERT_EQUAL(gv_registry_set_models(registry, url, once + 1, 2), GV_OK);
    CU_ASSERT_EQUAL(gv_registry_version(registry), version); /* nothing has changed */
    CU_ASSERT_EQUAL(gv_registry_set_models(registry, gv_slice_text("http://x:1"), once, 1),
                    GV_ENOTFOUND);
    gv_registry_free(registry);
}

/* Loops hold the latest view, and change to the next one after each change. */
static void changing_one_worker_copies_no_other(void)
{
    struct gv_registry *registry = registry_of(three, 3);
    struct gv_slice url = gv_slice_text(three[0]);
    const struct gv_registry_view *views[2] = {gv_registry_acquire(registry)};
    CU_ASSERT_EQUAL(gv_registry_set_state(registry, url, GV_WORKER_READY, "", 1), GV_OK);
    gv_registry_release(registry, views[0]);
    for (uint32_t i = 0; i < 100; i++) {
        views[0] = gv_registry_acquire(registry);
        gv_mem_fail_nth(1); /* there is a snapshot that only lacks the last change */
        CU_ASSERT_EQUAL(gv_registry_set_state(registry, url, GV_WORKER_READY, "", i), GV_OK);
        gv_mem_fail_nth(0);
        views[1] = gv_registry_acquire(registry);
        CU_ASSERT_PTR_NOT_EQUAL(views[0], views[1]);
        CU_ASSERT_EQUAL(views[0]->version + 1, views[1]->version);
        gv_registry_release(registry, views[0]);
        gv_registry_release(registry, views[1]);
    }
    gv_registry_free(registry);
}

/* Readers hold views of any age while workers change, come and go. */
static void views_stay_as_they_were_whatever_changes_later(void)
{
    enum {
        ROUNDS = 2000,
        HELD = 5
    };
    struct gv_registry *registry = registry_of(three, 3);
    const struct gv_registry_view *held[HELD] = {NULL};
    uint64_t ready_since[HELD] = {0};
    for (uint32_t i = 1; i < ROUNDS; i++) {
        uint32_t at = i * 7 / 3 % HELD;
        struct gv_worker extra = worker_at("http://b:0");
        enum gv_worker_state state = i % 3 == 0 ? GV_WORKER_NOT_READY : GV_WORKER_READY;
        CU_ASSERT_EQUAL(gv_registry_set_state(registry, gv_slice_text(three[i % 3]), state, "", i),
                        GV_OK);
        if (i % 300 == 0) {
            CU_ASSERT_EQUAL(gv_registry_put(registry, &extra), GV_OK);
        } else if (i > 300 && i % 300 == 100) {
            CU_ASSERT_EQUAL(gv_registry_remove(registry, gv_slice_text(extra.url)), GV_OK);
        }
        if (held[at] != NULL) {
            CU_ASSERT_EQUAL(held[at]->workers[0].ready_since_ms, ready_since[at]);
            gv_registry_release(registry, held[at]);
        }
        held[at] = gv_registry_acquire(registry);
        ready_since[at] = held[at]->workers[0].ready_since_ms;
        uint32_t ready_count = 0;
        for (uint32_t j = 0; j < held[at]->count; j++) {
            ready_count += held[at]->workers[j].state == GV_WORKER_READY ? 1 : 0;
            if (j != 0) {
                GV_ASSERT_THAT(strcmp(held[at]->workers[j - 1].url, held[at]->workers[j].url), <,
                               0);
            }
        }
        CU_ASSERT_EQUAL(held[at]->ready_count[GV_POOL_REGULAR], ready_count);
        CU_ASSERT_EQUAL(held[at]->version, gv_registry_version(registry));
    }
    for (uint32_t i = 0; i < HELD; i++) {
        if (held[i] != NULL) {
            gv_registry_release(registry, held[i]);
        }
    }
    gv_registry_free(registry);
}

static void the_number_of_indexes_is_limited(void)
{
    struct gv_registry *registry = registry_of(three, 0);
    uint32_t index = 0;
    char url[32];
    for (uint32_t i = 0; i < GV_WORKERS_MAX; i++) {
        int len = snprintf(url, sizeof url, "http://w%u:1", i);
        CU_ASSERT_EQUAL_FATAL(gv_registry_index(registry, gv_slice_of(url, (size_t)len), &index),
                              GV_OK);
    }
    CU_ASSERT_EQUAL(index, GV_WORKERS_MAX - 1);
    CU_ASSERT_EQUAL(gv_registry_index(registry, gv_slice_text("http://more:1"), &index), GV_EFULL);
    char big[GV_WORKER_URL_MAX] = {0};
    CU_ASSERT_EQUAL(gv_registry_index(registry, gv_slice_of(big, sizeof big), &index), GV_ETOOBIG);
    gv_registry_free(registry);
}

static void a_failed_allocation_does_not_change_the_registry(void)
{
    size_t before = gv_mem_used(GV_MEM_REGISTRY);
    bool made = false;
    for (uint64_t n = 1; !made; n++) {
        GV_ASSERT_THAT_FATAL(n, <, 50);
        struct gv_registry *registry = NULL;
        struct gv_worker worker = worker_at(three[0]);
        gv_mem_fail_nth(n);
        bool whole = gv_registry_new(&registry) == GV_OK;
        made = whole && gv_registry_put(registry, &worker) == GV_OK &&
               gv_registry_set_state(registry, gv_slice_text(three[0]), GV_WORKER_READY, "", 1) ==
                   GV_OK;
        gv_mem_fail_nth(0);
        gv_registry_free(registry);
        CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REGISTRY), before);
    }
}

static void loads_count_requests_that_have_not_ended(void)
{
    struct gv_load_table *table = NULL;
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table), GV_OK);
    gv_load_take(table, 5, 100);
    gv_load_take(table, 5, 50);
    gv_load_take(table, GV_WORKERS_MAX - 1, 1);
    gv_load_set_remote(table, 5, 3, 700);
    gv_load_first_byte(table, 5, 100);
    struct gv_load load = gv_load_get(table, 5);
    CU_ASSERT_EQUAL(load.own_count, 2);
    CU_ASSERT_EQUAL(load.own_bytes, 50);
    CU_ASSERT_EQUAL(load.remote_count, 3);
    CU_ASSERT_EQUAL(load.remote_bytes, 700);
    gv_load_give(table, 5, 0);
    gv_load_give(table, 5, 50);
    gv_load_give(table, GV_WORKERS_MAX - 1, 1);
    CU_ASSERT_EQUAL(gv_load_get(table, 5).own_count, 0);
    CU_ASSERT_EQUAL(gv_load_get(table, 5).own_bytes, 0);
    CU_ASSERT_EQUAL(gv_load_own_total(table), 0);
    gv_load_free(table);
}

static void a_thread_keeps_its_former_views_up_to_the_limit_and_until_it_releases_them(void)
{
    struct gv_registry *registry = registry_of(three, 3);
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    const struct gv_worker *held = &view->workers[0];
    struct gv_former_views former;
    gv_former_views_init(&former);
    CU_ASSERT_FALSE(gv_former_views_follow(&former, registry, &view));
    CU_ASSERT_EQUAL(gv_registry_remove(registry, gv_slice_text("http://a:1")), GV_OK);
    for (int i = 0; i <= GV_FORMER_VIEWS_MAX; i++) {
        CU_ASSERT_EQUAL(gv_registry_set_names(registry, NULL), GV_OK);
        CU_ASSERT_EQUAL(gv_former_views_follow(&former, registry, &view),
                        (i < GV_FORMER_VIEWS_MAX));
    }
    CU_ASSERT_EQUAL(view->version + 1, gv_registry_version(registry));
    CU_ASSERT_STRING_EQUAL(held->url, "http://a:1");

    size_t used_bytes = gv_mem_used(GV_MEM_REGISTRY);
    gv_former_views_release(&former, registry);
    GV_ASSERT_THAT(gv_mem_used(GV_MEM_REGISTRY), <, used_bytes / 4);
    CU_ASSERT(gv_former_views_follow(&former, registry, &view));
    CU_ASSERT_EQUAL(view->version, gv_registry_version(registry));
    gv_former_views_deinit(&former, registry);
    gv_registry_release(registry, view);
    gv_registry_free(registry);
}

GV_SUITE("routing/registry", GV_CASE(setting_models_replaces_the_old_ones),
         GV_CASE(a_view_is_sorted_by_url_and_immutable),
         GV_CASE(an_index_is_used_again_only_after_it_was_given_back),
         GV_CASE(the_index_of_an_engine_stays_while_one_of_its_ranks_is_there),
         GV_CASE(a_worker_serves_all_models_that_its_engine_lists_up_to_the_limit),
         GV_CASE(views_stay_as_they_were_whatever_changes_later),
         GV_CASE(a_thread_keeps_its_former_views_up_to_the_limit_and_until_it_releases_them),
         GV_CASE(changing_one_worker_copies_no_other),
         GV_CASE(an_id_depends_on_the_url_only_and_finds_its_worker),
         GV_CASE(ready_workers_are_counted_by_pool),
         GV_CASE(a_second_registration_keeps_the_state_unless_pool_or_models_change),
         GV_CASE(the_number_of_indexes_is_limited),
         GV_CASE(a_failed_allocation_does_not_change_the_registry),
         GV_CASE(loads_count_requests_that_have_not_ended))
