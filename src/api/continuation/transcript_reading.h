/* transcript_reading.h - keeps the output of the events that a transcript has passed on. Pure. */
#ifndef GV_API_TRANSCRIPT_READING_H
#define GV_API_TRANSCRIPT_READING_H

#include "grapevine/api/transcript.h"

/** Keep the text of `bytes` if they are one event like the pattern. */
bool gv_transcript_read_by_pattern(struct gv_transcript *transcript, struct gv_slice bytes);

/** Read whole `events`, up to one behind which the answer cannot be continued. */
void gv_transcript_read_events(struct gv_transcript *transcript, struct gv_slice events);

#endif
