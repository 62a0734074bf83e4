/* conversation.c - see conversation.h. */
#include "grapevine/api/conversation.h"

#include "api/request/canonical.h"
#include "grapevine/http/splice.h"

/* Return a plain prompt up to the chat template's marker for the first answer, the only boundary
 * that stays fixed as a conversation grows. A prefix of fixed length could end inside a shared
 * system prompt, and a traffic split would then send all conversations to the same model. */
static struct gv_slice before_answer(struct gv_slice text)
{
    static const char *const markers[] = {
        "<|im_start|>assistant", "<|start_header_id|>assistant",
        "<|start|>assistant",    "<|assistant|>",
        "<start_of_turn>model",  "[/INST]",
        "\\nAssistant:",         "<\357\275\234Assistant\357\275\234>",
    };
    for (size_t i = 0; i < sizeof markers / sizeof markers[0]; i++) {
        const uint8_t *at = gv_slice_find(text, gv_slice_text(markers[i]));
        text.len = at != NULL ? (size_t)(at - text.data) : text.len;
    }
    return text;
}

struct gv_slice gv_conversation_find(const struct gv_prompt *prompt, struct gv_slice body)
{
    struct gv_slice key;
    if (prompt->canonical.len == 0) {
        return body;
    }
    /* Searching for the name first is much faster than parsing the members of every body. */
    if (gv_slice_find(body, gv_slice_text("\"prompt_cache_key\"")) != NULL &&
        gv_splice_find(body, "prompt_cache_key", &key) && key.data[0] == '"' && key.len > 2) {
        return key;
    }
    struct gv_slice opening = gv_slice_of(prompt->canonical.data, prompt->opening_bytes);
    const uint8_t *first = memchr(opening.data, GV_TAG_ROLE, opening.len);
    return first != NULL ? gv_slice_of(first, opening.len - (size_t)(first - opening.data))
                         : before_answer(opening);
}
