/* ttft_reading.c - see ttft_reading.h. */
#include "proxy/finish/ttft_reading.h"

#include "grapevine/proxy/telemetry/failure_tally.h"
#include "proxy/read/limits/tenant_limits.h"

/* A request that ended at the node's own limits has not got as far as the queues. */
static struct gv_sender sender_of(const struct gv_request *request)
{
    if (request->queueing.key != NULL) {
        return request->queueing.queued.sender;
    }
    struct gv_sender sender = gv_sender_of(request->proxy->shared->config,
                                           gv_tenant_limits_tenant(request), GV_PRIORITY_DEFAULT);
    sender.asked_ms = gv_sender_asked_target(&request->client->head);
    return sender;
}

/* Without a prompt, a path that the node does not know probably administers the engine. */
static bool runs_model(const struct gv_request *request)
{
    return gv_route_needs_slot(request->route) &&
           (request->route->work != GV_WORK_UNKNOWN || request->plan.text_bytes > 0);
}

/* After a keep-alive the status is 200, although the first event may be the engine's error. */
static bool has_output(const struct gv_request *request, const struct gv_leg *leg,
                       const struct gv_access_record *record)
{
    bool is_error = record->outcome >= GV_OUTCOME_REFUSED;
    return record->first_byte_us > 0 && record->status < 400 &&
           (!is_error || leg->reader.has_output || request->continuation.count > 0);
}

/* A client that leaves, or sets a queue timeout, could otherwise make any request a miss. */
static bool is_ended_by_client(const struct gv_request *request,
                               const struct gv_access_record *record)
{
    return record->outcome == GV_OUTCOME_CLIENT_GONE ||
           (record->problem == GV_PROBLEM_WAIT_LIMIT && request->queueing.limit.is_clients);
}

struct gv_ttft_reading gv_ttft_reading_of(const struct gv_request *request,
                                          const struct gv_leg *leg,
                                          const struct gv_access_record *record)
{
    static const struct gv_ttft_reading uncounted;
    struct gv_sender sender = sender_of(request);
    if (gv_sender_target_ms(&sender) == 0 || !runs_model(request)) {
        return uncounted;
    }
    struct gv_ttft_reading reading = {.targets_ms = {sender.target_ms, sender.asked_ms},
                                      .waited_us = record->first_byte_us,
                                      .queue_us = record->queue_us + record->delays.wait_us,
                                      .has_output = has_output(request, leg, record)};
    if (!reading.has_output) {
        enum gv_fault fault = gv_fault_of(record, gv_request_now_ms(request));
        if (fault == GV_FAULT_CLIENT || !request->client->is_complete) {
            return uncounted;
        }
        reading.has_failed = fault != GV_FAULT_NONE && !is_ended_by_client(request, record);
        reading.waited_us = record->total_us;
    }
    reading.least_us = reading.waited_us;
    /* Without a stream, the first token may have been computed at any time since the request was
     * sent. Embeddings and scores have no earlier output than their response. */
    bool is_hidden = !request->plan.stream && request->route->work != GV_WORK_PROMPT;
    if (is_hidden && leg->endpoint != NULL && leg->upstream.sent_us > 0) {
        uint64_t started_us = request->client->started_us;
        reading.least_us =
            leg->upstream.sent_us > started_us ? leg->upstream.sent_us - started_us : 0;
    }
    return reading;
}
