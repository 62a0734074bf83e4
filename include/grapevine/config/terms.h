/*
 * terms.h - the terms on which requests wait for room at a worker (routing/admission/queues.h), as
 * the operator has set them: weights, priority classes, longest waits and TTFT targets. The
 * same table has the groups of tenants that share cached prefixes.
 *
 * The functions read a configuration that is valid. Pure.
 */
#ifndef GV_CONFIG_TERMS_H
#define GV_CONFIG_TERMS_H

#include "grapevine/config/config.h"
#include "grapevine/routing/admission/queues.h"
#include "grapevine/routing/tenants/rate_limit.h"

/* Limit of queues: Items of --objective-class. Beyond: The configuration is refused. */
#define GV_TERMS_ITEMS_MAX  1024u
#define GV_TERMS_WEIGHT_MIN 0.001
/* Limit of queues: A weight in --tenant-weight. Beyond: The configuration is refused. */
#define GV_TERMS_WEIGHT_MAX 1000.0
/* Limit of queues, in seconds: A time in --tenant-max-wait-secs. Beyond: The configuration is
 * refused. */
#define GV_TERMS_WAIT_MAX_S 604800.0

struct gv_tenant_terms {
    char name[GV_TENANT_NAME_MAX];
    double weight;                        /* 0: none is given */
    enum gv_priority usual_class;         /* GV_PRIORITY_COUNT: none is given */
    enum gv_priority max_class;           /* GV_PRIORITY_COUNT: none is given */
    uint64_t max_wait_ms;                 /* 0: none is given */
    uint32_t ttft_target_ms;              /* 0: none is given */
    char cache_group[GV_TENANT_NAME_MAX]; /* "": none is given */
};

/** The class with this name, in any letter case; GV_PRIORITY_COUNT: there is none. */
enum gv_priority gv_terms_class(struct gv_slice name);

/** The class that --objective-class gives to `name`, or else gv_terms_class(). */
enum gv_priority gv_terms_objective(const struct gv_config *config, struct gv_slice name);

/** The highest class by --max-class, for the request of a tenant or of another client. */
enum gv_priority gv_terms_max_class(const struct gv_config *config, bool is_tenant);

/** The terms of a tenant, borrowed from `config`; NULL: none are given. */
const struct gv_tenant_terms *gv_terms_find(const struct gv_config *config, struct gv_slice name);

/** The group with which a tenant shares cached prefixes, borrowed from `config`; empty: none. */
struct gv_slice gv_terms_cache_group(const struct gv_config *config, struct gv_slice tenant);

/** Does --tenant-shared-ids give the stored item `id` to all tenants? */
bool gv_terms_shares_id(const struct gv_config *config, struct gv_slice id);

#endif
