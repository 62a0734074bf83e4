/* pairings.c - see pairings.h. */
#include "grapevine/routing/health/pairings.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include "grapevine/routing/workers/worker.h"
#include <stdatomic.h>

/* The failures between two groups. */
struct conflict {
    uint64_t groups[2]; /* in ascending order */
    uint64_t failed_at_ms;
    uint64_t avoided_until_ms; /* 0: they have not been avoided yet */
    uint32_t avoid_ms;         /* the length of the last avoidance */
    uint32_t failure_count;
};

struct gv_pairings {
    struct gv_mutex lock; /* guards all changes, and the conflicts */
    uint64_t label_count;
    uint32_t conflict_count;
    struct conflict conflicts[GV_PAIRINGS_CONFLICTS_MAX];
    _Atomic uint64_t avoids_until_ms; /* no conflict is avoided for longer */
    /* The group of each engine, from GV_WORKERS_MAX on; 0: it is alone, and its index is its group.
     */
    _Atomic uint64_t labels[GV_WORKERS_MAX];
};

struct gv_pairings *gv_pairings_new(void)
{
    struct gv_pairings *pairings = gv_mem_new(GV_MEM_REGISTRY, sizeof *pairings);
    if (pairings != NULL) {
        gv_mutex_init(&pairings->lock);
    }
    return pairings;
}

void gv_pairings_free(struct gv_pairings *pairings)
{
    if (pairings != NULL) {
        gv_mutex_deinit(&pairings->lock);
        gv_mem_free(GV_MEM_REGISTRY, pairings);
    }
}

/* ---- groups ---- */

static uint64_t group_of(const struct gv_pairings *pairings, uint32_t engine)
{
    GV_ASSERT(engine < GV_WORKERS_MAX);
    uint64_t label = atomic_load_explicit(&pairings->labels[engine], memory_order_relaxed);
    return label != 0 ? label : engine;
}

/* Give all engines of `group` this label. */
static void relabel(struct gv_pairings *pairings, uint64_t group, uint64_t label)
{
    uint32_t first = group < GV_WORKERS_MAX ? (uint32_t)group : 0;
    uint32_t end = group < GV_WORKERS_MAX ? first + 1 : GV_WORKERS_MAX;
    for (uint32_t engine = first; engine < end; engine++) {
        if (group_of(pairings, engine) == group) {
            atomic_store_explicit(&pairings->labels[engine], label, memory_order_relaxed);
        }
    }
}

/* ---- conflicts; the lock is held ---- */

static struct conflict conflict_between(uint64_t one, uint64_t other)
{
    return (struct conflict){.groups = {one < other ? one : other, one < other ? other : one}};
}

static struct conflict *find_conflict(struct gv_pairings *pairings, uint64_t one, uint64_t other)
{
    struct conflict wanted = conflict_between(one, other);
    for (uint32_t i = 0; i < pairings->conflict_count; i++) {
        struct conflict *conflict = &pairings->conflicts[i];
        if (conflict->groups[0] == wanted.groups[0] && conflict->groups[1] == wanted.groups[1]) {
            return conflict;
        }
    }
    return NULL;
}

static struct conflict *open_conflict(struct gv_pairings *pairings, uint64_t one, uint64_t other)
{
    struct conflict *conflict = find_conflict(pairings, one, other);
    if (conflict != NULL) {
        return conflict;
    }
    if (pairings->conflict_count < GV_PAIRINGS_CONFLICTS_MAX) {
        conflict = &pairings->conflicts[pairings->conflict_count++];
    } else {
        conflict = &pairings->conflicts[0];
        for (uint32_t i = 1; i < GV_PAIRINGS_CONFLICTS_MAX; i++) {
            if (pairings->conflicts[i].failed_at_ms < conflict->failed_at_ms) {
                conflict = &pairings->conflicts[i];
            }
        }
    }
    *conflict = conflict_between(one, other);
    return conflict;
}

/* Remove one conflict of `group`, and copy it to `*taken`. false: it has none. */
static bool take_conflict(struct gv_pairings *pairings, uint64_t group, struct conflict *taken)
{
    for (uint32_t i = 0; i < pairings->conflict_count; i++) {
        struct conflict *conflict = &pairings->conflicts[i];
        if (conflict->groups[0] == group || conflict->groups[1] == group) {
            *taken = *conflict;
            *conflict = pairings->conflicts[--pairings->conflict_count];
            return true;
        }
    }
    return false;
}

static void forget_conflicts(struct gv_pairings *pairings, uint64_t group)
{
    struct conflict taken;
    while (take_conflict(pairings, group, &taken)) {
    }
}

