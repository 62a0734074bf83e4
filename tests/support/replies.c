#include "support/replies.h"

#include <stdio.h>
#include <unistd.h>

bool gv_fake_hello_and_close(struct gv_fake *fake, int fd)
{
    (void)gv_fake_hello(fake, fd);
    return false; /* without "Connection: close" */
}

bool gv_fake_stream(struct gv_fake *fake, int fd)
{
    (void)fake;
    gv_fake_say(fd, GV_FAKE_STREAM_HEAD);
    static const char events[] = GV_FAKE_EVENTS;
    for (size_t i = 0; i < sizeof events - 1; i++) {
        char chunk[16];
        snprintf(chunk, sizeof chunk, "1\r\n%c\r\n", events[i]);
        (void)gv_talk_send(fd, chunk, 6);
    }
    gv_fake_say(fd, "0\r\n\r\n");
    return true;
}

bool gv_fake_one_event(struct gv_fake *fake, int fd)
{
    (void)gv_fake_cut(fake, fd);
    return gv_fake_never(fake, fd);
}

bool gv_fake_never(struct gv_fake *fake, int fd)
{
    char byte;
    if (read(fd, &byte, 1) <= 0) {
        atomic_fetch_add(&fake->gone_count, 1);
    }
    return false;
}

bool gv_fake_saw_the_end(void *owner)
{
    struct gv_fake *fake = owner;
    return atomic_load(&fake->gone_count) == 1;
}

struct gv_reply gv_rig_chat(struct gv_rig *rig)
{
    return gv_talk_ask(rig->port, "POST", GV_RIG_CHAT, "Content-Type: application/json\r\n",
                       GV_RIG_BODY);
}

int gv_rig_chat_status(struct gv_rig *rig)
{
    return gv_rig_chat(rig).status;
}

bool gv_fake_flood(struct gv_fake *fake, int fd, const char *piece, size_t len, size_t bytes)
{
    (void)gv_talk_limit_peer_buffer(fd);
    for (size_t sent = 0; sent < bytes; sent += len) {
        if (!gv_talk_send(fd, piece, len)) {
            return false;
        }
        atomic_fetch_add(&fake->flooded_bytes, len);
    }
    return true;
}

bool gv_fake_flood_answer(struct gv_fake *fake, int fd, size_t bytes)
{
    static char piece[64 * 1024];
    char head[128];
    snprintf(head, sizeof head, "HTTP/1.1 200 OK\r\nContent-Length: %zu\r\n\r\n", bytes);
    gv_fake_say(fd, head);
    return gv_fake_flood(fake, fd, piece, sizeof piece, bytes);
}

size_t gv_fake_await_stall(struct gv_fake *fake)
{
    size_t last = 0;
    for (int unchanged_count = 0; unchanged_count < 40;) {
        size_t now = atomic_load(&fake->flooded_bytes);
        unchanged_count = now == last && now > 0 ? unchanged_count + 1 : 0;
        last = now;
        gv_test_pause();
    }
    return last;
}

int gv_rig_chat_with(struct gv_rig *rig, const char *headers)
{
    return gv_talk_status(rig->port, "POST", GV_RIG_CHAT, headers, GV_RIG_BODY);
}
