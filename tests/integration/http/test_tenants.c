/*
 * test_tenants.c - API keys of tenants, and rate limits that three real nodes enforce together.
 *
 * The number of accepted requests is compared with the time that has really passed, so the speed
 * of the machine does not matter.
 */
#include "support/harness.h"

#include <time.h>

#define RATE 40

static const char *const flags[] = {"--tenant-api-keys",
                                    "acme:sk-acme",
                                    "--tenant-api-keys",
                                    "umbrella:sk-umb",
                                    "--tenant-rate-limit",
                                    "acme=40",
                                    "--policy",
                                    "round_robin",
                                    "--max-tree-size",
                                    "1MiB",
                                    NULL};

static double now_s(void)
{
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static struct gv_reply ask(struct gv_world_node *node, const char *key)
{
    return gv_world_ask(node, CHAT, gv_talk_bearer(key), "hello");
}

/* The rate that a node allows the tenant acme, in requests per second; -1: not reported. */
static double share_of(struct gv_world_node *node)
{
    return gv_world_metric(node, "gv_tenant_share{tenant=\"acme\"} ");
}

static bool has_third(struct gv_world_node *node)
{
    double share = share_of(node);
    return share > RATE / 3.0 - 0.1 && share < RATE / 3.0 + 0.1;
}

static void start_three(void)
{
    gv_world_init(&world, 1, NULL);
    for (int i = 0; i < 3; i++) {
        gv_world_add_node(&world, flags);
    }
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    for (int i = 0; i < 3; i++) { /* and have found each other */
        GV_AWAIT(has_third(&world.nodes[i]));
    }
}

static void a_tenants_key_allows_requests_but_no_administration(void)
{
    start_three();
    CU_ASSERT_EQUAL(ask(&world.nodes[0], "sk-acme").status, 200);
    CU_ASSERT_EQUAL(ask(&world.nodes[0], "sk-umb").status, 200);
    CU_ASSERT_EQUAL(ask(&world.nodes[0], "sk-acm").status, 401);
    CU_ASSERT_EQUAL(ask(&world.nodes[0], "acme:sk-acme").status, 401);
    CU_ASSERT_EQUAL(ask(&world.nodes[0], NULL).status, 401);
    CU_ASSERT_EQUAL(gv_talk_status(world.nodes[0].metrics_port, "GET", "/workers",
                                   "Authorization: Bearer sk-acme\r\n", NULL),
                    401);
    gv_world_end(&world);
}

/* Send `asks` requests, `streak` to each node in turn. Returns how many were accepted. */
static long spend(int streak, long asks, double *passed_s, long *refused)
{
    long admitted = 0;
    double from_s = now_s();
    for (long i = 0; i < asks; i++) {
        struct gv_reply reply = ask(&world.nodes[i / streak % 3], "sk-acme");
        if (reply.status != 200) {
            CU_ASSERT_EQUAL(reply.status, 429);
        }
        if (reply.status == 429) {
            *refused += 1;
            GV_ASSERT_CONTAINS(reply.head, "Retry-After: ");
            GV_ASSERT_CONTAINS(reply.body, "tenant_rate_limited");
        }
        admitted += reply.status == 200;
    }
    *passed_s = now_s() - from_s;
    return admitted;
}

/* One second's worth was available at the start, and one request more per node. */
static void a_tenants_rate_limit_holds_over_all_nodes_together(void)
{
    start_three();
    double passed_s;
    long refused = 0;
    long admitted = spend(1, 1500, &passed_s, &refused);
    printf("  in turns: %ld of 1500 in %.2f s\n", admitted, passed_s);
    GV_ASSERT_THAT((double)admitted, <=, 1.05 * RATE * passed_s + RATE + 3);
    GV_ASSERT_THAT(admitted, >, 0);
    CU_ASSERT_EQUAL(admitted + refused, 1500);
    admitted = spend(500, 1500, &passed_s, &refused); /* each to another node */
    printf("  in streaks: %ld of 1500 in %.2f s\n", admitted, passed_s);
    GV_ASSERT_THAT((double)admitted, <=, 1.05 * RATE * passed_s + RATE + 3);
    CU_ASSERT_EQUAL(ask(&world.nodes[0], "sk-umb").status, 200); /* this tenant has no limit */
    gv_world_end(&world);
}

static bool has_most_of_rate(struct gv_world_node *node)
{
    (void)ask(node, "sk-acme").status;
    return share_of(node) > 0.9 * RATE;
}

static void a_single_busy_node_gets_nearly_the_whole_rate(void)
{
    start_three();
    GV_AWAIT(has_most_of_rate(&world.nodes[1]));
    gv_process_kill(&world.nodes[0].process);
    gv_process_kill(&world.nodes[2].process);
    GV_AWAIT_THAT(share_of(&world.nodes[1]), ==, RATE);
    gv_world_end(&world);
}

GV_SUITE("integration/tenants", GV_CASE(a_tenants_key_allows_requests_but_no_administration),
         GV_CASE(a_tenants_rate_limit_holds_over_all_nodes_together),
         GV_CASE(a_single_busy_node_gets_nearly_the_whole_rate))
