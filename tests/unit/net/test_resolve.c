/*
 * Name resolution: numeric addresses, /etc/hosts, DNS with a local dnsmasq if it is installed, and
 * parsing of SRV records.
 */
#include "grapevine/base/mem.h"
#include "grapevine/net/datagram.h"
#include "grapevine/net/resolve.h"
#include "grapevine/net/stream.h"
#include "net/dns_answer.h"
#include "support/suite.h"
#include <arpa/inet.h>
#include <netinet/in.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

struct client {
    struct gv_loop *loop;
    struct gv_resolver *resolver;
    uint32_t calls;
    uint32_t stop_at;
    enum gv_err err;
    struct gv_addr addrs[GV_RESOLVE_MAX];
    size_t count;
    uint32_t ttl_s;
};

static void on_resolved(void *owner, enum gv_err err, const struct gv_addr *addrs, size_t count,
                        uint32_t ttl_s)
{
    struct client *client = owner;
    client->calls += 1;
    client->err = err;
    client->count = count;
    client->ttl_s = ttl_s;
    if (count > 0) {
        memcpy(client->addrs, addrs, count * sizeof *addrs);
    }
    if (client->calls == client->stop_at) {
        gv_loop_stop(client->loop);
    }
}

static void begin(struct client *client)
{
    memset(client, 0, sizeof *client);
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("test", &client->loop), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_resolver_open(client->loop, &client->resolver), GV_OK);
}

static void resolve(struct client *client, const char *name, uint16_t port)
{
    client->calls = 0;
    client->stop_at = 1;
    CU_ASSERT_EQUAL_FATAL(gv_resolve(client->resolver, name, port, on_resolved, client), GV_OK);
    CU_ASSERT_EQUAL(client->calls, 0); /* never from inside */
    gv_loop_run(client->loop);
    CU_ASSERT_EQUAL(client->calls, 1);
}

static void end(struct client *client)
{
    gv_loop_free(client->loop);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_NET), 0);
}

static bool has(const struct client *client, size_t at, const char *text)
{
    char own[GV_ADDR_TEXT_BYTES];
    return at < client->count && strcmp(gv_addr_format(&client->addrs[at], own), text) == 0;
}

static void a_numeric_address_resolves_to_itself(void)
{
    struct client client;
    begin(&client);
    resolve(&client, "192.0.2.7", 80);
    CU_ASSERT_EQUAL(client.err, GV_OK);
    CU_ASSERT_EQUAL(client.count, 1);
    CU_ASSERT(has(&client, 0, "192.0.2.7:80"));
    CU_ASSERT_EQUAL(client.ttl_s, 0);
    resolve(&client, "2001:db8::1", 443);
    CU_ASSERT(has(&client, 0, "[2001:db8::1]:443"));
    end(&client);
}

static void localhost_resolves_without_dns(void)
{
    struct client client;
    begin(&client);
    resolve(&client, "localhost", 8000);
    CU_ASSERT_EQUAL(client.err, GV_OK);
    CU_ASSERT(has(&client, 0, "127.0.0.1:8000"));
    GV_ASSERT_THAT(client.ttl_s, >, 0);
    end(&client);
}

static void an_invalid_name_is_rejected_immediately(void)
{
    struct client client;
    begin(&client);
    char name[258];
    memset(name, 'a', sizeof name);
    name[256] = '\0';
    CU_ASSERT_EQUAL(gv_resolve(client.resolver, "", 1, on_resolved, &client), GV_EINVAL);
    CU_ASSERT_EQUAL(gv_resolve(client.resolver, "srv:", 1, on_resolved, &client), GV_EINVAL);
    CU_ASSERT_EQUAL(gv_resolve(client.resolver, name, 1, on_resolved, &client), GV_EINVAL);
    end(&client);
    CU_ASSERT_EQUAL(client.calls, 0);
}

