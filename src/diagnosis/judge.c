/* judge.c - see judge.h. */
#include "grapevine/diagnosis/judge.h"

#include "diagnosis/agreement.h"
#include "grapevine/diagnosis/links.h"
#include "grapevine/diagnosis/stalls.h"

#define SHOWN_MAX 5 /* nodes in one finding */

/* Nodes raise this alarm about each other, so it names the nodes whose clocks are right. */
#define CLOCK_ALARM "the clock of a member"

static bool has_finding(const struct gv_findings *findings, enum gv_finding_id id)
{
    return GV_REPORT_FIND(findings->list, subject, gv_catalogue[id].title) != nullptr;
}

/* Findings with the same `key` are one with a count, so that an outage stays readable. */
static void add_counted(struct gv_findings *findings, enum gv_finding_id id,
                        enum gv_severity severity, const char *key, const char *title)
{
    const struct gv_wording *row = &gv_catalogue[id];
    struct gv_finding finding = {
        .severity = severity,
        .id = id,
        .subject = gv_report_print(findings->memory, "%d %s %s", (int)severity, row->kind, key),
        .title = title,
        .evidence = id == GV_FINDING_NOT_ALIVE ? row->consequence : nullptr,
        .remedy = row->remedy[0] != '\0' ? row->remedy : nullptr};
    gv_findings_add(findings, finding);
}

/* "Worker URL is not ready: REASON" */
static const char *describe_state(struct gv_report_memory *memory, const char *noun,
                                  const char *name, const char *state, const char *reason)
{
    const char *words = strcmp(state, "not_ready") == 0 ? "not ready"
                        : strcmp(state, "failed") == 0  ? "not used"
                                                        : state;
    return gv_report_print(memory, "%s %s is %s%s%s", noun, name, words,
                           gv_text_is(reason, "") ? "" : ": ", gv_or_empty(reason));
}

static void judge_state(struct gv_findings *findings,
                        const struct gv_report_surveyed_node *surveyed)
{
    struct gv_report_memory *memory = findings->memory;
    const struct gv_report_node *node = &surveyed->node;
    const char *state = gv_or_empty(node->state);
    bool is_cut_off =
        has_finding(findings, GV_FINDING_PARTITION) && surveyed->survey.status != nullptr;
    bool is_unheard = strcmp(state, "dead") == 0 || strcmp(state, "suspect") == 0;
    if (strcmp(state, "unknown") == 0 || (is_unheard && !is_cut_off)) {
        enum gv_finding_id id = is_unheard ? GV_FINDING_NOT_ALIVE : GV_FINDING_UNKNOWN_NODE;
        gv_observe(memory, &findings->observations, id, node->name, state);
        add_counted(findings, id, GV_SEVERITY_WARNING, state,
                    describe_state(memory, "Node", node->name, state, node->reason));
    } else if (strcmp(state, "not_ready") == 0) {
        add_counted(findings, GV_FINDING_NODE_NOT_READY, GV_SEVERITY_WARNING, state,
                    describe_state(memory, "Node", node->name, state, node->reason));
    }
}

static void judge_report(struct gv_findings *findings, const struct gv_report_node *node,
                         const struct gv_report_node *first)
{
    struct gv_report_memory *memory = findings->memory;
    if (!gv_text_is(node->no_report, "")) {
        add_counted(findings, GV_FINDING_NO_REPORT, GV_SEVERITY_NOTICE, "",
                    gv_report_print(memory, "The figures lack the traffic of %s: %s", node->name,
                                    node->no_report));
    }
    if (!gv_text_is(node->version, gv_or_empty(first->version))) {
        add_counted(findings, GV_FINDING_OTHER_VERSION, GV_SEVERITY_NOTICE, "",
                    gv_report_print(memory, "Node %s has version %s, but %s has %s", node->name,
                                    gv_or_empty(node->version), first->name,
                                    gv_or_empty(first->version)));
    }
    GV_EACH (alarm, node->alarms) {
        if (strstr(alarm->text, CLOCK_ALARM) == nullptr) {
            add_counted(findings, GV_FINDING_NODE_ALARM, gv_severity_named(alarm->level),
                        alarm->text,
                        gv_report_print(memory, "Node %s: %s", node->name, alarm->text));
        }
    }
}

