/* limit_rules.c - see limit_rules.h; and the checks of the options that it reads. */
#include "grapevine/config/limit_rules.h"

#include "config/lenient.h"
#include "config/limit_file.h"
#include "grapevine/base/map.h"
#include <math.h>
#include <stdlib.h>
#include <string.h>

#define MINUTE_MS         60000
#define RATE_WINDOW_S     10
#define RATE_WINDOW_MAX_S 86400

/* Ids of accounts travel between nodes, so this key and what is hashed must never change. */
static const uint64_t id_key[2] = {1, 1};

/* ---- lookup ---- */

/* The best rules of one tenant, by unit. */
struct match {
    const struct gv_limit_rule *all[GV_LIMIT_UNIT_COUNT];
    const struct gv_limit_rule *model[GV_LIMIT_UNIT_COUNT];
};

/* Sorting puts a prefix before what it begins, so the last rule that matches is the best. */
static struct match match_of(const struct gv_config *config, const char *tenant,
                             struct gv_slice model)
{
    const struct gv_limit_rule *rule = config->limit_rules;
    const struct gv_limit_rule *end = rule + config->limit_rule_count;
    for (const struct gv_limit_rule *high = end; rule < high;) {
        const struct gv_limit_rule *middle = rule + (high - rule) / 2;
        if (strcmp(middle->tenant, tenant) < 0) {
            rule = middle + 1;
        } else {
            high = middle;
        }
    }
    struct match match = {0};
    for (; rule < end && strcmp(rule->tenant, tenant) == 0; rule++) {
        if (rule->model[0] == '\0') {
            match.all[rule->unit] = rule;
        } else if (rule->is_prefix ? gv_slice_starts_with(model, rule->model)
                                   : gv_slice_is(model, rule->model)) {
            match.model[rule->unit] = rule;
        }
    }
    return match;
}

static void add_limit(struct gv_charge *charge, const struct gv_limit_rule *rule, uint64_t tenant)
{
    if (rule == NULL) {
        return;
    }
    struct gv_token_limit *limit = &charge->parts[charge->count++].limit;
    *limit = (struct gv_token_limit){
        .id = tenant ^ rule->salt,
        .most = rule->most,
        .window_ms = MINUTE_MS,
        .counts_tokens = rule->unit == GV_LIMIT_TOKENS,
    };
    if (rule->unit == GV_LIMIT_RATE) { /* the window grows until it holds whole requests */
        limit->most = ceil(rule->most * RATE_WINDOW_S);
        limit->window_ms =
            (uint32_t)round(fmin(limit->most / rule->most, RATE_WINDOW_MAX_S) * 1000);
    }
}

bool gv_limit_rules_use_rate_limiter(const struct gv_config *config)
{
    return config->tenant_rate_limits.count <= GV_TENANT_LIMITS_MAX;
}

void gv_limit_rules_find(const struct gv_config *config, struct gv_slice tenant,
                         struct gv_slice model, bool has_rate_limit, struct gv_charge *charge)
{
    charge->count = 0;
    if (config->limit_rule_count == 0 || tenant.len == 0) {
        return;
    }
    char name[GV_TENANT_NAME_MAX];
    struct match own = {0};
    if (gv_slice_copy_text(tenant, name, sizeof name)) {
        own = match_of(config, name, model);
    }
    struct match common = match_of(config, GV_LIMIT_DEFAULT, model);
    uint64_t id = gv_siphash(id_key, tenant);
    for (unsigned unit = 0; unit < GV_LIMIT_UNIT_COUNT; unit++) {
        if (own.all[unit] == NULL && !(unit == GV_LIMIT_RATE && has_rate_limit)) {
            own.all[unit] = common.all[unit];
            own.model[unit] = own.model[unit] != NULL ? own.model[unit] : common.model[unit];
        }
        add_limit(charge, own.all[unit], id);
        add_limit(charge, own.model[unit], id);
    }
}

bool gv_limit_rules_tokens(const struct gv_config *config, struct gv_slice tenant,
                           struct gv_token_limit *limit)
{
    struct gv_charge charge = {0};
    gv_limit_rules_find(config, tenant, gv_slice_text(""), false, &charge);
    *limit = charge.parts[0].limit;
    return limit->counts_tokens;
}

/* ---- checks ---- */

/* Parse "NAME=NUMBER" or, for tokens, "NAME:MODEL=NUMBER". */
static bool parse(const char *item, struct gv_limit_rule *rule)
{
    const char *mark = item + strcspn(item, ":=");
    const char *number = strrchr(item, '=');
    bool is_rate = rule->unit == GV_LIMIT_RATE;
    if (number == NULL || (is_rate && mark != number) ||
        !gv_tenant_number_parse(number + 1, is_rate ? GV_TENANT_RATE_MAX : GV_LIMIT_MOST,
                                &rule->most)) {
        return false;
    }
    if (item[0] == GV_LIMIT_DEFAULT[0] && mark == item + 1) {
        rule->tenant[0] = item[0];
    } else if (gv_tenant_split(item, *mark, rule->tenant) == NULL) {
        return false;
    }
    rule->is_prefix = mark == number || number[-1] == '*';
    if (mark == number) {
        return true;
    }
    size_t len = (size_t)(number - mark) - (rule->is_prefix ? 2 : 1);
    return *mark == ':' && len > 0 &&
           gv_slice_copy_text(gv_slice_of(mark + 1, len), rule->model, sizeof rule->model);
}

