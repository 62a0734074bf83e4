/* judge.c - see judge.h. */
#include "grapevine/diagnosis/judge.h"

#include "grapevine/diagnosis/links.h"

#define SHOWN_MAX 5 /* nodes or values in one observation */

/* Nodes raise this alarm about each other, so it names the nodes whose clocks are right. */
#define CLOCK_ALARM "the clock of a member"

static bool has_finding(const struct gv_judge *judge, enum gv_finding_id id)
{
    return json_object_get(judge->findings, gv_catalogue[id].title) != NULL;
}

/* Findings with the same `key` are one with a count, so that an outage stays readable. `title` is
 * moved. */
static void add_counted(json_t *findings, enum gv_finding_id id, enum gv_severity severity,
                        const char *key, json_t *title)
{
    const struct gv_wording *row = &gv_catalogue[id];
    struct gv_finding finding = {
        .severity = severity,
        .id = id,
        .subject = json_sprintf("%d %s %s", (int)severity, row->kind, key),
        .title = title,
        .evidence = id == GV_FINDING_NOT_ALIVE ? json_string(row->consequence) : NULL,
        .remedy = row->remedy[0] != '\0' ? json_string(row->remedy) : NULL};
    gv_findings_add(findings, finding);
}

/* "Worker URL is not ready: REASON" */
static json_t *describe_state(const char *noun, const char *name, const char *state,
                              const char *reason)
{
    const char *words = strcmp(state, "not_ready") == 0 ? "not ready"
                        : strcmp(state, "failed") == 0  ? "not used"
                                                        : state;
    return json_sprintf("%s %s is %s%s%s", noun, name, words, reason[0] != '\0' ? ": " : "",
                        reason);
}

/* ---- nodes compared ---- */

/* `detail` is moved. */
static void observe(json_t *seen, enum gv_finding_id id, const char *subject, json_t *detail)
{
    json_array_append_new(seen, gv_observation_new(id, subject, json_string_value(detail)));
    json_decref(detail);
}

/* `seen` is moved. */
static void add_seen(struct gv_judge *judge, enum gv_finding_id id, const char *noun, json_t *seen)
{
    gv_findings_add_observed(judge->findings, id, noun, seen);
    json_array_extend(judge->observations, seen);
    json_decref(seen);
}

static json_t *status_of(const json_t *node, const char *name)
{
    return json_object_get(json_object_get(node, "status"), name);
}

/* `by_node` has a text for some nodes, and is moved. Nodes with the same text are one subject, and
 * fewer than `group_count_min` subjects are no finding. */
static void add_groups(struct gv_judge *judge, enum gv_finding_id id, json_t *by_node,
                       size_t group_count_min)
{
    json_t *groups = gv_differences_group(by_node);
    json_t *seen = json_array();
    size_t count = json_array_size(groups);
    for (size_t i = 0; count >= group_count_min && i < count; i++) {
        const json_t *group = json_array_get(groups, i);
        observe(seen, id, gv_json_join(json_object_get(group, "nodes"), SHOWN_MAX).text,
                json_incref(json_object_get(group, "value")));
    }
    add_seen(judge, id, "Node", seen);
    json_decref(groups);
    json_decref(by_node);
}

/* Whom `node` takes for dead, although that very process has responded. A new string, or NULL. */
static json_t *describe_cut(const json_t *node, const json_t *nodes)
{
    json_t *names = json_array();
    size_t at;
    json_t *member;
    json_array_foreach(status_of(node, "members"), at, member)
    {
        const char *name = gv_json_text(member, "name");
        const json_t *other =
            gv_json_is(member, "status", "dead") ? gv_json_find(nodes, "name", name) : NULL;
        const json_t *itself = gv_json_find(status_of(other, "members"), "name", name);
        if (json_equal(json_object_get(itself, "boot_id"), json_object_get(member, "boot_id"))) {
            json_array_append_new(names, json_string(name));
        }
    }
    json_t *text = json_array_size(names) > 0
                       ? json_sprintf("(cut off from %s)", gv_json_join(names, SHOWN_MAX).text)
                       : NULL;
    json_decref(names);
    return text;
}

struct votes {
    size_t count;
    size_t off_count;
    double offset_s;
};

static void add_vote(struct votes *votes, const json_t *member, double sign)
{
    const json_t *offset_ms = json_object_get(member, "clock_offset_ms");
    if (offset_ms == NULL || gv_json_is(member, "status", "dead") ||
        gv_json_is(member, "status", "left")) {
        return;
    }
    votes->count += 1;
    if (json_is_true(json_object_get(member, "clock_off"))) {
        votes->off_count += 1;
        votes->offset_s = sign * json_number_value(offset_ms) / 1000;
    }
}

