/*
 * outline.h - the structure of a prompt, for sessions.h and attribution.h: offsets and hashes.
 *
 *     | salt | options | tools | system | user .. | answer | .. tool | answer | .. tool |
 *                                    head   opening          previous              last
 *     |<------------------------- history ------------------------->|
 *
 * A fingerprint depends on all text before it. The four hashes named above depend only on the end
 * of one message, so they survive a changed start. The `previous` of a turn is the `last` of the
 * turn before it, and all turns have one `opening`.
 */
#ifndef GV_ROUTING_OUTLINE_H
#define GV_ROUTING_OUTLINE_H

#include <stdint.h>

#define GV_OUTLINE_POSITIONS   16u /* the low bits of a position count responses modulo this */
#define GV_OUTLINE_LONG_BLOCKS 16u /* a shorter text is taken for a mere question */

/* The sections of a canonical prompt. The mesh protocol depends on this order. */
enum gv_section {
    GV_SECTION_SALT = 0, /* the cache salt and the adapter */
    GV_SECTION_OPTIONS,  /* of the chat template */
    GV_SECTION_TOOLS,
    GV_SECTION_SYSTEM,
    GV_SECTION_MESSAGES,
    GV_SECTION_COUNT
};

/* A hash of 0 means that the prompt has no such part. */
struct gv_outline {
    uint64_t history_fingerprint;
    uint32_t history_bytes; /* what the turn before should have sent; 0: this is a first turn */
    uint32_t ends[GV_SECTION_MESSAGES]; /* in bytes */
    /* One byte of the fingerprint at each of `ends`, the first one lowest. So the lowest byte in
     * which two prompts differ names the first section that was changed. One change in 256 is
     * missed or misplaced, which is the price of little traffic. */
    uint32_t digests;
    uint32_t head; /* also of the lengths of tools and system prompt */
    uint32_t previous, last;
    /* The opening times GV_OUTLINE_POSITIONS, plus the responses in the prompt. So it grows by one
     * with each turn. */
    uint32_t position;
    /* Hashes of the whole prompt and of the history. Nearly always they are the low halves of the
     * fingerprints there, and then cost no gossip. */
    uint32_t end, history_end;
};

#endif
