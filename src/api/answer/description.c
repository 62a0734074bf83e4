/*
 * description.c - see description.h.
 *
 * The names come from the answers of SGLang, vLLM, TensorRT-LLM and llama.cpp.
 */
#include "grapevine/api/description.h"

#include "grapevine/http/splice.h"

#define REDACTED       "\"<redacted>\"" /* as SGLang writes it */
#define NAME_BYTES_MAX 512              /* a longer name is compared as it is spelt */

/* The members whose strings are kept. Here and in `secrets`, each name stands between spaces, and
 * one that begins with '_' matches as a suffix. */
static const char harmless_texts[] =
    /* the model */
    " id object owned_by root parent aliases tags model model_path model_alias served_model_name"
    " model_type model_ftype model_impl architectures revision weight_version quantization"
    " speculative_draft_model_path input_modalities output_modalities"
    /* entries of llama.cpp's and vLLM's lists of models */
    " name type format family families capabilities parameter_size quantization_level ftype"
    " organization source"
    /* its tokenizer and templates */
    " tokenizer tokenizer_path tokenizer_class bos_token eos_token pad_token unk_token"
    " chat_template chat_template_tool_use media_marker samplers"
    /* the engine */
    " version build_info frontend status host device dtype log_level timestamp disagg_mode task"
    /* settings whose value is one of a few fixed words */
    " _algorithm _backend _dtype _format _method _mode _parser _policy _strategy ";

/* Under these names, numbers, objects and arrays are redacted too. For example, vLLM's key for
 * watermarks is a number. */
static const char secrets[] = " key keys secret password credentials _key _keys _secret _password ";

static bool is_listed(const char *list, struct gv_slice name)
{
    uint8_t room[NAME_BYTES_MAX];
    if (name.len <= sizeof room) {
        name = gv_slice_of(room, gv_escape_decode(name, room));
    }
    for (const char *at = list + 1; *at != '\0';) {
        size_t len = strcspn(at, " ");
        bool can_fit = *at == '_' ? name.len > len : name.len == len;
        if (can_fit && memcmp(name.data + name.len - len, at, len) == 0) {
            return true;
        }
        at += len + 1;
    }
    return false;
}

/* The path of a model may be a URL with a password or a signature. `text` has its quotes. */
static bool is_url_with_credentials(struct gv_slice text)
{
    const uint8_t *colon = gv_escape_find(text, ":");
    bool is_url = colon != NULL &&
                  gv_escape_find(gv_slice_of(text.data, (size_t)(colon - text.data)), " ") == NULL;
    return is_url && (gv_escape_find(text, "@") != NULL || gv_escape_find(text, "?") != NULL);
}

/* Must the value of the member `name` be hidden? `value` is valid JSON without leading space. */
static bool is_redacted(struct gv_slice name, struct gv_slice value, uint32_t depth)
{
    switch (value.data[0]) {
    case 't':
    case 'f':
    case 'n':
        return false;
    case '"':
        return value.len > 2 &&
               (!is_listed(harmless_texts, name) || is_url_with_credentials(value));
    case '{':
    case '[':
        return is_listed(secrets, name) || depth == GV_DESCRIPTION_DEPTH_MAX;
    default:
        return is_listed(secrets, name);
    }
}

/* Append `value` with its secrets redacted. Array items are judged by the name of their array. A
 * member named "value" is judged by the name of its parent, because it may be a harmless status or
 * a secret environment variable. */
static enum gv_err append_value(struct gv_slice name, struct gv_slice value, uint32_t depth,
                                struct gv_buf *out)
{
    if (is_redacted(name, value, depth)) {
        return gv_buf_append_text(out, REDACTED);
    }
    bool is_object = value.data[0] == '{';
    if (!is_object && value.data[0] != '[') {
        return gv_buf_append(out, value);
    }
    enum gv_err err = gv_buf_append_text(out, is_object ? "{" : "[");
    const char *comma = "";
    struct gv_slice member = name;
    struct gv_slice item;
    while (err == GV_OK && (is_object ? gv_splice_next_member(&value, &member, &item)
                                      : gv_splice_next(&value, &item))) {
        err = is_object ? gv_buf_append_format(out, "%s\"%.*s\":", comma, (int)member.len,
                                               (const char *)member.data)
                        : gv_buf_append_text(out, comma);
        struct gv_slice judged_by = gv_escape_equals(member, "value") ? name : member;
        err = err == GV_OK ? append_value(judged_by, item, depth + 1, out) : err;
        comma = ",";
    }
    return err == GV_OK ? gv_buf_append_text(out, is_object ? "}" : "]") : err;
}

enum gv_err gv_description_filter(struct gv_slice json, struct gv_buf *out)
{
    if (json.len == 0 || gv_splice_error(json) != SIZE_MAX) {
        return GV_EINVAL;
    }
    return append_value(gv_slice_text(""), gv_splice_trim(json), 0, out);
}

enum gv_err gv_description_answer(uint16_t *status, struct gv_slice body, struct gv_buf *out)
{
    unsigned given = *status;
    bool is_success = given / 100 == 2;
    enum gv_err err = is_success ? gv_description_filter(body, out) : GV_EINVAL;
    if (err != GV_EINVAL) {
        return err;
    }
    *status = is_success ? 502 : *status;
    /* Error no_description (502, or the engine's): An engine has responded to a request such as
     * `/get_server_info` with an error, whose text may have secrets and is withheld. The body has
     * OpenAI's form. Remedy: Ask the engine itself. */
    return gv_buf_append_format(
        out,
        "{\"error\":{\"message\":\"the engine responded with status %u and no description; its "
        "text may have secrets, so ask the engine "
        "itself\",\"type\":\"server_error\",\"code\":\"no_description\",\"param\":null}}",
        given);
}
