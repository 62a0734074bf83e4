/*
 * providers.h - the paid APIs and other clusters ("peers") that serve some of this node's models.
 *
 * Each model of a provider has a struct gv_worker with an index, so reservations, breakers, loads
 * and tries treat it like an engine. But that worker is not among the `workers` of a registry's
 * view. So it is never probed, gossiped, measured or sent a fan-out, and the only way to it is a
 * plan that names its model (gv_plan.provider).
 *
 * A table belongs to a configuration, so pointers into it are valid until the node ends. Once the
 * registry has it, only the conditions of its models change. Pure; any thread.
 */
#ifndef GV_ROUTING_PROVIDERS_H
#define GV_ROUTING_PROVIDERS_H

#include "grapevine/routing/workers/worker.h"

/* Limit of models: Providers. Beyond: The configuration is refused. */
#define GV_PROVIDERS_MAX 64
/* Limit of models: Models of all providers together. Beyond: The configuration is refused. */
#define GV_PROVIDER_MODELS_MAX 256
/* Limit of models, in bytes with NUL: The name of a provider, of letters, digits, `.`, `_` and `-`.
 * Beyond: The configuration is refused. */
#define GV_PROVIDER_NAME_MAX 64
/* Limit of models, in bytes with NUL: The base URL of a provider. Beyond: The configuration is
 * refused. */
#define GV_PROVIDER_URL_MAX 256
/* Limit of models, in ms: The pause that a provider can ask for. Beyond: It is tried again after
 * this time. */
#define GV_PROVIDER_PAUSE_MAX_MS 3600000u
/* Limit of models, in ms: The pause for a provider that names none. Beyond: It is tried again after
 * this time. */
#define GV_PROVIDER_BACKOFF_MAX_MS 30000u

/* Limit of models: Headers that an operator sets for one provider. Beyond: The configuration is
 * refused. */
#define GV_PROVIDER_HEADERS_MAX 16
/* Limit of models, in bytes: These headers together. Beyond: The configuration is refused. */
#define GV_PROVIDER_HEADER_BYTES_MAX 4096
/* Limit of models: The latest requests to a provider's model among which a node counts rejections.
 * Beyond: Older ones are forgotten. */
#define GV_PROVIDER_OUTCOMES_MAX 64
/* Limit of models, in ms: How long the last rejection by a provider is shown. Beyond: All its
 * rejections are forgotten. */
#define GV_PROVIDER_REJECTION_SHOWN_MS 900000u
/* Limit of models: Rejections that make a model's state `rejecting`, if they are at least half of
 * its latest requests. Beyond: Fewer are only a notice. */
#define GV_PROVIDER_REJECTIONS_MIN 5

#define GV_PROVIDER_WORD_MAX 64 /* as GV_PROVIDER_ERROR_WORD_MAX, which this layer cannot see */

struct gv_http_proxy;
struct gv_provider_dialect;

struct gv_provider {
    char *key;                   /* owned; NULL: it takes none. Never shown, logged or gossiped. */
    struct gv_http_proxy *proxy; /* owned; NULL: it is reached directly */
    struct gv_provider_dialect *dialect;    /* owned; see api/provider_dialect.h */
    char *headers[GV_PROVIDER_HEADERS_MAX]; /* owned: "NAME:VALUE", as secret as the key */
    uint32_t header_count;
    char name[GV_PROVIDER_NAME_MAX];
    char url[GV_PROVIDER_URL_MAX]; /* the base URL in canonical form, without its query */
    char query[64];                /* "api-version=...", or "" */
    char key_header[64];           /* "": the usual one of the request's API */
    uint32_t apis;                 /* the bits of enum gv_public_api that it speaks */
    uint64_t tokens_per_minute;    /* the limit for the whole cluster; 0: none, as in the next */
    uint64_t tokens_per_day;
    bool is_peer; /* it is another Grapevine cluster */
};

/* Why a model gets no requests for a while. Nodes exchange these numbers. */
enum gv_provider_pause {
    GV_PAUSE_NONE = 0,
    GV_PAUSE_THROTTLED, /* the provider has a rate limit, or is overloaded */
    GV_PAUSE_NO_CREDIT, /* the account's credit or budget is used up */
    GV_PAUSE_REFUSED,   /* the provider refuses this node's key, or does not know the model */
    GV_PAUSE_COUNT
};

/* What a provider has said of a model lately. Times are of the wall clock. */
struct gv_provider_condition {
    enum gv_provider_pause pause;
    uint64_t resumes_at_ms;  /* the end of the pause */
    uint64_t reported_at_ms; /* when a peer last reported its wait; 0: never */
    uint32_t wait_ms;        /* what a new session had to expect there at that time */
};

/* An error by which a provider has turned down one request. */
struct gv_provider_rejection {
    uint64_t at_ms; /* of the wall clock */
    uint16_t status;
    char code[GV_PROVIDER_WORD_MAX]; /* "": it had none, as the next */
    char param[GV_PROVIDER_WORD_MAX];
};

