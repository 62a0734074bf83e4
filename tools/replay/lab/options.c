/*
 * options.c - `replay lab`: reads the command line, runs all contenders and prints the report.
 */
#include "agent_options.h"
#include "capacity.h"
#include "common/flags.h"
#include "pairs.h"
#include "workloads.h"
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* The default of --contenders. */
static const char usual_contenders[] =
    "cache_aware@1,prefix_cost@1,round_robin,least_load,prefix_hash:4,prefix_hash:12,"
    "prefix_hash:32,consistent_hashing,cache_aware,prefix_cost";
static const char agents_contenders[] =
    "prefix_cost,prefix_cost/off,least_load,cache_aware,manual:min_load";
/* The simple policies of these have one router, which knows all loads at once. */
static const char workload_contenders[] =
    "prefix_cost,prefix_cost/off,round_robin@1,least_load@1,cache_aware@1";
static const char drawn_contenders[] = "prefix_cost,least_load@1,cache_aware@1,manual:min_load@1";

static const char *kept_file;
static double memory_times = 1;
static double saturation_times, ttft_limit_s;
static double saturation; /* 0 until it is found */
static const char *workload_name;
static const struct workload *workload;
static char **arguments;
static struct agent_flags agent_flags;
static struct lab_options given;        /* by the command line */
static struct lab_options without_load; /* `given` before read_load() */

/* ---- contenders --------------------------------------------------------------------------------
 */

static void read_contenders(const char *list)
{
    char text[LAB_CONTENDERS_MAX * LAB_NAME_BYTES];
    char *rest = NULL;
    (void)snprintf(text, sizeof text, "%s", list);
    for (char *at = strtok_r(text, ",", &rest); at != NULL; at = strtok_r(NULL, ",", &rest)) {
        struct lab_contender *contender = &given.contenders[given.contender_count];
        if (given.contender_count++ == LAB_CONTENDERS_MAX || !lab_contender_parse(at, contender)) {
            flags_refuse("no such contender: %s", at);
        }
        contender->routers = contender->routers == 0 ? given.routers : contender->routers;
    }
}

/* ---- other options -----------------------------------------------------------------------------
 */

/* Values that the options have in another form. Below 0: not given. */
static double decode_ms = -1, per_running_ms = -1, per_context_us = -1, prefill_per_s = -1;
static double tokenize_per_s = -1;
static double lora_load_ms = 200;
static bool has_cache_tokens, is_dp_aware;
static const char *contenders, *engine_name, *profile_list;

#define SITUATION_NAME(name, text, meaning) text,

