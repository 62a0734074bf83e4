/* tenant_models.c - see tenant_models.h; and the checks of --tenant-models. */
#include "grapevine/config/tenant_models.h"

#include "config/lenient.h"
#include "grapevine/base/mem.h"
#include "grapevine/config/limit_rules.h"
#include "grapevine/routing/workers/worker.h"
#include <stdlib.h>
#include <strings.h>

/* A row of config->allowlists. The texts follow the rows in the same allocation. */
struct gv_tenant_allowlist {
    struct gv_slice tenant;
    struct gv_allowlist list;
};

/* Take the text before the next comma off `*rest`, without the blanks around it. */
static bool next_pattern(struct gv_slice *rest, struct gv_slice *pattern)
{
    if (rest->len == 0) {
        return false;
    }
    const uint8_t *comma = memchr(rest->data, ',', rest->len);
    size_t len = comma != NULL ? (size_t)(comma - rest->data) : rest->len;
    *pattern = gv_slice_trim(gv_slice_of(rest->data, len));
    len += comma != NULL ? 1 : 0;
    *rest = gv_slice_of(rest->data + len, rest->len - len);
    return true;
}

/* ---- lookup ---- */

static int by_tenant(const void *left, const void *right)
{
    struct gv_slice a = ((const struct gv_tenant_allowlist *)left)->tenant;
    struct gv_slice b = ((const struct gv_tenant_allowlist *)right)->tenant;
    return a.len != b.len ? (a.len > b.len) - (a.len < b.len) : memcmp(a.data, b.data, a.len);
}

static const struct gv_tenant_allowlist *find_row(const struct gv_config *config,
                                                  struct gv_slice tenant)
{
    const struct gv_tenant_allowlist key = {.tenant = tenant};
    return config->allowlist_count == 0
               ? NULL
               : bsearch(&key, config->allowlists, config->allowlist_count, sizeof key, by_tenant);
}

struct gv_allowlist gv_allowlist_default(const struct gv_config *config)
{
    const struct gv_tenant_allowlist *row = find_row(config, gv_slice_text(GV_LIMIT_DEFAULT));
    bool has_lists = config->allowlist_count > 0;
    return row != NULL
               ? row->list
               : (struct gv_allowlist){.restricts_engines = has_lists, .is_missing = has_lists};
}

struct gv_allowlist gv_allowlist_of(const struct gv_config *config, struct gv_slice tenant)
{
    if (tenant.len == 0) {
        return (struct gv_allowlist){.has_all_providers = config->providers_without_tenant != 0};
    }
    const struct gv_tenant_allowlist *row = find_row(config, tenant);
    return row != NULL ? row->list : gv_allowlist_default(config);
}

struct gv_slice gv_allowlist_tenant(const struct gv_config *config, size_t index)
{
    return config->allowlists[index].tenant;
}

/* Does `name` have a path segment ".." that ends where the prefix of `stem` bytes does, or later?
 * An earlier one, slash included, is what the operator has written. */
static bool climbs_behind(struct gv_slice name, size_t stem)
{
    for (size_t end = stem < 2 ? 2 : stem; end <= name.len; end++) {
        if (memcmp(name.data + end - 2, "..", 2) == 0 && (end == 2 || name.data[end - 3] == '/') &&
            (end == name.len || name.data[end] == '/')) {
            return true;
        }
    }
    return false;
}

/* vLLM's LoRA resolvers join a name to a folder, where "acme-sql/../lab-secret" is "lab-secret". So
 * the star of a prefix never stands for a step up. */
static bool has_prefix(struct gv_slice name, struct gv_slice prefix)
{
    return prefix.len == 0 ||
           (prefix.len <= name.len && memcmp(prefix.data, name.data, prefix.len) == 0 &&
            !climbs_behind(name, prefix.len));
}

bool gv_allowlist_matches(const struct gv_allowlist *list, struct gv_slice name, size_t least_bytes)
{
    struct gv_slice pattern;
    for (struct gv_slice rest = list->patterns; next_pattern(&rest, &pattern);) {
        size_t stem = pattern.len - 1;
        bool matches =
            pattern.data[stem] != '*'
                ? gv_slice_equal(pattern, name)
                : stem >= least_bytes && has_prefix(name, gv_slice_of(pattern.data, stem));
        if (matches) {
            return true;
        }
    }
    return false;
}

bool gv_allowlist_has_provider_model(const struct gv_allowlist *list, struct gv_slice name)
{
    return list->has_all_providers || (list->is_own && gv_allowlist_matches(list, name, SIZE_MAX));
}

/* ---- reading the option ---- */

static bool is_pattern(struct gv_slice text)
{
    return text.len > 0 && text.len < GV_WORKER_MODEL_MAX &&
           memchr(text.data, '*', text.len - 1) == NULL && memchr(text.data, '=', text.len) == NULL;
}

