/*
 * placement.h - chooses and reserves a worker for a request. The proxy, `vinectl explain` and the
 * simulator (`replay lab`) all use this code.
 *
 *     pick ----> record ----> first output ----> settle ----> finish ----> learn
 *       |                                                       ^
 *       +----------- the request is not sent after all ---------+
 *
 * Pick gathers the eligible workers, lets the policy of the pool choose, and reserves the worker:
 * its circuit breaker admits the request, and its load counts it. The reservation can fail, since a
 * breaker on trial admits one request of all loops; then another worker is picked. Record adds the
 * prompt to the tries of all nodes at once, so that requests with the same prefix follow this one.
 * Settle takes that back if the engine did not compute the prompt. Finish gives the reservation
 * back, which may wake requests that wait. Learn compares the answer with what was predicted.
 *
 * A policy that looks at prompts chooses among the data-parallel ranks of the eligible workers
 * (worker.h). The decision then has the index of the rank, and the pick its worker.
 *
 * A request that no ready worker can serve goes to one that was ejected for a stall (outlier.h), as
 * it would without outlier detection. It never goes from one stalled worker to another such one.
 *
 * When none of these is left either, a few requests go to unhealthy ones (panic.h): to one whose
 * breaker is open, or that is not ready but has been before. Never to one that drains, sleeps or
 * was refused, or that owes a response and has sent nothing lately. Such a request counts as the
 * trial of an open breaker, so a few good responses close it early.
 *
 * Pure: time and random numbers are arguments. Each thread has a struct gv_placement of its own;
 * what that points to is shared.
 */
#ifndef GV_ROUTING_PLACEMENT_H
#define GV_ROUTING_PLACEMENT_H

#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/attribution/provenance.h"
#include "grapevine/routing/fingerprint.h"
#include "grapevine/routing/health/activity.h"
#include "grapevine/routing/health/breakers.h"
#include "grapevine/routing/health/panic.h"
#include "grapevine/routing/placement/plan.h"
#include "grapevine/routing/policy/policy.h"

#define GV_PLACEMENT_DETAIL_BYTES 512
/* Limit of administration: Workers that `vinectl explain` names as passed over. Beyond: Further
 * ones are not shown. */
#define GV_PASSED_OVER_MAX 64

/* All pointers are borrowed. */
struct gv_placement {
    struct gv_registry *registry;
    struct gv_tries *tries;
    struct gv_load_table *load;
    struct gv_breakers *breakers;
    struct gv_activity *activity;      /* needed only with `panic` */
    struct gv_panic *panic;            /* NULL: unhealthy workers are never tried */
    struct gv_policy *const *policies; /* by pool */
    struct gv_policy *const *keyed; /* by pool, for requests with a routing key; NULL entry: none */
    const struct gv_fingerprint_secret *secret;
    uint32_t block_bytes;
    const struct gv_worker **eligible; /* working memory: GV_WORKERS_MAX pointers */
    /** The tries have changed: send `operation`, borrowed for the call, to the other nodes. */
    void (*publish)(void *owner, const struct gv_operation *operation);
    /** Called when a breaker's trial request has ended and the worker can take another. It must not
     * call back into placement. May be NULL. */
    void (*on_release)(void *owner);
    void *owner;
};

static inline struct gv_swapper gv_placement_swapper(const struct gv_placement *placement)
{
    return (struct gv_swapper){placement->tries, placement->load, placement->block_bytes};
}

/* Which data-parallel ranks a request may be sent to. Zeros leave the choice to the engine. */
struct gv_rank_terms {
    uint32_t api;  /* the request's bit in gv_worker.rank_apis */
    bool is_named; /* the client has chosen the rank `named` */
    uint32_t named;
};

