/* kept_places.c - see kept_places.h. */
#include "routing/admission/queue/kept_places.h"

struct place {
    struct gv_list age_link, unpublished_link;
    struct gv_notice_place change;
    uint64_t noted_ms;
};

static struct place *oldest(const struct gv_kept_places *places)
{
    return GV_CONTAINER(places->by_age.next, struct place, age_link);
}

static void drop(struct gv_kept_places *places, struct place *place)
{
    (void)gv_map_take(&places->by_id, gv_slice_of(&place->change.id, sizeof place->change.id));
    gv_list_remove(&place->age_link);
    gv_list_remove(&place->unpublished_link);
    gv_mem_free(GV_MEM_REQUEST, place);
}

void gv_kept_places_init(struct gv_kept_places *places)
{
    gv_map_init(&places->by_id, GV_MEM_REQUEST, GV_QUEUE_PLACES_MAX, NULL);
    gv_list_init(&places->by_age);
    gv_list_init(&places->unpublished);
}

void gv_kept_places_deinit(struct gv_kept_places *places)
{
    gv_map_deinit_with_values(&places->by_id, GV_MEM_REQUEST);
}

/* The class is part of the id. Otherwise a client could wait in a low class, and use that time to
 * go first in a high one. */
uint64_t gv_kept_places_id(const struct gv_queued *request)
{
    const uint64_t sender[2] = {request->sender.tenant, request->sender.priority};
    return gv_siphash(sender, gv_slice_of(&request->fingerprint, sizeof request->fingerprint));
}

uint64_t gv_kept_places_since(const struct gv_kept_places *places, uint64_t id)
{
    const struct place *place = gv_map_find(&places->by_id, gv_slice_of(&id, sizeof id));
    return place != NULL ? place->change.since_ms : 0;
}

void gv_kept_places_note(struct gv_kept_places *places, struct gv_notice_place change, bool is_own,
                         uint64_t wall_ms)
{
    struct gv_slice id = gv_slice_of(&change.id, sizeof change.id);
    struct place *place = gv_map_find(&places->by_id, id);
    if (place == NULL) {
        if (places->by_id.count == GV_QUEUE_PLACES_MAX) {
            drop(places, oldest(places));
        }
        place = gv_mem_new(GV_MEM_REQUEST, sizeof *place);
        if (place == NULL || gv_map_put(&places->by_id, id, place) != GV_OK) {
            gv_mem_free(GV_MEM_REQUEST, place);
            return;
        }
    }
    uint64_t before_ms = place->change.since_ms > 0 ? place->change.since_ms : wall_ms;
    place->change = (struct gv_notice_place){change.id, earlier(change.since_ms, before_ms)};
    place->noted_ms = wall_ms;
    gv_list_remove(&place->age_link);
    gv_list_add(&places->by_age, &place->age_link);
    if (is_own) {
        gv_list_remove(&place->unpublished_link);
        gv_list_add(&places->unpublished, &place->unpublished_link);
    }
}

void gv_kept_places_expire(struct gv_kept_places *places, uint64_t wall_ms)
{
    while (places->by_id.count > 0 &&
           apart(oldest(places)->noted_ms, wall_ms) >= GV_QUEUE_PLACE_MS) {
        drop(places, oldest(places));
    }
    gv_map_shrink(&places->by_id);
}

bool gv_kept_places_make_notice(struct gv_kept_places *places, struct gv_queue_notice *notice)
{
    if (gv_list_is_empty(&places->unpublished)) {
        return false;
    }
    *notice = (struct gv_queue_notice){.key = ""};
    while (notice->place_count < GV_NOTICE_PLACES_MAX && !gv_list_is_empty(&places->unpublished)) {
        struct place *place =
            GV_CONTAINER(places->unpublished.next, struct place, unpublished_link);
        notice->places[notice->place_count++] = place->change;
        gv_list_remove(&place->unpublished_link);
    }
    return true;
}
