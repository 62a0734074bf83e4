/*
 * head.c - finds headers, and the names of methods.
 */
#include "grapevine/http/head.h"
#include "grapevine/base/assert.h"
#include "http/parser/token.h"

struct gv_slice gv_head_search(const struct gv_head *head, struct gv_slice wanted)
{
    for (size_t i = 0; i < head->header_count; i++) {
        if (gv_slice_equal_nocase(head->headers[i].name, wanted)) {
            return head->headers[i].value;
        }
    }
    return gv_slice_of(NULL, 0);
}

struct gv_slice gv_head_bearer(struct gv_slice authorization)
{
    const struct gv_slice scheme = gv_slice_text("bearer");
    if (authorization.len < scheme.len ||
        !gv_slice_equal_nocase(gv_slice_of(authorization.data, scheme.len), scheme) ||
        (authorization.len > scheme.len && authorization.data[scheme.len] != ' ')) {
        return gv_slice_of(NULL, 0);
    }
    return gv_slice_trim(
        gv_slice_of(authorization.data + scheme.len, authorization.len - scheme.len));
}

bool gv_head_opens_websocket(const struct gv_head *head)
{
    for (size_t i = 0; head->method == GV_METHOD_GET && i < head->header_count; i++) {
        if (gv_slice_equal_nocase(head->headers[i].name, gv_slice_text("upgrade")) &&
            gv_token_list_has(head->headers[i].value, gv_slice_text("websocket"))) {
            return true;
        }
    }
    return false;
}

const char *gv_method_name(enum gv_method method)
{
    static const char *const names[] = {
        [GV_METHOD_GET] = "GET",         [GV_METHOD_HEAD] = "HEAD",   [GV_METHOD_POST] = "POST",
        [GV_METHOD_PUT] = "PUT",         [GV_METHOD_PATCH] = "PATCH", [GV_METHOD_DELETE] = "DELETE",
        [GV_METHOD_OPTIONS] = "OPTIONS", [GV_METHOD_OTHER] = "OTHER",
    };
    static_assert(sizeof names / sizeof names[0] == GV_METHOD_COUNT, "a name for every method");
    GV_ASSERT(method >= 0 && method < GV_METHOD_COUNT);
    return names[method];
}

enum gv_method gv_method_find(struct gv_slice text)
{
    for (int method = 0; method < GV_METHOD_OTHER; method++) {
        if (gv_slice_is(text, gv_method_name((enum gv_method)method))) {
            return (enum gv_method)method;
        }
    }
    return GV_METHOD_OTHER;
}
