/*
 * log_line.c - formats log lines as text and as JSON.
 *
 * Each request leaves a line of thirty fields, so the usual values are written without printf().
 *
 * The put functions write at `at` and return the end. They need no bounds: behind the longest line
 * there is room for the longest field, which is taken back if it ends there.
 */
#include "base/log_line.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/text.h"
#include <math.h>
#include <stdio.h>
#include <time.h>

#define TAIL_BYTES   32 /* reserved for `,"cut":true}` and the newline */
#define NUMBER_BYTES 40
#define VECTOR_BYTES 16

static inline char *put(char *at, const void *bytes, size_t len)
{
    memcpy(at, bytes, len);
    return at + len;
}

static inline char *put_text(char *at, const char *text)
{
    return put(at, text, strlen(text));
}

static char *put_name(char *at, const char *name)
{
    return put(at, name, strnlen(name, GV_LOG_VALUE_MAX_BYTES));
}

static char *put_unsigned(char *at, uint64_t value)
{
    return at + gv_text_decimal(value, at);
}

/* Copy `value`. Is it visible ASCII that needs neither quotes nor an escape? The copy is padded and
 * the loop has no early exit, so that the compiler makes vector instructions of it. */
static bool copy_if_plain(char *at, struct gv_slice value)
{
    uint8_t special = 0;
    memset(put(at, value.data, value.len), 'x', VECTOR_BYTES);
    size_t padded_len = (value.len + VECTOR_BYTES - 1) / VECTOR_BYTES * VECTOR_BYTES;
    for (size_t i = 0; i < padded_len; i++) {
        uint8_t c = (uint8_t)at[i];
        special |= (uint8_t)((c <= '"') | (c > '~') | (c == '=') | (c == '\\'));
    }
    return special == 0;
}

static bool needs_quotes(struct gv_slice value)
{
    for (size_t i = 0; i < value.len;) {
        size_t len = gv_text_character(value.data + i, value.len - i);
        if (len == 0 || gv_text_is_deceptive(gv_text_decode(value.data + i, len)) ||
            memchr(" \"=\\", value.data[i], 4) != NULL) {
            return true;
        }
        i += len;
    }
    return false;
}

/* Write a character, escaped if necessary. `len` 0: a byte that is not valid UTF-8. */
static char *put_character(char *at, const uint8_t *data, size_t len, enum gv_log_line_form form)
{
    if (data[0] == '"' || data[0] == '\\') {
        return put(put_text(at, "\\"), data, 1);
    }
    if (data[0] == '\n') {
        return put_text(at, "\\n");
    }
    unsigned code = len == 0 ? 0xfffd : gv_text_decode(data, len);
    if (len > 0 && !gv_text_is_deceptive(code)) {
        return put(at, data, len);
    }
    if (form == GV_LOG_LINE_JSON) {
        return at + gv_text_escape(code, at);
    }
    for (size_t i = 0; i == 0 || i < len; i++) {
        at += snprintf(at, NUMBER_BYTES, "\\x%02x", (unsigned)data[i]);
    }
    return at;
}

/* Cut at the limit, but not inside a UTF-8 character. */
static struct gv_slice cut(struct gv_slice value)
{
    if (value.len > GV_LOG_VALUE_MAX_BYTES) {
        value.len = GV_LOG_VALUE_MAX_BYTES;
        while (value.len > GV_LOG_VALUE_MAX_BYTES - 3 && (value.data[value.len] & 0xc0) == 0x80) {
            value.len -= 1;
        }
    }
    return value;
}

static char *put_escaped(char *at, struct gv_slice value, enum gv_log_line_form form)
{
    const char *quote = form == GV_LOG_LINE_JSON || needs_quotes(value) ? "\"" : "";
    at = put_text(at, quote);
    for (size_t i = 0; i < value.len;) {
        size_t len = gv_text_character(value.data + i, value.len - i);
        at = put_character(at, value.data + i, len, form);
        i += len > 0 ? len : 1;
    }
    return put_text(at, quote);
}

static char *put_bytes(char *at, struct gv_slice value, enum gv_log_line_form form)
{
    value = cut(value);
    if (value.len == 0) {
        return put_text(at, "\"\"");
    }
    char *start = form == GV_LOG_LINE_JSON ? put_text(at, "\"") : at;
    if (!copy_if_plain(start, value)) {
        return put_escaped(at, value, form);
    }
    return form == GV_LOG_LINE_JSON ? put_text(start + value.len, "\"") : start + value.len;
}

/* A point and three digits. */
static char *put_fraction(char *at, unsigned thousandths)
{
    const char text[] = {'.', (char)('0' + thousandths / 100), (char)('0' + thousandths / 10 % 10),
                         (char)('0' + thousandths % 10)};
    return put(at, text, sizeof text);
}

