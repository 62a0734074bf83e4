/*
 * Which workers a node keeps on its list until their successors are ready.
 */
#include "admin/discovery/replacement.h"
#include "support/suite.h"

#include <stdio.h>

static struct gv_registry *registry;
static struct gv_replacement replacement;
static json_t *listed;

/* A set of URLs, each of one letter. */
static json_t *set_of(const char *urls)
{
    json_t *set = json_object();
    for (; *urls != '\0'; urls++) {
        (void)json_object_setn(set, urls, 1, json_true());
    }
    return set;
}

static void begin(const char *urls)
{
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&registry), GV_OK);
    listed = set_of(urls);
}

static void end(void)
{
    gv_replacement_deinit(&replacement);
    gv_registry_free(registry);
    json_decref(listed);
}

static void put_as(struct gv_worker worker, const char *url, const char *model)
{
    (void)snprintf(worker.url, sizeof worker.url, "%s", url);
    worker.models = &model;
    worker.model_count = model != NULL;
    enum gv_err err = gv_registry_remove(registry, gv_slice_text(url));
    if (err != GV_OK) {
        CU_ASSERT_EQUAL(err, GV_ENOTFOUND);
    }
    CU_ASSERT_EQUAL(gv_registry_put(registry, &worker), GV_OK);
}

static void put(const char *url, const char *model, enum gv_worker_state state)
{
    put_as((struct gv_worker){.state = state}, url, model);
}

/* Does the node list `expected` when its sources name `urls`? */
static bool lists(const char *urls, bool is_resolving, const char *expected)
{
    json_t *wanted = set_of(urls), *right = set_of(expected);
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    CU_ASSERT(gv_replacement_keep(&replacement, listed, wanted, view, is_resolving));
    gv_registry_release(registry, view);
    json_decref(listed);
    listed = wanted;
    bool is_right = json_equal(wanted, right);
    json_decref(right);
    return is_right;
}

static void last_ready_workers_stay_until_a_new_one_is_ready(void)
{
    begin("abc");
    put("a", "m", GV_WORKER_READY);
    put("b@0", "m", GV_WORKER_READY);
    put("c", "m", GV_WORKER_NOT_READY);
    CU_ASSERT(lists("w", false, "abw"));
    put("w", NULL, GV_WORKER_NOT_READY);
    CU_ASSERT(lists("w", false, "abw"));
    CU_ASSERT(lists("xy", false, "abxy"));
    put("x@0", "m", GV_WORKER_READY);
    CU_ASSERT(lists("xy", false, "xy"));
    end();
}

static void each_model_and_pool_counts_for_itself(void)
{
    begin("abcd");
    put("a", "small", GV_WORKER_READY);
    put("b", "small", GV_WORKER_READY);
    put("c", "large", GV_WORKER_READY);
    put_as((struct gv_worker){.state = GV_WORKER_READY, .pool = GV_POOL_DECODE}, "d", "small");
    CU_ASSERT(lists("aw", false, "acdw"));
    put("c", "large", GV_WORKER_NOT_READY);
    CU_ASSERT(lists("aw", false, "adw"));
    put("w", "other", GV_WORKER_READY); /* the new list is in force: it has other models */
    CU_ASSERT(lists("aw", false, "aw"));
    end();
}

static void nothing_stays_when_nothing_is_awaited(void)
{
    begin("ad");
    put("a", "m", GV_WORKER_READY);
    put("d", NULL, GV_WORKER_NOT_READY); /* it was down before */
    CU_ASSERT(lists("d", true, "ad"));
    CU_ASSERT(lists("d", false, "d"));
    end();
}

static void pod_is_never_kept(void)
{
    begin("a");
    put_as((struct gv_worker){.state = GV_WORKER_READY,
                              .labels = "{\"" GV_LABEL_DISCOVERY "\":\"kubernetes\"}"},
           "a", "m");
    CU_ASSERT(lists("w", false, "w"));
    end();
}

GV_SUITE("admin/replacement", GV_CASE(last_ready_workers_stay_until_a_new_one_is_ready),
         GV_CASE(each_model_and_pool_counts_for_itself),
         GV_CASE(nothing_stays_when_nothing_is_awaited), GV_CASE(pod_is_never_kept))