/* What a node's measurements of other clocks say about its own. */
static struct votes own_votes(const json_t *node)
{
    struct votes votes = {0};
    for (size_t i = 0; i < json_array_size(status_of(node, "members")); i++) {
        add_vote(&votes, json_array_get(status_of(node, "members"), i), -1);
    }
    return votes;
}

/* A clock is wrong if it differs from most others. A node that has told too few measurements is
 * judged by the nodes whose clocks are not known to be wrong. A new string, or NULL. */
static json_t *describe_clock(const json_t *node, const json_t *nodes)
{
    struct votes votes = own_votes(node);
    if (votes.count < 2) {
        votes = (struct votes){0};
        for (size_t i = 0; i < json_array_size(nodes); i++) {
            const json_t *other = json_array_get(nodes, i);
            struct votes its = own_votes(other);
            if (its.count < 2 || 2 * its.off_count <= its.count) {
                add_vote(
                    &votes,
                    gv_json_find(status_of(other, "members"), "name", gv_json_text(node, "name")),
                    1);
            }
        }
    }
    return 2 * votes.off_count > votes.count ? json_sprintf("by %+.0f s", votes.offset_s) : NULL;
}

static void compare_nodes(struct gv_judge *judge, const json_t *nodes)
{
    json_t *cuts = json_object();
    json_t *clocks = json_array();
    json_t *digests = json_object();
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        const char *name = gv_json_text(node, "name");
        const char *digest = json_object_get(node, "digest") != NULL
                                 ? gv_json_text(node, "digest")
                                 : gv_json_text(status_of(node, "mesh"), "settled_digest");
        json_t *clock = describe_clock(node, nodes);
        json_object_set_new(cuts, name, describe_cut(node, nodes));
        if (clock != NULL) {
            observe(clocks, GV_FINDING_WRONG_CLOCK, name, clock);
        }
        if (digest[0] != '\0') {
            json_object_set_new(digests, name, json_sprintf("(digest %s)", digest));
        }
    }
    add_groups(judge, GV_FINDING_PARTITION, cuts, 1);
    add_seen(judge, GV_FINDING_WRONG_CLOCK, "Node", clocks);
    add_groups(judge, GV_FINDING_OTHER_STATE, digests, 2);
}

static void compare_options(struct gv_judge *judge, const json_t *nodes)
{
    json_t *seen = json_array();
    json_t *rings = json_array();
    json_t *gaps = json_array();
    size_t at;
    json_t *item;
    gv_differences_init(&judge->differences, nodes);
    json_array_foreach(judge->differences.list, at, item)
    {
        const json_t *groups = json_object_get(item, "groups");
        bool is_ring = gv_json_is(item, "name", "mesh-keyring") && gv_json_is(item, "kind", "keys");
        for (size_t i = 0; !gv_json_is(item, "kind", "workers") && i < json_array_size(groups);
             i++) {
            const json_t *values = json_object_get(json_array_get(groups, i), "values");
            const json_t *names = json_object_get(json_array_get(groups, i), "nodes");
            struct gv_json_list shown = gv_json_join(values, SHOWN_MAX);
            observe(is_ring ? rings : seen,
                    is_ring ? GV_FINDING_OTHER_KEY_RING : GV_FINDING_OTHER_OPTIONS,
                    gv_json_text(item, "name"),
                    json_sprintf("%s on %s", shown.text[0] != '\0' ? shown.text : "not that",
                                 gv_json_join(names, SHOWN_MAX).text));
        }
    }
    json_array_foreach(judge->differences.notes, at, item)
    {
        observe(gaps, GV_FINDING_NOT_COMPARED, "the cluster", json_incref(item));
    }
    add_seen(judge, GV_FINDING_OTHER_OPTIONS, "Option", seen);
    add_seen(judge, GV_FINDING_OTHER_KEY_RING, "Option", rings);
    add_seen(judge, GV_FINDING_NOT_COMPARED, "Gap", gaps);
}

/* ---- single nodes and workers ---- */

