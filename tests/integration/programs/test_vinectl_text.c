/*
 * test_vinectl_text.c - what vinectl reads from users' files and prints of what others have named.
 */
#include "vinectl_run.h"

#include <netinet/in.h>
#include <pthread.h>

/* ---- names that were chosen to deceive ---- */

/* As JSON: ESC, C1, a change of direction, and a line that looks like a verdict. */
#define HOSTILE "\"m\\u001b[2J\\u009b1m\\u202e\\nhealthy: 1 of 1 workers ready\""

static bool reply_hostile_names(struct gv_fake *fake, int fd)
{
    static const char body[] =
        "{\"node\":" HOSTILE ",\"cluster_id\":" HOSTILE ",\"worker\":" HOSTILE
        ",\"nodes\":[{\"name\":" HOSTILE ",\"status\":\"alive\",\"self\":true}],"
        "\"workers\":[{\"url\":" HOSTILE ",\"model_id\":" HOSTILE "}],"
        "\"trees\":[{\"key\":" HOSTILE ",\"workers\":[{\"worker\":" HOSTILE "}]}],"
        "\"legs\":[{\"key\":" HOSTILE ",\"candidates\":[{\"worker\":" HOSTILE "}]}],"
        "\"keys\":[" HOSTILE "],\"settings\":[{\"name\":" HOSTILE ",\"value\":" HOSTILE "}],"
        "\"mesh\":{\"digest\":" HOSTILE ",\"alarms\":[{\"alarm\":" HOSTILE "}]},"
        "\"digest\":" HOSTILE ",\"applied\":true}";
    static const char error[] = "{\"error\":{\"message\":" HOSTILE "}}";
    if (gv_fake_was_sent(fake, "PUT /")) {
        gv_fake_answer(fd, 500, error);
        return false;
    }
    gv_fake_answer_json(fd, body);
    return false;
}

/* No command may print such a name so that a terminal obeys it, or so that it becomes a line. */
static void names_are_printed_with_escapes_by_every_command(void)
{
    static const char *const commands[][5] = {{"status"},
                                              {"top"},
                                              {"nodes"},
                                              {"tree"},
                                              {"workers"},
                                              {"diff"},
                                              {"reachability"},
                                              {"gossip"},
                                              {"keys", "list"},
                                              {"settings", "list"},
                                              {"settings", "set", "a", "b"},
                                              {"explain", "/proc/self/cmdline"},
                                              {"workers", "-o", "json"},
                                              {"nodes", "-o", "wide"},
                                              {"tree", "-o", "json"},
                                              {"status", "-o", "json"}};
    struct gv_fake *fake = gv_fake_start(reply_hostile_names);
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        (void)run(fake->port, commands[i]);
        CU_ASSERT_TRUE(printed("[2J\\u009b1m\\u202e\\n"));
        CU_ASSERT_PTR_NULL(strchr(all, 0x1b));
        GV_ASSERT_LACKS(all, "\xc2\x9b");
        GV_ASSERT_LACKS(all, "\xe2\x80\xae");
        GV_ASSERT_LACKS(all, "\nhealthy: 1 of 1 workers ready\n");
    }
    gv_fake_stop_all();
}

static bool reply_dead_member(struct gv_fake *fake, int fd)
{
    (void)fake;
    gv_fake_answer_json(
        fd, "{\"node\":\"a\",\"worker\":\"w\",\"nodes\":[{\"name\":\"a\",\"status\":\"alive\","
            "\"self\":true},"
            "{\"name\":\"b\",\"status\":\"dead\",\"ready\":true}]}");
    return false;
}

static void a_dead_node_is_not_ready_and_has_not_answered(void)
{
    struct gv_fake *fake = gv_fake_start(reply_dead_member);
    CU_ASSERT_EQUAL(run(fake->port, ARGS("nodes")), 1);
    CU_ASSERT_TRUE(printed("dead    no"));
    CU_ASSERT_EQUAL(run(fake->port, ARGS("explain", "/proc/self/cmdline")), 4);
    CU_ASSERT_TRUE(said("all 1 nodes that responded choose w; not reached: b"));
    gv_fake_stop_all();
}

/* ---- an endpoint that does not answer ---- */

/* Answer every question with "no such name" until the socket is shut down. */
static void *deny_names(void *owner)
{
    int fd = *(const int *)owner;
    unsigned char packet[512];
    struct sockaddr_in from;
    socklen_t from_len = sizeof from;
    ssize_t len;
    while ((len = recvfrom(fd, packet, sizeof packet, 0, (struct sockaddr *)&from, &from_len)) >
           1) {
        packet[2] = 0x81; /* an answer; recursion desired */
        packet[3] = 0x83; /* recursion available, NXDOMAIN */
        (void)sendto(fd, packet, (size_t)len, 0, (struct sockaddr *)&from, from_len);
        from_len = sizeof from;
    }
    return NULL;
}

