/*
 * own_keys.h - the keys that a node makes itself, so that a cluster is secure without any set-up.
 *
 * The *operator key* has the role admin, and lies in the state directory. It is derived from the
 * key ring, whose holders are trusted anyway. So it is valid at all nodes, and a rotation of the
 * ring replaces it. A node without a ring has a random one.
 *
 * A *query key* is what a node shows to another one, in place of its caller's key. It is a
 * signature of one method and target for one receiver, and expires, so it is of little use to
 * whoever sees it on the network or has taken the receiver's address.
 *
 * gv_own_keys_role() may be called on any thread, and the others on the service thread.
 */
#ifndef GV_ADMIN_OWN_KEYS_H
#define GV_ADMIN_OWN_KEYS_H

#include "grapevine/crypto/operator_key.h"
#include "grapevine/mesh/view.h"
#include "grapevine/proxy/access/principal.h"

/* Limit of clusters, in ms: The time for which a node accepts another node's signed query. Beyond:
 * 403 `forbidden`. */
#define GV_QUERY_KEY_MS 120000

struct gv_own_keys;

/** Make the keys and write the file. The arguments are borrowed. A file that cannot be written is
 * logged, and is no error. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_own_keys_new(const struct gv_config *config, const char *node_name,
                                        struct gv_mesh *mesh, struct gv_own_keys **keys);

/** NULL is fine. */
void gv_own_keys_free(struct gv_own_keys *keys);

/** Write the file again if the ring has retired its key, or the last attempt has failed. NULL
 * is fine. */
void gv_own_keys_follow_ring(struct gv_own_keys *keys);

/** The role that `key` gives to the request `head`: GV_ROLE_ADMIN, _NODE or _UNKNOWN. */
enum gv_role gv_own_keys_role(const struct gv_own_keys *keys, const struct gv_head *head,
                              struct gv_slice key);

/** Make the query key for a request to `receiver`. false: there is no ring, or `keys` is NULL. */
bool gv_own_keys_sign(const struct gv_own_keys *keys, const struct gv_member *receiver,
                      const char *method, const char *target, char key[GV_OWN_KEY_BYTES]);

/** Write the value of GV_OPERATOR_KEY_HEADER for a caller that has reached `local`. false: there is
 * no file, or `keys` is NULL. */
bool gv_own_keys_locate(struct gv_own_keys *keys, const struct gv_addr *local, char *value,
                        size_t size);

#endif
