/* retry_standby.h - how the retry state machine (retry.h) remembers its standby. Pure. */
#ifndef GV_PROXY_RETRY_STANDBY_H
#define GV_PROXY_RETRY_STANDBY_H

#include "grapevine/proxy/retry.h"

/** Make the current attempt the standby. Its legs are no longer active, but are not cancelled. */
void gv_retry_keep_standby(struct gv_retry *retry);

/** Tell the caller to abort the standby, if there is one. */
static inline void gv_retry_drop_standby(struct gv_retry *retry, struct gv_retry_effects *effects)
{
    effects->drop_standby = effects->drop_standby || retry->has_standby;
    retry->has_standby = false;
}

#endif
