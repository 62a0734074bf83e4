/*
 * test_start_errors.c - a node that cannot start says which option is the cause, and what to do.
 */
#include "support/harness.h"

#include <netinet/in.h>

/* Start a node on loopback with one more flag. It must end with 1 and log `option` and `advice`. */
static void fails(const char *flag, const char *value, const char *option, const char *advice)
{
    struct gv_process process;
    const char *const argv[] = {"grapevine", "--host",
                                "127.0.0.1", "--port",
                                "0",         "--prometheus-host",
                                "127.0.0.1", "--prometheus-port",
                                "0",         "--mesh-port",
                                "0",         "--enable-mesh",
                                "--threads", "1",
                                flag,        value,
                                NULL};
    CU_ASSERT_EQUAL(gv_process_run(&process, "failing", argv), 1);
    CU_ASSERT_TRUE(gv_process_has_said(&process, option));
    CU_ASSERT_TRUE(gv_process_has_said(&process, advice));
}

static void a_port_that_cannot_be_opened_is_named_with_its_option_and_advice(void)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t at_len = sizeof at;
    char port[8];
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    CU_ASSERT_EQUAL_FATAL(bind(fd, (struct sockaddr *)&at, sizeof at), 0);
    CU_ASSERT_EQUAL_FATAL(listen(fd, 1), 0);
    CU_ASSERT_EQUAL_FATAL(getsockname(fd, (struct sockaddr *)&at, &at_len), 0);
    snprintf(port, sizeof port, "%u", (unsigned)ntohs(at.sin_port));
    fails("--port", port, "option=--port ", "another process has the port");
    fails("--prometheus-port", port, "option=--prometheus-port ", "another process has the port");
    fails("--mesh-port", port, "option=--mesh-port ", "another process has the port");
    (void)close(fd);
    /* An address of a network for documentation (RFC 5737), which no host has. */
    fails("--host", "192.0.2.1", "option=--host ", "this host does not have the address");
}

static void a_mistake_in_the_file_of_workers_is_logged_without_the_key_beside_it(void)
{
    static const struct {
        const char *text;
        int code;
    } cases[] = {{"{\"workers\":[{\"url\":\"http://h\",\n\"api_key\" \"sesame\"}]}", 2},
                 {"{\"workers\":[{\"url\":\"http://h\",\n\"api_key\": sesame}]}", 2},
                 {"\xef\xbb\xbf{\"version\":null,\r\n\"Workers\":[]}", 0}};
    const char *path = gv_test_path("workers.json");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *const argv[] = {"grapevine", "--config-test", "--discovery-file", path, NULL};
        struct gv_process process;
        gv_test_write(path, cases[i].text);
        CU_ASSERT_EQUAL(gv_process_run(&process, "tested", argv), cases[i].code);
        CU_ASSERT_EQUAL(gv_process_has_said(&process, "line 2, column"), cases[i].code != 0);
        CU_ASSERT_FALSE(gv_process_has_said(&process, "sesame"));
    }
}

GV_SUITE("integration/start_errors",
         GV_CASE(a_port_that_cannot_be_opened_is_named_with_its_option_and_advice),
         GV_CASE(a_mistake_in_the_file_of_workers_is_logged_without_the_key_beside_it))
