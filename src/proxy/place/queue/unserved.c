/* unserved.c - see unserved.h. */
#include "grapevine/proxy/unserved.h"

#include "grapevine/routing/workers/worker.h"

GV_METRIC(unserved, COUNTER, "gv_model_requests_unserved_total",
          "Requests at this node that found no eligible worker of a known model, or left it for a "
          "fallback.",
          .labels = {"model"},
          .remark = "They were queued, were refused or went to a fallback. Take the `sum` of its "
                    "`rate` over nodes.");

const struct gv_metric_family *const gv_unserved_family = &unserved;

void gv_unserved_note(struct gv_slice model)
{
    char name[GV_WORKER_MODEL_MAX];
    if (gv_slice_copy_text(model, name, sizeof name)) {
        struct gv_metric *cell = gv_metric_find(&unserved, (const char *const[]){name});
        if (cell != NULL) {
            gv_metric_add(cell, 1);
        }
    }
}
