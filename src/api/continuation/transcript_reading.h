/* transcript_reading.h - parses the events that have gone to the client, and records their output
 * in the transcript. Pure. */
#ifndef GV_API_TRANSCRIPT_READING_H
#define GV_API_TRANSCRIPT_READING_H

#include "grapevine/api/transcript.h"

/** If `bytes` are one event that matches the pattern, record its text and return true. */
bool gv_transcript_read_by_pattern(struct gv_transcript *transcript, struct gv_slice bytes);

/** Record the complete `events`. Stops after an event that rules out a continuation. */
void gv_transcript_read_events(struct gv_transcript *transcript, struct gv_slice events);

#endif
