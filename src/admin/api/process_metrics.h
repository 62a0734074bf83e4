/*
 * process_metrics.h - CPU time, memory, file descriptors and threads of this process, under the
 * names that Prometheus' client libraries use, so that common dashboards and alerts apply.
 */
#ifndef GV_ADMIN_PROCESS_METRICS_H
#define GV_ADMIN_PROCESS_METRICS_H

#include <stdint.h>

/** Ask the kernel and set the metrics. What it does not tell is left out. */
void gv_process_metrics_update(uint64_t started_wall_ms);

#endif
