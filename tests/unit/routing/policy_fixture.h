/*
 * policy_fixture.h - eight workers, a set of tries, a load table and one policy. For the tests of
 * policies, each of which is a program of its own.
 */
#ifndef GV_TESTS_UNIT_ROUTING_POLICY_FIXTURE_H
#define GV_TESTS_UNIT_ROUTING_POLICY_FIXTURE_H

#include "grapevine/base/prng.h"
#include "grapevine/routing/policy/policy.h"
#include "support/suite.h"
#include "support/usual_limits.h"

#include <stdio.h>
#include <string.h>

#define WALL         ((GV_STAMP_EPOCH_S + 1000) * 1000)
#define WORKER_COUNT 8

static const struct gv_policy_options default_options = {.cache_threshold = 0.3,
                                                         .balance_abs_threshold = 64,
                                                         .balance_rel_threshold = 1.5,
                                                         .load_bound = 1.25,
                                                         .block_bytes = 256,
                                                         .hash_blocks = 4,
                                                         .manual_idle_ms = 1000,
                                                         .manual_key_max = 100};

/* Everything that a decision depends on. */
struct fixture {
    struct gv_tries *tries;
    struct gv_load_table *load;
    struct gv_policy *policy;
    const struct gv_worker *eligible[WORKER_COUNT];
    uint32_t count; /* number of eligible workers */
    struct gv_prng prng;
};

static struct gv_worker workers[WORKER_COUNT];

static inline struct fixture fixture_with(const char *name, uint32_t count,
                                          struct gv_policy_options options)
{
    struct fixture fixture = {.count = count};
    struct gv_tries_limits limits = gv_usual_tries(16 << 20, 8, UINT64_MAX);
    limits.ghost_percent = 100;
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &fixture.tries), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&fixture.load), GV_OK);
    CU_ASSERT_EQUAL_FATAL(
        gv_policy_new(name, options, fixture.tries, fixture.load, &fixture.policy), GV_OK);
    for (uint32_t i = 0; i < WORKER_COUNT; i++) {
        workers[i].index = i;
        snprintf(workers[i].url, sizeof workers[i].url, "http://10.0.0.%u:8000", i + 1);
        fixture.eligible[i] = &workers[i];
    }
    gv_prng_init(&fixture.prng, 42);
    return fixture;
}

static inline struct fixture fixture_of(const char *name, uint32_t count)
{
    return fixture_with(name, count, default_options);
}

static inline void fixture_free(struct fixture *fixture)
{
    gv_policy_free(fixture->policy);
    gv_load_free(fixture->load);
    gv_tries_free(fixture->tries);
}

/* Decide about `request`. Eligible workers, key and random bits are filled in if they are missing.
 */
static inline struct gv_decision decide_on(struct fixture *fixture,
                                           struct gv_policy_request request)
{
    struct gv_decision decision = {0};
    request.eligible = request.eligible != NULL ? request.eligible : fixture->eligible;
    request.eligible_count = request.eligible_count > 0 ? request.eligible_count : fixture->count;
    request.key = request.key != NULL ? request.key : "regular::m";
    request.random = gv_prng_next(&fixture->prng);
    gv_policy_decide(fixture->policy, &request, &decision);
    return decision;
}

static inline struct gv_decision decide(struct fixture *fixture, const char *key,
                                        const uint64_t *chain, uint32_t count)
{
    return decide_on(fixture, (struct gv_policy_request){
                                  .key = key,
                                  .chain = chain,
                                  .count = count,
                                  .prompt_bytes = (uint64_t)count * default_options.block_bytes});
}

static inline void record(struct fixture *fixture, const char *key, const uint64_t *chain,
                          uint32_t count, uint32_t worker)
{
    struct gv_operation op;
    (void)gv_tries_record(fixture->tries, key, chain, count, worker, WALL, &op);
}

static inline void take(struct fixture *fixture, uint32_t worker, uint32_t times)
{
    for (uint32_t i = 0; i < times; i++) {
        gv_load_take(fixture->load, worker, 0);
    }
}

/* All eligible workers except the one at `left`. */
static inline void leave(const struct fixture *fixture, uint32_t left,
                         const struct gv_worker *rest[WORKER_COUNT])
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < fixture->count; i++) {
        if (i != left) {
            rest[count++] = fixture->eligible[i];
        }
    }
}

#endif
