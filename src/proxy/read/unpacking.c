/* unpacking.c - see unpacking.h. */
#include "proxy/read/unpacking.h"

#include "grapevine/net/work_queue.h"

struct gv_unpacking {
    struct gv_proxy *proxy;     /* borrowed; stays open while its planning_count is above 0 */
    struct gv_request *request; /* borrowed; NULL once it has ended; used by the loop */
    struct gv_buf body;         /* owned: the request's body, which on_done() gives back */
    gv_request_fn on_unpacked;
    enum gv_coding coding;
    size_t max_bytes;
    size_t budget_bytes; /* --max-buffer-memory, for all buffers of the node */
    bool has_guarded_form;
    enum gv_problem problem;
    const char *detail; /* static */
};

/* Unpack the body, with the checks that client_body.c makes on an uncompressed body: the memory
 * budget, the size limit, and the search for steering fields in a form. */
static enum gv_problem unpack(struct gv_unpacking *job)
{
    size_t used = gv_mem_used(GV_MEM_BUFFER);
    if (used > job->body.room && used - job->body.room >= job->budget_bytes) {
        job->detail = "the requests in flight use all of --max-buffer-memory";
        return GV_PROBLEM_OVERLOADED;
    }
    const char *why = "";
    enum gv_err err = gv_coding_unpack(job->coding, &job->body, job->max_bytes, &why);
    if (err == GV_EINVAL) {
        job->detail = why;
        return GV_PROBLEM_BAD_COMPRESSION;
    }
    if (err != GV_OK) {
        return err == GV_ETOOBIG ? GV_PROBLEM_UNPACKED_TOO_BIG : GV_PROBLEM_OVERLOADED;
    }
    uint8_t matched = 0;
    if (job->has_guarded_form && gv_steering_is_in_form(gv_buf_slice(&job->body), &matched)) {
        job->detail = GV_STEERING_FORM_FIELD " can steer an engine; leave it out of the form";
        return GV_PROBLEM_BAD_VALUE;
    }
    return GV_PROBLEM_NONE;
}

static void run(void *owner)
{
    struct gv_unpacking *job = owner;
    job->problem = unpack(job);
}

static void on_done(void *owner)
{
    struct gv_unpacking job = *(struct gv_unpacking *)owner;
    struct gv_request *request = job.request;
    gv_mem_free(GV_MEM_REQUEST, owner);
    job.proxy->planning_count -= 1;
    if (request == NULL) {
        gv_work_free_buf(job.proxy->loop, &job.body);
        return;
    }
    request->reading.unpacking = NULL;
    request->reading.problem = job.problem;
    request->reading.is_unpacked = job.problem == GV_PROBLEM_NONE;
    request->body = job.body;
    if (job.problem == GV_PROBLEM_NONE) {
        job.on_unpacked(request);
    } else {
        gv_request_set_detail(request, "%s", job.detail);
    }
    request->events->on_body_read(request);
}

void gv_unpacking_start(struct gv_request *request, gv_request_fn on_unpacked)
{
    struct gv_proxy *proxy = request->proxy;
    struct gv_unpacking *job = gv_mem_new(GV_MEM_REQUEST, sizeof *job);
    if (job != NULL) {
        *job =
            (struct gv_unpacking){.proxy = proxy,
                                  .request = request,
                                  .body = request->body,
                                  .on_unpacked = on_unpacked,
                                  .coding = request->client->coding,
                                  .max_bytes = proxy->shared->config->max_unpacked_bytes,
                                  .budget_bytes = proxy->buffer_budget_bytes,
                                  .has_guarded_form = gv_client_has_guarded_form(request->client),
                                  .detail = ""};
    }
    if (job == NULL || gv_work_start(proxy->loop, run, on_done, job) != GV_OK) {
        gv_mem_free(GV_MEM_REQUEST, job);
        request->reading.problem = GV_PROBLEM_OVERLOADED;
        return;
    }
    gv_buf_init(&request->body, request->body.kind, request->body.max_bytes);
    request->reading.unpacking = job;
    proxy->planning_count += 1;
}

void gv_unpacking_cancel(struct gv_request *request)
{
    if (request->reading.unpacking != NULL) {
        request->reading.unpacking->request = NULL;
        request->reading.unpacking = NULL;
    }
}
