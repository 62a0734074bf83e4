/*
 * golden.h - short scenarios whose traces are kept in tests/sim/golden, byte for byte.
 */
#ifndef VINESIM_GOLDEN_H
#define VINESIM_GOLDEN_H

#include <stdint.h>
#include <stdio.h>

uint32_t golden_count(void);
/** The name of the scenario, and of its file without ".trace". */
const char *golden_name(uint32_t scenario);
/** Run the scenario and write its trace to `into`. */
void golden_run(uint32_t scenario, FILE *into);
/** Write all traces into a directory: `vinesim --golden DIR`. False: a message was printed. */
bool golden_write_all(const char *directory);

#endif
