/*
 * config.c - vinectl config and vinectl reload: the options of one node or of all, and reading them
 * again.
 */
#include "vinectl/ask.h"
#include "vinectl/table.h"
#include "vinectl/visible.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PATH "/grapevine/v1/config"

#define VALUE_BYTES_SHOWN 1000 /* of a longer list, only -o wide and JSON have the rest */

/* With words: the options whose name has one of them. Without: those that were set. */
static bool is_wanted(const struct context *context, const json_t *option)
{
    for (int i = 0; i < context->arg_count; i++) {
        char word[100];
        snprintf(word, sizeof word, "%s", context->args[i]);
        for (char *at = word; (at = strchr(at, '_')) != NULL;) {
            *at = '-';
        }
        if (strstr(text_of(option, "name"), word) != NULL) {
            return true;
        }
    }
    return context->arg_count == 0 &&
           (context->wide || context->json || strcmp(text_of(option, "source"), "default") != 0);
}

static void add_source(struct table *table, const json_t *option)
{
    const char *source = text_of(option, "source");
    /* A process keeps its flags and environment; keys may be in a file that they name. */
    bool is_fixed = (strcmp(source, "flag") == 0 || strcmp(source, "environment") == 0) &&
                    !flag_of(option, "secret");
    table_text(table, source);
    table_text(table, strcmp(source, "setting") == 0               ? "settings"
                      : flag_of(option, "reloadable") && !is_fixed ? "reload"
                                                                   : "restart");
}

static void add_value(const struct context *context, struct table *table, const char *value)
{
    bool is_long = !context->wide && strlen(value) > VALUE_BYTES_SHOWN;
    const char *rest = is_long ? strchr(value + VALUE_BYTES_SHOWN, ' ') : NULL;
    if (rest == NULL) {
        table_text(table, value);
        return;
    }
    json_t *text = json_sprintf("%.*s ... (-o wide shows all)", (int)(rest - value), value);
    table_text(table, json_string_value(text));
    json_decref(text);
}

static void print_options(const struct context *context, const json_t *config, size_t total)
{
    static const char *const names[] = {"OPTION", "SOURCE", "CHANGE-BY", "VALUE", NULL};
    const json_t *options = json_object_get(config, "options");
    const char *file = text_of(config, "file");
    struct table table;
    size_t at;
    json_t *option;
    table_init(&table, names);
    json_array_foreach(options, at, option)
    {
        table_text(&table, text_of(option, "name"));
        add_source(&table, option);
        add_value(context, &table, text_of(option, "value"));
    }
    table_print(&table, context->headers);
    table_deinit(&table);
    print_line(stdout, "node %s, %s%s: %zu of %zu options%s", text_of(config, "node"),
               file[0] != '\0' ? "file " : "no file", file, json_array_size(options), total,
               context->arg_count == 0 && !context->wide ? "; -o wide shows defaults, too" : "");
}

/* Add the names of the wanted options of `config` to the object `wanted`. */
static void note_wanted(const struct context *context, const json_t *config, json_t *wanted)
{
    size_t at;
    json_t *option;
    json_array_foreach(json_object_get(config, "options"), at, option)
    {
        if (is_wanted(context, option)) {
            json_object_set_new(wanted, text_of(option, "name"), json_true());
        }
    }
}

static void keep_wanted(json_t *config, const json_t *wanted)
{
    json_t *options = json_object_get(config, "options");
    for (size_t i = json_array_size(options); i > 0; i--) {
        if (json_object_get(wanted, text_of(json_array_get(options, i - 1), "name")) == NULL) {
            json_array_remove(options, i - 1);
        }
    }
}

/* false: a message was printed. */
static bool words_have_matched(const struct context *context, const json_t *wanted)
{
    if (context->arg_count > 0 && json_object_size(wanted) == 0) {
        print_error("no option has '%.100s' in its name; see vinectl config -o wide",
                    context->args[0]);
        return false;
    }
    return true;
}

static enum outcome show_one(const struct context *context, json_t *wanted)
{
    enum outcome outcome = OUTCOME_OK;
    json_t *config = ask_one(context, PATH, gv_slice_of(NULL, 0), &outcome);
    if (config == NULL) {
        return outcome;
    }
    size_t total = json_array_size(json_object_get(config, "options"));
    note_wanted(context, config, wanted);
    keep_wanted(config, wanted);
    if (!words_have_matched(context, wanted)) {
        outcome = OUTCOME_USAGE;
    } else if (context->json) {
        print_json(json_incref(config));
    } else {
        print_options(context, config, total);
    }
    json_decref(config);
    return outcome;
}

/* ---- config --all-nodes ---- */

static void add_group(const struct context *context, struct table *table, const json_t *option,
                      const json_t *nodes, bool is_all)
{
    struct gv_json_list digests = gv_json_join(json_object_get(option, "digests"), SIZE_MAX);
    table_text(table, text_of(option, "name"));
    table_text(table, is_all ? "(all)" : gv_json_join(nodes, SIZE_MAX).text);
    add_source(table, option);
    add_value(context, table, digests.text[0] != '\0' ? digests.text : text_of(option, "value"));
}

