/*
 * visible.h - prints text that may come from anybody.
 *
 * Names of models, workers and nodes are chosen by those who run them. All output of vinectl goes
 * through these functions or through table.h, so that no name can move the cursor, hide a part of
 * itself or add a line.
 */
#ifndef GV_VINECTL_VISIBLE_H
#define GV_VINECTL_VISIBLE_H

#include "grapevine/base/encoding.h"

#include <stdio.h>

/** A copy of `text` with escapes as in base/encoding.h; owned by the caller, free(). Never NULL. */
char *visible_text(const char *text, enum gv_encoding_form form);

/** Print one line, with escapes; the newline is added. On stdout it is fitted to the terminal. */
void print_line(FILE *out, const char *format, ...) GV_PRINTF(2, 3);

/** Print one line to stderr, with "vinectl: " in front. */
void print_error(const char *format, ...) GV_PRINTF(1, 2);

#endif
