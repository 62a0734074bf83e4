/*
 * differences.c - see differences.h.
 *
 * Everything is compared in one form. A value is a set of texts, kept as the keys of an object, and
 * a subject is an object with the value of each node that has told one.
 */
#include "vinectl/commands/differences.h"

#include "vinectl/table.h"
#include "vinectl/visible.h"

#include "grapevine/config/scope.h"

#include <stdlib.h>
#include <string.h>

#define SHOWN_MAX 8 /* nodes or values in one line; JSON has all */

/* The object `name` in `parent`, made if it is not there; borrowed. */
static json_t *child_of(json_t *parent, const char *name)
{
    if (json_object_get(parent, name) == NULL) {
        json_object_set_new(parent, name, json_object());
    }
    return json_object_get(parent, name);
}

/* `text` is moved. */
static void add_text(json_t *value, json_t *text)
{
    if (json_string_length(text) > 0) {
        json_object_set_new(value, json_string_value(text), json_true());
    }
    json_decref(text);
}

/* ---- comparing ---- */

/* [{"nodes", "value"}], the largest group first. */
static json_t *group_nodes(json_t *subject)
{
    json_t *groups = json_array();
    const char *node;
    json_t *value;
    json_object_foreach(subject, node, value)
    {
        size_t at = 0;
        while (at < json_array_size(groups) &&
               !json_equal(json_object_get(json_array_get(groups, at), "value"), value)) {
            at++;
        }
        if (at == json_array_size(groups)) {
            json_array_append_new(groups, json_pack("{s:[], s:O}", "nodes", "value", value));
        }
        json_t *group = json_array_get(groups, at);
        json_t *nodes = json_object_get(group, "nodes");
        json_array_append_new(nodes, json_string(node));
        if (json_array_size(nodes) >
            json_array_size(json_object_get(json_array_get(groups, 0), "nodes"))) {
            json_array_insert(groups, 0, group);
            json_array_remove(groups, at + 1);
        }
    }
    return groups;
}

/* The texts of `value` that some group lacks. */
static json_t *uncommon_texts(json_t *value, const json_t *groups)
{
    json_t *texts = json_array();
    const char *text;
    json_t *unused;
    json_object_foreach(value, text, unused)
    {
        bool is_common = true;
        for (size_t i = 0; is_common && i < json_array_size(groups); i++) {
            is_common =
                json_object_get(json_object_get(json_array_get(groups, i), "value"), text) != NULL;
        }
        if (!is_common) {
            json_array_append_new(texts, json_string(text));
        }
    }
    return texts;
}

/* Add a difference unless all nodes agree on `subject`, which may be NULL. Was one added? */
static bool compare(struct differences *differences, const char *name, const char *kind,
                    json_t *subject)
{
    json_t *groups = group_nodes(subject);
    bool differs = json_array_size(groups) > 1;
    if (differs) {
        json_t *shown = json_array();
        size_t at;
        json_t *group;
        json_array_foreach(groups, at, group)
        {
            json_array_append_new(
                shown, json_pack("{s:O, s:o}", "nodes", json_object_get(group, "nodes"), "values",
                                 uncommon_texts(json_object_get(group, "value"), groups)));
        }
        json_array_append_new(differences->list, json_pack("{s:s, s:s, s:o}", "name", name, "kind",
                                                           kind, "groups", shown));
        differences->fault_count += strcmp(kind, "option") == 0 || strcmp(kind, "keys") == 0;
    }
    json_decref(groups);
    return differs;
}

/* `nodes` is moved. */
static void add_note(struct differences *differences, const char *text, json_t *nodes)
{
    if (json_array_size(nodes) > 0) {
        char *names = join_texts(nodes, SHOWN_MAX);
        json_array_append_new(differences->notes, json_sprintf("%s: %s", names, text));
        free(names);
    }
    json_decref(nodes);
}

/* ---- options and keys ---- */

/* Objects by the name of an option. */
struct options {
    json_t *values;  /* subjects; of keys, their number */
    json_t *digests; /* subjects, of the nodes whose digests are comparable */
    json_t *kinds;   /* of the options that some node has set: versions may differ in defaults */
};

