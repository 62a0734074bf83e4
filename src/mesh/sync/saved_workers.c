/*
 * saved_workers.c - "<state-dir>/workers.json": the workers that operators have added, and their
 * overrides (worker_overrides.c). Workers of the configuration and of discovery are not in it.
 *
 *     {"version": 1, "records": [{"url": ..., "version_ms": ..., "origin": ..., ...}],
 *      "removed": {URL: VERSION_MS}}
 *
 * A drain and a removal are records with a prefix before their URL, and with the pool NO_POOL.
 * "removed" has the past removals that no record shows. Releases up to 0.7.0 ignore it.
 *
 * Records are restored with the versions that they had, and tombstones are saved, too. So the file
 * merges with what other nodes know as a peer's records do, and a newer change wins.
 */
#include "grapevine/config/text_file.h"
#include "mesh/mesh_internal.h"

#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define FORMAT_VERSION 1
#define FILE_BYTES_MAX ((size_t)64 * 1024 * 1024) /* a full table with keys and escapes fits */
#define PAUSE_MS       1000                       /* between two writes */
#define NO_POOL        255

/* Drains come first, so that they hold when their workers are restored. */
static const struct saved_kind {
    uint32_t number;
    const char *prefix;
} kinds[] = {{GV_KIND_DRAIN, "drained:"}, {GV_KIND_WORKER, ""}, {GV_KIND_REMOVAL, "removed:"}};

bool gv_saved_records_path(const struct gv_mesh *mesh, const char *file,
                           char path[GV_STATE_PATH_BYTES])
{
    const char *dir = mesh->options.config->state_dir;
    return dir != NULL && dir[0] != '\0' &&
           snprintf(path, GV_STATE_PATH_BYTES, "%s/%s", dir, file) < GV_STATE_PATH_BYTES;
}

/* ---- writing ---- */

static json_t *details_json(const Mesh__Worker *worker, const char *api_key)
{
    json_t *models = json_array();
    for (size_t i = 0; i < worker->n_models; i++) {
        json_array_append_new(models, json_string(worker->models[i]));
    }
    return json_pack(
        "{s:o, s:i, s:i, s:o*, s:I, s:o, s:o, s:I, s:I, s:I, s:I, s:I, s:b, s:o*, s:s*}", "models",
        models, "bootstrap_port", worker->bootstrap_port, "priority", worker->priority, "cost",
        json_real(worker->cost), "capacity_tokens", (json_int_t)worker->capacity_tokens, "runtime",
        json_string(worker->runtime), "labels", json_string(worker->labels), "health_timeout_ms",
        (json_int_t)worker->health_timeout_ms, "health_interval_ms",
        (json_int_t)worker->health_interval_ms, "health_successes",
        (json_int_t)worker->health_successes, "health_failures",
        (json_int_t)worker->health_failures, "drain_settle_ms", (json_int_t)worker->drain_settle_ms,
        "unprobed", (int)worker->unprobed, "split", worker->is_split ? json_true() : NULL,
        "api_key", api_key);
}

static int append_text(const char *text, size_t len, void *buf)
{
    return gv_buf_append(buf, gv_slice_of(text, len)) == GV_OK ? 0 : -1;
}

static bool append_record(const struct gv_mesh *mesh, const char *prefix,
                          const struct gv_shared_record *record, struct gv_buf *text)
{
    uint32_t pool = record->kind == GV_KIND_WORKER ? (uint32_t)record->worker->pool : NO_POOL;
    json_t *json =
        json_pack("{s:s+%, s:I, s:s%, s:i, s:b}", "url", prefix, record->key.data, record->key.len,
                  "version_ms", (json_int_t)record->version_ms, "origin", record->origin.data,
                  record->origin.len, "pool", (int)pool, "deleted", (int)record->deleted);
    bool is_whole = json != NULL;
    if (is_whole && !record->deleted && pool < GV_POOL_COUNT) {
        const char *api_key = gv_worker_records_own_key(mesh, record->key);
        is_whole = json_object_update_new(json, details_json(record->worker, api_key)) == 0;
    }
    is_whole = is_whole && json_dump_callback(json, append_text, text, 0) == 0;
    json_decref(json);
    return is_whole;
}

static bool append_past_removals(const struct gv_mesh *mesh, struct gv_buf *text)
{
    json_t *removed = json_object();
    struct gv_slice url;
    void *version_ms;
    for (size_t at = 0;
         gv_map_next(&mesh->worker_records.past_removals.by_url, &at, &url, &version_ms);) {
        const struct gv_shared_record *record = gv_gossip_find_worker(mesh->gossip, url);
        if (record == NULL || !record->worker->by_operator) {
            json_object_setn_new(removed, (const char *)url.data, url.len,
                                 json_integer((json_int_t) * (const uint64_t *)version_ms));
        }
    }
    bool is_whole = removed != NULL && (json_object_size(removed) == 0 ||
                                        (gv_buf_append_text(text, ", \"removed\": ") == GV_OK &&
                                         json_dump_callback(removed, append_text, text, 0) == 0));
    json_decref(removed);
    return is_whole;
}

