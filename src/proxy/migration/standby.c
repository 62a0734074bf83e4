/* standby.c - see standby.h. */
#include "proxy/migration/standby.h"

#include "grapevine/base/log.h"
#include "proxy/relay/leg_answer.h"
#include "proxy/relay/receiving.h"
#include "proxy/request/attempt.h"
#include "proxy/retry/blast_radius.h"
#include "proxy/retry/exclusion.h"
#include "proxy/retry/leg_events.h"

#define PAUSE_DOUBLINGS 6u /* of GV_MOVE_PAUSE_MS, after which it stays the same */

GV_METRIC(
    moves_family, COUNTER, "gv_request_migrations_total",
    "Requests that were also sent to a second worker, because the first had stalled or was being "
    "drained.",
    .labels = {"cause", "outcome"}, .shown = GV_SHOWN_ONCE_USED,
    .remark = "`cause` is `silent`, `timeout` or `drained`, as in `gv_stream_continuations_total`. "
              "`outcome` is `moved`, `stayed` (the first worker responded first, or no other could "
              "take over) or `ended` (the request ended meanwhile).");

struct gv_standby {
    struct gv_attempt attempt;
    struct gv_buf output; /* owned: what the reader of the answer leg has returned since the move */
    uint64_t since_ms;
    uint32_t leg; /* whose worker the request is leaving */
};

/* ---- the end of a move ---- */

static bool is_drain(const struct gv_request *request)
{
    return request->migration.cause == GV_CAUSE_DRAINED;
}

static bool has_move_failed(const struct gv_request *request)
{
    return gv_retry_state(&request->retry) == GV_RETRY_RETURNING;
}

static void end_move(struct gv_request *request, const char *outcome)
{
    struct gv_migration *migration = &request->migration;
    gv_metric_add(GV_CELL(moves_family, gv_cause_name(migration->cause), outcome), 1);
    gv_buf_deinit(&migration->standby->output);
    gv_mem_free(GV_MEM_REQUEST, migration->standby);
    migration->standby = NULL;
    migration->cause = GV_CAUSE_NONE;
}

void gv_standby_drop(struct gv_request *request, bool has_lost)
{
    struct gv_standby *standby = request->migration.standby;
    gv_attempt_discard(request, &standby->attempt, standby->leg,
                       has_lost && !is_drain(request) ? request->migration.cause : GV_CAUSE_NONE);
    request->migration.return_count = 0;
    end_move(request, has_lost ? "moved" : "ended");
}

/* Let the new attempt go on alone. The old worker may recover before the new one responds, so it
 * stays eligible. */
static void give_up(struct gv_request *request)
{
    const struct gv_standby *standby = request->migration.standby;
    uint32_t engine = standby->attempt.legs[standby->leg].endpoint->engine;
    gv_retry_forget_standby(&request->retry);
    gv_standby_drop(request, true);
    gv_exclusion_remove(request, engine);
}

/* Make the standby the current attempt. Returns its buffered output, which the caller owns. */
static struct gv_buf restore(struct gv_request *request)
{
    struct gv_migration *migration = &request->migration;
    struct gv_standby *standby = migration->standby;
    uint64_t now_ms = gv_request_now_ms(request);
    /* Event: A request stays at `worker`, which had stalled or is being drained. Either that worker
     * has responded first, or (`move_failed`) no other one could take over. */
    gv_log(GV_LOG_INFO, "request.stayed",
           GV_STR("worker", standby->attempt.legs[standby->leg].endpoint->url),
           GV_STR("cause", gv_cause_name(migration->cause)),
           GV_FLAG("move_failed", has_move_failed(request)),
           GV_STR("request_id", request->client->request_id));
    if (request->retry.throttled_until_ms > 0) {
        gv_exclusion_remove(request, request->failures.throttled_worker);
    }
    gv_blast_radius_note_loser(request);
    gv_attempt_restore(request, &standby->attempt);
    gv_retry_return(&request->retry);
    for (uint32_t i = 0; i < request->leg_room; i++) {
        gv_upstream_redirect(&request->legs[i].upstream, &gv_receiving_events);
    }
    if (request->relay.stalled_since_ms == 0 && !request->filters.is_waiting) {
        gv_upstream_resume(&gv_request_answer_leg(request)->upstream, now_ms);
    }
    /* Each try may cost other engines a prefill, so one that they have refused is not repeated. */
    migration->stays_until_ms = request->retry.is_move_futile
                                    ? UINT64_MAX
                                    : now_ms + (GV_MOVE_PAUSE_MS << migration->return_count);
    migration->return_count += migration->return_count < PAUSE_DOUBLINGS ? 1 : 0;
    struct gv_buf output = standby->output;
    gv_buf_init(&standby->output, output.kind, output.max_bytes);
    end_move(request, "stayed");
    return output;
}

/* Return to the standby, and act on what the reader of its leg `i` has read. */
static void resume(struct gv_request *request, uint32_t i)
{
    struct gv_buf output = restore(request);
    gv_receiving_follow_reader(request, i, gv_buf_slice(&output));
    gv_buf_deinit(&output);
}

