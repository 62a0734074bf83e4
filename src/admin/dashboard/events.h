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

/* Something that holds now. So that one trouble is one event, it may linger, and may change its
 * cause. */
struct gv_condition {
    const char *subject;
    const char *kind;   /* events of one kind are alike */
    const char *level;  /* NULL: it makes no event; only its age is kept */
    const char *text;   /* the event when the subject appears or changes its kind */
    const char *end;    /* the event when the subject has gone */
    const char *cause;  /* or NULL; a change of it rewrites the text of the event */
    uint64_t linger_ms; /* it ends only when it has been absent for so long */
    /* gv_events_step() sets the rest. */
    uint64_t at_ms, seen_at_ms;
    uint64_t entry_number; /* of its event, from 1; 0: none */
};

/* For the macros of report/memory.h. */
struct gv_condition_list {
    struct gv_condition *items;
    size_t count, room;
    bool is_known;
};

struct gv_event_entry {
    const char *kind;
    bool is_end;
    uint64_t at_ms;
    struct gv_report_event event; /* without its age */
};

struct gv_events {
    struct gv_report_memory memory; /* of all the rest; each step copies what it keeps */
    struct gv_condition_list conditions;
    json_t *index;                                /* the place of each condition, by its subject */
    struct gv_event_entry entries[GV_EVENTS_MAX]; /* a ring buffer */
    uint64_t entry_count;                         /* ever added */
};

void gv_events_init(struct gv_events *events);
void gv_events_deinit(struct gv_events *events);

/** `conditions` are those that hold now. Of two with one subject, the later one counts. */
void gv_events_step(struct gv_events *events, const struct gv_condition_list *conditions,
                    uint64_t now_ms);

/** For how long a condition of `subject` has held, of whatever kind. -1: none holds. */
int64_t gv_events_age_ms(const struct gv_events *events, const char *subject, uint64_t now_ms);

/** The entries, newest first. They borrow from `events` until its next step. */
struct gv_report_event_list gv_events_report(struct gv_report_memory *memory,
                                             const struct gv_events *events, uint64_t now_ms);

#endif
