/*
 * diff.c - vinectl diff [--deep]: do all nodes have the same state, options and keys, and
 * if not, what differs?
 */
#include "vinectl/commands/diff.h"

#include "vinectl/columns.h"
#include "vinectl/commands/differences.h"
#include "vinectl/visible.h"

#define ROUNDS   5
#define PAUSE_MS 200

size_t diff_ask(const struct context *context, struct answers *answers,
                struct gv_report_node_digest_list *digests)
{
    const char *path = context->deep ? "/grapevine/v1/digest?deep=1" : "/grapevine/v1/digest";
    for (int round = 1;; round++) {
        json_t *states = gv_differences_open(scratch); /* with --deep also of the live entries */
        *digests = (struct gv_report_node_digest_list){};
        ask_each(context, (struct question){.path = path}, answers);
        GV_EACH (answer, *answers) {
            struct gv_report_digest told = DECODE(digest, answer->json);
            struct gv_report_node_digest item = {
                .node = answer->node, .status = answer->status, .deep = told.deep};
            if (answer->json != nullptr) {
                item.digest = told.digest;
                gv_differences_add_text(
                    states, gv_report_print(scratch, "%s %s", told.digest, gv_or_empty(told.deep)));
            }
            GV_REPORT_APPEND(scratch, digests, &item);
        }
        if (json_object_size(states) <= 1 || round == ROUNDS) {
            return json_object_size(states);
        }
        pause_ms(PAUSE_MS);
    }
}

static void print_digests(const struct context *context,
                          const struct gv_report_node_digest_list *digests)
{
    static const char *const optional[] = {"STATUS", NULL};
    struct table table;
    COLUMNS_INIT(&table, node_digest, nullptr);
    table.optional = optional;
    GV_EACH (item, *digests) {
        COLUMNS_ADD(&table, node_digest, item);
    }
    table_print(&table, context->headers);
    table_deinit(&table);
}

static void print_verdict(const struct answers *answers, size_t groups, size_t fault_count)
{
    if (groups != 1) {
        print_verdict_line(answers, "DEGRADED: %zu nodes hold %zu different states",
                           answers->answered, groups);
    } else if (fault_count > 0) {
        print_verdict_line(answers,
                           "DEGRADED: %zu nodes hold the same state, but differ in %zu of their "
                           "options and key sets",
                           answers->answered, fault_count);
    } else {
        print_verdict_line(answers, "%s: all %zu nodes that responded hold the same state",
                           verdict_word(answers), answers->answered);
    }
}

enum outcome diff_command(const struct context *context)
{
    struct answers answers;
    enum outcome outcome = OUTCOME_OK;
    if (!ask_names(context, &answers, &outcome)) {
        return outcome;
    }
    struct gv_report_surveyed_node_list nodes = differences_survey(context, &answers, false);
    struct gv_report_comparison found = {.differences = gv_differences_find(scratch, &nodes)};
    size_t fault_count = gv_differences_fault_count(&found.differences);
    differences_add_listings(&found.differences, context, &answers);
    found.groups = diff_ask(context, &answers, &found.nodes);
    found.agree = found.groups == 1 && fault_count == 0;
    if (found.groups > 1) {
        differences_add_state(&found.differences, context, &answers);
    }
    if (context->json) {
        print_verdict_json(&answers, GV_REPORT_ENCODE(scratch, comparison, &found));
    } else {
        print_digests(context, &found.nodes);
        differences_print_table(&found.differences, context);
        print_verdict(&answers, found.groups, fault_count);
    }
    outcome = answers_outcome(&answers, found.agree);
    answers_deinit(&answers);
    return outcome;
}
