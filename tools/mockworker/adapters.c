/*
 * adapters.c - LoRA adapters and Ollama's models that share an engine's slots (scheduler.h): which
 * one a request needs, and what each kind of engine reports of them.
 */
#include "job.h"
#include <stdio.h>

static uint32_t number_of(const char *name)
{
    static const uint64_t key[2] = {0, 0};
    return (uint32_t)gv_siphash(key, gv_slice_text(name)) | 1;
}

/* Names that are equal up to a plus are one loaded model. */
static size_t stem_bytes(const char *model)
{
    const char *tag = strstr(model, ":latest");
    return tag != NULL && strchr(model, '+') == NULL ? (size_t)(tag - model) : strcspn(model, "+");
}

static uint32_t number_of_listed(const char *model)
{
    json_t *stem = json_stringn(model, stem_bytes(model));
    uint32_t number = number_of(json_string_value(stem));
    json_decref(stem);
    return number;
}

bool adapters_is_router(const struct mock_worker *worker)
{
    return worker_is(worker, MOCK_LLAMACPP) && worker->ranks->sched.limits.adapter_slots > 0;
}

static bool is_loaded(const struct mock_worker *worker, const char *model)
{
    const struct sched *sched = &worker->ranks->sched;
    bool is_found = sched->limits.adapter_slots == 0;
    for (uint32_t slot = 0; slot < sched->limits.adapter_slots; slot++) {
        is_found |= sched->adapters[slot] == number_of_listed(model);
    }
    return is_found;
}

void adapters_reset(struct mock_worker *worker)
{
    json_decref(worker->former_adapters);
    worker->former_adapters = json_object();
    json_decref(worker->adapters);
    worker->adapters = json_object();
    for (uint32_t i = 0; i < worker->mock->options.adapter_count; i++) {
        char name[20];
        (void)snprintf(name, sizeof name, "lora-%u", i);
        json_object_set_new(worker->adapters, name, json_string(name));
    }
    for (struct sched *rank = &worker->ranks->sched; rank != NULL; rank = rank->next) {
        memset(rank->adapters, 0, sizeof rank->adapters);
    }
}

static const char *text_of(const struct job *job, const char *member)
{
    const char *text = json_string_value(json_object_get(job->body, member));
    return text != NULL ? text : "";
}

/* What follows the served name, or else the first colon. */
static const char *suffix_of(const struct job *job)
{
    const char *model = text_of(job, "model");
    const char *served = job->worker->mock->options.models[0];
    size_t len = strlen(served);
    bool is_served = strncmp(model, served, len) == 0 && (model[len] == ':' || model[len] == '\0');
    const char *colon = strchr(model + (is_served ? len : 0), ':');
    return colon != NULL ? colon + 1 + strspn(colon + 1, " ") : "";
}

/* SGLang takes the name of an adapter alone for its base model. */
const char *adapters_named_by(const struct job *job)
{
    enum gv_api api = job->endpoint;
    if (!worker_is(job->worker, MOCK_SGLANG)) {
        const char *model = text_of(job, "model");
        return json_object_get(job->worker->adapters, model) != NULL ? model : "";
    }
    bool reads_both = api == GV_API_CHAT || api == GV_API_COMPLETIONS || api == GV_API_EMBEDDINGS;
    if ((reads_both || api == GV_API_MESSAGES) && suffix_of(job)[0] != '\0') {
        return suffix_of(job);
    }
    return reads_both || api == GV_API_GENERATE ? text_of(job, "lora_path") : "";
}

/* SGLang loads an adapter again that it has had before. Further names of --model pass too. */
bool adapters_refuse(struct job *job)
{
    struct mock_worker *worker = job->worker;
    const char *name = adapters_named_by(job);
    json_t *former = json_object_get(worker->former_adapters, name);
    if (former != NULL) {
        json_object_set(worker->adapters, name, former);
    }
    bool is_known = name[0] == '\0' || json_object_get(worker->adapters, name) != NULL;
    for (size_t i = 1; i < worker->mock->options.model_count && !is_known; i++) {
        is_known = strcmp(worker->mock->options.models[i], name) == 0;
    }
    if (!is_known &&
        json_object_size(worker->adapters) + json_object_size(worker->former_adapters) == 0) {
        (void)snprintf(job->error, sizeof job->error,
                       "LoRA adapter '%s' was requested, but LoRA is not enabled.", name);
    } else if (!is_known) {
        (void)snprintf(job->error, sizeof job->error,
                       "Got LoRA adapter that has never been loaded: %s", name);
    }
    return !is_known;
}

