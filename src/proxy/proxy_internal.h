/*
 * proxy_internal.h - what the files of one proxy share: the proxy, its clients, their requests.
 *
 * proxy.c owns the proxy, http1.c and http2.c the connections with their clients, request.c the
 * requests, local.c the calls that the admin API answers. Everything here belongs to one loop and
 * its thread.
 *
 *     proxy -owns-> connection -owns-> client -owns-> request -owns-> one or two upstreams
 *
 * An object that ends inside a callback is taken out of its lists at once. Its memory is freed when
 * no callback is on the stack any more: that of a client in the last event of its connection or
 * HTTP/2 stream, that of requests and of the proxy at the end of the loop's turn (on_turn_end() in
 * proxy.c). So a function may use its arguments until it returns, whatever it has called.
 */
#ifndef GV_PROXY_PROXY_INTERNAL_H
#define GV_PROXY_PROXY_INTERNAL_H

#include "grapevine/base/list.h"
#include "grapevine/base/prng.h"
#include "grapevine/http/date.h"
#include "grapevine/http/parser.h"
#include "grapevine/net/inbox.h"
#include "grapevine/net/listener.h"
#include "grapevine/net/loop.h"
#include "grapevine/net/timer.h"
#include "grapevine/proxy/plan_builder.h"
#include "grapevine/proxy/retry.h"
#include "grapevine/routing/health/retry_budget.h"
#include "grapevine/routing/workers/former_views.h"
#include "grapevine/upstream/connection.h"
#include "grapevine/upstream/http_call.h"
#include "proxy/client/client.h"
#include "proxy/heap_trim.h"
#include "proxy/list_walk.h"
#include "proxy/place/queue/queue_metrics.h"
#include "proxy/place/queue/wakeups.h"
#include "proxy/registry_watch.h"
#include "proxy/telemetry/access_log.h"
#include "proxy/telemetry/worker_series.h"

#define GV_PROXY_TICK_MS            100u
#define GV_PROXY_TEXT_KEEP_BYTES    (1024u * 1024) /* a larger prompt buffer is freed after use */
#define GV_PROXY_SCRATCH_BYTES      (8u * 1024 * 1024)
#define GV_PROXY_HEADER_LINES_BYTES (256u * 1024)
#define GV_PROXY_SHUT_MS            100u /* connections that have begun get this long to arrive */
#define GV_CLIENT_BODY_GROWTH       4u /* memory for a body: at most this often what has arrived */
#define GV_CLIENT_DROPPED_BYTES     65536u /* of a body behind a wrong method */
#define GV_CLIENT_LINGER_MS         2000u  /* for the last bytes of a response to be sent */
#define GV_CLIENT_DRAIN_IDLE_MS     1000u  /* in a drain, for requests that are on their way */
#define GV_CLIENT_WORKER_WAIT_MS    2000u  /* for the first health check of the only workers */
#define GV_FREE_LIST_MAX            64u    /* requests whose memory a loop keeps for reuse */
/* Tickets (gate.c) that a loop may have beyond --queue-size. A ticket that was granted its permit
 * has left the queue, but lives until its message reaches the loop. */
#define GV_TICKETS_EXTRA 1024u
/* Tickets of a loop for requests that need a permit again after waiting for room at a worker.
 * Further such requests ask when they are next woken. */
#define GV_TICKETS_REENTRY_MAX 64u
/* Limit of routing: Retries that a thread has before any traffic. Beyond: Further ones have to
 * be earned by first attempts. */
#define GV_RETRY_RESERVE 10u
/* Limit of routing: Retries that a thread may save up under --retry-budget-ratio. Beyond: A request
 * is not retried while the budget is used up, unless its worker was lost. */
#define GV_RETRY_BURST 100u
/* Limit of routing: Retries per second that a thread may always send. Beyond: Further ones come
 * out of its budget. */
#define GV_RETRY_FLOOR_PER_S 3u

struct gv_mooncake;

/* Every message to a proxy's inbox begins with struct gv_proxy_message. */
enum gv_proxy_message_kind {
    GV_MESSAGE_CALL = 0, /* the admin API has answered a call */
    GV_MESSAGE_ADMITTED, /* the concurrency limiter lets a waiting request through */
    GV_MESSAGE_REGISTRY, /* the worker registry has changed */
    GV_MESSAGE_WAKEUP,   /* waiting requests have reached the head of a queue, or were shed */
    GV_MESSAGE_DRAIN,
    GV_MESSAGE_CLOSE
};

