/*
 * cost.h - the table of costs, which prices a placement, a move, and the choice between regular
 * and PD workers.
 *
 * A cost says how much a request would add to the latency of all requests together if a worker got
 * it. The unit is a weighted millisecond: an estimated time, multiplied by the sequences that it
 * delays or by one of the weights below. The score of a worker is the sum of its costs.
 *
 * To add a cost, define gv_cost_NAME() in costs/NAME.c, and add X(NAME) to the table. A cost
 * changes nothing, and reads only what all nodes know, so that they agree: the job, the offer, and
 * the worker's URL, models and labels (routing/workers/labels.h). It may run on any thread.
 */
#ifndef GV_ROUTING_COST_H
#define GV_ROUTING_COST_H

#include "routing/policy/policy_internal.h"
#include <math.h>

#define GV_COST_LIST(X)                                                                            \
    X(slot)                                                                                        \
    X(memory)                                                                                      \
    X(queue)                                                                                       \
    X(prefill)                                                                                     \
    X(decode)                                                                                      \
    X(affinity)                                                                                    \
    X(eviction)                                                                                    \
    X(model_load)                                                                                  \
    X(model_slot)

/* A client sees nothing before its first token, so that wait counts more than a slower stream. */
#define GV_TTFT_WEIGHT 6.0
/* A prefill that repeats earlier work counts as if it delayed this many more sequences. */
#define GV_RECOMPUTE_WEIGHT 24.0

/* The request that is priced, and what is the same for all its candidates. */
struct gv_cost_job {
    const struct gv_policy *policy; /* with the load table, the tries and the options */
    const struct gv_policy_request *request;
    double mean_load;   /* sequences per candidate */
    double known_bytes; /* the longest prefix of the prompt that any candidate has or can load */
    const struct gv_worker *home; /* has the session's last turn and its history; NULL: none */
    const struct gv_residency *main_copy; /* of the adapter or model: the busiest; NULL: none */
    double evicted_age_ms;                /* since any candidate used a model that it has evicted */
    bool only_decodes; /* the worker receives the KV cache, and computes no prefill */
};

/* A worker in the state in which the request would find it. Sizes are in bytes of prompt. */
struct gv_offer {
    const struct gv_worker *worker;
    const struct gv_service_time *service;
    double load, slots;            /* in sequences */
    double saved_bytes;            /* the prefill that its cache saves this request */
    double store_bytes;            /* the further prefill that a load from its shared store saves */
    double queued_bytes;           /* the prefill that is queued there */
    double kv_bytes, memory_bytes; /* its KV memory: in use, and all; 0: unknown */
    double eviction_risk; /* 0 if the prompt evicts nothing, up to 1 for the youngest entries */
    double sharers; /* the requests or later turns that share a one-time cost; 0: none is known */
    const struct gv_residency *residency; /* NULL: the adapter or model is always loaded */
};

#define GV_COST_DECLARE(name)                                                                      \
    double gv_cost_##name(const struct gv_cost_job *job, const struct gv_offer *offer);
GV_COST_LIST(GV_COST_DECLARE)
#undef GV_COST_DECLARE

/** The sum of all costs. They are also written to `listed`, unless that is NULL. */
double gv_score(const struct gv_cost_job *job, const struct gv_offer *offer,
                struct gv_candidate *listed);

/** This request's part of a `cost` that is paid once, such as the copy of a prefix. */
static inline double gv_offer_share(const struct gv_offer *offer, double cost)
{
    return offer->sharers > 1 ? cost / offer->sharers : cost;
}

static inline double gv_offer_running(const struct gv_offer *offer)
{
    return offer->load < offer->slots ? offer->load : offer->slots;
}

/** The time between two tokens once the request has joined the batch. A worker whose memory is not
 * counted has mean contexts. */
static inline double gv_offer_token_ms(const struct gv_cost_job *job, const struct gv_offer *offer)
{
    double each = offer->kv_bytes > 0 && offer->load > 0 ? offer->kv_bytes / offer->load
                                                         : offer->service->mean_context_bytes;
    return gv_service_token_ms(offer->service, gv_offer_running(offer),
                               gv_offer_running(offer) * each + (double)job->request->prompt_bytes);
}

/** The tokens of the other responses at the worker. A prefill worker generates one. */
static inline double gv_offer_usual_tokens(const struct gv_cost_job *job,
                                           const struct gv_offer *offer)
{
    return job->request->pool == GV_POOL_PREFILL ? 1 : offer->service->answer_tokens;
}

/** The time to compute what no candidate has cached, and the request's part of what others have. */
static inline double gv_offer_prefill_ms(const struct gv_cost_job *job,
                                         const struct gv_offer *offer)
{
    double had = offer->saved_bytes + offer->store_bytes;
    double new_ms = gv_policy_prefill_ms(job->request, offer->service, job->known_bytes);
    double copy_ms = gv_service_prefill_ms(offer->service, job->known_bytes - had, had);
    return job->only_decodes ? 0 : new_ms + gv_offer_share(offer, copy_ms);
}

#endif
