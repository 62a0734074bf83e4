/*
 * key.c - the options that hold API keys: each key is checked where it is read, and all together
 * for keys that have two roles.
 */
#include "config/config_internal.h"
#include "config/key_sources.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/text.h"
#include "grapevine/config/control.h"
#include "grapevine/config/key_file.h"
#include "grapevine/config/tenant.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static_assert(GV_KEY_WHY_BYTES == GV_CONFIG_WHY_BYTES, "one buffer serves for both");

/* ---- the placeholder of --print-config ---- */

void gv_config_forget_placeholder(struct gv_loading *loading, const struct gv_option *option)
{
    char **place = &loading->placeholders[gv_option_index(option)];
    gv_mem_free(GV_MEM_GENERAL, *place);
    *place = NULL;
}

bool gv_config_take_placeholder(struct gv_loading *loading, const struct gv_option *option,
                                const char *value, const char *named)
{
    if (strcmp(value, GV_CONFIG_PLACEHOLDER) != 0) {
        return false;
    }
    gv_config_forget_placeholder(loading, option);
    char *place = gv_mem_copy_text(GV_MEM_GENERAL, named);
    loading->placeholders[gv_option_index(option)] = place;
    if (place == NULL) {
        gv_config_error(loading, "out of memory");
    }
    return true;
}

void gv_config_check_placeholders(struct gv_loading *loading)
{
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    for (size_t i = 0; i < count; i++) {
        if (loading->placeholders[i] != NULL) {
            gv_config_error(loading,
                            "%s: '%s' is what --print-config writes instead of a key; put the key "
                            "there, or remove the line and give --%s-file FILE",
                            loading->placeholders[i], GV_CONFIG_PLACEHOLDER, table[i].name);
            gv_config_forget_placeholder(loading, &table[i]);
        }
    }
}

/* ---- one key ---- */

/* Find the key behind the names in front of it. false: the value has another form; `form` is the
 * right one. */
static bool find_key(const struct gv_option *option, const char *value, struct gv_slice *key,
                     const char **form)
{
    char name[GV_TENANT_NAME_MAX];
    struct gv_control_key control;
    if (option->offset == offsetof(struct gv_config, tenant_api_keys)) {
        *form = "NAME:KEY, the name 1 to 63 of the letters a-z and A-Z, digits, '.', '_' and '-'; "
                "or NAME@KEY_NAME:KEY, with 1 to 31 of them as the name of the key";
        return gv_tenant_key_parse(value, name, key);
    }
    if (option->offset == offsetof(struct gv_config, control_keys)) {
        *form = "ID:NAME:ROLE:KEY, the role admin or user, the parts separated by colons alone";
        if (!gv_control_key_read(value, &control)) {
            return false;
        }
        *key = control.key; /* the names are only logged, and may be in any script */
        return gv_text_is_clean(control.id) && gv_text_is_clean(control.name);
    }
    *key = gv_slice_text(value);
    return true;
}

/* The length of the name in a line of a file of variables, such as API_KEY=..., or 0. A key in
 * base64 has letters in both cases, and its '=' only at the end. */
static size_t variable_name_len(struct gv_slice key)
{
    const char *text = (const char *)key.data;
    size_t upper_len = strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_");
    size_t lower_len = strspn(text, "abcdefghijklmnopqrstuvwxyz_");
    size_t len = upper_len > lower_len ? upper_len : lower_len;
    return len >= 3 && text[len] == '=' && key.len > len + 2 ? len : 0;
}

void gv_config_warn_of_key_form(struct gv_loading *loading, struct gv_slice key, const char *named)
{
    const char *text = (const char *)key.data;
    size_t name_len = variable_name_len(key);
    if (memchr(text, ',', key.len) != NULL) {
        gv_config_notice(loading,
                         "WARNING: %s: the key has a comma and is taken as one key; write several "
                         "keys into a key file, each on a line of its own",
                         named);
    } else if (name_len > 0) {
        gv_config_notice(loading,
                         "WARNING: %s: the key is taken with the '%.*s=' in front of it; write the "
                         "key alone",
                         named, (int)name_len, text);
    } else if (strchr("\"'", text[0]) != NULL || strchr("\"'", text[key.len - 1]) != NULL) {
        gv_config_notice(loading, "WARNING: %s: the key is taken with the quote at its edge",
                         named);
    } else if (key.len > 2 && text[key.len - 2] == '\\' &&
               strchr("nr", text[key.len - 1]) != NULL) {
        gv_config_notice(loading,
                         "WARNING: %s: the key is taken with the backslash and the letter at its "
                         "end; were they meant as a line end?",
                         named);
    }
}

