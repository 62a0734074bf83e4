/*
 * target.c - validates request targets and converts absolute-form to origin-form.
 */
#include "http/parser/target.h"
#include "grapevine/base/encoding.h"
#include "http/parser/token.h"

/* Are all characters allowed in a URI, all escapes complete, and none of them %00? */
static bool is_clean(struct gv_slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] != '%') {
            if (!gv_token_is_uri_char(text.data[i])) {
                return false;
            }
            continue;
        }
        if (text.len - i < 3) {
            return false;
        }
        int high = gv_encoding_hex_digit(text.data[i + 1]);
        int low = gv_encoding_hex_digit(text.data[i + 2]);
        if (high < 0 || low < 0 || (high == 0 && low == 0)) {
            return false;
        }
    }
    return true;
}

/* Is the path segment "." or "..", also when dots are written as %2e? */
static bool is_dots(struct gv_slice segment)
{
    size_t dots = 0;
    for (size_t i = 0; i < segment.len; dots++) {
        if (segment.data[i] == '.') {
            i += 1;
        } else if (segment.len - i >= 3 && segment.data[i] == '%' && segment.data[i + 1] == '2' &&
                   (segment.data[i + 2] | 0x20) == 'e') {
            i += 3;
        } else {
            return false;
        }
    }
    return dots == 1 || dots == 2;
}

static bool has_dot_segments(struct gv_slice path)
{
    size_t from = 1;
    for (size_t i = 1; i <= path.len; i++) {
        if (i < path.len && path.data[i] != '/') {
            continue;
        }
        if (is_dots(gv_slice_of(path.data + from, i - from))) {
            return true;
        }
        from = i + 1;
    }
    return false;
}

/* Convert "http://host/path" to "/path". The host must be equal to the Host header. */
static enum gv_parse_error reduce(struct gv_slice *target, struct gv_slice host, bool has_host)
{
    size_t scheme = 0;
    if (target->len >= 7 &&
        gv_slice_equal_nocase(gv_slice_of(target->data, 7), gv_slice_text("http://"))) {
        scheme = 7;
    } else if (target->len >= 8 &&
               gv_slice_equal_nocase(gv_slice_of(target->data, 8), gv_slice_text("https://"))) {
        scheme = 8;
    } else {
        return GV_PARSE_TARGET;
    }
    struct gv_slice rest = gv_slice_of(target->data + scheme, target->len - scheme);
    size_t len = 0;
    while (len < rest.len && rest.data[len] != '/' && rest.data[len] != '?') {
        len += 1;
    }
    if (!has_host || !gv_slice_equal_nocase(gv_slice_of(rest.data, len), host)) {
        return GV_PARSE_HOST;
    }
    if (len == rest.len) {
        *target = gv_slice_text("/");
        return GV_PARSE_OK;
    }
    if (rest.data[len] == '?') {
        return GV_PARSE_TARGET; /* a query without a path */
    }
    *target = gv_slice_of(rest.data + len, rest.len - len);
    return GV_PARSE_OK;
}

enum gv_parse_error gv_target_check(struct gv_head *head, struct gv_slice host, bool has_host)
{
    struct gv_slice target = head->target;
    if (gv_slice_is(target, "*") && head->method == GV_METHOD_OPTIONS) {
        head->path = target;
        head->query = gv_slice_of(NULL, 0);
        return GV_PARSE_OK;
    }
    if (target.len == 0 || !is_clean(target)) {
        return GV_PARSE_TARGET;
    }
    if (target.data[0] != '/') {
        enum gv_parse_error error = reduce(&target, host, has_host);
        if (error != GV_PARSE_OK) {
            return error;
        }
    }
    const uint8_t *mark = memchr(target.data, '?', target.len);
    size_t len = mark == NULL ? target.len : (size_t)(mark - target.data);
    head->path = gv_slice_of(target.data, len);
    head->query = mark == NULL ? gv_slice_of(NULL, 0) : gv_slice_of(mark + 1, target.len - len - 1);
    head->target = target;
    return has_dot_segments(head->path) ? GV_PARSE_TARGET : GV_PARSE_OK;
}
