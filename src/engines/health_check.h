/*
 * health_check.h - the active health check of one worker, and what is known of its engine.
 *
 *     IDLE --due--> PROBE --2xx--> MODELS --> QUESTION, QUESTION, ... of its kind of engine
 *       ^           |   |                                             |
 *       |   timeout |   | other failure                               | gv_engine_info_apply()
 *       |           v   v                                             |
 *       +----- CONFIRM -+---------------------------------------------+
 *
 * CONFIRM: an engine that is busy with a long prompt may leave the probe unanswered. A probe that
 * timed out counts as a failure only when a second request, which costs the engine nothing, times
 * out too.
 *
 * An engine that answers 404 at /health is asked once more (OTHER_PROBE), at the path of the kinds
 * that have no /health.
 *
 * Each file of this folder has one part of it:
 *     probe.c         makes and frees the checks, looks at each on every tick, drains workers
 *     health_check.c  sends the requests in order and reads the answers
 *     health_state.c  counts successes and failures, sets the worker's state, and awaits turns
 *     engine_info.c   draws conclusions from what the engine says about itself
 *     readiness.c     says whether an engine that answers can serve, and what limits its use
 *     slow_question.c asks what a busy engine answers late, without making the round wait
 *     orders.c        follows the pauses and updates that operators have ordered through a node
 *     sleep_watch.c   notices between two rounds that an engine has fallen asleep
 *     load_poll.c     asks ready engines for their load
 *     model_refresh.c asks for the models when they may have changed
 *     adapter_loading.c has engines load the LoRA adapters that requests name
 *     model_entries.c keeps what engines say about their models
 *     shared_runners.c finds the names of Ollama that are one loaded model
 *     silence.c       finds engines that have stopped while requests wait there
 *     outliers.c      finds engines that answer probes, but are frozen or slow
 *     ejection.c      takes stalled workers out of service, and reports their recovery
 *     canary.c        asks an engine that shows no progress for one token
 *     views.c         finds a check's worker, and keeps it valid while the registry changes
 *     rank_routing.c  gives a worker the data-parallel ranks of its engine, or splits it by them
 *     rank_probe.c    finds ranks that an engine has lost or retired, and their return
 *     ranks.c         where ranks are workers of their own, lets one ask for all of them
 *
 * Thread: everything runs on the service loop.
 */
#ifndef GV_ENGINES_HEALTH_CHECK_H
#define GV_ENGINES_HEALTH_CHECK_H

#include "engines/model_entries.h"
#include "grapevine/base/buf.h"
#include "grapevine/base/list.h"
#include "grapevine/engines/engine.h"
#include "grapevine/engines/engine_ranks.h"
#include "grapevine/engines/probe.h"
#include "grapevine/routing/health/freeze.h"
#include "grapevine/routing/health/not_now.h"
#include "grapevine/routing/health/outlier.h"
#include "grapevine/routing/health/silence.h"
#include "grapevine/routing/health/speed.h"
#include "grapevine/routing/workers/former_views.h"
#include "grapevine/upstream/http_call.h"
#include <jansson.h>

#define GV_HEALTH_CHECK_ACTIVE_MAX 128u /* calls in progress; silence.c has as many of its own */
/* A longer answer is not read. */
#define GV_HEALTH_CHECK_BODY_BYTES  GV_HTTP_CALL_BODY_MAX
#define GV_HEALTH_CHECK_MODELS_PATH "/v1/models" /* every engine answers it at once */

enum gv_health_check_step {
    GV_HEALTH_CHECK_IDLE = 0,
    GV_HEALTH_CHECK_PROBE,
    GV_HEALTH_CHECK_OTHER_PROBE,
    GV_HEALTH_CHECK_CONFIRM,
    GV_HEALTH_CHECK_MODELS,
    GV_HEALTH_CHECK_QUESTION /* number `question` of `engine` */
};

