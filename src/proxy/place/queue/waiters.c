/* waiters.c - see waiters.h. */
#include "grapevine/proxy/waiters.h"

#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"

struct gv_waiters {
    struct gv_mutex lock;
    struct gv_list lists[GV_PRIORITY_COUNT]; /* waiting requests by class, oldest first; borrowed */
    struct gv_footprint held[GV_PRIORITY_COUNT]; /* the resources that each class holds */
    struct gv_footprint freed; /* held by requests that were shed but have not left yet */
    uint64_t provisional_count;
};

static struct gv_footprint plus(struct gv_footprint a, struct gv_footprint b)
{
    return (struct gv_footprint){a.bytes + b.bytes, a.connections + b.connections};
}

/* Saturating subtraction: neither member falls below 0. */
static struct gv_footprint minus(struct gv_footprint a, struct gv_footprint b)
{
    return (struct gv_footprint){a.bytes > b.bytes ? a.bytes - b.bytes : 0,
                                 a.connections > b.connections ? a.connections - b.connections : 0};
}

static bool is_zero(struct gv_footprint footprint)
{
    return footprint.bytes == 0 && footprint.connections == 0;
}

static struct gv_waiters_entry *waiter_at(struct gv_list *link)
{
    return GV_CONTAINER(link, struct gv_waiters_entry, link);
}

enum gv_err gv_waiters_new(struct gv_waiters **waiters)
{
    struct gv_waiters *made = gv_mem_new(GV_MEM_GENERAL, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    gv_mutex_init(&made->lock);
    for (int i = 0; i < GV_PRIORITY_COUNT; i++) {
        gv_list_init(&made->lists[i]);
    }
    *waiters = made;
    return GV_OK;
}

void gv_waiters_free(struct gv_waiters *waiters)
{
    if (waiters != NULL) {
        gv_mutex_deinit(&waiters->lock);
        gv_mem_free(GV_MEM_GENERAL, waiters);
    }
}

/* ---- under the lock ---- */

/* The resources held by the waiting requests of class `highest` and of all less urgent classes. */
static struct gv_footprint held_from(const struct gv_waiters *waiters, int highest)
{
    struct gv_footprint sum = {0, 0};
    for (int i = highest; i < GV_PRIORITY_COUNT; i++) {
        sum = plus(sum, waiters->held[i]);
    }
    return sum;
}

static const struct gv_list *find_first(const struct gv_waiters *waiters)
{
    const struct gv_list *first = NULL;
    for (int i = 0; i < GV_PRIORITY_COUNT && first == NULL; i++) {
        first = gv_list_first(&waiters->lists[i]);
    }
    return first;
}

static void insert_by_age(struct gv_waiters *waiters, struct gv_waiters_entry *waiter)
{
    struct gv_list *list = &waiters->lists[waiter->priority];
    gv_list_remove(&waiter->link);
    struct gv_list *before = list->prev;
    while (before != list && waiter_at(before)->since_ms > waiter->since_ms) {
        before = before->prev;
    }
    gv_list_add(before->next, &waiter->link);
}

/* Shed requests, the newest of the lowest class first, until `need` is freed. `spared`, which may
 * be NULL, is never shed. Nor is an HTTP/2 stream if only connections are needed: it frees none. */
static void shed(struct gv_waiters *waiters, struct gv_footprint need, const struct gv_list *spared)
{
    for (int i = GV_PRIORITY_COUNT; i-- > 0;) {
        struct gv_list *list = &waiters->lists[i];
        for (struct gv_list *at = list->prev; at != list && !is_zero(need);) {
            struct gv_waiters_entry *waiter = waiter_at(at);
            at = at->prev;
            if (&waiter->link != spared && (need.bytes > 0 || waiter->holds.connections > 0)) {
                need = minus(need, waiter->holds);
                waiters->held[i] = minus(waiters->held[i], waiter->holds);
                waiters->freed = plus(waiters->freed, waiter->holds);
                gv_list_remove(&waiter->link);
                waiter->is_shed = true;
                waiter->on_shed(waiter);
            }
        }
    }
}

/* ---- requests and connections ---- */

bool gv_waiters_join(struct gv_waiters *waiters, struct gv_waiters_entry *waiter, uint64_t since_ms,
                     struct gv_footprint excess)
{
    gv_mutex_lock(&waiters->lock);
    bool joins = waiter->since_ms == 0;
    if (joins || (since_ms < waiter->since_ms && !waiter->is_shed)) {
        waiter->since_ms = since_ms;
        insert_by_age(waiters, waiter);
    }
    if (joins) {
        waiters->held[waiter->priority] = plus(waiters->held[waiter->priority], waiter->holds);
        /* Free the smaller of `need` and what the new request holds. Shedding that request is then
         * always enough, so no request ahead of it is shed. */
        struct gv_footprint need = minus(excess, waiters->freed);
        shed(waiters, minus(need, minus(need, waiter->holds)), find_first(waiters));
    }
    bool stays = !waiter->is_shed;
    gv_mutex_unlock(&waiters->lock);
    return stays;
}

void gv_waiters_leave(struct gv_waiters *waiters, struct gv_waiters_entry *waiter)
{
    if (waiter->since_ms == 0) {
        return;
    }
    gv_mutex_lock(&waiters->lock);
    struct gv_footprint *sum = waiter->is_shed ? &waiters->freed : &waiters->held[waiter->priority];
    *sum = minus(*sum, waiter->holds);
    gv_list_remove(&waiter->link);
    waiter->since_ms = 0;
    waiter->is_shed = false;
    gv_mutex_unlock(&waiters->lock);
}

bool gv_waiters_displace(struct gv_waiters *waiters, enum gv_priority priority,
                         struct gv_footprint need)
{
    gv_mutex_lock(&waiters->lock);
    need = minus(need, waiters->freed);
    bool is_met = is_zero(minus(need, held_from(waiters, (int)priority + 1)));
    if (is_met) {
        shed(waiters, need, NULL);
    }
    gv_mutex_unlock(&waiters->lock);
    return is_met;
}

bool gv_waiters_begin_provisional(struct gv_waiters *waiters)
{
    gv_mutex_lock(&waiters->lock);
    bool has_room = waiters->provisional_count < held_from(waiters, 0).connections;
    waiters->provisional_count += has_room;
    gv_mutex_unlock(&waiters->lock);
    return has_room;
}

void gv_waiters_end_provisional(struct gv_waiters *waiters)
{
    gv_mutex_lock(&waiters->lock);
    waiters->provisional_count -= 1;
    gv_mutex_unlock(&waiters->lock);
}
