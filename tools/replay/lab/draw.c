/*
 * draw.c - draws a load of agents and its cluster from a seed, so that a policy is judged on a
 * space of loads. tools/replay/README.md lists the ranges.
 *
 * The numbers of engines and routers, and how full the KV memory is, are drawn first. Sessions and
 * engines are then drawn until they go with those: the users must not be too many to simulate, and
 * the engines must keep up with an open loop. A rough model of the engines gives the duration.
 *
 * Tests and published figures rely on the loads of the seeds below LAB_HARD_SEED. Whatever is added
 * to the space must leave their draws as they are.
 */
#include "lab.h"
#include <math.h>

#define SHARED_TOKENS_MAX 20480 /* 80 KB */
#define USERS_MAX         3000
#define OPEN_SHARE        0.25 /* of the loads */
#define OPEN_TRIES        20   /* then the loop is closed */
#define BUSY_MAX          0.7  /* the share of an engine that an open loop may need */
#define TURNS_MEASURED    1500 /* at least, as far as the longest run allows */
#define SECONDS_MAX       3600
#define HARD_USERS_MAX    600 /* most of them may wait, and each that waits costs time */
#define HARD_SECONDS_MAX  5400
#define REAL_SHARE        0.35 /* of the harder loads have engines of real size */

struct range {
    double low, high;
};

/* The ranges of the means of a kind of sessions. */
struct family {
    const char *name;
    double share; /* of the loads */
    struct range shared_tokens, first_tokens, growth_tokens, answer_tokens, pause_s, turns;
};

static const struct family families[] = {
    {"coding",
     0.5,
     {2000, SHARED_TOKENS_MAX},
     {500, 30000},
     {200, 3000},
     {40, 600},
     {1, 40},
     {10, 60}},
    {"tools",
     0.25,
     {250, SHARED_TOKENS_MAX},
     {300, 12000},
     {100, 2000},
     {30, 300},
     {1, 10},
     {3, 15}},
    {"chat", 0.25, {100, 8000}, {50, 6000}, {20, 300}, {150, 800}, {10, 180}, {1.5, 8}},
};

/* Sessions of the size that coding agents have, for engines of real size. */
static const struct family long_family = {"long",          1,           {8000, SHARED_TOKENS_MAX},
                                          {20000, 100000}, {800, 4000}, {150, 600},
                                          {2, 60},         {20, 100}};

static double uniform(struct gv_prng *prng, double low, double high)
{
    return low + gv_prng_unit(prng) * (high - low);
}

static bool chance(struct gv_prng *prng, double share)
{
    return gv_prng_unit(prng) < share;
}

/* Uniform in the logarithm, with two digits, so that it can be read and typed. */
static double scale(struct gv_prng *prng, struct range range)
{
    double value = exp(uniform(prng, log(range.low), log(range.high)));
    double unit = pow(10, floor(log10(value)) - 1);
    return fmin(range.high, round(value / unit) * unit);
}

/* Even: within a fifth of the mean. Uneven: log-normal. */
static struct spread spread_of(struct gv_prng *prng, struct range means, double sigma_max)
{
    double mean = scale(prng, means);
    double sigma = round(uniform(prng, 0.4, 1) * sigma_max * 10) / 10;
    return sigma > 0 ? (struct spread){mean, mean, sigma}
                     : (struct spread){mean * 0.8, mean * 1.2, 0};
}

static void draw_sessions(struct gv_prng *prng, const struct family *family,
                          struct session_shape *shape)
{
    double sigma_max = chance(prng, 0.3) ? 0 : 1.3;
    *shape = (struct session_shape){.context_tokens = 250000, .pause_max_s = 600};
    shape->shared_tokens = chance(prng, 0.15) ? 0 : (uint32_t)scale(prng, family->shared_tokens);
    shape->shared_count = chance(prng, 0.7) ? 1 : 2 + (uint32_t)gv_prng_below(prng, 5);
    shape->first_tokens = spread_of(prng, family->first_tokens, sigma_max);
    shape->growth_tokens = spread_of(prng, family->growth_tokens, sigma_max);
    shape->answer_tokens = spread_of(prng, family->answer_tokens, sigma_max * 0.8);
    shape->pause_s = spread_of(prng, family->pause_s, chance(prng, 0.3) ? 0 : 1.8);
    shape->turns = spread_of(prng, family->turns, 0.8);
}

/* An engine has room for 4 to 60 sessions beside the system prompts. An iteration reads the
 * contexts of its requests, which takes up to 25 ms if they fill the memory. */
