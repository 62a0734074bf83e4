/* sse.c - see sse.h. */
#include "grapevine/api/sse.h"

/* Remove the first line from `*bytes`, which is not empty, and return it with its line break, if
 * any. */
static struct gv_slice next_line(struct gv_slice *bytes)
{
    const uint8_t *end = memchr(bytes->data, '\n', bytes->len);
    struct gv_slice line =
        gv_slice_of(bytes->data, end == NULL ? bytes->len : (size_t)(end - bytes->data) + 1);
    *bytes = gv_slice_of(line.data + line.len, bytes->len - line.len);
    return line;
}

/* Do the first `len` bytes end with a line break and an empty line? */
static bool ends_event(const uint8_t *bytes, size_t len)
{
    return len >= 2 && bytes[len - 1] == '\n' &&
           (bytes[len - 2] == '\n' ||
            (len >= 3 && bytes[len - 2] == '\r' && bytes[len - 3] == '\n'));
}

bool gv_sse_next(struct gv_slice *bytes, struct gv_slice *event)
{
    for (size_t at = 0; at < bytes->len;) {
        const uint8_t *end = memchr(bytes->data + at, '\n', bytes->len - at);
        at = end != NULL ? (size_t)(end - bytes->data) + 1 : bytes->len;
        size_t len = at < bytes->len && bytes->data[at] == '\r' ? at + 1 : at;
        if (len < bytes->len && bytes->data[len] == '\n') { /* the next line is blank */
            *event = gv_slice_of(bytes->data, len + 1);
            *bytes = gv_slice_of(bytes->data + event->len, bytes->len - event->len);
            return true;
        }
    }
    return false;
}

size_t gv_sse_whole_bytes(struct gv_slice bytes, size_t searched)
{
    GV_ASSERT(bytes.data != NULL || bytes.len == 0);
    size_t len = bytes.len;
    while (len > searched && !ends_event(bytes.data, len)) {
        len -= 1;
    }
    return len > searched ? len : 0;
}

struct gv_slice gv_sse_data(struct gv_slice event)
{
    while (event.len > 0) {
        struct gv_slice line = next_line(&event);
        if (gv_slice_starts_with(line, "data:")) {
            while (line.data[line.len - 1] == '\n' || line.data[line.len - 1] == '\r') {
                line.len -= 1;
            }
            return gv_slice_trim(gv_slice_of(line.data + 5, line.len - 5));
        }
    }
    return gv_slice_of(NULL, 0);
}

void gv_sse_init(struct gv_sse *sse, size_t max_bytes)
{
    sse->searched_bytes = 0;
    gv_buf_init(&sse->pending, GV_MEM_BUFFER, max_bytes);
}

void gv_sse_deinit(struct gv_sse *sse)
{
    sse->searched_bytes = 0;
    gv_buf_deinit(&sse->pending);
}

enum gv_err gv_sse_feed(struct gv_sse *sse, struct gv_slice bytes, gv_sse_fn on_event, void *owner)
{
    bool has_pending = sse->pending.len > 0;
    enum gv_err err = has_pending ? gv_buf_append(&sse->pending, bytes) : GV_OK;
    struct gv_slice rest = has_pending ? gv_buf_slice(&sse->pending) : bytes;
    struct gv_slice event;
    /* A long event is not searched again from its start with each read. */
    bool has_event = !has_pending || gv_sse_whole_bytes(rest, sse->searched_bytes) > 0;
    while (err == GV_OK && has_event && gv_sse_next(&rest, &event)) {
        err = on_event(owner, event);
    }
    if (has_pending) {
        gv_buf_consume(&sse->pending, sse->pending.len - rest.len);
    } else if (err == GV_OK) {
        err = gv_buf_append(&sse->pending, rest);
    }
    sse->searched_bytes = sse->pending.len;
    return err;
}
