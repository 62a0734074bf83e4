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
