/*
 * exam.h - the examination of one engine: a list of steps, each of which sends a few requests.
 *
 * An engine has one request of its exam at a time. A step ends with gv_exam_next(), or ends the
 * whole exam by setting `is_done`; the run frees it at its next tick. An engine that is full, late
 * or unreachable ends its exam as "untried", so that no step takes silence for a missing feature.
 */
#ifndef GV_ADMIN_DOCTOR_EXAM_H
#define GV_ADMIN_DOCTOR_EXAM_H

#include "admin/observers/observers.h"
#include "grapevine/api/inquiry.h"
#include "grapevine/api/usage.h"
#include "grapevine/engines/engine.h"
#include "grapevine/proxy/proxy.h"
#include "grapevine/upstream/http_call.h"

#define GV_EXAM_BODY_BYTES   ((size_t)1024 * 1024) /* of a request, and of a generated answer */
#define GV_EXAM_DETAIL_BYTES 1400

struct gv_exam;

typedef void (*gv_exam_step_fn)(struct gv_exam *exam);
typedef void (*gv_exam_answer_fn)(struct gv_exam *exam,
                                  const struct gv_http_call_response *response);

/* What the exams of one run share. The run owns or borrows all of it. */
struct gv_exam_shared {
    const struct gv_proxy_shared *node;
    const struct gv_registry_view *view;
    struct gv_loop *loop;
    struct gv_endpoints *engines;
    struct gv_endpoints *services;   /* Mooncake's bootstrap services, by their workers' indexes */
    const gv_exam_step_fn *steps;    /* NULL ends the list */
    struct gv_report_memory *memory; /* for the findings and the results */
    struct gv_report_observation_list *findings;
    uint64_t answer_ms; /* the time limit of one request */
};

/* The requests to one worker. Each leg has its own set, so a callback may cancel another leg. */
struct gv_exam_leg {
    struct gv_exam *exam;           /* borrowed, as the next three */
    const struct gv_worker *worker; /* NULL: the leg is not used */
    struct gv_endpoints *endpoints;
    const char *path;           /* of the last request */
    struct gv_uri uri;          /* of `worker` */
    struct gv_http_calls calls; /* owned */
    gv_exam_answer_fn on_answer;
};

/* What shows whether the decode engine of a pair has received a new prompt's KV cache. */
struct gv_exam_transfer {
    struct gv_engine_prompts before; /* decode's counters before its request */
    uint32_t round_count;            /* of generations that have proved nothing */
    bool needs_counters;             /* decode's responses have no cached tokens */
    bool has_params;                 /* prefill has returned kv_transfer_params */
    bool is_judged;                  /* later generations may repeat a prompt, and prove nothing */
};

/* The state of generation.c. */
struct gv_exam_generation {
    enum gv_api api;                    /* the first API that the engine has not rejected */
    uint32_t word_count;                /* of the prompt */
    uint32_t partner_count;             /* of partners with which the engine has failed */
    char failure[GV_EXAM_DETAIL_BYTES]; /* the first rejection or error */
    char transfer_id[17];               /* for Mooncake */
    struct gv_worker service;           /* stands for its bootstrap service */
    struct gv_usage usage;              /* of the examined engine's last answer */
    struct gv_exam_transfer transfer;
    gv_exam_step_fn on_done;
};

/* The state of stream_checks.c. The structs are owned while `is_open`. */
struct gv_exam_stream {
    enum gv_api api;
    bool is_open;
    bool has_ignored_ids; /* in any API so far */
    struct gv_continued_body original;
    struct gv_transcript transcript;
    struct gv_inquiry inquiry;
};

/* Prompt tokens since an engine has started. */
struct gv_exam_lookups {
    double hits, misses;
};

/* The state of store_checks.c. */
struct gv_exam_store {
    const struct gv_worker *source; /* borrowed: the member that computes the prompt first */
    struct gv_exam_lookups before;
    bool is_named;
    bool has_seemed_unsalted; /* by its counters, once */
};

struct gv_exam {
    struct gv_list link;
    const struct gv_exam_shared *shared; /* borrowed, as the next two */
    const struct gv_engine *engine;
    struct gv_report_exam *result; /* the engine's item in the response */
    uint32_t rank;                 /* that gets the requests, if the worker stands for several */
    struct gv_engine_info info;    /* owned, as the next one */
    struct gv_buf body;            /* of the next request */
    struct gv_buf decode_body;     /* owned: it waits while decode's counters are read */
    struct gv_exam_leg own;
    struct gv_exam_leg partner; /* the other worker of a pair */
    struct gv_exam_leg service; /* Mooncake's bootstrap service */
    struct gv_exam_generation generation;
    struct gv_exam_stream stream;
    struct gv_exam_store store;
    /* Set while `own` leads to another worker, whose results are not those of this engine. */
    const struct gv_worker *examined;
    uint64_t tenant;         /* whose cache salt the prompts have; 0: none */
    uint32_t step;           /* the index of the next step */
    uint32_t count;          /* for the current step to count its requests; 0 when it begins */
    uint32_t nonce;          /* begins every prompt; a new one makes a prompt that is not cached */
    gv_exam_step_fn on_tick; /* set by a step that waits; called once, at the next tick */
    uint64_t wait_until_ms;
    bool is_full; /* by its load, other requests may evict a prompt at once */
    bool is_done;
};

