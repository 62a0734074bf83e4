/*
 * The reconcilers of two nodes on one registry, in virtual time.
 */
#include "admin/discovery/reconciler.h"
#include "grapevine/routing/labels.h"
#include "support/suite.h"

#include <stdio.h>

#define URL      "http://10.0.0.1:8000"
#define SETTLE_S 30

static struct node {
    struct gv_reconciler reconciler;
    struct gv_listing listing;
    bool is_cut_off; /* from its source */
    bool is_gone;
} a, b;
static struct gv_registry *registry;
static uint64_t now_ms;
static unsigned put_count, remove_count;

static void add(const char *url, const char *owner, enum gv_worker_state state)
{
    struct gv_worker worker = {.state = state};
    (void)snprintf(worker.url, sizeof worker.url, "%s", url);
    if (owner != NULL) {
        (void)snprintf(worker.labels, sizeof worker.labels,
                       "{\"" GV_LABEL_DISCOVERY "\":\"file\",\"" GV_LABEL_OWNER "\":\"%s\"}",
                       owner);
    }
    CU_ASSERT_EQUAL(gv_registry_put(registry, &worker), GV_OK);
}

static void on_put(void *owner, json_t *spec, enum gv_discovery_source source)
{
    CU_ASSERT_EQUAL(source, GV_DISCOVERY_FILE);
    add(json_string_value(json_object_get(spec, "url")), owner == &a ? "a" : "b", GV_WORKER_READY);
    put_count += 1;
}

static void on_remove(void *owner, const struct gv_worker *worker)
{
    (void)owner;
    CU_ASSERT_EQUAL(gv_registry_remove(registry, gv_slice_text(worker->url)), GV_OK);
    remove_count += 1;
}

static bool is_member(void *owner, struct gv_slice node)
{
    (void)owner;
    return gv_slice_is(node, "a") || (gv_slice_is(node, "b") && !b.is_gone);
}

static bool is_chosen(void *owner, struct gv_slice url)
{
    (void)url;
    return owner == &b;
}

/* The node lists this one worker; NULL: none. */
static void list(struct node *node, const char *url)
{
    json_decref(node->listing.workers);
    node->listing.workers = url == NULL ? NULL : json_pack("{s:{s:s}}", url, "url", url);
}

static void begin(void)
{
    static const struct gv_reconciler_cluster cluster = {on_put, on_remove, is_member, is_chosen};
    a = (struct node){
        .reconciler = {
            .cluster = &cluster, .owner = &a, .node = "a", .settle_ms = SETTLE_S * 1000}};
    b = a;
    b.reconciler.owner = &b;
    b.reconciler.node = "b";
    put_count = remove_count = 0;
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&registry), GV_OK);
}

static void end(void)
{
    list(&a, NULL);
    list(&b, NULL);
    gv_reconciler_deinit(&a.reconciler);
    gv_reconciler_deinit(&b.reconciler);
    gv_registry_free(registry);
}

static void step(struct node *node)
{
    node->listing.confirmed_at_ms = node->is_cut_off ? node->listing.confirmed_at_ms : now_ms;
    const struct gv_listing listings[GV_DISCOVERY_COUNT] = {node->listing};
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    if (!node->is_gone) {
        gv_reconciler_step(&node->reconciler, listings, view, now_ms);
    }
    gv_registry_release(registry, view);
}

/* Are there exactly so many writes in the next seconds? */
static bool writes(unsigned seconds, unsigned puts, unsigned removes)
{
    put_count = remove_count = 0;
    for (unsigned i = 0; i < seconds; i++) {
        now_ms += 1000;
        step(&a);
        step(&b);
    }
    return put_count == puts && remove_count == removes;
}

static void a_node_that_lags_undoes_nothing(void)
{
    begin();
    list(&a, URL);
    CU_ASSERT(writes(600, 1, 0));
    list(&b, URL);
    CU_ASSERT(writes(1, 1, 0));
    list(&a, NULL);
    CU_ASSERT(writes(SETTLE_S, 0, 1));
    list(&b, NULL);
    CU_ASSERT(writes(600, 0, 0));
    end();
}

static void a_missing_worker_returns_after_the_settle_time_if_the_source_confirms_it(void)
{
    begin();
    list(&a, URL);
    CU_ASSERT(writes(1, 1, 0));
    CU_ASSERT_EQUAL(gv_registry_remove(registry, gv_slice_text(URL)), GV_OK);
    CU_ASSERT(writes(SETTLE_S, 0, 0));
    CU_ASSERT(writes(1, 1, 0));
    a.is_cut_off = true;
    CU_ASSERT_EQUAL(gv_registry_remove(registry, gv_slice_text(URL)), GV_OK);
    CU_ASSERT(writes(600, 0, 0));
    a.is_cut_off = false;
    CU_ASSERT(writes(600, 1, 0));
    end();
}

static void a_worker_without_owner_is_taken_over_before_another_node_removes_it(void)
{
    begin();
    list(&a, URL);
    CU_ASSERT(writes(1, 1, 0));
    add(URL, "gone", GV_WORKER_READY);
    CU_ASSERT(writes(600, 1, 0));
    end();
}

static void a_worker_that_no_member_lists_goes_after_the_settle_time(void)
{
    begin();
    list(&b, URL);
    CU_ASSERT(writes(600, 1, 0));
    b.is_gone = true;
    add("http://10.0.0.2:8000", "a", GV_WORKER_READY); /* before a restart with another selector */
    CU_ASSERT(writes(SETTLE_S, 0, 0));
    CU_ASSERT(writes(1, 0, 2));
    end();
}

static void nodes_without_a_source_remove_only_what_is_down(void)
{
    begin();
    a.is_cut_off = b.is_cut_off = true;
    add(URL, "gone", GV_WORKER_READY);
    CU_ASSERT(writes(600, 0, 0));
    add("http://10.0.0.2:8000", "gone", GV_WORKER_NOT_READY);
    CU_ASSERT(writes(600, 0, 1));
    end();
}

static void a_worker_of_an_operator_is_left_alone(void)
{
    begin();
    add(URL "@0", NULL, GV_WORKER_READY);
    list(&a, URL);
    CU_ASSERT(writes(600, 0, 0));
    list(&a, NULL);
    CU_ASSERT(writes(600, 0, 0));
    end();
}

static void workers_that_come_and_go_leave_no_state(void)
{
    begin();
    for (unsigned port = 1; port <= 1000; port++) {
        char url[64];
        (void)snprintf(url, sizeof url, "http://10.0.0.1:%u", port);
        list(&a, url);
        CU_ASSERT(writes(2, 1, port > 1));
        list(&b, url);
        CU_ASSERT(writes(1, 1, 0));
    }
    CU_ASSERT_EQUAL(json_object_size(b.reconciler.listed), 1);
    CU_ASSERT_EQUAL(json_object_size(b.reconciler.differs_since), 0);
    end();
}

GV_SUITE("admin/reconciler", GV_CASE(a_node_that_lags_undoes_nothing),
         GV_CASE(a_missing_worker_returns_after_the_settle_time_if_the_source_confirms_it),
         GV_CASE(a_worker_without_owner_is_taken_over_before_another_node_removes_it),
         GV_CASE(a_worker_that_no_member_lists_goes_after_the_settle_time),
         GV_CASE(nodes_without_a_source_remove_only_what_is_down),
         GV_CASE(a_worker_of_an_operator_is_left_alone),
         GV_CASE(workers_that_come_and_go_leave_no_state))
