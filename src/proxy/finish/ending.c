/* ending.c - see ending.h. */
#include "proxy/finish/ending.h"

#include "grapevine/api/aborted_answer.h"
#include "proxy/retry/leg_failure.h"

/* Send `problem`. `kind` is the ending to use if a status can still say it. */
static struct gv_ending send_problem(struct gv_request *request, enum gv_problem problem,
                                     enum gv_ending_kind kind)
{
    request->problem = gv_leg_failure_problem(request, problem);
    if (request->relay.started) {
        gv_relay_problem(request, request->problem);
        return (struct gv_ending){GV_ENDING_ABORT, GV_OUTCOME_PROBLEM};
    }
    gv_client_answer(request->client, request->problem, request->detail);
    return (struct gv_ending){kind, GV_OUTCOME_PROBLEM};
}

/* All of a worker's response was sent: end it as `ending` says, unless it is a stream that has
 * failed. A refusal that a living engine sends before any output ends as it does at that engine. */
static struct gv_ending send_end(struct gv_request *request, struct gv_ending ending,
                                 enum gv_verdict_kind verdict)
{
    const struct gv_relay *relay = &request->relay;
    bool has_failed = relay->has_error || request->continuation.cut != GV_CUT_NONE ||
                      verdict == GV_VERDICT_STOPPED;
    if (has_failed && relay->has_events && relay->status / 100 == 2) {
        ending.kind = ending.kind == GV_ENDING_GONE ? GV_ENDING_GONE : GV_ENDING_ABORT;
    } else {
        gv_relay_end(request);
    }
    return ending;
}

/* Respond as an engine does that aborts a request in its queue. false: nothing was sent. */
static bool send_aborted(struct gv_request *request)
{
    struct gv_buf body;
    gv_buf_init(&body, GV_MEM_REQUEST, GV_ABORTED_ANSWER_BYTES_MAX);
    bool has_answer = gv_aborting_write_answer(request, &body);
    if (has_answer) {
        gv_relay_own_answer(request, gv_buf_slice(&body));
    }
    gv_buf_deinit(&body);
    return has_answer;
}

/* Tell the client that its answer is cut. Bytes that the filters still hold are dropped, since they
 * may be half a tool call. */
static struct gv_ending send_cut(struct gv_request *request)
{
    const struct gv_answer_reader *reader = &gv_request_answer_leg(request)->reader;
    bool is_by_engine = reader->lacks_error && reader->is_holding && reader->has_output;
    struct gv_ending ending = {GV_ENDING_ABORT, is_by_engine ? GV_OUTCOME_FAILED : GV_OUTCOME_CUT};
    if (!gv_relay_cut(request, gv_continuation_cut(request))) {
        bool is_unframed = request->relay.framing == GV_WRITER_UNTIL_CLOSE;
        ending.kind = is_unframed ? GV_ENDING_RESET : GV_ENDING_CUT;
    }
    return ending;
}

struct gv_ending gv_ending_send(struct gv_request *request, const struct gv_retry_effects *effects)
{
    const struct gv_relay *relay = &request->relay;
    bool close = relay->started ? relay->close || request->client->connection->is_refused
                                : gv_client_must_close(request->client);
    enum gv_ending_kind kind = close ? GV_ENDING_CLOSE : GV_ENDING_KEEP;
    if (effects->problem == GV_PROBLEM_ABORTED && send_aborted(request)) {
        return (struct gv_ending){relay->close ? GV_ENDING_CLOSE : kind, GV_OUTCOME_ABORTED};
    }
    if (effects->problem != GV_PROBLEM_NONE) {
        return send_problem(request, effects->problem, kind);
    }
    /* Many clients leave at the last event, before the worker has ended its response. */
    if (effects->finish || relay->last_event_at_ms > 0) {
        enum gv_verdict_kind verdict = gv_request_answer_leg(request)->reader.verdict.kind;
        /* Output that is no stream has become an error event, if the client had a stream's head. */
        verdict = relay->has_error && verdict == GV_VERDICT_OUTPUT ? GV_VERDICT_FAILED : verdict;
        bool is_gone = !effects->finish && !effects->cut && !request->proxy->closing;
        struct gv_ending ending = {is_gone ? GV_ENDING_GONE : kind, gv_access_outcome_of(verdict)};
        return send_end(request, ending, verdict);
    }
    /* A node that stops ends its requests as if their clients had left. */
    if (effects->cut || (request->proxy->closing && gv_relay_can_add_event(request))) {
        return send_cut(request);
    }
    if (effects->send_buffered) {
        struct gv_ending ending = {kind, gv_access_outcome_of(request->failures.buffered_kind)};
        bool had_head = relay->started;
        gv_relay_buffered(request, &request->failures.buffered);
        return had_head ? send_end(request, ending, request->failures.buffered_kind) : ending;
    }
    bool is_refused = request->problem != GV_PROBLEM_NONE; /* by gv_client_refuse() */
    return (struct gv_ending){GV_ENDING_GONE,
                              is_refused ? GV_OUTCOME_PROBLEM : GV_OUTCOME_CLIENT_GONE};
}

void gv_ending_leave(struct gv_client *client, struct gv_ending ending)
{
    switch (ending.kind) {
    case GV_ENDING_GONE:
        return;
    case GV_ENDING_KEEP:
    case GV_ENDING_CLOSE:
        gv_client_done(client, ending.kind == GV_ENDING_CLOSE || client->proxy->closing);
        return;
    case GV_ENDING_ABORT:
        gv_client_abort(client);
        return;
    case GV_ENDING_CUT:
        gv_client_cut(client);
        return;
    case GV_ENDING_RESET:
        gv_client_reset(client);
        return;
    }
}
