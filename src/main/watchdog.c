/*
 * watchdog.c - see watchdog.h.
 */
#include "main/watchdog.h"

#include "grapevine/base/mem.h"
#include "grapevine/net/inbox.h"
#include "grapevine/net/timer.h"
#include "main/node_internal.h"
#include "main/notify.h"

#define CHECKS_PER_PERIOD 4 /* a loop may miss three of them */

struct gv_watchdog {
    struct gv_inbox *answers; /* on the service loop; owned by it, as the timer */
    struct gv_timer *timer;
    uint32_t count;
    uint32_t awaited;           /* loops that have not answered yet */
    struct gv_inbox *inboxes[]; /* one on each loop, which owns it */
};

/* On the service loop. */
static void on_answer(void *owner, void *message)
{
    struct gv_watchdog *watchdog = owner;
    (void)message;
    watchdog->awaited -= 1;
}

/* On the loop that is watched. */
static void on_question(void *owner, void *message)
{
    const struct gv_watchdog *watchdog = owner;
    enum gv_err err = gv_inbox_post(watchdog->answers, message);
    (void)err; /* it has room for an answer of each loop */
}

static void on_time(void *owner)
{
    struct gv_watchdog *watchdog = owner;
    if (watchdog->awaited > 0) {
        return;
    }
    gv_notify("WATCHDOG=1");
    for (uint32_t i = 0; i < watchdog->count; i++) {
        if (gv_inbox_post(watchdog->inboxes[i], watchdog) == GV_OK) {
            watchdog->awaited += 1;
        }
    }
}

enum gv_err gv_watchdog_open(struct gv_node *node)
{
    uint64_t period_ms = gv_notify_watchdog_ms();
    if (period_ms == 0) {
        return GV_OK;
    }
    uint32_t count = node->proxy_count + 1;
    struct gv_watchdog *made =
        gv_mem_new(GV_MEM_GENERAL, sizeof *made + count * sizeof made->inboxes[0]);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    node->watchdog = made;
    made->count = count;
    enum gv_err err = gv_inbox_open(node->service, count, on_answer, made, &made->answers);
    for (uint32_t i = 0; err == GV_OK && i < count; i++) {
        struct gv_loop *loop = i < node->proxy_count ? node->data[i] : node->mesh_loop;
        err = gv_inbox_open(loop, 1, on_question, made, &made->inboxes[i]);
    }
    if (err == GV_OK) {
        err = gv_timer_open(node->service, on_time, made, &made->timer);
    }
    if (err == GV_OK) {
        gv_timer_start(made->timer, 0, period_ms / CHECKS_PER_PERIOD + 1);
    }
    return err;
}

void gv_watchdog_free(struct gv_watchdog *watchdog)
{
    gv_mem_free(GV_MEM_GENERAL, watchdog);
}
