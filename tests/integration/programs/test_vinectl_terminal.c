/*
 * test_vinectl_terminal.c - vinectl on a pseudo-terminal: width, colour, --watch and top.
 */
#include "vinectl_run.h"

#include <poll.h>
#include <pty.h>
#include <sys/wait.h>

#define PATIENCE_MS 60000
#define GREEN       "\033[32m"

struct on_terminal {
    pid_t pid;
    int fd;
};

static struct on_terminal start(uint16_t port, unsigned short rows, const char *const *args)
{
    struct on_terminal vinectl;
    char path[400];
    char endpoint[32];
    const char *argv[16] = {"vinectl", "--timeout", "60", "--endpoint", endpoint};
    snprintf(path, sizeof path, "%s/vinectl", gv_test_bin());
    snprintf(endpoint, sizeof endpoint, "127.0.0.1:%u", (unsigned)port);
    for (size_t i = 0; args[i] != NULL; i++) {
        argv[5 + i] = args[i];
    }
    all[0] = '\0';
    setenv("TERM", "xterm", 1);
    vinectl.pid = forkpty(&vinectl.fd, NULL, NULL, &(struct winsize){.ws_row = rows, .ws_col = 80});
    if (vinectl.pid == 0) {
        execv(path, (char *const *)(uintptr_t)argv);
        _exit(127);
    }
    GV_ASSERT_THAT_FATAL(vinectl.pid, >, 0);
    return vinectl;
}

/* Read into `all` until it has `words`; with NULL, until the end. */
static bool read_until(struct on_terminal vinectl, const char *words)
{
    struct pollfd output = {.fd = vinectl.fd, .events = POLLIN};
    while (words == NULL || strstr(all, words) == NULL) {
        size_t len = strlen(all) < sizeof all - 1 ? strlen(all) : 0;
        ssize_t got = poll(&output, 1, PATIENCE_MS) == 1
                          ? read(vinectl.fd, all + len, sizeof all - len - 1)
                          : 0;
        if (got <= 0) {
            return false;
        }
        all[len + (size_t)got] = '\0';
    }
    return true;
}

/* The exit code, or 128 plus the signal. The terminal must be left as it was. */
static int finish(struct on_terminal vinectl)
{
    struct termios mode;
    int status;
    (void)read_until(vinectl, NULL);
    bool has_ended;
    GV_POLL(has_ended, waitpid(vinectl.pid, &status, WNOHANG) == vinectl.pid);
    CU_ASSERT_TRUE(has_ended);
    if (!has_ended) {
        (void)kill(vinectl.pid, SIGKILL);
        (void)waitpid(vinectl.pid, &status, 0);
    }
    CU_ASSERT_EQUAL(tcgetattr(vinectl.fd, &mode), 0);
    CU_ASSERT(mode.c_lflag & ECHO);
    CU_ASSERT(mode.c_lflag & ICANON);
    (void)close(vinectl.fd);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

static size_t longest_line(void)
{
    size_t longest = 0;
    for (const char *at = all; *at != '\0'; at += strspn(at, "\r\n")) {
        size_t len = strcspn(at, "\r\n");
        longest = len > longest ? len : longest;
        at += len;
    }
    return longest;
}

#define LONG_URL   "\"http://engine-12.vllm-headless.inference.svc.cluster.local:8000\""
#define LONG_MODEL "\"meta-llama/Llama-3.3-70B-Instruct\""
#define LONG_NODE  "\"grapevine-router-7d9c5b6f4-x2x9z\""

static bool reply_long_names(struct gv_fake *fake, int fd)
{
    (void)fake;
    gv_fake_answer_json(
        fd, "{\"node\":" LONG_NODE ",\"ready\":true,\"http_url\":" LONG_URL
            ",\"nodes\":[{\"name\":" LONG_NODE
            ",\"status\":\"alive\",\"self\":true,\"http_url\":" LONG_URL "}],"
            "\"workers\":[{\"url\":" LONG_URL ",\"model_id\":" LONG_MODEL
            ",\"status\":\"not_ready\",\"reason\":\"its port is closed\"}],"
            "\"groups\":[{\"model\":" LONG_MODEL ",\"workers\":[{\"url\":" LONG_URL "}]}],"
            "\"trees\":[{\"key\":" LONG_MODEL ",\"workers\":[{\"worker\":" LONG_URL "}]}],"
            "\"legs\":[{\"key\":" LONG_MODEL ",\"worker\":" LONG_URL
            ",\"candidates\":[{\"worker\":" LONG_URL "}]}],"
            "\"settings\":[{\"name\":\"balance-abs-threshold\",\"value\":" LONG_MODEL "}],"
            "\"keys\":[\"0123456789abcdef\"],\"digest\":\"0123456789abcdef0123456789abcdef\"}");
    return false;
}

static void every_command_and_its_help_fit_80_columns(void)
{
    static const char *const commands[][3] = {{"status"},
                                              {"nodes"},
                                              {"tree"},
                                              {"diff"},
                                              {"reachability"},
                                              {"gossip"},
                                              {"keys", "list"},
                                              {"settings", "list"},
                                              {"explain", "/proc/self/cmdline"},
                                              {"--help"},
                                              {"workers"}};
    struct gv_fake *fake = gv_fake_start(reply_long_names);
    setenv("NO_COLOR", "1", 1);
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        CU_ASSERT_EQUAL(run(fake->port, ARGS(commands[i][0], "--help")), 0);
        if (longest_line() > 80) {
            CU_ASSERT(printed("(at most 80 columns)"));
        }
        GV_ASSERT_THAT(finish(start(fake->port, 24, commands[i])), <=, 1);
        if (longest_line() > 80) {
            CU_ASSERT(printed("(at most 80 columns)"));
        }
        CU_ASSERT_PTR_NULL(strchr(all, '\033'));
    }
    CU_ASSERT_TRUE(printed("\n  its port is closed") && printed("-o wide"));
    (void)finish(start(fake->port, 24, ARGS("workers", "-o", "wide")));
    CU_ASSERT_TRUE(printed("SOURCE"));
    (void)run(fake->port, ARGS("workers"));
    CU_ASSERT(printed("SOURCE"));
    GV_ASSERT_THAT(longest_line(), >, 80);
    (void)run(fake->port, ARGS("top", "--width", "80"));
    CU_ASSERT_EQUAL(longest_line(), 80);
    gv_fake_stop_all();
}

