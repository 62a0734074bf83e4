/*
 * marks.h - the few keyed hashes by which all nodes recognise the next turn of a session, even if
 * its prefix has changed. They travel with the operation that records a prompt, so routing and
 * gossip share this type. routing/sessions/outline.h says what is hashed.
 */
#ifndef GV_BASE_MARKS_H
#define GV_BASE_MARKS_H

#include <stdint.h>

#define GV_MARKS_MAX        4u
#define GV_MARKS_NOTE_BYTES 27u
/* A hash that has not changed is published again after this time, so that it reaches nodes that
 * have joined since. */
#define GV_MARKS_REFRESH_S 60u

struct gv_marks {
    uint32_t count;              /* of `list`; 0: there are no digests either */
    uint32_t digests;            /* gv_outline.digests of the prompt */
    uint32_t list[GV_MARKS_MAX]; /* that of the last message comes first */
    uint8_t note_bytes;
    uint8_t note[GV_MARKS_NOTE_BYTES]; /* see src/routing/sessions/turn_note.h */
};

#endif
