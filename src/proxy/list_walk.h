/*
 * list_walk.h - visits the elements of a list in their order, a few at a time.
 *
 * Between two slices, elements may be added and removed, because the position is a link of its own
 * in the list. So nobody else may iterate over the list while a walk is under way. Pure.
 */
#ifndef GV_PROXY_LIST_WALK_H
#define GV_PROXY_LIST_WALK_H

#include "grapevine/base/list.h"

/* All zero: no walk is under way. */
struct gv_list_walk {
    struct gv_list *list;    /* borrowed; NULL: none is under way */
    struct gv_list position; /* in `list`, before the next element */
};

static inline void gv_list_walk_start(struct gv_list_walk *walk, struct gv_list *list)
{
    walk->list = list;
    gv_list_init(&walk->position);
    gv_list_add(list->next, &walk->position);
}

/** Take the position out of the list. Does nothing when no walk is under way. */
static inline void gv_list_walk_stop(struct gv_list_walk *walk)
{
    if (walk->list != NULL) {
        gv_list_remove(&walk->position);
        walk->list = NULL;
    }
}

/** The next element. NULL: there is none, and the walk has stopped. */
static inline struct gv_list *gv_list_walk_next(struct gv_list_walk *walk)
{
    struct gv_list *next = walk->position.next;
    if (next == walk->list) {
        gv_list_walk_stop(walk);
        return NULL;
    }
    gv_list_remove(&walk->position);
    gv_list_add(next->next, &walk->position);
    return next;
}

#endif
