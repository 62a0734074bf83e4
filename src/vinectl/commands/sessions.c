/*
 * sessions.c - vinectl sessions: the cluster's sessions, or the latest turns of one.
 *
 * Each node has a row for the turns that it has served of a session. The row with the highest rank
 * tells the session's present, and the sums of all rows are added.
 */
#include "grapevine/base/session_id.h"
#include "vinectl/commands/session_turns.h"
#include "vinectl/overview.h"
#include "vinectl/selection.h"
#include "vinectl/visible.h"

#include <inttypes.h>

#define SESSIONS_PATH "/grapevine/v1/sessions"
#define ROWS          50 /* without -o wide or --limit */
#define NAMES_SHOWN   8

/* ---- merging ---- */

static void set_number(json_t *json, const char *name, uint64_t value)
{
    json_object_set_new(json, name, json_integer((json_int_t)value));
}

static void add_sums(json_t *session, const json_t *other)
{
    static const char *const sums[] = {"requests", "prompt_tokens", "cached_tokens", "queued_ms"};
    for (size_t i = 0; i < sizeof sums / sizeof sums[0]; i++) {
        set_number(session, sums[i], number_of(session, sums[i]) + number_of(other, sums[i]));
    }
    if (number_of(other, "turns") > number_of(session, "turns")) {
        set_number(session, "turns", number_of(other, "turns"));
    }
    if (flag_of(other, "estimated")) {
        json_object_set_new(session, "estimated", json_true());
    }
}

static int by_rank(const void *a, const void *b)
{
    return compare_members(b, a, "rank");
}

/* An operator looks for the sessions that suffer, and single requests must not hide the others. */
static int by_interest(const void *a, const void *b)
{
    int order = compare_members(b, a, "queued_ms");
    order = order != 0 ? order : compare_members(b, a, "turns");
    return order != 0 ? order : by_rank(a, b);
}

/* A new array of the rows of all nodes, the highest rank first. */
static json_t *gather_rows(const struct answers *answers)
{
    json_t *all = json_array();
    for (size_t i = 0; i < answers->count; i++) {
        json_t *rows = json_object_get(answers->items[i].json, "sessions");
        for (size_t at = 0; at < json_array_size(rows); at++) {
            json_object_set_new(json_array_get(rows, at), "node",
                                json_string(answers->items[i].node));
        }
        json_array_extend(all, rows);
    }
    sort_items(all, by_rank);
    return all;
}

static json_t *merge_sessions(const struct answers *answers, bool wants_ended)
{
    json_t *rows = gather_rows(answers);
    json_t *by_id = json_object();
    json_t *sessions = json_array();
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        json_t *session = json_object_get(by_id, text_of(row, "id"));
        if (session != NULL) {
            add_sums(session, row);
        } else if (wants_ended || strcmp(text_of(row, "state"), "ended") != 0) {
            json_object_set(by_id, text_of(row, "id"), row);
            json_array_append(sessions, row);
        }
    }
    sort_items(sessions, by_interest);
    for (size_t i = 0; i < json_array_size(sessions); i++) {
        json_t *session = json_array_get(sessions, i);
        double prompt = (double)number_of(session, "prompt_tokens");
        double cached = (double)number_of(session, "cached_tokens");
        json_object_del(session, "rank");
        json_object_set_new(session, "cached_share",
                            prompt > 0 ? json_real(cached / prompt) : json_null());
    }
    json_decref(by_id);
    json_decref(rows);
    return sessions;
}

static json_t *count_states(const json_t *sessions)
{
    json_t *counts =
        json_pack("{s:i, s:i, s:i, s:i}", "running", 0, "queued", 0, "provider", 0, "idle", 0);
    for (size_t i = 0; i < json_array_size(sessions); i++) {
        const char *state = text_of(json_array_get(sessions, i), "state");
        set_number(counts, state, number_of(counts, state) + 1);
    }
    return counts;
}

/* The names of the nodes that have answered, but record no turns. */
static json_t *list_unrecorded(const struct answers *answers)
{
    json_t *names = json_array();
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *answer = &answers->items[i];
        if (answer->json != NULL && !flag_of(answer->json, "recording")) {
            json_array_append_new(names, json_string(answer->node));
        }
    }
    return names;
}

/* ---- printing ---- */

#define SESSION_COLUMNS                                                                            \
    "ID", "TENANT", "CLIENT", "MODEL", "WORKER", "STATE", "#TURNS", "#CONTEXT", "#CACHED",         \
        "#QUEUED", "#IDLE"

