/*
 * description.h - the parameters of a load: as text for the reader, and as the key of kept results.
 */
#ifndef REPLAY_LAB_DESCRIPTION_H
#define REPLAY_LAB_DESCRIPTION_H

#include "lab.h"

#define DESCRIPTION_BYTES 2048

/** Append a line with the flags that make a load harder, if it has any. */
void description_add_flags(const struct lab_options *options, char text[DESCRIPTION_BYTES]);

/** A hash of what flags can change about a run. A file counts by its name. */
uint64_t description_key(const struct lab_options *options, const struct lab_contender *contender);

#endif