static void a_host_that_is_not_found_is_named(void)
{
    const char *const argv[] = {"vinectl", "--endpoint", "http://no.such.host", "status", NULL};
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t at_len = sizeof at;
    struct gv_process vinectl;
    pthread_t thread;
    char servers[32];
    int fd = socket(AF_INET, SOCK_DGRAM, 0);
    CU_ASSERT_EQUAL_FATAL(bind(fd, (struct sockaddr *)&at, sizeof at), 0);
    CU_ASSERT_EQUAL_FATAL(getsockname(fd, (struct sockaddr *)&at, &at_len), 0);
    CU_ASSERT_EQUAL_FATAL(pthread_create(&thread, NULL, deny_names, &fd), 0);
    snprintf(servers, sizeof servers, "127.0.0.1:%u", (unsigned)ntohs(at.sin_port));
    setenv("GRAPEVINE_DNS_SERVERS", servers, 1);
    CU_ASSERT_EQUAL(gv_process_run(&vinectl, "vinectl", argv), 3);
    CU_ASSERT_TRUE(gv_process_has_said(&vinectl, "there is no host 'no.such.host'; is the name"));
    (void)sendto(fd, "", 1, 0, (struct sockaddr *)&at, sizeof at); /* ends the thread */
    CU_ASSERT_EQUAL(pthread_join(thread, NULL), 0);
    (void)close(fd);
    CU_ASSERT_TRUE_FATAL(gv_process_start(&vinectl, "vinectl", argv)); /* the port is closed now */
    CU_ASSERT_EQUAL(gv_process_wait(&vinectl), 3);
    CU_ASSERT_TRUE(gv_process_has_said(&vinectl, "no name server responded"));
    unsetenv("GRAPEVINE_DNS_SERVERS");
}

/* ---- keys ---- */

/* The same file with comments and CR LF, and the longest key that a router takes. */
static void a_key_file_serves_router_and_vinectl(void)
{
    static char text[4200] = "\xef\xbb\xbf# for operators\r\n\r\n";
    char path[200];
    size_t len = strlen(text);
    memset(text + len, 'k', 4096);
    memcpy(text + len + 4096, "\r\n", 3);
    snprintf(path, sizeof path, "%s/shared.keys", gv_test_folder());
    gv_test_write(path, text);
    struct gv_world_node *node =
        gv_world_add_node(&world, ARGS("--api-key-file", path, "--admin-access", "clients"));
    char own[sizeof node->process.log +
             32]; /* Without it, vinectl has only the key that it is given. */
    snprintf(own, sizeof own, "%s.state/" GV_OPERATOR_KEY_FILE, node->process.log);
    CU_ASSERT_EQUAL(remove(own), 0);
    CU_ASSERT_EQUAL(run(node->port, ARGS("nodes")), 5);
    CU_ASSERT_EQUAL(run(node->port, ARGS("--api-key-file", path, "nodes")), 0);
    setenv("VINECTL_API_KEY_FILE", path, 1); /* which a router does not read */
    CU_ASSERT_EQUAL(run(node->port, ARGS("nodes")), 0);
    char quoted[sizeof path + 3]; /* as docker passes on a file of variables from Windows */
    snprintf(quoted, sizeof quoted, "\"%s\"\r", path);
    setenv("VINECTL_API_KEY_FILE", quoted, 1);
    CU_ASSERT_EQUAL(run(node->port, ARGS("nodes")), 0);
    unsetenv("VINECTL_API_KEY_FILE");
    gv_test_write(path, "'k'\n");
    CU_ASSERT_EQUAL(run(node->port, ARGS("--api-key-file", path, "nodes")), 2);
    CU_ASSERT_TRUE(said("shared.keys:1: the key is in quotes; write it without them"));
    gv_world_end(&world);
}

static void the_role_user_sees_all_that_vinectl_shows_and_changes_nothing(void)
{
    static const char *const views[][2] = {{"status"}, {"nodes"},        {"workers"},
                                           {"tree"},   {"top"},          {"diff"},
                                           {"gossip"}, {"reachability"}, {"events"},
                                           {"config"}, {"keys", "list"}, {"settings", "list"}};
    const char *path = gv_test_file("user.key", "bobs\n");
    const char *url = gv_world_add_worker(&world, "regular")->url;
    uint16_t port =
        gv_world_add_node(&world, ARGS("--control-plane-api-keys", "2:bob:user:bobs"))->port;
    CU_ASSERT_NOT_EQUAL_FATAL(run(port, ARGS("--api-key-file", path, "nodes")), 5);
    CU_ASSERT_EQUAL(run(port, ARGS("--api-key-file", path, "wait", "--for", "ready")), 0);
    for (size_t i = 0; i < sizeof views / sizeof views[0]; i++) {
        int code = run(port, ARGS("--api-key-file", path, views[i][0], views[i][1]));
        /* a verdict, whichever */
        if (code != 0) {
            CU_ASSERT_EQUAL(code, 1);
        }
    }
    CU_ASSERT_EQUAL(run(port, ARGS("--api-key-file", path, "reload")), 5);
    CU_ASSERT_EQUAL(run(port, ARGS("--api-key-file", path, "workers", "drain", url)), 5);
    gv_world_end(&world);
}

GV_SUITE("integration/vinectl_text", GV_CASE(names_are_printed_with_escapes_by_every_command),
         GV_CASE(a_dead_node_is_not_ready_and_has_not_answered),
         GV_CASE(a_host_that_is_not_found_is_named), GV_CASE(a_key_file_serves_router_and_vinectl),
         GV_CASE(the_role_user_sees_all_that_vinectl_shows_and_changes_nothing))
