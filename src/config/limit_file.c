/* limit_file.c - see limit_file.h. docs/serve/rate-limits.md has an example of the file. */
#include "config/limit_file.h"

#include "config/yaml_cause.h"
#include "grapevine/base/map.h"
#include "grapevine/config/text_file.h"
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <yaml.h>

#define BRACKETS_MAX  64
#define WARNINGS_MAX  10
#define WARNING_BYTES 1024
#define DIGITS        "0123456789"
/* Of a YAML document with GV_LIMIT_RULES_MAX limits. An entry has two, in at most 13 nodes. */
#define NODES_MAX (7 * GV_LIMIT_RULES_MAX)

struct reading {
    struct gv_loading *loading;
    struct gv_buf *rules;
    struct gv_slice text; /* borrowed; the whole file */
    size_t fed_bytes;     /* of `text`, to the parser */
    yaml_document_t document;
    bool is_too_long; /* the document has more than NODES_MAX nodes */
    bool has_default; /* an earlier document had the default_policy */
};

static void report_overflow(struct gv_loading *loading, enum gv_err err)
{
    gv_config_error(loading, "the limits of tenants do not fit: %s; allowed are %d",
                    gv_err_text(err), GV_LIMIT_RULES_MAX);
}

bool gv_limit_rules_add(struct gv_loading *loading, struct gv_buf *rules,
                        const struct gv_limit_rule *rule)
{
    enum gv_err err = gv_buf_append(rules, gv_slice_of((const char *)rule, sizeof *rule));
    if (err != GV_OK) {
        report_overflow(loading, err);
    }
    return err == GV_OK;
}

void gv_limit_rules_warn(struct gv_loading *loading, const char *format, ...)
{
    char text[WARNING_BYTES];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    loading->limit_warning_count += 1;
    if (loading->limit_warning_count <= WARNINGS_MAX) {
        gv_config_notice(loading, "WARNING: %s", text);
    } else if (loading->limit_warning_count == WARNINGS_MAX + 1) {
        gv_config_notice(loading, "WARNING: further warnings about limits are left out");
    }
}

/* In many languages "50.000" is fifty thousand. */
static bool looks_like_thousands(const char *number)
{
    size_t len = strspn(number, DIGITS);
    return number[0] != '0' && len <= 3 && number[len] == '.' &&
           strspn(number + len + 1, DIGITS) == 3 && number[len + 4] == '\0';
}

void gv_limit_rules_review(struct gv_loading *loading, const char *where,
                           const struct gv_limit_rule *rule, const char *number)
{
    if (looks_like_thousands(number)) {
        gv_limit_rules_warn(loading, "%s: '%s' is a limit of %g; write thousands without a point",
                            where, number, rule->most);
    }
    if (rule->unit == GV_LIMIT_TOKENS && strchr(rule->model, '*') != NULL) {
        gv_limit_rules_warn(
            loading,
            "%s: the '*' in '%s' matches only itself; give a model's whole name, or "
            "a prefix",
            where, rule->model);
    }
}

static const char *place_of(const struct reading *reading, yaml_mark_t mark,
                            char text[WARNING_BYTES])
{
    (void)snprintf(text, WARNING_BYTES, "--tenant-rate-limit-config: %.500s:%zu",
                   reading->loading->config->limit_file, mark.line + 1);
    return text;
}

static bool fail(struct reading *reading, yaml_mark_t where, const char *what, const char *more)
{
    char place[WARNING_BYTES];
    const char *cause = gv_yaml_cause_at(reading->text, where);
    gv_config_error(reading->loading, "%s: %s%s%s%s", place_of(reading, where, place), what, more,
                    cause != NULL ? "; " : "", cause != NULL ? cause : "");
    return false;
}

static const char *text_of(const yaml_node_t *node)
{
    bool is_text = node != NULL && node->type == YAML_SCALAR_NODE;
    return is_text ? (const char *)node->data.scalar.value : "";
}

