/*
 * forget.c - vinectl nodes forget NAME: takes a node that is gone for good off the lists of all.
 *
 * The mesh spreads that by itself. Every node is asked all the same, so that the command can say
 * where it holds.
 */
#include "vinectl/ask.h"
#include "vinectl/visible.h"

#include "grapevine/net/loop.h"

#include <stdlib.h>
#include <string.h>

#define PAUSE_MS 50

static const struct question list_nodes = {.path = "/grapevine/v1/nodes"};

/* The status of `name` in a node's list; "": it is not listed. */
static const char *status_in(const struct answer *answer, const char *name)
{
    return text_of(answer_member(answer, name), "status");
}

/* false: a message was printed. A node that is only cut off from the others lists itself as alive.
 */
static bool may_forget(const struct answers *answers, const char *name)
{
    bool is_listed = false;
    for (size_t i = 0; i < answers->count; i++) {
        const char *status = status_in(&answers->items[i], name);
        if (strcmp(status, "alive") == 0 || strcmp(status, "suspect") == 0) {
            print_error("cannot forget %s: it is %s, says %s; stop it, or wait until it is dead",
                        name, status, answers->items[i].node);
            return false;
        }
        is_listed = is_listed || status[0] != '\0';
    }
    if (!is_listed) {
        print_error("cannot forget %.100s: none of the %zu nodes that responded lists it; see "
                    "vinectl nodes",
                    name, answers->answered);
    }
    return is_listed;
}

/* The node that is to be forgotten is not one that the command has failed to reach. */
static void leave_out(struct answers *answers, const char *name)
{
    for (size_t i = 0; i < answers->count; i++) {
        if (strcmp(answers->items[i].node, name) == 0) {
            snprintf(answers->items[i].status, sizeof answers->items[i].status, "left");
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
                               .body = gv_slice_text(text != NULL ? text : ""),
                               .is_recent = true},
             answers);
    free(text);
    json_decref(body);
    for (size_t i = 0; i < answers->count; i++) {
        struct answer *answer = &answers->items[i];
        if (answer->json != NULL && json_object_size(answer->json) == 0) {
            snprintf(
                answer->error, sizeof answer->error,
                "it is too old to forget a node, and lists it until it is upgraded, or for a day");
            json_decref(answer->json);
            answer->json = NULL;
        }
        answer->is_unreachable = answer->json == NULL;
    }
}

/* The number of nodes that still list `name` when the time is over. */
static size_t await_forgotten(const struct context *context, struct answers *answers,
                              const char *name)
{
    uint64_t until_ms = gv_clock_us() / 1000 + context->timeout_ms;
    for (;;) {
        size_t listing = 0;
        ask_each(context, list_nodes, answers);
        for (size_t i = 0; i < answers->count; i++) {
            listing += status_in(&answers->items[i], name)[0] != '\0';
        }
        if (listing == 0 || gv_clock_us() / 1000 >= until_ms) {
            return listing;
        }
        pause_ms(PAUSE_MS);
    }
}

static enum outcome forget(const struct context *context, struct answers *answers, const char *name)
{
    leave_out(answers, name);
    ask_to_forget(context, answers, name);
    size_t listing = await_forgotten(context, answers, name);
    ask_complain_of_all(answers);
    size_t done = answers->answered - listing;
    if (context->json) {
        print_verdict_json(answers, json_pack("{s:s, s:I, s:I}", "name", name, "forgotten_by",
                                              (json_int_t)done, "listed_by", (json_int_t)listing));
    } else if (listing > 0) {
        print_verdict_line(answers, "DEGRADED: %zu nodes still list %s; has it come back?", listing,
                           name);
    } else {
        print_verdict_line(answers, "%s: %zu of %zu nodes have forgotten %s",
                           answers->silent > 0 ? "PARTIAL" : "done", done, done + answers->silent,
                           name);
    }
    return answers_outcome(answers, listing == 0);
}

enum outcome forget_command(const struct context *context)
{
    struct answers answers;
    struct context quiet = *context; /* that the node to be forgotten does not answer is no news */
    enum outcome outcome = OUTCOME_USAGE;
    quiet.quiet = true;
    if (context->arg_count != 2 || strcmp(context->args[0], "forget") != 0) {
        print_error("usage: nodes [-o wide] | nodes forget NAME");
        return OUTCOME_USAGE;
    }
    if (!ask_all(&quiet, list_nodes.path, list_nodes.body, &answers, &outcome)) {
        print_error("%s", answers.error);
        return outcome;
    }
    if (answers.answered == 0) {
        print_verdict_line(&answers, "PARTIAL: no node responded at its own URL");
        outcome = OUTCOME_PARTIAL;
    } else if (may_forget(&answers, context->args[1])) {
        outcome = forget(&quiet, &answers, context->args[1]);
    }
    answers_deinit(&answers);
    return outcome;
}