/* Fill `row` with slices of `item`. */
static bool read_item(struct gv_loading *loading, const char *item, struct gv_tenant_allowlist *row)
{
    char name[GV_TENANT_NAME_MAX] = GV_LIMIT_DEFAULT;
    bool is_default = gv_slice_starts_with(gv_slice_text(item), GV_LIMIT_DEFAULT "=");
    const char *models = is_default ? item + 2 : gv_tenant_split(item, '=', name);
    bool is_valid = models != NULL;
    struct gv_slice pattern;
    for (struct gv_slice rest = gv_slice_text(is_valid ? models : "");
         is_valid && next_pattern(&rest, &pattern);) {
        is_valid = is_pattern(pattern);
    }
    if (!is_valid) {
        gv_config_error(loading,
                        "--tenant-models: '%.300s' is not TENANT=MODEL or TENANT=MODEL,MODEL, with "
                        "models of up to %d bytes that have no '=', and a '*' only at the end",
                        item, GV_WORKER_MODEL_MAX - 1);
        return false;
    }
    if (!is_default && !gv_tenant_can_be_named(loading->config) &&
        !gv_tenant_has_key(loading->config, name)) {
        gv_config_error(loading,
                        "--tenant-models: no request can be of tenant '%s'; add --tenant-api-keys "
                        "%s:KEY, or --trust-tenant-header",
                        name, name);
        return false;
    }
    row->tenant = gv_slice_of(item, strlen(name));
    row->list = (struct gv_allowlist){.patterns = gv_slice_text(models), .is_own = !is_default};
    return true;
}

/* Join the sorted rows of each tenant into one, whose texts are copied to `text`. Returns the
 * number of rows that are left. */
static size_t join_rows(struct gv_tenant_allowlist *rows, size_t count, uint8_t *text)
{
    size_t joined = 0;
    for (size_t i = 0; i < count; i++) {
        struct gv_tenant_allowlist item = rows[i];
        if (joined == 0 || by_tenant(&rows[joined - 1], &item) != 0) {
            memcpy(text, item.tenant.data, item.tenant.len);
            rows[joined].tenant = gv_slice_of(text, item.tenant.len);
            text += item.tenant.len;
            rows[joined++].list = (struct gv_allowlist){.patterns = gv_slice_of(text, 0),
                                                        .restricts_engines = true,
                                                        .is_own = item.list.is_own};
        }
        struct gv_allowlist *list = &rows[joined - 1].list;
        struct gv_slice pattern;
        while (next_pattern(&item.list.patterns, &pattern)) {
            memcpy(text, pattern.data, pattern.len);
            text[pattern.len] = ',';
            text += pattern.len + 1;
            list->patterns.len += pattern.len + 1;
            list->restricts_engines = list->restricts_engines && !gv_slice_is(pattern, "*");
        }
    }
    return joined;
}

/* ---- lists that are valid, but hardly what was meant ---- */

/* The names that a list of NAME=VALUE defines. They are sorted, since every model of every tenant
 * is looked up. */
struct defined_names {
    struct gv_slice *names; /* owned; the texts are borrowed */
    size_t count;
};

static int by_name_nocase(const void *left, const void *right)
{
    const struct gv_slice *a = left;
    const struct gv_slice *b = right;
    return a->len != b->len ? (a->len > b->len) - (a->len < b->len)
                            : strncasecmp((const char *)a->data, (const char *)b->data, a->len);
}

/* This refines by_name_nocase(), so one array can be searched in both ways. */
static int by_name(const void *left, const void *right)
{
    const struct gv_slice *a = left;
    const struct gv_slice *b = right;
    int order = by_name_nocase(a, b);
    return order != 0 ? order : memcmp(a->data, b->data, a->len);
}

/* An item whose value is its own name defines nothing. */
static struct defined_names sort_names(struct gv_loading *loading,
                                       const struct gv_config_list *list)
{
    struct defined_names defined = {
        .names = gv_mem_new(GV_MEM_GENERAL, (list->count + 1) * sizeof *defined.names)};
    if (defined.names == NULL) {
        gv_config_error(loading, "out of memory");
        return defined;
    }
    for (size_t i = 0; i < list->count; i++) {
        const char *item = list->items[i];
        struct gv_slice name = gv_slice_of(item, strcspn(item, "="));
        if (item[name.len] == '=' && !gv_slice_is(name, item + name.len + 1)) {
            defined.names[defined.count++] = name;
        }
    }
    qsort(defined.names, defined.count, sizeof *defined.names, by_name);
    return defined;
}

static bool defines(const struct defined_names *defined, struct gv_slice name,
                    int (*compare)(const void *, const void *))
{
    return defined->count > 0 &&
           bsearch(&name, defined->names, defined->count, sizeof name, compare) != NULL;
}

/* Returns whether there was something to warn of. */
static bool review_spelling(struct gv_loading *loading, const struct gv_tenant_allowlist *row,
                            const struct defined_names *provided)
{
    struct gv_slice name;
    for (struct gv_slice rest = row->list.patterns; next_pattern(&rest, &name);) {
        bool is_suspect = defines(provided, name, by_name_nocase)
                              ? !defines(provided, name, by_name)
                              : gv_lenient_find_oddity(name) != NULL;
        if (is_suspect && gv_lenient_warn_of_model(loading, "--tenant-models", name)) {
            return true;
        }
    }
    return false;
}

