/* unserved.c - see unserved.h. */
#include "grapevine/proxy/unserved.h"

#include "grapevine/routing/workers/worker.h"

/* Metric gv_model_requests_unserved_total: They waited, were refused or went to a fallback. Take
 * the `sum` of its `rate` over nodes. */
const struct gv_metric_family gv_unserved_family = {
    .name = "gv_model_requests_unserved_total",
    .help = "Requests at this node that found no eligible worker of a known model, or left it "
            "for a fallback.",
    .type = GV_METRIC_COUNTER,
    .labels = {"model"}};

void gv_unserved_note(struct gv_slice model)
{
    char name[GV_WORKER_MODEL_MAX];
    if (gv_slice_copy_text(model, name, sizeof name)) {
        struct gv_metric *cell = gv_metric_find(&gv_unserved_family, (const char *const[]){name});
        if (cell != NULL) {
            gv_metric_add(cell, 1);
        }
    }
}
