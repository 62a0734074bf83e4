/*
 * line.c - parses request lines, status lines and header lines by the grammar of RFC 9112.
 */
#include "http/parser/line.h"
#include "grapevine/base/assert.h"
#include "http/parser/token.h"

static bool is_digit(uint8_t c)
{
    return c >= '0' && c <= '9';
}

/* Parse "HTTP/1.0" or "HTTP/1.1". */
static enum gv_parse_error read_version(struct gv_slice text, uint8_t *minor)
{
    if (text.len != 8 || memcmp(text.data, "HTTP/", 5) != 0 || !is_digit(text.data[5]) ||
        text.data[6] != '.' || !is_digit(text.data[7])) {
        return GV_PARSE_VERSION_TEXT;
    }
    if (text.data[5] != '1' || text.data[7] > '1') {
        return GV_PARSE_VERSION;
    }
    *minor = (uint8_t)(text.data[7] - '0');
    return GV_PARSE_OK;
}

/* Remove the next word and the space behind it from `*rest`. false: there is no space. */
static bool take_word(struct gv_slice *rest, struct gv_slice *word)
{
    const uint8_t *blank = rest->len == 0 ? NULL : memchr(rest->data, ' ', rest->len);
    if (blank == NULL) {
        return false;
    }
    *word = gv_slice_of(rest->data, (size_t)(blank - rest->data));
    *rest = gv_slice_of(blank + 1, rest->len - word->len - 1);
    return true;
}

enum gv_parse_error gv_line_request(struct gv_slice line, size_t uri_bytes, struct gv_head *head)
{
    if (gv_token_has_control(line)) {
        return GV_PARSE_FIRST_LINE;
    }
    struct gv_slice method;
    struct gv_slice target;
    if (gv_slice_is(line, "PRI * HTTP/2.0")) {
        head->version_minor = GV_LINE_PREFACE_MINOR;
        return GV_PARSE_OK;
    }
    if (!take_word(&line, &method) || !gv_token_is(method) ||
        method.len > GV_LINE_METHOD_BYTES_MAX || !take_word(&line, &target) || target.len == 0) {
        return GV_PARSE_FIRST_LINE;
    }
    if (target.len > uri_bytes) {
        return GV_PARSE_TARGET_BYTES;
    }
    enum gv_parse_error error = read_version(line, &head->version_minor);
    if (error != GV_PARSE_OK) {
        return error;
    }
    if (gv_slice_is(method, "CONNECT")) {
        return GV_PARSE_METHOD;
    }
    head->method = gv_method_find(method);
    head->method_text = method;
    head->target = target;
    return GV_PARSE_OK;
}

enum gv_parse_error gv_line_status(struct gv_slice line, struct gv_head *head)
{
    if (!gv_token_is_value(line)) {
        return GV_PARSE_FIRST_LINE;
    }
    struct gv_slice version;
    if (!take_word(&line, &version)) {
        return GV_PARSE_FIRST_LINE;
    }
    enum gv_parse_error error = read_version(version, &head->version_minor);
    if (error != GV_PARSE_OK) {
        return error;
    }
    uint64_t status;
    if (line.len < 3 || !gv_slice_to_u64(gv_slice_of(line.data, 3), &status) || status < 100 ||
        status > 599 || (line.len > 3 && line.data[3] != ' ')) {
        return GV_PARSE_STATUS;
    }
    head->status = (uint16_t)status;
    return GV_PARSE_OK;
}

enum gv_parse_error gv_line_header(struct gv_slice line, struct gv_header *header)
{
    const uint8_t *colon = line.len == 0 ? NULL : memchr(line.data, ':', line.len);
    if (colon == NULL) {
        return GV_PARSE_COLON;
    }
    size_t name_len = (size_t)(colon - line.data);
    struct gv_header result = {
        .name = gv_slice_of(line.data, name_len),
        .value = gv_slice_trim(gv_slice_of(colon + 1, line.len - name_len - 1)),
    };
    if (!gv_token_is(result.name)) {
        return GV_PARSE_NAME; /* also for a folded line and a space before the colon */
    }
    if (!gv_token_is_value(result.value)) {
        return GV_PARSE_VALUE;
    }
    *header = result;
    return GV_PARSE_OK;
}