static void read_options(struct gv_loading *loading, struct gv_buf *rules)
{
    const struct gv_config *config = loading->config;
    for (size_t i = 0; i < config->tenant_token_limits.count; i++) {
        const char *item = config->tenant_token_limits.items[i];
        struct gv_limit_rule rule = {.unit = GV_LIMIT_TOKENS};
        if (!parse(item, &rule) || rule.most < 1) {
            gv_config_error(loading,
                            "--tenant-token-limit: '%s' is not NAME=TOKENS or NAME:MODEL=TOKENS "
                            "with 1 to %.0f tokens per minute",
                            item, GV_LIMIT_MOST);
        } else if (strcmp(rule.tenant, GV_LIMIT_DEFAULT) != 0 && !gv_tenant_can_be_named(config) &&
                   !gv_tenant_has_key(config, rule.tenant)) {
            gv_config_error(loading,
                            "--tenant-token-limit: no request can be of tenant '%s'; add "
                            "--tenant-api-keys %s:KEY, or --trust-tenant-header",
                            rule.tenant, rule.tenant);
        } else if (gv_limit_rules_add(loading, rules, &rule)) {
            gv_limit_rules_review(loading, "--tenant-token-limit", &rule, strrchr(item, '=') + 1);
        } else {
            return;
        }
    }
    for (size_t i = 0; i < config->tenant_rate_limits.count; i++) { /* check.c reports errors */
        struct gv_limit_rule rule = {.unit = GV_LIMIT_RATE};
        if (parse(config->tenant_rate_limits.items[i], &rule) &&
            !(gv_limit_rules_use_rate_limiter(config) && gv_tenant_has_key(config, rule.tenant)) &&
            !gv_limit_rules_add(loading, rules, &rule)) {
            return;
        }
    }
}

static int in_order(const void *left, const void *right)
{
    const struct gv_limit_rule *a = left;
    const struct gv_limit_rule *b = right;
    int order = strcmp(a->tenant, b->tenant);
    order = order != 0 ? order : strcmp(a->model, b->model);
    order = order != 0 ? order : (int)b->is_prefix - (int)a->is_prefix;
    return order != 0 ? order : (int)a->unit - (int)b->unit;
}

static void keep(struct gv_loading *loading, struct gv_slice bytes)
{
    struct gv_limit_rule *rules = gv_mem_new(GV_MEM_GENERAL, bytes.len);
    if (rules == NULL) {
        gv_config_error(loading, "out of memory");
        return;
    }
    size_t count = bytes.len / sizeof *rules;
    memcpy(rules, bytes.data, bytes.len);
    qsort(rules, count, sizeof *rules, in_order);
    for (struct gv_limit_rule *rule = rules; rule < rules + count; rule++) {
        const uint64_t key[2] = {rule->unit, 2 + (uint64_t)rule->is_prefix};
        rule->salt = gv_siphash(key, gv_slice_text(rule->model));
        if (rule > rules && in_order(rule - 1, rule) == 0) {
            gv_config_error(loading, "a limit of tenant '%s'%s%s is given twice", rule->tenant,
                            rule->model[0] != '\0' ? " for model " : "", rule->model);
        }
    }
    loading->config->limit_rules = rules;
    loading->config->limit_rule_count = count;
}

/* `owner` is the text of the file of limits, or NULL. */
static void make_rules(struct gv_loading *loading, void *owner)
{
    struct gv_config *config = loading->config;
    gv_mem_free(GV_MEM_GENERAL, config->limit_rules);
    config->limit_rules = NULL;
    config->limit_rule_count = 0;
    struct gv_buf rules;
    gv_buf_init(&rules, GV_MEM_GENERAL, GV_LIMIT_RULES_MAX * sizeof(struct gv_limit_rule));
    read_options(loading, &rules);
    if (owner != NULL) {
        gv_limit_file_parse(loading, gv_buf_slice(owner), &rules);
    }
    struct gv_slice bytes = gv_buf_slice(&rules);
    if (bytes.len > 0 && bytes.data != NULL) {
        keep(loading, bytes);
    }
    gv_buf_deinit(&rules);
}

/* SMG applies its default_policy to every caller. Here a plain key is also that of the admin API,
 * and all who have no tenant share one place in the queues, so they have no limits. */
static void warn_of_callers_without_limit(struct gv_loading *loading)
{
    const struct gv_config *config = loading->config;
    if (config->limit_rule_count == 0 || loading->is_bad) {
        return;
    }
    if (config->tenant_api_keys.count == 0 && !config->trust_tenant_header) {
        gv_config_notice(
            loading, "WARNING: the limits of tenants limit nobody, since no caller is a tenant; "
                     "unlike in SMG, neither default_policy nor '*' applies to an --api-key or to "
                     "callers without a key. Give each caller a key by --tenant-api-keys NAME:KEY");
    } else if (config->limit_file[0] != '\0' &&
               (config->api_keys.count > 0 || config->tenant_api_keys.count == 0)) {
        gv_config_notice(loading, "default_policy applies to tenants only; unlike in SMG, other "
                                  "callers, such as those with an --api-key, have no limit");
    }
}

void gv_config_check_limit_rules(struct gv_loading *loading)
{
    struct gv_config *config = loading->config;
    const struct gv_lenient_list lists[GV_LENIENT_LISTS_MAX] = {
        {&config->tenant_token_limits, "=:", GV_COMMAS_ARE_TEXT}};
    struct gv_buf text;
    bool has_file = config->limit_file[0] != '\0' && gv_limit_file_read(loading, &text);
    gv_lenient_check(loading, lists, make_rules, has_file ? &text : NULL);
    if (has_file) {
        gv_config_wipe_text(&text);
    }
    warn_of_callers_without_limit(loading);
}
