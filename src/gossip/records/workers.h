/*
 * workers.h - the workers' records: last writer wins, and every node passes on what is new to it.
 *
 * Private to gossip.
 */
#ifndef GV_GOSSIP_WORKERS_H
#define GV_GOSSIP_WORKERS_H

#include "gossip/codec.h"
#include "gossip/records/lww_register.h"

struct gv_peer_session;
struct gv_worker_table;

void gv_workers_init(struct gv_gossip *gossip);
void gv_workers_deinit(struct gv_gossip *gossip);

/** Send all records to one session. */
void gv_workers_send_all(struct gv_gossip *gossip, struct gv_peer_session *session);
void gv_workers_on_workers(struct gv_gossip *gossip, struct gv_peer_session *session,
                           const Mesh__Workers *workers);

/**
 * Was the record written from a node's list before that node had the state of the cluster? Such a
 * record lets health checks begin at once, and loses against any that the cluster has.
 */
bool gv_workers_is_provisional(const struct gv_gossip_worker *record);

/** Write a record of the table again as this node's, with a version above `above_ms`, too. */
void gv_workers_rewrite(struct gv_gossip *gossip, const struct gv_gossip_worker *record,
                        uint64_t above_ms);

/** Forget deleted records that are old enough. */
void gv_workers_expire(struct gv_gossip *gossip);

/** A hash over all records but the deleted ones that are old enough to be forgotten. */
uint64_t gv_workers_digest(const struct gv_gossip *gossip);

/** This node's clock was set back by `back_ms`: redate the records that it wrote in the future. */
void gv_workers_redate(struct gv_gossip *gossip, uint64_t back_ms);

/** Send all records of `table`, which is that of the workers or that of the rules. */
void gv_workers_send_table(struct gv_gossip *gossip, const struct gv_worker_table *table,
                           struct gv_peer_session *session);
/** Send one of its records along the tree, but not to `except`. */
void gv_workers_pass_on(struct gv_gossip *gossip, const struct gv_worker_table *table,
                        const struct gv_gossip_worker *record,
                        const struct gv_peer_session *except);

#endif
