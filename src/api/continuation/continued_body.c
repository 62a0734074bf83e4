/* continued_body.c - see continued_body.h. */
#include "grapevine/api/continued_body.h"

#include "grapevine/base/assert.h"
#include "grapevine/http/splice.h"
#include <inttypes.h>
#include <stdio.h>

#define OPTIONS_BYTES      (1024u * 1024)
#define DEFAULT_COMPLETION 16u  /* tokens, of vLLM and SGLang, when the request names no limit */
#define DEFAULT_GENERATE   128u /* the same of SGLang's /generate */
#define MESSAGE_BYTES      96u  /* of a message, without its texts */
#define FIELDS_MAX         8u
#define NUMBER_BYTES       24u

/* ---- what cannot be continued ---- */

/* A member that makes the answer one that cannot be continued, unless it has a harmless value. */
struct obstacle {
    const char *name;
    const char *harmless; /* beside null; "": none */
    enum gv_cut_reason reason;
};

static const struct obstacle obstacles[] = {
    {"best_of", "1", GV_CUT_SAMPLES},
    {"n", "1", GV_CUT_SAMPLES},
    {"n_cmpl", "1", GV_CUT_SAMPLES},
    {"use_beam_search", "false", GV_CUT_SAMPLES},
    {"logprobs", "false", GV_CUT_LOGPROBS},
    {"top_logprobs", "0", GV_CUT_LOGPROBS},
    {"prompt_logprobs", "", GV_CUT_LOGPROBS},
    {"n_probs", "0", GV_CUT_LOGPROBS},
    {"return_token_ids", "false", GV_CUT_LOGPROBS},
    {"return_logprob", "false", GV_CUT_LOGPROBS},
    {"guided_json", "", GV_CUT_STRUCTURED},
    {"guided_regex", "", GV_CUT_STRUCTURED},
    {"guided_choice", "", GV_CUT_STRUCTURED},
    {"guided_grammar", "", GV_CUT_STRUCTURED},
    {"guided_json_object", "false", GV_CUT_STRUCTURED},
    {"structured_outputs", "", GV_CUT_STRUCTURED},
    {"structural_tag", "", GV_CUT_STRUCTURED},
    {"json_schema", "", GV_CUT_STRUCTURED},
    {"regex", "", GV_CUT_STRUCTURED},
    {"ebnf", "", GV_CUT_STRUCTURED},
    {"grammar", "\"\"", GV_CUT_STRUCTURED},
    {"truncate_prompt_tokens", "", GV_CUT_PROMPT},
    {"echo", "false", GV_CUT_PROMPT},
    {"suffix", "\"\"", GV_CUT_PROMPT},
    {"prompt_embeds", "", GV_CUT_PROMPT},
    {"input_embeds", "", GV_CUT_PROMPT},
};
#define OBSTACLE_COUNT (sizeof obstacles / sizeof obstacles[0])

/* Members that are changed, or read in another way. */
static const char *const others[] = {
    "continue_final_message",
    "add_generation_prompt",
    "max_tokens",
    "max_completion_tokens",
    "n_predict",
    "min_tokens",
    "stream_options",
    "response_format",
    "tool_choice",
    "sampling_params",
};
#define OTHER_COUNT (sizeof others / sizeof others[0])

/* The member `name` of an object, unless it is null. */
static bool find(struct gv_slice object, const char *name, struct gv_slice *value)
{
    return gv_splice_find(object, name, value) && !gv_slice_is(*value, "null");
}

static enum gv_cut_reason find_obstacle(struct gv_slice object)
{
    struct gv_slice value;
    for (size_t i = 0; i < OBSTACLE_COUNT; i++) {
        if (find(object, obstacles[i].name, &value) && !gv_slice_is(value, obstacles[i].harmless)) {
            return obstacles[i].reason;
        }
    }
    return GV_CUT_NONE;
}

/* Is the form of the answer prescribed? */
static bool is_structured(struct gv_slice options)
{
    struct gv_slice format;
    struct gv_slice type;
    struct gv_slice choice;
    bool has_format = find(options, "response_format", &format) &&
                      !(find(format, "type", &type) && gv_slice_is(type, "\"text\""));
    bool has_tool = find(options, "tool_choice", &choice) && !gv_slice_is(choice, "\"auto\"") &&
                    !gv_slice_is(choice, "\"none\"");
    return has_format || has_tool;
}