static void draw_engine(struct gv_prng *prng, struct lab_options *options)
{
    struct session_shape *shape = &options->agents.source.shape;
    struct sched_limits *engine = &options->engine;
    double shared = (double)shape->shared_tokens * shape->shared_count;
    double own = sessions_measure(&options->agents.source).own_tokens;
    double memory = own * scale(prng, (struct range){4, 60});
    memory = round(fmin(3e6, fmax(fmax(50000, 3 * shared), memory + shared)) / 1000) * 1000;
    shape->context_tokens = (uint32_t)fmin(shape->context_tokens, memory * 0.6);
    *engine =
        (struct sched_limits){.memory_tokens = (uint64_t)memory, .cache_tokens = (uint64_t)memory};
    engine->step_us = scale(prng, (struct range){5000, 30000});
    engine->per_running_us = scale(prng, (struct range){30, 500});
    engine->context_us_per_token = scale(prng, (struct range){2000 / memory, 25000 / memory});
    engine->prefill_us_per_token = 1e6 / scale(prng, (struct range){4000, 40000});
    engine->max_running = chance(prng, 0.7) ? 256 : 16U << gv_prng_below(prng, 3);
    engine->max_batched_tokens = 2048U << gv_prng_below(prng, 3);
    engine->prefill_first = chance(prng, 0.25);
}

/* What a turn costs, roughly. */
struct estimate {
    double period_s; /* from one turn of a user to the next */
    double busy;     /* the share of an engine's time, slots or memory that the users ask for */
    double start_s;  /* to compute all contexts once */
    double turns;    /* of a session */
};

static struct estimate estimate_of(const struct lab_options *options, double fill)
{
    const struct sched_limits *engine = &options->engine;
    struct session_means means = sessions_measure(&options->agents.source);
    double slowness = options->situation == LAB_SLOW ? 4.0 / 3 : 1;
    double users = options->agents.users * slowness / options->engines;
    double missed = fmin(1, fill * fill);
    double context = means.own_tokens + options->agents.source.shape.shared_tokens;
    double prefill_s = engine->prefill_us_per_token / 1e6 *
                       (missed * means.own_tokens + (1 - missed) * means.new_tokens);
    double engine_s =
        prefill_s + means.answer_tokens / 1e6 *
                        (engine->per_running_us + engine->context_us_per_token * context);
    double alone_s = engine_s + means.answer_tokens * engine->step_us / 1e6;
    double used = fmin(BUSY_MAX, users * engine_s / (means.pause_s + alone_s));
    double turn_s = alone_s / (1 - used);
    double period_s = fmax(means.pause_s + turn_s, users * engine_s);
    double running = users * turn_s / period_s;
    double busy = fmax(running / engine->max_running,
                       running * means.own_tokens / (double)engine->memory_tokens);
    return (struct estimate){.period_s = period_s,
                             .busy = fmax(busy, users * engine_s / (means.pause_s + alone_s)),
                             .start_s =
                                 users * means.own_tokens * engine->prefill_us_per_token / 1e6,
                             .turns = means.turns};
}

/* Users begin in the middle of their sessions, so the state is steady once their contexts are
 * computed and the routers have seen a few turns of each. */
static void set_times(struct lab_options *options, struct estimate estimate, double most_s)
{
    struct lab_agents *agents = &options->agents;
    double periods = fmax(6, (double)TURNS_MEASURED / agents->users);
    agents->ramp_s = fmin(most_s / 6, fmax(estimate.period_s, estimate.start_s));
    agents->warm_up_s = ceil(fmin(most_s / 3, agents->ramp_s + fmax(30, 3 * estimate.period_s)));
    options->end_s = ceil(fmin(most_s, agents->warm_up_s + fmax(60, periods * estimate.period_s)));
}

static const struct family *draw_family(struct gv_prng *prng)
{
    const struct family *family = families;
    for (double at = gv_prng_unit(prng); at >= family->share; family++) {
        at -= family->share;
    }
    return family;
}

/* Most clusters are small. */
static uint32_t draw_engine_count(struct gv_prng *prng)
{
    double at = gv_prng_unit(prng);
    struct range range = at < 0.6    ? (struct range){2, 8}
                         : at < 0.9  ? (struct range){8, 32}
                         : at < 0.98 ? (struct range){32, 240}
                                     : (struct range){240, 240};
    return (uint32_t)round(scale(prng, range));
}

static void begin_load(struct gv_prng *prng, const struct family *family,
                       struct lab_options *options)
{
    options->agents = (struct lab_agents){.name = family->name,
                                          .begins_under_way = true,
                                          .chat_tokens = 200,
                                          .chat_answer_tokens = 100};
    draw_sessions(prng, family, &options->agents.source.shape);
}

