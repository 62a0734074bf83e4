/*
 * peer_poll.h - asks other clusters for their expected wait, and notices when one is cut off.
 *
 * An answer to a client's request would tell the wait only after that wait. So each node asks once
 * a second, with a GET that no engine sees. A peer that has sent nothing during a whole question
 * counts as silent (routing/health/activity.h): it gets no requests, and those that have no answer
 * from it yet come back. Other providers are never asked. One thread.
 */
#ifndef GV_PROXY_PEER_POLL_H
#define GV_PROXY_PEER_POLL_H

#include "proxy/proxy_internal.h"

/** Send the questions that are due, and that no other loop has sent. */
void gv_peer_poll_tick(struct gv_proxy *proxy, uint64_t now_ms);

#endif
