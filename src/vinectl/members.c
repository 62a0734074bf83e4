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

struct gv_report_member members_sender(const struct gv_report_nodes *list)
{
    const struct gv_report_member *sender = GV_REPORT_FIND(list->nodes, name, list->node);
    return sender != nullptr ? *sender : (struct gv_report_member){.http_url = ""};
}

/* `list` and `member` may be NULL. */
static bool is_sender(const struct gv_report_nodes *list, const struct gv_report_member *member)
{
    return list != nullptr && member != nullptr && strcmp(list->node, member->name) == 0 &&
           members_sender(list).boot_id == member->boot_id;
}

static bool knows_sender(const struct gv_report_nodes *list, const struct gv_report_nodes *other)
{
    return is_sender(other, GV_REPORT_FIND(list->nodes, name, other->node));
}

/* Does the sender of lists[at] respond at the URL of another cluster's member? Nodes may also share
 * the URL of a load balancer, so a member that has sent a list is not displaced. */
static bool displaces_member(const struct gv_report_nodes *const *lists, size_t count, size_t at)
{
    const char *url = members_sender(lists[at]).http_url;
    for (size_t i = 0; url[0] != '\0' && i < count; i++) {
        const struct gv_report_member *member =
            lists[i] != nullptr ? GV_REPORT_FIND(lists[i]->nodes, http_url, url) : nullptr;
        bool is_displaced = member != NULL && !knows_sender(lists[i], lists[at]) &&
                            !knows_sender(lists[at], lists[i]);
        for (size_t j = 0; is_displaced && j < count; j++) {
            is_displaced = !is_sender(lists[j], member);
        }
        if (is_displaced) {
            return true;
        }
    }
    return false;
}

/* Drop the lists of nodes that have taken over the URL of another list's member, unless no list
 * would be left. Returns the first that is. */
static size_t drop_strangers(const struct gv_report_nodes **lists, size_t count, bool is_quiet)
{
    bool is_stranger[FETCH_ADDRS_MAX];
    bool has_member = false;
    size_t first = count;
    for (size_t i = 0; i < count; i++) {
        is_stranger[i] = lists[i] != NULL && displaces_member(lists, count, i);
        has_member = has_member || (lists[i] != NULL && !is_stranger[i]);
    }
    for (size_t i = count; i-- > 0;) {
        if (has_member && is_stranger[i]) {
            if (!is_quiet) {
                print_error(
                    "note: the endpoint also leads to %s, where a node %s runs that has not "
                    "joined this cluster; it is left out",
                    members_sender(lists[i]).http_url, lists[i]->node);
            }
            lists[i] = NULL;
        }
        first = lists[i] != NULL ? i : first;
    }
    return first;
}

/* Add the nodes that run, by a later list, and that `members` does not know to run. */
static void add_unknown(struct gv_report_member_list *members, const struct gv_report_nodes *list)
{
    GV_EACH (member, list->nodes) {
        struct gv_report_member *known = GV_REPORT_FIND(*members, name, member->name);
        const struct gv_report_member unknown = {.name = member->name,
                                                 .status = "unknown",
                                                 .http_url = member->http_url,
                                                 .boot_id = member->boot_id};
        if (!gv_text_is(member->status, "alive")) {
            continue;
        }
        if (known == nullptr) {
            GV_REPORT_APPEND(scratch, members, &unknown);
        } else if (gv_text_is(known->status, "left") && member->incarnation > known->incarnation) {
            *known = unknown;
        }
    }
}

static int by_name(const void *a, const void *b)
{
    return gv_text_compare_natural(((const struct answer *)a)->node,
                                   ((const struct answer *)b)->node);
}

/* `lists` has the answer at each of `addrs`, or NULL; `first` is the first that there is. */
static void fill(struct answers *answers, const struct gv_report_nodes *const *lists,
                 const struct gv_addr *addrs, size_t count, size_t first)
{
    struct gv_report_member_list members = lists[first]->nodes;
    for (size_t i = first + 1; i < count; i++) {
        if (lists[i] != nullptr) {
            add_unknown(&members, lists[i]);
        }
    }
    answers->items = new_array(members.count, sizeof *answers->items);
    GV_EACH (member, members) {
        if (answers->count == ANSWERS_MAX) {
            break;
        }
        struct answer *answer = &answers->items[answers->count++];
        snprintf(answer->node, sizeof answer->node, "%s", member->name);
        snprintf(answer->status, sizeof answer->status, "%s", member->status);
        snprintf(answer->url, sizeof answer->url, "%s", member->http_url);
        answer->boot_id = member->boot_id;
        answer->is_own = member->self;
        for (size_t i = first; i < count; i++) {
            if (is_sender(lists[i], member)) {
                answer->endpoint_addr = addrs[i];
            }
        }
    }
    qsort(answers->items, answers->count, sizeof *answers->items, by_name);
}

/* Of several failures the most telling one is kept: a response, else the first. */
static size_t read_lists(const struct context *context, const struct fetch *fetches, size_t count,
                         const struct gv_report_nodes **lists, struct answers *answers,
                         enum outcome *outcome)
{
    size_t first = count;
    size_t telling = 0;
    for (size_t i = count; i-- > 0;) {
        enum outcome ignored;
        json_t *json = request_read(&fetches[i], answers->error, &ignored);
        lists[i] = json != nullptr ? GV_REPORT_COPY(scratch, &DECODE(nodes, json)) : nullptr;
        json_decref(json);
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
    const struct gv_report_nodes *lists[FETCH_ADDRS_MAX];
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
                 context->tls_name != NULL ? context->tls_name
                                           : gv_or_empty(lists[first]->tls_name));
    }
    for (size_t i = 0; i < count; i++) {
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
    struct gv_report_unreached absent = {};
    for (size_t i = 0; i < answers.count; i++) {
        const struct answer *member = &answers.items[i];
        if (!member_has_status(member, "alive") && !member_has_status(member, "left")) {
            print_error("node %s is %s: the nodes agree on the change only when it is back",
                        member->node, member->status);
            gv_report_add_line(scratch, &absent.unreached, member->node);
            outcome = OUTCOME_PARTIAL;
        }
    }
    json_object_update_new(result, GV_REPORT_ENCODE(scratch, unreached, &absent));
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
