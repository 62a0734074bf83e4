/*
 * forget.c - vinectl nodes forget: takes nodes that are gone for good off the lists of all.
 *
 * The mesh spreads that by itself. Every node is asked all the same, so that the command can say
 * where it holds.
 */
#include "vinectl/ask.h"
#include "vinectl/visible.h"

#include "grapevine/net/loop.h"

#include <stdlib.h>
#include <string.h>

#define PAUSE_MS    50
#define NAMES_SHOWN 5

static const struct question list_nodes = {.path = "/grapevine/v1/nodes"};

/* The status of `name` in a node's list; "": it is not listed. */
static const char *status_in(const struct gv_report_nodes *list, const char *name)
{
    const struct gv_report_member *member = GV_REPORT_FIND(list->nodes, name, name);
    return member != nullptr ? member->status : "";
}

/* A node that sees `name` running, or NULL. One that is only cut off lists itself as alive. */
static const struct gv_report_nodes *find_witness(const struct gv_report_nodes_list *lists,
                                                  const char *name)
{
    GV_EACH (list, *lists) {
        const char *status = status_in(list, name);
        if (strcmp(status, "alive") == 0 || strcmp(status, "suspect") == 0) {
            return list;
        }
    }
    return NULL;
}

/* false: a message was printed. */
static bool may_forget(const struct gv_report_nodes_list *lists, const char *name)
{
    const struct gv_report_nodes *witness = find_witness(lists, name);
    if (witness != NULL) {
        print_error("cannot forget %s: it is %s, says %s; stop it, or wait until it is dead", name,
                    status_in(witness, name), witness->node);
        return false;
    }
    bool is_listed = false;
    GV_EACH (list, *lists) {
        is_listed = is_listed || status_in(list, name)[0] != '\0';
    }
    if (!is_listed) {
        print_error("cannot forget %.100s: none of the %zu nodes that responded lists it; see "
                    "vinectl nodes",
                    name, lists->count);
    }
    return is_listed;
}

/* Nodes that are to be forgotten are not ones that the command has failed to reach. Nor are others
 * that are dead, since they learn it from the mesh if they come back. */
static void leave_out(struct answers *answers, const json_t *names)
{
    for (size_t i = 0; i < answers->count; i++) {
        struct answer *answer = &answers->items[i];
        if (json_object_get(names, answer->node) != NULL ||
            (answer->json == NULL && member_has_status(answer, "dead"))) {
            snprintf(answer->status, sizeof answer->status, "left");
        }
    }
}

/* Nodes that did not take the request are left out of what follows, and count as not reached. */
static void ask_to_forget(const struct context *context, struct answers *answers, const char *name)
{
    json_t *body = json_pack("{s:s}", "name", name);
    char *text = json_dumps(body, JSON_COMPACT);
    ask_each(context,
             (struct question){.path = "/grapevine/v1/nodes/forget",
                               .body = gv_slice_text(text != NULL ? text : "")},
             answers);
    free(text);
    json_decref(body);
    for (size_t i = 0; i < answers->count; i++) {
        answers->items[i].is_unreachable = answers->items[i].json == NULL;
    }
}

static bool lists_any(const struct gv_report_nodes *list, const json_t *names)
{
    GV_EACH (member, list->nodes) {
        if (json_object_get(names, member->name) != NULL) {
            return true;
        }
    }
    return false;
}

/* The number of nodes that still list one of `names` when the time is over. */
static size_t await_forgotten(const struct context *context, struct answers *answers,
                              const json_t *names)
{
    uint64_t until_ms = gv_clock_us() / 1000 + context->timeout_ms;
    for (;;) {
        size_t listing = 0;
        scratch_clear();
        ask_each(context, list_nodes, answers);
        GV_EACH (answer, *answers) {
            listing += lists_any(&DECODE(nodes, answer->json), names);
        }
        if (listing == 0 || gv_clock_us() / 1000 >= until_ms) {
            return listing;
        }
        pause_ms(PAUSE_MS);
    }
}

/* `names` is an object with a member for each node that is to be forgotten. */
static enum outcome forget(const struct context *context, struct answers *answers, json_t *names)
{
    const char *name;
    json_t *unused;
    leave_out(answers, names);
    json_object_foreach(names, name, unused)
    {
        ask_to_forget(context, answers, name);
    }
    size_t listing = await_forgotten(context, answers, names);
    ask_complain_of_all(answers);
    size_t done = answers->answered - listing;
    struct gv_report_forgotten_nodes result = {.name =
                                                   json_object_iter_key(json_object_iter(names)),
                                               .forgotten_by = done,
                                               .listed_by = listing};
    json_object_foreach(names, name, unused)
    {
        gv_report_add_line(scratch, &result.names, name);
    }
    const char *shown = gv_report_join(scratch, &result.names, NAMES_SHOWN);
    if (context->json) {
        print_verdict_json(answers, GV_REPORT_ENCODE(scratch, forgotten_nodes, &result));
    } else if (result.names.count == 0) {
        print_verdict_line(answers, "%s: no node is gone",
                           answers->silent > 0 ? "PARTIAL" : "done");
    } else if (listing > 0) {
        print_verdict_line(answers, "DEGRADED: %zu nodes still list %s; has it come back?", listing,
                           shown);
    } else {
        print_verdict_line(answers, "%s: %zu of %zu nodes have forgotten %s",
                           answers->silent > 0 ? "PARTIAL" : "done", done, done + answers->silent,
                           shown);
    }
    return answers_outcome(answers, listing == 0);
}

/* false: a message was printed, and none is to be forgotten. */
static bool choose(const struct context *context, const struct answers *answers, json_t *names)
{
    struct gv_report_nodes_list lists = answers_members(answers);
    for (int i = 1; i < context->arg_count; i++) {
        if (!may_forget(&lists, context->args[i])) {
            return false;
        }
        json_object_set_new(names, context->args[i], json_true());
    }
    for (size_t i = 0; context->gone && i < answers->count; i++) {
        const struct answer *member = &answers->items[i];
        bool is_gone = member_has_status(member, "dead") || member_has_status(member, "left");
        if (is_gone && find_witness(&lists, member->node) == NULL) {
            json_object_set_new(names, member->node, json_true());
        }
    }
    return true;
}

enum outcome forget_command(const struct context *context)
{
    struct answers answers;
    struct context quiet = *context; /* that the node to be forgotten does not answer is no news */
    enum outcome outcome = OUTCOME_USAGE;
    quiet.quiet = true;
    if (strcmp(context->args[0], "forget") != 0 || (context->arg_count == 1 && !context->gone)) {
        print_error("usage: nodes [-o wide] | nodes forget NAME... | nodes forget --gone");
        return OUTCOME_USAGE;
    }
    if (!ask_all(&quiet, list_nodes.path, list_nodes.body, &answers, &outcome)) {
        print_error("%s", answers.error);
        return outcome;
    }
    json_t *names = json_object();
    if (answers.answered == 0) {
        print_verdict_line(&answers, "PARTIAL: no node responded at its own URL");
        outcome = OUTCOME_PARTIAL;
    } else if (choose(context, &answers, names)) {
        outcome = forget(&quiet, &answers, names);
    }
    json_decref(names);
    answers_deinit(&answers);
    return outcome;
}
