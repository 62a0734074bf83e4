/*
 * billing_line.h - takes the line "x-anthropic-billing-header: ..." out of a system prompt.
 *
 * Claude Code begins its system prompt with that line, which is meant for Anthropic's service and
 * changes with every request. If an engine keeps it, the rest of the prompt never hits the prefix
 * cache. vLLM drops some forms of the line, llama.cpp replaces a part of it, and SGLang keeps it.
 * The router therefore removes it before it reads the prompt, so that every engine computes the
 * prompt by which the request was routed. Pure; any thread.
 */
#ifndef GV_API_BILLING_LINE_H
#define GV_API_BILLING_LINE_H

#include "grapevine/base/buf.h"

/** Does `path` belong to Anthropic's Messages API, whose bodies may have the billing line? */
static inline bool gv_billing_line_concerns(struct gv_slice path)
{
    static const char folder[] = "/v1/messages";
    return path.len >= sizeof folder - 1 && memcmp(path.data, folder, sizeof folder - 1) == 0;
}

/** Overwrite the billing line with spaces wherever it begins a text in "system" or in a system
 * message. A block or message without other text is blanked entirely. No other byte moves, and
 * valid JSON stays valid. */
void gv_billing_line_remove(struct gv_buf *body);

#endif
