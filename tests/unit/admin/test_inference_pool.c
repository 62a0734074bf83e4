/*
 * The spec of an InferencePool, and the workers that its pods stand for.
 */
#include "admin/discovery/inference_pool.h"
#include "support/suite.h"

#include <stdio.h>

#define SELECTOR "{\"matchLabels\":{\"a.io/b\":\"c\",\"d\":\"\"}}"
#define PORTS    "[{\"number\":1},{\"number\":65535}]"

static struct gv_inference_pool pool;

/* Returns what is wrong, or "". */
static const char *read_spec(const char *selector, const char *ports)
{
    json_t *spec = json_pack("{s:o, s:o}", "selector", json_loads(selector, 0, NULL), "targetPorts",
                             json_loads(ports, 0, NULL));
    CU_ASSERT_PTR_NOT_NULL(spec);
    const char *wrong = gv_inference_pool_read(spec, &pool);
    json_decref(spec);
    return wrong != NULL ? wrong : "";
}

static void a_selector_that_could_match_unrelated_pods_is_refused(void)
{
    static const char *const selectors[] = {
        "{}",
        "{\"app\":\"vllm\"}",
        "{\"matchLabels\":{}}",
        "{\"matchLabels\":{\"a!\":\"b\"}}",
        "{\"matchLabels\":{\"\":\"b\"}}",
        "{\"matchLabels\":{\"a\":\"b,c\"}}",
        "{\"matchLabels\":{\"a\":1}}",
        "{\"matchLabels\":{\"a\":\"b\"},\"matchExpressions\":[{}]}"};
    for (size_t i = 0; i < sizeof selectors / sizeof selectors[0]; i++) {
        GV_ASSERT_CONTAINS(read_spec(selectors[i], PORTS), "spec.selector");
    }
    CU_ASSERT_STRING_EQUAL(read_spec(SELECTOR, PORTS), "");
    CU_ASSERT_STRING_EQUAL(pool.selector, "a.io/b=c,d=");
}

static void the_length_of_a_selector_is_limited(void)
{
    static char text[2 * GV_INFERENCE_POOL_SELECTOR_BYTES_MAX];
    for (int excess = 0; excess <= 1; excess++) {
        (void)snprintf(text, sizeof text, "{\"matchLabels\":{\"a\":\"%0*d\"}}",
                       GV_INFERENCE_POOL_SELECTOR_BYTES_MAX - 2 + excess, 0);
        CU_ASSERT_EQUAL(read_spec(text, PORTS)[0] != '\0', excess);
    }
}

static void a_pool_has_1_to_64_valid_ports(void)
{
    static const char *const wrong[] = {"[]", "[80]", "[{\"number\":0}]", "[{\"number\":65536}]",
                                        "[{\"number\":1.5}]"};
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        GV_ASSERT_CONTAINS(read_spec(SELECTOR, wrong[i]), "spec.targetPorts");
    }
    char text[2048] = "[{\"number\":1}]";
    for (unsigned count = 2; count <= GV_POD_PORTS_MAX + 1; count++) {
        (void)snprintf(text + strlen(text) - 1, 32, ",{\"number\":%u}]", count);
        CU_ASSERT_EQUAL(read_spec(SELECTOR, text)[0] == '\0', count <= GV_POD_PORTS_MAX);
    }
}

/* The workers of a pod with one label or annotation, in a pool with the ports 1 and 2. */
static const char *workers_with(const char *map, const char *key, const char *value)
{
    static char text[128];
    static char none[] = "";
    static const struct gv_config config = {.model_id_from = none};
    const struct gv_pod_ports ports = {.items = {1, 2}, .count = 2};
    const struct gv_pod_source source = {.config = &config, .target_ports = &ports};
    json_t *pod = json_pack("{s:{s:{s:s}}, s:{s:s, s:s}}", "metadata", map, key, value, "status",
                            "phase", "Running", "podIP", "192.0.2.1");
    json_t *workers = gv_pod_query(&source).read(pod, &source);
    const char *url;
    json_t *body;
    text[0] = '\0';
    json_object_foreach(workers, url, body)
    {
        size_t len = strlen(text);
        (void)snprintf(text + len, sizeof text - len, "%s%s%s", len > 0 ? " " : "",
                       gv_kube_text(body, "worker_type"), url + strlen("http://192.0.2.1"));
    }
    json_decref(workers);
    json_decref(pod);
    return text;
}

static void a_label_gives_the_role_of_a_pod(void)
{
    static const char *const rows[][2] = {{"prefill", "prefill:1 prefill:2"},
                                          {"encode-prefill", "prefill:1 prefill:2"},
                                          {"decode", "decode:1 decode:2"},
                                          {"encode-decode", "decode:1 decode:2"},
                                          {"prefill-decode", "regular:1 regular:2"},
                                          {"both", "regular:1 regular:2"},
                                          {"encode", ""}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        CU_ASSERT_STRING_EQUAL(workers_with("labels", "llm-d.ai/role", rows[i][0]), rows[i][1]);
    }
}

static void annotations_narrow_or_replace_the_target_ports(void)
{
    static const char *const rows[][3] = {
        {"llm-d.ai/active-ports", "2, 3,2", "regular:2"},
        {"llm-d.ai/active-ports", "", ""},
        {"llm-d.ai/active-ports", "all", "regular:1 regular:2"},
        {"inference.networking.k8s.io/active-ports", "1", "regular:1"},
        {"smg.ai/worker-ports", "8200", "regular:8200"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        CU_ASSERT_STRING_EQUAL(workers_with("annotations", rows[i][0], rows[i][1]), rows[i][2]);
    }
}

GV_SUITE("admin/inference_pool", GV_CASE(a_selector_that_could_match_unrelated_pods_is_refused),
         GV_CASE(the_length_of_a_selector_is_limited), GV_CASE(a_pool_has_1_to_64_valid_ports),
         GV_CASE(a_label_gives_the_role_of_a_pod),
         GV_CASE(annotations_narrow_or_replace_the_target_ports))