/* The outcome of the last request for /v1/models. */
enum gv_model_listing {
    GV_LISTING_NONE = 0, /* the engine has no such list, or does not show it to the router */
    GV_LISTING_FAILED,   /* an error or no answer; the next request may succeed */
    GV_LISTING_EMPTY,
    GV_LISTING_NAMED
};

/* A request that may still be open when its round of the health check has ended. */
struct gv_slow_question {
    struct gv_http_call *call; /* NULL: none in progress */
    const struct gv_engine_question *question;
    uint64_t awaited_until_ms; /* the round waits for the answer until then; 0: not waiting */
};

struct gv_sleep_watch {
    struct gv_http_call *call; /* NULL: none in progress */
    uint64_t asked_at_ms;
    enum gv_sign sign; /* in the last response to the request for its models */
};

struct gv_order_watch {
    struct gv_http_call *call; /* NULL: none in progress */
    struct gv_order order;     /* as of the last tick */
    uint64_t seen_at_ms, ask_at_ms;
    uint32_t limit, shown_limit; /* the worker's queue limits, as of the last tick */
    const char
        *reason;    /* static: why the order keeps the worker out of service; NULL: it does not */
    bool was_ready; /* and nothing else does */
};

/* How the engine is asked for its load. */
struct gv_load_poll {
    struct gv_http_call *call; /* NULL: none in progress */
    uint64_t due_at_ms;
    uint64_t asked_at_ms;
    uint64_t delay_ms;              /* random; this node waits so long before a poll out of turn */
    bool is_hurried;                /* the next tick polls out of turn */
    const struct gv_engine *engine; /* whose questions are asked */
    uint32_t question;              /* the one in use, or the last one understood */
    uint32_t attempt_count;         /* questions asked without success in this round */
    uint32_t in_flight;             /* requests of the cluster at the worker when it was asked */
    uint32_t in_flight_by_rank[GV_ENGINE_RANKS_MAX]; /* by their places among the polled ranks */
    uint32_t rank_count;                             /* in the last report; 0: there was none */
};

/* Which names of the engine are one loaded model. */
struct gv_shared_runners {
    struct gv_http_call *call; /* NULL: none in progress */
    uint64_t due_at_ms;
    uint32_t list_hash;   /* of the last response to /v1/models */
    uint32_t asked_hash;  /* of the one whose models are asked for */
    uint32_t asked_count; /* of those models */
    uint32_t count;       /* of those that have been described */
    struct {
        uint32_t name, runner; /* hashes; a runner of 0 is unknown */
    } models[GV_RESIDENCY_MODELS_MAX];
    struct gv_model_synonyms synonyms; /* from the last list that was asked for to its end */
};

/* Whether the engine has stopped. */
struct gv_silence_check {
    struct gv_http_call *call; /* NULL: none in progress */
    uint64_t asked_at_ms;
    struct gv_silence silence;
};

/* Whether a data-parallel rank serves. */
struct gv_rank_probe {
    struct gv_health_check *check; /* borrowed */
    struct gv_http_call *call;     /* NULL: none in progress */
    uint32_t rank, index;          /* of the rank that was asked last */
    uint32_t ticket;               /* the last one before that; see outlier.h */
    uint64_t due_at_ms;            /* of the next probe, if it is lost */
};

/* Whether the worker is frozen or slow, or one of its `ranks` is frozen or lost. */
struct gv_outlier_check {
    struct gv_health_check *check;             /* borrowed */
    int32_t canary_rank;                       /* of the one in progress; -1: it names none */
    struct gv_http_call *canary;               /* NULL: none in progress */
    const struct gv_engine_canary *canary_row; /* of the one in progress */
    uint64_t canary_due_at_ms;
    bool has_canary_passed; /* since the last tick */
    struct gv_freeze freeze;
    struct gv_speed speed;
    uint64_t judged_at_ms; /* when `speed` was last compared */
    struct gv_rank_probe probe;
};

/* The present or the last time for which the worker was frozen or silent. */
struct gv_stall_record {
    uint64_t since_ms; /* 0: there is no stall from which the engine could recover */
    uint64_t ended_at_ms;
};

