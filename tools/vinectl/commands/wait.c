/*
 * wait.c - vinectl wait: blocks a script until the cluster is ready or has converged.
 *
 * The nodes are asked repeatedly until the state is reached, also while none answers, because the
 * endpoint's node may still be starting. Only the verdict is printed; after a timeout it says what
 * was missing last.
 */
#include "diff.h"

#include "visible.h"

#include "grapevine/net/loop.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#define PAUSE_MS   100
#define ATTEMPT_MS 5000 /* timeout of a single round */

/* Sums over the answers of one round. */
struct state {
    size_t expected; /* nodes that have not left */
    size_t alive;
    size_t ready;
    size_t silent;
    size_t groups; /* different digests */
};

/* Does no answer before `at` have the same digest? */
static bool is_new_state(const struct answers *answers, size_t at)
{
    const char *own = text_of(json_object_get(answers->items[at].json, "mesh"), "digest");
    bool is_new = answers->items[at].json != NULL;
    for (size_t i = 0; is_new && i < at; i++) {
        const json_t *mesh = json_object_get(answers->items[i].json, "mesh");
        is_new = strcmp(text_of(mesh, "digest"), own) != 0;
    }
    return is_new;
}

static bool ask_state(const struct context *context, struct state *state, enum outcome *outcome)
{
    struct answers answers;
    *state = (struct state){.groups = 0};
    if (!ask_all(context, "/grapevine/v1/status", gv_slice_of(NULL, 0), &answers, outcome)) {
        return false;
    }
    for (size_t i = 0; i < answers.count; i++) {
        const struct answer *answer = &answers.items[i];
        state->expected += strcmp(answer->status, "left") != 0;
        state->alive += strcmp(answer->status, "alive") == 0;
        state->ready += flag_of(answer->json, "ready");
        state->groups += is_new_state(&answers, i);
    }
    state->silent = answers.silent;
    answers_deinit(&answers);
    return true;
}

static bool is_reached(const struct context *context, const struct state *state)
{
    if (state->alive < context->node_count || state->silent > 0) {
        return false;
    }
    if (strcmp(context->until, "ready") == 0) {
        return state->alive == state->expected && state->ready == state->expected;
    }
    return state->groups == 1;
}

static enum outcome verdict(const struct context *context, const struct state *state, bool is_true,
                            bool was_answered, double seconds)
{
    if (context->json) {
        print_json(json_pack("{s:b, s:s, s:b, s:i, s:i, s:i, s:i, s:i, s:f}", "holds", is_true,
                             "for", context->until, "answered", was_answered, "nodes",
                             (int)state->expected, "alive", (int)state->alive, "ready",
                             (int)state->ready, "silent", (int)state->silent, "states",
                             (int)state->groups, "took_s", seconds));
    } else if (!was_answered) {
        print_line(stdout, "TIMEOUT: %s did not answer for %.1f s", context->endpoint, seconds);
    } else {
        char states[48];
        char wanted[48];
        snprintf(states, sizeof states, "%zu different states", state->groups);
        snprintf(wanted, sizeof wanted, "; --nodes wants %zu alive", (size_t)context->node_count);
        print_line(stdout,
                   "%s: %s%s after %.1f s: %zu nodes, %zu alive, %zu ready, %zu silent, %s%s",
                   is_true ? "healthy" : "TIMEOUT", is_true ? "" : "not ", context->until, seconds,
                   state->expected, state->alive, state->ready, state->silent,
                   state->groups == 1 ? "all in one state" : states,
                   state->alive < context->node_count ? wanted : "");
    }
    return is_true ? OUTCOME_OK : OUTCOME_TIMEOUT;
}

enum outcome wait_command(const struct context *context)
{
    struct context attempt = *context;
    attempt.quiet = true;
    uint64_t began_ms = gv_clock_us() / 1000;
    struct state last = {.groups = 0}; /* of the last round with an answer */
    bool was_answered = false;
    for (;;) {
        struct state state;
        enum outcome outcome = OUTCOME_OK;
        uint64_t passed_ms = gv_clock_us() / 1000 - began_ms;
        uint64_t left_ms = context->timeout_ms > passed_ms ? context->timeout_ms - passed_ms : 1;
        attempt.timeout_ms = left_ms < ATTEMPT_MS ? left_ms : ATTEMPT_MS;
        if (was_answered && left_ms < PAUSE_MS) { /* too short for a round that tells more */
            return verdict(context, &last, false, true, (double)context->timeout_ms / 1000);
        }
        bool is_answered = ask_state(&attempt, &state, &outcome);
        if (outcome == OUTCOME_REFUSED) {
            print_error("%s: the key was not accepted; give one with --api-key-file",
                        context->endpoint);
            return outcome;
        }
        bool is_true = is_answered && is_reached(context, &state);
        passed_ms = gv_clock_us() / 1000 - began_ms;
        bool is_late = passed_ms >= context->timeout_ms;
        /* In a round that the timeout has cut short, healthy nodes seem silent. */
        if (is_answered && (is_true || !is_late || !was_answered)) {
            last = state;
        }
        was_answered = was_answered || is_answered;
        if (is_true || is_late) {
            return verdict(context, &last, is_true, was_answered, (double)passed_ms / 1000);
        }
        const struct timespec pause = {.tv_nsec = PAUSE_MS * 1000000L};
        nanosleep(&pause, NULL);
    }
}
