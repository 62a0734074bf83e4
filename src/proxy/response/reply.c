/* reply.c - see reply.h. */
#include "proxy/response/reply.h"

#include "grapevine/http/writer.h"
#include "proxy/request/completion.h"
#include "proxy/response/collected_response.h"
#include <stdio.h>

void gv_reply_sent(struct gv_request *request, enum gv_err err)
{
    if (err == GV_EFULL) {
        struct gv_leg *leg = &request->legs[request->retry.answer_leg];
        gv_upstream_pause(&leg->upstream);
        if (request->stalled_since_ms == 0) {
            request->stalled_since_ms = gv_request_now_ms(request);
        }
    } else if (err != GV_OK) {
        gv_client_close(request->client); /* its on_closed ends the request */
    }
}

static enum gv_err append_header(struct gv_buf *out, const char *name, const char *value)
{
    return gv_writer_header(out, gv_slice_text(name), gv_slice_text(value));
}

/* Append the decision headers of one leg. `prefix` is "prefill-" or "". */
static enum gv_err append_leg(const struct gv_request *request, const struct gv_leg *leg,
                              const char *prefix, struct gv_buf *out)
{
    const struct gv_decision *decision = &leg->reservation.decision;
    char match[32];
    char load[16];
    char predicted[32];
    snprintf(match, sizeof match, "%u/%u", decision->depth, decision->block_count);
    snprintf(load, sizeof load, "%u", decision->load);
    snprintf(predicted, sizeof predicted, "%llu",
             (unsigned long long)gv_completion_predicted(request, leg));
    const struct {
        const char *name;
        const char *value;
    } headers[] = {
        {"rule", gv_rule_name(decision->rule)},
        {"policy", decision->policy},
        {"match", match},
        {"load", load},
        {"predicted-tokens", predicted},
    };
    enum gv_err err = GV_OK;
    for (size_t i = 0; i < sizeof headers / sizeof headers[0] && err == GV_OK; i++) {
        char name[64];
        snprintf(name, sizeof name, "x-grapevine-%s%s", prefix, headers[i].name);
        err = append_header(out, name, headers[i].value);
    }
    return err;
}

static enum gv_err append_decision(const struct gv_request *request, struct gv_buf *out)
{
    const struct gv_leg *leg = &request->legs[request->plan.leg_count - 1];
    enum gv_err err = append_header(out, "x-grapevine-worker", leg->endpoint->url);
    if (err == GV_OK) {
        err = append_leg(request, leg, "", out);
    }
    if (err == GV_OK && request->plan.leg_count == 2) {
        const struct gv_leg *prefill = &request->legs[GV_LEG_PREFILL];
        err = append_header(out, "x-grapevine-prefill", prefill->endpoint->url);
        if (err == GV_OK) {
            err = append_leg(request, prefill, "prefill-", out);
        }
    }
    if (err == GV_OK && request->proxy->shared->node_name != NULL) {
        err = append_header(out, "x-grapevine-node", request->proxy->shared->node_name);
    }
    return err;
}

void gv_reply_start(struct gv_request *request, const struct gv_head *answer, struct gv_slice first)
{
    struct gv_client *client = request->client;
    struct gv_buf *extra = &request->proxy->header_lines;
    gv_buf_clear(extra);
    enum gv_err err = gv_request_head_lines(client, GV_PROBLEM_NONE, extra);
    if (err == GV_OK && gv_head_find(answer, "date").data == NULL) {
        err = gv_request_head_date(client->proxy, extra); /* RFC 9110, 6.6.1 */
    }
    if (err == GV_OK && request->proxy->shared->config->decision_headers &&
        !request->sent_buffered) {
        err = append_decision(request, extra);
    }
    if (err == GV_OK) {
        struct gv_relay_start start = {
            .answer = answer, .extra = gv_buf_slice(extra), .first = first};
        err = gv_relay_start(&request->relay, client, &start);
    }
    gv_reply_sent(request, err);
}

void gv_reply_buffered(struct gv_request *request)
{
    struct gv_buffered_response *buffered = &request->buffered;
    if (request->client->asks_description) {
        gv_collected_response_replace(buffered);
    }
    buffered->answer.chunked = false;
    buffered->answer.has_content_length = true;
    buffered->answer.content_length = buffered->body.len;
    gv_reply_start(request, &buffered->answer, gv_buf_slice(&buffered->body));
}