static const struct flag flags[] = {
    {"--trace FILE|NAME",
     "a trace of replay; or a load in which turns follow answers: published, published-agents "
     "(what SMG publishes its figures on), shared (one system prompt, short questions, a closed "
     "loop); or made up: turns, root, hot, chats, agents, pairs",
     .text = &given.trace.trace_file},
    {"--requests N", "only the first N (all; made up: 6000)", .u64 = &given.trace.request_max,
     .min = 1},
    {"--skip N", "but for the first N: what was not looked at before", .u64 = &given.skip_count},
    {"--seconds N", "published, shared, agents: clients send so long (60)", .real = &given.end_s,
     .min = 1e-3, .max = 1e6, .on = &agent_flags.has_end},
    {"--clients N", "shared: for each engine (14)", .u32 = &given.clients, .min = 1, .max = 10000},
    {"--rate R",
     "R requests per second instead of the trace's times (made up: 20); published: sessions per "
     "second (2.55 for each engine)",
     .real = &given.trace.rate, .min = 1e-6, .max = 1e9},
    {"--speed X", "the trace's times, X times as fast (1)", .real = &given.trace.speed, .min = 1e-6,
     .max = 1e9},
    {"--session-spread-s N", "agentic: sessions start within so many seconds (600)",
     .real = &given.trace.session_spread_s, .max = 1e9},
    {"--gap-max-s N", "a session's requests are at most so far apart (as in the trace)",
     .real = &given.gap_max_s, .min = 1e-6, .max = 1e9},
    {"--raw", "prompts are token ids, in which routers see no messages",
     .on = &given.has_raw_prompts},
    {"--seed S", "of everything drawn at random (1)", .u64 = &given.trace.seed},
    {.name = "", .help = "Agents instead of a trace. They bring engines, routers and times:"},
    {"--agents FILE|NAME",
     "users play one session after another, each turn at a random router: the sessions of an "
     "agentic trace; coding (small sessions on small engines); or drawn (all of the load from "
     "--seed)",
     .text = &agent_flags.name},
    {"--half H",
     "of a trace's sessions: all, the even ones to \"tune\" on, or the odd ones to \"test\" on",
     .u32 = &agent_flags.half, FLAG_NAMES("all", "tune", "test")},
    {"--users N,...", "a run for each number", .text = &agent_flags.users},
    {"--fill X,...", "or as many as fill X times the KV memory (1)", .text = &agent_flags.fill},
    {"--sessions N",
     "the users share a fixed set of whole sessions, and the run ends with the last",
     .u32 = &given.agents.sessions, .min = 1, .max = LAB_USERS_MAX},
    {"--visitors R", "an open loop: users leave after a session, and R new ones come each second",
     .real = &given.agents.visitors_per_s, .max = 1e5},
    {"--warm-up-s N", "the part of --seconds that is not measured", .real = &agent_flags.warm_up_s,
     .max = 1e6, .on = &agent_flags.has_warm_up},
    {"--ramp-s N", "users begin within this time", .real = &agent_flags.ramp_s, .max = 1e6,
     .on = &agent_flags.has_ramp},
    {"--concurrency N", "requests that all clients together have open at most (0: no limit)",
     .u32 = &given.agents.concurrency},
    {"--pacing P",
     "a turn follows the response after its \"pause\"; or it follows the request after that "
     "\"interval\", but awaits the response; or turns may \"overlap\" (pause)",
     .u32 = &given.agents.pacing, FLAG_NAMES("pause", "interval", "overlap")},
    {"--shared-tokens N", "of the system prompt", .u32 = &given.agents.source.shape.shared_tokens,
     .max = 1e6},
    {"--shared-count N", "different system prompts", .u32 = &given.agents.source.shape.shared_count,
     .min = 1, .max = SESSIONS_SHARED_MAX},
    {"--questions N", "single turns repeat so many for each system prompt (0: all differ)",
     .u32 = &given.agents.questions, .max = LAB_QUESTIONS_MAX},
    {"--first-tokens D",
     "of a session's first message. D is LOW[-HIGH][~SIGMA]: uniform, times a log-normal factor",
     .text = &agent_flags.first_tokens},
    {"--growth-tokens D", "that a turn adds", .text = &agent_flags.growth_tokens},
    {"--answer-tokens D", "of an answer", .text = &agent_flags.answer_tokens},
    {"--pause-s D", "between an answer and the next turn", .text = &agent_flags.pause_s},
    {"--turns D", "of a session", .text = &agent_flags.turns},
    {"--pause-max-s N", "also of a trace (60 there)",
     .real = &given.agents.source.shape.pause_max_s, .max = 1e6},
    {"--context-tokens N", "the longest prompt (250000)",
     .u32 = &given.agents.source.shape.context_tokens, .min = 1, .max = 4e6},
    {"--unstreamed X", "the share of sessions whose answers are not streamed (0)",
     .real = &given.agents.unstreamed, .max = 1},
    {"--patience-s N", "a client that has received nothing for so long tries again (0: never)",
     .real = &given.agents.patience_s, .max = 1e6},
    {"--tries N", "of a request; then its session fails (5)", .u32 = &given.agents.tries, .min = 1,
     .max = 1000},
    {"--stray-misses X",
     "the share of next turns whose history the engine has lost, whatever room it has (0)",
     .real = &given.agents.stray_misses, .max = 1},
    {"--adapters N", "sessions are spread over so many models, which share each engine's cache (1)",
     .u32 = &given.agents.adapters, .min = 1, .max = LAB_ADAPTERS_MAX},
    {"--adapter-skew X", "their popularity falls with this power of their rank (0)",
     .real = &given.agents.adapter_skew, .max = 10},
    {"--idle-adapters N", "that engines list besides, and nobody uses (0)",
     .u32 = &given.agents.idle_adapters, .max = LAB_ADAPTERS_MAX},
    {"--max-loras N", "adapters that an engine has loaded (0: all, and at no cost)",
     .u32 = &given.engine.adapter_slots, .max = SCHED_ADAPTERS_MAX - 1},
    {"--max-cpu-loras N", "and that it keeps in the host's memory (as many)",
     .u32 = &given.engine.host_adapters, .max = SCHED_ADAPTERS_MAX - 1},
    {"--lora-load-ms X", "for which a load from disk stops an engine (200)", .real = &lora_load_ms,
     .max = 1e6},
    {"--chats R", "short questions a second beside the sessions (0)",
     .real = &given.agents.chats_per_s, .max = 1e5},
    {"--chat-tokens N", "of their prompts", .u32 = &given.agents.chat_tokens, .min = 1, .max = 4e6},
    {"--interactive", "chats have that priority class", .on = &given.agents.chats_are_interactive},
    {"--tenants T,...",
     "WEIGHT[xPART][@FIRST[-LAST]][:CLASS][+SECONDS]: a tenant with PART of the users (1), at "
     "these "
     "routers from 0 on (all), in this priority class (default), whose users all begin then",
     .text = &agent_flags.tenants},
    {"--wave-s N", "visitors and chats rise from a tenth of their rate and fall again in this time",
     .real = &given.agents.wave_s, .min = 1, .max = 1e6},
    {"--resize-to N", "empty engines are added, or the last ones drained, so that there are N",
     .u32 = &given.fleet.resize_to, .max = LAB_FLEET_MAX},
    {"--resize-at-s N", "at this time (the end of the warm-up)", .real = &given.fleet.resize_at_s,
     .min = 1e-3, .max = 1e6},
    {"--roll-s N", "or from then on, each engine in turn is drained, and replaced within this time",
     .real = &given.fleet.roll_s, .min = 1, .max = 1e6},
    {"--drain-s N", "a drained engine runs on for this time after its last request (0)",
     .real = &given.fleet.drain_s, .max = 1e6},
    {"--fleet N",
     "compare autoscalers that begin with --engines and may have N, and fixed fleets, under the "
     "first contender",
     .u32 = &given.fleet.most, .min = 1, .max = LAB_FLEET_MAX},
    {"--overflow-ms N",
     "a provider is the fallback after this wait: compare overflow by session and by request, "
     "under the first contender",
     .u32 = &given.overflow.after_ms, .min = 1, .max = 3600000},
    {"--engine-start-s N", "from the order of an engine until it is ready (120)",
     .real = &given.fleet.start_s, .max = 1e6},
    {"--scaling-target-utilization X", "as the product", .real = &given.demand.utilization,
     .min = 0.05, .max = 1},
    {"--scaling-engine-requests N", "as the product", .u32 = &given.demand.engine_requests},
    {.name = "", .help = "Public workloads, and the intensity of any load:"},
    {"--workload NAME",
     "shared-prefix, generated-shared-prefix, prefix-repetition, multi-round-qa, rl-rollouts, "
     "toolagent (with --trace FILE) or agentx (with --agents FILE). Other flags change it",
     .text = &workload_name},
    {"--saturation X",
     "set --users, --visitors, --rate or --speed to X times that at which simple policies reach "
     "their peak throughput",
     .real = &saturation_times, .min = 0.01, .max = 100},
    {"--ttft-limit-s N", "find how much of it each contender carries within this TTFT p99",
     .real = &ttft_limit_s, .min = 1e-3, .max = 1e6},
    {"--keep FILE",
     "the runs of the search for --saturation, so that later searches need not repeat them",
     .text = &kept_file},
    {.name = "", .help = "The cluster:"},
    {"--routers N", "1 to 16 (8)", .u32 = &given.routers, .min = 1, .max = LAB_ROUTERS_MAX},
    {"--engines N", "1 to 1000 (16)", .u32 = &given.engines, .min = 1, .max = LAB_FLEET_MAX},
    {"--prefill-engines N", "so many of them only prefill, and the others decode (0: all do both)",
     .u32 = &given.pairs.prefill_engines, .max = LAB_FLEET_MAX - 1},
    {"--dispatch D",
     "to such a pair: \"sequential\" as for vLLM, or \"concurrent\" as for SGLang (sequential)",
     .u32 = &given.pairs.dispatch, FLAG_NAMES("sequential", "concurrent")},
    {"--transfer R", "tokens of KV cache that a decode engine receives in a second (100000)",
     .real = &given.pairs.transfer_per_s, .min = 1, .max = 1e12},
    {"--pd-skip-prefill-tokens N", "as the product", .u32 = &given.pairs.skip_tokens},
    {.name = "", .help = "An engine; the loads published and shared bring their own:"},
    {"--engine NAME", GPUS_NAMES ": vLLM as tools/h100 runs it. The next flags change it",
     .text = &engine_name},
    {"--profile A,...",
     "its kind, with that engine's default flags, as hybrid,external-store "
     "(tools/replay/profiles.md)",
     .text = &profile_list},
    {"--dp-size N", "data-parallel ranks of the profile ranks, which share its memory evenly (2)",
     .u32 = &given.profile.rank_count, .min = 2, .max = PROFILE_RANKS_MAX},
    {"--no-lockstep", "they step each by itself, as those of a dense model",
     .on = &given.has_free_ranks},
    {"--block-tokens N", "hits are whole blocks of this size, rounded up to a multiple of 64 (64)",
     .u32 = &given.profile.block_tokens, .min = 1, .max = 32768},
    {"--cache-tokens N", "KV memory, for running requests and cached prefixes (524288)",
     .u64 = &given.engine.memory_tokens, .min = LAB_BLOCK_TOKENS, .on = &has_cache_tokens},
    {"--host-tokens N", "a tier in the host's memory, ten times as fast as prefill (none)",
     .u64 = &given.host_tokens, .max = 0x1p40},
    {"--shared-store-tokens N", "a KV store that all engines share, and that outlives them (none)",
     .u64 = &given.store_tokens, .max = 0x1p40},
    {"--store-cost X", "a load from it takes this share of the time of a prefill (0.1)",
     .real = &given.store_cost, .min = 1e-3, .max = 100},
    {"--store-zones N", "engines are in so many zones, each with its own store and label (1)",
     .u32 = &given.store_zones, .max = LAB_ZONES_MAX},
    {"--store-label NAME",
     "the workers' label kv_store; with \"off\", routers ignore the sharing (none)",
     .text = &given.store_label},
    {"--pulls", "engines instead pull from each other's host tier, at --store-cost",
     .on = &given.has_pulls},
    {"--told X", "an engine reports X times as much; 0: no size (1)", .real = &given.told,
     .max = 100},
    {"--slots N", "requests that it runs at once (256)", .u32 = &given.engine.max_running, .min = 1,
     .max = 1e6},
    {"--decode-ms X", "an iteration takes so long: one token for each of them (12)",
     .real = &decode_ms, .max = 1e6},
    {"--per-running-ms X", "and so much longer for each request in it (0.1)",
     .real = &per_running_ms, .max = 1e6},
    {"--per-context-us X", "and for each token in the contexts of those that decode (0)",
     .real = &per_context_us, .max = 1e6},
    {"--prefill R", "and as long as R prompt tokens a second take (8000)", .real = &prefill_per_s,
     .min = 1, .max = 1e9},
    {"--tokenize R", "tokens a second that its one tokenizer reads (it takes no time)",
     .real = &tokenize_per_s, .min = 1, .max = 1e12},
    {"--prompt-delay-ms N", "each prompt reaches its scheduler up to so much later still (0)",
     .u32 = &given.profile.delay_ms, .max = 3600000},
    {"--batch-tokens N", "tokens of one iteration, so of a prompt at once (2048)",
     .u32 = &given.engine.max_batched_tokens, .min = 1, .max = 1e6},
    {"--prefill-first", "no request decodes while a prompt can be computed, as in SGLang",
     .on = &given.engine.prefill_first},
    {"--memory-times X", "multiply the KV memory and the host tier, and keep the load (1)",
     .real = &memory_times, .min = 1, .max = 64},
    {"--poll-ms N", "how often an engine is asked how busy it is; 0: never (10000)",
     .u64 = &given.poll_ms, .max = 3600000},
    {.name = "", .help = "The routers:"},
    {"--contenders A,B,...",
     "NAME[:HOW][/off][@ROUTERS]: a policy; HOW is the blocks that prefix_hash hashes, or the "
     "assignment of manual; only prefix_cost has admission, unless it is /off (a usual choice)",
     .text = &contenders},
    {"--rank-routing on|off", "as the product: routers choose among an engine's ranks (on)",
     .u32 = &given.rank_routing, FLAG_NAMES("off", "on")},
    {"--dp-aware", "as the product: each rank is a worker", .on = &is_dp_aware},
    {"--situation S",
     "calm, worker-churn, router-churn, partition, stall, restart, foreign, slow, fresh-routers, "
     "store-fails, store-slows",
     .u32 = &given.situation,
     .names = (const char *const[]){LAB_SITUATION_LIST(SITUATION_NAME) NULL}},
    {"--knowledge K",
     "what our routers go by: the capacity that engines have \"told\", also their \"answers\", "
     "also their cache \"events\"; their \"counters\" of hits in place of answers; or the "
     "\"truth\", to measure the others by (answers)",
     .u32 = &given.knowledge, FLAG_NAMES("answers", "told", "events", "truth", "counters")},
    {"--no-prefix-sync", "routers do not tell each other who holds what",
     .on = &given.no_prefix_sync},
    {"--no-load-sync", "nor how busy engines are", .on = &given.no_load_sync},
    {"--load-age-ms N", "loads are told only so often", .u32 = &given.load_age_ms, .min = 1,
     .max = 3600000},
    {"--sweep-ms N", "between two sweeps of the tries (50, as the product; agents: 1000)",
     .u32 = &given.sweep_ms, .min = 5, .max = 1000},
    {"--look-ms N",
     "the first request of a queue looks at most so often whether it may go, unless it is woken; "
     "the others 20 times as seldom (0: as the product; agents of a trace: 100)",
     .u32 = &given.look_ms, .max = 1000},
    {"--delay-us N", "one-way delay of the mesh, at least (200)", .u32 = &given.delay_us, .min = 1,
     .max = 6e7},
    {"--jitter-us N", "and on top, mean (800)", .u32 = &given.jitter_us, .max = 6e7},
    {"--loss X", "share of packets lost (0)", .real = &given.loss, .max = 0.5},
    {"--swap-share X", "as the product", .real = &given.policy.swap_share, .min = 0.01, .max = 1,
     .on = &given.has_swap_share},
    {"--ttft-target-secs X", "as the product", .real = &given.targets.set_s, .max = 3600},
    {"--asked-ttft-secs X", "the target that clients ask for in a header (none)",
     .real = &given.targets.asked_s, .max = 3600},
    {"--asking-every N", "only one in N sessions asks (1)", .u32 = &given.targets.every},
    {"--target-tenants N", "only the first N of --tenants have either target (all)",
     .u32 = &given.targets.tenants},
    {"--cache-threshold X", "as the product", .real = &given.policy.cache_threshold, .max = 1},
    {"--balance-abs-threshold N", "as the product", .u32 = &given.policy.balance_abs_threshold},
    {"--balance-rel-threshold X", "as the product", .real = &given.policy.balance_rel_threshold,
     .min = 1, .max = 1e9},
    {.name = "", .help = "The result:"},
    {"--json", "for programs", .on = &given.json},
    {"--causes", "with --agents and --json: judge the causes that routers give to computed tokens",
     .on = &given.judges_causes},
    {"--gauge", "with --agents and --json: the mean of the autoscaling gauge, and of its parts",
     .on = &given.reads_gauge},
    {.name = NULL}};

