/* kv_events.c - see kv_events.h. What happens within FLUSH_MS is one batch. */
#include "kv_events.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/net/timer.h"

#include <msgpack.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <zmq.h>

#define FLUSH_MS    10
#define KEPT_MAX    10000 /* batches that can be replayed */
#define FIRST_TOKEN 1000

struct batch {
    uint64_t number;
    char *data; /* owned, from malloc */
    size_t size;
};

struct kv_events {
    struct kv_events_options options;
    struct engine *engine;  /* borrowed */
    struct gv_timer *timer; /* owned, as the sockets */
    void *context;
    void *publisher;
    void *replay;
    uint16_t port;
    uint16_t replay_port;
    msgpack_sbuffer pending; /* events of the next batch */
    uint32_t pending_count;
    uint64_t run[1024]; /* stored blocks that follow each other, not in `pending` yet */
    uint32_t run_count;
    uint64_t run_parent; /* 0: none */
    uint64_t next;       /* number of the next batch */
    uint64_t lose_count;
    bool loses_replay;
    struct batch *kept; /* owned; a ring of KEPT_MAX */
    uint64_t kept_count;
};

/* ---- events ------------------------------------------------------------------------------------
 */

static void pack_text(msgpack_packer *packer, const char *text)
{
    size_t len = strlen(text);
    (void)msgpack_pack_str(packer, len);
    (void)msgpack_pack_str_body(packer, text, len);
}

static void pack_key(const struct kv_events *events, msgpack_packer *packer, const char *name)
{
    if (events->options.has_maps) {
        pack_text(packer, name);
    }
}

/* The head of an event: its type, and how many fields follow that. */
static void pack_head(struct kv_events *events, msgpack_packer *packer, const char *type,
                      uint32_t field_count)
{
    msgpack_packer_init(packer, &events->pending, msgpack_sbuffer_write);
    if (events->options.has_maps) {
        (void)msgpack_pack_map(packer, field_count + 1);
    } else {
        (void)msgpack_pack_array(packer, field_count + 1);
    }
    pack_key(events, packer, "type");
    pack_text(packer, type);
    events->pending_count += 1;
}

static void pack_hashes(struct kv_events *events, msgpack_packer *packer, const uint64_t *hashes,
                        uint32_t count)
{
    pack_key(events, packer, "block_hashes");
    (void)msgpack_pack_array(packer, count);
    for (uint32_t i = 0; i < count; i++) {
        if (events->options.has_maps) {
            (void)msgpack_pack_uint64(packer, hashes[i]);
        } else { /* SGLang's are signed */
            (void)msgpack_pack_int64(packer, (int64_t)hashes[i]);
        }
    }
}

static void pack_stored(struct kv_events *events, uint32_t block_tokens, const char *medium)
{
    msgpack_packer packer;
    if (events->run_count == 0) {
        return;
    }
    pack_head(events, &packer, "BlockStored", 6);
    pack_hashes(events, &packer, events->run, events->run_count);
    pack_key(events, &packer, "parent_block_hash");
    if (events->run_parent == 0) {
        (void)msgpack_pack_nil(&packer);
    } else if (events->options.has_maps) {
        (void)msgpack_pack_uint64(&packer, events->run_parent);
    } else {
        (void)msgpack_pack_int64(&packer, (int64_t)events->run_parent);
    }
    pack_key(events, &packer, "token_ids");
    uint32_t token_count = events->run_count * block_tokens;
    (void)msgpack_pack_array(&packer, token_count);
    for (uint32_t i = 0; i < token_count; i++) {
        (void)msgpack_pack_uint32(&packer, FIRST_TOKEN + i * 7 % 100000);
    }
    pack_key(events, &packer, "block_size");
    (void)msgpack_pack_uint32(&packer, block_tokens);
    pack_key(events, &packer, "lora_id");
    (void)msgpack_pack_nil(&packer);
    pack_key(events, &packer, "medium");
    pack_text(&packer, medium);
    events->run_count = 0;
}

static void pack_run(struct kv_events *events)
{
    pack_stored(events, events->options.block_tokens, "GPU");
}

static void on_stored(void *owner, uint64_t hash, uint64_t parent)
{
    struct kv_events *events = owner;
    bool follows = events->run_count > 0 && events->run[events->run_count - 1] == parent &&
                   events->options.has_maps;
    if (!follows || events->run_count == sizeof events->run / sizeof events->run[0]) {
        pack_run(events);
        events->run_parent = parent;
    }
    events->run[events->run_count++] = hash;
}

static void pack_removed(struct kv_events *events, uint64_t hash, const char *medium)
{
    msgpack_packer packer;
    pack_run(events);
    pack_head(events, &packer, "BlockRemoved", 2);
    pack_hashes(events, &packer, &hash, 1);
    pack_key(events, &packer, "medium");
    pack_text(&packer, medium);
}

