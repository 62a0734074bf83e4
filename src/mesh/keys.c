/*
 * keys.c - the key ring of a running node, in two copies.
 *
 * `wanted` is changed by any thread under a lock and written to the file. `live` belongs to the
 * mesh thread; sessions and datagrams borrow it, so only gv_keys_follow() changes it, between two
 * events. The caller of a change waits for the disk; the mesh thread never does.
 */
#include "grapevine/mesh/keys.h"

#include "mesh/mesh_internal.h"

struct gv_keys {
    struct gv_mutex change;    /* one change at a time, file included */
    struct gv_mutex lock;      /* guards `wanted` and the two counts */
    struct gv_keyring *wanted; /* owned; NULL: no keys */
    uint64_t wanted_count;     /* changes of `wanted` since the start */
    uint64_t applied_count;    /* those of them that `live` has */
    struct gv_keyring *live;   /* owned; mesh thread */
    const char *path;          /* borrowed from the configuration; "": changes are not saved */
    const char *refusal; /* static: why the file was last not taken, or NULL; under `change` */
};

enum gv_err gv_keys_open(struct gv_mesh *mesh)
{
    struct gv_keys *keys = gv_mem_new(GV_MEM_GOSSIP, sizeof *keys);
    if (keys == NULL) {
        return GV_ENOMEM;
    }
    const char *path = mesh->options.config->mesh_keyring;
    mesh->keys = keys;
    gv_mutex_init(&keys->change);
    gv_mutex_init(&keys->lock);
    keys->path = path == NULL ? "" : path;
    if (mesh->options.keyring == NULL) {
        return GV_OK;
    }
    keys->wanted = gv_keyring_clone(mesh->options.keyring);
    keys->live = gv_keyring_clone(mesh->options.keyring);
    return keys->wanted == NULL || keys->live == NULL ? GV_ENOMEM : GV_OK;
}

void gv_keys_close(struct gv_mesh *mesh)
{
    struct gv_keys *keys = mesh->keys;
    if (keys == NULL) {
        return;
    }
    gv_keyring_free(keys->wanted);
    gv_keyring_free(keys->live);
    gv_mutex_deinit(&keys->lock);
    gv_mutex_deinit(&keys->change);
    gv_mem_free(GV_MEM_GOSSIP, keys);
    mesh->keys = NULL;
}

const struct gv_keyring *gv_keys_live(const struct gv_mesh *mesh)
{
    return mesh->keys->live;
}

void gv_keys_follow(struct gv_mesh *mesh)
{
    struct gv_keys *keys = mesh->keys;
    bool has_changed = false;
    gv_mutex_lock(&keys->lock);
    if (keys->applied_count != keys->wanted_count) {
        keys->applied_count = keys->wanted_count;
        gv_keyring_assign(keys->live, keys->wanted);
        has_changed = true;
    }
    gv_mutex_unlock(&keys->lock);
    if (has_changed && mesh->links != NULL) {
        gv_links_rekey(mesh->links);
    }
}

void gv_mesh_keys_list(struct gv_mesh *mesh, struct gv_mesh_keys *list)
{
    struct gv_keys *keys = mesh->keys;
    *list = (struct gv_mesh_keys){.count = 0};
    gv_mutex_lock(&keys->lock);
    list->count = (uint32_t)gv_keyring_count(keys->wanted);
    for (uint32_t i = 0; i < list->count; i++) {
        list->ids[i] = gv_keyring_id(keys->wanted, i);
    }
    list->active = gv_keyring_active(keys->wanted);
    list->fingerprint = gv_keyring_fingerprint_id(keys->wanted);
    list->applied = keys->applied_count == keys->wanted_count;
    gv_mutex_unlock(&keys->lock);
}

/* A mesh without a ring trusts whoever reaches its port. The identity of a member is random, and is
 * told on that port only. */
