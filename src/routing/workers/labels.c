/*
 * labels.c - see labels.h.
 */
#include "grapevine/routing/labels.h"

/* Labels are a compact JSON object of strings, in which a quote inside of a string has a backslash.
 * So `{"name":"` and `,"name":"` can only be keys. */
struct gv_slice gv_worker_label(const struct gv_worker *worker, const char *name)
{
    const char *labels = worker->labels;
    for (const char *at = strstr(labels, name); at != NULL; at = strstr(at + 1, name)) {
        const char *end = at + strlen(name);
        bool begins_key = at - labels >= 2 && at[-1] == '"' && (at[-2] == '{' || at[-2] == ',');
        if (begins_key && end[0] == '"' && end[1] == ':' && end[2] == '"') {
            return gv_slice_of(end + 3, strcspn(end + 3, "\""));
        }
    }
    return gv_slice_text("");
}

bool gv_worker_is_discovered(const struct gv_worker *worker)
{
    return gv_worker_label(worker, GV_LABEL_DISCOVERY).len > 0;
}

bool gv_worker_is_unready(const struct gv_worker *worker)
{
    return gv_slice_is(gv_worker_label(worker, GV_LABEL_UNREADY), "true");
}
