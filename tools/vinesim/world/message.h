/*
 * message.h - bytes on their way from one node to another, and a free list for them.
 *
 * Most messages live for a moment of virtual time and have few different sizes, so freed ones are
 * kept by size and used again.
 */
#ifndef VINESIM_MESSAGE_H
#define VINESIM_MESSAGE_H

#include "grapevine/base/slice.h"

#define MESSAGE_SIZES 40 /* size classes of 64 bytes; larger messages come from the heap */

struct world_message {
    struct world_message *next;
    uint64_t at_us;   /* arrival */
    uint64_t boot_id; /* of a datagram: the boot id of the receiver that it is meant for */
    size_t len;
    size_t plain_len; /* of a message of a connection: before encryption */
    uint32_t from;    /* of a datagram: the sending node */
    bool is_end;      /* no bytes: the other end has closed the connection */
    bool is_reset;    /* with is_end: by a reset */
    bool is_hostile;  /* sent by no node */
    bool is_damaged;  /* changed on the way */
    uint8_t bytes[];
};

/* Free messages. Zero-initialise to start. */
struct message_pool {
    struct world_message *free[MESSAGE_SIZES]; /* owned; one list per size class */
};

void message_pool_deinit(struct message_pool *pool);
/** A message with a copy of these bytes. Aborts when out of memory. */
struct world_message *message_new(struct message_pool *pool, struct gv_slice bytes);
/** `message` may be NULL. */
void message_free(struct message_pool *pool, struct world_message *message);

#endif
