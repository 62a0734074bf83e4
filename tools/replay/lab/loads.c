/*
 * loads.c - named loads, with the engines that they are meant for. The next turn of a session is
 * sent only after the previous answer, so that slow engines do not get turns that no client would
 * send yet.
 *
 *   published         the load for which SMG publishes its routing figures: sessions of one or two
 *                     requests, a common prefix of 2,048 tokens, long prompts and answers
 *   published-agents  its variant with up to 8 turns and 16 different system prompts
 *   shared            a closed loop: a fixed number of clients per engine, each of which sends one
 *                     short question after another under the same system prompt
 *
 * Sessions of the published loads arrive at random (Poisson), independent of the answers. Within a
 * session the next turn is sent 3 s after the end of the previous answer. Its prompt is the
 * previous prompt, that answer, and new text.
 */
#include "lab.h"
#include <math.h>
#include <stdlib.h>

#define SHARED_ID UINT64_C(1000000)   /* of the first block of system prompt 0 */
#define OWN_ID    UINT64_C(100000000) /* of blocks that occur in one session only */
#define CURVE_MAX 5

/* A point of a distribution function: `share` of the values are at most `value`. Linear in between.
 */
struct point {
    double share;
    double value;
};

struct load {
    const char *name;
    double sessions_per_engine_s; /* 0: closed loop */
    uint32_t clients_per_engine;  /* closed loop */
    uint32_t turns_max;
    double goes_on; /* share of answers that are followed by a next turn */
    double gap_s;   /* between an answer and the next turn */
    uint32_t system_count, system_tokens;
    struct point prompt_tokens[CURVE_MAX]; /* of a first turn, the system prompt included */
    struct point output_tokens[CURVE_MAX];
    uint32_t turn_tokens; /* that a next turn adds to prompt and answer */
    struct sched_limits engine;
};

/* An iteration takes 4.3 ms, whatever is in it. 80,000 prompt tokens a second are 344 per
 * iteration; about 30 requests decode at the same time. */
#define PUBLISHED_ENGINE                                                                           \
    {.step_us = 4300,                                                                              \
     .max_running = 80,                                                                            \
     .max_batched_tokens = 374,                                                                    \
     .memory_tokens = 1200000,                                                                     \
     .cache_tokens = 1200000}

static const struct load loads[] = {
    {.name = "published",
     .sessions_per_engine_s = 611.0 / 240,
     .turns_max = 2,
     .goes_on = 0.5,
     .gap_s = 3,
     .system_count = 1,
     .system_tokens = 2048,
     .prompt_tokens = {{0, 2112}, {0.22, 5000}, {0.53, 10000}, {0.99, 20000}, {1, 24576}},
     .output_tokens = {{0, 1}, {0.35, 1000}, {0.51, 2000}, {0.998, 5000}, {1, 6144}},
     .turn_tokens = 512,
     .engine = PUBLISHED_ENGINE},
    {.name = "published-agents",
     .sessions_per_engine_s = 611.0 / 240,
     .turns_max = 8,
     .goes_on = 0.8,
     .gap_s = 3,
     .system_count = 16,
     .system_tokens = 6144,
     .prompt_tokens = {{0, 6500}, {1, 16000}},
     .output_tokens = {{0, 400}, {1, 2000}},
     .turn_tokens = 384,
     .engine = PUBLISHED_ENGINE},
    /* An engine as measured on vLLM: see the defaults of mockworker. */
    {.name = "shared",
     .clients_per_engine = 14,
     .turns_max = 1,
     .gap_s = 0.001,
     .system_count = 1,
     .system_tokens = 384,
     .prompt_tokens = {{0, 420}, {1, 470}},
     .output_tokens = {{0, 150}, {1, 150}},
     .engine = {.step_us = 6500,
                .per_running_us = 750,
                .prefill_us_per_token = 200,
                .max_running = 16,
                .max_batched_tokens = 2048,
                .memory_tokens = 200000,
                .cache_tokens = 200000}},
};

static const struct load *find(const char *name)
{
    for (size_t i = 0; i < sizeof loads / sizeof loads[0]; i++) {
        if (strcmp(loads[i].name, name) == 0) {
            return &loads[i];
        }
    }
    return NULL;
}

