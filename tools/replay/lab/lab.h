/*
 * lab.h - `replay lab`: compares routing methods over one trace and one set of simulated engines,
 * in virtual time.
 *
 * The product's own code: fingerprints of prompts, placement with all that it rests on and learns
 * (routing/), and one gossip engine per router over the simulated network of tools/vinesim.
 * Simulated: engines (engine.h), network and clients. The result depends only on options, trace and
 * seed, not on the machine.
 *
 *     lab_main         options -> corpus -> a run per contender -> report
 *     lab_load         what clients send: loads.c, synthetic.c, or a trace file
 *     lab_agents       or agents, which play sessions (sessions.h); draw.c draws such loads
 *     workload_apply   the public workloads (workloads.h)
 *     capacity_find    searches over the intensity of a load (capacity.h)
 *     lab_run          one run: arrivals, engines and situations in the order of time (run.h)
 *     lab_router_ops   what a run asks of the routers: grapevine.c, or a test that records it
 */
#ifndef REPLAY_LAB_LAB_H
#define REPLAY_LAB_LAB_H

#include "causes.h"
#include "engine.h"
#include "grapevine/base/hist.h"
#include "grapevine/base/prng.h"
#include "grapevine/config/routing.h"
#include "grapevine/routing/admission/queues.h"
#include "sessions.h"
#include "situations.h"

#define LAB_ROUTERS_MAX    16
#define LAB_FLEET_MAX      1000                /* engines at one time */
#define LAB_ENGINES_MAX    (2 * LAB_FLEET_MAX) /* with their replacements */
#define LAB_CONTENDERS_MAX 32
#define LAB_BUCKETS        60 /* of time, for the size of a fleet */
#define LAB_NAME_BYTES     40
#define LAB_TENANTS_MAX    8
#define LAB_ADAPTERS_MAX   256
#define LAB_FLEETS         4 /* gauge, queue, fixed at the peak of the first, and at its mean */
#define LAB_WAVE_LOW       0.1
#define LAB_HARD_SEED      2000   /* from this seed on, drawn loads are harder ones */
#define LAB_VARIED_SEED    10000  /* and from this one on, small ones of more kinds */
#define LAB_PROFILE_SEED   100000 /* and from this one on, ones with engine profiles */
#define LAB_FRESH_S        180    /* the first minutes of a run, in which the routers know little */
#define LAB_LOW_SHARE      0.8
#define LAB_QUESTIONS_MAX  64
#define LAB_TRIES          5
#define LAB_USERS_MAX      1000000
#define LAB_PAUSE_MIN_US   1000 /* between an answer and an agent's next turn */
/* Stamps count seconds, so sweeps at this interval mark the same entries as the product's, which
 * are twenty times as frequent. They free them a little later. */
#define LAB_SWEEP_QUICK_MS 1000
/* Turns of an agentic trace take seconds, so a request that looks only so often whether it may go
 * loses nothing that can be measured. */
#define LAB_LOOK_QUICK_MS 100
#define LAB_HELD          (LAB_NONE - 1) /* instead of an engine: the request waits in its router */
#define LAB_AT_PROVIDER   (LAB_NONE - 3) /* instead of an engine: the provider serves it */
#define LAB_OVERFLOWS     2              /* by session, and by request */
#define LAB_MOVES_USUAL   2              /* of a session: to the provider, and back */

/* What routers know of the engines' caches; see knowledge.h. */
enum lab_knowledge {
    LAB_ANSWERS = 0,
    LAB_TOLD,
    LAB_EVENTS,
    LAB_TRUTH,
    LAB_COUNTERS,
    LAB_KNOWLEDGE_COUNT
};

struct lab_contender {
    char name[LAB_NAME_BYTES];
    char policy[LAB_NAME_BYTES];
    uint32_t routers;
    uint32_t hash_blocks;          /* prefix_hash */
    enum gv_assignment assignment; /* manual */
    bool has_admission;
};

