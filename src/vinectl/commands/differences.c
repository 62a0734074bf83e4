/* differences.c - see differences.h. */
#include "vinectl/commands/differences.h"

#include "vinectl/table.h"
#include "vinectl/visible.h"

#include <stdlib.h>
#include <string.h>

#define SHOWN_MAX 8 /* nodes or values in one line; JSON has all */

/* ---- subjects with a path of their own ---- */

struct source {
    const char *name;
    const char *kind;
    const char *path;
    void (*read)(json_t *value, const json_t *answer);
};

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
            /* Nodes that each list their own host's engine at one loopback URL do not differ. */
            const char *member = text_of(worker, "local_url")[0] != '\0' ? "local_url" : "url";
            gv_differences_add_text(value, json_string(text_of(worker, member)));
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
        gv_differences_add_text(value, json_sprintf("%s (%s%s)", text_of(worker, "url"),
                                                    text_of(worker, "worker_type"),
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
            gv_differences_add_text(
                value, json_sprintf("%s=%s", text_of(setting, "name"), text_of(setting, "set_to")));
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
            gv_differences_add_text(value, json_sprintf("%llu of %s",
                                                        (unsigned long long)(applied - refused),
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
            gv_differences_add_text(value,
                                    json_sprintf("%llu blocks of %s at %s",
                                                 (unsigned long long)number_of(worker, "blocks"),
                                                 text_of(trie, "key"), text_of(worker, "worker")));
        }
    }
}

static void compare_source(struct gv_differences *differences, const struct source *source,
                           const struct context *context, struct answers *answers)
{
    json_t *subject = json_object();
    ask_each(context, (struct question){.path = source->path}, answers);
    for (size_t i = 0; i < answers->count; i++) {
        const json_t *json = answers->items[i].json;
        if (json != NULL) {
            source->read(gv_json_child(subject, answers->items[i].node), json);
        }
    }
    (void)gv_differences_compare(differences, source->name, source->kind, subject);
    json_decref(subject);
}

/* Ask each node, and keep its answer as the member `name` of its item in `nodes`. */
static void gather(json_t *nodes, const char *name, const struct context *context,
                   struct question question, struct answers *answers)
{
    ask_each(context, question, answers);
    for (size_t i = 0; i < answers->count; i++) {
        json_object_set(gv_json_find(nodes, "name", answers->items[i].node), name,
                        answers->items[i].json);
    }
}

json_t *differences_survey(const struct context *context, struct answers *answers, bool is_brief)
{
    const char *path = is_brief ? "/grapevine/v1/config?brief=1" : "/grapevine/v1/config";
    json_t *nodes = json_array();
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *member = &answers->items[i];
        if (!member_has_status(member, "left")) {
            json_array_append_new(
                nodes, json_pack("{s:s, s:s}", "name", member->node, "state", member->status));
        }
    }
    if (answers->answered > 1) {
        gather(nodes, "config", context, (struct question){.path = path}, answers);
        gather(nodes, "keys", context, (struct question){.path = "/grapevine/v1/keys"}, answers);
    }
    gather(nodes, "status", context, (struct question){.path = "/grapevine/v1/status"}, answers);
    return nodes;
}

void differences_add_listings(struct gv_differences *differences, const struct context *context,
                              struct answers *answers)
{
    static const struct source listed = {"listed", "workers", "/grapevine/v1/workers", read_listed};
    compare_source(differences, &listed, context, answers);
}

void differences_add_state(struct gv_differences *differences, const struct context *context,
                           struct answers *answers)
{
    static const struct source sources[] = {
        {"workers", "state", "/grapevine/v1/workers", read_workers},
        {"settings", "state", "/grapevine/v1/settings", read_settings},
        {"operations", "state", "/grapevine/v1/nodes", read_operations},
        {"tries", "state", "/grapevine/v1/trees", read_tries}};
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

static void print_notes(const struct gv_differences *differences)
{
    for (size_t i = 0; i < json_array_size(differences->notes); i++) {
        print_line(stdout, "note: %s", json_string_value(json_array_get(differences->notes, i)));
    }
}

static void table_texts(struct table *table, const json_t *texts)
{
    table_text(table, gv_json_join(texts, SHOWN_MAX).text);
}

void differences_print_table(const struct gv_differences *differences,
                             const struct context *context)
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

void differences_print_lines(const struct gv_differences *differences)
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
        print_line(stdout, "%s: %s on %s",
                   strcmp(text_of(difference, "kind"), "workers") == 0 ? "lists other workers"
                                                                       : "differs",
                   text_of(difference, "name"), gv_json_join(nodes, SHOWN_MAX).text);
        json_decref(nodes);
    }
    print_notes(differences);
}

void differences_to_json(const struct gv_differences *differences, json_t *json)
{
    json_object_set(json, "differences", differences->list);
    json_object_set(json, "notes", differences->notes);
}