/* What is drawn once for a load, however often its sessions and engines are drawn again. */
struct frame {
    double fill;
    bool is_open;
    uint32_t users_max;
    double most_s;
};

/* Set users and times. False: the sessions and engines do not go with the frame. */
static bool finish_load(const struct frame *frame, uint32_t tries, struct lab_options *options)
{
    struct lab_agents *agents = &options->agents;
    agents->users = (uint32_t)fmax(2, round(frame->fill * lab_agents_that_fit(options)));
    struct estimate estimate = estimate_of(options, frame->fill);
    bool is_open = frame->is_open && tries <= OPEN_TRIES;
    if (agents->users > frame->users_max || (is_open && estimate.busy > BUSY_MAX)) {
        return false;
    }
    agents->visitors_per_s = is_open ? agents->users / (estimate.turns * estimate.period_s) : 0;
    set_times(options, estimate, frame->most_s);
    return true;
}

static void draw_usual(struct gv_prng *prng, struct lab_options *options)
{
    struct frame frame = {.users_max = USERS_MAX, .most_s = SECONDS_MAX};
    options->engines = draw_engine_count(prng);
    options->routers = (uint32_t)round(scale(prng, (struct range){1, 8.4}));
    options->situation = chance(prng, 0.1) ? LAB_SLOW : LAB_CALM;
    frame.fill = scale(prng, (struct range){0.3, 3});
    frame.is_open = chance(prng, OPEN_SHARE);
    uint32_t tries = 0;
    do {
        begin_load(prng, draw_family(prng), options);
        draw_engine(prng, options);
    } while (!finish_load(&frame, ++tries, options));
}

/* These change neither how many users fit nor how long a run has to be. */
static void draw_hardships(struct gv_prng *prng, struct lab_options *options)
{
    static const double wrong_sizes[] = {0, 0.5, 4};
    struct lab_agents *agents = &options->agents;
    options->told = chance(prng, 0.3) ? wrong_sizes[gv_prng_below(prng, 3)] : 1;
    options->knowledge = chance(prng, 0.15) ? LAB_COUNTERS : LAB_ANSWERS;
    options->situation = chance(prng, 0.15) ? LAB_FRESH_ROUTERS : LAB_CALM;
    agents->unstreamed = chance(prng, 0.25) ? fmin(1, scale(prng, (struct range){0.2, 2})) : 0;
    agents->patience_s = chance(prng, 0.2) ? scale(prng, (struct range){120, 600}) : 0;
    agents->stray_misses = chance(prng, 0.2) ? scale(prng, (struct range){0.005, 0.05}) : 0;
}

static void draw_hard(struct gv_prng *prng, struct lab_options *options)
{
    struct frame frame = {.users_max = HARD_USERS_MAX, .most_s = HARD_SECONDS_MAX};
    bool is_real = chance(prng, REAL_SHARE);
    bool has_host = chance(prng, 0.25);
    uint32_t adapters = chance(prng, 0.1) ? 2 + (uint32_t)gv_prng_below(prng, 3) : 0;
    /* In a long run, the gossip of more routers would take most of the time. */
    options->routers = (uint32_t)round(scale(prng, (struct range){1, 4.4}));
    options->situation = LAB_CALM;
    frame.is_open = chance(prng, OPEN_SHARE);
    frame.fill = scale(prng, (struct range){0.5, frame.is_open ? 2 : 8});
    uint32_t tries = 0;
    do {
        options->engines = (uint32_t)round(scale(prng, (struct range){1, 8.4}));
        begin_load(prng, is_real ? &long_family : draw_family(prng), options);
        options->agents.adapters = adapters;
        if (is_real) {
            GV_ASSERT(lab_engine_named(has_host ? "h100-host" : "h100", options));
        } else {
            draw_engine(prng, options);
            double times = has_host ? scale(prng, (struct range){2, 6}) : 0;
            options->host_tokens = (uint64_t)round(times * (double)options->engine.memory_tokens);
        }
    } while (!finish_load(&frame, ++tries, options));
    draw_hardships(prng, options);
    /* Runs are long where turns are. */
    options->look_ms = (uint32_t)(LAB_LOOK_QUICK_MS * options->end_s / HARD_SECONDS_MAX);
}

void lab_agents_draw(uint64_t seed, struct lab_options *options)
{
    struct gv_prng prng;
    gv_prng_init(&prng, seed ^ UINT64_C(0x6472617700000000));
    options->trace.seed = seed;
    /* The options may be those of a harder load. */
    options->host_tokens = 0;
    options->told = 1;
    options->knowledge = LAB_ANSWERS;
    options->look_ms = 0;
    (seed < LAB_HARD_SEED ? draw_usual : draw_hard)(&prng, options);
}
