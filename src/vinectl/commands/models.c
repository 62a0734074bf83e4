/*
 * models.c - vinectl models: the models, and the aliases, splits and fallbacks of their names.
 *
 * A change is checked and written by the endpoint's node. Then every node is asked until it has the
 * change in force, which is also when it has it on disk.
 */
#include "grapevine/config/model_option.h"
#include "grapevine/net/loop.h"
#include "vinectl/ask.h"
#include "vinectl/overview.h"
#include "vinectl/selection.h"
#include "vinectl/table.h"
#include "vinectl/visible.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PATH        "/grapevine/v1/models"
#define POLL_MS     50
#define NAMES_SHOWN 8
#define CELL_BYTES  (GV_NAMES_TARGETS_MAX * (GV_WORKER_MODEL_MAX + 16))

static const struct question listing = {.path = PATH};

static void complain_of(const json_t *nodes, const char *what)
{
    if (json_array_size(nodes) > 0) {
        print_error("%s: %s", gv_json_join(nodes, NAMES_SHOWN).text, what);
    }
}

/* ---- the list ---- */

/* Only a model whose requests are queued with a TTFT target has an estimate. */
static void print_estimates(const struct context *context, json_t *models)
{
    static const char *const names[] = {"TTFT TARGET OF", "POOL",        "#TARGET", "#ATTAINABLE",
                                        "#ENGINES",       "#FOR-TARGET", NULL};
    struct table table;
    const char *name;
    json_t *model;
    table_init(&table, names);
    json_object_foreach(models, name, model)
    {
        const json_t *estimate = json_object_get(model, "ttft_estimate");
        if (estimate != NULL) {
            bool has_number = number_of(estimate, "target_engines") > 0;
            table_text(&table, name);
            table_text(&table, text_of(estimate, "pool"));
            overview_add_figure(&table, estimate, "target_ms", GV_UNIT_MS);
            overview_add_figure(&table, estimate, "attainable_ms", GV_UNIT_MS);
            table_number(&table, number_of(estimate, "ready_engines"));
            overview_add_figure(&table, has_number ? estimate : NULL, "target_engines",
                                GV_UNIT_AMOUNT);
        }
    }
    if (table.cell_count > 0) {
        putchar('\n');
        table_print(&table, context->headers);
    }
    table_deinit(&table);
}

static void print_models(const struct context *context, json_t *models)
{
    static const char *const names[] = {"MODEL", "#READY", "#WORKERS", "#NEEDED", NULL};
    struct table table;
    const char *name;
    json_t *model;
    table_init(&table, names);
    json_object_foreach(models, name, model)
    {
        table_text(&table, name);
        table_number(&table, number_of(model, "ready"));
        table_number(&table, number_of(model, "workers"));
        if (json_object_get(model, "engines_needed") != NULL) {
            table_number(&table, number_of(model, "engines_needed"));
        } else {
            table_text(&table, NULL);
        }
    }
    table_print(&table, context->headers);
    table_deinit(&table);
    print_estimates(context, models);
}

static void add_targets(struct table *table, const json_t *targets)
{
    char text[CELL_BYTES] = "";
    size_t len = 0, count = json_array_size(targets);
    double sum = 0;
    for (size_t i = 0; i < count; i++) {
        sum += (double)number_of(json_array_get(targets, i), "weight");
    }
    for (size_t i = 0; i < count && len < sizeof text; i++) {
        const json_t *target = json_array_get(targets, i);
        len += (size_t)snprintf(text + len, sizeof text - len, "%s%s %.4g%%", i > 0 ? ", " : "",
                                text_of(target, "model"),
                                sum > 0 ? 100 * (double)number_of(target, "weight") / sum : 0);
    }
    table_text(table, count == 1 ? text_of(json_array_get(targets, 0), "model") : text);
}

static void add_rule(struct table *table, const json_t *rule)
{
    char text[CELL_BYTES];
    struct gv_json_list fallbacks =
        gv_json_join(json_object_get(rule, "fallbacks"), GV_NAMES_FALLBACKS_MAX);
    double wait_s = (double)number_of(rule, "fallback_wait_ms") / 1000;
    table_text(table, text_of(rule, "name"));
    add_targets(table, json_object_get(rule, "targets"));
    snprintf(text, sizeof text, "%s after %g s", fallbacks.text, wait_s);
    table_text(table, wait_s > 0 ? text : fallbacks.text);
    table_text(table, text_of(rule, "source"));
    table_text(table, text_of(rule, "origin"));
    snprintf(text, sizeof text, "no worker serves %s", text_of(rule, "unknown_target"));
    bool is_unserved = text_of(rule, "unknown_target")[0] != '\0';
    table_text(table,
               is_unserved && text_of(rule, "fault")[0] == '\0' ? text : text_of(rule, "fault"));
}

