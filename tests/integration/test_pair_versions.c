/*
 * test_pair_versions.c - a rolling upgrade of pairs: each pool has engines of two versions, and a
 * decode engine refuses the KV cache of the other version, as vLLM's NixlConnector does.
 */
#include "grapevine/base/prng.h"
#include "support/harness.h"

#define POOL_SIZE     4
#define REQUEST_COUNT 200
#define BURST_SIZE    32

static atomic_int versions[2 * POOL_SIZE]; /* by place among the fakes; prefill comes first */
static atomic_int prefill_count;
static atomic_int served[2 * POOL_SIZE];

static bool reply_prefill(struct gv_fake *fake, int fd)
{
    char body[96];
    atomic_fetch_add(&prefill_count, 1);
    snprintf(body, sizeof body, "{\"kv_transfer_params\":{\"remote_port\":%d}}",
             (int)(fake - gv_fakes));
    gv_fake_answer_json(fd, body);
    return true;
}

static bool reply_decode(struct gv_fake *fake, int fd)
{
    char digits[16];
    gv_fake_number(fake, "\"remote_port\":", digits, sizeof digits);
    long partner = strtol(digits, NULL, 10);
    if (atomic_load(&versions[partner]) != atomic_load(&versions[fake - gv_fakes])) {
        gv_fake_answer(fd, 500, "{\"message\":\"NIXL compatibility hash mismatch\"}");
        return true;
    }
    atomic_fetch_add(&served[partner], 1);
    atomic_fetch_add(&served[fake - gv_fakes], 1);
    return gv_fake_hello(fake, fd);
}

static struct gv_world_node *start(const char *policy)
{
    const char *const flags[] = {"--pd-protocol", "vllm", "--disable-health-check",
                                 "--policy",      policy, NULL};
    for (int i = 0; i < 2 * POOL_SIZE; i++) {
        gv_fake_start(i < POOL_SIZE ? reply_prefill : reply_decode);
        atomic_store(&versions[i], 0);
    }
    struct gv_world_node *node = gv_world_add_node_for_fakes(&world, POOL_SIZE, flags);
    GV_AWAIT_THAT(gv_world_healthy(node), ==, 2 * POOL_SIZE);
    return node;
}

/* Give two engines of each pool the new version. */
static void upgrade_half(uint64_t seed)
{
    struct gv_prng prng;
    gv_prng_init(&prng, seed);
    for (int pool = 0; pool < 2; pool++) {
        uint64_t first = gv_prng_next(&prng) % POOL_SIZE;
        uint64_t second = (first + 1 + gv_prng_next(&prng) % (POOL_SIZE - 1)) % POOL_SIZE;
        atomic_store(&versions[(uint64_t)pool * POOL_SIZE + first], 1);
        atomic_store(&versions[(uint64_t)pool * POOL_SIZE + second], 1);
    }
}

/* Returns the number of prefills beyond one for each request. */
static int send_requests(struct gv_world_node *node, int first_seed)
{
    atomic_store(&prefill_count, 0);
    for (int i = 0; i < 2 * POOL_SIZE; i++) {
        atomic_store(&served[i], 0);
    }
    for (int i = 0; i < REQUEST_COUNT; i++) {
        CU_ASSERT_EQUAL(gv_world_chat_seed(node, first_seed + i, NULL), 200);
    }
    return atomic_load(&prefill_count) - REQUEST_COUNT;
}

/* The versions differ from the start, or engines are replaced behind their URLs. A slow run may see
 * an avoidance end, which costs a few handovers each time. */
static void nodes_learn_which_pairs_work_and_blame_no_worker(void)
{
    for (uint64_t seed = 0; seed < 8; seed++) {
        bool is_replaced = seed % 2 == 1;
        struct gv_world_node *node = start(seed % 4 < 2 ? "prefix_cost" : "random");
        if (is_replaced) {
            CU_ASSERT_EQUAL(send_requests(node, 0), 0);
        }
        upgrade_half(seed);
        int learning = send_requests(node, 1000);
        int later = send_requests(node, 2000);
        printf("seed %d: %d prefills in vain, then %d\n", (int)seed, learning, later);
        GV_ASSERT_THAT(learning, <=, 2 * POOL_SIZE * POOL_SIZE);
        GV_ASSERT_THAT(later, <=, POOL_SIZE);
        for (int i = 0; i < 2 * POOL_SIZE; i++) {
            GV_ASSERT_THAT(atomic_load(&served[i]), >, 0);
        }
        CU_ASSERT_TRUE(gv_process_has_said(&node->process, "pair.incompatible"));
        CU_ASSERT_FALSE(gv_process_has_said(&node->process, "pair.blamed"));
        CU_ASSERT_FALSE(gv_process_has_said(&node->process, "worker.breaker"));
        gv_world_end(&world);
    }
}

static void no_request_of_a_burst_fails_while_the_node_learns(void)
{
    for (uint64_t seed = 0; seed < 8; seed++) {
        struct gv_world_node *node = start("prefix_cost");
        if (seed % 2 == 1) {
            CU_ASSERT_EQUAL(send_requests(node, 0), 0);
        }
        upgrade_half(seed);
        for (int burst = 0; burst < 4; burst++) {
            int fds[BURST_SIZE];
            for (int i = 0; i < BURST_SIZE; i++) {
                char prompt[900];
                gv_world_prompt(prompt, sizeof prompt, 1000 + burst * BURST_SIZE + i);
                fds[i] = gv_world_send_chat(node, prompt, false);
            }
            for (int i = 0; i < BURST_SIZE; i++) {
                CU_ASSERT_EQUAL(gv_talk_finish(fds[i]).status, 200);
            }
        }
        /* By chance a worker gets ten wrong partners in a row, and is blamed for the next few. */
        CU_ASSERT_FALSE(gv_process_has_said(&node->process, "worker.breaker"));
        gv_world_end(&world);
    }
}

GV_SUITE("integration/pair_versions", GV_CASE(nodes_learn_which_pairs_work_and_blame_no_worker),
         GV_CASE(no_request_of_a_burst_fails_while_the_node_learns))
