/* request_size.c - see request_size.h. */
#include "grapevine/api/request_size.h"

#include "grapevine/http/splice.h"

/* Do the strings in this member hold images, audio or video, or their URLs? */
static bool holds_media(struct gv_slice name)
{
    static const char *const names[] = {
        "url",   "data",      "image",      "images", "image_url", "image_data", "image_embeds",
        "audio", "audio_url", "audio_data", "video",  "video_url", "video_data"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (gv_escape_equals(name, names[i])) {
            return true;
        }
    }
    return false;
}

#define LEVELS 64 /* below so many objects and arrays, the items of an array count as text */

struct sizing {
    struct gv_input_size *size;
    uint64_t media_levels; /* a bit for each depth whose values without a name are media */
    uint32_t input_count;
    const uint8_t *counted_to;
};

static void add_value(void *owner, struct gv_slice name, struct gv_slice value, uint32_t depth)
{
    struct sizing *sizing = owner;
    uint64_t level = depth < LEVELS ? UINT64_C(1) << depth : 0;
    bool is_item = name.data == NULL;
    bool is_media = is_item ? (sizing->media_levels & level) != 0 : holds_media(name);
    sizing->input_count += depth == 1 ? 1 : 0;
    sizing->counted_to = value.data + value.len;
    if (value.data[0] == '[' || value.data[0] == '{') {
        sizing->media_levels = (sizing->media_levels & ~(level << 1)) | (is_media ? level << 1 : 0);
    } else if (value.data[0] != '"') {
        sizing->size->tokens += is_item && depth > 0 ? 1 : 0; /* a token id */
    } else if (is_media) {
        sizing->size->tokens += GV_MEDIA_TOKENS;
    } else if (!gv_escape_equals(name, "type")) { /* it only says how a part is given */
        sizing->size->text_bytes +=
            1 + gv_escape_normalise(gv_slice_of(value.data + 1, value.len - 2), NULL, 0);
    }
}

/* Token ids come by the thousand, and an array with nothing nested has one more than commas. */
static bool add_ids(struct gv_input_size *size, struct gv_slice raw)
{
    struct gv_slice first;
    struct gv_slice rest = raw;
    if (raw.len == 0 || raw.data[0] != '[' || memchr(raw.data, '"', raw.len) != NULL ||
        memchr(raw.data, '{', raw.len) != NULL || memchr(raw.data + 1, '[', raw.len - 1) != NULL ||
        !gv_splice_next(&rest, &first)) {
        return false;
    }
    uint64_t count = 1;
    for (size_t i = 0; i < rest.len; i++) {
        count += rest.data[i] == ',' ? 1 : 0;
    }
    size->tokens += count;
    return true;
}

uint32_t gv_input_size_add(struct gv_input_size *size, struct gv_slice name, struct gv_slice raw)
{
    if (add_ids(size, raw)) {
        return 1;
    }
    struct sizing sizing = {
        .size = size, .media_levels = holds_media(name), .counted_to = raw.data};
    if (gv_splice_visit(raw, add_value, &sizing) != SIZE_MAX) {
        /* Python takes NaN, for one, so what follows an error may still be computed. */
        size->text_bytes += raw.len - (size_t)(sizing.counted_to - raw.data);
    }
    return sizing.input_count > 0 ? sizing.input_count : 1;
}