static const char summary[] = "ways to route compared over one load, in virtual time";

/* Generated traces ignore --speed, and that of a closed loop ignores --rate too. */
static bool has_intensity(void)
{
    const char *name = given.trace.trace_file;
    return given.clients == 0 &&
           (given.trace.rate > 0 || strpbrk(name, "./") != NULL || access(name, F_OK) == 0);
}

static void check_engine(void)
{
    if (given.engine.gpus != NULL &&
        (decode_ms >= 0 || per_running_ms >= 0 || per_context_us >= 0 || prefill_per_s >= 0)) {
        flags_refuse("--engine %s has its own times, so it takes no --decode-ms, --per-running-ms, "
                     "--per-context-us or --prefill",
                     engine_name);
    }
}

/* Set `given` to the load that the flags name, as the other flags change it. */
static void read_load(void)
{
    struct sched_limits *engine = &given.engine;
    /* A named load sets the options of its engines, and flags override them. */
    if (agent_flags.name == NULL) {
        (void)lab_load_options(given.trace.trace_file, &given);
    } else if (workload == NULL || workload->source == WORKLOAD_SESSIONS) {
        agent_flags_choose_load(&agent_flags, &given);
    }
    if (workload != NULL && workload->source == WORKLOAD_SESSIONS &&
        agent_flags.library.count == 0) {
        flags_refuse("--workload %s takes --agents FILE", workload_name);
    }
    if (workload != NULL) {
        workload_apply(workload, &given);
    }
    if (profile_list != NULL) {
        profile_read_flag(&given.profile, profile_list);
    }
    if (engine_name != NULL && !lab_engine_named(engine_name, &given)) {
        flags_refuse("--engine takes " GPUS_NAMES "; not: %s", engine_name);
    }
    if (profile_list != NULL) {
        lab_profile_set_defaults(&given);
    }
    agent_flags.usual_end_s = given.end_s;
    flags_read("replay lab", summary, flags, arguments);
    if (agent_flags.name != NULL) {
        agent_flags_apply(&agent_flags, &given);
    }
    pairs_check_flags(&given);
    check_engine();
    if ((saturation_times > 0 || ttft_limit_s > 0) && agent_flags.name == NULL &&
        !has_intensity()) {
        flags_refuse("a search over a generated trace needs --rate, and an open loop");
    }
    if (lab_host_tokens(&given) + given.store_tokens > 0 &&
        (given.knowledge == LAB_EVENTS || given.knowledge == LAB_TRUTH)) {
        flags_refuse("a host tier needs --knowledge answers, counters or told");
    }
    engine->context_us_per_token =
        per_context_us < 0 ? engine->context_us_per_token : per_context_us;
    engine->cache_tokens = has_cache_tokens ? engine->memory_tokens : engine->cache_tokens;
    engine->cache_tokens = (uint64_t)(memory_times * (double)engine->cache_tokens);
    engine->memory_tokens = (uint64_t)(memory_times * (double)engine->memory_tokens);
    given.host_tokens = (uint64_t)(memory_times * (double)given.host_tokens);
    engine->adapter_load_us = 1000 * lora_load_ms;
    engine->step_us = decode_ms < 0 ? engine->step_us : 1000 * decode_ms;
    engine->per_running_us = per_running_ms < 0 ? engine->per_running_us : 1000 * per_running_ms;
    engine->prefill_us_per_token =
        prefill_per_s < 0 ? engine->prefill_us_per_token : 1e6 / prefill_per_s;
    engine->tokenize_us_per_token =
        tokenize_per_s < 0 ? engine->tokenize_us_per_token : 1e6 / tokenize_per_s;
    if (is_dp_aware && given.profile.rank_count > 0) {
        lab_split_ranks(&given);
    }
    lab_check_ranks(&given);
}