struct gv_proxy_message {
    enum gv_proxy_message_kind kind;
};

struct gv_proxy {
    struct gv_loop *loop;                    /* borrowed */
    const struct gv_proxy_shared *shared;    /* borrowed */
    const struct gv_proxy_shared *confirmed; /* last given to gv_latest_confirm(); only compared */
    struct gv_listener *listeners[GV_PROXY_SOCKETS_MAX]; /* owned */
    uint32_t listener_count;                             /* 0 once they are closed */
    struct gv_addr addr;
    struct gv_endpoints *endpoints;  /* owned; NULL once closed */
    struct gv_mooncake *mooncake;    /* owned; NULL unless --pd-protocol vllm-mooncake */
    struct gv_prompt_reader *reader; /* owned */
    struct gv_buf prompt_text;       /* owned: the canonical prompt of the request being planned */
    struct gv_buf scratch;           /* owned: bytes being written to a client */
    struct gv_buf frames;            /* owned: frames being written to an HTTP/2 client */
    struct gv_buf corrected;         /* owned: bytes of a response, see cached_tokens.h */
    struct gv_buf header_lines;      /* owned: header lines of the router being written */
    struct gv_placement placement;   /* owns its working memory; rebuilt when `shared` changes */
    struct gv_request *free_requests[GV_FREE_LIST_MAX]; /* owned; see lifetime.h */
    uint32_t free_count;
    struct gv_inbox *inbox;              /* owned */
    struct gv_list_walk tick_walk;       /* through `connections` */
    struct gv_timer *tick_slice;         /* owned: continues the walk */
    struct gv_timer *sweep_slice;        /* owned: closes the next idle connections to workers */
    struct gv_timer *tick;               /* owned */
    struct gv_timer *drain_timer;        /* owned; NULL unless draining */
    const struct gv_registry_view *view; /* a reference; see gv_proxy_view() */
    struct gv_former_views former_views; /* released at the end of the turn */
    bool view_has_pairs;                 /* gv_proxy_has_pairs() of `view` */
    struct gv_list connections;          /* owned: those of clients */
    struct gv_list resuming;             /* HTTP/1.1 connections whose pipelined bytes are next */
    struct gv_list writing;              /* HTTP/2 connections with frames to send */
    struct gv_list waiting;              /* requests that wait for a worker, see waiting.h */
    struct gv_list ended;                /* owned: requests that ended in this turn of the loop */
    struct gv_turn_hook turn_end;
    struct gv_registry_watcher watcher;
    struct gv_proxy_message registry_message; /* posted by `watcher` */
    struct gv_wakeups wakeups;                /* of requests that wait for room, see queueing.h */
    struct gv_proxy_message wakeup_message;   /* posted by `wakeups` */
    struct gv_queue_metrics queue_metrics;
    uint64_t abort_warning_at_ms;      /* queue.abort_missed is not logged again before this time */
    struct gv_http_calls worker_calls; /* owned: aborts, pings and polls of workers */
    struct gv_list backgrounds;        /* owned, see background.h */
    uint32_t background_count;
    uint32_t client_count;   /* connections */
    uint32_t http2_count;    /* of them, those that speak HTTP/2 */
    uint32_t active_count;   /* requests and pending calls */
    uint32_t call_count;     /* pending calls */
    uint32_t ticket_count;   /* requests queued at the concurrency limiter, see gate.c */
    uint32_t reentry_count;  /* those of `ticket_count` that have had a permit before */
    uint32_t planning_count; /* bodies being read or unpacked on another thread, see planning.h */
    uint64_t request_count;
    uint64_t serial; /* of the last request */
    struct gv_prng prng;
    struct gv_retry_budget budget; /* of retries */
    struct gv_series_cache series;
    struct gv_exporter *exporter;  /* owned; NULL without --enable-trace */
    struct gv_heap_trim heap_trim; /* of the first proxy of the process */
    bool trims_heap;
    bool restores_bills;           /* at its first tick; see background.h */
    uint64_t queued_bytes;         /* for all clients, at the last tick */
    uint64_t date_s;               /* of `date` */
    char date[GV_DATE_TEXT_BYTES]; /* see gv_request_head_date() */
    uint64_t buffer_budget_bytes;  /* of all loops, see --max-buffer-memory */
    char label[16];                /* the value of the label `loop` in metrics */
    size_t continuation_bytes;     /* kept to continue answers, at the last tick */
    bool warned_of_lost_prefill;   /* vLLM's connector does not fit --pd-protocol; logged once */
    bool warned_of_idle_workers;   /* policy passthrough uses one worker only; logged once */
    bool has_release; /* a worker has room again: waiting requests try at the end of the turn */
    bool started;     /* the node is ready for its first requests */
    bool awaits_port; /* the listener takes connections only once the node has started */
    uint64_t queue_ends_at_us; /* while draining: from then on no request waits for room */
    bool draining;
    bool is_port_shut; /* the port accepts no new connections */
    bool drained;      /* on_drained was called */
    bool closing;
    gv_proxy_fn on_drained;
    void *drain_owner;
    gv_proxy_fn on_closed;
    void *close_owner;
};

