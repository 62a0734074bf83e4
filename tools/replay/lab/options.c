/*
 * options.c - `replay lab`: reads the command line, runs all contenders and prints the report.
 */
#include "grapevine/routing/fingerprint.h"
#include "grapevine/routing/policy.h"
#include "lab.h"
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>

static const char help[] =
    "replay lab - ways to route compared over one trace, in virtual time\n"
    "\n"
    "  --trace FILE|NAME        a trace of replay; or a load in which turns follow answers:\n"
    "                           published, published-agents (what SMG publishes its figures on),\n"
    "                           shared (one system prompt, short questions, a closed loop); or\n"
    "                           made up: turns, root, hot, chats, agents, pairs\n"
    "  --requests N             only the first N (all; made up: 6000)\n"
    "  --skip N                 but for the first N: what was not looked at before\n"
    "  --seconds N              published, shared: clients send so long (60)\n"
    "  --clients N              shared: for each engine (14)\n"
    "  --rate R                 R requests per second instead of the trace's times (made up: 20);\n"
    "                           published: sessions per second (2.55 for each engine)\n"
    "  --speed X                the trace's times, X times as fast (1)\n"
    "  --session-spread-s N     agentic: sessions start within so many seconds (600)\n"
    "  --gap-max-s N            a session's requests are at most so far apart (as in the trace)\n"
    "  --seed S                 of everything drawn at random (1)\n"
    "\n"
    "  --routers N              1 to 16 (8)\n"
    "  --engines N              4 to 240 (16)\n"
    "An engine; the loads published and shared bring their own:\n"
    "  --cache-tokens N         KV memory, for running requests and cached prefixes (524288)\n"
    "  --told X                 an engine reports X times as much (1)\n"
    "  --slots N                requests that it runs at once (256)\n"
    "  --decode-ms X            an iteration takes so long: one token for each of them (12)\n"
    "  --per-running-ms X       and so much longer for each request in it (0.1)\n"
    "  --prefill R              and as long as R prompt tokens a second take (8000)\n"
    "  --batch-tokens N         tokens of one iteration, so of a prompt at once (2048)\n"
    "  --prefill-first          no request decodes while a prompt can be computed, as in SGLang\n"
    "  --poll-ms N              how often an engine is asked how busy it is; 0: never (10000)\n"
    "\n"
    "  --contenders A,B,...     NAME[:BLOCKS][@ROUTERS]: a policy, with the BLOCKS that\n"
    "                           prefix_hash hashes (a usual choice)\n"
    "  --situation S            calm, worker-churn, router-churn, partition, stall, restart,\n"
    "                           foreign, slow\n"
    "  --knowledge K            what our routers go by: the capacity that engines have \"told\", "
    "also\n"
    "                           their \"answers\", also their cache \"events\"; or the \"truth\",\n"
    "                           to measure the others by (answers)\n"
    "  --no-prefix-sync         routers do not tell each other who holds what\n"
    "  --no-load-sync           nor how busy engines are\n"
    "  --load-age-ms N          loads are told only so often\n"
    "  --delay-us N             one-way delay of the mesh, at least (200)\n"
    "  --jitter-us N            and on top, mean (800)\n"
    "  --loss X                 share of packets lost (0)\n"
    "  --cache-threshold X, --balance-abs-threshold N, --balance-rel-threshold X: as the product\n"
    "\n"
    "  --json                   for programs\n"
    "  --svg FILE               and draw it\n"
    "  --help\n";

/* The default of --contenders. */
static const char usual_contenders[] =
    "cache_aware@1,prefix_cost@1,round_robin,least_load,prefix_hash:4,prefix_hash:12,"
    "prefix_hash:32,consistent_hashing,cache_aware,prefix_cost";

