/* usage_option.c - see usage_option.h. */
#include "proxy/send/usage_option.h"

#include "grapevine/api/unasked_usage.h"
#include "grapevine/engines/engine.h"
#include "proxy/read/body.h"

static bool is_wanted(const struct gv_request *request)
{
    const char *scope = request->proxy->shared->config->stream_usage;
    const struct gv_usage_format *format = request->route->usage;
    if (scope == NULL || !request->plan.stream || !gv_route_generates(request->route) ||
        !format->needs_asking || request->prompt.usage_request == GV_ASKS_USAGE) {
        return false;
    }
    bool is_billed = request->queueing.tenant.len > 0 || request->plan.provider != NULL;
    return strcmp(scope, "all") == 0 || (strcmp(scope, "tenants") == 0 && is_billed);
}

/* Remove "stream_options" from `body`. The first call saves the client's value for later attempts.
 * Most clients send none, and that call then does not parse the body again. */
static enum gv_err take_options(struct gv_request *request, struct gv_buf *body)
{
    struct gv_usage_option *option = &request->usage_option;
    if (option->has_begun) {
        return gv_stream_options_take(body, NULL);
    }
    option->has_begun = true;
    gv_buf_init(&option->options, GV_MEM_BUFFER, SIZE_MAX / 2);
    return request->prompt.usage_request == GV_ASKS_NO_OPTIONS
               ? GV_OK
               : gv_stream_options_take(body, &option->options);
}

enum gv_err gv_usage_option_write(struct gv_request *request, const struct gv_worker *worker)
{
    struct gv_usage_option *option = &request->usage_option;
    if (!option->has_begun && !is_wanted(request)) {
        return GV_OK;
    }
    const struct gv_engine *engine = gv_engine_find(worker->runtime);
    bool takes_options = worker->provider != NULL || engine->takes_stream_options;
    if (!option->has_begun && !takes_options) {
        return GV_OK;
    }
    struct gv_buf *body = gv_body_lend_options(request);
    option->is_hidden = takes_options && request->prompt.usage_request != GV_ASKS_USAGE_LOOSELY;
    option->only_at_end = option->is_hidden && engine->ties_usage_options;
    /* The plan's model name may point into the body, which the changes below can reallocate. */
    enum gv_err err = gv_plan_own_model(&request->plan);
    err = err == GV_OK ? take_options(request, body) : err;
    if (err != GV_OK) {
        return err;
    }
    struct gv_slice options = gv_buf_slice(&option->options);
    return takes_options ? gv_stream_options_put_asking(body, options, option->only_at_end)
                         : gv_stream_options_put(body, options);
}
