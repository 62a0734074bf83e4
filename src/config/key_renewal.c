/* key_renewal.c - see key_renewal.h. It also records the sources of keys while they are loaded. */
#include "grapevine/config/key_renewal.h"

#include "config/config_internal.h"
#include "grapevine/base/mem.h"
#include "grapevine/routing/workers/providers.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* The options with lists of callers' keys come first. The others have one key for workers. */
constexpr size_t LIST_COUNT = 3;

static const struct {
    const char *file_option;
    size_t offset;
} watched[GV_WATCHED_OPTION_COUNT] = {
    {"api-key-file", offsetof(struct gv_config, api_keys)},
    {"tenant-api-keys-file", offsetof(struct gv_config, tenant_api_keys)},
    {"control-plane-api-keys-file", offsetof(struct gv_config, control_keys)},
    {"worker-api-key-file", offsetof(struct gv_config, worker_api_key)},
    {"worker-admin-api-key-file", offsetof(struct gv_config, worker_admin_api_key)}};

static void *field_of(struct gv_config *config, size_t index)
{
    return (char *)config + watched[index].offset;
}

static const void *value_of(const struct gv_config *config, size_t index)
{
    return (const char *)config + watched[index].offset;
}

/* ---- the sources ---- */

static struct gv_key_sources *find_sources(struct gv_config *config, const struct gv_option *option)
{
    for (size_t i = 0; i < GV_WATCHED_OPTION_COUNT; i++) {
        if (watched[i].offset == option->offset) {
            return &config->key_sources[i];
        }
    }
    return nullptr;
}

static void append(struct gv_loading *loading, struct gv_config_list *list, const char *text)
{
    if (!gv_config_append(list, gv_slice_text(text))) {
        gv_config_error(loading, "out of memory");
    }
}

void gv_key_sources_add_key(struct gv_loading *loading, const struct gv_option *option,
                            const char *key)
{
    struct gv_key_sources *sources = find_sources(loading->config, option);
    if (sources != nullptr && !loading->is_in_watched_file) {
        append(loading, &sources->given, key);
    }
}

void gv_key_sources_add_file(struct gv_loading *loading, const struct gv_option *option,
                             const char *path)
{
    struct gv_key_sources *sources = find_sources(loading->config, option);
    if (sources != nullptr) {
        append(loading, &sources->files, path);
    }
}

void gv_key_sources_clear(struct gv_config *config, const struct gv_option *option)
{
    for (size_t i = 0; i < GV_WATCHED_OPTION_COUNT; i++) {
        if (option == nullptr || watched[i].offset == option->offset) {
            gv_config_clear_list(&config->key_sources[i].files);
            gv_config_clear_list(&config->key_sources[i].given);
        }
    }
}

void gv_key_sources_settle(struct gv_config *config)
{
    for (size_t i = 0; i < GV_WATCHED_OPTION_COUNT; i++) {
        if (config->key_sources[i].files.count == 0) {
            gv_config_clear_list(&config->key_sources[i].given);
        }
    }
}

bool gv_key_sources_can_watch(const char *path)
{
    struct stat about;
    return stat(path, &about) == 0 && S_ISREG(about.st_mode);
}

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

static bool can_read_all(struct gv_loading *loading, size_t index,
                         const struct gv_config_list *files)
{
    for (size_t i = 0; i < files->count; i++) {
        if (!gv_key_sources_can_watch(files->items[i]) || access(files->items[i], R_OK) != 0) {
            gv_config_notice(loading, "WARNING: --%s: %s cannot be read, so its keys stay in force",
                             watched[index].file_option, files->items[i]);
            return false;
        }
    }
    return files->count > 0;
}

/* With the origin that `loading` has already, the keys are added to those that are there. */
static void read_files(struct gv_loading *loading, size_t index, const struct gv_config_list *files)
{
    const struct gv_option *option = gv_option_find(gv_slice_text(watched[index].file_option));
    for (size_t i = 0; i < files->count; i++) {
        gv_config_read_keys(loading, option, files->items[i], GV_ORIGIN_DEFAULT, option->name);
    }
}

static bool renew_list(struct gv_loading *loading, const struct gv_config *old, size_t index)
{
    const struct gv_key_sources *sources = &old->key_sources[index];
    bool is_read = can_read_all(loading, index, &sources->files);
    if (!copy_list(field_of(loading->config, index),
                   is_read ? &sources->given : value_of(old, index))) {
        return false;
    }
    if (is_read) {
        read_files(loading, index, &sources->files);
    }
    return true;
}

/* A file without a usable key leaves the old one. */
static bool renew_text(struct gv_loading *loading, const struct gv_config *old, size_t index)
{
    const char *key = *(char *const *)value_of(old, index);
    char **field = (char **)field_of(loading->config, index);
    *field = gv_mem_copy_text(GV_MEM_GENERAL, key != nullptr ? key : "");
    if (can_read_all(loading, index, &old->key_sources[index].files)) {
        read_files(loading, index, &old->key_sources[index].files);
    }
    return *field != nullptr;
}

/* A provider's key is a part of the table of providers, so the whole table is made again. */
static void renew_providers(struct gv_key_renewal *renewal, struct gv_loading *loading)
{
    struct gv_config *next = loading->config;
    struct gv_providers *old = next->providers;
    bool can_read = next->provider_key_files.count > 0;
    for (size_t i = 0; can_read && i < next->provider_key_files.count; i++) {
        can_read = gv_key_sources_can_watch(provider_key_path(next->provider_key_files.items[i]));
    }
    if (!can_read) {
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
    struct gv_loading loading = {
        .config = next, .environment = environment, .out = messages, .err = messages};
    *renewal = (struct gv_key_renewal){};
    *next = *old;
    next->api_keys = next->tenant_api_keys = next->control_keys = (struct gv_config_list){};
    next->worker_api_key = next->worker_admin_api_key = nullptr;
    memset(next->key_sources, 0, sizeof next->key_sources);
    bool has_memory = true;
    for (size_t i = 0; has_memory && i < LIST_COUNT; i++) {
        has_memory = renew_list(&loading, old, i);
    }
    gv_config_check_placeholders(&loading);
    gv_config_check_roles(&loading);
    bool only_revokes = loading.is_bad;
    for (size_t i = LIST_COUNT; has_memory && i < GV_WATCHED_OPTION_COUNT; i++) {
        has_memory = renew_text(&loading, old, i);
    }
    for (size_t i = 0; has_memory && i < GV_WATCHED_OPTION_COUNT; i++) {
        has_memory = copy_list(&next->key_sources[i].files, &old->key_sources[i].files) &&
                     copy_list(&next->key_sources[i].given, &old->key_sources[i].given);
    }
    for (size_t i = 0; has_memory && i < LIST_COUNT; i++) {
        has_memory = !only_revokes || keep_common(field_of(next, i), value_of(old, i));
        if (has_memory && wanted != nullptr) {
            has_memory = keep_common(field_of(next, i), value_of(wanted, i)) &&
                         keep_common(&next->key_sources[i].given, value_of(wanted, i));
        }
    }
    gv_config_check_placeholders(&loading);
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
    for (size_t i = 0; i < LIST_COUNT; i++) {
        gv_config_clear_list(field_of(next, i));
    }
    gv_mem_free(GV_MEM_GENERAL, next->worker_api_key);
    gv_mem_free(GV_MEM_GENERAL, next->worker_admin_api_key);
    gv_key_sources_clear(next, nullptr);
    gv_providers_free(renewal->providers);
}
