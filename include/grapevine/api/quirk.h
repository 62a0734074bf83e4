/*
 * quirk.h - workarounds for particular clients and SDKs.
 *
 * A workaround for one client could break others, so each applies only to requests whose path and
 * headers identify that client. docs/serve/coding-agents.md lists them for users. Pure.
 */
#ifndef GV_API_QUIRK_H
#define GV_API_QUIRK_H

#include "grapevine/http/head.h"

enum gv_quirk {
    /* openai-go up to 3.40 fails on the blank line after an SSE comment, which it takes for an
     * event. */
    GV_QUIRK_FAILS_ON_EMPTY_EVENT = 0,
    /* Programs that use a bare HTTP library parse streams themselves, and many know no comments.
     * The benchmarks of SGLang and vLLM, which use aiohttp, count such a request as failed. */
    GV_QUIRK_FAILS_ON_COMMENT,
    /* Claude Code drops the reasoning of an answer that names another model than it asked for. */
    GV_QUIRK_COMPARES_MODEL,
    /* Anthropic's SDKs read the id of a request from the header `request-id`. */
    GV_QUIRK_READS_REQUEST_ID,
    /* The timeout that the SDKs for Go and the JVM state covers a whole stream. That of the SDKs
     * for TypeScript ends with the response head, and in Python every byte resets it. */
    GV_QUIRK_TIMES_WHOLE_STREAM,
    /* Vercel's AI SDK up to 6 retries after a Messages error event only if it reports overload. */
    GV_QUIRK_RETRIES_ONLY_OVERLOAD
};

/** Does the client that has sent `head` have this quirk? */
bool gv_quirk_applies(enum gv_quirk quirk, const struct gv_head *head);

#endif
