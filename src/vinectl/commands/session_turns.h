/* session_turns.h - the turns of `vinectl sessions ID`, with what has delayed each. */
#ifndef GV_VINECTL_SESSION_TURNS_H
#define GV_VINECTL_SESSION_TURNS_H

#include "vinectl/ask.h"
#include "vinectl/table.h"

/** A new array of the turns of all nodes, the newest first. Each gains "node" and "why". */
json_t *session_turns_merge(const struct answers *answers);

/** Begin `table` with a row for each of `turns`. */
void session_turns_list(struct table *table, const json_t *turns, bool is_wide);

/** Add the cell with the cached share of a turn or a session. */
void session_turns_add_cached(struct table *table, const json_t *item);

#endif