static const char *contenders_of_load(void)
{
    if (contenders != NULL) {
        return contenders;
    }
    if (workload != NULL || ttft_limit_s > 0) {
        return workload_contenders;
    }
    if (agent_flags.name == NULL) {
        return usual_contenders;
    }
    return strcmp(agent_flags.name, AGENTS_DRAWN) == 0 ? drawn_contenders : agents_contenders;
}

/* The load with one number of users, and at its multiple of the saturation once that is known. */
static const struct lab_options *read_for_search(void)
{
    given = without_load;
    read_load();
    if (agent_flags.name != NULL) {
        agent_flags_set_users(&agent_flags, &given);
    }
    read_contenders(contenders_of_load());
    if (saturation > 0) {
        capacity_set_intensity(&given, saturation_times * saturation);
    }
    return &given;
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

static int run_trace(struct lab_result *results)
{
    struct corpus corpus;
    struct lab_possible possible;
    if (!lab_read_corpus(&given, &corpus)) {
        return 2;
    }
    lab_possible(&given, &corpus, &possible);
    bool good = run_all(&given, &corpus, results);
    if (good) {
        lab_print(&given, &corpus, &possible, results, given.contender_count);
    }
    corpus_free(&corpus);
    return good ? 0 : 2;
}

static void find_workload(void)
{
    static const char *const needs[] = {"neither --trace nor --agents", "--trace FILE",
                                        "--agents FILE"};
    workload = workload_find(workload_name);
    if (workload == NULL) {
        flags_refuse("no such workload: %s", workload_name);
    }
    if ((given.trace.trace_file != NULL) != (workload->source == WORKLOAD_TRACE) ||
        (agent_flags.name != NULL) != (workload->source == WORKLOAD_SESSIONS)) {
        flags_refuse("--workload %s takes %s", workload_name, needs[workload->source]);
    }
    agent_flags.name = workload->source == WORKLOAD_GENERATED ? workload_name : agent_flags.name;
}

static void check_combination(void)
{
    if ((given.trace.trace_file != NULL) == (agent_flags.name != NULL)) {
        flags_refuse("one of --trace, --agents and --workload is needed");
    }
    if (ttft_limit_s > 0 && (given.fleet.most > 0 || given.overflow.after_ms > 0)) {
        flags_refuse("--ttft-limit-s takes no --fleet or --overflow-ms");
    }
    if (given.agents.sessions > 0 && (ttft_limit_s > 0 || saturation_times > 0)) {
        flags_refuse("a search needs a steady load, so it takes no --sessions");
    }
    if ((given.fleet.resize_to > 0 || given.fleet.roll_s > 0) && given.trace.trace_file != NULL) {
        flags_refuse("--roll-s or --resize-to needs --agents");
    }
    if (given.has_pulls &&
        (given.host_tokens == 0 || given.store_tokens > 0 || given.profile.rank_count > 0)) {
        flags_refuse("--pulls needs --host-tokens, and takes no shared store or profile ranks");
    }
    if (given.fleet.most > 0 && (agent_flags.name == NULL || given.situation != LAB_CALM)) {
        flags_refuse("--fleet needs --agents, and takes no --situation");
    }
    if ((given.overflow.after_ms > 0 || given.agents.sessions > 0) && agent_flags.name == NULL) {
        flags_refuse("--overflow-ms or --sessions needs --agents");
    }
    if (given.judges_causes && (agent_flags.name == NULL || !given.json)) {
        flags_refuse("--causes needs --agents and --json");
    }
    if (given.reads_gauge &&
        (agent_flags.name == NULL || !given.json || given.situation != LAB_CALM)) {
        flags_refuse("--gauge needs --agents and --json, and takes no --situation");
    }
    if (memory_times > 1 && agent_flags.fill != NULL) {
        flags_refuse("--memory-times would change the users of --fill; give --users");
    }
}

static int run(void)
{
    static struct lab_result results[LAB_CONTENDERS_MAX];
    if (saturation_times > 0 &&
        !capacity_find_saturation(read_for_search(), kept_file, &saturation)) {
        return 2;
    }
    if (saturation > 0 && !given.json) {
        (void)printf("saturation  %s %g\n", capacity_flag(&given), saturation);
    }
    if (ttft_limit_s > 0) {
        return capacity_report(read_for_search(), ttft_limit_s);
    }
    if (saturation > 0) {
        (void)read_for_search();
        agent_flags.users = agent_flags.fill = NULL; /* they said where the search begins */
    } else {
        read_load();
        read_contenders(contenders_of_load());
    }
    return agent_flags.name != NULL ? agent_flags_run(&agent_flags, &given, results)
                                    : run_trace(results);
}

int lab_main(char **argv)
{
    arguments = argv;
    lab_options_init(&given);
    flags_read("replay lab", summary, flags, arguments);
    if (workload_name != NULL) {
        find_workload();
    }
    check_combination();
    without_load = given;
    int code = run();
    sessions_free(&agent_flags.library);
    return code;
}
