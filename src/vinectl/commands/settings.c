/*
 * settings.c - vinectl settings list|set|unset: options that can be changed on all nodes while they
 * run.
 *
 * A change is written to the endpoint's node, which replicates it. `list` asks every node for the
 * values in effect, so it also shows whether a change has arrived everywhere.
 */
#include "vinectl/ask.h"
#include "vinectl/table.h"
#include "vinectl/visible.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The number of nodes on which the setting has the same source and the same cluster-wide value. */
static size_t count_equal(const struct gv_report_settings_list *nodes,
                          const struct gv_report_setting *setting)
{
    size_t equal = 0;
    GV_EACH (node, *nodes) {
        const struct gv_report_setting *other = GV_REPORT_FIND(node->settings, name, setting->name);
        equal += other != nullptr && gv_text_is(other->source, setting->source) &&
                 gv_text_is(other->set_to, gv_or_empty(setting->set_to));
    }
    return equal;
}

static void add_row(struct table *table, const struct gv_report_setting *setting, size_t equal,
                    size_t answered)
{
    bool is_unused = setting->has_effect.is_known && !setting->has_effect.value;
    table_text(table, setting->name);
    table_text(table, setting->value);
    table_text(table, setting->source);
    table_text(table, setting->started_with);
    table_text(table, setting->range);
    table_text(table, gv_report_print(scratch, "%zu of %zu", equal, answered));
    table_text(table, gv_or_empty(setting->origin));
    table_text(table, is_unused ? "not used by the policy" : nullptr);
}

static enum outcome list(const struct context *context)
{
    static const char *const names[] = {
        "SETTING", "VALUE", "SOURCE", "STARTED-WITH", "RANGE", "SAME ON", "SET BY", ">NOTE", NULL};
    struct answers answers;
    struct table table;
    enum outcome outcome = OUTCOME_OK;
    if (!ask_all(context, "/grapevine/v1/settings", gv_slice_of(NULL, 0), &answers, &outcome)) {
        return outcome;
    }
    json_t *own = answers.answered > 0 ? json_deep_copy(answers_own(&answers)) : json_object();
    struct gv_report_settings shown = DECODE(settings, own);
    struct gv_report_settings_list nodes = {};
    for (size_t i = 0; i < answers.count; i++) {
        GV_REPORT_APPEND(scratch, &nodes, &DECODE(settings, answers.items[i].json));
    }
    size_t differing = 0;
    table_init(&table, names);
    static const char *const optional[] = {"STARTED-WITH", "RANGE", "SET BY", NULL};
    table.optional = optional;
    GV_EACH (setting, shown.settings) {
        size_t equal = count_equal(&nodes, setting);
        size_t others = answers.answered - equal;
        add_row(&table, setting, equal, answers.answered);
        json_object_set_new(setting->source_json, "nodes_that_differ",
                            json_integer((json_int_t)others));
        differing += others > 0;
    }
    if (context->json) {
        print_verdict_json(&answers, json_incref(own));
    } else {
        table_print(&table, context->headers);
        print_verdict_line(&answers,
                           differing == 0 ? "%s: %zu nodes have the same settings"
                                          : "%s: not all of %zu nodes have the same settings",
                           differing == 0 ? verdict_word(&answers) : "DEGRADED", answers.answered);
    }
    outcome = answers_outcome(&answers, differing == 0);
    table_deinit(&table);
    answers_deinit(&answers);
    json_decref(own);
    return outcome;
}

static enum outcome change(const struct context *context, const char *name, const char *value)
{
    char path[200];
    enum outcome outcome = OUTCOME_OK;
    if (strpbrk(name, "/?#% ") != NULL || strlen(name) > 100) {
        print_error("'%.100s' is not the name of a setting; see vinectl settings list", name);
        return OUTCOME_USAGE;
    }
    snprintf(path, sizeof path, "/grapevine/v1/settings/%s", name);
    json_t *body = value == NULL ? NULL : json_pack("{s:s}", "value", value);
    char *text = body == NULL ? NULL : json_dumps(body, JSON_COMPACT);
    json_t *answer = ask_to(context, value == NULL ? "DELETE" : "PUT", path,
                            text == NULL ? gv_slice_of(NULL, 0) : gv_slice_text(text), &outcome);
    if (answer != NULL) {
        outcome = members_name_absent(context, answer);
    }
    if (answer != NULL && context->json) {
        print_json(json_incref(answer));
    } else if (answer != NULL) {
        struct gv_report_setting_change done = DECODE(setting_change, answer);
        print_line(stdout, "%s: %s%s%s", name, done.status, value == NULL ? "" : " to ",
                   gv_or_empty(done.value));
    }
    json_decref(answer);
    json_decref(body);
    free(text);
    return outcome;
}

enum outcome settings_command(const struct context *context)
{
    const char *what = context->arg_count > 0 ? context->args[0] : "";
    if (strcmp(what, "list") == 0 && context->arg_count == 1) {
        return list(context);
    }
    if (strcmp(what, "set") == 0 && context->arg_count == 3) {
        return change(context, context->args[1], context->args[2]);
    }
    if (strcmp(what, "unset") == 0 && context->arg_count == 2) {
        return change(context, context->args[1], NULL);
    }
    fputs("vinectl: usage: settings list | settings set NAME VALUE | settings unset NAME\n",
          stderr);
    return OUTCOME_USAGE;
}
