/*
 * reachability.c - vinectl reachability: how every node sees every other, as a matrix.
 *
 * A row is the node that reports, a column the node it reports about. Nodes that are seen as dead
 * are asked as well: a node that answers although others see it as dead is what this command finds.
 * The links between nodes that see each other alive are judged as by `vinectl status`.
 */
#include "grapevine/diagnosis/links.h"
#include "vinectl/ask.h"
#include "vinectl/overview.h"
#include "vinectl/table.h"
#include "vinectl/terminal.h"
#include "vinectl/visible.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define MATRIX_MAX 32 /* nodes; with more only the findings are printed */
#define CORNER     "SAYS \\ OF"

/* "open": alive with a session; "alive": without one; else "suspect", "dead", "left", "unknown" or
 * "self". */
static const char *state_name(const struct gv_report_member *node)
{
    if (node == NULL) {
        return "unknown";
    }
    return node->self                           ? "self"
           : !gv_text_is(node->status, "alive") ? node->status
           : node->connected                    ? "open"
                                                : "alive";
}

/* The state, or what does not pass on the link. */
static const char *cell_text(const struct gv_report_member *node)
{
    if (node == nullptr || node->link == nullptr) {
        return state_name(node);
    }
    bool lacks_udp = gv_text_is(node->link->udp, "failing");
    return gv_text_is(node->link->tcp, "failing")              ? (lacks_udp ? "cut" : "no-tcp")
           : gv_text_is(node->link->large_messages, "failing") ? "mtu"
           : lacks_udp                                         ? "no-udp"
                                                               : state_name(node);
}

static bool is_reachable(const char *state_name)
{
    return strcmp(state_name, "open") == 0 || strcmp(state_name, "alive") == 0 ||
           strcmp(state_name, "self") == 0;
}

static void check_pair(const struct gv_report_nodes *a, const struct gv_report_nodes *b,
                       struct gv_report_reachability *found)
{
    struct gv_report_broken_pair pair = {
        .a = a->node,
        .a_says = state_name(GV_REPORT_FIND(a->nodes, name, b->node)),
        .b = b->node,
        .b_says = state_name(GV_REPORT_FIND(b->nodes, name, a->node))};
    if (is_reachable(pair.a_says) && is_reachable(pair.b_says)) {
        return;
    }
    bool is_one_sided = is_reachable(pair.a_says) != is_reachable(pair.b_says);
    found->one_sided += is_one_sided;
    found->apart += !is_one_sided;
    pair.kind = is_one_sided ? "one-sided" : "apart";
    GV_REPORT_APPEND(scratch, &found->pairs, &pair);
}

/* The columns of `count` nodes from `first` on. */
static void print_columns(const struct context *context, const struct gv_report_nodes_list *lists,
                          const struct gv_report_line_list *names, size_t first, size_t count)
{
    struct table table = {};
    table_add_column(&table, CORNER);
    for (size_t k = first; k < first + count; k++) {
        table_add_column(&table, names->items[k].text);
    }
    GV_EACH (row, *names) {
        const struct gv_report_nodes *list = GV_REPORT_FIND(*lists, node, row->text);
        table_text(&table, row->text);
        for (size_t k = first; k < first + count; k++) {
            table_text(&table, list == nullptr ? "?"
                                               : cell_text(GV_REPORT_FIND(list->nodes, name,
                                                                          names->items[k].text)));
        }
    }
    table_print(&table, context->headers);
    table_deinit(&table);
}

/* A matrix that is wider than the terminal is printed in several parts, one below the other. */
static void print_matrix(const struct context *context, const struct gv_report_nodes_list *lists,
                         const struct gv_report_line_list *names)
{
    size_t widest = strlen(CORNER); /* no state is longer */
    for (size_t i = 0; i < names->count; i++) {
        size_t width = terminal_columns(names->items[i].text, strlen(names->items[i].text));
        widest = width > widest ? width : widest;
    }
    size_t room = (terminal_width() + TABLE_GAP) / (widest + TABLE_GAP);
    size_t step = terminal_width() == 0 ? names->count : room > 2 ? room - 1 : 1;
    for (size_t first = 0; first < names->count; first += step) {
        if (first > 0) {
            putchar('\n');
        }
        print_columns(context, lists, names, first,
                      step < names->count - first ? step : names->count - first);
    }
}

