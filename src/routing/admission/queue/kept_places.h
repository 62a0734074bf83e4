/*
 * kept_places.h - remembers since when a request had waited when its client gave up, so that a
 * retry at any node gets the same place in the queue (queues.h).
 *
 * Private to routing. The caller holds the lock of the queues.
 */
#ifndef GV_ROUTING_KEPT_PLACES_H
#define GV_ROUTING_KEPT_PLACES_H

#include "routing/admission/queue/flows.h"

struct gv_kept_places {
    struct gv_map by_id;        /* owns the places */
    struct gv_list by_age;      /* all places, the next to expire first */
    struct gv_list unpublished; /* the places that this node has yet to send to the others */
};

void gv_kept_places_init(struct gv_kept_places *places);
void gv_kept_places_deinit(struct gv_kept_places *places);

/** The id of a request's place: a hash of its tenant, class and prompt, equal on all nodes. */
uint64_t gv_kept_places_id(const struct gv_queued *request);

/** Since when the request of this place has waited; 0: no place is kept for it. */
uint64_t gv_kept_places_since(const struct gv_kept_places *places, uint64_t id);

/** Keep a place, or mark it as used up if its `since_ms` is 0. `is_own`: the change comes from this
 * node, and must be published. */
void gv_kept_places_note(struct gv_kept_places *places, struct gv_notice_place change, bool is_own,
                         uint64_t wall_ms);

void gv_kept_places_expire(struct gv_kept_places *places, uint64_t wall_ms);

/** Fill `notice` with places that are not published yet. false: there are none. */
bool gv_kept_places_make_notice(struct gv_kept_places *places, struct gv_queue_notice *notice);

#endif