/* Whether the node can choose among the data-parallel ranks of the engine. */
struct gv_rank_check {
    struct gv_rank_numbers reported; /* `first_rank` and `dp_size` of the last health check */
    struct gv_rank_numbers offered;  /* from gv_engine_ranks_of(), likewise */
    struct gv_rank_numbers split;    /* the ranks that were last made workers */
    bool is_news;                    /* a change has not been published yet */
    bool is_beyond_due;              /* once for each health check */
    struct gv_rank_probe beyond;     /* of a rank that is reported, but was refused */
    uint32_t failed_count;           /* the registry has had no room for so many; 0: it had */
    uint32_t ignored_apis;
    struct gv_http_call *call;              /* NULL: no test is in progress */
    const struct gv_engine_rank_test *test; /* the one in progress */
    bool has_result;                        /* all tests were answered since the engine started */
    uint64_t due_at_ms;
    uint64_t pause_ms;
    struct gv_outlier_check *outliers; /* owned: one for each rank that the worker has */
    uint32_t outlier_count;
};

struct gv_health_check {
    struct gv_list link;          /* in probe->checks */
    struct gv_probe *probe;       /* borrowed */
    struct gv_endpoint *endpoint; /* borrowed; NULL: its URL is not supported */
    char url[GV_WORKER_URL_MAX];
    bool is_on_loopback;       /* `url` means another engine on each host */
    uint32_t index;            /* of the worker */
    uint32_t place;            /* where the worker was in the view; looked at first */
    uint64_t sweep;            /* the last one that found the worker in the registry */
    struct gv_http_call *call; /* NULL: none in progress */
    enum gv_health_check_step step;
    const struct gv_engine *engine; /* whose questions are asked */
    uint32_t question;
    bool is_understood; /* the answer to the question before, or none came */

    uint64_t due_at_ms;          /* of the next probe; 0: at once, even out of turn */
    uint64_t probed_at_ms;       /* the last probe was sent */
    uint32_t success_count;      /* in a row */
    uint32_t failure_count;      /* in a row */
    enum gv_cause failure_cause; /* of the last probe that this check has sent in vain */
    uint64_t down_at_ms;         /* from then on the failures are more than a stall; 0: too few */
    uint64_t busy_since_ms;      /* probes time out, other requests are answered; 0: not so */
    bool was_ready;              /* when it was last looked at */
    bool has_had_opinion;        /* this check, or an earlier one of its worker */
    uint32_t digest;             /* gv_turns_digest(), as last seen; 0: not yet */
    uint64_t digest_version;     /* of the registry, when that was last compared */

    struct gv_engine_info info;
    struct gv_engine_run last_run; /* at the check before */
    uint32_t emptied_at;           /* gv_tries_emptied_at(), as last seen */
    bool is_described;             /* the registry has `info` */
    bool was_refused;              /* a connection was, since `info` was last read */
    const char *ready_reason;      /* static; what limits the use of a ready worker, or "" */
    bool lacks_key;                /* its engine wants a key that the router does not have */
    uint64_t listed_count;         /* that of the probe when the last round began */
    bool learns_models;            /* it was registered without models */
    bool learns_runtime;           /* it was registered without a runtime */
    bool is_contradicted; /* the engine's last reported role or ranks contradict the registration */
    bool was_sleeping;    /* the engine was idle or asleep at the previous check */
    const char *too_long_path; /* static: a path whose answer was too long in this round, or NULL */
    bool has_logged_limit;     /* `worker.beyond_limit` has been logged for the present excess */
    enum gv_model_listing listing;
    uint64_t listing_failed_since_ms; /* meaningful while `listing` is FAILED */
    bool has_ever_listed;             /* then other answers do not replace its models */
    uint32_t ignored_model_count;     /* as it was last logged */
    struct gv_http_call *models_call; /* of model_refresh.c; NULL: none in progress */
    uint64_t models_known_at_ms;      /* when the last question was asked that has ended */
    uint64_t models_asked_at_ms;      /* the last time, for any reason */
    uint64_t models_stale_before_ms;  /* a list from before then is renewed at once */
    uint64_t no_adapters_until_ms;    /* it is not asked to load one before then */
    struct gv_slow_question slow;
    struct gv_sleep_watch sleep_watch;
    struct gv_order_watch order_watch;
    struct gv_load_poll load_poll;
    struct gv_shared_runners runners;
    struct gv_silence_check silence_check;
    struct gv_outlier_check outlier_check;
    struct gv_stall_record stall;
    struct gv_rank_check ranks;
};