struct lab_tenant {
    uint32_t weight;
    uint32_t users;                      /* its part of all clients, relative to the others' */
    uint32_t first_router, router_count; /* where its requests arrive; a count of 0: anywhere */
    int32_t class_offset;                /* its priority class minus GV_PRIORITY_DEFAULT */
    uint32_t begins_at_s;                /* all its users begin in this second; 0: on the ramp */
};

/* When the next turn of a session is sent. */
enum lab_pacing {
    LAB_PACING_PAUSE = 0, /* a pause after the response */
    LAB_PACING_INTERVAL,  /* a pause after the request, but not before the response */
    LAB_PACING_OVERLAP    /* a pause after the request, so the prompt has a recorded response */
};

/* A load of agents. In a closed loop, each of `users` plays one session after another. In an open
 * one they leave after their first, and visitors arrive at random for one session each. Chats are
 * single short questions beside either. Every request goes to a random router. */
struct lab_agents {
    const char *name; /* NULL: the load is a trace */
    struct session_source source;
    uint32_t users;
    uint32_t sessions;     /* of a fixed set, which the users share; 0: they never stop */
    double visitors_per_s; /* 0: a closed loop */
    double wave_s;         /* visitors rise from LAB_WAVE_LOW of that rate and fall; 0: steady */
    double ramp_s;         /* users begin within this time */
    double warm_up_s;      /* is not measured; below lab_options.end_s */
    bool begins_under_way; /* users begin in the middle of a session */
    enum lab_pacing pacing;
    uint32_t concurrency; /* requests that all clients together have open at most; 0: no limit */
    uint32_t questions;   /* single turns repeat so many for each system prompt; 0: all differ */
    double chats_per_s;
    uint32_t chat_tokens, chat_answer_tokens;
    bool chats_are_interactive; /* they have the priority class of that name */
    struct lab_tenant tenants[LAB_TENANTS_MAX];
    uint32_t tenant_count; /* 0: requests have no tenant */
    double unstreamed;     /* the share of sessions whose answers come in one piece */
    double stray_misses;   /* the share of next turns whose history an engine has lost with room to
                              spare */
    double patience_s;     /* until a client that has received nothing gives up a try; 0: never */
    uint32_t tries;        /* of a request, after which its session fails; 0: LAB_TRIES */
    uint32_t adapters;     /* model names that all engines serve; 0: one */
    double adapter_skew;   /* the exponent of their Zipf distribution; 0: all are equally popular */
    uint32_t idle_adapters; /* that engines list besides, and nobody uses */
};

struct lab_router_ops;

enum lab_fleet_kind {
    LAB_FLEET_NONE = 0,
    LAB_FLEET_FIXED,
    LAB_FLEET_GAUGE, /* it follows gv_model_engines_needed */
    LAB_FLEET_QUEUE  /* it follows the requests that wait in routers and engines */
};

/* See fleet.h. A run begins with lab_options.engines. */
struct lab_fleet {
    enum lab_fleet_kind kind;
    uint32_t most;
    double start_s;     /* from the order of an engine until it is ready */
    uint32_t resize_to; /* without an autoscaler: the engines from `resize_at_s` on; 0: no change */
    double resize_at_s;
    double drain_s; /* a drained engine runs on for so long after its last request */
    double roll_s;  /* from then on, one engine is replaced in each such time; 0: none is */
};

struct lab_fleet_result {
    double engine_s;
    uint32_t most;
    uint32_t reversals; /* between growing and shrinking */
    uint32_t engines[LAB_BUCKETS];
    uint32_t deciding[GV_DEMAND_PART_COUNT]; /* scrapes */
};

/* Integrals over the measured time of gv_model_engines_needed before it is rounded up, and of its
 * parts. */
struct lab_gauge {
    double engine_s;
    double part_s[GV_DEMAND_PART_COUNT];
    double session_s, carried_session_s;
    double target_s;      /* the time in which requests with a target have waited */
    double attainable_s2; /* and the integral over it of the attainable TTFT */
};

