/*
 * work_queue.c - the pool of threads that all loops share.
 *
 * libuv has such a pool, but it aborts the process when it cannot start a thread, as under a limit
 * on memory or tasks. This one starts a thread when work finds none idle, and does without it if
 * that fails. Its threads last until the process ends.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* SCHED_BATCH */
#endif
#include "grapevine/net/work_queue.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include "net/net_internal.h"
#include <sched.h>
#include <stdlib.h>

#define THREADS_USUAL 4
#define THREADS_MAX   1024

struct work {
    struct gv_resource resource;
    uv_async_t done;
    struct gv_list link; /* in pool.waiting */
    gv_work_fn run;
    gv_work_fn on_done;
    void *owner; /* borrowed */
};

static struct {
    struct gv_mutex lock;
    pthread_cond_t has_work;
    struct gv_list waiting;  /* struct work, the oldest first */
    size_t unfinished_count; /* of work that waits or runs */
    size_t thread_count;
} pool = {.lock = {PTHREAD_MUTEX_INITIALIZER},
          .has_work = PTHREAD_COND_INITIALIZER,
          .waiting = {&pool.waiting, &pool.waiting}};

/* gv_loop_free() calls this until the work is done. */
static void wait_for_work(struct gv_resource *resource)
{
    (void)resource;
}

/* A thread that is woken would often take the core from the loop that wakes it. A batch thread has
 * the same share of the CPU, but waits for its turn. */
static void *run_thread(void *unused)
{
    (void)sched_setscheduler(0, SCHED_BATCH, &(struct sched_param){0}); /* this thread */
    (void)pthread_setname_np(pthread_self(), "gv-work");
    for (;;) {
        gv_mutex_lock(&pool.lock);
        while (gv_list_is_empty(&pool.waiting)) {
            (void)pthread_cond_wait(&pool.has_work, &pool.lock.inner);
        }
        struct work *work = GV_CONTAINER(gv_list_first(&pool.waiting), struct work, link);
        gv_list_remove(&work->link);
        gv_mutex_unlock(&pool.lock);
        work->run(work->owner);
        gv_mutex_lock(&pool.lock);
        pool.unfinished_count -= 1;
        gv_mutex_unlock(&pool.lock);
        (void)uv_async_send(&work->done); /* libuv closes the handle only after this call */
    }
    return unused;
}

static size_t most_threads(void)
{
    const char *given = getenv("UV_THREADPOOL_SIZE");
    long count = given != NULL ? strtol(given, NULL, 10) : THREADS_USUAL;
    return count < 1 ? 1 : count > THREADS_MAX ? THREADS_MAX : (size_t)count;
}

/* false: the pool has no thread, and cannot start one. */
static bool hand_over(struct work *work)
{
    pthread_t thread;
    gv_mutex_lock(&pool.lock);
    if (pool.unfinished_count >= pool.thread_count && pool.thread_count < most_threads() &&
        pthread_create(&thread, NULL, run_thread, NULL) == 0) {
        (void)pthread_detach(thread);
        pool.thread_count += 1;
    }
    bool has_thread = pool.thread_count > 0;
    if (has_thread) {
        pool.unfinished_count += 1;
        gv_list_add(&pool.waiting, &work->link);
        (void)pthread_cond_signal(&pool.has_work);
    }
    gv_mutex_unlock(&pool.lock);
    return has_thread;
}

static void end_work(uv_async_t *handle)
{
    struct work *work = handle->data;
    gv_loop_begin_turn(work->resource.loop);
    gv_mutex_lock(&pool.lock); /* what the other thread has written becomes visible */
    gv_mutex_unlock(&pool.lock);
    work->resource.closed = true;
    gv_resource_close_handle(&work->resource, &work->done);
    work->on_done(work->owner);
}

enum gv_err gv_work_start(struct gv_loop *loop, gv_work_fn run, gv_work_fn on_done, void *owner)
{
    struct work *work = gv_mem_new(GV_MEM_NET, sizeof *work);
    if (work == NULL) {
        return GV_ENOMEM;
    }
    gv_resource_init(&work->resource, loop, wait_for_work, NULL);
    gv_list_init(&work->link);
    work->run = run;
    work->on_done = on_done;
    work->owner = owner;
    int failed = uv_async_init(&loop->uv, &work->done, end_work);
    GV_ASSERT(failed == 0); /* only the first one of a loop can fail, which is loop->stop */
    gv_resource_add_handle(&work->resource, &work->done);
    if (!hand_over(work)) {
        run(owner);
        (void)uv_async_send(&work->done);
    }
    return GV_OK;
}

static void free_content(void *owner)
{
    gv_buf_deinit(owner);
}

static void free_buf(void *owner)
{
    gv_mem_free(GV_MEM_NET, owner);
}

void gv_work_free_buf(struct gv_loop *loop, struct gv_buf *buf)
{
    struct gv_buf *moved =
        buf->room > GV_WORK_FREE_BYTES ? gv_mem_new(GV_MEM_NET, sizeof *moved) : NULL;
    if (moved != NULL) {
        *moved = *buf;
        if (gv_work_start(loop, free_content, free_buf, moved) == GV_OK) {
            gv_buf_init(buf, buf->kind, buf->max_bytes);
            return;
        }
        gv_mem_free(GV_MEM_NET, moved);
    }
    gv_buf_deinit(buf);
}
