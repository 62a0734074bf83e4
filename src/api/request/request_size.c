/* request_size.c - see request_size.h. */
#include "grapevine/api/request_size.h"
#include "api/slices.h"

#include "grapevine/http/escape.h"

/* Do the strings in this member hold images, audio or video, or their URLs? */
static bool holds_media(struct gv_slice name)
{
    static const char *const names[] = {
        "url",   "data",      "image",      "images", "image_url", "image_data", "image_embeds",
        "audio", "audio_url", "audio_data", "video",  "video_url", "video_data"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (gv_slice_is(name, names[i])) {
            return true;
        }
    }
    return false;
}

/* The first byte of `raw` from `at` on that is no white space; 0: there is none. */
static uint8_t next_byte(struct gv_slice raw, size_t at)
{
    while (at < raw.len && raw.data[at] <= ' ') {
        at += 1;
    }
    return at < raw.len ? raw.data[at] : 0;
}

static uint64_t count_ids(struct gv_slice array)
{
    uint64_t count = 1;
    for (size_t i = 0; i < array.len; i++) {
        count += array.data[i] == ',' ? 1 : 0;
    }
    return count;
}

/* Add the size of the string at offset `at`, and return the offset after it. A member name is not
 * counted, but sets `*is_media` for the values that follow. */
static size_t add_string(struct gv_input_size *size, struct gv_slice raw, size_t at, bool *is_media)
{
    size_t len = gv_escape_string_len(gv_slice_of(raw.data + at, raw.len - at));
    struct gv_slice text = gv_slice_of(raw.data + at + 1, len >= 2 ? len - 2 : 0);
    if (next_byte(raw, at + len) == ':') {
        *is_media = holds_media(text);
    } else if (*is_media) {
        size->tokens += GV_MEDIA_TOKENS;
    } else {
        size->text_bytes += 1 + gv_escape_normalise(text, NULL, 0);
    }
    return at + len;
}

uint32_t gv_input_size_add(struct gv_input_size *size, struct gv_slice name, struct gv_slice raw)
{
    bool is_media = holds_media(name);
    uint32_t input_count = 1;
    uint32_t depth = 0;
    for (size_t at = 0; at < raw.len;) {
        uint8_t c = raw.data[at];
        const uint8_t *end = c == '[' && gv_is_digit(next_byte(raw, at + 1))
                                 ? memchr(raw.data + at, ']', raw.len - at)
                                 : NULL;
        if (end != NULL) {
            size_t len = (size_t)(end - raw.data) - at + 1;
            size->tokens += count_ids(gv_slice_of(raw.data + at, len));
            at += len;
        } else if (c == '"') {
            at = add_string(size, raw, at, &is_media);
        } else {
            depth += c == '[' || c == '{' ? 1 : 0;
            depth -= c == ']' || c == '}' ? 1 : 0;
            input_count += c == ',' && depth == 1 ? 1 : 0;
            at += 1;
        }
    }
    return input_count;
}
