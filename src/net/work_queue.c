/*
 * work_queue.c - work for libuv's pool of threads.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* SCHED_BATCH */
#endif
#include "grapevine/net/work_queue.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "net/net_internal.h"
#include <sched.h>

struct work {
    struct gv_resource resource;
    uv_work_t request;
    gv_work_fn run;
    gv_work_fn on_done;
    void *owner; /* borrowed */
};

/* gv_loop_free() calls this until the work is done. */
static void wait_for_work(struct gv_resource *resource)
{
    (void)resource;
}

/* A thread that is woken would often take the core from the loop that wakes it. A batch thread has
 * the same share of the CPU, but waits for its turn. */
static void become_batch_thread(void)
{
    static _Thread_local bool has_tried;
    if (!has_tried) {
        has_tried = true;
        (void)sched_setscheduler(0, SCHED_BATCH, &(struct sched_param){0}); /* this thread */
    }
}

static void run_work(uv_work_t *request)
{
    become_batch_thread();
    struct work *work = request->data;
    work->run(work->owner);
}

static void end_work(uv_work_t *request, int status)
{
    struct work *work = request->data;
    GV_ASSERT(status == 0); /* it is never cancelled */
    gv_loop_begin_turn(work->resource.loop);
    gv_work_fn on_done = work->on_done;
    void *owner = work->owner;
    gv_resource_discard(&work->resource);
    on_done(owner);
}

enum gv_err gv_work_start(struct gv_loop *loop, gv_work_fn run, gv_work_fn on_done, void *owner)
{
    struct work *work = gv_mem_new(GV_MEM_NET, sizeof *work);
    if (work == NULL) {
        return GV_ENOMEM;
    }
    gv_resource_init(&work->resource, loop, wait_for_work, NULL);
    work->run = run;
    work->on_done = on_done;
    work->owner = owner;
    work->request.data = work;
    int failed = uv_queue_work(&loop->uv, &work->request, run_work, end_work);
    GV_ASSERT(failed == 0); /* fails only without a function to run */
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