static void judge_state(struct gv_judge *judge, const json_t *node)
{
    const char *name = gv_json_text(node, "name");
    const char *state = gv_json_text(node, "state");
    bool is_cut_off =
        has_finding(judge, GV_FINDING_PARTITION) && status_of(node, "members") != NULL;
    bool is_unheard = strcmp(state, "dead") == 0 || strcmp(state, "suspect") == 0;
    if (strcmp(state, "unknown") == 0 || (is_unheard && !is_cut_off)) {
        enum gv_finding_id id = is_unheard ? GV_FINDING_NOT_ALIVE : GV_FINDING_UNKNOWN_NODE;
        observe(judge->observations, id, name, json_string(state));
        add_counted(judge->findings, id, GV_SEVERITY_WARNING, state,
                    describe_state("Node", name, state, gv_json_text(node, "reason")));
    } else if (strcmp(state, "not_ready") == 0) {
        add_counted(judge->findings, GV_FINDING_NODE_NOT_READY, GV_SEVERITY_WARNING, state,
                    describe_state("Node", name, state, gv_json_text(node, "reason")));
    }
}

static void judge_report(struct gv_judge *judge, const json_t *node, const json_t *first)
{
    const char *name = gv_json_text(node, "name");
    size_t at;
    json_t *alarm;
    if (!gv_json_is(node, "no_report", "")) {
        add_counted(judge->findings, GV_FINDING_NO_REPORT, GV_SEVERITY_NOTICE, "",
                    json_sprintf("The figures lack the traffic of %s: %s", name,
                                 gv_json_text(node, "no_report")));
    }
    if (!gv_json_is(node, "version", gv_json_text(first, "version"))) {
        add_counted(judge->findings, GV_FINDING_OTHER_VERSION, GV_SEVERITY_NOTICE, "",
                    json_sprintf("Node %s has version %s, but %s has %s", name,
                                 gv_json_text(node, "version"), gv_json_text(first, "name"),
                                 gv_json_text(first, "version")));
    }
    json_array_foreach(json_object_get(node, "alarms"), at, alarm)
    {
        const char *text = gv_json_text(alarm, "text");
        if (strstr(text, CLOCK_ALARM) == NULL) {
            add_counted(judge->findings, GV_FINDING_NODE_ALARM,
                        gv_severity_named(gv_json_text(alarm, "level")), text,
                        json_sprintf("Node %s: %s", name, text));
        }
    }
}

void gv_judge_init(struct gv_judge *judge, json_t *findings, const json_t *nodes)
{
    *judge = (struct gv_judge){.findings = findings, .observations = json_array()};
    /* The first fault is the verdict, and a bad link explains most of the others. */
    gv_links_judge(findings, judge->observations, nodes);
    compare_nodes(judge, nodes);
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        judge_state(judge, json_array_get(nodes, i));
        judge_report(judge, json_array_get(nodes, i), json_array_get(nodes, 0));
    }
    compare_options(judge, nodes);
}

void gv_judge_deinit(struct gv_judge *judge)
{
    gv_differences_deinit(&judge->differences);
    json_decref(judge->observations);
    json_decref(judge->findings);
}

static size_t count_workers(const struct gv_report_group *group, const char *state)
{
    size_t count = 0;
    GV_EACH (worker, group->workers) {
        count += strcmp(worker->state, state) == 0;
    }
    return count;
}

static bool is_up(const struct gv_report_group *group)
{
    return count_workers(group, "ready") + count_workers(group, "failing") > 0;
}

static bool has_pool_up(const struct gv_report_group_list *groups, const char *model,
                        const char *pool)
{
    GV_EACH (group, *groups) {
        if (strcmp(group->model, model) == 0 && strcmp(group->pool, pool) == 0) {
            return is_up(group);
        }
    }
    return false;
}

/* `group` has no worker that is up. Its model may still have regular workers, or pairs. */
static void judge_outage(json_t *findings, const struct gv_report_group_list *groups,
                         const struct gv_report_group *group, enum gv_severity severity)
{
    const char *model = group->model;
    bool has_regular = has_pool_up(groups, model, "regular");
    if (!has_regular &&
        !(has_pool_up(groups, model, "prefill") && has_pool_up(groups, model, "decode"))) {
        add_counted(findings, GV_FINDING_MODEL_DOWN, severity, "",
                    json_sprintf("No %s worker of the model %s is ready", group->pool, model));
        return;
    }
    add_counted(findings, GV_FINDING_SIDE_DOWN,
                severity == GV_SEVERITY_CRITICAL ? GV_SEVERITY_WARNING : severity, "side",
                json_sprintf("No %s worker of the model %s is ready, so only its %s serve it",
                             group->pool, model, has_regular ? "regular workers" : "pairs"));
}