/** Prepare the exam of `worker`, which gv_exam_next() begins. NULL: there is no memory. */
struct gv_exam *gv_exam_new(const struct gv_exam_shared *shared, const struct gv_worker *worker,
                            struct gv_report_exam *result);

/** Cancel its requests, close its connections, and free it. */
void gv_exam_free(struct gv_exam *exam);

/** Free what `exam->stream` holds of one API. Harmless when repeated. */
void gv_exam_close_stream(struct gv_exam *exam);

/** Begin the next step, or end the exam after the last one. */
void gv_exam_next(struct gv_exam *exam);

/** Apply the time limit of requests, and wake a step that waits. */
void gv_exam_tick(struct gv_exam *exam);

/* ---- requests ---- */

/** Let `leg` lead to `worker`, or to none with NULL. A request under way is cancelled. */
void gv_exam_set_worker(struct gv_exam_leg *leg, const struct gv_worker *worker);

/** The data-parallel rank to which the requests of `leg` go, or -1. */
int32_t gv_exam_rank(const struct gv_exam_leg *leg);

/** Replace `exam->body` with a request whose prompt has at least `word_count` tokens. A shorter
 * prompt is a prefix of a longer one. false: the exam has ended. */
bool gv_exam_write_sample(struct gv_exam *exam, enum gv_api api, uint32_t word_count,
                          bool is_stream);

/**
 * POST `body` to the static `path`, or GET that if `body` is empty. If the request cannot be sent,
 * the exam ends without a callback. So it does if the examined engine is unavailable or refuses the
 * key; the other legs pass every outcome to `on_answer`.
 */
void gv_exam_send(struct gv_exam_leg *leg, const char *path, struct gv_slice body,
                  gv_exam_answer_fn on_answer);

/** Does `response` only show that the engine cannot answer now? */
bool gv_exam_is_unavailable(const struct gv_http_call_response *response);

/** Write how the last request of `leg` has ended, as in "/tokenize: status 404: Not Found". */
void gv_exam_describe(const struct gv_exam_leg *leg, const struct gv_http_call_response *response,
                      char detail[GV_EXAM_DETAIL_BYTES]);

/* ---- results ---- */

/** Record whether the engine has the feature `check`, a field of the record engine_checks. */
#define GV_EXAM_RECORD(exam, check, works)                                                         \
    gv_exam_record(exam, &(exam)->result->checks.check, works)
void gv_exam_record(const struct gv_exam *exam, struct gv_maybe_flag *check, bool works);

/** Add a problem of this engine to the findings; see gv_findings_observe_engine(). */
void gv_exam_report(struct gv_exam *exam, enum gv_finding_id problem,
                    const struct gv_engine_flag *flag, const char *detail);

/** Report a problem after which nothing more can be tried, and end the exam. */
void gv_exam_end(struct gv_exam *exam, enum gv_finding_id problem, const char *detail);

/** Return whether `err` is GV_OK. Otherwise the node has failed, and the exam ends as untried. */
bool gv_exam_can_proceed(struct gv_exam *exam, enum gv_err err);

/* ---- the steps ---- */

/* metadata_checks.c */
void gv_exam_read_models(struct gv_exam *exam);
void gv_exam_check_metadata(struct gv_exam *exam);
void gv_exam_check_load(struct gv_exam *exam);

/* cache_checks.c */
void gv_exam_check_answer(struct gv_exam *exam);
void gv_exam_check_cache(struct gv_exam *exam);
void gv_exam_check_events(struct gv_exam *exam);

/* stream_checks.c */
void gv_exam_check_streams(struct gv_exam *exam);

/* store_checks.c */
void gv_exam_check_store(struct gv_exam *exam);

/* generation.c */

/** Have the engine, with a partner if it needs one, answer a prompt of `generation.word_count`
 * words. Then `generation.usage` is set and `on_done` is called, unless the exam has ended. */
void gv_exam_generate(struct gv_exam *exam, gv_exam_step_fn on_done);

#endif
