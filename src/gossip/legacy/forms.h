/*
 * forms.h - the translations of legacy.c. Private to legacy/.
 *
 * Each fills in `to`, which borrows from `from` and from the arena. What a message to an old node
 * has is within the limits of that node, which would otherwise close the session. false: `from` is
 * malformed, or out of memory.
 */
#ifndef GV_GOSSIP_LEGACY_FORMS_H
#define GV_GOSSIP_LEGACY_FORMS_H

#include "gossip/gossip_internal.h"

#include <legacy.pb-c.h>

/** Does this kind have an old form? */
static inline bool gv_legacy_knows(uint32_t kind)
{
    return kind >= GV_KIND_WORKER && kind <= GV_KIND_PROVIDER_PAUSE;
}

/* ---- shared_forms.c ---- */

bool gv_legacy_read_workers(const struct gv_gossip *gossip, struct gv_arena *arena,
                            const Legacy__Workers *from, Mesh__SharedRecords *to);
bool gv_legacy_read_settings(struct gv_arena *arena, const Legacy__Settings *from,
                             Mesh__SharedRecords *to);

/** `to` gets no body if no record has an old form. All records have one kind. */
bool gv_legacy_write_shared(struct gv_arena *arena, const Mesh__SharedRecords *from,
                            Legacy__Message *to);

/** What an old node with the shared records of this one would have in its digest. */
struct gv_legacy_hashes gv_legacy_hash(const struct gv_gossip *gossip);

/* ---- node_forms.c ---- */

bool gv_legacy_read_state(struct gv_arena *arena, const Legacy__NodeState *from,
                          Mesh__NodeState *to);
bool gv_legacy_write_state(struct gv_arena *arena, const Mesh__NodeState *from,
                           Legacy__NodeState *to);

#endif
