/*
 * value.c - converts the value of an option from text to its field in struct gv_config.
 */
#include "config/config_internal.h"
#include "config/file_path.h"
#include "config/key_sources.h"
#include "config/words.h"
#include "grapevine/base/addr.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/switch.h"
#include "grapevine/config/key_file.h"
#include "grapevine/config/reload.h"
#include "grapevine/config/variable.h"
#include "grapevine/routing/workers/providers.h"
#include <ctype.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

static void *field_of(struct gv_config *config, const struct gv_option *option)
{
    return (char *)config + option->offset;
}

/* ---- numbers ---- */

struct unit {
    const char *text;
    double factor;
};
static const struct unit size_units[] = {
    {"KiB", 1024.0}, {"MiB", 1048576.0}, {"GiB", 1073741824.0}, {"TiB", 1099511627776.0},
    {"KB", 1e3},     {"MB", 1e6},        {"GB", 1e9},           {"TB", 1e12},
    {"K", 1024.0},   {"M", 1048576.0},   {"G", 1073741824.0},   {"T", 1099511627776.0},
    {"B", 1.0},      {NULL, 0}};
static const struct unit second_units[] = {{"ms", 0.001}, {"s", 1},     {"m", 60},
                                           {"h", 3600},   {"d", 86400}, {NULL, 0}};
static const struct unit millisecond_units[] = {{"ms", 1}, {"s", 1000}, {"m", 60000}, {NULL, 0}};
static const struct unit no_units[] = {{NULL, 0}};

static const struct unit *units_of(enum gv_option_type type)
{
    if (type == GV_OPTION_SIZE || type == GV_OPTION_SIZE32) {
        return size_units;
    }
    if (type == GV_OPTION_SECONDS) {
        return second_units;
    }
    return type == GV_OPTION_MILLIS ? millisecond_units : no_units;
}

/* Parse decimal digits with at most one point and an optional unit, "64MiB" or "64 MiB". Signs,
 * exponents, hexadecimal numbers, "inf" and "nan", which strtod() accepts, are errors. */
static bool read_number(const char *text, const struct unit *units, double *number)
{
    size_t digits = strspn(text, "0123456789");
    size_t len = digits;
    if (text[len] == '.') {
        size_t more = strspn(text + len + 1, "0123456789");
        digits += more;
        len += 1 + more;
    }
    if (digits == 0 || len > 40) {
        return false;
    }
    char plain[48];
    memcpy(plain, text, len);
    plain[len] = '\0';
    *number = strtod(plain, NULL);
    if (text[len] == '\0') {
        return true;
    }
    len += strspn(text + len, " ");
    for (; units->text != NULL; units++) {
        if (strcasecmp(text + len, units->text) == 0) {
            *number *= units->factor;
            return true;
        }
    }
    return false;
}

bool gv_config_read_seconds(const char *text, double *seconds)
{
    return read_number(text, second_units, seconds);
}

static bool is_whole(double number)
{
    return floor(number) == number;
}

static bool store_number(struct gv_config *config, const struct gv_option *option, double number)
{
    void *field = field_of(config, option);
    switch (option->type) {
    case GV_OPTION_PORT:
        *(uint16_t *)field = (uint16_t)number;
        return is_whole(number);
    case GV_OPTION_COUNT:
    case GV_OPTION_LIMIT:
    case GV_OPTION_SIZE32:
        *(uint32_t *)field = (uint32_t)number;
        return is_whole(number);
    case GV_OPTION_SIZE:
    case GV_OPTION_MILLIS:
        *(uint64_t *)field = (uint64_t)number;
        return is_whole(number);
    case GV_OPTION_SECONDS:
        *(uint64_t *)field = (uint64_t)llround(number * 1000);
        if (number > 0 && *(uint64_t *)field == 0) {
            *(uint64_t *)field = 1; /* 0 has a meaning of its own */
        }
        return true;
    case GV_OPTION_REAL:
        *(double *)field = number;
        return true;
    case GV_OPTION_SWITCH:
    case GV_OPTION_TEXT:
    case GV_OPTION_LIST:
    case GV_OPTION_KEYS:
    case GV_OPTION_PREFILLS:
    case GV_OPTION_LEVEL:
    case GV_OPTION_KEY_FILE:
        break;
    }
    return false;
}

