/* session_turns.c - see session_turns.h. */
#include "vinectl/commands/session_turns.h"

#include "vinectl/overview.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void say(json_t *reasons, const char *format, ...) GV_PRINTF(2, 3);

static void say(json_t *reasons, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    json_array_append_new(reasons, json_vsprintf(format, args));
    va_end(args);
}

static void explain_waits(const json_t *turn, json_t *reasons)
{
    const char *reason = text_of(turn, "queue_reason");
    if (number_of(turn, "wait_ms") > 0) {
        say(reasons, "queued %s at the node's limit", figure(turn, "wait_ms", GV_UNIT_MS).text);
    }
    if (strcmp(reason, "turn") == 0) {
        say(reasons, "queued %s behind other requests", figure(turn, "queue_ms", GV_UNIT_MS).text);
    } else if (reason[0] != '\0') {
        say(reasons, "queued %s for %s%s", figure(turn, "queue_ms", GV_UNIT_MS).text,
            strcmp(reason, "worker") == 0 ? "a " : "", reason);
    }
}

static void explain_placement(const json_t *turn, json_t *reasons)
{
    uint64_t retries = number_of(turn, "retries");
    const char *from = address_of(text_of(turn, "moved_from"));
    if (retries > 0) {
        say(reasons, "retried %" PRIu64 " time%s (%s)", retries, retries > 1 ? "s" : "",
            text_of(turn, "retry_cause"));
    }
    if (number_of(turn, "continuations") > 0) {
        say(reasons, "failed over in mid-stream");
    }
    if (json_object_get(turn, "moved_from") != NULL) {
        say(reasons, "moved from %s", from[0] != '\0' ? from : "a worker that is gone");
    }
    if (json_object_get(turn, "moved_from_dp_rank") != NULL) {
        say(reasons, "moved from rank %" PRIu64 " to rank %" PRIu64,
            number_of(turn, "moved_from_dp_rank"), number_of(turn, "moved_to_dp_rank"));
    }
    if (json_object_get(turn, "fallback_reason") != NULL) {
        say(reasons, "fell back to %s (%s)", text_of(turn, "model"),
            text_of(turn, "fallback_reason"));
    }
    if (flag_of(turn, "at_provider")) {
        say(reasons, "at a provider");
    }
}

static void explain_prefill(const json_t *turn, json_t *reasons)
{
    json_t *causes = json_object_get(turn, "causes");
    const char *cause = NULL;
    const json_t *tokens = NULL;
    json_object_foreach(causes, cause, tokens)
    {
        if (strcmp(cause, "new") != 0) {
            say(reasons, "recomputed %lld tokens (%s)", json_integer_value(tokens), cause);
        }
    }
    if (number_of(causes, "new") > 0) {
        say(reasons, "prefill of %" PRIu64 " new tokens", number_of(causes, "new"));
    }
}

/* All that has delayed the turn, in the order in which it happened. What counts as slow depends on
 * the model, so there is no threshold. */
static json_t *explain(const json_t *turn)
{
    json_t *reasons = json_array();
    explain_waits(turn, reasons);
    explain_placement(turn, reasons);
    explain_prefill(turn, reasons);
    json_t *why = json_string(gv_json_join(reasons, SIZE_MAX).text);
    json_decref(reasons);
    return why;
}

static int newest_first(const void *a, const void *b)
{
    int order = compare_members(b, a, "started_at_ms");
    return order != 0 ? order : compare_members(b, a, "turn");
}

json_t *session_turns_merge(const struct answers *answers)
{
    json_t *merged = json_array();
    for (size_t i = 0; i < answers->count; i++) {
        const json_t *turns = json_object_get(answers->items[i].json, "turns");
        for (size_t at = 0; at < json_array_size(turns); at++) {
            json_t *turn = json_array_get(turns, at);
            json_object_set_new(turn, "node", json_string(answers->items[i].node));
            json_object_set_new(turn, "why", explain(turn));
            json_array_append(merged, turn);
        }
    }
    sort_items(merged, newest_first);
    return merged;
}

void session_turns_add_cached(struct table *table, const json_t *item)
{
    char text[32];
    if (number_of(item, "prompt_tokens") == 0 || json_object_get(item, "cached_tokens") == NULL) {
        table_text(table, NULL);
        return;
    }
    double share =
        (double)number_of(item, "cached_tokens") / (double)number_of(item, "prompt_tokens");
    (void)snprintf(text, sizeof text, "%s%.0f%%", flag_of(item, "estimated") ? "~" : "",
                   100 * share);
    table_figure(table, text, share);
}

#define TURN_COLUMNS                                                                               \
    "#TURN", "#AGE", "NODE", "WORKER", "OUTCOME", "#PROMPT", "#CACHED", "#OUTPUT", "#LOAD",        \
        "#TTFT", "#TOTAL"

void session_turns_list(struct table *table, const json_t *turns, bool is_wide)
{
    static const char *const names[] = {TURN_COLUMNS, ">WHY", NULL};
    static const char *const wide_names[] = {TURN_COLUMNS, "MODEL", "PREFILL",
                                             "REQUEST",    ">WHY",  NULL};
    static const char *const optional[] = {"NODE", "LOAD", "OUTPUT", "AGE", NULL};
    table_init(table, is_wide ? wide_names : names);
    table->optional = optional;
    for (size_t i = 0; i < json_array_size(turns); i++) {
        const json_t *turn = json_array_get(turns, i);
        table_number(table, number_of(turn, "turn"));
        table_age(table, number_of(turn, "age_ms") / 1000);
        table_text(table, text_of(turn, "node"));
        table_text(table, text_of(turn, "worker"));
        table_text(table, text_of(turn, "outcome"));
        table_number(table, number_of(turn, "prompt_tokens"));
        session_turns_add_cached(table, turn);
        overview_add_figure(table, turn, "output_tokens", GV_UNIT_AMOUNT);
        overview_add_figure(table, turn, "load", GV_UNIT_AMOUNT);
        overview_add_figure(table, turn, "ttft_ms", GV_UNIT_MS);
        overview_add_figure(table, turn, "total_ms", GV_UNIT_MS);
        if (is_wide) {
            table_text(table, text_of(turn, "model"));
            table_text(table, text_of(turn, "prefill"));
            table_text(table, text_of(turn, "request_id"));
        }
        table_text(table, text_of(turn, "why"));
    }
}