enum option_name {
    OPT_TRACE = 1,
    OPT_REQUESTS,
    OPT_SKIP,
    OPT_RATE,
    OPT_SPEED,
    OPT_SESSION_SPREAD_S,
    OPT_GAP_MAX_S,
    OPT_SEED,
    OPT_ROUTERS,
    OPT_ENGINES,
    OPT_CACHE_TOKENS,
    OPT_TOLD,
    OPT_KNOWLEDGE,
    OPT_PREFILL,
    OPT_DECODE_MS,
    OPT_SLOTS,
    OPT_PER_RUNNING_MS,
    OPT_BATCH_TOKENS,
    OPT_PREFILL_FIRST,
    OPT_POLL_MS,
    OPT_SECONDS,
    OPT_CLIENTS,
    OPT_CONTENDERS,
    OPT_SITUATION,
    OPT_NO_PREFIX_SYNC,
    OPT_NO_LOAD_SYNC,
    OPT_LOAD_AGE_MS,
    OPT_DELAY_US,
    OPT_JITTER_US,
    OPT_LOSS,
    OPT_CACHE_THRESHOLD,
    OPT_BALANCE_ABS,
    OPT_BALANCE_REL,
    OPT_JSON,
    OPT_SVG,
    OPT_HELP
};

static const struct option long_options[] = {
    {"trace", required_argument, NULL, OPT_TRACE},
    {"requests", required_argument, NULL, OPT_REQUESTS},
    {"skip", required_argument, NULL, OPT_SKIP},
    {"rate", required_argument, NULL, OPT_RATE},
    {"speed", required_argument, NULL, OPT_SPEED},
    {"session-spread-s", required_argument, NULL, OPT_SESSION_SPREAD_S},
    {"gap-max-s", required_argument, NULL, OPT_GAP_MAX_S},
    {"seed", required_argument, NULL, OPT_SEED},
    {"routers", required_argument, NULL, OPT_ROUTERS},
    {"engines", required_argument, NULL, OPT_ENGINES},
    {"cache-tokens", required_argument, NULL, OPT_CACHE_TOKENS},
    {"told", required_argument, NULL, OPT_TOLD},
    {"knowledge", required_argument, NULL, OPT_KNOWLEDGE},
    {"prefill", required_argument, NULL, OPT_PREFILL},
    {"decode-ms", required_argument, NULL, OPT_DECODE_MS},
    {"slots", required_argument, NULL, OPT_SLOTS},
    {"per-running-ms", required_argument, NULL, OPT_PER_RUNNING_MS},
    {"batch-tokens", required_argument, NULL, OPT_BATCH_TOKENS},
    {"prefill-first", no_argument, NULL, OPT_PREFILL_FIRST},
    {"poll-ms", required_argument, NULL, OPT_POLL_MS},
    {"seconds", required_argument, NULL, OPT_SECONDS},
    {"clients", required_argument, NULL, OPT_CLIENTS},
    {"contenders", required_argument, NULL, OPT_CONTENDERS},
    {"situation", required_argument, NULL, OPT_SITUATION},
    {"no-prefix-sync", no_argument, NULL, OPT_NO_PREFIX_SYNC},
    {"no-load-sync", no_argument, NULL, OPT_NO_LOAD_SYNC},
    {"load-age-ms", required_argument, NULL, OPT_LOAD_AGE_MS},
    {"delay-us", required_argument, NULL, OPT_DELAY_US},
    {"jitter-us", required_argument, NULL, OPT_JITTER_US},
    {"loss", required_argument, NULL, OPT_LOSS},
    {"cache-threshold", required_argument, NULL, OPT_CACHE_THRESHOLD},
    {"balance-abs-threshold", required_argument, NULL, OPT_BALANCE_ABS},
    {"balance-rel-threshold", required_argument, NULL, OPT_BALANCE_REL},
    {"json", no_argument, NULL, OPT_JSON},
    {"svg", required_argument, NULL, OPT_SVG},
    {"help", no_argument, NULL, OPT_HELP},
    {NULL, 0, NULL, 0},
};

static GV_NORETURN void bad(const char *what, const char *text)
{
    (void)fprintf(stderr, "replay lab: %s: '%s' (try --help)\n", what, text);
    exit(2);
}

static uint64_t whole(const char *what, uint64_t min, uint64_t max)
{
    uint64_t value = 0;
    if (!gv_slice_to_u64(gv_slice_text(optarg), &value) || value < min || value > max) {
        bad(what, optarg);
    }
    return value;
}

static double real(const char *what, double min, double max)
{
    char *rest = NULL;
    double value = strtod(optarg, &rest);
    if (rest == optarg || *rest != '\0' || !(value >= min) || value > max) {
        bad(what, optarg);
    }
    return value;
}

