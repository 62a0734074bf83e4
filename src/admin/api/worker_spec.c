/*
 * worker_spec.c - one function for each group of fields.
 *
 * Unknown fields are ignored with a warning. They are no error, because SMG has more fields, and a
 * file that an earlier version took must not lose all its workers.
 */
#include "admin/api/worker_spec.h"

#include "admin/json_input.h"
#include "grapevine/base/log.h"
#include "grapevine/config/key_file.h"
#include "grapevine/config/option.h"
#include "grapevine/http/uri.h"
#include "grapevine/routing/workers/kv_ports.h"
#include "grapevine/routing/workers/labels.h"
#include "grapevine/routing/workers/loopback.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

/* A name that the engine tells if nobody else does; an empty one is absent, too. Other fields must
 * not be empty: a template without its value would make a regular worker of a prefill worker. */
static json_t *find_name(const json_t *object, const char *name)
{
    json_t *value = gv_json_input_find(object, name);
    return json_is_string(value) && gv_json_input_text(value).len == 0 ? NULL : value;
}

/* Copy a name of which the letter case means nothing, in lower case. false: no text, or too long.
 */
static bool read_word(const json_t *value, char *into, size_t size)
{
    if (!json_is_string(value) || !gv_slice_copy_text(gv_json_input_text(value), into, size)) {
        return false;
    }
    for (char *at = into; *at != '\0'; at++) {
        *at = (char)tolower((unsigned char)*at);
    }
    return true;
}

/* Programs that have only one kind of number write 8998.0. */
static bool read_integer(const json_t *value, int32_t least, int32_t most, int32_t *into)
{
    double number = json_number_value(value);
    if (!json_is_number(value) || number < least || number > most || number != (int32_t)number) {
        return false;
    }
    *into = (int32_t)number;
    return true;
}

const char *gv_worker_spec_id(const char *segment, struct gv_worker *named)
{
    char query[4 + 3 * GV_WORKER_URL_MAX];
    char url[GV_WORKER_URL_MAX];
    struct gv_uri uri;
    gv_worker_blank(named);
    if ((size_t)snprintf(query, sizeof query, "url=%s", segment) >= sizeof query ||
        !gv_query_find(gv_slice_text(query), "url", url, sizeof url) ||
        strstr(url, "://") == NULL || gv_uri_parse(gv_slice_text(url), &uri) != GV_OK ||
        gv_uri_format(&uri, named->url) != GV_OK) {
        return segment;
    }
    gv_worker_identify(named);
    return named->id;
}

const char *gv_worker_spec_read_url(const json_t *spec, struct gv_worker *worker)
{
    struct gv_slice url = gv_json_input_text(gv_json_input_find(spec, "url"));
    struct gv_uri uri;
    if (url.len == 0) {
        return "field 'url' is missing, e.g. \"http://10.0.0.5:30000\"";
    }
    if (gv_uri_parse(url, &uri) != GV_OK || gv_uri_format(&uri, worker->url) != GV_OK) {
        return "field 'url' is not of the form http://host[:port][/prefix]";
    }
    return NULL;
}

/* The models of the specification that was read last. Only the service thread reads any. */
static const char *names[GV_WORKER_MODELS_MAX];
static char texts[GV_WORKER_MODELS_MAX][GV_WORKER_MODEL_MAX];

static const char *read_model(const json_t *model, struct gv_worker *worker)
{
    struct gv_slice name =
        gv_json_input_text(json_is_object(model) ? gv_json_input_find(model, "id") : model);
    if (name.len == 0 || name.len >= GV_WORKER_MODEL_MAX) {
        return "field 'models' must hold names, or objects with an 'id', of at most 255 bytes";
    }
    if (worker->model_count == GV_WORKER_MODELS_MAX) {
        return "field 'models' holds more than 1024 models";
    }
    gv_slice_copy_text(name, texts[worker->model_count], GV_WORKER_MODEL_MAX);
    names[worker->model_count] = texts[worker->model_count];
    worker->models = names;
    worker->model_count += 1;
    return NULL;
}

