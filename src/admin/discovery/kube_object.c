/*
 * kube_object.c - see kube_object.h.
 */
#include "admin/discovery/kube_object.h"

#include <stdio.h>

const char *gv_kube_metadata(const json_t *object, const char *field)
{
    return gv_kube_text(json_object_get(object, "metadata"), field);
}

void gv_kube_name(const json_t *object, char name[GV_KUBE_NAME_BYTES])
{
    (void)snprintf(name, GV_KUBE_NAME_BYTES, "%s/%s", gv_kube_metadata(object, "namespace"),
                   gv_kube_metadata(object, "name"));
}

bool gv_kube_is_ready(const json_t *object)
{
    const json_t *status = json_object_get(object, "status");
    size_t at;
    const json_t *condition;
    json_array_foreach(json_object_get(status, "conditions"), at, condition)
    {
        if (strcmp(gv_kube_text(condition, "type"), "Ready") == 0) {
            return strcmp(gv_kube_text(condition, "status"), "True") == 0;
        }
    }
    return false;
}
