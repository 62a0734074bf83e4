/*
 * event_pattern.h - recognises an event that differs from an earlier one only in its text, by
 * comparing the bytes around that text. Nearly every token's event does, and the comparison is much
 * faster than parsing its JSON.
 *
 * If events have sequence numbers, the pattern holds the number that is expected next. Pure.
 */
#ifndef GV_API_EVENT_PATTERN_H
#define GV_API_EVENT_PATTERN_H

#include "grapevine/api/stream_event.h"

struct gv_event_pattern {
    struct gv_buf bytes; /* owned: the earlier event with its text cut out; empty: no pattern */
    size_t text_at;      /* offset in `bytes` where the text was cut out */
    size_t number_end;   /* offset in `bytes` just after the sequence number; 0: it has none */
    bool is_reasoning;
};

/** Make `event`, parsed from `bytes`, the new pattern if it has only text or only reasoning. */
void gv_event_pattern_learn(struct gv_event_pattern *pattern, struct gv_slice bytes,
                            const struct gv_stream_event *event);

/** If `bytes` match the pattern, set `*text` to their text (still escaped), advance the expected
 * sequence number, and return true. */
bool gv_event_pattern_take(struct gv_event_pattern *pattern, struct gv_slice bytes,
                           struct gv_slice *text);

#endif