static const char *type_description(enum gv_option_type type)
{
    switch (type) {
    case GV_OPTION_PORT:
    case GV_OPTION_COUNT:
    case GV_OPTION_LIMIT:
        return "a whole number";
    case GV_OPTION_SIZE:
    case GV_OPTION_SIZE32:
        return "a size in bytes (64MiB is fine)";
    case GV_OPTION_SECONDS:
        return "a time in seconds (500ms is fine)";
    case GV_OPTION_MILLIS:
        return "a time in milliseconds";
    case GV_OPTION_REAL:
        return "a number";
    case GV_OPTION_SWITCH:
        return "true or false";
    case GV_OPTION_LEVEL:
        return "debug, info, warn or error";
    case GV_OPTION_TEXT:
    case GV_OPTION_LIST:
    case GV_OPTION_KEYS:
    case GV_OPTION_PREFILLS:
    case GV_OPTION_KEY_FILE:
        break;
    }
    return "a text";
}

static void set_number(struct gv_loading *loading, const struct gv_option *option,
                       const char *value, enum gv_option_origin origin, const char *named)
{
    double number = 0;
    char range[GV_OPTION_NAME_BYTES];
    gv_option_range(option, range);
    if (option->type == GV_OPTION_LIMIT && strcmp(value, "-1") == 0) {
        value = "0";
    }
    bool is_number = read_number(value, units_of(option->type), &number);
    if (is_number && origin == GV_ORIGIN_FLAG) { /* other routers have only flags */
        number = gv_compat_clamp(loading, option, number, named);
    }
    if (!is_number) {
        gv_config_error(loading, "%s: '%s' is not %s; allowed is %s", named, value,
                        type_description(option->type), range);
    } else if (number < option->least || number > option->most) {
        gv_config_error(loading, "%s: %s is out of range; allowed is %s", named, value, range);
    } else if (!store_number(loading->config, option, number)) {
        gv_config_error(loading, "%s: '%s' is not a whole number; allowed is %s", named, value,
                        range);
    }
}

/* ---- strings and lists ---- */

static void out_of_memory(struct gv_loading *loading)
{
    gv_config_error(loading, "out of memory");
}

static bool has_control(struct gv_slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] < 0x20 || text.data[i] == 0x7f) {
            return true;
        }
    }
    return false;
}

static void set_text(struct gv_loading *loading, const struct gv_option *option, const char *value,
                     const char *named)
{
    size_t len = strlen(value);
    bool is_none = len == 0 && option->is_secret; /* only the default may be empty */
    gv_config_forget_placeholder(loading, option);
    if (option->is_secret && len > 0 && !gv_config_accept_secret(loading, option, value, named)) {
        return;
    }
    if (!is_none && ((double)len < option->least || (double)len > option->most)) {
        char range[GV_OPTION_NAME_BYTES];
        gv_option_range(option, range);
        gv_config_error(loading, "%s: %zu bytes are %s; allowed is %s", named, len,
                        (double)len < option->least ? "too few" : "too many", range);
        return;
    }
    if (has_control(gv_slice_text(value))) {
        gv_config_error(loading, "%s: has a control character", named);
        return;
    }
    char *copy = gv_mem_copy_text(GV_MEM_GENERAL, value);
    if (copy == NULL) {
        out_of_memory(loading);
        return;
    }
    for (char *at = copy; option->is_word && *at != '\0'; at++) {
        *at = (char)tolower((unsigned char)*at);
    }
    char **field = field_of(loading->config, option);
    gv_mem_free(GV_MEM_GENERAL, *field);
    *field = copy;
    gv_key_sources_clear(loading->config, option);
}

static void clear_prefills(struct gv_config *config)
{
    for (size_t i = 0; i < config->prefill_count; i++) {
        gv_mem_free(GV_MEM_GENERAL, config->prefills[i].url);
    }
    gv_mem_free(GV_MEM_GENERAL, config->prefills);
    config->prefills = NULL;
    config->prefill_count = 0;
}

