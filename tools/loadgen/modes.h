/*
 * modes.h - the modes of loadgen. Each reads its flags from argv[1...] and returns the exit code.
 */
#ifndef LOADGEN_MODES_H
#define LOADGEN_MODES_H

#include "client.h"
#include "common/flags.h"
#include "mockworker/script/checked.h"
#include "router.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

int measure_main(char **argv);
int storm_main(char **argv);
int idle_main(char **argv);

#endif
