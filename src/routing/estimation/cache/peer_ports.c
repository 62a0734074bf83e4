/* peer_ports.c - finds engines that were given the same address for pulls; see store_table.h. */
#include "grapevine/base/mem.h"
#include "grapevine/routing/fingerprint.h"
#include "grapevine/routing/workers/loopback.h"
#include "routing/estimation/load_table.h"
#include <stdlib.h>

struct claim {
    uint64_t address; /* a hash of host and port */
    uint32_t worker;
};

static uint16_t port_of(struct gv_load_table *load, const struct gv_worker *target)
{
    return gv_engine_cache_told(gv_load_cache(load, target->index)).peer_port;
}

static uint64_t hash_address(const char *url, uint16_t port)
{
    struct gv_slice host = gv_url_host(url);
    return gv_fingerprint_rendezvous(
        port, gv_slice_is(host, "localhost") ? gv_slice_text("127.0.0.1") : host);
}

static int by_address(const void *a, const void *b)
{
    uint64_t left = ((const struct claim *)a)->address, right = ((const struct claim *)b)->address;
    return (left > right) - (left < right);
}

/* Write up to `room` claims, and return how many there are. An engine that is down has no claim,
 * since another may have replaced it. */
static uint32_t list_claims(struct gv_load_table *load, const struct gv_registry_view *view,
                            struct claim *claims, uint32_t room)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->state != GV_WORKER_READY && worker->state != GV_WORKER_DRAINING) {
            continue;
        }
        GV_EACH_TARGET(worker, target)
        {
            uint16_t port = port_of(load, target);
            if (port > 0 && count < room) {
                claims[count] = (struct claim){hash_address(worker->url, port), target->index};
            }
            count += port > 0;
        }
    }
    return count;
}

void gv_stores_check_peer_ports(struct gv_load_table *load, const struct gv_registry_view *view)
{
    uint32_t room = list_claims(load, view, nullptr, 0);
    struct claim *claims = room > 0 ? gv_mem_new(GV_MEM_REGISTRY, room * sizeof *claims) : nullptr;
    if (claims == nullptr) {
        return; /* the next estimate tries again */
    }
    uint32_t count = list_claims(load, view, claims, room);
    count = count < room ? count : room; /* a health check may have added one meanwhile */
    qsort(claims, count, sizeof *claims, by_address);
    for (uint32_t i = 0; i < count; i++) {
        cell_at(load, claims[i].worker)->shares_peer_port =
            (i > 0 && claims[i - 1].address == claims[i].address) ||
            (i + 1 < count && claims[i + 1].address == claims[i].address);
    }
    gv_mem_free(GV_MEM_REGISTRY, claims);
}

bool gv_store_can_serve(const struct gv_load_table *load, uint32_t worker)
{
    return load->stores.rows[gv_store_number(load, worker)].kind != GV_STORE_PEERS ||
           !load->cells[worker].shares_peer_port;
}
