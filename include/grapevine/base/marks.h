/*
 * marks.h - the few keyed hashes by which all nodes recognise the next turn of a session, even if
 * its prefix has changed. They travel with the operation that records a prompt, so routing and
 * gossip share this type. routing/attribution/outline.h says what is hashed.
 */
#ifndef GV_BASE_MARKS_H
#define GV_BASE_MARKS_H

#include <stdint.h>

#define GV_MARKS_MAX 4u

struct gv_marks {
    uint32_t count;   /* of `list`; 0: there are no digests either */
    uint32_t digests; /* gv_outline.digests of the prompt */
    uint32_t list[GV_MARKS_MAX];
};

#endif