/* Move the engines and the conflicts of `group` to `label`. */
static void merge(struct gv_pairings *pairings, uint64_t group, uint64_t label)
{
    struct conflict old;
    while (take_conflict(pairings, group, &old)) {
        uint64_t third = old.groups[0] == group ? old.groups[1] : old.groups[0];
        if (third == label) {
            continue;
        }
        struct conflict *sum = open_conflict(pairings, label, third);
        sum->failure_count += old.failure_count;
        sum->failed_at_ms =
            old.failed_at_ms > sum->failed_at_ms ? old.failed_at_ms : sum->failed_at_ms;
        if (old.avoided_until_ms > sum->avoided_until_ms) {
            sum->avoided_until_ms = old.avoided_until_ms;
            sum->avoid_ms = old.avoid_ms;
        }
    }
    relabel(pairings, group, label);
}

/* ---- what handovers show ---- */

void gv_pairings_reset(struct gv_pairings *pairings, uint32_t engine)
{
    GV_ASSERT(engine < GV_WORKERS_MAX);
    gv_mutex_lock(&pairings->lock);
    if (group_of(pairings, engine) != engine) { /* most pages of the labels are never written */
        atomic_store_explicit(&pairings->labels[engine], 0, memory_order_relaxed);
    }
    forget_conflicts(pairings, engine);
    gv_mutex_unlock(&pairings->lock);
}

void gv_pairings_note_success(struct gv_pairings *pairings, uint32_t prefill, uint32_t decode)
{
    if (group_of(pairings, prefill) == group_of(pairings, decode)) {
        return;
    }
    gv_mutex_lock(&pairings->lock);
    struct conflict both =
        conflict_between(group_of(pairings, prefill), group_of(pairings, decode));
    uint64_t label = both.groups[1];
    if (label < GV_WORKERS_MAX) {
        label = GV_WORKERS_MAX + pairings->label_count++;
        merge(pairings, both.groups[1], label);
    }
    if (both.groups[0] != label) {
        merge(pairings, both.groups[0], label);
    }
    gv_mutex_unlock(&pairings->lock);
}

uint32_t gv_pairings_note_failure(struct gv_pairings *pairings, uint32_t prefill, uint32_t decode,
                                  uint64_t now_ms)
{
    uint32_t avoid_ms = 0;
    gv_mutex_lock(&pairings->lock);
    uint64_t group = group_of(pairings, prefill);
    if (group == group_of(pairings, decode)) {
        forget_conflicts(pairings, group);
        relabel(pairings, group, 0);
    }
    struct conflict *conflict =
        open_conflict(pairings, group_of(pairings, prefill), group_of(pairings, decode));
    conflict->failed_at_ms = now_ms;
    conflict->failure_count += conflict->failure_count < GV_PAIRINGS_FAILURES ? 1 : 0;
    if (conflict->failure_count >= GV_PAIRINGS_FAILURES && now_ms >= conflict->avoided_until_ms) {
        avoid_ms = conflict->avoid_ms > 0 ? 2 * conflict->avoid_ms : GV_PAIRINGS_AVOID_MS;
        avoid_ms = avoid_ms < GV_PAIRINGS_AVOID_MAX_MS ? avoid_ms : GV_PAIRINGS_AVOID_MAX_MS;
        conflict->avoid_ms = avoid_ms;
        conflict->avoided_until_ms = now_ms + avoid_ms;
        if (!gv_pairings_avoids_any(pairings, conflict->avoided_until_ms)) {
            atomic_store_explicit(&pairings->avoids_until_ms, conflict->avoided_until_ms,
                                  memory_order_relaxed);
        }
    }
    gv_mutex_unlock(&pairings->lock);
    return avoid_ms;
}

bool gv_pairings_is_proven(const struct gv_pairings *pairings, uint32_t engine)
{
    return group_of(pairings, engine) != engine;
}

bool gv_pairings_avoids_any(const struct gv_pairings *pairings, uint64_t now_ms)
{
    return now_ms < atomic_load_explicit(&pairings->avoids_until_ms, memory_order_relaxed);
}

enum gv_pairing gv_pairings_judge(struct gv_pairings *pairings, uint32_t one, uint32_t other,
                                  uint64_t now_ms)
{
    if (group_of(pairings, one) == group_of(pairings, other)) {
        return GV_PAIRING_PROVEN;
    }
    gv_mutex_lock(&pairings->lock);
    const struct conflict *conflict =
        find_conflict(pairings, group_of(pairings, one), group_of(pairings, other));
    enum gv_pairing pairing = conflict == NULL                      ? GV_PAIRING_UNKNOWN
                              : now_ms < conflict->avoided_until_ms ? GV_PAIRING_AVOIDED
                                                                    : GV_PAIRING_DOUBTED;
    gv_mutex_unlock(&pairings->lock);
    return pairing;
}
