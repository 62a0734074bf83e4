/* CORS headers for allowed and other origins. */
#include "grapevine/base/mem.h"
#include "grapevine/http/cors.h"
#include "support/suite.h"

#define LIMIT_FIELDS                                                                               \
    "retry-after, retry-after-ms, x-ratelimit-limit-tokens, x-ratelimit-remaining-tokens, "        \
    "x-ratelimit-reset-tokens, x-ratelimit-limit-requests, x-ratelimit-remaining-requests, "       \
    "x-ratelimit-reset-requests, x-grapevine-dropped-fields"

static char first_origin[] = "https://chat.example";
static char second_origin[] = "https://b.example:8443";
static char *const origins[] = {first_origin, second_origin};
static const struct gv_cors any = {NULL, 0};
static const struct gv_cors listed = {origins, 2};

static struct gv_header headers[4];

static struct gv_head page(const char *origin)
{
    headers[0] = (struct gv_header){gv_slice_text("Origin"), gv_slice_text(origin)};
    headers[1] =
        (struct gv_header){gv_slice_text("Access-Control-Request-Method"), gv_slice_text("POST")};
    headers[2] = (struct gv_header){gv_slice_text("Access-Control-Request-Headers"),
                                    gv_slice_text("authorization,x-own")};
    return (struct gv_head){.headers = headers, .header_count = 3};
}

typedef enum gv_err (*lines_fn)(const struct gv_cors *, const struct gv_head *, struct gv_buf *);

static void expect_lines(lines_fn lines, const struct gv_cors *cors, const struct gv_head *head,
                         const char *wanted)
{
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_BUFFER, 4096);
    CU_ASSERT_EQUAL(lines(cors, head, &out), GV_OK);
    CU_ASSERT(gv_slice_is(gv_buf_slice(&out), wanted));
    gv_buf_deinit(&out);
}

static void without_configured_origins_every_origin_is_allowed(void)
{
    struct gv_head head = page("https://anyone.example");
    expect_lines(gv_cors_answer, &any, &head,
                 "Access-Control-Allow-Origin: *\r\nAccess-Control-Expose-Headers: *\r\n");
    expect_lines(
        gv_cors_preflight, &any, &head,
        "Access-Control-Allow-Origin: *\r\nAccess-Control-Expose-Headers: *\r\n"
        "Access-Control-Allow-Methods: POST\r\n"
        "Access-Control-Allow-Headers: authorization,x-own\r\nAccess-Control-Max-Age: 3600\r\n");
}

static void only_configured_origins_are_allowed(void)
{
    struct gv_head head = page("https://b.example:8443");
    expect_lines(gv_cors_answer, &listed, &head,
                 "Vary: Origin\r\nAccess-Control-Allow-Origin: https://b.example:8443\r\n"
                 "Access-Control-Expose-Headers: x-request-id, request-id, " LIMIT_FIELDS "\r\n");
    expect_lines(gv_cors_preflight, &listed, &head,
                 "Vary: Origin\r\nAccess-Control-Allow-Origin: https://b.example:8443\r\n"
                 "Access-Control-Expose-Headers: x-request-id, request-id, " LIMIT_FIELDS "\r\n"
                 "Access-Control-Allow-Methods: GET, POST, PUT, PATCH, DELETE, OPTIONS\r\n"
                 "Access-Control-Allow-Headers: authorization, content-type\r\n"
                 "Access-Control-Max-Age: 3600\r\n");
    static const char *const unlisted[] = {"https://chat.example.evil", "http://chat.example",
                                           "https://chat.exampl", "null", "*"};
    for (size_t i = 0; i < sizeof unlisted / sizeof unlisted[0]; i++) {
        head = page(unlisted[i]);
        expect_lines(gv_cors_answer, &listed, &head, "Vary: Origin\r\n");
        expect_lines(gv_cors_preflight, &listed, &head, "Vary: Origin\r\n");
    }
}

static void requests_without_origin_get_no_cors_headers(void)
{
    struct gv_head head = {.header_count = 0};
    expect_lines(gv_cors_answer, &any, &head, "");
    expect_lines(gv_cors_preflight, &any, &head, "");
    CU_ASSERT_FALSE(gv_cors_is_ours(&head, gv_slice_text("Access-Control-Allow-Origin")));
}

static void cors_headers_of_a_worker_are_dropped(void)
{
    struct gv_head head = page("https://a");
    CU_ASSERT_TRUE(gv_cors_is_ours(&head, gv_slice_text("access-control-allow-Origin")));
    CU_ASSERT_FALSE(gv_cors_is_ours(&head, gv_slice_text("access-control")));
    CU_ASSERT_FALSE(gv_cors_is_ours(&head, gv_slice_text("content-type")));
}

static void a_full_buffer_is_an_error(void)
{
    struct gv_head head = page("https://a");
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_BUFFER, 8);
    CU_ASSERT_EQUAL(gv_cors_preflight(&any, &head, &out), GV_ETOOBIG);
    CU_ASSERT_EQUAL(gv_cors_answer(&listed, &head, &out), GV_ETOOBIG);
    gv_buf_deinit(&out);
}

GV_SUITE("http/cors", GV_CASE(without_configured_origins_every_origin_is_allowed),
         GV_CASE(only_configured_origins_are_allowed),
         GV_CASE(requests_without_origin_get_no_cors_headers),
         GV_CASE(cors_headers_of_a_worker_are_dropped), GV_CASE(a_full_buffer_is_an_error))
