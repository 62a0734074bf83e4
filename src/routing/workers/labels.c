/*
 * labels.c - see labels.h.
 */
#include "grapevine/routing/workers/labels.h"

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

const char *gv_discovery_source_name(enum gv_discovery_source source)
{
    static const char *const names[GV_DISCOVERY_COUNT] = {[GV_DISCOVERY_FILE] = "file",
                                                          [GV_DISCOVERY_KUBERNETES] = "kubernetes",
                                                          [GV_DISCOVERY_DNS] = "dns"};
    return names[source];
}

enum gv_discovery_source gv_worker_discovery(const struct gv_worker *worker)
{
    struct gv_slice name = gv_worker_label(worker, GV_LABEL_DISCOVERY);
    enum gv_discovery_source source = 0;
    while (source < GV_DISCOVERY_COUNT && !gv_slice_is(name, gv_discovery_source_name(source))) {
        source++;
    }
    return source;
}

const char *gv_worker_origin_name(const struct gv_worker *worker)
{
    enum gv_discovery_source source = gv_worker_discovery(worker);
    return source < GV_DISCOVERY_COUNT && !worker->by_operator
               ? gv_discovery_source_name(source)
               : gv_worker_source_name(worker->source);
}
