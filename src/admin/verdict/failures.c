/* failures.c - findings about requests that got no whole answer; see findings.h. */
#include "admin/verdict/findings.h"

#include <string.h>

/* Some requests of clients are always wrong. This share of all suggests a broken deployment. */
#define CLIENTS_LARGE_SHARE 0.25

struct wording {
    const char *cause;
    const char *phrase;
    const char *remedy;
};

/* The first row of a cause applies. The rows for the node's own errors come last, so that those
 * whose advice is meant for clients can be given one for operators. */
static const struct wording wordings[] = {
    {"engine_key", "an engine refuses the API key",
     "Put the engine's key into --worker-api-key-file on every node, and reload."},
    {"client_key", "an engine refuses their API key, but takes others",
     "Give the sender the engine's key, or let the nodes send it with --worker-api-key-file."},
    {"upstream_key_refused", "an engine refuses the node's API key",
     "Put the engine's key into --worker-api-key-file on every node, and reload."},
    {"cut", "responses are truncated and do not fail over",
     "Read the engine's log. The log event stream.cut says why no other engine took over, and "
     "`vinectl doctor` names flags that they lack for it."},
    {"failed", "an engine responds with an error",
     "Read the engine's log. `vinectl workers drain URL` keeps requests away from it."},
    {"aborted", "an engine aborts responses",
     "Drain a worker before you pause its engine or abort its requests."},
    {"refused", "the engines are full", "Add engines, or raise their limit on queued requests."},
    {"rejected", "an engine rejects them as invalid",
     "The sender has the engine's message; a prompt longer than the context is the usual one. If "
     "only one worker rejects, compare its model and flags with the others'."},
    {"engine_not_found", "an engine does not know their model or path",
     "Have the sender use a name from GET /v1/models, or map its name with --model-alias. If only "
     "one worker rejects, check what that engine serves."},
    {"gave_up", "clients give up before the first token",
     "Reduce the TTFT, or raise the timeout of the client or of a proxy in front."},
    {"no_available_workers", "no worker of their model is available",
     "`vinectl workers` gives the reason for each worker."},
    {"model_not_found", "no worker serves their model",
     "Have the sender use a name from GET /v1/models, or add a worker or a --model-alias. If the "
     "model exists, --tenant-models does not give it to this tenant."},
    {"invalid_api_key", "their API key is missing or unknown",
     "Give the sender a valid key. `vinectl diff` shows whether all nodes have the same keys."},
    {"tenant_rate_limited", "their tenant has reached its limit",
     "Raise the limit, or have the tenant send less. `vinectl tenants` shows its use."},
    {"max_wait_exceeded", "no engine had capacity in time",
     "Add engines, or allow a longer queue time with --max-wait-secs."},
    {"admission_queue_full", "the queue at a node's own limit is full",
     "If the engines have spare capacity, raise --max-concurrent-requests, "
     "--rate-limit-tokens-per-second or --queue-size."},
    {"admission_queue_timeout", "they waited too long at a node's own limit",
     "If the engines have spare capacity, raise --max-concurrent-requests or "
     "--rate-limit-tokens-per-second."},
    {"upstream_timeout", "an engine does not respond in time",
     "Read the engine's log. If it is only slow, raise --request-timeout-secs or "
     "--first-byte-timeout-secs."},
#define WORDING(name, status, type, code, text, when, remedy) {code, text, when " " remedy},
    GV_PROBLEM_LIST(WORDING)
#undef WORDING
};

static struct wording wording_of(const char *cause)
{
    for (size_t i = 0; i < sizeof wordings / sizeof wordings[0]; i++) {
        if (strcmp(wordings[i].cause, cause) == 0) {
            return wordings[i];
        }
    }
    return (struct wording){cause, cause, "Ask a node of the newest version."};
}

void gv_findings_take_failures(json_t *causes)
{
    uint32_t row_count;
    struct gv_failure_row *rows = gv_failure_tally_take(&row_count);
    for (uint32_t i = 0; i < row_count; i++) {
        const struct gv_failure_row *row = &rows[i];
        json_t *tally = gv_tally_part(gv_tally_part(causes, gv_fault_name(row->fault)), row->cause);
        json_int_t count = (json_int_t)row->count;
        char status[8];
        (void)snprintf(status, sizeof status, "%u", row->status);
        gv_tally_count(tally, "count", count);
        gv_tally_count(gv_tally_part(tally, "statuses"), status, count);
        gv_tally_count(gv_tally_part(tally, "workers"), row->worker, count);
        gv_tally_count(gv_tally_part(tally, "senders"), row->sender, count);
        gv_tally_count(gv_tally_part(tally, "models"), row->model, count);
    }
    gv_mem_free(GV_MEM_GENERAL, rows);
}

void gv_findings_add_failures(json_t *sum, json_t *causes, const char *node)
{
    const char *cause;
    json_t *tally;
    gv_tally_add(sum, causes);
    for (enum gv_fault fault = GV_FAULT_SERVICE; fault <= GV_FAULT_CLIENT; fault++) {
        json_object_foreach(json_object_get(causes, gv_fault_name(fault)), cause, tally)
        {
            json_t *total = json_object_get(json_object_get(sum, gv_fault_name(fault)), cause);
            gv_tally_count(gv_tally_part(total, "nodes"), node,
                           json_integer_value(json_object_get(tally, "count")));
        }
    }
}

double gv_findings_count_failures(const json_t *causes, enum gv_fault fault, const char *url)
{
    double count = 0;
    const char *cause;
    json_t *tally;
    json_object_foreach(json_object_get(causes, gv_fault_name(fault)), cause, tally)
    {
        count += gv_tally_get(json_object_get(tally, "workers"), url);
    }
    return count;
}

