/* session_turns.c - see session_turns.h. */
#include "vinectl/commands/session_turns.h"

#include "grapevine/diagnosis/prefill.h"
#include "vinectl/selection.h"

#include <inttypes.h>

#define SAY(reasons, ...)                                                                          \
    gv_report_add_line(scratch, reasons, gv_report_print(scratch, __VA_ARGS__))

static void explain_waits(const struct gv_report_turn *turn, struct gv_report_line_list *reasons)
{
    const char *reason = gv_or_empty(turn->queue_reason);
    if (turn->wait_ms > 0) {
        SAY(reasons, "queued %s at the node's limit", FIGURE(turn, turn, wait_ms));
    }
    if (strcmp(reason, "turn") == 0) {
        SAY(reasons, "queued %s behind other requests", FIGURE(turn, turn, queue_ms));
    } else if (reason[0] != '\0') {
        SAY(reasons, "queued %s for %s%s", FIGURE(turn, turn, queue_ms),
            strcmp(reason, "worker") == 0 ? "a " : "", reason);
    }
}

static void explain_placement(const struct gv_report_turn *turn,
                              struct gv_report_line_list *reasons)
{
    if (turn->retries > 0) {
        SAY(reasons, "retried %" PRIu64 " time%s (%s)", turn->retries, turn->retries > 1 ? "s" : "",
            gv_or_empty(turn->retry_cause));
    }
    if (turn->continuations > 0) {
        SAY(reasons, "failed over in mid-stream");
    }
    if (turn->moved_from != NULL) {
        const char *from = address_of(turn->moved_from);
        SAY(reasons, "moved from %s", from[0] != '\0' ? from : "a worker that is gone");
    }
    if (turn->moved_from_dp_rank.is_known) {
        SAY(reasons, "moved from rank %" PRIu64 " to rank %" PRIu64, turn->moved_from_dp_rank.value,
            turn->moved_to_dp_rank.value);
    }
    if (turn->fallback_reason != NULL) {
        SAY(reasons, "fell back to %s (%s)", turn->place.model, turn->fallback_reason);
    }
    if (turn->at_provider) {
        SAY(reasons, "at a provider");
    }
}

static void explain_prefill(const struct gv_report_turn *turn, struct gv_report_line_list *reasons)
{
    GV_EACH (cause, turn->causes) {
        if (strcmp(cause->name, "new") != 0) {
            SAY(reasons, "recomputed %" PRIu64 " tokens (%s)", cause->count,
                gv_prefill_label(cause->name));
        }
    }
    uint64_t new_tokens = gv_report_count_of(&turn->causes, "new");
    if (new_tokens > 0) {
        SAY(reasons, "prefill of %" PRIu64 " new tokens", new_tokens);
    }
}

/* What counts as slow depends on the model, so there is no threshold. */
const char *session_turns_explain(const struct gv_report_turn *turn)
{
    struct gv_report_line_list reasons = {};
    explain_waits(turn, &reasons);
    explain_placement(turn, &reasons);
    explain_prefill(turn, &reasons);
    return gv_report_join(scratch, &reasons, SIZE_MAX);
}

int session_turns_newest_first(const void *first, const void *second)
{
    const struct gv_report_merged_turn *a = first, *b = second;
    int order = highest_first(a->turn.started_at_ms, b->turn.started_at_ms);
    return order != 0 ? order : highest_first(a->turn.turn, b->turn.turn);
}

void session_turns_add_cached(struct table *table, struct gv_maybe_count cached_tokens,
                              uint64_t prompt_tokens, bool is_estimated)
{
    if (prompt_tokens == 0 || !cached_tokens.is_known) {
        table_text(table, NULL);
        return;
    }
    double share = (double)cached_tokens.value / (double)prompt_tokens;
    table_figure(table, gv_report_print(scratch, "%s%.0f%%", is_estimated ? "~" : "", 100 * share),
                 share);
}

#define TURN_COLUMNS                                                                               \
    "#TURN", "#AGE", "NODE", "WORKER", "OUTCOME", "#PROMPT", "#CACHED", "#OUTPUT", "#LOAD",        \
        "#TTFT", "#TOTAL"

void session_turns_list(struct table *table, const struct gv_report_merged_turn_list *turns,
                        bool is_wide)
{
    static const char *const names[] = {TURN_COLUMNS, ">WHY", NULL};
    static const char *const wide_names[] = {TURN_COLUMNS, "MODEL", "PREFILL",
                                             "REQUEST",    ">WHY",  NULL};
    static const char *const optional[] = {"NODE", "LOAD", "OUTPUT", "AGE", NULL};
    table_init(table, is_wide ? wide_names : names);
    table->optional = optional;
    GV_EACH (row, *turns) {
        const struct gv_report_turn *turn = &row->turn;
        table_number(table, turn->turn);
        table_age(table, turn->age_ms / 1000);
        table_text(table, row->node);
        table_text(table, turn->place.worker);
        table_text(table, turn->outcome);
        table_number(table, turn->prompt_tokens);
        session_turns_add_cached(table, turn->cached_tokens, turn->prompt_tokens, turn->estimated);
        CELL_ADD(table, turn, turn, output_tokens);
        CELL_ADD(table, turn, turn, load);
        CELL_ADD(table, turn, turn, ttft_ms);
        CELL_ADD(table, turn, turn, total_ms);
        if (is_wide) {
            table_text(table, turn->place.model);
            table_text(table, turn->place.prefill);
            table_text(table, turn->request_id);
        }
        table_text(table, row->why);
    }
}
