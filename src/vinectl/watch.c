/*
 * watch.c - see watch.h.
 *
 * For a terminal, a child process runs the command and writes to a pipe. So the old output stays on
 * the screen until the new one is complete, and can be cut to the height of the window.
 */
#include "vinectl/watch.h"

#include "vinectl/terminal.h"
#include "vinectl/visible.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <termios.h>
#include <time.h>
#include <unistd.h>

#define HOME          "\033[H"
#define ERASE_LINE    "\033[K"
#define ERASE_BELOW   "\033[J"
#define WRAP_OFF      "\033[?7l"
#define WRAP_ON       "\033[?7h"
#define FOOTER_LINES  2u /* the clock, and the line of the cursor */
#define VERDICT_LINES 2u /* the end of an output, which is shown even if the rest is cut */

static struct termios usual_mode;
static bool has_keyboard;

static bool is_final(enum outcome outcome)
{
    return outcome == OUTCOME_USAGE || outcome == OUTCOME_REFUSED;
}

static void restore_keyboard(void)
{
    if (has_keyboard) {
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &usual_mode);
    }
}

static void on_signal(int number)
{
    restore_keyboard();
    (void)signal(number, SIG_DFL);
    (void)raise(number);
}

/* Keys arrive at once, without echo. Called before each run, because a shell resets the mode when
 * it stops the process. */
static void take_keyboard(void)
{
    struct termios mode = usual_mode;
    mode.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
    mode.c_cc[VMIN] = 1;
    if (has_keyboard) {
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &mode);
    }
}

/* Wait for the next run; any key ends the wait. true: it was q, or the terminal is gone. */
static bool wants_end(uint64_t interval_ms)
{
    struct pollfd keyboard = {.fd = has_keyboard ? STDIN_FILENO : -1, .events = POLLIN};
    char keys[64];
    if (poll(&keyboard, 1, (int)interval_ms) <= 0) {
        return false;
    }
    ssize_t len = read(STDIN_FILENO, keys, sizeof keys);
    return len <= 0 || memchr(keys, 'q', (size_t)len) != NULL;
}

/* All that the command prints, messages included; owned by the caller. NULL: see errno. */
static char *capture(const struct context *context, command_fn command, enum outcome *outcome)
{
    int ends[2];
    if (pipe(ends) != 0) {
        return NULL;
    }
    pid_t child = fork();
    if (child == 0) {
        (void)close(ends[0]);
        (void)dup2(ends[1], STDOUT_FILENO);
        (void)dup2(ends[1], STDERR_FILENO);
        enum outcome result = command(context);
        scratch_clear();
        (void)fflush(stdout);
        _exit((int)result);
    }
    (void)close(ends[1]);
    FILE *from = child > 0 ? fdopen(ends[0], "r") : NULL;
    if (from == NULL) {
        (void)close(ends[0]);
        return NULL;
    }
    char *text = NULL;
    size_t room = 0;
    int status = 0;
    if (getdelim(&text, &room, '\0', from) < 0) {
        free(text);
        text = strdup("");
    }
    (void)fclose(from);
    (void)waitpid(child, &status, 0);
    *outcome = WIFEXITED(status) ? (enum outcome)WEXITSTATUS(status) : OUTCOME_DEGRADED;
    return text;
}

static void draw_footer(const struct context *context)
{
    char footer[80];
    time_t now = time(NULL);
    size_t len = strftime(footer, sizeof footer, "%H:%M:%S", localtime(&now));
    snprintf(footer + len, sizeof footer - len, ", every %g s; %s ends",
             (double)context->interval_ms / 1000, has_keyboard ? "q" : "Ctrl-C");
    terminal_print(STYLE_FAINT, footer, strlen(footer));
}

static void draw(const struct context *context, const char *text)
{
    const size_t reserved = FOOTER_LINES + VERDICT_LINES + 1;
    size_t count = 0;
    for (const char *at = text; *at != '\0'; at++) {
        count += *at == '\n';
    }
    size_t height = terminal_height() > reserved ? terminal_height() : reserved;
    size_t cut_from = count + FOOTER_LINES > height ? height - reserved : count;
    fputs(HOME WRAP_OFF, stdout);
    for (size_t i = 0; i < count; i++) {
        size_t len = strcspn(text, "\n") + 1;
        if (i < cut_from || i + VERDICT_LINES >= count) {
            printf(ERASE_LINE "%.*s", (int)len, text);
        } else if (i == cut_from) {
            printf(ERASE_LINE "(%zu more lines in a larger window)\n", count - VERDICT_LINES - i);
        }
        text += len;
    }
    fputs(ERASE_BELOW, stdout);
    draw_footer(context);
    fputs(WRAP_ON "\n", stdout);
    (void)fflush(stdout);
}

static enum outcome watch_on_screen(const struct context *context, command_fn command)
{
    static char buffer[64 * 1024]; /* one write for a screen, so that it does not flicker */
    enum outcome outcome = OUTCOME_OK;
    (void)setvbuf(stdout, buffer, _IOFBF, sizeof buffer);
    has_keyboard =
        tcgetpgrp(STDIN_FILENO) == getpgrp() && tcgetattr(STDIN_FILENO, &usual_mode) == 0;
    (void)signal(SIGINT, on_signal);
    (void)signal(SIGQUIT, on_signal);
    (void)signal(SIGTERM, on_signal);
    do {
        take_keyboard();
        terminal_measure();
        char *text = capture(context, command, &outcome);
        if (text == NULL) {
            print_error("cannot start a process for --watch: %s", strerror(errno));
            outcome = OUTCOME_DEGRADED;
            break;
        }
        if (is_final(outcome)) {
            fputs(text, stderr);
        } else {
            draw(context, text);
        }
        free(text);
    } while (!is_final(outcome) && !wants_end(context->interval_ms));
    restore_keyboard();
    return outcome;
}

enum outcome watch_command(const struct context *context, command_fn command)
{
    if (terminal_is_screen() && !context->json) {
        return watch_on_screen(context, command);
    }
    for (;;) {
        enum outcome outcome = command(context);
        scratch_clear();
        if (!context->json && !is_final(outcome)) {
            putchar('\n');
        }
        /* A write fails when the reader of a pipe has ended. */
        if (fflush(stdout) != 0 || ferror(stdout) || is_final(outcome)) {
            return outcome;
        }
        (void)poll(NULL, 0, (int)context->interval_ms);
    }
}