static void only_a_terminal_gets_colour_unasked(void)
{
    struct gv_fake *fake = gv_fake_start(reply_long_names);
    unsetenv("NO_COLOR");
    CU_ASSERT_EQUAL(finish(start(fake->port, 24, ARGS("nodes"))), 0);
    CU_ASSERT_TRUE(printed(GREEN "alive") && printed(GREEN "healthy"));
    CU_ASSERT_EQUAL(finish(start(fake->port, 24, ARGS("nodes", "--color=never"))), 0);
    CU_ASSERT_PTR_NULL(strchr(all, '\033'));
    CU_ASSERT_EQUAL(run(fake->port, ARGS("nodes")), 0);
    CU_ASSERT_PTR_NULL(strchr(all, '\033'));
    CU_ASSERT_EQUAL(run(fake->port, ARGS("nodes", "--color", "always")), 0);
    CU_ASSERT_TRUE(printed(GREEN "alive"));
    gv_fake_stop_all();
}

static void top_follows_the_window_and_outlasts_its_node(void)
{
    struct gv_world_node *node = gv_world_add_node(&world, ARGS("--log-level", "info"));
    struct on_terminal top = start(node->port, 7, ARGS("top", "--interval", "0.1"));
    CU_ASSERT_TRUE(read_until(top, "q ends"));
    CU_ASSERT_TRUE(printed("more lines in a larger window") && printed("0 of 0 workers ready"));
    CU_ASSERT_EQUAL(ioctl(top.fd, TIOCSWINSZ, &(struct winsize){.ws_row = 40, .ws_col = 80}), 0);
    CU_ASSERT_TRUE(read_until(top, "REQ/s"));
    gv_world_end(&world);
    CU_ASSERT_TRUE(read_until(top, "the connection was refused"));
    CU_ASSERT_EQUAL(write(top.fd, "q", 1), 1);
    CU_ASSERT_EQUAL(finish(top), 3);
}

static void watch_repeats_until_a_signal(void)
{
    struct gv_fake *fake = gv_fake_start(reply_long_names);
    struct on_terminal watch = start(fake->port, 24, ARGS("nodes", "-w", "--interval", "600"));
    CU_ASSERT_TRUE(read_until(watch, "every 600 s"));
    /* A key ends the first wait. The signal comes after that, because ThreadSanitizer
     * can lose one that arrives as a thread enters its first poll(). */
    all[0] = '\0';
    CU_ASSERT_EQUAL(write(watch.fd, " ", 1), 1);
    CU_ASSERT_TRUE(read_until(watch, "every 600 s"));
    CU_ASSERT_EQUAL(write(watch.fd, "\003", 1), 1);
    CU_ASSERT_EQUAL(finish(watch), 128 + SIGINT);
    watch = start(fake->port, 24, ARGS("nodes", "--watch", "--interval", "0.1", "-o", "json"));
    CU_ASSERT_TRUE(read_until(watch, "\"}\r\n{\"node\""));
    CU_ASSERT_EQUAL(kill(watch.pid, SIGTERM), 0);
    CU_ASSERT_EQUAL(finish(watch), 128 + SIGTERM);
    gv_fake_stop_all();
}

static void mistakes_are_named_with_what_to_do(void)
{
    char port[8];
    struct gv_fake *fake = gv_fake_start(reply_long_names);
    snprintf(port, sizeof port, ":%u", (unsigned)fake->port);
    CU_ASSERT_EQUAL(run(fake->port, ARGS("--endpoint", port, "nodes", "--width", "20")), 0);
    CU_ASSERT_EQUAL(run(fake->port, ARGS("--endpoint", port + 1, "nodes")), 2);
    CU_ASSERT_TRUE(said("is not HOST:PORT"));
    CU_ASSERT_EQUAL(run(fake->port, ARGS("nodes", "--width", "19")), 2);
    CU_ASSERT_EQUAL(run(fake->port, ARGS("nodes", "-w", "--interval", "0.09")), 2);
    CU_ASSERT_EQUAL(run(fake->port, ARGS("nodes", "-w", "--interval", "86401")), 2);
    CU_ASSERT_EQUAL(run(fake->port, ARGS("nodes", "--color", "red")), 2);
    CU_ASSERT_EQUAL(run(fake->port, ARGS("stauts")), 2);
    CU_ASSERT_TRUE(said("there is no command 'stauts'; did you mean status?"));
    CU_ASSERT_EQUAL(run(fake->port, ARGS("settings", "set", "a", "b", "--watch")), 2);
    CU_ASSERT_TRUE(said("--watch repeats only commands that show a state"));
    gv_fake_stop_all();
}

GV_SUITE("integration/vinectl_terminal", GV_CASE(every_command_and_its_help_fit_80_columns),
         GV_CASE(only_a_terminal_gets_colour_unasked),
         GV_CASE(top_follows_the_window_and_outlasts_its_node),
         GV_CASE(watch_repeats_until_a_signal), GV_CASE(mistakes_are_named_with_what_to_do))
