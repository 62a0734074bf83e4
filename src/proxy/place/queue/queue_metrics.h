/*
 * queue_metrics.h - counts the requests that wait for room at a worker, and the tokens served to
 * each tenant. admin/api/queue_state.c sets the gauges of the queues. One thread per struct.
 */
#ifndef GV_PROXY_QUEUE_METRICS_H
#define GV_PROXY_QUEUE_METRICS_H

#include "grapevine/base/metric.h"
#include "grapevine/routing/admission/queues.h"

/* How a wait ends. X(NAME, "label") */
#define GV_QUEUE_EXIT_LIST(X)                                                                      \
    X(ROOM, "room")         /* a worker has room */                                                \
    X(FORCED, "forced")     /* it goes without room, so that nobody starves */                     \
    X(OFF, "off")           /* by --admission off, or because the queues are suspended */          \
    X(DRAINING, "draining") /* the node shuts down */                                              \
    X(LIMIT, "node_limit")  /* it is shed: memory or connections run short */                      \
    X(REFUSED, "refused")   /* it has waited as long as it may */                                  \
    X(FAILED, "failed")     /* no worker became eligible in time */                                \
    X(ABORTED, "aborted")   /* by an operator */                                                   \
    X(GONE, "client_gone")

enum gv_queue_exit {
#define GV_QUEUE_EXIT_ENUM(name, label) GV_QUEUE_EXIT_##name,
    GV_QUEUE_EXIT_LIST(GV_QUEUE_EXIT_ENUM)
#undef GV_QUEUE_EXIT_ENUM
    GV_QUEUE_EXIT_COUNT
};

struct gv_queue_metrics {
    struct gv_metric *parked_gauge;
    uint32_t parked_count; /* requests of this loop that wait while no worker is eligible */
    uint64_t warned_at_ms; /* when a limit of the node was last logged */
};

void gv_queue_metrics_init(struct gv_queue_metrics *metrics, const char *loop);

/** A request begins to wait for `reason`. */
void gv_queue_metrics_begin(enum gv_priority priority, const char *reason);

void gv_queue_metrics_end(struct gv_queue_metrics *metrics, enum gv_priority priority,
                          enum gv_queue_exit end, uint64_t waited_us);

/** Count a request that begins (`is_parked`) or ceases to wait because no worker is eligible. */
void gv_queue_metrics_park(struct gv_queue_metrics *metrics, bool is_parked);

/** The counter of the tokens served to `tenant`, which is NULL for one that no option names. Such
 * tenants, and those after the first `series_max`, share the series (other). */
struct gv_metric *gv_queue_metrics_service(const char *tenant, uint32_t series_max);

#endif
