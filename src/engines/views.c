/*
 * views.c - the views of the registry through which the checks see their workers.
 *
 * A check that sets a state changes the registry. Former views (former_views.h) are kept until the
 * next response arrives, or the sweep reaches the next worker.
 */
#include "engines/health_check.h"

#include <string.h>

const struct gv_worker *gv_health_check_worker(struct gv_health_check *check)
{
    struct gv_probe *probe = check->probe;
    (void)gv_former_views_follow(&probe->former_views, probe->shared->registry, &probe->view);
    const struct gv_registry_view *view = probe->view;
    if (check->place < view->count && strcmp(view->workers[check->place].url, check->url) == 0) {
        return &view->workers[check->place];
    }
    const struct gv_worker *worker = gv_registry_find(view, gv_slice_text(check->url));
    check->place = worker != NULL ? (uint32_t)(worker - view->workers) : 0;
    return worker;
}

struct gv_rank_range gv_health_check_ranks(struct gv_health_check *check)
{
    const struct gv_worker *own = gv_health_check_worker(check);
    const struct gv_registry_view *view = check->probe->view;
    struct gv_rank_range ranks = {.first = own, .own = own, .end = own};
    if (own == NULL) {
        return ranks;
    }
    while (ranks.first > view->workers && gv_ranks_are_siblings(ranks.first - 1, own)) {
        ranks.first -= 1;
    }
    do {
        ranks.end += 1;
    } while (ranks.end < view->workers + view->count && gv_ranks_are_siblings(ranks.end, own));
    return ranks;
}

void gv_probe_release_former_views(void *owner)
{
    struct gv_probe *probe = owner;
    gv_former_views_release(&probe->former_views, probe->shared->registry);
}
