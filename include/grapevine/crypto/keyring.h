/*
 * keyring.h - the shared secret keys of a cluster, and the keys derived from them.
 *
 * A key ring holds up to 16 keys of 32 bytes, one of which is active. A node encrypts with the
 * active key and accepts messages under any key of its ring. So keys are rotated without downtime:
 * add the new key on every node, make it active on every node, remove the old one from every node.
 *
 * A key is identified by 8 bytes of its hash, which may be logged. The keys themselves are used in
 * this folder only; other folders get keys derived for one purpose.
 *
 * The file is text with one key per line. Its mode must be 0600 or stricter:
 *
 *     # made by vinectl keys generate
 *     key 1f0c...(16 hex digits) 3q2+7w...(base64 of 32 bytes) active
 *     key 93ab... ...
 *     fingerprint 8sZk...(base64 of 32 bytes; after the first key was removed, or see below)
 *
 * The keys are in locked memory and are wiped when freed. One thread, or several that only read.
 */
#ifndef GV_CRYPTO_KEYRING_H
#define GV_CRYPTO_KEYRING_H

#include "grapevine/base/buf.h"
#include "grapevine/base/err.h"
#include "grapevine/base/slice.h"

#define GV_KEY_BYTES         32
#define GV_KEY_ID_BYTES      8
#define GV_KEY_ID_TEXT_BYTES 17 /* 16 hex digits and a NUL */
/* Limit of clusters: Keys in the key ring. Beyond: 409 `key_step_refused`; retire a key first. */
#define GV_KEYRING_KEYS_MAX   16
#define GV_KEY_SEALED_BYTES   88 /* an encrypted key: ids 16, nonce 24, key 32, tag 16 */
#define GV_KEY_SEALED_TEXT    (2 * GV_KEY_SEALED_BYTES + 1) /* the same in hex, with a NUL */
#define GV_KEYRING_FILE_BYTES (16 * 1024)                   /* a longer file is refused */

/** Identifies a key. All zeros means "no key", for nodes that run without encryption. */
struct gv_key_id {
    uint8_t bytes[GV_KEY_ID_BYTES];
};

/** The purpose of a derived key. Keys of different purposes are cryptographically independent. */
enum gv_key_purpose {
    GV_KEY_FINGERPRINT = 0, /* the secret of prompt fingerprints */
    GV_KEY_TRANSFER,        /* encrypts a new key for installation; context: the id of that key */
    GV_KEY_SESSION,         /* sessions between nodes (session.h) */
    GV_KEY_PACKET,          /* datagrams (packet.h); context: the boot id of the sender */
    GV_KEY_DIGEST,          /* digests by which the API keys of nodes are compared (token.h) */
    GV_KEY_OPERATOR,        /* the operator key that nodes make; context: the cluster's id */
    GV_KEY_QUERY            /* signs a query to another node; context: the hash of the query */
};

/** Why a key file was rejected, for the message to the operator. */
struct gv_keyring_fault {
    unsigned line;    /* 0: the file as a whole */
    const char *text; /* static; says also how to fix it */
};

struct gv_keyring;

/** Write the id as hex digits, or "none" for zeros. Returns `text`. */
const char *gv_key_id_format(struct gv_key_id id, char text[GV_KEY_ID_TEXT_BYTES]);

/** Parse 16 hex digits. Errors: GV_EINVAL. */
GV_MUST_USE enum gv_err gv_key_id_parse(struct gv_slice text, struct gv_key_id *id);

bool gv_key_id_equal(struct gv_key_id a, struct gv_key_id b);

/** Is it all zeros, which means "no key"? */
bool gv_key_id_is_none(struct gv_key_id id);

/** Make an empty key ring, owned by the caller. NULL when out of memory. */
GV_MUST_USE struct gv_keyring *gv_keyring_new(void);

/** Wipe and free the ring. NULL is fine. */
void gv_keyring_free(struct gv_keyring *ring);

/**
 * Read the file at `path` into a new ring. On failure `*fault` has the reason.
 *
 * Errors: GV_ENOTFOUND no such file; GV_EIO cannot be read; GV_EREFUSED other users may read or
 *         write it; GV_ETOOBIG longer than GV_KEYRING_FILE_BYTES; GV_ENOMEM; and those of
 *         gv_keyring_parse().
 */
GV_MUST_USE enum gv_err gv_keyring_load(const char *path, struct gv_keyring **ring,
                                        struct gv_keyring_fault *fault);

