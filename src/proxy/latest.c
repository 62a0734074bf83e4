/*
 * latest.c - see latest.h.
 */
#include "grapevine/proxy/latest.h"

#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include <stdatomic.h>

struct gv_latest {
    _Atomic(const struct gv_proxy_shared *) shared; /* NULL: there was no reload */
    struct gv_mutex lock; /* guards `confirmed_count`, and writes to `shared` */
    uint32_t confirmed_count;
};

enum gv_err gv_latest_new(struct gv_latest **latest)
{
    *latest = gv_mem_new(GV_MEM_GENERAL, sizeof **latest);
    if (*latest == NULL) {
        return GV_ENOMEM;
    }
    gv_mutex_init(&(*latest)->lock);
    return GV_OK;
}

void gv_latest_free(struct gv_latest *latest)
{
    if (latest != NULL) {
        gv_mutex_deinit(&latest->lock);
    }
    gv_mem_free(GV_MEM_GENERAL, latest);
}

void gv_latest_set(struct gv_latest *latest, const struct gv_proxy_shared *shared)
{
    gv_mutex_lock(&latest->lock);
    atomic_store(&latest->shared, shared);
    latest->confirmed_count = 0;
    gv_mutex_unlock(&latest->lock);
}

const struct gv_proxy_shared *gv_latest_find(struct gv_latest *latest)
{
    return latest == NULL ? NULL : atomic_load(&latest->shared);
}

void gv_latest_confirm(struct gv_latest *latest, const struct gv_proxy_shared *shared)
{
    gv_mutex_lock(&latest->lock);
    latest->confirmed_count += shared == atomic_load(&latest->shared);
    gv_mutex_unlock(&latest->lock);
}

uint32_t gv_latest_confirmed_count(struct gv_latest *latest)
{
    gv_mutex_lock(&latest->lock);
    uint32_t count = latest->confirmed_count;
    gv_mutex_unlock(&latest->lock);
    return count;
}
