/* refusal.c - see refusal.h. */
#include "api/request/refusal.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/text.h"
#include "grapevine/http/charset.h"
#include "grapevine/http/splice.h"
#include <stdio.h>

#define SHOWN_BYTES_MAX 64 /* of a value in an error message */

/* The beginning of a raw value for an error message, at most SHOWN_BYTES_MAX bytes of it. */
static int shown_bytes(struct gv_slice raw)
{
    size_t len = 0;
    while (len < raw.len && len < SHOWN_BYTES_MAX) {
        size_t next = gv_text_character(raw.data + len, raw.len - len);
        if (next == 0 || len + next > SHOWN_BYTES_MAX) {
            break;
        }
        len += next;
    }
    return (int)len;
}

void gv_refusal_value(char detail[GV_PROMPT_DETAIL_BYTES], const char *what, enum gv_json_kind kind,
                      struct gv_slice raw, const char *wanted)
{
    static const char *const kinds[] = {
        [GV_JSON_NULL] = "null",         [GV_JSON_BOOL] = "the boolean",
        [GV_JSON_NUMBER] = "the number", [GV_JSON_STRING] = "the string",
        [GV_JSON_ARRAY] = "the array",   [GV_JSON_OBJECT] = "the object",
    };
    GV_ASSERT(kind != GV_JSON_BROKEN);
    int len = kind == GV_JSON_NULL ? 0 : shown_bytes(raw);
    snprintf(detail, GV_PROMPT_DETAIL_BYTES, "%s is %s%s%.*s%s, not %s", what, kinds[kind],
             len > 0 ? " " : "", len, (const char *)raw.data,
             len > 0 && (size_t)len < raw.len ? "..." : "", wanted);
}

void gv_refusal_body(char detail[GV_PROMPT_DETAIL_BYTES], struct gv_slice body)
{
    struct gv_slice raw = gv_splice_trim(body);
    gv_refusal_value(detail, "it", gv_json_kind_of(raw), raw, "an object");
}

/* Describe the byte at the offset `at` by its line, and show what follows. */
static void describe_place(struct gv_slice body, size_t at, char detail[GV_PROMPT_DETAIL_BYTES])
{
    size_t line = 1;
    size_t line_at = 0;
    for (size_t i = 0; i < at; i++) {
        if (body.data[i] == '\n') {
            line += 1;
            line_at = i + 1;
        }
    }
    struct gv_slice rest = gv_slice_of(body.data + at, body.len - at);
    snprintf(detail, GV_PROMPT_DETAIL_BYTES, "line %zu, byte %zu: %.*s", line, at - line_at + 1,
             shown_bytes(rest), (const char *)rest.data);
}

void gv_refusal_json(char detail[GV_PROMPT_DETAIL_BYTES], const struct gv_json *json,
                     struct gv_slice body)
{
    const char *trouble =
        gv_charset_is_utf32(body) ? "it is UTF-32; send UTF-8" : gv_json_trouble(json);
    size_t at = trouble[0] == '\0' ? gv_splice_error(body) : SIZE_MAX;
    if (at < body.len) {
        describe_place(body, at, detail);
        return;
    }
    snprintf(detail, GV_PROMPT_DETAIL_BYTES, "%s", at == body.len ? "it ends too early" : trouble);
}
