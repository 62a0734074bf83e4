/*
 * Pods, lists and watch events of the Kubernetes API, at their limits.
 */
#include "admin/discovery/pod.h"
#include "support/suite.h"

#include <stdio.h>

#define POD                                                                                        \
    "{\"metadata\":{\"name\":\"p%u\",\"resourceVersion\":\"2\",\"annotations\":{%s}},"             \
    "\"status\":{\"phase\":\"Running\",\"podIP\":\"fd00::1\","                                     \
    "\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\"}]}}"

static char model_id_from[] = "annotation:model";
static const struct gv_config config = {.service_discovery_port = 80,
                                        .model_id_from = model_id_from};
static struct gv_kube_cache cache;

static enum gv_err feed(const char *text)
{
    return gv_kube_cache_feed(&cache, gv_slice_text(text));
}

static void begin_watch(enum gv_pod_role role)
{
    static struct gv_pod_source source;
    source = gv_pod_source_of(&config, role);
    gv_kube_cache_init(&cache, gv_pod_query(&source));
    CU_ASSERT_EQUAL(feed("{\"metadata\":{\"resourceVersion\":\"1\"},\"items\":[]}"), GV_OK);
    CU_ASSERT_EQUAL(gv_kube_cache_end(&cache), GV_OK);
}

static enum gv_err feed_pod(const char *type, unsigned number, const char *annotations)
{
    char line[1024];
    (void)snprintf(line, sizeof line, "{\"type\":\"%s\",\"object\":" POD "}\n", type, number,
                   annotations);
    return feed(line);
}

static json_t *workers_with(const char *annotations)
{
    CU_ASSERT_EQUAL(feed_pod("MODIFIED", 0, annotations), GV_OK);
    return json_object_get(cache.objects, "/p0");
}

static void annotations_name_ports_and_model(void)
{
    begin_watch(GV_POD_PREFILL);
    json_t *workers = workers_with("\"smg.ai/worker-ports\":\"1, 65535\",\"model\":\"org/m\","
                                   "\"sglang.ai/bootstrap-port\":\"7,8\",\"other\":\"\\u0000\"");
    json_t *second = json_object_get(workers, "http://[fd00::1]:65535");
    CU_ASSERT_EQUAL(json_object_size(workers), 2);
    CU_ASSERT_EQUAL_FATAL(json_integer_value(json_object_get(second, "bootstrap_port")), 8);
    CU_ASSERT_STRING_EQUAL(json_string_value(json_object_get(second, "model_id")), "org/m");
    CU_ASSERT_PTR_NULL(json_object_get(json_object_get(second, "labels"), "kv_store"));
    json_t *named =
        json_object_get(workers_with("\"grapevine/kv-store\":\"a\""), "http://[fd00::1]");
    CU_ASSERT_STRING_EQUAL(
        json_string_value(json_object_get(json_object_get(named, "labels"), "kv_store")), "a");
    workers = workers_with("\"smg.ai/worker-ports\":\"1,65536\"");
    CU_ASSERT_PTR_NOT_NULL(json_object_get(workers, "http://[fd00::1]"));
    gv_kube_cache_deinit(&cache);
}

static void a_pod_has_up_to_64_ports(void)
{
    char text[400] = "\"smg.ai/worker-ports\":\"1\"";
    begin_watch(GV_POD_REGULAR);
    for (unsigned count = 2; count <= GV_POD_PORTS_MAX + 1; count++) {
        (void)snprintf(text + strlen(text) - 1, 16, ",%u\"", count);
        CU_ASSERT_EQUAL(json_object_size(workers_with(text)),
                        count <= GV_POD_PORTS_MAX ? count : 1);
    }
    gv_kube_cache_deinit(&cache);
}

static void the_number_of_pods_is_limited_and_a_deleted_one_makes_room(void)
{
    begin_watch(GV_POD_ROUTER);
    for (unsigned i = 0; i < GV_KUBE_CACHE_OBJECTS_MAX; i++) {
        CU_ASSERT_EQUAL(feed_pod("ADDED", i, ""), GV_OK);
    }
    CU_ASSERT_EQUAL(feed_pod("DELETED", 0, ""), GV_OK);
    CU_ASSERT_EQUAL(feed_pod("ADDED", GV_KUBE_CACHE_OBJECTS_MAX, ""), GV_OK);
    CU_ASSERT_EQUAL(feed_pod("ADDED", 0, ""), GV_EFULL);
    gv_kube_cache_deinit(&cache);
}

static void the_size_of_an_event_is_limited(void)
{
    static const char part[64 * 1024];
    begin_watch(GV_POD_REGULAR);
    for (size_t bytes = 0; bytes < GV_KUBE_CACHE_BYTES_MAX; bytes += sizeof part) {
        CU_ASSERT_EQUAL(gv_kube_cache_feed(&cache, gv_slice_of(part, sizeof part)), GV_OK);
    }
    CU_ASSERT_EQUAL(feed(" "), GV_ETOOBIG);
    gv_kube_cache_deinit(&cache);
}

static void an_answer_that_is_no_list_removes_no_pod(void)
{
    static const char *const answers[] = {"", "<html>", "{\"items\":[]}",
                                          "{\"metadata\":{\"resourceVersion\":\"3\"}}"};
    begin_watch(GV_POD_REGULAR);
    CU_ASSERT_EQUAL(feed_pod("ADDED", 0, ""), GV_OK);
    CU_ASSERT_EQUAL(feed("{\"type\":\"ERROR\",\"object\":{\"code\":500}}\n"), GV_EREFUSED);
    for (size_t i = 0; i < sizeof answers / sizeof answers[0]; i++) {
        gv_kube_cache_relist(&cache);
        CU_ASSERT_EQUAL(feed(answers[i]), GV_OK);
        CU_ASSERT_EQUAL(gv_kube_cache_end(&cache), GV_EPROTO);
    }
    CU_ASSERT_EQUAL(json_object_size(cache.objects), 1);
    gv_kube_cache_deinit(&cache);
}

static void an_error_event_keeps_its_message_and_a_limited_wait(void)
{
    static const int asked_s[] = {-1, GV_KUBE_RETRY_AFTER_MAX_S - 1, GV_KUBE_RETRY_AFTER_MAX_S + 1};
    static const uint32_t kept_s[] = {0, GV_KUBE_RETRY_AFTER_MAX_S - 1, GV_KUBE_RETRY_AFTER_MAX_S};
    begin_watch(GV_POD_REGULAR);
    for (size_t i = 0; i < 3; i++) {
        char line[256];
        (void)snprintf(line, sizeof line,
                       "{\"type\":\"ERROR\",\"object\":{\"code\":429,\"message\":\"busy\","
                       "\"details\":{\"retryAfterSeconds\":%d}}}\n",
                       asked_s[i]);
        CU_ASSERT_EQUAL(feed(line), GV_EREFUSED);
        CU_ASSERT_EQUAL(cache.error.code, 429);
        CU_ASSERT_STRING_EQUAL(cache.error.message, "busy");
        CU_ASSERT_EQUAL(cache.error.retry_after_s, kept_s[i]);
    }
    gv_kube_cache_deinit(&cache);
}

GV_SUITE("admin/kube_cache", GV_CASE(annotations_name_ports_and_model),
         GV_CASE(a_pod_has_up_to_64_ports),
         GV_CASE(the_number_of_pods_is_limited_and_a_deleted_one_makes_room),
         GV_CASE(the_size_of_an_event_is_limited),
         GV_CASE(an_answer_that_is_no_list_removes_no_pod),
         GV_CASE(an_error_event_keeps_its_message_and_a_limited_wait))
