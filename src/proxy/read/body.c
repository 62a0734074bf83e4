/* body.c - see body.h. */
#include "proxy/read/body.h"

#include "grapevine/net/work_queue.h"
#include "proxy/pd/handover.h"

uint64_t gv_body_fingerprint(const struct gv_fingerprint_secret *secret, struct gv_slice body)
{
    uint32_t block_bytes = body.len < UINT32_MAX ? (uint32_t)body.len : UINT32_MAX;
    block_bytes = block_bytes < 16 ? 16 : block_bytes; /* one block for the whole body */
    uint64_t fingerprint = 0;
    (void)gv_fingerprint_chain(secret, "", body, block_bytes, &fingerprint, 1);
    return fingerprint;
}

void gv_body_remember(struct gv_request *request)
{
    if (request->body_fingerprint == 0) {
        request->body_fingerprint =
            gv_body_fingerprint(request->proxy->shared->secret, gv_buf_slice(&request->body));
    }
}

/* The size limit of the body is meant for what the client sends, so it is raised by the number of
 * bytes that the router adds. */
enum gv_err gv_body_replace(struct gv_request *request, size_t at, size_t bytes,
                            struct gv_slice text)
{
    GV_ASSERT(text.data != NULL && at + bytes <= request->body.len);
    struct gv_buf *body = &request->body;
    struct gv_slice *previous = &request->prompt.previous;
    size_t previous_at = previous->len > 0 ? (size_t)(previous->data - gv_buf_slice(body).data) : 0;
    if (text.len > bytes) {
        uint8_t *end;
        body->max_bytes += text.len - bytes;
        enum gv_err err = gv_buf_fit(body, text.len - bytes);
        err = err == GV_OK ? gv_buf_reserve(body, text.len - bytes, &end) : err;
        if (err != GV_OK) {
            return err;
        }
    }
    uint8_t *data = body->data + body->start;
    if (text.len != bytes) {
        memmove(data + at + text.len, data + at + bytes, body->len - at - bytes);
    }
    memcpy(data + at, text.data, text.len);
    body->len = body->len - bytes + text.len;
    if (previous->len > 0) {
        previous->data = data + (previous_at > at ? previous_at - bytes + text.len : previous_at);
    }
    return GV_OK;
}

void gv_body_note_model(struct gv_request *request, const char *model, size_t old_bytes,
                        size_t new_bytes)
{
    if (request->upload.body_bytes > 0) {
        request->upload.body_bytes = request->upload.body_bytes + new_bytes - old_bytes;
    }
    request->prompt.model = gv_slice_text(model); /* the old slice pointed into the body */
}

bool gv_body_remove_steering(struct gv_request *request)
{
    return request->body.len == 0 ||
           (!request->upload.is_open && gv_steering_remove(GV_STEERING_PAIRS, &request->body));
}

void gv_body_swap(struct gv_request *request, struct gv_buf *other)
{
    struct gv_buf former = request->body;
    request->body = *other;
    *other = former;
}

enum gv_err gv_body_clear(struct gv_request *request)
{
    gv_buf_reset(&request->body);
    return gv_buf_append_text(&request->body, "{}");
}

void gv_body_free(struct gv_request *request)
{
    gv_work_free_buf(request->proxy->loop, &request->body);
}

struct gv_buf *gv_body_lend_options(struct gv_request *request)
{
    bool is_split = gv_handover_is_sequential(request) || request->plan.skip == GV_SKIP_HELD;
    return is_split ? &request->handover->members : &request->body;
}
