/* provider_body.c - see provider_body.h. */
#include "grapevine/api/provider_body.h"

#include "api/provider/field_path.h"
#include "api/provider/provider_rules.h"
#include "grapevine/api/isolation.h"
#include "grapevine/api/steering.h"
#include "grapevine/base/assert.h"
#include "grapevine/http/escape.h"
#include "grapevine/http/splice.h"
#include <stdio.h>

#define COUNT(array)   (sizeof(array) / sizeof(array)[0])
#define NAME_BYTES_MAX 256 /* of a name below, if each of its letters is escaped */
#define EDITS_MAX      (GV_PROVIDER_EDITS_MAX + 16) /* with those of the table for one kind */
#define MORE           "..."

/* These choose a cache or a place in an engine's queue, and change no answer. */
static const char *const unnoticed[] = {"extra_key", "priority", "cache_prompt"};

/* Names that end in '*' are prefixes. steering.c has the other members for engines. */
static const char *const withheld[] = {
    /* vLLM, SGLang and llama.cpp */
    "chat_template", "chat_template_kwargs", "lora_path", "return_token_ids",
    /* OpenRouter */
    "models", "route", "provider", "preset",
    /* LiteLLM */
    "fallbacks", "context_window_fallbacks", "content_policy_fallbacks", "model_list",
    "user_config", "router_settings_override", "custom_llm_provider", "deployment_id", "api_*",
    "base_url", "organization", "headers", "extra_headers", "extra_body", "extra_query",
    "litellm_*", "mock_*", "aws_*", "azure_*", "vertex_*"};

struct edit {
    const char *field; /* borrowed, as the next */
    const char *name;  /* "": the field is dropped */
    bool is_due;       /* the body has the first member of the field's path */
};

struct making {
    bool is_peer;
    bool takes_salt;
    bool has_lost_salt;
    struct edit edits[EDITS_MAX];
    size_t edit_count;
    char *dropped; /* borrowed */
};

/* ---- what was dropped ---- */

static bool is_listed(const char *list, const char *field)
{
    size_t len = strlen(field);
    for (const char *at = list; (at = strstr(at, field)) != NULL; at += len) {
        if ((at == list || at[-1] == ' ') && (at[len] == '\0' || at[len] == ',')) {
            return true;
        }
    }
    return false;
}

static void note_dropped(char list[GV_PROVIDER_DROPPED_MAX], const char *field)
{
    size_t len = strlen(list);
    if (is_listed(list, field) || is_listed(list, MORE)) {
        return;
    }
    bool fits = len + strlen(", ") + strlen(field) + sizeof ", " MORE <= GV_PROVIDER_DROPPED_MAX;
    (void)snprintf(list + len, GV_PROVIDER_DROPPED_MAX - len, "%s%s", len > 0 ? ", " : "",
                   fits ? field : MORE);
}

/* `name` is one of steering.c in any spelling. It is listed in lower case, and as "?" if it has
 * other letters than those of ASCII. */
static void note_steering(char list[GV_PROVIDER_DROPPED_MAX], struct gv_slice name)
{
    char text[NAME_BYTES_MAX + 1] = "";
    for (size_t i = 0; i < name.len; i++) {
        uint8_t byte = name.data[i];
        text[i] = (char)(byte >= 'A' && byte <= 'Z' ? byte - 'A' + 'a' : byte);
    }
    note_dropped(list, gv_field_path_names_member(text) ? text : "?");
}

/* ---- members that no provider gets ---- */

static bool matches(struct gv_slice name, const char *pattern)
{
    size_t len = strcspn(pattern, "*");
    name.len = pattern[len] == '*' && name.len > len ? len : name.len;
    return gv_slice_equal_nocase(name, gv_slice_of(pattern, len));
}

static const char *find_pattern(struct gv_slice name, const char *const *patterns, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (matches(name, patterns[i])) {
            return patterns[i];
        }
    }
    return NULL;
}

/* Mark the edits that concern the member `name`. Returns whether one is for the member itself. */
static bool mark_edits(struct making *making, struct gv_slice name)
{
    bool is_edited = false;
    for (size_t i = 0; i < making->edit_count; i++) {
        struct edit *edit = &making->edits[i];
        if (gv_field_path_begins_with(edit->field, name)) {
            edit->is_due = true;
            is_edited = is_edited || strchr(edit->field, '.') == NULL;
        }
    }
    return is_edited;
}

