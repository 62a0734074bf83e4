/*
 * test_scheduler.c - continuous batching as scheduler.h describes it. The scheduler computes many
 * equal iterations at once; the last test compares it with a loop that computes one after the
 * other.
 */
#include "grapevine/base/prng.h"
#include "mockworker/scheduler.h"
#include "support/suite.h"

/* A cache that never has anything: all memory belongs to the requests. */
static uint64_t hold_nothing(void *cache, struct sched_request *request)
{
    (void)cache;
    (void)request;
    return 0;
}

static uint64_t store_nothing(void *cache, struct sched_request *request, uint64_t tokens)
{
    (void)cache;
    (void)request;
    (void)tokens;
    return 0;
}

static void release_nothing(void *cache, struct sched_request *request)
{
    (void)cache;
    (void)request;
}

static uint64_t nothing_held(const void *cache)
{
    (void)cache;
    return 0;
}

static void trim_nothing(void *cache, uint64_t tokens)
{
    (void)cache;
    (void)tokens;
}

static const struct sched_cache_ops no_cache = {.hold = hold_nothing,
                                                .store = store_nothing,
                                                .release = release_nothing,
                                                .held = nothing_held,
                                                .trim = trim_nothing};

/* An iteration takes 10 ms, 1 ms more for each request in it, and 0.1 ms for each prompt token. */
static struct sched_limits limits_of(uint32_t max_running, uint32_t batch, uint64_t memory)
{
    return (struct sched_limits){.step_us = 10000,
                                 .per_running_us = 1000,
                                 .prefill_us_per_token = 100,
                                 .max_running = max_running,
                                 .max_batched_tokens = batch,
                                 .memory_tokens = memory};
}

static struct sched_request request_of(uint64_t prompt_tokens, uint32_t output_tokens)
{
    return (struct sched_request){.prompt_tokens = prompt_tokens, .output_tokens = output_tokens};
}

static void after_the_prefill_each_iteration_makes_one_token(void)
{
    struct sched sched;
    sched_init(&sched, limits_of(4, 1000, 1000), &no_cache, NULL);
    struct sched_request request = request_of(50, 3);
    sched_submit(&sched, &request, 5000);
    sched_advance(&sched, 20999);
    CU_ASSERT_EQUAL(sched_made(&sched, &request, 20999), 0);
    sched_advance(&sched, 21000); /* 10 + 1 + 5 ms */
    CU_ASSERT_EQUAL(sched_made(&sched, &request, 21000), 1);
    CU_ASSERT_EQUAL(sched_next_token_at_us(&sched, &request, 21000), 32000);
    CU_ASSERT_EQUAL(sched_made(&sched, &request, 31999), 1);
    CU_ASSERT_EQUAL(sched_made(&sched, &request, 32000), 2);
    sched_advance(&sched, 43000);
    CU_ASSERT_EQUAL(request.state, SCHED_ENDED);
    CU_ASSERT_EQUAL(request.last_at_us, 43000);
    CU_ASSERT_EQUAL(sched_load(&sched, 43000).used_tokens, 0);
    sched_deinit(&sched);
}

static void beyond_max_running_requests_wait_in_order(void)
{
    struct sched sched;
    struct sched_request requests[4];
    sched_init(&sched, limits_of(2, 1000, 1000), &no_cache, NULL);
    for (int i = 0; i < 4; i++) {
        requests[i] = request_of(10, i == 0 ? 2 : 5);
        sched_submit(&sched, &requests[i], 0);
    }
    struct sched_load load = sched_load(&sched, 1);
    CU_ASSERT_EQUAL(load.running + load.waiting, 4);
    sched_advance(&sched, 24000);
    CU_ASSERT_EQUAL(requests[0].state, SCHED_RUNNING);
    CU_ASSERT_EQUAL(requests[2].state, SCHED_WAITING);
    sched_advance(&sched, 1000000);
    GV_ASSERT_THAT(requests[0].last_at_us, <, requests[2].first_at_us);
    GV_ASSERT_THAT(requests[1].last_at_us, <, requests[3].first_at_us);
    GV_ASSERT_THAT(requests[2].first_at_us, <, requests[3].first_at_us);
    sched_deinit(&sched);
}

