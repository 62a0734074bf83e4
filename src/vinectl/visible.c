/*
 * visible.c - see visible.h.
 */
#include "vinectl/visible.h"

#include "vinectl/terminal.h"

#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

[[noreturn]] static void out_of_memory(void)
{
    fputs("vinectl: out of memory\n", stderr);
    exit(1);
}

char *visible_text(const char *text, enum gv_encoding_form form)
{
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_GENERAL, SIZE_MAX / 2);
    if (gv_encoding_append_visible(&out, gv_slice_text(text), form) != GV_OK ||
        gv_buf_append(&out, gv_slice_of("", 1)) != GV_OK) {
        out_of_memory();
    }
    char *copy = strdup((const char *)gv_buf_slice(&out).data);
    gv_buf_deinit(&out);
    if (copy == NULL) {
        out_of_memory();
    }
    return copy;
}

/* Wrapped; a verdict at the beginning, such as "healthy:", gets its colour. */
static void print_styled(const char *line)
{
    size_t len = terminal_line_bytes(line, terminal_width());
    size_t verdict_len = strcspn(line, ":");
    verdict_len = verdict_len < len ? verdict_len : 0;
    terminal_print(terminal_style_of(line, verdict_len), line, verdict_len);
    terminal_print(STYLE_PLAIN, line + verdict_len, len - verdict_len);
    putchar('\n');
    terminal_print_indented(STYLE_PLAIN, line + len);
}

GV_PRINTF(3, 0)
static void print(FILE *out, const char *before, const char *format, va_list args)
{
    va_list again;
    va_copy(again, args);
    int len = vsnprintf(NULL, 0, format, again);
    va_end(again);
    char *line = len < 0 ? NULL : malloc((size_t)len + 1);
    if (line == NULL) {
        out_of_memory();
    }
    (void)vsnprintf(line, (size_t)len + 1, format, args);
    char *shown = visible_text(line, GV_ENCODING_LINE);
    if (out == stdout) {
        print_styled(shown);
    } else {
        fprintf(out, "%s%s\n", before, shown);
    }
    free(shown);
    free(line);
}

void print_line(FILE *out, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    print(out, "", format, args);
    va_end(args);
}

void print_error(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    print(stderr, "vinectl: ", format, args);
    va_end(args);
}
