/*
 * terminal.c - see terminal.h.
 */
#define _XOPEN_SOURCE 700 /* wcwidth() */
#include "vinectl/terminal.h"

#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>
#include <wchar.h>

#define USUAL_WIDTH  80 /* of a terminal that does not tell its size */
#define USUAL_HEIGHT 24
#define INDENT       2

static struct {
    struct terminal_options options;
    bool is_screen;
    bool has_color;
    size_t width;
    size_t height;
} output;

void terminal_init(struct terminal_options options)
{
    const char *term = getenv("TERM");
    const char *no_color = getenv("NO_COLOR");
    (void)setlocale(LC_CTYPE, "C.UTF-8"); /* names are UTF-8, whatever the user's locale is */
    output.options = options;
    output.is_screen = isatty(STDOUT_FILENO) && (term == NULL || strcmp(term, "dumb") != 0);
    output.has_color = strcmp(options.color, "auto") == 0
                           ? output.is_screen && (no_color == NULL || no_color[0] == '\0')
                           : strcmp(options.color, "always") == 0;
    terminal_measure();
}

void terminal_measure(void)
{
    struct winsize size;
    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0) {
        output.width = size.ws_col > 0 ? size.ws_col : USUAL_WIDTH;
        output.height = size.ws_row > 0 ? size.ws_row : USUAL_HEIGHT;
    }
    if (output.options.has_width) {
        output.width = output.options.width;
    }
}

bool terminal_is_screen(void)
{
    return output.is_screen;
}

size_t terminal_width(void)
{
    return output.width;
}

size_t terminal_height(void)
{
    return output.height;
}

void terminal_print(enum style style, const char *text, size_t len)
{
    static const int codes[] = {[STYLE_GOOD] = 32,
                                [STYLE_WARNING] = 33,
                                [STYLE_BAD] = 31,
                                [STYLE_TITLE] = 1,
                                [STYLE_FAINT] = 2};
    if (output.has_color && style != STYLE_PLAIN && len > 0) {
        printf("\033[%dm%.*s\033[0m", codes[style], (int)len, text);
    } else {
        printf("%.*s", (int)len, text);
    }
}

enum style terminal_style_of(const char *word, size_t len)
{
    static const char *const words[] = {
        [STYLE_GOOD] = " healthy alive ready yes ",
        [STYLE_WARNING] = " PARTIAL SATURATED WARNING BREAKER alarms warning suspect pending "
                          "draining silent untried ",
        [STYLE_BAD] =
            " DEGRADED DOWN FINDING PANIC TIMEOUT critical dead not_ready failed failing no ",
    };
    char wanted[24];
    if (len == 0 || len + 3 > sizeof wanted) {
        return STYLE_PLAIN;
    }
    snprintf(wanted, sizeof wanted, " %.*s ", (int)len, word);
    for (enum style style = STYLE_GOOD; style <= STYLE_BAD; style++) {
        if (strstr(words[style], wanted) != NULL) {
            return style;
        }
    }
    return STYLE_PLAIN;
}

/* The bytes of the first character; its columns are added to `*columns`. */
static size_t read_character(const char *text, size_t *columns)
{
    size_t len = 1;
    wchar_t character;
    while (((unsigned char)text[len] & 0xc0) == 0x80) {
        len += 1;
    }
    int width = mbtowc(&character, text, len) > 0 ? wcwidth(character) : 1;
    *columns += width >= 0 ? (size_t)width : 1;
    return len;
}

size_t terminal_columns(const char *text, size_t len)
{
    size_t columns = 0;
    for (size_t at = 0; at < len;) {
        at += read_character(text + at, &columns);
    }
    return columns;
}

size_t terminal_line_bytes(const char *text, size_t width)
{
    size_t columns = 0;
    size_t last_space = 0;
    size_t at = 0;
    while (text[at] != '\0') {
        size_t len = read_character(text + at, &columns);
        last_space = text[at] == ' ' ? at : last_space;
        if (width > 0 && columns > width && at > 0) {
            return last_space > 0 ? last_space : at;
        }
        at += len;
    }
    return at;
}

void terminal_print_indented(enum style style, const char *text)
{
    size_t width = output.width > INDENT ? output.width - INDENT : 0;
    for (text += strspn(text, " "); *text != '\0'; text += strspn(text, " ")) {
        size_t len = terminal_line_bytes(text, width);
        printf("%*s", INDENT, "");
        terminal_print(style, text, len);
        putchar('\n');
        text += len;
    }
}
