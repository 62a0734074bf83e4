/*
 * routers.h - our routers, made of the product's parts with the product's default options. Each
 * places requests and learns from answers with routing/placement, and estimates caches and speeds
 * with routing/estimator. The product's gossip engine connects them over a simulated network.
 *
 * These files stand for the threads of a node: they call these parts when the proxy and the mesh
 * do. Operations and loads cross the network. What routers have measured of engines, and the
 * engines' own reports, reach all routers without delay.
 *
 *     grapevine.c        routers begin and end
 *     router_engines.c   the health checks: what routers know of engines and their ranks
 *     router_plans.c     the proxy: what it reads from a request
 *     router_requests.c  the proxy: the way of a request
 *     router_queues.c    requests that wait
 *     router_overflow.c  requests that go to the provider
 *     router_time.c      the mesh thread: what is done periodically
 */
#ifndef REPLAY_LAB_ROUTERS_H
#define REPLAY_LAB_ROUTERS_H

#include "grapevine/routing/admission/queues.h"
#include "grapevine/routing/estimation/estimator.h"
#include "grapevine/routing/estimation/residency.h"
#include "grapevine/routing/names/fallback.h"
#include "grapevine/routing/placement/placement.h"
#include "knowledge.h"
#include "mesh/sync/intervals.h"
#include "vinesim/world.h"

#define MODEL           "lab"
#define POOL            "regular::" /* in a key, before the model */
#define PUBLIC_API      1u          /* the API of all requests, as a bit of gv_provider.apis */
#define RANK_API        1u          /* and as one of gv_worker.rank_apis */
#define STEP_US         (GV_MESH_BUSY_MS * UINT64_C(1000))
#define BYTES_PER_TOKEN (LAB_BLOCK_BYTES / LAB_BLOCK_TOKENS)

/* The loads that the other routers report for one engine. */
struct received {
    uint32_t count[LAB_ROUTERS_MAX];
    uint64_t bytes[LAB_ROUTERS_MAX], watched_bytes[LAB_ROUTERS_MAX], kv_bytes[LAB_ROUTERS_MAX];
    struct gv_swap_record admissions[LAB_ROUTERS_MAX];
    struct gv_residency_record *residencies[LAB_ROUTERS_MAX]; /* owned */
};

/* What a router keeps of a request. */
struct routed {
    struct grapevine *grapevine; /* borrowed */
    struct gv_queued queued;
    uint64_t look_at_us; /* while it waits; in the world's time */
    enum gv_hold_reason first_reason;
    struct gv_first_hold first_hold;
    struct lab_query query;
    struct gv_plan plan; /* borrows the next */
    uint64_t *chains; /* owned: the fingerprints of the prompt, then those of the one before it */
    size_t chains_capacity;
    struct gv_reservation reservation; /* of the first leg */
    struct gv_reservation decode;      /* of the second */
    struct gv_hold hold;   /* of the leg that must wait, or else of that with the highest cost */
    uint64_t prefilled_us; /* from sending the first of two legs to its response */
    uint32_t pull_source;  /* an engine, or LAB_NONE */
    struct lab_pending pending;
    /* With a provider: */
    struct gv_planned_model options[2]; /* their plans borrow `chains`; `plan` is a copy of one */
    struct gv_fallback_choice choice;
    struct gv_fallback_session session;
    struct gv_queued diverted;
};

/* Zeros while the router is down. */
struct router_node {
    struct grapevine *grapevine; /* borrowed */
    uint32_t number;
    struct gv_placement placement; /* owns its registry, load table and breakers */
    struct gv_policy *policy;      /* owned */
    struct gv_policy
        *policies[GV_POOL_COUNT];   /* that of decode is owned, the others are `policy` */
    struct gv_queues *queues;       /* owned */
    struct gv_providers *providers; /* owned; NULL: there is none */
    struct gv_estimator estimator;
    struct gv_load_prompts remote[LAB_ENGINES_MAX]; /* what the other routers have measured */
    struct received *received;                      /* owned; by index */
    bool changed[LAB_ENGINES_MAX];                  /* own load since the last publish_loads() */
    bool any_changed;
    struct gv_swap_record swaps[LAB_ENGINES_MAX]; /* of the last publish_loads() */
    uint64_t sweep_at_ms;                         /* of its wall clock */
};

struct grapevine {
    struct lab_context context;
    struct world_workload workload;
    struct world *world; /* owned; borrows the guest */
    struct router_node routers[LAB_ROUTERS_MAX];
    uint32_t rank_count; /* of each engine, if the routers choose among them; else 0 */
    bool engine_up[LAB_ENGINES_MAX];
    uint64_t told_tokens[LAB_ENGINES_MAX]; /* the capacity that each reports */
    uint64_t start_us;                     /* of the trace, in the world's time */
    uint64_t step_at_us, publish_at_us, estimate_at_us;
    uint64_t idle_until_us; /* earlier steps would find nothing to do; 0 after any change */
    char keys[LAB_ADAPTERS_MAX][LAB_NAME_BYTES]; /* by adapter */
    char decode_keys[LAB_ADAPTERS_MAX][LAB_NAME_BYTES];
    const char *models[LAB_ADAPTERS_MAX]; /* the ends of the keys */
    uint64_t emptied_count;
    double least_size_share, low_size_s;   /* as in struct lab_result */
    uint64_t sound_at_ms[LAB_ENGINES_MAX]; /* when no router's estimate was last low */
    struct gv_fingerprint_secret secret;   /* of routing keys */
    const struct gv_worker *eligible[LAB_ENGINES_MAX];
    uint64_t bytes_before;                          /* sent before the trace began */
    uint64_t wall_ms;                               /* the time of the routers */
    struct lab_listener listeners[LAB_ENGINES_MAX]; /* of LAB_EVENTS; by target */
    struct judged_turn *turns;                      /* owned */
    size_t turn_capacity;
    uint32_t turn_count;
    struct routed **requests; /* owned, one by one; by lab_query.number */
    size_t request_count, request_capacity;
    struct queue timers; /* when requests that wait look again; number: the time, node: which */
    struct lab_truth truth;
    struct gv_demand *demand; /* owned; that of the first router */
};