static void on_removed(void *owner, uint64_t hash)
{
    pack_removed(owner, hash, "GPU");
}

/* As in vLLM, a copy is told without its parent, tokens and size. */
static void on_offloaded(void *owner, uint64_t hash, bool is_stored)
{
    struct kv_events *events = owner;
    if (is_stored) {
        pack_run(events);
        on_stored(events, hash, 0);
        pack_stored(events, 0, "CPU");
    } else {
        pack_removed(events, hash, "CPU");
    }
}

static void drop_pending(struct kv_events *events)
{
    events->run_count = 0;
    events->pending_count = 0;
    msgpack_sbuffer_clear(&events->pending);
}

void kv_events_clear(struct kv_events *events)
{
    msgpack_packer packer;
    if (events != NULL) {
        drop_pending(events);
        pack_head(events, &packer, "AllBlocksCleared", 0);
    }
}

/* ---- batches -----------------------------------------------------------------------------------
 */

static void write_number(uint8_t bytes[8], uint64_t number)
{
    for (int i = 0; i < 8; i++) {
        bytes[i] = (uint8_t)(number >> (56 - 8 * i));
    }
}

static void keep(struct kv_events *events, uint64_t number, msgpack_sbuffer *payload)
{
    struct batch *batch = &events->kept[events->kept_count % KEPT_MAX];
    free(batch->data);
    *batch = (struct batch){.number = number, .size = payload->size};
    batch->data = msgpack_sbuffer_release(payload);
    events->kept_count += 1;
}

static void forget_kept(struct kv_events *events)
{
    for (uint32_t i = 0; i < KEPT_MAX; i++) {
        free(events->kept[i].data);
        events->kept[i] = (struct batch){.data = NULL};
    }
    events->kept_count = 0;
}

static void publish(struct kv_events *events)
{
    msgpack_sbuffer payload;
    msgpack_packer packer;
    uint8_t number[8];
    pack_run(events);
    if (events->pending_count == 0) {
        return;
    }
    msgpack_sbuffer_init(&payload);
    msgpack_packer_init(&packer, &payload, msgpack_sbuffer_write);
    if (events->options.has_maps) {
        (void)msgpack_pack_map(&packer, 2);
    } else {
        (void)msgpack_pack_array(&packer, 3);
    }
    pack_key(events, &packer, "ts");
    (void)msgpack_pack_double(&packer, (double)gv_clock_wall_ms() / 1000);
    pack_key(events, &packer, "events");
    (void)msgpack_pack_array(&packer, events->pending_count);
    (void)msgpack_sbuffer_write(&payload, events->pending.data, events->pending.size);
    if (!events->options.has_maps) {
        (void)msgpack_pack_uint32(&packer, events->options.rank);
    }
    drop_pending(events);
    write_number(number, events->next);
    bool is_lost = events->lose_count > 0;
    if (!is_lost) {
        (void)zmq_send(events->publisher, "kv-events", 9, ZMQ_SNDMORE | ZMQ_DONTWAIT);
        (void)zmq_send(events->publisher, number, sizeof number, ZMQ_SNDMORE | ZMQ_DONTWAIT);
        (void)zmq_send(events->publisher, payload.data, payload.size, ZMQ_DONTWAIT);
    }
    events->lose_count -= is_lost ? 1 : 0;
    if (!is_lost || !events->loses_replay) {
        keep(events, events->next, &payload);
    } else {
        forget_kept(events);
        msgpack_sbuffer_destroy(&payload);
    }
    events->next += 1;
}

/* One message of a replay: the client's identity, an empty frame, the number, the payload. */
static void send_replay(struct kv_events *events, const void *client, size_t client_size,
                        uint64_t number, const void *data, size_t size)
{
    uint8_t bytes[8];
    write_number(bytes, number);
    (void)zmq_send(events->replay, client, client_size, ZMQ_SNDMORE);
    (void)zmq_send(events->replay, "", 0, ZMQ_SNDMORE);
    if (events->options.has_maps) { /* these versions of vLLM repeat the topic */
        (void)zmq_send(events->replay, "kv-events", size > 0 ? 9 : 0, ZMQ_SNDMORE);
    }
    (void)zmq_send(events->replay, bytes, sizeof bytes, ZMQ_SNDMORE);
    (void)zmq_send(events->replay, data, size, 0);
}

static void serve_replay(struct kv_events *events)
{
    uint8_t client[256];
    uint8_t from[8];
    int client_size = zmq_recv(events->replay, client, sizeof client, ZMQ_DONTWAIT);
    if (client_size <= 0) {
        return;
    }
    int empty_size = zmq_recv(events->replay, from, sizeof from, ZMQ_DONTWAIT);
    int from_size = zmq_recv(events->replay, from, sizeof from, ZMQ_DONTWAIT);
    if (empty_size != 0 || from_size != (int)sizeof from) {
        return;
    }
    uint64_t first = 0;
    for (int i = 0; i < 8; i++) {
        first = first << 8 | from[i];
    }
    uint64_t begin = events->kept_count > KEPT_MAX ? events->kept_count - KEPT_MAX : 0;
    for (uint64_t i = begin; i < events->kept_count; i++) {
        const struct batch *batch = &events->kept[i % KEPT_MAX];
        if (batch->number >= first) {
            send_replay(events, client, (size_t)client_size, batch->number, batch->data,
                        batch->size);
        }
    }
    send_replay(events, client, (size_t)client_size, UINT64_MAX, "", 0);
}

