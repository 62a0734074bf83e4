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

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MATRIX_MAX 32 /* nodes; with more only the findings are printed */
#define CORNER     "SAYS \\ OF"

/* All nodes that occur in an answer, in the order of the answers. */
struct names {
    const char **items; /* owned array; texts of the answers */
    size_t count;
};

static void add_name(struct names *names, const char *name)
{
    for (size_t i = 0; i < names->count; i++) {
        if (strcmp(names->items[i], name) == 0) {
            return;
        }
    }
    const char **items = realloc(names->items, (names->count + 1) * sizeof *items);
    if (items == NULL) {
        fputs("vinectl: out of memory\n", stderr);
        exit(1);
    }
    names->items = items;
    names->items[names->count++] = name;
}

/* "open": alive with a session; "alive": without one; else "suspect", "dead", "left", "unknown" or
 * "self". */
static const char *state_name(const json_t *node)
{
    if (node == NULL) {
        return "unknown";
    }
    if (flag_of(node, "self")) {
        return "self";
    }
    return strcmp(text_of(node, "status"), "alive") != 0 ? text_of(node, "status")
           : flag_of(node, "connected")                  ? "open"
                                                         : "alive";
}

/* The state, or what does not pass on the link. */
static const char *cell_text(const json_t *node)
{
    const json_t *link = json_object_get(node, "link");
    bool lacks_udp = gv_json_is(link, "udp", "failing");
    return gv_json_is(link, "tcp", "failing")              ? (lacks_udp ? "cut" : "no-tcp")
           : gv_json_is(link, "large_messages", "failing") ? "mtu"
           : lacks_udp                                     ? "no-udp"
                                                           : state_name(node);
}

static bool is_reachable(const char *state_name)
{
    return strcmp(state_name, "open") == 0 || strcmp(state_name, "alive") == 0 ||
           strcmp(state_name, "self") == 0;
}

/* The answer of a node by its name; NULL: it was not asked. */
static const struct answer *find(const struct answers *answers, const char *name)
{
    for (size_t i = 0; i < answers->count; i++) {
        if (strcmp(answers->items[i].node, name) == 0) {
            return &answers->items[i];
        }
    }
    return NULL;
}

struct findings {
    size_t one_sided;    /* pairs of which only one node reaches the other */
    size_t disconnected; /* pairs of which neither is, though both answer */
    size_t silent;       /* members that do not answer and have not left */
    json_t *list;        /* owned; of one-sided and apart */
};

static void add_finding(struct findings *findings, const struct context *context, const char *kind,
                        const char *const texts[4])
{
    json_array_append_new(findings->list,
                          json_pack("{s:s, s:s, s:s, s:s, s:s}", "kind", kind, "a", texts[0],
                                    "a_says", texts[1], "b", texts[2], "b_says", texts[3]));
    if (!context->json) {
        print_line(stdout, "%s: %s says %s of %s, %s says %s of %s", kind, texts[0], texts[1],
                   texts[2], texts[2], texts[3], texts[0]);
    }
}

static void check_pair(const struct context *context, const struct answer *a,
                       const struct answer *b, struct findings *findings)
{
    const char *of_b = state_name(answer_member(a, b->node));
    const char *of_a = state_name(answer_member(b, a->node));
    const char *const texts[4] = {a->node, of_b, b->node, of_a};
    if (is_reachable(of_b) && is_reachable(of_a)) {
        return;
    }
    bool is_one_sided = is_reachable(of_b) != is_reachable(of_a);
    findings->one_sided += is_one_sided;
    findings->disconnected += !is_one_sided;
    add_finding(findings, context, is_one_sided ? "one-sided" : "apart", texts);
}

static void check_pairs(const struct context *context, const struct answers *answers,
                        struct findings *findings)
{
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *a = &answers->items[i];
        findings->silent += a->json == NULL && strcmp(a->status, "left") != 0;
        for (size_t k = i + 1; a->json != NULL && k < answers->count; k++) {
            if (answers->items[k].json != NULL) {
                check_pair(context, a, &answers->items[k], findings);
            }
        }
    }
}

/* The columns of `count` nodes from `first` on. */
static void print_columns(const struct context *context, const struct answers *answers,
                          const struct names *names, size_t first, size_t count)
{
    struct table table;
    const char *columns[MATRIX_MAX + 2] = {CORNER};
    memcpy(columns + 1, names->items + first, count * sizeof columns[0]);
    table_init(&table, columns);
    for (size_t i = 0; i < names->count; i++) {
        const struct answer *answer = find(answers, names->items[i]);
        table_text(&table, names->items[i]);
        for (size_t k = first; k < first + count; k++) {
            table_text(&table, answer == NULL || answer->json == NULL
                                   ? "?"
                                   : cell_text(answer_member(answer, names->items[k])));
        }
    }
    table_print(&table, context->headers);
    table_deinit(&table);
}

