/*
 * dynamo.c - the frontend of NVIDIA's Dynamo: one address for the engines behind it.
 *
 * Its `owned_by` is "nvidia", as that of NVIDIA's builds of SGLang, so its metrics identify it. It
 * refuses a request with a field that it does not know. /health succeeds also without any engine,
 * but then it lists no model. It tells the KV cache of one engine and not how many there are, so
 * the capacity stays unknown. Closing the connection aborts a request.
 */
#include "engines/kinds/scrape.h"
#include "grapevine/engines/engine.h"

static bool read_metrics(struct gv_engine_info *info, struct gv_slice body)
{
    return gv_scrape_run(body, NULL, &info->run);
}

/* Its gauge of queued requests includes those in prefill, so it does not tell who waits. */
static uint32_t read_loads(struct gv_slice body, struct gv_engine_load *loads)
{
    static const struct gv_scrape_gauge gauges[] = {
        {"dynamo_frontend_inflight_requests", GV_SCRAPE_RUNNING},
        {NULL, GV_SCRAPE_RUNNING},
    };
    return gv_scrape_loads(body, gauges, "rank", loads);
}

static const struct gv_engine_question questions[] = {
    {NULL, GV_ENGINE_ALWAYS, NULL},
};

const struct gv_engine gv_engine_dynamo = {
    .name = "dynamo",
    .metric_prefix = "dynamo_frontend_",
    .read_metrics = read_metrics,
    .questions = questions,
    .loads = {{"/metrics", read_loads}},
    .lists_all_models = true,
    .continues_chat = true,
    .has_no_default_limit = true,
};
