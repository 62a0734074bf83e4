/* effort.c - see effort.h. */
#include "grapevine/api/effort.h"

#define SAMPLE_COUNT 16u
#define SAMPLE_BYTES 128u

/* Reads one byte more than the sample. Without branches, so that it becomes vector instructions. */
static uint8_t count_items(const uint8_t *sample)
{
    uint8_t count = 0;
    for (size_t i = 0; i < SAMPLE_BYTES; i++) {
        uint8_t first = sample[i];
        uint8_t second = sample[i + 1];
        int is_quote = (first != '\\') & (second == '"');
        int is_escape = (first == '\\') & (second == 'u');
        int ends_number = (first >= '0') & (first <= '9') & (second == ',');
        count = (uint8_t)(count + (is_quote | is_escape | ends_number));
    }
    return count;
}

bool gv_effort_is_low(struct gv_slice body)
{
    if (body.len <= 2 * GV_EFFORT_LOW_ITEMS) {
        return true;
    }
    if (body.len > GV_EFFORT_LOW_BYTES) {
        return false;
    }
    size_t stride = body.len / SAMPLE_COUNT;
    size_t count = 0;
    for (size_t i = 0; i < SAMPLE_COUNT; i++) {
        count += count_items(body.data + i * stride + stride / 2);
    }
    return count * stride / SAMPLE_BYTES <= GV_EFFORT_LOW_ITEMS;
}
