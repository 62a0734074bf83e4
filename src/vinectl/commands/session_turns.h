/* session_turns.h - the turns of `vinectl sessions ID`, with what has delayed each. */
#ifndef GV_VINECTL_SESSION_TURNS_H
#define GV_VINECTL_SESSION_TURNS_H

#include "vinectl/columns.h"

/** All that has delayed the turn, in the order in which it happened. It lies in `scratch`. */
const char *session_turns_explain(const struct gv_report_turn *turn);

/** Orders merged turns, for qsort(). */
int session_turns_newest_first(const void *first, const void *second);

/** Begin `table` with a row for each of `turns`. */
void session_turns_list(struct table *table, const struct gv_report_merged_turn_list *turns,
                        bool is_wide);

/** Add the cell with the cached share of a turn or a session. */
void session_turns_add_cached(struct table *table, struct gv_maybe_count cached_tokens,
                              uint64_t prompt_tokens, bool is_estimated);

#endif