/* Find the members of a mapping. `names` ends with NULL; any other member is an error. */
static bool read_members(struct reading *reading, const yaml_node_t *node, const char *const *names,
                         const yaml_node_t **values)
{
    if (node->type != YAML_MAPPING_NODE) {
        return fail(reading, node->start_mark, "expected a mapping with ", names[0]);
    }
    for (const yaml_node_pair_t *pair = node->data.mapping.pairs.start;
         pair < node->data.mapping.pairs.top; pair++) {
        const yaml_node_t *key = yaml_document_get_node(&reading->document, pair->key);
        size_t i = 0;
        while (names[i] != NULL && strcmp(names[i], text_of(key)) != 0) {
            i++;
        }
        if (names[i] == NULL || values[i] != NULL) {
            return fail(reading, key->start_mark, "unknown or repeated key ", text_of(key));
        }
        values[i] = yaml_document_get_node(&reading->document, pair->value);
    }
    return true;
}

/* Add `rule` for the tokens and the requests that are the first two `values` of `node`. */
static bool add_both(struct reading *reading, const yaml_node_t *node,
                     const yaml_node_t *const *values, struct gv_limit_rule rule)
{
    for (rule.unit = GV_LIMIT_TOKENS; rule.unit <= GV_LIMIT_REQUESTS; rule.unit++) {
        if (!gv_tenant_number_parse(text_of(values[rule.unit]), GV_LIMIT_MOST, &rule.most)) {
            return fail(reading, node->start_mark, "a number above 0 is needed as ",
                        rule.unit == GV_LIMIT_TOKENS ? "tokens_per_minute" : "requests_per_minute");
        }
        char place[WARNING_BYTES];
        gv_limit_rules_review(reading->loading, place_of(reading, node->start_mark, place), &rule,
                              text_of(values[rule.unit]));
        if (!gv_limit_rules_add(reading->loading, reading->rules, &rule)) {
            return false;
        }
    }
    return true;
}

typedef bool (*item_fn)(struct reading *reading, const yaml_node_t *node,
                        struct gv_limit_rule rule);

static bool read_list(struct reading *reading, const yaml_node_t *list, item_fn read_item,
                      struct gv_limit_rule rule)
{
    if (list == NULL || (list->type == YAML_SCALAR_NODE && text_of(list)[0] == '\0')) {
        return true;
    }
    if (list->type != YAML_SEQUENCE_NODE) {
        return fail(reading, list->start_mark, "expected a list", "");
    }
    const yaml_node_item_t *item = list->data.sequence.items.start;
    while (item < list->data.sequence.items.top &&
           read_item(reading, yaml_document_get_node(&reading->document, *item), rule)) {
        item++;
    }
    return item == list->data.sequence.items.top;
}

static bool read_model_rule(struct reading *reading, const yaml_node_t *node,
                            struct gv_limit_rule rule)
{
    static const char *const names[] = {"tokens_per_minute", "requests_per_minute", "matcher",
                                        "rule_id", NULL};
    static const char *const matcher_names[] = {"type", "value", NULL};
    const yaml_node_t *values[5] = {0};
    const yaml_node_t *matcher[3] = {0};
    if (!read_members(reading, node, names, values) ||
        (values[2] != NULL && !read_members(reading, values[2], matcher_names, matcher))) {
        return false;
    }
    rule.is_prefix = strcmp(text_of(matcher[0]), "prefix") == 0;
    if ((!rule.is_prefix && strcmp(text_of(matcher[0]), "exact") != 0) ||
        !gv_slice_copy_text(gv_slice_text(text_of(matcher[1])), rule.model, sizeof rule.model) ||
        rule.model[0] == '\0') {
        return fail(reading, node->start_mark,
                    "a rule needs a matcher with the type exact or prefix, and a value", "");
    }
    char *last = rule.model + strlen(rule.model) - 1;
    if (reading->loading->is_lenient && rule.is_prefix && *last == '*') {
        *last = '\0'; /* as a prefix is written in --tenant-token-limit */
    }
    return add_both(reading, node, values, rule);
}