/* One error is enough, however many values there are. */
static void refuse_value(struct gv_loading *loading, const char *named, int most)
{
    if (!loading->has_full_list) {
        gv_config_error(loading, "%s: more than %d values", named, most);
    }
    loading->has_full_list = true;
}

void gv_config_add_text(struct gv_loading *loading, struct gv_config_list *list,
                        struct gv_slice text, const char *named)
{
    if (text.len == 0 || has_control(text)) {
        gv_config_error(loading, "%s: a value that is empty or has a control character", named);
        return;
    }
    bool has_keys = list == &loading->config->api_keys || list == &loading->config->tenant_api_keys;
    int most = has_keys ? GV_API_KEYS_MAX : GV_CONFIG_LIST_MAX;
    if (list->count == (size_t)most) {
        refuse_value(loading, named, most);
        return;
    }
    if (!gv_config_append(list, text)) {
        out_of_memory(loading);
    }
}

static void add_word(struct gv_loading *loading, const struct gv_option *option,
                     struct gv_slice word, const char *named)
{
    char path[PATH_MAX];
    if (gv_file_path_expand(loading, option, word, named, path)) {
        word = gv_slice_text(path);
    }
    gv_config_add_text(loading, field_of(loading->config, option), word, named);
}

/* Add the values of a list that is separated by commas, spaces or line ends. */
static void add_words(struct gv_loading *loading, const struct gv_option *option, const char *value,
                      const char *named)
{
    struct gv_config_list *list = field_of(loading->config, option);
    while (*value != '\0') {
        struct gv_slice word = gv_words_take(option, &value);
        if (word.len > 0) {
            add_word(loading, option, word, named);
        }
        if (gv_config_is_past_limit(loading)) {
            return;
        }
    }
    if (list->count == 0) {
        (void)gv_config_reject_blank(loading, option, "", named);
    }
}

/* Parse "URL", "URL 8998" or "URL none". */
static void add_prefill(struct gv_loading *loading, const char *value, const char *named)
{
    struct gv_config *config = loading->config;
    size_t len = strcspn(value, " \t");
    if (len == 0 || has_control(gv_slice_of(value, len))) {
        gv_config_error(loading, "%s: a value that is empty or has a control character", named);
        return;
    }
    const char *port_text = value + len + strspn(value + len, " \t");
    uint16_t port = 0;
    bool has_port = *port_text != '\0' && strcasecmp(port_text, "none") != 0;
    if (has_port && !gv_addr_parse_port(gv_slice_text(port_text), &port)) {
        gv_config_error(loading, "%s: bootstrap port '%s' is not 1..65535 or none", named,
                        port_text);
        return;
    }
    if (config->prefill_count == GV_CONFIG_LIST_MAX) {
        refuse_value(loading, named, GV_CONFIG_LIST_MAX);
        return;
    }
    struct gv_config_prefill *prefills = gv_mem_resize(
        GV_MEM_GENERAL, config->prefills, (config->prefill_count + 1) * sizeof *prefills);
    if (prefills != NULL) {
        config->prefills = prefills;
    }
    char *url = gv_mem_new(GV_MEM_GENERAL, len + 1);
    if (prefills == NULL || url == NULL) {
        gv_mem_free(GV_MEM_GENERAL, url);
        out_of_memory(loading);
        return;
    }
    memcpy(url, value, len);
    prefills[config->prefill_count++] =
        (struct gv_config_prefill){.url = url, .bootstrap_port = has_port ? (int32_t)port : -1};
}

/* Parse "URL 8998, URL none": several prefill workers in one environment variable. */
static void add_prefills(struct gv_loading *loading, const char *value, const char *named)
{
    while (*value != '\0' && !gv_config_is_past_limit(loading)) {
        char one[1024];
        value += strspn(value, ", \t\r\n");
        size_t len = strcspn(value, ",\n");
        struct gv_slice item = gv_words_unwrap(gv_variable_trim(gv_slice_of(value, len)));
        if (!gv_slice_copy_text(item, one, sizeof one)) {
            gv_config_error(loading, "%s: too long", named);
        } else if (item.len > 0) {
            add_prefill(loading, one, named);
        }
        value += len;
    }
}

