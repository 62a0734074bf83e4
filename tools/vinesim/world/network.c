/*
 * network.c - datagrams and connections between simulated nodes. See world.h.
 *
 * Datagrams can be lost, duplicated and reordered. Connections deliver in order: a lost segment
 * only costs time, and a blocked direction holds everything back until it is unblocked. A link
 * sends 125 bytes a microsecond (1 Gbit/s); the bytes that wait for it are the sender's queue.
 */
#include "lists.h"
#include "paths.h"
#include "sealing.h"

#include "gossip/codec.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#define BYTES_PER_US       125
#define POLL_US            20000   /* interval of checks whether a direction is still blocked */
#define CONNECT_TIMEOUT_US 3000000 /* of a connect whose packets are dropped */
#define QUEUE_TOLD         65536   /* shorter queues are not reported to the gossip engine */

static uint64_t delay_us(struct world *world)
{
    double unit = gv_prng_unit(&world->prng);
    return world->options.delay_us + (uint64_t)(-log(1 - unit) * (double)world->options.jitter_us);
}

static uint64_t delay_between_us(struct world *world, uint32_t from, uint32_t to)
{
    return delay_us(world) + paths_get(world, from, to).delay_us;
}

static bool chance(struct world *world, double share)
{
    return share > 0 && gv_prng_unit(&world->prng) < share;
}

static uint32_t index_at(const struct gv_addr *addr)
{
    return (uint32_t)addr->ip[2] << 8 | addr->ip[3];
}

/* Flip bits in some messages. Only encrypted ones: otherwise no receiver could notice. */
static void corrupt(struct world *world, struct world_message *message)
{
    if (world->sealing != NULL && chance(world, world->options.corrupt)) {
        sealing_damage(world->sealing, message->bytes, message->len);
        message->is_damaged = true;
    }
}

/* ---- datagrams ---------------------------------------------------------------------------------
 */

static void push_packet(struct world *world, uint32_t to, struct world_message *message)
{
    *queue_push(&world->queue, world->now_us + delay_between_us(world, message->from, to)) =
        (struct world_event){.kind = WORLD_PACKET,
                             .node = to,
                             .generation = world->nodes[to].generation,
                             .bytes = message};
}

static void send_packet(struct world *world, uint32_t from, const struct gv_effect *effect)
{
    uint32_t to = index_at(&effect->addr);
    world->packet_bytes += effect->bytes.len;
    world->packets += 1;
    world->nodes[from].sent.bytes += effect->bytes.len;
    world->nodes[from].sent.packets += 1;
    uint32_t copies = chance(world, paths_loss(world, from, to)) ? 0 : 1;
    copies += copies > 0 && chance(world, world->options.duplicate);
    if (!paths_send_datagram(world, from, to, &effect->addr, effect->bytes.len) || copies == 0) {
        return;
    }
    struct gv_slice bytes =
        world->sealing == NULL ? effect->bytes : sealing_seal(world->sealing, from, effect);
    for (uint32_t i = 0; i < copies; i++) {
        struct world_message *message = message_new(&world->message_pool, bytes);
        corrupt(world, message);
        message->from = from;
        message->boot_id = effect->boot_id;
        push_packet(world, to, message);
    }
}

void world_hostile_packet(struct world *world, uint32_t to, struct gv_slice bytes)
{
    struct world_message *message = message_new(&world->message_pool, bytes);
    message->is_hostile = true;
    push_packet(world, to, message);
}

/* ---- connections -------------------------------------------------------------------------------
 */

/* Queue an event for one end of a connection, and for the node generation that it belongs to. */
static void push_pipe(struct world *world, uint64_t at_us, enum world_event_kind kind,
                      uint64_t number)
{
    const struct world_pipe *pipe = &world->connections[number / 2].end[number % 2];
    *queue_push(&world->queue, at_us) = (struct world_event){
        .kind = kind, .node = pipe->node, .generation = pipe->generation, .number = number};
}

static void enqueue(struct world *world, uint64_t number, struct world_message *message)
{
    struct world_pipe *pipe = &world->connections[number / 2].end[number % 2];
    uint64_t at_us = message->at_us > pipe->last_at_us ? message->at_us : pipe->last_at_us;
    message->at_us = at_us;
    pipe->last_at_us = at_us;
    if (pipe->tail == NULL) {
        pipe->head = message;
    } else {
        pipe->tail->next = message;
    }
    pipe->tail = message;
    push_pipe(world, at_us, WORLD_ARRIVE, number);
}

