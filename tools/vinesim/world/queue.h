/*
 * queue.h - the event queue of a simulation: ordered by time, then by the order of pushing.
 *
 * An event stays where it was written; only keys of 16 bytes move, in a heap with four children per
 * node. tools/replay/lab uses the queue, too.
 */
#ifndef VINESIM_QUEUE_H
#define VINESIM_QUEUE_H

#include <stddef.h>
#include <stdint.h>

struct world_message;

struct world_event {
    uint64_t number;             /* depends on the kind: a connection, or the time of a tick */
    struct world_message *bytes; /* owned */
    uint32_t kind, node, generation;
};

/* From the high bits down: time, order of pushing, index of the event. */
__extension__ typedef unsigned __int128 queue_key;

/* Zero-initialise to start. */
struct queue {
    queue_key *keys;            /* owned; those behind the first `count` name free events */
    struct world_event *events; /* owned */
    size_t count, capacity;
    uint64_t order; /* number of pushes */
};

void queue_deinit(struct queue *queue);
/** Add an event; the caller fills it in before the next push. Aborts when out of memory. */
struct world_event *queue_push(struct queue *queue, uint64_t at_us);
/** Take the first event; false: none is due at `until_us` or before. */
bool queue_pop(struct queue *queue, uint64_t until_us, uint64_t *at_us, struct world_event *event);
/** The first event, valid until the next push or pop; NULL: the queue is empty. */
const struct world_event *queue_first(const struct queue *queue);

#endif
