/* profile.c - see profile.h. */
#include "profile.h"
#include "common/flags.h"
#include <stdio.h>
#include <string.h>

static const struct {
    const char *name;
    struct profile traits;
} profiles[] = {
    {"dense", {.members = 0}},
    {"hybrid", {.block_tokens = 1056, .state_blocks = 3}},
    {"sliding-window", {.window_tokens = 128}},
    {"external-store", {.store_times = 4}},
    {"ranks", {.rank_count = PROFILE_RANKS}},
    {"multi-token", {.event_tokens = 10}},
    {"llama", {.llama_slots = 4}},
    {"random-eviction", {.evicts_at_random = true}},
    {"weight-updates", {.flush_s = 60}},
    {"direct-client", {.direct_tokens = 4000}},
};

#define PROFILE_COUNT (sizeof profiles / sizeof profiles[0])

static void raise_to(uint32_t *value, uint32_t least)
{
    *value = *value > least ? *value : least;
}

static void combine(struct profile *profile, const struct profile *other)
{
    raise_to(&profile->block_tokens, other->block_tokens);
    raise_to(&profile->state_blocks, other->state_blocks);
    raise_to(&profile->window_tokens, other->window_tokens);
    raise_to(&profile->store_times, other->store_times);
    raise_to(&profile->rank_count, other->rank_count);
    raise_to(&profile->event_tokens, other->event_tokens);
    raise_to(&profile->llama_slots, other->llama_slots);
    raise_to(&profile->flush_s, other->flush_s);
    raise_to(&profile->direct_tokens, other->direct_tokens);
    profile->evicts_at_random |= other->evicts_at_random;
}

static bool add_one(struct profile *profile, const char *name, size_t len)
{
    for (size_t i = 0; i < PROFILE_COUNT; i++) {
        if (strlen(profiles[i].name) == len && strncmp(profiles[i].name, name, len) == 0) {
            profile->members |= 1U << i;
            combine(profile, &profiles[i].traits);
            return true;
        }
    }
    return false;
}

bool profile_add(struct profile *profile, const char *names)
{
    size_t len = strcspn(names, ",");
    while (add_one(profile, names, len)) {
        if (names[len] == '\0') {
            return true;
        }
        names += len + 1;
        len = strcspn(names, ",");
    }
    return false;
}

void profile_names(uint32_t members, char names[PROFILE_NAMES_BYTES])
{
    names[0] = '\0';
    for (size_t i = 0; i < PROFILE_COUNT; i++) {
        size_t len = strlen(names);
        if ((members & 1U << i) != 0) {
            (void)snprintf(names + len, PROFILE_NAMES_BYTES - len, "%s%s", len > 0 ? "," : "",
                           profiles[i].name);
        }
    }
}

uint32_t profile_checkpoint_blocks(const struct profile *profile, uint32_t block_tokens)
{
    return profile->state_blocks + (profile->window_tokens + block_tokens - 1) / block_tokens;
}

uint32_t profile_choose_rank(const uint32_t *loads, uint32_t rank_count, uint32_t *turn)
{
    uint32_t best = *turn % rank_count;
    for (uint32_t i = 1; i < rank_count; i++) {
        uint32_t rank = (*turn + i) % rank_count;
        best = loads[rank] < loads[best] ? rank : best;
    }
    *turn += 1;
    return best;
}

void profile_read_flag(struct profile *profile, const char *names)
{
    *profile = (struct profile){.members = 0};
    if (!profile_add(profile, names)) {
        char known[PROFILE_NAMES_BYTES];
        profile_names(UINT32_MAX, known);
        flags_refuse("--profile takes some of %s; not: %s", known, names);
    }
    if (profile->llama_slots > 0 && (profile->rank_count > 0 || profile->store_times > 0)) {
        flags_refuse("--profile llama goes with neither ranks nor external-store, which it lacks");
    }
}
