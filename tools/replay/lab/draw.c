/*
 * draw.c - draws a load of agents and its cluster from a seed, so that a policy is judged on a
 * space of loads. tools/replay/drawn_loads.md lists the ranges.
 *
 * The numbers of engines and routers, and how full the KV memory is, are drawn first. Sessions and
 * engines are then drawn until they go with those: the users must not be too many to simulate, and
 * the engines must keep up with an open loop. A rough model of the engines gives the duration.
 *
 * Tests and published figures rely on the loads of the seeds. Whatever is added to the space needs
 * a range of seeds of its own.
 */
#include "moves.h"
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
#define REAL_HOST_TOKENS  8740000

/* These keep a varied load at about a second of CPU time, and its quantiles meaningful. */
#define VARIED_USERS_MAX   300
#define VARIED_SECONDS_MAX 900
#define VARIED_TURNS_MIN   600
#define VARIED_TURNS_MAX   4000

#define PROFILED_SECONDS_MAX 1800

#define PAIRS_EVERY 8 /* one of so many varied loads has prefill and decode pools */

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

/* Single requests: questions on one of many prefixes, and prompts that share nothing. */
static const struct family groups_family = {"groups", 1,          {1000, 8000}, {50, 2000},
                                            {1, 1},   {50, 1000}, {1, 1},       {1, 1}};
static const struct family unique_family = {"unique", 1,          {1, 1}, {500, 16000},
                                            {1, 1},   {50, 1000}, {1, 1}, {1, 1}};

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
            GV_ASSERT(lab_engine_named("moe", options));
            options->host_tokens = has_host ? REAL_HOST_TOKENS : 0;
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

/* ---- varied loads ---- */

/* What is drawn once for a varied load. */
struct variety {
    const struct family *single; /* NULL: sessions have many turns */
    double level;                /* a multiple of the estimated saturation of the smaller fleet */
    bool is_open, is_serial, overlaps, has_many_prefixes, grows, shrinks;
};

static struct variety draw_variety(struct gv_prng *prng)
{
    double kind = gv_prng_unit(prng);
    double change = gv_prng_unit(prng);
    bool is_light = chance(prng, 0.15);
    struct variety variety = {
        .overlaps = kind >= 0.85, .grows = change < 0.2, .shrinks = change >= 0.9};
    if (kind < 0.35) {
        variety.single = kind < 0.25 ? &groups_family : &unique_family;
    }
    variety.has_many_prefixes =
        variety.single == NULL ? chance(prng, 0.3) : variety.single == &groups_family;
    variety.is_serial =
        is_light && variety.single == NULL && !variety.overlaps && chance(prng, 0.6);
    variety.is_open = !variety.is_serial && chance(prng, 0.5);
    struct range levels = {0.4, variety.is_open || variety.overlaps ? 1.4 : 2.5};
    if (is_light) {
        levels = variety.is_serial ? (struct range){0.3, 0.9} : (struct range){0.05, 0.3};
    }
    variety.level = scale(prng, levels);
    return variety;
}

/* Many prefixes do not fit into each engine, so they are drawn as a share of the fleet's memory. */
static void draw_varied_shape(struct gv_prng *prng, const struct variety *variety,
                              struct lab_options *options)
{
    struct lab_agents *agents = &options->agents;
    struct session_shape *shape = &agents->source.shape;
    const struct family *family = variety->single != NULL ? variety->single : draw_family(prng);
    begin_load(prng, family, options);
    if (variety->single != NULL) {
        shape->turns = (struct spread){1, 1, 0};
        shape->pause_s = (struct spread){0, 0, 0};
        shape->shared_tokens = 0;
        shape->shared_count = 1;
    }
    if (variety->has_many_prefixes) {
        shape->shared_tokens = (uint32_t)scale(prng, family->shared_tokens);
        shape->shared_count =
            family == &groups_family ? (uint32_t)scale(prng, (struct range){4, 24}) : 1;
    }
    draw_engine(prng, options);
    if (variety->has_many_prefixes) {
        double share = scale(prng, variety->single != NULL ? (struct range){0.2, 1.5}
                                                           : (struct range){0.1, 0.5});
        double tokens = share * options->engines * (double)options->engine.memory_tokens;
        shape->shared_count = (uint32_t)fmax(8, fmin(600, tokens / shape->shared_tokens));
    }
    if (family == &groups_family && chance(prng, 0.3)) {
        agents->questions = (uint32_t)scale(prng, (struct range){2, 16});
    }
    agents->pacing = variety->overlaps ? LAB_PACING_OVERLAP : LAB_PACING_PAUSE;
    agents->concurrency = variety->is_serial ? 1 : 0;
}