static inline bool is_up(const struct router_node *router)
{
    return router->grapevine != NULL;
}

/* The index of an engine is its number. The provider's comes next, and then those of the ranks. */
static inline uint32_t rank_index_of(const struct grapevine *grapevine, uint32_t engine,
                                     uint32_t rank)
{
    const struct lab_context *context = &grapevine->context;
    return context->engine_count + (context->options->overflow.after_ms > 0) +
           engine * grapevine->rank_count + rank;
}

static inline uint32_t index_count_of(const struct grapevine *grapevine)
{
    return rank_index_of(grapevine, grapevine->context.engine_count, 0);
}

/* The targets of an engine are its ranks, or else itself. */
static inline uint32_t target_count_of(const struct grapevine *grapevine)
{
    return grapevine->rank_count > 0 ? grapevine->rank_count : 1;
}

static inline uint32_t target_index_of(const struct grapevine *grapevine, uint32_t engine,
                                       uint32_t target)
{
    return grapevine->rank_count > 0 ? rank_index_of(grapevine, engine, target) : engine;
}

static inline char *key_of(const struct routed *request)
{
    return request->grapevine->keys[request->query.adapter];
}

/* Of the prompt of a request that has just been placed, what its first worker has to compute. */
static inline uint64_t missing_bytes_of(const struct routed *request)
{
    return request->plan.skip == GV_SKIP_HELD
               ? request->plan.text_bytes - request->reservation.decision.held_bytes
               : request->reservation.uncached_bytes;
}

/* The monotonic clock of the routers, on which 0 means never. */
static inline uint64_t ms_of(uint64_t now_us)
{
    return now_us / 1000 + 1;
}

/* Functions with a `state` are those of struct lab_router_ops. */

/* grapevine.c */
/** Send an operation of the router `owner` to the others. */
void routers_publish(void *owner, const struct gv_operation *operation);

/* router_engines.c */
/** Give the indexes of routers.h to a router's engines, provider and ranks, and add the engines
 * that are up. False: out of memory. */
bool routers_add_engines(struct router_node *router);
/** Write the URL of an engine's worker to `url`. With --dp-aware it ends with a rank. */
struct gv_slice routers_url_of(const struct grapevine *grapevine, uint32_t engine,
                               char url[GV_WORKER_URL_MAX]);
void routers_set_engine(void *state, uint32_t engine, bool up);
void routers_on_statement(void *state, uint32_t engine);
/** The number of ranks among which the routers of a run choose at each engine; 0: they do not. */
uint32_t routers_count_ranks(const struct lab_context *context);

/* router_plans.c */
void routers_make_plan(struct routed *routed);
/** Set the outline and the session of a plan that has its fingerprints. */
void routers_identify(struct routed *routed);
/** Keep the session of a request that is sent, for the next function. */
void routers_note_session(const struct routed *routed);
/** See lab_result.right_sessions. */
double routers_judge_sessions(const struct grapevine *grapevine);

/* router_requests.c */
uint32_t routers_choose(void *state, const struct lab_query *query, uint64_t *bytes);
/** Pick and reserve an engine. Returns as routers_choose(). */
uint32_t routers_place(struct routed *routed, struct gv_queue_status queue_status);
uint32_t routers_prefill_engine(void *state, uint32_t number);
uint32_t routers_named_rank(void *state, uint32_t number, bool is_prefill);
void routers_on_prefilled(void *state, uint32_t number, uint64_t now_us);
uint32_t routers_pull_source(void *state, uint32_t number);
void routers_drop_held(void *state, uint32_t number);
void routers_on_first_token(void *state, const struct lab_progress *answer);
void routers_handle_end(void *state, const struct lab_progress *end);

/* router_queues.c */
/** Place a request that has just arrived, or let it wait. Returns as routers_choose(). */
uint32_t routers_admit(struct routed *request);
bool routers_take_released(void *state, uint64_t now_us, struct lab_release *release);
void routers_charge_answer(const struct routed *request, uint32_t output_tokens);
/** The request ends without any answer. If it has waited, its place is kept for a retry. */
void routers_leave(struct routed *request);

/* router_overflow.c */
/** Make the provider the fallback of the engines' model. False: out of memory. */
bool routers_add_provider(struct router_node *router);
/** Find where the session of a request is that has just got its plan. */
void routers_locate_session(struct routed *routed);
/** Pick the request's model. True: it has been placed at the provider. */
bool routers_overflow(struct routed *routed);

/* router_time.c */
/** The load of another router has arrived over the mesh. */
void routers_on_load(void *owner, uint32_t node, uint32_t about, uint32_t worker,
                     const Mesh__Load *load);
void routers_on_engine_load(void *state, const struct lab_engine_load *polled);
/** The time until the next look of a request, for `again_ms` of gv_queues_hold(). */
uint32_t routers_look_interval_ms(const struct grapevine *grapevine, uint32_t again_ms);
uint64_t routers_advance(void *state, uint64_t now_us);

#endif