static void drop_pipe(struct world *world, struct world_pipe *pipe)
{
    while (pipe->head != NULL) {
        struct world_message *message = pipe->head;
        pipe->head = message->next;
        message_free(&world->message_pool, message);
    }
    pipe->tail = NULL;
}

void world_free_connections(struct world *world)
{
    for (size_t i = 0; i < world->connection_count; i++) {
        drop_pipe(world, &world->connections[i].end[0]);
        drop_pipe(world, &world->connections[i].end[1]);
    }
}

/* Close end `end` of a connection; with `tell_other` the other end receives that. */
static void hang_up(struct world *world, uint64_t connection, uint32_t end, bool reset,
                    bool tell_other)
{
    struct world_pipe *mine = &world->connections[connection].end[end];
    struct world_pipe *other = &world->connections[connection].end[1 - end];
    mine->open = false;
    drop_pipe(world, mine);
    if (world->sealing != NULL) {
        sealing_hang_up(world->sealing, connection * 2 + end);
    }
    if (other->open && tell_other) {
        struct world_message *message = message_new(&world->message_pool, gv_slice_of(NULL, 0));
        message->is_end = true;
        message->is_reset = reset;
        message->at_us = world->now_us + delay_between_us(world, mine->node, other->node);
        enqueue(world, connection * 2 + (1 - end), message);
    }
}

static uint32_t end_of(const struct world_connection *connection, uint32_t node,
                       uint32_t generation)
{
    for (uint32_t end = 0; end < 2; end++) {
        if (connection->end[end].node == node && connection->end[end].generation == generation &&
            connection->end[end].open) {
            return end;
        }
    }
    return 2;
}

/* Time to send so many bytes at the rate of the slower of the two ends. */
static uint64_t transmit_us(const struct world *world, uint64_t connection, size_t bytes)
{
    uint64_t rate = (uint64_t)BYTES_PER_US * 1000000;
    for (uint32_t end = 0; end < 2; end++) {
        uint64_t own = world->nodes[world->connections[connection].end[end].node].bytes_per_s;
        rate = own != 0 && own < rate ? own : rate;
    }
    return bytes * 1000000 / rate;
}

static void report_queue(struct world *world, uint64_t number)
{
    struct world_pipe *pipe = &world->connections[number / 2].end[number % 2];
    struct world_node *node = &world->nodes[pipe->node];
    if (!pipe->open || node->engine == NULL || node->generation != pipe->generation) {
        return;
    }
    uint64_t left_us =
        pipe->busy_until_us > world->now_us ? pipe->busy_until_us - world->now_us : 0;
    size_t queued = (size_t)(left_us * 1000000 / transmit_us(world, number / 2, 1000000));
    world->queue_peak_bytes = queued > world->queue_peak_bytes ? queued : world->queue_peak_bytes;
    if (queued < QUEUE_TOLD && pipe->queued < QUEUE_TOLD) {
        return;
    }
    pipe->queued = queued;
    gv_gossip_queued(node->engine, number / 2 + 1, queued);
    if (queued >= QUEUE_TOLD) {
        push_pipe(world, world->now_us + left_us / 2 + 10, WORLD_DRAIN, number);
    }
}

/* A message begins with the number of its body, as a varint with the wire type in three bits. */
static bool is_state_request(struct gv_slice bytes)
{
    const uint32_t tag = (uint32_t)MESH__MESSAGE__BODY_STATE_REQUEST << 3 | 2;
    return bytes.len >= 2 && bytes.data[0] == (0x80 | (tag & 0x7f)) && bytes.data[1] == tag >> 7;
}

static void send_message(struct world *world, uint32_t from, const struct gv_effect *effect)
{
    uint64_t connection = effect->session - 1;
    uint32_t end = end_of(&world->connections[connection], from, world->nodes[from].generation);
    world->session_bytes += effect->bytes.len;
    world->session_messages += 1;
    world->nodes[from].sent.bytes += effect->bytes.len;
    world->nodes[from].sent.messages += 1;
    world->state_requests += is_state_request(effect->bytes);
    if (end == 2) {
        return;
    }
    struct world_pipe *mine = &world->connections[connection].end[end];
    uint64_t start_us = mine->busy_until_us > world->now_us ? mine->busy_until_us : world->now_us;
    mine->busy_until_us = start_us + transmit_us(world, connection, effect->bytes.len);
    if (world->connections[connection].end[1 - end].open) {
        struct gv_slice bytes =
            world->sealing == NULL
                ? effect->bytes
                : sealing_frame(world->sealing, connection * 2 + end, effect->bytes);
        struct world_message *message = message_new(&world->message_pool, bytes);
        corrupt(world, message);
        uint32_t to = world->connections[connection].end[1 - end].node;
        message->plain_len = effect->bytes.len;
        message->at_us = mine->busy_until_us + delay_between_us(world, from, to);
        while (chance(world, paths_loss(world, from, to))) {
            message->at_us += WORLD_RESEND_US;
        }
        enqueue(world, connection * 2 + (1 - end), message);
    }
    report_queue(world, connection * 2 + end);
}