/* One leg of one attempt asks for a worker. */
struct gv_placement_query {
    const struct gv_plan *plan;
    uint32_t leg;
    struct gv_slice routing_key;         /* X-SMG-Routing-Key; may be empty */
    struct gv_slice client;              /* identifies the client; may be empty */
    struct gv_slice target;              /* X-SMG-Target-Worker; may be empty */
    uint64_t random;                     /* a new random number */
    uint64_t now_ms;                     /* of a monotonic clock */
    uint64_t wall_ms;                    /* of the wall clock, which the nodes share */
    struct gv_queue_status queue_status; /* gv_queues_status(); zeros: the request is never held */
    bool dry;                 /* nothing will be sent: reserve nothing, and change no state */
    bool has_panicked;        /* an earlier attempt went to an unhealthy worker */
    bool needs_progress;      /* stalled workers are not eligible, even if they are the last */
    const uint32_t *excluded; /* indexes of workers, engines or ranks that failed this request */
    uint32_t excluded_count;
    struct gv_rank_terms ranks;
    const struct gv_worker *partner; /* chosen for the other leg of a pair; NULL: there is none */
    uint32_t public_api; /* the request's bit in gv_provider.apis; 0: it goes to no provider */
    /** Is this worker of a kind that can serve the request? NULL: all are. */
    bool (*allows)(void *owner, const struct gv_worker *worker);
    /** Rank a worker: the policy chooses only among the eligible workers with the lowest value.
     * NULL: it chooses among all. */
    uint32_t (*rank)(void *owner, const struct gv_worker *worker);
    /** For a simulation that knows the engines' caches: the leading blocks of the prompt that each
     * of these workers holds. NULL: as the tries say. */
    const uint32_t *(*find_held)(void *owner, const struct gv_worker *const *workers,
                                 uint32_t count);
    void *owner;
};

/* What was recorded of the prompt of a leg when it was sent. */
struct gv_recorded_prompt {
    uint32_t stamp;       /* of the trie operation; 0: none was made */
    uint32_t withdrawals; /* gv_tries_withdrawals() before that operation */
    uint32_t emptied_at;  /* gv_tries_emptied_at() before that operation */
    bool is_in_trie;      /* false: nothing was recorded, and all other members are zero */
    bool is_settled;
};

/* What a leg holds of its worker, from gv_placement_pick() to gv_placement_finish(), and what is
 * remembered for gv_placement_learn(). */
struct gv_reservation {
    struct gv_decision decision;
    struct gv_tries_recall
        recall; /* the part of the prompt that the worker was given before; zeros: none */
    struct gv_recorded_prompt recorded;
    struct gv_provenance provenance; /* zeros unless gv_provenance_trace() has set it */
    uint64_t uncached_bytes;         /* counted as load until the first output */
    uint64_t watched_bytes;    /* its part of gv_load.own_watched_bytes, until the first event */
    uint64_t kv_bytes;         /* its part of gv_load.own_kv_bytes, from record to finish */
    uint64_t beside_kv_bytes;  /* KV memory of the worker's other requests at the pick */
    uint64_t backlog_ms;       /* gv_load_backlog_ms() at the pick */
    uint64_t dequeued_at_pick; /* gv_load_dequeued_bytes() then */
    uint64_t dequeued_bytes;   /* its rise until the first output */
    uint64_t overtaken_bytes;  /* of decision.queued_bytes, those left at the first output */
    uint64_t wall_ms;          /* the time of the pick */
    uint32_t sent_stamp;       /* the stamp that gv_working_set_exclude() got for `kv_bytes` */
    uint32_t counted_session;  /* its entry in gv_swap_state.running_sessions; 0: it has none */
    uint32_t extra_sequences;  /* its part of gv_load.own_extra_sequences */
    uint32_t loaded_model;     /* that gv_residency_take() has counted; 0: none */
    uint32_t leg;
    uint32_t rank, engine;
    uint32_t epoch;     /* of the breaker */
    bool has_rank;      /* decision.worker is number `rank` of the ranks of the worker `engine` */
    bool is_admitted;   /* the breaker waits for a report */
    bool has_load;      /* it is counted in the load table */
    bool has_output;    /* the output has begun, so `overtaken_bytes` is final */
    bool panics;        /* panic mode has chosen an unhealthy worker */
    bool is_unrecorded; /* the prompt is recorded only by gv_placement_accepted() */
};

/** The index of the worker that has the request, also if a rank of it was chosen. */
static inline uint32_t gv_reservation_worker(const struct gv_reservation *reservation)
{
    return reservation->has_rank ? reservation->engine : reservation->decision.worker;
}

