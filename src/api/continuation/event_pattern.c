/* event_pattern.c - see event_pattern.h. */
#include "grapevine/api/event_pattern.h"

/* Increment the pattern's sequence number in place. 99 wraps to 00, so event 100 does not match, is
 * parsed, and becomes the new pattern. */
static void increment_number(struct gv_event_pattern *pattern)
{
    uint8_t *bytes = pattern->bytes.data + pattern->bytes.start;
    size_t end = pattern->number_end;
    for (; end > 0 && bytes[end - 1] == '9'; end--) {
        bytes[end - 1] = '0';
    }
    if (end > 0 && bytes[end - 1] >= '0' && bytes[end - 1] < '9') {
        bytes[end - 1] += 1;
    }
}

void gv_event_pattern_learn(struct gv_event_pattern *pattern, struct gv_slice bytes,
                            const struct gv_stream_event *event)
{
    bool is_reasoning = event->reasoning.len > 0;
    if (is_reasoning == (event->text.len > 0) || event->finish.len > 0 || event->usage.len > 0 ||
        event->call.is_there) {
        return;
    }
    struct gv_slice text = is_reasoning ? event->reasoning : event->text;
    size_t at = (size_t)(text.data - bytes.data);
    size_t len = bytes.len - text.len;
    *pattern = (struct gv_event_pattern){pattern->bytes, at, 0, is_reasoning};
    gv_buf_clear(&pattern->bytes);
    if (gv_buf_fit(&pattern->bytes, len) != GV_OK ||
        gv_buf_append(&pattern->bytes, gv_slice_of(bytes.data, at)) != GV_OK ||
        gv_buf_append(&pattern->bytes, gv_slice_of(text.data + text.len, len - at)) != GV_OK) {
        gv_buf_clear(&pattern->bytes);
    } else if (event->number.len > 0) {
        size_t end = (size_t)(event->number.data - bytes.data) + event->number.len;
        pattern->number_end = end > at ? end - text.len : end;
        increment_number(pattern);
    }
}

static bool is_inside_of_string(struct gv_slice text)
{
    size_t at = 0;
    for (; at < text.len; at++) {
        uint8_t c = text.data[at];
        if (c > '\\' || c == ' ') { /* most bytes of a text */
            continue;
        }
        if (c == '"' || c < ' ') {
            return false;
        }
        at += c == '\\' ? 1 : 0;
    }
    return at == text.len;
}

bool gv_event_pattern_take(struct gv_event_pattern *pattern, struct gv_slice bytes,
                           struct gv_slice *text)
{
    struct gv_slice around = gv_buf_slice(&pattern->bytes);
    size_t at = pattern->text_at;
    if (around.len == 0 || bytes.len <= around.len) {
        return false;
    }
    *text = gv_slice_of(bytes.data + at, bytes.len - around.len);
    if (memcmp(bytes.data, around.data, at) != 0 ||
        memcmp(text->data + text->len, around.data + at, around.len - at) != 0 ||
        !is_inside_of_string(*text)) {
        return false;
    }
    if (pattern->number_end > 0) {
        increment_number(pattern);
    }
    return true;
}
