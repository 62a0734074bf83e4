/*
 * config.c - vinectl config and vinectl reload: the options of a node, and reading them again.
 */
#include "ask.h"
#include "table.h"
#include "visible.h"

#include <stdio.h>
#include <string.h>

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
        const char *source = text_of(option, "source");
        /* A process keeps its flags and environment; keys may be in a file that they name. */
        bool is_fixed = (strcmp(source, "flag") == 0 || strcmp(source, "environment") == 0) &&
                        !flag_of(option, "secret");
        table_text(&table, text_of(option, "name"));
        table_text(&table, source);
        table_text(&table, strcmp(source, "setting") == 0               ? "settings"
                           : flag_of(option, "reloadable") && !is_fixed ? "reload"
                                                                        : "restart");
        table_text(&table, text_of(option, "value"));
    }
    table_print(&table, context->headers);
    table_deinit(&table);
    print_line(stdout, "node %s, %s%s: %zu of %zu options%s", text_of(config, "node"),
               file[0] != '\0' ? "file " : "no file", file, json_array_size(options), total,
               context->arg_count == 0 && !context->wide ? "; -o wide shows defaults, too" : "");
}

enum outcome config_command(const struct context *context)
{
    enum outcome outcome = OUTCOME_OK;
    json_t *config = ask_one(context, "/grapevine/v1/config", gv_slice_of(NULL, 0), &outcome);
    if (config == NULL) {
        return outcome;
    }
    json_t *options = json_object_get(config, "options");
    size_t total = json_array_size(options);
    for (size_t i = total; i > 0; i--) {
        if (!is_wanted(context, json_array_get(options, i - 1))) {
            json_array_remove(options, i - 1);
        }
    }
    if (context->arg_count > 0 && json_array_size(options) == 0) {
        print_error("no option has '%.100s' in its name; see vinectl config -o wide",
                    context->args[0]);
        outcome = OUTCOME_USAGE;
    } else if (context->json) {
        print_json(json_incref(config));
    } else {
        print_options(context, config, total);
    }
    json_decref(config);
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
static enum outcome conclude(const struct context *context, json_t *reports, size_t silent)
{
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
        }
    }
    size_t total = json_array_size(reports) + silent;
    if (context->json) {
        print_json(json_pack("{s:O, s:I}", "nodes", reports, "silent", (json_int_t)silent));
    } else if (refused > 0) {
        print_line(stdout, "REFUSED: %zu of %zu nodes asked keep all their old options", refused,
                   total);
    } else {
        print_line(stdout, "%s: %zu of %zu nodes asked had changes",
                   warned > 0   ? "DEGRADED"
                   : silent > 0 ? "PARTIAL"
                                : "reloaded",
                   reloaded, total);
    }
    json_decref(reports);
    return refused + warned > 0 ? OUTCOME_DEGRADED : silent > 0 ? OUTCOME_PARTIAL : OUTCOME_OK;
}

enum outcome reload_command(const struct context *context)
{
    static const char path[] = "/grapevine/v1/reload";
    enum outcome outcome = OUTCOME_OK;
    struct answers answers;
    if (!context->all_nodes) {
        json_t *report = ask_one(context, path, gv_slice_text("{}"), &outcome);
        return report == NULL ? outcome : conclude(context, json_pack("[o]", report), 0);
    }
    if (!ask_all(context, path, gv_slice_text("{}"), &answers, &outcome)) {
        return outcome;
    }
    json_t *reports = json_array();
    for (size_t i = 0; i < answers.count; i++) {
        if (answers.items[i].json != NULL) {
            json_array_append(reports, answers.items[i].json);
        }
    }
    outcome = conclude(context, reports, answers.silent);
    answers_deinit(&answers);
    return outcome;
}
