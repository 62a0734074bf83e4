/*
 * pod.c - see pod.h.
 */
#include "admin/discovery/pod.h"

#include "admin/json_input.h"

#include "grapevine/base/log.h"
#include "grapevine/http/uri.h"
#include "grapevine/routing/workers/labels.h"

#include <stdio.h>

#define WORKER_PORTS    "smg.ai/worker-ports"
#define BOOTSTRAP_PORTS "sglang.ai/bootstrap-port"
#define MESH_PORT       "sglang.ai/mesh-port"
#define KV_STORE        "grapevine/kv-store"

struct ports {
    uint16_t items[GV_POD_PORTS_MAX];
    size_t count;
};

const char *gv_kube_metadata(const json_t *object, const char *field)
{
    return gv_json_text(json_object_get(object, "metadata"), field);
}

/* `map` is "labels" or "annotations". */
static const char *value_of(const json_t *pod, const char *map, const char *key)
{
    return gv_json_text(json_object_get(json_object_get(pod, "metadata"), map), key);
}

void gv_pod_name(const json_t *pod, char name[GV_POD_NAME_BYTES])
{
    (void)snprintf(name, GV_POD_NAME_BYTES, "%s/%s", gv_kube_metadata(pod, "namespace"),
                   gv_kube_metadata(pod, "name"));
}

/* The ports of an annotation, separated by commas; without any, the one port `otherwise`. */
static struct ports read_ports(const json_t *pod, const char *annotation, uint16_t otherwise)
{
    const struct ports fallback = {.items = {otherwise}, .count = 1};
    struct ports ports = {.count = 0};
    const char *text = value_of(pod, "annotations", annotation);
    for (const char *at = text; *at != '\0';) {
        size_t len = strcspn(at, ",");
        uint16_t port;
        if (!gv_addr_parse_port(gv_slice_trim(gv_slice_of(at, len)), &port) ||
            ports.count == GV_POD_PORTS_MAX) {
            /* Event: A pod's annotation is not a valid list of ports. */
            gv_log(GV_LOG_WARN, "kubernetes.annotation_ignored",
                   GV_STR("pod", gv_kube_metadata(pod, "name")), GV_STR("annotation", annotation),
                   GV_STR("value", text),
                   GV_STR("advice", "write up to 64 ports from 1 to 65535, separated by commas"));
            return fallback;
        }
        ports.items[ports.count++] = port;
        at += len + (at[len] == ',');
    }
    return ports.count > 0 ? ports : fallback;
}

/* NULL: the engine is asked for its models. */
static const char *model_of(const json_t *pod, const char *from)
{
    const char *colon = strchr(from, ':');
    const char *model = "";
    if (colon != NULL) {
        bool is_label = gv_slice_starts_with(gv_slice_text(from), "label:");
        model = value_of(pod, is_label ? "labels" : "annotations", colon + 1);
    } else if (from[0] != '\0') {
        model = gv_kube_metadata(pod, "namespace");
    }
    return model[0] != '\0' ? model : NULL;
}

bool gv_pod_is_ready(const json_t *pod)
{
    const json_t *status = json_object_get(pod, "status");
    size_t at;
    const json_t *condition;
    json_array_foreach(json_object_get(status, "conditions"), at, condition)
    {
        if (strcmp(gv_json_text(condition, "type"), "Ready") == 0) {
            return strcmp(gv_json_text(condition, "status"), "True") == 0;
        }
    }
    return false;
}

static bool write_url(const struct gv_addr *addr, char url[GV_URI_BYTES_MAX])
{
    char authority[GV_ADDR_TEXT_BYTES];
    struct gv_uri uri;
    (void)snprintf(url, GV_URI_BYTES_MAX, "http://%s", gv_addr_format(addr, authority));
    return gv_uri_parse(gv_slice_text(url), &uri) == GV_OK && gv_uri_format(&uri, url) == GV_OK;
}

static json_t *read_workers(const json_t *pod, struct gv_addr addr, enum gv_pool pool,
                            const struct gv_config *config)
{
    struct ports ports = read_ports(pod, WORKER_PORTS, config->service_discovery_port);
    struct ports bootstrap =
        pool == GV_POOL_PREFILL ? read_ports(pod, BOOTSTRAP_PORTS, 0) : (struct ports){.count = 0};
    const char *store = value_of(pod, "annotations", KV_STORE);
    json_t *workers = json_object();
    for (size_t i = 0; i < ports.count; i++) {
        char url[GV_URI_BYTES_MAX];
        uint16_t bootstrap_port = bootstrap.items[bootstrap.count == 1 ? 0 : i]; /* 0: none */
        addr.port = ports.items[i];
        if (!write_url(&addr, url)) {
            continue;
        }
        json_t *labels =
            json_pack("{s:s, s:s, s:s*, s:s*}", "smg.ai/pod-name", gv_kube_metadata(pod, "name"),
                      GV_POD_LABEL_UID, gv_kube_metadata(pod, "uid"), GV_LABEL_UNREADY,
                      gv_pod_is_ready(pod) ? NULL : "true", GV_LABEL_KV_STORE,
                      store[0] != '\0' ? store : NULL);
        (void)json_object_set_new(
            workers, url,
            json_pack("{s:s, s:s, s:o*, s:s*, s:o}", "url", url, "worker_type", gv_pool_name(pool),
                      "bootstrap_port", bootstrap_port > 0 ? json_integer(bootstrap_port) : NULL,
                      "model_id", model_of(pod, config->model_id_from), "labels", labels));
    }
    return workers;
}

/* Does the pod meet a requirement KEY=VALUE, KEY==VALUE or KEY!=VALUE? As in Kubernetes, a pod
 * without the label meets only the last kind. */
static bool meets(const json_t *pod, const char *requirement)
{
    size_t key_len = strcspn(requirement, "!=");
    const json_t *labels = json_object_get(json_object_get(pod, "metadata"), "labels");
    const char *value = json_string_value(json_object_getn(labels, requirement, key_len));
    const char *wanted = requirement + key_len + strspn(requirement + key_len, "!=");
    return (value != NULL && strcmp(value, wanted) == 0) != (requirement[key_len] == '!');
}

static bool is_selected(const json_t *pod, const struct gv_config_list *selector)
{
    size_t met = 0;
    while (met < selector->count && meets(pod, selector->items[met])) {
        met += 1;
    }
    return met > 0 && met == selector->count;
}

json_t *gv_pod_read(const json_t *pod, enum gv_pod_role role, const struct gv_config *config)
{
    const json_t *status = json_object_get(pod, "status");
    struct gv_addr addr;
    if (gv_kube_metadata(pod, "deletionTimestamp")[0] != '\0' ||
        strcmp(gv_json_text(status, "phase"), "Running") != 0 ||
        gv_addr_parse(gv_slice_text(gv_json_text(status, "podIP")), 1, &addr) != GV_OK) {
        return NULL;
    }
    if (role == GV_POD_ROUTER) { /* it is not ready before it has joined the mesh */
        char text[GV_ADDR_TEXT_BYTES];
        addr.port = read_ports(pod, MESH_PORT, config->mesh_port).items[0];
        return json_string(gv_addr_format(&addr, text));
    }
    /* The watches see a new pod at different times, so it must not count as regular meanwhile. */
    if (role == GV_POD_REGULAR && (is_selected(pod, &config->prefill_selector) ||
                                   is_selected(pod, &config->decode_selector))) {
        return NULL;
    }
    return read_workers(pod, addr, (enum gv_pool)role, config);
}