static bool copy_first_identity(struct gv_mesh *mesh, uint8_t secret[GV_KEY_BYTES])
{
    struct gv_mesh_view view;
    bool is_found = false;
    static_assert(GV_GOSSIP_IDENTITY_BYTES == GV_KEY_BYTES, "an identity fills a key");
    if (!mesh->enabled || gv_mesh_view_get(mesh, &view) != GV_OK) {
        return false;
    }
    for (uint32_t i = 0; !is_found && i < view.member_count; i++) {
        if (view.members[i].status <= GV_MEMBER_SUSPECT) {
            memcpy(secret, view.members[i].identity, GV_KEY_BYTES);
            is_found = true;
        }
    }
    gv_mesh_view_deinit(&view);
    return is_found;
}

bool gv_mesh_keys_digest_secret(struct gv_mesh *mesh, uint8_t secret[GV_KEY_BYTES])
{
    struct gv_keys *keys = mesh->keys;
    if (keys->wanted == NULL) {
        return copy_first_identity(mesh, secret);
    }
    gv_mutex_lock(&keys->lock);
    enum gv_err err = gv_keyring_derive(keys->wanted, gv_keyring_active(keys->wanted),
                                        GV_KEY_DIGEST, gv_slice_of(NULL, 0), secret);
    gv_mutex_unlock(&keys->lock);
    return err == GV_OK;
}

bool gv_mesh_keys_derive(struct gv_mesh *mesh, struct gv_key_id id, enum gv_key_purpose purpose,
                         struct gv_slice context, uint8_t key[GV_KEY_BYTES])
{
    struct gv_keys *keys = mesh->keys;
    gv_mutex_lock(&keys->lock);
    bool has_key =
        keys->wanted != NULL && gv_keyring_derive(keys->wanted, id, purpose, context, key) == GV_OK;
    gv_mutex_unlock(&keys->lock);
    return has_key;
}

/* ---- changes: begin() a copy, change it, finish() ----------------------------------------------
 */

static enum gv_err begin(struct gv_keys *keys, struct gv_keyring **fresh)
{
    *fresh = NULL;
    if (keys->wanted == NULL) {
        return GV_EMISMATCH;
    }
    gv_mutex_lock(&keys->change);
    gv_mutex_lock(&keys->lock);
    *fresh = gv_keyring_clone(keys->wanted);
    gv_mutex_unlock(&keys->lock);
    return *fresh == NULL ? GV_ENOMEM : GV_OK;
}

static void set_wanted(struct gv_keys *keys, const struct gv_keyring *fresh)
{
    gv_mutex_lock(&keys->lock);
    gv_keyring_assign(keys->wanted, fresh);
    keys->wanted_count += 1;
    gv_mutex_unlock(&keys->lock);
}

/* Save `fresh` and make it the wanted ring, unless the change failed with `err`. Frees `fresh`. */
static enum gv_err finish(struct gv_keys *keys, struct gv_keyring *fresh, enum gv_err err,
                          const char *event, struct gv_key_id id)
{
    char text[GV_KEY_ID_TEXT_BYTES];
    bool is_locked = keys->wanted != NULL;
    if (err == GV_OK && keys->path[0] != '\0') {
        err = gv_keyring_save(fresh, keys->path);
    }
    if (err == GV_OK) {
        set_wanted(keys, fresh);
        /* Event key.installed: A key was added to this node's key ring: the first step of a
         * rotation.
         * Event key.used: This node encrypts with another key of its ring: the second step of a
         * rotation.
         * Event key.retired: A key was removed from this node's key ring: the last step of a
         * rotation. */
        gv_log(GV_LOG_INFO, event, GV_STR("key", gv_key_id_format(id, text)));
    } else if (err != GV_EEXISTS) {
        /* Event: A step of a key rotation has failed, and the key ring stays as it was. */
        gv_log(GV_LOG_WARN, "key.unchanged", GV_STR("wanted", event),
               GV_STR("key", gv_key_id_format(id, text)), GV_STR("path", keys->path), GV_ERR(err));
    }
    if (is_locked) {
        gv_mutex_unlock(&keys->change);
    }
    gv_keyring_free(fresh);
    return err;
}