enum gv_pick_result {
    GV_PICK_PLACED = 0,
    GV_PICK_NO_MODEL,  /* no worker of the pool serves the model in any state, or did lately */
    GV_PICK_NO_TARGET, /* workers are eligible, but not the one that the request names */
    GV_PICK_NO_WORKER, /* no worker is eligible now */
    GV_PICK_HELD       /* admission holds the request; decision.hold says why */
};

struct gv_pick {
    enum gv_pick_result result;
    const struct gv_worker *worker; /* if PLACED; borrowed from the view */
    struct gv_breaker_turn turn;    /* if PLACED: how the pick changed the breaker's state */
    bool begins_panic;              /* this request has started panic mode */
};

/* ---- the life of a reservation ---- */

/** Can a queued request skip placement, because its turn has not come? It cannot if another request
 * of its session was sent meanwhile: it should follow that one while their history is cached. */
bool gv_placement_keeps_waiting(const struct gv_placement *placement, struct gv_plan *plan,
                                const struct gv_queue_status *queue_status);

/**
 * Choose a worker for one leg, and reserve it. An excluded worker is chosen only when the request
 * names it and the policy honours that. reservation->decision may have room for candidates; all
 * else is overwritten. When the result is PLACED and the query is not dry, gv_placement_finish()
 * must follow.
 */
struct gv_pick gv_placement_pick(const struct gv_placement *placement,
                                 const struct gv_registry_view *view,
                                 const struct gv_placement_query *query,
                                 struct gv_reservation *reservation);

/**
 * The request is sent to `worker`: record in the tries that it has the prompt and the routing key.
 * Some engines list no model and accept any name, or reject it only in the response. An invented
 * name must not take up a trie, so such a request is recorded by gv_placement_accepted().
 */
void gv_placement_record(const struct gv_placement *placement, const struct gv_plan *plan,
                         const struct gv_worker *worker, struct gv_slice routing_key,
                         struct gv_reservation *reservation);

/** Call gv_policy_forget_key() for the policy of each pool. Returns whether one of them stores keys
 * at all. */
bool gv_placement_forget_key(const struct gv_placement *placement, struct gv_slice routing_key);

/** The worker has answered with a status of success: record the prompt now, if
 * gv_placement_record() has put that off. */
void gv_placement_accepted(const struct gv_placement *placement, const struct gv_plan *plan,
                           struct gv_slice routing_key, struct gv_reservation *reservation);

/** The first bytes of a stream have arrived, which need not be output. Admission takes that for the
 * end of the prefill, because a reasoning model may produce no visible output for a long time.
 * Harmless when repeated. */
void gv_placement_first_event(const struct gv_placement *placement,
                              struct gv_reservation *reservation);

/** The worker has computed the prompt, which no longer counts as its load. Harmless when repeated.
 */
void gv_placement_first_output(const struct gv_placement *placement,
                               struct gv_reservation *reservation);

/** Confirm or undo gv_placement_record(). If the engine has computed the prompt, the tries of all
 * nodes contain all of it afterwards. If not, they lose the blocks that it added, and the blocks
 * that it refreshed get their former stamp back. Only the first call counts. */
void gv_placement_settle(const struct gv_placement *placement, const struct gv_plan *plan,
                         struct gv_reservation *reservation, bool is_computed);

/** The provider's model with `session_bit` in gv_session.rejections has rejected the request. Note
 * that in the plan, and publish it at once, since the client may give up before the next attempt.
 * Call this before gv_placement_settle(). */
void gv_placement_note_rejection(const struct gv_placement *placement, struct gv_plan *plan,
                                 const struct gv_reservation *reservation, uint8_t session_bit);

/** Report the outcome to the worker's breaker before the leg has ended. Only the first report
 * counts. */
struct gv_breaker_turn gv_placement_report(const struct gv_placement *placement,
                                           struct gv_reservation *reservation,
                                           enum gv_breaker_outcome outcome, uint64_t now_ms);

/** The leg has ended: report `outcome`, unless that was done, and give the reservation back.
 * Harmless when repeated. */
struct gv_breaker_turn gv_placement_finish(const struct gv_placement *placement,
                                           struct gv_reservation *reservation,
                                           enum gv_breaker_outcome outcome, uint64_t now_ms);

