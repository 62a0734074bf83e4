/*
 * Golden vectors of the hashes that nodes exchange, store, or must agree on. They are part of the
 * protocol: the values come from x86-64, and tests/arm64/run checks them on arm64. The results of a
 * case are folded into one number. Inputs have bytes above 127, because `char` is signed on only
 * one of the two.
 */
#include "grapevine/base/map.h"
#include "grapevine/routing/estimation/engine_cache.h"
#include "grapevine/routing/fingerprint.h"
#include "grapevine/routing/names/names.h"
#include "grapevine/routing/trie_set/tries.h"
#include "grapevine/routing/workers/worker.h"
#include "support/suite.h"

#include <inttypes.h>
#include <stdio.h>

#define KEY          "regular::mod\xC3\xA8le"
#define PROMPT_BYTES 400000u
#define ALIGNMENTS   32u   /* the bytes of the widest vector in use */
#define LENGTH_MAX   2200u /* XXH3 changes its method at 4, 9, 17, 129, 241 and every 1024 bytes */

static struct gv_fingerprint_secret secret;
static uint64_t chain[PROMPT_BYTES / 16];
static uint64_t folded;

static void fold(uint64_t value)
{
    folded = (folded ^ value) * UINT64_C(0x9E3779B97F4A7C15);
    folded ^= folded >> 29;
}

static void expect_folded(uint64_t golden)
{
    if (folded != golden) {
        printf("0x%016" PRIx64 " instead of 0x%016" PRIx64 "\n", folded, golden);
    }
    CU_ASSERT_EQUAL(folded, golden);
    folded = 0;
}

/* Returns the same bytes for every `offset` in memory, and sets the secret. */
static struct gv_slice prompt_at(size_t offset)
{
    static uint8_t memory[PROMPT_BYTES + ALIGNMENTS];
    for (uint32_t i = 0; i < PROMPT_BYTES; i++) {
        memory[offset + i] = (uint8_t)(i * 2654435761u >> 24);
    }
    gv_fingerprint_secret_init(&secret, memory + offset);
    return gv_slice_of(memory + offset, PROMPT_BYTES);
}

static uint32_t fill_chain(struct gv_slice prompt, uint32_t block_bytes)
{
    return gv_fingerprint_chain(&secret, KEY, prompt, block_bytes, chain, PROMPT_BYTES / 16);
}

static void texts_of_every_length_and_alignment_keep_their_hashes(void)
{
    const uint64_t key[2] = {UINT64_MAX, 1};
    for (size_t offset = 0; offset < ALIGNMENTS; offset++) {
        struct gv_slice text = prompt_at(offset);
        for (text.len = 0; text.len <= LENGTH_MAX; text.len++) {
            fold(fill_chain(text, LENGTH_MAX) > 0 ? chain[0] : 0);
            fold(gv_fingerprint_extend(&secret, KEY, text.len, text));
            fold(gv_fingerprint_rendezvous(text.len, text));
            fold(gv_model_hash(text));
            fold(text.len < 300 ? gv_siphash(key, text) : 0);
        }
        expect_folded(UINT64_C(0xd75352327d0bca9e));
    }
}

static void a_long_prompt_keeps_its_fingerprints_with_any_size_of_blocks(void)
{
    const uint32_t sizes[] = {16, 255, 256, 1025, 65536};
    for (size_t offset = 0; offset < ALIGNMENTS; offset += 7) {
        struct gv_slice prompt = prompt_at(offset);
        for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
            fold(chain[fill_chain(prompt, sizes[i]) - 1]);
        }
        expect_folded(UINT64_C(0xf3eb7f3d1450ebb2));
    }
}

static void workers_keep_their_ids(void)
{
    struct gv_worker worker;
    gv_worker_blank(&worker);
    for (size_t i = 0; i < 250; i++) {
        worker.url[i] = (char)(255 - i);
        gv_worker_identify(&worker);
        fold(worker.url_hash);
        fold(gv_model_hash(gv_slice_text(worker.id)));
    }
    expect_folded(UINT64_C(0xe39c84c1ed314c69));
}

static void tries_keep_their_digest(void)
{
    const uint64_t url_hashes[] = {1, UINT64_MAX};
    const struct gv_tries_limits limits = {.max_bytes = 1 << 24, .max_keys = 1};
    struct gv_tries *tries;
    struct gv_operation operation;
    struct gv_tries_digest digest;
    uint32_t count = fill_chain(prompt_at(0), 256);
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &tries), GV_OK);
    for (uint32_t worker = 0; worker < 2; worker++) {
        CU_ASSERT(gv_tries_record(tries, KEY, chain, count >> worker, worker,
                                  UINT64_C(1800000000000), &operation));
    }
    gv_tries_digest(tries, url_hashes, 2, &digest);
    gv_tries_free(tries);
    fold(digest.lo);
    fold(digest.hi);
    expect_folded(UINT64_C(0x628285c01f033a3a));
}

/* This case and the next depend on the host's libm. */
static void conversations_keep_their_side_of_a_split(void)
{
    static const struct gv_name_rule rule = {.name = "caf\xC3\xA9",
                                             .target_count = 3,
                                             .targets = {{"a\xC3\xA9", 70}, {"b", 29}, {"c", 1}}};
    struct gv_names *names;
    struct gv_name_choices choices;
    CU_ASSERT_EQUAL_FATAL(gv_names_new(&rule, 1, &names), GV_OK);
    for (uint64_t conversation = 0; conversation < 100000; conversation++) {
        gv_names_resolve(names, gv_names_get(names, 0), conversation, &choices);
        fold((uint8_t)choices.list[0].model[0]);
    }
    gv_names_free(names);
    expect_folded(UINT64_C(0xaed3bf33223c30ce));
}

static void sizes_of_caches_keep_their_levels(void)
{
    for (uint64_t blocks = 1; blocks < UINT32_MAX; blocks += blocks / 1000 + 1) {
        struct gv_cache_size size = gv_cache_size_of(blocks, 1);
        fold(size.level);
        fold(gv_cache_size_blocks(size, 1));
        fold((uint64_t)gv_round_to_level((double)blocks));
    }
    expect_folded(UINT64_C(0xda4814dc3e4a3a07));
}

GV_SUITE("routing/shared_hashes", GV_CASE(texts_of_every_length_and_alignment_keep_their_hashes),
         GV_CASE(a_long_prompt_keeps_its_fingerprints_with_any_size_of_blocks),
         GV_CASE(workers_keep_their_ids), GV_CASE(tries_keep_their_digest),
         GV_CASE(conversations_keep_their_side_of_a_split),
         GV_CASE(sizes_of_caches_keep_their_levels))
