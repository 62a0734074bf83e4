/*
 * doctor.c - vinectl doctor: compares the nodes, and has one of them try the engines.
 *
 * src/admin/doctor/ has the checks that nodes make, and grapevine/diagnosis/checkup.h sums them up.
 */
#include "grapevine/diagnosis/checkup.h"
#include "vinectl/commands/differences.h"
#include "vinectl/commands/doctor_report.h"
#include "vinectl/visible.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define DOCTOR_PATH     "/grapevine/v1/doctor"
#define NODE_TIMEOUT_MS 10000u /* for a node's answer, beyond the time for the engines */

/* ---- the nodes ---- */

/* Returns a node that can try the engines, if possible that of the endpoint. NULL: there is none.
 */
static const struct answer *check_nodes(struct gv_report_checkup *checkup,
                                        const struct context *context, struct answers *answers)
{
    const struct answer *chosen = NULL;
    ask_each(context, (struct question){.path = DOCTOR_PATH}, answers);
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *answer = &answers->items[i];
        if (answer->json != NULL) {
            struct gv_report_node_check check = DECODE(node_check, answer->json);
            gv_checkup_add(scratch, checkup, &check.findings, answer->node);
            chosen = chosen == NULL || answer->is_own ? answer : chosen;
        }
    }
    return chosen;
}

/* ---- the engines ---- */

static void on_wait(uint64_t waited_ms)
{
    print_error("still testing the engines after %.0f s; each gets up to about 40 requests in turn",
                (double)waited_ms / 1000);
}

static struct gv_report_doctor_run try_engines(const struct context *context,
                                               const struct answers *answers, struct answer node)
{
    struct context patient = *context;
    patient.timeout_ms += NODE_TIMEOUT_MS;
    patient.quiet = true;
    patient.on_wait = context->json ? NULL : on_wait;
    struct answers one = *answers;
    one.items = &node;
    one.count = 1;
    node.json = NULL;
    if (!context->json && isatty(STDERR_FILENO)) {
        print_error("node %s is testing the engines, for up to %.0f s", node.node,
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
    struct gv_report_doctor_run run = DECODE(doctor_run, gv_report_keep(scratch, node.json));
    if (node.json == NULL) {
        gv_observe(scratch, &run.findings, GV_FINDING_FAILED_RUN, node.node, node.error);
    }
    return run;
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
    enum outcome outcome = OUTCOME_USAGE;
    struct context brief = *context;
    brief.timeout_ms = NODE_TIMEOUT_MS;
    if (!has_good_arguments(context) || !ask_names(&brief, &answers, &outcome)) {
        return outcome;
    }
    struct gv_report_checkup checkup = {};
    struct gv_report_doctor_run run = {};
    struct gv_report_surveyed_node_list nodes = differences_survey(&brief, &answers, true);
    gv_checkup_add_nodes(scratch, &checkup, &nodes);
    const struct answer *node = check_nodes(&checkup, &brief, &answers);
    if (node != NULL) {
        run = try_engines(context, &answers, *node);
    } else {
        gv_observe(scratch, &run.findings, GV_FINDING_NO_RUN, "the cluster", "");
    }
    gv_checkup_add(scratch, &checkup, &run.findings, nullptr);
    gv_checkup_conclude(scratch, &checkup);
    if (context->arg_count > 0 && run.source_json != nullptr && run.selected == 0) {
        print_error("no worker has the URL or model '%s'; `vinectl workers` lists them",
                    context->args[0]);
        outcome = OUTCOME_USAGE;
    } else {
        outcome = doctor_report_print(context, &answers, &checkup, &run);
    }
    answers_deinit(&answers);
    return outcome;
}
