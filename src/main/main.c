/*
 * main.c - the program: reads the configuration, opens the log and runs a node.
 */
#include "main/node.h"

#include "grapevine/base/access_output.h"
#include "grapevine/base/log.h"
#include "grapevine/base/mem.h"
#include "grapevine/gossip/engine.h"
#include "grapevine/net/loop.h"
#include "grapevine/net/resident.h"
#include "main/own_files.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>

extern char **environ;

/* The process may have been started with standard files closed. Then a client's connection would
 * get one of their numbers, and the log would be written to that client. */
static void hold_standard_files(void)
{
    for (int fd = 0; fd <= 2; fd++) {
        if (fcntl(fd, F_GETFD) < 0) {
            (void)open("/dev/null", O_RDWR); /* open() takes the lowest free number, which is fd */
        }
    }
}

/* --config-test: the values are good; read the files that they name. */
static int test_files(struct gv_config *config)
{
    bool is_good = gv_own_files_find(config, environ) && gv_node_test(config);
    is_good = gv_access_output_test(config->access_log) && is_good;
    gv_log_close(); /* which writes what it still has */
    if (is_good) {
        (void)printf("the configuration is good\n");
    } else {
        (void)fprintf(stderr,
                      "grapevine: error: a file or name cannot be used, as the lines above say\n");
    }
    return is_good ? 0 : 2;
}

/* The command line, for a reload. */
static struct {
    int argc;
    char **argv;
} given;

static enum gv_config_outcome load_config(struct gv_config *config, struct gv_buf *messages)
{
    enum gv_config_outcome outcome =
        gv_config_load_into(given.argc, given.argv, environ, config, messages, messages);
    if (outcome == GV_CONFIG_RUN && !gv_own_files_fill(config)) {
        gv_config_deinit(config);
        return GV_CONFIG_BAD;
    }
    return outcome;
}

int main(int argc, char **argv)
{
    struct gv_config config;
    given.argc = argc;
    given.argv = argv;
    gv_mem_stay_warm();
    hold_standard_files();
    gv_resident_open();
    (void)signal(SIGPIPE, SIG_IGN); /* the reader of the log may close its end at any time */
    enum gv_config_outcome outcome = gv_config_load(argc, argv, environ, &config);
    switch (outcome) {
    case GV_CONFIG_RUN:
    case GV_CONFIG_TEST:
        break;
    case GV_CONFIG_DONE:
        return 0;
    case GV_CONFIG_BAD:
        return 2;
    }
    char name[GV_NODE_NAME_MAX];
    gv_node_name(&config, name, sizeof name);
    bool is_test = outcome == GV_CONFIG_TEST;
    struct gv_log_options log = {.level = is_test ? GV_LOG_WARN : config.log_level,
                                 .json = config.log_json != 0,
                                 .fd = 2,
                                 .node = name};
    if (gv_log_open(log) != GV_OK) {
        (void)fprintf(stderr, "grapevine: no thread for the log\n");
        gv_config_deinit(&config);
        return 1;
    }
    if (is_test) {
        int code = test_files(&config);
        gv_config_deinit(&config);
        return code;
    }
    if (!gv_access_output_set(config.access_log, config.access_log_sample)) {
        gv_log_close();
        gv_config_deinit(&config);
        return 2;
    }
    uint64_t files = gv_raise_file_limit();
    /* Event: The process has started. `file_limit` is its limit of file descriptors; a stream takes
     * two. `memory_limit` (bytes) and `cores` are those of its container, or else of the machine.
     */
    gv_log(GV_LOG_INFO, "node.starting", GV_STR("version", GV_VERSION),
           GV_UINT("file_limit", files), GV_UINT("memory_limit", gv_memory_limit()),
           GV_UINT("cores", gv_loop_core_count()));
    int code = gv_own_files_open(&config, environ) ? gv_node_run(&config, load_config) : 1;
    gv_access_output_close();
    /* Event: The process ends with this exit code: 0 after a drain, 1 after a failure. */
    gv_log(code == 0 ? GV_LOG_INFO : GV_LOG_ERROR, "node.ended", GV_INT("code", code));
    gv_log_close();
    gv_config_deinit(&config);
    return code;
}
