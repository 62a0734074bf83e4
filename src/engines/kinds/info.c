/* info.c - see info.h. */
#include "grapevine/engines/info.h"

#include "grapevine/base/mem.h"
#include <stdio.h>
#include <string.h>

void gv_engine_info_add_model(struct gv_engine_info *info, const char *name)
{
    if (name == NULL || name[0] == '\0') {
        return;
    }
    if (strlen(name) >= GV_WORKER_MODEL_MAX || info->model_count == GV_WORKER_MODELS_MAX) {
        info->ignored_model_count += 1;
        return;
    }
    for (uint32_t i = 0; i < info->model_count; i++) {
        if (strcmp(info->models[i], name) == 0) {
            return;
        }
    }
    bool is_full = (info->model_count & (info->model_count - 1)) == 0; /* room is a power of two */
    if (is_full) {
        uint32_t room = info->model_count == 0 ? 1 : info->model_count * 2;
        char **grown = gv_mem_resize(GV_MEM_NET, info->models, room * sizeof *grown);
        if (grown == NULL) {
            return;
        }
        info->models = grown;
    }
    info->models[info->model_count] = gv_mem_copy_text(GV_MEM_NET, name);
    info->model_count += info->models[info->model_count] != NULL ? 1 : 0;
}

void gv_engine_info_clear_models(struct gv_engine_info *info)
{
    for (uint32_t i = 0; i < info->model_count; i++) {
        gv_mem_free(GV_MEM_NET, info->models[i]);
    }
    gv_mem_free(GV_MEM_NET, info->models);
    info->models = NULL;
    info->model_count = 0;
    info->alias_count = info->first_adapter = 0;
    info->base_models.count = info->adapter_count = 0;
    info->ignored_model_count = info->synonyms.names.count = 0;
}

void gv_engine_info_copy(struct gv_engine_info *info, const struct gv_engine_info *from)
{
    gv_engine_info_clear_models(info);
    *info = *from;
    info->models = NULL;
    info->model_count = 0;
    for (uint32_t i = 0; i < from->model_count; i++) {
        gv_engine_info_add_model(info, from->models[i]);
    }
}

void gv_engine_info_set_runtime(struct gv_engine_info *info, const char *runtime)
{
    if (info->runtime[0] == '\0') {
        snprintf(info->runtime, sizeof info->runtime, "%s", runtime);
    }
}

bool gv_engine_info_read_version(struct gv_engine_info *info, struct gv_slice body,
                                 const char *runtime)
{
    json_t *json = gv_json_parse(body);
    bool is_understood = json_is_string(json_object_get(json, "version"));
    if (is_understood) {
        gv_engine_info_set_runtime(info, runtime);
    }
    json_decref(json);
    return is_understood;
}

json_t *gv_json_parse(struct gv_slice text)
{
    return json_loadb((const char *)text.data, text.len, JSON_REJECT_DUPLICATES, NULL);
}

uint64_t gv_json_uint(const json_t *object, const char *name)
{
    const json_t *value = json_object_get(object, name);
    json_int_t number = json_is_integer(value) ? json_integer_value(value) : 0;
    return number > 0 ? (uint64_t)number : 0;
}

/* ---- the context ---- */

/* Engines limit the prompt to slightly less than the context. A difference of up to so many tokens
 * is not treated as a shorter context. */
#define RESERVED_TOKENS_MAX 64u

uint32_t gv_json_context(const json_t *object, const char *name)
{
    uint64_t tokens = gv_json_uint(object, name);
    return tokens <= GV_WORKER_CONTEXT_MAX ? (uint32_t)tokens : 0;
}

uint32_t gv_engine_info_context(const struct gv_engine_info *info)
{
    bool is_prompt_shorter = info->prompt_max_tokens > 0 &&
                             info->prompt_max_tokens + RESERVED_TOKENS_MAX < info->context_tokens;
    return is_prompt_shorter || info->context_tokens == 0 ? info->prompt_max_tokens
                                                          : info->context_tokens;
}

/* ---- the KV cache ---- */

#define DEFAULT_EVENTS_PORT 5557 /* if a configuration names no endpoint */

/* The port of a TCP address of ZeroMQ; 0: it is none. Its host is never used: an engine must not
 * make routers connect to other hosts. */
static uint16_t port_of(const json_t *endpoint)
{
    const char *text = json_string_value(endpoint);
    uint64_t port = 0;
    bool is_port = text != NULL && gv_slice_starts_with(gv_slice_text(text), "tcp://") &&
                   gv_slice_to_u64(gv_slice_text(strrchr(text, ':') + 1), &port);
    return is_port && port <= UINT16_MAX ? (uint16_t)port : 0;
}

/* The replay socket always listens, and nodes need no other. */
struct gv_kv_ports gv_engine_info_read_kv_ports(struct gv_engine_info *info, const json_t *config,
                                                gv_engine_binds_fn binds)
{
    const char *publisher = json_string_value(json_object_get(config, "publisher"));
    const json_t *endpoint = json_object_get(config, "endpoint");
    if (publisher == NULL || strcmp(publisher, "zmq") != 0) {
        return (struct gv_kv_ports){.events = 0};
    }
    struct gv_kv_ports ports = {.events =
                                    endpoint != NULL ? port_of(endpoint) : DEFAULT_EVENTS_PORT,
                                .replay = port_of(json_object_get(config, "replay_endpoint"))};
    if (port_of(endpoint) != 0 && ports.replay == 0 &&
        !binds(config, json_string_value(endpoint))) {
        info->sends_events_away = true;
        ports.events = 0;
    }
    return ports;
}
