/*
 * profile.h - the kinds of engines that mockworker and the simulator (tools/replay/lab) imitate.
 *
 * A profile says how an engine differs from vLLM with a dense model. Profiles combine, and none
 * sets a speed or a memory size. tools/replay/profiles.md has their sources.
 */
#ifndef MOCKWORKER_PROFILE_H
#define MOCKWORKER_PROFILE_H

#include <stdint.h>

#define PROFILE_NAMES_BYTES 160
#define PROFILE_RANKS       2
#define PROFILE_RANKS_MAX   64

/* A member that is 0 makes no difference. */
struct profile {
    uint32_t members;       /* a bit for each named profile in this one */
    uint32_t block_tokens;  /* hits are rounded down to a multiple of this */
    uint32_t state_blocks;  /* that the state of the recurrent layers takes */
    uint32_t window_tokens; /* that half of the layers attend to */
    uint32_t store_times;   /* an external store holds so many times the KV memory */
    uint32_t rank_count;    /* that share the memory evenly; a request goes to the least loaded */
    uint32_t event_tokens;  /* in each event of a stream but the first */
    uint32_t llama_slots;   /* the engine is llama.cpp, and runs so many requests at once */
    /* Only the simulator has the following. */
    uint32_t flush_s;       /* the cache is emptied at this interval, and no router is told */
    uint32_t direct_tokens; /* of the unique prompts of a client that bypasses the routers */
    uint32_t delay_ms;      /* each prompt reaches the scheduler up to so much later */
    bool evicts_at_random;
};

/** Add the profiles of a list such as "hybrid,ranks". False: a name is unknown. */
bool profile_add(struct profile *profile, const char *names);

/** Set `profile` to the value of --profile. A bad one ends the program, as in common/flags.h. */
void profile_read_flag(struct profile *profile, const char *names);

/** The list for a set of `members`; UINT32_MAX gives all names. */
void profile_names(uint32_t members, char names[PROFILE_NAMES_BYTES]);

/** Layers with a state or a window resume a prompt only at a checkpoint. vLLM keeps one where a
 * prompt ended, and where one departed from a cached prefix. Returns the blocks of KV memory that a
 * checkpoint takes; 0: the engine resumes at any block. */
uint32_t profile_checkpoint_blocks(const struct profile *profile, uint32_t block_tokens);

/** The rank with the least of `loads`. Ties go by `turn`, which counts the choices. */
uint32_t profile_choose_rank(const uint32_t *loads, uint32_t rank_count, uint32_t *turn);

#endif
