/* turn_note.c - see turn_note.h. */
#include "routing/sessions/turn_note.h"

#include "grapevine/base/assert.h"
#include <string.h>

#define HASH_BYTES   4u
#define VARINT_BYTES 5u
#define MORE         0x80u /* another byte of the varint follows */
#define STATE_BYTES  4u    /* of a varint with the 23 bits of GV_NOTE_STATE */

static_assert(1 + GV_NOTE_STATE * HASH_BYTES + STATE_BYTES + VARINT_BYTES + 1 <=
                  GV_MARKS_NOTE_BYTES,
              "the longest note fits");
static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "hashes are copied as they are");

void gv_turn_note_encode(const uint32_t fields[GV_NOTE_FIELD_COUNT], uint8_t rejections,
                         struct gv_marks *marks)
{
    GV_ASSERT(fields[GV_NOTE_STATE] >> 7 * STATE_BYTES == 0);
    uint32_t first = GV_NOTE_VERSION << GV_NOTE_FIELD_COUNT;
    uint8_t *at = marks->note + 1;
    for (uint32_t i = 0; i < GV_NOTE_FIELD_COUNT; i++) {
        uint32_t value = fields[i];
        if (value == 0) {
            continue;
        }
        first |= 1U << i;
        if (i < GV_NOTE_STATE) {
            memcpy(at, &value, HASH_BYTES);
            at += HASH_BYTES;
            continue;
        }
        for (; value >= MORE; value /= MORE) {
            *at++ = (uint8_t)(value | MORE);
        }
        *at++ = (uint8_t)value;
    }
    if (rejections != 0) {
        *at++ = rejections;
    }
    marks->note[0] = (uint8_t)first;
    marks->note_bytes = (uint8_t)(at - marks->note);
}

static bool read_hash(const struct gv_marks *marks, uint32_t *at, uint32_t *value)
{
    if (*at + HASH_BYTES > marks->note_bytes) {
        return false;
    }
    memcpy(value, marks->note + *at, HASH_BYTES);
    *at += HASH_BYTES;
    return true;
}

static bool read_varint(const struct gv_marks *marks, uint32_t *at, uint32_t *value)
{
    for (uint32_t i = 0; i < VARINT_BYTES && *at < marks->note_bytes; i++) {
        uint32_t byte = marks->note[(*at)++];
        *value |= byte % MORE << 7 * i;
        if (byte < MORE) {
            return true;
        }
    }
    return false;
}

bool gv_turn_note_decode(const struct gv_marks *marks, uint32_t fields[GV_NOTE_FIELD_COUNT],
                         uint8_t *rejections)
{
    bool is_good =
        marks->note_bytes > 0 && marks->note[0] >> GV_NOTE_FIELD_COUNT == GV_NOTE_VERSION;
    uint32_t at = 1;
    for (uint32_t i = 0; is_good && i < GV_NOTE_FIELD_COUNT; i++) {
        fields[i] = 0;
        if ((marks->note[0] >> i & 1) != 0) {
            is_good = i < GV_NOTE_STATE ? read_hash(marks, &at, &fields[i])
                                        : read_varint(marks, &at, &fields[i]);
        }
    }
    *rejections = is_good && at < marks->note_bytes ? marks->note[at] : 0;
    return is_good;
}
