/*
 * event_tokens.h - estimates how many tokens the events of a stream carry beyond one each.
 *
 * With speculative decoding or --stream-interval an event has several tokens, and most streams end
 * without a token count. So the words of its events are counted. Pure.
 */
#ifndef GV_API_EVENT_TOKENS_H
#define GV_API_EVENT_TOKENS_H

#include "grapevine/api/api.h"

#define GV_EVENT_SAMPLE_INTERVAL 16u

/* Zeroed memory is its start. */
struct gv_event_tokens {
    uint32_t event_count;
    uint32_t further; /* their tokens beyond one each */
    uint32_t sampled; /* those of the latest sample */
};

/** The tokens in a server-sent `event` beyond its first. */
uint32_t gv_event_further_tokens(enum gv_api api, struct gv_slice event);

/** Count an event behind the first output. Parsing is too dear for every one, so a sample stands
 * for the ordinary output (`is_token`) up to the next. Samples are the events whose number is a
 * power of two, and regular ones too once an event has had several tokens. */
static inline void gv_event_tokens_add(struct gv_event_tokens *tokens, enum gv_api api,
                                       struct gv_slice event, bool is_token)
{
    uint32_t number = ++tokens->event_count;
    bool is_due = !is_token || number % GV_EVENT_SAMPLE_INTERVAL == 0;
    if ((number & (number - 1)) == 0 || (tokens->further > 0 && is_due)) {
        uint32_t further = gv_event_further_tokens(api, event);
        tokens->sampled = is_token ? further : tokens->sampled;
        tokens->further += further;
    } else {
        tokens->further += tokens->sampled;
    }
}

#endif
