/*
 * test_slow_clients.c - clients that send the body of a request slowly.
 */
#include "support/harness.h"

static const char head[] = "POST /v1/chat/completions HTTP/1.1\r\nHost: x\r\n";

/* Send `piece` up to `pieces` times, with pauses. Returns the status of the response. */
static int send_slowly(uint32_t min_rate, const char *framing, const char *piece, size_t pieces)
{
    char text[512];
    struct gv_fake *fake = gv_rig_init_with(&rig, gv_fake_ok);
    rig.config.client_body_timeout_ms = 500;
    rig.config.client_body_min_rate = min_rate;
    gv_rig_start(&rig);
    int fd = gv_talk_connect(rig.port);
    snprintf(text, sizeof text, "%s%s\r\n\r\n", head, framing);
    bool is_open = gv_talk_send_text(fd, text);
    for (size_t i = 0; i < pieces && is_open && !gv_talk_has_arrived(fd); i++) {
        is_open = gv_talk_send_text(fd, piece);
        gv_test_pause();
    }
    struct gv_reply reply = gv_talk_read(fd);
    close(fd);
    CU_ASSERT_EQUAL(atomic_load(&fake->request_count), reply.status == 200 ? 1 : 0);
    gv_rig_stop(&rig);
    return reply.status;
}

/* No pause is long, but the whole body would take minutes. */
static void slow_body_gets_408(void)
{
    CU_ASSERT_EQUAL(send_slowly(1000000, "Content-Length: 60000", "x", 59999), 408);
}

/* Chunk framing does not count towards the rate. */
static void slow_body_in_chunks_gets_408(void)
{
    CU_ASSERT_EQUAL(send_slowly(1000000, "Transfer-Encoding: chunked", "1\r\nx\r\n", 1000000), 408);
}

static void body_sent_at_once_is_never_too_slow(void)
{
    CU_ASSERT_EQUAL(
        send_slowly(1000000000, "Content-Length: 28", "{\"messages\":[], \"model\":\"m\"}", 1),
        200);
}

GV_SUITE("integration/slow_clients", GV_CASE(slow_body_gets_408),
         GV_CASE(slow_body_in_chunks_gets_408), GV_CASE(body_sent_at_once_is_never_too_slow))