/* The words do not depend on whether the node that made the overview is among those that fail. */
static void judge_partly_ready(json_t *findings, const struct gv_report_worker *worker)
{
    const struct gv_wording *row = &gv_catalogue[GV_FINDING_PARTLY_READY];
    json_t *names = json_array();
    json_t *places = json_array();
    GV_EACH (node, worker->not_ready_on) {
        json_array_append_new(names, json_string(node->name));
        json_array_append_new(places, json_sprintf("%s (%s)", node->name, node->text));
    }
    struct gv_json_list nodes = gv_json_join(names, SHOWN_MAX);
    struct gv_finding finding = {
        .severity = GV_SEVERITY_WARNING,
        .id = GV_FINDING_PARTLY_READY,
        .subject = json_sprintf("Workers are not ready on %s", nodes.text),
        .title = json_sprintf("Worker %s is not ready on %s", worker->url, nodes.text),
        .evidence = json_string(row->consequence),
        .culprit = json_sprintf("Node%s %s.", json_array_size(places) > 1 ? "s" : "",
                                gv_json_join(places, SHOWN_MAX).text),
        .remedy = json_string(row->remedy)};
    gv_findings_add(findings, finding);
    json_decref(places);
    json_decref(names);
}

static void judge_group(json_t *findings, const struct gv_report_group_list *groups,
                        const struct gv_report_group *group)
{
    enum gv_severity severity = GV_SEVERITY_NOTICE; /* an operator wants workers to drain */
    GV_EACH (worker, group->workers) {
        bool is_failing = strcmp(worker->state, "failing") == 0;
        if (strcmp(worker->state, "ready") == 0 || strcmp(worker->state, "draining") == 0) {
            continue;
        }
        severity = GV_SEVERITY_CRITICAL;
        if (worker->not_ready_on.count > 0) {
            judge_partly_ready(findings, worker);
        } else {
            add_counted(findings, is_failing ? GV_FINDING_WORKER_FAILING : GV_FINDING_NOT_READY,
                        GV_SEVERITY_WARNING, "",
                        describe_state("Worker", worker->url, worker->state, worker->reason));
        }
    }
    if (!is_up(group) && group->model[0] != '\0') {
        judge_outage(findings, groups, group, severity);
    }
}

void gv_judge_workers(json_t *findings, const struct gv_report_group_list *groups)
{
    GV_EACH (group, *groups) {
        judge_group(findings, groups, group);
    }
    if (groups->count == 0) {
        add_counted(findings, GV_FINDING_NO_WORKERS, GV_SEVERITY_CRITICAL, "",
                    json_string(gv_catalogue[GV_FINDING_NO_WORKERS].title));
    }
}

/* ---- the verdict ---- */

static bool is_of(const struct gv_report_finding *finding, enum gv_finding_id id)
{
    return strcmp(finding->kind, gv_catalogue[id].kind) == 0;
}

static const struct gv_report_finding *find_kind(const struct gv_report_finding_list *list,
                                                 const char *kind)
{
    GV_EACH (finding, *list) {
        if (strcmp(finding->kind, kind) == 0) {
            return finding;
        }
    }
    return nullptr;
}

static const struct gv_report_finding *find_fault(const struct gv_report_finding_list *list)
{
    GV_EACH (finding, *list) {
        for (enum gv_finding_id id = 0; id < GV_FINDING_COUNT; id++) {
            if (gv_catalogue[id].impact <= GV_IMPACT_FAULT && is_of(finding, id) &&
                gv_severity_of(finding) != GV_SEVERITY_NOTICE) {
                return finding;
            }
        }
    }
    return nullptr;
}

/* This judge has compared the nodes itself, and may have reached some that `alarm` calls dead. */
static bool knows_better(const struct gv_judge *judge, const struct gv_report_finding_list *own,
                         const struct gv_report_finding *alarm)
{
    return find_kind(own, alarm->kind) != nullptr || is_of(alarm, GV_FINDING_NOT_COMPARED) ||
           (is_of(alarm, GV_FINDING_NOT_ALIVE) && has_finding(judge, GV_FINDING_PARTITION));
}

static bool is_more_severe(const void *first, const void *second)
{
    return gv_severity_of(first) < gv_severity_of(second);
}

static struct gv_report_finding_list list_own(struct gv_report_memory *memory,
                                              const struct gv_judge *judge)
{
    struct gv_report_named_finding_list found = gv_findings_report(memory, judge->findings);
    struct gv_report_finding_list list = {};
    GV_EACH (named, found) {
        GV_REPORT_INSERT(memory, &list, &named->finding, is_more_severe, SIZE_MAX);
    }
    return list;
}

