/* loose_value.c - see loose_value.h. */
#include "api/request/loose_value.h"

#include "api/request/message.h"
#include "grapevine/http/escape.h"

#define WORD_BYTES_MAX 64 /* of a flag or count with escapes */

/* As gv_message_value(), with the escapes of a short string decoded to `room`. */
static enum gv_err read_word(struct gv_json_value *value, uint8_t room[WORD_BYTES_MAX],
                             struct gv_slice *word)
{
    bool is_string = gv_json_kind(value) == GV_JSON_STRING;
    enum gv_err err = gv_message_value(value, word);
    if (err == GV_OK && is_string && word->len <= WORD_BYTES_MAX) {
        *word = gv_slice_of(room, gv_escape_decode(*word, room));
    }
    return err;
}

enum gv_err gv_loose_flag(struct gv_json_value *value, bool *flag)
{
    static const char *const yes[] = {"true", "1", "1.0", "t", "yes", "y", "on"};
    if (gv_json_kind(value) == GV_JSON_BOOL) {
        return gv_json_bool(value, flag);
    }
    struct gv_slice raw;
    uint8_t room[WORD_BYTES_MAX];
    enum gv_err err = read_word(value, room, &raw);
    *flag = false;
    for (size_t i = 0; i < sizeof yes / sizeof yes[0] && err == GV_OK; i++) {
        *flag = *flag || gv_slice_equal_nocase(raw, gv_slice_text(yes[i]));
    }
    return err;
}

enum gv_err gv_loose_count(struct gv_json_value *value, uint32_t *count)
{
    struct gv_slice raw;
    uint64_t number = 0;
    uint8_t room[WORD_BYTES_MAX];
    enum gv_err err = read_word(value, room, &raw);
    *count = 0;
    if (err != GV_OK || raw.len == 0) {
        return err;
    }
    const uint8_t *point = memchr(raw.data, '.', raw.len);
    size_t len = point == NULL ? raw.len : (size_t)(point - raw.data);
    size_t zeros = len < raw.len ? len + 1 : len;
    while (zeros < raw.len && raw.data[zeros] == '0') {
        zeros += 1;
    }
    if (zeros == raw.len && gv_slice_to_u64(gv_slice_of(raw.data, len), &number)) {
        *count = number > UINT32_MAX ? UINT32_MAX : (uint32_t)number;
    }
    return GV_OK;
}

static enum gv_err on_any_flag(void *owner, struct gv_json_value *value)
{
    bool flag = false;
    enum gv_err err = gv_loose_flag(value, &flag);
    *(bool *)owner |= flag;
    return err;
}

enum gv_err gv_loose_flags(struct gv_json_value *value, bool *is_any)
{
    *is_any = false;
    return gv_json_kind(value) == GV_JSON_ARRAY ? gv_json_items(value, on_any_flag, is_any)
                                                : gv_loose_flag(value, is_any);
}
