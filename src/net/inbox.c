/*
 * inbox.c - a ring buffer of messages with a mutex, and a uv_async_t that wakes the loop.
 *
 * The mutex is held for a few instructions and never during a callback. The ring buffer grows up to
 * its limit and does not shrink.
 */
#include "grapevine/net/inbox.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include "net/net_internal.h"

#define ROOM_FIRST 64

struct gv_inbox {
    struct gv_resource resource;
    uv_async_t wake;
    gv_inbox_fn on_message;
    void *owner; /* borrowed */
    uint32_t max_count;
    struct gv_mutex mutex; /* protects the following fields */
    void **ring;           /* owned; has `room` places, a power of two */
    uint32_t room;
    uint32_t first;  /* index of the oldest message */
    uint32_t count;  /* queued messages */
    bool is_closing; /* posts return GV_ECLOSED */
    bool is_polled;  /* the owner polls: posts do not wake the loop */
};

/* Remove the oldest message. false: there is none. */
static bool take(struct gv_inbox *inbox, void **message)
{
    bool has = false;
    gv_mutex_lock(&inbox->mutex);
    if (inbox->count > 0) {
        *message = inbox->ring[inbox->first];
        inbox->first = (inbox->first + 1) & (inbox->room - 1);
        inbox->count -= 1;
        has = true;
    }
    gv_mutex_unlock(&inbox->mutex);
    return has;
}

/* Messages posted meanwhile wait for the next iteration, so that a fast sender cannot block the
 * loop. */
void gv_inbox_take_in(struct gv_inbox *inbox)
{
    gv_mutex_lock(&inbox->mutex);
    uint32_t waiting = inbox->count;
    gv_mutex_unlock(&inbox->mutex);
    void *message;
    for (uint32_t i = 0; i < waiting && !inbox->resource.closed && take(inbox, &message); i++) {
        inbox->on_message(inbox->owner, message);
    }
    gv_mutex_lock(&inbox->mutex);
    bool more = inbox->count > 0 && !inbox->is_polled;
    gv_mutex_unlock(&inbox->mutex);
    if (more && !inbox->resource.closed) {
        (void)uv_async_send(&inbox->wake);
    }
}

static void on_wake(uv_async_t *async)
{
    struct gv_inbox *inbox = async->data;
    gv_loop_begin_turn(inbox->resource.loop);
    gv_inbox_take_in(inbox);
}

void gv_inbox_attend(struct gv_inbox *inbox, bool is_polled)
{
    gv_mutex_lock(&inbox->mutex);
    inbox->is_polled = is_polled;
    if (!is_polled && inbox->count > 0 && !inbox->is_closing) {
        (void)uv_async_send(&inbox->wake); /* for the messages that were posted without a wake-up */
    }
    gv_mutex_unlock(&inbox->mutex);
}

static void on_handles_closed(struct gv_resource *resource)
{
    struct gv_inbox *inbox = (struct gv_inbox *)(void *)resource;
    GV_ASSERT(inbox->count == 0);
    gv_mem_free(GV_MEM_NET, inbox->ring);
    inbox->ring = NULL;
    inbox->room = 0;
    if (!resource->loop->is_freeing) { /* otherwise an on_closed callback may still post */
        gv_mutex_deinit(&inbox->mutex);
    }
}

static void close_resource(struct gv_resource *resource)
{
    gv_inbox_close((struct gv_inbox *)(void *)resource);
}

enum gv_err gv_inbox_open(struct gv_loop *loop, uint32_t max_count, gv_inbox_fn on_message,
                          void *owner, struct gv_inbox **inbox)
{
    GV_ASSERT(max_count > 0);
    struct gv_inbox *made = gv_mem_new(GV_MEM_NET, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    void **ring = gv_mem_new(GV_MEM_NET, ROOM_FIRST * sizeof *ring);
    if (ring == NULL) {
        gv_mem_free(GV_MEM_NET, made);
        return GV_ENOMEM;
    }
    made->ring = ring;
    made->room = ROOM_FIRST;
    made->max_count = max_count;
    made->on_message = on_message;
    made->owner = owner;
    gv_resource_init(&made->resource, loop, close_resource, on_handles_closed);
    if (uv_async_init(&loop->uv, &made->wake, on_wake) != 0) {
        gv_mem_free(GV_MEM_NET, ring);
        gv_resource_discard(&made->resource);
        return GV_EIO;
    }
    gv_mutex_init(&made->mutex);
    gv_resource_add_handle(&made->resource, &made->wake);
    *inbox = made;
    return GV_OK;
}

/* Double the ring buffer. The caller holds the mutex. false: out of memory. */
static bool grow(struct gv_inbox *inbox)
{
    uint32_t room = inbox->room * 2;
    void **ring = gv_mem_new(GV_MEM_NET, room * sizeof *ring);
    if (ring == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < inbox->count; i++) {
        ring[i] = inbox->ring[(inbox->first + i) & (inbox->room - 1)];
    }
    gv_mem_free(GV_MEM_NET, inbox->ring);
    inbox->ring = ring;
    inbox->room = room;
    inbox->first = 0;
    return true;
}

/* Append `message`. The caller holds the mutex. */
static enum gv_err put(struct gv_inbox *inbox, void *message)
{
    if (inbox->is_closing) {
        return GV_ECLOSED;
    }
    if (inbox->count == inbox->max_count || (inbox->count == inbox->room && !grow(inbox))) {
        return GV_EFULL;
    }
    inbox->ring[(inbox->first + inbox->count) & (inbox->room - 1)] = message;
    inbox->count += 1;
    return GV_OK;
}

enum gv_err gv_inbox_post(struct gv_inbox *inbox, void *message)
{
    gv_mutex_lock(&inbox->mutex);
    enum gv_err err = put(inbox, message);
    if (err == GV_OK) {
        /* With the mutex held, because gv_inbox_close() sets `is_closing` before it closes the
         * handle.
         */
        if (!inbox->is_polled) {
            (void)uv_async_send(&inbox->wake);
        }
    }
    gv_mutex_unlock(&inbox->mutex);
    return err;
}

void gv_inbox_close(struct gv_inbox *inbox)
{
    if (inbox == NULL || inbox->resource.closed) {
        return;
    }
    gv_mutex_lock(&inbox->mutex);
    bool again = inbox->is_closing; /* called by on_message while the first call delivers */
    inbox->is_closing = true;
    gv_mutex_unlock(&inbox->mutex);
    if (again) {
        return;
    }
    void *message;
    while (take(inbox, &message)) {
        inbox->on_message(inbox->owner, message);
    }
    inbox->resource.closed = true;
    gv_resource_close_handle(&inbox->resource, &inbox->wake);
}
