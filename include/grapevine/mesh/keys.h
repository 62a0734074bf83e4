/*
 * keys.h - shows and rotates the key ring of a running node. Keys themselves are never shown, only
 * their ids.
 *
 * A change is first written to the file of --mesh-keyring. The mesh thread uses it within a tenth
 * of a second (`applied`), closes the sessions whose key left the ring and opens them again with
 * another key. Any thread; the caller waits for the disk, and for other callers.
 */
#ifndef GV_MESH_KEYS_H
#define GV_MESH_KEYS_H

#include "grapevine/crypto/keyring.h"
#include "grapevine/mesh/mesh.h"

struct gv_mesh_keys {
    uint32_t count; /* 0: this node has no keys */
    struct gv_key_id ids[GV_KEYRING_KEYS_MAX];
    struct gv_key_id active;
    struct gv_key_id fingerprint; /* equal on nodes whose fingerprints of prompts are equal */
    bool applied;                 /* the mesh uses what is shown */
};

/** Copy the ids of the ring. */
void gv_mesh_keys_list(struct gv_mesh *mesh, struct gv_mesh_keys *keys);

/**
 * A secret for keyed digests that the nodes of this mesh share and that no API shows. It changes
 * with the active key, or without a ring with the members. false: there is none.
 */
bool gv_mesh_keys_digest_secret(struct gv_mesh *mesh, uint8_t secret[GV_KEY_BYTES]);

/** As gv_keyring_derive(), from this node's ring. false: it lacks the key `id`. */
bool gv_mesh_keys_derive(struct gv_mesh *mesh, struct gv_key_id id, enum gv_key_purpose purpose,
                         struct gv_slice context, uint8_t key[GV_KEY_BYTES]);

/**
 * Add a key that gv_keyring_seal_key() sealed: this node accepts it from now on, but does not send
 * with it. A key that is in the ring already is no error. Errors: those of gv_keyring_open_key();
 * GV_EMISMATCH this node has no keys; GV_EIO the file could not be written, and nothing has
 * changed; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_mesh_keys_install(struct gv_mesh *mesh, struct gv_slice sealed,
                                             struct gv_key_id *id);

/** Send with this key from now on. Errors: GV_ENOTFOUND; GV_EMISMATCH, GV_EIO, GV_ENOMEM as
 * above. */
GV_MUST_USE enum gv_err gv_mesh_keys_use(struct gv_mesh *mesh, struct gv_key_id id);

/** Remove a key that is not in use. Errors: GV_ENOTFOUND; GV_EREFUSED it is in use; as above. */
GV_MUST_USE enum gv_err gv_mesh_keys_retire(struct gv_mesh *mesh, struct gv_key_id id);

/**
 * Take the ring of the file, if somebody else has changed it. A ring that cannot be read, or that
 * would cut this node off from nodes with the present one, is logged once and not taken.
 */
void gv_mesh_keys_reload(struct gv_mesh *mesh);

#endif
