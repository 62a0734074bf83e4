/*
 * pod.c - see pod.h.
 */
#include "admin/discovery/pod.h"

#include "admin/json_input.h"

#include "grapevine/base/log.h"
#include "grapevine/http/uri.h"
#include "grapevine/routing/workers/labels.h"

#include <stdio.h>

#define WORKER_PORTS     "smg.ai/worker-ports"
#define BOOTSTRAP_PORTS  "sglang.ai/bootstrap-port"
#define MESH_PORT        "sglang.ai/mesh-port"
#define KV_STORE         "grapevine/kv-store"
#define ACTIVE_PORTS     "llm-d.ai/active-ports"
#define OLD_ACTIVE_PORTS "inference.networking.k8s.io/active-ports"
#define ROLE_LABEL       "llm-d.ai/role"

/* `map` is "labels" or "annotations". */
static const char *value_of(const json_t *pod, const char *map, const char *key)
{
    return gv_kube_text(json_object_get(json_object_get(pod, "metadata"), map), key);
}

static struct gv_pod_ports one_port(uint16_t port)
{
    return (struct gv_pod_ports){.items = {port}, .count = 1};
}

/* The ports of an annotation, separated by commas; without any, `fallback`. */
static struct gv_pod_ports read_ports(const json_t *pod, const char *annotation,
                                      struct gv_pod_ports fallback)
{
    struct gv_pod_ports ports = {.count = 0};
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

/* A pod of an InferencePool can say that it serves only some of the target ports, or none. */
static struct gv_pod_ports active_ports(const json_t *pod, const struct gv_pod_ports *targets)
{
    const json_t *annotations = json_object_get(json_object_get(pod, "metadata"), "annotations");
    const char *key =
        json_object_get(annotations, ACTIVE_PORTS) != NULL ? ACTIVE_PORTS : OLD_ACTIVE_PORTS;
    struct gv_pod_ports active = {.count = 0};
    if (json_object_get(annotations, key) != NULL && gv_kube_is(annotations, key, "")) {
        return active;
    }
    struct gv_pod_ports named = read_ports(pod, key, *targets);
    for (size_t i = 0; i < targets->count; i++) {
        for (size_t k = 0; k < named.count; k++) {
            if (named.items[k] == targets->items[i]) {
                active.items[active.count++] = targets->items[i];
                break;
            }
        }
    }
    return active;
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

static bool write_url(const struct gv_addr *addr, char url[GV_URI_BYTES_MAX])
{
    char authority[GV_ADDR_TEXT_BYTES];
    struct gv_uri uri;
    (void)snprintf(url, GV_URI_BYTES_MAX, "http://%s", gv_addr_format(addr, authority));
    return gv_uri_parse(gv_slice_text(url), &uri) == GV_OK && gv_uri_format(&uri, url) == GV_OK;
}

static json_t *read_workers(const json_t *pod, struct gv_addr addr, enum gv_pool pool,
                            const struct gv_pod_source *source)
{
    const struct gv_config *config = source->config;
    struct gv_pod_ports usual = source->target_ports != NULL
                                    ? active_ports(pod, source->target_ports)
                                    : one_port(config->service_discovery_port);
    struct gv_pod_ports ports = read_ports(pod, WORKER_PORTS, usual);
    struct gv_pod_ports bootstrap =
        pool == GV_POOL_PREFILL ? read_ports(pod, BOOTSTRAP_PORTS, one_port(0)) : one_port(0);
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
                      gv_kube_is_ready(pod) ? NULL : "true", GV_LABEL_KV_STORE,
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

/* A member of an InferencePool has the role of llm-d's label. A multimodal encoder generates no
 * text, so it is no worker. */
static json_t *read_member(const json_t *pod, struct gv_addr addr,
                           const struct gv_pod_source *source)
{
    const char *role = value_of(pod, "labels", ROLE_LABEL);
    enum gv_pool pool = GV_POOL_REGULAR;
    if (strcmp(role, "prefill") == 0 || strcmp(role, "encode-prefill") == 0) {
        pool = GV_POOL_PREFILL;
    } else if (strcmp(role, "decode") == 0 || strcmp(role, "encode-decode") == 0) {
        pool = GV_POOL_DECODE;
    }
    return strcmp(role, "encode") == 0 ? NULL : read_workers(pod, addr, pool, source);
}

static json_t *read_pod(const json_t *pod, const void *context)
{
    const struct gv_pod_source *source = context;
    const struct gv_config *config = source->config;
    enum gv_pod_role role = source->role;
    const json_t *status = json_object_get(pod, "status");
    struct gv_addr addr;
    if (gv_kube_metadata(pod, "deletionTimestamp")[0] != '\0' ||
        strcmp(gv_kube_text(status, "phase"), "Running") != 0 ||
        gv_addr_parse(gv_slice_text(gv_kube_text(status, "podIP")), 1, &addr) != GV_OK) {
        return NULL;
    }
    if (role == GV_POD_ROUTER) { /* it is not ready before it has joined the mesh */
        char text[GV_ADDR_TEXT_BYTES];
        addr.port = read_ports(pod, MESH_PORT, one_port(config->mesh_port)).items[0];
        return json_string(gv_addr_format(&addr, text));
    }
    /* The watches see a new pod at different times, so it must not count as regular meanwhile. */
    if (role == GV_POD_REGULAR && (is_selected(pod, &config->prefill_selector) ||
                                   is_selected(pod, &config->decode_selector))) {
        return NULL;
    }
    return source->target_ports != NULL ? read_member(pod, addr, source)
                                        : read_workers(pod, addr, (enum gv_pool)role, source);
}

struct gv_pod_source gv_pod_source_of(const struct gv_config *config, enum gv_pod_role role)
{
    const struct gv_config_list *selectors[GV_POD_ROLE_COUNT] = {
        [GV_POD_REGULAR] = &config->selector,
        [GV_POD_PREFILL] = &config->prefill_selector,
        [GV_POD_DECODE] = &config->decode_selector,
        [GV_POD_ROUTER] = &config->router_selector};
    return (struct gv_pod_source){.config = config,
                                  .space = config->service_discovery_namespace,
                                  .selector = *selectors[role],
                                  .role = role};
}

struct gv_kube_query gv_pod_query(const struct gv_pod_source *source)
{
    return (struct gv_kube_query){.resource = "pods",
                                  .space = source->space,
                                  .selector = source->selector,
                                  .read = read_pod,
                                  .context = source};
}
