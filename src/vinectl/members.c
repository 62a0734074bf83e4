/*
 * members.c - see members.h.
 */
#include "vinectl/members.h"

#include "grapevine/base/text.h"
#include "vinectl/visible.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool member_has_status(const struct answer *member, const char *status)
{
    return strcmp(member->status, status) == 0;
}

static const json_t *sender_of(const json_t *list)
{
    return item_with(list, "nodes", "name", text_of(list, "node"));
}

uint64_t members_sender_boot_id(const json_t *list)
{
    return number_of(sender_of(list), "boot_id");
}

static bool is_sender(const json_t *list, const char *name, const json_t *member)
{
    return strcmp(text_of(list, "node"), name) == 0 &&
           members_sender_boot_id(list) == number_of(member, "boot_id");
}

static bool knows_sender(const json_t *list, const json_t *other)
{
    const char *name = text_of(other, "node");
    return is_sender(other, name, item_with(list, "nodes", "name", name));
}

/* Does the sender of lists[at] respond at the URL of another cluster's member? Nodes may also share
 * the URL of a load balancer, so a member that has sent a list is not displaced. */
static bool displaces_member(json_t *const *lists, size_t count, size_t at)
{
    const char *url = text_of(sender_of(lists[at]), "http_url");
    for (size_t i = 0; url[0] != '\0' && i < count; i++) {
        const json_t *member = item_with(lists[i], "nodes", "http_url", url);
        bool is_displaced = member != NULL && !knows_sender(lists[i], lists[at]) &&
                            !knows_sender(lists[at], lists[i]);
        for (size_t j = 0; is_displaced && j < count; j++) {
            is_displaced = !is_sender(lists[j], text_of(member, "name"), member);
        }
        if (is_displaced) {
            return true;
        }
    }
    return false;
}

/* Drop the lists of nodes that have taken over the URL of another list's member, unless no list
 * would be left. Returns the first that is. */
static size_t drop_strangers(json_t **lists, size_t count, bool is_quiet)
{
    bool is_stranger[FETCH_ADDRS_MAX];
    bool has_member = false;
    size_t first = count;
    for (size_t i = 0; i < count; i++) {
        is_stranger[i] = displaces_member(lists, count, i);
        has_member = has_member || (lists[i] != NULL && !is_stranger[i]);
    }
    for (size_t i = count; i-- > 0;) {
        if (has_member && is_stranger[i]) {
            if (!is_quiet) {
                print_error(
                    "note: the endpoint also leads to %s, where a node %s runs that has not "
                    "joined this cluster; it is left out",
                    text_of(sender_of(lists[i]), "http_url"), text_of(lists[i], "node"));
            }
            json_decref(lists[i]);
            lists[i] = NULL;
        }
        first = lists[i] != NULL ? i : first;
    }
    return first;
}

/* Add the members of one node's list to `members`, an object by name. The first list counts as it
 * is. Later ones only add nodes that run and that the first does not know to run. */
static void merge(json_t *members, const json_t *list, bool is_first)
{
    size_t at;
    json_t *member;
    json_array_foreach(json_object_get(list, "nodes"), at, member)
    {
        const char *name = text_of(member, "name");
        const json_t *known = json_object_get(members, name);
        bool is_news =
            known == NULL || (strcmp(text_of(known, "status"), "left") == 0 &&
                              number_of(member, "incarnation") > number_of(known, "incarnation"));
        if (is_first) {
            json_object_set(members, name, member);
        } else if (is_news && strcmp(text_of(member, "status"), "alive") == 0) {
            json_object_set_new(members, name,
                                json_pack("{s:s, s:s, s:I}", "status", "unknown", "http_url",
                                          text_of(member, "http_url"), "boot_id",
                                          (json_int_t)number_of(member, "boot_id")));
        }
    }
}

static int by_name(const void *a, const void *b)
{
    return gv_text_compare_natural(((const struct answer *)a)->node,
                                   ((const struct answer *)b)->node);
}

