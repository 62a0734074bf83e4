/* event_tokens.c - see event_tokens.h. */
#include "grapevine/api/event_tokens.h"

#include "grapevine/api/stream_event.h"

/* Scripts without spaces have about two characters of three bytes in a token. */
#define WIDE_TOKEN_BYTES 6u

static bool is_in_word(uint8_t byte)
{
    return (byte >= '0' && byte <= '9') || ((byte | 0x20) >= 'a' && (byte | 0x20) <= 'z');
}

/* Tokenizers split text before a space and behind a word, so no token spans such a boundary. `text`
 * is the inside of a JSON string. */
static uint32_t count_boundaries(struct gv_slice text)
{
    uint32_t count = 0, wide_bytes = 0;
    uint8_t last = ' ';
    for (size_t i = 0; i < text.len; i++) {
        uint8_t byte = text.data[i];
        bool is_unit = byte == '\\' && i + 1 < text.len && text.data[i + 1] == 'u';
        uint32_t width = is_unit ? 3 : byte >= 0x80;
        bool begins = width > 0     ? wide_bytes >= WIDE_TOKEN_BYTES
                      : byte == ' ' ? last != ' ' && last != '\\'
                                    : is_in_word(last) && !is_in_word(byte);
        count += begins;
        wide_bytes = (begins ? 0 : wide_bytes) + width;
        last = width > 0 ? 'a' : byte;
        i += is_unit ? 5 : byte == '\\';
    }
    return count;
}

uint32_t gv_event_further_tokens(enum gv_api api, struct gv_slice event)
{
    const struct gv_stream_format *format = gv_api_get(api)->stream;
    struct gv_stream_event read;
    if (format == NULL || format->may_repeat || !gv_stream_event_read(format, event, &read) ||
        (read.step != GV_STEP_NONE && read.step != GV_STEP_DELTA)) {
        return 0;
    }
    return count_boundaries(read.text) + count_boundaries(read.reasoning) +
           count_boundaries(read.call.arguments);
}