/* ---- contenders --------------------------------------------------------------------------------
 */

static bool is_policy(const char *name)
{
    for (const char *const *at = gv_policy_names(); *at != NULL; at++) {
        if (strcmp(*at, name) == 0) {
            return true;
        }
    }
    return false;
}

/* Cut off `mark` and the number behind it; `none` if there is no mark. False: not a valid number.
 */
static bool cut_number(char *text, char mark, uint32_t none, uint32_t max, uint32_t *number)
{
    char *at = strchr(text, mark);
    *number = none;
    if (at == NULL) {
        return true;
    }
    uint64_t value = 0;
    *at = '\0';
    if (!gv_slice_to_u64(gv_slice_text(at + 1), &value) || value < 1 || value > max) {
        return false;
    }
    *number = (uint32_t)value;
    return true;
}

bool lab_contender_parse(const char *text, struct lab_contender *contender)
{
    char name[LAB_NAME_BYTES];
    *contender = (struct lab_contender){.routers = 0};
    if (strlen(text) >= sizeof name) {
        return false;
    }
    (void)snprintf(contender->name, sizeof contender->name, "%s", text);
    (void)snprintf(name, sizeof name, "%s", text);
    if (!cut_number(name, '@', 0, LAB_ROUTERS_MAX, &contender->routers) ||
        !cut_number(name, ':', 4, GV_FINGERPRINTS_MAX, &contender->hash_blocks) ||
        !is_policy(name)) {
        return false;
    }
    (void)snprintf(contender->policy, sizeof contender->policy, "%s", name);
    return true;
}

static void read_contenders(struct lab_options *options, const char *list)
{
    char text[LAB_CONTENDERS_MAX * LAB_NAME_BYTES];
    char *rest = NULL;
    (void)snprintf(text, sizeof text, "%s", list);
    options->contender_count = 0;
    for (char *at = strtok_r(text, ",", &rest); at != NULL; at = strtok_r(NULL, ",", &rest)) {
        if (options->contender_count == LAB_CONTENDERS_MAX ||
            !lab_contender_parse(at, &options->contenders[options->contender_count])) {
            bad("no such contender", at);
        }
        options->contender_count += 1;
    }
}

/* ---- other options -----------------------------------------------------------------------------
 */

void lab_options_init(struct lab_options *options)
{
    *options = (struct lab_options){
        .trace = {.request_max = SIZE_MAX,
                  .speed = 1,
                  .seed = 1,
                  .bytes_per_token = 4,
                  .output_max = 4096,
                  .model = "lab",
                  .session_spread_s = 600},
        .routers = 8,
        .engines = 16,
        .engine = {.step_us = 12000,
                   .per_running_us = 100,
                   .prefill_us_per_token = 1e6 / 8000,
                   .max_running = 256,
                   .max_batched_tokens = 2048,
                   .memory_tokens = 524288,
                   .cache_tokens = 524288},
        .told = 1,
        .poll_ms = 10000,
        .cache_threshold = 0.3,
        .balance_abs = 64,
        .balance_rel = 1.5,
    };
}

static enum lab_situation read_situation(void)
{
    for (int i = 0; i < LAB_SITUATION_COUNT; i++) {
        if (strcmp(lab_situation_name((enum lab_situation)i), optarg) == 0) {
            return (enum lab_situation)i;
        }
    }
    bad("no such situation", optarg);
}

static enum lab_knowledge read_knowledge(void)
{
    static const char *const names[LAB_KNOWLEDGE_COUNT] = {[LAB_ANSWERS] = "answers",
                                                           [LAB_TOLD] = "told",
                                                           [LAB_EVENTS] = "events",
                                                           [LAB_TRUTH] = "truth"};
    for (int i = 0; i < LAB_KNOWLEDGE_COUNT; i++) {
        if (strcmp(names[i], optarg) == 0) {
            return (enum lab_knowledge)i;
        }
    }
    bad("no such knowledge", optarg);
}

