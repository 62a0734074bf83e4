/*
 * applicant.h - a request that asks for admission, and what is known of its session.
 *
 * A `candidate` is a position in request->eligible. Private to admission. Any thread.
 */
#ifndef GV_ROUTING_APPLICANT_H
#define GV_ROUTING_APPLICANT_H

#include "routing/admission/admission_internal.h"
#include "routing/policy/policy_internal.h"

/* An engine may have this much work in its own queue. That keeps it from ever idling, and a request
 * still starts soon. Further requests wait in the node, where they can be reordered. */
#define GV_ENGINE_QUEUE_MS 2000.0

/* While memory is short, only a prompt of up to this length passes the queue as a short one. Longer
 * ones are mostly the first of an agent, which would come back for far more memory. */
#define GV_QUESTION_BYTES 32768.0

struct gv_applicant {
    const struct gv_policy *policy;
    const struct gv_policy_request *request;
    const struct gv_policy_facts *facts;
    const struct gv_queue_status *queue;
    struct gv_swapper swapper;
    bool is_partitioned;  /* the rules of partition.h apply */
    bool is_contended;    /* the workers' mean contention is above 1, so they would thrash */
    bool is_memory_short; /* there is contention, or it or the head of the queue lacks memory */
    bool is_outranked;    /* it is bulk, and gets only what higher classes leave */
    /* gv_applicant_find_session() sets the rest. */
    uint32_t home; /* the candidate that has the session's history, or most of the prompt */
    struct gv_working_set home_set;
    struct gv_session_history history;
    bool is_begun;       /* it continues a task; otherwise it is a start */
    bool is_below_share; /* its flow is entitled to its memory, so others make room for it */
    bool is_member;      /* the session is in the working set at `home`, and may stay there */
};

/** Find the session's home and history. Its side of a partition has 1 / `sides` of the limit. */
void gv_applicant_find_session(struct gv_applicant *applicant, uint32_t chosen, uint32_t sides);

struct gv_working_set gv_applicant_working_set(const struct gv_applicant *applicant,
                                               uint32_t candidate);

/** The blocks to which admission holds the candidate's working `set`; INFINITY: requests should not
 * wait for its memory. */
double gv_applicant_limit(const struct gv_applicant *applicant, uint32_t candidate,
                          struct gv_working_set set);

/** The bytes that the request adds to a working set: its prompt without the prefix that other
 * sessions share. A prompt of 34,000 tokens that begins with a shared system prompt of 2,000 adds
 * 32,000 tokens, whether or not its own history is cached. */
double gv_applicant_bytes(const struct gv_applicant *applicant, uint32_t candidate);

/** The time in which the candidate computes gv_applicant_bytes(). */
double gv_applicant_prefill_ms(const struct gv_applicant *applicant, uint32_t candidate);

/** The seconds from the session's last turn to this one's arrival; 0: it had none lately. */
uint32_t gv_applicant_cycle_s(const struct gv_applicant *applicant);

/** Is the mean of `measure` over a sample of the candidates above `bound`? */
bool gv_applicant_mean_exceeds(const struct gv_applicant *applicant,
                               double (*measure)(struct gv_load_table *, uint32_t), double bound);

/** Do sessions take turns, whether they have begun or not? They do if the operator has set the
 * share for that, or a TTFT target does. */
static inline bool gv_applicant_rotates(const struct gv_applicant *applicant)
{
    return applicant->policy->options.is_share_fixed || applicant->queue->has_target;
}

/** The speed at which the candidate computes a backlog of usual prompts, in bytes per ms. */
static inline double gv_applicant_speed(const struct gv_applicant *applicant, uint32_t candidate)
{
    return gv_load_prefill_speed(applicant->swapper.load, applicant->facts->index[candidate]);
}

#endif
