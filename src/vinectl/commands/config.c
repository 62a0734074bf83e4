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
static bool is_wanted(const struct context *context, const struct gv_report_option *option)
{
    for (int i = 0; i < context->arg_count; i++) {
        char word[100];
        snprintf(word, sizeof word, "%s", context->args[i]);
        for (char *at = word; (at = strchr(at, '_')) != NULL;) {
            *at = '-';
        }
        if (strstr(option->name, word) != NULL) {
            return true;
        }
    }
    return context->arg_count == 0 &&
           (context->wide || context->json || strcmp(option->source, "default") != 0);
}

static void add_source(struct table *table, const struct gv_report_option *option)
{
    const char *source = option->source;
    /* A process keeps its flags and environment; keys may be in a file that they name. */
    bool is_fixed =
        (strcmp(source, "flag") == 0 || strcmp(source, "environment") == 0) && !option->secret;
    table_text(table, source);
    table_text(table, strcmp(source, "setting") == 0    ? "settings"
                      : option->reloadable && !is_fixed ? "reload"
                                                        : "restart");
}

static void add_value(const struct context *context, struct table *table, const char *value)
{
    bool is_long = !context->wide && strlen(value) > VALUE_BYTES_SHOWN;
    const char *rest = is_long ? strchr(value + VALUE_BYTES_SHOWN, ' ') : NULL;
    table_text(table, rest == nullptr ? value
                                      : gv_report_print(scratch, "%.*s ... (-o wide shows all)",
                                                        (int)(rest - value), value));
}

static void print_options(const struct context *context, const struct gv_report_config *config,
                          size_t total)
{
    static const char *const names[] = {"OPTION", "SOURCE", "CHANGE-BY", "VALUE", NULL};
    struct table table;
    table_init(&table, names);
    GV_EACH (option, config->options) {
        table_text(&table, option->name);
        add_source(&table, option);
        add_value(context, &table, gv_or_empty(option->value));
    }
    table_print(&table, context->headers);
    table_deinit(&table);
    print_line(stdout, "node %s, %s%s: %zu of %zu options%s", config->node,
               config->file[0] != '\0' ? "file " : "no file", config->file, config->options.count,
               total,
               context->arg_count == 0 && !context->wide ? "; -o wide shows defaults, too" : "");
}

/* Add the names of the wanted options of `config` to the object `wanted`. */
static void note_wanted(const struct context *context, const struct gv_report_config *config,
                        json_t *wanted)
{
    GV_EACH (option, config->options) {
        if (is_wanted(context, option)) {
            json_object_set_new(wanted, option->name, json_true());
        }
    }
}

/* Drop the other options from `config`, and from the `json` that it was decoded from. */
static void keep_wanted(struct gv_report_config *config, json_t *json, const json_t *wanted)
{
    struct gv_report_option_list kept = {};
    json_t *sources = json_array();
    GV_EACH (option, config->options) {
        if (json_object_get(wanted, option->name) != nullptr) {
            GV_REPORT_APPEND(scratch, &kept, option);
            json_array_append(sources, option->source_json);
        }
    }
    config->options = kept;
    json_object_set_new(json, GV_REPORT_NAME(config, options), sources);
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
    json_t *json = gv_report_keep(scratch, ask_one(context, PATH, gv_slice_of(NULL, 0), &outcome));
    if (json == nullptr) {
        return outcome;
    }
    struct gv_report_config config = DECODE(config, json);
    size_t total = config.options.count;
    note_wanted(context, &config, wanted);
    keep_wanted(&config, json, wanted);
    if (!words_have_matched(context, wanted)) {
        outcome = OUTCOME_USAGE;
    } else if (context->json) {
        print_json(json_incref(json));
    } else {
        print_options(context, &config, total);
    }
    return outcome;
}

/* ---- config --all-nodes ---- */

static void add_group(const struct context *context, struct table *table,
                      const struct gv_report_option *option, const char *nodes)
{
    const char *digests = gv_report_join(scratch, &option->digests, SIZE_MAX);
    table_text(table, option->name);
    table_text(table, nodes);
    add_source(table, option);
    add_value(context, table, digests[0] != '\0' ? digests : gv_or_empty(option->value));
}

/* One row for each group of nodes that have the same value from the same source. `configs` has one
 * item for each of the answers. */
static void add_groups(const struct context *context, struct table *table,
                       const struct answers *answers, const struct gv_report_config *configs,
                       const char *name)
{
    const struct gv_report_option **options = new_array(answers->count, sizeof *options);
    for (size_t i = 0; i < answers->count; i++) {
        options[i] = GV_REPORT_FIND(configs[i].options, name, name);
    }
    for (size_t i = 0; i < answers->count; i++) {
        const struct gv_report_option *option = options[i];
        struct gv_report_line_list nodes = {};
        for (size_t k = i; option != nullptr && k < answers->count; k++) {
            if (options[k] != nullptr && json_equal(option->source_json, options[k]->source_json)) {
                gv_report_add_line(scratch, &nodes, answers->items[k].node);
                options[k] = nullptr;
            }
        }
        if (option != nullptr) {
            bool is_all = nodes.count == answers->answered + answers->silent;
            add_group(context, table, option,
                      is_all ? "(all)" : gv_report_join(scratch, &nodes, SIZE_MAX));
        }
    }
    free(options);
}

static void print_all_options(const struct context *context, const struct answers *answers,
                              const struct gv_report_config *configs, json_t *wanted)
{
    static const char *const names[] = {"OPTION", "NODES", "SOURCE", "CHANGE-BY", "VALUE", NULL};
    struct table table;
    const char *name;
    json_t *unused;
    table_init(&table, names);
    json_object_foreach(wanted, name, unused)
    {
        add_groups(context, &table, answers, configs, name);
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
    struct gv_report_config *configs = new_array(answers.count, sizeof *configs);
    for (size_t i = 0; i < answers.count; i++) {
        configs[i] = DECODE(config, answers.items[i].json);
        note_wanted(context, &configs[i], wanted);
    }
    for (size_t i = 0; i < answers.count; i++) {
        keep_wanted(&configs[i], answers.items[i].json, wanted);
    }
    outcome = answers_outcome(&answers, true);
    if (answers.answered > 0 && !words_have_matched(context, wanted)) {
        outcome = OUTCOME_USAGE;
    } else if (context->json) {
        print_verdict_json(&answers, json_pack("{s:o}", "nodes", answers_json(&answers)));
    } else {
        print_all_options(context, &answers, configs, wanted);
    }
    free(configs);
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

static void print_list(const char *node, const struct gv_report_line_list *lines, const char *word)
{
    GV_EACH (line, *lines) {
        print_line(stdout, "%s: %s %s", node, word, line->text);
    }
}

/* `reports` is moved. */
static enum outcome conclude(const struct context *context, json_t *reports,
                             const struct answers *answers)
{
    size_t silent = answers->silent;
    size_t reloaded = 0, refused = 0, warned = 0;
    for (size_t i = 0; i < json_array_size(reports); i++) {
        struct gv_report_reload report = DECODE(reload, json_array_get(reports, i));
        reloaded += gv_text_is(report.status, "reloaded");
        refused += gv_text_is(report.status, "refused");
        warned += report.warnings.count;
        if (!context->json) {
            print_list(report.node, &report.changed, "changed");
            print_list(report.node, &report.reasons, "refused:");
            print_list(report.node, &report.warnings, "warning:");
            print_list(report.node, &report.waiting, "waiting:");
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
