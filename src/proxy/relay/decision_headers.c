/* decision_headers.c - see decision_headers.h. */
#include "proxy/relay/decision_headers.h"

#include "grapevine/http/writer.h"
#include "proxy/finish/completion.h"
#include "proxy/place/leg_ranks.h"
#include <stdio.h>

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
    char rank[16];
    snprintf(rank, sizeof rank, "%d", (int)gv_leg_rank(leg));
    snprintf(match, sizeof match, "%u/%u", decision->depth, decision->block_count);
    snprintf(load, sizeof load, "%u", gv_decision_worker_load(decision));
    snprintf(predicted, sizeof predicted, "%llu",
             (unsigned long long)gv_completion_predicted(request, leg));
    const struct {
        const char *name;
        const char *value; /* NULL: the header is left out */
    } headers[] = {
        {"rule", gv_rule_name(decision->rule)},
        {"policy", decision->policy},
        {"match", match},
        {"load", load},
        {"predicted-tokens", predicted},
        {"dp-rank", gv_leg_rank(leg) >= 0 ? rank : NULL},
    };
    enum gv_err err = GV_OK;
    for (size_t i = 0; i < sizeof headers / sizeof headers[0] && err == GV_OK; i++) {
        char name[64];
        snprintf(name, sizeof name, "x-grapevine-%s%s", prefix, headers[i].name);
        err = headers[i].value != NULL ? append_header(out, name, headers[i].value) : GV_OK;
    }
    return err;
}

static enum gv_err append_workers(const struct gv_request *request, struct gv_buf *out)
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
    return err;
}

enum gv_err gv_decision_headers_append(const struct gv_request *request, struct gv_buf *out)
{
    enum gv_retry_state state = gv_retry_state(&request->retry);
    bool has_workers =
        state != GV_RETRY_CHOOSING && state != GV_RETRY_BACKOFF && !request->aborting.is_aborted;
    enum gv_err err = has_workers ? append_workers(request, out) : GV_OK;
    if (err == GV_OK && has_workers && request->queueing.reason != NULL) {
        err = gv_buf_append_format(out, "x-grapevine-queue-ms: %llu\r\n",
                                   (unsigned long long)(request->queueing.waited_us / 1000));
    }
    if (err == GV_OK && request->proxy->shared->node_name != NULL) {
        err = append_header(out, "x-grapevine-node", request->proxy->shared->node_name);
    }
    return err;
}
