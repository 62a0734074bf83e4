/*
 * ask.c - see ask.h.
 */
#include "vinectl/ask.h"

#include "vinectl/visible.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Every version has the node's name and boot id in it. Those up to 0.7.0 list all members. */
#define NAME_PATH       "/grapevine/v1/nodes?members=self"
#define NAMES_SHOWN_MAX 8 /* in a verdict; stderr and JSON have all */

json_t *ask_one(const struct context *context, const char *path, struct gv_slice body,
                enum outcome *outcome)
{
    return ask_to(context, NULL, path, body, outcome);
}

json_t *ask_to(const struct context *context, const char *method, const char *path,
               struct gv_slice body, enum outcome *outcome)
{
    struct fetch fetch = {.url = context->endpoint,
                          .path = path,
                          .body = body,
                          .method = method,
                          .tls_name = context->tls_name};
    char error[ERROR_BYTES] = "";
    struct fetch_options options = request_options(context);
    fetch_all(&fetch, 1, &options);
    json_t *json = request_read(&fetch, error, outcome);
    if (json == NULL) {
        request_complain(context, &fetch, error);
    }
    fetch_deinit(&fetch);
    return json;
}

/* ---- requests that are meant for one node each ---- */

struct batch {
    struct fetch *fetches;   /* owned, with their paths */
    struct answer **targets; /* owned array; the node of each fetch */
    size_t count;
};

static void batch_init(struct batch *batch, size_t room)
{
    *batch = (struct batch){.fetches = new_array(room, sizeof *batch->fetches),
                            .targets = new_array(room, sizeof *batch->targets)};
}

static void batch_deinit(struct batch *batch)
{
    for (size_t i = 0; i < batch->count; i++) {
        free((char *)(uintptr_t)batch->fetches[i].path);
        fetch_deinit(&batch->fetches[i]);
    }
    free(batch->fetches);
    free(batch->targets);
}

/* `path` with the parameters that make any other node refuse the request. Owned by the caller. */
static char *path_for(const struct answer *target, const char *path)
{
    char boot_id[sizeof "18446744073709551615"];
    snprintf(boot_id, sizeof boot_id, "%" PRIu64, target->boot_id);
    char *named = request_path_with(path, "node", target->node);
    char *whole = request_path_with(named, "boot_id", target->boot_id != 0 ? boot_id : NULL);
    free(named);
    return whole;
}

static struct fetch *add_at_url(struct batch *batch, const struct answers *answers,
                                struct answer *target, struct question question)
{
    batch->targets[batch->count] = target;
    batch->fetches[batch->count] =
        (struct fetch){.url = target->url,
                       .path = path_for(target, question.path),
                       .body = question.body,
                       .tls_name = answers->tls_name[0] != '\0' ? answers->tls_name : NULL};
    return &batch->fetches[batch->count++];
}

static void redirect_to_endpoint(struct fetch *fetch, const struct context *context,
                                 const struct answer *target)
{
    fetch->url = context->endpoint;
    fetch->addr = target->endpoint_addr;
    fetch->tls_name = context->tls_name;
}

static void batch_run(struct batch *batch, const struct context *context)
{
    struct fetch_options options = request_options(context);
    fetch_all(batch->fetches, batch->count, &options);
}

/* The answer, unless it is another node's. Not every answer has the name. */
static json_t *read_from(const struct fetch *fetch, const char *node, bool needs_name,
                         char error[ERROR_BYTES])
{
    enum outcome ignored;
    json_t *json = request_read(fetch, error, &ignored);
    const char *name = DECODE(responder, json).node;
    if (json == NULL || strcmp(name, node) == 0 || (name[0] == '\0' && !needs_name)) {
        return json;
    }
    snprintf(error, ERROR_BYTES, "%.300s: %s%.64s responds there", fetch->url,
             name[0] != '\0' ? "node " : "another program", name);
    json_decref(json);
    return NULL;
}

static bool is_silent(const struct answer *answer)
{
    return answer->json == NULL && !member_has_status(answer, "left");
}

static void count_answers(struct answers *answers)
{
    answers->answered = 0;
    answers->silent = 0;
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *answer = &answers->items[i];
        answers->answered += answer->json != NULL;
        answers->silent += is_silent(answer);
    }
}