static void on_nothing(void *owner, const struct gv_addr *from, struct gv_slice bytes)
{
    (void)from;
    (void)bytes;
    gv_loop_stop(owner); /* the query has arrived */
}

/* The DNS server is a local socket that never answers. */
static void closing_cancels_pending_lookups(void)
{
    struct client client;
    struct gv_addr addr = {.family = 4, .ip = {127, 0, 0, 1}};
    struct gv_datagram *socket_without_reply;
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("test", &client.loop), GV_OK);
    CU_ASSERT_EQUAL_FATAL(
        gv_datagram_open(client.loop, &addr, on_nothing, client.loop, &socket_without_reply),
        GV_OK);
    addr = gv_datagram_addr(socket_without_reply);
    char text[GV_ADDR_TEXT_BYTES];
    (void)setenv("GRAPEVINE_DNS_SERVERS", gv_addr_format(&addr, text), 1);
    struct gv_loop *loop = client.loop;
    memset(&client, 0, sizeof client);
    client.loop = loop;
    CU_ASSERT_EQUAL_FATAL(gv_resolver_open(loop, &client.resolver), GV_OK);
    CU_ASSERT_EQUAL(gv_resolve(client.resolver, "a.example.", 1, on_resolved, &client), GV_OK);
    CU_ASSERT_EQUAL(gv_resolve(client.resolver, "srv:_x._tcp.example.", 1, on_resolved, &client),
                    GV_OK);
    gv_loop_run(loop);
    CU_ASSERT_EQUAL(client.calls, 0);
    gv_resolver_close(client.resolver);
    CU_ASSERT_EQUAL(client.calls, 0); /* never from inside */
    client.stop_at = 2;
    gv_loop_run(loop);
    CU_ASSERT_EQUAL(client.calls, 2);
    CU_ASSERT_EQUAL(client.err, GV_ECANCELED);
    gv_resolver_close(NULL);
    end(&client);

    (void)setenv("GRAPEVINE_DNS_SERVERS", "no server", 1);
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("test", &loop), GV_OK);
    CU_ASSERT_NOT_EQUAL(gv_resolver_open(loop, &client.resolver), GV_OK);
    gv_loop_free(loop);
    (void)unsetenv("GRAPEVINE_DNS_SERVERS");
}

/* ---- against dnsmasq ---- */

/* A random port outside the range of ephemeral ports. If it is in use, dnsmasq fails and another
 * one is tried. */
static uint16_t some_port(void)
{
    uint16_t random;
    gv_random_bytes(&random, sizeof random);
    return (uint16_t)(20000 + random % 10000);
}

static pid_t start_dnsmasq(uint16_t port)
{
    char port_arg[32];
    (void)snprintf(port_arg, sizeof port_arg, "--port=%u", port);
    pid_t pid = fork();
    if (pid == 0) {
        (void)execlp("dnsmasq", "dnsmasq", "--keep-in-foreground", "--no-resolv", "--no-hosts",
                     "--conf-file=/dev/null", "--pid-file=", "--listen-address=127.0.0.1",
                     "--bind-interfaces", "--user=", "--local=/test/", "--local-ttl=7",
                     "--log-facility=/dev/null", port_arg, "--host-record=one.test,192.0.2.1",
                     "--host-record=two.test,192.0.2.2,2001:db8::2",
                     "--host-record=three.test,192.0.2.3",
                     "--srv-host=_w._tcp.test,two.test,8002,20,1",
                     "--srv-host=_w._tcp.test,three.test,8003,10,1",
                     "--srv-host=_w._tcp.test,one.test,8001,10,5", (char *)NULL);
        _exit(127);
    }
    return pid;
}

/* Wait until dnsmasq accepts connections (true) or has exited. */
static bool is_up(uint16_t port, pid_t pid, int *status)
{
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(port)};
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int failed;
    do {
        if (waitpid(pid, status, WNOHANG) == pid) {
            return false;
        }
        int fd = socket(AF_INET, SOCK_STREAM, 0);
        failed = connect(fd, (const struct sockaddr *)&to, sizeof to);
        (void)close(fd);
        (void)sched_yield();
    } while (failed != 0);
    return true;
}