static void add_option_value(json_t *value, const char *name, const char *text)
{
    if (gv_option_scope(name) == GV_SCOPE_PRESENCE) {
        add_text(value, json_string(text[0] != '\0' ? "(given)" : ""));
    } else if (!gv_option_is_unordered(name)) {
        add_text(value, json_string(text));
    } else {
        const char *separator = strcmp(name, "prefill") == 0 ? "," : " "; /* "URL PORT, URL" */
        while (*text != '\0') {
            size_t len = strcspn(text, separator);
            add_text(value, json_stringn(text, len));
            text += len + strspn(text + len, ", ");
        }
    }
}

static void add_texts(json_t *value, const json_t *texts)
{
    for (size_t i = 0; i < json_array_size(texts); i++) {
        add_text(value, json_incref(json_array_get(texts, i)));
    }
}

/* false: the node has keys, but no digests of them that can be compared. */
static bool add_options(struct options *options, const struct answer *answer, const char *digest_id)
{
    bool has_digests =
        digest_id[0] != '\0' && strcmp(text_of(answer->json, "digest_id"), digest_id) == 0;
    bool has_keys = false;
    size_t at;
    json_t *option;
    json_array_foreach(json_object_get(answer->json, "options"), at, option)
    {
        const char *name = text_of(option, "name");
        enum gv_option_scope scope = gv_option_scope(name);
        bool is_key = flag_of(option, "secret");
        bool is_set = is_key ? text_of(option, "value")[0] != '\0'
                             : strcmp(text_of(option, "source"), "default") != 0;
        if (scope == GV_SCOPE_NODE) {
            continue;
        }
        add_option_value(child_of(child_of(options->values, name), answer->node), name,
                         text_of(option, "value"));
        if (is_key && has_digests) {
            add_texts(child_of(child_of(options->digests, name), answer->node),
                      json_object_get(option, "digests"));
        }
        if (is_set) {
            json_object_set_new(options->kinds, name,
                                json_string(is_key                      ? "keys"
                                            : scope == GV_SCOPE_WORKERS ? "workers"
                                                                        : "option"));
        }
        has_keys = has_keys || (is_key && is_set);
    }
    return has_digests || !has_keys;
}

/* The digest_id that most nodes have; borrowed. "": none has one. */
static const char *usual_digest_id(const struct answers *answers)
{
    const char *usual = "";
    size_t most = 0;
    for (size_t i = 0; i < answers->count && 2 * most <= answers->count; i++) {
        const char *id = text_of(answers->items[i].json, "digest_id");
        size_t count = 0;
        for (size_t k = 0; id[0] != '\0' && k < answers->count; k++) {
            count += strcmp(text_of(answers->items[k].json, "digest_id"), id) == 0;
        }
        usual = count > most ? id : usual;
        most = count > most ? count : most;
    }
    return usual;
}

/* Version 0.1.0 does not tell its options, but its status has the policy. */
static void add_policies(struct options *options, const struct context *context,
                         struct answers *answers)
{
    ask_each(context, (struct question){.path = "/grapevine/v1/status"}, answers);
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *answer = &answers->items[i];
        if (answer->json != NULL) {
            add_text(child_of(child_of(options->values, "policy"), answer->node),
                     json_string(text_of(answer->json, "policy")));
        }
    }
    json_object_set_new(options->kinds, "policy", json_string("option"));
}

static void compare_options(struct differences *differences, const struct context *context,
                            struct answers *answers, bool is_brief)
{
    const char *path = is_brief ? "/grapevine/v1/config?brief=1" : "/grapevine/v1/config";
    struct options options = {json_object(), json_object(), json_object()};
    json_t *too_old = json_array();
    json_t *only_counted = json_array();
    ask_each(context, (struct question){.path = path, .is_recent = true}, answers);
    const char *digest_id = usual_digest_id(answers);
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *answer = &answers->items[i];
        if (answer->json != NULL && json_object_get(answer->json, "options") == NULL) {
            json_array_append_new(too_old, json_string(answer->node));
        } else if (!add_options(&options, answer, digest_id)) {
            json_array_append_new(only_counted, json_string(answer->node));
        }
    }
    if (json_array_size(too_old) > 0) {
        add_policies(&options, context, answers);
    }
    const char *name;
    json_t *kind;
    json_object_foreach(options.kinds, name, kind)
    {
        if (!compare(differences, name, json_string_value(kind),
                     json_object_get(options.digests, name))) {
            (void)compare(differences, name, json_string_value(kind),
                          json_object_get(options.values, name));
        }
    }
    add_note(differences, "too old to tell API keys, or any option but the policy", too_old);
    add_note(differences,
             "API keys are only counted; digests need a version after 0.2.0, one mesh and one "
             "active key",
             only_counted);
    json_decref(options.values);
    json_decref(options.digests);
    json_decref(options.kinds);
}

