/*
 * rewriting.c - a filter that collects an answer and replaces it as a whole: that of an API with a
 * `rewrite` function, such as the scores for reranking, or an engine's description of itself
 * (api/description.h), which may have secrets.
 */
#include "grapevine/api/description.h"
#include "grapevine/engines/engine.h"
#include "proxy/relay/filters/replaced_body.h"
#include "proxy/request/request_internal.h"

static bool applies(const struct gv_request *request, const struct gv_head *head)
{
    const struct gv_engine *kind = request->legs[request->retry.answer_leg].kind;
    const char *engine = kind != NULL ? kind->name : "";
    return request->client->asks_description ||
           (gv_api_rewrites(request->client->api, engine, gv_buf_slice(&request->body)) &&
            head->status == 200 && gv_head_find(head, "content-encoding").data == NULL);
}

static enum gv_err on_head(void *state, struct gv_request *request, const struct gv_head **head)
{
    static const struct gv_header json = {GV_SLICE("Content-Type"), GV_SLICE("application/json")};
    struct gv_head kept = **head;
    if (request->client->asks_description) { /* the engine's headers describe the old body */
        kept.headers = &json;
        kept.header_count = 1;
    }
    return gv_replaced_body_init(state, kept, head);
}

static enum gv_flow on_data(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    struct gv_replaced_body *rewriting = state;
    (void)request;
    enum gv_err err = gv_buf_append(&rewriting->collected, *bytes);
    bytes->len = 0;
    return err == GV_OK ? GV_FLOW_PASS : GV_FLOW_BAD; /* larger than any engine's answer */
}

static enum gv_flow on_end(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    struct gv_replaced_body *rewriting = state;
    const struct gv_client *client = request->client;
    if (on_data(state, request, bytes) != GV_FLOW_PASS) {
        return GV_FLOW_BAD;
    }
    struct gv_slice body = gv_buf_slice(&rewriting->collected);
    enum gv_err err =
        client->asks_description
            ? gv_description_answer(&rewriting->copy.answer.status, body, &rewriting->out)
            : gv_api_get(client->api)
                  ->rewrite(gv_buf_slice(&request->body), body, client->request_id,
                            gv_clock_wall_ms() / 1000, &rewriting->out);
    *bytes = gv_buf_slice(&rewriting->out);
    gv_buffered_response_set_length(&rewriting->copy, bytes->len);
    return err == GV_OK ? GV_FLOW_PASS : GV_FLOW_BAD;
}

static void reset(void *state)
{
    gv_replaced_body_deinit(state);
}

const struct gv_filter gv_filter_rewriting = {.state_bytes = sizeof(struct gv_replaced_body),
                                              .applies = applies,
                                              .head = on_head,
                                              .data = on_data,
                                              .end = on_end,
                                              .reset = reset};
