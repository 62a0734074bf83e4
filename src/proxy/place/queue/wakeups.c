/* wakeups.c - see wakeups.h. */
#include "proxy/place/queue/wakeups.h"

void gv_wakeups_init(struct gv_wakeups *wakeups)
{
    gv_mutex_init(&wakeups->lock);
    gv_list_init(&wakeups->due);
}

void gv_wakeups_deinit(struct gv_wakeups *wakeups)
{
    GV_ASSERT(gv_list_is_empty(&wakeups->due));
    gv_mutex_deinit(&wakeups->lock);
}

void gv_wakeups_open(struct gv_wakeups *wakeups, struct gv_inbox *inbox, void *message)
{
    wakeups->inbox = inbox;
    wakeups->message = message;
}

/* Called under the lock. If posting fails for lack of memory, the proxy's tick wakes the
 * requests. */
static void post_if_due(struct gv_wakeups *wakeups)
{
    if (!wakeups->is_posted && !gv_list_is_empty(&wakeups->due)) {
        wakeups->is_posted = gv_inbox_post(wakeups->inbox, wakeups->message) == GV_OK;
    }
}

void gv_wakeups_add(struct gv_wakeups *wakeups, struct gv_list *link)
{
    gv_mutex_lock(&wakeups->lock);
    if (gv_list_is_empty(link)) {
        gv_list_add(&wakeups->due, link);
    }
    post_if_due(wakeups);
    gv_mutex_unlock(&wakeups->lock);
}

void gv_wakeups_remove(struct gv_wakeups *wakeups, struct gv_list *link)
{
    gv_mutex_lock(&wakeups->lock);
    gv_list_remove(link);
    gv_mutex_unlock(&wakeups->lock);
}

void gv_wakeups_deliver(struct gv_wakeups *wakeups, void (*wake)(struct gv_list *link))
{
    gv_mutex_lock(&wakeups->lock);
    struct gv_list *link;
    for (uint32_t i = 0; i < GV_WAKEUPS_BATCH && (link = gv_list_first(&wakeups->due)) != NULL;
         i++) {
        gv_list_remove(link);
        gv_mutex_unlock(&wakeups->lock);
        wake(link);
        gv_mutex_lock(&wakeups->lock);
    }
    wakeups->is_posted = false;
    post_if_due(wakeups);
    gv_mutex_unlock(&wakeups->lock);
}