static void push_connect(struct world *world, uint32_t from, uint32_t to, uint64_t at_us)
{
    *queue_push(&world->queue, at_us) =
        (struct world_event){.kind = WORLD_CONNECT,
                             .node = from,
                             .generation = world->nodes[from].generation,
                             .number = to};
}

static void start_connect(struct world *world, uint32_t from, const struct gv_effect *effect)
{
    uint32_t to = index_at(&effect->addr);
    uint64_t wait_us = CONNECT_TIMEOUT_US;
    if (paths_can_dial(world, from, to)) {
        wait_us = 2 * delay_between_us(world, from, to);
        wait_us += delay_between_us(world, to, from);
    }
    push_connect(world, from, to, world->now_us + wait_us);
}

void world_settle(struct world *world, uint32_t i)
{
    struct world_node *node = &world->nodes[i];
    struct gv_effect effect;
    while (gv_gossip_next_effect(node->engine, &effect)) {
        switch (effect.kind) {
        case GV_EFFECT_SEND:
            world_hash(world, effect.bytes.data, effect.bytes.len);
            send_message(world, i, &effect);
            break;
        case GV_EFFECT_PACKET:
            world_hash(world, effect.bytes.data, effect.bytes.len);
            send_packet(world, i, &effect);
            break;
        case GV_EFFECT_CONNECT:
            start_connect(world, i, &effect);
            break;
        case GV_EFFECT_CLOSE: {
            uint64_t connection = effect.session - 1;
            uint32_t end = end_of(&world->connections[connection], i, node->generation);
            if (end < 2) {
                hang_up(world, connection, end, false, true);
            }
            break;
        }
        case GV_EFFECT_READY:
            node->ready_at_us = world->now_us;
            world_note(world, "%s ready", node->name);
            break;
        case GV_EFFECT_CONFLICT:
            world_give_way(world, i);
            break;
        case GV_EFFECT_LOG:
            break;
        }
    }
    world_schedule_tick(world, i);
}

/* ---- arrivals ----------------------------------------------------------------------------------
 */

static uint64_t make_connection(struct world *world, uint32_t from, uint32_t to)
{
    if (world->connection_count == world->connection_capacity) {
        world->connection_capacity =
            world->connection_capacity == 0 ? 256 : world->connection_capacity * 2;
        world->connections =
            realloc(world->connections, world->connection_capacity * sizeof *world->connections);
        if (world->connections == NULL) {
            abort();
        }
    }
    struct world_connection *made = &world->connections[world->connection_count];
    memset(made, 0, sizeof *made);
    made->end[0].node = from;
    made->end[0].generation = world->nodes[from].generation;
    made->end[1].node = to;
    made->end[1].generation = world->nodes[to].generation;
    made->end[0].open = true;
    made->end[1].open = true;
    return world->connection_count++;
}

