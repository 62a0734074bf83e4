/*
 * ranks.c - one health check for all data-parallel ranks of an engine. See health_check.h.
 *
 * The ranks of one engine are workers of their own, but one process answers for them. The first of
 * them by URL that does not drain is the leader: it sends the requests, and its results apply to
 * all. Ranks whose registrations differ in what matters to a health check are probed apart.
 */
#include "engines/health_check.h"

#include <string.h>

bool gv_ranks_are_siblings(const struct gv_worker *one, const struct gv_worker *other)
{
    return one->engine == other->engine && one->engine != one->index &&
           other->engine != other->index; /* the engine's own URL is no rank */
}

static bool share_registration(const struct gv_worker *one, const struct gv_worker *other)
{
    return gv_ranks_are_siblings(one, other) && one->pool == other->pool &&
           one->health.is_off == other->health.is_off &&
           strcmp(gv_worker_key(one), gv_worker_key(other)) == 0;
}

static bool learn_alike(const struct gv_health_check *one, const struct gv_health_check *other)
{
    return one->learns_models == other->learns_models &&
           one->learns_runtime == other->learns_runtime;
}

struct gv_health_check *gv_ranks_leader(struct gv_health_check *check)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    const struct gv_registry_view *view = check->probe->view;
    struct gv_health_check *leader = check;
    for (const struct gv_worker *at = worker; at != NULL && at > view->workers;) {
        at -= 1;
        if (!share_registration(at, worker)) {
            break;
        }
        struct gv_health_check *other = check->probe->by_index[at->index];
        if (at->state != GV_WORKER_DRAINING && other != NULL && learn_alike(check, other)) {
            leader = other;
        }
    }
    return leader;
}

/* The ranks behind the leader in the view. One that has a request of its own in progress is left
 * to that. */
static void apply_to_others(struct gv_health_check *check, gv_rank_fn apply, const char *text)
{
    struct gv_rank_range ranks = gv_health_check_ranks(check);
    if (ranks.own == NULL) {
        return; /* The worker has just been removed. */
    }
    for (const struct gv_worker *at = ranks.own + 1;
         at < ranks.end && share_registration(at, ranks.own); at++) {
        struct gv_health_check *other = check->probe->by_index[at->index];
        if (other != NULL && other->step == GV_HEALTH_CHECK_IDLE &&
            at->state != GV_WORKER_DRAINING && learn_alike(check, other)) {
            apply(other, check, text);
        }
    }
}

void gv_ranks_apply(struct gv_health_check *check, gv_rank_fn apply, const char *text)
{
    if (gv_ranks_leader(check) == check) {
        apply_to_others(check, apply, text);
    }
    apply(check, check, text);
}
