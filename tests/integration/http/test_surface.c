/*
 * test_surface.c - HTTP features besides plain requests: methods, CORS, request ids, headers that
 * are passed on, errors of workers.
 */
#include "grapevine/proxy/tenants.h"
#include "support/harness.h"

#define BODY "{\"model\":\"m\",\"messages\":[{\"role\":\"user\",\"content\":\"hello there\"}]}"

static struct gv_fake *fake;

GV_FAKE_REPLY(reply_hello, "HTTP/1.1 200 OK\r\nAccess-Control-Allow-Origin: https://worker\r\n"
                           "Content-Length: 5\r\n\r\nhello")

#define ERROR_BODY "{\"object\":\"error\" , \"message\":\"\xc3\xa4 too long\",\"code\":40303}\n"

static bool reply_error(struct gv_fake *worker, int fd)
{
    char text[256];
    (void)worker;
    snprintf(text, sizeof text,
             "HTTP/1.1 422 Odd\r\nContent-Type: application/problem+json\r\nContent-Length: %zu"
             "\r\n\r\n" ERROR_BODY,
             sizeof ERROR_BODY - 1);
    gv_fake_say(fd, text);
    return true;
}

static void expect_header(const struct gv_reply *reply, const char *name, const char *wanted)
{
    char value[256] = "";
    bool found = gv_reply_header(reply, name, value, sizeof value);
    CU_ASSERT_EQUAL(found, wanted != NULL);
    if (wanted != NULL) {
        CU_ASSERT_STRING_EQUAL(value, wanted);
    }
}

static void cors_requests_of_other_origins_are_answered(void)
{
    static char key[] = "sesame";
    static char *keys[] = {key};
    fake = gv_rig_init_with(&rig, reply_hello);
    rig.config.api_keys.items = keys;
    rig.config.api_keys.count = 1;
    gv_rig_start(&rig);
    struct gv_reply reply =
        gv_talk_ask(rig.port, "OPTIONS", CHAT,
                    "Origin: https://a\r\nAccess-Control-Request-Method: POST\r\n"
                    "Access-Control-Request-Headers: authorization\r\n",
                    NULL);
    CU_ASSERT_EQUAL(reply.status, 200); /* without a key, which browsers do not send here */
    CU_ASSERT_EQUAL(reply.body_len, 0);
    expect_header(&reply, "Access-Control-Allow-Origin", "*");
    expect_header(&reply, "Access-Control-Allow-Headers", "authorization");
    reply = gv_talk_ask(rig.port, "POST", CHAT, "Origin: https://a\r\n", BODY);
    CU_ASSERT_EQUAL(reply.status, 401); /* which the page is allowed to read */
    expect_header(&reply, "Access-Control-Allow-Origin", "*");
    reply = gv_talk_ask(rig.port, "POST", CHAT,
                        "Origin: https://a\r\nAuthorization: Bearer sesame\r\n", BODY);
    CU_ASSERT_EQUAL(reply.status, 200);
    expect_header(&reply, "Access-Control-Allow-Origin", "*");
    GV_ASSERT_LACKS(reply.head, "https://worker");
    reply = gv_talk_ask(rig.port, "POST", CHAT, "Authorization: Bearer sesame\r\n", BODY);
    expect_header(&reply, "Access-Control-Allow-Origin", "https://worker");
    gv_rig_stop(&rig);
}

/* A key that the router checks is a secret between the two. */
static void the_key_of_a_tenant_or_client_reaches_no_worker(void)
{
    static char key[] = "acme:sk-acme";
    static char *keys[] = {key};
    static char shared_key[] = "sesame";
    static char *shared_keys[] = {shared_key};
    struct gv_tenants *tenants;
    fake = gv_rig_init_with(&rig, reply_hello);
    rig.config.tenant_api_keys.items = keys;
    rig.config.tenant_api_keys.count = 1;
    rig.config.api_keys.items = shared_keys;
    rig.config.api_keys.count = 1;
    CU_ASSERT_EQUAL_FATAL(gv_tenants_new(&rig.config, NULL, &tenants), GV_OK);
    rig.shared.tenants = tenants;
    gv_rig_start(&rig);
    CU_ASSERT_EQUAL(
        gv_talk_status(rig.port, "POST", CHAT, "Authorization: Bearer sk-acme\r\n", BODY), 200);
    CU_ASSERT_FALSE(gv_fake_was_sent(fake, "sk-acme"));
    CU_ASSERT_EQUAL(
        gv_talk_status(rig.port, "POST", CHAT, "Authorization: Bearer sesame\r\n", BODY), 200);
    CU_ASSERT_FALSE(gv_fake_was_sent(fake, "sesame"));
    gv_rig_stop(&rig);
    gv_tenants_free(tenants);
}

