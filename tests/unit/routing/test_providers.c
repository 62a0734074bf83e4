/* The pauses and waits of providers' models, and their place in the registry. */
#include "grapevine/routing/workers/registry.h"
#include "support/suite.h"

static struct gv_providers *table_of(const char *url)
{
    struct gv_providers *table = gv_providers_new();
    (void)gv_providers_add_model(table, gv_providers_add(table, "p", url), gv_slice_text("m@1"),
                                 gv_slice_text("theirs"));
    return table;
}

static bool throttle(const struct gv_providers *table, uint64_t until_ms)
{
    struct gv_provider_condition news = {.pause = GV_PAUSE_THROTTLED, .resumes_at_ms = until_ms};
    return gv_provider_note(table->models[0], news, 0);
}

static bool is_paused(const struct gv_providers *table, uint64_t wall_ms)
{
    return gv_provider_condition(table->models[0], wall_ms).pause != GV_PAUSE_NONE;
}

static void the_longest_pause_holds_up_to_the_limit(void)
{
    struct gv_providers *table = table_of("http://a");
    CU_ASSERT(throttle(table, 500) && !throttle(table, 100));
    CU_ASSERT(is_paused(table, 499) && !is_paused(table, 500));
    CU_ASSERT(!throttle(table, UINT64_MAX));
    CU_ASSERT(is_paused(table, GV_PROVIDER_PAUSE_MAX_MS - 1));
    CU_ASSERT(!is_paused(table, GV_PROVIDER_PAUSE_MAX_MS));
    gv_providers_free(table);
}

static void a_reported_wait_runs_down_and_is_asked_for_once_in_an_interval(void)
{
    struct gv_providers *table = table_of("http://a");
    const struct gv_provider_model *model = table->models[0];
    (void)gv_provider_note(model,
                           (struct gv_provider_condition){.reported_at_ms = 10, .wait_ms = 90}, 10);
    CU_ASSERT_EQUAL(gv_provider_wait_ms(model, 40), 60);
    CU_ASSERT_EQUAL(gv_provider_wait_ms(model, 101), 0);
    CU_ASSERT(gv_provider_take_poll(model, 5, 10) && !gv_provider_take_poll(model, 14, 10));
    CU_ASSERT(gv_provider_take_poll(model, 15, 10));
    gv_providers_free(table);
}

static void the_backoff_doubles_with_each_pause_until_there_is_output(void)
{
    static const uint64_t expected[] = {1000, 2000, 4000, 8000, 16000, 30000, 30000};
    struct gv_providers *table = table_of("http://a");
    uint64_t wall_ms = 0;
    for (size_t i = 0; i < sizeof expected / sizeof expected[0]; i++) {
        CU_ASSERT_EQUAL(gv_provider_take_backoff_ms(table->models[0], wall_ms), expected[i]);
        wall_ms += expected[i];
        (void)throttle(table, wall_ms);
        CU_ASSERT_EQUAL(gv_provider_take_backoff_ms(table->models[0], wall_ms - 1), expected[i]);
    }
    gv_provider_note_output(table->models[0]);
    CU_ASSERT_EQUAL(gv_provider_take_backoff_ms(table->models[0], wall_ms), 1000);
    gv_providers_free(table);
}

static void a_reload_keeps_index_and_pause_unless_the_url_changes(void)
{
    struct gv_providers *tables[] = {table_of("http://a"), table_of("http://a"),
                                     table_of("http://b")};
    struct gv_registry *registry;
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&registry), GV_OK);
    CU_ASSERT(throttle(tables[0], 500));
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(gv_registry_set_providers(registry, tables[i]), GV_OK);
        const struct gv_registry_view *view = gv_registry_acquire(registry);
        CU_ASSERT_EQUAL(view->count, 0);
        CU_ASSERT_PTR_EQUAL(gv_registry_find_index(view, tables[0]->models[0]->worker.index),
                            i < 2 ? &tables[i]->models[0]->worker : NULL);
        CU_ASSERT_EQUAL(is_paused(tables[i], 499), i < 2);
        gv_registry_release(registry, view);
    }
    gv_registry_free(registry);
    for (size_t i = 0; i < 3; i++) {
        gv_providers_free(tables[i]);
    }
}

static bool reject(const struct gv_providers *table, uint64_t at_ms)
{
    return gv_provider_note_rejection(table->models[0],
                                      &(struct gv_provider_rejection){.at_ms = at_ms});
}

static void rejections_are_counted_among_the_latest_requests_and_for_a_while(void)
{
    struct gv_providers *table = table_of("http://a");
    const struct gv_provider_model *model = table->models[0];
    struct gv_provider_rejections seen;
    for (uint32_t i = 1; i <= GV_PROVIDER_REJECTIONS_MIN; i++) {
        CU_ASSERT_EQUAL(reject(table, 1000 + i), i == 1);
        seen = gv_provider_rejections(model, 2000);
        CU_ASSERT_EQUAL(gv_provider_rejects_most(&seen), i == GV_PROVIDER_REJECTIONS_MIN);
    }
    for (uint32_t i = 1; i <= GV_PROVIDER_OUTCOMES_MAX; i++) {
        gv_provider_note_output(model);
        seen = gv_provider_rejections(model, 2000);
        CU_ASSERT_EQUAL(gv_provider_rejects_most(&seen), i <= GV_PROVIDER_REJECTIONS_MIN);
        CU_ASSERT_EQUAL(seen.rejected_count > 0, i < GV_PROVIDER_OUTCOMES_MAX);
    }
    CU_ASSERT(reject(table, 3000) && reject(table, 4000));
    uint64_t end_ms = 4000 + GV_PROVIDER_REJECTION_SHOWN_MS;
    CU_ASSERT_EQUAL(gv_provider_rejections(model, end_ms - 1).rejected_count, 2);
    CU_ASSERT_EQUAL(gv_provider_rejections(model, end_ms).rejected_count, 0);
    CU_ASSERT(reject(table, end_ms));
    CU_ASSERT_EQUAL(gv_provider_rejections(model, end_ms).rejected_count, 1);
    gv_providers_free(table);
}

GV_SUITE("routing/providers",
         GV_CASE(rejections_are_counted_among_the_latest_requests_and_for_a_while),
         GV_CASE(the_longest_pause_holds_up_to_the_limit),
         GV_CASE(a_reported_wait_runs_down_and_is_asked_for_once_in_an_interval),
         GV_CASE(the_backoff_doubles_with_each_pause_until_there_is_output),
         GV_CASE(a_reload_keeps_index_and_pause_unless_the_url_changes))