/* What this node has seen of a model lately. All zero if it has rejected nothing. */
struct gv_provider_rejections {
    uint32_t request_count; /* those answered or rejected; at most GV_PROVIDER_OUTCOMES_MAX */
    uint32_t rejected_count;
    struct gv_provider_rejection last;
};

struct gv_provider_model {
    const struct gv_provider *provider; /* borrowed from the same table */
    char name[GV_WORKER_MODEL_MAX];     /* as clients and rules know it */
    char remote[GV_WORKER_MODEL_MAX];   /* as the provider knows it */
    struct gv_worker worker;            /* its URL is "BASE_URL#name" */
};

struct gv_providers {
    uint32_t count;
    uint32_t model_count;
    struct gv_provider *list[GV_PROVIDERS_MAX];               /* owned */
    struct gv_provider_model *models[GV_PROVIDER_MODELS_MAX]; /* owned */
};

/** Make an empty table. NULL: there is no memory. */
struct gv_providers *gv_providers_new(void);
/** NULL is fine. */
void gv_providers_free(struct gv_providers *providers);

/** Add a provider, whose other members the caller sets. NULL: there is no room or no memory. */
struct gv_provider *gv_providers_add(struct gv_providers *providers, const char *name,
                                     const char *url);

/** Add a model of `provider`. NULL: there is no room or no memory. */
struct gv_provider_model *gv_providers_add_model(struct gv_providers *providers,
                                                 const struct gv_provider *provider,
                                                 struct gv_slice name, struct gv_slice remote);

/** Find a provider, or a model by our name for it. `providers` may be NULL. */
struct gv_provider *gv_providers_find(const struct gv_providers *providers, struct gv_slice name);
struct gv_provider_model *gv_providers_find_model(const struct gv_providers *providers,
                                                  struct gv_slice name);

/** Find the worker of a model by its URL. `providers` may be NULL. */
const struct gv_worker *gv_providers_find_worker(const struct gv_providers *providers,
                                                 const char *url);

/** `providers` may be NULL. */
static inline uint32_t gv_providers_model_count(const struct gv_providers *providers)
{
    return providers != NULL ? providers->model_count : 0;
}

/** Has the operator set the header `name`? */
bool gv_provider_has_header(const struct gv_provider *provider, struct gv_slice name);

/** The parts of header `i`, borrowed from the provider. */
struct gv_slice gv_provider_header_name(const struct gv_provider *provider, uint32_t i);
struct gv_slice gv_provider_header_value(const struct gv_provider *provider, uint32_t i);

/** Has a provider of both tables another key in the second? Either table may be NULL. */
bool gv_providers_differ_in_keys(const struct gv_providers *one, const struct gv_providers *other);

/** Take over the conditions of the models that a reload has left as they were. */
void gv_providers_inherit(struct gv_providers *providers, const struct gv_providers *old);

/** The condition of a model now. A pause that has ended is GV_PAUSE_NONE. */
struct gv_provider_condition gv_provider_condition(const struct gv_provider_model *model,
                                                   uint64_t wall_ms);

/** Merge `news` into the condition: the pause that ends later and the wait that was reported later
 * win, so the order of calls does not matter. Returns whether a pause has begun. */
bool gv_provider_note(const struct gv_provider_model *model, struct gv_provider_condition news,
                      uint64_t wall_ms);

/** The pause for a provider that throttles and names none. It doubles with each pause, from a
 * second to GV_PROVIDER_BACKOFF_MAX_MS, until gv_provider_note_output() is called. */
uint64_t gv_provider_take_backoff_ms(const struct gv_provider_model *model, uint64_t wall_ms);
void gv_provider_note_output(const struct gv_provider_model *model);

/** Count a rejection, as gv_provider_note_output() counts an answer. Returns whether it is the
 * first in its second, and so may be logged. */
bool gv_provider_note_rejection(const struct gv_provider_model *model,
                                const struct gv_provider_rejection *rejection);

/** The rejections since the last reload that are still shown. */
struct gv_provider_rejections gv_provider_rejections(const struct gv_provider_model *model,
                                                     uint64_t wall_ms);

/** Does the model reject so much that its rules or options are probably wrong? */
static inline bool gv_provider_rejects_most(const struct gv_provider_rejections *rejections)
{
    return rejections->rejected_count >= GV_PROVIDER_REJECTIONS_MIN &&
           2 * rejections->rejected_count >= rejections->request_count;
}

/** Is it time to ask a peer for its wait? One caller in each `interval_ms` gets true. */
bool gv_provider_take_poll(const struct gv_provider_model *model, uint64_t now_ms,
                           uint64_t interval_ms);

/** The wait that a new session must expect at a peer; 0 for any other provider. What the peer has
 * reported runs down with time, as its queue would without arrivals. */
uint64_t gv_provider_wait_ms(const struct gv_provider_model *model, uint64_t wall_ms);

/** "throttled", "no_credit" or "refused"; "ready" for GV_PAUSE_NONE. */
const char *gv_provider_pause_name(enum gv_provider_pause pause);

#endif