/* ---- subjects with a path of their own ---- */

struct source {
    const char *name;
    const char *kind;
    const char *path;
    void (*read)(json_t *value, const json_t *answer);
    bool (*is_told)(const json_t *answer); /* NULL: by every version */
};

static void read_ring(json_t *value, const json_t *answer)
{
    add_texts(value, json_object_get(answer, "keys"));
    if (flag_of(answer, "encrypted")) {
        add_text(value, json_sprintf("%s active", text_of(answer, "active")));
    }
}

static bool tells_listers(const json_t *answer)
{
    const json_t *first = json_array_get(json_object_get(answer, "workers"), 0);
    return first == NULL || json_object_get(first, "listed_by") != NULL;
}

/* A worker with more listers than the answer names counts as listed by all. */
static void read_listed(json_t *value, const json_t *answer)
{
    size_t at;
    json_t *worker;
    json_array_foreach(json_object_get(answer, "workers"), at, worker)
    {
        const json_t *listers = json_object_get(worker, "listed_by");
        bool is_listed = number_of(worker, "listed_by_count") > json_array_size(listers);
        for (size_t i = 0; !is_listed && i < json_array_size(listers); i++) {
            is_listed = json_equal(json_array_get(listers, i), json_object_get(answer, "node"));
        }
        if (is_listed) {
            add_text(value, json_string(text_of(worker, "url")));
        }
    }
}

/* Health is each node's own opinion, and so no part of the state. */
static void read_workers(json_t *value, const json_t *answer)
{
    size_t at;
    json_t *worker;
    json_array_foreach(json_object_get(answer, "workers"), at, worker)
    {
        bool is_draining = strcmp(text_of(worker, "status"), "draining") == 0;
        add_text(value,
                 json_sprintf("%s (%s%s)", text_of(worker, "url"), text_of(worker, "worker_type"),
                              is_draining ? ", draining" : ""));
    }
}

static void read_settings(json_t *value, const json_t *answer)
{
    size_t at;
    json_t *setting;
    json_array_foreach(json_object_get(answer, "settings"), at, setting)
    {
        if (json_object_get(setting, "set_to") != NULL) {
            add_text(value,
                     json_sprintf("%s=%s", text_of(setting, "name"), text_of(setting, "set_to")));
        }
    }
}

static void read_operations(json_t *value, const json_t *answer)
{
    size_t at;
    json_t *member;
    json_array_foreach(json_object_get(answer, "nodes"), at, member)
    {
        uint64_t applied = number_of(member, "applied");
        uint64_t refused = number_of(member, "missing");
        if (applied > refused) {
            add_text(value, json_sprintf("%llu of %s", (unsigned long long)(applied - refused),
                                         text_of(member, "name")));
        }
    }
}

static void read_tries(json_t *value, const json_t *answer)
{
    size_t at;
    json_t *trie;
    json_array_foreach(json_object_get(answer, "trees"), at, trie)
    {
        size_t place;
        json_t *worker;
        json_array_foreach(json_object_get(trie, "workers"), place, worker)
        {
            add_text(value, json_sprintf("%llu blocks of %s at %s",
                                         (unsigned long long)number_of(worker, "blocks"),
                                         text_of(trie, "key"), text_of(worker, "worker")));
        }
    }
}