struct gv_report_differences gv_judge_nodes(struct gv_findings *findings,
                                            const struct gv_report_surveyed_node_list *nodes)
{
    struct gv_report_differences differences = gv_differences_find(findings->memory, nodes);
    /* The first fault is the verdict, and a bad link explains most of the others. */
    gv_links_judge(findings, nodes);
    gv_agreement_judge_views(findings, nodes);
    GV_EACH (node, *nodes) {
        judge_state(findings, node);
        judge_report(findings, &node->node, &nodes->items[0].node);
    }
    gv_agreement_judge_options(findings, &differences);
    return differences;
}

void gv_judge_departures(struct gv_findings *findings, const struct gv_report_left_node_list *nodes)
{
    const struct gv_wording *row = &gv_catalogue[GV_FINDING_LEFT];
    struct gv_report_line_list names = {};
    GV_EACH (node, *nodes) {
        if (node->since_ms.is_known && node->since_ms.value < GV_JUDGE_DEPARTURE_MS) {
            gv_report_add_line(findings->memory, &names, node->name);
        }
    }
    if (names.count > 0) {
        bool is_one = names.count == 1;
        const char *title = gv_report_print(
            findings->memory, "%s %s %s left the cluster", is_one ? "Node" : "Nodes",
            gv_report_join(findings->memory, &names, SHOWN_MAX), is_one ? "has" : "have");
        gv_findings_add(findings, (struct gv_finding){.severity = GV_SEVERITY_NOTICE,
                                                      .id = GV_FINDING_LEFT,
                                                      .title = title,
                                                      .evidence = row->consequence,
                                                      .remedy = row->remedy});
    }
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
static void judge_outage(struct gv_findings *findings, const struct gv_report_group_list *groups,
                         const struct gv_report_group *group, enum gv_severity severity)
{
    const char *model = group->model;
    bool has_regular = has_pool_up(groups, model, "regular");
    if (!has_regular &&
        !(has_pool_up(groups, model, "prefill") && has_pool_up(groups, model, "decode"))) {
        add_counted(findings, GV_FINDING_MODEL_DOWN, severity, "",
                    gv_report_print(findings->memory, "No %s worker of the model %s is ready",
                                    group->pool, model));
        return;
    }
    add_counted(findings, GV_FINDING_SIDE_DOWN,
                severity == GV_SEVERITY_CRITICAL ? GV_SEVERITY_WARNING : severity, "side",
                gv_report_print(findings->memory,
                                "No %s worker of the model %s is ready, so only its %s serve it",
                                group->pool, model, has_regular ? "regular workers" : "pairs"));
}

/* That a node lists a worker as ready proves little, because an idle node checks it seldom. A
 * frozen engine even responds to its checks. */
static bool works_elsewhere(const struct gv_report_worker *worker)
{
    return (!worker->heard_elsewhere.is_known || worker->heard_elsewhere.value) &&
           !gv_text_is(worker->fault, GV_STALLS_FROZEN);
}

/* The words do not depend on whether the node that made the overview is among those that fail. */
static void judge_partly_ready(struct gv_findings *findings, const struct gv_report_worker *worker)
{
    enum gv_finding_id id =
        works_elsewhere(worker) ? GV_FINDING_PARTLY_READY : GV_FINDING_PARTLY_NOTICED;
    const struct gv_wording *row = &gv_catalogue[id];
    struct gv_report_memory *memory = findings->memory;
    struct gv_report_line_list names = {};
    struct gv_report_line_list places = {};
    GV_EACH (node, worker->not_ready_on) {
        gv_report_add_line(memory, &names, node->name);
        gv_report_add_line(memory, &places,
                           gv_report_print(memory, "%s (%s)", node->name, node->text));
    }
    const char *nodes = gv_report_join(memory, &names, SHOWN_MAX);
    struct gv_finding finding = {
        .severity = GV_SEVERITY_WARNING,
        .id = id,
        .subject =
            gv_report_print(memory, "Workers are not ready on %s. %s", nodes, row->consequence),
        .title = gv_report_print(memory, "Worker %s is not ready on %s", worker->url, nodes),
        .evidence = row->consequence,
        .culprit = gv_report_print(
            memory, "%s%s %s.",
            id == GV_FINDING_PARTLY_READY ? "Node" : "The engine, as seen from node",
            places.count > 1 ? "s" : "", gv_report_join(memory, &places, SHOWN_MAX)),
        .remedy = row->remedy};
    gv_findings_add(findings, finding);
}

static void judge_group(struct gv_findings *findings, const struct gv_report_group_list *groups,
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
                        describe_state(findings->memory, "Worker", worker->url, worker->state,
                                       worker->reason));
        }
    }
    if (!is_up(group) && group->model[0] != '\0') {
        judge_outage(findings, groups, group, severity);
    }
}