/* One record a line. false: errno has the reason. */
static bool write_file(const struct gv_mesh *mesh, const char *path)
{
    struct gv_buf text;
    gv_buf_init(&text, GV_MEM_GOSSIP, FILE_BYTES_MAX);
    bool is_whole =
        gv_buf_append_format(&text, "{\"version\": %d, \"records\": [", FORMAT_VERSION) == GV_OK;
    const char *separator = "\n";
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        const struct gv_shared_record *record;
        for (struct gv_slice key = {0};
             is_whole &&
             (record = gv_gossip_next_shared(mesh->gossip, kinds[i].number, key)) != NULL;
             key = record->key) {
            if (record->kind != GV_KIND_WORKER || record->worker->by_operator) {
                is_whole = gv_buf_append_text(&text, separator) == GV_OK &&
                           append_record(mesh, kinds[i].prefix, record, &text);
                separator = ",\n";
            }
        }
    }
    is_whole = is_whole && gv_buf_append_text(&text, "\n]") == GV_OK &&
               append_past_removals(mesh, &text) && gv_buf_append_text(&text, "}\n") == GV_OK;
    bool is_written = is_whole && gv_saved_state_replace_file(path, gv_buf_slice(&text));
    int why = is_whole ? errno : ENOMEM;
    gv_config_wipe_text(&text);
    errno = why;
    return is_written;
}

void gv_saved_workers_touch(struct gv_mesh *mesh)
{
    mesh->saved_workers.is_dirty = true;
}

void gv_saved_workers_save(struct gv_mesh *mesh)
{
    struct gv_saved_workers *saved = &mesh->saved_workers;
    uint64_t now_ms = gv_mesh_now().now_ms;
    char path[GV_STATE_PATH_BYTES];
    if (!saved->is_dirty || (now_ms < saved->next_at_ms && !mesh->closing) ||
        !gv_saved_records_path(mesh, "workers.json", path)) {
        return;
    }
    saved->next_at_ms = now_ms + PAUSE_MS;
    saved->is_dirty = !write_file(mesh, path);
    if (saved->is_dirty) {
        const char *why = strerror(errno);
        mesh->counters.state_failed += 1;
        if (gv_mesh_may_log(mesh, "workers.unsaved", "")) {
            /* Event: The added, drained and removed workers could not be written to --state-dir. */
            gv_log(GV_LOG_WARN, "workers.unsaved", GV_STR("path", path), GV_STR("why", why));
        }
    }
}

/* ---- reading ---- */

static char *text_of(const json_t *json)
{
    return gv_record_text(json_is_string(json) ? json_string_value(json) : "");
}

static json_int_t number_of(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

static void read_details(const json_t *json, char *models[GV_WORKER_MODELS_MAX],
                         Mesh__Worker *worker)
{
    const json_t *list = json_object_get(json, "models");
    worker->models = models;
    for (; worker->n_models < json_array_size(list) && worker->n_models < GV_WORKER_MODELS_MAX;
         worker->n_models++) {
        models[worker->n_models] = text_of(json_array_get(list, worker->n_models));
    }
    worker->bootstrap_port = (int32_t)number_of(json, "bootstrap_port");
    worker->priority = (int32_t)number_of(json, "priority");
    worker->cost = json_number_value(json_object_get(json, "cost"));
    worker->capacity_tokens = (uint64_t)number_of(json, "capacity_tokens");
    worker->runtime = text_of(json_object_get(json, "runtime"));
    worker->labels = text_of(json_object_get(json, "labels"));
    worker->health_timeout_ms = (uint32_t)number_of(json, "health_timeout_ms");
    worker->health_interval_ms = (uint32_t)number_of(json, "health_interval_ms");
    worker->health_successes = (uint32_t)number_of(json, "health_successes");
    worker->health_failures = (uint32_t)number_of(json, "health_failures");
    worker->drain_settle_ms = (uint32_t)number_of(json, "drain_settle_ms");
    worker->unprobed = json_is_true(json_object_get(json, "unprobed"));
    worker->is_split = json_is_true(json_object_get(json, "split"));
}

/* A version from a clock that was ahead must not outdate what is added from now on. */
static void restore_removal(struct gv_mesh *mesh, struct gv_slice url, uint64_t version_ms)
{
    uint64_t now_ms = gv_mesh_now().wall_ms;
    gv_past_removals_add(&mesh->worker_records.past_removals, url,
                         version_ms < now_ms ? version_ms : now_ms);
}

/* The kind of the record with this "url"; `*key` points into it. */
static uint32_t parse_name(struct gv_slice name, struct gv_slice *key)
{
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        size_t len = strlen(kinds[i].prefix);
        if (len > 0 && name.len > len && gv_slice_starts_with(name, kinds[i].prefix)) {
            *key = gv_slice_of(name.data + len, name.len - len);
            return kinds[i].number;
        }
    }
    *key = name;
    return GV_KIND_WORKER;
}

