/*
 * exemption.h - the conditions under which requests are exempt from waiting, and under which a
 * request that finds no worker may wait for one. queueing.c and explain.c share them, so that a dry
 * run agrees with a real request. Any thread.
 */
#ifndef GV_PROXY_EXEMPTION_H
#define GV_PROXY_EXEMPTION_H

#include "grapevine/proxy/proxy.h"

/* The reason shown for a request that waits because no worker is eligible. Logs, metrics and
 * `explain` use it like the names of enum gv_hold_reason. */
#define GV_AWAITS_WORKER "worker"
#define GV_AWAITS_WORKER_MEANING                                                                   \
    "no worker is eligible now, and an engine is paused, asleep, updating or scaling, or may be "  \
    "started"

/** Is admission control off, so that no request waits for room at a worker? */
static inline bool gv_exemption_covers_all(const struct gv_proxy_shared *shared)
{
    return shared->queues == NULL || shared->config->admission_off;
}

/** Do requests wait for a paused engine? RL frameworks pause the engines for each update of
 * weights, and go on sending requests. */
static inline bool gv_exemption_awaits_paused(const struct gv_proxy_shared *shared)
{
    return !gv_exemption_covers_all(shared) || shared->config->enable_rl;
}

/** Is an engine that could serve this leg paused, asleep, updating or scaling? */
bool gv_exemption_has_paused_engine(const struct gv_proxy_shared *shared,
                                    const struct gv_registry_view *view, const struct gv_plan *plan,
                                    uint32_t leg, uint64_t now_ms);

/** For how long a new request may wait until an engine is started for it: --worker-wait-secs if its
 * model is known, otherwise 0. */
uint64_t gv_exemption_start_wait_ms(const struct gv_proxy_shared *shared,
                                    const struct gv_registry_view *view,
                                    const struct gv_plan *plan);

#endif
