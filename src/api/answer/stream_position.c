/* stream_position.c - see stream_position.h. */
#include "grapevine/api/stream_position.h"

#include "api/answer/answer_format.h"
#include "api/continuation/members.h"
#include "api/slices.h"
#include "grapevine/api/sse.h"
#include "grapevine/base/mem.h"
#include <stdio.h>

#define NUMBER_MAX     999999999u /* of a sequence number */
#define NEAR_END_BYTES 64u

static struct gv_slice leading_digits(struct gv_slice text)
{
    size_t len = 0;
    while (len < text.len && gv_is_digit(text.data[len])) {
        len += 1;
    }
    return gv_slice_of(text.data, len);
}

/* Return `value` if it is a string that is not too long, and otherwise an empty string. */
static struct gv_slice name_of(struct gv_slice value)
{
    return gv_slice_starts_with(value, "\"") && value.len <= GV_STREAM_NAME_BYTES_MAX + 2
               ? value
               : gv_slice_text("\"\"");
}

/* Keep the id, time and model of `response`. */
static void read_names(struct gv_stream_position *position, struct gv_slice response)
{
    struct gv_slice id;
    struct gv_slice created;
    struct gv_slice model;
    char text[2 * GV_STREAM_NAME_BYTES_MAX + 64];
    uint64_t created_s = 0;
    GV_MEMBERS(response, {"id", &id}, {"created_at", &created}, {"model", &model});
    id = name_of(id);
    model = name_of(model);
    (void)gv_slice_to_u64(leading_digits(created), &created_s);
    snprintf(text, sizeof text, "\"id\":%.*s,\"created_at\":%llu,\"model\":%.*s", (int)id.len,
             (const char *)id.data, (unsigned long long)created_s, (int)model.len,
             (const char *)model.data);
    position->names = gv_mem_copy_text(GV_MEM_REQUEST, text);
}

static bool take_number(struct gv_stream_position *position, struct gv_slice digits)
{
    uint64_t number;
    bool is_valid = gv_slice_to_u64(digits, &number) && number <= NUMBER_MAX;
    position->next_number = is_valid ? (uint32_t)number + 1 : position->next_number;
    return is_valid;
}

static void read_event(struct gv_stream_position *position, const char *name, struct gv_slice event)
{
    struct gv_slice number;
    struct gv_slice response;
    GV_MEMBERS(gv_sse_data(event), {name, &number}, {"response", &response});
    if (position->names == NULL && response.len > 0) {
        read_names(position, response);
    }
    if (take_number(position, number)) {
        size_t from_end = (size_t)(event.data + event.len - number.data);
        position->number_at = from_end <= NEAR_END_BYTES ? (uint8_t)from_end : 0;
    }
}

/* The number is usually as far from the end as in the previous event, which saves a scan. It is a
 * member of the last event itself if only that event's closing brace follows. */
static bool take_number_near_end(struct gv_stream_position *position, struct gv_slice name,
                                 struct gv_slice bytes)
{
    size_t quoted_bytes = name.len + strlen(",\"\":");
    if (position->number_at == 0 || bytes.len < position->number_at + quoted_bytes) {
        return false;
    }
    struct gv_slice tail =
        gv_slice_of(bytes.data + bytes.len - position->number_at, position->number_at);
    const uint8_t *comma = tail.data - quoted_bytes;
    return memcmp(comma, ",\"", 2) == 0 && memcmp(comma + 2, name.data, name.len) == 0 &&
           memcmp(tail.data - 2, "\":", 2) == 0 &&
           memchr(tail.data, '}', tail.len) == tail.data + tail.len - strlen("}\n\n") &&
           take_number(position, leading_digits(tail));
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
    struct gv_slice name = gv_api_get(api)->answer->number_name;
    position->has_bytes |= bytes.len > 0;
    if (bytes.len >= sizeof position->tail) {
        memcpy(tail, bytes.data + bytes.len - sizeof position->tail, sizeof position->tail);
    } else if (bytes.len > 0) {
        memmove(tail, tail + bytes.len, sizeof position->tail - bytes.len);
        memcpy(tail + sizeof position->tail - bytes.len, bytes.data, bytes.len);
    }
    if (name.len == 0 || (position->names != NULL && take_number_near_end(position, name, bytes))) {
        return;
    }
    for (struct gv_slice event; gv_sse_next(&bytes, &event);) {
        if (position->names == NULL ||
            (!take_number_near_end(position, name, event) &&
             gv_escape_may_have(event, &(struct gv_escape_words){{name}}))) {
            read_event(position, (const char *)name.data, event);
        }
    }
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
