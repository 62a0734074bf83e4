/* provider_answer.c - see provider_answer.h. */
#include "proxy/relay/provider_answer.h"

#include "grapevine/api/provider_error.h"
#include "grapevine/base/log.h"
#include "grapevine/base/metric.h"
#include "grapevine/http/mask.h"
#include "proxy/peer/peer.h"
#include <stdio.h>

#define SALT_ADVICE                                                                                \
    "if it takes no cache salt, --provider-drop-field NAME=cache_salt lets tenants share its "     \
    "cache"

static_assert(GV_PROVIDER_ERROR_WORD_MAX == GV_PROVIDER_WORD_MAX, "the words are copied whole");

GV_METRIC(
    pauses, COUNTER, "gv_provider_pauses_total",
    "Pauses of a provider's model that began with a response to this node.",
    .labels = {"provider", "reason"}, .shown = GV_SHOWN_ONCE_USED,
    .remark = "`reason` is `throttled`, `no_credit`, or `refused` for an unknown key or model.");
GV_METRIC(errors, COUNTER, "gv_provider_errors_total",
          "Errors that a provider has returned to this node, also within a status of 200.",
          .labels = {"provider", "model", "reason", "status"}, .shown = GV_SHOWN_ONCE_USED,
          .remark = "`reason` is `rejected`, `too_long`, `throttled`, `no_credit`, `refused` or "
                    "`failed`. `status` is the one that the error stands for.");

/* ---- secrets ---- */

/* An error may quote a token without the scheme before it. */
static void mask_secrets(struct gv_buf *text, const struct gv_provider *provider)
{
    gv_mask(text, gv_slice_text(provider->key != NULL ? provider->key : ""));
    for (uint32_t i = 0; i < provider->header_count; i++) {
        const char *blank = strrchr(provider->headers[i], ' ');
        gv_mask(text, gv_provider_header_value(provider, i));
        gv_mask(text, gv_slice_text(blank != NULL ? blank + 1 : ""));
    }
}

/* ---- errors that concern all requests ---- */

/* A reload may have replaced the table since the request was sent, and with it a refused key or a
 * rule for a rejected field. NULL: the model is gone, or `needs_same` and it is of a new table. */
static const struct gv_provider_model *find_model(const struct gv_request *request,
                                                  const struct gv_leg *leg, bool needs_same)
{
    const struct gv_worker *worker =
        gv_registry_find_index(gv_proxy_view(request->proxy), leg->worker);
    return worker == NULL || (needs_same && worker->provider != request->plan.provider)
               ? NULL
               : worker->provider;
}

static void pause_model(const struct gv_request *request, const struct gv_leg *leg,
                        enum gv_provider_pause pause, const struct gv_provider_failure *failure)
{
    const struct gv_provider_model *model = find_model(request, leg, pause == GV_PAUSE_REFUSED);
    if (model == NULL) {
        return;
    }
    uint64_t wall_ms = gv_clock_wall_ms();
    uint64_t pause_ms = gv_provider_error_pause_ms(&leg->answer, wall_ms);
    if (pause_ms == 0) {
        pause_ms = pause == GV_PAUSE_THROTTLED ? gv_provider_take_backoff_ms(model, wall_ms)
                                               : GV_PROVIDER_BACKOFF_MAX_MS;
    }
    struct gv_provider_condition news = {.pause = pause, .resumes_at_ms = wall_ms + pause_ms};
    if (!gv_provider_note(model, news, wall_ms)) {
        return;
    }
    const char *name = model->provider->name;
    gv_metric_add(GV_CELL(pauses, name, gv_provider_pause_name(pause)), 1);
    /* Event: A provider's model gets no requests for a while. `reason` is `throttled`, `no_credit`,
     * or `refused` if the provider does not know the key or the model. */
    gv_log(pause == GV_PAUSE_THROTTLED ? GV_LOG_INFO : GV_LOG_ERROR, "provider.paused",
           GV_STR("provider", name), GV_STR("model", model->name),
           GV_STR("reason", gv_provider_pause_name(pause)), GV_UINT("status", failure->status),
           GV_STR("code", failure->code), GV_UINT("pause_ms", pause_ms));
}

static enum gv_provider_pause pause_of(enum gv_provider_error error)
{
    return error == GV_PROVIDER_ERROR_THROTTLED   ? GV_PAUSE_THROTTLED
           : error == GV_PROVIDER_ERROR_NO_CREDIT ? GV_PAUSE_NO_CREDIT
           : error == GV_PROVIDER_ERROR_REFUSED   ? GV_PAUSE_REFUSED
                                                  : GV_PAUSE_NONE;
}

