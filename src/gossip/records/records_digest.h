/*
 * records_digest.h - the part that shared records have in the digest which operators compare.
 *
 * The hash is frozen: nodes of different releases must show the same digest for the same records,
 * or they would seem to disagree throughout an upgrade. It leaves out model rules. Anti-entropy has
 * its own hashes, in shared_store.h. Private to gossip.
 */
#ifndef GV_GOSSIP_RECORDS_DIGEST_H
#define GV_GOSSIP_RECORDS_DIGEST_H

#include "grapevine/gossip/engine.h"

/* The hash takes a walk over all records, so it is computed only after a change. */
struct gv_records_digest {
    uint64_t hash;
    uint64_t hashed_sum; /* gv_shared_hashes_sum() when it was computed */
};

uint64_t gv_records_digest_get(struct gv_gossip *gossip);

#endif
