/*
 * worker_verbs.c - see worker_verbs.h.
 */
#include "vinectl/commands/worker_verbs.h"

#include "vinectl/ask.h"
#include "vinectl/visible.h"

#include "grapevine/http/uri.h"
#include "grapevine/routing/workers/worker.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ASK_MS 10000 /* for one request; --timeout is for the wait */

static const struct verb {
    const char *name;
    const char *method; /* NULL: nothing is changed */
    const char *path;   /* the worker's id follows a final slash */
    enum worker_goal goal;
} verbs[] = {
    {"add", "POST", "/workers", GOAL_READY},
    {"drain", "PUT", "/grapevine/v1/drained/", GOAL_DRAINED},
    {"undrain", "DELETE", "/grapevine/v1/drained/", GOAL_READY},
    {"remove", "DELETE", "/workers/", GOAL_REMOVED},
    {"wait", NULL, NULL, GOAL_DRAINED},
};

static bool is_add(const struct verb *verb)
{
    return strcmp(verb->name, "add") == 0;
}

/* ---- the fields of add ---- */

static bool is_named(const char *word, const char *name)
{
    return strncmp(word, name, strlen(name)) == 0 && word[strlen(name)] == '=';
}

/* The node checks the values. false: a message was printed. */
static bool add_field(json_t *spec, const char *word)
{
    static const struct {
        const char *name, *member;
        bool is_number;
    } fields[] = {{"pool", "worker_type", false},
                  {"runtime", "runtime", false},
                  {"bootstrap-port", "bootstrap_port", true},
                  {"priority", "priority", true},
                  {"cost", "cost", true}};
    const char *value = strchr(word, '=') != NULL ? strchr(word, '=') + 1 : "";
    int failed = -1;
    if (is_named(word, "key-file")) {
        char *key = read_key(value);
        failed = json_object_set_new(spec, "api_key", json_string(key));
        free(key);
        return failed == 0;
    }
    if (is_named(word, "model")) {
        failed = json_array_append_new(json_object_get(spec, "models"), json_string(value));
    } else if (is_named(word, "label") && strchr(value, '=') != NULL) {
        size_t len = strcspn(value, "=");
        failed = json_object_setn_new(json_object_get(spec, "labels"), value, len,
                                      json_string(value + len + 1));
    }
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        if (is_named(word, fields[i].name)) {
            failed =
                json_object_set_new(spec, fields[i].member,
                                    fields[i].is_number ? json_loads(value, JSON_DECODE_ANY, NULL)
                                                        : json_string(value));
        }
    }
    if (failed != 0) {
        print_error("'%.100s' is not a FIELD=VALUE of a worker; see vinectl workers --help", word);
    }
    return failed == 0;
}

/* The body of POST /workers; the caller frees it. NULL: a message was printed. */
static char *make_spec(const struct context *context, const char *url)
{
    json_t *spec = json_pack("{s:s, s:[], s:{}}", "url", url, "models", "labels");
    bool is_good = true;
    for (int i = 2; is_good && i < context->arg_count; i++) {
        is_good = add_field(spec, context->args[i]);
    }
    char *text = is_good ? json_dumps(spec, JSON_COMPACT) : NULL;
    json_decref(spec);
    return text;
}

/* ---- all verbs ---- */

/* A loopback URL means the engine on the host of the node that was asked. */
static void resolve_local(const struct gv_report_worker_listing *list, char url[GV_WORKER_URL_MAX])
{
    GV_EACH (worker, list->workers) {
        const char *local = gv_or_empty(worker->info.local_url);
        const char *named = worker->info.url;
        bool is_same = strcmp(local, url) == 0;
        if (is_same || gv_slice_is(gv_worker_engine_url(local), url)) {
            (void)gv_slice_copy_text(is_same ? gv_slice_text(named) : gv_worker_engine_url(named),
                                     url, GV_WORKER_URL_MAX);
            return;
        }
    }
}

/* Set URL and id from what the user wrote: an id, a URL, or HOST:PORT. */
static bool identify(const struct gv_report_worker_listing *list, const char *word,
                     struct gv_worker *target)
{
    char text[GV_URI_BYTES_MAX];
    struct gv_uri uri;
    GV_EACH (worker, list->workers) {
        word = strcmp(worker->info.id, word) == 0 ? worker->info.url : word;
    }
    int len =
        snprintf(text, sizeof text, "%s%s", strstr(word, "://") == NULL ? "http://" : "", word);
    if (strchr(word, ':') == NULL || (size_t)len >= sizeof text ||
        gv_uri_parse(gv_slice_text(text), &uri) != GV_OK ||
        gv_uri_format(&uri, target->url) != GV_OK) {
        print_error("'%.200s' is not a URL, HOST:PORT or id of a worker; see vinectl workers",
                    word);
        return false;
    }
    gv_worker_identify(target);
    return true;
}

/* One of the workers at `url` that is not being removed, else one that is; or NULL. */
static const struct gv_report_worker_info *find(const struct gv_report_worker_listing *list,
                                                const char *url)
{
    const struct gv_report_worker_info *found = NULL;
    GV_EACH (worker, list->workers) {
        if (worker_is_at(&worker->info, url) &&
            (found == NULL || strcmp(found->reason, "removed") == 0)) {
            found = &worker->info;
        }
    }
    return found;
}

