/* test_blast_radius.c - a request that stalls every engine that computes it gets to only two. */
#include "stall_fixture.h"

static struct call post_poison(enum layout layout)
{
    bool is_regular = layout == VLLM || layout == SGLANG || layout == RANKS;
    return post(&world.nodes[0],
                (struct call){.api = is_regular ? (enum api)(layout % API_COUNT) : API_CHAT,
                              .is_stream = layout != VLLM && layout != MIXED,
                              .is_poison = true});
}

/* Wait until `count` engines hang, and return one that is not `known`. */
static struct gv_world_worker *await_hang(long count, const struct gv_world_worker *known)
{
    CU_ASSERT_FATAL(gv_world_await_sum(&world, "hangs", count));
    struct gv_world_worker *worker = world.workers;
    while (worker == known || gv_world_stat(worker, "hangs") == 0) {
        worker++;
    }
    return worker;
}

/* Each of four engines compiles for 35 s. The loser stays frozen, so it cannot have responded. */
static void the_first_engine_to_finish_compiling_wins(void)
{
    for (enum layout layout = 0; layout < LAYOUT_COUNT; layout++) {
        add_engines(layout, 4);
        add_nodes(layout, 1, NULL);
        struct call call = post_poison(layout);
        struct gv_world_worker *first = await_hang(1, NULL);
        gv_test_outlast_ms(35000);
        (void)await_hang(2, first);
        set_frozen(first, false);
        CU_ASSERT(arrives_whole(call));
        CU_ASSERT_EQUAL(gv_world_stat(first, "requests"), 1);
        CU_ASSERT_EQUAL(gv_world_sum(&world, "hangs"), 2);
        end_when_idle();
    }
}

/* In the end both engines exit, as vLLM and SGLang do when a step takes five minutes. */
static void a_request_hangs_two_of_six_engines_even_when_they_exit(void)
{
    for (enum layout layout = 0; layout < LAYOUT_COUNT; layout++) {
        add_engines(layout, 6);
        add_nodes(layout, layout == VLLM ? 3 : 1, NULL);
        struct call call = post_poison(layout);
        struct gv_world_worker *first = await_hang(1, NULL);
        struct gv_world_worker *second = await_hang(2, first);
        GV_AWAIT(gv_process_has_said(&world.nodes[0].process, "request.confined"));
        CU_ASSERT(arrives_whole(
            post(&world.nodes[world.node_count - 1], (struct call){.api = API_CHAT})));
        CU_ASSERT_EQUAL_FATAL(gv_world_sum(&world, "hangs"), 2);
        gv_process_kill(&first->process);
        gv_process_kill(&second->process);
        GV_ASSERT_REPLY(gv_talk_finish(call.fd), call.is_stream ? 200 : 502, "error");
        CU_ASSERT_EQUAL(gv_world_sum(&world, "hangs"), 0);
        end_when_idle();
    }
}

static void timeouts_do_not_carry_a_hang_through_the_fleet(void)
{
    add_engines(VLLM, 6);
    add_nodes(VLLM, 1, FLAGS("--first-byte-timeout-secs", "10"));
    CU_ASSERT_EQUAL(gv_talk_finish(post_poison(VLLM).fd).status, 504);
    CU_ASSERT_EQUAL(gv_world_sum(&world, "hangs"), 2);
    end_when_idle();
}

/* A suspended process takes only the beginning of a large body, much as a lost host takes none. */
static void engines_that_never_got_the_request_do_not_count(void)
{
    static char body[8 << 20];
    (void)snprintf(
        body, sizeof body, "%-*s}", (int)sizeof body - 2,
        "{\"model\":\"mock-model\",\"messages\":[{\"role\":\"user\",\"content\":\"talk\"}]");
    add_engines(VLLM, 4);
    add_nodes(VLLM, 1, FLAGS("--policy", "passthrough"));
    for (int i = 0; i < 3; i++) {
        gv_process_signal(&world.workers[i].process, SIGSTOP);
    }
    CU_ASSERT(arrives_whole((struct call){.fd = gv_talk_post(world.nodes[0].port, CHAT, body)}));
    GV_AWAIT(gv_process_has_said(&world.nodes[0].process, "attempt=4"));
    for (int i = 0; i < 3; i++) {
        gv_process_signal(&world.workers[i].process, SIGCONT);
    }
    end_when_idle();
}

static void a_client_that_leaves_ends_both_attempts(void)
{
    add_engines(VLLM, 2);
    add_nodes(VLLM, 1, NULL);
    struct call call = post_poison(VLLM);
    CU_ASSERT(gv_world_await_sum(&world, "in_flight", 2));
    close(call.fd);
    end_when_idle();
}

GV_COARSE_VIRTUAL_SUITE("integration/blast_radius",
                        GV_CASE(the_first_engine_to_finish_compiling_wins),
                        GV_CASE(a_request_hangs_two_of_six_engines_even_when_they_exit),
                        GV_CASE(timeouts_do_not_carry_a_hang_through_the_fleet),
                        GV_CASE(engines_that_never_got_the_request_do_not_count),
                        GV_CASE(a_client_that_leaves_ends_both_attempts))
