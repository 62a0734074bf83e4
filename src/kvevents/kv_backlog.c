/* kv_backlog.c - see kv_backlog.h. */
#include "kvevents/kv_backlog.h"

bool gv_kv_backlog_note(struct gv_kv_backlog *backlog, bool has_queue, uint32_t watermark,
                        uint32_t now_s)
{
    if (!has_queue || backlog->began_at_s == 0) {
        backlog->began_at_s = has_queue ? now_s : 0;
    }
    int64_t cached_s = (int64_t)now_s - watermark;
    if (has_queue && (int64_t)now_s - backlog->began_at_s >= cached_s / GV_KV_BACKLOG_PART) {
        backlog->long_at_s = now_s;
    }
    return watermark != 0 && backlog->long_at_s >= watermark;
}
