/*
 * seed_list.h - the addresses at which this node looks for its cluster, and when it dials them.
 *
 * Private to gossip.
 */
#ifndef GV_GOSSIP_SEED_LIST_H
#define GV_GOSSIP_SEED_LIST_H

#include "grapevine/gossip/engine.h"

struct gv_seed {
    struct gv_gossip_seed given;
    char node[GV_NODE_NAME_MAX]; /* who answered there last; "" nobody */
    uint64_t dial_at_ms, dialed_at_ms;
    uint64_t stranger_pause_ms; /* after a stranger has answered there; 0: none has */
    uint32_t tries;             /* counted up to the number of quick attempts */
    uint32_t own_answers;       /* how often in a row this node has reached itself there */
    /* An alias is not the address of the node that answered there. It may be a load balancer. */
    uint64_t alias_pause_ms; /* between attempts that nothing else asks for; 0: it is no alias */
    bool dialing, was_tried, has_led_to_member;
};

struct gv_seed_list {
    struct gv_seed *seeds; /* owned */
    uint32_t count;
    uint64_t due_ms; /* no attempt begins or times out before */
    bool is_given;   /* gv_gossip_seeds() was called */
};

void gv_seed_list_init(struct gv_gossip *gossip);
void gv_seed_list_deinit(struct gv_gossip *gossip);
void gv_seed_list_tick(struct gv_gossip *gossip);
uint64_t gv_seed_list_wake_at(const struct gv_gossip *gossip);

/** The seed with this address, or NULL. */
struct gv_seed *gv_seed_list_find(const struct gv_gossip *gossip, const struct gv_addr *addr);

/** An attempt to reach `addr` has ended. `hello`: of the node that answered; NULL: none did. */
void gv_seed_list_on_attempt_ended(struct gv_gossip *gossip, const struct gv_addr *addr,
                                   const struct gv_gossip_hello *hello);

/** It has ended because a stranger answered: the next one is put off. */
void gv_seed_list_on_stranger(struct gv_gossip *gossip, const struct gv_addr *addr);

/** Does no seed lead to another node, and is none to be expected? */
bool gv_seed_list_is_empty(const struct gv_gossip *gossip);

/** Has every seed been tried at least once? */
bool gv_seed_list_has_tried_all(const struct gv_gossip *gossip);

/** Do the seeds lead to no other address of its IP version now? */
bool gv_seed_list_is_only_address(const struct gv_gossip *gossip, const struct gv_seed *seed);

#endif