/* Ten streams get a token every 10 + 10 ms; a single one would get it every 11 ms. */
static void a_full_batch_slows_every_stream(void)
{
    struct sched sched;
    struct sched_request requests[10];
    sched_init(&sched, limits_of(10, 1000, 10000), &no_cache, NULL);
    for (int i = 0; i < 10; i++) {
        requests[i] = request_of(1, 100);
        sched_submit(&sched, &requests[i], 0);
    }
    sched_advance(&sched, 100000);
    uint64_t next_us = sched_next_token_at_us(&sched, &requests[3], 100000);
    CU_ASSERT_EQUAL(sched_next_token_at_us(&sched, &requests[3], next_us) - next_us, 20000);
    for (int i = 0; i < 10; i++) {
        sched_remove(&sched, &requests[i], 200000);
    }
    CU_ASSERT_EQUAL(sched_due(&sched), SCHED_NEVER);
    sched_deinit(&sched);
}

/* 1,000 prompt tokens in chunks of 99, while another request decodes: ten iterations of 12 + 9.9
 * ms, and a last one with the 10 tokens that are left. The other request gets its tokens, but
 * slowly. */
static void a_long_prompt_is_computed_in_chunks_and_slows_streams(void)
{
    struct sched sched;
    sched_init(&sched, limits_of(4, 100, 10000), &no_cache, NULL);
    struct sched_request stream = request_of(1, 100);
    struct sched_request prompt = request_of(1000, 1);
    sched_submit(&sched, &stream, 0);
    sched_advance(&sched, 11100); /* its first token */
    sched_submit(&sched, &prompt, 11100);
    CU_ASSERT_EQUAL(sched_next_token_at_us(&sched, &stream, 11100), 22100);
    sched_advance(&sched, 22100);
    CU_ASSERT_EQUAL(sched_next_token_at_us(&sched, &stream, 22100), 22100 + 21900);
    sched_advance(&sched, 22100 + 10 * 21900 + 13000);
    CU_ASSERT_EQUAL(prompt.state, SCHED_ENDED);
    CU_ASSERT_EQUAL(prompt.first_at_us, 22100 + 10 * 21900 + 13000);
    CU_ASSERT_EQUAL(stream.made_tokens, 13);
    sched_remove(&sched, &stream, 300000);
    sched_deinit(&sched);
}

/* The same with prefill_first: the prompt is computed alone, then the other request continues. */
static void prefill_first_stops_streams_while_a_prompt_is_computed(void)
{
    struct sched sched;
    struct sched_limits limits = limits_of(4, 100, 10000);
    limits.prefill_first = true;
    sched_init(&sched, limits, &no_cache, NULL);
    struct sched_request stream = request_of(1, 100);
    struct sched_request prompt = request_of(1000, 1);
    sched_submit(&sched, &stream, 0);
    sched_advance(&sched, 11100);
    sched_submit(&sched, &prompt, 11100);
    sched_advance(&sched, 22100 + 10 * 22000);
    CU_ASSERT_EQUAL(prompt.state, SCHED_ENDED);
    CU_ASSERT_EQUAL(prompt.first_at_us, 22100 + 10 * 22000);
    CU_ASSERT_EQUAL(stream.made_tokens, 2);
    sched_remove(&sched, &stream, 300000);
    sched_deinit(&sched);
}

/* Memory for 100 tokens: two prompts of 40 fit, but not with their answers of 30. The second
 * request is preempted when both have 10 output tokens, computed again when the first has ended,
 * and completes. */
static void without_memory_the_youngest_request_is_preempted_and_computed_again(void)
{
    struct sched sched;
    struct sched_request first = request_of(40, 30);
    struct sched_request second = request_of(40, 30);
    sched_init(&sched, limits_of(4, 1000, 100), &no_cache, NULL);
    sched_submit(&sched, &first, 0);
    sched_submit(&sched, &second, 0);
    sched_advance(&sched, 10000000);
    CU_ASSERT_EQUAL(first.preemptions, 0);
    CU_ASSERT_EQUAL(second.preemptions, 1);
    CU_ASSERT_EQUAL(sched.preemption_count, 1);
    CU_ASSERT_EQUAL(second.made_tokens, 30);
    GV_ASSERT_THAT(second.first_at_us, <, first.last_at_us);
    GV_ASSERT_THAT(second.last_at_us, >, first.last_at_us + 20 * 11000);
    sched_deinit(&sched);
}

/* Measured on a real vLLM: 4,096 tokens of memory and 16 requests at once, with prompts of 200
 * tokens and answers of 400. All are admitted, the number of running requests falls to 7 while
 * memory fills, and after about 11 preemptions all answers are complete. */
