/*
 * test_http2_tls.c - clients that agree on a protocol in the TLS handshake (ALPN).
 */
#include "support/certs.h"
#include "support/harness.h"
#include <openssl/ssl.h>

struct secure {
    SSL_CTX *context;
    SSL *ssl;
    int fd;
    char protocol[16]; /* that the router has chosen; "" none */
};

/* Connect, and offer the protocols of `offer`, each with its length in front. */
static void connect_secure(struct secure *client, uint16_t port, const char *offer)
{
    const unsigned char *name;
    unsigned len;
    memset(client, 0, sizeof *client);
    client->fd = gv_talk_connect(port);
    client->context = SSL_CTX_new(TLS_client_method());
    client->ssl = SSL_new(client->context);
    CU_ASSERT_PTR_NOT_NULL_FATAL(client->ssl);
    if (offer != NULL) {
        CU_ASSERT_EQUAL(
            SSL_set_alpn_protos(client->ssl, (const unsigned char *)offer, (unsigned)strlen(offer)),
            0);
    }
    CU_ASSERT_EQUAL(SSL_set_fd(client->ssl, client->fd), 1);
    CU_ASSERT_EQUAL_FATAL(SSL_connect(client->ssl), 1);
    SSL_get0_alpn_selected(client->ssl, &name, &len);
    GV_ASSERT_THAT_FATAL(len, <, sizeof client->protocol);
    if (len > 0) {
        memcpy(client->protocol, name, len);
    }
}

static void close_secure(struct secure *client)
{
    SSL_free(client->ssl);
    SSL_CTX_free(client->context);
    close(client->fd);
}

static void start(struct gv_tls **tls, bool offers_http2)
{
    char trouble[GV_TLS_TROUBLE_BYTES];
    struct gv_tls_options options = {.name = "clients",
                                     .side = GV_TLS_ACCEPTING,
                                     .cert_path = gv_cert("server.pem"),
                                     .key_path = gv_cert("server.key"),
                                     .offers_http2 = offers_http2};
    CU_ASSERT_EQUAL_FATAL(gv_tls_open(&options, tls, trouble), GV_OK);
    gv_rig_init(&rig);
    rig.config.http2_max_streams = offers_http2 ? 100 : 0;
    rig.config.http2_max_resets = 100;
    rig.shared.client_tls = *tls;
    gv_rig_start(&rig);
}

#define BOTH "\x08http/1.1\x02h2"

static void http2_is_chosen_where_both_sides_know_it(void)
{
    static const struct {
        bool offers_http2;
        const char *offer;
        const char *chosen;
    } rows[] = {
        {true, BOTH, "h2"}, {true, "\x08http/1.1", "http/1.1"},
        {true, NULL, ""},   {false, BOTH, "http/1.1"},
        {false, NULL, ""},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_tls *tls;
        struct secure client;
        start(&tls, rows[i].offers_http2);
        connect_secure(&client, rig.port, rows[i].offer);
        CU_ASSERT_STRING_EQUAL(client.protocol, rows[i].chosen);
        close_secure(&client);
        gv_rig_stop(&rig);
        gv_tls_free(tls);
    }
}

/* Send a request of HTTP/1.1, and copy what comes until the router closes the connection. */
static void ask_by_http1(struct secure *client, char *answer, size_t size)
{
    static const char request[] = "GET /health HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n";
    size_t len = 0;
    int got = 1;
    CU_ASSERT_EQUAL(SSL_write(client->ssl, request, sizeof request - 1), sizeof request - 1);
    while (got > 0 && len + 1 < size) {
        got = SSL_read(client->ssl, answer + len, (int)(size - 1 - len));
        len += got > 0 ? (size_t)got : 0;
    }
    answer[len] = '\0';
}

static void http1_is_not_answered_after_http2_was_chosen(void)
{
    struct gv_tls *tls;
    struct secure client;
    char answer[1024];
    start(&tls, true);
    connect_secure(&client, rig.port, "\x08http/1.1");
    ask_by_http1(&client, answer, sizeof answer);
    GV_ASSERT_CONTAINS(answer, "200 OK");
    close_secure(&client);
    connect_secure(&client, rig.port, BOTH);
    ask_by_http1(&client, answer, sizeof answer);
    GV_ASSERT_LACKS(answer, "HTTP/1.1");
    close_secure(&client);
    gv_rig_stop(&rig);
    gv_tls_free(tls);
}

GV_SUITE("integration/http2_tls", GV_CASE(http2_is_chosen_where_both_sides_know_it),
         GV_CASE(http1_is_not_answered_after_http2_was_chosen))