void gv_judge_workers(struct gv_findings *findings, const struct gv_report_group_list *groups)
{
    GV_EACH (group, *groups) {
        judge_group(findings, groups, group);
    }
    if (groups->count == 0) {
        add_counted(findings, GV_FINDING_NO_WORKERS, GV_SEVERITY_CRITICAL, "",
                    gv_catalogue[GV_FINDING_NO_WORKERS].title);
    }
}

/* ---- the verdict ---- */

static bool is_of(const struct gv_report_finding *finding, enum gv_finding_id id)
{
    return strcmp(finding->kind, gv_catalogue[id].kind) == 0;
}

static const struct gv_report_finding *find_kind(const struct gv_report_finding_list *list,
                                                 enum gv_finding_id id)
{
    return GV_REPORT_FIND(*list, kind, gv_catalogue[id].kind);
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

/* The caller has compared the nodes itself, and may have reached some that `alarm` calls dead. */
static bool knows_better(const struct gv_findings *findings,
                         const struct gv_report_finding_list *own,
                         const struct gv_report_finding *alarm)
{
    return GV_REPORT_FIND(*own, kind, alarm->kind) != nullptr ||
           is_of(alarm, GV_FINDING_NOT_COMPARED) ||
           (is_of(alarm, GV_FINDING_NOT_ALIVE) && has_finding(findings, GV_FINDING_PARTITION));
}

struct gv_report_finding_list gv_judge_list(const struct gv_findings *findings,
                                            const struct gv_report_overview *overview)
{
    struct gv_report_finding_list own = gv_findings_by_severity(findings);
    struct gv_report_finding_list list = gv_findings_by_severity(findings);
    GV_EACH (alarm, overview->alarms) {
        if (!knows_better(findings, &own, alarm)) {
            gv_findings_insert(findings->memory, &list, alarm);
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

void gv_judge_conclude(const struct gv_findings *findings, bool has_failures,
                       struct gv_report_overview *overview)
{
    struct gv_report_finding_list alarms = gv_findings_by_severity(findings);
    size_t ready_nodes = 0;
    GV_EACH (node, overview->nodes) {
        ready_nodes += strcmp(node->state, "ready") == 0;
    }
    overview->alarms = alarms;
    overview->summary = summarize(findings->memory, overview, ready_nodes);
    overview->saturated = find_kind(&alarms, GV_FINDING_SATURATION) != nullptr;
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
    bool are_ready = find_kind(&overview->alarms, GV_FINDING_LOOPBACK_ONLY) != nullptr;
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
        if (gv_text_is(alarm->evidence, gv_catalogue[GV_FINDING_PARTLY_READY].consequence) ||
            gv_text_is(alarm->evidence, gv_catalogue[GV_FINDING_PARTLY_NOTICED].consequence)) {
            return gv_report_print(memory, "%s; %zu of %zu workers are ready, seen from %s",
                                   alarm->title, ready_count, worker_count, overview->node);
        }
    }
    return gv_report_print(memory, "%zu of %zu workers are ready; look at `vinectl workers`",
                           ready_count, worker_count);
}

const char *gv_judge_complaint(const struct gv_findings *findings,
                               const struct gv_report_overview *overview,
                               struct gv_worker_counts workers)
{
    struct gv_report_finding_list own = gv_findings_by_severity(findings);
    struct gv_report_memory *memory = findings->memory;
    const struct gv_report_finding *causes[] = {find_fault(&own),
                                                find_kind(&own, GV_FINDING_NO_REPORT),
                                                find_kind(&overview->alarms, GV_FINDING_FROZEN)};
    for (size_t i = 0; i < sizeof causes / sizeof causes[0]; i++) {
        if (causes[i] != nullptr) { /* without the culprit's full stop, since the line may go on */
            const char *who = gv_or_empty(causes[i]->culprit);
            return who[0] != '\0' ? gv_report_print(memory, "%s. %.*s", causes[i]->title,
                                                    (int)strlen(who) - 1, who)
                                  : causes[i]->title;
        }
    }
    if ((workers.ready + workers.failing < workers.total || workers.total == 0) &&
        !serve_their_own_hosts(overview)) {
        return complain_of_workers(memory, overview, workers.ready, workers.total);
    }
    /* Failed requests come last, because any of the above may be their cause. */
    return overview->failing && overview->alarms.count > 0 ? overview->alarms.items[0].title : "";
}
