/*
 * flags.h - the workers that --worker-urls, --prefill and --decode name.
 */
#ifndef GV_ADMIN_DISCOVERY_FLAGS_H
#define GV_ADMIN_DISCOVERY_FLAGS_H

#include "grapevine/config/config.h"
#include "grapevine/routing/workers/worker.h"

#include <jansson.h>

/** A new object with bodies of POST /workers by canonical URL, names for SRV records included.
 * NULL: a URL cannot be read, which is logged, or there is no memory. */
json_t *gv_flags_list(const struct gv_config *config);

/** A new body for one worker of the flags. `bootstrap_port` is -1 if there is none. */
json_t *gv_flags_describe(const struct gv_config *config, const char *url, enum gv_pool pool,
                          int32_t bootstrap_port);

#endif
