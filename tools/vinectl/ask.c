/*
 * ask.c - see ask.h.
 */
#include "ask.h"

#include "fetch.h"
#include "visible.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct fetch_options fetch_options_of(const struct context *context)
{
    return (struct fetch_options){.api_key = context->api_key,
                                  .ca = context->ca,
                                  .cert = context->cert,
                                  .key = context->key,
                                  .timeout_ms = context->timeout_ms};
}

/* Why there was no HTTP response, and what to do. */
static const char *reason_of(const struct fetch *fetch)
{
    static const char *const reasons[GV_ERR_COUNT] = {
        [GV_EREFUSED] = "the connection was refused; is a node running there?",
        [GV_ETIMEOUT] = "no answer in time; is the address right, and is --timeout long enough?",
        [GV_ECLOSED] = "the connection was closed without an answer; does the port want https://?",
        [GV_EPROTO] = "what answers does not speak HTTP; is it the port of the mesh, or does it "
                      "want https://?",
        [GV_EIO] = "the host cannot be reached from here; is the address right?",
        [GV_EINVAL] = "the host cannot be reached from here; is the address right?",
        [GV_EAUTH] = "this machine forbids the connection; is there a firewall?",
        [GV_EFULL] = "no file descriptor is left; raise the limit with ulimit -n",
        [GV_EAGAIN] = "no port is left for the connection; try again in a minute",
        [GV_ETOOBIG] = "the answer is longer than 64 MiB"};
    if (fetch->detail[0] != '\0') {
        return fetch->detail;
    }
    return reasons[fetch->err] != NULL ? reasons[fetch->err] : gv_err_text(fetch->err);
}

/* The response as JSON; NULL: `error` has the reason and `*outcome` is set. */
static json_t *read_reply(struct fetch *fetch, char *error, size_t size, enum outcome *outcome)
{
    struct gv_slice bytes = gv_buf_slice(&fetch->reply);
    if (fetch->err != GV_OK) {
        snprintf(error, size, "%s: %s", fetch->url, reason_of(fetch));
        *outcome = OUTCOME_UNREACHABLE;
        return NULL;
    }
    if (fetch->status == 401 || fetch->status == 403) {
        snprintf(error, size,
                 fetch->status == 401
                     ? "%s: the key was not accepted (401); give one with --api-key-file"
                     : "%s: the key has not the right for this (403); give an admin's with "
                       "--api-key-file",
                 fetch->url);
        *outcome = OUTCOME_REFUSED;
        return NULL;
    }
    json_t *json = bytes.len == 0 ? NULL : json_loadb((const char *)bytes.data, bytes.len, 0, NULL);
    bool is_report = fetch->status == 409 && json_object_get(json, "reasons") != NULL; /* reload */
    if ((fetch->status != 200 && fetch->status != 202 && !is_report) || json == NULL) {
        const char *message = text_of(json_object_get(json, "error"), "message");
        message = message[0] != '\0' ? message : text_of(json, "error"); /* as /workers has it */
        snprintf(error, size, "%s%.*s: answered %u %.200s%s", fetch->url,
                 (int)strcspn(fetch->path, "?"), fetch->path, (unsigned)fetch->status,
                 message[0] != '\0' ? message : "(is this a grapevine node?)",
                 fetch->status == 404 && message[0] != '\0' && fetch->method == NULL
                     ? "; is this a grapevine node, and as new as vinectl " GV_VERSION "?"
                     : "");
        json_decref(json);
        *outcome =
            fetch->status == 400 && fetch->method != NULL ? OUTCOME_USAGE : OUTCOME_UNREACHABLE;
        return NULL;
    }
    return json;
}

json_t *ask_one(const struct context *context, const char *path, struct gv_slice body,
                enum outcome *outcome)
{
    return ask_to(context, NULL, path, body, outcome);
}

