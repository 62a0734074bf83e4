/*
 * loop.c - a libuv loop, the resources on it, and deferred calls.
 *
 * An iteration of libuv runs timers, idle handles, (waits for events), I/O callbacks and closed
 * callbacks, in this order. Deferred calls run as an idle handle; a call that one of them defers
 * runs in the next iteration.
 */
#include "grapevine/net/loop.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/log.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/metric.h"
#include "net/net_internal.h"
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>

/* ---- resources ---- */

void gv_resource_init(struct gv_resource *resource, struct gv_loop *loop,
                      void (*close)(struct gv_resource *resource),
                      void (*on_handles_closed)(struct gv_resource *resource))
{
    gv_list_init(&resource->link);
    gv_list_add(&loop->resources, &resource->link);
    resource->loop = loop;
    resource->close = close;
    resource->on_handles_closed = on_handles_closed;
    resource->handle_count = 0;
    resource->closed = false;
}

static void free_resource(struct gv_resource *resource)
{
    struct gv_loop *loop = resource->loop;
    gv_list_remove(&resource->link);
    if (loop->is_freeing) {
        gv_list_add(&loop->closed_resources, &resource->link);
    } else {
        gv_mem_free(GV_MEM_NET, resource);
    }
}

void gv_resource_discard(struct gv_resource *resource)
{
    GV_ASSERT(resource->handle_count == 0);
    gv_list_remove(&resource->link);
    gv_mem_free(GV_MEM_NET, resource);
}

void gv_resource_add_handle(struct gv_resource *resource, void *handle)
{
    ((uv_handle_t *)handle)->data = resource;
    resource->handle_count += 1;
}

static void on_handle_closed(uv_handle_t *handle)
{
    struct gv_resource *resource = handle->data;
    GV_ASSERT(resource->handle_count > 0);
    resource->handle_count -= 1;
    if (resource->handle_count == 0) {
        resource->closed = true;
        if (resource->on_handles_closed != NULL) {
            resource->on_handles_closed(resource);
        }
        free_resource(resource);
    }
}

void gv_resource_close_handle(struct gv_resource *resource, void *handle)
{
    GV_ASSERT(((uv_handle_t *)handle)->data == resource);
    if (!uv_is_closing(handle)) {
        uv_close(handle, on_handle_closed);
    }
}

/* ---- deferred calls ---- */

static void run_deferred(uv_idle_t *idle)
{
    struct gv_loop *loop = idle->data;
    struct gv_list now;
    gv_list_init(&now);
    while (!gv_list_is_empty(&loop->deferred)) {
        struct gv_list *at = gv_list_first(&loop->deferred);
        gv_list_remove(at);
        gv_list_add(&now, at);
    }
    while (!gv_list_is_empty(&now)) {
        struct gv_deferral *deferral = GV_CONTAINER(gv_list_first(&now), struct gv_deferral, link);
        gv_list_remove(&deferral->link);
        deferral->run(deferral);
    }
    if (gv_list_is_empty(&loop->deferred)) {
        uv_idle_stop(idle);
    }
}

void gv_loop_defer(struct gv_loop *loop, struct gv_deferral *deferral,
                   void (*run)(struct gv_deferral *deferral))
{
    if (deferral->link.next != NULL && !gv_list_is_empty(&deferral->link)) {
        return;
    }
    deferral->run = run;
    gv_list_init(&deferral->link);
    gv_list_add(&loop->deferred, &deferral->link);
    int failed = uv_idle_start(&loop->next_iteration, run_deferred);
    GV_ASSERT(failed == 0);
}

/* ---- turns ---- */

void gv_loop_begin_turn(struct gv_loop *loop)
{
    if (loop->turn_began_us == 0) {
        loop->turn_began_us = gv_clock_us();
    }
}

static void end_turn(struct gv_loop *loop)
{
    if (loop->turn_seconds != NULL && loop->turn_began_us > 0) {
        gv_metric_observe(loop->turn_seconds, (double)(gv_clock_us() - loop->turn_began_us) / 1e6);
    }
    loop->turn_began_us = 0;
}

void gv_loop_measure_turns(struct gv_loop *loop)
{
    loop->turn_seconds = gv_net_turn_seconds_of(loop);
}

void gv_loop_add_turn_hook(struct gv_loop *loop, struct gv_turn_hook *hook)
{
    gv_list_init(&hook->link);
    gv_list_add(&loop->turn_hooks, &hook->link);
}

void gv_loop_remove_turn_hook(struct gv_turn_hook *hook)
{
    gv_list_remove(&hook->link);
}

/* ---- the loop ---- */

