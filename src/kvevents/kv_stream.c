/* kv_stream.c - see kv_stream.h. */
#include "kvevents/kv_stream.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/map.h"
#include "grapevine/routing/trie_set/operation.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <zmq.h>

#define QUEUE_MAX        2000 /* batches that wait in a socket; PUB drops more */
#define BATCH_BYTES_MAX  (INT64_C(16) << 20)
#define ASK_MS           1000 /* between two questions for what is new */
#define ANSWER_MS        5000 /* without a message; then the engine is asked again */
#define RECONNECT_MS     200
#define RECONNECT_MS_MAX 5000
#define HEARTBEAT_MS     5000
#define DIGEST_BYTES     64u /* of a batch: its time and first events */

/* ---- sockets -----------------------------------------------------------------------------------
 */

static void set_option(void *socket, int option, int value)
{
    int result = zmq_setsockopt(socket, option, &value, sizeof value);
    GV_ASSERT(result == 0); /* constant values that libzmq documents */
}

/* NULL: there are too many, or the address is none. */
static void *connect_to(void *context, int type, const char *host, uint16_t port, enum gv_err *err)
{
    char endpoint[300];
    int64_t batch_bytes_max = BATCH_BYTES_MAX;
    bool is_v6 = strchr(host, ':') != NULL;
    void *socket = zmq_socket(context, type);
    if (socket == NULL) {
        *err = errno == EMFILE ? GV_EFULL : GV_ENOMEM;
        return NULL;
    }
    set_option(socket, ZMQ_LINGER, 0);
    set_option(socket, ZMQ_IPV6,
               is_v6); /* engines bind "*" to IPv4, so names must resolve to that */
    set_option(socket, ZMQ_RCVHWM, QUEUE_MAX);
    set_option(socket, ZMQ_RECONNECT_IVL, RECONNECT_MS);
    set_option(socket, ZMQ_RECONNECT_IVL_MAX, RECONNECT_MS_MAX);
    set_option(socket, ZMQ_HEARTBEAT_IVL, HEARTBEAT_MS);
    (void)zmq_setsockopt(socket, ZMQ_MAXMSGSIZE, &batch_bytes_max, sizeof batch_bytes_max);
    if (type == ZMQ_SUB) {
        (void)zmq_setsockopt(socket, ZMQ_SUBSCRIBE, "", 0); /* whatever its topic is */
    }
    (void)snprintf(endpoint, sizeof endpoint, is_v6 ? "tcp://[%s]:%u" : "tcp://%s:%u", host,
                   (unsigned)port);
    if (zmq_connect(socket, endpoint) != 0) {
        (void)zmq_close(socket);
        *err = GV_EINVAL;
        return NULL;
    }
    return socket;
}

/* ---- batches -----------------------------------------------------------------------------------
 */

static uint64_t digest_of(struct gv_slice payload)
{
    static const uint64_t secret[2] = {0, 0};
    uint64_t digest = gv_siphash(
        secret, gv_slice_of(payload.data, payload.len < DIGEST_BYTES ? payload.len : DIGEST_BYTES));
    return digest ^ payload.len;
}

/* What gv_kv_decode() calls back with. */
struct application {
    struct gv_kv_stream *stream;
    struct gv_kv_batch batch; /* its time is known before the first event */
    uint64_t wall_ms;
    bool is_cleared;
};

/* The time of the batch. A replayed one may be old; the clocks of engines and routers agree. */
static uint64_t time_of(const struct application *application)
{
    const struct gv_kv_batch *batch = &application->batch;
    uint64_t wall_ms = application->wall_ms;
    if (application->stream->address.replay_port == 0 || batch->wall_ms == 0) {
        return wall_ms;
    }
    return batch->wall_ms < wall_ms ? batch->wall_ms : wall_ms;
}

static void on_event(void *owner, const struct gv_kv_event *event)
{
    struct application *application = owner;
    application->is_cleared = application->is_cleared || event->kind == GV_KV_CLEARED;
    gv_kv_blocks_apply(&application->stream->blocks, event,
                       gv_stamp_from_wall_ms(time_of(application)));
}

