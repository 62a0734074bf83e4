/* failure_tally.c - see failure_tally.h. */
#include "grapevine/proxy/telemetry/failure_tally.h"

#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/metric.h"
#include "proxy/telemetry/access_log.h"

#include <stdio.h>
#include <string.h>

#define ROOM (GV_FAILURE_ROWS_MAX + 64u) /* with the rows that have a cause only */

GV_METRIC(faults_family, COUNTER, "gv_http_faults_total",
          "Requests for workers that got no whole answer, by whose fault it was and by cause.",
          .labels = {"fault", "cause"},
          .remark = "`fault` is `service` (a 5xx status, a broken answer, or an engine's 401), "
                    "`capacity` (there was no room in time) or `client` (other 4xx, and tenants' "
                    "limits). `cause` is the `outcome` of `gv_http_failures_total`, `engine_key` "
                    "or `engine_not_found` for an engine's 401 or 404, or `gave_up` for a client "
                    "that left after 5 s or more "
                    "without an answer. Other clients that leave are not counted.");

static struct gv_mutex lock = {PTHREAD_MUTEX_INITIALIZER};
static struct gv_failure_row rows[ROOM];
static uint32_t row_count;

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

/* The node has let the client in, so the keys of node and engine do not fit together. A path that
 * the node does not know may need another key than inference does. */
static bool is_engine_key(const struct gv_access_record *record)
{
    return record->status == 401 && record->outcome != GV_OUTCOME_PROBLEM &&
           !gv_api_get((enum gv_api)record->api)->is_opaque;
}

static enum gv_fault fault_of_problem(enum gv_problem problem)
{
    uint16_t status = gv_problem_status(problem);
    if (problem == GV_PROBLEM_QUEUE_TIMEOUT ||
        (status == 429 && problem != GV_PROBLEM_TENANT_LIMIT)) {
        return GV_FAULT_CAPACITY;
    }
    return status >= 500 ? GV_FAULT_SERVICE : GV_FAULT_CLIENT;
}

static enum gv_fault fault_of(const struct gv_access_record *record)
{
    if (record->status >= 500 || is_engine_key(record)) {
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
    case GV_OUTCOME_CUT:
    case GV_OUTCOME_FAILED:
    case GV_OUTCOME_ABORTED:
        break;
    }
    return GV_FAULT_SERVICE;
}

static const char *cause_of(const struct gv_access_record *record)
{
    if (is_engine_key(record)) {
        return "engine_key";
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

void gv_failure_tally_add(const struct gv_access_record *record)
{
    enum gv_fault fault = record->api != GV_ACCESS_LOCAL ? fault_of(record) : GV_FAULT_NONE;
    if (fault == GV_FAULT_NONE) {
        return;
    }
    struct gv_failure_row failure = {
        .fault = fault, .cause = cause_of(record), .status = record->status, .count = 1};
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
