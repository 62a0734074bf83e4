/*
 * engine.h - the kinds of engines: what each is asked, how its answers read, what it accepts.
 *
 * Each kind has one file, kinds/<name>.c, that defines its row gv_engine_<name>, and one line in
 * GV_ENGINE_LIST. To add one, write both. A few files elsewhere also single out a kind by its name:
 * engine_metrics_api.c and rl_api.c in admin/api/, admin/doctor/generation.c, and the formats in
 * api/formats/ that have an `alternate_engine`. The PD protocols are named after kinds, too.
 *
 * The kind of a worker comes from its registration, or else from its engine: from `owned_by` in
 * /v1/models, from its answers to the questions for an unknown kind (engine.c), or from the names
 * of its metrics. An engine that none of these identify counts as "openai".
 *
 * Pure.
 */
#ifndef GV_ENGINES_ENGINE_H
#define GV_ENGINES_ENGINE_H

#include "grapevine/api/request_size.h"
#include "grapevine/api/sign.h"
#include "grapevine/engines/info.h"
#include "grapevine/routing/workers/registry.h"

#define GV_ENGINE_LOADS_MAX  3 /* paths that may report the load */
#define GV_ENGINE_PATH_BYTES 512
#define GV_ENGINE_OWNERS_MAX 3
#define GV_ENGINE_SLOW_MAX   2 /* paths that a busy engine answers late */

/* Every kind of engine. */
#define GV_ENGINE_LIST(X)                                                                          \
    X(sglang)                                                                                      \
    X(vllm)                                                                                        \
    X(trtllm)                                                                                      \
    X(llamacpp)                                                                                    \
    X(ollama)                                                                                      \
    X(dynamo)                                                                                      \
    X(tei)                                                                                         \
    X(openai)

/* When a question is asked. */
enum gv_engine_need {
    GV_ENGINE_ALWAYS = 0,
    GV_ENGINE_UNLESS_UNDERSTOOD, /* the answer to the question before it was not understood */
    GV_ENGINE_FOR_MODELS,        /* no model is known yet */
    GV_ENGINE_FOR_RANK_COUNT,    /* one rank's capacity is known, so the ranks must be counted */
    GV_ENGINE_FOR_CANARY,        /* the engine has ranks, and is not known to generate text */
    /* Neither a run id nor an uptime is known yet, and asking will not keep an idle engine
     * awake. */
    GV_ENGINE_FOR_RUN,
    GV_ENGINE_FOR_RUNTIME /* the kind is not known yet */
};

/** Read an answer into `info`. false: it was not understood, and nothing changed. */
typedef bool (*gv_engine_read_fn)(struct gv_engine_info *info, struct gv_slice body);

/** Read the load of each rank into `loads`, which has room for GV_ENGINE_RANKS_MAX. Returns how
 * many there are; 0: the answer was not understood. */
typedef uint32_t (*gv_engine_read_loads_fn)(struct gv_slice body, struct gv_engine_load *loads);

struct gv_engine_question {
    const char *path; /* for a GET; "{model}" stands for the only model; NULL ends a list */
    enum gv_engine_need need;
    gv_engine_read_fn read;
};

struct gv_engine_load_question {
    const char *path; /* of a GET; NULL ends a list */
    gv_engine_read_loads_fn read;
};

/* A request to which an engine responds only while it computes (routing/health/freeze.h). */
struct gv_engine_canary {
    const struct gv_fixed_sample *sample; /* see api/sample.h; NULL ends a list */
    bool is_for_rank; /* it is sent only to a rank of an engine that generates text */
};

/* A request that names an impossible data-parallel rank. If the engine's error is about the rank,
 * it takes the choice of one in `apis`. */
struct gv_engine_rank_test {
    const struct gv_fixed_sample *sample; /* NULL ends a list */
    const char *header;                   /* the rank in the header, or NULL */
    const char *field;                    /* the rank in the body, as a string, or NULL */
    uint32_t apis;                        /* a sum of enum gv_rank_api */
};

/* The flag of an engine's command line that decides whether it has a feature. */
struct gv_engine_flag {
    const char *name;    /* NULL: no flag gives this kind the feature */
    const char *value;   /* an example, quoted for a shell; NULL for a switch */
    bool must_be_absent; /* the flag turns the feature off */
};

struct gv_engine_flags {
    struct gv_engine_flag prefix_cache;
    struct gv_engine_flag cached_tokens; /* in the usage of answers */
    struct gv_engine_flag size;          /* the report of the KV cache's capacity */
    struct gv_engine_flag load;          /* the report of running and waiting requests */
    struct gv_engine_flag events;        /* KV cache events */
    struct gv_engine_flag prompt_ids;    /* see `takes_prompt_ids` */
};

/* Words in an error with the status 503, or without any, by which an engine says "not now". */
struct gv_engine_sign {
    const char *words; /* NULL ends a list */
    enum gv_sign sign;
};

