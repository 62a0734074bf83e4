/*
 * terminal.h - the size and the colours of standard output.
 *
 * Output to a pipe or a file has neither, unless flags ask for them: scripts get every column, one
 * line for each row, and no escape sequence.
 */
#ifndef GV_VINECTL_TERMINAL_H
#define GV_VINECTL_TERMINAL_H

#include <stddef.h>

enum style {
    STYLE_PLAIN = 0,
    STYLE_GOOD,
    STYLE_WARNING,
    STYLE_BAD,
    STYLE_TITLE,
    STYLE_FAINT
};

struct terminal_options {
    const char *color; /* "auto", "always" or "never" */
    bool has_width;    /* false: that of the terminal */
    size_t width;      /* 0: no limit */
};

void terminal_init(struct terminal_options options);

/** Read the size again; the window may have changed. */
void terminal_measure(void);

/** Is standard output a terminal that can move its cursor? */
bool terminal_is_screen(void);

/** Columns and lines of the output; 0: no limit. */
size_t terminal_width(void);
size_t terminal_height(void);

/** Print the first `len` bytes of `text` to stdout. The text has passed visible_text(). */
void terminal_print(enum style style, const char *text, size_t len);

/** The style of a state or verdict, such as "alive" or "DEGRADED"; PLAIN for other words. */
enum style terminal_style_of(const char *word, size_t len);

/** The columns that `len` bytes of UTF-8 take. */
size_t terminal_columns(const char *text, size_t len);

/** How many bytes of `text` go on a line of `width` columns: whole words if possible, and at least
 * one character. Width 0: all. */
size_t terminal_line_bytes(const char *text, size_t width);

/** Print `text` and a newline, wrapped, with each line indented. Nothing for "". */
void terminal_print_indented(enum style style, const char *text);

#endif
