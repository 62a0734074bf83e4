/*
 * fingerprint.h - a chain of 64-bit hashes, one for each prefix of a prompt.
 *
 * The prompt is cut into blocks of block_bytes; the last one may be shorter. Each block is hashed
 * by itself (XXH3-64 with a secret; Collet) and folded into the chain by one 64x64->128 bit
 * multiplication, so fingerprint i identifies the whole prefix of i + 1 blocks. The chain starts
 * from the key "pool::model", so equal prompts in different pools have different fingerprints. All
 * nodes with the same cluster secret compute the same ones. Pure.
 */
#ifndef GV_ROUTING_FINGERPRINT_H
#define GV_ROUTING_FINGERPRINT_H

#include "grapevine/base/slice.h"

/* Limit of routing: Blocks of a prompt that are compared with cached prefixes; one has
 * --block-bytes. Beyond: The rest of the prompt has no part in the choice of a worker. */
#define GV_FINGERPRINTS_MAX 65536

struct gv_fingerprint_secret {
    uint8_t bytes[192]; /* XXH3 secret */
};

/** Derive the secret from 32 bytes of the cluster key, or from zeros on a node without a cluster.
 */
void gv_fingerprint_secret_init(struct gv_fingerprint_secret *secret, const uint8_t key[32]);

/**
 * Fill `chain` (room for `max_count`) with the fingerprints of `prompt` under `key`; returns how
 * many: ceil(len / block_bytes), at most max_count. block_bytes >= 16. A fingerprint is never 0.
 */
uint32_t gv_fingerprint_chain(const struct gv_fingerprint_secret *secret, const char *key,
                              struct gv_slice prompt, uint32_t block_bytes, uint64_t *chain,
                              uint32_t max_count);

/**
 * Extend the prefix with the fingerprint `parent` (0: the empty one) by `piece`, which is a block
 * or a part of one.
 */
uint64_t gv_fingerprint_extend(const struct gv_fingerprint_secret *secret, const char *key,
                               uint64_t parent, struct gv_slice piece);

/** The value from which all chains under `key` start. */
uint64_t gv_fingerprint_root(const struct gv_fingerprint_secret *secret, const char *key);

/**
 * The fingerprint with which `prefix` would end as a prompt of its own. `root` and `chain` are
 * those of a prompt that begins with it, and `chain` covers its whole blocks. Only the rest is
 * hashed.
 */
uint64_t gv_fingerprint_prefix(const struct gv_fingerprint_secret *secret, uint64_t root,
                               const uint64_t *chain, struct gv_slice prefix, uint32_t block_bytes);

/** The weight of a worker for a fingerprint, for rendezvous hashing (Thaler, Ravishankar 1996). */
uint64_t gv_fingerprint_rendezvous(uint64_t fingerprint, struct gv_slice worker_url);

#endif
