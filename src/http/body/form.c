/* form.c - see form.h. */
#include "grapevine/http/form.h"

#include "grapevine/base/encoding.h"

#define BOUNDARY_BYTES_MAX 70 /* RFC 2046, 5.1.1 */

/* Skip to what follows the next `needle`, ignoring case. false: there is none. */
static bool skip_past(struct gv_slice *text, const char *needle)
{
    size_t len = strlen(needle);
    for (size_t i = 0; i + len <= text->len; i++) {
        if (gv_slice_equal_nocase(gv_slice_of(text->data + i, len), gv_slice_text(needle))) {
            *text = gv_slice_of(text->data + i + len, text->len - i - len);
            return true;
        }
    }
    return false;
}

/* The beginning of `text`: in quotes, or up to a character that ends a token. */
static struct gv_slice read_parameter(struct gv_slice text)
{
    bool is_quoted = text.len > 0 && text.data[0] == '"';
    const char *ends = is_quoted ? "\"" : "; \t\r\n";
    size_t from = is_quoted ? 1 : 0;
    size_t to = from;
    while (to < text.len && (text.data[to] == 0 || strchr(ends, text.data[to]) == NULL)) {
        to += 1;
    }
    return gv_slice_of(text.data + from, to - from);
}

/* The offset of the next delimiter line in `body`, from the offset `from` on, which begins a line;
 * body.len: there is none. */
static size_t find_delimiter(struct gv_slice body, struct gv_slice boundary, size_t from)
{
    while (from < body.len) {
        const uint8_t *line = body.data + from;
        size_t left = body.len - from;
        if (left >= boundary.len + 2 && line[0] == '-' && line[1] == '-' &&
            memcmp(line + 2, boundary.data, boundary.len) == 0) {
            return from;
        }
        const uint8_t *end = memchr(line, '\n', left);
        from = end == NULL ? body.len : (size_t)(end - body.data) + 1;
    }
    return body.len;
}

/* The parameter "name" of a Content-Disposition, which is not the end of "filename". */
static bool find_name(struct gv_slice text, struct gv_slice *name)
{
    while (skip_past(&text, "name=")) {
        uint8_t before = text.data[-(ptrdiff_t)sizeof "name="];
        if (before == ' ' || before == ';' || before == '\t') {
            *name = read_parameter(text);
            return true;
        }
    }
    return false;
}

/* Read the headers of a part that begins at `*at`, and move `*at` behind them. false: their end has
 * not arrived. */
static bool read_part(struct gv_slice body, size_t *at, const char *name, bool *is_wanted)
{
    *is_wanted = false;
    while (*at < body.len) {
        const uint8_t *line = body.data + *at;
        const uint8_t *end = memchr(line, '\n', body.len - *at);
        if (end == NULL) {
            return false;
        }
        *at = (size_t)(end - body.data) + 1;
        struct gv_slice text = gv_slice_of(line, (size_t)(end - line));
        if (text.len <= 1) { /* an empty line, with or without CR */
            return true;
        }
        struct gv_slice found;
        if (skip_past(&text, "content-disposition:") && find_name(text, &found)) {
            *is_wanted = gv_slice_is(found, name);
        }
    }
    return false;
}

bool gv_form_find(struct gv_slice content_type, struct gv_slice body, const char *name,
                  struct gv_slice *value)
{
    if (!skip_past(&content_type, "multipart/") || !skip_past(&content_type, "boundary=")) {
        return false;
    }
    struct gv_slice boundary = read_parameter(content_type);
    if (boundary.len == 0 || boundary.len > BOUNDARY_BYTES_MAX) {
        return false;
    }
    size_t at = find_delimiter(body, boundary, 0);
    while (at < body.len) {
        const uint8_t *end = memchr(body.data + at, '\n', body.len - at);
        at = end == NULL ? body.len : (size_t)(end - body.data) + 1;
        bool is_wanted;
        if (!read_part(body, &at, name, &is_wanted)) {
            return false;
        }
        size_t next = find_delimiter(body, boundary, at);
        if (is_wanted && next < body.len) {
            size_t len = next - at;
            len -= len >= 2 && body.data[next - 2] == '\r' ? 2 : len >= 1 ? 1 : 0;
            *value = gv_slice_of(body.data + at, len);
            return true;
        }
        at = next;
    }
    return false;
}

/* ---- queries ---- */

/* Decode `text` into `value`. false: it does not fit, or is malformed. */
static bool decode(struct gv_slice text, char *value, size_t size)
{
    size_t len = 0;
    for (size_t i = 0; i < text.len; i++) {
        int c = text.data[i] == '+' ? ' ' : text.data[i];
        if (c == '%') {
            int high = i + 2 < text.len ? gv_encoding_hex_digit(text.data[i + 1]) : -1;
            int low = i + 2 < text.len ? gv_encoding_hex_digit(text.data[i + 2]) : -1;
            c = high < 0 || low < 0 ? 0 : high * 16 + low;
            i += 2;
        }
        if (c == 0 || len + 1 >= size) {
            return false;
        }
        value[len++] = (char)c;
    }
    value[len] = '\0';
    return true;
}

bool gv_query_find(struct gv_slice query, const char *name, char *value, size_t size)
{
    size_t name_len = strlen(name);
    while (query.len > 0) {
        const uint8_t *end = memchr(query.data, '&', query.len);
        size_t len = end == NULL ? query.len : (size_t)(end - query.data);
        if (len > name_len && query.data[name_len] == '=' &&
            memcmp(query.data, name, name_len) == 0) {
            return decode(gv_slice_of(query.data + name_len + 1, len - name_len - 1), value, size);
        }
        size_t used = end == NULL ? len : len + 1;
        query = gv_slice_of(query.data + used, query.len - used);
    }
    return false;
}
