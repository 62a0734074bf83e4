/*
 * views.c - the views of the registry through which the checks see their workers.
 *
 * Any thread may change the registry at any time, and so does a check that sets a state. Looking up
 * a worker then moves on to the new view, while functions further up the stack still hold workers
 * of the former one. So a replaced view is kept until no such function can be running: until the
 * next response arrives, or the sweep reaches the next worker.
 */
#include "engines/health_check.h"

#include <string.h>

/* Without memory to keep the former view, the checks go on with that one. */
static void follow_registry(struct gv_probe *probe)
{
    struct gv_registry *registry = probe->shared->registry;
    if (probe->view->version != gv_registry_version(registry) &&
        gv_buf_append(&probe->replaced_views, gv_slice_of(&probe->view, sizeof probe->view)) ==
            GV_OK) {
        probe->view = gv_registry_acquire(registry);
    }
}

const struct gv_worker *gv_health_check_worker(struct gv_health_check *check)
{
    follow_registry(check->probe);
    const struct gv_registry_view *view = check->probe->view;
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

void gv_probe_release_replaced_views(void *owner)
{
    struct gv_probe *probe = owner;
    struct gv_slice replaced = gv_buf_slice(&probe->replaced_views);
    for (size_t at = 0; at < replaced.len; at += sizeof probe->view) {
        const struct gv_registry_view *view;
        memcpy(&view, replaced.data + at, sizeof view);
        gv_registry_release(probe->shared->registry, view);
    }
    gv_buf_clear(&probe->replaced_views);
}
