/*
 * plan.h - what placement needs to know of a request: the pools that serve it, and its prompt as
 * fingerprints.
 *
 * A plan is made once, however many attempts follow. A leg is the part of a request that one worker
 * serves: most requests have one, those for a prefill and a decode worker have two. If a
 * model has both regular workers and pairs, the plan has the legs of both sides (sides.h).
 */
#ifndef GV_ROUTING_PLAN_H
#define GV_ROUTING_PLAN_H

#include "grapevine/routing/sessions/outline.h"
#include "grapevine/routing/sessions/session.h"
#include "grapevine/routing/workers/worker.h"

#define GV_PLAN_LEGS_MAX 2

/* Why a request for a pair goes to its decode worker alone. */
enum gv_skip {
    GV_SKIP_NONE = 0,
    GV_SKIP_HELD,  /* the decode worker has nearly all of the prompt cached */
    GV_SKIP_UNFIT, /* the decode worker could not use the prefill worker's KV cache */
    GV_SKIP_COUNT
};

/** The name of `skip` in logs, metrics and `vinectl explain`; "" for NONE. */
static inline const char *gv_skip_name(enum gv_skip skip)
{
    return skip == GV_SKIP_HELD ? "decode_holds" : skip == GV_SKIP_UNFIT ? "no_handover" : "";
}

/* How a request names its LoRA adapter. */
enum gv_named_adapter {
    GV_NAMED_NO_ADAPTER = 0,
    GV_NAMED_AS_MODEL,  /* by the name under which workers list it */
    GV_NAMED_AS_SUFFIX, /* "base:adapter" */
    GV_NAMED_AS_FIELD   /* "lora_path" */
};

struct gv_plan_leg {
    enum gv_pool pool;
    char *key;       /* owned: "pool::model" */
    uint64_t *chain; /* owned: block fingerprints of the prompt; NULL when the pool's policy does
                        not use prefixes */
    uint64_t root;   /* from which `chain` starts; unlike `key`, it depends on the adapter */
    uint32_t count;  /* of chain */
    uint32_t asked_count;
    uint64_t *asked; /* owned: fingerprints of the prompt that the last answer in this prompt was
                        made for; NULL: there is no answer in it */
    struct gv_outline outline;
    /* The leg goes to a provider as a fallback. Its fingerprints are negated, so that they differ
     * from those of a request that names the provider's model. */
    bool is_overflow;
};

/* The side of a model that a plan does not use now. The first three members are as in the plan. */
struct gv_plan_side {
    enum gv_skip skip;
    uint32_t leg_count;
    struct gv_plan_leg legs[GV_PLAN_LEGS_MAX];
    /* These describe the request, and do not change with the side. */
    bool is_stored;  /* its response is stored, and only a regular worker can continue it */
    bool is_located; /* gv_sides_locate() has been called */
    uint32_t arrival_attempt; /* the attempts that it had made when it came to its present side */
};