/* The data port leaves requests for administration to the control plane. All other requests need a
 * client key. */
static void operator_keys_are_checked_by_the_control_plane_only(void)
{
    static char key[] = "sesame";
    static char *keys[] = {key};
    static char operator[] = "1:ann:admin:anns";
    static char *operators[] = {operator};
    static const struct {
        const char *method;
        const char *path;
        int status; /* 404: the request was passed on, but the rig has no such path */
    } rows[] = {{"GET", "/workers", 404}, {"POST", "/workers", 404}, {"DELETE", "/workers/x", 404},
                {"GET", "/metrics", 404}, {"POST", CHAT, 401},       {"GET", CHAT, 401}};
    for (int with = 0; with <= 1; with++) {
        fake = gv_rig_init_with(&rig, reply_hello);
        rig.config.api_keys.items = keys;
        rig.config.api_keys.count = 1;
        rig.config.control_keys.items = operators;
        rig.config.control_keys.count = (size_t)with;
        gv_rig_start(&rig);
        for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
            CU_ASSERT_EQUAL(gv_talk_status(rig.port, rows[i].method, rows[i].path,
                                           "Authorization: Bearer anns\r\n", NULL),
                            rows[i].status);
        }
        gv_rig_stop(&rig);
    }
}

static void with_a_list_only_its_origins_are_allowed(void)
{
    static char origin[] = "https://a";
    static char *origins[] = {origin};
    fake = gv_rig_init_with(&rig, reply_hello);
    rig.config.cors_allowed_origins.items = origins;
    rig.config.cors_allowed_origins.count = 1;
    gv_rig_start(&rig);
    struct gv_reply reply = gv_talk_ask(rig.port, "POST", CHAT, "Origin: https://a\r\n", BODY);
    expect_header(&reply, "Access-Control-Allow-Origin", "https://a");
    reply = gv_talk_ask(rig.port, "POST", CHAT, "Origin: https://b\r\n", BODY);
    CU_ASSERT_EQUAL(reply.status, 200); /* the browser does not give it to the page */
    expect_header(&reply, "Access-Control-Allow-Origin", NULL);
    expect_header(&reply, "Vary", "Origin");
    gv_rig_stop(&rig);
}

static void head_is_get_without_a_body(void)
{
    char got[4096];
    fake = gv_rig_start_with(&rig, reply_hello);
    int fd = gv_talk_connect(rig.port);
    CU_ASSERT(gv_talk_send_text(fd,
                                "HEAD /health HTTP/1.1\r\nHost: x\r\n\r\n"
                                "HEAD /v1/models HTTP/1.1\r\nHost: x\r\n\r\n"
                                "HEAD /none HTTP/1.1\r\nHost: x\r\n\r\n"
                                "HEAD " CHAT " HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"));
    size_t have = 0;
    ssize_t more;
    while ((more = read(fd, got + have, sizeof got - 1 - have)) >
           0) { /* the 405 is the last answer */
        have += (size_t)more;
    }
    got[have] = '\0';
    int answers = 0;
    const char *at = got;
    for (; strncmp(at, "HTTP/1.1 ", 9) == 0;
         answers++) { /* each answer begins at the end of the previous head */
        const char *blank = strstr(at, "\r\n\r\n");
        CU_ASSERT_PTR_NOT_NULL_FATAL(blank);
        at = blank + 4;
    }
    CU_ASSERT_EQUAL(answers, 4);
    CU_ASSERT_EQUAL(*at, '\0');
    GV_ASSERT_CONTAINS(got, "HTTP/1.1 405 ");
    GV_ASSERT_CONTAINS(got, "Allow: POST, OPTIONS\r\n");
    close(fd);
    gv_rig_stop(&rig);
}

static void the_request_id_comes_from_the_first_configured_header(void)
{
    static char first[] = "x-own-id";
    static char second[] = "x-request-id";
    static char *names[] = {first, second};
    fake = gv_rig_init_with(&rig, reply_hello);
    rig.config.request_id_headers.items = names;
    rig.config.request_id_headers.count = 2;
    gv_rig_start(&rig);
    struct gv_reply reply =
        gv_talk_ask(rig.port, "POST", CHAT, "X-Request-Id: two\r\nX-Own-Id: one\r\n", BODY);
    expect_header(&reply, "x-request-id", "one");
    CU_ASSERT(gv_fake_was_sent(fake, "x-request-id: one-"));
    reply = gv_talk_ask(rig.port, "POST", CHAT, "X-Correlation-Id: no\r\n", BODY);
    GV_ASSERT_CONTAINS(reply.head, "x-request-id: chatcmpl-");
    gv_rig_stop(&rig);
}