/* A provider as the fallback of the engines' model; see provider.h. */
struct lab_overflow {
    uint32_t after_ms; /* --model-fallback-wait-secs; 0: there is no provider */
    uint64_t stay_ms;  /* --model-fallback-stay-secs */
};

struct lab_overflow_result {
    uint64_t turns, prompt_tokens, uncached_tokens; /* at the provider */
    uint64_t longest_queue_us;                      /* the longest wait in a router */
    /* These include the warm-up. A move is a turn on the other side than the turn before it. */
    uint32_t sessions, moves, most_moves;
    uint32_t restless_sessions; /* with more than LAB_MOVES_USUAL */
};

enum lab_dispatch {
    LAB_SEQUENTIAL = 0, /* vLLM: decode gets the request when prefill has responded */
    LAB_CONCURRENT      /* SGLang: both get it at once */
};

/* Prefill and decode pools; see pairs.h. */
struct lab_pairs {
    uint32_t prefill_engines; /* the first ones, while the others decode; 0: all do both */
    enum lab_dispatch dispatch;
    double transfer_per_s; /* tokens of KV cache that a decode engine receives */
    uint32_t skip_tokens;  /* --pd-skip-prefill-tokens */
};

/* TTFT targets, in seconds; 0: none. */
struct lab_targets {
    double set_s;     /* of the operator */
    double asked_s;   /* in the header of clients */
    uint32_t every;   /* one in so many sessions sends that header; 0 counts as 1 */
    uint32_t tenants; /* only so many of the first tenants have targets; 0: all */
};

/** The targets that apply to a request of this tenant and session. */
static inline struct lab_targets lab_targets_of(struct lab_targets all, uint32_t tenant,
                                                uint64_t session)
{
    bool has_any = all.tenants == 0 || tenant < all.tenants;
    bool asks = has_any && (all.every == 0 || session % all.every == 0);
    return (struct lab_targets){.set_s = has_any ? all.set_s : 0,
                                .asked_s = asks ? all.asked_s : 0};
}

struct lab_options {
    struct options trace; /* file, format, rate, speed, seed ... */
    struct lab_agents agents;
    struct lab_fleet fleet;
    struct lab_overflow overflow;
    struct lab_pairs pairs;
    struct lab_targets targets;
    uint32_t routers;
    uint32_t engines;
    uint32_t lockstep; /* with --dp-aware, so many engines in a row are the ranks of one; else 0 */
    bool has_free_ranks;   /* they do not step together, as those of a dense model */
    uint32_t rank_routing; /* 1: routers choose among the ranks of an engine; 0: it does */
    struct sched_limits engine;
    struct profile profile;
    uint64_t host_tokens;    /* of each engine's second tier; read it with lab_host_tokens() */
    uint64_t store_tokens;   /* of a store that all engines share; 0: there is none */
    double store_cost;       /* of a load from it, as a share of a prefill; 0: as from the host */
    uint32_t store_zones;    /* into which it is divided; 0 counts as 1 */
    const char *store_label; /* the workers' `kv_store`; may be NULL */
    double told;             /* engines report so many times their capacity */
    bool has_pulls;          /* engines pull from each other's second tier, at `store_cost` */
    enum lab_knowledge knowledge;
    enum lab_situation situation;
    double end_s;      /* no request is sent later; 0: no limit */
    uint32_t clients;  /* per engine, of a load with a closed loop */
    uint64_t poll_ms;  /* interval at which an engine reports its load; 0: never */
    uint32_t sweep_ms; /* interval at which routers sweep their tries */
    uint32_t
        look_ms; /* least interval between the looks of a request that waits; 0: the product's */
    size_t skip_count;    /* requests to skip at the beginning of the trace */
    double gap_max_s;     /* limit of the gap between two requests of a session; 0: none */
    bool has_raw_prompts; /* they are token ids, in which a router sees no messages */
    /* for ablations */
    bool no_prefix_sync, no_load_sync;
    uint32_t load_age_ms; /* interval at which routers exchange loads; 0: the product's */
    uint32_t delay_us, jitter_us;
    double loss;
    /* of our routers; the product's defaults at first */
    struct gv_policy_options policy;
    bool has_swap_share; /* it was given */
    struct gv_tries_limits tries;
    struct gv_breaker_limits breakers;
    struct gv_demand_options demand;
    struct lab_contender contenders[LAB_CONTENDERS_MAX];
    uint32_t contender_count;
    bool reads_gauge;   /* report the mean of the autoscaling gauge */
    bool judges_causes; /* routers give causes to computed tokens; see causes.h */
    bool json;
    /* The caller's own routers instead of the contender's (for tests). Borrowed; NULL: none. */
    const struct lab_router_ops *ops;
    void *state;
};