/**
 * Parse the content of a key file into a new ring. On failure `*fault` has the reason.
 *
 * Errors: GV_EINVAL a line is invalid, an id does not match its key, or not exactly one key is
 *         active; GV_EEXISTS a key occurs twice; GV_EFULL more than 16 keys; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_keyring_parse(struct gv_slice text, struct gv_keyring **ring,
                                         struct gv_keyring_fault *fault);

/** Copy a ring; the caller owns the copy. NULL when out of memory. */
GV_MUST_USE struct gv_keyring *gv_keyring_clone(const struct gv_keyring *ring);

/** Replace the content of `ring` by a copy of `from`. The old content is overwritten. */
void gv_keyring_assign(struct gv_keyring *ring, const struct gv_keyring *from);

/**
 * The secret seed of prompt fingerprints. It is derived from the first key of the cluster and stays
 * the same when this key is removed: all nodes must compute equal fingerprints, and a key rotation
 * must not invalidate the tries. Errors: GV_ENOTFOUND the ring is empty.
 */
GV_MUST_USE enum gv_err gv_keyring_fingerprint(const struct gv_keyring *ring,
                                               uint8_t seed[GV_KEY_BYTES]);

/** The id of this seed, for comparing two nodes. Zeros for NULL and for an empty ring. */
struct gv_key_id gv_keyring_fingerprint_id(const struct gv_keyring *ring);

/**
 * Encrypt the key `id` of `from` with the active key of `under`, for installation on other nodes.
 * `sealed` is hex text. Errors: GV_ENOTFOUND there is no such key, or `under` is empty.
 */
GV_MUST_USE enum gv_err gv_keyring_seal_key(const struct gv_keyring *from, struct gv_key_id id,
                                            const struct gv_keyring *under,
                                            char sealed[GV_KEY_SEALED_TEXT]);

/**
 * Decrypt a key of gv_keyring_seal_key() and add it to the ring, not active. `*id` is set except on
 * GV_EINVAL.
 * Errors: GV_EINVAL the text is not an encrypted key; GV_ENOTFOUND it is encrypted with a key that
 *         the ring does not have; GV_EAUTH it was modified; GV_EEXISTS; GV_EFULL.
 */
GV_MUST_USE enum gv_err gv_keyring_open_key(struct gv_keyring *ring, struct gv_slice sealed,
                                            struct gv_key_id *id);

/**
 * Append the ring in the format of its file. The caller must free `out` with gv_keyring_wipe().
 * Errors as gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_keyring_format(const struct gv_keyring *ring, struct gv_buf *out);

/** Overwrite and free a buffer that contains secrets. */
void gv_keyring_wipe(struct gv_buf *buf);

/** Replace the file at `path` atomically, with mode 0600. Errors: GV_EIO, GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_keyring_save(const struct gv_keyring *ring, const char *path);

/**
 * Make the file at `path` with a new key, unless it exists. Of processes that do so at once, one
 * wins. Its seed of fingerprints is all zeros, like that of a node without a ring, so a node keeps
 * its saved prefixes and sessions when it gets this ring. Errors: GV_EIO, GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_keyring_provide(const char *path);

/** Add a random key. The first key of a ring is active. Errors: GV_EFULL. */
GV_MUST_USE enum gv_err gv_keyring_generate(struct gv_keyring *ring, struct gv_key_id *id);

/** Make `id` the active key. Errors: GV_ENOTFOUND. */
GV_MUST_USE enum gv_err gv_keyring_use(struct gv_keyring *ring, struct gv_key_id id);

/** Remove and wipe a key. Errors: GV_ENOTFOUND; GV_EREFUSED it is the active one. */
GV_MUST_USE enum gv_err gv_keyring_remove(struct gv_keyring *ring, struct gv_key_id id);

/** The number of keys. 0 for NULL, which means "no encryption". */
size_t gv_keyring_count(const struct gv_keyring *ring);

/** The id of the key at `index`, in the order of the file. index < count. */
struct gv_key_id gv_keyring_id(const struct gv_keyring *ring, size_t index);

/** Does the ring have the key `id`? false for NULL. */
bool gv_keyring_has(const struct gv_keyring *ring, struct gv_key_id id);

/** The id of the active key. Zeros for NULL and for an empty ring. */
struct gv_key_id gv_keyring_active(const struct gv_keyring *ring);

/**
 * Derive a key for `purpose` from the key `id`. Different values of `context` (at most 64 bytes,
 * may be empty) give different keys. All nodes that have the key derive the same bytes.
 * Errors: GV_ENOTFOUND the ring does not have the key.
 */
GV_MUST_USE enum gv_err gv_keyring_derive(const struct gv_keyring *ring, struct gv_key_id id,
                                          enum gv_key_purpose purpose, struct gv_slice context,
                                          uint8_t key[GV_KEY_BYTES]);

#endif
