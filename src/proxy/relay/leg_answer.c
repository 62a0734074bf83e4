/* leg_answer.c - see leg_answer.h. */
#include "proxy/relay/leg_answer.h"

#include "grapevine/routing/estimation/sampling.h"
#include "grapevine/routing/health/outlier.h"
#include "grapevine/routing/health/pace.h"
#include "proxy/relay/abort_check.h"

#define PACED_EVENTS 4u /* in one sample, since a late event shortens the gap to the next */

void gv_leg_begin_answer(struct gv_request *request, struct gv_leg *leg, const struct gv_head *head,
                         bool is_for_client)
{
    leg->answer = *head;
    leg->answer.is_of_provider = leg->endpoint->provider != NULL;
    leg->head_at_ms = gv_request_now_ms(request);
    gv_answer_reader_begin(&leg->reader, request->client->api, &leg->answer,
                           request->proxy->shared->config->held_response_bytes);
    if (is_for_client) {
        gv_abort_check_prepare(leg);
    }
    if (leg->reader.form == GV_ANSWER_STREAM || leg->reader.form == GV_ANSWER_PROVIDED) {
        gv_upstream_await_output(&leg->upstream);
    }
}

void gv_leg_on_output(struct gv_request *request, struct gv_leg *leg)
{
    gv_activity_serve(request->proxy->shared->activity, leg->endpoint->engine,
                      gv_request_now_ms(request));
    if (leg->first_byte_us == 0 && leg->reservation.has_load && leg->reader.has_output) {
        leg->first_byte_us = gv_clock_us() - leg->upstream.sent_us;
        gv_placement_first_output(&request->proxy->placement, &leg->reservation);
        if (leg->endpoint->provider != NULL) {
            gv_provider_note_output(leg->endpoint->provider);
        }
    }
}

/* A sample is dropped if a prefill or a slow client may have delayed its events. The last events of
 * a stream are left out, because they take no step of the engine. */
static void sample_pace(struct gv_load_table *table, struct gv_leg *leg, uint32_t event_count)
{
    struct gv_load load = gv_load_get(table, leg->worker);
    if (load.own_watched_bytes + load.remote_watched_bytes > 0 || leg->upstream.was_paused ||
        leg->reader.is_finished) {
        leg->paced_since_us = 0;
        return;
    }
    if (leg->paced_since_us == 0) {
        leg->paced_since_us = gv_clock_us();
        leg->paced_events = 0;
        return;
    }
    leg->paced_events += event_count;
    if (leg->paced_events < PACED_EVENTS) {
        return;
    }
    double us = (double)(gv_clock_us() - leg->paced_since_us);
    float batch = (float)load.own_count + (float)load.remote_count;
    /* Requests that are no streams do not show when their prefill ends. */
    double prefill_us = 1000 * (double)(load.own_bytes + load.remote_bytes) /
                        gv_load_prefill_speed(table, leg->worker);
    struct gv_pace_sample sample = {.us = (float)(us / leg->paced_events),
                                    .batch = batch,
                                    .context_bytes =
                                        (float)(load.own_kv_bytes + load.remote_kv_bytes) / batch,
                                    .is_upper_bound = us > GV_NOISE_FACTOR * (us - prefill_us)};
    gv_outlier_give_sample(table, leg->worker, &sample);
    leg->paced_since_us = 0;
}

static void note_events(struct gv_request *request, struct gv_leg *leg, uint32_t event_count)
{
    struct gv_load_table *table = request->proxy->shared->load;
    if (event_count == 0 || !leg->reader.has_output || !leg->reservation.has_load) {
        return;
    }
    gv_outlier_note_tokens(table, leg->worker);
    if (gv_outlier_wants_sample(table, leg->worker)) {
        sample_pace(table, leg, event_count);
    } else {
        leg->paced_since_us = 0;
    }
}

enum gv_err gv_leg_read(struct gv_request *request, struct gv_leg *leg, struct gv_slice *bytes)
{
    if (leg->reservation.watched_bytes > 0) {
        gv_placement_first_event(&request->proxy->placement, &leg->reservation);
    }
    uint32_t earlier_count = leg->reader.event_count;
    enum gv_err err = gv_answer_reader_feed(&leg->reader, bytes);
    if (err == GV_OK) {
        note_events(request, leg, leg->reader.event_count - earlier_count);
    }
    return err;
}

void gv_leg_forget_answer(struct gv_leg *leg)
{
    leg->has_head = false;
    leg->is_rejected = false;
    leg->head_at_ms = 0;
    leg->first_byte_us = 0;
    leg->paced_since_us = 0;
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
