/* signed_reasoning.c - see signed_reasoning.h. */
#include "grapevine/api/signed_reasoning.h"

#include "grapevine/http/splice.h"

struct signs {
    bool has_thinking;
    bool has_signature; /* a tool's argument may have this name too, so it is not enough alone */
    bool is_certain;
};

/* Thinking is in blocks of /v1/messages, encrypted content in items of /v1/responses, and the
 * signature of a thought in Gemini's tool calls. */
static void note_signs(void *owner, struct gv_slice name, struct gv_slice value, uint32_t depth)
{
    struct signs *signs = owner;
    (void)depth;
    if (value.data[0] == '"') {
        signs->has_thinking |= gv_escape_equals(name, "thinking");
        signs->has_signature |= gv_escape_equals(name, "signature");
        signs->is_certain |=
            gv_escape_equals(name, "encrypted_content") ||
            gv_escape_equals(name, "thought_signature") ||
            (gv_escape_equals(name, "type") && gv_escape_equals(value, "\"redacted_thinking\""));
    }
}

bool gv_signed_reasoning_is_in(struct gv_slice body)
{
    static const struct gv_escape_words words = {
        {GV_SLICE("signature"), GV_SLICE("encrypted_content"), GV_SLICE("redacted_thinking")}};
    struct signs signs = {.is_certain = false};
    if (gv_escape_may_have(body, &words)) {
        (void)gv_splice_visit(body, note_signs, &signs);
    }
    return signs.is_certain || (signs.has_thinking && signs.has_signature);
}