static const char *read_models(const json_t *spec, struct gv_worker *worker)
{
    const json_t *models = gv_json_input_find(spec, "models");
    const json_t *single = find_name(spec, "model_id");
    if (models == NULL && single == NULL) {
        return NULL;
    }
    worker->model_count = 0;
    if (models != NULL && !json_is_array(models)) {
        return "field 'models' must be an array";
    }
    if (single != NULL && json_array_size(models) == 0) {
        return read_model(single, worker) == NULL
                   ? NULL
                   : "field 'model_id' must be a name of at most 255 bytes";
    }
    for (size_t i = 0; i < json_array_size(models); i++) {
        const char *wrong = read_model(json_array_get(models, i), worker);
        if (wrong != NULL) {
            return wrong;
        }
    }
    return NULL;
}

static bool read_pool(const json_t *value, enum gv_pool *pool)
{
    char name[16];
    return read_word(value, name, sizeof name) && gv_pool_parse(gv_slice_text(name), pool);
}

static const char *read_role(const json_t *spec, struct gv_worker *worker)
{
    const json_t *type = gv_json_input_find(spec, "worker_type");
    if (type != NULL && !read_pool(type, &worker->pool)) {
        return "field 'worker_type' must be regular, prefill or decode";
    }
    if (type == NULL) {
        (void)read_pool(gv_json_input_find(spec, "pool"), &worker->pool); /* vinectl's word */
    }
    const json_t *port = gv_json_input_find(spec, "bootstrap_port");
    if (port != NULL && !read_integer(port, 1, GV_WORKER_PORT_MAX, &worker->bootstrap_port)) {
        return "field 'bootstrap_port' must be 1 to 65535 without quotes, or null";
    }
    return NULL;
}

static const char *read_runtime(const json_t *spec, struct gv_worker *worker)
{
    const json_t *runtime = find_name(spec, "runtime_type");
    runtime = runtime != NULL ? runtime : find_name(spec, "runtime");
    return runtime == NULL || read_word(runtime, worker->runtime, sizeof worker->runtime)
               ? NULL
               : "field 'runtime' must be a name of at most 15 bytes";
}

/* The key stands in a header of each request to the worker. An empty one takes the key away. */
static const char *read_api_key(const json_t *spec, struct gv_worker *worker)
{
    const json_t *value = gv_json_input_find(spec, "api_key");
    if (value == NULL) {
        return NULL;
    }
    if (!json_is_string(value) || json_string_length(value) >= sizeof worker->api_key) {
        return "field 'api_key' must be a string of at most 255 bytes; --worker-api-key may be "
               "longer";
    }
    struct gv_slice key = gv_slice_text(json_string_value(value));
    for (size_t i = 0; i < key.len; i++) {
        if (key.data[i] <= ' ' || key.data[i] >= 0x7f) {
            return "field 'api_key' has a byte that is invalid in a header, such as a newline; "
                   "only printable ASCII without spaces is allowed";
        }
    }
    if (gv_key_is_quoted(key) || gv_key_is_unfilled(key)) {
        return "field 'api_key' has quotes of its own, or is what an unfilled template leaves";
    }
    gv_slice_copy_text(key, worker->api_key, sizeof worker->api_key);
    worker->node_key = NULL;
    return NULL;
}

static const char *read_numbers(const json_t *spec, struct gv_worker *worker)
{
    const json_t *priority = gv_json_input_find(spec, "priority");
    if (priority != NULL && !read_integer(priority, 0, GV_WORKER_PRIORITY_MAX, &worker->priority)) {
        return "field 'priority' must be an integer from 0 to 1000, without quotes";
    }
    const json_t *cost = gv_json_input_find(spec, "cost");
    if (cost != NULL) {
        double value = json_number_value(cost);
        if (!json_is_number(cost) || !(value >= 0 && value <= GV_WORKER_COST_MAX)) {
            return "field 'cost' must be a number from 0 to 1000000, without quotes";
        }
        worker->cost = value;
    }
    return NULL;
}

