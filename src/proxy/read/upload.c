/*
 * upload.c - see upload.h.
 *
 * request->body has the bytes as they are sent: of a body whose length is unknown, with the size
 * lines of its chunks.
 */
#include "proxy/read/upload.h"

#include "grapevine/base/assert.h"
#include "grapevine/http/writer.h"
#include "proxy/send/request_body.h"

static enum gv_err append(struct gv_request *request, struct gv_slice bytes)
{
    struct gv_buf *body = &request->body;
    if (!request->upload.is_chunked || bytes.len == 0) {
        return gv_buf_append(body, bytes);
    }
    char line[20];
    size_t len = gv_writer_chunk_line(line, bytes.len);
    enum gv_err err = gv_buf_append(body, gv_slice_of(line, len));
    if (err == GV_OK) {
        err = gv_buf_append(body, bytes);
    }
    return err == GV_OK ? gv_buf_append_text(body, "\r\n") : err;
}

/* Drop what the worker has, unless the whole body is still kept. Returns the number of bytes. */
static size_t drop_sent(struct gv_request *request, const struct gv_upstream *upstream)
{
    struct gv_upload *upload = &request->upload;
    bool is_kept = !upload->is_partial && request->body.len <= GV_UPLOAD_KEPT_BYTES;
    size_t bytes = is_kept ? 0 : upstream->body_sent;
    if (bytes > 0) {
        gv_buf_consume(&request->body, bytes);
        upload->is_partial = true;
    }
    return bytes;
}

/* Stop reading the client, or go on, by what is not yet sent. */
static void balance(struct gv_request *request, const struct gv_upstream *upstream)
{
    struct gv_client *client = request->client;
    size_t sent = upstream->connection != NULL ? upstream->body_sent : 0;
    size_t waiting = request->body.len - sent;
    if (request->upload.is_open && waiting > GV_UPLOAD_HIGH_BYTES) {
        gv_client_pause_body(client);
    } else if (waiting <= GV_UPLOAD_LOW_BYTES) {
        gv_client_resume_body(client);
    }
}

/* The body has changed: let the worker have what it takes. */
static void push(struct gv_request *request)
{
    struct gv_leg *leg = &request->legs[0];
    const struct gv_upstream *upstream = &leg->upstream;
    if (leg->endpoint != NULL && upstream->phase != GV_UPSTREAM_OFF) {
        gv_request_body_follow_upload(request, leg, drop_sent(request, upstream));
    }
    balance(request, upstream);
}

void gv_upload_begin(struct gv_request *request)
{
    struct gv_client *client = request->client;
    struct gv_upload *upload = &request->upload;
    upload->arrived_bytes = request->body.len;
    if (client->is_complete) {
        return;
    }
    struct gv_buf first = request->body;
    upload->is_open = true;
    upload->is_chunked = client->head.chunked;
    upload->body_bytes = client->head.content_length;
    if (upload->is_chunked) {
        /* The client's protocol limits the body. With the lines of its chunks it may be longer. */
        gv_buf_init(&request->body, first.kind, SIZE_MAX / 2);
        if (append(request, gv_buf_slice(&first)) != GV_OK) {
            gv_client_close(client); /* out of memory; the request ends when it has closed */
        }
        gv_buf_deinit(&first);
    }
}

enum gv_err gv_upload_add(struct gv_request *request, struct gv_slice bytes)
{
    GV_ASSERT(request->upload.is_open);
    request->upload.arrived_bytes += bytes.len;
    enum gv_err err = append(request, bytes);
    if (err == GV_OK) {
        push(request);
    }
    return err;
}

enum gv_err gv_upload_end(struct gv_request *request)
{
    enum gv_err err = GV_OK;
    if (request->upload.is_chunked) {
        err = gv_buf_append(&request->body, gv_writer_last_chunk());
    }
    request->upload.is_open = false;
    if (err == GV_OK) {
        push(request);
    }
    return err;
}

void gv_upload_drained(void *owner)
{
    struct gv_request *request = owner;
    if (request->upload.is_open) {
        push(request);
    }
}

uint64_t gv_upload_framing(const struct gv_request *request)
{
    return request->upload.is_chunked ? GV_WRITER_CHUNKED : request->upload.body_bytes;
}
