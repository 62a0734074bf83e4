/* kv_follower.c - see kv_follower.h. */
#include "kvevents/kv_follower.h"

#define OPERATIONS_MAX 64
/* Without a message for so long, an engine is silent. A replay socket answers every second; an idle
 * publisher has nothing to tell. */
#define SILENT_REPLAY_MS    15000
#define SILENT_PUBLISHER_MS 600000

bool gv_kv_follower_is_silent(const struct gv_kv_follower *follower, uint64_t now_ms)
{
    const struct gv_kv_stream *stream = &follower->stream;
    uint64_t since_ms = stream->heard_at_ms != 0 ? stream->heard_at_ms : follower->opened_at_ms;
    return now_ms >=
           since_ms + (stream->address.replay_port != 0 ? SILENT_REPLAY_MS : SILENT_PUBLISHER_MS);
}

static struct gv_cache_events summarise(const struct gv_kv_follower *follower,
                                        struct gv_cache_told told, uint64_t now_ms)
{
    const struct gv_kv_stream *stream = &follower->stream;
    struct gv_cache_events events = {.state = GV_EVENTS_DECISIVE,
                                     .heard_at_ms = stream->heard_at_ms};
    /* Where the engine chooses among its ranks, the first is a sample of all. */
    uint32_t rank_count = told.rank_count > 1 ? told.rank_count : 1;
    for (enum gv_tier tier = GV_TIER_DEVICE; tier < GV_TIER_COUNT; tier++) {
        events.tokens[tier] = gv_kv_blocks_tokens(&stream->blocks, tier) * rank_count;
    }
    if (stream->counters.events == 0 || gv_kv_follower_is_silent(follower, now_ms)) {
        events.state = GV_EVENTS_SILENT;
    } else if (stream->blocks.farthest < told.farthest) {
        events.state = GV_EVENTS_PARTIAL;
    } else if (!gv_kv_blocks_watermark(&stream->blocks, &events.watermark) &&
               stream->is_incomplete) {
        events.state = GV_EVENTS_INCOMPLETE;
    }
    return events;
}

void gv_kv_follower_conclude(struct gv_kv_follower *follower,
                             const struct gv_kv_listener_options *node, uint64_t now_ms,
                             uint64_t wall_ms)
{
    struct gv_operation operations[OPERATIONS_MAX];
    struct gv_engine_cache *cache = gv_load_cache(node->load, follower->worker);
    if (follower->stream.emptied_wall_ms != 0) {
        gv_tries_note_emptied(node->tries, follower->worker, follower->stream.emptied_wall_ms,
                              wall_ms, operations);
        node->publish(node->owner, operations);
        follower->stream.emptied_wall_ms = 0;
    }
    struct gv_cache_events events = summarise(follower, gv_engine_cache_told(cache), now_ms);
    struct gv_load_report report;
    bool has_queue = gv_load_heard(node->load, follower->worker, &report) && report.waiting > 0;
    events.is_backlogged = gv_kv_backlog_note(&follower->backlog, has_queue, events.watermark,
                                              gv_stamp_from_wall_ms(wall_ms));
    if (events.watermark != 0 && !events.is_backlogged) {
        uint32_t count = gv_tries_evict(node->tries, follower->worker, events.watermark, wall_ms,
                                        operations, OPERATIONS_MAX);
        for (uint32_t i = 0; i < count; i++) {
            node->publish(node->owner, &operations[i]);
        }
    }
    gv_engine_cache_set_events(cache, &events);
}