/* As "%.6g". Most are times, which are milliseconds with three decimals. */
static char *put_double(char *at, double value, enum gv_log_line_form form)
{
    bool is_small = value < 1000 && !signbit(value);
    unsigned thousandths = is_small ? (unsigned)(value * 1000 + 0.5) : 0;
    if (is_small && thousandths / 1e3 == value) {
        at = put_fraction(put_unsigned(at, thousandths / 1000), thousandths % 1000);
        while (at[-1] == '0') {
            at -= 1;
        }
        return at[-1] == '.' ? at - 1 : at;
    }
    if (form == GV_LOG_LINE_JSON && !isfinite(value)) {
        return put_text(at, "null"); /* JSON has no infinity and no NaN */
    }
    return at + snprintf(at, NUMBER_BYTES, "%.6g", value);
}

static char *put_value(char *at, const struct gv_log_field *field, enum gv_log_line_form form)
{
    switch (field->type) {
    case GV_LOG_TEXT:
        return put_bytes(at, gv_slice_text(field->as.text == NULL ? "-" : field->as.text), form);
    case GV_LOG_SLICE:
        return put_bytes(at, field->as.slice, form);
    case GV_LOG_SIGNED:
        return field->as.i < 0 ? put_unsigned(put_text(at, "-"), 0 - (uint64_t)field->as.i)
                               : put_unsigned(at, (uint64_t)field->as.i);
    case GV_LOG_UNSIGNED:
        return put_unsigned(at, field->as.u);
    case GV_LOG_DOUBLE:
        return put_double(at, field->as.d, form);
    case GV_LOG_BOOL:
        return put_text(at, field->as.b ? "true" : "false");
    case GV_LOG_END:
        break;
    }
    return at;
}

static char *put_field(char *at, const struct gv_log_field *field, enum gv_log_line_form form)
{
    bool is_json = form == GV_LOG_LINE_JSON;
    at = is_json ? put_text(at, ",\"") : put_text(at, " ");
    at = put(at, field->key, field->key_bytes);
    at = is_json ? put_text(at, "\":") : put_text(at, "=");
    return put_value(at, field, form);
}

/* gmtime_r() takes a lock of the process, so each thread keeps the text of its last second. */
static char *put_time(char *at, uint64_t wall_ms)
{
    static thread_local time_t last_second = -1;
    static thread_local char text[40];
    time_t second = (time_t)(wall_ms / 1000);
    if (second != last_second) {
        struct tm day;
        GV_ASSERT(gmtime_r(&second, &day) != NULL);
        (void)strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &day);
        last_second = second;
    }
    at = put_text(at, text);
    at = put_fraction(at, (unsigned)(wall_ms % 1000));
    return put_text(at, "Z");
}

static char *put_head(char *at, uint64_t wall_ms, enum gv_log_level level, const char *event,
                      enum gv_log_line_form form)
{
    static const char *const names[] = {"DEBUG", "INFO", "WARN", "ERROR"};
    static const char *const small_names[] = {"debug", "info", "warn", "error"};
    GV_ASSERT((unsigned)level < GV_LOG_LEVEL_COUNT);
    if (form == GV_LOG_LINE_JSON) {
        at = put_text(at, "{\"time\":\"");
        at = put_time(at, wall_ms);
        at = put_text(at, "\",\"level\":\"");
        at = put_text(at, small_names[level]);
        at = put_text(at, "\",\"event\":\"");
        at = put_name(at, event);
        at = put_text(at, "\"");
    } else {
        at = put_time(at, wall_ms);
        at = put_text(at, " ");
        at = put_text(at, names[level]);
        at = put_text(at, " ");
        at = put_name(at, event);
    }
    return at;
}

void gv_log_line_make(struct gv_log_line *line, uint64_t wall_ms, enum gv_log_level level,
                      const char *event, const struct gv_log_field *fields,
                      enum gv_log_line_form form, const char *node)
{
    char *at = put_head(line->bytes, wall_ms, level, event, form);
    if (node != NULL) {
        at = put_text(at, form == GV_LOG_LINE_JSON ? ",\"node\":" : " node=");
        at = put_bytes(at, gv_slice_text(node), form);
    }
    for (size_t i = 0; fields[i].key != NULL; i++) {
        char *end = put_field(at, &fields[i], form);
        if (end - line->bytes > GV_LOG_LINE_MAX_BYTES - TAIL_BYTES) {
            at = put_text(at, form == GV_LOG_LINE_JSON ? ",\"cut\":true" : " cut=true");
            break;
        }
        at = end;
    }
    at = put_text(at, form == GV_LOG_LINE_JSON ? "}\n" : "\n");
    line->len = (size_t)(at - line->bytes);
}
