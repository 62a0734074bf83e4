/* flows.c - see flows.h. */
#include "routing/admission/queue/flows.h"

#include "grapevine/base/decay.h"
#include <math.h>

void gv_flows_init(struct gv_flows *flows, struct gv_fair_queue *queue)
{
    *flows = (struct gv_flows){.queue = queue};
    gv_map_init(&flows->by_id, GV_MEM_REQUEST, GV_QUEUE_FLOWS_MAX + GV_PRIORITY_COUNT, NULL);
}

void gv_flows_deinit(struct gv_flows *flows)
{
    gv_map_deinit_with_values(&flows->by_id, GV_MEM_REQUEST);
}

struct gv_queue_flow *gv_flows_find(const struct gv_flows *flows, uint64_t id)
{
    return gv_map_find(&flows->by_id, gv_slice_of(&id, sizeof id));
}

struct gv_queue_flow *gv_flows_open(struct gv_flows *flows, uint64_t id)
{
    struct gv_queue_flow *flow = gv_flows_find(flows, id);
    if (flow != NULL || (id > CLASS_MASK && flows->by_id.count >= GV_QUEUE_FLOWS_MAX)) {
        return flow;
    }
    flow = gv_mem_new(GV_MEM_REQUEST, sizeof *flow);
    if (flow == NULL || gv_map_put(&flows->by_id, gv_slice_of(&id, sizeof id), flow) != GV_OK) {
        gv_mem_free(GV_MEM_REQUEST, flow);
        return NULL;
    }
    *flow = (struct gv_queue_flow){.queue = flows->queue, .id = id, .weight = 1};
    gv_list_init(&flow->link);
    gv_list_init(&flow->requests);
    gv_list_init(&flow->ready);
    gv_list_init(&flow->timely);
    return flow;
}

static uint64_t id_of(const struct gv_sender *sender)
{
    return (sender->tenant & ~CLASS_MASK) | sender->priority;
}

struct gv_queue_flow *gv_flows_of(struct gv_flows *flows, const struct gv_sender *sender)
{
    struct gv_queue_flow *flow = gv_flows_open(flows, id_of(sender));
    return flow != NULL ? flow : gv_flows_open(flows, sender->priority);
}

void gv_flows_decay(struct gv_flows *flows, double factor)
{
    *flows = (struct gv_flows){.by_id = flows->by_id, .queue = flows->queue};
    size_t cursor = 0;
    struct gv_slice id;
    void *value;
    while (gv_map_next(&flows->by_id, &cursor, &id, &value)) {
        struct gv_queue_flow *flow = value;
        flow->service = gv_decay(flow->service, factor, 0);
        flow->waited_ms = gv_decay(flow->waited_ms, factor, 0);
        flow->release_count = gv_decay(flow->release_count, factor, 0);
        flow->held_bytes = gv_decay(flow->held_bytes, factor, 0);
        double service = flow->service + (double)flow->remote_service;
        uint64_t class = flow->id & CLASS_MASK;
        flows->tokens[class] += service >= SERVICE_UNIT ? service * flow->weight / SERVICE_UNIT : 0;
        flow->counted_bytes = flow->held_bytes + (double)flow->remote_held_bytes;
        flows->held_bytes[class] += flow->counted_bytes;
        flows->weights[class] += flow->weight;
        if (flow->service < SERVICE_UNIT && flow->mentions == 0 &&
            gv_list_is_empty(&flow->requests)) {
            gv_mem_free(GV_MEM_REQUEST, gv_map_take(&flows->by_id, id));
        }
    }
}

double gv_flows_tokens_above(const struct gv_flows *flows, enum gv_priority priority)
{
    double tokens = 0;
    for (uint32_t i = 0; i < (uint32_t)priority; i++) {
        tokens += flows->tokens[i];
    }
    return tokens;
}

double gv_flows_spare_bytes(const struct gv_flows *flows, const struct gv_sender *sender,
                            double fleet_bytes)
{
    const struct gv_queue_flow *flow = gv_flows_find(flows, id_of(sender));
    if (flow == NULL && flows->by_id.count >= GV_QUEUE_FLOWS_MAX) {
        return 0;
    }
    double own_bytes = flow != NULL ? flow->held_bytes + (double)flow->remote_held_bytes : 0;
    double seen_bytes = own_bytes - (flow != NULL ? flow->counted_bytes : 0);
    for (uint32_t i = 0; i < GV_PRIORITY_COUNT; i++) {
        fleet_bytes -= i < (uint32_t)sender->priority ? flows->held_bytes[i] : 0;
        seen_bytes += i < (uint32_t)sender->priority ? 0 : flows->held_bytes[i];
    }
    double weights = flows->weights[sender->priority] + (flow == NULL ? sender->weight : 0);
    return fmin(fleet_bytes, seen_bytes) * sender->weight / fmax(weights, sender->weight) -
           own_bytes;
}

static struct gv_flow_view *smallest(struct gv_flow_view *views, uint32_t count)
{
    struct gv_flow_view *found = NULL;
    for (uint32_t i = 0; i < count; i++) {
        found = found == NULL || views[i].waiting < found->waiting ? &views[i] : found;
    }
    return found;
}

uint32_t gv_flows_view(const struct gv_list *backlog, uint64_t wall_ms, struct gv_flow_view *views,
                       uint32_t max_count)
{
    uint32_t count = 0;
    GV_LIST_EACH(backlog, at, following)
    {
        const struct gv_queue_flow *flow = GV_CONTAINER(at, struct gv_queue_flow, link);
        bool has_room = count < max_count;
        struct gv_flow_view *view = has_room ? &views[count++] : smallest(views, count);
        if (!has_room && (view == NULL || view->waiting >= flow->waiting)) {
            continue;
        }
        const struct gv_queued *head = head_of(flow);
        double service = flow->service + (double)flow->remote_service;
        *view = (struct gv_flow_view){
            .priority = head->sender.priority,
            .weight = head->sender.weight,
            .waiting = flow->waiting,
            .longest_ms = since(head->since_ms, wall_ms),
            .served_tokens =
                (uint64_t)fmin(service * head->sender.weight / SERVICE_UNIT, (double)SERVICE_MAX)};
        if (flow->id > CLASS_MASK && head->tenant_name != NULL) {
            (void)gv_slice_copy_text(gv_slice_text(head->tenant_name), view->tenant,
                                     sizeof view->tenant);
        }
    }
    return count;
}