static void apply(struct gv_kv_stream *stream, uint64_t number, struct gv_slice payload,
                  uint64_t wall_ms)
{
    struct application application = {.stream = stream, .wall_ms = wall_ms};
    const struct gv_kv_batch *batch = &application.batch;
    gv_kv_blocks_begin(&stream->blocks);
    if (gv_kv_decode(payload, on_event, &application, &application.batch) != GV_OK) {
        stream->counters.broken += 1;
    }
    if (application.is_cleared) {
        stream->emptied_wall_ms = time_of(&application);
        stream->has_restarted = false;
        stream->is_incomplete = false;
    }
    stream->next = number + 1;
    stream->last_digest = digest_of(payload);
    stream->counters.batches += 1;
    stream->counters.events += batch->event_count;
}

/* Another process answers, and its cache began empty. */
static void note_restart(struct gv_kv_stream *stream, uint64_t wall_ms)
{
    gv_kv_blocks_clear(&stream->blocks);
    stream->counters.restarts += 1;
    stream->has_restarted = true;
    stream->is_incomplete = false;
    stream->emptied_wall_ms = wall_ms;
    stream->next = 0;
}

/* Batches are missing, so what the table says is wrong. */
static void note_loss(struct gv_kv_stream *stream)
{
    gv_kv_blocks_clear(&stream->blocks);
    stream->is_incomplete = true;
    stream->counters.lost += stream->next > 0 ? 1 : 0; /* a new listener has lost nothing */
}

static void receive_published(struct gv_kv_stream *stream, uint64_t number, struct gv_slice payload,
                              uint64_t wall_ms)
{
    if (number < stream->next) {
        note_restart(stream, wall_ms);
    }
    if (number > stream->next) {
        note_loss(stream);
    }
    apply(stream, number, payload, wall_ms);
}

/* ---- replays -----------------------------------------------------------------------------------
 */

static void end_replay(struct gv_kv_stream *stream, uint64_t wall_ms)
{
    stream->is_asking = false;
    if (stream->next > 0 && !stream->is_known && !stream->is_other_run) {
        note_restart(stream, wall_ms); /* it has fewer batches than it had */
    }
    if (stream->has_gap || (stream->next == 0 && stream->is_other_run)) {
        stream->asked_at_ms = 0; /* ask for what is missing at once */
    }
}

static void receive_replayed(struct gv_kv_stream *stream, uint64_t number, struct gv_slice payload,
                             uint64_t wall_ms)
{
    if (number == GV_KV_REPLAY_END) {
        end_replay(stream, wall_ms);
        return;
    }
    if (stream->is_other_run) {
        return;
    }
    if (number + 1 == stream->next && !stream->is_known) {
        stream->is_known = digest_of(payload) == stream->last_digest;
        if (!stream->is_known) {
            note_restart(stream, wall_ms);
            stream->is_other_run = true;
        }
        return;
    }
    if (number < stream->next) {
        return;
    }
    if (number > stream->next && stream->is_known) {
        stream->has_gap = true; /* its socket drops what exceeds a queue of 1,000 messages */
        return;
    }
    if (number > stream->next) { /* it does not keep older ones */
        note_loss(stream);
    }
    stream->is_known = true;
    apply(stream, number, payload, wall_ms);
}

/* A new socket, because an old question may still wait in the last one. */
static void ask(struct gv_kv_stream *stream, uint64_t now_ms)
{
    uint8_t from[8];
    enum gv_err err = GV_OK;
    uint64_t first = stream->next > 0 ? stream->next - 1 : 0;
    for (int i = 0; i < 8; i++) {
        from[i] = (uint8_t)(first >> (56 - 8 * i));
    }
    if (stream->is_asking && stream->socket != NULL) {
        (void)zmq_close(stream->socket);
        stream->socket = NULL;
    }
    stream->asked_at_ms = now_ms;
    stream->is_asking = true;
    stream->is_known = false;
    stream->is_other_run = false;
    stream->has_gap = false;
    if (stream->socket == NULL && stream->context != NULL) { /* NULL: a test plays the engine */
        stream->socket = connect_to(stream->context, ZMQ_DEALER, stream->address.host,
                                    stream->address.replay_port, &err);
    }
    if (stream->socket != NULL) {
        /* The engine expects the empty frame that a REQ socket would send. If there is no room for
         * the question, it is repeated after ANSWER_MS. */
        (void)zmq_send(stream->socket, "", 0, ZMQ_SNDMORE | ZMQ_DONTWAIT);
        (void)zmq_send(stream->socket, from, sizeof from, ZMQ_DONTWAIT);
    }
}

