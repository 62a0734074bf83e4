/* abort_check.c - see abort_check.h. */
#include "proxy/request/abort_check.h"

#include "grapevine/engines/engine.h"

#define ANSWER_BYTES 1024u /* only the status counts */

struct gv_abort_check {
    struct gv_request *request;       /* borrowed */
    struct gv_http_call *call;        /* borrowed; NULL: it is over */
    struct gv_buffered_response copy; /* of the leg's head: its connection may be used again */
    gv_abort_check_fn on_done;
    uint32_t leg;
};

static void note_stop(struct gv_leg *leg)
{
    leg->reader.verdict = (struct gv_verdict){GV_VERDICT_STOPPED, 503};
}

static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_abort_check *check = owner;
    if (response->status / 100 != 2) {
        note_stop(&check->request->legs[check->leg]);
    }
    check->on_done(check->request, check->leg);
}

bool gv_abort_check_start(struct gv_request *request, uint32_t i, gv_abort_check_fn on_done)
{
    struct gv_leg *leg = &request->legs[i];
    const struct gv_worker *worker =
        gv_registry_find_index(gv_proxy_view(request->proxy), leg->worker);
    if (worker == NULL || worker->state == GV_WORKER_DRAINING) {
        note_stop(leg); /* its requests belong elsewhere, whoever has aborted them */
        return false;
    }
    const char *path = gv_engine_find(worker->runtime)->abort_check_path;
    struct gv_abort_check *check = path == NULL ? NULL : gv_mem_new(GV_MEM_REQUEST, sizeof *check);
    if (check == NULL) {
        return false;
    }
    *check = (struct gv_abort_check){.request = request, .on_done = on_done, .leg = i};
    leg->abort_check = check;
    gv_buffered_response_init(&check->copy);
    if (gv_buffered_response_head(&check->copy, &leg->answer) != GV_OK) {
        return false;
    }
    leg->answer = check->copy.answer;
    const struct gv_http_call_request call = {.worker = worker,
                                              .method = "GET",
                                              .path = path,
                                              .body_max_bytes = ANSWER_BYTES,
                                              .timeout_ms = GV_ABORT_CHECK_MS,
                                              .on_done = on_answer,
                                              .owner = check};
    if (gv_http_call_start(&request->proxy->aborts, leg->endpoint, &call, &check->call) != GV_OK) {
        note_stop(leg);
    }
    return check->call != NULL;
}

bool gv_abort_check_is_running(const struct gv_leg *leg)
{
    return leg->abort_check != NULL && leg->abort_check->call != NULL;
}

void gv_abort_check_cancel(struct gv_leg *leg)
{
    if (leg->abort_check != NULL) {
        gv_http_call_cancel(leg->abort_check->call);
    }
}

void gv_abort_check_free(struct gv_leg *leg)
{
    if (leg->abort_check != NULL) {
        gv_abort_check_cancel(leg);
        gv_buffered_response_drop(&leg->abort_check->copy);
        gv_mem_free(GV_MEM_REQUEST, leg->abort_check);
        leg->abort_check = NULL;
    }
}
