/* test_compressed.c - compressed request bodies reach their worker plain, or are refused. */
#include "support/h2_talk.h"
#include "support/harness.h"
#include "support/packing.h"

#define LIMIT 90000u

static struct gv_fake *fake;
static char text[LIMIT + 2];
static struct gv_buf packed;

static void init(void)
{
    fake = gv_rig_init_with(&rig, gv_fake_ok);
    rig.config.max_unpacked_bytes = LIMIT;
    gv_buf_init(&packed, GV_MEM_GENERAL, 4 * LIMIT);
}

static void stop(void)
{
    gv_buf_deinit(&packed);
    gv_rig_stop(&rig);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_BUFFER), 0);
}

/* Make `text` a chat of `bytes`, and `packed` of it. */
static void make_chat(enum packing packing, size_t bytes)
{
    snprintf(text, sizeof text, "{\"messages\":[{\"content\":\"%0*d\"}]}", (int)bytes - 29, 7);
    CU_ASSERT_EQUAL(strlen(text), bytes);
    gv_buf_clear(&packed);
    pack(packing, gv_slice_text(text), &packed);
}

static void send_packed(int fd, const char *path, const char *coding, bool is_chunked)
{
    char head[512];
    int len = snprintf(head, sizeof head,
                       "POST %s HTTP/1.1\r\nHost: h\r\nContent-Type: multipart/form-data\r\n"
                       "Content-Encoding: %s\r\n",
                       path, coding);
    snprintf(head + len, sizeof head - (size_t)len,
             is_chunked ? "Transfer-Encoding: chunked\r\n\r\n%zx\r\n"
                        : "Content-Length: %zu\r\n\r\n",
             packed.len);
    CU_ASSERT(gv_talk_send_text(fd, head) && gv_talk_send(fd, packed.data, packed.len));
    CU_ASSERT(!is_chunked || gv_talk_send_text(fd, "\r\n0\r\n\r\n"));
}

static void expect_plain_at_the_worker(void)
{
    char length[64];
    snprintf(length, sizeof length, "Content-Length: %zu\r\n", strlen(text));
    CU_ASSERT(gv_fake_was_sent(fake, text) && gv_fake_was_sent(fake, length));
    CU_ASSERT_FALSE(gv_fake_was_sent(fake, "ncoding"));
}

/* All on one connection, which no refusal ends. */
static void body_is_sent_on_plain_up_to_the_limit(void)
{
    static const char *const paths[] = {CHAT, "/v1/responses", "/v1/messages/count_tokens"};
    init();
    gv_rig_start(&rig);
    int fd = gv_talk_connect(rig.port);
    for (unsigned i = 0; i < 3 * PACK_COUNT; i++) {
        enum packing packing = (enum packing)(i % PACK_COUNT);
        make_chat(packing, LIMIT + 1);
        send_packed(fd, paths[i % 3], packing_name(packing), false);
        GV_ASSERT_REPLY(gv_talk_read(fd), 413, "--max-unpacked-size");
        make_chat(packing, i < PACK_COUNT ? LIMIT : 40 + i);
        send_packed(fd, paths[i % 3], packing_name(packing), i % 2 == 0);
        GV_ASSERT_REPLY(gv_talk_read(fd), 200, "{}");
        expect_plain_at_the_worker();
        packed.len -= 1;
        send_packed(fd, paths[i % 3], packing_name(packing), false);
        GV_ASSERT_REPLY(gv_talk_read(fd), 400, "Content-Encoding says: it ends too early");
    }
    CU_ASSERT(
        gv_talk_send_text(fd, "POST " CHAT " HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\n{}"));
    GV_ASSERT_REPLY(gv_talk_read(fd), 200, "{}");
    CU_ASSERT_EQUAL(atomic_load(&fake->request_count), 3 * PACK_COUNT + 1);
    close(fd);
    stop();
}

static void http2_takes_the_same_bodies(void)
{
    static struct gv_h2_talk talk;
    init();
    rig.config.http2_max_streams = 10;
    rig.config.http2_max_resets = 10;
    gv_rig_start(&rig);
    gv_h2_talk_open(&talk, rig.port);
    for (unsigned i = 0; i < 2 * PACK_COUNT; i++) {
        char line[64];
        snprintf(line, sizeof line, "content-encoding: %s\n", packing_name((enum packing)(i / 2)));
        make_chat((enum packing)(i / 2), LIMIT + i % 2);
        struct gv_h2_reply *reply =
            gv_h2_talk_ask(&talk, "POST", CHAT, line, (const char *)packed.data, packed.len);
        CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
        CU_ASSERT_EQUAL(reply->status, i % 2 == 0 ? 200 : 413);
        if (i % 2 == 0) {
            expect_plain_at_the_worker();
        }
    }
    gv_h2_talk_close(&talk);
    stop();
}