/* A tenant has one name here, whether it comes from a key or from a header. */
static bool read_tenant_key(const char *key, char name[GV_TENANT_NAME_MAX])
{
    struct gv_slice text = gv_slice_text(key);
    return (gv_slice_starts_with(text, "auth:") || gv_slice_starts_with(text, "header:")) &&
           gv_slice_copy_text(gv_slice_text(strchr(key, ':') + 1), name, GV_TENANT_NAME_MAX) &&
           name[0] != '\0' && strcmp(name, GV_LIMIT_DEFAULT) != 0;
}

/* The key of a tenant whose name differs from `name` only in case; NULL: there is none. */
static const char *find_similar_tenant(const struct gv_config *config, const char *name)
{
    for (size_t i = 0; i < config->tenant_api_keys.count; i++) {
        const char *item = config->tenant_api_keys.items[i];
        if (strcspn(item, "@:") == strlen(name) && strncasecmp(item, name, strlen(name)) == 0) {
            return item;
        }
    }
    return NULL;
}

/* It is no error, since a file may list tenants whose keys come later. */
static void warn_of_unknown_tenant(struct reading *reading, const yaml_node_t *key,
                                   const char *name)
{
    struct gv_loading *loading = reading->loading;
    const struct gv_config *config = loading->config;
    bool is_by_header = config->trust_tenant_header && strncmp(text_of(key), "header:", 7) == 0;
    if (is_by_header || config->trusted_peers.count > 0 ||
        loading->limit_warning_count > WARNINGS_MAX || gv_tenant_has_key(config, name)) {
        return;
    }
    char place[WARNING_BYTES];
    const char *similar = find_similar_tenant(config, name);
    place_of(reading, key->start_mark, place);
    if (similar != NULL) {
        gv_limit_rules_warn(loading, "%s: no key is of tenant '%s'; did you mean '%.*s'?", place,
                            name, (int)strlen(name), similar);
    } else {
        gv_limit_rules_warn(loading,
                            "%s: no key is of tenant '%s', so this limits no caller with a key; "
                            "add --tenant-api-keys %s:KEY, "
                            "or write header:%s with --trust-tenant-header",
                            place, name, name, name);
    }
}

/* rule.tenant is set for the default policy, and empty for an item of "tenants". */
static bool read_policy(struct reading *reading, const yaml_node_t *node, struct gv_limit_rule rule)
{
    static const char *const names[] = {"tokens_per_minute", "requests_per_minute", "model_rules",
                                        "tenant_key", NULL};
    const yaml_node_t *values[5] = {0};
    if (!read_members(reading, node, names, values)) {
        return false;
    }
    if (rule.tenant[0] != '\0' && values[3] != NULL) {
        return fail(reading, node->start_mark, "default_policy takes no tenant_key", "");
    }
    if (rule.tenant[0] == '\0' && !read_tenant_key(text_of(values[3]), rule.tenant)) {
        return fail(reading, node->start_mark,
                    "tenant_key must be auth:NAME or header:NAME with up to 63 bytes of name, as "
                    "only tenants have limits; it is ",
                    values[3] != NULL ? text_of(values[3]) : "missing");
    }
    if (values[3] != NULL) {
        warn_of_unknown_tenant(reading, values[3], rule.tenant);
    }
    return add_both(reading, node, values, rule) &&
           read_list(reading, values[2], read_model_rule, rule);
}

