/*
 * tries_fixture.h - a set of tries with default limits, a path of eight blocks, and how much of it
 * a worker holds. For the tests of tries, each of which is a program of its own.
 */
#ifndef GV_TESTS_UNIT_ROUTING_TRIES_FIXTURE_H
#define GV_TESTS_UNIT_ROUTING_TRIES_FIXTURE_H

#include "grapevine/routing/trie_set/tries.h"
#include "support/suite.h"
#include "support/usual_limits.h"

#include <string.h>

#define WALL(seconds) ((GV_STAMP_EPOCH_S + (seconds)) * 1000)
#define KEY           "regular::m"

static inline struct gv_tries *tries_of(size_t max_bytes)
{
    struct gv_tries *tries = NULL;
    struct gv_tries_limits limits = gv_usual_tries(max_bytes, 8, UINT64_MAX);
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &tries), GV_OK);
    return tries;
}

static inline uint32_t depth_of(struct gv_tries *tries, const char *key, const uint64_t *chain,
                                uint32_t count, uint32_t worker)
{
    uint32_t depth = 77;
    gv_tries_match(tries, key, chain, count, &worker, 1, &depth);
    return depth;
}

static const uint64_t path[8] = {11, 12, 13, 14, 15, 16, 17, 18};

#endif
