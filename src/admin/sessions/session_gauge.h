/*
 * session_gauge.h - this node's part of the metric gv_sessions, whose sum over all nodes counts
 * each session once.
 *
 * A scrape cannot ask other nodes. But all nodes know the latest turn that was sent of a session
 * (routing/sessions/sessions.h), so only the node that has sent it counts the session. A turn that
 * is still queued is known to its own node alone. That node counts the session as queued, and
 * subtracts it from the state in which the other node still has it. Service thread.
 */
#ifndef GV_ADMIN_SESSION_GAUGE_H
#define GV_ADMIN_SESSION_GAUGE_H

#include "grapevine/proxy/proxy.h"

/** This also copies the metrics of the session table. */
void gv_session_gauge_update(const struct gv_proxy_shared *shared);

#endif