/* An engine, and when the last byte came from it. */
struct gv_heard {
    uint32_t engine;
    uint64_t at_ms;
};

/* See adapter_loading.h. */
struct gv_adapter_loading {
    struct gv_list loads;   /* owned */
    uint32_t name_count;    /* of the names that those are for */
    struct gv_map refusals; /* a set of hashes, each of an adapter and a worker */
    uint64_t refusals_since_ms;
};

struct gv_probe {
    struct gv_loop *loop;
    const struct gv_probe_shared *shared;
    const struct gv_probe_events *events;
    void *owner;
    struct gv_timer *tick;              /* owned */
    struct gv_timer *refill;            /* owned: between ticks, while calls are at their limit */
    struct gv_endpoints *endpoints;     /* owned */
    struct gv_list checks;              /* owned */
    struct gv_health_check **by_index;  /* owned: the same checks, in GV_WORKERS_MAX places */
    bool had_check[GV_WORKERS_MAX];     /* by worker index */
    struct gv_http_calls calls;         /* owned: of health checks and load polls */
    struct gv_http_calls silence_calls; /* owned */
    struct gv_http_calls slow_calls;    /* owned: slow questions, canaries and loads of adapters */
    struct gv_model_entries models;     /* owned */
    struct gv_adapter_loading adapters;
    const struct gv_registry_view *view; /* a reference */
    struct gv_former_views former_views; /* see views.c */
    uint64_t sweep;                      /* grows by one with each tick */
    uint64_t listed_count;               /* how often a worker's first models became known */
    uint64_t swept_at_ms;
    struct gv_turns turns; /* as of this sweep */
    uint64_t swept_wall_ms;
    uint64_t running_since_ms;   /* this process has not stood still since */
    struct gv_heard heard[2];    /* the two engines heard last */
    uint32_t first;              /* position in the view where the next sweep starts */
    uint32_t trie_count;         /* tries whose model has been looked at */
    uint64_t models_known_at_ms; /* the lowest of the checks that this sweep has seen */
};

/* ---- views.c ---- */

/** The worker as the registry has it now; NULL: it was removed. It stays valid while this response
 * or this worker's tick is handled, but probe->view may by then be another view than the worker's.
 */
const struct gv_worker *gv_health_check_worker(struct gv_health_check *check);

/* The ranks of one engine, which are adjacent in a view. A worker that is no rank is alone. */
struct gv_rank_range {
    const struct gv_worker *first;
    const struct gv_worker *own;
    const struct gv_worker *end; /* behind the last */
};

/** That worker among its ranks, all from one view. The range is empty if the worker was removed. */
struct gv_rank_range gv_health_check_ranks(struct gv_health_check *check);

/** `owner` is the probe. No caller up the stack may hold a worker from these functions. */
void gv_probe_release_former_views(void *owner);

/* ---- health_check.c ---- */

uint64_t gv_health_check_now_ms(const struct gv_health_check *check);

/** Time has passed: send a probe when one is due or a loop could not connect to the worker. */
void gv_health_check_tick(struct gv_health_check *check);

/** A GET to `worker`, which is the worker of `check` and the owner that `on_done` gets. */
struct gv_http_call_request gv_health_check_get(struct gv_health_check *check,
                                                const struct gv_worker *worker, const char *path,
                                                uint64_t timeout_ms, gv_http_call_fn on_done);

