/*
 * wakeups.h - lets any thread wake requests of one loop.
 *
 * The requests to wake are collected in a list, and a single message tells the loop that the list
 * is not empty. A request that ends removes itself from the list. The message names no request, so
 * it cannot point to freed memory.
 */
#ifndef GV_PROXY_WAKEUPS_H
#define GV_PROXY_WAKEUPS_H

#include "grapevine/base/list.h"
#include "grapevine/base/lock.h"
#include "grapevine/net/inbox.h"

/* At most this many requests are woken per message, so that a turn of the loop stays short. */
#define GV_WAKEUPS_BATCH 32u

struct gv_wakeups {
    struct gv_inbox *inbox; /* borrowed */
    void *message;          /* borrowed: what is posted */
    struct gv_mutex lock;   /* guards what follows, and the links in `due` */
    struct gv_list due;     /* borrowed */
    bool is_posted;         /* the message is in the inbox, or is being handled */
};

void gv_wakeups_init(struct gv_wakeups *wakeups);
void gv_wakeups_deinit(struct gv_wakeups *wakeups);

/** `message` will be posted to `inbox`, which keeps one place for it. */
void gv_wakeups_open(struct gv_wakeups *wakeups, struct gv_inbox *inbox, void *message);

/** Schedule a wakeup for `link`, which is initialised, unless one is due already. Any thread. */
void gv_wakeups_add(struct gv_wakeups *wakeups, struct gv_list *link);

/** Cancel the wakeup of the request with `link`, if one is due. On the loop's thread. */
void gv_wakeups_remove(struct gv_wakeups *wakeups, struct gv_list *link);

/** Handle the message: call `wake` for up to GV_WAKEUPS_BATCH links, and post the message again if
 * more are due. `wake` runs without the lock, and may add and remove links. */
void gv_wakeups_deliver(struct gv_wakeups *wakeups, void (*wake)(struct gv_list *link));

#endif
