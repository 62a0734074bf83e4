/*
 * listers.c - a copy of the worker lists of all live nodes, so that other threads can ask which
 * nodes list a worker.
 *
 * Only the mesh thread changes the copy, so it takes the lock only to write.
 */
#include "mesh/mesh_internal.h"

#include <string.h>

struct gv_lister {
    struct gv_lister *next; /* owned; by name */
    char node[GV_NODE_NAME_MAX];
    uint32_t count;
    uint64_t hashes[];
};

/* Unlike other handlers, it also gets this node's own record. */
void gv_mesh_on_worker_list(struct gv_mesh *mesh, const char *node,
                            const struct gv_node_record *record)
{
    const uint64_t *hashes = record->worker_list->hashes;
    uint32_t count = (uint32_t)record->worker_list->n_hashes;
    struct gv_lister **link = &mesh->listers.first;
    while (*link != NULL && strcmp((*link)->node, node) < 0) {
        link = &(*link)->next;
    }
    struct gv_lister *former = *link != NULL && strcmp((*link)->node, node) == 0 ? *link : NULL;
    struct gv_lister *rest = former != NULL ? former->next : *link;
    struct gv_lister *fresh =
        count > 0 ? gv_mem_new(GV_MEM_GOSSIP, sizeof *fresh + count * sizeof *hashes) : NULL;
    if (fresh != NULL) {
        fresh->next = rest;
        fresh->count = count;
        (void)gv_slice_copy_text(gv_slice_text(node), fresh->node, sizeof fresh->node);
        memcpy(fresh->hashes, hashes, count * sizeof *hashes);
    }
    gv_mutex_lock(&mesh->listers.lock);
    *link = fresh != NULL ? fresh : rest;
    gv_mutex_unlock(&mesh->listers.lock);
    gv_mem_free(GV_MEM_GOSSIP, former);
    mesh->listed_workers.has_new_list = true;
}

uint32_t gv_mesh_listers(struct gv_mesh *mesh, const char *url, char (*nodes)[GV_NODE_NAME_MAX],
                         uint32_t room)
{
    struct gv_worker_list_key key = gv_worker_list_key(gv_slice_text(url));
    uint32_t count = 0;
    gv_mutex_lock(&mesh->listers.lock);
    for (const struct gv_lister *at = mesh->listers.first; at != NULL; at = at->next) {
        if (gv_worker_list_search(at->hashes, at->count, key) < 0) {
            continue;
        }
        if (count < room) {
            memcpy(nodes[count], at->node, sizeof at->node);
        }
        count += 1;
    }
    gv_mutex_unlock(&mesh->listers.lock);
    return count;
}

bool gv_listers_has(const struct gv_mesh *mesh, const char *node, const char *url)
{
    const struct gv_lister *at = mesh->listers.first;
    while (at != NULL && strcmp(at->node, node) != 0) {
        at = at->next;
    }
    return at != NULL && gv_worker_list_search(at->hashes, at->count,
                                               gv_worker_list_key(gv_slice_text(url))) >= 0;
}

void gv_listers_init(struct gv_mesh *mesh)
{
    gv_mutex_init(&mesh->listers.lock);
}

void gv_listers_deinit(struct gv_mesh *mesh)
{
    while (mesh->listers.first != NULL) {
        struct gv_lister *first = mesh->listers.first;
        mesh->listers.first = first->next;
        gv_mem_free(GV_MEM_GOSSIP, first);
    }
    gv_mutex_deinit(&mesh->listers.lock);
}