/* Why the verb makes no sense for this worker, which may be NULL; NULL: it does. */
static const char *objection(const struct verb *verb, const struct gv_report_worker_info *known)
{
    bool is_leaving = known != nullptr && strcmp(known->reason, "removed") == 0;
    if (is_add(verb)) {
        return known == NULL || is_leaving             ? NULL
               : strcmp(known->reason, "drained") == 0 ? "it is there, but drained; undrain it"
                                                       : "it is there already";
    }
    if (known == NULL) {
        return "there is no such worker; see vinectl workers";
    }
    if (verb->goal == GOAL_REMOVED) {
        return NULL;
    }
    return is_leaving ? "it was removed; add it again" : NULL;
}

static void print_notes(const struct verb *verb, const struct gv_report_worker_listing *list,
                        const struct gv_report_worker_info *known)
{
    const struct gv_report_named_text *source =
        known != nullptr ? GV_REPORT_FIND(known->labels, name, "grapevine/discovery") : nullptr;
    if (verb->goal == GOAL_REMOVED && source != nullptr && source->text[0] != '\0') {
        print_error("note: discovery (%s) may add it again; a drain would last", source->text);
    } else if (!list->saves_workers) {
        print_error(
            "note: node %s saves no workers (--state-dir); this lasts as long as one node runs",
            list->node);
    }
}

static enum outcome change(const struct context *context, const struct verb *verb,
                           const struct gv_report_worker_listing *list, struct gv_worker *target)
{
    const struct gv_report_worker_info *known = find(list, target->url);
    const char *why = objection(verb, known);
    if (why != NULL) {
        print_error("cannot %s %s: %s", verb->name, target->url, why);
        return OUTCOME_USAGE;
    }
    char *spec = is_add(verb) ? make_spec(context, target->url) : NULL;
    if (is_add(verb) && spec == NULL) {
        return OUTCOME_USAGE;
    }
    char path[128];
    enum outcome outcome = OUTCOME_OK;
    snprintf(path, sizeof path, "%s%s", verb->path, is_add(verb) ? "" : target->id);
    json_t *answer = ask_to(context, verb->method, path,
                            spec != NULL ? gv_slice_text(spec) : gv_slice_of(NULL, 0), &outcome);
    free(spec);
    const char *url = DECODE(worker_change, answer).url;
    if (is_add(verb) && url[0] != '\0') { /* the node may name it by its host */
        (void)gv_slice_copy_text(gv_slice_text(url), target->url, sizeof target->url);
    }
    if (answer != NULL && context->no_wait) {
        outcome = members_name_absent(context, answer);
    }
    if (answer != NULL && !context->json) {
        print_notes(verb, list, known);
        print_line(stdout, "accepted: %s %s", verb->name, target->url);
        fflush(stdout);
    } else if (answer != NULL && context->no_wait) {
        print_json(json_incref(answer));
    }
    json_decref(answer);
    return outcome;
}

/* NULL: a message was printed. */
static const struct verb *read_verb(const struct context *context, enum worker_goal *goal)
{
    const struct verb *verb = NULL;
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++) {
        verb = strcmp(verbs[i].name, context->args[0]) == 0 ? &verbs[i] : verb;
    }
    if (verb == NULL || context->arg_count < 2 || (context->arg_count > 2 && !is_add(verb))) {
        print_error(
            "usage: workers add URL [FIELD=VALUE...] | workers drain|undrain|remove|wait URL");
        return NULL;
    }
    *goal = verb->goal;
    if (verb->method == NULL && context->until != NULL && strcmp(context->until, "drained") != 0) {
        *goal = GOAL_READY;
        if (strcmp(context->until, "ready") != 0) {
            print_error("workers wait: --for '%.60s' is not drained or ready", context->until);
            return NULL;
        }
    }
    return verb;
}

enum outcome worker_verb(const struct context *context)
{
    enum worker_goal goal;
    const struct verb *verb = read_verb(context, &goal);
    if (verb == NULL) {
        return OUTCOME_USAGE;
    }
    struct context brief = *context;
    struct gv_worker target;
    enum outcome outcome = OUTCOME_OK;
    brief.timeout_ms = ASK_MS;
    json_t *json = ask_one(&brief, "/grapevine/v1/workers", gv_slice_of(NULL, 0), &outcome);
    if (json == NULL) {
        return outcome;
    }
    struct gv_report_worker_listing list = DECODE(worker_listing, json);
    json_decref(json);
    if (!identify(&list, context->args[1], &target)) {
        outcome = OUTCOME_USAGE;
    } else {
        if (!is_add(verb) && find(&list, target.url) == NULL) {
            resolve_local(&list, target.url);
            gv_worker_identify(&target);
        }
        outcome = verb->method != NULL ? change(&brief, verb, &list, &target) : outcome;
    }
    bool waits = outcome == OUTCOME_OK && (verb->method == NULL || !context->no_wait);
    return waits ? worker_wait(context, target.url, goal) : outcome;
}
