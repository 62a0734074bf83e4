/* terms.c - see terms.h; and the checks of the options that it reads. */
#include "grapevine/config/terms.h"

#include "config/config_internal.h"
#include "grapevine/base/mem.h"
#include "grapevine/config/tenant.h"
#include <math.h>
#include <stdlib.h>
#include <string.h>

#define CLASSES "system, interactive, default or bulk"

enum gv_priority gv_terms_class(struct gv_slice name)
{
    enum gv_priority found = 0;
    while (found < GV_PRIORITY_COUNT &&
           !gv_slice_equal_nocase(name, gv_slice_text(gv_priority_name(found)))) {
        found++;
    }
    return found;
}

enum gv_priority gv_terms_objective(const struct gv_config *config, struct gv_slice name)
{
    for (size_t i = 0; i < config->objectives.count; i++) {
        const char *item = config->objectives.items[i];
        size_t len = strcspn(item, "=");
        if (gv_slice_equal(name, gv_slice_of(item, len))) {
            return gv_terms_class(gv_slice_text(item + len + 1));
        }
    }
    return gv_terms_class(name);
}

/* A tenant that could raise its own class would escape from its share. */
enum gv_priority gv_terms_max_class(const struct gv_config *config, bool is_tenant)
{
    const char *name = config->max_class;
    if (name == NULL || name[0] == '\0' || strcmp(name, "auto") == 0) {
        return is_tenant ? GV_PRIORITY_DEFAULT : GV_PRIORITY_INTERACTIVE;
    }
    enum gv_priority named = gv_terms_class(gv_slice_text(name));
    return named < GV_PRIORITY_COUNT ? named : GV_PRIORITY_DEFAULT;
}

static int by_name(const void *name, const void *terms)
{
    return strcmp(name, ((const struct gv_tenant_terms *)terms)->name);
}

const struct gv_tenant_terms *gv_terms_find(const struct gv_config *config, struct gv_slice name)
{
    char text[GV_TENANT_NAME_MAX];
    if (config->tenant_terms_count == 0 || !gv_slice_copy_text(name, text, sizeof text)) {
        return NULL;
    }
    return bsearch(text, config->tenant_terms, config->tenant_terms_count,
                   sizeof *config->tenant_terms, by_name);
}

/* The group in an item "*=GROUP"; NULL: the item has another form. */
static const char *default_group_in(const char *item)
{
    return item[0] == '*' && item[1] == '=' ? item + 2 : NULL;
}

static const char *default_group(const struct gv_config *config)
{
    const char *group = NULL;
    for (size_t i = 0; i < config->tenant_cache_groups.count && group == NULL; i++) {
        group = default_group_in(config->tenant_cache_groups.items[i]);
    }
    return group != NULL ? group : "";
}

struct gv_slice gv_terms_cache_group(const struct gv_config *config, struct gv_slice tenant)
{
    const struct gv_tenant_terms *terms = gv_terms_find(config, tenant);
    bool has_own = terms != NULL && terms->cache_group[0] != '\0';
    return gv_slice_text(has_own ? terms->cache_group : default_group(config));
}

bool gv_terms_shares_id(const struct gv_config *config, struct gv_slice id)
{
    for (size_t i = 0; i < config->tenant_shared_ids.count; i++) {
        struct gv_slice item = gv_slice_text(config->tenant_shared_ids.items[i]);
        bool is_prefix = item.data[item.len - 1] == '*';
        item.len -= is_prefix ? 1 : 0;
        if (gv_slice_equal(item,
                           is_prefix && id.len > item.len ? gv_slice_of(id.data, item.len) : id)) {
            return true;
        }
    }
    return false;
}

/* ---- checks ---- */

static bool read_weight(const char *text, struct gv_tenant_terms *terms, bool *was_given)
{
    *was_given = terms->weight > 0;
    return gv_tenant_number_parse(text, GV_TERMS_WEIGHT_MAX, &terms->weight) &&
           terms->weight >= GV_TERMS_WEIGHT_MIN;
}

/* The highest classes have been read by now. */
static bool read_usual_class(const char *text, struct gv_tenant_terms *terms, bool *was_given)
{
    *was_given = terms->usual_class < GV_PRIORITY_COUNT;
    terms->usual_class = gv_terms_class(gv_slice_text(text));
    return terms->usual_class < GV_PRIORITY_COUNT &&
           (terms->max_class == GV_PRIORITY_COUNT || terms->usual_class >= terms->max_class);
}

