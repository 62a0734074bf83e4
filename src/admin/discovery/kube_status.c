/*
 * kube_status.c - see kube_status.h.
 */
#include "admin/discovery/kube_status.h"

#include "grapevine/base/slice.h"

struct gv_kube_status gv_kube_status_of(uint16_t code, const char *message)
{
    struct gv_kube_status status = {.code = code};
    (void)gv_slice_copy_text(gv_slice_text(message), status.message, sizeof status.message);
    return status;
}

void gv_kube_status_delay(struct gv_kube_status *status, double seconds)
{
    if (seconds > status->retry_after_s) {
        status->retry_after_s =
            seconds < GV_KUBE_RETRY_AFTER_MAX_S ? (uint32_t)seconds : GV_KUBE_RETRY_AFTER_MAX_S;
    }
}

struct gv_kube_status gv_kube_status_read(const json_t *object)
{
    double code = json_number_value(json_object_get(object, "code"));
    const char *message = json_string_value(json_object_get(object, "message"));
    const json_t *details = json_object_get(object, "details");
    struct gv_kube_status status =
        gv_kube_status_of(code >= 100 && code <= 599 ? (uint16_t)code : 0,
                          message != NULL ? message : "the request was refused");
    gv_kube_status_delay(&status, json_number_value(json_object_get(details, "retryAfterSeconds")));
    return status;
}