static void sixteen_requests_in_memory_for_seven_end_as_in_vllm(void)
{
    struct sched sched;
    struct sched_request requests[16];
    struct sched_limits limits = {.step_us = 6500,
                                  .per_running_us = 750,
                                  .prefill_us_per_token = 200,
                                  .max_running = 16,
                                  .max_batched_tokens = 2048,
                                  .memory_tokens = 4096};
    sched_init(&sched, limits, &no_cache, NULL);
    for (int i = 0; i < 16; i++) {
        requests[i] = request_of(200, 400);
        sched_submit(&sched, &requests[i], 0);
    }
    uint32_t most = 0;
    uint32_t least = 16;
    for (uint64_t at_us = 1000000; requests[0].state != SCHED_ENDED; at_us += 100000) {
        sched_advance(&sched, at_us);
        uint32_t running = sched_load(&sched, at_us).running;
        most = running > most ? running : most;
        least = running < least ? running : least;
        GV_ASSERT_THAT(sched_load(&sched, at_us).used_tokens, <=, 4096);
    }
    sched_advance(&sched, UINT64_MAX / 4);
    CU_ASSERT_EQUAL(most, 16);
    if (least != 6) {
        CU_ASSERT_EQUAL(least, 7);
    }
    GV_ASSERT_BETWEEN(sched.preemption_count, 9, 13);
    for (int i = 0; i < 16; i++) {
        CU_ASSERT_EQUAL(requests[i].made_tokens, 400);
    }
    sched_deinit(&sched);
}

static void a_request_larger_than_all_memory_runs_alone(void)
{
    struct sched sched;
    struct sched_request large = request_of(500, 10);
    struct sched_request small = request_of(5, 10);
    sched_init(&sched, limits_of(4, 1000, 100), &no_cache, NULL);
    sched_submit(&sched, &large, 0);
    sched_submit(&sched, &small, 0);
    sched_advance(&sched, 10000000);
    CU_ASSERT_EQUAL(large.made_tokens, 10);
    CU_ASSERT_EQUAL(small.made_tokens, 10);
    GV_ASSERT_THAT(small.first_at_us, >, large.last_at_us);
    sched_deinit(&sched);
}

static void without_durations_all_tokens_exist_at_once(void)
{
    struct sched sched;
    struct sched_request requests[3];
    struct sched_limits limits = {
        .max_running = 1, .max_batched_tokens = 7, .memory_tokens = UINT64_MAX / 2};
    sched_init(&sched, limits, &no_cache, NULL);
    for (int i = 0; i < 3; i++) {
        requests[i] = request_of(1000, 1000);
        sched_submit(&sched, &requests[i], 7);
        CU_ASSERT_EQUAL(requests[i].state, SCHED_ENDED);
        CU_ASSERT_EQUAL(requests[i].last_at_us, 7);
    }
    sched_deinit(&sched);
}

/* ---- the model: one iteration after the other ---- */

#define REQUESTS 60

struct plain {
    uint64_t arrival_us, prompt, output; /* as requested */
    uint64_t computed, made, chunk, first_us, last_us, preemptions;
    int place; /* -1 not arrived, 0 waiting, 1 running, 2 ended */
};

static uint64_t plain_missing(const struct plain *request)
{
    return request->prompt + request->made - request->computed;
}

/* Requests that arrive during an iteration are considered when it is over. An idle engine starts
 * with the first that arrives. */
