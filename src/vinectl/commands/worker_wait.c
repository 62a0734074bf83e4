/*
 * worker_wait.c - see worker_verbs.h.
 *
 * An engine may be stopped when every node says so. One node's word is not enough: another may not
 * have heard of the drain yet.
 */
#include "vinectl/ask.h"
#include "vinectl/commands/worker_verbs.h"
#include "vinectl/visible.h"

#include "grapevine/net/loop.h"
#include "grapevine/routing/workers/loopback.h"

#include <stdio.h>
#include <string.h>

#define PAUSE_MS    200
#define ATTEMPT_MS  5000 /* timeout of a single round */
#define PROGRESS_MS 1000 /* between two lines of progress, at least */
#define TEXT_BYTES  320

/* What all nodes say in one round. */
struct round {
    char missing[TEXT_BYTES]; /* why the goal is not reached; "": it is */
    bool is_hopeless;         /* waiting does not change that */
    bool is_listed;           /* by any node */
    uint64_t in_flight;
    size_t node_count;
    bool only_lacks_answers; /* the goal is reached on the nodes that answered */
    struct answers answers;  /* owned */
};

bool worker_is_at(const struct gv_report_worker_info *worker, const char *url)
{
    return strcmp(worker->url, url) == 0 || gv_text_is(worker->dp_base_url, url);
}

static void add_worker(struct round *round, const struct answer *answer,
                       const struct gv_report_worker_info *worker, enum worker_goal goal)
{
    const char *status = worker->status;
    const char *reason = worker->reason;
    bool is_reached = strcmp(status, goal == GOAL_READY ? "ready" : "draining") == 0 ||
                      (goal == GOAL_READY && strcmp(reason, GV_REASON_LOOPBACK_ONLY) == 0);
    if (is_reached || round->is_hopeless) {
        return;
    }
    round->is_hopeless = goal == GOAL_READY && strcmp(status, "failed") == 0;
    snprintf(round->missing, TEXT_BYTES, "it is %s on node %s%s%s", status, answer->node,
             reason[0] != '\0' ? ": " : "", reason);
}

static void add_node(struct round *round, const struct answer *answer, const char *url,
                     enum worker_goal goal)
{
    bool is_listed = false;
    uint64_t in_flight = 0; /* of all nodes, as this one knows them */
    struct gv_report_worker_listing listing = DECODE(worker_listing, answer->json);
    GV_EACH (worker, listing.workers) {
        if (worker_is_at(&worker->info, url)) {
            is_listed = true;
            in_flight += worker->use.in_flight;
            add_worker(round, answer, &worker->info, goal);
        }
    }
    if (goal == GOAL_READY && !is_listed && !round->is_hopeless) {
        snprintf(round->missing, TEXT_BYTES, "node %s does not have it", answer->node);
    }
    round->is_listed |= is_listed;
    round->in_flight = in_flight > round->in_flight ? in_flight : round->in_flight;
    round->node_count += 1;
}

/* For a worker that gets no new requests: has it finished the others? */
static void check_empty(struct round *round, enum worker_goal goal)
{
    if (round->in_flight > 0) {
        snprintf(round->missing, TEXT_BYTES, "%llu %s in flight",
                 (unsigned long long)round->in_flight,
                 round->in_flight == 1 ? "request is" : "requests are");
    } else if (goal == GOAL_REMOVED && round->is_listed) {
        snprintf(round->missing, TEXT_BYTES, "it is still listed");
    }
}

/* A dead node is not waited for, but one that is alive may still answer. */
static void note_silent(struct round *round)
{
    for (size_t i = 0; i < round->answers.count && round->missing[0] == '\0'; i++) {
        const struct answer *answer = &round->answers.items[i];
        if (answer->json == NULL && !member_has_status(answer, "dead") &&
            !member_has_status(answer, "left")) {
            snprintf(round->missing, TEXT_BYTES, "node %.63s: %.240s", answer->node, answer->error);
            round->only_lacks_answers = true;
        }
    }
}

