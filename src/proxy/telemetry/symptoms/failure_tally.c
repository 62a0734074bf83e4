/* failure_tally.c - see failure_tally.h. */
#include "grapevine/proxy/telemetry/failure_tally.h"

#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/metric.h"
#include "proxy/telemetry/access_log.h"

#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#define ACCEPTANCE_SLOTS 4096u
#define ROOM             (GV_FAILURE_ROWS_MAX + 64u) /* with the rows that have a cause only */

GV_METRIC(faults_family, COUNTER, "gv_http_faults_total",
          "Requests for workers that got no complete response, by whose fault it was and by cause.",
          .labels = {"fault", "cause"},
          .remark =
              "`fault` is [`service`, `capacity` or "
              "`client`](../monitor/health-summary.md#failure-classes). `cause` is the `outcome` "
              "of `gv_http_failures_total`; or `engine_key` or `client_key` for an engine's 401, "
              "`engine_not_found` for its 404, and `gave_up` for a client that left after 5 s or "
              "more without a response. Other clients that leave are not counted.");

static struct gv_mutex lock = {PTHREAD_MUTEX_INITIALIZER};
static struct gv_failure_row rows[ROOM];
static uint32_t row_count;
/* The hash of a worker's URL above the second of its last good answer. Workers may displace each
 * other, so that a client's wrong key counts against the service. */
static _Atomic uint64_t acceptances[ACCEPTANCE_SLOTS];

const char *gv_fault_name(enum gv_fault fault)
{
    static const char *const names[] = {"", "service", "capacity", "client"};
    return names[fault];
}

void gv_sender_name(const char *tenant, const char *api_key, const struct gv_addr *address,
                    char name[GV_SENDER_NAME_BYTES])
{
    if (tenant != NULL && tenant[0] != '\0') {
        (void)snprintf(name, GV_SENDER_NAME_BYTES, "tenant %s", tenant);
    } else if (api_key != NULL && api_key[0] != '\0' && strcmp(api_key, "(short)") != 0) {
        (void)snprintf(name, GV_SENDER_NAME_BYTES, "key %s", api_key);
    } else {
        char text[GV_ADDR_TEXT_BYTES] = "";
        const char *port = strrchr(gv_addr_format(address, text), ':');
        (void)snprintf(name, GV_SENDER_NAME_BYTES, "address %.*s",
                       port != NULL ? (int)(port - text) : 0, text);
    }
}

/* A node without keys passes on the client's. Only other answers of the worker then show whether
 * this client has a wrong key, or all have. Records a good answer, and returns whether the worker
 * has given one lately; false at a node that has checked the key. */
static bool track_acceptance(const struct gv_access_record *record, uint64_t now_ms)
{
    if (record->api_key != NULL && record->api_key[0] != '\0') {
        return false;
    }
    uint64_t hash = gv_model_hash(gv_slice_text(record->worker));
    uint32_t second = (uint32_t)(now_ms / 1000);
    _Atomic uint64_t *slot = &acceptances[hash % ACCEPTANCE_SLOTS];
    uint64_t last = atomic_load_explicit(slot, memory_order_relaxed);
    if (record->status == 200 && last != (hash << 32 | second)) {
        atomic_store_explicit(slot, hash << 32 | second, memory_order_relaxed);
    }
    return last >> 32 == hash && second < (uint32_t)last + GV_FAILURE_ACCEPTS_S;
}

static bool is_key_refused(const struct gv_access_record *record)
{
    return record->status == 401 && record->outcome != GV_OUTCOME_PROBLEM;
}

static enum gv_fault fault_of_problem(enum gv_problem problem)
{
    uint16_t status = gv_problem_status(problem);
    if (problem == GV_PROBLEM_QUEUE_TIMEOUT ||
        (status == 429 && problem != GV_PROBLEM_TENANT_LIMIT)) {
        return GV_FAULT_CAPACITY;
    }
    /* These have a 5xx status, but the request asks for what does not exist. */
    bool is_unfit = status == 501 || problem == GV_PROBLEM_NO_TARGET;
    return status >= 500 && !is_unfit ? GV_FAULT_SERVICE : GV_FAULT_CLIENT;
}