static struct gv_tally_text leaders(json_t *tally, const char *name)
{
    return gv_tally_leaders(json_object_get(tally, name), gv_tally_get(tally, "count"));
}

static const char *evidence_of(struct gv_report_memory *memory, const char *cause, json_t *tally)
{
    struct gv_tally_text models = leaders(tally, "models");
    struct gv_tally_text statuses = leaders(tally, "statuses");
    struct gv_tally_text nodes = leaders(tally, "nodes");
    double count = gv_tally_get(tally, "count");
    return gv_report_print(memory, "%.0f request%s%s%s ended as `%s`%s%s%s%s.", count,
                           count == 1 ? "" : "s", models.text[0] != '\0' ? " for " : "",
                           models.text, cause, statuses.text[0] != '\0' ? " with status " : "",
                           statuses.text, nodes.text[0] != '\0' ? ", at node " : "", nodes.text);
}

static const char *culprit_of(struct gv_report_memory *memory, enum gv_fault fault, json_t *tally)
{
    struct gv_tally_text workers = leaders(tally, "workers");
    struct gv_tally_text senders = leaders(tally, "senders");
    bool has_worker = workers.text[0] != '\0';
    if (senders.text[0] == '\0') {
        return NULL;
    }
    if (fault == GV_FAULT_CLIENT) {
        return gv_report_print(memory, "Sent by %s%s%s.", senders.text,
                               has_worker ? "; rejected by " : "", workers.text);
    }
    /* Shares would be read as the rates at which these senders fail. */
    senders = gv_tally_leaders(json_object_get(tally, "senders"), 0);
    return has_worker ? gv_report_print(memory, "Worker %s. The requests came from %s.",
                                        workers.text, senders.text)
                      : gv_report_print(memory, "The requests came from %s.", senders.text);
}

/* The failures of one fault. */
struct failures {
    enum gv_fault fault;
    json_t *causes; /* borrowed */
    double count;
    double greatest_count; /* of one cause */
    double share;          /* of all requests */
};

static struct failures failures_of(json_t *all, enum gv_fault fault, double request_count)
{
    struct failures of = {.fault = fault, .causes = json_object_get(all, gv_fault_name(fault))};
    const char *cause;
    json_t *tally;
    json_object_foreach(of.causes, cause, tally)
    {
        double count = gv_tally_get(tally, "count");
        of.count += count;
        of.greatest_count = count > of.greatest_count ? count : of.greatest_count;
    }
    of.share = of.count < request_count ? of.count / request_count : of.count > 0;
    return of;
}

static bool is_large(double count, double share)
{
    return count >= GV_FINDINGS_REQUESTS_MIN && share >= GV_FINDINGS_LARGE_SHARE;
}

static enum gv_severity severity_of(const struct failures *of, const char *cause, double count)
{
    double share = of->share * count / of->count;
    if (of->fault == GV_FAULT_SERVICE) {
        return count == of->greatest_count && is_large(of->count, of->share) ? GV_SEVERITY_CRITICAL
                                                                             : GV_SEVERITY_WARNING;
    }
    /* A tenant's limit does what the operator wants of it. */
    bool is_usual = of->fault == GV_FAULT_CLIENT &&
                    (share < CLIENTS_LARGE_SHARE || strcmp(cause, "tenant_rate_limited") == 0);
    return is_large(count, share) && !is_usual ? GV_SEVERITY_WARNING : GV_SEVERITY_NOTICE;
}

static void add_causes(struct gv_findings *findings, const struct failures *of)
{
    static const enum gv_finding_id ids[] = {
        [GV_FAULT_SERVICE] = GV_FINDING_FAILURES, GV_FINDING_UNSERVED, GV_FINDING_REJECTIONS};
    static const char *const verbs[] = {"", "fail", "go unserved", "are rejected"};
    const char *cause;
    json_t *tally;
    if (of->count <= 0 || of->share < GV_FINDINGS_FAILED_SHARE) {
        return;
    }
    json_object_foreach(of->causes, cause, tally)
    {
        double count = gv_tally_get(tally, "count");
        double share = of->share * count / of->count;
        if (share < GV_FINDINGS_FAILED_SHARE && count < of->greatest_count) {
            continue;
        }
        struct wording wording = wording_of(cause);
        gv_findings_add(findings,
                        (struct gv_finding){
                            .severity = severity_of(of, cause, count),
                            .id = ids[of->fault],
                            .subject = gv_report_print(findings->memory, "Requests %s: %s",
                                                       verbs[of->fault], wording.phrase),
                            .title = gv_report_print(findings->memory, "%.0f%% of requests %s: %s",
                                                     100 * share, verbs[of->fault], wording.phrase),
                            .evidence = evidence_of(findings->memory, cause, tally),
                            .culprit = culprit_of(findings->memory, of->fault, tally),
                            .remedy = wording.remedy});
    }
}

bool gv_findings_of_failures(struct gv_findings *findings, json_t *causes, double request_count,
                             double failed_share)
{
    struct failures ours = failures_of(causes, GV_FAULT_SERVICE, request_count);
    ours.share = failed_share; /* as in the figures, which weigh the windows of nodes */
    add_causes(findings, &ours);
    for (enum gv_fault fault = GV_FAULT_CAPACITY; fault <= GV_FAULT_CLIENT; fault++) {
        struct failures others = failures_of(causes, fault, request_count);
        add_causes(findings, &others);
    }
    return is_large(ours.count, ours.share);
}