json_t *ask_to(const struct context *context, const char *method, const char *path,
               struct gv_slice body, enum outcome *outcome)
{
    struct fetch fetch = {.url = context->endpoint, .path = path, .body = body, .method = method};
    char error[400] = "";
    struct fetch_options options = fetch_options_of(context);
    fetch_all(&fetch, 1, &options);
    json_t *json = read_reply(&fetch, error, sizeof error, outcome);
    if (json == NULL && !context->quiet) {
        print_error("%s%s", error,
                    fetch.err == GV_EREFUSED ? " Name another with --endpoint HOST:PORT" : "");
    }
    fetch_deinit(&fetch);
    return json;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct answer *)a)->node, ((const struct answer *)b)->node);
}

/* Fill `answers` with the members, without answers yet. False: out of memory. */
static bool list_members(const json_t *nodes, const struct context *context,
                         struct answers *answers)
{
    const json_t *members = json_object_get(nodes, "nodes");
    size_t count = json_array_size(members);
    if (count > ANSWERS_MAX) {
        count = ANSWERS_MAX;
    }
    answers->items = calloc(count + 1, sizeof *answers->items);
    if (answers->items == NULL) {
        return false;
    }
    answers->count = count;
    for (size_t i = 0; i < count; i++) {
        const json_t *member = json_array_get(members, i);
        struct answer *answer = &answers->items[i];
        snprintf(answer->node, sizeof answer->node, "%s", text_of(member, "name"));
        snprintf(answer->status, sizeof answer->status, "%s", text_of(member, "status"));
        snprintf(answer->url, sizeof answer->url, "%s",
                 flag_of(member, "self") ? context->endpoint : text_of(member, "http_url"));
    }
    qsort(answers->items, count, sizeof *answers->items, by_name);
    return true;
}

static bool should_ask(const struct context *context, const struct answer *answer)
{
    if (context->asks_dead && strcmp(answer->status, "dead") == 0) {
        return true;
    }
    return strcmp(answer->status, "alive") == 0 || strcmp(answer->status, "suspect") == 0;
}

bool ask_all(const struct context *context, const char *path, struct gv_slice body,
             struct answers *answers, enum outcome *outcome)
{
    *answers = (struct answers){.items = NULL};
    json_t *nodes = ask_one(context, "/grapevine/v1/nodes", gv_slice_of(NULL, 0), outcome);
    if (nodes == NULL) {
        return false;
    }
    struct fetch *fetches =
        calloc(json_array_size(json_object_get(nodes, "nodes")) + 1, sizeof *fetches);
    if (fetches == NULL || !list_members(nodes, context, answers)) {
        free(fetches);
        json_decref(nodes);
        *outcome = OUTCOME_UNREACHABLE;
        return false;
    }
    json_decref(nodes);
    size_t asked = 0;
    for (size_t i = 0; i < answers->count; i++) {
        if (should_ask(context, &answers->items[i]) && answers->items[i].url[0] != '\0') {
            fetches[asked++] =
                (struct fetch){.url = answers->items[i].url, .path = path, .body = body};
        }
    }
    struct fetch_options options = fetch_options_of(context);
    fetch_all(fetches, asked, &options);
    for (size_t i = 0, at = 0; i < answers->count; i++) {
        struct answer *answer = &answers->items[i];
        if (!should_ask(context, answer)) {
            continue;
        }
        if (answer->url[0] == '\0') {
            snprintf(answer->error, sizeof answer->error, "it tells no address of its API");
        } else {
            enum outcome ignored = OUTCOME_OK;
            answer->json = read_reply(&fetches[at], answer->error, sizeof answer->error, &ignored);
            fetch_deinit(&fetches[at++]);
        }
        answers->answered += answer->json != NULL;
        if (answer->json == NULL) {
            answers->silent += strcmp(answer->status, "dead") != 0;
            if (!context->quiet) {
                print_error("node %s: %s", answer->node, answer->error);
            }
        }
    }
    free(fetches);
    return true;
}

const char *verdict_word(const struct answers *answers)
{
    return answers->silent > 0 ? "PARTIAL" : "healthy";
}

void answers_deinit(struct answers *answers)
{
    for (size_t i = 0; i < answers->count; i++) {
        json_decref(answers->items[i].json);
    }
    free(answers->items);
}