static void ask_round(const struct context *context, const char *url, enum worker_goal goal,
                      struct round *round)
{
    enum outcome ignored;
    *round = (struct round){.in_flight = 0};
    if (!ask_all(context, "/grapevine/v1/workers", gv_slice_of(NULL, 0), &round->answers,
                 &ignored)) {
        snprintf(round->missing, TEXT_BYTES, "%.300s", round->answers.error);
        return;
    }
    for (size_t i = 0; i < round->answers.count; i++) {
        if (round->answers.items[i].json != NULL) {
            add_node(round, &round->answers.items[i], url, goal);
        }
    }
    if (goal != GOAL_READY && round->missing[0] == '\0' && round->node_count > 0) {
        check_empty(round, goal);
    }
    note_silent(round);
    if (round->node_count == 0 && round->missing[0] == '\0') {
        snprintf(round->missing, TEXT_BYTES, "no node runs");
    }
}

static enum outcome verdict(const struct context *context, const char *url, enum worker_goal goal,
                            const struct round *round)
{
    static const char *const names[] = {"ready", "drained", "removed"};
    const struct answers *answers = &round->answers;
    bool holds_so_far = round->missing[0] == '\0' || round->only_lacks_answers;
    bool holds = holds_so_far && answers->silent == 0;
    ask_complain_of_all(answers);
    if (context->json) {
        print_verdict_json(answers, json_pack("{s:s, s:s, s:b, s:I, s:I, s:o?}", "url", url, "for",
                                              names[goal], "holds", holds, "in_flight",
                                              (json_int_t)round->in_flight, "nodes",
                                              (json_int_t)round->node_count, "missing",
                                              json_string(round->missing)));
    } else if (holds_so_far && !holds) {
        print_verdict_line(
            answers, "PARTIAL: %s is %s on %zu of %zu nodes%s", url, names[goal], round->node_count,
            round->node_count + answers->silent,
            goal == GOAL_READY ? "" : "; one that is only cut off may still send requests");
    } else if (!holds) {
        print_verdict_line(
            answers, goal == GOAL_READY ? "%s: %s is not ready: %s" : "%s: do not stop %s yet: %s",
            round->is_hopeless ? "DEGRADED" : "TIMEOUT", url, round->missing);
    } else if (goal == GOAL_READY) {
        print_line(stdout, "ready: %s takes requests from every node", url);
    } else if (goal == GOAL_DRAINED && !round->is_listed) {
        print_line(stdout,
                   "removed: no node has %s; if that was its URL, the engine may be stopped", url);
    } else if (strchr(url, '@') != NULL) {
        print_line(stdout, "%s: %s has no requests; other ranks of its engine may have",
                   names[goal], url);
    } else {
        print_line(stdout, "%s: %s has no requests; the engine may be stopped", names[goal], url);
    }
    return holds_so_far || round->is_hopeless ? answers_outcome(answers, holds) : OUTCOME_TIMEOUT;
}

enum outcome worker_wait(const struct context *context, const char *url, enum worker_goal goal)
{
    struct context attempt = *context;
    attempt.quiet = true;
    attempt.timeout_ms = ATTEMPT_MS;
    uint64_t began_ms = gv_clock_us() / 1000;
    uint64_t shown_ms = began_ms;
    char shown[TEXT_BYTES] = "";
    bool held = false;
    for (;;) {
        struct round round;
        ask_round(&attempt, url, goal, &round);
        uint64_t now_ms = gv_clock_us() / 1000;
        bool holds = round.missing[0] == '\0';
        /* A request that chose the worker just before the drain is counted by the next round. */
        bool is_over = holds ? held || goal != GOAL_DRAINED
                             : round.is_hopeless || now_ms - began_ms >= context->timeout_ms;
        if (is_over) {
            enum outcome outcome = verdict(context, url, goal, &round);
            answers_deinit(&round.answers);
            return outcome;
        }
        answers_deinit(&round.answers);
        if (!holds && !context->json && now_ms - shown_ms >= PROGRESS_MS &&
            strcmp(shown, round.missing) != 0) {
            print_line(stdout, "waiting: %s", round.missing);
            fflush(stdout);
            memcpy(shown, round.missing, sizeof shown);
            shown_ms = now_ms;
        }
        held = holds;
        scratch_clear();
        pause_ms(PAUSE_MS);
    }
}
