/* stream_position.c - see stream_position.h. */
#include "grapevine/api/stream_position.h"

#include "api/answer/answer_format.h"
#include "grapevine/api/sse.h"
#include "grapevine/base/mem.h"
#include "grapevine/http/splice.h"
#include <stdio.h>

#define DIGITS_MAX     9 /* digits of a sequence number */
#define TIME_MAX       12
#define NEAR_END_BYTES 64u /* no further event fits into so few bytes */

/* Return the rest of `bytes` from `at` on, without leading spaces. */
static struct gv_slice behind(struct gv_slice bytes, const uint8_t *at)
{
    const uint8_t *end = bytes.data + bytes.len;
    while (at < end && *at == ' ') {
        at += 1;
    }
    return gv_slice_of(at, (size_t)(end - at));
}

/* Return the bytes after the first `name`, given with quotes and colon; empty if it is absent. */
static struct gv_slice find_value(struct gv_slice bytes, const char *name)
{
    const uint8_t *at = gv_slice_find(bytes, gv_slice_text(name));
    return at == NULL ? gv_slice_of(NULL, 0) : behind(bytes, at + strlen(name));
}

/* Parse the number at the start of `value`. Fails without digits, or with more than
 * `digits_max`. */
static bool read_number(struct gv_slice value, size_t digits_max, uint64_t *number)
{
    size_t len = 0;
    uint64_t sum = 0;
    for (; len < value.len && len <= digits_max && (uint8_t)(value.data[len] - '0') < 10; len++) {
        sum = sum * 10 + (uint64_t)(value.data[len] - '0');
    }
    *number = len <= digits_max ? sum : 0;
    return len > 0 && len <= digits_max;
}

/* Return the JSON string at the start of `value` with its quotes, or "" if there is no valid
 * one. */
static struct gv_slice read_string(struct gv_slice value)
{
    size_t len = 1;
    while (len < value.len && len <= GV_STREAM_NAME_BYTES_MAX && value.data[len] != '"') {
        len += value.data[len] == '\\' ? 2 : 1;
    }
    struct gv_slice string = gv_slice_of(value.data, len + 1);
    bool is_valid = len < value.len && len <= GV_STREAM_NAME_BYTES_MAX + 1 &&
                    value.data[0] == '"' && gv_splice_error(string) == SIZE_MAX;
    return is_valid ? string : gv_slice_text("\"\"");
}

/* Keep the answer's id, time and model. The first event repeats the request's tools and
 * instructions and may be large, so it is searched, not parsed. Its first "id" is that of the
 * answer. */
static void read_names(struct gv_stream_position *position, struct gv_slice bytes)
{
    struct gv_slice id = find_value(bytes, "\"id\":");
    if (id.len == 0) {
        return;
    }
    char text[2 * GV_STREAM_NAME_BYTES_MAX + 64];
    struct gv_slice model = read_string(find_value(bytes, "\"model\":"));
    uint64_t created_s;
    id = read_string(id);
    (void)read_number(find_value(bytes, "\"created_at\":"), TIME_MAX, &created_s);
    snprintf(text, sizeof text, "\"id\":%.*s,\"created_at\":%llu,\"model\":%.*s", (int)id.len,
             (const char *)id.data, (unsigned long long)created_s, (int)model.len,
             (const char *)model.data);
    position->names = gv_mem_copy_text(GV_MEM_REQUEST, text);
}

/* If `mark` ends `from_end` bytes before the end of `bytes`, read the sequence number after it. */
static bool take_number(struct gv_stream_position *position, struct gv_slice mark,
                        struct gv_slice bytes, size_t from_end)
{
    uint64_t number;
    const uint8_t *end = bytes.data + bytes.len - from_end;
    if (end[-1] != ':' || memcmp(end - mark.len, mark.data, mark.len) != 0 ||
        !read_number(behind(bytes, end), DIGITS_MAX, &number)) {
        return false;
    }
    position->next_number = (uint32_t)number + 1;
    position->number_at = from_end <= NEAR_END_BYTES ? (uint8_t)from_end : 0;
    return true;
}

/* Find the last sequence number in `bytes`. It is near the end, usually at the same distance as in
 * the previous event, so that offset is tried before a backward search. Generated text cannot match
 * `mark`, because its quotes are escaped. */
static void read_last_number(struct gv_stream_position *position, struct gv_slice mark,
                             struct gv_slice bytes)
{
    if (mark.len + position->number_at <= bytes.len &&
        take_number(position, mark, bytes, position->number_at)) {
        return;
    }
    for (size_t from_end = 0; mark.len + from_end <= bytes.len; from_end++) {
        if (take_number(position, mark, bytes, from_end)) {
            return;
        }
    }
}

static bool is_comment_line(struct gv_slice bytes)
{
    return bytes.len > 0 && bytes.data[0] == ':' &&
           memchr(bytes.data, '\n', bytes.len) == bytes.data + bytes.len - 1;
}

void gv_stream_position_advance(struct gv_stream_position *position, enum gv_api api,
                                struct gv_slice bytes)
{
    if (is_comment_line(bytes) && gv_stream_position_is_between_events(position)) {
        return; /* after a comment line, the client is still between events */
    }
    uint8_t *tail = position->tail;
    struct gv_slice mark = gv_api_get(api)->answer->number_mark;
    position->has_bytes |= bytes.len > 0;
    if (bytes.len >= sizeof position->tail) {
        memcpy(tail, bytes.data + bytes.len - sizeof position->tail, sizeof position->tail);
    } else if (bytes.len > 0) {
        memmove(tail, tail + bytes.len, sizeof position->tail - bytes.len);
        memcpy(tail + sizeof position->tail - bytes.len, bytes.data, bytes.len);
    }
    if (mark.len == 0) {
        return;
    }
    if (position->names == NULL) {
        read_names(position, bytes);
    }
    read_last_number(position, mark, bytes);
}

bool gv_stream_position_is_between_events(const struct gv_stream_position *position)
{
    struct gv_slice tail = gv_slice_of(position->tail, sizeof position->tail);
    return !position->has_bytes || gv_sse_whole_bytes(tail, 0) == tail.len;
}

void gv_stream_position_deinit(struct gv_stream_position *position)
{
    if (position->names != NULL) {
        gv_mem_free(GV_MEM_REQUEST, position->names);
        position->names = NULL;
    }
}