static void run_plain(struct plain *all, const struct sched_limits *limits)
{
    int running[REQUESTS], waiting[REQUESTS];
    int running_count = 0;
    int waiting_count = 0;
    int arrived = 0;
    int ended = 0;
    uint64_t now_us = 0;
    while (ended < REQUESTS) {
        while (arrived < REQUESTS && all[arrived].arrival_us < now_us) {
            waiting[waiting_count++] = arrived++;
        }
        if (running_count + waiting_count == 0) {
            now_us = all[arrived].arrival_us;
            waiting[waiting_count++] = arrived++;
        }
        uint64_t budget = limits->max_batched_tokens;
        uint64_t used = 0;
        uint64_t prompts = 0;
        bool preempted = false;
        for (int i = 0; i < running_count; i++) {
            used += all[running[i]].computed;
            all[running[i]].chunk = 0;
        }
        for (int i = 0; i < running_count && budget > 0; i++) {
            struct plain *request = &all[running[i]];
            uint64_t chunk = plain_missing(request) < budget ? plain_missing(request) : budget;
            while (running_count > 1 && i < running_count && used + chunk > limits->memory_tokens) {
                struct plain *last = &all[running[--running_count]];
                used -= last->computed;
                last->computed = 0;
                last->preemptions += 1;
                memmove(waiting + 1, waiting, (size_t)waiting_count * sizeof waiting[0]);
                waiting[0] = running[running_count];
                waiting_count += 1;
                preempted = true;
            }
            if (i < running_count) {
                request->chunk = chunk;
                used += chunk;
                budget -= chunk;
                prompts += request->made > 0 && plain_missing(request) == 1 ? 0 : chunk;
            }
        }
        while (!preempted && waiting_count > 0 && budget > 0 &&
               running_count < (int)limits->max_running) {
            struct plain *request = &all[waiting[0]];
            if (running_count > 0 && used + plain_missing(request) > limits->memory_tokens) {
                break;
            }
            request->chunk = plain_missing(request) < budget ? plain_missing(request) : budget;
            prompts += request->chunk;
            used += request->chunk;
            budget -= request->chunk;
            running[running_count++] = waiting[0];
            waiting_count -= 1;
            memmove(waiting, waiting + 1, (size_t)waiting_count * sizeof waiting[0]);
        }
        now_us += (uint64_t)(limits->step_us + limits->per_running_us * running_count +
                             limits->prefill_us_per_token * (double)prompts + 0.5);
        int left = 0;
        for (int i = 0; i < running_count; i++) {
            struct plain *request = &all[running[i]];
            bool makes = request->chunk == plain_missing(request);
            request->computed += request->chunk;
            request->made += makes ? 1 : 0;
            request->first_us = makes && request->made == 1 ? now_us : request->first_us;
            if (request->made == request->output) {
                request->last_us = now_us;
                ended += 1;
            } else {
                running[left++] = running[i];
            }
        }
        running_count = left;
    }
}

/* Random requests: some arrive at the same time, some while others decode, with and without enough
 * memory. */
static void many_iterations_at_once_equal_single_ones(void)
{
    static struct plain plain[REQUESTS];
    static struct sched_request requests[REQUESTS];
    uint64_t preemptions = 0;
    for (uint64_t seed = 1; seed <= 300; seed++) {
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        struct sched_limits limits =
            limits_of(1 + (uint32_t)gv_prng_below(&prng, 12),
                      20 + (uint32_t)gv_prng_below(&prng, 200), 300 + gv_prng_below(&prng, 1500));
        struct sched sched;
        sched_init(&sched, limits, &no_cache, NULL);
        uint64_t at_us = 0;
        for (int i = 0; i < REQUESTS; i++) {
            at_us += gv_prng_below(&prng, 3) == 0 ? 0 : gv_prng_below(&prng, 400001);
            plain[i] = (struct plain){.arrival_us = at_us,
                                      .prompt = 1 + gv_prng_below(&prng, 280),
                                      .output = 1 + gv_prng_below(&prng, 60)};
            requests[i] = request_of(plain[i].prompt, (uint32_t)plain[i].output);
        }
        run_plain(plain, &limits);
        for (int i = 0; i < REQUESTS; i++) {
            sched_submit(&sched, &requests[i], plain[i].arrival_us);
        }
        sched_advance(&sched, UINT64_MAX / 4);
        for (int i = 0; i < REQUESTS; i++) {
            CU_ASSERT_EQUAL(requests[i].first_at_us, plain[i].first_us);
            CU_ASSERT_EQUAL(requests[i].last_at_us, plain[i].last_us);
            CU_ASSERT_EQUAL(requests[i].preemptions, plain[i].preemptions);
            preemptions += plain[i].preemptions;
        }
        sched_deinit(&sched);
    }
    GV_ASSERT_THAT(preemptions, >, 1000);
}

/* ---- arrivals, ranks and GPUs ---- */

static void requests_share_a_tokenizer_and_show_in_no_load_until_they_arrive(void)
{
    struct sched sched;
    struct sched_limits limits = limits_of(4, 1000, 1000);
    limits.tokenize_us_per_token = 1000;
    sched_init(&sched, limits, &no_cache, NULL);
    struct sched_request late = request_of(10, 1), second = request_of(50, 1);
    struct sched_request gone = request_of(10, 1);
    late.delay_us = 500000;
    sched_submit(&sched, &late, 0);
    sched_submit(&sched, &second, 0);
    sched_submit(&sched, &gone, 0);
    sched_remove(&sched, &gone, 59999);
    struct sched_load load = sched_load(&sched, 59999);
    CU_ASSERT_EQUAL(load.running + load.waiting, 0);
    CU_ASSERT_EQUAL(sched_balance_score(&sched, 59999), 2 * SCHED_REQUEST_SCORE);
    CU_ASSERT_EQUAL(sched_due(&sched), 60000);
    sched_advance(&sched, 1000000);
    CU_ASSERT_EQUAL(second.first_at_us, 60000 + 16000);
    CU_ASSERT_EQUAL(late.first_at_us, 510000 + 12000);
    CU_ASSERT_EQUAL(gone.made_tokens, 0);
    sched_deinit(&sched);
}

