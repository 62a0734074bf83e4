/*
 * notify.c - see notify.h.
 */
#include "main/notify.h"

#include "grapevine/base/log.h"
#include "grapevine/net/loop.h"
#include <errno.h>
#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define LINES_BYTES 160

/* A path, or the name of an abstract socket behind '@'. false: it is neither, or too long. */
static bool read_address(const char *text, struct sockaddr_un *addr, socklen_t *len)
{
    size_t bytes = strlen(text);
    if ((text[0] != '/' && text[0] != '@') || bytes < 2 || bytes >= sizeof addr->sun_path) {
        return false;
    }
    *addr = (struct sockaddr_un){.sun_family = AF_UNIX};
    memcpy(addr->sun_path, text, bytes);
    if (text[0] == '@') {
        addr->sun_path[0] = '\0';
    }
    *len = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + bytes);
    return true;
}

void gv_notify(const char *lines)
{
    const char *path = getenv("NOTIFY_SOCKET");
    if (path == NULL || path[0] == '\0') {
        return;
    }
    struct sockaddr_un addr;
    socklen_t len;
    int error = EINVAL;
    if (read_address(path, &addr, &len)) {
        int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
        bool sent = fd >= 0 && sendto(fd, lines, strlen(lines), MSG_NOSIGNAL | MSG_DONTWAIT,
                                      (const struct sockaddr *)&addr, len) >= 0;
        error = sent ? 0 : errno;
        if (fd >= 0) {
            (void)close(fd);
        }
    }
    if (error != 0) {
        /* Event: A message about the node's state could not be sent to systemd. */
        gv_log(GV_LOG_WARN, "notify.unsent", GV_STR("socket", path),
               GV_STR("reason", strerror(error)));
    }
}

void gv_notify_reloading(void)
{
    char lines[LINES_BYTES];
    (void)snprintf(lines, sizeof lines, "RELOADING=1\nMONOTONIC_USEC=%" PRIu64, gv_clock_us());
    gv_notify(lines);
}

void gv_notify_stopping(uint64_t longest_ms)
{
    char lines[LINES_BYTES];
    (void)snprintf(lines, sizeof lines,
                   "STOPPING=1\nEXTEND_TIMEOUT_USEC=%" PRIu64 "\n"
                   "STATUS=draining: in-flight requests are being completed",
                   longest_ms * 1000);
    gv_notify(lines);
}

uint64_t gv_notify_watchdog_ms(void)
{
    const char *period = getenv("WATCHDOG_USEC");
    const char *pid = getenv("WATCHDOG_PID");
    if (period == NULL || (pid != NULL && strtol(pid, NULL, 10) != (long)getpid())) {
        return 0;
    }
    return strtoull(period, NULL, 10) / 1000;
}