struct lab_served {
    uint64_t turns, prompt_tokens, cached_tokens; /* without chats */
    uint64_t
        tokens; /* computed ones of prompts, and those of answers times GV_QUEUE_OUTPUT_WEIGHT */
};

/* What a load of agents is judged by. */
struct lab_turns {
    double counted_s;               /* the time after the warm-up */
    double sum_us;                  /* that turns have spent in it, whether they ended or not */
    uint64_t output_tokens;         /* of finished turns */
    uint64_t timeouts;              /* tries that clients gave up */
    uint64_t failed_sessions;       /* whose client gave up the last try of a turn */
    uint64_t failed_begun_sessions; /* those of them that had been served before */
    uint64_t unserved_turns;        /* of a fixed set; 0: it is finished */
    uint32_t unended_sessions;      /* of that set, at the time limit */
    uint64_t longest_start_us, longest_stall_us; /* of sessions' first requests, and of others */
    uint64_t unfinished;                         /* requests at the end */
    uint64_t longest_wait_us;     /* for a first token, also of those that never got one */
    uint64_t held[GV_HOLD_COUNT]; /* requests that waited in a router, by their first reason */
    uint64_t met, missed;         /* requests, by their TTFT target */
    struct gv_hist chat_first_us;
    uint32_t by_engine[LAB_ENGINES_MAX];
    struct lab_served tenants[LAB_TENANTS_MAX];
};

/* The turns of a part of a run. */
struct lab_window {
    double seconds;
    uint64_t turns;         /* that finished in it */
    struct gv_hist ttft_us; /* a turn that never got a token counts with the time that it waited */
};

/* See moves.h. */
struct lab_moves {
    uint64_t count, back_count;
    double added_share; /* of the turns, as a multiple of an even share; below 0: not measured */
    double early_share; /* the same in round MOVES_EARLY_ROUND */
    uint64_t recomputed_tokens; /* of prompts that an earlier turn has sent */
};

/* Chats count only in `requests`, `retries`, `failed`, `preemptions` and `turns`. */
struct lab_result {
    struct lab_contender contender;
    uint64_t requests, retries, failed;
    uint64_t prompt_tokens, cached_tokens;
    uint64_t predicted_tokens;     /* cached, as the routers thought when they chose */
    uint64_t overpredicted_tokens; /* thought to be cached, and were not */
    uint64_t preemptions;
    uint64_t adapter_loads;
    uint64_t transfers, transferred_tokens; /* of KV caches, from prefill to decode engines */
    uint64_t emptied; /* times that a router took a cache for emptied, also in the warm-up */
    /* The least estimate of a cache's size at any router, as a share of what its engine reports,
     * and the longest time for which one was below LAB_LOW_SHARE. Both include the warm-up. */
    double least_size_share, low_size_s;
    struct gv_hist first_us;              /* from its arrival to the first token, */
    struct gv_hist last_us;               /* and to the last one */
    double most_requests, least_requests; /* of an engine, as a share of the mean */
    double spread_requests;               /* deviation / mean over engines: of requests, */
    double spread_tokens;                 /* prompt tokens, */
    double spread_load;                   /* and requests in flight, averaged over time */
    double busy;                          /* mean share of time in which an engine computes */
    uint64_t node_bytes;                  /* what the fullest router remembers of prompts */
    uint64_t node_blocks;
    /* The share of turns whose id is that of their turn before, and of no other session. */
    double right_sessions;
    uint64_t mesh_bytes;     /* sent over the mesh, all routers */
    uint64_t visible_p99_us; /* from an operation to the last router that applied it */
    double span_s;           /* virtual */
    char violation[160];     /* a broken promise of the mesh; "" none */
    struct lab_causes causes;
    struct lab_turns turns;
    struct lab_window steady; /* after the warm-up */
    struct lab_window
        fresh; /* the first LAB_FRESH_S, with the TTFT of all turns that arrived then */
    struct lab_moves moves;
    struct lab_gauge gauges[GV_POOL_COUNT];
    struct lab_fleet_result fleet;
    struct lab_overflow_result overflow; /* other members count the tokens and turns of engines */
};

