/*
 * apply.c - the store of the engine: applies operations, settings and members that arrive, hands
 * records to their handlers, and reads the tries for anti-entropy and for snapshots.
 */
#include "grapevine/routing/fingerprint.h"
#include "mesh/mesh_internal.h"
#include "mesh/sync/queue_sync.h"

#include <string.h>

/* ---- operations --------------------------------------------------------------------------------
 */

static void apply(void *owner, const struct gv_gossip_operation *operation)
{
    struct gv_mesh *mesh = owner;
    struct gv_operation local;
    if (!gv_operations_translate(mesh->options.registry, operation, &local) ||
        gv_tries_apply(mesh->options.tries, &local, gv_clock_wall_ms()) != GV_OK) {
        mesh->counters.apply_refused += 1;
    }
}

static bool snapshot_next(void *owner, uint8_t cursor[32], const struct gv_gossip_part *part,
                          uint32_t since_stamp, struct gv_gossip_operation *operation)
{
    struct gv_mesh *mesh = owner;
    return gv_operations_next(&mesh->apply, cursor, part, since_stamp, operation);
}

/* A hash of each worker's URL, by index. The caller frees the array; NULL: no memory. */
static uint64_t *hash_urls(struct gv_mesh *mesh, uint32_t *count)
{
    static const uint64_t secret[2] = {0, 0}; /* the same on every node */
    uint64_t *hashes = gv_mem_new(GV_MEM_GOSSIP, GV_WORKERS_MAX * sizeof *hashes);
    char url[GV_WORKER_URL_MAX];
    *count = hashes != NULL ? gv_registry_index_end(mesh->options.registry) : 0;
    for (uint32_t i = 0; i < *count; i++) {
        if (gv_registry_url(mesh->options.registry, i, url)) {
            hashes[i] = gv_siphash(secret, gv_slice_text(url));
        }
    }
    return hashes;
}

static bool key_at(void *owner, uint32_t number, struct gv_slice *key)
{
    struct gv_mesh *mesh = owner;
    if (!gv_tries_key(mesh->options.tries, number, mesh->apply.operation.key)) {
        return false;
    }
    *key = gv_slice_text(mesh->apply.operation.key);
    return true;
}

static bool key_sums(void *owner, struct gv_slice key, uint64_t sums[GV_GOSSIP_BUCKETS])
{
    static_assert(GV_GOSSIP_BUCKETS == GV_TRIES_BUCKETS,
                  "anti-entropy compares the buckets of the tries");
    struct gv_mesh *mesh = owner;
    uint32_t count;
    uint64_t *hashes = hash_urls(mesh, &count);
    char text[GV_KEY_MAX];
    bool known = hashes != NULL && gv_slice_copy_text(key, text, sizeof text) &&
                 gv_tries_sums(mesh->options.tries, text, hashes, count, sums);
    if (!known) {
        memset(sums, 0, GV_GOSSIP_BUCKETS * sizeof *sums);
    }
    gv_mem_free(GV_MEM_GOSSIP, hashes);
    return known;
}

enum gv_err gv_mesh_deep_digest(struct gv_mesh *mesh, uint8_t digest[16])
{
    uint32_t count;
    uint64_t *hashes = hash_urls(mesh, &count);
    if (hashes == NULL) {
        return GV_ENOMEM;
    }
    struct gv_tries_digest sum;
    gv_tries_digest(mesh->options.tries, hashes, count, &sum);
    gv_mem_free(GV_MEM_GOSSIP, hashes);
    for (unsigned i = 0; i < 8; i++) {
        digest[i] = (uint8_t)(sum.lo >> (8 * i));
        digest[8 + i] = (uint8_t)(sum.hi >> (8 * i));
    }
    return GV_OK;
}

static void deep_digest(void *owner, uint8_t digest[16])
{
    if (gv_mesh_deep_digest(owner, digest) != GV_OK) {
        memset(digest, 0, 16); /* equals no other digest, so the comparison is made again */
    }
}

/* ---- records ---- */

