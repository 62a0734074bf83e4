/*
 * sessions.c - vinectl sessions: the cluster's sessions, or the latest turns of one.
 *
 * Each node has a row for the turns that it has served of a session. The row with the highest rank
 * tells the session's present, and the sums of all rows are added.
 */
#include "grapevine/base/session_id.h"
#include "vinectl/ask.h"
#include "vinectl/commands/session_turns.h"
#include "vinectl/overview.h"
#include "vinectl/selection.h"
#include "vinectl/visible.h"

#define SESSIONS_PATH "/grapevine/v1/sessions"
#define ROWS          50 /* without -o wide or --limit */
#define NAMES_SHOWN   8

/* ---- merging ---- */

static int by_rank(const void *first, const void *second)
{
    const struct gv_report_merged_session *a = first, *b = second;
    return highest_first(a->session.rank, b->session.rank);
}

/* An operator looks for the sessions that suffer, and single requests must not hide the others. */
static int by_interest(const void *first, const void *second)
{
    const struct gv_report_merged_session *a = first, *b = second;
    int order = highest_first(a->session.queued_ms, b->session.queued_ms);
    order = order != 0 ? order : highest_first(a->session.turns, b->session.turns);
    return order != 0 ? order : by_rank(a, b);
}

static void add_node(struct gv_report_merged_sessions *all, const struct answer *answer)
{
    const struct gv_report_session_turns own = DECODE(session_turns, answer->json);
    GV_EACH (session, own.listing.sessions) {
        const struct gv_report_merged_session row = {.session = *session, .node = answer->node};
        GV_REPORT_APPEND(scratch, &all->sessions, &row);
    }
    GV_EACH (turn, own.turns) {
        const struct gv_report_merged_turn row = {
            .turn = *turn, .node = answer->node, .why = session_turns_explain(turn)};
        GV_REPORT_APPEND(scratch, &all->turns, &row);
    }
    if (answer->json != nullptr && !own.listing.recording) {
        gv_report_add_line(scratch, &all->unrecorded, answer->node);
    }
}

static struct gv_report_merged_sessions merge(const struct answers *answers, bool wants_ended)
{
    struct gv_report_merged_sessions all = {};
    GV_EACH (answer, *answers) {
        add_node(&all, answer);
    }
    GV_REPORT_SORT(&all.sessions, by_rank);
    all = GV_REPORT_JOIN(scratch, merged_sessions, &all);
    size_t count = 0;
    GV_EACH (row, all.sessions) {
        const struct gv_report_session *session = &row->session;
        if (session->prompt_tokens > 0) {
            row->cached_share =
                gv_known_number((double)session->cached_tokens / (double)session->prompt_tokens);
        }
        if (wants_ended || strcmp(session->state, "ended") != 0) {
            all.sessions.items[count++] = *row;
        }
    }
    all.sessions.count = count;
    GV_REPORT_SORT(&all.sessions, by_interest);
    GV_REPORT_SORT(&all.turns, session_turns_newest_first);
    return all;
}

static struct gv_report_session_counts
count_states(const struct gv_report_merged_session_list *rows)
{
    struct gv_report_session_counts counts = {};
    GV_EACH (row, *rows) {
        counts.running += strcmp(row->session.state, "running") == 0;
        counts.queued += strcmp(row->session.state, "queued") == 0;
        counts.provider += strcmp(row->session.state, "provider") == 0;
        counts.idle += strcmp(row->session.state, "idle") == 0;
    }
    return counts;
}

/* ---- printing ---- */

/* The rows keep the members that only newer nodes have. */
static json_t *encode(const struct gv_report_merged_sessions *all)
{
    json_t *json = GV_REPORT_ENCODE(scratch, merged_sessions, all);
    json_t *sessions = MEMBER(json, merged_sessions, sessions);
    for (size_t i = 0; i < all->sessions.count; i++) {
        json_t *row = json_array_get(sessions, i);
        json_object_update_missing(row, all->sessions.items[i].session.source_json);
        json_object_del(row, GV_REPORT_NAME(session, rank));
    }
    json_t *turns = MEMBER(json, merged_sessions, turns);
    for (size_t i = 0; i < all->turns.count; i++) {
        json_object_update_missing(json_array_get(turns, i), all->turns.items[i].turn.source_json);
    }
    json_object_del(MEMBER(json, merged_sessions, states),
                    GV_REPORT_NAME(session_counts, node_count));
    return json;
}

