/* cache_marker.c - see cache_marker.h. */
#include "api/request/cache_marker.h"
#include "api/slices.h"

#include "grapevine/http/splice.h"

#define NAME "\"cache_control\""

/* If a marker follows the brace or comma at `before`, return its end, and otherwise NULL. */
static const uint8_t *skip_marker(const uint8_t *before, const uint8_t *end)
{
    struct gv_slice rest = gv_slice_between(before, end);
    struct gv_slice name;
    struct gv_slice value;
    struct gv_slice type;
    rest.len = rest.len <= GV_CACHE_MARKER_BYTES_MAX ? rest.len : GV_CACHE_MARKER_BYTES_MAX + 1;
    if (!gv_splice_next_member(&rest, &name, &value)) {
        return NULL;
    }
    bool is_marker = gv_slice_is(value, "null") || (gv_splice_find(value, "type", &type) &&
                                                    gv_escape_equals(type, "\"ephemeral\""));
    return is_marker ? rest.data : NULL;
}

/* Return the first marker at or after `from`, with one adjacent comma. Without one, return an empty
 * slice at the end of `raw`. The scanner reads only where `start`, the first bytes of a marker, is
 * found. Text inside a string cannot match, because its quotes are escaped. */
static struct gv_slice find_marker(struct gv_slice raw, const uint8_t *from, struct gv_slice start)
{
    const uint8_t *end = raw.data + raw.len;
    for (const uint8_t *at = from; (at = gv_slice_find(gv_slice_between(at, end), start)) != NULL;
         at++) {
        if (!gv_escape_starts_with(gv_slice_between(at, end), NAME)) {
            continue;
        }
        const uint8_t *before = at > raw.data ? at - 1 : at;
        while (before > raw.data && *before <= ' ') {
            before -= 1;
        }
        const uint8_t *behind = skip_marker(before, end);
        if (behind == NULL) {
            continue;
        }
        if (*before == ',' && before >= from) {
            return gv_slice_between(before, behind);
        }
        while (behind < end && *behind <= ' ') {
            behind += 1;
        }
        return gv_slice_between(at, behind < end && *behind == ',' ? behind + 1 : behind);
    }
    return gv_slice_between(end, end);
}

size_t gv_cache_marker_normalise(struct gv_slice raw, uint8_t *out, size_t room)
{
    struct gv_slice start = gv_slice_text(gv_escape_hides(raw, NAME) ? "\"" : NAME);
    size_t len = 0;
    for (const uint8_t *from = raw.data; from < raw.data + raw.len;) {
        struct gv_slice marker = find_marker(raw, from, start);
        bool fits = len < room;
        len += gv_escape_normalise_value(gv_slice_between(from, marker.data),
                                         fits ? out + len : NULL, fits ? room - len : 0);
        from = marker.data + marker.len;
    }
    return len;
}
