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

/** Set "events" of `overview`, "since_ms" of its nodes and workers that are not ready, and
 * "history" if the array `histories` has that of any node. */
void gv_recorder_describe(const struct gv_admin_parts *parts, const json_t *histories,
                          json_t *overview);

/** Has the node had this digest for some seconds? Younger ones differ while operations travel. */
bool gv_recorder_is_settled(const struct gv_recorder *recorder, const uint8_t digest[16],
                            uint64_t now_ms);

#endif
