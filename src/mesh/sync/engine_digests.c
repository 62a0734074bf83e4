/*
 * engine_digests.c - tells the other nodes that an engine has changed.
 *
 * A node publishes an ENGINE_DIGEST record when it finds an engine's data-parallel ranks changed,
 * or one of them lost or back. While nodes take turns at health checks, it also does so for other
 * facts. A node that sees the engine differently then asks it at once, before its own requests
 * fail.
 */
#include "grapevine/routing/health/outlier.h"
#include "mesh/mesh_internal.h"

#define LOST_BYTES 64 /* a bit for each rank that an engine may have */

static void write_ranks(const struct gv_mesh *mesh, const struct gv_worker *worker,
                        Mesh__EngineDigest *digest, uint8_t lost[static LOST_BYTES])
{
    int32_t first = gv_worker_url_rank(gv_worker_first_target(worker)->url);
    if (first < 0) {
        return;
    }
    digest->first_rank = (uint32_t)first;
    digest->lost_ranks.data = lost;
    GV_EACH_TARGET(worker, target)
    {
        uint32_t place = digest->rank_count++;
        if (place / 8 < LOST_BYTES && gv_outlier_get(mesh->options.load, target->index).is_lost) {
            lost[place / 8] |= (uint8_t)(1U << place % 8);
            digest->lost_ranks.len = place / 8 + 1;
        }
    }
}

static bool serves_there(const Mesh__EngineDigest *digest, uint32_t rank)
{
    const struct gv_rank_numbers numbers = {digest->first_rank, digest->rank_count};
    uint32_t place = rank - numbers.first;
    return gv_rank_numbers_have(numbers, rank) &&
           (place / 8 >= digest->lost_ranks.len ||
            (digest->lost_ranks.data[place / 8] & 1U << place % 8) == 0);
}

static void compare_ranks(struct gv_mesh *mesh, const struct gv_worker *worker,
                          const Mesh__EngineDigest *digest)
{
    struct gv_load_table *load = mesh->options.load;
    if (digest->rank_count == 0) {
        return;
    }
    if (worker->engine == worker->index && digest->rank_count > worker->rank_count) {
        gv_load_suspect(load, worker->index);
    }
    GV_EACH_TARGET(worker, target)
    {
        int32_t rank = gv_worker_url_rank(target->url);
        if (rank >= 0 &&
            serves_there(digest, (uint32_t)rank) == gv_outlier_get(load, target->index).is_lost) {
            (void)gv_outlier_request_probe(load, target->index);
        }
    }
}

void gv_engine_digests_publish(struct gv_mesh *mesh, const char *url)
{
    const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
    const struct gv_worker *worker = gv_registry_find(view, gv_slice_text(url));
    Mesh__EngineDigest value = MESH__ENGINE_DIGEST__INIT;
    uint8_t lost[LOST_BYTES] = {};
    if (worker != NULL && !gv_mesh_is_removed(worker)) {
        value.digest = gv_turns_digest(worker);
        write_ranks(mesh, worker, &value, lost);
    }
    gv_registry_release(mesh->options.registry, view);
    struct gv_node_record record = {
        .kind = GV_KIND_ENGINE_DIGEST, .key = gv_slice_text(url), .engine_digest = &value};
    gv_gossip_put_own(mesh->gossip, &record, gv_mesh_now());
}

void gv_mesh_on_engine_digest(struct gv_mesh *mesh, const char *node,
                              const struct gv_node_record *record)
{
    (void)node;
    uint32_t digest = record->engine_digest->digest;
    const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
    const struct gv_worker *worker = gv_registry_find(view, record->key);
    if (digest != 0 && worker != NULL) {
        if (worker->state == GV_WORKER_READY && digest != gv_turns_digest(worker)) {
            gv_load_suspect(mesh->options.load, worker->index);
        }
        compare_ranks(mesh, worker, record->engine_digest);
    }
    gv_registry_release(mesh->options.registry, view);
}
