/*
 * models.c - vinectl models: the models, and the aliases, splits and fallbacks of their names.
 *
 * A change is checked and written by the endpoint's node. Then every node is asked until it has the
 * change in force, which is also when it has it on disk.
 */
#include "grapevine/config/model_option.h"
#include "grapevine/net/loop.h"
#include "vinectl/ask.h"
#include "vinectl/columns.h"
#include "vinectl/selection.h"
#include "vinectl/visible.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PATH        "/grapevine/v1/models"
#define POLL_MS     50
#define NAMES_SHOWN 8

static void complain_of(const struct gv_report_line_list *nodes, const char *what)
{
    if (nodes->count > 0) {
        print_error("%s: %s", gv_report_join(scratch, nodes, NAMES_SHOWN), what);
    }
}

/* Print what a node has sent, with a list of nodes as the further member `name`. */
static void print_with_nodes(const struct answers *answers, json_t *json, const char *name,
                             const struct gv_report_line_list *nodes)
{
    json_t *names = json_array();
    GV_EACH (node, *nodes) {
        json_array_append_new(names, json_string(node->text));
    }
    json_object_set_new(json, name, names);
    print_verdict_json(answers, json_incref(json));
}

/* ---- the list ---- */

/* Only a model whose requests are queued with a TTFT target has an estimate. */
static void print_estimates(const struct context *context,
                            const struct gv_report_known_model_list *models)
{
    static const char *const names[] = {"TTFT TARGET OF", "POOL",        "#TARGET", "#ATTAINABLE",
                                        "#ENGINES",       "#FOR-TARGET", NULL};
    struct table table;
    table_init(&table, names);
    GV_EACH (model, *models) {
        const struct gv_report_ttft_estimate *estimate = model->supply.ttft_estimate;
        if (estimate != NULL) {
            table_text(&table, model->name);
            table_text(&table, estimate->pool);
            CELL_ADD(&table, ttft_estimate, estimate, target_ms);
            CELL_ADD(&table, ttft_estimate, estimate, attainable_ms);
            table_number(&table, estimate->ready_engines);
            CELL_ADD(&table, ttft_estimate, estimate->target_engines > 0 ? estimate : nullptr,
                     target_engines);
        }
    }
    if (table.cell_count > 0) {
        putchar('\n');
        table_print(&table, context->headers);
    }
    table_deinit(&table);
}

static void print_models(const struct context *context,
                         const struct gv_report_known_model_list *models)
{
    static const char *const names[] = {"MODEL", "#READY", "#WORKERS", "#NEEDED", NULL};
    struct table table;
    table_init(&table, names);
    GV_EACH (model, *models) {
        table_text(&table, model->name);
        table_number(&table, model->supply.ready);
        table_number(&table, model->supply.workers);
        CELL_ADD(&table, model_supply, &model->supply, engines_needed);
    }
    table_print(&table, context->headers);
    table_deinit(&table);
    print_estimates(context, models);
}

static const char *describe_targets(const struct gv_report_rule_target_list *targets)
{
    const char *text = "";
    double sum = 0;
    GV_EACH (target, *targets) {
        sum += (double)target->weight;
    }
    for (size_t i = 0; i < targets->count && i < GV_NAMES_TARGETS_MAX; i++) {
        const struct gv_report_rule_target *target = &targets->items[i];
        text = gv_report_print(scratch, "%s%s%s %.4g%%", text, i > 0 ? ", " : "", target->model,
                               sum > 0 ? 100 * (double)target->weight / sum : 0);
    }
    return targets->count == 1 ? targets->items[0].model : text;
}

static void add_rule(struct table *table, const struct gv_report_model_rule *rule)
{
    const char *fallbacks =
        gv_report_join(scratch, &rule->effect.fallbacks, GV_NAMES_FALLBACKS_MAX);
    double wait_s = (double)rule->effect.fallback_wait_ms / 1000;
    table_text(table, rule->effect.name);
    table_text(table, describe_targets(&rule->effect.targets));
    table_text(table, wait_s > 0 ? gv_report_print(scratch, "%s after %g s", fallbacks, wait_s)
                                 : fallbacks);
    table_text(table, rule->source);
    table_text(table, rule->origin);
    table_text(table, rule->fault == nullptr && rule->unknown_target != nullptr
                          ? gv_report_print(scratch, "no worker serves %s", rule->unknown_target)
                          : rule->fault);
}

static bool have_same_effect(const struct gv_report_model_rule_list *rules,
                             const struct gv_report_model_rule_list *others)
{
    bool is_same = rules->count == others->count;
    for (size_t i = 0; is_same && i < rules->count; i++) {
        json_t *rule = GV_REPORT_ENCODE(nullptr, rule_effect, &rules->items[i].effect);
        json_t *other = GV_REPORT_ENCODE(nullptr, rule_effect, &others->items[i].effect);
        is_same = json_equal(rule, other);
        json_decref(rule);
        json_decref(other);
    }
    return is_same;
}