static bool is_removed(void *owner, struct gv_slice name, struct gv_slice value)
{
    struct making *making = owner;
    uint8_t decoded[NAME_BYTES_MAX];
    if (mark_edits(making, name) || name.len > sizeof decoded) {
        return false;
    }
    name = gv_slice_of(decoded, gv_escape_decode(name, decoded));
    /* An earlier attempt at an engine may have added "request_id"; see isolation.h. */
    if (matches(name, "model") || matches(name, "request_id")) {
        return true;
    }
    if (matches(name, "cache_salt")) {
        making->has_lost_salt |= !making->takes_salt && !gv_slice_is(value, "null");
        return !making->takes_salt;
    }
    if (making->is_peer || find_pattern(name, unnoticed, COUNT(unnoticed)) != NULL) {
        return !making->is_peer;
    }
    const char *pattern = find_pattern(name, withheld, COUNT(withheld));
    if (pattern == NULL && !gv_steering_concerns(name)) {
        return false;
    }
    if (gv_slice_is(value, "null")) {
        return true;
    }
    if (pattern != NULL) {
        note_dropped(making->dropped, pattern);
    } else {
        note_steering(making->dropped, name);
    }
    return true;
}

/* ---- the edits of the dialect ---- */

/* The first edit of a field wins, and the operator's are added first. */
static void add_edit(struct making *making, const char *field, const char *name)
{
    for (size_t i = 0; i < making->edit_count; i++) {
        if (strcmp(making->edits[i].field, field) == 0) {
            return;
        }
    }
    GV_ASSERT(making->edit_count < EDITS_MAX);
    making->edits[making->edit_count++] = (struct edit){field, name != NULL ? name : "", false};
}

static void add_rules(struct making *making, struct gv_provider_target target,
                      enum gv_provider_rule_type type)
{
    for (const struct gv_provider_rule *rule = NULL;
         (rule = gv_provider_rules_next(rule, type)) != NULL;) {
        if ((rule->apis & target.api) != 0 &&
            gv_provider_rule_holds(rule, target.dialect, target.model)) {
            add_edit(making, rule->subject, rule->value);
        }
    }
}

/* One edit, applied to each object that can have the member. */
struct editing {
    struct gv_buf *body; /* borrowed, as the next two; members are blanked in place */
    const char *member;
    const char *name;
    bool drops;         /* the current object loses the member */
    bool has_dropped;   /* some object has lost one that was not null */
    struct gv_buf copy; /* owned: the first `copied_bytes` of the body, with the new names */
    size_t copied_bytes;
    enum gv_err err;
};

/* A null under the new name would contradict the renamed member. */
static bool is_blanked(void *owner, struct gv_slice name, struct gv_slice value)
{
    struct editing *editing = owner;
    if (!editing->drops) {
        return gv_escape_equals(name, editing->name);
    }
    bool is_member = gv_escape_equals(name, editing->member);
    editing->has_dropped = editing->has_dropped || (is_member && !gv_slice_is(value, "null"));
    return is_member;
}

static void copy_upto(struct editing *editing, const uint8_t *end)
{
    const uint8_t *from = editing->body->data + editing->body->start + editing->copied_bytes;
    if (editing->err == GV_OK) {
        editing->err = gv_buf_append(&editing->copy, gv_slice_of(from, (size_t)(end - from)));
    }
    editing->copied_bytes += (size_t)(end - from);
}

/* If the client has sent both names, the new one wins. */
static bool edit_object(void *owner, struct gv_slice object)
{
    struct editing *editing = owner;
    struct gv_slice name;
    struct gv_slice value;
    if (!gv_splice_find(object, editing->member, &value)) {
        return false;
    }
    editing->drops = editing->name[0] == '\0' || gv_splice_find_set(object, editing->name, &value);
    uint8_t *data = editing->body->data + (object.data - editing->body->data);
    (void)gv_splice_blank(data, object.len, is_blanked, editing);
    while (!editing->drops && editing->err == GV_OK &&
           gv_splice_next_member(&object, &name, &value)) {
        if (gv_escape_equals(name, editing->member)) {
            copy_upto(editing, name.data);
            editing->copied_bytes += name.len;
            editing->err = editing->err == GV_OK ? gv_buf_append_text(&editing->copy, editing->name)
                                                 : editing->err;
        }
    }
    return editing->err != GV_OK;
}

