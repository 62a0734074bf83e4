/* abort_check.c - see abort_check.h. */
#include "proxy/relay/abort_check.h"

#include "grapevine/engines/end_check.h"
#include "grapevine/engines/engine.h"
#include "grapevine/http/splice.h"
#include "grapevine/routing/health/outlier.h"
#include "proxy/place/leg_ranks.h"

#define ANSWER_BYTES 1024u /* only the status counts */

struct gv_abort_check {
    struct gv_request *request;       /* borrowed */
    struct gv_http_call *call;        /* borrowed; NULL: none is under way */
    struct gv_buffered_response copy; /* of the leg's head: its connection may be used again */
    gv_abort_check_fn on_done;
    struct gv_end_check end;
    uint32_t leg;
    uint32_t hangup_count;   /* endpoint->hangup_count when the check began */
    bool is_pausing;         /* the check goes on at the next tick */
    uint32_t ticket;         /* for a probe of the leg's rank; see outlier.h */
    uint64_t probe_until_ms; /* 0: the check is not about the rank */
};

static const struct gv_worker *worker_of(struct gv_request *request, uint32_t i)
{
    return gv_registry_find_index(gv_proxy_view(request->proxy), request->legs[i].worker);
}

/* Allocate the check of leg `i`. The response head is copied, because its connection may be reused
 * while the check runs. Returns NULL if there is no memory. */
static struct gv_abort_check *open_check(struct gv_request *request, uint32_t i,
                                         gv_abort_check_fn on_done)
{
    struct gv_leg *leg = &request->legs[i];
    struct gv_abort_check *check = gv_mem_new(GV_MEM_REQUEST, sizeof *check);
    if (check == NULL) {
        return NULL;
    }
    *check = (struct gv_abort_check){.request = request,
                                     .on_done = on_done,
                                     .leg = i,
                                     .hangup_count = leg->endpoint->hangup_count};
    leg->abort_check = check;
    gv_buffered_response_init(&check->copy);
    if (gv_buffered_response_head(&check->copy, &leg->answer) != GV_OK) {
        return NULL;
    }
    leg->answer = check->copy.answer;
    return check;
}

static bool ask(struct gv_abort_check *check, struct gv_http_call_request call,
                gv_http_call_fn on_answer)
{
    struct gv_request *request = check->request;
    call.worker = worker_of(request, check->leg);
    call.on_done = on_answer;
    call.owner = check;
    return gv_http_call_start(&request->proxy->worker_calls, request->legs[check->leg].endpoint,
                              &call, &check->call) == GV_OK;
}

/* ---- the conclusion ---- */

static void note_shutdown(struct gv_leg *leg)
{
    leg->reader.verdict = (struct gv_verdict){GV_VERDICT_STOPPED, 503};
    /* An engine that hides aborts may call the answer "completed", so its body is no error that the
     * client would notice. */
    leg->reader.lacks_error |= leg->reader.checks_ends;
}

/* End the check, and make the verdict final. `has_stopped`: a shutdown has cut the answer. */
static void conclude(struct gv_abort_check *check, bool has_stopped)
{
    struct gv_leg *leg = &check->request->legs[check->leg];
    if (leg->reader.is_end_unconfirmed) {
        gv_answer_reader_settle(&leg->reader, has_stopped);
    } else if (has_stopped) {
        note_shutdown(leg);
    }
    check->on_done(check->request, check->leg);
}

static void on_start_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_abort_check *check = owner;
    uint64_t age_ms = (gv_clock_us() - check->request->legs[check->leg].upstream.sent_us) / 1000;
    conclude(check, gv_end_check_has_restarted(response, gv_clock_wall_ms() - age_ms));
}

/* The engine shows no sign of a shutdown, but neither would a restarted engine. Asking for its
 * start time is expensive, and a process that exits closes its connections. So the start time is
 * fetched only if the worker has closed a connection during the check, or if the leg's connection
 * is paused, where a close would go unnoticed. */
static void conclude_unless_restarted(struct gv_abort_check *check)
{
    const struct gv_leg *leg = &check->request->legs[check->leg];
    bool may_have_restarted = leg->endpoint->hangup_count != check->hangup_count ||
                              (leg->upstream.paused && leg->upstream.phase != GV_UPSTREAM_OFF);
    if (!may_have_restarted || !ask(check, gv_end_check_start_question(), on_start_answer)) {
        conclude(check, false);
    }
}

/* ---- an abort that the engine has reported ---- */

static void on_abort_answer(void *owner, const struct gv_http_call_response *response)
{
    if (response->status / 100 == 2) {
        conclude_unless_restarted(owner);
    } else {
        conclude(owner, true);
    }
}

static bool check_abort(struct gv_request *request, uint32_t i, gv_abort_check_fn on_done)
{
    struct gv_leg *leg = &request->legs[i];
    const struct gv_http_call_request call = {.method = "GET",
                                              .path = leg->kind->abort_check_path,
                                              .body_max_bytes = ANSWER_BYTES,
                                              .timeout_ms = GV_ABORT_CHECK_MS};
    struct gv_abort_check *check = call.path == NULL ? NULL : open_check(request, i, on_done);
    if (check != NULL && !ask(check, call, on_abort_answer)) {
        note_shutdown(leg);
    }
    return gv_abort_check_is_running(leg);
}

