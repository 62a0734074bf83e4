/*
 * latest.c - see latest.h.
 */
#include "grapevine/proxy/latest.h"

#include "grapevine/base/mem.h"
#include <stdatomic.h>

struct gv_latest {
    _Atomic(const struct gv_proxy_shared *) shared; /* NULL: there was no reload */
};

enum gv_err gv_latest_new(struct gv_latest **latest)
{
    *latest = gv_mem_new(GV_MEM_GENERAL, sizeof **latest);
    return *latest == NULL ? GV_ENOMEM : GV_OK;
}

void gv_latest_free(struct gv_latest *latest)
{
    gv_mem_free(GV_MEM_GENERAL, latest);
}

void gv_latest_set(struct gv_latest *latest, const struct gv_proxy_shared *shared)
{
    atomic_store(&latest->shared, shared);
}

const struct gv_proxy_shared *gv_latest_find(struct gv_latest *latest)
{
    return latest == NULL ? NULL : atomic_load(&latest->shared);
}
