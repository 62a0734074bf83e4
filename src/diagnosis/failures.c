/* failures.c - findings about requests that got no whole answer; see traffic.h. */
#include "grapevine/diagnosis/traffic.h"

#include <inttypes.h>
#include <math.h>
#include <string.h>

/* Some requests of clients are always wrong. This share of all suggests a broken deployment. */
#define CLIENTS_LARGE_SHARE 0.25

/* These come before the nodes' own errors, so that one whose advice is meant for clients can be
 * given one for operators. */
static const struct gv_cause_wording wordings[] = {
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
    {}};

enum fault : uint8_t {
    SERVICE,
    CAPACITY,
    CLIENT
};

/* The failures of one fault. */
struct failures {
    const struct gv_symptoms *symptoms;
    enum fault fault;
    double count;
    double greatest_count; /* of one cause */
    double share;          /* of all requests */
};

static struct gv_cause_wording wording_of(const struct gv_symptoms *symptoms, const char *cause)
{
    const struct gv_cause_wording *const tables[] = {wordings, symptoms->errors};
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        for (const struct gv_cause_wording *row = tables[i]; row->cause != nullptr; row++) {
            if (strcmp(row->cause, cause) == 0) {
                return *row;
            }
        }
    }
    return (struct gv_cause_wording){cause, cause, "Ask a node of the newest version."};
}

static struct gv_report_failure_cause_list causes_of(const struct gv_report_part *part,
                                                     enum fault fault)
{
    return fault == SERVICE    ? part->causes.service
           : fault == CAPACITY ? part->causes.capacity
                               : part->causes.client;
}

double gv_failures_of_worker(const struct gv_report_failure_cause_list *causes, const char *url)
{
    double count = 0;
    GV_EACH (cause, *causes) {
        count += (double)gv_report_count_of(&cause->failures.workers, url);
    }
    return count;
}

static const char *evidence_of(struct gv_report_memory *memory, const struct failures *of,
                               const struct gv_report_failure_cause *cause)
{
    struct gv_report_named_count_list by_node = {};
    GV_EACH (part, of->symptoms->parts) {
        struct gv_report_failure_cause_list causes = causes_of(part, of->fault);
        const struct gv_report_failure_cause *own = GV_REPORT_FIND(causes, name, cause->name);
        if (own != nullptr) {
            gv_tally_count(memory, &by_node, gv_or_empty(part->node), own->failures.count);
        }
    }
    uint64_t count = cause->failures.count;
    const char *models = gv_tally_leaders(memory, &cause->failures.models, count);
    const char *statuses = gv_tally_leaders(memory, &cause->failures.statuses, count);
    const char *nodes = gv_tally_leaders(memory, &by_node, count);
    return gv_report_print(memory, "%" PRIu64 " request%s%s%s ended as `%s`%s%s%s%s.", count,
                           count == 1 ? "" : "s", models[0] != '\0' ? " for " : "", models,
                           cause->name, statuses[0] != '\0' ? " with status " : "", statuses,
                           nodes[0] != '\0' ? ", at node " : "", nodes);
}

static const char *culprit_of(struct gv_report_memory *memory, enum fault fault,
                              const struct gv_report_failure_counts *failures)
{
    if (failures->senders.count == 0) {
        return nullptr;
    }
    const char *workers = gv_tally_leaders(memory, &failures->workers, failures->count);
    bool has_worker = workers[0] != '\0';
    if (fault == CLIENT) {
        return gv_report_print(memory, "Sent by %s%s%s.",
                               gv_tally_leaders(memory, &failures->senders, failures->count),
                               has_worker ? "; rejected by " : "", workers);
    }
    /* Shares would be read as the rates at which these senders fail. */
    const char *senders = gv_tally_leaders(memory, &failures->senders, 0);
    return has_worker
               ? gv_report_print(memory, "Worker %s. The requests came from %s.", workers, senders)
               : gv_report_print(memory, "The requests came from %s.", senders);
}

static struct failures failures_of(const struct gv_symptoms *symptoms, enum fault fault)
{
    struct failures of = {.symptoms = symptoms, .fault = fault};
    struct gv_report_failure_cause_list causes = causes_of(&symptoms->sum, fault);
    GV_EACH (cause, causes) {
        of.count += (double)cause->failures.count;
        of.greatest_count = fmax(of.greatest_count, (double)cause->failures.count);
    }
    of.share = fault == SERVICE                     ? symptoms->failed_share
               : of.count < symptoms->request_count ? of.count / symptoms->request_count
                                                    : of.count > 0;
    return of;
}

static bool is_large(double count, double share)
{
    return count >= GV_FINDINGS_REQUESTS_MIN && share >= GV_FINDINGS_LARGE_SHARE;
}

static enum gv_severity severity_of(const struct failures *of, const char *cause, double count)
{
    double share = of->share * count / of->count;
    if (of->fault == SERVICE) {
        return count == of->greatest_count && is_large(of->count, of->share) ? GV_SEVERITY_CRITICAL
                                                                             : GV_SEVERITY_WARNING;
    }
    /* A tenant's limit does what the operator wants of it. */
    bool is_usual = of->fault == CLIENT &&
                    (share < CLIENTS_LARGE_SHARE || strcmp(cause, "tenant_rate_limited") == 0);
    return is_large(count, share) && !is_usual ? GV_SEVERITY_WARNING : GV_SEVERITY_NOTICE;
}

static void add_causes(struct gv_findings *findings, const struct failures *of)
{
    static const enum gv_finding_id ids[] = {
        [SERVICE] = GV_FINDING_FAILURES, GV_FINDING_UNSERVED, GV_FINDING_REJECTIONS};
    static const char *const verbs[] = {[SERVICE] = "fail", "go unserved", "are rejected"};
    struct gv_report_memory *memory = findings->memory;
    struct gv_report_failure_cause_list causes = causes_of(&of->symptoms->sum, of->fault);
    if (of->count <= 0 || of->share < GV_FINDINGS_FAILED_SHARE) {
        return;
    }
    GV_EACH (cause, causes) {
        double count = (double)cause->failures.count;
        double share = of->share * count / of->count;
        if (share < GV_FINDINGS_FAILED_SHARE && count < of->greatest_count) {
            continue;
        }
        struct gv_cause_wording wording = wording_of(of->symptoms, cause->name);
        gv_findings_add(findings,
                        (struct gv_finding){
                            .severity = severity_of(of, cause->name, count),
                            .id = ids[of->fault],
                            .subject = gv_report_print(memory, "Requests %s: %s", verbs[of->fault],
                                                       wording.phrase),
                            .title = gv_report_print(memory, "%.0f%% of requests %s: %s",
                                                     100 * share, verbs[of->fault], wording.phrase),
                            .evidence = evidence_of(memory, of, cause),
                            .culprit = culprit_of(memory, of->fault, &cause->failures),
                            .remedy = wording.remedy});
    }
}

bool gv_findings_of_failures(struct gv_findings *findings, const struct gv_symptoms *symptoms)
{
    for (enum fault fault = SERVICE; fault <= CLIENT; fault++) {
        struct failures of = failures_of(symptoms, fault);
        add_causes(findings, &of);
    }
    return is_large(failures_of(symptoms, SERVICE).count, symptoms->failed_share);
}