enum gv_err gv_mesh_keys_install(struct gv_mesh *mesh, struct gv_slice sealed, struct gv_key_id *id)
{
    struct gv_keyring *fresh;
    *id = (struct gv_key_id){{0}};
    enum gv_err err = begin(mesh->keys, &fresh);
    if (err == GV_OK) {
        err = gv_keyring_open_key(fresh, sealed, id);
    }
    err = finish(mesh->keys, fresh, err, "key.installed", *id);
    return err == GV_EEXISTS ? GV_OK : err;
}

enum gv_err gv_mesh_keys_use(struct gv_mesh *mesh, struct gv_key_id id)
{
    struct gv_keyring *fresh;
    enum gv_err err = begin(mesh->keys, &fresh);
    if (err == GV_OK) {
        err = gv_keyring_use(fresh, id);
    }
    return finish(mesh->keys, fresh, err, "key.used", id);
}

enum gv_err gv_mesh_keys_retire(struct gv_mesh *mesh, struct gv_key_id id)
{
    struct gv_keyring *fresh;
    enum gv_err err = begin(mesh->keys, &fresh);
    if (err == GV_OK) {
        err = gv_keyring_remove(fresh, id);
    }
    return finish(mesh->keys, fresh, err, "key.retired", id);
}

/* ---- changes that others make to the file ---- */

static bool is_same(const struct gv_keyring *one, const struct gv_keyring *other)
{
    bool same = gv_keyring_count(one) == gv_keyring_count(other) &&
                gv_key_id_equal(gv_keyring_active(one), gv_keyring_active(other));
    for (size_t i = 0; same && i < gv_keyring_count(one); i++) {
        same = gv_keyring_has(other, gv_keyring_id(one, i));
    }
    return same;
}

/* NULL: `fresh` may follow `present`. A node may miss one step, because kubelet merges updates. */
static const char *find_refusal(const struct gv_keyring *present, const struct gv_keyring *fresh)
{
    if (!gv_key_id_equal(gv_keyring_fingerprint_id(present), gv_keyring_fingerprint_id(fresh))) {
        return "it is the ring of another cluster, which takes a restart of all nodes";
    }
    if (!gv_keyring_has(fresh, gv_keyring_active(present)) &&
        !gv_keyring_has(present, gv_keyring_active(fresh))) {
        return "it shares no key in use with the present ring: it is outdated, or steps of a "
               "rotation were skipped";
    }
    return NULL;
}

void gv_mesh_keys_reload(struct gv_mesh *mesh)
{
    struct gv_keys *keys = mesh->keys;
    struct gv_keyring *fresh = NULL;
    struct gv_keyring_fault fault = {.text = "it cannot be read"};
    if (keys->wanted == NULL || keys->path[0] == '\0') {
        return;
    }
    gv_mutex_lock(&keys->change); /* nobody writes `wanted` without it */
    if (gv_keyring_load(keys->path, &fresh, &fault) == GV_OK) {
        fault = (struct gv_keyring_fault){.text = find_refusal(keys->wanted, fresh)};
    }
    if (fault.text == NULL && !is_same(keys->wanted, fresh)) {
        char id[GV_KEY_ID_TEXT_BYTES];
        set_wanted(keys, fresh);
        /* Event: The file of --mesh-keyring has changed, and its keys are in use. */
        gv_log(GV_LOG_INFO, "keyring.reloaded", GV_UINT("keys", gv_keyring_count(fresh)),
               GV_STR("active", gv_key_id_format(gv_keyring_active(fresh), id)));
    } else if (fault.text != NULL && fault.text != keys->refusal) {
        /* Event: The file of --mesh-keyring is damaged, outdated or of another cluster. The node
         * keeps the keys that it has. */
        gv_log(GV_LOG_WARN, "keyring.kept", GV_STR("path", keys->path), GV_UINT("line", fault.line),
               GV_STR("why", fault.text));
    }
    keys->refusal = fault.text;
    gv_mutex_unlock(&keys->change);
    gv_keyring_free(fresh);
}
