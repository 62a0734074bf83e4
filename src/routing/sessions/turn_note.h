/*
 * turn_note.h - the bytes in which an operation tells other nodes of its turn (gv_marks.note).
 *
 * The first byte has the version in its two high bits, and a bit for each field that follows, in
 * the order below. A field of 0 is left out. Hashes take four bytes, the lowest first, and counts
 * are varints as in Protocol Buffers. One more byte has gv_session.rejections, unless these are 0.
 * Private to sessions/. Pure.
 */
#ifndef GV_ROUTING_TURN_NOTE_H
#define GV_ROUTING_TURN_NOTE_H

#include "grapevine/base/marks.h"

#define GV_NOTE_VERSION 1u

enum gv_note_field {
    /* Hashes: */
    GV_NOTE_ID = 0,   /* 0: gv_turn_first_id() */
    GV_NOTE_END,      /* 0: the low half of the operation's last fingerprint */
    GV_NOTE_POSITION, /* 0: it follows from the session's turn before, as does the next */
    GV_NOTE_NAME,
    /* Counts: */
    GV_NOTE_STATE, /* from the lowest bit: 3 of flags, 4 of the branch, and the turn's number */
    GV_NOTE_SPARE, /* the bytes that the last block lacks */
    GV_NOTE_FIELD_COUNT
};

void gv_turn_note_encode(const uint32_t fields[GV_NOTE_FIELD_COUNT], uint8_t rejections,
                         struct gv_marks *marks);

/** false: there is no note, it has another version, or it is cut short. Further bytes
 * are ignored, so a later release can add some. */
bool gv_turn_note_decode(const struct gv_marks *marks, uint32_t fields[GV_NOTE_FIELD_COUNT],
                         uint8_t *rejections);

#endif
