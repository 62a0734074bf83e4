/*
 * residency.h - which LoRA adapters or models an engine has loaded. Both are called models here,
 * and are known by gv_model_hash() of their names.
 *
 * An engine has a number of slots. Models with requests hold them in the order of arrival, and any
 * further ones wait. The most recently used models keep the other slots. So the requests of all
 * nodes show what is loaded, and the engine's reports correct that.
 *
 * Times are of this process's monotonic clock. Any thread. A worker whose engine has nothing to
 * swap takes neither memory nor a lock.
 */
#ifndef GV_ROUTING_RESIDENCY_H
#define GV_ROUTING_RESIDENCY_H

#include <stdint.h>

/* Limit of models: Adapters or models of one worker whose use a node remembers. Beyond: The least
 * recently used ones count as not loaded. */
#define GV_RESIDENCY_MODELS_MAX 128u
/* Limit of models: Loaded adapters or models in one report of an engine or a node, and further
 * names of a worker's models. Beyond: Further ones are left out, and further names are routed like
 * other models. */
#define GV_RESIDENCY_LIST_MAX 32u

struct gv_load_table;

struct gv_model_set {
    uint32_t count;
    uint32_t models[GV_RESIDENCY_LIST_MAX];
};

/* Further names of loaded models. Each stands for the model at the same place. */
struct gv_model_synonyms {
    struct gv_model_set names;
    uint32_t models[GV_RESIDENCY_LIST_MAX];
};

/* What each node learns from its health checks. */
struct gv_residency_setup {
    uint32_t model_count;     /* that need a slot */
    uint32_t slots;           /* 0: unknown */
    bool shows_evictions;     /* its reports are complete, so all models fit until one is missing */
    struct gv_model_set base; /* the names that need none */
    struct gv_model_synonyms synonyms;
};

/* What one node's poll has shown. */
struct gv_residency_report {
    uint64_t at_ms;   /* when it was asked for; 0: there is none */
    uint32_t slots;   /* 0: unknown */
    bool is_complete; /* no other model is loaded; otherwise `loaded` has those in use */
    struct gv_model_set loaded;
};

/* What a node tells the others: its report, and the models that it uses or was the last to use. */
struct gv_residency_record {
    struct gv_residency_report report;
    struct gv_model_set used;
    uint32_t requests[GV_RESIDENCY_LIST_MAX];
    uint64_t used_at_ms[GV_RESIDENCY_LIST_MAX]; /* 0: no response has ended yet */
};

/* From best to worst. */
enum gv_residency_state {
    GV_RESIDENT_ALWAYS = 0, /* a base model, or the engine has a slot for each model */
    GV_RESIDENT_NOW,
    GV_RESIDENT_ON_DEMAND, /* it would be loaded at once */
    GV_RESIDENT_LATER      /* requests for other models hold all slots */
};

/* One model at one worker. Ages are in ms, and INFINITY if there is no such model. */
struct gv_residency {
    enum gv_residency_state state;
    uint32_t requests;          /* for this model */
    bool has_served;            /* it is known to have had the model, even if that is evicted */
    uint32_t slots, busy_count; /* and the models that have requests */
    uint32_t loaded_count;
    uint32_t blocking_requests; /* for the model that has the fewest of those in the slots */
    uint32_t waiting_requests;  /* for the models without a slot */
    float age_ms;               /* since its last use */
    float victim_age_ms;        /* of the model that a load would evict */
    float evicted_age_ms;       /* of the model that was evicted last */
};

/** Add a model, unless the set is full. */
static inline void gv_model_set_add(struct gv_model_set *set, uint32_t model)
{
    if (set->count < GV_RESIDENCY_LIST_MAX) {
        set->models[set->count++] = model;
    }
}

/** Add a further name of `model`, unless there is no room. */
static inline void gv_model_synonyms_add(struct gv_model_synonyms *synonyms, uint32_t name,
                                         uint32_t model)
{
    if (synonyms->names.count < GV_RESIDENCY_LIST_MAX && name != model) {
        synonyms->models[synonyms->names.count] = model;
        gv_model_set_add(&synonyms->names, name);
    }
}

void gv_residency_set_up(struct gv_load_table *table, uint32_t worker,
                         const struct gv_residency_setup *setup);
/** Apply this node's poll. A restart is a complete report without models. */
void gv_residency_report(struct gv_load_table *table, uint32_t worker,
                         const struct gv_residency_report *report);

/** Count a request. Returns the model that the name `model` stands for, for which one
 * gv_residency_give() must follow; or 0. */
uint32_t gv_residency_take(struct gv_load_table *table, uint32_t worker, uint32_t model);
/** `used_at_ms` is the present time, or 0 if the request has ended without output. */
void gv_residency_give(struct gv_load_table *table, uint32_t worker, uint32_t model,
                       uint64_t used_at_ms);

/** A number that changes with this node's record; 0: it has none. */
uint32_t gv_residency_version(struct gv_load_table *table, uint32_t worker);
void gv_residency_own_record(struct gv_load_table *table, uint32_t worker,
                             struct gv_residency_record *record);
/** Replace another node's record `*kept` by `record`. `*kept` is NULL at first, and is allocated
 * here. A `record` of NULL ends that node's requests, and frees `*kept`, as gv_mem_free() with
 * GV_MEM_REGISTRY also does. */
void gv_residency_receive(struct gv_load_table *table, uint32_t worker,
                          const struct gv_residency_record *record,
                          struct gv_residency_record **kept);

/** Has any worker ever had models to swap? */
bool gv_residency_is_used(const struct gv_load_table *table);
struct gv_residency gv_residency_of(struct gv_load_table *table, uint32_t worker, uint32_t model,
                                    uint64_t now_ms);

#endif