/* Labels are merged with those that the worker has; null removes one. */
static const char *read_labels(const json_t *spec, struct gv_worker *worker)
{
    static const char wrong[] = "field 'labels' must be an object of strings, 511 bytes in all";
    json_t *given = gv_json_input_find(spec, "labels");
    if (given == NULL) {
        return NULL;
    }
    const char *events = json_string_value(json_object_get(given, GV_KV_PORTS_LABEL));
    if (events != NULL && !gv_kv_ports_parse(gv_slice_text(events), &(struct gv_kv_ports){0})) {
        return "label '" GV_KV_PORTS_LABEL "' must be PORT, PORT/REPLAY_PORT or off";
    }
    const char *pulls = json_string_value(json_object_get(given, GV_KV_PULLS_LABEL));
    if (pulls != NULL && !gv_kv_pulls_parse(gv_slice_text(pulls), &(uint16_t){0})) {
        return "label '" GV_KV_PULLS_LABEL "' must be PORT or off";
    }
    json_t *labels = json_loads(worker->labels[0] != '\0' ? worker->labels : "{}", 0, NULL);
    const char *name;
    json_t *value;
    bool fits = json_is_object(given) && labels != NULL;
    json_object_foreach(given, name, value)
    {
        fits = fits && (json_is_string(value) || json_is_null(value));
        if (fits && json_is_null(value)) {
            (void)json_object_del(labels, name);
        } else if (fits) {
            fits = json_object_set(labels, name, value) == 0;
        }
    }
    char text[GV_WORKER_LABELS_MAX];
    size_t len = fits ? json_dumpb(labels, text, sizeof text - 1, JSON_COMPACT | JSON_SORT_KEYS)
                      : sizeof text;
    bool is_empty = fits && json_object_size(labels) == 0;
    json_decref(labels);
    if (len == 0 || len > sizeof text - 1) {
        return wrong;
    }
    gv_slice_copy_text(gv_slice_of(text, is_empty ? 0 : len), worker->labels,
                       sizeof worker->labels);
    return NULL;
}

/* One number of `health`, times `scale`; an absent one stays as it is. */
static bool read_health_number(const json_t *health, const char *name, uint32_t scale,
                               uint32_t *into)
{
    const json_t *value = gv_json_input_find(health, name);
    if (value == NULL) {
        return true;
    }
    int32_t number;
    if (!read_integer(value, 1, GV_WORKER_HEALTH_MAX, &number)) {
        return false;
    }
    *into = (uint32_t)number * scale;
    return true;
}

static const char *read_health(const json_t *spec, struct gv_worker *worker)
{
    const json_t *health = gv_json_input_find(spec, "health");
    if (health == NULL) {
        return NULL;
    }
    if (!json_is_object(health)) {
        return "field 'health' must be an object";
    }
    struct gv_worker_health *into = &worker->health;
    if (!read_health_number(health, "timeout_secs", 1000, &into->timeout_ms) ||
        !read_health_number(health, "check_interval_secs", 1000, &into->interval_ms) ||
        !read_health_number(health, "success_threshold", 1, &into->success_threshold) ||
        !read_health_number(health, "failure_threshold", 1, &into->failure_threshold) ||
        !read_health_number(health, "drain_settle_secs", 1000, &into->drain_settle_ms)) {
        return "the numbers of field 'health' must be integers from 1 to 86400, without quotes";
    }
    const json_t *off = gv_json_input_find(health, "disable_health_check");
    if (off != NULL) {
        if (!json_is_boolean(off)) {
            return "field 'health.disable_health_check' must be true or false";
        }
        into->is_off = json_is_true(off);
    }
    return NULL;
}

/* Workers speak HTTP only. */
static const char *read_mode(const json_t *spec)
{
    const json_t *mode = gv_json_input_find(spec, "connection_mode");
    return mode == NULL || gv_slice_equal_nocase(gv_json_input_text(mode), gv_slice_text("http"))
               ? NULL
               : "field 'connection_mode' must be http";
}

const char *gv_worker_spec_read(const json_t *spec, struct gv_worker *worker)
{
    const char *wrong = read_models(spec, worker);
    wrong = wrong != NULL ? wrong : read_role(spec, worker);
    wrong = wrong != NULL ? wrong : read_numbers(spec, worker);
    wrong = wrong != NULL ? wrong : read_api_key(spec, worker);
    wrong = wrong != NULL ? wrong : read_runtime(spec, worker);
    wrong = wrong != NULL ? wrong : read_mode(spec);
    wrong = wrong != NULL ? wrong : read_labels(spec, worker);
    return wrong != NULL ? wrong : read_health(spec, worker);
}

/* ---- fields that are not read ---- */