static json_t *matrix_json(const struct gv_report_nodes_list *lists,
                           const struct gv_report_line_list *names)
{
    json_t *matrix = gv_report_keep(scratch, json_object());
    GV_EACH (list, *lists) {
        json_t *row = json_object();
        GV_EACH (column, *names) {
            json_object_set_new(
                row, column->text,
                json_string(state_name(GV_REPORT_FIND(list->nodes, name, column->text))));
        }
        json_object_set_new(matrix, list->node, row);
    }
    return matrix;
}

/* All nodes that were asked or occur in an answer, in that order. */
static struct gv_report_line_list list_names(const struct answers *answers,
                                             const struct gv_report_nodes_list *lists)
{
    struct gv_report_line_list names = {};
    GV_EACH (answer, *answers) {
        gv_report_add_line(scratch, &names, answer->node);
    }
    GV_EACH (list, *lists) {
        GV_EACH (member, list->nodes) {
            if (GV_REPORT_FIND(names, text, member->name) == nullptr) {
                gv_report_add_line(scratch, &names, member->name);
            }
        }
    }
    return names;
}

static struct gv_report_finding_list judge_links(const struct answers *answers,
                                                 const struct gv_report_nodes_list *lists)
{
    struct gv_report_surveyed_node_list nodes = {};
    GV_EACH (list, *lists) {
        const struct answer *answer = answers_find(answers, list->node);
        const struct gv_report_membership status = {list->mesh, list->nodes};
        const struct gv_report_surveyed_node node = {
            .node = {.name = list->node, .state = answer != nullptr ? answer->status : ""},
            .survey.status = GV_REPORT_COPY(scratch, &status)};
        GV_REPORT_APPEND(scratch, &nodes, &node);
    }
    return gv_links_list(scratch, &nodes);
}

static void print_found(const struct context *context, const struct answers *answers,
                        const struct gv_report_reachability *found)
{
    const char *title = found->findings.count > 0 ? found->findings.items[0].title : "";
    GV_EACH (pair, found->pairs) {
        print_line(stdout, "%s: %s says %s of %s, %s says %s of %s", pair->kind, pair->a,
                   pair->a_says, pair->b, pair->b, pair->b_says, pair->a);
    }
    overview_print_alarms(context, &found->findings, true);
    if (found->healthy) {
        print_line(stdout, "healthy: all %zu nodes reach each other", answers->answered);
    } else if (found->pairs.count + found->silent == 0) {
        print_verdict_line(answers, "DEGRADED: %s", title);
    } else {
        print_verdict_line(answers,
                           "DEGRADED: %s%s%" PRIu64 " one-sided pairs, %" PRIu64
                           " pairs apart, %" PRIu64 " nodes silent",
                           title, title[0] != '\0' ? "; " : "", found->one_sided, found->apart,
                           found->silent);
    }
}

enum outcome reachability_command(const struct context *context)
{
    struct answers answers;
    enum outcome outcome = OUTCOME_OK;
    if (!ask_all(context, "/grapevine/v1/nodes", gv_slice_of(NULL, 0), &answers, &outcome)) {
        return outcome;
    }
    struct gv_report_nodes_list lists = answers_members(&answers);
    struct gv_report_line_list names = list_names(&answers, &lists);
    struct gv_report_reachability found = {.silent = answers.silent,
                                           .findings = judge_links(&answers, &lists)};
    for (size_t i = 0; i < lists.count; i++) {
        for (size_t k = i + 1; k < lists.count; k++) {
            check_pair(&lists.items[i], &lists.items[k], &found);
        }
    }
    found.healthy = found.pairs.count + found.silent + found.findings.count == 0;
    if (context->json) {
        found.matrix = matrix_json(&lists, &names);
        print_verdict_json(&answers, GV_REPORT_ENCODE(scratch, reachability, &found));
    } else {
        if (names.count <= MATRIX_MAX) {
            print_matrix(context, &lists, &names);
        }
        print_found(context, &answers, &found);
    }
    outcome = answers_outcome(&answers, found.healthy);
    answers_deinit(&answers);
    return outcome;
}