/* A record of an unknown kind is only relayed. A handler may replace its record, which frees it. */
static void shared_changed(void *owner, const struct gv_shared_record *record)
{
    uint32_t kind = record->kind;
#define GV_SHARED_KIND(KIND, name, ...)                                                            \
    if (kind == GV_KIND_##KIND) {                                                                  \
        gv_mesh_on_##name(owner, record);                                                          \
    }
#define GV_NODE_KIND(...)
#include "grapevine/gossip/record_kinds.def"
}

static void node_changed(void *owner, const char *node, const struct gv_node_record *record)
{
#define GV_SHARED_KIND(...)
#define GV_NODE_KIND(KIND, name, ...)                                                              \
    if (record->kind == GV_KIND_##KIND) {                                                          \
        gv_mesh_on_##name(owner, node, record);                                                    \
    }
#include "grapevine/gossip/record_kinds.def"
}

void gv_mesh_on_setting(struct gv_mesh *mesh, const struct gv_shared_record *record)
{
    const char *name = (const char *)record->key.data;
    const char *value = record->deleted ? NULL : record->setting->value;
    mesh->dirty = true;
    /* Event: A setting of the whole cluster was set, or unset if there is no `value`. */
    gv_log(GV_LOG_INFO, "setting.changed", GV_STR("setting", name), GV_STR("value", value),
           GV_BYTES("origin", record->origin));
    if (mesh->options.events.on_setting != NULL) {
        mesh->options.events.on_setting(mesh->options.owner, name, value);
    }
}

void gv_apply_put_setting(struct gv_mesh *mesh, const char *name, const char *value)
{
    Mesh__Setting setting = MESH__SETTING__INIT;
    struct gv_shared_record record = {.kind = GV_KIND_SETTING,
                                      .key = gv_slice_text(name),
                                      .deleted = value == NULL,
                                      .setting = &setting};
    const struct gv_shared_record *known =
        gv_gossip_find_shared(mesh->gossip, record.kind, record.key);
    if (value == NULL && (known == NULL || known->deleted)) {
        return;
    }
    setting.value = gv_record_text(value != NULL ? value : "");
    enum gv_err err = gv_gossip_put_shared(mesh->gossip, &record, gv_mesh_now());
    if (err != GV_OK) {
        /* Event: A change to a setting of the whole cluster could not be recorded. Repeat it. */
        gv_log(GV_LOG_ERROR, "setting.unwritten", GV_STR("setting", name), GV_ERR(err));
    }
}

void gv_mesh_on_queue(struct gv_mesh *mesh, const char *node, const struct gv_node_record *record)
{
    if (mesh->options.queues != NULL) {
        gv_queue_sync_receive(mesh->options.queues, node, record, gv_clock_wall_ms());
    }
}

void gv_mesh_on_kept_places(struct gv_mesh *mesh, const char *node,
                            const struct gv_node_record *record)
{
    gv_mesh_on_queue(mesh, node, record);
}

/* ---- members ---- */

static void member_changed(void *owner, const struct gv_member *member)
{
    struct gv_mesh *mesh = owner;
    mesh->dirty = true;
    if (mesh->datagrams != NULL && member->boot_id != mesh->boot_id) {
        gv_datagrams_allow(mesh->datagrams, member->name, member->boot_id);
    }
}

static void member_refused(void *owner, const struct gv_member *member)
{
    struct gv_mesh *mesh = owner;
    mesh->dirty = true;
    if (mesh->links != NULL) {
        gv_links_note_too_old(mesh->links, member);
    }
}

/* ---- set-up ------------------------------------------------------------------------------------
 */

struct gv_gossip_store gv_apply_store(struct gv_mesh *mesh)
{
    mesh->apply.registry = mesh->options.registry;
    mesh->apply.tries = mesh->options.tries;
    return (struct gv_gossip_store){.owner = mesh,
                                    .apply = apply,
                                    .shared_changed = shared_changed,
                                    .node_changed = node_changed,
                                    .member_changed = member_changed,
                                    .member_refused = member_refused,
                                    .snapshot_next = snapshot_next,
                                    .deep_digest = deep_digest,
                                    .key_at = key_at,
                                    .key_sums = key_sums};
}