/* ---- any option ---- */

void gv_config_clear(struct gv_loading *loading, const struct gv_option *option)
{
    if (option->type == GV_OPTION_PREFILLS) {
        clear_prefills(loading->config);
    } else if (option->type == GV_OPTION_LIST || option->type == GV_OPTION_KEYS) {
        gv_config_clear_list(field_of(loading->config, option));
        gv_key_sources_clear(loading->config, option);
    }
}

void gv_config_begin_list(struct gv_loading *loading, const struct gv_option *option,
                          enum gv_option_origin origin)
{
    if (loading->origins[gv_option_index(option)] == origin) {
        return;
    }
    loading->origins[gv_option_index(option)] = origin;
    gv_config_forget_placeholder(loading, option);
    gv_config_clear(loading, option);
}

void gv_config_add_item(struct gv_loading *loading, const struct gv_option *option,
                        const char *value, enum gv_option_origin origin, const char *named)
{
    if (gv_config_reject_blank(loading, option, value, named)) {
        return;
    }
    gv_config_begin_list(loading, option, origin);
    if (option->type == GV_OPTION_PREFILLS) {
        add_prefill(loading, value, named);
    } else if (option->type == GV_OPTION_KEYS) {
        gv_config_add_key(loading, option, value, named);
    } else {
        add_word(loading, option, gv_slice_text(value), named);
    }
}

static void set_switch(struct gv_loading *loading, const struct gv_option *option,
                       const char *value, const char *named)
{
    static const char *const words[][2] = {
        {"false", "true"}, {"0", "1"}, {"no", "yes"}, {"off", "on"}, {"n", "y"}};
    uint32_t *field = field_of(loading->config, option);
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        for (uint32_t is_on = 0; is_on < 2; is_on++) {
            if (strcasecmp(value, words[i][is_on]) == 0) {
                *field = is_on;
                return;
            }
        }
    }
    gv_config_error(loading, "%s: '%s' is not true or false", named, value);
}

static void set_value(struct gv_loading *loading, const struct gv_option *option, const char *value,
                      enum gv_option_origin origin, const char *named)
{
    if (origin != GV_ORIGIN_DEFAULT && gv_config_reject_blank(loading, option, value, named)) {
        return;
    }
    if (option->has_off && gv_switch_is_off(gv_slice_text(value))) {
        value = "off";
    } else if (option->on_text != NULL && gv_switch_is_on(gv_slice_text(value))) {
        value = option->on_text;
    }
    char path[PATH_MAX];
    if (option->type != GV_OPTION_LIST &&
        gv_file_path_expand(loading, option, gv_slice_text(value), named, path)) {
        value = path;
    }
    if (option->type != GV_OPTION_KEY_FILE) {
        gv_config_begin_list(loading, option, origin);
    }
    switch (option->type) {
    case GV_OPTION_SWITCH:
        set_switch(loading, option, value, named);
        return;
    case GV_OPTION_TEXT:
        set_text(loading, option, value, named);
        return;
    case GV_OPTION_LIST:
        add_words(loading, option, value, named);
        return;
    case GV_OPTION_KEYS:
        gv_config_add_key(loading, option, value, named);
        return;
    case GV_OPTION_PREFILLS:
        add_prefills(loading, value, named);
        return;
    case GV_OPTION_PORT:
    case GV_OPTION_COUNT:
    case GV_OPTION_LIMIT:
    case GV_OPTION_SIZE:
    case GV_OPTION_SIZE32:
    case GV_OPTION_SECONDS:
    case GV_OPTION_MILLIS:
    case GV_OPTION_REAL:
        set_number(loading, option, value, origin, named);
        return;
    case GV_OPTION_LEVEL:
        if (!gv_log_level_parse(value, field_of(loading->config, option))) {
            gv_config_error(loading, "%s: '%s' is not debug, info, warn or error", named, value);
        }
        return;
    case GV_OPTION_KEY_FILE:
        gv_config_read_keys(loading, option, value, origin, named);
        return;
    }
}

