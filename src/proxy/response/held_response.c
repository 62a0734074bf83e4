/* held_response.c - see held_response.h. */
#include "proxy/response/held_response.h"

void gv_held_response_init(struct gv_held_response *held, size_t max_bytes)
{
    held->whole_bytes = 0;
    gv_buf_init(&held->bytes, GV_MEM_BUFFER, max_bytes);
}

void gv_held_response_deinit(struct gv_held_response *held)
{
    gv_buf_deinit(&held->bytes);
    held->whole_bytes = 0;
}

void gv_held_response_begin(struct gv_held_response *held, const struct gv_head *head)
{
    bool is_held = head->has_content_length && head->content_length <= held->bytes.max_bytes &&
                   head->status >= 200 && head->status <= 299;
    gv_buf_reset(&held->bytes);
    held->whole_bytes = is_held ? (size_t)head->content_length : 0;
}

struct gv_slice gv_held_response_add(struct gv_held_response *held, struct gv_slice bytes)
{
    bool is_first = held->bytes.len == 0;
    if (held->whole_bytes == 0 || (is_first && bytes.len >= held->whole_bytes)) {
        return bytes;
    }
    if (is_first && gv_buf_fit(&held->bytes, held->whole_bytes) != GV_OK) {
        held->whole_bytes = 0; /* no memory: pass it on as it arrives */
        return bytes;
    }
    enum gv_err err = gv_buf_append(&held->bytes, bytes);
    GV_ASSERT(err == GV_OK); /* the parser delivers no more than the announced length */
    return held->bytes.len == held->whole_bytes ? gv_buf_slice(&held->bytes) : gv_slice_of(NULL, 0);
}