/* SGLang's base model takes a slot, and vLLM's does not. */
uint32_t adapters_needed_by(const struct job *job)
{
    const struct mock_worker *worker = job->worker;
    if (worker->ranks->sched.limits.adapter_slots == 0) {
        return 0;
    }
    if (worker_is(worker, MOCK_OLLAMA) || adapters_is_router(worker)) {
        return number_of_listed(text_of(job, "model"));
    }
    const char *name = adapters_named_by(job);
    return name[0] != '\0' || worker_is(worker, MOCK_SGLANG) ? number_of(name) : 0;
}

static bool has_requests(const struct sched *sched, uint32_t adapter)
{
    bool has_any = false;
    for (uint32_t i = 0; i < sched->running_count; i++) {
        has_any |= sched->running[i]->adapter == adapter;
    }
    for (struct gv_list *at = sched->queue.next; at != &sched->queue; at = at->next) {
        has_any |= GV_CONTAINER(at, struct sched_request, link)->adapter == adapter;
    }
    return has_any || (sched->next != NULL && has_requests(sched->next, adapter));
}

static enum gv_err write_label(const struct mock_worker *worker, const char *label,
                               struct gv_buf *out)
{
    enum gv_err err = gv_buf_append_format(out, ",%s=\"", label);
    const char *name, *separator = "";
    json_t *path;
    json_object_foreach(worker->adapters, name, path)
    {
        if (err == GV_OK && has_requests(&worker->ranks->sched, number_of(name))) {
            err = gv_buf_append_format(out, "%s%s", separator, name);
            separator = ",";
        }
    }
    return err == GV_OK ? gv_buf_append_text(out, "\"") : err;
}

/* vLLM has no sample before its first step. Both labels list all adapters that have requests. */
enum gv_err adapters_write_gauge(const struct mock_worker *worker, struct gv_buf *out)
{
    uint32_t slots = worker->ranks->sched.limits.adapter_slots;
    if (slots == 0 || !worker_is(worker, MOCK_VLLM) || worker->stats.requests == 0) {
        return GV_OK;
    }
    enum gv_err err = gv_buf_append_format(out, "vllm:lora_requests_info{max_lora=\"%u\"", slots);
    err = err == GV_OK ? write_label(worker, "running_lora_adapters", out) : err;
    err = err == GV_OK ? write_label(worker, "waiting_lora_adapters", out) : err;
    return err == GV_OK ? gv_buf_append_format(out, "} %.3f\n", (double)gv_clock_wall_ms() / 1000)
                        : err;
}

/* Ollama shows one name for each runner. */
void adapters_reply_loaded(struct conn *conn)
{
    const struct mock_options *options = &conn->worker->mock->options;
    json_t *models = json_array();
    for (size_t i = 0; i < options->model_count; i++) {
        if (is_loaded(conn->worker, options->models[i]) &&
            strchr(options->models[i], '+') == NULL) {
            json_t *name = kinds_listed_name(conn->worker, options->models[i]);
            json_array_append_new(models, json_pack("{s:O,s:o}", "name", name, "model", name));
        }
    }
    conn_reply_json(conn, 200, json_pack("{s:o}", "models", models));
}

void adapters_reply_modelfile(struct conn *conn)
{
    struct gv_slice text = gv_buf_slice(&conn->body);
    json_t *body = json_loadb((const char *)text.data, text.len, 0, NULL);
    const char *model = json_string_value(json_object_get(body, "model"));
    if (model == NULL) {
        conn_error(conn, 400, "model is required");
    } else {
        json_t *modelfile =
            json_sprintf("# FROM %s\n\nFROM /blobs/sha256-%08x\n", model, number_of_listed(model));
        conn_reply_json(conn, 200, json_pack("{s:o}", "modelfile", modelfile));
    }
    json_decref(body);
}

void adapters_reply_router_models(struct conn *conn)
{
    const struct mock_options *options = &conn->worker->mock->options;
    json_t *data = json_array();
    json_t *aliases = NULL;
    for (size_t i = 0; i < options->model_count; i++) {
        const char *name = options->models[i];
        if (aliases != NULL && strchr(name, '+') != NULL) {
            json_array_append_new(aliases, json_string(name));
            continue;
        }
        aliases = json_array();
        json_array_append_new(
            data, json_pack("{s:s,s:o,s:s,s:s,s:{s:s}}", "id", name, "aliases", aliases, "object",
                            "model", "owned_by", "llamacpp", "status", "value",
                            is_loaded(conn->worker, name) ? "loaded" : "unloaded"));
    }
    conn_reply_json(conn, 200, json_pack("{s:s,s:o}", "object", "list", "data", data));
}