enum gv_fault gv_fault_of(const struct gv_access_record *record, uint64_t now_ms)
{
    /* A path that the node does not know may need another key than inference does, or none. */
    bool is_clients_key =
        gv_api_get((enum gv_api)record->api)->is_opaque || track_acceptance(record, now_ms);
    if (is_key_refused(record)) {
        return is_clients_key ? GV_FAULT_CLIENT : GV_FAULT_SERVICE;
    }
    if (record->status >= 500 && record->status != 501 && record->outcome != GV_OUTCOME_PROBLEM &&
        record->outcome != GV_OUTCOME_REJECTED) {
        return GV_FAULT_SERVICE;
    }
    switch (record->outcome) {
    case GV_OUTCOME_OK:
        return record->status >= 400 ? GV_FAULT_CLIENT : GV_FAULT_NONE;
    case GV_OUTCOME_CLIENT_GONE:
        return record->first_byte_us == 0 && record->total_us / 1000 >= GV_FAILURE_GAVE_UP_MS
                   ? GV_FAULT_CAPACITY
                   : GV_FAULT_NONE;
    case GV_OUTCOME_REFUSED:
        return GV_FAULT_CAPACITY;
    case GV_OUTCOME_REJECTED:
        return GV_FAULT_CLIENT;
    case GV_OUTCOME_PROBLEM:
        return fault_of_problem(record->problem);
    case GV_OUTCOME_ABORTED:
        return record->expects_aborts ? GV_FAULT_NONE : GV_FAULT_SERVICE;
    case GV_OUTCOME_CUT:
    case GV_OUTCOME_FAILED:
        break;
    }
    return GV_FAULT_SERVICE;
}

static const char *cause_of(const struct gv_access_record *record, enum gv_fault fault)
{
    if (is_key_refused(record)) {
        return fault == GV_FAULT_SERVICE ? "engine_key" : "client_key";
    }
    if (record->status == 404 && record->outcome != GV_OUTCOME_PROBLEM) {
        return "engine_not_found";
    }
    if (record->outcome != GV_OUTCOME_OK && record->outcome != GV_OUTCOME_CLIENT_GONE) {
        return gv_access_outcome_name(record);
    }
    return record->status >= 500              ? "failed"
           : record->outcome == GV_OUTCOME_OK ? "rejected"
                                              : "gave_up";
}

/* false: it needs a new row, and there are `room` already. */
static bool count_in(const struct gv_failure_row *failure, uint32_t room)
{
    for (struct gv_failure_row *row = rows; row < rows + row_count; row++) {
        if (row->cause == failure->cause && row->status == failure->status &&
            strcmp(row->sender, failure->sender) == 0 &&
            strcmp(row->worker, failure->worker) == 0 && strcmp(row->model, failure->model) == 0) {
            row->count += 1;
            return true;
        }
    }
    if (row_count >= room) {
        return false;
    }
    rows[row_count++] = *failure;
    return true;
}

void gv_failure_tally_add(const struct gv_access_record *record, uint64_t now_ms)
{
    enum gv_fault fault =
        record->api != GV_ACCESS_LOCAL ? gv_fault_of(record, now_ms) : GV_FAULT_NONE;
    if (fault == GV_FAULT_NONE) {
        return;
    }
    struct gv_failure_row failure = {
        .fault = fault, .cause = cause_of(record, fault), .status = record->status, .count = 1};
    (void)gv_slice_copy_text(gv_slice_text(record->worker), failure.worker, sizeof failure.worker);
    (void)gv_slice_copy_text(record->model, failure.model, sizeof failure.model);
    gv_sender_name(record->tenant, record->api_key, &record->client, failure.sender);
    gv_mutex_lock(&lock);
    if (!count_in(&failure, GV_FAILURE_ROWS_MAX)) {
        failure.worker[0] = failure.sender[0] = failure.model[0] = '\0';
        (void)count_in(&failure, ROOM);
    }
    gv_mutex_unlock(&lock);
    gv_metric_add(GV_CELL(faults_family, gv_fault_name(fault), failure.cause), 1);
}

struct gv_failure_row *gv_failure_tally_take(uint32_t *count)
{
    gv_mutex_lock(&lock);
    struct gv_failure_row *taken =
        row_count > 0 ? gv_mem_new(GV_MEM_GENERAL, row_count * sizeof *taken) : NULL;
    *count = taken != NULL ? row_count : 0;
    if (taken != NULL) {
        memcpy(taken, rows, row_count * sizeof *taken);
        row_count = 0;
    }
    gv_mutex_unlock(&lock);
    return taken;
}
