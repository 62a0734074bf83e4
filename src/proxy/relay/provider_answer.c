/* provider_answer.c - see provider_answer.h. */
#include "proxy/relay/provider_answer.h"

#include "grapevine/api/provider_error.h"
#include "grapevine/base/log.h"
#include "grapevine/base/metric.h"
#include "proxy/peer/peer.h"

/* A shorter key is a placeholder such as "x", and masking it would garble the error. */
#define SECRET_BYTES_MIN 8u

GV_METRIC(
    pauses, COUNTER, "gv_provider_pauses_total",
    "Pauses of a provider's model that began with an answer to this node.",
    .labels = {"provider", "reason"}, .shown = GV_SHOWN_ONCE_USED,
    .remark = "`reason` is `throttled`, `no_credit`, or `refused` for an unknown key or model.");

static void mask_key(struct gv_buf *text, const char *key)
{
    struct gv_slice secret = gv_slice_text(key != NULL ? key : "");
    struct gv_slice rest = gv_buf_slice(text);
    const uint8_t *found;
    while (secret.len >= SECRET_BYTES_MIN && (found = gv_slice_find(rest, secret)) != NULL) {
        memset(text->data + (found - text->data), '*', secret.len);
        rest = gv_slice_of(found + secret.len, rest.len - (size_t)(found - rest.data) - secret.len);
    }
}

static void pause_model(const struct gv_request *request, const struct gv_leg *leg,
                        enum gv_provider_pause pause)
{
    /* A reload may have replaced the table since the request was sent, and with it a refused key.
     */
    const struct gv_worker *worker =
        gv_registry_find_index(gv_proxy_view(request->proxy), leg->worker);
    if (worker == NULL ||
        (pause == GV_PAUSE_REFUSED && worker->provider != request->plan.provider)) {
        return;
    }
    uint64_t wall_ms = gv_clock_wall_ms();
    uint64_t pause_ms = gv_provider_error_pause_ms(&leg->answer, wall_ms);
    if (pause_ms == 0) {
        pause_ms = pause == GV_PAUSE_THROTTLED
                       ? gv_provider_take_backoff_ms(worker->provider, wall_ms)
                       : GV_PROVIDER_BACKOFF_MAX_MS;
    }
    struct gv_provider_condition news = {.pause = pause, .resumes_at_ms = wall_ms + pause_ms};
    if (!gv_provider_note(worker->provider, news, wall_ms)) {
        return;
    }
    const char *name = worker->provider->provider->name;
    gv_metric_add(GV_CELL(pauses, name, gv_provider_pause_name(pause)), 1);
    /* Event: A provider's model gets no requests for a while. `reason` is `throttled`, `no_credit`,
     * or `refused` if the provider does not know the key or the model. */
    gv_log(pause == GV_PAUSE_THROTTLED ? GV_LOG_INFO : GV_LOG_ERROR, "provider.paused",
           GV_STR("provider", name), GV_STR("model", worker->provider->name),
           GV_STR("reason", gv_provider_pause_name(pause)),
           GV_UINT("status", leg->reader.verdict.status), GV_UINT("pause_ms", pause_ms));
}

bool gv_provider_answer_judge(const struct gv_request *request, struct gv_leg *leg)
{
    struct gv_verdict *verdict = &leg->reader.verdict;
    mask_key(&leg->reader.held, leg->endpoint->provider->provider->key);
    /* A peer that has taken the tenant applies that tenant's limits, which must not stop others. */
    if (gv_head_find(&leg->answer, GV_PEER_TENANT_HEADER).len > 0) {
        return false;
    }
    switch (gv_provider_error_of(verdict->status, gv_buf_slice(&leg->reader.held))) {
    case GV_PROVIDER_ERROR_OTHER:
        break;
    case GV_PROVIDER_ERROR_TOO_LONG:
        verdict->kind = GV_VERDICT_TOO_LONG;
        break;
    case GV_PROVIDER_ERROR_THROTTLED:
        verdict->kind = GV_VERDICT_REFUSED;
        pause_model(request, leg, GV_PAUSE_THROTTLED);
        break;
    case GV_PROVIDER_ERROR_NO_CREDIT:
        pause_model(request, leg, GV_PAUSE_NO_CREDIT);
        return true;
    case GV_PROVIDER_ERROR_REFUSED:
        pause_model(request, leg, GV_PAUSE_REFUSED);
        return true;
    }
    return false;
}