#define NAME_SHOWN_MAX 60 /* bytes */

/* The known field that `given` is meant to be; NULL: none is close. */
static const char *find_nearest(const char *given, const char *const *known)
{
    const char *nearest = NULL;
    size_t least = strlen(given) < 5 ? 2 : 3;
    for (; *known != NULL; known++) {
        size_t distance = gv_option_distance(gv_slice_text(given), *known);
        nearest = distance < least ? *known : nearest;
        least = distance < least ? distance : least;
    }
    return nearest;
}

static bool is_known(const char *given, const char *const *known)
{
    while (*known != NULL && !gv_json_input_is_name(given, *known)) {
        known++;
    }
    return *known != NULL;
}

static void warn_of_unknown(struct gv_report_memory *memory, json_t *object, const char *prefix,
                            const char *const *known, struct gv_report_line_list *warnings)
{
    const char *name;
    json_t *value;
    json_object_foreach(object, name, value)
    {
        if (json_is_null(value) || is_known(name, known) ||
            warnings->count == GV_WORKER_SPEC_WARNINGS_MAX) {
            continue;
        }
        int len = (int)strnlen(name, NAME_SHOWN_MAX);
        while (((unsigned char)name[len] & 0xc0) == 0x80) { /* not inside of a character */
            len -= 1;
        }
        const char *nearest = find_nearest(name, known);
        const char *hint =
            nearest != NULL ? gv_report_print(memory, "; did you mean '%s'?", nearest) : "";
        gv_report_add_line(memory, warnings,
                           gv_report_print(memory, "field '%s%.*s' is unknown and has no effect%s",
                                           prefix, len, name, hint));
    }
}

struct gv_report_line_list gv_worker_spec_warn(struct gv_report_memory *memory, const char *url,
                                               json_t *spec)
{
    static const char *const fields[] = {"url",     "models",          "model_id", "worker_type",
                                         "pool",    "bootstrap_port",  "runtime",  "runtime_type",
                                         "api_key", "priority",        "cost",     "labels",
                                         "health",  "connection_mode", NULL};
    static const char *const health_fields[] = {"timeout_secs",
                                                "check_interval_secs",
                                                "success_threshold",
                                                "failure_threshold",
                                                "drain_settle_secs",
                                                "disable_health_check",
                                                NULL};
    struct gv_report_line_list warnings = {.is_known = true};
    const json_t *given = gv_json_input_find(spec, "pool");
    enum gv_pool pool, type;
    if (given != NULL &&
        (!read_pool(given, &pool) ||
         (read_pool(gv_json_input_find(spec, "worker_type"), &type) && type != pool))) {
        gv_report_add_line(memory, &warnings,
                           "field 'pool' has no effect: it must be regular, prefill or "
                           "decode, and agree with 'worker_type'");
    }
    warn_of_unknown(memory, spec, "", fields, &warnings);
    warn_of_unknown(memory, gv_json_input_find(spec, "health"), "health.", health_fields,
                    &warnings);
    GV_EACH (warning, warnings) {
        /* Event: A worker's description, in POST /workers or in the discovery file, has a field
         * that is unknown. The worker is used without it. */
        gv_log(GV_LOG_WARN, "worker.field_ignored", GV_STR("worker", url),
               GV_STR("why", warning->text));
    }
    return warnings;
}

const char *gv_worker_spec_keep_host(const struct gv_worker *old, struct gv_worker *worker)
{
    char url[GV_WORKER_URL_MAX];
    if (!gv_worker_loopback_url(old, url)) {
        return NULL;
    }
    if (strcmp(worker->url, url) == 0) {
        memcpy(worker->url, old->url, sizeof worker->url);
    }
    struct gv_slice host = gv_worker_loopback(old);
    struct gv_slice owner = gv_worker_label(old, GV_LABEL_OWNER);
    json_t *marks = json_pack(
        "{s:{s:s%, s:o?}}", "labels", GV_LABEL_LOOPBACK, host.data, host.len, GV_LABEL_OWNER,
        owner.len > 0 ? json_stringn((const char *)owner.data, owner.len) : NULL);
    const char *wrong = marks == NULL ? "out of memory" : gv_worker_spec_read(marks, worker);
    json_decref(marks);
    return wrong;
}