/* ---- learning from answers ---- */

/* What is known of an answer with status 200 that one worker has made from its beginning. */
struct gv_placement_answer {
    uint64_t prompt_tokens; /* as the engine reported; 0: it did not */
    uint64_t cached_tokens;
    bool has_cached;        /* the engine reported them */
    bool is_timed;          /* the answer is complete, and the next three members are set */
    uint64_t first_us;      /* from sending the leg to its first output */
    uint64_t total_us;      /* from sending the leg to the end of the answer */
    uint64_t output_tokens; /* 0: unknown, or the client was slow to read them */
};

/** The cached tokens that the tries predicted. `prompt_tokens` is 0 if the engine has not said. */
uint64_t gv_placement_predicted(const struct gv_placement *placement, const struct gv_plan *plan,
                                const struct gv_reservation *reservation, uint64_t prompt_tokens);

/** Take samples from an answer: of the worker's speed, and for the first leg also of its cache.
 * Returns 0, or the number of misses that together prove that the engine has lost its cache. The
 * tries of all nodes then forget what the worker held. */
uint32_t gv_placement_learn(const struct gv_placement *placement, const struct gv_plan *plan,
                            const struct gv_reservation *reservation,
                            const struct gv_placement_answer *answer);

/* ---- questions that change nothing ---- */

/** Is a worker eligible that is not excluded? When the request names its worker and the policy
 * honours that: only until a worker of this pool has failed. */
bool gv_placement_has_another(const struct gv_placement *placement,
                              const struct gv_registry_view *view,
                              const struct gv_placement_query *query);

/** May a worker that serves the model become eligible soon, because a health check or a trial
 * request of its breaker succeeds? One that is excluded counts only while its engine is down. */
bool gv_placement_may_recover(const struct gv_placement *placement,
                              const struct gv_registry_view *view,
                              const struct gv_placement_query *query);

/** Describe why no healthy worker was picked: the pool, the model, and the number of workers in
 * each state. */
void gv_placement_describe(const struct gv_placement *placement,
                           const struct gv_registry_view *view,
                           const struct gv_placement_query *query,
                           char detail[GV_PLACEMENT_DETAIL_BYTES]);

/* Why a worker is not eligible. */
enum gv_pass_reason {
    GV_PASS_STATE = 0, /* it is not ready */
    GV_PASS_BREAKER,
    GV_PASS_MODEL,   /* it lists no models, and others list this one */
    GV_PASS_CONTEXT, /* its context seems too short, and another worker's is longer */
    GV_PASS_ADAPTER, /* another worker is more likely to have the LoRA adapter */
    GV_PASS_HOLDER,  /* another engine has stored what the request refers to */
    GV_PASS_PARTNER  /* it and the other worker of the pair refuse each other's KV cache */
};

struct gv_passed_over {
    const struct gv_worker *worker; /* borrowed from the view */
    enum gv_pass_reason reason;
};

/** List the workers of the pool that are not eligible for a request's first attempt, with the
 * reasons, for `vinectl explain`. Workers that list only other models are left out. `panics` is
 * that of the reservation. Returns the number of entries. */
uint32_t gv_placement_passed_over(const struct gv_placement *placement,
                                  const struct gv_registry_view *view,
                                  const struct gv_placement_query *query, bool panics,
                                  struct gv_passed_over passed[GV_PASSED_OVER_MAX]);

/** Estimate the context in tokens that the prompt and its answer need, from the measured bytes per
 * token of the model of `worker`. */
uint64_t gv_placement_context_needed(const struct gv_placement *placement,
                                     const struct gv_plan *plan, const struct gv_worker *worker);

/** Bytes of the prompt that the worker of `decision` does not have in its KV cache: the unit of
 * load. 0 for decode. */
uint64_t gv_placement_uncached_bytes(const struct gv_plan *plan, uint32_t leg,
                                     const struct gv_decision *decision);

/** Must a request to this pool name a rank? With Mooncake, decode must know which rank has
 * prefilled. `protocol` may be NULL. */
bool gv_placement_needs_rank(enum gv_pool pool, const char *protocol);

#endif
