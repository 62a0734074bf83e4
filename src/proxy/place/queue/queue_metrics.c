/* queue_metrics.c - see queue_metrics.h. A wait is rare and long, so its cells are not cached. */
#include "proxy/place/queue/queue_metrics.h"

#include "grapevine/base/log.h"
#include "grapevine/net/loop.h"
#include "grapevine/proxy/usage_totals.h"

#define WARN_EVERY_MS 60000u

GV_METRIC(
    holds_family, COUNTER, "gv_queue_holds_total",
    "Requests that admission control has queued in the node, by reason.",
    .labels = {"class", "reason"},
    .remark =
        "`reason` is `memory` (it would evict sessions that are in use, at every worker), "
        "`prefill` (every worker computes other long prompts), `slots` (every engine runs as many "
        "requests as it can), `turn` (others are ahead of it) or `worker` (none is eligible).");
GV_METRIC(
    exits_family, COUNTER, "gv_queue_exits_total",
    "Requests that have left the queue of admission control, by result.",
    .labels = {"class", "result"},
    .remark =
        "`result` is `room` (a worker had capacity), `forced` (it was admitted anyway to prevent "
        "starvation; many mean too few engines), `off` (this node queues nothing), `draining` (the "
        "node was stopping), `node_limit` (503, for want of memory or connections), `refused` (its "
        "time limit), `failed` (it found no worker), `aborted` (by an operator) or `client_gone`.");
static const double wait_bounds[] = {0.01, 0.05, 0.1, 0.25, 0.5, 1,   2.5, 5,
                                     10,   20,   30,  60,   120, 300, 600, 1800};
GV_METRIC(waits_family, HISTOGRAM, "gv_queue_wait_seconds",
          "Queue time of requests in the node; those that were not queued are not counted.",
          .labels = {"class"}, GV_METRIC_BOUNDS(wait_bounds));
GV_METRIC(parked_family, GAUGE, "gv_requests_awaiting_worker",
          "Requests that are queued in the node while no worker of their model is eligible.",
          .labels = {"loop"});
GV_METRIC(
    service_family, COUNTER, "gv_tenant_service_tokens_total",
    "Service given to tenants: uncached tokens of prompts, and twice those of responses.",
    .labels = {"tenant"},
    .remark =
        "Tenants that no option names, and those beyond --tenant-metrics-max, are `(other)`.");

void gv_queue_metrics_init(struct gv_queue_metrics *metrics, const char *loop)
{
    *metrics = (struct gv_queue_metrics){.parked_gauge = gv_metric_get(&parked_family, &loop)};
}

void gv_queue_metrics_begin(enum gv_priority priority, const char *reason)
{
    gv_metric_add(GV_CELL(holds_family, gv_priority_name(priority), reason), 1);
}

static void warn_of_limit(struct gv_queue_metrics *metrics)
{
    uint64_t now_ms = gv_clock_us() / 1000;
    if (metrics->warned_at_ms == 0 || now_ms >= metrics->warned_at_ms + WARN_EVERY_MS) {
        metrics->warned_at_ms = now_ms;
        /* Event: The newest queued requests of the lowest class get 503, because the node is near
         * --max-buffer-memory or --max-connections. */
        gv_log(GV_LOG_WARN, "queue.node_limit",
               GV_STR("advice",
                      "queued requests are refused, because this node is near its "
                      "--max-buffer-memory or --max-connections; raise that, or add nodes"));
    }
}

void gv_queue_metrics_end(struct gv_queue_metrics *metrics, enum gv_priority priority,
                          enum gv_queue_exit end, uint64_t waited_us)
{
#define WAIT_END_LABEL(name, label) label,
    static const char *const labels[] = {GV_QUEUE_EXIT_LIST(WAIT_END_LABEL)};
#undef WAIT_END_LABEL
    const char *values[2] = {gv_priority_name(priority), labels[end]};
    gv_metric_add(gv_metric_get(&exits_family, values), 1);
    gv_metric_observe(gv_metric_get(&waits_family, values), (double)waited_us / 1e6);
    if (end == GV_QUEUE_EXIT_LIMIT) {
        warn_of_limit(metrics);
    }
}

void gv_queue_metrics_park(struct gv_queue_metrics *metrics, bool is_parked)
{
    metrics->parked_count = is_parked ? metrics->parked_count + 1 : metrics->parked_count - 1;
    gv_metric_set(metrics->parked_gauge, metrics->parked_count);
}

struct gv_metric *gv_queue_metrics_service(const char *tenant, uint32_t series_max)
{
    const char *other = GV_USAGE_TOTALS_OTHER;
    struct gv_metric *cell = tenant != NULL ? gv_metric_find(&service_family, &tenant) : NULL;
    if (cell != NULL) {
        return cell;
    }
    cell = gv_metric_find(&service_family, &other);
    if (tenant != NULL && gv_metric_cell_count(&service_family) - (cell != NULL) < series_max) {
        return gv_metric_get(&service_family, &tenant);
    }
    return cell != NULL ? cell : gv_metric_get(&service_family, &other);
}
