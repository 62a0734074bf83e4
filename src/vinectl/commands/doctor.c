/*
 * doctor.c - vinectl doctor: compares the nodes, and has one of them try the engines.
 *
 * The comparisons use only paths that older releases have, too. src/admin/doctor/ has the rest.
 */
#include "vinectl/clocks.h"
#include "vinectl/commands/differences.h"
#include "vinectl/commands/doctor_report.h"
#include "vinectl/visible.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define DOCTOR_PATH     "/grapevine/v1/doctor"
#define NODE_TIMEOUT_MS 10000u /* for a node's answer, beyond the time for the engines */
#define SHOWN_MAX       5      /* nodes or values in one detail */

struct problem {
    const char *level;
    const char *check;
    const char *problem;
    const char *lost;
    const char *remedy;
    const char *flag;
};

static const struct problem alone = {
    "finding",
    "seeds",
    "The node has not joined the other nodes.",
    "It does not know where they have sent prompts, and counts loads and limits alone.",
    "Let --seeds name the mesh port of a running node, and open that port for TCP and UDP. If the "
    "node's log has mesh.refused, follow its advice.",
    "--seeds"};
static const struct problem not_alive = {
    "finding",
    "mesh",
    "The node is not heard in the mesh.",
    "If it still serves clients, it shares no prompts, loads or limits with the others.",
    "Start it, or find the broken link with `vinectl reachability`. If it is gone for good, run "
    "`vinectl nodes forget NAME`.",
    NULL};
static const struct problem wrong_clock = {
    "finding",
    "clocks",
    "The node's clock differs from the others'.",
    "Nodes misjudge the age of cached prompts, and may refuse each other's changes.",
    "Synchronise the clocks, for example with NTP.",
    NULL};
static const struct problem differs = {
    "finding",
    "options",
    "The nodes differ in an option or in their keys.",
    "A client is treated differently depending on the node that it reaches.",
    "Give all nodes the same value, and run `vinectl reload --all-nodes` or restart them.",
    NULL};
static const struct problem not_compared = {"note", "options", "Not all options could be compared.",
                                            "",     "",        NULL};
static const struct problem too_old = {
    "untried",
    "version",
    "The node's release has no doctor, so its seeds, limits and workers were not checked.",
    "",
    "Upgrade it. Until then, `vinectl workers` at that node lists the workers that it cannot use.",
    NULL};
static const struct problem no_run = {
    "untried",
    "engine",
    "No node has tried the engines.",
    "",
    "One node that is newer than 0.3.0 is enough for that. Otherwise compare the engines' flags "
    "with docs/engines.md: "
    "vLLM needs --enable-prompt-tokens-details and, from 0.36 on, --enable-prompt-token-ids; "
    "SGLang needs --enable-cache-report.",
    NULL};
static const struct problem failed_run = {
    "untried",
    "engine",
    "The node did not finish trying the engines.",
    "",
    "Try again. If a proxy is in front of the node, use a --timeout below the proxy's.",
    NULL};

/* `detail` is moved, and may be NULL. */
static void add(struct doctor_report *report, const struct problem *problem, const char *subject,
                json_t *detail)
{
    json_t *item =
        json_pack("{s:s, s:s, s:s, s:s, s:s, s:s?, s:s, s:o?}", "level", problem->level, "check",
                  problem->check, "problem", problem->problem, "lost", problem->lost, "remedy",
                  problem->remedy, "flag", problem->flag, "subject", subject, "detail", detail);
    if (item != NULL) {
        doctor_report_add(report, item, NULL);
    }
    json_decref(item);
}

static void add_all(struct doctor_report *report, const json_t *answer, const char *node)
{
    const json_t *findings = json_object_get(answer, "findings");
    for (size_t i = 0; i < json_array_size(findings); i++) {
        doctor_report_add(report, json_array_get(findings, i), node);
    }
}

/* ---- the nodes ---- */

static void check_options(struct doctor_report *report, const struct context *context,
                          struct answers *answers)
{
    struct differences differences;
    differences_init(&differences, context, answers, true);
    for (size_t i = 0; i < json_array_size(differences.list); i++) {
        const json_t *difference = json_array_get(differences.list, i);
        const json_t *groups = json_object_get(difference, "groups");
        bool is_fault = strcmp(text_of(difference, "kind"), "workers") != 0;
        for (size_t at = 0; is_fault && at < json_array_size(groups); at++) {
            char *nodes =
                join_texts(json_object_get(json_array_get(groups, at), "nodes"), SHOWN_MAX);
            char *values =
                join_texts(json_object_get(json_array_get(groups, at), "values"), SHOWN_MAX);
            add(report, &differs, text_of(difference, "name"),
                json_sprintf("%s on %s", values[0] != '\0' ? values : "not that", nodes));
            free(values);
            free(nodes);
        }
    }
    for (size_t i = 0; i < json_array_size(differences.notes); i++) {
        add(report, &not_compared, "the cluster",
            json_incref(json_array_get(differences.notes, i)));
    }
    differences_deinit(&differences);
}