static void complain(const struct answer *answer)
{
    if (member_has_status(answer, "dead")) {
        print_error("node %s is dead; if it is gone for good: vinectl nodes forget %s. %s",
                    answer->node, answer->node, answer->error);
    } else {
        print_error("node %s: %s", answer->node, answer->error);
    }
}

void ask_complain_of_all(const struct answers *answers)
{
    for (size_t i = 0; i < answers->count; i++) {
        if (is_silent(&answers->items[i])) {
            complain(&answers->items[i]);
        }
    }
}

/* ---- step 2 ---- */

/* false: answer->error says why not. A URL that live nodes share leads to any of them. */
static bool has_own_url(const struct answers *answers, struct answer *answer)
{
    if (answer->url[0] == '\0') {
        snprintf(answer->error, sizeof answer->error, "it advertises no address of its API");
        return false;
    }
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *other = &answers->items[i];
        if (other != answer && member_has_status(other, "alive") &&
            strcmp(other->url, answer->url) == 0) {
            snprintf(answer->error, sizeof answer->error,
                     "%.127s is also the URL of node %.63s; each needs its own --advertise-url",
                     other->url, other->node);
            return false;
        }
    }
    return true;
}

static void add_name_requests(struct batch *batch, const struct context *context,
                              const struct answers *answers, struct answer *answer)
{
    const struct question question = {.path = NAME_PATH};
    bool has_stand_in = answer->endpoint_addr.family != 0;
    /* A single node is often behind a tunnel or a published port, where its own URL is of no use.
     */
    if ((answers->count > 1 || !has_stand_in) && has_own_url(answers, answer)) {
        struct fetch *fetch = add_at_url(batch, answers, answer, question);
        fetch->is_optional = has_stand_in || !member_has_status(answer, "alive");
        fetch->is_anonymous = member_has_status(answer, "dead");
    }
    if (has_stand_in) {
        redirect_to_endpoint(add_at_url(batch, answers, answer, question), context, answer);
    }
}

/* The address of a dead node may belong to any other program by now. So it gets the key only after
 * it has asked for one in the words that every version of a node uses. */
static void repeat_with_key(const struct context *context, struct batch *batch)
{
    struct fetch_options options = request_options(context);
    for (struct fetch *fetch = batch->fetches; fetch < batch->fetches + batch->count; fetch++) {
        struct gv_slice reply = gv_buf_slice(&fetch->reply);
        json_t *json = fetch->is_anonymous && fetch->err == GV_OK && fetch->status == 401
                           ? json_loadb((const char *)reply.data, reply.len, 0, NULL)
                           : NULL;
        if (strstr(DECODE(error, json).error.message, "no accepted key") != NULL) {
            fetch_deinit(fetch);
            *fetch =
                (struct fetch){.url = fetch->url, .path = fetch->path, .tls_name = fetch->tls_name};
            fetch_all(fetch, 1, &options);
        }
        json_decref(json);
    }
}

/* The answer to NAME_PATH, unless it is another node's. Nodes up to 0.7.0 ignore the boot id in a
 * request, so they must be told apart here. */
static json_t *read_name(const struct fetch *fetch, const struct answer *member,
                         char error[ERROR_BYTES])
{
    json_t *json = read_from(fetch, member->node, true, error);
    if (json == NULL || members_sender(&DECODE(nodes, json)).boot_id == member->boot_id) {
        return json;
    }
    snprintf(error, ERROR_BYTES,
             "%.300s: another node named %.64s responds there: it is of another cluster, or has "
             "restarted and not joined yet",
             fetch->url, member->node);
    json_decref(json);
    return NULL;
}

bool ask_names(const struct context *context, struct answers *answers, enum outcome *outcome)
{
    struct batch batch;
    if (!members_list(context, answers, outcome)) {
        return false;
    }
    batch_init(&batch, 2 * answers->count);
    for (size_t i = 0; i < answers->count; i++) {
        if (!member_has_status(&answers->items[i], "left")) {
            add_name_requests(&batch, context, answers, &answers->items[i]);
        }
    }
    batch_run(&batch, context);
    repeat_with_key(context, &batch);
    for (size_t i = 0; i < batch.count; i++) { /* a node's own URL comes before the endpoint */
        struct answer *answer = batch.targets[i];
        char later_error[ERROR_BYTES];
        if (answer->json == NULL) {
            answer->json = read_name(&batch.fetches[i], answer,
                                     answer->error[0] == '\0' ? answer->error : later_error);
            answer->is_via_endpoint = batch.fetches[i].addr.family != 0;
        }
    }
    batch_deinit(&batch);
    for (size_t i = 0; i < answers->count; i++) {
        answers->items[i].is_unreachable = answers->items[i].json == NULL;
    }
    if (!context->quiet) {
        ask_complain_of_all(answers);
    }
    count_answers(answers);
    return true;
}

