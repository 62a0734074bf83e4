/*
 * world.h - a cluster of real processes on loopback: engines (mockworker) and routers, with
 * functions to control and query them.
 */
#ifndef GV_TESTS_SUPPORT_WORLD_H
#define GV_TESTS_SUPPORT_WORLD_H

#include "grapevine/crypto/operator_key.h"
#include "support/process.h"
#include "support/talk.h"

#define GV_WORLD_WORKERS_MAX  16
#define GV_WORLD_NODES_MAX    8
#define GV_WORLD_URL_BYTES    600
#define GV_WORLD_DIGEST_BYTES 80

struct gv_world_worker {
    struct gv_process process;
    uint16_t port;
    uint16_t bootstrap_port; /* of prefill workers */
    char url[64];
    char role[12];
    bool is_guest; /* it runs in the process of an earlier engine */
};

struct gv_world_node {
    struct gv_process process;
    uint16_t port;      /* data */
    uint16_t mesh_port; /* 0: no mesh */
    uint16_t metrics_port;
    char name[16];
    char key[GV_OWN_KEY_BYTES]; /* its own operator key at the start; "": it has none */
};

struct gv_world {
    struct gv_world_worker workers[GV_WORLD_WORKERS_MAX];
    size_t worker_count;
    struct gv_world_node nodes[GV_WORLD_NODES_MAX];
    size_t node_count;
    const char *const
        *node_flags; /* borrowed: appended to every node's flags; NULL-terminated, or NULL */
    const char *const *worker_flags; /* the same for engines, from the next start on */
};

/** Initialise the world, and start `workers` regular engines with `worker_flags` (or NULL). */
void gv_world_init(struct gv_world *world, int workers, const char *const *worker_flags);

/** Start an engine that need not belong to a world. A zeroed `worker` is regular, at any port. */
void gv_world_launch_worker(struct gv_world_worker *worker, const char *const *flags);

/** Start an engine of `role` ("regular", "prefill" or "decode") that answers without delay. */
struct gv_world_worker *gv_world_add_worker(struct gv_world *world, const char *role);

/** Start `count` regular engines in one process, as --shared-store-tokens needs. Returns the first,
 * which has the process. gv_world_order() restarts one of them. */
struct gv_world_worker *gv_world_add_workers(struct gv_world *world, int count,
                                             const char *const *flags);

/** Start an engine again on its port after its process has ended. Its cache is empty. */
void gv_world_restart_worker(struct gv_world *world, struct gv_world_worker *worker);

/** The engine at `url`; NULL: there is none in this world. */
struct gv_world_worker *gv_world_worker_at(struct gv_world *world, const char *url);

/** Start a node with these two lists of flags and no others, wait until it listens, and note its
 * ports. It need not belong to a world. */
bool gv_world_launch(struct gv_world_node *node, const char *const *common,
                     const char *const *flags);

/** Start a node with all workers started so far and all earlier nodes as seeds, and wait until it
 * listens. `flags` (NULL-terminated, or NULL) are appended last. */
struct gv_world_node *gv_world_add_node(struct gv_world *world, const char *const *flags);

/** The same, and wait as gv_world_await_ready() does. */
struct gv_world_node *gv_world_add_ready_node(struct gv_world *world, const char *const *flags);

/** Start the `count` nodes of a world, and wait until they see each other and are ready. */
void gv_world_add_cluster(struct gv_world *world, int count, const char *const *flags);

/** Initialise the world with `workers` regular engines and one node with `flags`, and wait until it
 * is ready for requests. */
struct gv_world_node *gv_world_start(struct gv_world *world, int workers, const char *const *flags);

/** Initialise the world with no engine and one node with `flags`, and wait until it listens. */
struct gv_world_node *gv_world_start_alone(struct gv_world *world, const char *const *flags);

/** Start a node again with its name and ports, after its process has ended. */
bool gv_world_restart_node(struct gv_world *world, struct gv_world_node *node,
                           const char *const *flags);

/** Wait until every node is ready and sees all workers as ready, so that it may choose any of them.
 */
bool gv_world_await_ready(struct gv_world *world);

/** Does /readiness of the node answer 200? For gv_test_await(). */
bool gv_world_node_is_ready(void *node);

/** Wait until the node accepts requests, even if there is no worker for them. */
bool gv_world_await_started(struct gv_world_node *node);

/** The members that the node sees alive. */
int gv_world_alive(const struct gv_world_node *node);

/** Has the node the digest in `first`? If that is "", it becomes the node's. */
bool gv_world_has_digest(const struct gv_world_node *node, char first[GV_WORLD_DIGEST_BYTES]);