bool lab_load_options(const char *name, struct lab_options *options)
{
    const struct load *load = find(name);
    if (load == NULL) {
        return false;
    }
    options->engine = load->engine;
    options->clients = load->clients_per_engine;
    options->end_s = 60;
    return true;
}

struct builder {
    const struct load *load;
    struct trace *trace;
    struct gv_prng prng;
    uint64_t next_id;
};

static uint32_t draw(struct builder *builder, const struct point *curve)
{
    double share = gv_prng_unit(&builder->prng);
    int i = 1;
    while (i + 1 < CURVE_MAX && curve[i].share < share && curve[i + 1].share > 0) {
        i += 1;
    }
    double part = (share - curve[i - 1].share) / (curve[i].share - curve[i - 1].share);
    return (uint32_t)(curve[i - 1].value + part * (curve[i].value - curve[i - 1].value));
}

/* One request of two runs: the system prompt, and what is the session's own. */
static bool add(struct builder *builder, struct request request, struct run system,
                uint64_t first_id)
{
    uint64_t blocks = (request.prompt_tokens + LAB_BLOCK_TOKENS - 1) / LAB_BLOCK_TOKENS;
    struct run own = {first_id, blocks > system.count ? blocks - system.count : 0};
    builder->next_id = first_id + own.count + request.output_tokens / LAB_BLOCK_TOKENS + 2;
    return trace_add(builder->trace, request, system, own);
}

static bool add_session(struct builder *builder, double at_s, bool follows)
{
    const struct load *load = builder->load;
    uint64_t which = gv_prng_below(&builder->prng, load->system_count);
    struct run system = {SHARED_ID * (1 + which), load->system_tokens / LAB_BLOCK_TOKENS};
    uint64_t first_id = builder->next_id;
    struct request request = {.at_us = (uint64_t)(at_s * 1e6),
                              .follows = follows,
                              .prompt_tokens = draw(builder, load->prompt_tokens),
                              .output_tokens = draw(builder, load->output_tokens)};
    bool good = add(builder, request, system, first_id);
    for (uint32_t turn = 1; good && turn < load->turns_max; turn++) {
        if (gv_prng_unit(&builder->prng) >= load->goes_on) {
            break;
        }
        request.at_us = (uint64_t)(load->gap_s * 1e6);
        request.follows = true;
        request.prompt_tokens += request.output_tokens + load->turn_tokens;
        request.output_tokens = draw(builder, load->output_tokens);
        good = add(builder, request, system, first_id);
    }
    return good;
}

static bool add_open(struct builder *builder, const struct lab_options *options)
{
    double rate = options->trace.rate > 0 ? options->trace.rate
                                          : builder->load->sessions_per_engine_s * options->engines;
    double at_s = 0;
    bool good = true;
    while (good && builder->trace->request_count < options->trace.request_max) {
        at_s += -log(1 - gv_prng_unit(&builder->prng)) / rate;
        if (at_s >= options->end_s) {
            break;
        }
        good = add_session(builder, at_s, false);
    }
    return good;
}

/* For each client as many requests as it could send if every answer were as fast as possible. */
static bool add_closed(struct builder *builder, const struct lab_options *options)
{
    double least_s = builder->load->gap_s +
                     options->engine.step_us / 1e6 * builder->load->output_tokens[0].value;
    uint64_t most = (uint64_t)(options->end_s / least_s) + 1;
    uint64_t clients = (uint64_t)options->clients * options->engines;
    bool good = true;
    for (uint64_t client = 0; good && client < clients; client++) {
        double at_s = (double)client / (double)clients;
        for (uint64_t i = 0; good && i < most; i++) {
            good = add_session(builder, i == 0 ? at_s : builder->load->gap_s, i > 0);
        }
    }
    return good;
}

bool lab_load(struct trace *trace, const char *name, const struct lab_options *options)
{
    struct builder builder = {.load = find(name), .trace = trace, .next_id = OWN_ID};
    *trace = (struct trace){.format = TRACE_CONVERSATION, .block_tokens = LAB_BLOCK_TOKENS};
    if (builder.load == NULL) {
        return false;
    }
    gv_prng_init(&builder.prng, options->trace.seed);
    bool good = builder.load->sessions_per_engine_s > 0 ? add_open(&builder, options)
                                                        : add_closed(&builder, options);
    trace->span_s = options->end_s;
    return good && trace->request_count > 0;
}
