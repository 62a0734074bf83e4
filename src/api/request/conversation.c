/* conversation.c - see conversation.h. */
#include "grapevine/api/conversation.h"

#include "api/request/canonical.h"
#include "api/request/message.h"
#include "grapevine/http/splice.h"

#define MESSAGE_END_BYTES 128u /* XXH3 takes a slower path for more */
#define CUE_BYTES         64u  /* room for a marker and what follows it, such as "<think>" */

/* How chat templates begin an answer. */
static const char *const markers[] = {
    "<|im_start|>assistant", "<|start_header_id|>assistant",
    "<|start|>assistant",    "<|assistant|>",
    "<start_of_turn>model",  "[/INST]",
    "\\nAssistant:",         "<\357\275\234Assistant\357\275\234>",
};

/* Return a plain prompt up to the chat template's marker for the first answer, the only boundary
 * that stays fixed as a conversation grows. A prefix of fixed length could end inside a shared
 * system prompt, and a traffic split would then send all conversations to the same model. */
static struct gv_slice before_answer(struct gv_slice text)
{
    for (size_t i = 0; i < sizeof markers / sizeof markers[0]; i++) {
        const uint8_t *at = gv_slice_find(text, gv_slice_text(markers[i]));
        text.len = at != NULL ? (size_t)(at - text.data) : text.len;
    }
    return text;
}

struct gv_slice gv_conversation_cache_key(struct gv_slice body)
{
    struct gv_slice key;
    /* Searching for the name first is much faster than parsing the members of every body. */
    if (gv_escape_find(body, "prompt_cache_key\"") != NULL &&
        gv_splice_find(body, "prompt_cache_key", &key) && key.data[0] == '"' && key.len > 2) {
        return key;
    }
    return gv_slice_of(NULL, 0);
}

struct gv_slice gv_conversation_find(const struct gv_prompt *prompt, struct gv_slice body)
{
    if (prompt->canonical.len == 0) {
        return body;
    }
    struct gv_slice key = gv_conversation_cache_key(body);
    if (key.len > 0) {
        return key;
    }
    struct gv_slice opening = gv_slice_of(prompt->canonical.data, prompt->opening_bytes);
    const uint8_t *first = memchr(opening.data, GV_TAG_ROLE, opening.len);
    return first != NULL ? gv_slice_of(first, opening.len - (size_t)(first - opening.data))
                         : before_answer(opening);
}

enum gv_err gv_conversation_restore_media(enum gv_api api, struct gv_slice body,
                                          struct gv_buf *text, struct gv_slice *opening,
                                          bool *lacks_media)
{
    bool has_uuid = opening->len > 0 && opening->data[0] == GV_TAG_ROLE &&
                    memchr(opening->data, GV_TAG_MEDIA, opening->len) != NULL;
    if (!has_uuid &&
        (opening->len == 0 || memchr(opening->data, GV_TAG_PADDING, opening->len) == NULL)) {
        return GV_OK;
    }
    struct gv_prompt_reader *reader;
    enum gv_err err = gv_prompt_reader_new(&reader);
    if (err != GV_OK) {
        return err;
    }
    struct gv_prompt prompt;
    enum gv_problem ignored;
    gv_prompt_reader_keep_media(reader, lacks_media);
    err = gv_prompt_read(reader, api, body, text, &prompt, &ignored);
    if (err == GV_OK) {
        *opening = gv_conversation_find(&prompt, body);
    }
    gv_prompt_reader_free(reader);
    return err == GV_ENOMEM ? err : GV_OK;
}

static struct gv_slice behind(struct gv_slice text, const uint8_t *at)
{
    return gv_slice_of(at, text.len - (size_t)(at - text.data));
}

static struct gv_slice last_bytes(struct gv_slice text, size_t bytes)
{
    return text.len > bytes ? behind(text, text.data + text.len - bytes) : text;
}

/* The prompt ends with `cue`, which begins with `marker`. The turn before ended with the same. */
static size_t end_of_earlier_cue(struct gv_slice text, struct gv_slice marker, struct gv_slice cue)
{
    size_t end = 0;
    for (const uint8_t *at = gv_slice_find(text, marker); at != cue.data;
         at = gv_slice_find(behind(text, at + 1), marker)) {
        end = (size_t)(at - text.data) + cue.len;
    }
    return end;
}

static bool begins_with(const struct gv_prompt *prompt, enum gv_tag tag)
{
    struct gv_slice text = prompt->canonical;
    return prompt->ends.system < text.len && text.data[prompt->ends.system] == tag;
}

bool gv_conversation_has_messages(const struct gv_prompt *prompt)
{
    return begins_with(prompt, GV_TAG_ROLE);
}

size_t gv_conversation_kept_bytes(const struct gv_prompt *prompt, size_t bytes)
{
    if (!begins_with(prompt, GV_TAG_TOKENS)) {
        return bytes;
    }
    return bytes == prompt->canonical.len || prompt->canonical.data[bytes - 1] == ',' ? bytes - 1
                                                                                      : 0;
}

size_t gv_conversation_history_bytes(const struct gv_prompt *prompt)
{
    struct gv_slice text = prompt->canonical;
    if (!begins_with(prompt, GV_TAG_PROMPT)) {
        return prompt->ends.history;
    }
    for (size_t i = 0; i < sizeof markers / sizeof markers[0]; i++) {
        struct gv_slice marker = gv_slice_text(markers[i]);
        const uint8_t *cue = gv_slice_find(last_bytes(text, CUE_BYTES), marker);
        if (cue != NULL) {
            return end_of_earlier_cue(text, marker, behind(text, cue));
        }
    }
    return 0;
}

struct gv_slice gv_conversation_message_end(struct gv_slice text)
{
    text = last_bytes(text, MESSAGE_END_BYTES);
    for (const uint8_t *role;
         text.len > 0 && (role = memchr(text.data, GV_TAG_ROLE, text.len)) != NULL;) {
        text = behind(text, role + 1);
    }
    return text;
}
