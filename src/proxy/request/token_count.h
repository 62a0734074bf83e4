/*
 * token_count.h - asks the worker that continues an answer how many tokens it has so far.
 *
 * Events do not tell: vLLM merges tokens when it is busy or decodes speculatively, and llama.cpp
 * sends nothing for a part of a character. The limit on tokens and the token counts that the client
 * gets depend on the number. If the worker does not say it, each event counts as one token.
 *
 * One thread.
 */
#ifndef GV_PROXY_TOKEN_COUNT_H
#define GV_PROXY_TOKEN_COUNT_H

#include "proxy/request/request_internal.h"

/** The count has ended, and the requests to the workers are written anew if it has changed them.
 * `err`: GV_EREFUSED the answer must be cut; those of gv_sending_write(). */
typedef void (*gv_token_count_fn)(struct gv_request *request, enum gv_err err);

/** The workers of an attempt are chosen. true: a count is under way, and `on_counted` follows.
 * false: none is needed or possible. */
bool gv_token_count_start(struct gv_request *request, gv_token_count_fn on_counted);

/** Go on without a count that takes longer than --connect-timeout-secs. */
void gv_token_count_tick(struct gv_request *request, uint64_t now_ms);

#endif