static void compare_source(struct differences *differences, const struct source *source,
                           const struct context *context, struct answers *answers)
{
    json_t *subject = json_object();
    ask_each(context, (struct question){.path = source->path}, answers);
    for (size_t i = 0; i < answers->count; i++) {
        const json_t *json = answers->items[i].json;
        if (json != NULL && (source->is_told == NULL || source->is_told(json))) {
            source->read(child_of(subject, answers->items[i].node), json);
        }
    }
    (void)compare(differences, source->name, source->kind, subject);
    json_decref(subject);
}

void differences_init(struct differences *differences, const struct context *context,
                      struct answers *answers, bool is_brief)
{
    static const struct source ring = {"mesh-keyring", "keys", "/grapevine/v1/keys", read_ring,
                                       NULL};
    *differences = (struct differences){.list = json_array(), .notes = json_array()};
    if (answers->answered > 1) {
        compare_options(differences, context, answers, is_brief);
        compare_source(differences, &ring, context, answers);
    }
}

void differences_deinit(struct differences *differences)
{
    json_decref(differences->list);
    json_decref(differences->notes);
}

void differences_add_listings(struct differences *differences, const struct context *context,
                              struct answers *answers)
{
    static const struct source listed = {"listed", "workers", "/grapevine/v1/workers", read_listed,
                                         tells_listers};
    compare_source(differences, &listed, context, answers);
}

void differences_add_state(struct differences *differences, const struct context *context,
                           struct answers *answers)
{
    static const struct source sources[] = {
        {"workers", "state", "/grapevine/v1/workers", read_workers, NULL},
        {"settings", "state", "/grapevine/v1/settings", read_settings, NULL},
        {"operations", "state", "/grapevine/v1/nodes", read_operations, NULL},
        {"tries", "state", "/grapevine/v1/trees", read_tries, NULL}};
    size_t count_before = json_array_size(differences->list);
    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++) {
        compare_source(differences, &sources[i], context, answers);
    }
    if (json_array_size(differences->list) == count_before) {
        json_array_append_new(
            differences->notes,
            json_string("the states differ in what no node shows, such as versions of "
                        "records, or they have just become equal"));
    }
}

/* ---- output ---- */

static void print_notes(const struct differences *differences)
{
    for (size_t i = 0; i < json_array_size(differences->notes); i++) {
        print_line(stdout, "note: %s", json_string_value(json_array_get(differences->notes, i)));
    }
}

static void table_texts(struct table *table, const json_t *texts)
{
    char *text = join_texts(texts, SHOWN_MAX);
    table_text(table, text);
    free(text);
}

void differences_print_table(const struct differences *differences, const struct context *context)
{
    static const char *const names[] = {"DIFFERS", "KIND", "NODES", "HAVE", NULL};
    struct table table;
    size_t at;
    json_t *difference;
    table_init(&table, names);
    json_array_foreach(differences->list, at, difference)
    {
        size_t place;
        json_t *group;
        json_array_foreach(json_object_get(difference, "groups"), place, group)
        {
            table_text(&table, text_of(difference, "name"));
            table_text(&table, text_of(difference, "kind"));
            table_texts(&table, json_object_get(group, "nodes"));
            table_texts(&table, json_object_get(group, "values"));
        }
    }
    if (table.cell_count > 0) {
        putchar('\n');
        table_print(&table, context->headers);
    }
    table_deinit(&table);
    print_notes(differences);
}

void differences_print_lines(const struct differences *differences)
{
    size_t at;
    json_t *difference;
    json_array_foreach(differences->list, at, difference)
    {
        const json_t *groups = json_object_get(difference, "groups");
        json_t *nodes = json_array();
        for (size_t i = 1; i < json_array_size(groups); i++) {
            json_array_extend(nodes, json_object_get(json_array_get(groups, i), "nodes"));
        }
        char *names = join_texts(nodes, SHOWN_MAX);
        print_line(stdout, "%s: %s on %s",
                   strcmp(text_of(difference, "kind"), "workers") == 0 ? "lists other workers"
                                                                       : "differs",
                   text_of(difference, "name"), names);
        free(names);
        json_decref(nodes);
    }
    print_notes(differences);
}

void differences_to_json(const struct differences *differences, json_t *json)
{
    json_object_set(json, "differences", differences->list);
    json_object_set(json, "notes", differences->notes);
}
