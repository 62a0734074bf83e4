/*
 * listener.c - see listener.h. A timer reads all sockets ten times a second, since nothing is
 * gained by earlier news, and a wake-up for every batch of every engine would cost more than the
 * rest.
 */
#include "grapevine/kvevents/listener.h"

#include "grapevine/base/log.h"
#include "grapevine/base/mem.h"
#include "grapevine/http/uri.h"
#include "grapevine/net/loop.h"
#include "grapevine/net/timer.h"
#include "grapevine/routing/workers/loopback.h"
#include "kvevents/kv_follower.h"

#include <string.h>
#include <zmq.h>

#define READ_MS     100
#define BATCHES_MAX 1000 /* of one engine in a row; the others then get their turn */
#define SOCKETS_MAX 40000
#define NEWS_MS     5000 /* an event that is older was replayed from the engine's history */

struct follower {
    char url[GV_WORKER_URL_MAX]; /* of the worker, also for one of its ranks */
    int32_t rank;                /* of its `ranks`; -1: none */
    bool is_wanted;              /* scratch of update_followers() */
    bool is_heard;               /* this and the next two: what was logged last */
    bool is_silent;
    uint64_t lost_count;
    struct gv_kv_follower core;
};

struct gv_kv_listener {
    struct gv_kv_listener_options options;
    struct gv_loop *loop; /* owned, as the next three */
    struct gv_timer *timer;
    void *context;               /* of libzmq */
    struct follower **followers; /* by worker index; NULL: not listened to */
    uint32_t end;                /* no follower from here on */
    uint64_t concluded_at_ms;
};

/* ---- which engines -----------------------------------------------------------------------------
 */

/* Ports from the worker's label, from --kv-events, or as the engine told, in this order. */
static bool find_address(const struct gv_kv_listener *listener, const struct gv_worker *worker,
                         struct gv_kv_address *address)
{
    struct gv_uri uri;
    char loopback[GV_WORKER_URL_MAX];
    if (gv_uri_parse(gv_worker_own_url(worker, loopback), &uri) != GV_OK) {
        return false;
    }
    struct gv_cache_told told =
        gv_engine_cache_told(gv_load_cache(listener->options.load, worker->index));
    struct gv_kv_ports ports =
        gv_kv_ports_choose(worker, listener->options.ports, told.ports, told.first_rank);
    *address = (struct gv_kv_address){.events_port = ports.events, .replay_port = ports.replay};
    gv_slice_copy_text(gv_slice_text(uri.host), address->host, sizeof address->host);
    /* Until its first health check, an engine has not said which ranks it serves. The replay from
     * another rank's port would be taken for its own. */
    return ports.events != 0 && (worker->state != GV_WORKER_PENDING || told.rank_count > 0);
}

static void stop_following(struct gv_kv_listener *listener, uint32_t index)
{
    struct follower *follower = listener->followers[index];
    gv_engine_cache_set_events(gv_load_cache(listener->options.load, index),
                               &(struct gv_cache_events){.state = GV_EVENTS_NONE});
    gv_kv_stream_close(&follower->core.stream);
    gv_mem_free(GV_MEM_TRIE, follower);
    listener->followers[index] = NULL;
}

static void follow(struct gv_kv_listener *listener, const struct gv_worker *worker,
                   const struct gv_kv_address *address)
{
    struct follower *follower = gv_mem_new(GV_MEM_TRIE, sizeof *follower);
    if (follower == NULL) {
        return; /* the next call tries again */
    }
    gv_slice_copy_text(gv_target_url(worker), follower->url, sizeof follower->url);
    follower->rank = gv_target_rank(worker);
    follower->core.worker = worker->index;
    follower->core.opened_at_ms = gv_clock_us() / 1000;
    enum gv_err err = gv_kv_stream_open(&follower->core.stream, listener->context, address);
    if (err != GV_OK) {
        /* Event: The node cannot subscribe to the KV cache events of an engine. */
        gv_log(GV_LOG_WARN, "kv_events.unopened", GV_STR("worker", follower->url),
               GV_UINT("port", address->events_port), GV_ERR(err));
        gv_mem_free(GV_MEM_TRIE, follower);
        return;
    }
    listener->followers[worker->index] = follower;
    listener->end = worker->index >= listener->end ? worker->index + 1 : listener->end;
}

