/*
 * wakeups.h - lets any thread wake requests of one loop.
 *
 * The requests are collected in a list, and one message tells the loop that it is not empty. A
 * request that ends takes itself out, so no message ever refers to one.
 */
#ifndef GV_PROXY_WAKEUPS_H
#define GV_PROXY_WAKEUPS_H

#include "grapevine/base/list.h"
#include "grapevine/base/lock.h"
#include "grapevine/net/inbox.h"

#define GV_WAKEUPS_BATCH                                                                           \
    32u /* are woken for one message, so that a turn of the loop stays short                       \
         */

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

/** Add `link`, which is initialised, unless it is due already. Any thread. */
void gv_wakeups_add(struct gv_wakeups *wakeups, struct gv_list *link);

/** Take it out, if it is due. On the loop. */
void gv_wakeups_remove(struct gv_wakeups *wakeups, struct gv_list *link);

/** The message has arrived: call `wake` with the links that are due. It may add and remove some. */
void gv_wakeups_deliver(struct gv_wakeups *wakeups, void (*wake)(struct gv_list *link));

#endif