void gv_standby_return(struct gv_request *request)
{
    resume(request, request->retry.standby.answer_leg);
}

/* ---- the standby's response ---- */

static struct gv_leg *leg_of(const struct gv_request *request, uint32_t i)
{
    return &request->migration.standby->attempt.legs[i];
}

/* The failure of a draining worker is handled as if no move had begun, because a failover may use
 * a replay, which that move may not. */
static void on_broke(void *owner, uint32_t i, enum gv_cause cause)
{
    struct gv_request *request = owner;
    if (!is_drain(request) && !has_move_failed(request)) {
        give_up(request);
        return;
    }
    struct gv_buf output = restore(request);
    gv_buf_deinit(&output);
    gv_request_report(request, gv_leg_events_broke(request, i, cause));
}

/* Decide between the two attempts, now that the reader of leg `i` has returned `bytes`. */
static void follow_reader(struct gv_request *request, uint32_t i, struct gv_slice bytes)
{
    struct gv_buf *output = &request->migration.standby->output;
    struct gv_leg *leg = leg_of(request, i);
    const struct gv_answer_reader *reader = &leg->reader;
    /* A leg whose error was accepted before the move still has its body to bring. */
    bool is_output =
        (reader->has_output || leg->has_head) &&
        !(reader->form == GV_ANSWER_STREAM && gv_answer_is_keep_alive(reader->api, bytes));
    bool is_over = reader->is_holding || reader->has_last_event || reader->has_end;
    if (reader->is_holding && gv_leg_events_cause(leg) != GV_CAUSE_NONE) {
        on_broke(request, i, gv_leg_events_cause(leg));
    } else if (is_output && gv_buf_append(output, bytes) != GV_OK) {
        on_broke(request, i, GV_CAUSE_BAD);
    } else if (is_over || (is_output && !is_drain(request))) {
        resume(request, i);
    } else if (output->len > (size_t)GV_STANDBY_BUFFER_BYTES) {
        gv_upstream_pause(&leg->upstream);
    }
}

static void on_head(void *owner, uint32_t i, const struct gv_head *head)
{
    struct gv_request *request = owner;
    if (head->status / 100 != 2) { /* an error is no reason to abort the new attempt */
        on_broke(request, i, GV_CAUSE_STATUS);
        return;
    }
    gv_leg_begin_answer(request, leg_of(request, i), head, i == request->retry.standby.answer_leg);
    follow_reader(request, i, gv_slice_of(NULL, 0));
}

static void on_body(void *owner, uint32_t i, struct gv_slice bytes)
{
    struct gv_request *request = owner;
    if (gv_leg_read(request, leg_of(request, i), &bytes) == GV_OK) {
        follow_reader(request, i, bytes);
    } else {
        on_broke(request, i, GV_CAUSE_BAD);
    }
}

static void on_end(void *owner, uint32_t i)
{
    follow_reader(owner, i, gv_answer_reader_end(&leg_of(owner, i)->reader));
}

static const struct gv_upstream_events events = {on_head, on_body, on_end, on_broke};

/* ---- the beginning, and time ---- */

bool gv_standby_begin(struct gv_request *request, uint32_t i)
{
    /* Once decode has output, nothing that prefill still sends may decide the race. */
    if (gv_retry_is_answering(&request->retry) && i == GV_LEG_DECODE &&
        request->retry.legs[GV_LEG_PREFILL].is_active) {
        gv_leg_release(request, &request->legs[GV_LEG_PREFILL]);
        gv_request_report(request,
                          (struct gv_retry_event){.kind = GV_RETRY_END, .leg = GV_LEG_PREFILL});
    }
    struct gv_standby *standby = gv_mem_new(GV_MEM_REQUEST, sizeof *standby);
    if (standby == NULL || !gv_attempt_set_aside(request, &standby->attempt)) {
        gv_mem_free(GV_MEM_REQUEST, standby);
        return false;
    }
    gv_buf_init(&standby->output, GV_MEM_BUFFER, SIZE_MAX / 2);
    standby->since_ms = gv_request_now_ms(request);
    standby->leg = i;
    for (uint32_t at = 0; at < standby->attempt.leg_room; at++) {
        gv_upstream_redirect(&standby->attempt.legs[at].upstream, &events);
    }
    request->migration.standby = standby;
    return true;
}

bool gv_standby_tick(struct gv_request *request, uint64_t now_ms)
{
    const struct gv_standby *standby = request->migration.standby;
    const struct gv_proxy_shared *shared = request->proxy->shared;
    if (standby == NULL) {
        return false;
    }
    /* Output that is ready must not wait for the new attempt longer than a stream may be idle. */
    if (has_move_failed(request) ||
        (standby->output.len > 0 &&
         now_ms >= standby->since_ms + shared->config->stream_idle_timeout_ms)) {
        gv_standby_return(request);
        return true;
    }
    if (!is_drain(request)) {
        gv_activity_await(shared->activity, leg_of(request, standby->leg)->endpoint->engine,
                          now_ms);
    }
    if (request->retry.standby.legs[1 - standby->leg].is_active &&
        now_ms >= standby->since_ms + GV_STANDBY_PAIR_MS) {
        give_up(request);
    }
    return false;
}
