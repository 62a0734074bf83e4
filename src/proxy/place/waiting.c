/* waiting.c - see waiting.h. */
#include "proxy/place/waiting.h"

#include "grapevine/net/timer.h"

static void on_timer(void *owner)
{
    gv_wait_wake(owner);
}

void gv_wait_until(struct gv_request *request, uint64_t until_ms)
{
    struct gv_placing *placing = &request->placing;
    uint64_t now_ms = gv_request_now_ms(request);
    if (placing->timer == NULL &&
        gv_timer_open(request->proxy->loop, on_timer, request, &placing->timer) != GV_OK) {
        return; /* without a timer, the proxy's tick wakes the request a little later */
    }
    gv_timer_start(placing->timer, until_ms > now_ms ? until_ms - now_ms : 0, 0);
}

void gv_wait_for_worker(struct gv_request *request, uint64_t until_ms)
{
    struct gv_proxy *proxy = request->proxy;
    if (gv_list_is_empty(&request->link)) {
        gv_list_add(&proxy->waiting, &request->link);
    }
    gv_registry_watcher_enable(&proxy->watcher, true);
    gv_wait_until(request, until_ms);
}

void gv_wait_end(struct gv_request *request)
{
    struct gv_proxy *proxy = request->proxy;
    if (!gv_list_is_empty(&request->link)) {
        gv_list_remove(&request->link);
        gv_registry_watcher_enable(&proxy->watcher, !gv_list_is_empty(&proxy->waiting));
    }
}

void gv_wait_wake_all(struct gv_proxy *proxy)
{
    GV_LIST_EACH(&proxy->waiting, at, following)
    {
        gv_wait_wake(GV_CONTAINER(at, struct gv_request, link));
    }
}
