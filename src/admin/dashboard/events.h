/*
 * events.h - the list of what has changed in the cluster, as one node saw it.
 *
 * The caller says again and again which conditions hold. One that begins or ends is an event. Like
 * events that follow each other closely are one entry with a count, so that the loss of a rack
 * does not push all else out. Pure.
 */
#ifndef GV_ADMIN_DASHBOARD_EVENTS_H
#define GV_ADMIN_DASHBOARD_EVENTS_H

#include "grapevine/report/report.h"

/* Limit of monitoring: Events that a node keeps for `vinectl events` and the dashboard. Beyond: The
 * oldest is dropped. */
#define GV_EVENTS_MAX     50
#define GV_EVENTS_LIKE_MS 30000 /* from the first of like events */

struct gv_events {
    json_t *conditions; /* owned, as the next one */
    json_t *entries;    /* newest first */
};

void gv_events_init(struct gv_events *events);
void gv_events_deinit(struct gv_events *events);

/**
 * `conditions` (moved) are those that hold now: {SUBJECT: {"kind", "level", "text", "end"}}. "text"
 * is the event when a subject appears or changes its kind, "end" when it has gone. Events of one
 * kind are alike. A condition without "level" makes no event; only its age is kept.
 *
 * So that one trouble is one event, a condition with "linger_ms" ends only when it has been absent
 * for that long, and one whose "cause" changes rewrites the text of its event.
 */
void gv_events_step(struct gv_events *events, json_t *conditions, uint64_t now_ms);

/** For how long a condition of `subject` has held, of whatever kind. -1: none holds. */
int64_t gv_events_age_ms(const struct gv_events *events, const char *subject, uint64_t now_ms);

/** The entries, newest first. They borrow from `events` until its next step. */
struct gv_report_event_list gv_events_report(struct gv_report_memory *memory,
                                             const struct gv_events *events, uint64_t now_ms);

#endif
