/*
 * test_stalled_clients.c - clients that do not read: how much of their responses the router queues.
 * The socket buffers of the kernel are not counted.
 */
#include "grapevine/base/mem.h"
#include "support/harness.h"

#define BOUND_BYTES (64u * 1024) /* queued by the router for each client */
#define FLOOD_BYTES (24u << 20)  /* more than all socket buffers hold */
#define STALLED     6
#define PAUSES      40 /* pauses without progress until the transfer counts as stalled */

static const char body[] = "{\"model\":\"m\",\"messages\":[{\"role\":\"user\",\"content\":\"x\"}]}";

static bool flood_with_length(struct gv_fake *fake, int fd)
{
    return gv_fake_flood_answer(fake, fd, FLOOD_BYTES);
}

/* Chunks of one byte, which are mostly framing. */
static bool flood_with_chunks(struct gv_fake *fake, int fd)
{
    static char piece[6 * 8192];
    for (size_t i = 0; i < sizeof piece; i += 6) {
        memcpy(piece + i, "1\r\nx\r\n", 6);
    }
    gv_fake_say(fd, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n");
    return gv_fake_flood(fake, fd, piece, sizeof piece, FLOOD_BYTES) &&
           gv_talk_send_text(fd, "0\r\n\r\n");
}

static uint64_t queued_bytes(void)
{
    struct gv_proxy_stats stats;
    gv_proxy_stats(rig.proxy, &stats);
    return stats.queued_bytes;
}

/* The largest queue seen until the transfer has stalled. */
static uint64_t largest_queue(void)
{
    uint64_t most = 0;
    size_t last = 0;
    for (int unchanged_count = 0; unchanged_count < PAUSES;) {
        size_t now = atomic_load(&gv_fakes[0].flooded_bytes);
        uint64_t held = queued_bytes();
        unchanged_count = now == last && now > 0 ? unchanged_count + 1 : 0;
        last = now;
        most = held > most ? held : most;
        gv_test_pause();
    }
    return most;
}

static void stall(gv_fake_fn reply, uint32_t clients, bool reads_in_the_end)
{
    int fds[STALLED];
    struct gv_fake *fake = gv_rig_start_with(&rig, reply);
    for (uint32_t i = 0; i < clients; i++) {
        fds[i] = gv_talk_post(rig.port, "/v1/chat/completions", body);
    }
    GV_AWAIT_THAT(queued_bytes(), >, 0);
    GV_ASSERT_THAT(largest_queue(), <=, (uint64_t)clients * BOUND_BYTES);
    GV_ASSERT_THAT(atomic_load(&fake->flooded_bytes), <, (size_t)clients * FLOOD_BYTES);
    for (uint32_t i = 0; i < clients; i++) {
        if (reads_in_the_end) {
            struct gv_reply answer = gv_talk_read(fds[i]);
            CU_ASSERT(answer.whole);
            gv_reply_deinit(&answer);
        }
        close(fds[i]);
    }
    GV_AWAIT_THAT(queued_bytes(), ==, 0);
    gv_rig_stop(&rig); /* asserts that no request, load or memory is left */
}

static void router_queues_at_most_64_kib_for_a_stalled_client(void)
{
    stall(flood_with_length, 1, true);
}

static void chunks_of_one_byte_queue_no_more(void)
{
    stall(flood_with_chunks, 1, false);
}

static void many_stalled_clients_queue_64_kib_each_and_free_it_when_they_disconnect(void)
{
    stall(flood_with_length, STALLED, false);
}

GV_SUITE("integration/stalled_clients", GV_CASE(router_queues_at_most_64_kib_for_a_stalled_client),
         GV_CASE(chunks_of_one_byte_queue_no_more),
         GV_CASE(many_stalled_clients_queue_64_kib_each_and_free_it_when_they_disconnect))