static bool is_same(const struct follower *follower, const struct gv_worker *worker,
                    const struct gv_kv_address *address)
{
    const struct gv_kv_address *present = &follower->core.stream.address;
    return gv_slice_is(gv_target_url(worker), follower->url) &&
           follower->rank == gv_target_rank(worker) && strcmp(present->host, address->host) == 0 &&
           present->events_port == address->events_port &&
           present->replay_port == address->replay_port;
}

/* One node listens to all ranks of the worker at `url`. */
static void update_follower(struct gv_kv_listener *listener, const struct gv_worker *target,
                            const char *url)
{
    const struct gv_kv_listener_options *options = &listener->options;
    struct gv_kv_address address;
    if (!find_address(listener, target, &address) || !options->is_chosen(options->owner, url)) {
        return;
    }
    struct follower *present = listener->followers[target->index];
    if (present != NULL && !is_same(present, target, &address)) {
        stop_following(listener, target->index);
        present = NULL;
    }
    if (present == NULL) {
        follow(listener, target, &address);
    }
    if (listener->followers[target->index] != NULL) {
        listener->followers[target->index]->is_wanted = true;
    }
}

static void update_followers(struct gv_kv_listener *listener)
{
    const struct gv_kv_listener_options *options = &listener->options;
    const struct gv_registry_view *view = gv_registry_acquire(options->registry);
    for (uint32_t i = 0; i < listener->end; i++) {
        if (listener->followers[i] != NULL) {
            listener->followers[i]->is_wanted = false;
        }
    }
    for (uint32_t i = 0; i < view->count; i++) {
        GV_EACH_TARGET(&view->workers[i], target)
        {
            update_follower(listener, target, view->workers[i].url);
        }
    }
    gv_registry_release(options->registry, view);
    for (uint32_t i = 0; i < listener->end; i++) {
        if (listener->followers[i] != NULL && !listener->followers[i]->is_wanted) {
            stop_following(listener, i);
        }
    }
}

/* ---- conclusions -------------------------------------------------------------------------------
 */

static void log_emptied(const struct follower *follower, uint64_t wall_ms)
{
    uint64_t emptied_ms = follower->core.stream.emptied_wall_ms;
    if (emptied_ms == 0 || emptied_ms + NEWS_MS < wall_ms) {
        return;
    }
    /* Event: The KV cache events of an engine show that its cache was emptied. Its cached prefixes
     * are forgotten. `rank` is its data-parallel rank, or -1. */
    gv_log(GV_LOG_INFO, "worker.cleared", GV_STR("worker", follower->url),
           GV_INT("rank", follower->rank),
           GV_STR("reason", follower->core.stream.has_restarted
                                ? "its events began again"
                                : "it reported that its cache was cleared"));
}

static void log_changes(struct follower *follower, uint64_t now_ms)
{
    const struct gv_kv_stream *stream = &follower->core.stream;
    const struct gv_kv_address *address = &stream->address;
    uint16_t port = address->replay_port != 0 ? address->replay_port : address->events_port;
    bool was_silent = follower->is_silent;
    bool was_heard = follower->is_heard;
    follower->is_silent = gv_kv_follower_is_silent(&follower->core, now_ms);
    follower->is_heard = stream->heard_at_ms != 0 && !follower->is_silent;
    if (follower->is_heard && !was_heard) {
        /* Event: KV cache events of an engine arrive. `tokens` is what its cache holds according to
         * them. */
        gv_log(GV_LOG_INFO, "kv_events.heard", GV_STR("worker", follower->url),
               GV_UINT("port", port),
               GV_UINT("tokens", gv_kv_blocks_tokens(&stream->blocks, GV_TIER_DEVICE)));
    }
    if (follower->is_silent && !was_silent) {
        /* Event: An engine serves requests, but none of its KV cache events arrives, or none can be
         * read. */
        gv_log(GV_LOG_WARN, "kv_events.silent", GV_STR("worker", follower->url),
               GV_UINT("port", port), GV_UINT("unreadable", stream->counters.broken),
               GV_STR("advice",
                      "check that routers reach this port, and the engine's --kv-events-config"));
    }
    if (stream->counters.lost > 2 * follower->lost_count) { /* ever more rarely */
        follower->lost_count = stream->counters.lost;
        /* Event: Some KV cache events of an engine were missed and could not be replayed. The line
         * becomes rarer as `gaps` grows. `rank` is its data-parallel rank, or -1. */
        gv_log(GV_LOG_WARN, "kv_events.lost", GV_STR("worker", follower->url),
               GV_INT("rank", follower->rank), GV_UINT("gaps", stream->counters.lost),
               GV_STR("advice", "give the engine a replay_endpoint, or more buffer_steps"));
    }
}

