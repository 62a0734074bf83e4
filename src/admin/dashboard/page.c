/*
 * page.c - serves the files in page/, which the build embeds. They hold no data and need no key.
 */
#include "admin/dashboard/dashboard.h"

#include <stdio.h>
#include <string.h>

static const unsigned char html[] = {
#embed "page/dashboard.html"
};
static const unsigned char css[] = {
#embed "page/dashboard.css"
};
static const unsigned char activity_js[] = {
#embed "page/activity.js"
};
static const unsigned char attainment_js[] = {
#embed "page/attainment.js"
};
static const unsigned char charts_js[] = {
#embed "page/charts.js"
};
static const unsigned char dashboard_js[] = {
#embed "page/dashboard.js"
};
static const unsigned char elements_js[] = {
#embed "page/elements.js"
};
static const unsigned char format_js[] = {
#embed "page/format.js"
};
static const unsigned char overflow_js[] = {
#embed "page/overflow.js"
};
static const unsigned char prefill_js[] = {
#embed "page/prefill.js"
};
static const unsigned char sessions_js[] = {
#embed "page/sessions.js"
};
static const unsigned char tenants_js[] = {
#embed "page/tenants.js"
};
static const unsigned char verdict_js[] = {
#embed "page/verdict.js"
};
static const unsigned char workers_js[] = {
#embed "page/workers.js"
};

#define SCRIPT "text/javascript; charset=utf-8"

static const struct file {
    const char *name; /* the last part of its path */
    const char *content_type;
    const unsigned char *bytes;
    size_t size;
} files[] = {
    {"dashboard", "text/html; charset=utf-8", html, sizeof html},
    {"dashboard.css", "text/css; charset=utf-8", css, sizeof css},
    {"activity.js", SCRIPT, activity_js, sizeof activity_js},
    {"attainment.js", SCRIPT, attainment_js, sizeof attainment_js},
    {"charts.js", SCRIPT, charts_js, sizeof charts_js},
    {"dashboard.js", SCRIPT, dashboard_js, sizeof dashboard_js},
    {"elements.js", SCRIPT, elements_js, sizeof elements_js},
    {"format.js", SCRIPT, format_js, sizeof format_js},
    {"overflow.js", SCRIPT, overflow_js, sizeof overflow_js},
    {"prefill.js", SCRIPT, prefill_js, sizeof prefill_js},
    {"sessions.js", SCRIPT, sessions_js, sizeof sessions_js},
    {"tenants.js", SCRIPT, tenants_js, sizeof tenants_js},
    {"verdict.js", SCRIPT, verdict_js, sizeof verdict_js},
    {"workers.js", SCRIPT, workers_js, sizeof workers_js},
};

static const struct file *find_file(const char *name)
{
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        if (strcmp(files[i].name, name) == 0) {
            return &files[i];
        }
    }
    return NULL;
}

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
    const struct file *file = find_file(gv_request_id(request));
    if (file == NULL) {
        gv_response_problem(response, GV_PROBLEM_NO_ROUTE, "the dashboard has no such file");
        return;
    }
    response->content_type = file->content_type;
    if (gv_buf_append(&response->body, gv_slice_of(file->bytes, file->size)) != GV_OK) {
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
