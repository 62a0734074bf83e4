/*
 * fuzz_provider.c - the input as a request for a provider, as its error, and as the variables of a
 * proxy. A body that is sent is valid, and names no model but the provider's.
 */
#include "driver.h"
#include "grapevine/api/provider_body.h"
#include "grapevine/api/provider_error.h"
#include "grapevine/base/assert.h"
#include "grapevine/http/http_proxy.h"
#include "grapevine/http/splice.h"

static void check_body(struct gv_slice input, bool is_peer)
{
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_BUFFER, SIZE_MAX / 2);
    const struct gv_provider_dialect dialect = {.kind = "openai",
                                                .is_peer = is_peer,
                                                .edit_count = 3,
                                                .edits = {{"a[].b", "c", GV_PUBLIC_ALL},
                                                          {"a.b", "", GV_PUBLIC_ALL},
                                                          {"b", "a", GV_PUBLIC_ALL}}};
    struct gv_provider_target target = {&dialect, "theirs", GV_PUBLIC_OPENAI_CHAT};
    char dropped[GV_PROVIDER_DROPPED_MAX];
    (void)gv_provider_dialect_rejects(&dialect, "theirs", input);
    if (gv_provider_body_make(input, target, &out, dropped) == GV_OK) {
        GV_ASSERT(strpbrk(dropped, "\r\n\"") == NULL);
        struct gv_slice body = gv_buf_slice(&out);
        struct gv_slice name;
        struct gv_slice value;
        GV_ASSERT(gv_splice_find(body, "model", &value));
        GV_ASSERT(!gv_splice_find(body, is_peer ? "rid" : "cache_salt", &value));
        while (gv_splice_next_member(&body, &name, &value)) {
            GV_ASSERT(!gv_slice_is(name, "model") || gv_slice_is(value, "\"theirs\""));
        }
    }
    gv_buf_deinit(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct gv_slice input = gv_slice_of(data, size);
    check_body(input, false);
    check_body(input, true);
    GV_ASSERT(gv_provider_error_read(400, false, input).error != GV_PROVIDER_ERROR_THROTTLED);
    struct gv_provider_failure failure = gv_provider_error_read(500, true, input);
    GV_ASSERT(failure.status >= 400 && strpbrk(failure.param, "\r\n\"\\") == NULL);
    const struct gv_header field = {GV_SLICE("retry-after"), input};
    GV_ASSERT(gv_provider_error_pause_ms(&(struct gv_head){.headers = &field, .header_count = 1},
                                         0) < INT64_MAX);
    char text[8192];
    (void)gv_slice_copy_text(input, text, sizeof text);
    struct gv_http_proxy proxy;
    if (gv_http_proxy_parse(gv_slice_text(text), &proxy) == GV_OK) {
        GV_ASSERT(strlen(proxy.credentials) % 4 == 0);
        (void)gv_http_proxy_is_bypassed(text, &proxy.uri);
    }
    (void)gv_http_proxy_is_bypassed(text, &(struct gv_uri){.host = "a.test", .port = 443});
    return 0;
}