static void on_stop(uv_async_t *async)
{
    struct gv_loop *loop = async->data;
    uv_stop(&loop->uv);
}

static void do_nothing(uv_idle_t *busy_poll)
{
    (void)busy_poll; /* an active idle handle keeps libuv from waiting */
}

/* Before the loop waits: poll without sleeping for spin_us after the last received data. */
static void spin(struct gv_loop *loop)
{
    uint64_t now_us = gv_clock_us();
    if (loop->polled_read != loop->read_number) {
        loop->polled_read = loop->read_number;
        loop->spin_until_us = now_us + loop->spin_us;
    }
    if (now_us < loop->spin_until_us) {
        (void)uv_idle_start(&loop->busy_poll, do_nothing);
    } else {
        (void)uv_idle_stop(&loop->busy_poll);
    }
}

static void on_before(uv_prepare_t *prepare)
{
    struct gv_loop *loop = prepare->data;
    GV_LIST_EACH(&loop->turn_hooks, at, following)
    {
        struct gv_turn_hook *hook = GV_CONTAINER(at, struct gv_turn_hook, link);
        hook->run(hook->owner);
    }
    end_turn(loop);
    loop->clock->phase += 1;
    if (loop->spin_us > 0) {
        spin(loop);
    }
}

static void on_after(uv_check_t *check)
{
    struct gv_loop *loop = check->data;
    gv_loop_begin_turn(loop); /* timers follow */
    gv_streams_send_held(loop);
    loop->clock->phase += 1;
}

/* In libuv these functions cannot fail for handles without a file descriptor. */
static void open_own_handles(struct gv_loop *loop)
{
    int failed = uv_idle_init(&loop->uv, &loop->next_iteration);
    failed |= uv_idle_init(&loop->uv, &loop->busy_poll);
    failed |= uv_prepare_init(&loop->uv, &loop->before);
    failed |= uv_check_init(&loop->uv, &loop->after);
    failed |= uv_timer_init(&loop->uv, &loop->paused_check);
    loop->next_iteration.data = loop;
    loop->before.data = loop;
    loop->after.data = loop;
    loop->paused_check.data = loop;
    failed |= uv_prepare_start(&loop->before, on_before);
    failed |= uv_check_start(&loop->after, on_after);
    GV_ASSERT(failed == 0);
}