bool gv_config_accept_secret(struct gv_loading *loading, const struct gv_option *option,
                             const char *value, const char *named)
{
    char why[GV_KEY_WHY_BYTES];
    struct gv_slice key = gv_slice_text(value);
    if (gv_config_take_placeholder(loading, option, value, named)) {
        return false;
    }
    if (gv_key_is_usable(key, why)) {
        gv_config_warn_of_key_form(loading, key, named);
        return true;
    }
    if (gv_key_is_quoted(key) || gv_key_is_unfilled(key)) {
        gv_config_error(loading, "%s: %s", named, why);
        return false;
    }
    gv_config_notice(loading, "WARNING: %s: %s; workers may refuse it", named, why);
    return true;
}

/* provider_dialects.c checks its parts, once the providers are known. */
static void add_provider_header(struct gv_loading *loading, const char *value, const char *named)
{
    if (strchr(value + strcspn(value, "="), ':') == NULL || strlen(value) > GV_API_KEY_BYTES_MAX) {
        gv_config_error(loading, "%s: write NAME=HEADER:VALUE in up to %d bytes", named,
                        GV_API_KEY_BYTES_MAX);
        return;
    }
    gv_config_add_text(loading, &loading->config->provider_headers, gv_slice_text(value), named);
}

void gv_config_add_key(struct gv_loading *loading, const struct gv_option *option,
                       const char *value, const char *named)
{
    char why[GV_KEY_WHY_BYTES];
    const char *form = "";
    struct gv_slice key = gv_slice_text(value);
    if (gv_config_take_placeholder(loading, option, value, named)) {
        return;
    }
    if (option->offset == offsetof(struct gv_config, otlp_headers)) {
        gv_config_add_otlp_header(loading, value, named);
    } else if (option->offset == offsetof(struct gv_config, provider_headers)) {
        add_provider_header(loading, value, named);
    } else if (key.len == 0 || key.len > GV_API_KEY_BYTES_MAX) {
        gv_config_error(loading, "%s: a key of %zu bytes; allowed is 1..%d", named, key.len,
                        GV_API_KEY_BYTES_MAX);
    } else if (gv_key_is_quoted(key)) {
        gv_config_error(loading, "%s: the key is in quotes; write it without them", named);
    } else if (!find_key(option, value, &key, &form)) {
        gv_config_error(loading, "%s: the value is not %s", named, form);
    } else if (!gv_key_is_usable(key, why)) {
        gv_config_error(loading, "%s: %s", named, why);
    } else {
        gv_config_warn_of_key_form(loading, key, named);
        gv_config_add_text(loading, (void *)((char *)loading->config + option->offset),
                           gv_slice_text(value), named);
        if (!gv_key_sources_add_key(loading->config, option, value, loading->is_in_watched_file)) {
            gv_config_error(loading, "out of memory");
        }
    }
}

void gv_config_read_keys(struct gv_loading *loading, const struct gv_option *option,
                         const char *path, enum gv_option_origin origin, const char *named)
{
    struct gv_key_file file;
    char why[GV_KEY_WHY_BYTES];
    if (!gv_key_file_open(path, &file, why)) {
        gv_config_error(loading, "%s: %s %s", named, path, why);
        return;
    }
    char name[GV_OPTION_NAME_BYTES]; /* "api-key" for "api-key-file" */
    (void)snprintf(name, sizeof name, "%s", option->name);
    name[strlen(name) - strlen("-file")] = '\0';
    const struct gv_option *target = gv_option_find(gv_slice_text(name));
    GV_ASSERT(target != NULL && target->offset == option->offset);
    size_t count = 0;
    const char *key;
    loading->is_in_watched_file = gv_key_sources_can_watch(path);
    while ((key = gv_key_file_next(&file)) != NULL) {
        char place[1200];
        (void)snprintf(place, sizeof place, "%.600s: %.500s:%u", named, path, (unsigned)file.line);
        count += 1;
        if (count > 1 && target->type != GV_OPTION_KEYS) {
            gv_config_error(loading, "%s: the file holds more than one key", place);
            break;
        }
        gv_config_set(loading, target, key, origin, place);
        if (gv_config_is_past_limit(loading)) {
            break;
        }
    }
    gv_key_file_close(&file);
    if (loading->is_in_watched_file && !gv_key_sources_add_file(loading->config, option, path)) {
        gv_config_error(loading, "out of memory");
    }
    loading->is_in_watched_file = false;
    if (count == 0 && loading->renewed == NULL) { /* A running node may lose its last key. */
        gv_config_error(loading, "%s: %s holds no key; add one, or remove the option", named, path);
    }
}