/* `lists` has the answer at each of `addrs`, or NULL; `first` is the first that there is. */
static void fill(struct answers *answers, json_t *const *lists, const struct gv_addr *addrs,
                 size_t count, size_t first)
{
    json_t *members = json_object();
    for (size_t i = first; i < count; i++) {
        merge(members, lists[i], i == first);
    }
    answers->items = new_array(json_object_size(members), sizeof *answers->items);
    const char *name;
    json_t *member;
    json_object_foreach(members, name, member)
    {
        if (answers->count == ANSWERS_MAX) {
            break;
        }
        struct answer *answer = &answers->items[answers->count++];
        snprintf(answer->node, sizeof answer->node, "%s", name);
        snprintf(answer->status, sizeof answer->status, "%s", text_of(member, "status"));
        snprintf(answer->url, sizeof answer->url, "%s", text_of(member, "http_url"));
        answer->boot_id = number_of(member, "boot_id");
        answer->is_own = flag_of(member, "self");
        for (size_t i = first; i < count; i++) {
            if (is_sender(lists[i], name, member)) {
                answer->endpoint_addr = addrs[i];
            }
        }
    }
    json_decref(members);
    qsort(answers->items, answers->count, sizeof *answers->items, by_name);
}

/* Of several failures the most telling one is kept: a response, else the first. */
static size_t read_lists(const struct context *context, const struct fetch *fetches, size_t count,
                         json_t **lists, struct answers *answers, enum outcome *outcome)
{
    size_t first = count;
    size_t telling = 0;
    for (size_t i = count; i-- > 0;) {
        enum outcome ignored;
        lists[i] = request_read(&fetches[i], answers->error, &ignored);
        first = lists[i] != NULL ? i : first;
        telling = fetches[i].err == GV_OK ? i : telling;
    }
    if (first == count) {
        json_decref(request_read(&fetches[telling], answers->error, outcome));
        request_complain(context, &fetches[telling], answers->error);
    }
    return first;
}

bool members_list(const struct context *context, struct answers *answers, enum outcome *outcome)
{
    struct fetch_options options = request_options(context);
    struct fetch fetches[FETCH_ADDRS_MAX];
    struct gv_addr addrs[FETCH_ADDRS_MAX];
    json_t *lists[FETCH_ADDRS_MAX];
    struct fetch lookup = {.url = context->endpoint};
    *answers = (struct answers){.items = NULL};
    size_t count = fetch_addresses(&lookup, &options, addrs);
    fetch_deinit(&lookup);
    if (count == 0) {
        json_decref(request_read(&lookup, answers->error, outcome));
        request_complain(context, &lookup, answers->error);
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        fetches[i] = (struct fetch){.url = context->endpoint,
                                    .path = "/grapevine/v1/nodes",
                                    .tls_name = context->tls_name,
                                    .addr = addrs[i],
                                    .is_optional = true};
    }
    fetch_all(fetches, count, &options);
    size_t first = read_lists(context, fetches, count, lists, answers, outcome);
    if (first < count) {
        first = drop_strangers(lists, count, context->quiet);
        fill(answers, lists, addrs, count, first);
        answers->error[0] = '\0';
        snprintf(answers->tls_name, sizeof answers->tls_name, "%s",
                 context->tls_name != NULL ? context->tls_name : text_of(lists[first], "tls_name"));
    }
    for (size_t i = 0; i < count; i++) {
        json_decref(lists[i]);
        fetch_deinit(&fetches[i]);
    }
    return first < count;
}

enum outcome members_name_absent(const struct context *context, json_t *result)
{
    struct answers answers;
    enum outcome outcome = OUTCOME_OK;
    if (!members_list(context, &answers, &outcome)) {
        return OUTCOME_PARTIAL; /* the change was made, but who has it is not known */
    }
    json_t *names = json_array();
    for (size_t i = 0; i < answers.count; i++) {
        const struct answer *member = &answers.items[i];
        if (!member_has_status(member, "alive") && !member_has_status(member, "left")) {
            print_error("node %s is %s: the nodes agree on the change only when it is back",
                        member->node, member->status);
            json_array_append_new(names, json_string(member->node));
            outcome = OUTCOME_PARTIAL;
        }
    }
    json_object_set_new(result, "unreached", names);
    answers_deinit(&answers);
    return outcome;
}

void answers_deinit(struct answers *answers)
{
    for (size_t i = 0; i < answers->count; i++) {
        json_decref(answers->items[i].json);
    }
    free(answers->items);
}
