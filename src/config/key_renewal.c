/* key_renewal.c - see key_renewal.h. */
#include "grapevine/config/key_renewal.h"

#include "config/key_sources.h"
#include "grapevine/base/mem.h"
#include "grapevine/routing/workers/providers.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

static void *field_of(struct gv_config *config, size_t index)
{
    return (char *)config + gv_watched_option(index)->offset;
}

static const void *value_of(const struct gv_config *config, size_t index)
{
    return (const char *)config + gv_watched_option(index)->offset;
}

/* ---- changes of the files ---- */

/* An item of --provider-api-key-file is NAME=PATH. */
static const char *provider_key_path(const char *item)
{
    const char *equals = strchr(item, '=');
    return equals != nullptr ? equals + 1 : item;
}

static uint64_t add_stamp(uint64_t stamp, const char *path)
{
    struct stat about = {};
    if (stat(path, &about) != 0 || !S_ISREG(about.st_mode)) {
        about = (struct stat){};
    }
    const uint64_t facts[] = {about.st_ino, (uint64_t)about.st_size, (uint64_t)about.st_ctim.tv_sec,
                              (uint64_t)about.st_ctim.tv_nsec};
    for (size_t i = 0; i < sizeof facts / sizeof facts[0]; i++) {
        stamp = (stamp ^ facts[i]) * UINT64_C(0x100000001b3) + 1; /* the prime of FNV */
    }
    return stamp;
}

uint64_t gv_key_files_stamp(const struct gv_config *config)
{
    uint64_t stamp = 0;
    for (size_t i = 0; i < GV_WATCHED_OPTION_COUNT; i++) {
        const struct gv_config_list *files = &config->key_sources[i].files;
        for (size_t j = 0; j < files->count; j++) {
            stamp = add_stamp(stamp, files->items[j]);
        }
    }
    for (size_t i = 0; i < config->provider_key_files.count; i++) {
        stamp = add_stamp(stamp, provider_key_path(config->provider_key_files.items[i]));
    }
    return stamp;
}

bool gv_key_files_are_same(const struct gv_config *one, const struct gv_config *other)
{
    for (size_t i = 0; i < GV_WATCHED_OPTION_COUNT; i++) {
        const struct gv_key_sources *left = &one->key_sources[i];
        const struct gv_key_sources *right = &other->key_sources[i];
        if (gv_config_lists_differ(&left->files, &right->files) ||
            gv_config_lists_differ(&left->given, &right->given)) {
            return false;
        }
    }
    return true;
}

/* ---- lists ---- */

static bool copy_list(struct gv_config_list *to, const struct gv_config_list *from)
{
    bool is_copied = true;
    gv_config_clear_list(to);
    for (size_t i = 0; is_copied && i < from->count; i++) {
        is_copied = gv_config_append(to, gv_slice_text(from->items[i]));
    }
    return is_copied;
}

