/*
 * help.h - the table of commands, and their help texts.
 */
#ifndef GV_VINECTL_HELP_H
#define GV_VINECTL_HELP_H

#include "vinectl/vinectl.h"

#include <stdio.h>

struct command {
    const char *name;
    const char *arguments;
    const char *what; /* summary, which fits behind the name on a line of -h */
    const char *more; /* details for --help of the command, one paragraph a line */
    bool takes_words; /* accepts arguments behind its name */
    command_fn run;
};

/** All commands. */
const struct command *command_table(size_t *count);

/** The command of that name, or NULL. */
const struct command *command_of(const char *name);

#define HELP_WORD_BYTES 32

/** The command or flag that is most like `word`, for "did you mean". false: none is similar. */
bool help_find_nearest(const char *word, char nearest[HELP_WORD_BYTES]);

/** Print the text of -h: a line for each command, essential flag and topic. */
void help_brief(FILE *out);

/** Print all commands and flags. */
void help_all(FILE *out);

/** Print the command, topic or flag of that name, in any letter case. false: there is none, and an
 * error that lists the topics was printed. */
bool help_topic(FILE *out, const char *name);

#endif
