/* pulls.c - see pulls.h. */
#include "grapevine/routing/placement/pulls.h"

#include "routing/estimation/load_table.h"

static bool add_contact(struct gv_load_table *load, uint32_t owner, uint32_t contact)
{
    _Atomic uint64_t *word = &cell_at(load, owner)->contacts[contact / 64 % CONTACT_WORDS];
    uint64_t bit = UINT64_C(1) << contact % 64;
    return (*word & bit) == 0 && (atomic_fetch_or(word, bit) & bit) == 0;
}

/* Returns whether the connection is new. It serves both directions, and ends with either engine. */
static bool note_connection(struct gv_load_table *load, uint32_t one, uint32_t other)
{
    bool is_new = add_contact(load, one, other);
    return add_contact(load, other, one) || is_new;
}

static bool take_trial(struct gv_load_table *load, uint32_t worker, uint64_t now_ms)
{
    _Atomic uint64_t *next = &load->stores.rows[gv_store_number(load, worker)].trial_at_ms;
    uint64_t at_ms = *next;
    return at_ms <= now_ms &&
           atomic_compare_exchange_strong(next, &at_ms, now_ms + GV_PULLS_TRIAL_MS);
}

static struct gv_kv_pull introduce(struct gv_load_table *load, const struct gv_registry_view *view,
                                   uint32_t worker)
{
    for (uint32_t i = 0; i < view->count && view->count <= GV_PULLS_INTRODUCED_MAX; i++) {
        GV_EACH_TARGET(&view->workers[i], peer)
        {
            if (peer->index != worker && peer->state == GV_WORKER_READY &&
                gv_store_number(load, peer->index) == gv_store_number(load, worker) &&
                gv_store_can_serve(load, peer->index) &&
                note_connection(load, worker, peer->index)) {
                return (struct gv_kv_pull){GV_PULL_INTRODUCTION, peer->index};
            }
        }
    }
    return (struct gv_kv_pull){.kind = GV_PULL_NONE};
}

struct gv_kv_pull gv_pulls_choose(const struct gv_placement *placement,
                                  const struct gv_registry_view *view,
                                  const struct gv_placement_query *query,
                                  struct gv_decision *decision)
{
    struct gv_load_table *load = placement->load;
    struct gv_transfer *transfer = &decision->transfer;
    uint32_t worker = decision->worker;
    /* Engines pull only whole blocks. */
    double least_bytes = gv_engine_cache_told(gv_load_cache(load, worker)).block_tokens *
                         gv_load_belief(load, worker).bytes_per_token;
    if ((double)transfer->bytes <= least_bytes || transfer->source == worker ||
        query->plan->skips_cache) {
        transfer->bytes = 0;
        return introduce(load, view, worker);
    }
    if (!gv_store_works(transfer->store) && !take_trial(load, worker, query->now_ms)) {
        transfer->bytes = 0;
        return (struct gv_kv_pull){.kind = GV_PULL_SKIPPED};
    }
    if (note_connection(load, worker, transfer->source)) {
        transfer->is_stored = false; /* It works only if another node has introduced them. */
    }
    return (struct gv_kv_pull){GV_PULL_PREFIX, transfer->source};
}