static int by_text(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

/* Remove the items of `list` that `allowed` lacks. false: out of memory. */
static bool keep_common(struct gv_config_list *list, const struct gv_config_list *allowed)
{
    char **sorted = (char **)gv_mem_new(GV_MEM_GENERAL, (allowed->count + 1) * sizeof *sorted);
    if (sorted == nullptr) {
        return false;
    }
    for (size_t i = 0; i < allowed->count; i++) {
        sorted[i] = allowed->items[i];
    }
    qsort((void *)sorted, allowed->count, sizeof *sorted, by_text);
    size_t count = 0;
    for (size_t i = 0; i < list->count; i++) {
        char *item = list->items[i];
        if (bsearch((void *)&item, (void *)sorted, allowed->count, sizeof *sorted, by_text) !=
            nullptr) {
            list->items[count++] = item;
        } else {
            gv_mem_free(GV_MEM_GENERAL, item);
        }
    }
    list->count = count;
    gv_mem_free(GV_MEM_GENERAL, (void *)sorted);
    return true;
}

/* ---- the renewal ---- */

static const struct gv_option *file_option(size_t index)
{
    return gv_option_find(gv_slice_text(gv_watched_option(index)->file_option));
}

static bool add_key(struct gv_config *next, size_t index, const char *key, bool is_in_file)
{
    return gv_config_append(field_of(next, index), gv_slice_text(key)) &&
           gv_key_sources_add_key(next, file_option(index), key, is_in_file);
}

/* With the origin that `loading` has already, the file's keys are added to those that are there. */
static bool renew_file(struct gv_loading *loading, size_t index,
                       const struct gv_key_sources *sources, size_t file)
{
    const struct gv_option *option = file_option(index);
    const char *path = sources->files.items[file];
    loading->has_full_list = false; /* another list that is full must not cut this one short */
    if (gv_key_sources_can_watch(path)) {
        gv_config_read_keys(loading, option, path, GV_ORIGIN_DEFAULT, option->name);
    }
    if (loading->config->key_sources[index].files.count > file) {
        return true;
    }
    gv_config_notice(loading, "WARNING: --%s: %s cannot be read, so its keys stay in force",
                     option->name, path);
    bool has_memory = true;
    for (size_t i = 0; has_memory && i < sources->read.count; i++) {
        char *key = nullptr;
        has_memory = strtoull(sources->read.items[i], &key, 10) != file ||
                     add_key(loading->config, index, key + 1, true);
    }
    return has_memory && gv_key_sources_add_file(loading->config, option, path);
}

/* After a refused reload, a file that the configuration no longer names must not bring its keys
 * back, so the sources are the wanted ones from then on. */
static bool renew_list(struct gv_loading *loading, const struct gv_config *wanted, size_t index)
{
    struct gv_config *next = loading->config;
    const struct gv_config *old = loading->renewed;
    const struct gv_key_sources *sources = &(wanted != nullptr ? wanted : old)->key_sources[index];
    bool has_memory = true;
    loading->is_bad = false;
    if (sources->files.count == 0) {
        has_memory =
            copy_list(field_of(next, index), value_of(wanted != nullptr ? wanted : old, index));
    }
    for (size_t i = 0; has_memory && i < sources->given.count; i++) {
        has_memory = add_key(next, index, sources->given.items[i], false);
    }
    for (size_t i = 0; has_memory && i < sources->files.count; i++) {
        has_memory = renew_file(loading, index, sources, i);
    }
    gv_config_check_placeholders(loading);
    if (has_memory && (loading->is_bad || wanted != nullptr)) {
        has_memory = keep_common(field_of(next, index), value_of(old, index));
    }
    /* The watcher must not give keys to a node that has had none of this kind. */
    if (wanted != nullptr && old->key_sources[index].files.count == 0) {
        gv_key_sources_clear(next, file_option(index));
    }
    return has_memory && (wanted == nullptr ||
                          keep_common(&next->key_sources[index].given, value_of(old, index)));
}

static bool keep_text(struct gv_config *next, const struct gv_config *old, size_t index)
{
    const char *key = *(char *const *)value_of(old, index);
    char **field = (char **)field_of(next, index);
    gv_mem_free(GV_MEM_GENERAL, *field);
    *field = gv_mem_copy_text(GV_MEM_GENERAL, key != nullptr ? key : "");
    return *field != nullptr;
}

/* A file without a usable key leaves the old one. */
static bool renew_text(struct gv_loading *loading, size_t index)
{
    const struct gv_key_sources *sources = &loading->renewed->key_sources[index];
    return keep_text(loading->config, loading->renewed, index) &&
           (sources->files.count == 0 || renew_file(loading, index, sources, 0));
}

/* A provider's key is a part of the table of providers, so the whole table is made again. */
static void renew_providers(struct gv_key_renewal *renewal, struct gv_loading *loading)
{
    struct gv_config *next = loading->config;
    struct gv_providers *old = next->providers;
    if (next->provider_key_files.count == 0) {
        return;
    }
    loading->is_bad = false;
    next->providers = nullptr;
    gv_config_check_providers(loading);
    if (!loading->is_bad && gv_providers_differ_in_keys(old, next->providers)) {
        renewal->providers = next->providers;
    } else {
        gv_providers_free(next->providers);
        next->providers = old;
    }
}

bool gv_key_renewal_init(struct gv_key_renewal *renewal, const struct gv_config *old,
                         const struct gv_config *wanted, char **environment, struct gv_config *next,
                         struct gv_buf *messages)
{
    struct gv_loading loading = {.config = next,
                                 .environment = environment,
                                 .out = messages,
                                 .err = messages,
                                 .renewed = old};
    *renewal = (struct gv_key_renewal){};
    *next = *old;
    next->api_keys = next->tenant_api_keys = next->control_keys = (struct gv_config_list){};
    next->worker_api_key = next->worker_admin_api_key = nullptr;
    memset(next->key_sources, 0, sizeof next->key_sources);
    bool has_memory = true;
    for (size_t i = 0; has_memory && i < GV_WATCHED_OPTION_COUNT; i++) {
        has_memory =
            i < GV_WATCHED_LIST_COUNT ? renew_list(&loading, wanted, i) : renew_text(&loading, i);
    }
    gv_config_check_placeholders(&loading);
    loading.is_bad = false;
    gv_config_check_roles(&loading);
    /* A key with two roles may be new in either of them, so no new key is taken at all. */
    for (size_t i = 0; has_memory && loading.is_bad && i < GV_WATCHED_OPTION_COUNT; i++) {
        has_memory = i < GV_WATCHED_LIST_COUNT ? keep_common(field_of(next, i), value_of(old, i))
                                               : keep_text(next, old, i);
    }
    loading.is_bad = false;
    gv_config_sort_tenant_keys(&loading);
    has_memory = has_memory && !loading.is_bad;
    renew_providers(renewal, &loading);
    return has_memory;
}

void gv_key_renewal_drop_tenants(struct gv_config *next)
{
    if (next->api_keys.count > 1) { /* The only one may be the key of workers. */
        gv_config_clear_list(&next->api_keys);
    }
    gv_config_clear_list(&next->tenant_api_keys);
    gv_key_sources_clear(next, nullptr);
}

void gv_key_renewal_deinit(struct gv_key_renewal *renewal, struct gv_config *next)
{
    for (size_t i = 0; i < GV_WATCHED_LIST_COUNT; i++) {
        gv_config_clear_list(field_of(next, i));
    }
    gv_mem_free(GV_MEM_GENERAL, next->worker_api_key);
    gv_mem_free(GV_MEM_GENERAL, next->worker_admin_api_key);
    gv_key_sources_clear(next, nullptr);
    gv_providers_free(renewal->providers);
}
