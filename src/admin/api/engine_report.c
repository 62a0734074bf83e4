/*
 * engine_report.c - the last load report of an engine, with its age.
 */
#include "admin/admin_internal.h"

bool gv_engine_report_find(const struct gv_admin_parts *parts, const struct gv_worker *worker,
                           struct gv_report_engine_load *load)
{
    struct gv_load_report report;
    if (!gv_load_heard(parts->shared->load, worker->index, &report)) {
        return false;
    }
    uint64_t now_ms = gv_clock_us() / 1000;
    uint64_t age_ms = now_ms > report.at_ms ? now_ms - report.at_ms : 0;
    uint64_t stale_ms = parts->shared->config->load_monitor_interval_ms * GV_LOAD_STALE_INTERVALS;
    *load =
        (struct gv_report_engine_load){.running = report.running,
                                       .waiting = report.waiting,
                                       .foreign = report.foreign,
                                       .age_ms = age_ms,
                                       .stale = age_ms > stale_ms,
                                       .asked_by = report.is_own ? "this node" : "another node",
                                       .used_tokens = {report.used_tokens, report.used_tokens > 0}};
    if (report.usage_permille != GV_LOAD_USAGE_UNKNOWN) {
        load->token_usage = gv_known_number(report.usage_permille / 1000.0);
    }
    return true;
}
