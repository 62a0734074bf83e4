/*
 * worker_verbs.h - vinectl workers add|drain|undrain|remove|wait. worker_verbs.c asks one node for
 * the change; worker_wait.c asks all nodes until it has taken effect.
 */
#ifndef GV_VINECTL_WORKER_VERBS_H
#define GV_VINECTL_WORKER_VERBS_H

#include "vinectl/vinectl.h"

enum worker_goal {
    GOAL_READY = 0, /* on every node */
    GOAL_DRAINED,   /* no node has a request there, or sends one */
    GOAL_REMOVED    /* no node lists it */
};

/** Run the verb that is the first argument. */
enum outcome worker_verb(const struct context *context);

/** Wait until the worker at `url`, or all ranks of that engine, reach the goal; print the verdict.
 */
enum outcome worker_wait(const struct context *context, const char *url, enum worker_goal goal);

/** Is this the worker at `url`, or a rank of that engine? */
bool worker_is_at(const struct gv_report_worker_info *worker, const char *url);

#endif
