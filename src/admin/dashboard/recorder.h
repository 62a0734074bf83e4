/*
 * recorder.h - feeds the history and the list of events from the state of the running node.
 *
 * Service thread.
 */
#ifndef GV_ADMIN_DASHBOARD_RECORDER_H
#define GV_ADMIN_DASHBOARD_RECORDER_H

#include "admin/admin_internal.h"
#include "admin/dashboard/events.h"
#include "admin/dashboard/history.h"

struct gv_recorder {
    struct gv_history history;
    struct gv_events events;
    uint64_t judged_at_ms; /* when this node's findings were last made */
    uint8_t digest[16];    /* of the routing state at the last tick */
    uint64_t digest_changed_at_ms;
};

/** Call it every second, after gv_pressures_tick(). */
void gv_recorder_tick(struct gv_recorder *recorder, const struct gv_admin_parts *parts);

/** Set the events of `overview`, and since when its nodes and workers are not ready. */
void gv_recorder_describe(struct gv_report_memory *memory, const struct gv_recorder *recorder,
                          struct gv_report_overview *overview);

/** Has the node had this digest for some seconds? Younger ones differ while operations travel. */
bool gv_recorder_is_settled(const struct gv_recorder *recorder, const uint8_t digest[16],
                            uint64_t now_ms);

/** For how long a worker that is not ready here has been so; unknown before the next tick. */
struct gv_maybe_count gv_recorder_worker_since_ms(struct gv_report_memory *memory,
                                                  const struct gv_recorder *recorder,
                                                  const char *url);

#endif