static bool read_root(struct reading *reading)
{
    static const char *const names[] = {"default_policy", "tenants", NULL};
    const yaml_node_t *values[3] = {0};
    const yaml_node_t *root = yaml_document_get_root_node(&reading->document);
    bool is_blank = root == NULL || (root->type == YAML_SCALAR_NODE && text_of(root)[0] == '\0');
    if (!is_blank && !read_members(reading, root, names, values)) {
        return false;
    }
    struct gv_limit_rule of_all = {.tenant = GV_LIMIT_DEFAULT, .is_prefix = true};
    reading->has_default = reading->has_default || values[0] != NULL;
    return (values[0] == NULL || read_policy(reading, values[0], of_all)) &&
           read_list(reading, values[1], read_policy, (struct gv_limit_rule){.is_prefix = true});
}

/* libyaml builds a whole document before any of it can be read, so its input ends at the limit. */
static int feed(void *owner, unsigned char *buffer, size_t room, size_t *len)
{
    struct reading *reading = owner;
    const yaml_document_t *document = &reading->document;
    size_t left = reading->text.len - reading->fed_bytes;
    reading->is_too_long =
        document->nodes.start != NULL && document->nodes.top - document->nodes.start > NODES_MAX;
    *len = left < room ? left : room;
    if (*len > 0) {
        memcpy(buffer, reading->text.data + reading->fed_bytes, *len);
    }
    reading->fed_bytes += *len;
    return !reading->is_too_long;
}

/* A line "---" begins another document. Leniently, all of them count as one. */
static bool read_documents(struct reading *reading, yaml_parser_t *parser)
{
    for (bool has_more = true; has_more;) {
        bool is_loaded = yaml_parser_load(parser, &reading->document) != 0;
        if (!is_loaded && reading->is_too_long) {
            report_overflow(reading->loading, GV_ETOOBIG);
            return false;
        }
        if (!is_loaded) {
            yaml_mark_t mark;
            (void)gv_yaml_cause_of_problem(reading->text, parser,
                                           &mark); /* fail() finds it again */
            return fail(reading, mark, "not valid YAML: ",
                        parser->problem != NULL ? parser->problem : "no memory");
        }
        has_more =
            reading->loading->is_lenient && yaml_document_get_root_node(&reading->document) != NULL;
        bool is_read = read_root(reading);
        yaml_document_delete(&reading->document);
        if (!is_read) {
            return false;
        }
    }
    return true;
}

/* libyaml's time grows with the square of the depth. */
static bool is_shallow(struct gv_slice text)
{
    size_t depth = 0;
    for (size_t i = 0; i < text.len && depth <= BRACKETS_MAX; i++) {
        depth += text.data[i] == '[' || text.data[i] == '{';
        depth -= depth > 0 && (text.data[i] == ']' || text.data[i] == '}');
    }
    return depth <= BRACKETS_MAX;
}

void gv_limit_file_parse(struct gv_loading *loading, struct gv_slice text, struct gv_buf *rules)
{
    struct reading reading = {.loading = loading, .rules = rules, .text = text};
    yaml_parser_t parser;
    if (!is_shallow(text)) {
        (void)fail(&reading, (yaml_mark_t){0}, "too many brackets are open at once", "");
        return;
    }
    if (!yaml_parser_initialize(&parser)) {
        gv_config_error(loading, "out of memory");
        return;
    }
    yaml_parser_set_input(&parser, feed, &reading);
    if (read_documents(&reading, &parser) && !reading.has_default) {
        (void)fail(&reading, (yaml_mark_t){0}, "default_policy is missing", "");
    }
    yaml_parser_delete(&parser);
}

bool gv_limit_file_read(struct gv_loading *loading, struct gv_buf *text)
{
    static const uint64_t hash_key[2] = {0, 0};
    struct gv_config *config = loading->config;
    char why[GV_CONFIG_WHY_BYTES];
    if (!gv_config_read_text(config->limit_file, GV_LIMIT_FILE_BYTES_MAX, text, why)) {
        gv_config_error(loading, "--tenant-rate-limit-config: %s: %s", config->limit_file, why);
        return false;
    }
    config->limit_file_hash = gv_siphash(hash_key, gv_buf_slice(text));
    return true;
}
