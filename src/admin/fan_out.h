/*
 * fan_out.h - sends one request to one or several workers and makes one response of their replies.
 *
 *     gv_fan_out_new() --up to 32 pending at a time--> every worker replied or failed
 *         --> plan->finish() makes the response --> on_done() gets it --> freed
 *
 * A fan-out may follow another (`after`), which passes on what it has found in `notes`.
 *
 * A client that disconnects calls gv_fan_out_forget(). The fan-out still goes on, because a request
 * like /flush_cache must reach all workers. Everything runs on the service thread.
 */
#ifndef GV_ADMIN_FAN_OUT_H
#define GV_ADMIN_FAN_OUT_H

#include "admin/audit.h"
#include "grapevine/base/list.h"
#include "grapevine/upstream/http_call.h"

#define GV_FAN_OUT_PATH_BYTES 1025 /* with its NUL; the HTTP client takes no longer path */

/* One worker's reply. */
struct gv_fan_out_reply {
    struct gv_fan_out *fan_out;     /* borrowed */
    const struct gv_worker *worker; /* borrowed from the view of the fan-out */
    enum gv_cause cause;            /* NONE: it replied */
    uint16_t status;
    struct gv_buf body;        /* owned */
    bool has_admin_key;        /* the last request had it */
    bool is_admin_key_refused; /* so the worker's usual key is tried */
    bool is_second;            /* to second_path */
    uint64_t sent_at_us;       /* of the first request */
    uint64_t took_us;          /* until the last reply */
};

struct gv_fan_out_plan {
    const char *method;
    const char *path;        /* with query; copied */
    const char *second_path; /* tried after a 404 for `path`; NULL: none */
    uint64_t timeout_ms;
    uint64_t settle_ms;       /* the response is delayed by this much if any worker has done it */
    uint32_t pending_max;     /* requests under way at a time; 0: 32 */
    struct gv_fan_out *after; /* nothing is sent until this one has finished; may be NULL */
    void (*finish)(struct gv_fan_out *fan_out, struct gv_response *response);
    /* Called before a worker is first asked, and when it has replied or failed; may be NULL. */
    void (*on_asking)(const struct gv_fan_out_reply *reply);
    void (*on_reply)(const struct gv_fan_out_reply *reply);
    struct gv_slice body;      /* JSON, copied; may be empty */
    gv_http_call_keep_fn keep; /* NULL: whole responses are kept */
    /* Callers without a key cannot be limited. So while the same workers are being asked for the
     * same `finish`, a further caller gets that response too. */
    bool is_shared;
    /* Writes the path for one target, in place of `path`; may be NULL. */
    void (*write_path)(const char *path, const struct gv_worker *target,
                       char own_path[GV_FAN_OUT_PATH_BYTES]);
    bool asks_nodes;        /* the targets are other nodes, numbered by the caller */
    bool is_admin;          /* the path is one for which engines may want --worker-admin-api-key */
    const char *client_key; /* for workers without a key, or NULL; may point into `state` */
    void *state;            /* for `finish`; moved, GV_MEM_GENERAL; may be NULL */
    void (*deinit)(void *state); /* called before `state` is freed; may be NULL */
    json_t *
        notes; /* for `finish`, and shared with other fan-outs; a reference is taken; may be NULL */
};

struct gv_fan_out {
    struct gv_list link; /* in gv_fan_outs.list */
    const struct gv_admin_parts *parts;
    struct gv_fan_out_plan plan;
    char *path; /* owned, as the next one: what `plan` points to */
    struct gv_buf body;
    const struct gv_registry_view *view; /* a reference, owned */
    struct gv_fan_out_reply *replies;    /* owned */
    struct gv_timer *timer;              /* owned: runs for plan.settle_ms; may be NULL */
    uint32_t reply_count;
    uint32_t sent_count;
    uint32_t pending_count;
    struct gv_fan_out *next;   /* borrowed: the fan-out that waits for this one; NULL: none */
    struct gv_fan_out *sharer; /* borrowed: the next one that gets this one's response, or NULL */
    void (*on_done)(void *owner, struct gv_response *response); /* NULL: forgotten */
    void *owner;
    struct gv_audit audit; /* written with the response, if is_admitted */
};

struct gv_fan_outs {
    struct gv_loop *loop;               /* borrowed */
    struct gv_http_client *client;      /* owned */
    struct gv_http_client *node_client; /* owned; a client tells its targets apart by number */
    struct gv_list list;                /* of struct gv_fan_out; owned */
};

/**
 * Send the request of `plan` to `workers`, which are in `view` (a reference, moved). Returns NULL
 * when nothing is pending; `*response` is complete then. Otherwise set on_done and owner.
 */
struct gv_fan_out *gv_fan_out_new(const struct gv_admin_parts *parts,
                                  const struct gv_fan_out_plan *plan,
                                  const struct gv_registry_view *view,
                                  const struct gv_worker *const *workers, uint32_t count,
                                  struct gv_response *response);

/**
 * Like gv_fan_out_new(), for a handler that sends its requests itself, and calls
 * gv_fan_out_finish() later. Of `plan`, only `path`, `finish`, `state` and `deinit` are used.
 */
struct gv_fan_out *gv_fan_out_defer(const struct gv_admin_parts *parts,
                                    const struct gv_fan_out_plan *plan,
                                    const struct gv_registry_view *view,
                                    struct gv_response *response);

/** Free the state of a plan with which no fan-out is made. */
void gv_fan_out_free_state(const struct gv_fan_out_plan *plan);

/** Respond with what the plan's `finish` makes, and free the fan-out. */
void gv_fan_out_finish(struct gv_fan_out *fan_out);

/** Do not call on_done: its owner is gone. */
void gv_fan_out_forget(struct gv_fan_out *fan_out);

/** Is it a 2xx? */
bool gv_fan_out_reply_is_ok(const struct gv_fan_out_reply *reply);

/** Text for people: "status 503", "timeout". */
void gv_fan_out_reply_describe(const struct gv_fan_out_reply *reply, char text[64]);

/** What an operator can do about a refusal of the key; NULL: the reply is none. Static. */
const char *gv_fan_out_reply_advice(const struct gv_fan_out_reply *reply);

/** The body as JSON, or as text if it is none. A new reference; NULL: it is empty. */
json_t *gv_fan_out_reply_answer(const struct gv_fan_out_reply *reply);

GV_MUST_USE enum gv_err gv_fan_outs_open(struct gv_fan_outs *fan_outs, struct gv_loop *loop,
                                         const struct gv_proxy_shared *shared);

/** End all fan-outs; the response of each says that this node is shutting down. */
void gv_fan_outs_close(struct gv_fan_outs *fan_outs);

#endif