/* ---- an abort that may mean a lost rank ---- */

static bool may_hide_lost_rank(struct gv_request *request, const struct gv_leg *leg)
{
    if (!leg->kind->aborts_at_lost_rank || !gv_leg_has_chosen_rank(request, leg) ||
        leg->reader.has_output || gv_api_get(request->client->api)->explains_aborts) {
        return false;
    }
    struct gv_slice usage;
    return leg->reader.form == GV_ANSWER_STREAM ||
           !gv_splice_find_set(gv_buf_slice(&leg->reader.held), "usage", &usage) ||
           gv_splice_number(usage, "completion_tokens", 0) == 0;
}

/* Returns whether the leg's verdict is final. */
static bool judge_rank(struct gv_abort_check *check)
{
    const struct gv_load_table *load = check->request->proxy->shared->load;
    struct gv_leg *leg = &check->request->legs[check->leg];
    bool is_settled = gv_outlier_is_probed(load, gv_leg_target(leg), check->ticket);
    if (gv_outlier_get(load, gv_leg_target(leg)).is_lost) {
        leg->reader.verdict = (struct gv_verdict){GV_VERDICT_NO_RANK, 400};
        return true;
    }
    return is_settled || gv_request_now_ms(check->request) >= check->probe_until_ms;
}

static bool check_rank(struct gv_request *request, uint32_t i, gv_abort_check_fn on_done)
{
    struct gv_abort_check *check =
        worker_of(request, i)->health.is_off ? NULL : open_check(request, i, on_done);
    if (check == NULL) {
        return false;
    }
    check->ticket =
        gv_outlier_request_probe(request->proxy->shared->load, gv_leg_target(&request->legs[i]));
    check->probe_until_ms = gv_request_now_ms(request) + GV_ABORT_CHECK_MS;
    check->is_pausing = !judge_rank(check);
    return check->is_pausing;
}

/* ---- an end that may be a hidden abort; it counts as normal if no check can be sent ---- */

static void on_end_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_abort_check *check = owner;
    enum gv_end_check_result result =
        gv_end_check_take(&check->end, response, gv_request_now_ms(check->request));
    if (result == GV_END_CHECK_ASK_LATER) {
        check->is_pausing = true;
    } else if (result == GV_END_CHECK_WHOLE) {
        conclude_unless_restarted(check);
    } else if (result == GV_END_CHECK_CUT ||
               !ask(check, gv_end_check_question(&check->end), on_end_answer)) {
        conclude(check, result == GV_END_CHECK_CUT);
    }
}

static bool check_end(struct gv_request *request, uint32_t i, gv_abort_check_fn on_done)
{
    struct gv_abort_check *check = open_check(request, i, on_done);
    if (check != NULL && ask(check, gv_end_check_question(&check->end), on_end_answer)) {
        return true;
    }
    gv_answer_reader_settle(&request->legs[i].reader, false);
    return false;
}

/* ---- the interface ---- */

void gv_abort_check_prepare(struct gv_leg *leg)
{
    leg->reader.checks_ends = leg->kind->hides_aborts && gv_answer_may_hide_abort(leg->reader.api);
}

bool gv_abort_check_start(struct gv_request *request, uint32_t i, gv_abort_check_fn on_done)
{
    const struct gv_answer_reader *reader = &request->legs[i].reader;
    if (reader->is_end_unconfirmed) {
        return check_end(request, i, on_done);
    }
    if (reader->verdict.kind != GV_VERDICT_ABORTED) {
        return false;
    }
    const struct gv_worker *worker = worker_of(request, i);
    if (worker == NULL || worker->state == GV_WORKER_DRAINING) {
        /* The worker is leaving, so the request moves whoever has aborted it. */
        note_shutdown(&request->legs[i]);
        return false;
    }
    return may_hide_lost_rank(request, &request->legs[i]) ? check_rank(request, i, on_done)
                                                          : check_abort(request, i, on_done);
}

bool gv_abort_check_is_running(const struct gv_leg *leg)
{
    const struct gv_abort_check *check = leg->abort_check;
    return check != NULL && (check->call != NULL || check->is_pausing);
}

void gv_abort_check_tick(struct gv_leg *leg)
{
    struct gv_abort_check *check = leg->abort_check;
    if (check == NULL || !check->is_pausing || (check->probe_until_ms != 0 && !judge_rank(check))) {
        return;
    }
    check->is_pausing = false;
    if (check->probe_until_ms != 0 ||
        !ask(check, gv_end_check_question(&check->end), on_end_answer)) {
        conclude(check, false);
    }
}

void gv_abort_check_cancel(struct gv_leg *leg)
{
    if (leg->abort_check != NULL) {
        gv_http_call_cancel(leg->abort_check->call);
        leg->abort_check->is_pausing = false;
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