/* One row for each group of nodes that have the same value from the same source. */
static void add_groups(const struct context *context, struct table *table,
                       const struct answers *answers, const char *name)
{
    const json_t **options = new_array(answers->count, sizeof *options);
    for (size_t i = 0; i < answers->count; i++) {
        options[i] = item_with(answers->items[i].json, "options", "name", name);
    }
    for (size_t i = 0; i < answers->count; i++) {
        const json_t *option = options[i];
        json_t *nodes = json_array();
        for (size_t k = i; option != NULL && k < answers->count; k++) {
            if (json_equal(option, options[k])) {
                json_array_append_new(nodes, json_string(answers->items[k].node));
                options[k] = NULL;
            }
        }
        if (option != NULL) {
            add_group(context, table, option, nodes,
                      json_array_size(nodes) == answers->answered + answers->silent);
        }
        json_decref(nodes);
    }
    free(options);
}

static void print_all_options(const struct context *context, const struct answers *answers,
                              json_t *wanted)
{
    static const char *const names[] = {"OPTION", "NODES", "SOURCE", "CHANGE-BY", "VALUE", NULL};
    struct table table;
    const char *name;
    json_t *unused;
    table_init(&table, names);
    json_object_foreach(wanted, name, unused)
    {
        add_groups(context, &table, answers, name);
    }
    table_print(&table, context->headers);
    table_deinit(&table);
    print_verdict_line(
        answers, "%s%zu options of %zu nodes; `vinectl diff` says which should not differ",
        answers->silent > 0 ? "PARTIAL: " : "", json_object_size(wanted), answers->answered);
}

static enum outcome show_all(const struct context *context, json_t *wanted)
{
    struct answers answers;
    enum outcome outcome = OUTCOME_OK;
    if (!ask_all(context, PATH, gv_slice_of(NULL, 0), &answers, &outcome)) {
        return outcome;
    }
    for (size_t i = 0; i < answers.count; i++) {
        note_wanted(context, answers.items[i].json, wanted);
    }
    for (size_t i = 0; i < answers.count; i++) {
        keep_wanted(answers.items[i].json, wanted);
    }
    outcome = answers_outcome(&answers, true);
    if (answers.answered > 0 && !words_have_matched(context, wanted)) {
        outcome = OUTCOME_USAGE;
    } else if (context->json) {
        print_verdict_json(&answers, json_pack("{s:o}", "nodes", answers_json(&answers)));
    } else {
        print_all_options(context, &answers, wanted);
    }
    answers_deinit(&answers);
    return outcome;
}

enum outcome config_command(const struct context *context)
{
    json_t *wanted = json_object();
    enum outcome outcome =
        context->all_nodes ? show_all(context, wanted) : show_one(context, wanted);
    json_decref(wanted);
    return outcome;
}

/* ---- reload ---- */

static void print_list(const json_t *report, const char *member, const char *word)
{
    size_t at;
    json_t *line;
    json_array_foreach(json_object_get(report, member), at, line)
    {
        print_line(stdout, "%s: %s %s", text_of(report, "node"), word,
                   json_is_string(line) ? json_string_value(line) : "");
    }
}

/* `reports` is moved. */
static enum outcome conclude(const struct context *context, json_t *reports,
                             const struct answers *answers)
{
    size_t silent = answers->silent;
    size_t reloaded = 0, refused = 0, warned = 0;
    size_t at;
    json_t *report;
    json_array_foreach(reports, at, report)
    {
        reloaded += strcmp(text_of(report, "status"), "reloaded") == 0;
        refused += strcmp(text_of(report, "status"), "refused") == 0;
        warned += json_array_size(json_object_get(report, "warnings"));
        if (!context->json) {
            print_list(report, "changed", "changed");
            print_list(report, "reasons", "refused:");
            print_list(report, "warnings", "warning:");
            print_list(report, "waiting", "waiting:");
        }
    }
    size_t total = json_array_size(reports) + silent;
    if (context->json) {
        print_verdict_json(answers,
                           json_pack("{s:O, s:I}", "nodes", reports, "silent", (json_int_t)silent));
    } else if (refused > 0) {
        print_verdict_line(answers, "REFUSED: %zu of %zu nodes asked kept their old options",
                           refused, total);
    } else {
        print_verdict_line(answers, "%s: %zu of %zu nodes asked had changes",
                           warned > 0   ? "DEGRADED"
                           : silent > 0 ? "PARTIAL"
                                        : "reloaded",
                           reloaded, total);
    }
    json_decref(reports);
    return answers_outcome(answers, refused + warned == 0);
}

enum outcome reload_command(const struct context *context)
{
    static const char path[] = "/grapevine/v1/reload";
    enum outcome outcome = OUTCOME_OK;
    struct answers answers = {.items = NULL};
    if (!context->all_nodes) {
        json_t *report = ask_one(context, path, gv_slice_text("{}"), &outcome);
        return report == NULL ? outcome : conclude(context, json_pack("[o]", report), &answers);
    }
    if (!ask_all(context, path, gv_slice_text("{}"), &answers, &outcome)) {
        return outcome;
    }
    outcome = conclude(context, answers_json(&answers), &answers);
    answers_deinit(&answers);
    return outcome;
}
