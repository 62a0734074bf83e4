/* openapi.c - see openapi.h. */
#include "admin/api/openapi.h"

static const unsigned char document[] = {
#embed "../../../docs/reference/openapi.json"
};

void gv_openapi_get(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                    struct gv_response *response)
{
    (void)parts;
    (void)request;
    response->content_type = "application/json";
    if (gv_buf_append(&response->body, gv_slice_of(document, sizeof document)) != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
    }
}
