/*
 * reload.h - what the admin API asks of the node that owns the configuration. Service thread.
 */
#ifndef GV_ADMIN_RELOAD_H
#define GV_ADMIN_RELOAD_H

#include "grapevine/base/buf.h"

/* Each has lines that end with a newline. */
struct gv_reload_report {
    struct gv_buf changed;  /* names of options */
    struct gv_buf reasons;  /* why nothing was changed */
    struct gv_buf warnings; /* what has failed afterwards */
    struct gv_buf waiting;  /* workers that stay until new ones are ready */
};

struct gv_reload_hooks {
    /** Read the configuration again. false: it was refused. The caller deinitialises the buffers.
     */
    bool (*reload)(void *owner, struct gv_reload_report *report);
    /** Does a setting of the cluster override this option? Then its value is written. */
    bool (*find_setting)(void *owner, const char *name, char *value, size_t size);
    void *owner;
};

static inline void gv_reload_report_deinit(struct gv_reload_report *report)
{
    gv_buf_deinit(&report->changed);
    gv_buf_deinit(&report->reasons);
    gv_buf_deinit(&report->warnings);
    gv_buf_deinit(&report->waiting);
}

#endif
