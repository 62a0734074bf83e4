/*
 * lockouts.h - names of models that a tenant cannot use, because their rules lead only to models
 * that its list lacks.
 *
 * That can be meant, as for another team's alias. It is a fault if the tenant could use the name
 * before a change of the rules, or asks for it. Any thread.
 */
#ifndef GV_PROXY_LOCKOUTS_H
#define GV_PROXY_LOCKOUTS_H

#include "grapevine/proxy/access/model_access.h"

/** Does a rule of `view` apply to `name`, and lead to no model of `list`? */
bool gv_lockout_holds(const struct gv_allowlist *list, const struct gv_registry_view *view,
                      const char *name);

/** Would the rules `next`, in place of those of `view`, take a name from a tenant with a list in
 * `config`, or its last fallback, while other callers keep it? Then `why` names the tenant, and
 * the model that its list needs. */
bool gv_lockout_would_follow(const struct gv_config *config, const struct gv_registry_view *view,
                             const struct gv_names *next, char why[GV_NAMES_WHY_BYTES]);

/* ---- the refusals of this process, for `vinectl doctor` ---- */

/* Limit of monitoring: Pairs of a tenant and a refused alias that a node remembers for `vinectl
 * doctor`. Beyond: The oldest is forgotten. */
#define GV_LOCKOUTS_MAX 64u
/* Limit of monitoring, in ms: The time for which it remembers one. Beyond: It is forgotten. */
#define GV_LOCKOUT_MEMORY_MS 600000u

struct gv_lockout {
    char tenant[GV_TENANT_NAME_MAX];
    char name[GV_WORKER_MODEL_MAX]; /* of the rule */
    uint64_t at_ms;
};

/** Remember that `tenant`, unless that is empty, has got 404 for a name to which `rule` applies. */
void gv_lockouts_add(struct gv_slice tenant, const struct gv_name_rule *rule, uint64_t now_ms);

/** Copy the refusals that are remembered; returns how many. */
uint32_t gv_lockouts_recent(uint64_t now_ms, struct gv_lockout recent[GV_LOCKOUTS_MAX]);

#endif
