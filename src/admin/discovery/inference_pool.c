/*
 * inference_pool.c - see inference_pool.h.
 */
#include "admin/discovery/inference_pool.h"

#include <stdio.h>

#define LABEL_VALUE "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."

/* Kubernetes does not validate the keys, and one with a ',' or '!' would select other pods. */
static bool is_label(const char *key, const json_t *value)
{
    return key[0] != '\0' && key[strspn(key, LABEL_VALUE "/")] == '\0' && json_is_string(value) &&
           strspn(json_string_value(value), LABEL_VALUE) == json_string_length(value);
}

/* A selector that is empty or only partly understood would send prompts to unrelated pods. */
static const char *read_selector(json_t *selector, struct gv_inference_pool *pool)
{
    json_t *labels = json_object_get(selector, "matchLabels");
    if (json_object_size(labels) == 0) {
        return "spec.selector.matchLabels is empty";
    }
    if (json_object_size(selector) > 1) {
        return "spec.selector has more than matchLabels";
    }
    size_t len = 0;
    const char *key;
    json_t *value;
    json_object_foreach(labels, key, value)
    {
        if (!is_label(key, value)) {
            return "spec.selector.matchLabels has an invalid label";
        }
        len += (size_t)snprintf(pool->selector + len, sizeof pool->selector - len, "%s%s=%s",
                                len > 0 ? "," : "", key, json_string_value(value));
        if (len > GV_INFERENCE_POOL_SELECTOR_BYTES_MAX) {
            return "spec.selector.matchLabels is longer than 4096 bytes";
        }
    }
    return NULL;
}

static const char *read_ports(const json_t *targets, struct gv_pod_ports *ports)
{
    ports->count = json_array_size(targets);
    if (ports->count == 0 || ports->count > GV_POD_PORTS_MAX) {
        return "spec.targetPorts must have 1 to 64 entries";
    }
    for (size_t i = 0; i < ports->count; i++) {
        double number = json_number_value(json_object_get(json_array_get(targets, i), "number"));
        if (number < 1 || number > UINT16_MAX || number > (uint16_t)number) {
            return "spec.targetPorts has a number that is not a port from 1 to 65535";
        }
        ports->items[i] = (uint16_t)number;
    }
    return NULL;
}

const char *gv_inference_pool_read(json_t *spec, struct gv_inference_pool *pool)
{
    pool->is_h2c = gv_kube_is(spec, "appProtocol", "kubernetes.io/h2c");
    const char *wrong = read_selector(json_object_get(spec, "selector"), pool);
    return wrong != NULL ? wrong : read_ports(json_object_get(spec, "targetPorts"), &pool->ports);
}

bool gv_inference_pool_selects_same(const struct gv_inference_pool *a,
                                    const struct gv_inference_pool *b)
{
    return strcmp(a->selector, b->selector) == 0 && a->ports.count == b->ports.count &&
           memcmp(a->ports.items, b->ports.items, a->ports.count * sizeof a->ports.items[0]) == 0;
}
