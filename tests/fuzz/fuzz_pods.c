/*
 * fuzz_pods.c - answers of the Kubernetes API: the same pods however the input is split.
 *
 * A NUL in the input ends one answer and begins the next.
 */
#include "admin/discovery/pod.h"
#include "driver.h"
#include "grapevine/base/log.h"

static void answer(struct gv_kube_cache *cache, struct gv_slice bytes, size_t step)
{
    struct gv_buf target;
    gv_buf_init(&target, GV_MEM_GENERAL, 4 * sizeof cache->position);
    enum gv_err err = gv_kube_cache_request(cache, 60, &target);
    GV_ASSERT(err == GV_OK);
    for (size_t i = 0; i < target.len; i++) { /* no answer can break the next request line */
        GV_ASSERT(target.data[i] > ' ' && target.data[i] < 0x7f);
    }
    gv_buf_deinit(&target);
    for (size_t at = 0; err == GV_OK && at < bytes.len; at += step) {
        err = gv_kube_cache_feed(
            cache, gv_slice_of(bytes.data + at, step < bytes.len - at ? step : bytes.len - at));
    }
    if (err != GV_OK || gv_kube_cache_end(cache) != GV_OK) {
        gv_kube_cache_relist(cache);
    }
}

static void compare(const struct gv_pod_source *source, const uint8_t *data, size_t size)
{
    struct gv_kube_cache whole, split;
    gv_kube_cache_init(&whole, gv_pod_query(source));
    gv_kube_cache_init(&split, whole.query);
    for (size_t at = 0; at < size;) {
        struct gv_slice bytes = gv_slice_of(data + at, strnlen((const char *)data + at, size - at));
        answer(&whole, bytes, size);
        answer(&split, bytes, 7);
        at += bytes.len + 1;
    }
    GV_ASSERT(whole.objects == NULL ? split.objects == NULL
                                    : json_equal(whole.objects, split.objects));
    GV_ASSERT(strcmp(whole.position, split.position) == 0);
    gv_kube_cache_deinit(&whole);
    gv_kube_cache_deinit(&split);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static char from[] = "label:model", space[] = "llm";
    static const struct gv_config config = {
        .service_discovery_port = 80, .model_id_from = from, .service_discovery_namespace = space};
    static const struct gv_pod_ports ports = {.items = {8000, 8001}, .count = 2};
    const struct gv_pod_source of_pool = {
        .config = &config, .space = space, .target_ports = &ports};
    const struct gv_pod_source of_selector =
        gv_pod_source_of(&config, (enum gv_pod_role)(size % GV_POD_ROLE_COUNT));
    gv_log_set_level(GV_LOG_ERROR);
    compare(&of_selector, data, size);
    compare(&of_pool, data, size);
    return 0;
}