struct gv_report_finding_list gv_judge_list(struct gv_report_memory *memory,
                                            const struct gv_judge *judge,
                                            const struct gv_report_overview *overview)
{
    struct gv_report_finding_list own = list_own(memory, judge);
    struct gv_report_finding_list list = list_own(memory, judge);
    GV_EACH (alarm, overview->alarms) {
        if (!knows_better(judge, &own, alarm)) {
            GV_REPORT_INSERT(memory, &list, alarm, is_more_severe, SIZE_MAX);
        }
    }
    return list;
}

static const char *summarize(struct gv_report_memory *memory,
                             const struct gv_report_overview *overview, size_t ready_nodes)
{
    size_t all = 0;
    size_t ready = 0;
    size_t draining = 0;
    GV_EACH (group, overview->groups) {
        all += group->workers.count;
        ready += count_workers(group, "ready");
        draining += count_workers(group, "draining");
    }
    return gv_report_print(memory, "%zu of %zu nodes and %zu of %zu workers ready%s", ready_nodes,
                           overview->nodes.count, ready, all,
                           draining > 0 ? gv_report_print(memory, ", %zu draining", draining) : "");
}

void gv_judge_conclude(struct gv_report_memory *memory, const struct gv_judge *judge,
                       bool has_failures, struct gv_report_overview *overview)
{
    struct gv_report_finding_list alarms = list_own(memory, judge);
    size_t ready_nodes = 0;
    GV_EACH (node, overview->nodes) {
        ready_nodes += strcmp(node->state, "ready") == 0;
    }
    overview->alarms = alarms;
    overview->summary = summarize(memory, overview, ready_nodes);
    overview->saturated = find_kind(&alarms, gv_catalogue[GV_FINDING_SATURATION].kind) != nullptr;
    bool has_warning = alarms.count > 0 && gv_severity_of(alarms.items) != GV_SEVERITY_NOTICE;
    const char *fault = ready_nodes == 0                                 ? "down"
                        : has_failures || find_fault(&alarms) != nullptr ? "degraded"
                                                                         : nullptr;
    const char *mood = overview->saturated ? "saturated" : has_warning ? "warning" : "healthy";
    overview->state = fault != nullptr ? fault : "healthy";
    overview->verdict = fault != nullptr ? fault : mood;
}

/* The node that was asked does not use an engine that serves only its own host. */
static bool serve_their_own_hosts(const struct gv_report_overview *overview)
{
    bool are_ready =
        find_kind(&overview->alarms, gv_catalogue[GV_FINDING_LOOPBACK_ONLY].kind) != nullptr;
    GV_EACH (group, overview->groups) {
        are_ready = are_ready && count_workers(group, "ready") == group->workers.count;
    }
    return are_ready;
}

/* Where nodes differ, `vinectl workers` may reach one that has no fault to show. */
static const char *complain_of_workers(struct gv_report_memory *memory,
                                       const struct gv_report_overview *overview,
                                       size_t ready_count, size_t worker_count)
{
    GV_EACH (alarm, overview->alarms) {
        if (strcmp(gv_or_empty(alarm->evidence),
                   gv_catalogue[GV_FINDING_PARTLY_READY].consequence) == 0) {
            return gv_report_print(memory, "%s; %zu of %zu workers are ready, seen from %s",
                                   alarm->title, ready_count, worker_count, overview->node);
        }
    }
    return gv_report_print(memory, "%zu of %zu workers are ready; look at `vinectl workers`",
                           ready_count, worker_count);
}

const char *gv_judge_complaint(struct gv_report_memory *memory, const struct gv_judge *judge,
                               const struct gv_report_overview *overview, size_t ready_count,
                               size_t failing_count, size_t worker_count)
{
    struct gv_report_finding_list own = list_own(memory, judge);
    const struct gv_report_finding *causes[] = {
        find_fault(&own), find_kind(&own, gv_catalogue[GV_FINDING_NO_REPORT].kind),
        find_kind(&overview->alarms, gv_catalogue[GV_FINDING_FROZEN].kind)};
    for (size_t i = 0; i < sizeof causes / sizeof causes[0]; i++) {
        if (causes[i] != nullptr) { /* without the culprit's full stop, since the line may go on */
            const char *who = gv_or_empty(causes[i]->culprit);
            return who[0] != '\0' ? gv_report_print(memory, "%s. %.*s", causes[i]->title,
                                                    (int)strlen(who) - 1, who)
                                  : causes[i]->title;
        }
    }
    if ((ready_count + failing_count < worker_count || worker_count == 0) &&
        !serve_their_own_hosts(overview)) {
        return complain_of_workers(memory, overview, ready_count, worker_count);
    }
    /* Failed requests come last, because any of the above may be their cause. */
    return overview->failing && overview->alarms.count > 0 ? overview->alarms.items[0].title : "";
}