struct gv_plan {
    struct gv_slice model; /* as workers list it; empty: any worker will do. Borrowed from the body
                              or `model_text` */
    char *model_text;      /* owned: a copy of the name; NULL: there is none */
    char *whole_name; /* owned: the requested name, as with an adapter; NULL: it equals `model` */
    uint32_t kind;    /* the kind of request, for gv_load_reports() */
    uint32_t loaded_model; /* the adapter or model that must be loaded (residency.h); 0: none */
    enum gv_named_adapter named_adapter;
    uint32_t holder;       /* index of an engine */
    uint32_t holder_rank;  /* index of its rank that has computed the response; else `holder` */
    bool has_holder;       /* the request refers to a response that only engine `holder` stores */
    bool is_unlisted;      /* the request names a model that no worker lists */
    bool names_odd_path;   /* its name might lead a LoRA resolver astray; see engines/engine.h */
    bool lacks_side;       /* neither regular workers nor pairs serve the model, in any state */
    bool assumes_protocol; /* `pd_protocol` was chosen before any engine had shown its kind */
    bool has_fallback;     /* another model may take the request if it has to wait */
    bool stream;
    bool skips_cache; /* it wants log-probabilities of the prompt, for which engines compute all of
                         it */
    bool ends_round;  /* the chat template may now render earlier answers differently */
    bool omits_media; /* it names media that only the engines of earlier turns have */
    bool records;     /* the engine will keep the KV cache of this prompt */
    bool has_several_prompts; /* and not only several samples of one */
    uint32_t batch_size;      /* 0: a single prompt */
    uint32_t extra_sequences; /* that the engine runs for it, beyond the first */
    uint64_t extra_bytes;     /* of a batch's other prompts, which count as uncached */
    uint64_t text_bytes;      /* of the canonical prompt */
    uint32_t salt_bytes;      /* its first bytes, for adapter and cache salt, which cost no token */
    uint64_t answered_bytes;  /* of it, up to the end of the last answer in it; 0: there is none */
    uint64_t opening_bytes;   /* bytes of the prompt before its first answer; 0: not known */
    uint32_t max_tokens;      /* of the response; 0: not limited by the request */
    uint32_t min_context_tokens; /* workers with a shorter or unknown context are not eligible */
    const struct gv_provider_model *provider; /* borrowed; NULL: engines serve the model */
    struct gv_session session;
    enum gv_skip skip;
    uint32_t leg_count; /* 1, or 2 for prefill and decode, in this order */
    struct gv_plan_leg legs[GV_PLAN_LEGS_MAX];
    struct gv_plan_side *other; /* owned; NULL: only one side of the model can serve the request */
    uint64_t view_version;      /* of the registry, when the sides were last looked for */
    const char *pd_protocol;    /* static: that of the model's pairs; NULL: no side has pairs */
};

/** The plan as it would be on its other side, which it must have. The result borrows all that it
 * points to, and has only that side. */
static inline struct gv_plan gv_plan_other_side(const struct gv_plan *plan)
{
    struct gv_plan result = *plan;
    result.skip = plan->other->skip;
    result.leg_count = plan->other->leg_count;
    result.legs[0] = plan->other->legs[0];
    result.legs[1] = plan->other->legs[1];
    result.other = NULL;
    return result;
}

/** Exchange the two sides of `plan`. Its `skip` must not be GV_SKIP_HELD. */
static inline void gv_plan_change_side(struct gv_plan *plan)
{
    struct gv_plan_side *other = plan->other;
    struct gv_plan changed = gv_plan_other_side(plan);
    other->skip = plan->skip;
    other->leg_count = plan->leg_count;
    other->legs[0] = plan->legs[0];
    other->legs[1] = plan->legs[1];
    *plan = changed;
    plan->other = other;
}

/** The request of a plan with two sides has come to one of them, after `attempt` attempts. */
static inline void gv_plan_note_arrival(struct gv_plan *plan, uint32_t attempt)
{
    plan->other->is_located = true;
    plan->other->arrival_attempt = attempt;
}

/** A fingerprint of the whole prompt; 0 if the policy uses no fingerprints. The length is added to
 * distinguish prompts that differ only beyond GV_FINGERPRINTS_MAX blocks. */
static inline uint64_t gv_plan_fingerprint(const struct gv_plan *plan)
{
    const struct gv_plan_leg *leg = &plan->legs[0];
    return leg->count > 0 ? leg->chain[leg->count - 1] + plan->text_bytes : 0;
}

/** Is the last message of the prompt published as a mark? For short single questions, that would
 * add an eighth to the gossip. If a session begins like one and then changes its start, it is
 * recognised a turn later. */
static inline bool gv_plan_has_marks(const struct gv_plan *plan)
{
    const struct gv_plan_leg *leg = &plan->legs[0];
    return leg->outline.last != 0 && (leg->outline.history_bytes > 0 || plan->session.turns > 0 ||
                                      leg->count >= GV_OUTLINE_LONG_BLOCKS || leg->is_overflow);
}

/** `worker` has refused the request as too long. From now on, only workers are eligible whose
 * context is known to be longer. */
static inline void gv_plan_need_longer_context(struct gv_plan *plan, const struct gv_worker *worker)
{
    if (plan->min_context_tokens <= worker->context_tokens) {
        plan->min_context_tokens = worker->context_tokens + 1;
    }
}

#endif