/* Returns whether there was something to warn of. */
static bool review_row(struct gv_loading *loading, const struct gv_tenant_allowlist *row,
                       const struct defined_names *provided, const struct defined_names *aliases)
{
    bool has_only_providers = row->list.patterns.len > 0;
    struct gv_slice name;
    for (struct gv_slice rest = row->list.patterns; next_pattern(&rest, &name);) {
        bool is_provided = defines(provided, name, by_name);
        const char *fault = NULL;
        if (is_provided && !row->list.is_own) {
            fault = "a provider's model, which the default list gives to nobody; name each tenant";
        } else if (defines(aliases, name, by_name)) {
            fault = "an alias; name the model that it leads to";
        }
        if (fault != NULL) {
            gv_config_notice(loading, "WARNING: --tenant-models: '%.*s' is %s", (int)name.len,
                             (const char *)name.data, fault);
            return true;
        }
        has_only_providers = has_only_providers && is_provided;
    }
    if (has_only_providers) {
        gv_config_notice(loading,
                         "--tenant-models: tenant '%.*s' may use providers, but no model of the "
                         "engines; the model * adds all of those",
                         (int)row->tenant.len, (const char *)row->tenant.data);
    }
    return has_only_providers;
}

static void review_unlisted(struct gv_loading *loading)
{
    const struct gv_config *config = loading->config;
    char name[GV_TENANT_NAME_MAX];
    struct gv_slice key;
    for (size_t i = 0; i < config->tenant_api_keys.count; i++) {
        if (gv_tenant_key_parse(config->tenant_api_keys.items[i], name, &key) &&
            find_row(config, gv_slice_text(name)) == NULL) {
            gv_config_notice(loading,
                             "WARNING: --tenant-models: tenant '%s' has no list, and so no model; "
                             "add %s=MODEL, or '*=MODEL' for all such tenants",
                             name, name);
            return;
        }
    }
    if (gv_tenant_can_be_named(config)) {
        gv_config_notice(loading, "--tenant-models: a tenant without a list gets no model; "
                                  "'*=MODEL' gives such tenants a list");
    }
}

/* One message of each sort is enough where thousands of lists come from one template. */
static void review(struct gv_loading *loading)
{
    const struct gv_config *config = loading->config;
    struct defined_names provided = sort_names(loading, &config->provider_models);
    struct defined_names aliases = sort_names(loading, &config->model_aliases);
    bool has_warned = false;
    bool is_misspelt = false;
    for (size_t i = 0; i < config->allowlist_count; i++) {
        is_misspelt = is_misspelt || review_spelling(loading, &config->allowlists[i], &provided);
        has_warned = has_warned || review_row(loading, &config->allowlists[i], &provided, &aliases);
    }
    gv_mem_free(GV_MEM_GENERAL, provided.names);
    gv_mem_free(GV_MEM_GENERAL, aliases.names);
    if (config->tenant_api_keys.count == 0 && !config->trust_tenant_header) {
        gv_config_notice(loading, "WARNING: --tenant-models restricts nobody, since no caller is a "
                                  "tenant. Give each caller a key by --tenant-api-keys NAME:KEY");
    } else if (gv_allowlist_default(config).is_missing) {
        review_unlisted(loading);
    }
}

static void make_rows(struct gv_loading *loading, void *unused)
{
    (void)unused;
    struct gv_config *config = loading->config;
    const struct gv_config_list *items = &config->tenant_models;
    size_t bytes = items->count * sizeof *config->allowlists;
    for (size_t i = 0; i < items->count; i++) {
        bytes += strlen(items->items[i]); /* the last comma takes the room of the '=' */
    }
    gv_mem_free(GV_MEM_GENERAL, config->allowlists);
    struct gv_tenant_allowlist *rows = gv_mem_new(GV_MEM_GENERAL, bytes);
    config->allowlists = rows;
    config->allowlist_count = 0;
    if (rows == NULL) {
        gv_config_error(loading, "out of memory");
        return;
    }
    for (size_t i = 0; i < items->count; i++) {
        if (!read_item(loading, items->items[i], &rows[i])) {
            return;
        }
    }
    qsort(rows, items->count, sizeof *rows, by_tenant);
    config->allowlist_count = join_rows(rows, items->count, (uint8_t *)(rows + items->count));
}

void gv_config_check_tenant_models(struct gv_loading *loading)
{
    struct gv_config *config = loading->config;
    if (config->tenant_models.count == 0) {
        if (config->provider_models.count > 0 && !config->providers_without_tenant) {
            gv_config_notice(loading, "WARNING: nobody may use the providers; add --tenant-models "
                                      "TENANT=MODEL, or --allow-providers-without-tenant");
        }
        return;
    }
    const struct gv_lenient_list lists[GV_LENIENT_LISTS_MAX] = {
        {&config->tenant_models, "=", GV_COMMAS_MAKE_LIST}};
    gv_lenient_check(loading, lists, make_rows, NULL);
    if (config->allowlist_count > 0) {
        review(loading);
    }
}