static bool read_max_class(const char *text, struct gv_tenant_terms *terms, bool *was_given)
{
    *was_given = terms->max_class < GV_PRIORITY_COUNT;
    terms->max_class = gv_terms_class(gv_slice_text(text));
    return terms->max_class < GV_PRIORITY_COUNT;
}

static bool read_time(const char *text, double most_s, double *seconds)
{
    return gv_tenant_number_parse(text, most_s, seconds) ||
           (gv_config_read_seconds(text, seconds) && *seconds > 0 && *seconds <= most_s);
}

static bool read_wait(const char *text, struct gv_tenant_terms *terms, bool *was_given)
{
    double seconds = 0;
    bool is_read = read_time(text, GV_TERMS_WAIT_MAX_S, &seconds);
    *was_given = terms->max_wait_ms > 0;
    terms->max_wait_ms = is_read ? (uint64_t)ceil(seconds * 1000) : 0;
    return is_read;
}

static bool read_target(const char *text, struct gv_tenant_terms *terms, bool *was_given)
{
    double seconds = 0;
    bool is_read = read_time(text, GV_TTFT_TARGET_MAX_MS / 1000.0, &seconds);
    *was_given = terms->ttft_target_ms > 0;
    terms->ttft_target_ms = is_read ? (uint32_t)fmax(round(seconds * 1000), 1) : 0;
    return is_read;
}

static bool read_group(const char *text, struct gv_tenant_terms *terms, bool *was_given)
{
    *was_given = terms->cache_group[0] != '\0';
    return text[0] != '\0' && strpbrk(text, ",= *") == NULL &&
           gv_slice_copy_text(gv_slice_text(text), terms->cache_group, sizeof terms->cache_group);
}

/* An option that gives one of the terms. */
struct column {
    const char *flag;
    const struct gv_config_list *list;
    bool (*read)(const char *text, struct gv_tenant_terms *terms, bool *was_given);
    const char *form;
    struct gv_tenant_terms *others; /* receives the item "*=VALUE"; NULL: there may be none */
};

/* Make one row for each tenant that the columns name, sorted; the table has room for all items. */
static void list_tenants(struct gv_config *config, const struct column *column,
                         const struct column *end)
{
    struct gv_tenant_terms *terms = config->tenant_terms;
    size_t count = 0;
    for (; column < end; column++) {
        for (size_t i = 0; i < column->list->count; i++) {
            terms[count].usual_class = GV_PRIORITY_COUNT;
            terms[count].max_class = GV_PRIORITY_COUNT;
            count += gv_tenant_split(column->list->items[i], '=', terms[count].name) != NULL;
        }
    }
    qsort(terms, count, sizeof *terms, by_name); /* a row begins with its name */
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || by_name(terms[i].name, &terms[config->tenant_terms_count - 1]) != 0) {
            terms[config->tenant_terms_count++] = terms[i];
        }
    }
}

static struct gv_tenant_terms *open_terms(struct gv_config *config, const char *name)
{
    return bsearch(name, config->tenant_terms, config->tenant_terms_count,
                   sizeof *config->tenant_terms, by_name);
}

static void read_item(struct gv_loading *loading, const struct column *column, const char *item)
{
    struct gv_config *config = loading->config;
    char name[GV_TENANT_NAME_MAX] = "*";
    bool was_given = false;
    bool is_default = column->others != NULL && default_group_in(item) != NULL;
    const char *text = is_default ? default_group_in(item) : gv_tenant_split(item, '=', name);
    if (text == NULL ||
        !column->read(text, is_default ? column->others : open_terms(config, name), &was_given)) {
        gv_config_error(loading, "%s: '%s' is not %s", column->flag, item, column->form);
    } else if (was_given) {
        gv_config_error(loading, "%s: '%s' is given twice", column->flag, name);
    } else if (!is_default && !gv_tenant_can_be_named(config) && !gv_tenant_has_key(config, name)) {
        gv_config_error(loading,
                        "%s: no request can be of tenant '%s'; add --tenant-api-keys %s:KEY, or "
                        "--trust-tenant-header",
                        column->flag, name, name);
    }
}

