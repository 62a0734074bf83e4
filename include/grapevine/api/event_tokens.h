/*
 * event_tokens.h - estimates how many tokens the events of a stream carry beyond one each.
 *
 * With speculative decoding or --stream-interval an event has several tokens, and most streams end
 * without a token count. So the words of its events are counted. Pure.
 */
#ifndef GV_API_EVENT_TOKENS_H
#define GV_API_EVENT_TOKENS_H

#include "grapevine/api/api.h"

/* Zeroed memory is its start. */
struct gv_event_tokens {
    uint32_t event_count;
    uint32_t further; /* their tokens beyond one each */
};

/** The tokens in a server-sent `event` beyond its first. */
uint32_t gv_event_further_tokens(enum gv_api api, struct gv_slice event);

/** Count an event behind the first output. Parsing is too dear for every token, so until an event
 * has had several, only those are parsed whose number is a power of two. */
static inline void gv_event_tokens_add(struct gv_event_tokens *tokens, enum gv_api api,
                                       struct gv_slice event)
{
    uint32_t before = tokens->event_count++;
    if ((before & (before + 1)) == 0 || tokens->further > 0) {
        tokens->further += gv_event_further_tokens(api, event);
    }
}

#endif
