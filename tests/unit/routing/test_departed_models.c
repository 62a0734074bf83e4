/*
 * Which models the registry remembers after their workers, for how long, and how many.
 */
#include "grapevine/base/mem.h"
#include "grapevine/routing/workers/departed_models.h"
#include "grapevine/routing/workers/registry.h"
#include "support/suite.h"

#include <stdio.h>

#define KEEP_MS 1000
#define URL     "http://a:1"

static struct gv_registry *registry;
static struct gv_departed_models *departed;

static void begin(void)
{
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&registry), GV_OK);
    departed = gv_registry_departed_models(registry);
    gv_departed_models_tick(departed, 0, KEEP_MS);
}

static void end(void)
{
    gv_registry_free(registry);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REGISTRY), 0);
}

static void put(enum gv_worker_state state, const char *const *models, uint32_t count)
{
    struct gv_worker worker = {
        .url = URL, .pool = GV_POOL_DECODE, .state = state, .models = models, .model_count = count};
    CU_ASSERT_EQUAL(gv_registry_put(registry, &worker), GV_OK);
}

static void come_and_go(const char *model)
{
    put(GV_WORKER_READY, &model, 1);
    CU_ASSERT_EQUAL(gv_registry_remove(registry, gv_slice_text(URL)), GV_OK);
}

static bool has(const char *model)
{
    return gv_departed_models_has(departed, gv_slice_text(model));
}

static void a_model_is_remembered_for_its_time_after_the_last_departure(void)
{
    size_t cursor = 0;
    enum gv_pool pool = GV_POOL_REGULAR;
    char model[GV_WORKER_MODEL_MAX] = "";
    begin();
    come_and_go("org::m");
    gv_departed_models_tick(departed, 100, KEEP_MS);
    come_and_go("org::m");
    gv_departed_models_tick(departed, 600, KEEP_MS);
    gv_departed_models_tick(departed, 600 + KEEP_MS - 1, KEEP_MS);
    CU_ASSERT_TRUE(has("org::m") && !has("org") && !has(""));
    CU_ASSERT_TRUE(gv_departed_models_next(departed, &cursor, &pool, model));
    CU_ASSERT_EQUAL(pool, GV_POOL_DECODE);
    CU_ASSERT_STRING_EQUAL(model, "org::m");
    CU_ASSERT_FALSE(gv_departed_models_next(departed, &cursor, &pool, model));
    gv_departed_models_tick(departed, 600 + KEEP_MS, KEEP_MS);
    CU_ASSERT_FALSE(has("org::m"));
    gv_departed_models_tick(departed, 2000, 0);
    come_and_go("m");
    CU_ASSERT_FALSE(has("m"));
    end();
}

static void beyond_the_limit_the_oldest_model_is_forgotten(void)
{
    begin();
    for (unsigned i = 0; i <= GV_DEPARTED_MODELS_MAX; i++) {
        char model[16];
        (void)snprintf(model, sizeof model, "m%u", i);
        come_and_go(model);
        CU_ASSERT_TRUE(has(model));
        CU_ASSERT_EQUAL(has("m0"), i < GV_DEPARTED_MODELS_MAX);
    }
    CU_ASSERT_TRUE(has("m1"));
    end();
}

static void an_unloaded_adapter_is_forgotten_and_a_replaced_engine_is_not(void)
{
    static const char *const models[] = {"base", "adapter", "other"};
    begin();
    come_and_go("adapter"); /* at another worker, earlier */
    put(GV_WORKER_READY, models, 2);
    CU_ASSERT_EQUAL(gv_registry_set_models(registry, gv_slice_text(URL), models, 1), GV_OK);
    CU_ASSERT_FALSE(has("adapter") || has("base"));
    CU_ASSERT_EQUAL(gv_registry_set_models(registry, gv_slice_text(URL), models + 2, 1), GV_OK);
    CU_ASSERT_TRUE(has("base"));
    put(GV_WORKER_DRAINING, NULL, 0);
    CU_ASSERT_FALSE(has("other"));
    put(GV_WORKER_PENDING, NULL, 0); /* after a drain, its engine is asked anew */
    CU_ASSERT_TRUE(has("other"));
    end();
}

GV_SUITE("routing/departed_models",
         GV_CASE(a_model_is_remembered_for_its_time_after_the_last_departure),
         GV_CASE(beyond_the_limit_the_oldest_model_is_forgotten),
         GV_CASE(an_unloaded_adapter_is_forgotten_and_a_replaced_engine_is_not))
