/*
 * fingerprint.c - see fingerprint.h. It selects the AVX2 version at run time.
 */
#include "grapevine/routing/fingerprint.h"

#include "grapevine/base/assert.h"
#include "routing/chain.h"

#define BLOCK_BYTES_MIN 16

void gv_fingerprint_secret_init(struct gv_fingerprint_secret *secret, const uint8_t key[32])
{
    for (size_t i = 0; i < sizeof secret->bytes / sizeof(uint64_t); i++) {
        uint64_t seed =
            (i + 1) * UINT64_C(0x9E3779B97F4A7C15); /* the golden ratio spreads the seeds */
        uint64_t word = XXH3_64bits_withSeed(key, 32, seed);
        memcpy(secret->bytes + i * sizeof word, &word, sizeof word);
    }
}

uint32_t gv_fingerprint_chain(const struct gv_fingerprint_secret *secret, const char *key,
                              struct gv_slice prompt, uint32_t block_bytes, uint64_t *chain,
                              uint32_t max_count)
{
    GV_ASSERT(block_bytes >= BLOCK_BYTES_MIN);
    struct gv_chain_job job = {
        .secret = secret,
        .key = key,
        .prompt = prompt,
        .block_bytes = block_bytes,
        .chain = chain,
        .max_count = max_count,
    };
    return gv_chain_has_avx2() ? gv_chain_fill_avx2(&job) : gv_chain_fill(&job);
}

uint64_t gv_fingerprint_extend(const struct gv_fingerprint_secret *secret, const char *key,
                               uint64_t parent, struct gv_slice piece)
{
    return gv_chain_next(secret, parent == 0 ? gv_chain_root(secret, key) : parent, piece);
}

uint64_t gv_fingerprint_root(const struct gv_fingerprint_secret *secret, const char *key)
{
    return gv_chain_root(secret, key);
}

uint64_t gv_fingerprint_prefix(const struct gv_fingerprint_secret *secret, uint64_t root,
                               const uint64_t *chain, struct gv_slice prefix, uint32_t block_bytes)
{
    size_t whole = prefix.len / block_bytes;
    size_t rest = prefix.len % block_bytes;
    uint64_t parent = whole > 0 ? chain[whole - 1] : root;
    if (whole > 0 && rest == 0) {
        return parent;
    }
    return gv_chain_next(secret, parent, gv_slice_of(prefix.data + prefix.len - rest, rest));
}

uint64_t gv_fingerprint_rendezvous(uint64_t fingerprint, struct gv_slice worker_url)
{
    return XXH3_64bits_withSeed(worker_url.data, worker_url.len, fingerprint);
}
