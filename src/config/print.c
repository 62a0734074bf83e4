/*
 * print.c - prints the effective configuration from the option table.
 */
#include "config/config_internal.h"

static const char *origin_text(const struct gv_loading *loading, size_t index)
{
    switch (loading->origins[index]) {
    case GV_ORIGIN_DEFAULT:
        return "default";
    case GV_ORIGIN_FILE:
        return "file";
    case GV_ORIGIN_ENVIRONMENT:
        return "environment";
    case GV_ORIGIN_FLAG:
        return "flag";
    }
    return "";
}

static enum gv_err print_list(const struct gv_loading *loading, const struct gv_option *option,
                              const char *key, const char *origin, struct gv_buf *out)
{
    const struct gv_config *config = loading->config;
    bool is_prefills = option->type == GV_OPTION_PREFILLS;
    const struct gv_config_list *list =
        (const void *)((const char *)config + (is_prefills ? 0 : option->offset));
    size_t count = is_prefills ? config->prefill_count : list->count;
    enum gv_err err =
        gv_buf_append_format(out, "%s:%s # %s\n", key, count == 0 ? " []" : "", origin);
    for (size_t i = 0; i < count && err == GV_OK; i++) {
        if (!is_prefills) {
            err = gv_buf_append_text(out, "  - ");
            gv_config_quote(out, list->items[i]);
            err = err == GV_OK ? gv_buf_append_text(out, "\n") : err;
        } else if (config->prefills[i].bootstrap_port < 0) {
            err = gv_buf_append_format(out, "  - \"%s none\"\n", config->prefills[i].url);
        } else {
            err = gv_buf_append_format(out, "  - \"%s %d\"\n", config->prefills[i].url,
                                       config->prefills[i].bootstrap_port);
        }
    }
    return err;
}

void gv_config_print_yaml(const struct gv_loading *loading, struct gv_buf *out)
{
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    enum gv_err err = GV_OK;
    for (size_t i = 0; i < count && err == GV_OK; i++) {
        char key[GV_OPTION_NAME_BYTES];
        gv_option_key(&table[i], key);
        if (table[i].type == GV_OPTION_KEY_FILE) {
            continue;
        }
        if (table[i].is_secret) {
            bool is_given = loading->origins[i] != GV_ORIGIN_DEFAULT;
            err = gv_buf_append_format(out, is_given ? "%s: \"%s\" # %s\n" : "# %s: %s # %s\n", key,
                                       is_given ? GV_CONFIG_PLACEHOLDER : "(none)",
                                       origin_text(loading, i));
        } else if (table[i].type == GV_OPTION_LIST || table[i].type == GV_OPTION_PREFILLS) {
            err = print_list(loading, &table[i], key, origin_text(loading, i), out);
        } else {
            err = gv_buf_append_format(out, "%s: ", key);
            gv_config_format(loading->config, &table[i], out);
            if (err == GV_OK) {
                err = gv_buf_append_format(out, " # %s\n", origin_text(loading, i));
            }
        }
    }
}