struct lab_possible {
    double infinite; /* one cache that never forgets */
    double pooled;   /* one LRU cache as large as all engines' together */
};

/* A request that a router must send to an engine. */
struct lab_query {
    const struct corpus_prompt *prompt;
    uint32_t number; /* small; no other request in flight has it */
    uint32_t router;
    uint32_t avoid; /* engine on which it has failed; LAB_NONE */
    uint32_t tenant;
    uint32_t adapter;
    bool is_chat;
    bool is_unstreamed;
    uint64_t random;
    uint64_t now_us;
};

/* A request that a router has held, and for which it has chosen now. */
struct lab_release {
    uint32_t number;
    uint32_t engine; /* and `bytes`: as from choose() */
    uint64_t bytes;
    enum gv_hold_reason reason; /* for which it was held at first */
};

/* What a router sees of a request that it has sent, at its first token and at its end. */
struct lab_progress {
    const struct corpus_prompt *prompt;
    uint32_t number, router, engine;
    uint64_t bytes; /* that choose() has counted as queued, and that still are */
    uint64_t now_us;
    uint64_t first_us;      /* from sending it to its first token; 0: there was none */
    uint64_t stream_us;     /* from the first to the last token; 0 at the first one */
    uint64_t prompt_tokens; /* as the engine counts them, with its first token; else 0 */
    uint64_t cached_tokens;
    uint32_t output_tokens;             /* so far */
    bool is_broken;                     /* the engine or the router stopped before the end */
    bool is_given_up;                   /* by the client, before it received anything */
    struct gv_attribution *attribution; /* at the end, if not NULL: for the router to fill in */
};

/* The load that an engine reports, or one of its ranks. */
struct lab_engine_load {
    const struct lab_engine_load *ranks; /* borrowed: those of which this is the sum */
    uint32_t engine;
    uint32_t running, waiting;
    uint32_t max_running; /* limit of running requests */
    uint64_t used_tokens; /* of its KV memory, by running requests */
    uint64_t memory_tokens;
    struct lab_lookups lookups;
    uint64_t now_us;
};

