/*
 * page.c - serves the files in page/, which the build embeds. They hold no data and need no key.
 */
#include "admin/dashboard/dashboard.h"

#include <stdio.h>
#include <string.h>

static const unsigned char html[] = {
#include "dashboard.html.inc"
};
static const unsigned char css[] = {
#include "dashboard.css.inc"
};
static const unsigned char script[] = {
#include "dashboard.js.inc"
};

void gv_dashboard_file(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                       struct gv_response *response)
{
    (void)parts;
    /* The data port also relays the pages of engines, which must not share an origin with a page
     * that holds an operator's key. */
    if (request->is_from_data_port) {
        gv_response_problem(response, GV_PROBLEM_NO_ROUTE,
                            "the dashboard is on the admin port, see --prometheus-port");
        return;
    }
    const char *name = gv_request_id(request);
    struct gv_slice bytes = gv_slice_of(html, sizeof html);
    response->content_type = "text/html; charset=utf-8";
    if (strcmp(name, "dashboard.css") == 0) {
        bytes = gv_slice_of(css, sizeof css);
        response->content_type = "text/css; charset=utf-8";
    } else if (strcmp(name, "dashboard.js") == 0) {
        bytes = gv_slice_of(script, sizeof script);
        response->content_type = "text/javascript; charset=utf-8";
    }
    if (gv_buf_append(&response->body, bytes) != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
    }
}

bool gv_dashboard_redirect(const struct gv_admin_request *request, struct gv_response *response)
{
    bool reads = request->method == GV_METHOD_GET || request->method == GV_METHOD_HEAD;
    if (request->is_from_data_port || !reads ||
        (strcmp(request->path, "/") != 0 && strcmp(request->path, "/dashboard") != 0)) {
        return false;
    }
    /* Relative, as all addresses in the page are: a proxy in front may add a prefix. */
    response->status = 302;
    (void)snprintf(response->location, sizeof response->location, "grapevine/dashboard");
    return true;
}
