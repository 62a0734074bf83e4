/*
 * keys.h - key rings and signers for tests.
 */
#ifndef GV_TESTS_SUPPORT_KEYS_H
#define GV_TESTS_SUPPORT_KEYS_H

#include "grapevine/crypto/identity.h"
#include "grapevine/crypto/keyring.h"
#include "grapevine/gossip/engine.h"
#include "support/suite.h"

/** A new ring with one new key, whose id is stored in `id` unless that is NULL. */
static inline struct gv_keyring *gv_test_ring(struct gv_key_id *id)
{
    struct gv_key_id unused;
    struct gv_keyring *ring = gv_keyring_new();
    CU_ASSERT_PTR_NOT_NULL_FATAL(ring);
    CU_ASSERT_EQUAL_FATAL(gv_keyring_generate(ring, id != NULL ? id : &unused), GV_OK);
    return ring;
}

static inline void gv_test_sign(void *owner, struct gv_slice text,
                                uint8_t signature[GV_SIGNATURE_BYTES])
{
    gv_identity_sign(owner, text, signature);
}

static inline bool gv_test_verify(void *owner, const uint8_t identity[GV_IDENTITY_BYTES],
                                  struct gv_slice text, const uint8_t signature[GV_SIGNATURE_BYTES])
{
    (void)owner;
    return gv_identity_verify(identity, text, signature) == GV_OK;
}

/** Signs with `key` (borrowed), as a node does. */
static inline struct gv_gossip_signer gv_test_signer(struct gv_identity *key)
{
    struct gv_gossip_signer signer = {.owner = key, .sign = gv_test_sign, .verify = gv_test_verify};
    memcpy(signer.identity, gv_identity_public(key), GV_IDENTITY_BYTES);
    return signer;
}

#endif