static void conclude(struct gv_kv_listener *listener, struct follower *follower, uint64_t now_ms,
                     uint64_t wall_ms)
{
    log_emptied(follower, wall_ms);
    gv_kv_follower_conclude(&follower->core, &listener->options, now_ms, wall_ms);
    log_changes(follower, now_ms);
}

static void on_time(void *owner)
{
    struct gv_kv_listener *listener = owner;
    uint64_t now_ms = gv_clock_us() / 1000;
    uint64_t wall_ms = gv_clock_wall_ms();
    bool is_due = now_ms >= listener->concluded_at_ms + GV_KV_CONCLUDE_MS;
    if (is_due) {
        listener->concluded_at_ms = now_ms;
        update_followers(listener);
    }
    for (uint32_t i = 0; i < listener->end; i++) {
        struct follower *follower = listener->followers[i];
        if (follower == NULL) {
            continue;
        }
        struct gv_kv_stream *stream = &follower->core.stream;
        bool has_read = gv_kv_stream_read(stream, now_ms, wall_ms, BATCHES_MAX) > 0;
        /* What a replay says is up to a second old when it ends, and should not wait for another.
         */
        bool is_replaying = stream->address.replay_port != 0 && stream->heard_at_ms != 0 &&
                            !gv_kv_follower_is_silent(&follower->core, now_ms);
        if (is_replaying ? has_read && !stream->is_asking : is_due) {
            conclude(listener, follower, now_ms, wall_ms);
        }
    }
}

/* ---- opening and closing -----------------------------------------------------------------------
 */

static enum gv_err open_parts(struct gv_kv_listener *listener)
{
    listener->followers = gv_mem_new(GV_MEM_TRIE, GV_WORKERS_MAX * sizeof(struct follower *));
    listener->context = zmq_ctx_new();
    if (listener->followers == NULL || listener->context == NULL) {
        return GV_ENOMEM;
    }
    (void)zmq_ctx_set(listener->context, ZMQ_MAX_SOCKETS, SOCKETS_MAX);
    enum gv_err err = gv_loop_new("gv-kv-events", &listener->loop);
    if (err == GV_OK) {
        err = gv_timer_open(listener->loop, on_time, listener, &listener->timer);
    }
    if (err == GV_OK) {
        gv_timer_start(listener->timer, READ_MS, READ_MS);
        err = gv_loop_start(listener->loop);
    }
    return err;
}

static void free_parts(struct gv_kv_listener *listener)
{
    for (uint32_t i = 0; i < listener->end; i++) {
        if (listener->followers[i] != NULL) {
            stop_following(listener, i);
        }
    }
    gv_timer_close(listener->timer);
    gv_loop_free(listener->loop);
    if (listener->context != NULL) {
        (void)zmq_ctx_term(listener->context);
    }
    gv_mem_free(GV_MEM_TRIE, listener->followers);
    gv_mem_free(GV_MEM_TRIE, listener);
}

enum gv_err gv_kv_listener_open(const struct gv_kv_listener_options *options,
                                struct gv_kv_listener **listener)
{
    struct gv_kv_listener *made = gv_mem_new(GV_MEM_TRIE, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    made->options = *options;
    enum gv_err err = open_parts(made);
    if (err != GV_OK) {
        free_parts(made);
        return err;
    }
    *listener = made;
    return GV_OK;
}

void gv_kv_listener_close(struct gv_kv_listener *listener)
{
    if (listener != NULL) {
        gv_loop_stop(listener->loop);
        gv_loop_join(listener->loop);
        free_parts(listener);
    }
}
