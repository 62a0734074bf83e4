/*
 * quirk.h - what single clients need, so that they work through a node as they do at an engine.
 *
 * What suits one of them would harm others, or change what they rely on. So each quirk applies only
 * to the requests whose head shows that client. docs/agents.md lists them for users. Pure.
 */
#ifndef GV_API_QUIRK_H
#define GV_API_QUIRK_H

#include "grapevine/http/head.h"

enum gv_quirk {
    /* openai-go up to 3.40 takes the blank line behind a comment for an event, and fails on it. */
    GV_QUIRK_FAILS_ON_EMPTY_EVENT = 0,
    /* Claude Code drops the reasoning of an answer that names another model than it asked for. */
    GV_QUIRK_COMPARES_MODEL,
    /* Anthropic's SDKs read the id of a request from the header `request-id`. */
    GV_QUIRK_READS_REQUEST_ID,
    /* Vercel's AI SDK up to 6 retries an error event of Messages only if it tells of overload. */
    GV_QUIRK_RETRIES_ONLY_OVERLOAD
};

/** Does the client that has sent `head` have this quirk? */
bool gv_quirk_applies(enum gv_quirk quirk, const struct gv_head *head);

#endif
