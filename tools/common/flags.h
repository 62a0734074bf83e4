/*
 * flags.h - reads the command line of a tool, and prints its help, from one table.
 *
 * A value follows its flag as the next argument or after "=". The last of a repeated flag wins. A
 * command line that makes no sense ends the program with a message and exit code 2.
 */
#ifndef COMMON_FLAGS_H
#define COMMON_FLAGS_H

#include "grapevine/base/assert.h"
#include <stdint.h>

/* A row of the table. The value is stored through the pointers that are not NULL. */
struct flag {
    const char *name; /* "--port N"; "--json" takes no value; "" is a heading; NULL ends a table */
    const char *help;
    bool *on, *off; /* become true and false when the flag is given */
    const char **text;
    uint16_t *u16;
    uint32_t *u32;
    uint64_t *u64; /* whole numbers may be written as 1e6 */
    double *real;
    double min, max;           /* of a number; a max of 0 is the largest whole one of its type */
    const char *const *names;  /* ended by NULL: the value is one of them, and u32 gets its index */
    bool (*read)(char *value); /* false: the value is not what `takes` says */
    const char *takes;
};

#define FLAG_NAMES(...) .names = ((const char *const[]){__VA_ARGS__, NULL})

/** Read the flags in argv[1...]. `program` names the tool in messages; --help prints `summary` and
 * the table, and exits. */
void flags_read(const char *program, const char *summary, const struct flag *flags, char **argv);

/** Cut `argv` at "--", and return the arguments behind that; an empty list if there is none. */
char **flags_cut(char **argv);

/** After flags_read(): print what is wrong with the command line, and exit. */
[[noreturn]] void flags_refuse(const char *format, ...) GV_PRINTF(1, 2);

#endif
