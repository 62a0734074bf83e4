/* key_sources.c - see key_sources.h. */
#include "config/key_sources.h"

#include "grapevine/config/key_file.h"

#include <sys/stat.h>
#include <unistd.h>

static const struct gv_watched_option watched[GV_WATCHED_OPTION_COUNT] = {
    {"api-key-file", offsetof(struct gv_config, api_keys)},
    {"tenant-api-keys-file", offsetof(struct gv_config, tenant_api_keys)},
    {"control-plane-api-keys-file", offsetof(struct gv_config, control_keys)},
    {"worker-api-key-file", offsetof(struct gv_config, worker_api_key)},
    {"worker-admin-api-key-file", offsetof(struct gv_config, worker_admin_api_key)}};

const struct gv_watched_option *gv_watched_option(size_t index)
{
    return &watched[index];
}

static struct gv_key_sources *find_sources(struct gv_config *config, const struct gv_option *option)
{
    for (size_t i = 0; i < GV_WATCHED_OPTION_COUNT; i++) {
        if (watched[i].offset == option->offset) {
            return &config->key_sources[i];
        }
    }
    return nullptr;
}

bool gv_key_sources_add_key(struct gv_config *config, const struct gv_option *option,
                            const char *key, bool is_in_file)
{
    struct gv_key_sources *sources = find_sources(config, option);
    char item[GV_API_KEY_BYTES_MAX + 32];
    if (sources == nullptr || !is_in_file) {
        return sources == nullptr || gv_config_append(&sources->given, gv_slice_text(key));
    }
    (void)snprintf(item, sizeof item, "%zu %s", sources->files.count, key);
    return gv_config_append(&sources->read, gv_slice_text(item));
}

bool gv_key_sources_add_file(struct gv_config *config, const struct gv_option *option,
                             const char *path)
{
    struct gv_key_sources *sources = find_sources(config, option);
    return sources == nullptr || gv_config_append(&sources->files, gv_slice_text(path));
}

void gv_key_sources_clear(struct gv_config *config, const struct gv_option *option)
{
    for (size_t i = 0; i < GV_WATCHED_OPTION_COUNT; i++) {
        if (option == nullptr || watched[i].offset == option->offset) {
            gv_config_clear_list(&config->key_sources[i].files);
            gv_config_clear_list(&config->key_sources[i].read);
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
    return stat(path, &about) == 0 && S_ISREG(about.st_mode) && access(path, R_OK) == 0;
}
