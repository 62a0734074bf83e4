/*
 * rules.h - replication of the rules for model names, see grapevine/gossip/rules.h.
 *
 * Private to gossip.
 */
#ifndef GV_GOSSIP_RULES_H
#define GV_GOSSIP_RULES_H

#include "gossip/codec.h"
#include "grapevine/gossip/rules.h"

struct gv_peer_session;

void gv_rules_on_rules(struct gv_gossip *gossip, struct gv_peer_session *session,
                       const Mesh__Workers *message);

/** This node's clock was set back by `back_ms`: redate the rules that it wrote in the future. */
void gv_rules_redate(struct gv_gossip *gossip, uint64_t back_ms);

#endif
