/* leg_answer.c - see leg_answer.h. */
#include "proxy/relay/leg_answer.h"

#include "grapevine/engines/engine.h"
#include "grapevine/routing/health/outlier.h"
#include "proxy/place/leg_ranks.h"
#include "proxy/relay/abort_check.h"

void gv_leg_begin_answer(struct gv_request *request, struct gv_leg *leg, const struct gv_head *head,
                         bool is_for_client)
{
    leg->answer = *head;
    leg->answer.is_of_provider = leg->endpoint->provider != NULL;
    leg->head_at_ms = gv_request_now_ms(request);
    gv_answer_reader_begin(&leg->reader, request->client->api, &leg->answer,
                           request->proxy->shared->config->held_response_bytes);
    leg->reader.read_sign = gv_engines_read_sign;
    /* A stream may be continued, or end with an error event, so no length can be promised. */
    if (leg->reader.form == GV_ANSWER_STREAM) {
        leg->answer.has_content_length = false;
    }
    if (is_for_client) {
        gv_abort_check_prepare(leg);
    }
    if (leg->reader.form == GV_ANSWER_STREAM || leg->reader.form == GV_ANSWER_PROVIDED) {
        gv_upstream_await_output(&leg->upstream);
    }
}

void gv_leg_on_output(struct gv_request *request, struct gv_leg *leg)
{
    struct gv_activity *activity = request->proxy->shared->activity;
    gv_activity_note(activity, GV_ACTIVITY_SERVED, leg->endpoint->engine,
                     gv_request_now_ms(request));
    gv_activity_note(activity, GV_ACTIVITY_SERVED, gv_leg_target(leg), gv_request_now_ms(request));
    if (leg->first_byte_us == 0 && leg->reservation.has_load && leg->reader.has_output) {
        leg->first_byte_us = gv_clock_us() - leg->upstream.sent_us;
        gv_placement_first_output(&request->proxy->placement, &leg->reservation);
        if (leg->endpoint->provider != NULL) {
            gv_provider_note_output(leg->endpoint->provider);
        }
    }
}

enum gv_err gv_leg_read(struct gv_request *request, struct gv_leg *leg, struct gv_slice *bytes)
{
    if (leg->reservation.watched_bytes > 0) {
        gv_placement_first_event(&request->proxy->placement, &leg->reservation);
    }
    uint32_t earlier_count = leg->reader.event_count;
    enum gv_err err = gv_answer_reader_feed(&leg->reader, bytes);
    if (err == GV_OK && leg->reader.event_count != earlier_count && leg->reader.has_output &&
        leg->reservation.has_load) {
        gv_outlier_note_tokens(request->proxy->shared->load, leg->worker);
        if (leg->reservation.has_rank) {
            gv_outlier_note_tokens(request->proxy->shared->load, gv_leg_target(leg));
        }
    }
    return err;
}

const char *gv_leg_key(const struct gv_request *request, const struct gv_leg *leg)
{
    const struct gv_worker *worker =
        gv_registry_find_index(gv_proxy_view(request->proxy), leg->worker);
    if (worker == NULL) { /* It was removed while it served the request. */
        return gv_config_worker_key(request->proxy->shared->config);
    }
    bool has_key = worker->provider != NULL && worker->provider->provider->key != NULL;
    return has_key ? worker->provider->provider->key : gv_worker_key(worker);
}

void gv_leg_assume_missing_rank(struct gv_leg *leg)
{
    leg->reader.verdict.kind = GV_VERDICT_NO_RANK;
}

void gv_leg_forget_answer(struct gv_leg *leg)
{
    leg->has_head = false;
    leg->is_rejected = false;
    leg->head_at_ms = 0;
    leg->first_byte_us = 0;
    gv_answer_reader_reset(&leg->reader);
    gv_abort_check_free(leg);
}

uint16_t gv_leg_settle_status(struct gv_leg *leg)
{
    leg->has_head = true;
    gv_upstream_note_output(&leg->upstream);
    uint16_t status = leg->reader.has_output ? leg->answer.status : leg->reader.verdict.status;
    if (leg->answer.status == 400 && status >= 500) {
        leg->answer.status = status; /* with 400, SDKs would not retry this fault of the engine */
    }
    return status;
}