/* The routers of one run. `state` is what lab_grapevine_new() returned. */
struct lab_router_ops {
    /** Choose an engine and count its load; LAB_NONE: no engine is available; LAB_HELD: it waits
     * for take_released(). `*bytes` are counted as queued until the first token, or the end if that
     * comes first. */
    uint32_t (*choose)(void *state, const struct lab_query *query, uint64_t *bytes);
    /** Take a request that was held. False: none may go now. Asked after every event, unless it is
     * NULL. */
    bool (*take_released)(void *state, uint64_t now_us, struct lab_release *release);
    /** The client of a request that is held has gone. Needed only for impatient agents. */
    void (*drop_held)(void *state, uint32_t number);
    /** With pools, choose() returns the decode engine. This is the prefill engine of that request;
     * LAB_NONE: prefill is skipped. */
    uint32_t (*prefill_engine)(void *state, uint32_t number);
    /** The rank that the request names at its prefill engine, or else at that of choose(). See
     * lab_job.named_rank. NULL: engines always choose. */
    uint32_t (*named_rank)(void *state, uint32_t number, bool is_prefill);
    /** That engine has responded. */
    void (*on_prefilled)(void *state, uint32_t number, uint64_t now_us);
    /** With pulls: the engine that the request names, or LAB_NONE. */
    uint32_t (*pull_source)(void *state, uint32_t number);
    /** The first token exists. Called once, unless the request breaks before. */
    void (*on_first_token)(void *state, const struct lab_progress *answer);
    /** The request has ended. Called once, unless its router stopped. */
    void (*handle_end)(void *state, const struct lab_progress *answer);
    /** All routers receive the load of an engine, as often as in the product. */
    void (*on_engine_load)(void *state, const struct lab_engine_load *report);
    /** lab_statement_of() may have changed. Needed only with an external store. */
    void (*on_statement)(void *state, uint32_t engine);
    /** Advance the time to `now_us`, or only to when a held request may go. Returns how far. */
    uint64_t (*advance)(void *state, uint64_t now_us);
    void (*set_engine)(void *state, uint32_t engine, bool up);
    /** For fleets: give an engine no new request; sample the demand, borrowed until the next call.
     */
    void (*drain_engine)(void *state, uint32_t engine);
    const struct gv_need *(*sample_demand)(void *state, enum gv_pool pool, uint64_t now_us);
    /** The attainable TTFT of a need; 0: no request with a target waits. May be NULL. */
    double (*attainable_s)(const struct gv_need *need);
    void (*set_router)(void *state, uint32_t router, bool up);
    void (*set_partition)(void *state, bool is_partitioned); /* into two halves */
    void (*add_result)(void *state, struct lab_result *result);
    void (*free_state)(void *state);
};

/* What routers are created with. */
struct lab_context {
    const struct lab_options *options;
    const struct lab_contender *contender;
    const struct corpus *corpus;
    struct lab_engine *engines; /* also those that start later */
    uint32_t engine_count;
    uint32_t engines_at_first; /* engines below this number run from the beginning */
};

/* What a node can read from an engine's metrics and settings, beside the size of its KV memory. */
struct lab_statement {
    uint32_t block_tokens, rank_count, slots; /* 0: not stated */
    uint64_t host_tokens;                     /* 0: not stated */
    bool has_host;                            /* an external store shows only with its first hit */
    bool has_store;
    bool has_full_attention;
};