/* ---- step 3 ---- */

void ask_each(const struct context *context, struct question question, struct answers *answers)
{
    struct batch batch;
    batch_init(&batch, answers->count);
    for (size_t i = 0; i < answers->count; i++) {
        struct answer *answer = &answers->items[i];
        if (answer->is_unreachable) {
            continue;
        }
        struct fetch *fetch = add_at_url(&batch, answers, answer, question);
        if (answer->is_via_endpoint) {
            redirect_to_endpoint(fetch, context, answer);
        }
    }
    batch_run(&batch, context);
    for (size_t i = 0; i < batch.count; i++) {
        const struct fetch *fetch = &batch.fetches[i];
        struct answer *answer = batch.targets[i];
        json_decref(answer->json);
        answer->json = read_from(fetch, answer->node, false, answer->error);
        /* A node that has refused one request may take the next; 200 and 421 are another node's. */
        answer->is_unreachable =
            answer->json == NULL &&
            (fetch->err != GV_OK || fetch->status == 200 || fetch->status == 421);
        if (answer->json == NULL && !context->quiet) {
            complain(answer);
        }
    }
    batch_deinit(&batch);
    count_answers(answers);
}

bool ask_all(const struct context *context, const char *path, struct gv_slice body,
             struct answers *answers, enum outcome *outcome)
{
    if (!ask_names(context, answers, outcome)) {
        return false;
    }
    ask_each(context, (struct question){.path = path, .body = body}, answers);
    return true;
}

/* ---- verdicts ---- */

json_t *answers_own(const struct answers *answers)
{
    json_t *own = NULL;
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *answer = &answers->items[i];
        own = answer->json != NULL && (own == NULL || answer->is_own) ? answer->json : own;
    }
    return own;
}

json_t *answers_json(const struct answers *answers)
{
    json_t *list = json_array();
    for (size_t i = 0; i < answers->count; i++) {
        if (answers->items[i].json != NULL) {
            json_array_append(list, answers->items[i].json);
        }
    }
    return list;
}

struct gv_report_nodes_list answers_members(const struct answers *answers)
{
    struct gv_report_nodes_list lists = {};
    GV_EACH (answer, *answers) {
        if (answer->json != nullptr) {
            GV_REPORT_APPEND(scratch, &lists, &DECODE(nodes, answer->json));
        }
    }
    return lists;
}

const struct answer *answers_find(const struct answers *answers, const char *name)
{
    GV_EACH (answer, *answers) {
        if (strcmp(answer->node, name) == 0) {
            return answer;
        }
    }
    return nullptr;
}

enum outcome answers_outcome(const struct answers *answers, bool is_good)
{
    return answers->silent > 0 ? OUTCOME_PARTIAL : is_good ? OUTCOME_OK : OUTCOME_DEGRADED;
}

const char *verdict_word(const struct answers *answers)
{
    return answers->silent > 0 ? "PARTIAL" : "healthy";
}

static struct gv_report_line_list list_unreached(const struct answers *answers)
{
    struct gv_report_line_list names = {};
    GV_EACH (answer, *answers) {
        if (is_silent(answer)) {
            gv_report_add_line(scratch, &names, answer->node);
        }
    }
    return names;
}

void print_verdict_line(const struct answers *answers, const char *format, ...)
{
    char verdict[2048];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(verdict, sizeof verdict, format, args);
    va_end(args);
    struct gv_report_line_list names = list_unreached(answers);
    print_line(stdout, "%s%s%s", verdict, names.count > 0 ? "; not reached: " : "",
               gv_report_join(scratch, &names, NAMES_SHOWN_MAX));
}

void print_verdict_json(const struct answers *answers, json_t *json)
{
    const struct gv_report_unreached unreached = {list_unreached(answers)};
    json_object_update_new(json, GV_REPORT_ENCODE(scratch, unreached, &unreached));
    print_json(json);
}