/* The worker never answers, so the router keeps the first body. */
static void unpacked_body_counts_towards_the_buffer_memory(void)
{
    static uint8_t large[2u << 20];
    char url[64];
    uint16_t port;
    int worker = gv_talk_listen(4, &port);
    snprintf(url, sizeof url, "http://127.0.0.1:%u", port);
    gv_rig_init(&rig);
    gv_rig_add_worker(&rig, url, GV_POOL_REGULAR, GV_WORKER_READY);
    rig.config.max_buffer_bytes = sizeof large;
    rig.config.max_payload_bytes = sizeof large;
    rig.config.max_unpacked_bytes = sizeof large;
    gv_rig_start(&rig);
    memset(large, ' ', sizeof large);
    large[0] = '{';
    large[1] = '}';
    gv_buf_init(&packed, GV_MEM_GENERAL, 2 * sizeof large);
    pack(PACK_ZSTD, gv_slice_of(large, sizeof large), &packed);
    int held = gv_talk_connect(rig.port);
    int refused = gv_talk_connect(rig.port);
    send_packed(held, CHAT, "zstd", false);
    GV_AWAIT(!gv_rig_is_unloaded(&rig));
    send_packed(refused, CHAT, "zstd", false);
    GV_ASSERT_REPLY(gv_talk_read(refused), 503, "--max-buffer-memory");
    close(held);
    close(refused);
    stop();
    close(worker);
}

static bool has_no_route(const char *path)
{
    (void)path;
    return false;
}

static void unknown_path_gets_its_body_as_it_came(void)
{
    init();
    struct gv_proxy_events events = *rig.shared.events;
    events.has_route = has_no_route;
    rig.shared.events = &events;
    gv_rig_start(&rig);
    CU_ASSERT_EQUAL(gv_talk_status(rig.port, "POST", "/new", "Content-Encoding: gzip\r\n", "odd"),
                    200);
    CU_ASSERT(gv_fake_was_sent(fake, "Content-Encoding: gzip\r\n"));
    stop();
}

/* A router of pairs takes out what steers an engine; compression must not hide it. */
static void unpacked_body_is_guarded_like_a_plain_one(void)
{
    static char protocol[] = "vllm";
    init();
    rig.config.pd_protocol = protocol;
    rig.config.pd_disaggregation = 1;
    gv_rig_start(&rig);
    int fd = gv_talk_connect(rig.port);
    pack(PACK_GZIP, gv_slice_text("{\"kv_transfer_params\":{\"a\":1},\"prompt\":\"kept\"}"),
         &packed);
    send_packed(fd, "/invocations", "gzip", false);
    GV_ASSERT_REPLY(gv_talk_read(fd), 200, "{}");
    CU_ASSERT(gv_fake_was_sent(fake, "kept") && !gv_fake_was_sent(fake, "kv_transfer"));
    gv_buf_clear(&packed);
    snprintf(text, sizeof text, "--b\r\nname=\"vllm_xargs\"%0999d", 0);
    pack(PACK_GZIP, gv_slice_text(text), &packed);
    send_packed(fd, "/v1/audio/transcriptions", "gzip", false);
    GV_ASSERT_REPLY(gv_talk_read(fd), 400, "can steer an engine");
    close(fd);
    stop();
}

static void clients_that_leave_while_their_bodies_are_unpacked_leave_nothing(void)
{
    init();
    gv_rig_start(&rig);
    make_chat(PACK_GZIP, LIMIT + 1);
    for (int i = 0; i < 100; i++) {
        int fd = gv_talk_connect(rig.port);
        send_packed(fd, CHAT, "gzip", false);
        close(fd);
    }
    CU_ASSERT_EQUAL(gv_talk_get(rig.port, "/liveness"), 200);
    stop();
}

GV_SUITE("compressed", GV_CASE(body_is_sent_on_plain_up_to_the_limit),
         GV_CASE(http2_takes_the_same_bodies),
         GV_CASE(unpacked_body_counts_towards_the_buffer_memory),
         GV_CASE(unknown_path_gets_its_body_as_it_came),
         GV_CASE(unpacked_body_is_guarded_like_a_plain_one),
         GV_CASE(clients_that_leave_while_their_bodies_are_unpacked_leave_nothing))
