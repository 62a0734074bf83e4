/* wanted_models.c - see wanted_models.h. Tickets are given out and taken in rising order. */
#include "grapevine/routing/workers/wanted_models.h"

#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include <stdatomic.h>

struct entry {
    uint64_t ticket;
    uint32_t hash;
    char name[GV_WORKER_MODEL_MAX];
};

struct gv_wanted_models {
    _Atomic bool is_open;
    /* By index: mark_of() the worker, which the next one with that index does not inherit; or 0. */
    _Atomic uint32_t without_resolver[GV_WORKERS_MAX];
    struct gv_mutex lock; /* guards the rest */
    uint64_t last_given, last_taken;
    uint32_t count;
    struct entry entries[GV_WANTED_MODELS_MAX];
};

struct gv_wanted_models *gv_wanted_models_new(void)
{
    struct gv_wanted_models *wanted = gv_mem_new(GV_MEM_REGISTRY, sizeof *wanted);
    if (wanted != NULL) {
        gv_mutex_init(&wanted->lock);
    }
    return wanted;
}

void gv_wanted_models_free(struct gv_wanted_models *wanted)
{
    if (wanted != NULL) {
        gv_mutex_deinit(&wanted->lock);
    }
    gv_mem_free(GV_MEM_REGISTRY, wanted);
}

void gv_wanted_models_set_open(struct gv_wanted_models *wanted, bool is_open)
{
    atomic_store_explicit(&wanted->is_open, is_open, memory_order_relaxed);
}

bool gv_wanted_models_is_open(const struct gv_wanted_models *wanted)
{
    return atomic_load_explicit(&wanted->is_open, memory_order_relaxed);
}

static uint32_t mark_of(const struct gv_worker *worker)
{
    return worker->url_hash | 1;
}

void gv_wanted_models_note_worker(struct gv_wanted_models *wanted, const struct gv_worker *worker,
                                  bool lacks_resolver)
{
    atomic_store(&wanted->without_resolver[worker->index], lacks_resolver ? mark_of(worker) : 0);
}

bool gv_wanted_models_lacks_resolver(const struct gv_wanted_models *wanted,
                                     const struct gv_worker *worker)
{
    return atomic_load(&wanted->without_resolver[worker->index]) == mark_of(worker);
}

uint64_t gv_wanted_models_add(struct gv_wanted_models *wanted, struct gv_slice name, bool is_urgent)
{
    if (name.len == 0 || name.len >= GV_WORKER_MODEL_MAX ||
        memchr(name.data, '\0', name.len) != NULL) {
        return 0;
    }
    uint32_t hash = gv_model_hash(name);
    uint64_t ticket = 0;
    gv_mutex_lock(&wanted->lock);
    for (uint32_t i = 0; i < wanted->count && ticket == 0; i++) {
        const struct entry *entry = &wanted->entries[i];
        ticket = entry->hash == hash && gv_slice_is(name, entry->name) ? entry->ticket : 0;
    }
    if (ticket == 0 && wanted->count < GV_WANTED_MODELS_MAX / (is_urgent ? 1U : 2U)) {
        struct entry *entry = &wanted->entries[wanted->count++];
        ticket = ++wanted->last_given;
        entry->ticket = ticket;
        entry->hash = hash;
        (void)gv_slice_copy_text(name, entry->name, sizeof entry->name);
    }
    gv_mutex_unlock(&wanted->lock);
    return ticket;
}

static struct entry *find(struct gv_wanted_models *wanted, uint64_t ticket)
{
    for (uint32_t i = 0; i < wanted->count; i++) {
        if (wanted->entries[i].ticket == ticket) {
            return &wanted->entries[i];
        }
    }
    return NULL;
}

uint64_t gv_wanted_models_take(struct gv_wanted_models *wanted, char name[GV_WORKER_MODEL_MAX])
{
    uint64_t ticket = 0;
    gv_mutex_lock(&wanted->lock);
    const struct entry *entry = find(wanted, wanted->last_taken + 1);
    if (entry != NULL) {
        ticket = ++wanted->last_taken;
        memcpy(name, entry->name, sizeof entry->name);
    }
    gv_mutex_unlock(&wanted->lock);
    return ticket;
}

void gv_wanted_models_settle(struct gv_wanted_models *wanted, uint64_t ticket)
{
    gv_mutex_lock(&wanted->lock);
    struct entry *entry = find(wanted, ticket);
    if (entry != NULL) {
        *entry = wanted->entries[--wanted->count];
    }
    gv_mutex_unlock(&wanted->lock);
}

bool gv_wanted_models_is_pending(struct gv_wanted_models *wanted, uint64_t ticket)
{
    gv_mutex_lock(&wanted->lock);
    bool is_pending = find(wanted, ticket) != NULL;
    gv_mutex_unlock(&wanted->lock);
    return is_pending;
}