static void each_endpoint_has_its_prefix_of_ids(void)
{
    static const struct {
        const char *path;
        const char *prefix;
    } cases[] = {{CHAT, "x-request-id: chatcmpl-"},
                 {"/v1/completions", "x-request-id: cmpl-"},
                 {"/generate", "x-request-id: gnt-"},
                 {"/v1/embeddings", "x-request-id: req-"}};
    fake = gv_rig_start_with(&rig, reply_hello);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct gv_reply reply =
            gv_talk_ask(rig.port, "POST", cases[i].path, NULL,
                        "{\"model\":\"m\",\"prompt\":\"a\",\"text\":\"a\",\"input\":\"a\","
                        "\"messages\":[]}");
        CU_ASSERT_EQUAL(reply.status, 200);
        GV_ASSERT_CONTAINS(reply.head, cases[i].prefix);
    }
    gv_rig_stop(&rig);
}

static void trace_headers_pass_both_header_policies_and_cookies_one(void)
{
    static const char lines[] = "traceparent: 00-1-2-01\r\ntracestate: a=b\r\nCookie: c\r\n"
                                "X-Request-Id-Part: 7\r\n";
    for (uint32_t strict = 0; strict < 2; strict++) {
        fake = gv_rig_init_with(&rig, reply_hello);
        rig.config.header_policy_strict = strict;
        gv_rig_start(&rig);
        CU_ASSERT_EQUAL(gv_talk_status(rig.port, "POST", CHAT, lines, BODY), 200);
        CU_ASSERT(gv_fake_was_sent(fake, "traceparent: 00-1-2-01\r\n"));
        CU_ASSERT(gv_fake_was_sent(fake, "tracestate: a=b\r\n"));
        CU_ASSERT(gv_fake_was_sent(fake, "X-Request-Id-Part: 7\r\n"));
        CU_ASSERT(gv_fake_was_sent(fake, "Content-Type: application/json\r\n"));
        CU_ASSERT_EQUAL(gv_fake_was_sent(fake, "Cookie: c\r\n"), strict == 0);
        gv_rig_stop(&rig);
    }
}

static void a_workers_error_is_passed_on_byte_for_byte(void)
{
    fake = gv_rig_start_with(&rig, reply_error);
    struct gv_reply reply = gv_talk_ask(rig.port, "POST", CHAT, NULL, BODY);
    CU_ASSERT_EQUAL(reply.status, 422);
    CU_ASSERT_STRING_EQUAL(reply.body, ERROR_BODY);
    expect_header(&reply, "Content-Type", "application/problem+json");
    gv_rig_stop(&rig);
}

/* Where the workers are is for the log. */
static void an_error_names_the_worker_by_its_id(void)
{
    struct gv_worker worker = {.url = "http://127.0.0.1:1"}; /* nobody listens there */
    gv_rig_init(&rig);
    gv_rig_add_worker(&rig, worker.url, GV_POOL_REGULAR, GV_WORKER_READY);
    gv_rig_start(&rig);
    gv_worker_identify(&worker);
    struct gv_reply reply = gv_talk_ask(rig.port, "POST", CHAT, NULL, BODY);
    GV_ASSERT_REPLY(reply, 502, worker.id);
    GV_ASSERT_LACKS(reply.body, "127.0.0.1");
    gv_rig_stop(&rig);
}

GV_SUITE("integration/surface", GV_CASE(cors_requests_of_other_origins_are_answered),
         GV_CASE(the_key_of_a_tenant_or_client_reaches_no_worker),
         GV_CASE(operator_keys_are_checked_by_the_control_plane_only),
         GV_CASE(with_a_list_only_its_origins_are_allowed), GV_CASE(head_is_get_without_a_body),
         GV_CASE(the_request_id_comes_from_the_first_configured_header),
         GV_CASE(each_endpoint_has_its_prefix_of_ids),
         GV_CASE(trace_headers_pass_both_header_policies_and_cookies_one),
         GV_CASE(a_workers_error_is_passed_on_byte_for_byte),
         GV_CASE(an_error_names_the_worker_by_its_id))