/* A matrix that is wider than the terminal is printed in several parts, one below the other. */
static void print_matrix(const struct context *context, const struct answers *answers,
                         const struct names *names)
{
    size_t widest = strlen(CORNER); /* no state is longer */
    for (size_t i = 0; i < names->count; i++) {
        size_t width = terminal_columns(names->items[i], strlen(names->items[i]));
        widest = width > widest ? width : widest;
    }
    size_t room = (terminal_width() + TABLE_GAP) / (widest + TABLE_GAP);
    size_t step = terminal_width() == 0 ? names->count : room > 2 ? room - 1 : 1;
    for (size_t first = 0; first < names->count; first += step) {
        if (first > 0) {
            putchar('\n');
        }
        print_columns(context, answers, names, first,
                      step < names->count - first ? step : names->count - first);
    }
}

static json_t *matrix_json(const struct answers *answers, const struct names *names)
{
    json_t *matrix = json_object();
    for (size_t i = 0; i < answers->count; i++) {
        if (answers->items[i].json == NULL) {
            continue;
        }
        json_t *row = json_object();
        for (size_t k = 0; k < names->count; k++) {
            json_object_set_new(
                row, names->items[k],
                json_string(state_name(answer_member(&answers->items[i], names->items[k]))));
        }
        json_object_set_new(matrix, answers->items[i].node, row);
    }
    return matrix;
}

/* The findings about links, refused nodes, and nodes that are alone. */
static struct gv_report_finding_list judge_links(struct gv_report_memory *memory,
                                                 const struct answers *answers)
{
    json_t *nodes = json_array();
    json_t *alone = json_array();
    json_t *findings = json_object();
    json_t *observations = json_array();
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *answer = &answers->items[i];
        json_t *mesh = json_object_get(answer->json, "mesh");
        json_array_append_new(nodes,
                              json_pack("{s:s, s:s, s:{s:O*, s:O*}}", "name", answer->node, "state",
                                        answer->status, "status", "members",
                                        json_object_get(answer->json, "nodes"), "mesh", mesh));
        if (item_with(mesh, "alarms", "alarm", "alone") != NULL) {
            json_array_append_new(alone, gv_observation_new(GV_FINDING_ALONE, answer->node, ""));
        }
    }
    gv_links_judge(findings, observations, nodes);
    if (json_object_size(findings) == 0) {
        gv_findings_add_observed(findings, GV_FINDING_ALONE, "Node", alone);
    }
    struct gv_report_named_finding_list found = gv_findings_report(memory, findings);
    struct gv_report_finding_list list = {};
    GV_EACH (named, found) {
        GV_REPORT_APPEND(memory, &list, &named->finding);
    }
    json_decref(observations);
    json_decref(findings);
    json_decref(alone);
    json_decref(nodes);
    return list;
}

static enum outcome report(const struct context *context, const struct answers *answers,
                           const struct names *names)
{
    struct findings findings = {.list = json_array()};
    if (!context->json && names->count <= MATRIX_MAX) {
        print_matrix(context, answers, names);
    }
    check_pairs(context, answers, &findings);
    struct gv_report_memory memory;
    gv_report_memory_init(&memory);
    struct gv_report_finding_list links = judge_links(&memory, answers);
    const char *title = links.count > 0 ? links.items[0].title : "";
    bool are_all_alive = findings.one_sided + findings.disconnected + findings.silent == 0;
    bool good = are_all_alive && links.count == 0;
    if (!context->json) {
        overview_print_alarms(context, &links, true);
    }
    if (context->json) {
        print_verdict_json(answers,
                           json_pack("{s:b, s:i, s:i, s:i, s:o, s:O, s:o}", "healthy", good,
                                     "one_sided", (int)findings.one_sided, "apart",
                                     (int)findings.disconnected, "silent", (int)findings.silent,
                                     "matrix", matrix_json(answers, names), "pairs", findings.list,
                                     "findings", GV_REPORT_ENCODE_LIST(&memory, finding, &links)));
    } else if (good) {
        print_line(stdout, "healthy: all %zu nodes reach each other", answers->answered);
    } else if (are_all_alive) {
        print_verdict_line(answers, "DEGRADED: %s", title);
    } else {
        print_verdict_line(answers,
                           "DEGRADED: %s%s%zu one-sided pairs, %zu pairs apart, %zu nodes silent",
                           title, title[0] != '\0' ? "; " : "", findings.one_sided,
                           findings.disconnected, findings.silent);
    }
    gv_report_memory_deinit(&memory);
    json_decref(findings.list);
    return answers_outcome(answers, good);
}

enum outcome reachability_command(const struct context *context)
{
    struct answers answers;
    struct names names = {.count = 0};
    enum outcome outcome = OUTCOME_OK;
    if (!ask_all(context, "/grapevine/v1/nodes", gv_slice_of(NULL, 0), &answers, &outcome)) {
        return outcome;
    }
    for (size_t i = 0; i < answers.count; i++) {
        add_name(&names, answers.items[i].node);
    }
    for (size_t i = 0; i < answers.count; i++) {
        size_t at;
        json_t *node;
        json_array_foreach(json_object_get(answers.items[i].json, "nodes"), at, node)
        {
            add_name(&names, text_of(node, "name"));
        }
    }
    outcome = report(context, &answers, &names);
    free(names.items);
    answers_deinit(&answers);
    return outcome;
}
