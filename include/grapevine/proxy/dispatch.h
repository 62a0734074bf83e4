/*
 * dispatch.h - which worker gets this request body?
 *
 * A plan is made once per request: the body is read and hashed once, however many attempts follow.
 * A decision is made per attempt and leg: the eligible workers are gathered, and the policy of the
 * pool chooses one. These functions count, record and send nothing, so that a dry run (explain.h)
 * uses the same code. Any thread; working memory is the caller's.
 */
#ifndef GV_PROXY_DISPATCH_H
#define GV_PROXY_DISPATCH_H

#include "grapevine/api/prompt.h"
#include "grapevine/proxy/proxy.h"
#include "grapevine/proxy/retry.h"

#define GV_DISPATCH_DETAIL_BYTES 512

/* The pool and the trie key of one leg. */
struct gv_plan_leg {
    enum gv_pool pool;
    char *key;       /* owned: "pool::model" */
    uint64_t *chain; /* owned: block fingerprints of the prompt; NULL when the pool's policy does
                        not use prefixes */
    uint32_t count;  /* of chain */
    uint64_t *asked; /* owned: fingerprints of the prompt that the last answer in this prompt was
                        made for; NULL: there is no answer in it */
    uint32_t asked_count;
};

struct gv_plan {
    enum gv_api api;
    struct gv_slice model; /* as workers list it; empty: any worker will do. Borrowed from the body
                              or `model_text` */
    struct gv_slice previous; /* id of a stored response that the request continues; empty: none.
                                 Borrowed from the body */
    char *model_text;         /* owned: a name whose escapes were decoded; NULL: it has none */
    bool is_unlisted;         /* the request names a model that no worker lists */
    bool is_repeatable;       /* another worker may get the request after one had it and broke */
    bool has_holder;          /* only the engine `holder` can answer, see stored_response.h */
    uint32_t holder;          /* index of an engine */
    bool stream;
    bool records;            /* the engine will keep the KV cache of this prompt */
    bool logprobs;           /* the input log-probabilities of prefill and decode must be merged */
    bool several_answers;    /* the request asks for more than one to its prompt */
    bool has_router_fields;  /* see struct gv_prompt */
    uint32_t batch_size;     /* 0: a single prompt */
    uint64_t text_bytes;     /* of the canonical prompt */
    uint64_t answered_bytes; /* of it, up to the end of the last answer in it; 0: there is none */
    uint32_t max_tokens;     /* of the response; 0: not limited by the request */
    uint32_t leg_count;      /* 1; 2: prefill and decode */
    struct gv_plan_leg legs[GV_RETRY_LEGS_MAX];
};

/**
 * Read `body`. `reader` and `text` are working memory that may be reused afterwards.
 * On GV_OK the plan must be given to gv_plan_deinit().
 *
 * Errors: GV_EINVAL with `*problem`: invalid JSON, a field of the wrong type, an impossible model
 * name, no model while the workers serve different ones, or an API that a prefill/decode pair
 * cannot serve. GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_plan_init(struct gv_plan *plan, const struct gv_proxy_shared *shared,
                                     const struct gv_registry_view *view,
                                     struct gv_prompt_reader *reader, struct gv_buf *text,
                                     enum gv_api api, struct gv_slice body,
                                     enum gv_problem *problem);

/** The same for a request whose `prompt` is known already. Its slices are borrowed; the canonical
 * prompt and a model outside of `body` for the call only. */
GV_MUST_USE enum gv_err gv_plan_make(struct gv_plan *plan, const struct gv_proxy_shared *shared,
                                     const struct gv_registry_view *view, enum gv_api api,
                                     const struct gv_prompt *prompt, struct gv_slice body,
                                     enum gv_problem *problem);

void gv_plan_deinit(struct gv_plan *plan);

/** Do the workers serve different models, so that a request must name one? */
bool gv_dispatch_needs_model(const struct gv_registry_view *view);
/** Copy the name of the model, so that the body can be freed before the plan. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_plan_own_model(struct gv_plan *plan);

struct gv_dispatch_question {
    const struct gv_plan *plan;
    uint32_t leg;
    struct gv_slice routing_key; /* X-SMG-Routing-Key; may be empty */
    struct gv_slice client;      /* identifies the client; may be empty */
    struct gv_slice target;      /* X-SMG-Target-Worker; may be empty */
    uint64_t random;             /* a new random number */
    uint64_t now_ms;             /* of a monotonic clock */
    uint64_t wall_ms;            /* of the wall clock, which the nodes share */
    bool dry;                    /* a dry run: nothing will be sent */
    bool panics;                 /* workers that are not ready are eligible, too */
    const uint32_t *excluded;    /* indexes of workers or engines that failed this request */
    uint32_t excluded_count;
    bool (*allows)(void *owner, const struct gv_worker *worker); /* breakers; NULL: all */
    void *owner;
    const struct gv_worker **eligible; /* working memory of gv_dispatch_decide(): GV_WORKERS_MAX
                                          pointers, so that a decision allocates nothing */
};

/**
 * Choose a worker for one leg. An excluded worker is chosen only when the request names it and the
 * policy honours that. Returns GV_PROBLEM_NONE, or the error for the client: NO_MODEL when no
 * worker of the pool serves the model in any state or did lately, NO_TARGET when workers are
 * eligible but not the one named, else NO_AVAILABLE (NO_PAIR with two legs).
 */
enum gv_problem gv_dispatch_decide(const struct gv_proxy_shared *shared,
                                   const struct gv_registry_view *view,
                                   const struct gv_dispatch_question *question,
                                   struct gv_decision *decision);

/** The trie entry that tells all nodes which worker has this routing key, see policy.h. false: the
 * request has no key, or its policy keeps no such entry. */
bool gv_dispatch_key_entry(const struct gv_proxy_shared *shared, enum gv_pool pool,
                           struct gv_slice routing_key, uint64_t wall_ms, uint64_t *fingerprint);

/** Is a worker eligible that is not excluded? When the request names its worker and the policy
 * honours that: only until a worker of this pool has failed. */
bool gv_dispatch_has_another(const struct gv_proxy_shared *shared,
                             const struct gv_registry_view *view,
                             const struct gv_dispatch_question *question);

/** May a worker that serves the model and is not excluded become eligible soon, because a health
 * check or a trial request of its breaker succeeds? */
bool gv_dispatch_may_recover(const struct gv_proxy_shared *shared,
                             const struct gv_registry_view *view,
                             const struct gv_dispatch_question *question);

/** Describe why gv_dispatch_decide() found no worker: the pool, the model, and the number of
 * workers in each state. */
void gv_dispatch_detail(const struct gv_registry_view *view,
                        const struct gv_dispatch_question *question,
                        char detail[GV_DISPATCH_DETAIL_BYTES]);

/** Bytes of the prompt that the worker of `decision` does not have in its KV cache: the unit of
 * load. 0 for decode. */
uint64_t gv_dispatch_uncached_bytes(const struct gv_plan *plan, uint32_t leg,
                                    const struct gv_decision *decision);

#endif
