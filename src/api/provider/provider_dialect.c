/* provider_dialect.c - see provider_dialect.h. */
#include "grapevine/api/provider_dialect.h"

#include "api/provider/field_path.h"
#include "api/provider/provider_rules.h"
#include "grapevine/http/uri.h"
#include <stdio.h>

/* ---- kinds ---- */

/* A kind is one that a host or a model leads to. */
static const struct gv_provider_rule *next_with_kind(const struct gv_provider_rule *previous)
{
    bool is_at_hosts = previous == NULL || previous->type == GV_PROVIDER_RULE_HOST;
    const struct gv_provider_rule *rule = gv_provider_rules_next(
        previous, is_at_hosts ? GV_PROVIDER_RULE_HOST : GV_PROVIDER_RULE_MODEL);
    return rule == NULL && is_at_hosts ? gv_provider_rules_next(NULL, GV_PROVIDER_RULE_MODEL)
                                       : rule;
}

static const struct gv_provider_rule *find_first_of_kind(const char *kind)
{
    const struct gv_provider_rule *rule = next_with_kind(NULL);
    while (rule != NULL && strcmp(rule->kind, kind) != 0) {
        rule = next_with_kind(rule);
    }
    return rule;
}

const char *gv_provider_kind_find(const char *word)
{
    const struct gv_provider_rule *rule = find_first_of_kind(word);
    if (rule != NULL) {
        return rule->kind;
    }
    return strcmp(word, GV_PROVIDER_KIND_OTHER) == 0 ? GV_PROVIDER_KIND_OTHER : NULL;
}

enum gv_err gv_provider_kinds_append(struct gv_buf *out)
{
    enum gv_err err = GV_OK;
    for (const struct gv_provider_rule *rule = NULL;
         err == GV_OK && (rule = next_with_kind(rule)) != NULL;) {
        if (rule == find_first_of_kind(rule->kind) &&
            strcmp(rule->kind, GV_PROVIDER_KIND_OTHER) != 0) {
            err = gv_buf_append_format(out, "%s, ", rule->kind);
        }
    }
    return err == GV_OK ? gv_buf_append_text(out, GV_PROVIDER_KIND_OTHER) : err;
}

const char *gv_provider_kind_of_host(const char *host)
{
    for (const struct gv_provider_rule *rule = NULL;
         (rule = gv_provider_rules_next(rule, GV_PROVIDER_RULE_HOST)) != NULL;) {
        size_t len = strlen(rule->subject);
        size_t at = strlen(host) > len ? strlen(host) - len : 0;
        if ((at == 0 || host[at - 1] == '.') &&
            gv_slice_equal_nocase(gv_slice_text(host + at), gv_slice_text(rule->subject))) {
            return rule->kind;
        }
    }
    return NULL;
}

/* Does the name begin as `pattern` says? provider_rules.h explains the '+'. */
static bool model_matches(const char *model, const char *pattern)
{
    size_t len = strlen(pattern);
    if (len < 2 || pattern[len - 1] != '+') {
        return strncmp(model, pattern, len) == 0;
    }
    size_t at = len - 2;
    if (strncmp(model, pattern, at) != 0) {
        return false;
    }
    size_t digit_count = strspn(model + at, "0123456789");
    return digit_count > 1 || (digit_count == 1 && model[at] >= pattern[at]);
}

const char *gv_provider_kind_of_model(const struct gv_provider_dialect *dialect, const char *model)
{
    if (dialect->is_peer || dialect->kind != NULL) {
        return dialect->is_peer ? GV_PROVIDER_KIND_OTHER : dialect->kind;
    }
    for (const struct gv_provider_rule *rule = NULL;
         (rule = gv_provider_rules_next(rule, GV_PROVIDER_RULE_MODEL)) != NULL;) {
        if (model_matches(model, rule->subject)) {
            return rule->kind;
        }
    }
    return GV_PROVIDER_KIND_OTHER;
}

bool gv_provider_rule_holds(const struct gv_provider_rule *rule,
                            const struct gv_provider_dialect *dialect, const char *model)
{
    return rule->kind == NULL || strcmp(rule->kind, gv_provider_kind_of_model(dialect, model)) == 0;
}

/* ---- paths ---- */

enum gv_err gv_provider_dialect_append_path(const struct gv_provider_dialect *dialect,
                                            enum gv_public_api api, const char *prefix,
                                            struct gv_slice path, struct gv_buf *out)
{
    const char *given = api == GV_PUBLIC_ANTHROPIC      ? dialect->anthropic_path
                        : (api & GV_PUBLIC_OPENAI) != 0 ? dialect->openai_path
                                                        : "";
    if (given[0] != '\0') {
        return gv_public_api_append_path(api, strcmp(given, "/") != 0 ? given : "", path, out);
    }
    /* Paths belong to the host, so the name of a model says nothing about them. */
    for (const struct gv_provider_rule *rule = NULL;
         (rule = gv_provider_rules_next(rule, GV_PROVIDER_RULE_PATH)) != NULL;) {
        const char *from = strstr(prefix, rule->subject);
        if (from != NULL && (rule->apis & api) != 0 && gv_provider_rule_holds(rule, dialect, "")) {
            char base[GV_URI_BYTES_MAX];
            (void)snprintf(base, sizeof base, "%.*s%s", (int)(from - prefix), prefix, rule->value);
            return gv_public_api_append_path(api, base, path, out);
        }
    }
    return gv_public_api_append_path(api, prefix, path, out);
}

/* ---- fields ---- */

/* The node needs these two itself: one is the operator's choice, and the other says how to read the
 * answer. */
static bool is_reserved(const char *field)
{
    return gv_slice_equal_nocase(gv_slice_text(field), gv_slice_text("model")) ||
           gv_slice_equal_nocase(gv_slice_text(field), gv_slice_text("stream"));
}

bool gv_provider_edit_is_valid(const char *field, const char *name)
{
    bool is_nested = strchr(field, '.') != NULL;
    return gv_field_path_names_member(field) && !is_reserved(field) &&
           (name[0] == '\0' || (gv_field_path_names_member(name) && strchr(name, '.') == NULL &&
                                (is_nested || !is_reserved(name))));
}

static bool is_edited(const struct gv_provider_dialect *dialect, const char *field)
{
    for (uint32_t i = 0; i < dialect->edit_count; i++) {
        if (strcmp(dialect->edits[i].field, field) == 0) {
            return true;
        }
    }
    return false;
}

bool gv_provider_dialect_rejects(const struct gv_provider_dialect *dialect, const char *model,
                                 struct gv_slice body)
{
    struct gv_slice value;
    for (const struct gv_provider_rule *rule = NULL;
         (rule = gv_provider_rules_next(rule, GV_PROVIDER_RULE_REJECTS)) != NULL;) {
        if (gv_provider_rule_holds(rule, dialect, model) && model_matches(model, rule->value) &&
            !is_edited(dialect, rule->subject) && gv_field_path_find(body, rule->subject, &value)) {
            return true;
        }
    }
    return false;
}
