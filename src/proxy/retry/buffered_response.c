/* buffered_response.c - see buffered_response.h. */
#include "proxy/retry/buffered_response.h"

#include "grapevine/base/mem.h"

void gv_buffered_response_init(struct gv_buffered_response *buffered)
{
    *buffered = (struct gv_buffered_response){.headers = NULL};
    gv_buf_init(&buffered->text, GV_MEM_REQUEST, GV_BUFFERED_RESPONSE_HEAD_BYTES_MAX);
    gv_buf_init(&buffered->body, GV_MEM_REQUEST, GV_BUFFERED_RESPONSE_BODY_BYTES_MAX);
}

void gv_buffered_response_drop(struct gv_buffered_response *buffered)
{
    gv_mem_free(GV_MEM_REQUEST, buffered->headers);
    buffered->headers = NULL;
    gv_buf_reset(&buffered->text);
    gv_buf_reset(&buffered->body);
}

enum gv_err gv_buffered_response_head(struct gv_buffered_response *buffered,
                                      const struct gv_head *head)
{
    gv_buffered_response_drop(buffered);
    buffered->headers =
        gv_mem_new(GV_MEM_REQUEST, (head->header_count + 1) * sizeof(struct gv_header));
    enum gv_err err = buffered->headers == NULL ? GV_ENOMEM : GV_OK;
    for (size_t i = 0; i < head->header_count && err == GV_OK; i++) {
        err = gv_buf_append(&buffered->text, head->headers[i].name);
        if (err == GV_OK) {
            err = gv_buf_append(&buffered->text, head->headers[i].value);
        }
    }
    if (err != GV_OK) {
        return err;
    }
    const uint8_t *at = gv_buf_slice(&buffered->text).data;
    for (size_t i = 0; i < head->header_count; i++) {
        size_t name_len = head->headers[i].name.len;
        size_t value_len = head->headers[i].value.len;
        buffered->headers[i].name = gv_slice_of(at, name_len);
        buffered->headers[i].value = gv_slice_of(at + name_len, value_len);
        at += name_len + value_len;
    }
    buffered->answer = *head;
    buffered->answer.headers = buffered->headers;
    return GV_OK;
}

bool gv_buffered_response_add(struct gv_buffered_response *buffered, struct gv_slice bytes)
{
    return buffered->headers != NULL && gv_buf_append(&buffered->body, bytes) == GV_OK;
}

void gv_buffered_response_set_length(struct gv_buffered_response *buffered, uint64_t bytes)
{
    buffered->answer.chunked = false;
    buffered->answer.has_content_length = true;
    buffered->answer.content_length = bytes;
}
