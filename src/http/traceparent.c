/* traceparent.c - see traceparent.h. A value is "version-trace id-span id-flags", all in hex. */
#include "grapevine/http/traceparent.h"

#include <inttypes.h>
#include <stdio.h>

#define VALUE_BYTES     (GV_TRACEPARENT_BYTES - 1)
#define VERSION_INVALID 0xff

/* Upper case is not allowed. */
static bool read_hex(const uint8_t **at, size_t digits, uint64_t *number)
{
    *number = 0;
    for (size_t i = 0; i < digits; i++) {
        uint8_t digit = *(*at)++;
        bool is_letter = digit >= 'a' && digit <= 'f';
        if (!is_letter && (digit < '0' || digit > '9')) {
            return false;
        }
        *number = *number << 4 | (uint64_t)(is_letter ? digit - 'a' + 10 : digit - '0');
    }
    return true;
}

static bool read_field(const uint8_t **at, size_t digits, uint64_t *number)
{
    return *(*at)++ == '-' && read_hex(at, digits, number);
}

bool gv_traceparent_parse(struct gv_slice value, struct gv_traceparent *parent)
{
    const uint8_t *at = value.data;
    struct gv_traceparent found;
    uint64_t version;
    uint64_t flags;
    if (value.len < VALUE_BYTES || !read_hex(&at, 2, &version) ||
        !read_field(&at, 16, &found.trace_id[0]) || !read_hex(&at, 16, &found.trace_id[1]) ||
        !read_field(&at, 16, &found.span_id) || !read_field(&at, 2, &flags)) {
        return false;
    }
    bool ends_well = value.len == VALUE_BYTES || (version > 0 && *at == '-');
    bool has_ids = (found.trace_id[0] | found.trace_id[1]) != 0 && found.span_id != 0;
    if (version == VERSION_INVALID || !ends_well || !has_ids) {
        return false;
    }
    found.flags = (uint8_t)(flags & (GV_TRACEPARENT_SAMPLED | GV_TRACEPARENT_RANDOM));
    *parent = found;
    return true;
}

bool gv_traceparent_find(const struct gv_head *head, struct gv_traceparent *parent)
{
    struct gv_slice value = gv_slice_of(NULL, 0);
    size_t count = 0;
    for (size_t i = 0; i < head->header_count; i++) {
        if (gv_slice_equal_nocase(head->headers[i].name, gv_slice_text("traceparent"))) {
            value = head->headers[i].value;
            count += 1;
        }
    }
    return count == 1 && gv_traceparent_parse(value, parent);
}

void gv_traceparent_format(const struct gv_traceparent *parent, char text[GV_TRACEPARENT_BYTES])
{
    (void)snprintf(text, GV_TRACEPARENT_BYTES,
                   "00-%016" PRIx64 "%016" PRIx64 "-%016" PRIx64 "-%02x", parent->trace_id[0],
                   parent->trace_id[1], parent->span_id, parent->flags);
}
