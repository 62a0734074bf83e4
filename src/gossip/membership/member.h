/*
 * member.h - which of two records of a member is newer: the order of SWIM. Private to gossip.
 *
 * A higher incarnation wins; at equal incarnation alive < suspect < dead < left, and at equal
 * status a forgotten record wins. The order is total for one boot, so merging is commutative,
 * associative and idempotent.
 */
#ifndef GV_GOSSIP_MEMBER_H
#define GV_GOSSIP_MEMBER_H

#include "grapevine/gossip/engine.h"

/** Does `record` replace `known`? */
bool gv_member_supersedes(const struct gv_member *record, const struct gv_member *known);

/** Is it the record of a running node that is older than GV_OLDEST_PEER? */
bool gv_member_is_too_old(const struct gv_member *record);

#endif