/* Start dnsmasq as the DNS server of `client`; -1 when it is not installed. */
static pid_t begin_with_dnsmasq(struct client *client)
{
    for (int i = 0; i < 20; i++) {
        uint16_t port = some_port();
        char servers[32];
        int status = 0;
        (void)snprintf(servers, sizeof servers, "127.0.0.1:%u", port);
        (void)setenv("GRAPEVINE_DNS_SERVERS", servers, 1);
        pid_t pid = start_dnsmasq(port);
        if (is_up(port, pid, &status)) {
            begin(client);
            return pid;
        }
        if (WIFEXITED(status) && WEXITSTATUS(status) == 127) {
            return -1;
        }
    }
    CU_FAIL("dnsmasq is there but does not start");
    return -1;
}

static void a_aaaa_and_srv_records_are_resolved(void)
{
    struct client client;
    pid_t pid = begin_with_dnsmasq(&client);
    if (pid < 0) {
        printf("(no dnsmasq: skipped) ");
        (void)unsetenv("GRAPEVINE_DNS_SERVERS");
        return;
    }
    resolve(&client, "one.test.", 1);
    CU_ASSERT(has(&client, 0, "192.0.2.1:1"));
    CU_ASSERT_EQUAL(client.ttl_s, 7);
    resolve(&client, "two.test.", 9);
    CU_ASSERT_EQUAL(client.count, 2);
    CU_ASSERT(has(&client, 0, "192.0.2.2:9"));
    CU_ASSERT(has(&client, 1, "[2001:db8::2]:9"));
    resolve(&client, "none.test.", 9);
    CU_ASSERT_EQUAL(client.err, GV_ENOTFOUND);
    CU_ASSERT_EQUAL(client.count, 0);
    resolve(&client, "srv:_none._tcp.test.", 9);
    CU_ASSERT_EQUAL(client.err, GV_ENOTFOUND);
    resolve(&client, "srv:_w._tcp.test.", 9);
    CU_ASSERT_EQUAL(client.err, GV_OK);
    CU_ASSERT_EQUAL(client.count, 4);
    CU_ASSERT(has(&client, 0, "192.0.2.1:8001")); /* priority 10, weight 5 */
    CU_ASSERT(has(&client, 1, "192.0.2.3:8003")); /* priority 10, weight 1 */
    CU_ASSERT(has(&client, 2, "192.0.2.2:8002")); /* priority 20 */
    CU_ASSERT(has(&client, 3, "[2001:db8::2]:8002"));
    CU_ASSERT_EQUAL(client.ttl_s, 7);
    (void)kill(pid, SIGTERM);
    (void)waitpid(pid, NULL, 0);
    end(&client);
    (void)unsetenv("GRAPEVINE_DNS_SERVERS");
}

/* The cache that this rules out exists since c-ares 1.31. */
static void an_answer_is_not_used_again_within_its_ttl(void)
{
    static const char *const names[] = {"one.test.", "srv:_w._tcp.test."};
    struct client client;
    pid_t pid = begin_with_dnsmasq(&client);
    if (pid < 0) {
        printf("(no dnsmasq: skipped) ");
        (void)unsetenv("GRAPEVINE_DNS_SERVERS");
        return;
    }
    for (size_t i = 0; i < 2; i++) {
        resolve(&client, names[i], 1);
        CU_ASSERT_EQUAL(client.err, GV_OK);
    }
    (void)kill(pid, SIGTERM);
    (void)waitpid(pid, NULL, 0);
    for (size_t i = 0; i < 2; i++) {
        resolve(&client, names[i], 1);
        if (client.err != GV_EIO) {
            CU_ASSERT_EQUAL(client.err, GV_ETIMEOUT);
        }
    }
    end(&client);
    (void)unsetenv("GRAPEVINE_DNS_SERVERS");
}