/* Quotes around a key stay and are reported, since they could belong to it. */
static struct gv_slice trim(const struct gv_option *option, const char *value,
                            enum gv_option_origin origin)
{
    bool is_key = option->is_secret && option->type != GV_OPTION_KEY_FILE;
    return origin == GV_ORIGIN_ENVIRONMENT && !is_key ? gv_variable_unquote(gv_slice_text(value))
                                                      : gv_variable_trim(gv_slice_text(value));
}

void gv_config_set(struct gv_loading *loading, const struct gv_option *option, const char *value,
                   enum gv_option_origin origin, const char *named)
{
    struct gv_slice trimmed = trim(option, value, origin);
    const char *meant = gv_compat_translate(loading, option, trimmed, named);
    if (meant != NULL) {
        set_value(loading, option, meant, origin, named);
        return;
    }
    if (trimmed.len == strlen(value)) {
        set_value(loading, option, value, origin, named);
        return;
    }
    char *copy = gv_mem_new(GV_MEM_GENERAL, trimmed.len + 1);
    if (copy == NULL) {
        out_of_memory(loading);
        return;
    }
    memcpy(copy, trimmed.data, trimmed.len);
    set_value(loading, option, copy, origin, named);
    explicit_bzero(copy, trimmed.len);
    gv_mem_free(GV_MEM_GENERAL, copy);
}

enum gv_err gv_config_set_defaults(struct gv_loading *loading)
{
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    for (size_t i = 0; i < count; i++) {
        if (table[i].type == GV_OPTION_TEXT || table[i].default_text[0] != '\0') {
            gv_config_set(loading, &table[i], table[i].default_text, GV_ORIGIN_DEFAULT,
                          table[i].name);
        }
    }
    loading->config->config_file = gv_mem_copy_text(GV_MEM_GENERAL, "");
    return loading->config->config_file == NULL || loading->is_bad ? GV_ENOMEM : GV_OK;
}

void gv_config_drop_tenants(struct gv_config *config)
{
    if (config->api_keys.count > 1) { /* the only one may be the key of workers */
        gv_config_clear_list(&config->api_keys);
    }
    gv_config_clear_list(&config->tenant_api_keys);
    gv_key_sources_clear(config, NULL);
    gv_config_clear_list(&config->tenant_rate_limits);
    gv_config_clear_list(&config->tenant_token_limits);
    gv_config_clear_list(&config->tenant_weights);
    gv_config_clear_list(&config->tenant_classes);
    gv_config_clear_list(&config->tenant_max_classes);
    gv_config_clear_list(&config->tenant_max_waits);
    gv_config_clear_list(&config->tenant_ttft_targets);
    gv_config_clear_list(&config->tenant_models);
    gv_mem_free(GV_MEM_GENERAL, config->allowlists);
    config->allowlists = NULL;
    config->allowlist_count = 0;
    gv_mem_free(GV_MEM_GENERAL, config->tenant_terms);
    config->tenant_terms = NULL;
    config->tenant_terms_count = 0;
    gv_mem_free(GV_MEM_GENERAL, config->limit_rules);
    config->limit_rules = NULL;
    config->limit_rule_count = 0;
}

void gv_config_deinit(struct gv_config *config)
{
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    for (size_t i = 0; i < count; i++) {
        if (table[i].type == GV_OPTION_TEXT) {
            gv_mem_free(GV_MEM_GENERAL, *(char **)field_of(config, &table[i]));
            *(char **)field_of(config, &table[i]) = NULL;
        } else if (table[i].type == GV_OPTION_LIST || table[i].type == GV_OPTION_KEYS) {
            gv_config_clear_list(field_of(config, &table[i]));
        }
    }
    clear_prefills(config);
    gv_config_drop_tenants(config);
    gv_providers_free(config->providers);
    config->providers = NULL;
    gv_mem_free(GV_MEM_GENERAL, config->config_file);
    config->config_file = NULL;
}
