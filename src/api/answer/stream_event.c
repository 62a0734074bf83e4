/* stream_event.c - see stream_event.h. */
#include "grapevine/api/stream_event.h"

#include "grapevine/api/sse.h"

bool gv_stream_event_read(enum gv_api api, struct gv_slice bytes, struct gv_stream_event *event)
{
    *event = (struct gv_stream_event){.json = gv_sse_data(bytes)};
    if (event->json.len > 0) {
        gv_api_get(api)->stream->read(event);
    }
    return event->json.len > 0;
}

bool gv_stream_event_has_end(enum gv_api api, struct gv_slice bytes)
{
    struct gv_slice end = gv_api_get(api)->stream->end;
    return bytes.len >= end.len && memcmp(bytes.data + bytes.len - end.len, end.data, end.len) == 0;
}

static bool begins_error(enum gv_api api, struct gv_slice bytes)
{
    struct gv_slice start = gv_api_get(api)->stream->error_start;
    return bytes.len >= start.len && memcmp(bytes.data, start.data, start.len) == 0;
}

size_t gv_stream_event_find_failure(enum gv_api api, struct gv_slice bytes)
{
    if (!gv_stream_event_has_end(api, bytes) && !begins_error(api, bytes)) {
        return SIZE_MAX; /* so it is with almost all reads */
    }
    struct gv_slice rest = bytes;
    struct gv_slice one;
    struct gv_stream_event event;
    while (gv_sse_next(&rest, &one)) {
        if (begins_error(api, one) && gv_stream_event_read(api, one, &event) &&
            event.verdict == GV_EVENT_FAILED) {
            return (size_t)(one.data - bytes.data);
        }
    }
    return SIZE_MAX;
}
