/*
 * Closing a listener without resetting connections in its backlog.
 */
#include "grapevine/net/listener.h"
#include "support/suite.h"
#include <errno.h>
#include <linux/filter.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

struct fixture {
    struct gv_loop *loop; /* does not run, so that connections stay in the backlog */
    struct gv_listener *listener;
    struct sockaddr_in at;
    int accepted;
};

static void on_accept(void *owner, struct gv_stream *stream)
{
    ((struct fixture *)owner)->accepted += 1;
    gv_stream_close(stream);
}

static void begin(struct fixture *fixture, int inherited_fd)
{
    *fixture = (struct fixture){.accepted = 0};
    struct gv_listener_options options = {.addr = {.family = 4, .ip = {127, 0, 0, 1}},
                                          .inherited_fd = inherited_fd};
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("test", &fixture->loop), GV_OK);
    CU_ASSERT_EQUAL_FATAL(
        gv_listener_open(fixture->loop, options, on_accept, fixture, &fixture->listener), GV_OK);
    fixture->at = (struct sockaddr_in){.sin_family = AF_INET,
                                       .sin_addr = {htonl(INADDR_LOOPBACK)},
                                       .sin_port = htons(gv_listener_addr(fixture->listener).port)};
}

/* Start to connect, without waiting for the result. */
static int start_connecting(const struct fixture *fixture)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    GV_ASSERT_THAT_FATAL(fd, >=, 0);
    (void)connect(fd, (const struct sockaddr *)&fixture->at, sizeof fixture->at);
    return fd;
}

/* Connect, so that the connection is in the backlog. */
static int connect_client(const struct fixture *fixture)
{
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    GV_ASSERT_THAT_FATAL(fd, >=, 0);
    CU_ASSERT_EQUAL_FATAL(connect(fd, (const struct sockaddr *)&fixture->at, sizeof fixture->at),
                          0);
    return fd;
}

static bool has_no_answer(int fd)
{
    struct tcp_info info;
    socklen_t len = sizeof info;
    CU_ASSERT_EQUAL_FATAL(getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len), 0);
    return info.tcpi_state == TCP_SYN_SENT;
}

static void finish_accepts_the_backlog_before_closing(void)
{
    struct fixture fixture;
    begin(&fixture, 0);
    int first = connect_client(&fixture);
    int second = connect_client(&fixture);
    gv_listener_finish(fixture.listener);
    CU_ASSERT_EQUAL(fixture.accepted, 2);
    int late = socket(AF_INET, SOCK_STREAM, 0);
    CU_ASSERT_EQUAL(connect(late, (struct sockaddr *)&fixture.at, sizeof fixture.at), -1);
    gv_loop_free(fixture.loop);
    close(first);
    close(second);
    close(late);
}

/* Some kernels let only privileged processes attach a filter to a TCP socket. */
static bool are_filters_forbidden(void)
{
    struct sock_filter drop = BPF_STMT(BPF_RET | BPF_K, 0);
    const struct sock_fprog filter = {.len = 1, .filter = &drop};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    bool is_forbidden =
        setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) != 0 && errno == EPERM;
    close(fd);
    return is_forbidden;
}

static void shut_drops_new_connections_and_keeps_the_backlog(void)
{
    if (are_filters_forbidden()) {
        printf("(this user may not filter TCP sockets: skipped) ");
        return;
    }
    struct fixture fixture;
    begin(&fixture, 0);
    int waiting = connect_client(&fixture);
    gv_listener_shut(fixture.listener);
    int late = start_connecting(&fixture);
    CU_ASSERT_TRUE(has_no_answer(late));
    gv_listener_finish(fixture.listener);
    CU_ASSERT_EQUAL(fixture.accepted, 1);
    CU_ASSERT_TRUE(has_no_answer(late)); /* not refused: the client will repeat its SYN */
    gv_loop_free(fixture.loop);
    close(waiting);
    close(late);
}

static void an_inherited_socket_stays_open_for_other_processes(void)
{
    struct fixture fixture;
    int shared = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    CU_ASSERT_EQUAL_FATAL(bind(shared, (struct sockaddr *)&at, sizeof at), 0);
    CU_ASSERT_EQUAL_FATAL(listen(shared, 4), 0);
    begin(&fixture, shared);
    gv_listener_shut(fixture.listener);
    int client = connect_client(&fixture);
    gv_listener_finish(fixture.listener);
    CU_ASSERT_EQUAL(fixture.accepted, 0); /* it is left to the other listener */
    int taken = accept(shared, NULL, NULL);
    GV_ASSERT_THAT(taken, >=, 0);
    gv_loop_free(fixture.loop);
    close(taken);
    close(client);
    close(shared);
}

GV_SUITE("net/listener", GV_CASE(finish_accepts_the_backlog_before_closing),
         GV_CASE(shut_drops_new_connections_and_keeps_the_backlog),
         GV_CASE(an_inherited_socket_stays_open_for_other_processes))
