/* answer_name.c - see answer_name.h. */
#include "grapevine/api/answer_name.h"

static bool is_word(const struct gv_answer_name *state, const char *word)
{
    return state->word_bytes == strlen(word) && memcmp(state->word, word, state->word_bytes) == 0;
}

/* A line break also ends a string. It cannot occur in valid JSON strings, so the opening quote must
 * have been a stray one in an SSE comment. */
static void read_in_string(struct gv_answer_name *state, uint8_t byte)
{
    if (byte == '\n' || (byte == '"' && !state->is_escaped)) {
        state->is_in_string = false;
        state->is_escaped = false;
        state->is_at_name = false;
        return;
    }
    state->is_escaped = byte == '\\' && !state->is_escaped;
    if (state->word_bytes < sizeof state->word) {
        state->word[state->word_bytes] = (char)byte;
    }
    if (state->word_bytes <= sizeof state->word) {
        state->word_bytes += 1;
    }
}

static void read_between_strings(struct gv_answer_name *state, uint8_t byte)
{
    if (byte == '"') {
        state->is_in_string = true;
        state->word_bytes = 0;
    } else if (byte == ':') {
        if (state->depth == 1) {
            state->is_in_envelope = is_word(state, "message") || is_word(state, "response");
        }
        state->is_at_name = is_word(state, "model") &&
                            (state->depth == 1 || (state->depth == 2 && state->is_in_envelope));
    } else if (byte > ' ') {
        state->is_at_name = false; /* a "model" that is not a string is left alone */
        state->depth += byte == '{' ? 1 : 0;
        state->depth -= byte == '}' && state->depth > 0 ? 1 : 0;
    }
}

static bool is_in_name(const struct gv_answer_name *state)
{
    return state->is_in_string && state->is_at_name;
}

enum gv_err gv_answer_name_replace(struct gv_answer_name *state, struct gv_slice name,
                                   struct gv_slice bytes, struct gv_buf *out)
{
    enum gv_err err = GV_OK;
    size_t from = 0; /* the first byte that is neither appended nor dropped */
    for (size_t i = 0; i < bytes.len && err == GV_OK; i++) {
        bool was_in_name = is_in_name(state);
        if (state->is_in_string) {
            read_in_string(state, bytes.data[i]);
        } else {
            read_between_strings(state, bytes.data[i]);
        }
        if (!is_in_name(state)) {
            continue;
        }
        if (!was_in_name) { /* this byte is the opening quote */
            err = gv_buf_append(out, gv_slice_of(bytes.data + from, i + 1 - from));
            err = err == GV_OK ? gv_buf_append(out, name) : err;
        }
        from = i + 1;
    }
    return err == GV_OK && from < bytes.len
               ? gv_buf_append(out, gv_slice_of(bytes.data + from, bytes.len - from))
               : err;
}
