/*
 * scaling.h - samples the demand (routing/estimation/demand.h), exports it as metrics, and tells
 * routing which models are known without a worker. Service thread.
 */
#ifndef GV_ADMIN_SCALING_H
#define GV_ADMIN_SCALING_H

#include "admin/admin_internal.h"
#include "grapevine/routing/estimation/demand.h"

struct gv_scaling {
    const struct gv_admin_parts *parts; /* borrowed */
    struct gv_demand *demand;           /* owned, as the next */
    struct gv_timer *timer;
};

/** Take the first sample, and further ones by a timer. gv_scaling_close() must follow, also after
 * an error. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_scaling_open(struct gv_scaling *scaling, struct gv_loop *loop,
                                        const struct gv_admin_parts *parts);
/** Harmless on zeros. */
void gv_scaling_close(struct gv_scaling *scaling);

/** Set the metrics from the last sample. NULL is fine. */
void gv_scaling_copy_metrics(const struct gv_demand *demand);

#endif
