/* last_member.c - gv_splice_add_last() of splice.h, which needs no JSON scanner. */
#include "grapevine/http/splice.h"

/* The length of `text` without the white space at its end. */
static size_t solid_len(const uint8_t *text, size_t len)
{
    while (len > 0 && text[len - 1] != '\0' && strchr(" \t\r\n", text[len - 1]) != NULL) {
        len--;
    }
    return len;
}

enum gv_err gv_splice_add_last(struct gv_buf *object, const char *name, struct gv_slice value)
{
    struct gv_slice text = gv_buf_slice(object);
    size_t end = solid_len(text.data, text.len);
    size_t last = end > 0 && text.data[end - 1] == '}' ? solid_len(text.data, end - 1) : 0;
    if (last == 0) {
        return GV_EINVAL;
    }
    struct gv_slice pieces[] = {gv_slice_text(text.data[last - 1] == '{' ? "\"" : ",\""),
                                gv_slice_text(name), GV_SLICE("\":"), value, GV_SLICE("}")};
    size_t bytes = strlen(name) + value.len + strlen(",\"\":}");
    object->max_bytes += bytes;
    enum gv_err err = gv_buf_fit(object, bytes);
    if (err != GV_OK) {
        return err;
    }
    object->len = end - 1;
    return gv_splice_append(pieces, sizeof pieces / sizeof pieces[0], object);
}
