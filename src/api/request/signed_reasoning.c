/*
 * signed_reasoning.c - see signed_reasoning.h.
 *
 * The body is searched, not parsed: inside a JSON string every quote is escaped, so a word between
 * two bare quotes is a whole name or value, and never a part of a user's text.
 */
#include "grapevine/api/signed_reasoning.h"

#include <string.h>

static struct gv_slice skip(struct gv_slice text, size_t bytes)
{
    while (bytes < text.len && text.data[bytes] <= ' ') {
        bytes += 1;
    }
    return gv_slice_of(text.data + bytes, text.len - bytes);
}

/* Has any object a member of this name whose value is a string? `name` has its quotes. */
static bool has_string_member(struct gv_slice rest, const char *name)
{
    for (const uint8_t *at; (at = gv_slice_find(rest, gv_slice_text(name))) != NULL;) {
        rest = skip(rest, (size_t)(at - rest.data) + strlen(name));
        if (gv_slice_starts_with(rest, ":") && gv_slice_starts_with(skip(rest, 1), "\"")) {
            return true;
        }
    }
    return false;
}

bool gv_signed_reasoning_is_in(struct gv_slice body)
{
    /* The first two are blocks of /v1/messages, the third is in items of /v1/responses, and the
     * last in Gemini's tool calls. A tool's argument may be called "signature" too. */
    return (has_string_member(body, "\"thinking\"") && has_string_member(body, "\"signature\"")) ||
           gv_slice_find(body, gv_slice_text("\"redacted_thinking\"")) != NULL ||
           has_string_member(body, "\"encrypted_content\"") ||
           has_string_member(body, "\"thought_signature\"");
}
