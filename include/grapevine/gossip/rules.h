/*
 * rules.h - rules for model names as records of the cluster: the last writer of a name wins.
 *
 * They have the form of worker records, with the name in `url`, and share their table type and
 * codec. But they have their own table, field and digest, which 0.1.0 and 0.2.0 skip. The shell
 * decides what the other members mean. Deletions do not expire with time, since a node may bring
 * an old file at any time; the oldest of more than 4,096 are dropped.
 */
#ifndef GV_GOSSIP_PUBLIC_RULES_H
#define GV_GOSSIP_PUBLIC_RULES_H

#include "grapevine/gossip/engine.h"

/**
 * Write a rule, or its deletion. With version_ms 0, version and origin are set here; otherwise it
 * is a saved one, and a version in the future counts as now.
 * Errors: GV_ESTALE a newer one is known; GV_EINVAL, GV_EFULL, GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_gossip_put_rule(struct gv_gossip *gossip,
                                           const struct gv_gossip_worker *rule, struct gv_now now);

/** The rule or deletion of `name`, or NULL. Borrowed until a change. */
const struct gv_gossip_worker *gv_gossip_find_rule(const struct gv_gossip *gossip,
                                                   struct gv_slice name);

/** The first rule or deletion whose name is above `name`, or NULL. Borrowed until a change. */
const struct gv_gossip_worker *gv_gossip_next_rule(const struct gv_gossip *gossip,
                                                   struct gv_slice name);

/** Changes with every rule and deletion, and is equal on nodes that agree. Never 0. */
uint64_t gv_gossip_rules_digest(const struct gv_gossip *gossip);

#endif
