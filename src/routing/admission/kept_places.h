/*
 * kept_places.h - the places that requests have left unserved, at this node or at another: for
 * each, since when the request has waited. queues.h says what they are for.
 *
 * Private to routing. The caller holds the lock of the queues.
 */
#ifndef GV_ROUTING_KEPT_PLACES_H
#define GV_ROUTING_KEPT_PLACES_H

#include "routing/admission/flows.h"

struct gv_kept_places {
    struct gv_map by_id;   /* owns the places */
    struct gv_list by_age; /* all of them, the next to expire first */
    struct gv_list untold; /* those of which the other nodes have yet to hear */
};

void gv_kept_places_init(struct gv_kept_places *places);
void gv_kept_places_deinit(struct gv_kept_places *places);

/** The number of a request's place, which is the same on all nodes. */
uint64_t gv_kept_places_id(const struct gv_queued *request);

/** Since when the request of this place has waited; 0: no place is kept for it. */
uint64_t gv_kept_places_since(const struct gv_kept_places *places, uint64_t id);

/** Keep a place, or use it up. `is_own`: it has happened at this node, so the others are told. */
void gv_kept_places_note(struct gv_kept_places *places, struct gv_notice_place news, bool is_own,
                         uint64_t wall_ms);

void gv_kept_places_expire(struct gv_kept_places *places, uint64_t wall_ms);

/** Make a notice of places that are untold. false: there are none. */
bool gv_kept_places_make_notice(struct gv_kept_places *places, struct gv_queue_notice *notice);

#endif
