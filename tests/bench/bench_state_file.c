/* bench_state_file.c - the time to write and to read a routing.state of a million blocks. */
#include "grapevine/base/prng.h"
#include "support/state_node.h"

#define BLOCKS         1000000
#define LONGEST        200
#define SESSIONS_BYTES ((size_t)8 << 20) /* the default of --session-memory-bytes */

static void measure(uint32_t prompt_blocks)
{
    struct gv_state_file *before = state_node_new(SESSIONS_BYTES);
    struct gv_state_file *after = state_node_new(SESSIONS_BYTES);
    struct gv_prng prng;
    gv_prng_init(&prng, 1);
    for (uint32_t i = 0; i < BLOCKS / prompt_blocks; i++) {
        uint64_t chain[LONGEST];
        for (uint32_t at = 0; at < prompt_blocks; at++) {
            chain[at] = gv_prng_below(&prng, UINT64_MAX) + 1;
        }
        struct gv_operation insert = {.key = "regular::m",
                                      .worker = state_node_worker(before, i % 16),
                                      .stamp = gv_stamp_from_wall_ms(STATE_WALL_MS) - i % 3600,
                                      .count = prompt_blocks,
                                      .fingerprints = chain};
        GV_ASSERT(gv_tries_apply(before->state.swapper.tries, &insert, STATE_WALL_MS) == GV_OK);
    }
    uint64_t began_us = gv_clock_us();
    FILE *stream = state_node_save(before);
    uint64_t written_us = gv_clock_us();
    GV_ASSERT(gv_state_file_read(after, stream) == NULL);
    uint64_t read_us = gv_clock_us();
    struct gv_tries_stats stats;
    gv_tries_stats(after->state.swapper.tries, &stats);
    GV_ASSERT(stats.entries == BLOCKS);
    printf("prompts of %3u blocks: %5.1f MB, written in %4.0f ms, read in %4.0f ms\n",
           prompt_blocks, (double)ftell(stream) / 1e6, (double)(written_us - began_us) / 1e3,
           (double)(read_us - written_us) / 1e3);
    (void)fclose(stream);
    state_node_free(after);
    state_node_free(before);
}

int main(void)
{
    measure(LONGEST);
    measure(20);
    measure(4);
    return 0;
}
