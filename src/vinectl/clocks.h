/* clocks.h - finds the nodes whose clock is wrong, by what the other nodes have measured. */
#ifndef GV_VINECTL_CLOCKS_H
#define GV_VINECTL_CLOCKS_H

#include "vinectl/ask.h"

/** Is the clock of `node` wrong for most of the others? Then it is ahead by `*offset_ms`. `answers`
 * are those to /grapevine/v1/status. */
bool clock_is_wrong(const struct answers *answers, const char *node, json_int_t *offset_ms);

#endif