/** Is a round collecting answers in check->info? Then that round will update the registry. */
bool gv_health_check_is_asking(const struct gv_health_check *check);

/** Read `body` into check->info with `read`, which may correct the kind of the engine. */
bool gv_health_check_read(struct gv_health_check *check, gv_engine_read_fn read,
                          struct gv_slice body);

/** Copy what `leader` has learned about the engine to `check`, another rank of the same engine. */
void gv_health_check_adopt(struct gv_health_check *check, const struct gv_health_check *leader);

/* ---- readiness.c ---- */

/** Read the answer to /v1/models into check->info, and set check->listing. */
void gv_readiness_read_listing(struct gv_health_check *check,
                               const struct gv_http_call_response *response);

/** Return why the worker must get no requests although its engine answers (static), or NULL. */
const char *gv_readiness_find_obstacle(const struct gv_health_check *check,
                                       const struct gv_worker *worker);

/** Write into `reason` what restricts the use of the ready worker, or "". If the engine exceeds a
 * limit of the router, that is also logged once. */
void gv_readiness_describe_limit(struct gv_health_check *check, const struct gv_worker *worker,
                                 char reason[160]);

/* ---- slow_question.c ---- */

/** Send `question`. Returns true if the round must wait until `on_answer` is called or the answer
 * is overdue. Returns false if an earlier round's question is still open, or sending fails. */
bool gv_slow_question_ask(struct gv_health_check *check, const struct gv_engine_question *question,
                          gv_http_call_fn on_answer);

/** Call on each tick. Returns true once when the round must proceed without the slow answer. */
bool gv_slow_question_is_overdue(struct gv_health_check *check);

/** Handle the answer to a slow question. Returns true if the round is still waiting, and the caller
 * must read the answer. A late answer is read and applied here. */
bool gv_slow_question_end(struct gv_health_check *check,
                          const struct gv_http_call_response *response);

/* ---- sleep_watch.c ---- */

/** Ask the engine whether it sleeps, if it has a path for that. A yes triggers a health check. */
void gv_sleep_watch_ask(struct gv_health_check *check, const struct gv_worker *worker);

/** Call on each tick. Asks whether the engine sleeps if its requests get no output or are
 * refused. */
void gv_sleep_watch_tick(struct gv_health_check *check, const struct gv_worker *worker);

/* ---- orders.c ---- */

/** Call on each tick, before the health check's. */
void gv_orders_tick(struct gv_health_check *check, const struct gv_worker *worker);

/* ---- health_state.c ---- */

/** The engine is back, so requests that have failed there may try it again. */
void gv_health_check_note_return(const struct gv_health_check *check);

/** Set the worker's state in the registry, and report a change to the mesh. */
void gv_health_check_set_state(struct gv_health_check *check, enum gv_worker_state state,
                               const char *reason);

/** The probe succeeded and the worker is what it was registered as: ready after enough of these. */
void gv_health_check_pass(struct gv_health_check *check);

/** The probe failed for all ranks of the engine: not ready after enough of these.
 * `cause` says why there was no response, if that is known. */
void gv_health_check_fail(struct gv_health_check *check, const char *reason, enum gv_cause cause);

/** The probe timed out at an engine that answers other requests: it counts neither way. */
void gv_health_check_skip(struct gv_health_check *check);

/** The worker must get no requests until its registration or its engine has been corrected. */
void gv_health_check_refuse(struct gv_health_check *check, const char *reason);

/** Mark a worker whose engine answers but cannot serve as not ready. Even panic mode skips it. */
void gv_health_check_withhold(struct gv_health_check *check, const char *reason);

/** Not ready at once, with all ranks of the engine; the next probes decide when it is again. */
void gv_health_check_take_out(struct gv_health_check *check, const char *reason);

/** Mark the check's `worker` as not ready at once if service discovery reports it as unready, or
 * outlier detection has ejected it. */