/** Wait until every node sees `count` members alive. */
bool gv_world_await_members(struct gv_world *world, int count);

/** Wait until all nodes have the same digest. */
bool gv_world_await_agreement(struct gv_world *world);

/** Send a chat request with `prompt`. Returns the status, and in `worker` the worker that answered
 * (from x-grapevine-worker). */
int gv_world_chat(struct gv_world_node *node, const char *prompt, char *worker, size_t size);

/** The same with the prompt of 900 bytes that gv_world_prompt() makes of `seed`. `worker` is NULL
 * or has GV_WORLD_URL_BYTES. */
int gv_world_chat_seed(struct gv_world_node *node, int seed, char *worker);

/** Send a chat request on a connection of its own, without reading the answer; returns the
 * connection. */
int gv_world_send_chat(struct gv_world_node *node, const char *prompt, bool stream);

/** The choice of a node: "url", or "prefill-url + decode-url". False: it would choose none. */
bool gv_world_explain(struct gv_world_node *node, const char *prompt, char *worker, size_t size);

/** Fill `prompt` with text generated from `seed`. Prompts of different seeds have no common block.
 */
void gv_world_prompt(char *prompt, size_t size, int seed);

/** The id of the worker at `url` on this node; "": the node does not have it. */
void gv_world_worker_id(struct gv_world_node *node, const char *url, char id[64]);

/** Send DELETE /workers/{id} for the worker at `url` to this node; the status. */
int gv_world_remove_worker(struct gv_world_node *node, const char *url);

/** GET `path` and return the number of the first "name": after the text `after`; -1: there is none.
 */
long gv_world_number(struct gv_world_node *node, const char *path, const char *after,
                     const char *name);

/** The number of workers that /readiness of the node counts as healthy. */
long gv_world_healthy(struct gv_world_node *node);

/** A chat request body with this prompt. The caller frees it. */
char *gv_world_chat_body(const char *prompt, bool stream);

/** Set a fault of an engine; `json` as for /_mock/fault of mockworker. */
void gv_world_fault(struct gv_world_worker *worker, const char *json);

/** Does the last request that the engine got contain this text, in its head or body? */
bool gv_world_was_sent(struct gv_world_worker *worker, const char *text);

/** A number of the engine's statistics, e.g. "requests". */
long gv_world_stat(struct gv_world_worker *worker, const char *name);

/** Wait until that number is `value`. */
bool gv_world_await_stat(struct gv_world_worker *worker, const char *name, long value);

/** The sum of that number over all running engines. */
long gv_world_sum(struct gv_world *world, const char *name);

/** Wait until that sum is `value`. */
bool gv_world_await_sum(struct gv_world *world, const char *name, long value);

/** Send the engine a control request: "reset" its faults and statistics, or "restart". */
void gv_world_order(struct gv_world_worker *worker, const char *order);

/** The number of requests in flight that `node` counts at this worker, including those of other
 * nodes. */
long gv_world_load(struct gv_world_node *node, const char *url);

/** Wait until that is `value`. */
bool gv_world_await_load(struct gv_world_node *node, const char *url, long value);

/** Wait until no node counts a request in flight and no engine has one. */
bool gv_world_await_idle(struct gv_world *world);

/** Stop all processes and fakes. Also ends the test program with an error if one of them had
 * crashed before.
 */
void gv_world_end(struct gv_world *world);

/** Start a node whose workers are all fakes, and wait until it listens. If `prefills` is not 0,
 * that many are prefill workers, and the rest are decode workers. */
struct gv_world_node *gv_world_add_node_for_fakes(struct gv_world *world, size_t prefills,
                                                  const char *const *flags);

/** Do the metrics of the node contain `text`? */
bool gv_world_has_metric(const struct gv_world_node *node, const char *text);

/** The number behind `mark` in the node's metrics; -1: there is none. */
double gv_world_metric(const struct gv_world_node *node, const char *mark);

/** POST `json` to `path` of an engine, which must answer 200. */
void gv_world_control(const struct gv_world_worker *worker, const char *path, const char *json);

/** POST a chat with `prompt` to `path`, and read the response. */
struct gv_reply gv_world_ask(const struct gv_world_node *node, const char *path,
                             const char *headers, const char *prompt);

/** As gv_world_start(), with flags for the engines. */
struct gv_world_node *gv_world_start_with(struct gv_world *world, int workers,
                                          const char *const *worker_flags,
                                          const char *const *flags);

/** Initialise the world with `workers` regular engines and a ready cluster of three nodes. */
void gv_world_start_three(struct gv_world *world, int workers, const char *const *worker_flags);

#endif