/* ---- one key, one role ---- */

enum role {
    ROLE_CLIENT = 0, /* --api-key */
    ROLE_TENANT,
    ROLE_USER, /* of the control plane */
    ROLE_ADMIN
};

struct holder {
    struct gv_slice key;  /* borrowed from the configuration */
    struct gv_slice name; /* of the tenant or operator; borrowed */
    enum role role;
};

static int by_key(const void *a, const void *b)
{
    const struct gv_slice *left = &((const struct holder *)a)->key;
    const struct gv_slice *right = &((const struct holder *)b)->key;
    if (left->len != right->len) {
        return left->len < right->len ? -1 : 1;
    }
    return memcmp(left->data, right->data, left->len);
}

static size_t list_holders(const struct gv_config *config, struct holder *holders)
{
    size_t count = 0;
    for (size_t i = 0; i < config->api_keys.count; i++) {
        holders[count++] = (struct holder){.key = gv_slice_text(config->api_keys.items[i]),
                                           .name = gv_slice_text(""),
                                           .role = ROLE_CLIENT};
    }
    for (size_t i = 0; i < config->tenant_api_keys.count; i++) {
        const char *item = config->tenant_api_keys.items[i];
        char name[GV_TENANT_NAME_MAX];
        struct gv_slice key;
        bool is_tenant = gv_tenant_key_parse(item, name, &key);
        GV_ASSERT(is_tenant);
        holders[count++] = (struct holder){
            .key = key, .name = gv_slice_of(item, strlen(name)), .role = ROLE_TENANT};
    }
    for (size_t i = 0; i < config->control_keys.count; i++) {
        struct gv_control_key control;
        bool is_control = gv_control_key_read(config->control_keys.items[i], &control);
        GV_ASSERT(is_control);
        holders[count++] =
            (struct holder){.key = control.key,
                            .name = control.id,
                            .role = control.role == GV_CONTROL_ADMIN ? ROLE_ADMIN : ROLE_USER};
    }
    return count;
}

static void describe(const struct holder *holder, char text[128])
{
    static const char *const around[][2] = {[ROLE_CLIENT] = {"--api-key", ""},
                                            [ROLE_TENANT] = {"tenant '", "'"},
                                            [ROLE_USER] = {"user '", "' of the control plane"},
                                            [ROLE_ADMIN] = {"admin '", "' of the control plane"}};
    int len = holder->name.len > 64 ? 64 : (int)holder->name.len;
    (void)snprintf(text, 128, "%s%.*s%s", around[holder->role][0], len,
                   (const char *)holder->name.data, around[holder->role][1]);
}

/* An engine must get no key that opens the admin API. */
static void check_worker_key(struct gv_loading *loading, const char *flag, const char *key)
{
    struct gv_control_key found;
    if (key != NULL &&
        gv_control_key_find(&loading->config->control_keys, gv_slice_text(key), &found)) {
        gv_config_error(loading,
                        "%s is the key of the operator '%.*s', and every engine would get it; give "
                        "the operator another key",
                        flag, found.id.len > 64 ? 64 : (int)found.id.len,
                        (const char *)found.id.data);
    }
}

void gv_config_check_roles(struct gv_loading *loading)
{
    const struct gv_config *config = loading->config;
    check_worker_key(loading, "--worker-api-key", config->worker_api_key);
    check_worker_key(loading, "--worker-admin-api-key", config->worker_admin_api_key);
    size_t count =
        config->api_keys.count + config->tenant_api_keys.count + config->control_keys.count;
    struct holder *holders = gv_mem_new(GV_MEM_GENERAL, count * sizeof *holders);
    if (holders == NULL) {
        gv_config_error(loading, "out of memory");
        return;
    }
    count = list_holders(config, holders);
    qsort(holders, count, sizeof *holders, by_key);
    for (size_t i = 1; i < count; i++) {
        const struct holder *one = &holders[i - 1];
        const struct holder *other = &holders[i];
        bool is_other_tenant =
            other->role == ROLE_TENANT && !gv_slice_equal(one->name, other->name);
        if (by_key(one, other) == 0 && (one->role != other->role || is_other_tenant)) {
            char first[128];
            char second[128];
            describe(one, first);
            describe(other, second);
            gv_config_error(loading,
                            "%s and %s have the same key, so it would have the rights of both; "
                            "give each a key of its own",
                            first, second);
        }
    }
    gv_mem_free(GV_MEM_GENERAL, holders);
}