/* ---- parsing of SRV records ---- */

/* A response with the question "_w.t" and two answers whose names are compressed. */
static size_t make_answer(uint8_t *into, uint16_t priority_a, uint16_t priority_b)
{
    static const uint8_t head[] = {0, 1, 0x84, 0,   0, 1,   0, 2, 0,  0, 0,
                                   0, 2, '_',  'w', 1, 't', 0, 0, 33, 0, 1};
    memcpy(into, head, sizeof head);
    size_t len = sizeof head;
    for (int i = 0; i < 2; i++) {
        uint16_t priority = i == 0 ? priority_a : priority_b;
        const uint8_t record[] = {0xc0,
                                  12,
                                  0,
                                  33,
                                  0,
                                  1,
                                  0,
                                  0,
                                  0,
                                  (uint8_t)(60 - i),
                                  0,
                                  10,
                                  (uint8_t)(priority >> 8),
                                  (uint8_t)priority,
                                  0,
                                  1,
                                  0x1f,
                                  0x40,
                                  1,
                                  (uint8_t)('a' + i),
                                  0xc0,
                                  15};
        memcpy(into + len, record, sizeof record);
        len += sizeof record;
    }
    return len;
}

static void srv_records_are_sorted_and_the_smallest_ttl_is_used(void)
{
    uint8_t bytes[128];
    struct gv_srv_record records[GV_SRV_MAX];
    size_t count = 0;
    uint32_t ttl_s = 0;
    size_t len = make_answer(bytes, 300, 20);
    CU_ASSERT_EQUAL(gv_srv_decode(gv_slice_of(bytes, len), records, &count, &ttl_s), GV_OK);
    CU_ASSERT_EQUAL(count, 2);
    CU_ASSERT_EQUAL(ttl_s, 59);
    CU_ASSERT_STRING_EQUAL(records[0].target, "b.t");
    CU_ASSERT_STRING_EQUAL(records[1].target, "a.t");
    CU_ASSERT_EQUAL(records[1].priority, 300);
    CU_ASSERT_EQUAL(records[0].port, 8000);
}

static void a_truncated_dns_message_is_an_error(void)
{
    uint8_t bytes[128];
    struct gv_srv_record records[GV_SRV_MAX];
    size_t count = 77;
    uint32_t ttl_s = 0;
    size_t len = make_answer(bytes, 1, 2);
    for (size_t cut = 0; cut < len; cut++) {
        uint8_t *exact = malloc(cut + 1); /* so that ASan detects a read beyond the end */
        memcpy(exact, bytes, cut);
        CU_ASSERT_EQUAL(gv_srv_decode(gv_slice_of(exact, cut), records, &count, &ttl_s), GV_EPROTO);
        free(exact);
    }
    CU_ASSERT_EQUAL(count, 77);
    bytes[22] = 0xc0; /* the name of the first answer points to itself: a loop */
    bytes[23] = 22;
    CU_ASSERT_EQUAL(gv_srv_decode(gv_slice_of(bytes, len), records, &count, &ttl_s), GV_EPROTO);
    len = make_answer(bytes, 1, 2);
    bytes[41] = ' '; /* the target's label */
    CU_ASSERT_EQUAL(gv_srv_decode(gv_slice_of(bytes, len), records, &count, &ttl_s), GV_EPROTO);
}

GV_SUITE("net/resolve", GV_CASE(a_numeric_address_resolves_to_itself),
         GV_CASE(localhost_resolves_without_dns), GV_CASE(an_invalid_name_is_rejected_immediately),
         GV_CASE(closing_cancels_pending_lookups), GV_CASE(a_aaaa_and_srv_records_are_resolved),
         GV_CASE(an_answer_is_not_used_again_within_its_ttl),
         GV_CASE(srv_records_are_sorted_and_the_smallest_ttl_is_used),
         GV_CASE(a_truncated_dns_message_is_an_error))