void gv_health_check_follow_veto(struct gv_health_check *check, const struct gv_worker *worker);

/** Is it this node's turn to ask the engine of `worker` what is asked every `period_ms`? */
bool gv_health_check_has_turn(const struct gv_health_check *check, const struct gv_worker *worker,
                              uint64_t period_ms);

/** Must a probe that is due wait for this node's turn? One that is to confirm a change need not. */
bool gv_health_check_awaits_turn(struct gv_health_check *check, const struct gv_worker *worker);

/** While nodes take turns, tell the others when the engine has reported other facts. */
void gv_health_check_follow_digest(struct gv_health_check *check, const struct gv_worker *worker);

/** End this round and send the next probe soon. */
void gv_health_check_retry(struct gv_health_check *check);

/** Restart the check if its `worker` was undrained or registered again, which clears the engine's
 * data in the registry. Call this before writing any result to the registry. */
void gv_health_check_follow_registration(struct gv_health_check *check,
                                         const struct gv_worker *worker);

/* ---- engine_info.c ---- */

/** All questions were asked and check->info holds the answers: update the registry, then end the
 * round with gv_health_check_pass(), _withhold(), _refuse() or _retry(). */
void gv_engine_info_apply(struct gv_health_check *check);

/** When any node has found the engine's cache empty, check at once whether it has restarted, so
 * that all nodes end their measurements together. One that reports no run is taken to have
 * restarted. */
void gv_engine_info_follow_watermark(struct gv_health_check *check);

/** Apply the late answer to a slow question, which is in leader->info: update the registry, or
 * refuse the worker. It does not count as a probe. A gv_rank_fn. */
void gv_engine_info_apply_late(struct gv_health_check *check, const struct gv_health_check *leader,
                               const char *text);

/** The engine was asked for its models only, and `leader` has them: update the registry. A
 * gv_rank_fn. */
void gv_engine_info_apply_models(struct gv_health_check *check,
                                 const struct gv_health_check *leader, const char *text);

/** Tell the load table which of the engine's models share its slots, if they are known. */
void gv_engine_info_set_up_residency(struct gv_health_check *check);

/* ---- shared_runners.c ---- */

/** Call on each tick. Asks for the next model that has not been described since the list changed.
 */
void gv_shared_runners_tick(struct gv_health_check *check, const struct gv_worker *worker);

/* ---- load_poll.c ---- */

/** Time has passed: ask for the load when that is due and no other node has asked. */
void gv_load_poll_tick(struct gv_health_check *check, const struct gv_worker *worker);

/** Poll out of turn, because a report has been needed since `at_ms`. Call this on each tick until
 * one arrives, which may come from another node. A poll that fails is repeated after `period_ms`.
 */
void gv_load_poll_hurry(struct gv_health_check *check, uint64_t at_ms, uint64_t period_ms);

/* ---- model_refresh.c ---- */

/** Before the checks are looked at: note whether another node has served an unknown model. */
void gv_model_refresh_begin(struct gv_probe *probe, const struct gv_registry_view *view,
                            uint64_t now_ms);

/** Time has passed: ask for the models if a request has named an unknown one since. */
void gv_model_refresh_tick(struct gv_health_check *check, const struct gv_worker *worker);

/** After the checks: publish how old the oldest list of models is. */
void gv_model_refresh_end(struct gv_probe *probe);

/* ---- silence.c ---- */

/** Before the checks are looked at: note which engines were heard last, and whether this process
 * has stood still. */
void gv_silence_checks_begin(struct gv_probe *probe, const struct gv_registry_view *view,
                             uint64_t now_ms);

/** Time has passed: take the engine out if it is silent while requests wait there. */
void gv_silence_check_tick(struct gv_health_check *check, const struct gv_worker *worker,
                           const struct gv_registry_view *view);

/* ---- outliers.c, canary.c ---- */

/** Call on each tick. Updates the worker's struct gv_outlier, and ejects it if it is frozen. */
void gv_outlier_check_tick(struct gv_health_check *check);

