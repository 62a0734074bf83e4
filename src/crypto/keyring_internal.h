/*
 * keyring_internal.h - the structure of a key ring. Private to keyring.c, keyring_file.c and
 * transfer.c.
 */
#ifndef GV_CRYPTO_KEYRING_INTERNAL_H
#define GV_CRYPTO_KEYRING_INTERNAL_H

#include "grapevine/crypto/keyring.h"

struct gv_key {
    struct gv_key_id id;
    uint8_t secret[GV_KEY_BYTES];
};

/* Allocated by sodium_malloc(): in locked memory with guard pages. */
struct gv_keyring {
    struct gv_key keys[GV_KEYRING_KEYS_MAX];
    size_t count;
    size_t active;                     /* index of the active key; valid when count > 0 */
    bool has_fingerprint;              /* the first key was removed, or the seed is zeros */
    uint8_t fingerprint[GV_KEY_BYTES]; /* the seed derived from it */
};

/** Compute the id of a key. */
struct gv_key_id gv_key_id_of(const uint8_t secret[GV_KEY_BYTES]);

/** Add a key, not active. Errors: GV_EFULL, GV_EEXISTS. */
GV_MUST_USE enum gv_err gv_keyring_add(struct gv_keyring *ring, const uint8_t secret[GV_KEY_BYTES]);

#endif
