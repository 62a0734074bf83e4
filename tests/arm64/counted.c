/*
 * counted.c - the work whose instructions `count-instructions` counts, for a prompt of 400,000
 * bytes. The argument is "fingerprints", "tags", or anything else for only the start and the exit.
 */
#include "routing/chain.h"
#include "routing/trie/index.h"

#define PROMPT_BYTES 400000u
#define BLOCK_BYTES  256u
#define BLOCK_COUNT  (PROMPT_BYTES / BLOCK_BYTES + 1)

/* These have external linkage, so that the compiler cannot know their values. */
struct gv_fingerprint_secret secret;
struct gv_index_bucket bucket;
uint8_t prompt[PROMPT_BYTES];
uint64_t chain[BLOCK_COUNT];
struct gv_chain_job job = {&secret, "regular::model", {prompt, PROMPT_BYTES}, BLOCK_BYTES,
                           chain,   BLOCK_COUNT};

int main(int argc, char **argv)
{
    const char *work = argv[argc - 1];
    if (strcmp(work, "fingerprints") == 0) {
        (void)gv_chain_fill(&job);
    } else if (strcmp(work, "tags") == 0) {
        /* A new prompt searches a bucket for every fourth block. A known one searches far fewer. */
        for (uint32_t i = 0; i < BLOCK_COUNT; i += 4) {
            chain[i] = gv_index_slots(&bucket, gv_index_tag(chain[i]));
        }
    }
    return 0;
}
