/* usage_asking.c - see usage_asking.h. */
#include "proxy/request/usage_asking.h"

#include "grapevine/api/unasked_usage.h"
#include "grapevine/engines/engine.h"

#define NAME   "\"stream_options\""
#define ENDING "," NAME ":{\"include_usage\":true}}"

static bool is_wanted(const struct gv_request *request)
{
    const char *whose = request->proxy->shared->config->stream_usage;
    enum gv_api api = request->client->api;
    if (whose == NULL || !request->plan.stream || request->retry.attempt > 1 ||
        !gv_usage_needs_asking(api)) {
        return false;
    }
    return strcmp(whose, "all") == 0 ||
           (strcmp(whose, "tenants") == 0 && request->holding.tenant.len > 0);
}

void gv_usage_ask(struct gv_request *request, const struct gv_worker *worker)
{
    struct gv_buf *body = &request->body;
    if (!is_wanted(request) || !gv_engine_find(worker->runtime)->takes_stream_options) {
        return;
    }
    struct gv_slice text = gv_buf_slice(body);
    size_t end = text.len;
    while (end > 0 && text.data[end - 1] != '}') {
        end--;
    }
    /* The model may be borrowed from the body, which may move. */
    if (end == 0 || gv_slice_find(text, gv_slice_text(NAME)) != NULL ||
        gv_plan_own_model(&request->plan) != GV_OK || gv_buf_fit(body, strlen(ENDING)) != GV_OK) {
        return;
    }
    body->len = end - 1;
    request->is_usage_asked = gv_buf_append_text(body, ENDING) == GV_OK;
    GV_ASSERT(request->is_usage_asked);
}