static enum gv_cut_reason judge(struct gv_slice options)
{
    struct gv_slice sampling;
    enum gv_cut_reason reason = find_obstacle(options);
    if (reason == GV_CUT_NONE && find(options, "sampling_params", &sampling)) {
        reason = find_obstacle(sampling);
    }
    return reason == GV_CUT_NONE && is_structured(options) ? GV_CUT_STRUCTURED : reason;
}

/* ---- the parts ---- */

/* Append the members of the object `more` to the object `options`. */
static enum gv_err join(struct gv_buf *options, struct gv_slice more)
{
    struct gv_slice rest = more;
    struct gv_slice name;
    struct gv_slice value;
    if (!gv_splice_next_member(&rest, &name, &value)) {
        return GV_OK; /* it has none */
    }
    options->len -= 1; /* the closing brace */
    enum gv_err err = options->len > 1 ? gv_buf_append_text(options, ",") : GV_OK;
    return err == GV_OK ? gv_buf_append(options, gv_slice_of(more.data + 1, more.len - 1)) : err;
}

enum gv_cut_reason gv_continued_body_init(struct gv_continued_body *continued, enum gv_api api,
                                          struct gv_buf *body, struct gv_slice options)
{
    const char *names[OBSTACLE_COUNT + OTHER_COUNT];
    for (size_t i = 0; i < OBSTACLE_COUNT; i++) {
        names[i] = obstacles[i].name;
    }
    memcpy(names + OBSTACLE_COUNT, others, sizeof others);
    *continued = (struct gv_continued_body){.api = api, .base = *body};
    gv_buf_init(body, body->kind, body->max_bytes);
    gv_buf_init(&continued->options, GV_MEM_BUFFER, OPTIONS_BYTES);
    enum gv_err err = gv_splice_take(&continued->base, names, sizeof names / sizeof names[0],
                                     &continued->options);
    if (err == GV_OK && options.len > 0) {
        err = join(&continued->options, options);
    }
    if (err != GV_OK) {
        return err == GV_ENOMEM ? GV_CUT_MEMORY : GV_CUT_SIZE;
    }
    struct gv_slice value;
    continued->is_prefilled =
        find(gv_buf_slice(&continued->options), "continue_final_message", &value) &&
        gv_slice_is(value, "true");
    return judge(gv_buf_slice(&continued->options));
}

void gv_continued_body_deinit(struct gv_continued_body *continued)
{
    gv_buf_deinit(&continued->base);
    gv_buf_deinit(&continued->options);
}

bool gv_continued_body_wants_usage(const struct gv_continued_body *continued)
{
    struct gv_slice stream_options;
    struct gv_slice value;
    return find(gv_buf_slice(&continued->options), "stream_options", &stream_options) &&
           find(stream_options, "include_usage", &value) && gv_slice_is(value, "true");
}

/* Is there text to continue? Without it a chat is asked as the client did: templates render an
 * empty message in different ways. */
static bool has_text(const struct gv_continued_body *continued,
                     const struct gv_transcript *transcript)
{
    return continued->is_prefilled || transcript->solid_bytes > 0 || transcript->reasoning.len > 0;
}

/* ---- limits on tokens ---- */

static uint64_t number(struct gv_slice object, const char *name, uint64_t missing)
{
    struct gv_slice value;
    uint64_t number = 0;
    return find(object, name, &value) && gv_slice_to_u64(value, &number) ? number : missing;
}

/* The names of the limit on a chat or a completion; the first that is set counts. */
static const char *const max_names[] = {"max_completion_tokens", "max_tokens", "n_predict"};
#define MAX_NAME_COUNT (sizeof max_names / sizeof max_names[0])

/* The most tokens that the answer may have, which has `made`; UINT64_MAX: there is no limit. A
 * default that the answer has already passed is not that of its engine. */
static uint64_t max_tokens_of(const struct gv_continued_body *continued, uint64_t made)
{
    struct gv_slice options = gv_buf_slice(&continued->options);
    struct gv_slice value;
    if (continued->api == GV_API_GENERATE) {
        struct gv_slice sampling;
        if (find(options, "sampling_params", &sampling) &&
            gv_splice_find(sampling, "max_new_tokens", &value)) {
            return number(sampling, "max_new_tokens", UINT64_MAX);
        }
        return made <= DEFAULT_GENERATE ? DEFAULT_GENERATE : UINT64_MAX;
    }
    for (size_t i = 0; i < MAX_NAME_COUNT; i++) {
        if (find(options, max_names[i], &value)) {
            return number(options, max_names[i], UINT64_MAX);
        }
    }
    bool is_default = continued->api == GV_API_COMPLETIONS && !continued->has_no_default_limit &&
                      !gv_splice_find(options, "max_tokens", &value);
    return is_default && made <= DEFAULT_COMPLETION ? DEFAULT_COMPLETION : UINT64_MAX;
}

