/* ports.c - see ports.h. */
#include "support/ports.h"

#include "grapevine/base/map.h"
#include <CUnit/CUnit.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

/* Below those that the kernel chooses, and below the router's defaults. */
#define PORT_FIRST 20000u
#define PORT_COUNT 9000u

static bool is_free(uint16_t port, int type)
{
    struct sockaddr_in addr = {.sin_family = AF_INET, .sin_port = htons(port)};
    int fd = socket(AF_INET, type | SOCK_CLOEXEC, 0);
    int ignores_time_wait = type == SOCK_STREAM;
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &ignores_time_wait, sizeof ignores_time_wait);
    bool is_bound = bind(fd, (struct sockaddr *)&addr, sizeof addr) == 0;
    (void)close(fd);
    return is_bound;
}

/* The lock is an abstract socket that stays open: its name goes with the process. */
static bool reserve(uint16_t port)
{
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    (void)snprintf(name.sun_path + 1, sizeof name.sun_path - 1, "grapevine-test-%u",
                   (unsigned)port);
    int lock = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (bind(lock, (struct sockaddr *)&name, sizeof name) == 0 && is_free(port, SOCK_STREAM) &&
        is_free(port, SOCK_DGRAM)) {
        return true;
    }
    (void)close(lock);
    return false;
}

uint16_t gv_test_reserve_port(void)
{
    const uint64_t secret[2] = {0, 0};
    CU_pTest test = CU_get_current_test();
    uint64_t start = gv_siphash(secret, gv_slice_text(test != NULL ? test->pName : ""));
    for (unsigned i = 0; i < PORT_COUNT; i++) {
        uint16_t port = (uint16_t)(PORT_FIRST + (start + i) % PORT_COUNT);
        if (reserve(port)) {
            return port;
        }
    }
    return 0;
}

const char *gv_test_dead_url(void)
{
    static char url[32];
    snprintf(url, sizeof url, "http://127.0.0.1:%u", (unsigned)gv_test_reserve_port());
    return url;
}