/** Send a canary to `target`, the worker of own->check or one of its ranks, unless one is in flight
 * or has just failed. The worker's kind must have one. */
void gv_canary_send(struct gv_outlier_check *own, const struct gv_worker *target);

struct gv_canary_call {
    const struct gv_fixed_sample *sample;
    int32_t rank; /* -1: it names none */
    uint64_t timeout_ms;
    gv_http_call_fn on_done;
    void *owner;
};

/** Send a request that engines can recognize as a node's own. Returns whether it was sent. */
bool gv_canary_start(struct gv_health_check *check, const struct gv_worker *worker,
                     const struct gv_canary_call *canary, struct gv_http_call **call);

/** The body of `sample` for the worker, with `rank`, which is moved and may be NULL. The caller
 * frees it with free(). NULL: out of memory. */
char *gv_canary_write_body(const struct gv_fixed_sample *sample, const struct gv_worker *worker,
                           json_t *rank);

/* ---- ejection.c ---- */

/** Eject all ranks of the check's engine, which has just been found silent. */
void gv_ejection_eject_silent(struct gv_health_check *check, const char *reason);

/** Call on each tick. Returns the worker's struct gv_outlier with all but `slow_ratio` updated. */
struct gv_outlier gv_ejection_judge(struct gv_health_check *check, const struct gv_worker *worker);

/** Does `other` serve the base model of `worker`? */
bool gv_ejection_shares_model(const struct gv_worker *worker, const struct gv_worker *other);

/* ---- rank_routing.c ---- */

/** check->info is complete: take the ranks from it. */
void gv_rank_routing_read_info(struct gv_health_check *check);

/** Give the worker those ranks in the registry, if the node may choose among them. */
void gv_rank_routing_apply(struct gv_health_check *check);

/** With --dp-aware, have a worker made of each of those ranks. Returns whether the check's own
 * worker is replaced by them. */
bool gv_rank_routing_split(struct gv_health_check *check, const struct gv_worker *worker);

/** The engine has refused a rank with `text`, which may state the ranks that it has. */
void gv_rank_routing_read_refusal(struct gv_health_check *check, struct gv_slice text);

/** Forget the prefixes of the rank with this index. If it returns, it does so with an empty cache.
 */
void gv_rank_routing_forget(struct gv_health_check *check, uint32_t index);

/** What the engine has last stated holds no longer. */
void gv_rank_routing_drop_statement(struct gv_health_check *check);

/** Call on each tick. Follows the options and the cluster, and tests the engine when that is due.
 */
void gv_rank_routing_tick(struct gv_health_check *check);

/** Another process may be behind the worker's URL, so it is tested anew. */
void gv_rank_routing_note_restart(struct gv_health_check *check);

/** Cancel all calls, and free the memory. */
void gv_rank_routing_end(struct gv_health_check *check);

/* ---- rank_probe.c ---- */

/** Call on each tick for `target`, which is the check's worker or one of its ranks. */
void gv_rank_probe_tick(struct gv_rank_probe *own, struct gv_health_check *check,
                        const struct gv_worker *target);

/** Call on each tick. If the engine has stated fewer ranks than it reports, this finds out whether
 * it has more again. */
void gv_rank_probe_beyond(struct gv_health_check *check);

/* ---- ranks.c ---- */

/** Are these two ranks of one engine? They are neighbours in the registry's view. */
bool gv_ranks_are_siblings(const struct gv_worker *one, const struct gv_worker *other);

/** The check that probes the engine for this worker: its own, unless it is a rank. */
struct gv_health_check *gv_ranks_leader(struct gv_health_check *check);

/** `leader` is the check whose result applies. */
typedef void (*gv_rank_fn)(struct gv_health_check *check, const struct gv_health_check *leader,
                           const char *text);

/** Apply a result to all ranks that `check` probes for, itself last. */
void gv_ranks_apply(struct gv_health_check *check, gv_rank_fn apply, const char *text);

#endif