/* One engine as a processor-sharing queue, whose sessions find their histories cached. */
struct queue_model {
    double work_s;  /* by which a turn delays all others */
    double alone_s; /* that it takes on an idle engine */
    double pause_s;
    double users; /* that saturate it: they fill its batch, or their histories fill its memory */
};

/* Turns a second, from users = rate * (pause + alone / (1 - rate * work)). */
static double rate_of(const struct queue_model *model, double users)
{
    double sum = model->pause_s + model->alone_s + users * model->work_s;
    return 2 * users / (sum + sqrt(sum * sum - 4 * model->pause_s * model->work_s * users));
}

static struct queue_model model_of(const struct variety *variety, const struct lab_options *options)
{
    const struct sched_limits *engine = &options->engine;
    const struct session_shape *shape = &options->agents.source.shape;
    struct session_means means = sessions_measure(&options->agents.source);
    double memory = (double)engine->memory_tokens;
    double prefixes = variety->has_many_prefixes ? (double)shape->shared_count / options->engines
                                                 : shape->shared_count;
    double shared = prefixes * shape->shared_tokens;
    double missed = variety->has_many_prefixes ? shared / (shared + memory) : 0;
    double context = means.own_tokens + shape->shared_tokens;
    double fit = fmax(memory / context, (memory - shared) / means.own_tokens);
    double batch = fmin(fit, engine->max_running);
    double prefill = means.new_tokens + missed * shape->shared_tokens / means.turns;
    struct queue_model model = {.pause_s = 0};
    model.work_s =
        (prefill * engine->prefill_us_per_token +
         means.answer_tokens * (engine->per_running_us + engine->context_us_per_token * context)) /
        1e6;
    model.alone_s = model.work_s + means.answer_tokens * engine->step_us / 1e6;
    double most_rate = rate_of(&model, batch);
    model.pause_s = means.pause_s;
    model.users = fmin(fit, (variety->overlaps ? 0 : batch) + most_rate * means.pause_s);
    return model;
}

/* Set users and times. False: the run would be too costly, or too short for its figures. */
static bool finish_varied(const struct variety *variety, struct lab_options *options)
{
    struct lab_agents *agents = &options->agents;
    struct queue_model model = model_of(variety, options);
    double users = variety->level * model.users;
    double rate = variety->is_open ? variety->level * rate_of(&model, model.users)
                                   : rate_of(&model, fmin(users, model.users));
    if (variety->overlaps) {
        rate = users / model.pause_s;
    } else if (variety->is_open) {
        users = variety->level >= 1
                    ? model.users
                    : rate * (model.pause_s + model.alone_s / (1 - rate * model.work_s));
    }
    rate = fmin(rate * options->engines, variety->is_serial ? 1 / model.alone_s : INFINITY);
    agents->users = (uint32_t)fmax(2, round(users * options->engines));
    agents->visitors_per_s = variety->is_open ? rate / sessions_measure(&agents->source).turns : 0;
    double period_s = agents->users / rate;
    double least_s =
        fmax(LAB_FRESH_S, period_s * (variety->grows ? MOVES_ROUND + MOVES_ROUNDS_AROUND : 6));
    agents->warm_up_s = LAB_FRESH_S;
    agents->ramp_s = fmin(LAB_FRESH_S / 2.0, fmax(period_s, estimate_of(options, 1).start_s));
    if (variety->is_open && variety->single != NULL) {
        agents->users = 1; /* more would double the rate of arrivals during the ramp */
    }
    options->end_s = ceil(
        LAB_FRESH_S + fmax(least_s, fmin(TURNS_MEASURED / rate, VARIED_SECONDS_MAX - LAB_FRESH_S)));
    return users * options->engines <= VARIED_USERS_MAX && options->end_s <= VARIED_SECONDS_MAX &&
           rate * options->end_s >= VARIED_TURNS_MIN && rate * options->end_s <= VARIED_TURNS_MAX;
}