static void finish_connect(struct world *world, uint32_t from, uint32_t to)
{
    struct world_node *caller = &world->nodes[from];
    struct world_node *callee = &world->nodes[world_answerer(world, to)];
    bool lost = !paths_can_dial(world, from, to);
    bool waits = !lost && callee->engine != NULL && callee->paused_until_us > world->now_us;
    if (waits) { /* its kernel accepts, but the handshake needs the process */
        push_connect(world, from, to, callee->paused_until_us);
        return;
    }
    bool is_refused = (caller->sole_peer != NULL && caller->sole_peer != callee) ||
                      (callee->sole_peer != NULL && callee->sole_peer != caller);
    if (lost || is_refused || callee->engine == NULL) {
        gv_gossip_closed(caller->engine, 0, &callee->addr, false, world_now(world, from));
        world_settle(world, from);
        return;
    }
    struct gv_gossip_hello hello[2];
    gv_gossip_hello(caller->engine, &hello[0]);
    gv_gossip_hello(callee->engine, &hello[1]);
    hello[1].dialed = callee->addr;
    if (gv_gossip_screen(caller->engine, &hello[1], world_now(world, from)) != GV_SCREENING_ADMIT) {
        world_settle(world, from);
        return;
    }
    if (callee->is_stranger) {
        world_fail(world, "%s admits a stranger called %s", caller->name, callee->name);
        return;
    }
    uint64_t connection = make_connection(world, from, to);
    if (world->sealing != NULL && !sealing_connect(world->sealing, connection)) {
        world->connections[connection].end[0].open = false;
        world->connections[connection].end[1].open = false;
        gv_gossip_closed(caller->engine, 0, &callee->addr, false, world_now(world, from));
        world_settle(world, from);
        return;
    }
    gv_gossip_opened(callee->engine, connection + 1, false, &hello[0], world_now(world, to));
    world_settle(world, to);
    if (from != to || world->connections[connection].end[0].open) {
        gv_gossip_opened(caller->engine, connection + 1, true, &hello[1], world_now(world, from));
        world_settle(world, from);
    }
}

static void deliver_plain(struct world *world, uint32_t to, uint64_t connection,
                          struct gv_slice bytes)
{
    if (gv_gossip_message(world->nodes[to].engine, connection + 1, bytes, world_now(world, to)) !=
        GV_OK) {
        world_fail(world, "%s found a message malformed", world->nodes[to].name);
    }
    world_settle(world, to);
}

/* Decrypt, then deliver. A damaged frame ends the session. */
static void deliver_sealed(struct world *world, uint32_t to, uint64_t number,
                           const struct world_message *message)
{
    uint64_t connection = number / 2;
    struct gv_slice plain;
    enum gv_err err;
    sealing_feed(world->sealing, number, gv_slice_of(message->bytes, message->len));
    while (sealing_next(world->sealing, number, &plain, &err)) {
        deliver_plain(world, to, connection, plain);
    }
    if (err != GV_OK && world->connections[connection].end[number % 2].open) {
        world_note(world, "%s ends a session: %s", world->nodes[to].name, gv_err_name(err));
        hang_up(world, connection, (uint32_t)(number % 2), false, true);
        gv_gossip_closed(world->nodes[to].engine, connection + 1, NULL, false,
                         world_now(world, to));
        world_settle(world, to);
    }
}

static void deliver(struct world *world, uint64_t number, struct world_message *message)
{
    uint64_t connection = number / 2;
    uint32_t to = world->connections[connection].end[number % 2].node;
    if (message->is_end) {
        hang_up(world, connection, (uint32_t)(number % 2), false, false);
        gv_gossip_closed(world->nodes[to].engine, connection + 1, NULL, message->is_reset,
                         world_now(world, to));
        world_settle(world, to);
    } else if (world->sealing != NULL) {
        deliver_sealed(world, to, number, message);
    } else {
        deliver_plain(world, to, connection, gv_slice_of(message->bytes, message->len));
    }
}

/* Deliver all messages that are due at one end. While its direction is blocked, one event at a time
 * checks again later. */
static void arrive(struct world *world, const struct world_event *event, bool is_current)
{
    for (;;) {
        struct world_pipe *pipe = &world->connections[event->number / 2].end[event->number % 2];
        uint32_t sender = world->connections[event->number / 2].end[1 - event->number % 2].node;
        if (!is_current || !pipe->open || pipe->head == NULL || pipe->head->at_us > world->now_us) {
            return;
        }
        if (paths_holds(world, sender, pipe->node, pipe->head->plain_len)) {
            if (pipe->poll_at_us <= world->now_us) {
                pipe->poll_at_us = world->now_us + POLL_US;
                *queue_push(&world->queue, pipe->poll_at_us) = *event;
            }
            return;
        }
        struct world_message *message = pipe->head;
        pipe->head = message->next;
        if (pipe->head == NULL) {
            pipe->tail = NULL;
        }
        deliver(world, event->number, message);
        message_free(&world->message_pool, message);
    }
}

static void take_packet(struct world *world, const struct world_event *event)
{
    const struct world_message *message = event->bytes;
    uint32_t from = message->from;
    struct gv_slice plain = gv_slice_of(message->bytes, message->len);
    if (!message->is_hostile && world->blocked[from][event->node]) {
        return;
    }
    bool opens =
        world->sealing == NULL
            ? message->boot_id == world->nodes[event->node].boot_id /* encryption would bind it */
            : sealing_open(world->sealing, event->node, message, &from, &plain);
    if (!opens) {
        return;
    }
    struct gv_addr source = paths_source(world, from);
    gv_gossip_packet(world->nodes[event->node].engine, &source, world->nodes[from].name, plain,
                     world_now(world, event->node));
    world_settle(world, event->node);
}

