/*
 * command_flags.h - which flags each command acts on.
 *
 * A flag that a command ignored would make it do something else than its line says: `--tenant`
 * beside a change for all tenants, or `--filter` beside `nodes forget --gone`. So it is refused.
 * Flags that no row names, such as those of the connection, are for all commands.
 */
#ifndef GV_VINECTL_COMMAND_FLAGS_H
#define GV_VINECTL_COMMAND_FLAGS_H

#include "vinectl/vinectl.h"

struct command_form {
    const char *call;  /* a command, or a command and one of its verbs */
    const char *flags; /* each followed by a space */
};

/** All forms. That of a command alone holds for all words that are not the verb of another. */
const struct command_form *command_forms(size_t *count);

/** Does the command line act on `flag`, given by its long name? false: a message was printed. */
bool command_takes_flag(const char *command, const struct context *context, const char *flag);

#endif