enum gv_err gv_loop_new(const char *name, struct gv_loop **loop)
{
    /* libuv writes without MSG_NOSIGNAL, so that writing to a closed connection would raise SIGPIPE
     * and end the process. */
    (void)signal(SIGPIPE, SIG_IGN);
    struct gv_loop *made = gv_mem_new(GV_MEM_NET, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    made->read_buffer = gv_mem_resize(GV_MEM_BUFFER, NULL, GV_LOOP_READ_BYTES);
    if (made->read_buffer == NULL) {
        gv_mem_free(GV_MEM_NET, made);
        return GV_ENOMEM;
    }
    (void)snprintf(made->name, sizeof made->name, "%s", name);
    made->keepalive_s = GV_KEEPALIVE_S;
    gv_list_init(&made->resources);
    gv_list_init(&made->closed_resources);
    gv_list_init(&made->deferred);
    gv_list_init(&made->turn_hooks);
    gv_list_init(&made->paused);
    gv_list_init(&made->held);
    gv_buf_init(&made->plaintext, GV_MEM_BUFFER, GV_LOOP_TLS_BYTES);
    gv_buf_init(&made->ciphertext, GV_MEM_BUFFER, GV_LOOP_TLS_BYTES);
    made->clock = &made->clock_space;
    made->clock->phase = 1;
    enum gv_err err = gv_net_err(uv_loop_init(&made->uv));
    if (err != GV_OK) {
        goto fail;
    }
    err = gv_net_err(uv_async_init(&made->uv, &made->stop, on_stop));
    if (err != GV_OK) {
        (void)uv_loop_close(&made->uv);
        goto fail;
    }
    made->stop.data = made;
    open_own_handles(made);
    *loop = made;
    return GV_OK;
fail:
    gv_mem_free(GV_MEM_BUFFER, made->read_buffer);
    gv_mem_free(GV_MEM_NET, made);
    return err == GV_ENOMEM ? GV_ENOMEM : GV_EIO;
}

void gv_loop_set_spin(struct gv_loop *loop, uint32_t spin_us)
{
    loop->spin_us = spin_us;
}

void gv_loop_set_keepalive(struct gv_loop *loop, uint32_t keepalive_s)
{
    loop->keepalive_s = keepalive_s;
}

void gv_loop_run(struct gv_loop *loop)
{
    loop->clock->phase += 1; /* the cached time is outdated */
    (void)uv_run(&loop->uv, UV_RUN_DEFAULT);
}

static void *run_thread(void *arg)
{
    struct gv_loop *loop = arg;
    (void)prctl(PR_SET_NAME, loop->name, 0, 0, 0);
    gv_loop_run(loop);
    return NULL;
}

enum gv_err gv_loop_start(struct gv_loop *loop)
{
    GV_ASSERT(!loop->has_thread);
    if (pthread_create(&loop->thread, NULL, run_thread, loop) != 0) {
        return GV_EIO;
    }
    loop->has_thread = true;
    return GV_OK;
}

void gv_loop_stop(struct gv_loop *loop)
{
    (void)uv_async_send(&loop->stop);
}

void gv_loop_join(struct gv_loop *loop)
{
    if (loop->has_thread) {
        (void)pthread_join(loop->thread, NULL);
        loop->has_thread = false;
    }
}

/* Repeat until nothing is left, because on_closed callbacks may defer calls and open resources. */
static void close_resources(struct gv_loop *loop)
{
    while (!gv_list_is_empty(&loop->resources) || !gv_list_is_empty(&loop->deferred)) {
        GV_LIST_EACH(&loop->resources, at, following)
        {
            struct gv_resource *resource = GV_CONTAINER(at, struct gv_resource, link);
            if (!resource->closed) {
                resource->close(resource);
            }
            following = at->next;
        }
        (void)uv_run(&loop->uv, UV_RUN_NOWAIT);
    }
}

void gv_loop_free(struct gv_loop *loop)
{
    if (loop == NULL) {
        return;
    }
    GV_ASSERT(!loop->has_thread);
    loop->is_freeing = true;
    close_resources(loop);
    uv_close((uv_handle_t *)&loop->stop, NULL);
    uv_close((uv_handle_t *)&loop->next_iteration, NULL);
    uv_close((uv_handle_t *)&loop->busy_poll, NULL);
    uv_close((uv_handle_t *)&loop->before, NULL);
    uv_close((uv_handle_t *)&loop->after, NULL);
    uv_close((uv_handle_t *)&loop->paused_check, NULL);
    (void)uv_run(&loop->uv, UV_RUN_DEFAULT);
    int busy = uv_loop_close(&loop->uv);
    GV_ASSERT(busy == 0);
    GV_LIST_EACH(&loop->closed_resources, at, following)
    {
        gv_mem_free(GV_MEM_NET, GV_CONTAINER(at, struct gv_resource, link));
    }
    gv_buf_deinit(&loop->plaintext);
    gv_buf_deinit(&loop->ciphertext);
    gv_mem_free(GV_MEM_BUFFER, loop->read_buffer);
    gv_mem_free(GV_MEM_NET, loop);
}

uint64_t gv_loop_now_ms(const struct gv_loop *loop)
{
    struct gv_loop_clock *clock = loop->clock;
    if (clock->read_phase != clock->phase) {
        clock->read_phase = clock->phase;
        clock->now_ms = gv_clock_us() / 1000;
    }
    return clock->now_ms;
}

/* ---- signals ---- */

struct gv_signal {
    struct gv_resource resource;
    uv_signal_t handle;
    gv_signal_fn on_signal;
    void *owner; /* borrowed */
};

static void on_uv_signal(uv_signal_t *handle, int signum)
{
    struct gv_signal *signal_resource = handle->data;
    signal_resource->on_signal(signal_resource->owner, signum);
}

static void close_signal(struct gv_resource *resource)
{
    resource->closed = true;
    gv_resource_close_handle(resource, &((struct gv_signal *)(void *)resource)->handle);
}

enum gv_err gv_signal_open(struct gv_loop *loop, int signum, gv_signal_fn on_signal, void *owner)
{
#ifdef __SANITIZE_THREAD__
    /* ThreadSanitizer can lose a signal that arrives during the first blocking call of a
     * thread. So that call is made before anybody is told that signals are handled. */
    uv_sleep(0);
#endif
    struct gv_signal *made = gv_mem_new(GV_MEM_NET, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    gv_resource_init(&made->resource, loop, close_signal, NULL);
    made->on_signal = on_signal;
    made->owner = owner;
    int failed = uv_signal_init(&loop->uv, &made->handle);
    if (failed != 0) {
        gv_resource_discard(&made->resource);
        return GV_EIO;
    }
    gv_resource_add_handle(&made->resource, &made->handle);
    failed = uv_signal_start(&made->handle, on_uv_signal, signum);
    if (failed != 0) {
        close_signal(&made->resource);
        return failed == UV_EINVAL ? GV_EINVAL : GV_EIO;
    }
    return GV_OK;
}