static void print_verdict(const struct answers *answers,
                          const struct gv_report_line_list *differing, size_t count, size_t faults)
{
    complain_of(differing, "other rules are in force there; vinectl diff compares the options");
    if (faults > 0) {
        print_verdict_line(answers, "DEGRADED: %zu of %zu rules have a fault; set or unset them",
                           faults, count);
    } else if (differing->count > 0) {
        print_verdict_line(answers, "DEGRADED: not all of %zu nodes have the same rules",
                           answers->answered);
    } else {
        print_verdict_line(answers, "%s: %zu nodes have the same %zu rules", verdict_word(answers),
                           answers->answered, count);
    }
}

/* The selection is of the rules. */
static enum outcome show(const struct context *context, const struct answers *answers)
{
    static const char *const names[] = {"NAME",   "GOES TO", "FALLBACK", "SOURCE",
                                        "SET BY", ">NOTE",   NULL};
    static const char *const optional[] = {"SET BY", NULL};
    json_t *json = json_deep_copy(answers_own(answers));
    json =
        gv_report_keep(scratch, json != NULL ? json : json_pack("{s:{}, s:[]}", "models", "rules"));
    const struct gv_report_models own = DECODE(models, json);
    struct gv_report_line_list differing = {};
    GV_EACH (answer, *answers) {
        if (answer->json != nullptr &&
            !have_same_effect(&own.rules, &DECODE(models, answer->json).rules)) {
            gv_report_add_line(scratch, &differing, answer->node);
        }
    }
    size_t faults = 0;
    struct table table;
    table_init(&table, names);
    table.optional = optional;
    GV_EACH (rule, own.rules) {
        faults += rule->fault != nullptr;
        add_rule(&table, rule);
    }
    bool is_usable = selection_apply(&context->selection, &table, MEMBER(json, models, rules));
    if (is_usable && context->json) {
        print_with_nodes(answers, json, "nodes_that_differ", &differing);
    } else if (is_usable) {
        print_models(context, &own.models);
        if (own.rules.count > 0) {
            putchar('\n');
            table_print(&table, context->headers);
        }
        print_verdict(answers, &differing, own.rules.count, faults);
    }
    table_deinit(&table);
    return is_usable ? answers_outcome(answers, faults == 0 && differing.count == 0)
                     : OUTCOME_USAGE;
}

static enum outcome list(const struct context *context)
{
    struct answers answers;
    enum outcome outcome = OUTCOME_OK;
    if (ask_all(context, PATH, gv_slice_of(NULL, 0), &answers, &outcome)) {
        outcome = show(context, &answers);
        answers_deinit(&answers);
    }
    return outcome;
}

/* ---- changes ---- */

/* A later change by somebody else has passed this one, so it counts too. */
static bool has_change(json_t *answer, const struct gv_report_rule_change *change)
{
    const struct gv_report_model_rule_list rules = DECODE(models, answer).rules;
    const struct gv_report_model_rule *rule = GV_REPORT_FIND(rules, effect.name, change->name);
    bool is_set = rule != nullptr && strcmp(rule->source, "setting") == 0;
    return (is_set ? rule->version_ms.value : 0) >= change->version_ms ||
           (!is_set && strcmp(change->status, "unset") == 0);
}

static enum outcome await_change(const struct context *context, json_t *result)
{
    struct answers answers;
    enum outcome outcome = OUTCOME_OK;
    if (!ask_names(context, &answers, &outcome)) {
        return OUTCOME_PARTIAL; /* the change is made */
    }
    uint64_t until_us = gv_clock_us() + context->timeout_ms * 1000;
    struct gv_report_line_list behind = {};
    struct gv_report_rule_change change;
    do {
        if (behind.count > 0) {
            pause_ms(POLL_MS);
        }
        scratch_clear();
        behind = (struct gv_report_line_list){};
        change = DECODE(rule_change, result);
        ask_each(context, (struct question){.path = PATH}, &answers);
        GV_EACH (answer, answers) {
            if (answer->json != NULL && !has_change(answer->json, &change)) {
                gv_report_add_line(scratch, &behind, answer->node);
            }
        }
    } while (behind.count > 0 && gv_clock_us() < until_us);
    complain_of(&behind, "the change has not arrived yet; see vinectl reachability");
    if (context->json) {
        print_with_nodes(&answers, result, "nodes_behind", &behind);
    } else {
        print_verdict_line(&answers, "%s: %s on %zu of %zu nodes", change.name, change.status,
                           answers.answered - behind.count, answers.answered + answers.silent);
    }
    outcome = behind.count > 0 ? OUTCOME_PARTIAL : answers_outcome(&answers, true);
    answers_deinit(&answers);
    return outcome;
}

/* `edit` is moved. */
static enum outcome change(const struct context *context, json_t *edit)
{
    enum outcome outcome = OUTCOME_OK;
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
    const struct gv_report_rule_change made = DECODE(rule_change, result);
    if (made.warning != nullptr) {
        print_error("warning: %s", made.warning);
    }
    if (!context->no_wait) {
        outcome = await_change(context, result);
    } else {
        outcome = members_name_absent(context, result);
        if (context->json) {
            print_json(json_incref(result));
        } else {
            print_line(stdout, "%s: %s", made.name, made.status);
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
