/* reloadable.c - compares and shows the values of options for a reload; see reload.h. */
#include "config/config_internal.h"
#include "grapevine/routing/workers/providers.h"

#include <string.h>

static const void *field_of(const struct gv_config *config, const struct gv_option *option)
{
    return (const char *)config + option->offset;
}

static const char *text_at(const void *field)
{
    const char *text = *(char *const *)field;
    return text != NULL ? text : "";
}

static bool prefills_differ(const struct gv_config *one, const struct gv_config *other)
{
    bool differ = one->prefill_count != other->prefill_count;
    for (size_t i = 0; !differ && i < one->prefill_count; i++) {
        differ = strcmp(one->prefills[i].url, other->prefills[i].url) != 0 ||
                 one->prefills[i].bootstrap_port != other->prefills[i].bootstrap_port;
    }
    return differ;
}

bool gv_option_differs(const struct gv_option *option, const struct gv_config *one,
                       const struct gv_config *other)
{
    const void *left = field_of(one, option);
    const void *right = field_of(other, option);
    if (left == &one->provider_key_files &&
        gv_providers_differ_in_keys(one->providers, other->providers)) {
        return true;
    }
    switch (option->type) {
    case GV_OPTION_TEXT:
        return strcmp(text_at(left), text_at(right)) != 0;
    case GV_OPTION_LIST:
    case GV_OPTION_KEYS:
        return gv_config_lists_differ(left, right);
    case GV_OPTION_PREFILLS:
        return prefills_differ(one, other);
    case GV_OPTION_PORT:
        return memcmp(left, right, sizeof(uint16_t)) != 0;
    case GV_OPTION_SWITCH:
    case GV_OPTION_COUNT:
    case GV_OPTION_LIMIT:
    case GV_OPTION_SIZE32:
        return memcmp(left, right, sizeof(uint32_t)) != 0;
    case GV_OPTION_SIZE:
    case GV_OPTION_SECONDS:
    case GV_OPTION_MILLIS:
        return memcmp(left, right, sizeof(uint64_t)) != 0;
    case GV_OPTION_REAL:
        return *(const double *)left != *(const double *)right;
    case GV_OPTION_LEVEL:
        return memcmp(left, right, sizeof(enum gv_log_level)) != 0;
    case GV_OPTION_KEY_FILE:
        break;
    }
    return false;
}

const char *gv_option_source(const struct gv_option *option, const struct gv_config *config)
{
    static const char *const sources[] = {[GV_ORIGIN_DEFAULT] = "default",
                                          [GV_ORIGIN_FILE] = "file",
                                          [GV_ORIGIN_ENVIRONMENT] = "environment",
                                          [GV_ORIGIN_FLAG] = "flag"};
    size_t count;
    return sources[config->origins[option - gv_option_table(&count)]];
}

enum gv_err gv_option_show(const struct gv_option *option, const struct gv_config *config,
                           struct gv_buf *out)
{
    const void *field = field_of(config, option);
    enum gv_err err = GV_OK;
    if (option->type == GV_OPTION_TEXT) {
        bool hides = option->is_secret && text_at(field)[0] != '\0';
        return gv_buf_append_text(out, hides ? "(1, not shown)" : text_at(field));
    }
    if (option->type == GV_OPTION_LIST || option->type == GV_OPTION_KEYS) {
        const struct gv_config_list *list = field;
        if ((option->is_secret || option->type == GV_OPTION_KEYS) && list->count > 0) {
            return gv_buf_append_format(out, "(%zu, not shown)", list->count);
        }
        for (size_t i = 0; err == GV_OK && i < list->count; i++) {
            err = gv_buf_append_format(out, "%s%s", i > 0 ? " " : "", list->items[i]);
        }
    } else if (option->type == GV_OPTION_PREFILLS) {
        for (size_t i = 0; err == GV_OK && i < config->prefill_count; i++) {
            err = gv_buf_append_format(out, "%s%s", i > 0 ? ", " : "", config->prefills[i].url);
            if (err == GV_OK && config->prefills[i].bootstrap_port >= 0) {
                err = gv_buf_append_format(out, " %d", config->prefills[i].bootstrap_port);
            }
        }
    } else {
        gv_config_format(config, option, out);
    }
    return err;
}
