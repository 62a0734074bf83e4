/*
 * former_views.c - see former_views.h.
 */
#include "grapevine/routing/workers/former_views.h"

#include <string.h>

#define POINTER_BYTES sizeof(const struct gv_registry_view *)

void gv_former_views_init(struct gv_former_views *former)
{
    gv_buf_init(&former->pointers, GV_MEM_REGISTRY, GV_FORMER_VIEWS_MAX * POINTER_BYTES);
}

void gv_former_views_deinit(struct gv_former_views *former, struct gv_registry *registry)
{
    gv_former_views_release(former, registry);
    gv_buf_deinit(&former->pointers);
}

bool gv_former_views_follow(struct gv_former_views *former, struct gv_registry *registry,
                            const struct gv_registry_view **view)
{
    if ((*view)->version == gv_registry_version(registry) ||
        gv_buf_append(&former->pointers, gv_slice_of(view, POINTER_BYTES)) != GV_OK) {
        return false;
    }
    *view = gv_registry_acquire(registry);
    return true;
}

void gv_former_views_release(struct gv_former_views *former, struct gv_registry *registry)
{
    struct gv_slice pointers = gv_buf_slice(&former->pointers);
    for (size_t at = 0; at < pointers.len; at += POINTER_BYTES) {
        const struct gv_registry_view *view;
        memcpy(&view, pointers.data + at, POINTER_BYTES);
        gv_registry_release(registry, view);
    }
    gv_buf_clear(&former->pointers);
}
