/* request_internal.c - see request_internal.h. */
#include "proxy/request/request_internal.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include <stdarg.h>
#include <stdio.h>

void gv_request_set_detail(struct gv_request *request, const char *format, ...)
{
    char text[GV_PLACEMENT_DETAIL_BYTES];
    va_list args;
    va_start(args, format);
    int len = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    gv_mem_free(GV_MEM_REQUEST, request->detail);
    request->detail = len > 0 ? gv_mem_copy_text(GV_MEM_REQUEST, text) : NULL;
}

struct gv_leg *gv_request_new_legs(uint32_t count)
{
    struct gv_leg *legs = gv_mem_new(GV_MEM_REQUEST, count * sizeof *legs);
    for (uint32_t i = 0; legs != NULL && i < count; i++) {
        gv_buf_init(&legs[i].head, GV_MEM_REQUEST, GV_REQUEST_HEAD_BYTES_MAX);
        gv_buf_init(&legs[i].added, GV_MEM_BUFFER, SIZE_MAX / 2);
    }
    return legs;
}

enum gv_err gv_request_reserve_legs(struct gv_request *request, uint32_t count)
{
    GV_ASSERT(count <= GV_PLAN_LEGS_MAX);
    if (count <= request->leg_room) {
        return GV_OK;
    }
    struct gv_leg *legs = gv_request_new_legs(count);
    if (legs == NULL) {
        return GV_ENOMEM;
    }
    for (uint32_t i = 0; i < request->leg_room; i++) {
        legs[i] = request->legs[i];
    }
    if (request->retry.attempt > 0) {
        request->former_legs = request->legs;
        request->former_legs[0].has_head = false; /* as a new attempt would leave it */
    } else {
        gv_mem_free(GV_MEM_REQUEST, request->legs);
    }
    request->legs = legs;
    request->leg_room = count;
    return GV_OK;
}