bool gv_continued_body_needs_count(const struct gv_continued_body *continued)
{
    return continued->api != GV_API_CHAT || max_tokens_of(continued, 0) != UINT64_MAX ||
           gv_continued_body_wants_usage(continued);
}

bool gv_continued_body_is_exhausted(const struct gv_continued_body *continued,
                                    const struct gv_transcript *transcript)
{
    return transcript->total_tokens + transcript->pending_tokens >=
           max_tokens_of(continued, transcript->total_tokens);
}

/* The members to set, and the memory of their numbers. */
struct fields {
    struct gv_splice_field fields[FIELDS_MAX];
    size_t count;
    char numbers[FIELDS_MAX][NUMBER_BYTES];
};

static void set(struct fields *fields, const char *name, struct gv_slice value)
{
    GV_ASSERT(fields->count < FIELDS_MAX);
    fields->fields[fields->count++] = (struct gv_splice_field){name, value};
}

static void set_number(struct fields *fields, const char *name, uint64_t value)
{
    char *text = fields->numbers[fields->count];
    snprintf(text, NUMBER_BYTES, "%" PRIu64, value);
    set(fields, name, gv_slice_text(text));
}

/* Set the limit `name` to the tokens that are `left`, unless there is no limit. */
static void set_most(struct fields *fields, const char *name, uint64_t left)
{
    if (left != UINT64_MAX) {
        set_number(fields, name, left);
    }
}

/* Take `made` off the minimum `name`, if the client has set it in `object`. */
static void set_least(struct fields *fields, struct gv_slice object, const char *name,
                      uint64_t made)
{
    uint64_t least = number(object, name, 0);
    if (least > 0) {
        set_number(fields, name, least > made ? least - made : 0);
    }
}

/* The options with all that changes. */
static enum gv_err write_options(const struct gv_continued_body *continued,
                                 const struct gv_transcript *transcript, bool is_over,
                                 struct gv_buf *out)
{
    struct gv_slice options = gv_buf_slice(&continued->options);
    uint64_t max_tokens = max_tokens_of(continued, transcript->total_tokens);
    uint64_t made = is_over ? UINT64_MAX : transcript->solid_tokens;
    uint64_t left = max_tokens <= made         ? 1
                    : max_tokens == UINT64_MAX ? UINT64_MAX
                                               : max_tokens - made;
    struct fields fields = {.count = 0};
    struct gv_slice value;
    if (continued->api != GV_API_GENERATE) {
        for (size_t i = 0; i < MAX_NAME_COUNT; i++) {
            set_most(&fields, max_names[i],
                     find(options, max_names[i], &value) ? left : UINT64_MAX);
        }
        if (fields.count == 0) {
            set_most(&fields, "max_tokens", left);
        }
        set_least(&fields, options, "min_tokens", made);
        if (continued->api == GV_API_CHAT && has_text(continued, transcript)) {
            set(&fields, "continue_final_message", gv_slice_text("true"));
            set(&fields, "add_generation_prompt", gv_slice_text("false"));
        }
        return gv_splice(options, fields.fields, fields.count, out);
    }
    struct gv_buf sampling;
    struct gv_slice given = gv_slice_text("{}");
    gv_buf_init(&sampling, GV_MEM_BUFFER, OPTIONS_BYTES);
    (void)find(options, "sampling_params", &given);
    set_most(&fields, "max_new_tokens", left);
    set_least(&fields, given, "min_new_tokens", made);
    enum gv_err err = gv_splice(given, fields.fields, fields.count, &sampling);
    if (err == GV_OK) {
        struct gv_splice_field field = {"sampling_params", gv_buf_slice(&sampling)};
        err = gv_splice(options, &field, 1, out);
    }
    gv_buf_deinit(&sampling);
    return err;
}

/* ---- the prompt ---- */

/* Where the answer is put into the prompt, and what is around it. */
struct insertion {
    const uint8_t *at; /* in the base */
    const char *before;
    struct gv_slice text;
    const char *after;
};

static const uint8_t *end_inside(struct gv_slice value)
{
    return value.data + value.len - 1; /* before the closing quote or bracket */
}

