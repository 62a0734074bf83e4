/* sending.c - see sending.h. */
#include "proxy/send/sending.h"

#include "grapevine/net/work_queue.h"
#include "proxy/names/model_guard.h"
#include "proxy/pd/handover.h"
#include "proxy/read/stored_response.h"
#include "proxy/read/upload.h"
#include "proxy/send/forwarded_head.h"
#include "proxy/send/request_body.h"
#include "proxy/send/usage_option.h"

enum gv_err gv_sending_write(struct gv_request *request)
{
    uint32_t count = request->plan.leg_count;
    const struct gv_worker *workers[GV_PLAN_LEGS_MAX] = {NULL};
    for (uint32_t i = 0; i < count; i++) {
        workers[i] = gv_registry_find_index(request->proxy->view, request->legs[i].worker);
        if (workers[i] == NULL) {
            return GV_ECLOSED;
        }
    }
    bool is_sequential = gv_handover_is_sequential(request);
    gv_forwarded_head_begin(request);
    enum gv_err err = gv_usage_option_write(request, workers[count - 1]);
    err = err == GV_OK ? gv_stored_response_add_id(request, workers[count - 1]) : err;
    err = err == GV_OK ? gv_request_body_make(request, workers, is_sequential) : err;
    for (uint32_t i = 0; i < (is_sequential ? 1 : count) && err == GV_OK; i++) {
        err = gv_forwarded_head_write(request, &request->legs[i], workers[i]);
    }
    return err;
}

static struct gv_upstream_limits limits_of(const struct gv_request *request, uint32_t i)
{
    const struct gv_config *config = request->proxy->shared->config;
    uint64_t leg_ms = 0; /* the first-byte timeout of this leg; 0: the common one */
    if (request->plan.leg_count == 2) {
        leg_ms = i == GV_LEG_PREFILL ? config->prefill_first_byte_ms : config->decode_first_byte_ms;
    } else if (request->plan.skip == GV_SKIP_HELD) {
        leg_ms = config->decode_first_byte_ms;
    }
    return (struct gv_upstream_limits){
        .connect_ms = config->connect_timeout_ms,
        .first_byte_ms = leg_ms > 0 ? leg_ms : config->first_byte_timeout_ms,
        .idle_ms = config->stream_idle_timeout_ms,
    };
}

static bool start_leg(struct gv_request *request, uint32_t i,
                      const struct gv_upstream_events *events)
{
    struct gv_leg *leg = &request->legs[i];
    struct gv_upstream_request sent = {
        .head = gv_buf_slice(&leg->head),
        .body = leg->body,
        .head_only = request->client->head.method == GV_METHOD_HEAD,
        .is_open = request->upload.is_open,
        .on_drained = gv_upload_drained,
    };
    if (!gv_model_guard_may_send(request, leg->endpoint)) {
        return false;
    }
    enum gv_err err = gv_upstream_start(&leg->upstream, leg->endpoint, sent, limits_of(request, i),
                                        events, request, i);
    if (err == GV_EFULL || err == GV_ENOMEM) {
        /* The router lacks resources, which says nothing about the worker. */
        (void)gv_placement_report(&request->proxy->placement, &leg->reservation, GV_BREAKER_NEUTRAL,
                                  gv_request_now_ms(request));
    } else if (err != GV_OK) {
        gv_leg_set_cause(leg, GV_CAUSE_CONNECT);
    }
    return err == GV_OK;
}

bool gv_sending_start(struct gv_request *request, const struct gv_upstream_events *events,
                      uint32_t *broken)
{
    uint32_t count = gv_handover_is_sequential(request) ? 1 : request->plan.leg_count;
    for (uint32_t i = 0; i < count; i++) {
        if (!start_leg(request, i, events)) {
            *broken = i;
            return false;
        }
    }
    return true;
}

bool gv_sending_start_decode(struct gv_request *request, struct gv_slice answer,
                             const struct gv_upstream_events *events)
{
    struct gv_leg *leg = &request->legs[GV_LEG_DECODE];
    const struct gv_worker *worker =
        gv_registry_find_index(gv_proxy_view(request->proxy), leg->worker);
    if (worker == NULL) {
        return false; /* removed from the registry while prefill was computing */
    }
    enum gv_err err = gv_request_body_make_decode(request, answer);
    if (err == GV_OK) {
        err = gv_forwarded_head_write(request, leg, worker);
    }
    return err == GV_OK && start_leg(request, GV_LEG_DECODE, events);
}

void gv_sending_free_bodies(struct gv_request *request, uint32_t leg_count)
{
    for (uint32_t i = 0; i < leg_count; i++) {
        gv_work_free_buf(request->proxy->loop, &request->legs[i].added);
    }
}
