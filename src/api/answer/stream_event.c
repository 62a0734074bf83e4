/* stream_event.c - see stream_event.h. */
#include "grapevine/api/stream_event.h"

#include "grapevine/api/sse.h"
#include "grapevine/http/splice.h"

bool gv_stream_event_read(const struct gv_stream_format *format, struct gv_slice bytes,
                          struct gv_stream_event *event)
{
    *event = (struct gv_stream_event){.json = gv_sse_data(bytes)};
    if (event->json.len > 0) {
        format->read(event);
    }
    return event->json.len > 0;
}

bool gv_stream_event_next_call(const struct gv_stream_format *format, struct gv_stream_event *event)
{
    return format->next_call != NULL && format->next_call(event);
}

/* Is the escape of `bytes` that ends `text` white space? It is rare, so it stays out of line. */
__attribute__((noinline)) static bool is_escaped_space(struct gv_slice text, size_t bytes)
{
    size_t slashes = 0; /* an even number of them are escaped backslashes */
    while (bytes + slashes <= text.len && text.data[text.len - bytes - slashes] == '\\') {
        slashes += 1;
    }
    uint8_t decoded[sizeof "\\u0000"];
    return slashes % 2 == 1 &&
           gv_escape_decode(gv_slice_of(text.data + text.len - bytes, bytes), decoded) == 1 &&
           gv_splice_trim(gv_slice_of(decoded, 1)).len == 0;
}

/* Is the last character of JSON text white space? The number of its bytes, or 0. */
static size_t space_at_end(const uint8_t *text, size_t len)
{
    if (len > 0 && text[len - 1] == ' ') {
        return 1;
    }
    size_t bytes = len >= 2 && text[len - 2] == '\\' ? 2 : 6;
    return len >= bytes && text[len - bytes] == '\\' &&
                   is_escaped_space(gv_slice_of(text, len), bytes)
               ? bytes
               : 0;
}

size_t gv_json_trimmed_bytes(struct gv_slice text)
{
    for (size_t space; (space = space_at_end(text.data, text.len)) > 0;) {
        text.len -= space;
    }
    return text.len;
}