static void list_sessions(struct table *table, const struct gv_report_merged_session_list *rows,
                          bool is_wide)
{
    const char *const more[] = {"#CACHED", "#QUEUED", "#IDLE", is_wide ? "PREFILL" : NULL,
                                "NODE",    NULL};
    static const char *const optional[] = {"IDLE", "MODEL", "CLIENT", "WORKER", NULL};
    COLUMNS_INIT(table, session, more);
    table->optional = optional;
    GV_EACH (row, *rows) {
        const struct gv_report_session *session = &row->session;
        COLUMNS_ADD(table, session, session);
        session_turns_add_cached(table, gv_known_count(session->cached_tokens),
                                 session->prompt_tokens, session->estimated);
        CELL_ADD(table, session, session, queued_ms);
        table_age(table, session->idle_ms / 1000);
        if (is_wide) {
            table_text(table, session->place.prefill);
            table_text(table, row->node);
        }
    }
}

static bool is_partial(const struct answers *answers, const struct gv_report_merged_sessions *all)
{
    return answers->silent > 0 || all->unrecorded.count > 0;
}

static void print_last_line(const struct answers *answers,
                            const struct gv_report_merged_sessions *all)
{
    char counts[SESSION_COUNTS_BYTES];
    const char *summary = all->sessions.count > 0
                              ? "the latest turns at each node; the access log has all"
                              : "no node has a turn of this session; search the access log for it";
    if (all->states != nullptr) {
        overview_describe_sessions(all->states, counts);
        summary = counts;
    }
    const char *names = gv_report_join(scratch, &all->unrecorded, NAMES_SHOWN);
    print_verdict_line(answers, "%s%s%s%s", is_partial(answers, all) ? "PARTIAL: " : "", summary,
                       names[0] != '\0' ? "; with --listed-sessions 0: " : "", names);
}

static void print_tables(const struct context *context,
                         const struct gv_report_merged_session_list *sessions,
                         const struct table *selected)
{
    if (context->arg_count > 0 && sessions->count == 0) {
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
                         const struct gv_report_merged_sessions *all)
{
    json_t *json = context->json ? gv_report_keep(scratch, encode(all)) : nullptr;
    json_t *rows = context->arg_count > 0 ? MEMBER(json, merged_sessions, turns)
                                          : MEMBER(json, merged_sessions, sessions);
    struct selection selection = context->selection;
    struct table table;
    if (selection.limit == 0 && !context->wide && !context->json && context->headers) {
        selection.limit = ROWS;
    }
    if (context->arg_count > 0) {
        session_turns_list(&table, &all->turns, context->wide || context->json);
    } else {
        list_sessions(&table, &all->sessions, context->wide || context->json);
    }
    bool is_valid = selection_apply(&selection, &table, rows);
    if (is_valid && context->json) {
        print_verdict_json(answers, json_incref(json));
    } else if (is_valid) {
        print_tables(context, &all->sessions, &table);
        if (context->headers) {
            print_last_line(answers, all);
        } else if (is_partial(answers, all)) {
            print_error("the list lacks the turns of some nodes");
        }
    }
    table_deinit(&table);
    return is_valid;
}

static enum outcome show(const struct context *context, const struct answers *answers)
{
    bool is_one = context->arg_count > 0;
    struct gv_report_merged_sessions all = merge(answers, is_one);
    const struct gv_report_session_counts states = count_states(&all.sessions);
    all.turns.is_known = is_one;
    all.states = is_one ? nullptr : &states;
    enum outcome outcome = is_one && all.sessions.count == 0 ? OUTCOME_DEGRADED : OUTCOME_OK;
    outcome = is_partial(answers, &all) ? OUTCOME_PARTIAL : outcome;
    return print_result(context, answers, &all) ? outcome : OUTCOME_USAGE;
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