/* ---- shared.c ---- */

/** Make the proxy use `shared` from now on, and update what is derived from it. */
void gv_proxy_use_shared(struct gv_proxy *proxy, const struct gv_proxy_shared *shared);

/** Take the proxy's first view of the registry, and give back its last ones. */
void gv_proxy_acquire_view(struct gv_proxy *proxy);
void gv_proxy_release_view(struct gv_proxy *proxy);

/** Change over to the options of the last reload, see latest.h. */
void gv_proxy_follow_reload(struct gv_proxy *proxy);

/** Call gv_proxy_follow_reload(), then gv_latest_confirm(), which allows the old table of keys to
 * be freed. Call this only from a timer, where no function on the stack uses the old options. */
void gv_proxy_confirm_reload(struct gv_proxy *proxy);

/** The current registry view; borrowed until the end of the loop's turn. */
const struct gv_registry_view *gv_proxy_view(struct gv_proxy *proxy);

/** Is this router configured for pairs, or does it have a prefill or decode worker? */
bool gv_proxy_runs_pairs(struct gv_proxy *proxy);

/* ---- request_head.c ---- */

/** Find the route of the request and check its method and key. Sets client->route, api, tenant,
 * steering, asks_description and keeps_body, and may shorten the path of client->head. */
enum gv_problem gv_request_head_judge(struct gv_client *client);

/** Does --tenant-models keep the sender of the current request from some models of the engines? */
bool gv_request_head_has_model_list(const struct gv_client *client);

/** Which steering fields (api/steering.h) must be removed from the current request. That depends on
 * whether its API key is a tenant's, and on whether the router runs prefill/decode pairs now. */
enum gv_steering gv_request_head_steering(const struct gv_client *client);

/** Set client->request_id: the client's own, or a random one. `head` NULL: it could not be parsed.
 */
void gv_request_head_name(struct gv_client *client, const struct gv_head *head);

/** Do clients send keys in the header of this name? */
bool gv_request_head_is_key_header(struct gv_slice name);

/** Is the key of the current request for the router alone? So are those of tenants and operators;
 * no worker may get them. */
bool gv_request_head_hides_key(const struct gv_client *client);

/** The name of the tenant that sent the current request; "" for others. */
const char *gv_request_head_tenant(const struct gv_client *client);

/** The name or digest of the API key of the current request; "" if no key was verified. */
const char *gv_request_head_key_name(const struct gv_client *client);

/** Append the header lines that every response to the current request carries; `problem` is the
 * error it reports, or NONE. If the request head could not be parsed, that is the request id alone.
 * Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_request_head_lines(const struct gv_client *client,
                                              enum gv_problem problem, struct gv_buf *out);

/** Append the header line Date with the time of this turn of the loop. Errors: as gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_request_head_date(struct gv_proxy *proxy, struct gv_buf *out);

/* ---- request.c ---- */

/** Send the client's request, which is complete or has begun as an upload, to a worker.
 * client->body is moved. */
void gv_request_start(struct gv_client *client);

/** The client has disconnected: end the request. */
void gv_request_client_gone(struct gv_request *request);

void gv_request_tick(struct gv_request *request, uint64_t now_ms);

/* ---- readiness.c ---- */

/** Answer /health, /liveness and /readiness. */
void gv_readiness_probe(struct gv_client *client);

/* ---- local.c ---- */

/** Hand the client's request to the admin API; gv_pending_call_deliver() answers it later. */
void gv_pending_call_start(struct gv_client *client);

/** The client has disconnected: the answer will be dropped. */
void gv_pending_call_detach(struct gv_pending_call *pending);

/** The answer has arrived. Frees the call. */
void gv_pending_call_deliver(struct gv_pending_call *pending);

#endif