static void on_time(void *owner)
{
    struct kv_events *events = owner;
    serve_replay(events);
    publish(events);
}

/* ---- opening and closing -----------------------------------------------------------------------
 */

static void *bind_to(struct kv_events *events, int type, uint16_t *port)
{
    char endpoint[300];
    size_t size = sizeof endpoint;
    int none = 0;
    void *socket = zmq_socket(events->context, type);
    GV_ASSERT(socket != NULL);
    (void)zmq_setsockopt(socket, ZMQ_LINGER, &none, sizeof none);
    (void)zmq_setsockopt(socket, ZMQ_SNDHWM, &none, sizeof none); /* no limit */
    if (*port == 0) {
        (void)snprintf(endpoint, sizeof endpoint, "tcp://%s:*", events->options.host);
    } else {
        (void)snprintf(endpoint, sizeof endpoint, "tcp://%s:%u", events->options.host,
                       (unsigned)*port);
    }
    if (zmq_bind(socket, endpoint) != 0 ||
        zmq_getsockopt(socket, ZMQ_LAST_ENDPOINT, endpoint, &size) != 0) {
        (void)zmq_close(socket);
        return NULL;
    }
    *port = (uint16_t)strtoul(strrchr(endpoint, ':') + 1, NULL, 10);
    return socket;
}

static bool bind_both(struct kv_events *events)
{
    events->publisher = bind_to(events, ZMQ_PUB, &events->port);
    events->replay = bind_to(events, ZMQ_ROUTER, &events->replay_port);
    return events->publisher != NULL && events->replay != NULL;
}

static void close_sockets(struct kv_events *events)
{
    if (events->publisher != NULL) {
        (void)zmq_close(events->publisher);
    }
    if (events->replay != NULL) {
        (void)zmq_close(events->replay);
    }
    events->publisher = NULL;
    events->replay = NULL;
}

enum gv_err kv_events_open(struct gv_loop *loop, struct kv_events_options options,
                           struct engine *engine, struct kv_events **events)
{
    struct kv_events *made = gv_mem_new(GV_MEM_GENERAL, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    made->options = options;
    made->engine = engine;
    made->port = options.port;
    made->replay_port = options.replay_port;
    msgpack_sbuffer_init(&made->pending);
    made->kept = gv_mem_new(GV_MEM_GENERAL, KEPT_MAX * sizeof made->kept[0]);
    made->context = zmq_ctx_new();
    GV_ASSERT(made->kept != NULL && made->context != NULL);
    enum gv_err err =
        bind_both(made) ? gv_timer_open(loop, on_time, made, &made->timer) : GV_EEXISTS;
    if (err != GV_OK) {
        kv_events_close(made);
        return err;
    }
    gv_timer_start(made->timer, FLUSH_MS, FLUSH_MS);
    engine->watcher = (struct engine_watcher){
        .stored = on_stored, .removed = on_removed, .offloaded = on_offloaded, .owner = made};
    *events = made;
    return GV_OK;
}

void kv_events_close(struct kv_events *events)
{
    if (events == NULL) {
        return;
    }
    events->engine->watcher = (struct engine_watcher){.owner = NULL};
    gv_timer_close(events->timer);
    close_sockets(events);
    (void)zmq_ctx_term(events->context);
    forget_kept(events);
    msgpack_sbuffer_destroy(&events->pending);
    gv_mem_free(GV_MEM_GENERAL, events->kept);
    gv_mem_free(GV_MEM_GENERAL, events);
}

uint16_t kv_events_port(const struct kv_events *events)
{
    return events->port;
}

uint16_t kv_events_replay_port(const struct kv_events *events)
{
    return events->replay_port;
}

uint64_t kv_events_count(const struct kv_events *events)
{
    return events->next;
}

void kv_events_restart(struct kv_events *events)
{
    if (events == NULL) {
        return;
    }
    drop_pending(events);
    forget_kept(events);
    events->next = 0;
    close_sockets(events);
    (void)zmq_ctx_term(events->context); /* waits until the ports are free */
    events->context = zmq_ctx_new();
    bool is_bound = events->context != NULL && bind_both(events);
    GV_ASSERT(is_bound);
}

void kv_events_lose(struct kv_events *events, uint64_t count, bool keeps)
{
    events->lose_count = count;
    events->loses_replay = !keeps;
}
