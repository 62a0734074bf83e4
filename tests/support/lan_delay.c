#define _GNU_SOURCE
#include "support/lan_delay.h"

#include "support/process.h"

#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <unistd.h>

#define FRAMES_MAX 1024 /* on their way; further ones are lost */

struct frame {
    uint64_t due_ms;
    size_t len;
    int to;
    char bytes[1600];
};

static int open_tap(const struct gv_lan *lan, size_t place, const char *name)
{
    struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI};
    (void)snprintf(request.ifr_name, sizeof request.ifr_name, "%s", name);
    gv_lan_enter(lan, place);
    int fd = open("/dev/net/tun", O_RDWR | O_CLOEXEC | O_NONBLOCK);
    if (fd >= 0 && ioctl(fd, TUNSETIFF, &request) != 0) {
        (void)close(fd);
        fd = -1;
    }
    gv_lan_leave(lan);
    return fd;
}

static void carry(const int taps[2], uint64_t one_way_ms)
{
    static struct frame frames[FRAMES_MAX];
    size_t first = 0;
    size_t end = 0;
    for (;;) {
        struct pollfd polled[] = {{.fd = taps[0], .events = POLLIN},
                                  {.fd = taps[1], .events = POLLIN}};
        (void)poll(polled, 2, first == end ? -1 : 1);
        uint64_t now_ms = gv_test_now_ms();
        for (size_t side = 0; side < 2; side++) {
            struct frame *frame = &frames[end % FRAMES_MAX];
            ssize_t len = read(taps[side], frame->bytes, sizeof frame->bytes);
            if (len > 0 && end - first < FRAMES_MAX - 1) {
                frame->due_ms = now_ms + one_way_ms;
                frame->len = (size_t)len;
                frame->to = taps[1 - side];
                end += 1;
            }
        }
        for (; first < end && frames[first % FRAMES_MAX].due_ms <= now_ms; first++) {
            const struct frame *frame = &frames[first % FRAMES_MAX];
            ssize_t written = write(frame->to, frame->bytes, frame->len);
            (void)written; /* a device that is not up yet loses it */
        }
    }
}

pid_t gv_lan_delay(const struct gv_lan *lan, size_t host, uint64_t one_way_ms)
{
    char name[IF_NAMESIZE];
    char command[128];
    (void)snprintf(name, sizeof name, "far%zu", host);
    int taps[] = {open_tap(lan, host, "far"), open_tap(lan, GV_LAN_SWITCH, name)};
    if (taps[0] < 0 || taps[1] < 0) {
        return -1;
    }
    (void)snprintf(command, sizeof command,
                   "ip link del eth0; ip addr add %s/24 dev far; ip link set far up",
                   gv_lan_address(host));
    gv_lan_run(lan, host, command);
    (void)snprintf(command, sizeof command, "ip link set %s master lan up", name);
    gv_lan_run(lan, GV_LAN_SWITCH, command);
    pid_t child = fork();
    if (child == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        carry(taps, one_way_ms);
    }
    (void)close(taps[0]);
    (void)close(taps[1]);
    return child;
}
