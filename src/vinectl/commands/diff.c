/*
 * diff.c - vinectl diff [--deep]: do all nodes have the same state, options and keys, and
 * if not, what differs?
 */
#include "vinectl/commands/diff.h"

#include "vinectl/commands/differences.h"
#include "vinectl/table.h"
#include "vinectl/visible.h"

#include <stdio.h>
#include <string.h>

#define ROUNDS   5
#define PAUSE_MS 200

/* Equal digests, with --deep also of the live entries. */
static bool is_same_state(const struct answer *a, const struct answer *b)
{
    return strcmp(text_of(a->json, "digest"), text_of(b->json, "digest")) == 0 &&
           strcmp(text_of(a->json, "deep"), text_of(b->json, "deep")) == 0;
}

static size_t count_groups(const struct answers *answers)
{
    size_t groups = 0;
    for (size_t i = 0; i < answers->count; i++) {
        bool is_new = answers->items[i].json != NULL;
        for (size_t before = 0; is_new && before < i; before++) {
            is_new = answers->items[before].json == NULL ||
                     !is_same_state(&answers->items[i], &answers->items[before]);
        }
        groups += is_new;
    }
    return groups;
}

size_t diff_ask(const struct context *context, struct answers *answers)
{
    const char *path = context->deep ? "/grapevine/v1/digest?deep=1" : "/grapevine/v1/digest";
    for (int round = 1;; round++) {
        ask_each(context, (struct question){.path = path}, answers);
        size_t groups = count_groups(answers);
        if (groups <= 1 || round == ROUNDS) {
            return groups;
        }
        pause_ms(PAUSE_MS);
    }
}

static json_t *digests_json(const struct answers *answers)
{
    json_t *list = json_array();
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *answer = &answers->items[i];
        json_t *item = json_pack("{s:s, s:s}", "node", answer->node, "status", answer->status);
        json_object_set(item, "digest",
                        answer->json != NULL ? json_object_get(answer->json, "digest") : NULL);
        if (json_object_get(answer->json, "deep") != NULL) {
            json_object_set(item, "deep", json_object_get(answer->json, "deep"));
        }
        json_array_append_new(list, item);
    }
    return list;
}

static void print_digests(const struct context *context, const json_t *digests)
{
    static const char *const names[] = {"NODE", "STATUS", "DIGEST", "TRIES", NULL};
    static const char *const members[] = {"node", "status", "digest", "deep"};
    static const char *const optional[] = {"STATUS", NULL};
    struct table table;
    table_init(&table, names);
    table.optional = optional;
    for (size_t i = 0; i < json_array_size(digests); i++) {
        for (size_t k = 0; k < sizeof members / sizeof members[0]; k++) {
            table_text(&table, text_of(json_array_get(digests, i), members[k]));
        }
    }
    table_print(&table, context->headers);
    table_deinit(&table);
}

static void print_verdict(const struct answers *answers, size_t groups, size_t fault_count)
{
    if (groups != 1) {
        print_verdict_line(answers, "DEGRADED: %zu nodes hold %zu different states",
                           answers->answered, groups);
    } else if (fault_count > 0) {
        print_verdict_line(answers,
                           "DEGRADED: %zu nodes hold the same state, but differ in %zu of their "
                           "options and key sets",
                           answers->answered, fault_count);
    } else {
        print_verdict_line(answers, "%s: all %zu nodes that responded hold the same state",
                           verdict_word(answers), answers->answered);
    }
}

enum outcome diff_command(const struct context *context)
{
    struct answers answers;
    struct gv_differences differences;
    enum outcome outcome = OUTCOME_OK;
    if (!ask_names(context, &answers, &outcome)) {
        return outcome;
    }
    json_t *nodes = differences_survey(context, &answers, false);
    gv_differences_init(&differences, nodes);
    json_decref(nodes);
    differences_add_listings(&differences, context, &answers);
    size_t groups = diff_ask(context, &answers);
    json_t *digests = digests_json(&answers);
    if (groups > 1) {
        differences_add_state(&differences, context, &answers);
    }
    bool agree = groups == 1 && differences.fault_count == 0;
    if (context->json) {
        json_t *json =
            json_pack("{s:b, s:i, s:O}", "agree", agree, "groups", (int)groups, "nodes", digests);
        differences_to_json(&differences, json);
        print_verdict_json(&answers, json);
    } else {
        print_digests(context, digests);
        differences_print_table(&differences, context);
        print_verdict(&answers, groups, differences.fault_count);
    }
    outcome = answers_outcome(&answers, agree);
    json_decref(digests);
    gv_differences_deinit(&differences);
    answers_deinit(&answers);
    return outcome;
}
