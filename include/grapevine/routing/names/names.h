/*
 * names.h - an immutable table of rules for model names: aliases, weighted splits and fallbacks.
 *
 * A name without a rule stands for the model of that name. Targets and fallbacks are names again,
 * so rules nest. A target that is the rule's own name means the model of that name, which lets a
 * split shadow a model that clients already use.
 *
 * A rule whose name ends in `*` is a pattern. It applies to a request whose name begins with the
 * rest and has no rule of its own. Targets and fallbacks are never matched against patterns.
 *
 * Edits at two nodes can merge into a cycle that neither would have accepted. So a table may have
 * one, and resolving stays bounded: a name that is met again stands for the model of that name.
 *
 * The loops get a table with the registry's view (gv_registry_set_names()). Pure; any thread may
 * read a table.
 */
#ifndef GV_ROUTING_NAMES_H
#define GV_ROUTING_NAMES_H

#include "grapevine/routing/workers/worker.h"

/* Limit of models: Rules for model names: aliases, splits and fallbacks. Beyond: A further one is
 * refused, or left out with `models.left_out` in the log. */
#define GV_NAMES_RULES_MAX 1024u
/* Limit of models: Targets of one rule. Beyond: The rule is refused. */
#define GV_NAMES_TARGETS_MAX 8u
/* Limit of models: Fallbacks of one rule. Beyond: The rule is refused. */
#define GV_NAMES_FALLBACKS_MAX 4u
/* Limit of models: Rules between a name and a model. Beyond: The rule is refused. */
#define GV_NAMES_DEPTH_MAX 4u
/* Limit of models: The weight of a target. Beyond: The rule is refused. */
#define GV_NAMES_WEIGHT_MAX 1000000u
/* Limit of models, in ms: The queue time before a fallback is used. Beyond: The rule is refused. */
#define GV_NAMES_WAIT_MAX_MS 3600000u
/* Limit of models: Models that one request can get through rules. Beyond: Later ones are left
 * out. */
#define GV_NAMES_CHOICES_MAX 16u
#define GV_NAMES_WHY_BYTES   512u

struct gv_name_target {
    const char *name;
    uint32_t weight; /* relative to the others; 0: it gets no request */
};

/* Names are borrowed. Each has 1 to GV_WORKER_MODEL_MAX - 1 bytes and no control character. */
struct gv_name_rule {
    const char *name;
    uint32_t target_count; /* 0: the name is a model that only has fallbacks */
    uint32_t fallback_count;
    /* Fallbacks also take requests that have waited this long. 0: only those without a worker. */
    uint32_t fallback_wait_ms;
    struct gv_name_target targets[GV_NAMES_TARGETS_MAX];
    const char *fallbacks[GV_NAMES_FALLBACKS_MAX]; /* in the order of preference */
};

struct gv_names; /* NULL is the empty table in all functions */

/** Is the rule within the limits, without a repeated name, and with a weight above 0? Otherwise
 * `why` says what to change. */
bool gv_name_rule_check(const struct gv_name_rule *rule, char why[GV_NAMES_WHY_BYTES]);

/**
 * Make a table of copies of `rules`, whose order does not matter.
 * Errors: GV_EINVAL a rule fails gv_name_rule_check(), or two have one name; GV_ETOOBIG more than
 * GV_NAMES_RULES_MAX; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_names_new(const struct gv_name_rule *rules, uint32_t count,
                                     struct gv_names **names);

/** Add a reference, and drop one; the last frees the table. The caller serialises these calls. */
struct gv_names *gv_names_take(struct gv_names *names);
void gv_names_free(struct gv_names *names);

/** Does every chain of rules from `name` end at a model within GV_NAMES_DEPTH_MAX rules? Otherwise
 * `why` shows the chain, as in "a circle: a -> b -> a". An edit of one rule can also make the
 * chains too long that lead to it, so check those names too. */
bool gv_names_check(const struct gv_names *names, const char *name, char why[GV_NAMES_WHY_BYTES]);

/** The rules, sorted by name. Borrowed from the table. */
uint32_t gv_names_count(const struct gv_names *names);
const struct gv_name_rule *gv_names_get(const struct gv_names *names, uint32_t index);
const struct gv_name_rule *gv_names_find(const struct gv_names *names, struct gv_slice name);

bool gv_name_is_pattern(const char *name);

/** The longest pattern that `name` matches; NULL: there is none. Borrowed from the table. */
const struct gv_name_rule *gv_names_find_pattern(const struct gv_names *names,
                                                 struct gv_slice name);

/** Is `model` the name of a rule, or a target or fallback in one? */
bool gv_names_mention(const struct gv_names *names, struct gv_slice model);

/** Does `name` mean `model`, through targets with a weight above 0? */
bool gv_names_lead_to(const struct gv_names *names, const char *name, const char *model);

struct gv_name_choice {
    /* Borrowed from the table. If it is the name of a pattern, it means the model that the client
     * asked for. */
    const char *model;
    bool is_idle;     /* it is reached only through a target of weight 0, so gets no request */
    bool is_fallback; /* it is reached through a fallback of a rule */
    /* For a fallback: it takes requests that have waited `wait_ms` for one of the earlier choices
     * from index `relieves_from` on. If `wait_ms` is 0, it is used only when those have no
     * worker. */
    uint32_t relieves_from;
    uint32_t wait_ms;
};

struct gv_name_choices {
    uint32_t count;
    struct gv_name_choice list[GV_NAMES_CHOICES_MAX];
};

/**
 * The models for a request to the name of `rule`, the preferred one first; at least one. The
 * targets of a split are ordered by weighted rendezvous hashing of `conversation`, so raising one
 * weight moves conversations only to that target. Each target is followed by its own fallbacks.
 */
void gv_names_resolve(const struct gv_names *names, const struct gv_name_rule *rule,
                      uint64_t conversation, struct gv_name_choices *choices);

/** List all models that `rule` can lead to: like gv_names_resolve(), but for no particular
 * conversation, and including targets of weight 0. */
void gv_names_reach(const struct gv_names *names, const struct gv_name_rule *rule,
                    struct gv_name_choices *choices);

struct gv_names_query {
    uint64_t conversation;
    const char *kept; /* a target that leads to this model goes first; NULL: none does */
    bool has_idle;    /* targets of weight 0 are followed, too */
    /* May the request use the model of a choice? NULL: it may use all. */
    bool (*allows)(const void *owner, const char *model);
    const void *owner;
};

/** The general form of the two functions above. Models that the query does not allow are left out.
 * So are the fallbacks of a name without an allowed target, since the request cannot be for that
 * name. There may be no choice at all. */
void gv_names_select(const struct gv_names *names, const struct gv_name_rule *rule,
                     struct gv_names_query query, struct gv_name_choices *choices);

#endif
