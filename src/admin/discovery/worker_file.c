/*
 * worker_file.c - see worker_file.h.
 */
#include "admin/discovery/worker_file.h"

#include "admin/api/worker_spec.h"
#include "admin/json_input.h"
#include "grapevine/base/log.h"
#include "grapevine/config/text_file.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Add an entry of the file to `workers`. false: `why` says what is wrong with it. */
static bool read_entry(json_t *entry, size_t number, json_t *workers, char why[GV_CONFIG_WHY_BYTES])
{
    struct gv_worker worker;
    gv_worker_blank(&worker);
    const char *wrong = json_is_object(entry) ? gv_worker_spec_read_url(entry, &worker)
                                              : "it is not an object like {\"url\": ...}";
    wrong = wrong != NULL ? wrong : gv_worker_spec_read(entry, &worker);
    if (wrong == NULL && json_object_get(workers, worker.url) != NULL) {
        wrong = "its URL is there twice";
    }
    if (wrong == NULL && json_object_set(workers, worker.url, entry) != 0) {
        wrong = "out of memory";
    }
    if (wrong != NULL) {
        (void)snprintf(why, GV_CONFIG_WHY_BYTES, "worker %zu: %s", number, wrong);
    }
    return wrong == NULL;
}

/* A mistake in a template is in every entry, so the log gets only those of the first few. */
static void log_ignored_fields(json_t *workers)
{
    struct gv_report_memory memory;
    gv_report_memory_init(&memory);
    size_t count = 0;
    const char *url;
    json_t *entry;
    json_object_foreach(workers, url, entry)
    {
        if (count < GV_WORKER_SPEC_WARNINGS_MAX) {
            count += gv_worker_spec_warn(&memory, url, entry).count;
        }
    }
    gv_report_memory_deinit(&memory);
}

/* As gv_worker_file_read(), from `text`. NULL: `why` is the reason. */
static json_t *parse_workers(struct gv_slice text, char why[GV_CONFIG_WHY_BYTES])
{
    char flaw[GV_JSON_INPUT_WHY_BYTES];
    json_t *whole = gv_json_input_parse(text, flaw);
    json_t *list = gv_json_input_find(whole, "workers");
    json_t *version = gv_json_input_find(whole, "version");
    json_t *workers = NULL;
    if (whole == NULL) {
        (void)snprintf(why, GV_CONFIG_WHY_BYTES, "it is not like {\"workers\": [...]}: %s", flaw);
    } else if (version != NULL && json_number_value(version) != 1) {
        (void)snprintf(why, GV_CONFIG_WHY_BYTES, "its version is not 1, without quotes");
    } else if (!json_is_array(list)) {
        (void)snprintf(why, GV_CONFIG_WHY_BYTES, "it has no list 'workers'");
    } else {
        workers = json_object();
    }
    size_t at;
    json_t *entry;
    json_array_foreach(list, at, entry)
    {
        if (workers != NULL && !read_entry(entry, at + 1, workers, why)) {
            json_decref(workers);
            workers = NULL;
        }
    }
    json_decref(whole);
    log_ignored_fields(workers);
    return workers;
}

json_t *gv_worker_file_read(const char *path, const char *advice)
{
    struct gv_buf text;
    char why[GV_CONFIG_WHY_BYTES];
    json_t *workers = NULL;
    if (gv_config_read_text(path, GV_WORKER_FILE_BYTES_MAX, &text, why)) {
        workers = parse_workers(gv_buf_slice(&text), why);
        gv_config_wipe_text(&text);
    }
    if (workers == NULL) {
        /* Event: The file of --discovery-file cannot be read or parsed. The workers stay as they
         * are. */
        gv_log(GV_LOG_WARN, "worker_file.unusable", GV_STR("file", path), GV_STR("why", why),
               GV_STR("advice", advice));
    }
    return workers;
}

bool gv_worker_file_test(const char *path)
{
    json_t *workers = gv_worker_file_read(path, "a start goes on without its workers");
    bool is_good = workers != NULL || access(path, F_OK) != 0;
    json_decref(workers);
    return is_good;
}

static bool is_same(const struct stat *one, const struct stat *other)
{
    return one->st_ino == other->st_ino && one->st_dev == other->st_dev &&
           one->st_size == other->st_size && one->st_mtim.tv_sec == other->st_mtim.tv_sec &&
           one->st_mtim.tv_nsec == other->st_mtim.tv_nsec;
}

struct gv_listing gv_worker_file_list(struct gv_worker_file *file, const char *path,
                                      uint64_t now_ms)
{
    if (file->listing.workers == NULL) {
        file->listing.workers = json_object();
    }
    struct stat about;
    if (stat(path, &about) != 0) {
        about = (struct stat){.st_size = -errno}; /* the reason is logged when it changes */
    }
    if (!is_same(&about, &file->seen)) {
        json_t *workers =
            gv_worker_file_read(path, "its workers stay as they were until it has changed");
        file->seen = about;
        file->is_usable = workers != NULL;
        if (workers != NULL) {
            json_decref(file->listing.workers);
            file->listing.workers = workers;
            /* Event: The file of --discovery-file was read, and its workers are listed. */
            gv_log(GV_LOG_INFO, "worker_file.applied", GV_STR("file", path),
                   GV_UINT("workers", json_object_size(workers)));
        }
    }
    if (file->is_usable) {
        file->listing.confirmed_at_ms = now_ms;
    }
    return file->listing;
}

void gv_worker_file_deinit(struct gv_worker_file *file)
{
    json_decref(file->listing.workers);
}