static void read_policy_option(struct lab_options *options, int name)
{
    switch (name) {
    case OPT_CACHE_THRESHOLD:
        options->cache_threshold = real("--cache-threshold", 0, 1);
        break;
    case OPT_BALANCE_ABS:
        options->balance_abs = (uint32_t)whole("--balance-abs-threshold", 0, UINT32_MAX);
        break;
    case OPT_BALANCE_REL:
        options->balance_rel = real("--balance-rel-threshold", 1, 1e9);
        break;
    case OPT_JSON:
        options->json = true;
        break;
    case OPT_SVG:
        options->svg_file = optarg;
        break;
    default: /* getopt_long() has printed what is wrong */
        exit(2);
    }
}

static void read_mesh_option(struct lab_options *options, int name)
{
    switch (name) {
    case OPT_CONTENDERS:
        read_contenders(options, optarg);
        break;
    case OPT_SITUATION:
        options->situation = read_situation();
        break;
    case OPT_NO_PREFIX_SYNC:
        options->no_prefix_sync = true;
        break;
    case OPT_NO_LOAD_SYNC:
        options->no_load_sync = true;
        break;
    case OPT_LOAD_AGE_MS:
        options->load_age_ms = (uint32_t)whole("--load-age-ms", 1, 3600000);
        break;
    case OPT_DELAY_US:
        options->delay_us = (uint32_t)whole("--delay-us", 1, 60000000);
        break;
    case OPT_JITTER_US:
        options->jitter_us = (uint32_t)whole("--jitter-us", 0, 60000000);
        break;
    case OPT_LOSS:
        options->loss = real("--loss", 0, 0.5);
        break;
    default:
        read_policy_option(options, name);
    }
}

static void read_engine_option(struct lab_options *options, int name)
{
    struct sched_limits *engine = &options->engine;
    switch (name) {
    case OPT_CACHE_TOKENS:
        engine->memory_tokens = whole("--cache-tokens", LAB_BLOCK_TOKENS, UINT64_MAX);
        engine->cache_tokens = engine->memory_tokens;
        break;
    case OPT_TOLD:
        options->told = real("--told", 0.01, 100);
        break;
    case OPT_KNOWLEDGE:
        options->knowledge = read_knowledge();
        break;
    case OPT_PREFILL:
        engine->prefill_us_per_token = 1e6 / real("--prefill", 1, 1e9);
        break;
    case OPT_DECODE_MS:
        engine->step_us = 1000 * real("--decode-ms", 0, 1e6);
        break;
    case OPT_PER_RUNNING_MS:
        engine->per_running_us = 1000 * real("--per-running-ms", 0, 1e6);
        break;
    case OPT_SLOTS:
        engine->max_running = (uint32_t)whole("--slots", 1, 1000000);
        break;
    case OPT_BATCH_TOKENS:
        engine->max_batched_tokens = (uint32_t)whole("--batch-tokens", 1, 1000000);
        break;
    case OPT_PREFILL_FIRST:
        engine->prefill_first = true;
        break;
    default:
        read_mesh_option(options, name);
    }
}

static void read_registry_option(struct lab_options *options, int name)
{
    switch (name) {
    case OPT_ROUTERS:
        options->routers = (uint32_t)whole("--routers", 1, LAB_ROUTERS_MAX);
        break;
    case OPT_ENGINES:
        options->engines = (uint32_t)whole("--engines", 4, 240);
        break;
    case OPT_POLL_MS:
        options->poll_ms = whole("--poll-ms", 0, 3600000);
        break;
    case OPT_SECONDS:
        options->end_s = real("--seconds", 1e-3, 1e6);
        break;
    case OPT_CLIENTS:
        options->clients = (uint32_t)whole("--clients", 1, 10000);
        break;
    default:
        read_engine_option(options, name);
    }
}

/* A named load sets the options of its engines. Other options override them in any order, so
 * --trace is read first. */
static void read_load(struct lab_options *options, int argc, char **argv)
{
    int name;
    opterr = 0; /* read_options() prints errors */
    while ((name = getopt_long(argc, argv, "", long_options, NULL)) != -1) {
        if (name == OPT_TRACE) {
            (void)lab_load_options(optarg, options);
        }
    }
    opterr = 1;
    optind = 1;
}

