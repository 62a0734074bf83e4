/* closed_streams.c - see closed_streams.h. */
#include "http/h2/closed_streams.h"

void gv_closed_streams_open(struct gv_closed_streams *streams, int32_t id)
{
    streams->last_id = id;
    streams->opened_count += 1;
}

void gv_closed_streams_add_early(struct gv_closed_streams *streams, int32_t id)
{
    int32_t *place = &streams->early[streams->next];
    streams->forgotten = *place > streams->forgotten ? *place : streams->forgotten;
    *place = id;
    streams->next = (streams->next + 1) % GV_CLOSED_STREAMS_MAX;
}

enum gv_closed_frame gv_closed_streams_judge(const struct gv_closed_streams *streams, int32_t id)
{
    if (id <= streams->forgotten) {
        return GV_CLOSED_FRAME_IGNORED;
    }
    for (uint32_t i = 0; i < GV_CLOSED_STREAMS_MAX; i++) {
        if (streams->early[i] == id) {
            return GV_CLOSED_FRAME_IGNORED;
        }
    }
    /* Clients use the odd numbers. If they were all used, this one was, too. */
    bool has_used_all = streams->opened_count == ((uint32_t)streams->last_id + 1) / 2;
    return has_used_all ? GV_CLOSED_FRAME_LATE : GV_CLOSED_FRAME_SKIPPED;
}
