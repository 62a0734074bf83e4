/* sessions_api.c - see sessions_api.h. */
#include "admin/sessions/sessions_api.h"

#include "admin/sessions/session_counts.h"
#include "grapevine/base/session_id.h"

struct listing {
    struct gv_report_memory *memory;
    struct gv_report_session_turns report;
    struct gv_session_clock clock;
};

static uint64_t since_ms(const struct listing *listing, const struct gv_turn_facts *turn)
{
    uint64_t now_ms = listing->clock.now_ms;
    return now_ms > turn->noted_at_ms ? now_ms - turn->noted_at_ms : 0;
}

static struct gv_report_turn_place place_of(struct gv_report_memory *memory,
                                            const struct gv_turn_view *view)
{
    return (struct gv_report_turn_place){
        .model = gv_report_text(memory, view->texts[GV_TURN_MODEL]),
        .worker = gv_report_text(memory, view->texts[GV_TURN_WORKER]),
        .prefill = gv_report_text(memory, view->texts[GV_TURN_PREFILL])};
}

static void add_session(void *owner, const struct gv_turn_view *view)
{
    struct listing *listing = owner;
    struct gv_report_memory *memory = listing->memory;
    const struct gv_turn_facts *turn = &view->turn;
    const struct gv_turn_sums *sums = &view->sums;
    char id[GV_SESSION_ID_BYTES];
    const struct gv_report_session session = {
        .id = gv_report_string(memory, gv_session_id_format(turn->session, id)),
        .tenant = gv_report_text(memory, view->texts[GV_TURN_TENANT]),
        .client = gv_report_text(memory, view->texts[GV_TURN_CLIENT]),
        .place = place_of(memory, view),
        .state = gv_session_state_name(gv_turn_session_state(turn, listing->clock.now_ms)),
        .turns = turn->number > sums->last_number ? turn->number : sums->last_number,
        .context_tokens = (uint64_t)turn->prompt_tokens + turn->output_tokens,
        .idle_ms = since_ms(listing, turn),
        .rank = gv_session_rank(turn, listing->clock),
        .requests = sums->request_count,
        .prompt_tokens = sums->prompt_tokens,
        .cached_tokens = sums->cached_tokens,
        .queued_ms = sums->queued_ms,
        .estimated = sums->is_estimated};
    GV_REPORT_APPEND(memory, &listing->report.listing.sessions, &session);
}

static void add_turn(void *owner, const struct gv_turn_view *view)
{
    struct listing *listing = owner;
    struct gv_report_memory *memory = listing->memory;
    const struct gv_turn_facts *turn = &view->turn;
    uint64_t age_ms = since_ms(listing, turn) + turn->total_ms;
    bool has_ended = turn->outcome != nullptr;
    bool has_other_rank = turn->from_rank != turn->to_rank;
    const char *activity = turn->state == GV_SESSION_QUEUED ? "queued" : "running";
    struct gv_report_turn item = {
        .turn = turn->number,
        .request_id = gv_report_text(memory, view->texts[GV_TURN_REQUEST_ID]),
        .started_at_ms = listing->clock.wall_ms - age_ms,
        .age_ms = age_ms,
        .place = place_of(memory, view),
        .at_provider = turn->state == GV_SESSION_PROVIDER,
        .outcome = has_ended ? turn->outcome : activity,
        .status = {turn->status, has_ended},
        .output_tokens = {turn->output_tokens, has_ended},
        .prompt_tokens = turn->prompt_tokens,
        .cached_tokens = {turn->cached_tokens, turn->has_cached},
        .estimated = turn->is_estimated,
        .wait_ms = turn->limit_ms,
        .queue_ms = turn->queue_ms,
        .queue_reason = turn->queue_reason,
        .ttft_ms = {turn->ttft_ms, turn->ttft_ms > 0},
        .total_ms = turn->total_ms > turn->ttft_ms ? turn->total_ms : turn->ttft_ms,
        .load = {turn->load, turn->sent_order > 0},
        .retries = turn->retry_count,
        .continuations = turn->continuation_count,
        .retry_cause = turn->retry_cause,
        .fallback_reason = turn->fallback_reason,
        .moved_from =
            turn->has_moved ? gv_report_text(memory, view->texts[GV_TURN_MOVED_FROM]) : nullptr,
        .moved_from_dp_rank = {turn->from_rank, has_other_rank},
        .moved_to_dp_rank = {turn->to_rank, has_other_rank}};
    for (enum gv_prefill_cause cause = 0; cause < GV_PREFILL_CAUSE_COUNT; cause++) {
        const struct gv_report_named_count tokens = {gv_prefill_cause_name(cause),
                                                     turn->computed_tokens[cause]};
        if (tokens.count > 0) {
            GV_REPORT_APPEND(memory, &item.causes, &tokens);
        }
    }
    GV_REPORT_APPEND(memory, &listing->report.turns, &item);
    /* The session's current turn comes last, so its row is the one that stays. */
    listing->report.listing.sessions.count = 0;
    add_session(owner, view);
}

/* `id` is 0 for all sessions. */
static void respond(const struct gv_proxy_shared *shared, uint32_t id, struct gv_response *response)
{
    struct listing listing = {
        .memory = &response->memory,
        .report.listing = {.node = shared->node_name, .recording = shared->turn_log != nullptr},
        .clock = gv_session_clock_now()};
    if (gv_turn_log_each(shared->turn_log, id, listing.clock.now_ms,
                         id != 0 ? add_turn : add_session, &listing) != GV_OK) {
        gv_response_json(response, 200, nullptr);
    } else if (id != 0) {
        GV_RESPOND(response, 200, session_turns, &listing.report);
    } else {
        GV_RESPOND(response, 200, sessions, &listing.report.listing);
    }
}

void gv_sessions_api_list(const struct gv_admin_parts *parts,
                          const struct gv_admin_request *request, struct gv_response *response)
{
    (void)request;
    respond(parts->shared, 0, response);
}

void gv_sessions_api_get(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                         struct gv_response *response)
{
    uint32_t id = gv_session_id_parse(gv_request_id(request));
    if (id == 0) {
        gv_response_problem(response, GV_PROBLEM_BAD_VALUE,
                            "the id of a session has %d hexadecimal digits, not all zero",
                            GV_SESSION_ID_DIGITS);
        return;
    }
    respond(parts->shared, id, response);
}
