/* late_side.c - see late_side.h. */
#include "proxy/pd/late_side.h"

#include "grapevine/proxy/plan_builder.h"
#include "proxy/read/body.h"

/* A request that was read while the node had no pairs may still have fields that steer them. */
static bool remove_steering(struct gv_request *request)
{
    return request->client->steering != GV_STEERING_NONE ||
           (gv_continuation_remove_steering(request) && gv_body_remove_steering(request));
}

void gv_late_side_add(struct gv_request *request)
{
    if (request->plan.other == NULL &&
        gv_plan_add_side(&request->plan, request->proxy->shared, gv_proxy_view(request->proxy),
                         &request->prompt, gv_buf_slice(&request->body)) &&
        !remove_steering(request)) {
        gv_plan_drop_other_side(&request->plan);
    }
}
