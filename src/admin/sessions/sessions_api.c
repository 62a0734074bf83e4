/* sessions_api.c - see sessions_api.h. */
#include "admin/sessions/sessions_api.h"

#include "admin/dashboard/dashboard.h"
#include "admin/sessions/session_counts.h"
#include "grapevine/base/session_id.h"

struct listing {
    json_t *sessions; /* owned, as the next */
    json_t *turns;    /* NULL: all sessions are listed */
    struct gv_session_clock clock;
};

static void set_number(json_t *json, const char *name, uint64_t value)
{
    json_object_set_new(json, name, json_integer((json_int_t)value));
}

/* NULL is left out. */
static void set_text(json_t *json, const char *name, const char *text)
{
    if (text != NULL) {
        json_object_set_new(json, name, gv_dashboard_text(text));
    }
}

static uint64_t since_ms(const struct listing *listing, const struct gv_turn_facts *turn)
{
    uint64_t now_ms = listing->clock.now_ms;
    return now_ms > turn->noted_at_ms ? now_ms - turn->noted_at_ms : 0;
}

static void set_place(json_t *json, const struct gv_turn_view *view)
{
    set_text(json, "model", view->texts[GV_TURN_MODEL]);
    set_text(json, "worker", view->texts[GV_TURN_WORKER]);
    set_text(json, "prefill", view->texts[GV_TURN_PREFILL]);
}

static void add_session(void *owner, const struct gv_turn_view *view)
{
    const struct listing *listing = owner;
    const struct gv_turn_facts *turn = &view->turn;
    const struct gv_turn_sums *sums = &view->sums;
    char id[GV_SESSION_ID_BYTES];
    json_t *json = json_object();
    set_text(json, "id", gv_session_id_format(turn->session, id));
    set_text(json, "tenant", view->texts[GV_TURN_TENANT]);
    set_text(json, "client", view->texts[GV_TURN_CLIENT]);
    set_place(json, view);
    set_text(json, "state",
             gv_session_state_name(gv_turn_session_state(turn, listing->clock.now_ms)));
    set_number(json, "turns", turn->number > sums->last_number ? turn->number : sums->last_number);
    set_number(json, "context_tokens", (uint64_t)turn->prompt_tokens + turn->output_tokens);
    set_number(json, "idle_ms", since_ms(listing, turn));
    set_number(json, "rank", gv_session_rank(turn, listing->clock));
    set_number(json, "requests", sums->request_count);
    set_number(json, "prompt_tokens", sums->prompt_tokens);
    set_number(json, "cached_tokens", sums->cached_tokens);
    set_number(json, "queued_ms", sums->queued_ms);
    json_object_set_new(json, "estimated", json_boolean(sums->is_estimated));
    json_array_append_new(listing->sessions, json);
}

static void set_tokens(json_t *json, const struct gv_turn_facts *turn)
{
    json_t *causes = json_object();
    for (enum gv_prefill_cause cause = 0; cause < GV_PREFILL_CAUSE_COUNT; cause++) {
        if (turn->computed_tokens[cause] > 0) {
            set_number(causes, gv_prefill_cause_name(cause), turn->computed_tokens[cause]);
        }
    }
    set_number(json, "prompt_tokens", turn->prompt_tokens);
    if (turn->has_cached) {
        set_number(json, "cached_tokens", turn->cached_tokens);
    }
    json_object_set_new(json, "estimated", json_boolean(turn->is_estimated));
    json_object_set_new(json, "causes", causes);
}

static void add_turn(void *owner, const struct gv_turn_view *view)
{
    const struct listing *listing = owner;
    const struct gv_turn_facts *turn = &view->turn;
    uint64_t age_ms = since_ms(listing, turn) + turn->total_ms;
    json_t *json = json_object();
    set_number(json, "turn", turn->number);
    set_text(json, "request_id", view->texts[GV_TURN_REQUEST_ID]);
    set_number(json, "started_at_ms", listing->clock.wall_ms - age_ms);
    set_number(json, "age_ms", age_ms);
    set_place(json, view);
    json_object_set_new(json, "at_provider", json_boolean(turn->state == GV_SESSION_PROVIDER));
    if (turn->outcome != NULL) {
        set_text(json, "outcome", turn->outcome);
        set_number(json, "status", turn->status);
        set_number(json, "output_tokens", turn->output_tokens);
    } else {
        set_text(json, "outcome", turn->state == GV_SESSION_QUEUED ? "queued" : "running");
    }
    set_tokens(json, turn);
    set_number(json, "wait_ms", turn->limit_ms);
    set_number(json, "queue_ms", turn->queue_ms);
    set_text(json, "queue_reason", turn->queue_reason);
    if (turn->ttft_ms > 0) {
        set_number(json, "ttft_ms", turn->ttft_ms);
    }
    set_number(json, "total_ms", turn->total_ms > turn->ttft_ms ? turn->total_ms : turn->ttft_ms);
    if (turn->sent_order > 0) {
        set_number(json, "load", turn->load);
    }
    set_number(json, "retries", turn->retry_count);
    set_number(json, "continuations", turn->continuation_count);
    set_text(json, "retry_cause", turn->retry_cause);
    set_text(json, "fallback_reason", turn->fallback_reason);
    set_text(json, "moved_from", turn->has_moved ? view->texts[GV_TURN_MOVED_FROM] : NULL);
    if (turn->from_rank != turn->to_rank) {
        set_number(json, "moved_from_dp_rank", turn->from_rank);
        set_number(json, "moved_to_dp_rank", turn->to_rank);
    }
    json_array_append_new(listing->turns, json);
    /* The session's current turn comes last, so its row is the one that stays. */
    json_array_clear(listing->sessions);
    add_session(owner, view);
}

/* `id` is 0 for all sessions. */
static void respond(const struct gv_proxy_shared *shared, uint32_t id, struct gv_response *response)
{
    struct listing listing = {.sessions = json_array(),
                              .turns = id != 0 ? json_array() : NULL,
                              .clock = gv_session_clock_now()};
    enum gv_err err = gv_turn_log_each(shared->turn_log, id, listing.clock.now_ms,
                                       id != 0 ? add_turn : add_session, &listing);
    json_t *json =
        json_pack("{s:s, s:b, s:o, s:o*}", "node", shared->node_name, "recording",
                  shared->turn_log != NULL, "sessions", listing.sessions, "turns", listing.turns);
    if (err != GV_OK) {
        json_decref(json);
        json = NULL;
    }
    gv_response_json(response, 200, json);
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
