/* token_limit_fixture.h - a node's limiter, and requests of a tenant with LIMIT tokens a minute. */
#ifndef GV_TESTS_UNIT_ROUTING_TOKEN_LIMIT_FIXTURE_H
#define GV_TESTS_UNIT_ROUTING_TOKEN_LIMIT_FIXTURE_H

#include "grapevine/routing/tenants/token_limit.h"
#include "support/suite.h"

#define LIMIT 1000000
#define NODES 3

static inline struct gv_token_limiter *open_node(void)
{
    struct gv_token_limiter *node = NULL;
    CU_ASSERT_EQUAL_FATAL(gv_token_limiter_new(NULL, &node), GV_OK);
    return node;
}

static inline struct gv_charge charge_of(uint64_t id, uint64_t prompt, uint32_t max_tokens)
{
    return (struct gv_charge){.parts = {{.limit = {id, LIMIT, 60000, true}}},
                              .count = 1,
                              .answer_count = 1,
                              .prompt_tokens = prompt,
                              .max_tokens = max_tokens};
}

/* A request that ends at once. Returns the wait; 0: admitted. */
static inline uint64_t spend(struct gv_token_limiter *node, uint64_t id, uint64_t tokens,
                             uint64_t now_ms)
{
    struct gv_charge charge = charge_of(id, tokens - 1, 1);
    if (gv_token_limiter_ask(node, &charge, now_ms)) {
        gv_token_limiter_settle(node, &charge, tokens - 1, 1, now_ms);
    }
    return charge.wait_ms;
}

static inline void count_report(void *owner, const struct gv_token_limiter_report *report)
{
    *(int *)owner += report->spent > 0 ? 1 : -1;
}

static inline void keep_report(void *owner, const struct gv_token_limiter_report *report)
{
    if (report->id == 1) {
        *(struct gv_token_limiter_report *)owner = *report;
    }
}

/* What is left of the account 1. */
static inline double left_at(struct gv_token_limiter *node)
{
    return gv_token_limiter_left(node, &(struct gv_token_limit){1, LIMIT, 60000, true});
}

#endif