static bool have_same_effect(const json_t *rules, const json_t *others)
{
    static const char *const members[] = {"name", "targets", "fallbacks", "fallback_wait_ms"};
    bool is_same = json_array_size(rules) == json_array_size(others);
    for (size_t i = 0; is_same && i < json_array_size(rules); i++) {
        for (size_t j = 0; is_same && j < sizeof members / sizeof members[0]; j++) {
            is_same = json_equal(json_object_get(json_array_get(rules, i), members[j]),
                                 json_object_get(json_array_get(others, i), members[j]));
        }
    }
    return is_same;
}

static void print_verdict(const struct answers *answers, const json_t *shown, size_t count,
                          size_t faults)
{
    const json_t *differing = json_object_get(shown, "nodes_that_differ");
    complain_of(differing, "other rules are in force there; vinectl diff compares the options");
    if (faults > 0) {
        print_verdict_line(answers, "DEGRADED: %zu of %zu rules have a fault; set or unset them",
                           faults, count);
    } else if (json_array_size(differing) > 0) {
        print_verdict_line(answers, "DEGRADED: not all of %zu nodes have the same rules",
                           answers->answered);
    } else {
        print_verdict_line(answers, "%s: %zu nodes have the same %zu rules", verdict_word(answers),
                           answers->answered, count);
    }
}

/* Print `shown` with the selected rules. false: the selection cannot be used. */
static bool print_list(const struct context *context, const struct answers *answers, json_t *shown,
                       size_t faults)
{
    static const char *const names[] = {"NAME",   "GOES TO", "FALLBACK", "SOURCE",
                                        "SET BY", ">NOTE",   NULL};
    static const char *const optional[] = {"SET BY", NULL};
    json_t *rules = json_object_get(shown, "rules");
    size_t count = json_array_size(rules);
    struct table table;
    table_init(&table, names);
    table.optional = optional;
    for (size_t i = 0; i < count; i++) {
        add_rule(&table, json_array_get(rules, i));
    }
    bool is_usable = selection_apply(&context->selection, &table, rules);
    if (is_usable && context->json) {
        print_verdict_json(answers, json_incref(shown));
    } else if (is_usable) {
        print_models(context, json_object_get(shown, "models"));
        if (count > 0) {
            putchar('\n');
            table_print(&table, context->headers);
        }
        print_verdict(answers, shown, count, faults);
    }
    table_deinit(&table);
    return is_usable;
}

static enum outcome list(const struct context *context)
{
    struct answers answers;
    enum outcome outcome = OUTCOME_OK;
    if (!ask_names(context, &answers, &outcome)) {
        return outcome;
    }
    ask_each(context, listing, &answers);
    json_t *shown = json_deep_copy(answers_own(&answers));
    shown = shown != NULL ? shown : json_pack("{s:{}, s:[]}", "models", "rules");
    const json_t *rules = json_object_get(shown, "rules");
    json_t *differing = json_array();
    size_t faults = 0;
    for (size_t i = 0; i < answers.count; i++) {
        const json_t *others = json_object_get(answers.items[i].json, "rules");
        if (others != NULL && !have_same_effect(rules, others)) {
            json_array_append_new(differing, json_string(answers.items[i].node));
        }
    }
    for (size_t i = 0; i < json_array_size(rules); i++) {
        faults += json_object_get(json_array_get(rules, i), "fault") != NULL;
    }
    bool is_good = faults == 0 && json_array_size(differing) == 0;
    json_object_set_new(shown, "nodes_that_differ", differing);
    outcome = print_list(context, &answers, shown, faults) ? answers_outcome(&answers, is_good)
                                                           : OUTCOME_USAGE;
    answers_deinit(&answers);
    json_decref(shown);
    return outcome;
}

/* ---- changes ---- */

/* A later change by somebody else has passed this one, so it counts too. */
static bool has_change(const json_t *answer, const char *name, uint64_t version_ms, bool is_unset)
{
    const json_t *rule = item_with(answer, "rules", "name", name);
    return number_of(rule, "version_ms") >= version_ms ||
           (is_unset && strcmp(text_of(rule, "source"), "setting") != 0);
}