/* Append to the text `value`, or to the only text of an array. */
static bool extend_text(struct gv_slice value, struct insertion *insertion)
{
    struct gv_slice first = value;
    struct gv_slice second;
    if (value.data[0] == '[' &&
        (!gv_splice_next(&value, &first) || gv_splice_next(&value, &second))) {
        return false;
    }
    insertion->at = end_inside(first);
    return first.data[0] == '"';
}

static bool extend_chat(const struct gv_continued_body *continued, struct gv_slice messages,
                        struct insertion *insertion)
{
    struct gv_slice last = {NULL, 0};
    struct gv_slice content;
    if (!continued->is_prefilled) {
        insertion->at = end_inside(messages);
        insertion->before = ",{\"role\":\"assistant\",\"content\":\"";
        insertion->after = "\"}";
        return true;
    }
    while (gv_splice_next(&messages, &last)) {
    }
    if (last.len == 0 || !find(last, "content", &content) || content.data[0] != '"') {
        return false;
    }
    insertion->at = end_inside(content);
    return true;
}

/* false: nothing can be appended to this prompt. */
static bool find_place(const struct gv_continued_body *continued,
                       const struct gv_transcript *transcript, struct insertion *insertion)
{
    struct gv_slice base = gv_buf_slice(&continued->base);
    struct gv_slice value;
    if (continued->api == GV_API_CHAT && !has_text(continued, transcript)) {
        insertion->at = base.data + base.len;
        return true;
    }
    if (continued->api == GV_API_CHAT) {
        return !(continued->is_prefilled && transcript->reasoning.len > 0) &&
               find(base, "messages", &value) && extend_chat(continued, value, insertion);
    }
    if (continued->api == GV_API_COMPLETIONS) {
        return find(base, "prompt", &value) && extend_text(value, insertion);
    }
    if (!find(base, "input_ids", &value)) {
        return find(base, "text", &value) && value.data[0] == '"' && extend_text(value, insertion);
    }
    insertion->at = end_inside(value);
    insertion->before = transcript->ids.len > 0 ? "," : "";
    insertion->text = gv_buf_slice(&transcript->ids);
    return value.data[0] == '[' && value.len > 2 && value.data[1] != '[';
}

/* The base is an object, as gv_splice_take() has found. */
static struct gv_slice behind_brace(struct gv_slice base)
{
    const uint8_t *brace = memchr(base.data, '{', base.len);
    GV_ASSERT(brace != NULL);
    return gv_slice_of(brace + 1, base.len - (size_t)(brace + 1 - base.data));
}

enum gv_err gv_continued_body_write(const struct gv_continued_body *continued,
                                    const struct gv_transcript *transcript, bool is_over,
                                    struct gv_buf *out)
{
    struct gv_slice text = gv_buf_slice(&transcript->text);
    struct insertion insertion = {
        .before = "",
        .text = gv_slice_of(text.data, transcript->solid_bytes),
        .after = "",
    };
    if (!find_place(continued, transcript, &insertion)) {
        return GV_EINVAL;
    }
    struct gv_slice rest = behind_brace(gv_buf_slice(&continued->base));
    enum gv_err err = write_options(continued, transcript, is_over, out);
    if (err == GV_OK) {
        out->len -= 1; /* the closing brace */
        err = out->len > 1 ? gv_buf_append_text(out, ",") : GV_OK;
    }
    /* Engines and their versions know the reasoning of a message by one name or the other. */
    struct gv_slice reasoning = gv_buf_slice(&transcript->reasoning);
    if (err == GV_OK) {
        err = gv_buf_fit(out, rest.len + insertion.text.len + 2 * reasoning.len + MESSAGE_BYTES +
                                  GV_PROMPT_SPARE_BYTES);
    }
    const struct gv_slice parts[] = {
        gv_slice_of(rest.data, (size_t)(insertion.at - rest.data)),
        gv_slice_text(insertion.before),
        insertion.text,
        gv_slice_text(reasoning.len > 0 ? "\",\"reasoning_content\":\"" : ""),
        reasoning,
        gv_slice_text(reasoning.len > 0 ? "\",\"reasoning\":\"" : ""),
        reasoning,
        gv_slice_text(insertion.after),
        gv_slice_of(insertion.at, (size_t)(rest.data + rest.len - insertion.at)),
    };
    for (size_t i = 0; i < sizeof parts / sizeof parts[0] && err == GV_OK; i++) {
        err = gv_buf_append(out, parts[i]);
    }
    return err;
}