static enum gv_err apply(const struct edit *edit, struct gv_buf *body, char *dropped)
{
    const char *point = strrchr(edit->field, '.');
    struct editing editing = {
        .body = body, .member = point != NULL ? point + 1 : edit->field, .name = edit->name};
    if (strcmp(editing.member, editing.name) == 0) {
        return GV_OK; /* the operator lets the field pass */
    }
    gv_buf_init(&editing.copy, GV_MEM_BUFFER, SIZE_MAX / 2);
    struct gv_slice parent =
        gv_slice_of(edit->field, point != NULL ? (size_t)(point - edit->field) : 0);
    (void)gv_field_path_walk(gv_buf_slice(body), parent, edit_object, &editing);
    if (editing.has_dropped) {
        note_dropped(dropped, edit->field);
    }
    if (editing.copied_bytes > 0) {
        copy_upto(&editing, body->data + body->start + body->len);
        gv_buf_clear(body);
        editing.err =
            editing.err == GV_OK ? gv_buf_append(body, gv_buf_slice(&editing.copy)) : editing.err;
    }
    gv_buf_deinit(&editing.copy);
    return editing.err;
}

/* ---- the cache salt ---- */

/* Put the salt of `body` into the field by which the provider separates caches, if it has one. The
 * client's own value of that field only goes into a digest, or it could be that of another. */
static enum gv_err translate_salt(struct gv_slice body, struct gv_provider_target target,
                                  struct gv_buf *out)
{
    const struct gv_provider_rule *rule = NULL;
    do {
        rule = gv_provider_rules_next(rule, GV_PROVIDER_RULE_SALT);
    } while (rule != NULL && ((rule->apis & target.api) == 0 ||
                              !gv_provider_rule_holds(rule, target.dialect, target.model)));
    struct gv_slice salt;
    if (rule == NULL || !gv_splice_find_set(body, "cache_salt", &salt)) {
        return GV_OK;
    }
    const char *field = rule->subject;
    struct gv_slice own = gv_slice_text("");
    char key[GV_ISOLATION_KEY_BYTES];
    (void)gv_splice_find_set(body, field, &own);
    gv_isolation_cache_key(salt, own, key);
    (void)gv_splice_blank_named(out, field);
    return gv_splice_add_last(out, field, gv_slice_text(key));
}

/* ---- the body ---- */

static enum gv_err add_model(struct gv_buf *out, const char *model)
{
    struct gv_buf name;
    gv_buf_init(&name, GV_MEM_REQUEST, strlen(model) + sizeof "\"\"");
    enum gv_err err = gv_buf_append_format(&name, "\"%s\"", model);
    err = err == GV_OK ? gv_splice_add_last(out, "model", gv_buf_slice(&name)) : err;
    gv_buf_deinit(&name);
    return err;
}

enum gv_err gv_provider_body_make(struct gv_slice body, struct gv_provider_target target,
                                  struct gv_buf *out, char dropped[GV_PROVIDER_DROPPED_MAX])
{
    const struct gv_provider_dialect *dialect = target.dialect;
    /* A provider of no known kind may be an engine, which needs the salt as ours do. */
    bool is_other =
        strcmp(gv_provider_kind_of_model(dialect, target.model), GV_PROVIDER_KIND_OTHER) == 0;
    struct making making = {.is_peer = dialect->is_peer,
                            .takes_salt = dialect->is_peer || is_other,
                            .dropped = dropped};
    for (uint32_t i = 0; i < dialect->edit_count; i++) {
        if ((dialect->edits[i].apis & target.api) != 0) {
            add_edit(&making, dialect->edits[i].field, dialect->edits[i].name);
        }
    }
    add_rules(&making, target, GV_PROVIDER_RULE_RENAME);
    add_rules(&making, target, GV_PROVIDER_RULE_DROP);
    dropped[0] = '\0';
    gv_buf_clear(out);
    enum gv_err err = body.len > 0 ? gv_buf_append(out, body) : GV_EINVAL;
    if (err != GV_OK) {
        return err;
    }
    if (!gv_splice_blank(out->data + out->start, out->len, is_removed, &making) ||
        (making.is_peer && !gv_steering_remove(GV_STEERING_TENANT, out))) {
        return GV_EINVAL;
    }
    if (making.has_lost_salt) {
        err = translate_salt(body, target, out);
        /* The operator may drop or rename the field that has just been added. */
        (void)gv_splice_blank(out->data + out->start, out->len, is_removed, &making);
    }
    for (size_t i = 0; i < making.edit_count && err == GV_OK; i++) {
        err = making.edits[i].is_due ? apply(&making.edits[i], out, dropped) : GV_OK;
    }
    return err == GV_OK ? add_model(out, target.model) : err;
}