/* Texts and numbers are checked where those of a peer are. */
static enum gv_err restore_record(struct gv_mesh *mesh, const json_t *json)
{
    char *models[GV_WORKER_MODELS_MAX];
    Mesh__Worker worker = MESH__WORKER__INIT;
    struct gv_shared_record record = {.version_ms = (uint64_t)number_of(json, "version_ms"),
                                      .origin =
                                          gv_slice_text(text_of(json_object_get(json, "origin"))),
                                      .deleted = json_is_true(json_object_get(json, "deleted"))};
    record.kind = parse_name(gv_slice_text(text_of(json_object_get(json, "url"))), &record.key);
    if (record.kind != GV_KIND_WORKER) {
        return gv_gossip_restore_shared(mesh->gossip, &record, gv_mesh_now());
    }
    record.worker = &worker;
    worker.pool = (Mesh__Pool)(uint8_t)number_of(json, "pool");
    worker.by_operator = true;
    if (!record.deleted) {
        read_details(json, models, &worker);
    } else if (record.key.len > 0) { /* the store drops a tombstone that has expired */
        restore_removal(mesh, record.key, record.version_ms);
    }
    return gv_worker_records_restore(mesh, &record,
                                     json_string_value(json_object_get(json, "api_key")));
}

/* NULL: `why` has the reason. */
static json_t *read_file(const char *path, char why[GV_CONFIG_WHY_BYTES])
{
    struct gv_buf text;
    json_error_t error;
    if (!gv_config_read_text(path, FILE_BYTES_MAX, &text, why)) {
        return NULL;
    }
    json_t *whole = json_loads((const char *)gv_buf_slice(&text).data, 0, &error);
    gv_config_wipe_text(&text);
    if (whole == NULL) { /* the parser's message may quote a key */
        (void)snprintf(why, GV_CONFIG_WHY_BYTES, "line %d is not JSON", error.line);
    } else if (number_of(whole, "version") != FORMAT_VERSION ||
               !json_is_array(json_object_get(whole, "records"))) {
        (void)snprintf(why, GV_CONFIG_WHY_BYTES, "it has no records of version %d", FORMAT_VERSION);
        json_decref(whole);
        whole = NULL;
    }
    return whole;
}

json_t *gv_saved_records_read(const char *path, const char *event, const char *advice)
{
    char why[GV_CONFIG_WHY_BYTES];
    if (access(path, F_OK) != 0) {
        return NULL;
    }
    json_t *whole = read_file(path, why);
    if (whole == NULL) { /* the next write must not destroy what can be repaired */
        char aside[GV_STATE_PATH_BYTES + sizeof ".unusable"];
        (void)snprintf(aside, sizeof aside, "%s.unusable", path);
        bool is_moved = rename(path, aside) == 0;
        /* Event workers.unrestored: `workers.json` in --state-dir cannot be used. The file is kept
         * with the ending `.unusable`.
         * Event models.unrestored: `models.json` in --state-dir, or one record of it, cannot be
         * used. The file is kept with the ending `.unusable`. */
        gv_log(GV_LOG_WARN, event, GV_STR("path", is_moved ? aside : path), GV_STR("why", why),
               GV_STR("advice", advice));
    }
    return whole;
}

void gv_saved_workers_restore(struct gv_mesh *mesh)
{
    char path[GV_STATE_PATH_BYTES];
    if (!gv_saved_records_path(mesh, "workers.json", path)) {
        return;
    }
    json_t *whole =
        gv_saved_records_read(path, "workers.unrestored",
                              "unless another node knows them, add and drain the workers again");
    if (whole == NULL) {
        return;
    }
    const json_t *records = json_object_get(whole, "records");
    size_t refused_count = 0;
    const char *url;
    json_t *version_ms;
    json_object_foreach(json_object_get(whole, "removed"), url, version_ms)
    {
        restore_removal(mesh, gv_slice_text(url), (uint64_t)json_integer_value(version_ms));
    }
    for (size_t i = 0; i < json_array_size(records); i++) {
        enum gv_err err = restore_record(mesh, json_array_get(records, i));
        refused_count += err != GV_OK && err != GV_ESTALE;
    }
    /* Event: The added, drained and removed workers were read from --state-dir. It is a warning if
     * some records were refused. */
    gv_log(refused_count == 0 ? GV_LOG_INFO : GV_LOG_WARN, "workers.restored", GV_STR("path", path),
           GV_UINT("records", json_array_size(records)), GV_UINT("refused", refused_count));
    json_decref(whole);
    mesh->saved_workers.is_dirty = false;
}
