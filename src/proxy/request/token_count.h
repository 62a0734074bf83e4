/*
 * token_count.h - asks the worker that continues an answer how many tokens it has so far.
 *
 * Events do not tell: vLLM merges tokens when it is busy or decodes speculatively, and llama.cpp
 * sends nothing for a part of a character. The limit on tokens and the token counts that the client
 * gets depend on the number. If the worker does not say it, each event counts as one token.
 *
 * Who may call: request.c. One thread.
 */
#ifndef GV_PROXY_TOKEN_COUNT_H
#define GV_PROXY_TOKEN_COUNT_H

#include "proxy/request/legs.h"

/** The workers of an attempt are chosen. true: a count is under way, and the legs are started when
 * it ends. false: none is needed or possible, and the caller starts them. */
bool gv_token_count_start(struct gv_request *request);

/** Go on without a count that takes longer than --connect-timeout-secs. */
void gv_token_count_tick(struct gv_request *request, uint64_t now_ms);

#endif