static inline uint64_t lab_earlier(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint32_t lab_model_count(const struct lab_agents *agents)
{
    return agents->adapters > 0 ? agents->adapters : 1;
}

/** The engines of a run whose fleet may be resized. */
static inline uint32_t lab_most_engines(const struct lab_options *options)
{
    return options->fleet.resize_to > options->engines ? options->fleet.resize_to
                                                       : options->engines;
}

/** grapevine.c. NULL: out of memory. */
void *lab_grapevine_new(const struct lab_context *context);
extern const struct lab_router_ops lab_grapevine_ops;

/** The product's defaults. */
void lab_options_init(struct lab_options *options);

/** "cache_aware", "prefix_hash:16", "manual:min_load", "prefix_cost/off" (without admission),
 * "cache_aware@1" (one router). false: unknown. */
bool lab_contender_parse(const char *text, struct lab_contender *contender);

/** Generate the trace "turns", "root", "hot", "chats", "agents" or "pairs". False: unknown name, or
 * out of memory. */
bool lab_synthetic(struct trace *trace, const char *name, const struct options *options);

/** The loads "published", "published-agents" and "shared": set the options of the engines they are
 * meant for, and generate the trace. False: unknown name, or out of memory. */
bool lab_load_options(const char *name, struct lab_options *options);
bool lab_load(struct trace *trace, const char *name, const struct lab_options *options);

/** Remove the first `count` requests; the next one then arrives at time 0. Returns how many are
 * left.
 */
size_t lab_skip(struct trace *trace, size_t count);

/** trace_loads.c. Read or generate options->trace. False: a message was printed. */
bool lab_read_corpus(const struct lab_options *options, struct corpus *corpus);

/** run.c. The engines of a run, with those that start later. */
uint32_t lab_engine_count(const struct lab_options *options);

/** The same file. false: out of memory. */
bool lab_run(const struct lab_options *options, const struct corpus *corpus,
             const struct lab_contender *contender, struct lab_result *result);

/** The same for options->agents. */
bool lab_run_agents(const struct lab_options *options, const struct lab_contender *contender,
                    struct lab_result *result);

/** agent_loads.c. Set the sessions, engines and times of the load "coding", or those for the
 * sessions of a trace, which stay borrowed. False: unknown name. */
bool lab_agents_named(const char *name, struct lab_options *options);
void lab_agents_of_trace(const struct session_library *library, struct lab_options *options);

/** The same file. Set the engines to one of mockworker/gpus.h. False: unknown name. */
bool lab_engine_named(const char *name, struct lab_options *options);

/** profiles.c. Set what follows from the default flags of an engine of options->profile. */
void lab_profile_set_defaults(struct lab_options *options);
/** Make each rank an engine of its own for the routers, as --dp-aware does. Bad flags end the
 * program. */
void lab_split_ranks(struct lab_options *options);
/** End the program if the flags ask more of engines with ranks than is simulated. */
void lab_check_ranks(const struct lab_options *options);
/** The size of each engine's host tier or external store; 0: it has none. */
uint64_t lab_host_tokens(const struct lab_options *options);
struct lab_statement lab_statement_of(const struct lab_context *context, uint32_t engine);

/** draw.c. Set the sessions, users, engines, routers and times of the load of `seed`. */
void lab_agents_draw(uint64_t seed, struct lab_options *options);

/** The number of users whose sessions, on average, fill the KV memory of all engines, or of the
 * prefill pool. */
double lab_agents_that_fit(const struct lab_options *options);

/** sums.c. */
void lab_possible(const struct lab_options *options, const struct corpus *corpus,
                  struct lab_possible *possible);

/** Standard deviation over mean; 0 when the mean is. */
double lab_variation(const double *values, uint32_t count);

/** The hit rate, and the mean time to the first token in ms. */
double lab_hit_rate(const struct lab_result *result);
double lab_first_ms(const struct lab_result *result);
/** Of agents: finished turns a minute; the mean time of a turn in s, which by Little's law includes
 * those that never finish; the share of requests that routers held. */
double lab_turns_per_minute(const struct lab_result *result);
double lab_turn_s(const struct lab_result *result);
double lab_held_share(const struct lab_result *result);
/** A tenant's part of the tokens that all were served. */
double lab_tenant_share(const struct lab_result *result, uint32_t tenant);
const char *lab_situation_name(enum lab_situation situation);

/** report.c. */
void lab_print(const struct lab_options *options, const struct corpus *corpus,
               const struct lab_possible *possible, const struct lab_result *results,
               uint32_t count);
/** report_agents.c. `is_first`: the head of the table is printed, too. */
void lab_print_agents(const struct lab_options *options, const struct lab_result *results,
                      uint32_t count, bool is_first);
/** report_fleets.c. Run options->agents with the first contender and each fleet. false: out of
 * memory. */
bool lab_run_fleets(const struct lab_options *options, struct lab_result results[LAB_FLEETS]);
void lab_print_fleets(const struct lab_options *options,
                      const struct lab_result results[LAB_FLEETS]);
/** report_overflow.c. The same with each kind of overflow. */
bool lab_run_overflows(const struct lab_options *options, struct lab_result results[LAB_OVERFLOWS]);
void lab_print_overflows(const struct lab_options *options,
                         const struct lab_result results[LAB_OVERFLOWS]);

/** The subcommand; an exit code. */
int lab_main(char **argv);

#endif