static enum outcome await_change(const struct context *context, json_t *result, bool is_unset)
{
    struct answers answers;
    enum outcome outcome = OUTCOME_OK;
    if (!ask_names(context, &answers, &outcome)) {
        return OUTCOME_PARTIAL; /* the change is made */
    }
    uint64_t until_us = gv_clock_us() + context->timeout_ms * 1000;
    json_t *behind = json_array();
    do {
        if (json_array_size(behind) > 0) {
            pause_ms(POLL_MS);
        }
        json_array_clear(behind);
        ask_each(context, listing, &answers);
        for (size_t i = 0; i < answers.count; i++) {
            const json_t *answer = answers.items[i].json;
            if (answer != NULL && !has_change(answer, text_of(result, "name"),
                                              number_of(result, "version_ms"), is_unset)) {
                json_array_append_new(behind, json_string(answers.items[i].node));
            }
        }
    } while (json_array_size(behind) > 0 && gv_clock_us() < until_us);
    size_t lacking = json_array_size(behind);
    complain_of(behind, "the change has not arrived yet; see vinectl reachability");
    json_object_set_new(result, "nodes_behind", behind);
    if (context->json) {
        print_verdict_json(&answers, json_incref(result));
    } else {
        print_verdict_line(&answers, "%s: %s on %zu of %zu nodes", text_of(result, "name"),
                           text_of(result, "status"), answers.answered - lacking,
                           answers.answered + answers.silent);
    }
    outcome = lacking > 0 ? OUTCOME_PARTIAL : answers_outcome(&answers, true);
    answers_deinit(&answers);
    return outcome;
}

/* `edit` is moved. */
static enum outcome change(const struct context *context, json_t *edit)
{
    enum outcome outcome = OUTCOME_OK;
    bool is_unset = flag_of(edit, "unset");
    json_object_set_new(edit, "force", json_boolean(context->force));
    if (context->revoke) { /* nodes up to 0.7.0 refuse the member */
        json_object_set_new(edit, "revoke", json_true());
    }
    char *text = json_dumps(edit, JSON_COMPACT);
    json_decref(edit);
    if (text == NULL) {
        print_error("a name is not UTF-8");
        return OUTCOME_USAGE;
    }
    json_t *result = ask_to(context, "POST", PATH, gv_slice_text(text), &outcome);
    free(text);
    if (result == NULL) {
        return outcome;
    }
    if (text_of(result, "warning")[0] != '\0') {
        print_error("warning: %s", text_of(result, "warning"));
    }
    if (!context->no_wait) {
        outcome = await_change(context, result, is_unset);
    } else {
        outcome = members_name_absent(context, result);
        if (context->json) {
            print_json(json_incref(result));
        } else {
            print_line(stdout, "%s: %s", text_of(result, "name"), text_of(result, "status"));
        }
    }
    json_decref(result);
    return outcome;
}

static enum outcome split(const struct context *context)
{
    json_t *targets = json_array();
    for (int i = 2; i < context->arg_count; i++) {
        struct gv_model_option side = {.target = gv_slice_text(context->args[i])};
        if (!gv_model_option_take_weight(&side) ||
            json_array_append_new(targets,
                                  json_pack("{s:s%, s:i}", "model", side.target.data,
                                            side.target.len, "weight", (int)side.weight)) != 0) {
            print_error("'%.300s' is not TARGET:WEIGHT with a whole weight of 0 to %u",
                        context->args[i], GV_NAMES_WEIGHT_MAX);
            json_decref(targets);
            return OUTCOME_USAGE;
        }
    }
    return change(context, json_pack("{s:s, s:o}", "name", context->args[1], "targets", targets));
}

static enum outcome fallback(const struct context *context)
{
    char *end = NULL;
    double after_s = context->after == NULL ? 0 : strtod(context->after, &end);
    if (context->after != NULL && (end == context->after || *end != '\0' || !(after_s >= 0.001) ||
                                   after_s * 1000 > GV_NAMES_WAIT_MAX_MS)) {
        print_error("--after '%.50s' is not a number of seconds from 0.001 to %u", context->after,
                    GV_NAMES_WAIT_MAX_MS / 1000);
        return OUTCOME_USAGE;
    }
    json_t *names = json_array();
    for (int i = 2; i < context->arg_count; i++) {
        json_t *name = json_string(context->args[i]);
        json_array_append_new(names, name != NULL ? name : json_null()); /* the node refuses it */
    }
    return change(context, json_pack("{s:s, s:o, s:i}", "name", context->args[1], "fallbacks",
                                     names, "fallback_wait_ms", (int)(after_s * 1000 + 0.5)));
}

enum outcome models_command(const struct context *context)
{
    int count = context->arg_count;
    char **args = context->args;
    const char *verb = count > 0 ? args[0] : "list";
    if (strcmp(verb, "fallback") == 0 && count >= 2) {
        return fallback(context);
    }
    if (strcmp(verb, "list") == 0 && count <= 1) {
        return list(context);
    }
    if (strcmp(verb, "alias") == 0 && count == 3) {
        return change(context,
                      json_pack("{s:s, s:[{s:s}]}", "name", args[1], "targets", "model", args[2]));
    }
    if (strcmp(verb, "split") == 0 && count >= 3) {
        return split(context);
    }
    if (strcmp(verb, "unset") == 0 && count == 2) {
        return change(context, json_pack("{s:s, s:b}", "name", args[1], "unset", 1));
    }
    print_error("usage: models | models alias NAME TARGET | models split NAME TARGET:WEIGHT... | "
                "models fallback NAME [TARGET...] | models unset NAME");
    return OUTCOME_USAGE;
}
