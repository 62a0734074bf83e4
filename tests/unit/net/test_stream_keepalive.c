/*
 * TCP keep-alive options of streams.
 */
#include "ends.h"
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#define FD_MAX 256

static int option(int fd, int level, int name)
{
    int value = 0;
    socklen_t len = sizeof value;
    return getsockopt(fd, level, name, &value, &len) == 0 ? value : -1;
}

/* Count the sockets of this process that have SO_KEEPALIVE, and check their options. */
static uint32_t count_and_check_keepalive(int silence_s)
{
    uint32_t count = 0;
    for (int fd = 0; fd < FD_MAX; fd++) {
        if (option(fd, SOL_SOCKET, SO_KEEPALIVE) == 1) {
            int idle_s = option(fd, IPPROTO_TCP, TCP_KEEPIDLE);
            int again_s = option(fd, IPPROTO_TCP, TCP_KEEPINTVL);
            int times = option(fd, IPPROTO_TCP, TCP_KEEPCNT);
            CU_ASSERT_EQUAL(idle_s, silence_s);
            GV_ASSERT_THAT(again_s, >=, 10);
            CU_ASSERT_EQUAL(again_s * times, 30);
            count++;
        }
    }
    return count;
}

/* Open a connection over loopback. Returns how many of its ends use keep-alive. */
static uint32_t count_keepalive_ends(const uint32_t *keepalive_s)
{
    struct fixture fixture;
    begin(&fixture);
    if (keepalive_s != NULL) {
        gv_loop_set_keepalive(fixture.loop, *keepalive_s);
    }
    connect_ends(&fixture);
    uint32_t count = count_and_check_keepalive(keepalive_s != NULL ? (int)*keepalive_s : 30);
    end(&fixture);
    return count;
}

static void keepalive_probes_give_a_peer_30_seconds(void)
{
    CU_ASSERT_EQUAL(count_keepalive_ends(NULL), 2); /* the connecting and the accepted one */
}

static void the_idle_time_before_probes_is_set_per_loop(void)
{
    const uint32_t never = 0, least = 1, most = 32767;
    CU_ASSERT_EQUAL(count_keepalive_ends(&never), 0);
    CU_ASSERT_EQUAL(count_keepalive_ends(&least), 2);
    CU_ASSERT_EQUAL(count_keepalive_ends(&most), 2);
}

GV_SUITE("net/stream, keepalive", GV_CASE(keepalive_probes_give_a_peer_30_seconds),
         GV_CASE(the_idle_time_before_probes_is_set_per_loop))