static bool is_short_enough(struct gv_loading *loading, const char *flag,
                            const struct gv_config_list *list)
{
    if (list->count > GV_TERMS_ITEMS_MAX) {
        gv_config_error(loading, "%s: %zu values; allowed are %u", flag, list->count,
                        GV_TERMS_ITEMS_MAX);
    }
    return list->count <= GV_TERMS_ITEMS_MAX;
}

static void check_tenants(struct gv_loading *loading)
{
    struct gv_config *config = loading->config;
    struct gv_tenant_terms others = {};
    const struct column columns[] = {
        {"--tenant-weight", &config->tenant_weights, read_weight,
         "NAME=WEIGHT with a weight from 0.001 to 1000", NULL},
        {"--tenant-max-class", &config->tenant_max_classes, read_max_class,
         "NAME=CLASS with the class " CLASSES, NULL},
        {"--tenant-class", &config->tenant_classes, read_usual_class,
         "NAME=CLASS with the class " CLASSES ", and none above the tenant's --tenant-max-class",
         NULL},
        {"--tenant-max-wait-secs", &config->tenant_max_waits, read_wait,
         "NAME=SECONDS with a time above 0 and up to a week, such as chat=30 or chat=5m", NULL},
        {"--tenant-ttft-target-secs", &config->tenant_ttft_targets, read_target,
         "NAME=SECONDS with a time above 0 and up to an hour, such as chat=2 or chat=500ms", NULL},
        {"--tenant-cache-group", &config->tenant_cache_groups, read_group,
         "NAME=GROUP with one tenant and one group of up to 63 bytes, such as ci=staff", &others},
    };
    const struct column *end = columns + sizeof columns / sizeof columns[0];
    size_t count = 0;
    for (const struct column *column = columns; column < end; column++) {
        count += column->list->count;
    }
    if (count == 0) {
        return;
    }
    config->tenant_terms = gv_mem_new(GV_MEM_GENERAL, count * sizeof *config->tenant_terms);
    if (config->tenant_terms == NULL) {
        gv_config_error(loading, "out of memory");
        return;
    }
    list_tenants(config, columns, end);
    for (const struct column *column = columns; column < end; column++) {
        for (size_t i = 0; i < column->list->count; i++) {
            read_item(loading, column, column->list->items[i]);
        }
    }
}

static void check_objectives(struct gv_loading *loading)
{
    const struct gv_config_list *list = &loading->config->objectives;
    size_t count = is_short_enough(loading, "--objective-class", list) ? list->count : 0;
    for (size_t i = 0; i < count; i++) {
        const char *mark = strchr(list->items[i], '=');
        if (mark == NULL || mark == list->items[i] ||
            gv_terms_class(gv_slice_text(mark + 1)) == GV_PRIORITY_COUNT) {
            gv_config_error(loading,
                            "--objective-class: '%s' is not NAME=CLASS with the class " CLASSES,
                            list->items[i]);
        }
    }
}

void gv_config_check_terms(struct gv_loading *loading)
{
    struct gv_config *config = loading->config;
    /* RL frameworks abort at the engines, which does not reach requests that wait in a node. They
     * also pause engines, and a paused SGLang looks frozen. */
    gv_compat_apply(loading,
                    config->enable_rl ? "admission=off;worker-freeze-timeout-secs=0" : NULL);
    config->admission_off = gv_config_is_off(loading, "admission", config->admission);
    config->rank_routing_off = gv_config_is_off(loading, "rank-routing", config->rank_routing);
    /* No error, because 0.7.0 starts with any value, also under SMG's name of this option. */
    if (config->max_class[0] != '\0' && strcmp(config->max_class, "auto") != 0 &&
        gv_terms_class(gv_slice_text(config->max_class)) == GV_PRIORITY_COUNT) {
        gv_config_notice(loading,
                         "WARNING: --max-class: '%s' is taken as default; a class is " CLASSES,
                         config->max_class);
    }
    if (config->tenant_headers.count > 0 && !config->trust_tenant_header) {
        gv_config_notice(loading,
                         "--tenant-header-name has no effect without --trust-tenant-header");
    }
    check_objectives(loading);
    check_tenants(loading);
}