static void ranks_have_their_own_memory_and_wait_for_the_slowest(void)
{
    struct sched ranks[3];
    struct sched_request stream = request_of(10, 4), prompt = request_of(900, 1);
    struct sched_request beside = request_of(900, 1), behind = request_of(900, 1);
    for (int i = 0; i < 3; i++) {
        sched_init(&ranks[i], limits_of(4, 2000, 1000), &no_cache, NULL);
    }
    sched_join(&ranks[0], &ranks[1]);
    sched_join(&ranks[0], &ranks[2]);
    sched_submit(&ranks[1], &stream, 0);
    sched_submit(&ranks[0], &prompt, 15000);
    sched_submit(&ranks[2], &beside, 15000);
    sched_submit(&ranks[2], &behind, 15000);
    sched_advance(&ranks[1], 1000000);
    CU_ASSERT_EQUAL(prompt.first_at_us, 12000 + 11000 + 101000);
    CU_ASSERT_EQUAL(beside.first_at_us, prompt.first_at_us);
    CU_ASSERT_EQUAL(behind.first_at_us, prompt.first_at_us + 101000);
    CU_ASSERT_EQUAL(stream.last_at_us, behind.first_at_us);
    for (int i = 0; i < 3; i++) {
        sched_deinit(&ranks[i]);
    }
}

/* The times are those that a client of `tools/h100 moe` has measured. */
static void a_prompt_takes_as_long_as_at_real_vllm_on_the_same_gpus(void)
{
    static const double rows[][2] = {
        {30011, 0.667}, {60011, 1.889}, {120011, 6.09}, {200011, 15.365}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct sched sched;
        struct sched_request request = request_of((uint64_t)rows[i][0], 1);
        sched_init(&sched, sched_limits_of(gpus_find("moe")), &no_cache, NULL);
        sched_submit(&sched, &request, 0);
        sched_advance(&sched, 100000000);
        CU_ASSERT_DOUBLE_EQUAL((double)request.first_at_us / 1e6 / rows[i][1], 1, 0.03);
        sched_deinit(&sched);
    }
}

static void on_gpus_a_request_misses_the_iteration_that_is_planned_already(void)
{
    for (uint32_t stream_tokens = 1; stream_tokens <= 5; stream_tokens += 4) {
        struct sched sched;
        struct sched_request stream = request_of(1, stream_tokens), late = request_of(1, 1);
        sched_init(&sched, sched_limits_of(gpus_find("dense")), &no_cache, NULL);
        sched_submit(&sched, &stream, 0);
        sched_submit(&sched, &late, 1000);
        sched_advance(&sched, 1000000);
        CU_ASSERT_DOUBLE_EQUAL((double)late.first_at_us / 12530, stream_tokens > 1 ? 3 : 2, 0.02);
        sched_deinit(&sched);
    }
}

GV_SUITE("model/scheduler", GV_CASE(after_the_prefill_each_iteration_makes_one_token),
         GV_CASE(beyond_max_running_requests_wait_in_order),
         GV_CASE(a_full_batch_slows_every_stream),
         GV_CASE(a_long_prompt_is_computed_in_chunks_and_slows_streams),
         GV_CASE(prefill_first_stops_streams_while_a_prompt_is_computed),
         GV_CASE(without_memory_the_youngest_request_is_preempted_and_computed_again),
         GV_CASE(sixteen_requests_in_memory_for_seven_end_as_in_vllm),
         GV_CASE(a_request_larger_than_all_memory_runs_alone),
         GV_CASE(without_durations_all_tokens_exist_at_once),
         GV_CASE(many_iterations_at_once_equal_single_ones),
         GV_CASE(requests_share_a_tokenizer_and_show_in_no_load_until_they_arrive),
         GV_CASE(ranks_have_their_own_memory_and_wait_for_the_slowest),
         GV_CASE(a_prompt_takes_as_long_as_at_real_vllm_on_the_same_gpus),
         GV_CASE(on_gpus_a_request_misses_the_iteration_that_is_planned_already))
