/* profile.c - see profile.h. */
#include "profile.h"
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