static bool is_time_to_ask(const struct gv_kv_stream *stream, uint64_t now_ms)
{
    uint64_t since_ms = stream->is_asking && stream->heard_at_ms > stream->asked_at_ms
                            ? stream->heard_at_ms
                            : stream->asked_at_ms;
    return stream->address.replay_port != 0 &&
           (stream->asked_at_ms == 0 ||
            now_ms >= since_ms + (stream->is_asking ? ANSWER_MS : ASK_MS));
}

/* ---- messages ----------------------------------------------------------------------------------
 */

static uint64_t number_of(zmq_msg_t *message)
{
    const uint8_t *bytes = zmq_msg_data(message);
    uint64_t number = 0;
    for (int i = 0; i < 8; i++) {
        number = number << 8 | bytes[i];
    }
    return number;
}

/*
 * Receive a message. Its last two frames are the number and the payload. Before them stand the
 * topic, the empty frame of a replay, or both, as in replays of newer versions of vLLM.
 * false: none has arrived, and `payload` is not initialised. `*is_batch` is false for a message of
 * another form.
 */
static bool receive(void *socket, uint64_t *number, zmq_msg_t *payload, bool *is_batch)
{
    (void)zmq_msg_init(payload);
    do {
        *is_batch = zmq_msg_size(payload) == sizeof *number;
        *number = *is_batch ? number_of(payload) : 0;
        if (zmq_msg_recv(payload, socket, ZMQ_DONTWAIT) < 0) {
            (void)zmq_msg_close(payload);
            return false;
        }
    } while (zmq_msg_more(payload) != 0);
    return true;
}

void gv_kv_stream_receive(struct gv_kv_stream *stream, uint64_t number, struct gv_slice payload,
                          uint64_t now_ms, uint64_t wall_ms)
{
    stream->heard_at_ms = now_ms;
    if (stream->address.replay_port != 0) {
        receive_replayed(stream, number, payload, wall_ms);
    } else {
        receive_published(stream, number, payload, wall_ms);
    }
}

uint32_t gv_kv_stream_read(struct gv_kv_stream *stream, uint64_t now_ms, uint64_t wall_ms,
                           uint32_t max)
{
    uint32_t count = 0;
    zmq_msg_t payload;
    uint64_t number = 0;
    bool is_batch;
    if (is_time_to_ask(stream, now_ms)) {
        ask(stream, now_ms);
    }
    while (count < max && receive(stream->socket, &number, &payload, &is_batch)) {
        if (is_batch) {
            gv_kv_stream_receive(stream, number,
                                 gv_slice_of(zmq_msg_data(&payload), zmq_msg_size(&payload)),
                                 now_ms, wall_ms);
        } else {
            stream->counters.broken += 1;
        }
        (void)zmq_msg_close(&payload);
        count += 1;
    }
    return count;
}

/* ---- opening and closing -----------------------------------------------------------------------
 */

enum gv_err gv_kv_stream_open(struct gv_kv_stream *stream, void *context,
                              const struct gv_kv_address *address)
{
    enum gv_err err = GV_OK;
    bool is_replayed = address->replay_port != 0;
    *stream = (struct gv_kv_stream){.context = context, .address = *address};
    gv_kv_blocks_init(&stream->blocks);
    stream->socket = connect_to(context, is_replayed ? ZMQ_DEALER : ZMQ_SUB, address->host,
                                is_replayed ? address->replay_port : address->events_port, &err);
    return err;
}

void gv_kv_stream_close(struct gv_kv_stream *stream)
{
    if (stream->socket != NULL) {
        (void)zmq_close(stream->socket);
        stream->socket = NULL;
    }
    gv_kv_blocks_deinit(&stream->blocks);
}