struct gv_abilities;
struct gv_admin_call;
struct gv_id_form;

struct gv_engine {
    const char *name;                           /* the worker's `runtime` */
    const char *owned_by[GV_ENGINE_OWNERS_MAX]; /* in /v1/models; NULL ends */
    const char *metric_prefix;                  /* of its own metrics; NULL: it has none */
    gv_engine_read_fn read_metrics;             /* NULL without metric_prefix */
    const struct gv_engine_question *questions; /* asked in order, after /v1/models */
    /* The question that names the model of a kind without /v1/models, or NULL. */
    const struct gv_engine_question *model_question;
    struct gv_engine_load_question loads[GV_ENGINE_LOADS_MAX]; /* the first understood is kept */
    /* Reads the loaded adapters or models from the response to a poll, and returns whether it has
     * them. NULL if this kind never names them. */
    bool (*read_residency)(struct gv_slice body, struct gv_residency_report *report);
    const char *residency_path; /* polled for that, in place of the load, if it swaps models */
    /* Reads the response to POST /api/show as a hash that is equal for the names of one loaded
     * model; 0: it is not understood. NULL if the list of models has all such names. */
    uint32_t (*read_runner)(struct gv_slice body);
    const char *slow_paths[GV_ENGINE_SLOW_MAX]; /* paths that wait for the engine's scheduler */
    const char *sleep_path; /* the path that reports whether the engine sleeps, or NULL */
    /* The next one is tried if the engine lacks a path. NULL: freezes are not detected. */
    const struct gv_engine_canary *canaries;
    const struct gv_engine_rank_test *rank_tests; /* NULL: nodes do not choose among its ranks */
    const struct gv_engine_sign *signs;           /* may be NULL */
    const struct gv_admin_call *admin_calls;      /* see admin_call.h; may be NULL */
    const struct gv_id_form *id_forms;            /* likewise */
    const struct gv_fixed_sample *rank_probe;     /* shows whether a rank is lost; may be NULL */
    bool states_ranks;        /* the response to the first of `rank_tests` lists the ranks it has */
    bool aborts_at_lost_rank; /* as if an operator had aborted the request */
    /* A suffix that requests may omit from a model name, such as ":latest". Letter case is then
     * ignored too. NULL if names must match exactly. */
    const char *default_tag;
    bool ignores_model_name; /* it answers a request for a model that it does not have */
    bool checks_model_name;  /* it refuses such a request; neither is set where that is unknown */
    bool lists_all_models;   /* an empty list in /v1/models means that the engine serves nothing */
    const char *salted_api;  /* the only API in which it accepts "cache_salt"; NULL: all */
    const char *abort_path;  /* of POST {"rid": ...}; NULL: closing the connection aborts */
    /* A GET of this path succeeds if an abort may have come from an operator, and fails during a
     * shutdown. NULL if the engine never aborts requests to shut down. */
    const char *abort_check_path;
    const char *tokenize_member; /* has the text in POST /tokenize; NULL: there is no such path */
    const char *template_path;   /* a POST to it renders a chat as a "prompt"; may be NULL */
    const char *pd_protocol;     /* its usual --pd-protocol; NULL: nodes know none for this kind */
    bool lists_without_key;      /* /v1/models needs no API key, though the other paths do */
    bool stops_with_its_port;    /* once the engine refuses connections, open requests may hang */
    bool hides_aborts;   /* the engine may report an aborted answer as complete (end_check.h) */
    bool continues_chat; /* it understands "continue_final_message" */
    bool continues_reasoning; /* also when that message has only reasoning so far */
    bool takes_prompt_ids;    /* it may accept "prompt_token_ids" in "kv_transfer_params" */
    bool takes_raw_answer; /* it may append a continued message to the prompt without a template */
    bool stores_nothing;   /* it never stores a response */
    bool reveals_store; /* a refused test request shows whether it stores responses (inquiry.h) */
    bool has_no_default_limit; /* a completion without "max_tokens" goes on beyond 16 tokens */
    bool takes_stream_options; /* it accepts "stream_options", and then streams token counts */
    bool takes_response_id;    /* it stores a response under the "request_id" of its request */
    bool ties_usage_options;   /* "continuous_usage_stats" works only with "include_usage" */
    bool may_hide_cached;      /* it reports 0 cached tokens unless started with an option */
    bool takes_rank_field;     /* it needs the rank in the body, besides the header that all get */
    bool loads_on_demand;      /* a request may load its model, and unload another one */
    /* It may load a LoRA adapter when a request names it, also at /tokenize. Other unknown names
     * are refused. */
    bool resolves_adapters;
    /* See api/adapter_ways.h; NULL: every path takes the listed name of an adapter. */
    unsigned (*adapter_ways)(struct gv_slice path);
    bool has_rank_queues;      /* each data-parallel rank has a queue limit of its own */
    bool base_takes_slot;      /* requests without an adapter take one of the adapters' slots */
    bool has_model_lists;      /* see gv_path_is_model_list() */
    bool has_short_model_list; /* see gv_path_is_short_model_list() */
    bool ignores_n;            /* it runs one sequence for each prompt, whatever the request says */
    uint8_t more_samples;      /* the GV_SAMPLES() that it honors besides "n" */
    struct gv_engine_flags flags;
};