void world_network_step(struct world *world, const struct world_event *event, bool is_current)
{
    switch ((enum world_event_kind)event->kind) {
    case WORLD_PACKET:
        if (is_current) {
            take_packet(world, event);
        }
        break;
    case WORLD_ARRIVE:
        arrive(world, event, is_current);
        break;
    case WORLD_CONNECT:
        if (is_current) {
            finish_connect(world, event->node, (uint32_t)event->number);
        }
        break;
    case WORLD_DRAIN:
        if (is_current) {
            report_queue(world, event->number);
            world_schedule_tick(world, event->node);
        }
        break;
    case WORLD_END:
        if (is_current) {
            world_stop_node(world, event->node, true, false);
        }
        break;
    case WORLD_TICK:
        break;
    }
}

/* ---- faults ------------------------------------------------------------------------------------
 */

void world_stop_node(struct world *world, uint32_t i, bool tell, bool reset)
{
    uint32_t generation = world->nodes[i].generation;
    world_stop_engine(world, i);
    for (size_t at = 0; at < world->connection_count; at++) {
        uint32_t end = end_of(&world->connections[at], i, generation);
        if (end < 2) {
            hang_up(world, at, end, reset, tell);
        }
    }
}

void world_cut(struct world *world, uint32_t a, uint32_t b)
{
    world_note(world, "sessions of %s and %s are cut", world->nodes[a].name, world->nodes[b].name);
    if (world->lists != NULL) {
        lists_note_cut(world->lists, a, b);
    }
    for (size_t at = 0; at < world->connection_count; at++) {
        uint32_t end = end_of(&world->connections[at], a, world->nodes[a].generation);
        if (end == 2 || world->connections[at].end[1 - end].node != b) {
            continue;
        }
        for (uint32_t side = 0; side < 2; side++) {
            struct world_pipe *pipe = &world->connections[at].end[side];
            if (pipe->open) {
                drop_pipe(world, pipe);
                struct world_message *message =
                    message_new(&world->message_pool, gv_slice_of(NULL, 0));
                message->is_end = true;
                message->is_reset = true;
                message->at_us = world->now_us + delay_us(world);
                pipe->last_at_us = 0;
                enqueue(world, at * 2 + side, message);
            }
        }
    }
}

void world_confine(struct world *world, uint32_t i, uint32_t peer)
{
    world->nodes[i].sole_peer = &world->nodes[peer];
    for (uint32_t other = 0; other < world->options.node_count; other++) {
        if (other != i && other != peer) {
            world_cut(world, i, other);
        }
    }
}

/* Messages on their way arrive at the new rate of the link. */
static void reschedule(struct world *world, uint64_t number)
{
    struct world_pipe *pipe = &world->connections[number / 2].end[number % 2];
    struct world_pipe *sender = &world->connections[number / 2].end[1 - number % 2];
    uint64_t at_us = world->now_us + delay_us(world);
    for (struct world_message *at = pipe->head; at != NULL; at = at->next) {
        at_us += transmit_us(world, number / 2, at->len);
        at->at_us = at_us;
        pipe->last_at_us = at_us;
        push_pipe(world, at_us, WORLD_ARRIVE, number);
    }
    sender->busy_until_us = at_us;
}

void world_set_rate(struct world *world, uint32_t i, uint64_t bytes_per_s)
{
    struct world_node *node = &world->nodes[i];
    node->bytes_per_s = bytes_per_s;
    world->links_were_slow = world->links_were_slow || bytes_per_s != 0;
    node->disturbed_at_us = world->now_us + 1;
    world_note(world, "sessions of %s carry %llu bytes/s", node->name,
               (unsigned long long)bytes_per_s);
    for (size_t at = 0; at < world->connection_count; at++) {
        const struct world_pipe *ends = world->connections[at].end;
        if ((ends[0].node == i || ends[1].node == i) && (ends[0].open || ends[1].open)) {
            reschedule(world, at * 2);
            reschedule(world, at * 2 + 1);
            report_queue(world, at * 2);
            report_queue(world, at * 2 + 1);
        }
    }
}
