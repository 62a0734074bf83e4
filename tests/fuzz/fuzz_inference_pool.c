/*
 * fuzz_inference_pool.c - the spec of an InferencePool: one that is accepted has valid ports, and
 * its selector has exactly one requirement for each label.
 */
#include "admin/discovery/inference_pool.h"
#include "driver.h"

static size_t count_of(const char *text, char wanted)
{
    size_t count = 0;
    for (; *text != '\0'; text++) {
        count += *text == wanted;
    }
    return count;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    json_t *spec =
        json_loadb((const char *)data, size, JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, NULL);
    struct gv_inference_pool pool;
    if (gv_inference_pool_read(spec, &pool) == NULL) {
        const json_t *labels = json_object_get(json_object_get(spec, "selector"), "matchLabels");
        GV_ASSERT(count_of(pool.selector, '=') == json_object_size(labels));
        GV_ASSERT(count_of(pool.selector, ',') + 1 == json_object_size(labels));
        GV_ASSERT(count_of(pool.selector, '!') == 0);
        GV_ASSERT(pool.ports.count > 0 && pool.ports.count <= GV_POD_PORTS_MAX);
        for (size_t i = 0; i < pool.ports.count; i++) {
            GV_ASSERT(pool.ports.items[i] > 0);
        }
    }
    json_decref(spec);
    return 0;
}