static void check_mesh(struct doctor_report *report, const struct context *context,
                       struct answers *answers)
{
    ask_each(context, (struct question){.path = "/grapevine/v1/status"}, answers);
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *answer = &answers->items[i];
        json_int_t offset_ms;
        if (item_with(json_object_get(answer->json, "mesh"), "alarms", "alarm", "alone") != NULL) {
            add(report, &alone, answer->node, json_string("no seed has taken it in"));
        } else if (member_has_status(answer, "unknown")) {
            add(report, &alone, answer->node,
                json_string("the endpoint leads to nodes that do not know it"));
        } else if (member_has_status(answer, "dead") || member_has_status(answer, "suspect")) {
            add(report, &not_alive, answer->node, json_string(answer->status));
        }
        if (clock_is_wrong(answers, answer->node, &offset_ms)) {
            add(report, &wrong_clock, answer->node,
                json_sprintf("by %+.0f s", (double)offset_ms / 1000));
        }
    }
}

/* Returns a node that can try the engines, if possible that of the endpoint. NULL: there is none.
 */
static const struct answer *check_nodes(struct doctor_report *report, const struct context *context,
                                        struct answers *answers)
{
    const struct answer *chosen = NULL;
    ask_each(context, (struct question){.path = DOCTOR_PATH, .is_recent = true}, answers);
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *answer = &answers->items[i];
        if (json_object_get(answer->json, "findings") != NULL) {
            add_all(report, answer->json, answer->node);
            chosen = chosen == NULL || answer->is_own ? answer : chosen;
        } else if (answer->json != NULL) {
            add(report, &too_old, answer->node, NULL);
        }
    }
    return chosen;
}

/* ---- the engines ---- */

static void try_engines(struct doctor_report *report, const struct context *context,
                        const struct answers *answers, struct answer node)
{
    struct context patient = *context;
    patient.timeout_ms += NODE_TIMEOUT_MS;
    patient.quiet = true;
    struct answers one = *answers;
    one.items = &node;
    one.count = 1;
    node.json = NULL;
    if (!context->json && isatty(STDERR_FILENO)) {
        print_error("node %s is trying the engines, for up to %.0f s", node.node,
                    (double)context->timeout_ms / 1000);
    }
    json_t *json = json_pack("{s:I, s:s*}", "timeout_ms", (json_int_t)context->timeout_ms, "only",
                             context->arg_count > 0 ? context->args[0] : NULL);
    char *body = json_dumps(json, 0);
    ask_each(
        &patient,
        (struct question){.path = DOCTOR_PATH, .body = gv_slice_text(body != NULL ? body : "")},
        &one);
    free(body);
    json_decref(json);
    report->run = node.json;
    add_all(report, node.json, NULL);
    if (node.json == NULL) {
        add(report, &failed_run, node.node, json_string(node.error));
    }
}

static bool has_good_arguments(const struct context *context)
{
    json_t *name = json_string(context->arg_count > 0 ? context->args[0] : "");
    bool is_good = name != NULL && context->arg_count <= 1;
    json_decref(name);
    if (!is_good) {
        print_error("doctor takes at most one argument: the URL of a worker, or a model, in UTF-8");
    }
    return is_good;
}

enum outcome doctor_command(const struct context *context)
{
    struct answers answers;
    struct doctor_report report;
    enum outcome outcome = OUTCOME_USAGE;
    struct context brief = *context;
    brief.timeout_ms = NODE_TIMEOUT_MS;
    if (!has_good_arguments(context) || !ask_names(&brief, &answers, &outcome)) {
        return outcome;
    }
    doctor_report_init(&report);
    check_mesh(&report, &brief, &answers);
    check_options(&report, &brief, &answers);
    const struct answer *node = check_nodes(&report, &brief, &answers);
    if (node != NULL) {
        try_engines(&report, context, &answers, *node);
    } else {
        add(&report, &no_run, "the cluster", NULL);
    }
    if (context->arg_count > 0 && report.run != NULL && number_of(report.run, "selected") == 0) {
        print_error("no worker has the URL or model '%s'; `vinectl workers` lists them",
                    context->args[0]);
        outcome = OUTCOME_USAGE;
    } else {
        outcome = doctor_report_print(&report, context, &answers);
    }
    doctor_report_deinit(&report);
    answers_deinit(&answers);
    return outcome;
}