/* The engines that were drawn decode. From half as many to as many are put before them. */
static void add_prefill_pool(struct gv_prng *prng, struct lab_options *options)
{
    uint32_t count = options->engines - (uint32_t)gv_prng_below(prng, options->engines / 2 + 1);
    options->pairs.prefill_engines = count;
    options->pairs.dispatch = chance(prng, 0.5) ? LAB_SEQUENTIAL : LAB_CONCURRENT;
    options->engines += count;
    options->fleet.resize_to += options->fleet.resize_to > 0 ? count : 0;
}

static void draw_varied(struct gv_prng *prng, struct lab_options *options)
{
    const struct variety variety = draw_variety(prng);
    options->routers = chance(prng, 0.6) ? 1 : 2 + (uint32_t)gv_prng_below(prng, 2);
    options->situation = LAB_CALM;
    options->has_raw_prompts = chance(prng, 0.25);
    do {
        options->engines = (uint32_t)round(scale(prng, (struct range){1.3, 8.4}));
        draw_varied_shape(prng, &variety, options);
    } while (!finish_varied(&variety, options));
    if (variety.grows || variety.shrinks) {
        uint32_t fewer = options->engines;
        uint32_t more = fewer + 1 + (uint32_t)gv_prng_below(prng, fewer);
        options->engines = variety.grows ? fewer : more;
        options->fleet.resize_to = variety.grows ? more : fewer;
        options->fleet.resize_at_s = options->agents.warm_up_s;
    }
    if (options->trace.seed % PAIRS_EVERY == PAIRS_EVERY - 1) {
        add_prefill_pool(prng, options);
    }
}

/* ---- loads with engine profiles ---- */

static void draw_profile(struct gv_prng *prng, struct profile *profile)
{
    static const char *const models[] = {"dense", "dense", "hybrid", "hybrid", "sliding-window"};
    static const uint32_t hybrid_blocks[] = {528, 1056, 2096, 4400};
    if (chance(prng, 0.1)) {
        GV_ASSERT(profile_add(profile, "llama"));
        return;
    }
    GV_ASSERT(profile_add(profile, models[gv_prng_below(prng, 5)]));
    if (profile->state_blocks > 0) {
        profile->block_tokens = hybrid_blocks[gv_prng_below(prng, 4)];
    }
    if (chance(prng, 0.3)) {
        GV_ASSERT(profile_add(profile, "external-store"));
    }
    if (chance(prng, 0.15)) {
        GV_ASSERT(profile_add(profile, "ranks"));
    }
}

static void draw_profiled(struct gv_prng *prng, struct lab_options *options)
{
    struct frame frame = {.users_max = VARIED_USERS_MAX, .most_s = PROFILED_SECONDS_MAX};
    draw_profile(prng, &options->profile);
    options->routers = chance(prng, 0.6) ? 1 : 2 + (uint32_t)gv_prng_below(prng, 2);
    options->situation = LAB_CALM;
    frame.is_open = chance(prng, OPEN_SHARE);
    frame.fill = scale(prng, (struct range){0.5, frame.is_open ? 2 : 4});
    uint32_t tries = 0;
    do {
        options->engines = (uint32_t)round(scale(prng, (struct range){1, 6.4}));
        begin_load(prng, draw_family(prng), options);
        draw_engine(prng, options);
        lab_profile_set_defaults(options);
    } while (!finish_load(&frame, ++tries, options));
    options->knowledge = chance(prng, 0.2) ? LAB_ANSWERS : options->knowledge;
    options->look_ms = (uint32_t)(LAB_LOOK_QUICK_MS * options->end_s / PROFILED_SECONDS_MAX);
}

void lab_agents_draw(uint64_t seed, struct lab_options *options)
{
    struct gv_prng prng;
    gv_prng_init(&prng, seed ^ UINT64_C(0x6472617700000000));
    options->trace.seed = seed;
    /* The options may be those of another load. */
    options->profile = (struct profile){.members = 0};
    options->host_tokens = 0;
    options->told = 1;
    options->knowledge = LAB_ANSWERS;
    options->look_ms = 0;
    options->has_raw_prompts = false;
    options->pairs.prefill_engines = 0;
    options->pairs.dispatch = LAB_SEQUENTIAL;
    options->fleet.resize_to = 0;
    options->fleet.resize_at_s = 0;
    if (seed >= LAB_PROFILE_SEED) {
        draw_profiled(&prng, options);
    } else if (seed >= LAB_VARIED_SEED) {
        draw_varied(&prng, options);
    } else {
        (seed < LAB_HARD_SEED ? draw_usual : draw_hard)(&prng, options);
    }
}