/* ---- errors that concern one request ---- */

/* The same request would get the same error again. That is not so for a timeout or a conflict. */
static bool is_rejection(const struct gv_provider_failure *failure)
{
    return pause_of(failure->error) == GV_PAUSE_NONE && failure->status < 500 &&
           failure->status != 408 && failure->status != 409;
}

static void report_rejection(const struct gv_request *request, const struct gv_leg *leg,
                             const struct gv_provider_failure *failure)
{
    const struct gv_provider_model *model = find_model(request, leg, true);
    struct gv_provider_rejection rejection = {.status = failure->status,
                                              .at_ms = gv_clock_wall_ms()};
    memcpy(rejection.code, failure->code, sizeof rejection.code);
    memcpy(rejection.param, failure->param, sizeof rejection.param);
    bool names_salt = gv_escape_find(gv_buf_slice(&leg->reader.held), "cache_salt") != NULL;
    if (names_salt && rejection.param[0] == '\0') {
        (void)snprintf(rejection.param, sizeof rejection.param, "cache_salt");
    }
    if (model != NULL && gv_provider_note_rejection(model, &rejection)) {
        /* Event: A provider has rejected a request, with this `code` and for the field `param`. It
         * is logged at most once a second for each model; `gv_provider_errors_total` counts all. */
        gv_log(GV_LOG_WARN, "provider.rejected", GV_STR("provider", model->provider->name),
               GV_STR("model", model->name), GV_UINT("status", failure->status),
               GV_STR("code", failure->code), GV_STR("param", failure->param),
               GV_STR("request_id", request->client->request_id),
               GV_STR("advice", names_salt ? SALT_ADVICE : ""));
    }
}

static void count_error(const struct gv_provider_model *model,
                        const struct gv_provider_failure *failure)
{
    enum gv_provider_pause pause = pause_of(failure->error);
    const char *reason = pause != GV_PAUSE_NONE ? gv_provider_pause_name(pause)
                         : failure->error == GV_PROVIDER_ERROR_TOO_LONG ? "too_long"
                         : is_rejection(failure)                        ? "rejected"
                                                                        : "failed";
    char status[sizeof "65535"];
    (void)snprintf(status, sizeof status, "%u", failure->status);
    gv_metric_add(GV_CELL(errors, model->provider->name, model->name, reason, status), 1);
}

/* ---- the verdict ---- */

/* A stream keeps its status, because its error is an event. */
static void correct_verdict(struct gv_leg *leg, const struct gv_provider_failure *failure)
{
    struct gv_verdict *verdict = &leg->reader.verdict;
    if (verdict->status != failure->status) {
        *verdict = gv_verdict_of_error(failure->status, gv_slice_of(NULL, 0));
    }
    if (failure->error == GV_PROVIDER_ERROR_TOO_LONG) {
        verdict->kind = GV_VERDICT_TOO_LONG;
    } else if (failure->error == GV_PROVIDER_ERROR_THROTTLED) {
        verdict->kind = GV_VERDICT_REFUSED;
    }
    if (!gv_answer_is_stream(&leg->answer) && !leg->reader.lacks_error) {
        leg->answer.status = failure->status;
    }
}

bool gv_provider_answer_judge(const struct gv_request *request, struct gv_leg *leg)
{
    const struct gv_provider_model *model = leg->endpoint->provider;
    uint16_t status = leg->reader.verdict.status;
    mask_secrets(&leg->reader.held, model->provider);
    if (status < 400) {
        return false; /* the answer was aborted */
    }
    struct gv_provider_failure failure =
        gv_provider_error_read(status, leg->answer.status < 400, gv_buf_slice(&leg->reader.held));
    if (leg->reader.verdict.kind == GV_VERDICT_TOO_LONG &&
        failure.error == GV_PROVIDER_ERROR_OTHER) {
        failure.error = GV_PROVIDER_ERROR_TOO_LONG; /* in the words of an engine */
    }
    enum gv_provider_pause pause = pause_of(failure.error);
    /* A peer that has taken the tenant applies that tenant's limits, which must not stop others. */
    if (pause != GV_PAUSE_NONE && gv_head_find(&leg->answer, GV_PEER_TENANT_HEADER).len > 0) {
        return false;
    }
    correct_verdict(leg, &failure);
    count_error(model, &failure);
    leg->is_rejected = is_rejection(&failure);
    if (leg->is_rejected) {
        report_rejection(request, leg, &failure);
    } else if (pause != GV_PAUSE_NONE) {
        pause_model(request, leg, pause, &failure);
    }
    return pause == GV_PAUSE_NO_CREDIT || pause == GV_PAUSE_REFUSED;
}