static void list_sessions(struct table *table, const json_t *sessions, bool is_wide)
{
    static const char *const names[] = {SESSION_COLUMNS, NULL};
    static const char *const wide_names[] = {SESSION_COLUMNS, "PREFILL", "NODE", NULL};
    static const char *const optional[] = {"IDLE", "MODEL", "CLIENT", "WORKER", NULL};
    table_init(table, is_wide ? wide_names : names);
    table->optional = optional;
    for (size_t i = 0; i < json_array_size(sessions); i++) {
        const json_t *session = json_array_get(sessions, i);
        table_text(table, text_of(session, "id"));
        table_text(table, text_of(session, "tenant"));
        table_text(table, text_of(session, "client"));
        table_text(table, text_of(session, "model"));
        table_text(table, text_of(session, "worker"));
        table_text(table, text_of(session, "state"));
        table_number(table, number_of(session, "turns"));
        table_number(table, number_of(session, "context_tokens"));
        session_turns_add_cached(table, session);
        overview_add_figure(table, session, "queued_ms", GV_UNIT_MS);
        table_age(table, number_of(session, "idle_ms") / 1000);
        if (is_wide) {
            table_text(table, text_of(session, "prefill"));
            table_text(table, text_of(session, "node"));
        }
    }
}

static bool is_partial(const struct answers *answers, const json_t *result)
{
    return answers->silent > 0 || json_array_size(json_object_get(result, "unrecorded")) > 0;
}

static void print_last_line(const struct answers *answers, const json_t *result)
{
    const json_t *turns = json_object_get(result, "turns");
    char summary[SESSION_COUNTS_BYTES];
    if (turns == NULL) {
        struct gv_report_memory memory;
        gv_report_memory_init(&memory);
        overview_describe_sessions(
            &GV_REPORT_DECODE(&memory, session_counts, json_object_get(result, "states")), summary);
        gv_report_memory_deinit(&memory);
    } else {
        (void)snprintf(summary, sizeof summary, "%s",
                       json_array_size(json_object_get(result, "sessions")) > 0
                           ? "the latest turns at each node; the access log has all"
                           : "no node has a turn of this session; search the access log for it");
    }
    struct gv_json_list names = gv_json_join(json_object_get(result, "unrecorded"), NAMES_SHOWN);
    print_verdict_line(answers, "%s%s%s%s", is_partial(answers, result) ? "PARTIAL: " : "", summary,
                       names.text[0] != '\0' ? "; with --listed-sessions 0: " : "", names.text);
}

static void print_tables(const struct context *context, const json_t *result,
                         const struct table *selected)
{
    const json_t *sessions = json_object_get(result, "sessions");
    if (context->arg_count > 0 && json_array_size(sessions) == 0) {
        return;
    }
    if (context->arg_count > 0 && context->headers) {
        struct table table;
        list_sessions(&table, sessions, context->wide);
        table_print(&table, true);
        table_deinit(&table);
        putchar('\n');
    }
    table_print(selected, context->headers);
}

/* The selection is of the turns, if there are any. false: it is not valid. */
static bool print_result(const struct context *context, const struct answers *answers,
                         json_t *result)
{
    json_t *rows = json_object_get(result, context->arg_count > 0 ? "turns" : "sessions");
    struct selection selection = context->selection;
    struct table table;
    if (selection.limit == 0 && !context->wide && !context->json && context->headers) {
        selection.limit = ROWS;
    }
    if (context->arg_count > 0) {
        session_turns_list(&table, rows, context->wide || context->json);
    } else {
        list_sessions(&table, rows, context->wide || context->json);
    }
    bool is_valid = selection_apply(&selection, &table, rows);
    if (is_valid && context->json) {
        print_verdict_json(answers, json_incref(result));
    } else if (is_valid) {
        print_tables(context, result, &table);
        if (context->headers) {
            print_last_line(answers, result);
        } else if (is_partial(answers, result)) {
            print_error("the list lacks the turns of some nodes");
        }
    }
    table_deinit(&table);
    return is_valid;
}

static enum outcome show(const struct context *context, const struct answers *answers)
{
    bool is_one = context->arg_count > 0;
    json_t *sessions = merge_sessions(answers, is_one);
    json_t *result = json_pack("{s:o, s:o, s:o}", "sessions", sessions, is_one ? "turns" : "states",
                               is_one ? session_turns_merge(answers) : count_states(sessions),
                               "unrecorded", list_unrecorded(answers));
    enum outcome outcome = is_one && json_array_size(sessions) == 0 ? OUTCOME_DEGRADED : OUTCOME_OK;
    outcome = is_partial(answers, result) ? OUTCOME_PARTIAL : outcome;
    outcome = print_result(context, answers, result) ? outcome : OUTCOME_USAGE;
    json_decref(result);
    return outcome;
}

enum outcome sessions_command(const struct context *context)
{
    char path[sizeof SESSIONS_PATH + GV_SESSION_ID_BYTES] = SESSIONS_PATH;
    struct answers answers;
    enum outcome outcome = OUTCOME_OK;
    if (context->arg_count > 0) {
        if (context->arg_count > 1 || gv_session_id_parse(context->args[0]) == 0) {
            print_error("sessions takes one id of %d hexadecimal digits, as the list and the "
                        "access log have it; search with --filter",
                        GV_SESSION_ID_DIGITS);
            return OUTCOME_USAGE;
        }
        (void)snprintf(path, sizeof path, SESSIONS_PATH "/%s", context->args[0]);
    }
    if (!ask_names(context, &answers, &outcome)) {
        return outcome;
    }
    ask_each(context, (struct question){.path = path}, &answers);
    outcome = show(context, &answers);
    answers_deinit(&answers);
    return outcome;
}
