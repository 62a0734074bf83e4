/*
 * operator_key.h - the file with the operator key that a node makes, and how vinectl finds it.
 *
 * A node tells callers on its own host where the file is, in a header of its responses:
 *
 *     X-Grapevine-Key-File: PROOF PATH
 *
 * Any program can send such a header, so the path alone would let it collect the keys of other
 * nodes. The proof is a digest of the address at which the caller has reached the node, keyed by
 * the file's key. vinectl uses the key only if the proof fits the address that it has called.
 * Any thread.
 */
#ifndef GV_CRYPTO_OPERATOR_KEY_H
#define GV_CRYPTO_OPERATOR_KEY_H

#include "grapevine/base/addr.h"
#include "grapevine/crypto/token.h"

#define GV_OPERATOR_KEY_FILE   "operator.key"
#define GV_OPERATOR_KEY_HEADER "x-grapevine-key-file"
/* All keys that nodes make begin with the first of these, so none is ever passed on by mistake. */
#define GV_OWN_KEY_PREFIX      "gv-own-"
#define GV_OPERATOR_KEY_PREFIX GV_OWN_KEY_PREFIX "operator-"
#define GV_QUERY_KEY_PREFIX    GV_OWN_KEY_PREFIX "query-"

constexpr size_t GV_OWN_KEY_BYTES = 128; /* room for such a key and a NUL */

/** Read the key of a node's file. false: it cannot be read, or has no such key. */
bool gv_operator_key_read(const char *path, char key[GV_OWN_KEY_BYTES]);

/** Replace the file. Errors: as gv_secret_file_write(). */
GV_MUST_USE enum gv_err gv_operator_key_write(const char *path, const char *key);

void gv_operator_key_prove(const char *key, const struct gv_addr *addr,
                           char proof[GV_TOKEN_DIGEST_TEXT_BYTES]);

/** Read the key that `header`, a value of GV_OPERATOR_KEY_HEADER from `addr`, names. false: it
 * cannot be read, or the sender does not know it. */
bool gv_operator_key_find(struct gv_slice header, const struct gv_addr *addr,
                          char key[GV_OWN_KEY_BYTES]);

#endif