static void read_options(struct lab_options *options, int argc, char **argv)
{
    int name;
    read_load(options, argc, argv);
    while ((name = getopt_long(argc, argv, "", long_options, NULL)) != -1) {
        switch (name) {
        case OPT_HELP:
            (void)fputs(help, stdout);
            exit(0);
        case OPT_TRACE:
            options->trace.trace_file = optarg;
            break;
        case OPT_REQUESTS:
            options->trace.request_max = whole("--requests", 1, SIZE_MAX);
            break;
        case OPT_SKIP:
            options->skip_count = whole("--skip", 0, SIZE_MAX);
            break;
        case OPT_RATE:
            options->trace.rate = real("--rate", 1e-6, 1e9);
            break;
        case OPT_SPEED:
            options->trace.speed = real("--speed", 1e-6, 1e9);
            break;
        case OPT_SESSION_SPREAD_S:
            options->trace.session_spread_s = real("--session-spread-s", 0, 1e9);
            break;
        case OPT_GAP_MAX_S:
            options->gap_max_s = real("--gap-max-s", 1e-6, 1e9);
            break;
        case OPT_SEED:
            options->trace.seed = whole("--seed", 0, UINT64_MAX);
            break;
        default:
            read_registry_option(options, name);
        }
    }
    if (optind < argc) {
        bad("no arguments are taken", argv[optind]);
    }
    if (options->trace.trace_file == NULL) {
        bad("--trace is needed", "");
    }
    if (options->contender_count == 0) {
        read_contenders(options, usual_contenders);
    }
    for (uint32_t i = 0; i < options->contender_count; i++) {
        struct lab_contender *contender = &options->contenders[i];
        contender->routers = contender->routers == 0 ? options->routers : contender->routers;
    }
}

size_t lab_skip(struct trace *trace, size_t count)
{
    count = count < trace->request_count ? count : trace->request_count;
    while (count < trace->request_count && trace->requests[count].follows) {
        count += 1; /* a next turn cannot be the first request */
    }
    size_t left = trace->request_count - count;
    uint64_t begin_us = left > 0 ? trace->requests[count].at_us : 0;
    for (size_t i = 0; i < count; i++) {
        gv_mem_free(GV_MEM_GENERAL, trace->requests[i].text);
    }
    memmove(trace->requests, trace->requests + count, left * sizeof *trace->requests);
    for (size_t i = 0; i < left; i++) {
        trace->requests[i].at_us -= begin_us;
    }
    trace->request_count = left;
    return left;
}

static bool read_corpus(const struct lab_options *options, struct corpus *corpus)
{
    struct trace trace;
    struct options trace_options = options->trace;
    trace_options.gap_max_s = options->gap_max_s;
    bool good = lab_load(&trace, options->trace.trace_file, options) ||
                lab_synthetic(&trace, options->trace.trace_file, &options->trace) ||
                trace_read(&trace, &trace_options);
    if (good && lab_skip(&trace, options->skip_count) == 0) {
        (void)fprintf(stderr, "replay lab: --skip leaves no request\n");
        good = false;
    }
    if (good && !corpus_make(corpus, &trace, &options->trace)) {
        (void)fprintf(stderr, "replay lab: out of memory\n");
        corpus_free(corpus);
        good = false;
    }
    trace_free(&trace);
    return good;
}

static bool run_all(const struct lab_options *options, const struct corpus *corpus,
                    struct lab_result *results)
{
    for (uint32_t i = 0; i < options->contender_count; i++) {
        if (!lab_run(options, corpus, &options->contenders[i], &results[i])) {
            (void)fprintf(stderr, "replay lab: out of memory\n");
            return false;
        }
    }
    return true;
}

int lab_main(int argc, char **argv)
{
    static struct lab_options options;
    static struct lab_result results[LAB_CONTENDERS_MAX];
    struct corpus corpus;
    struct lab_possible possible;
    lab_options_init(&options);
    read_options(&options, argc, argv);
    if (!read_corpus(&options, &corpus)) {
        return 2;
    }
    lab_possible(&options, &corpus, &possible);
    bool good = run_all(&options, &corpus, results);
    if (good) {
        lab_print(&options, &corpus, &possible, results, options.contender_count);
        good = options.svg_file == NULL ||
               lab_plot(&options, &possible, results, options.contender_count);
    }
    corpus_free(&corpus);
    return good ? 0 : 2;
}
