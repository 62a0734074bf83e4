/*
 * decision.h - the result of a routing decision, with its reason: for logs, metrics, response
 * headers and `explain`.
 */
#ifndef GV_ROUTING_DECISION_H
#define GV_ROUTING_DECISION_H

#include "grapevine/routing/estimation/cache_tiers.h"
#include "grapevine/routing/estimation/stores.h"
#include "grapevine/routing/policy/admission_hook.h"
#include "grapevine/routing/workers/worker.h"

/* Limit of administration: Candidates that `vinectl explain` lists. Beyond: Further ones are not
 * shown; routing has no such limit. */
#define GV_CANDIDATES_MAX 512

/* X(NAME, "name in logs", "what it means") */
#define GV_RULE_LIST(X)                                                                            \
    X(NONE, "none", "no worker was eligible")                                                      \
    X(ONLY, "only", "one worker was eligible")                                                     \
    X(PREFIX, "prefix", "it holds the longest prefix, above the threshold")                        \
    X(BALANCE, "balance", "loads were uneven: the policy's choice among the least loaded")         \
    X(MISS, "miss", "no worker has enough cached: rendezvous hashing within the load bound")       \
    X(TURN, "turn", "its turn")                                                                    \
    X(CHANCE, "chance", "chosen at random")                                                        \
    X(LEAST, "least", "the least loaded")                                                          \
    X(TARGET, "target", "the request names it")                                                    \
    X(STICKY, "sticky", "the routing key has it")                                                  \
    X(HASH, "hash", "the hash of the request names it, within the load bound")                     \
    X(LENGTH, "length", "the prompt's length is in its share, within the load bound")              \
    X(FIRST, "first", "the first in order; no choice is made")                                     \
    X(COST, "cost", "with it, all requests together are expected to end soonest")                  \
    X(MOVE, "move", "the session moves to it, because its later turns gain more than that costs")

enum gv_rule {
#define GV_RULE_ENUM(name, text, meaning) GV_RULE_##name,
    GV_RULE_LIST(GV_RULE_ENUM)
#undef GV_RULE_ENUM
    GV_RULE_COUNT
};

#define GV_COSTS_MAX 16u /* room for the table of src/routing/score/cost.h */

struct gv_candidate {
    uint32_t worker;     /* worker index */
    uint32_t depth;      /* leading blocks of the prompt that it holds */
    uint32_t load;       /* requests in flight from all nodes */
    double score;        /* the policy's own measure, lower is better; 0: it has none */
    uint32_t cost_count; /* 0 unless the score is a sum of costs */
    double costs[GV_COSTS_MAX];
    uint64_t held_bytes;
    uint64_t loaded_bytes; /* behind `depth`, that it would load from a shared store or a peer */
};

struct gv_decision {
    uint32_t worker; /* worker index; meaningful unless the rule is NONE */
    enum gv_rule rule;
    const char *policy;    /* static */
    uint32_t depth;        /* leading blocks of the prompt that the chosen worker holds */
    uint32_t block_count;  /* blocks of the prompt */
    uint64_t held_bytes;   /* prompt bytes that its KV cache should hold */
    uint32_t load;         /* requests in flight there, without this one */
    uint32_t sequences;    /* of these requests */
    uint32_t sibling_load; /* if `worker` is a rank: requests in flight at the others */
    uint64_t queued_bytes; /* uncached prompt bytes that were queued there */
    uint64_t answer_bytes; /* expected KV memory of its responses and a batch's other prompts */
    uint64_t tier_bytes[GV_TIER_COUNT]; /* held_bytes by where they should be */
    struct gv_transfer transfer;
    struct gv_hold hold; /* unless its reason is NONE, the request must wait */
    uint32_t eligible_count;
    uint32_t candidate_count;        /* filled in, at most candidate_room */
    struct gv_candidate *candidates; /* borrowed from the caller; NULL: not wanted */
    uint32_t candidate_room;
};

/** The other requests in flight at the whole worker, which is what users are shown. */
static inline uint32_t gv_decision_worker_load(const struct gv_decision *decision)
{
    return decision->load + decision->sibling_load;
}

const char *gv_cost_name(uint32_t cost);
const char *gv_rule_name(enum gv_rule rule);
const char *gv_rule_meaning(enum gv_rule rule);

#endif
