/* shedding.c - see shedding.h. */
#include "proxy/place/queue/shedding.h"

#include "grapevine/base/mem.h"
#include "proxy/request/request_internal.h"

/* Wake a request that was shed, so that its loop refuses it. Any thread, under the waiters'
 * lock. */
static void on_shed(struct gv_waiters_entry *waiter)
{
    struct gv_request *request = GV_CONTAINER(waiter, struct gv_request, queueing.waiter);
    gv_wakeups_add(&request->proxy->wakeups, &request->queueing.wakeup);
}

static uint64_t excess_over_threshold(uint64_t used, uint64_t limit)
{
    uint64_t threshold = limit - limit / GV_SHEDDING_RESERVE_PARTS;
    return used > threshold ? used - threshold : 0;
}

bool gv_shedding_may_wait(struct gv_request *request)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    struct gv_queueing *queueing = &request->queueing;
    if (shared->waiters == NULL) {
        return true;
    }
    if (queueing->waiter.since_ms == 0) {
        bool has_connection = request->client->protocol->id != GV_ACCESS_HTTP_2;
        queueing->waiter = (struct gv_waiters_entry){.priority = queueing->queued.sender.priority,
                                                     .holds = {request->body.room, has_connection},
                                                     .on_shed = on_shed};
    }
    struct gv_footprint excess = {
        excess_over_threshold(gv_mem_used(GV_MEM_BUFFER), request->proxy->buffer_budget_bytes),
        excess_over_threshold(atomic_load(shared->connection_count),
                              shared->config->max_connections)};
    /* A request that was parked but never queued has no start time from a queue. */
    uint64_t since_ms =
        queueing->queued.since_ms > 0 ? queueing->queued.since_ms : gv_clock_wall_ms();
    if (gv_waiters_join(shared->waiters, &queueing->waiter, since_ms, excess)) {
        return true;
    }
    if (queueing->waiter.holds.connections > 0) {
        gv_client_connection_shed(request->client->connection);
    }
    return false;
}

void gv_shedding_leave(struct gv_request *request)
{
    gv_waiters_leave(request->proxy->shared->waiters, &request->queueing.waiter);
}

bool gv_shedding_make_room(const struct gv_client *client, struct gv_footprint need)
{
    const struct gv_proxy_shared *shared = client->proxy->shared;
    const struct gv_config *config = shared->config;
    if (shared->waiters == NULL || client->route != GV_ROUTE_WORKER) {
        return false;
    }
    struct gv_slice tenant = client->tenant != NULL ? gv_slice_text(client->tenant->name)
                                                    : gv_sender_named_tenant(config, &client->head);
    struct gv_sender sender =
        gv_sender_of(config, tenant, gv_sender_asked_class(config, &client->head));
    return gv_waiters_displace(shared->waiters, sender.priority, need);
}
