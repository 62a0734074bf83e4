/*
 * wait.c - vinectl wait: blocks a script until the cluster is ready or has converged.
 *
 * The nodes are asked repeatedly until the state is reached, also while none answers, because the
 * endpoint's node may still be starting. Only the verdict is printed; after a timeout it says what
 * was missing last.
 */
#include "vinectl/ask.h"

#include "vinectl/visible.h"

#include "grapevine/net/loop.h"

#include <stdio.h>
#include <string.h>

#define PAUSE_MS   100
#define ATTEMPT_MS 5000 /* timeout of a single round */

/* Sums over the answers of one round. */
struct state {
    size_t expected; /* nodes that have not left */
    size_t alive;
    size_t ready;
    size_t silent; /* without the dead, which nobody waits for */
    size_t groups; /* different digests */
};

static struct state state_of(const struct answers *answers)
{
    struct state state = {};
    struct gv_report_line_list digests = {};
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *answer = &answers->items[i];
        struct gv_report_status status = DECODE(status, answer->json);
        const char *digest = status.membership.mesh.digest;
        state.expected += !member_has_status(answer, "left");
        state.alive += member_has_status(answer, "alive");
        state.ready += status.ready;
        state.silent += answer->json == NULL && !member_has_status(answer, "left") &&
                        !member_has_status(answer, "dead");
        if (answer->json != nullptr && GV_REPORT_FIND(digests, text, digest) == nullptr) {
            gv_report_add_line(scratch, &digests, digest);
        }
    }
    state.groups = digests.count;
    return state;
}

static bool is_reached(const struct context *context, const struct answers *answers)
{
    struct state state = state_of(answers);
    if (state.alive < context->node_count || state.silent > 0) {
        return false;
    }
    if (strcmp(context->until, "ready") == 0) {
        return state.alive == state.expected && state.ready == state.expected;
    }
    return state.groups == 1;
}

/* What the rounds so far have shown. */
struct progress {
    struct answers last; /* of the last round in which the endpoint answered */
    bool was_answered;
    char error[ERROR_BYTES]; /* why it has not answered since; "": it did */
};

static void print_state(const struct context *context, const struct answers *answers, bool is_true,
                        double seconds)
{
    struct state state = state_of(answers);
    char states[48];
    char wanted[48];
    snprintf(states, sizeof states, "%zu different states", state.groups);
    snprintf(wanted, sizeof wanted, "; --nodes wants %zu alive", (size_t)context->node_count);
    print_verdict_line(answers,
                       "%s: %s%s after %.1f s: %zu nodes, %zu alive, %zu ready, %zu silent, %s%s",
                       is_true ? verdict_word(answers) : "TIMEOUT", is_true ? "" : "not ",
                       context->until, seconds, state.expected, state.alive, state.ready,
                       state.silent, state.groups == 1 ? "all in one state" : states,
                       state.alive < context->node_count ? wanted : "");
}

static enum outcome verdict(const struct context *context, const struct progress *progress,
                            bool is_true, double seconds)
{
    const struct answers *answers = &progress->last;
    struct state state = state_of(answers);
    ask_complain_of_all(answers);
    if (context->json) {
        print_verdict_json(answers,
                           json_pack("{s:b, s:s, s:b, s:i, s:i, s:i, s:i, s:i, s:f, s:o?}", "holds",
                                     is_true, "for", context->until, "answered",
                                     progress->was_answered, "nodes", (int)state.expected, "alive",
                                     (int)state.alive, "ready", (int)state.ready, "silent",
                                     (int)state.silent, "states", (int)state.groups, "took_s",
                                     seconds, "error", json_string(progress->error)));
    } else if (!progress->was_answered) {
        print_line(stdout, "TIMEOUT: %s did not respond for %.1f s: %s", context->endpoint, seconds,
                   progress->error);
    } else {
        if (progress->error[0] != '\0') {
            print_error("the endpoint has stopped responding: %s", progress->error);
        }
        print_state(context, answers, is_true, seconds);
    }
    return is_true ? answers_outcome(answers, true) : OUTCOME_TIMEOUT;
}

/* `answers` is moved. In a round that the timeout has cut short, healthy nodes seem silent. */
static void note_round(struct progress *progress, struct answers *answers, bool is_answered,
                       bool is_cut_short)
{
    bool is_first = !progress->was_answered && (is_answered || progress->error[0] == '\0');
    if (is_cut_short && !is_first) {
        answers_deinit(answers);
        return;
    }
    memcpy(progress->error, answers->error, sizeof progress->error);
    if (is_answered) {
        answers_deinit(&progress->last);
        progress->last = *answers;
        progress->was_answered = true;
    }
}

enum outcome wait_command(const struct context *context)
{
    struct context attempt = *context;
    struct progress progress = {.was_answered = false};
    enum outcome outcome = OUTCOME_OK;
    uint64_t began_ms = gv_clock_us() / 1000;
    uint64_t passed_ms = 0;
    bool is_true = false;
    attempt.quiet = true;
    while (!is_true && passed_ms < context->timeout_ms && outcome != OUTCOME_REFUSED) {
        struct answers answers;
        scratch_clear();
        uint64_t left_ms = context->timeout_ms - passed_ms;
        attempt.timeout_ms = left_ms < ATTEMPT_MS ? left_ms : ATTEMPT_MS;
        bool is_answered =
            ask_all(&attempt, "/grapevine/v1/status", gv_slice_of(NULL, 0), &answers, &outcome);
        is_true = is_answered && is_reached(context, &answers);
        bool is_late = gv_clock_us() / 1000 - began_ms >= context->timeout_ms;
        note_round(&progress, &answers, is_answered, is_late && !is_true);
        if (!is_true && !is_late) {
            pause_ms(PAUSE_MS);
        }
        passed_ms = gv_clock_us() / 1000 - began_ms;
    }
    if (outcome == OUTCOME_REFUSED) {
        print_error("%s: the key is missing or was not accepted; " REQUEST_KEY_ADVICE,
                    context->endpoint);
    } else {
        outcome = verdict(context, &progress, is_true, (double)passed_ms / 1000);
    }
    answers_deinit(&progress.last);
    return outcome;
}
