/*
 * kinds.c - paths that only one or two kinds of engine have, such as /props and /slots of
 * llama.cpp.
 */
#include "exposition.h"
#include "mock.h"
#include <stdio.h>

/* llama.cpp sleeps when nothing has used its model for a while. /props does not use it. */
static bool is_idle_too_long(const struct mock_worker *worker)
{
    uint64_t idle_us = worker->mock->options.sleep_idle_ms * 1000;
    return idle_us > 0 && gv_list_is_empty(&worker->jobs) &&
           gv_clock_us() - worker->used_at_us >= idle_us;
}

/* A slot for each request that can run, with an equal share of the KV memory. By default,
 * the slots of llama.cpp use it together, and each states all of it. */
void kinds_reply_props(struct conn *conn)
{
    const struct mock_options *options = &conn->worker->mock->options;
    if (adapters_is_router(conn->worker)) {
        conn_reply_json(conn, 200,
                        json_pack("{s:s,s:i,s:b}", "role", "router", "max_instances",
                                  (int)options->engine.batch.adapter_slots, "models_autoload", 1));
        return;
    }
    uint64_t share =
        options->kv_tokens / (options->profile.llama_slots > 0 ? 1 : options->max_running);
    json_int_t slot_tokens =
        (json_int_t)(options->context_tokens > 0 ? options->context_tokens : share);
    conn_reply_json(conn, 200,
                    json_pack("{s:{s:I},s:i,s:s,s:b}", "default_generation_settings", "n_ctx",
                              slot_tokens, "total_slots", (int)options->max_running, "model_path",
                              options->models[0], "is_sleeping", is_idle_too_long(conn->worker)));
}

static bool refuses_as_router(struct conn *conn)
{
    if (adapters_is_router(conn->worker)) {
        conn_error(conn, 400, "model name is missing from the request");
        return true;
    }
    return false;
}

void kinds_reply_slots(struct conn *conn)
{
    if (refuses_as_router(conn)) {
        return;
    }
    if (conn->worker->mock->options.lacks_slots) {
        conn_error(conn, 501, "no /slots with --no-slots");
        return;
    }
    struct mock_worker *worker = conn->worker;
    worker->used_at_us = gv_clock_us();
    uint32_t running = sched_load(&worker->ranks->sched, gv_clock_us()).running;
    json_t *slots = json_array();
    for (uint32_t i = 0; i < worker->mock->options.max_running; i++) {
        json_array_append_new(slots,
                              json_pack("{s:i,s:b}", "id", (int)i, "is_processing", i < running));
    }
    conn_reply_json(conn, 200, slots);
}

void kinds_reply_slot_metrics(struct conn *conn)
{
    struct mock_worker *worker = conn->worker;
    if (refuses_as_router(conn)) {
        return;
    }
    if (!worker->mock->options.has_metrics) {
        conn_error(conn, 501, "start it with --metrics");
        return;
    }
    worker->used_at_us = gv_clock_us();
    struct sched_load load = sched_load(&worker->ranks->sched, worker->used_at_us);
    char text[96];
    (void)snprintf(text, sizeof text,
                   "llamacpp:requests_processing %u\nllamacpp:requests_deferred %u\n", load.running,
                   load.waiting);
    exposition_reply(conn, "text/plain; version=0.0.4", gv_slice_text(text));
}

/* The statistics of the iterations since the last request; a simulated engine has none. */
void kinds_reply_statistics(struct conn *conn)
{
    conn_reply_json(conn, 200, json_array());
}

/* The page of a web interface, or a greeting. */
void kinds_reply_root(struct conn *conn)
{
    const char *text = worker_is(conn->worker, MOCK_OLLAMA) ? "Ollama is running" : "mockworker";
    conn_reply(conn, 200, "text/plain; charset=utf-8", gv_slice_text(text));
}

json_t *kinds_listed_name(const struct mock_worker *worker, const char *model)
{
    bool is_tagged = worker_is(worker, MOCK_OLLAMA) && strchr(model, ':') == NULL;
    return json_sprintf("%s%s", model, is_tagged ? ":latest" : "");
}

/* Ollama's own list of models, which SGLang has too. */
void kinds_reply_tags(struct conn *conn)
{
    const struct mock_options *options = &conn->worker->mock->options;
    json_t *models = json_array();
    for (size_t i = 0; i < options->model_count; i++) {
        json_t *name = kinds_listed_name(conn->worker, options->models[i]);
        json_array_append_new(models, json_pack("{s:O,s:o}", "name", name, "model", name));
    }
    conn_reply_json(conn, 200, json_pack("{s:o}", "models", models));
}

/* vLLM has the path of SGLang's settings only in development mode, and with other content. */
void kinds_reply_vllm_config(struct conn *conn)
{
    conn_reply_json(conn, 200, json_pack("{s:s,s:{}}", "vllm_config", "mock", "vllm_env"));
}