/** The row of a worker's runtime. For a name that is in no row, and "", the row of an unknown kind,
 * whose questions identify the kind. */
const struct gv_engine *gv_engine_find(const char *runtime);

/** What this kind may support to continue an answer (api/resume_methods.h). `is_alone`: the worker
 * is not part of a prefill/decode pair. */
struct gv_abilities gv_engine_abilities(const struct gv_engine *engine, bool is_alone);

/** Find the sign in the text of an error. Those of all kinds count, because a frontend or proxy
 * passes on the errors of the engine behind it. */
enum gv_sign gv_engines_read_sign(struct gv_slice text);

/** Does a worker list models whose engine might respond to other names too? */
bool gv_engines_may_ignore_names(const struct gv_registry_view *view);

/** The model of the workers whose kind has no `model_question`, and so may generate text. A prompt
 * that names no model is meant for this one. The result is borrowed from the view, or NULL if they
 * have none or several. */
const char *gv_engines_find_main_model(const struct gv_registry_view *view);

/** The GV_SAMPLES() that all workers of `model` honor, or all workers if it is empty. A member that
 * an engine ignores must not count as its load: a client could turn others away from it for free.
 */
unsigned gv_engines_honored_samples(const struct gv_registry_view *view, struct gv_slice model);

/** Can the worker be asked for Ollama's lists of models now? */
static inline bool gv_engine_offers_model_lists(const struct gv_worker *worker)
{
    return worker->state == GV_WORKER_READY && gv_engine_find(worker->runtime)->has_model_lists;
}

/** Resolve a short model name (see `default_tag`) to the name that a worker lists, such as "llama3"
 * to "llama3:latest". The result is borrowed from the view, or NULL if none matches. */
const char *gv_engines_find_listed_name(const struct gv_registry_view *view, struct gv_slice name);

/** A LoRA resolver joins a model name to its folder. Might `name` then lead out of that folder, or
 * be a second name for something in it? So it is with a segment that is "..", "." or empty, as in
 * an absolute path, and with a name that is too long to be known. */
bool gv_engine_is_odd_path(struct gv_slice name);

/** Return the question for the engine's `sleep_path`, or NULL if this kind has none. */
const struct gv_engine_question *gv_engine_sleep_question(const struct gv_engine *engine);

/** Write the question's path, with "{model}" replaced. Returns false if the path needs a model and
 * the engine does not have exactly one, or if the result is too long. */
bool gv_engine_question_path(const struct gv_engine_question *question,
                             const struct gv_engine_info *info, char path[GV_ENGINE_PATH_BYTES]);

/** May a busy engine take minutes to answer this question? */
bool gv_engine_is_slow(const struct gv_engine *engine, const struct gv_engine_question *question);

/** Read the models and their context length from /v1/models. */
bool gv_engine_read_models(struct gv_engine_info *info, struct gv_slice body);

/** May a request make this engine load its model, and unload another one? */
static inline bool gv_engine_swaps_models(const struct gv_engine *engine,
                                          const struct gv_engine_info *info)
{
    return engine->loads_on_demand || (info->swaps_models && engine->residency_path != NULL);
}

/** Which of its models share the slots of an engine of this kind. */
struct gv_residency_setup gv_engine_residency(const struct gv_engine *engine,
                                              const struct gv_engine_info *info);

/** Read the answer to /metrics of an engine whose kind may be any. */
bool gv_engine_read_metrics(struct gv_engine_info *info, struct gv_slice body);

#define GV_ENGINE_DECLARE(name) extern const struct gv_engine gv_engine_##name;
GV_ENGINE_LIST(GV_ENGINE_DECLARE)
#undef GV_ENGINE_DECLARE

/* Answers that identify a kind, for the questions to an unknown one. */
bool gv_sglang_read_server_info(struct gv_engine_info *info, struct gv_slice body);
bool gv_sglang_read_model_info(struct gv_engine_info *info, struct gv_slice body);
bool gv_vllm_read_version(struct gv_engine_info *info, struct gv_slice body);
bool gv_tei_read_info(struct gv_engine_info *info, struct gv_slice body);
bool gv_ollama_read_version(struct gv_engine_info *info, struct gv_slice body);

/* These two count the ranks of a Dynamo frontend, after its metrics have identified it. */
bool gv_dynamo_read_namespaces(struct gv_engine_info *info, struct gv_slice body);
bool gv_dynamo_read_health(struct gv_engine_info *info, struct gv_slice body);

/** The probe for an engine that answers /health with 404. Only a kind that has no /health (Ollama)
 * gives an answer that is understood. */
extern const struct gv_engine_question gv_engine_other_probe;

#endif
