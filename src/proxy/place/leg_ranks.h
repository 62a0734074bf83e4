/*
 * leg_ranks.h - the data-parallel rank of a request: the one that its client names, and the one
 * that a leg is sent to.
 *
 * An engine may lose or retire a rank, or restart with fewer. It then refuses the rank that the
 * node has chosen. That is the fault of neither client nor engine, so the request is retried, also
 * at the same worker, and leaves the choice to the engine. The refused attempt counts against no
 * limit.
 *
 * One thread.
 */
#ifndef GV_PROXY_LEG_RANKS_H
#define GV_PROXY_LEG_RANKS_H

#include "proxy/request/request_internal.h"

/* Selects a data-parallel rank of an engine. Sent to every kind of engine; most understand it. */
#define GV_RANK_HEADER "X-Data-Parallel-Rank"

/** Does GV_RANK_HEADER count? Tenants may not steer, and the strict policy drops the header. Others
 * may name a rank for a pair too, since the node then writes all fields that go with it. */
static inline bool gv_rank_header_counts(const struct gv_config *config, bool is_tenant)
{
    return !is_tenant && !config->header_policy_strict;
}

/** The terms for a request of `api` with this value of GV_RANK_HEADER, which may be empty. `body`
 * may name a rank too, or be empty. A rank that is no number is left for the engine to judge. */
struct gv_rank_terms gv_rank_terms_read(enum gv_api api, struct gv_slice header,
                                        struct gv_slice body);

/** The terms of the request's next attempt. */
struct gv_rank_terms gv_rank_terms_of(struct gv_request *request);

/** The rank that the leg is sent to; -1: the engine chooses. */
static inline int32_t gv_leg_rank(const struct gv_leg *leg)
{
    if (leg->omits_rank) {
        return -1;
    }
    return leg->reservation.has_rank ? (int32_t)leg->reservation.rank : leg->endpoint->uri.dp_rank;
}

/** The index of the leg's rank, or else of its worker. */
static inline uint32_t gv_leg_target(const struct gv_leg *leg)
{
    return leg->reservation.has_rank ? leg->reservation.decision.worker : leg->worker;
}

/** Does the leg name a rank that the node has chosen, rather than the client? */
static inline bool gv_leg_has_chosen_rank(const struct gv_request *request,
                                          const struct gv_leg *leg)
{
    return gv_leg_rank(leg) >= 0 &&
           !(leg->reservation.has_rank && request->placing.rank_terms.is_named);
}

/** Has the engine rejected a rank that the node has chosen? */
static inline bool gv_leg_lacks_rank(const struct gv_request *request, const struct gv_leg *leg)
{
    return leg->reader.verdict.kind == GV_VERDICT_NO_RANK && gv_leg_has_chosen_rank(request, leg);
}

/** May that be why the leg has ended for `cause`? vLLM tears a stream of Responses whose rank it
 * lacks, without a word. An engine that crashes does the same. */
static inline bool gv_leg_may_lack_rank(const struct gv_request *request, const struct gv_leg *leg,
                                        enum gv_cause cause)
{
    return cause == GV_CAUSE_CLOSED && leg->head_at_ms > 0 && !leg->reader.has_output &&
           gv_leg_has_chosen_rank(request, leg) &&
           gv_api_get(request->client->api)->rank_api == GV_RANK_API_RESPONSES;
}

/** That has happened: have the rank checked, and name no rank in further attempts. */
void gv_leg_ranks_give_up(struct gv_request *request, const struct gv_leg *leg);

#endif
