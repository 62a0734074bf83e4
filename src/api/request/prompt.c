/*
 * prompt.c - builds the canonical prompt in one pass over the JSON body.
 *
 * Pieces are written in the order of the body. Most clients send fields that come first in the
 * canonical prompt behind the messages, such as the tools. They are inserted at the end of the pass
 * by moving the text behind them, which is cheaper than a second pass.
 */
#include "grapevine/api/prompt.h"
#include "api/request/canonical.h"
#include "api/request/json.h"
#include "api/request/media.h"
#include "api/request/message.h"
#include "api/request/refusal.h"
#include "grapevine/api/steering.h"
#include "grapevine/base/assert.h"
#include "grapevine/http/escape.h"

/* The fields that come before everything else in the canonical prompt, in this order. Each changes
 * the tokens at the start of the prompt, or the part of the KV cache that the engine looks in. */
enum leading {
    LEADING_LORA = 0,
    LEADING_SALT,
    LEADING_EXTRA_KEY,
    LEADING_EFFORT,
    LEADING_THINKING,
    LEADING_TEMPLATE,
    LEADING_TEMPLATE_ARGS,
    LEADING_DOCUMENTS,
    LEADING_SPECIAL_TOKENS,
    LEADING_TRUNCATION,
    LEADING_MEDIA_ARGS,
    LEADING_TOOLS,
    LEADING_FUNCTIONS,
    LEADING_COUNT
};

struct gv_prompt_reader {
    struct gv_json *json;                     /* owned */
    const uint8_t *padded;                    /* the body that has padding behind it; NULL: none */
    uint8_t model[GV_PROMPT_MODEL_BYTES_MAX]; /* a model name whose escapes were decoded */
    char detail[GV_PROMPT_DETAIL_BYTES];
};

/* The state of one gv_prompt_read(). */
struct reading {
    enum gv_api api;
    struct gv_prompt_reader *reader;
    enum gv_problem problem;
    struct gv_slice model;                  /* raw, in the text of the JSON parser */
    struct gv_slice previous;               /* the same */
    struct gv_slice leading[LEADING_COUNT]; /* raw JSON values; empty when absent */
    bool stream;
    bool logprobs;
    bool several_answers;
    bool has_router_fields;
    bool may_steer;
    uint32_t n;          /* number of requested completions */
    uint32_t item_count; /* prompts in a batch; 0: not a batch */
    uint32_t max_tokens;
    struct gv_messages messages; /* with the canonical prompt */
    struct gv_slice prompt;      /* of a batch the longest one */
    size_t prompt_bytes;         /* of its normal form */
    uint32_t prompt_index;       /* in the batch */
    enum gv_tag prompt_tag;
    struct gv_slice media[GV_MEDIA_COUNT]; /* beside the prompt; raw, for all prompts of a batch */
};

/* Sets of APIs. */
#define ON(api)      (1u << (api))
#define ON_ANY       ((1u << GV_API_COUNT) - 1)
#define ON_CHAT      ON(GV_API_CHAT)
#define ON_GENERATE  ON(GV_API_GENERATE)
#define ON_RESPONSES ON(GV_API_RESPONSES)
#define ON_MESSAGES  ON(GV_API_MESSAGES)
#define ON_OTHER     ON(GV_API_OTHER)
#define ON_OPENAI    (ON_CHAT | ON(GV_API_COMPLETIONS))
#define ON_TEXT      (ON_OPENAI | ON_GENERATE)
#define ON_DIALOG    (ON_CHAT | ON_RESPONSES | ON_MESSAGES | ON_OTHER)

/* Refuse a value by which the router cannot route. `what` is the place of the value. */
static enum gv_err refuse(struct reading *reading, const char *what, enum gv_json_kind kind,
                          struct gv_slice raw, const char *wanted)
{
    gv_refusal_value(reading->reader->detail, what, kind, raw, wanted);
    reading->problem = GV_PROBLEM_BAD_FIELD;
    return GV_EINVAL;
}

/* Engines take a number or a word for a boolean, too. Other values are theirs to refuse. */
static enum gv_err read_flag(struct gv_json_value *value, bool *flag)
{
    static const char *const yes[] = {"true", "1", "1.0", "t", "yes", "y", "on"};
    if (gv_json_kind(value) == GV_JSON_BOOL) {
        return gv_json_bool(value, flag);
    }
    struct gv_slice raw;
    enum gv_err err = gv_message_value(value, &raw);
    *flag = false;
    for (size_t i = 0; i < sizeof yes / sizeof yes[0] && err == GV_OK; i++) {
        *flag = *flag || gv_slice_equal_nocase(raw, gv_slice_text(yes[i]));
    }
    return err;
}

/* Read a count. Engines also take 3.0 and "3". Other values give 0; the engine reports the error.
 */
static enum gv_err read_count(struct gv_json_value *value, uint32_t *count)
{
    struct gv_slice raw;
    uint64_t number = 0;
    enum gv_err err = gv_message_value(value, &raw);
    *count = 0;
    if (err != GV_OK || raw.len == 0) {
        return err;
    }
    const uint8_t *point = memchr(raw.data, '.', raw.len);
    size_t len = point == NULL ? raw.len : (size_t)(point - raw.data);
    size_t zeros = len < raw.len ? len + 1 : len;
    while (zeros < raw.len && raw.data[zeros] == '0') {
        zeros += 1;
    }
    if (zeros == raw.len && gv_slice_to_u64(gv_slice_of(raw.data, len), &number)) {
        *count = number > UINT32_MAX ? UINT32_MAX : (uint32_t)number;
    }
    return GV_OK;
}

static enum gv_tag tag_of(enum gv_json_kind kind)
{
    return kind == GV_JSON_STRING ? GV_TAG_PROMPT : GV_TAG_TOKENS;
}

/* A prompt of a batch: a string or an array of token ids; for embeddings also an object with a text
 * or an image. Only the longest prompt is used for routing. */
static enum gv_err on_prompt(void *owner, struct gv_json_value *value)
{
    struct reading *reading = owner;
    enum gv_json_kind kind = gv_json_kind(value);
    struct gv_slice raw;
    enum gv_err err = gv_message_value(value, &raw);
    if (err != GV_OK) {
        return err;
    }
    uint32_t index = reading->item_count++;
    size_t bytes = gv_canonical_bytes(tag_of(kind), raw);
    if (reading->prompt.data == NULL || bytes > reading->prompt_bytes) {
        reading->prompt = raw;
        reading->prompt_bytes = bytes;
        reading->prompt_index = index;
        reading->prompt_tag = tag_of(kind);
    }
    return GV_OK;
}

/* One prompt or a batch: string, [token...], [string...] or [[token...]...]. Any other value is
 * left to the engine to judge. */
static enum gv_err read_prompt(struct reading *reading, struct gv_json_value *value)
{
    enum gv_json_kind kind = gv_json_kind(value);
    if (kind == GV_JSON_NULL) {
        return GV_OK; /* clients send "text": null together with "input_ids" */
    }
    reading->prompt = gv_slice_of(NULL, 0);
    reading->item_count = 0;
    if (kind == GV_JSON_ARRAY && gv_json_first_kind(value) != GV_JSON_NUMBER) {
        return gv_json_items(value, on_prompt, reading);
    }
    reading->prompt_tag = tag_of(kind);
    return gv_message_value(value, &reading->prompt);
}

/* "logprobs" is a boolean or a number, "return_logprob" a boolean or one for each prompt. */
static enum gv_err read_logprobs(struct reading *reading, struct gv_json_value *value)
{
    struct gv_slice raw;
    enum gv_err err = gv_message_value(value, &raw);
    if (err == GV_OK) {
        reading->logprobs = raw.data != NULL && !gv_slice_is(raw, "false");
    }
    return err;
}

static enum gv_err on_sampling_member(void *owner, struct gv_slice name,
                                      struct gv_json_value *value)
{
    struct reading *reading = owner;
    if (gv_slice_is(name, "max_new_tokens")) {
        return read_count(value, &reading->max_tokens);
    }
    if (gv_slice_is(name, "n")) {
        uint32_t n;
        enum gv_err err = read_count(value, &n);
        reading->several_answers |= n > 1;
        return err;
    }
    return GV_OK;
}

/* "sampling_params" is an object, or a list with one for each prompt of a batch. */
static enum gv_err on_sampling(void *owner, struct gv_json_value *value)
{
    return gv_json_kind(value) == GV_JSON_OBJECT ? gv_json_members(value, on_sampling_member, owner)
                                                 : GV_OK;
}

/* "reasoning": {"effort": "high", "enabled": true}. SGLang takes two names for each, and turns the
 * second one into an argument of the chat template. */
static enum gv_err on_effort_member(void *owner, struct gv_slice name, struct gv_json_value *value)
{
    struct reading *reading = owner;
    if (gv_slice_is(name, "effort") || gv_slice_is(name, "reasoning_effort")) {
        return gv_message_value(value, &reading->leading[LEADING_EFFORT]);
    }
    if (gv_slice_is(name, "enabled") || gv_slice_is(name, "enable")) {
        return gv_message_value(value, &reading->leading[LEADING_THINKING]);
    }
    return GV_OK;
}

/* The top-level members that routing uses. */
enum field {
    FIELD_NONE = 0,
    FIELD_MODEL,
    FIELD_STREAM,
    FIELD_MESSAGES,
    FIELD_INPUT,    /* messages, or the text of one */
    FIELD_SYSTEM,   /* a system prompt beside the messages */
    FIELD_EFFORT,   /* an object that has the reasoning effort */
    FIELD_PREVIOUS, /* see gv_prompt.previous */
    FIELD_PROMPT,
    FIELD_N,
    FIELD_MAX_TOKENS,
    FIELD_SAMPLING,
    FIELD_LOGPROBS,
    FIELD_ROUTER, /* see gv_prompt.has_router_fields */
    FIELD_IMAGES, /* this and the next two are beside a plain prompt */
    FIELD_AUDIO,
    FIELD_VIDEO,
    FIELD_LEADING /* the first of the leading fields: FIELD_LEADING + enum leading */
};

static const struct {
    struct gv_slice name;
    unsigned endpoints;
    int field;
} fields[] = {
    {GV_SLICE("model"), ON_ANY, FIELD_MODEL},
    {GV_SLICE("stream"), ON_TEXT | ON_DIALOG, FIELD_STREAM},
    {GV_SLICE("messages"), ON_CHAT | ON_MESSAGES | ON_OTHER, FIELD_MESSAGES},
    {GV_SLICE("input"), ON_RESPONSES, FIELD_INPUT},
    {GV_SLICE("system"), ON_MESSAGES | ON_OTHER, FIELD_SYSTEM},
    {GV_SLICE("instructions"), ON_RESPONSES | ON_OTHER, FIELD_SYSTEM},
    {GV_SLICE("previous_response_id"), ON_RESPONSES, FIELD_PREVIOUS},
    {GV_SLICE("prompt"), ON(GV_API_COMPLETIONS) | ON_OTHER, FIELD_PROMPT},
    {GV_SLICE("text"), ON_GENERATE | ON(GV_API_CLASSIFY) | ON_OTHER, FIELD_PROMPT},
    {GV_SLICE("input_ids"), ON_GENERATE | ON_CHAT | ON(GV_API_CLASSIFY) | ON_OTHER, FIELD_PROMPT},
    {GV_SLICE("input"), ON(GV_API_EMBEDDINGS) | ON(GV_API_CLASSIFY) | ON_OTHER, FIELD_PROMPT},
    {GV_SLICE("query"), ON(GV_API_RERANK) | ON_OTHER, FIELD_PROMPT},
    {GV_SLICE("queries"), ON_OTHER, FIELD_PROMPT}, /* this and the next two: scores */
    {GV_SLICE("text_1"), ON_OTHER, FIELD_PROMPT},
    {GV_SLICE("data_1"), ON_OTHER, FIELD_PROMPT},
    {GV_SLICE("texts"), ON_OTHER, FIELD_PROMPT},   /* /v2/embed */
    {GV_SLICE("content"), ON_OTHER, FIELD_PROMPT}, /* /tokenize of llama.cpp */
    {GV_SLICE("tokens"), ON_OTHER, FIELD_PROMPT},  /* /detokenize */
    {GV_SLICE("n"), ON_OPENAI, FIELD_N},
    {GV_SLICE("max_tokens"), ON_OPENAI | ON_MESSAGES, FIELD_MAX_TOKENS},
    {GV_SLICE("max_completion_tokens"), ON_OPENAI, FIELD_MAX_TOKENS},
    {GV_SLICE("max_output_tokens"), ON_RESPONSES, FIELD_MAX_TOKENS},
    {GV_SLICE("n_predict"), ON(GV_API_COMPLETIONS), FIELD_MAX_TOKENS},
    {GV_SLICE("sampling_params"), ON_TEXT, FIELD_SAMPLING},
    {GV_SLICE("logprobs"), ON_OPENAI, FIELD_LOGPROBS},
    {GV_SLICE("return_logprob"), ON_TEXT, FIELD_LOGPROBS},
    {GV_SLICE("rid"), ON_ANY, FIELD_ROUTER},
    {GV_SLICE("data_parallel_rank"), ON_ANY, FIELD_ROUTER},
    {GV_SLICE("routed_dp_rank"), ON_ANY, FIELD_ROUTER},
    {GV_SLICE("disagg_prefill_dp_rank"), ON_ANY, FIELD_ROUTER},
    {GV_SLICE("bootstrap_host"), ON_ANY, FIELD_ROUTER},
    {GV_SLICE("bootstrap_port"), ON_ANY, FIELD_ROUTER},
    {GV_SLICE("bootstrap_room"), ON_ANY, FIELD_ROUTER},
    {GV_SLICE("lora_path"), ON_ANY, FIELD_LEADING + LEADING_LORA},
    {GV_SLICE("cache_salt"), ON_ANY, FIELD_LEADING + LEADING_SALT},
    {GV_SLICE("extra_key"), ON_TEXT | ON_RESPONSES, FIELD_LEADING + LEADING_EXTRA_KEY},
    {GV_SLICE("reasoning_effort"), ON_CHAT | ON_OTHER, FIELD_LEADING + LEADING_EFFORT},
    {GV_SLICE("reasoning"), ON_CHAT | ON_RESPONSES, FIELD_EFFORT},
    {GV_SLICE("output_config"), ON_MESSAGES, FIELD_EFFORT},
    {GV_SLICE("chat_template"), ON_CHAT | ON_OTHER, FIELD_LEADING + LEADING_TEMPLATE},
    {GV_SLICE("chat_template_kwargs"), ON_DIALOG, FIELD_LEADING + LEADING_TEMPLATE_ARGS},
    {GV_SLICE("documents"), ON_CHAT, FIELD_LEADING + LEADING_DOCUMENTS},
    {GV_SLICE("add_special_tokens"), ON_OPENAI, FIELD_LEADING + LEADING_SPECIAL_TOKENS},
    {GV_SLICE("truncate_prompt_tokens"), ON_OPENAI, FIELD_LEADING + LEADING_TRUNCATION},
    {GV_SLICE("mm_processor_kwargs"), ON_OPENAI, FIELD_LEADING + LEADING_MEDIA_ARGS},
    {GV_SLICE("tools"), ON_DIALOG, FIELD_LEADING + LEADING_TOOLS},
    {GV_SLICE("functions"), ON_CHAT, FIELD_LEADING + LEADING_FUNCTIONS},
    {GV_SLICE("image_data"), ON_GENERATE, FIELD_IMAGES},
    {GV_SLICE("audio_data"), ON_GENERATE, FIELD_AUDIO},
    {GV_SLICE("video_data"), ON_GENERATE, FIELD_VIDEO},
};

static int field_of(struct gv_slice name, enum gv_api api)
{
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        if ((fields[i].endpoints & ON(api)) != 0 && gv_slice_equal(name, fields[i].name)) {
            return fields[i].field;
        }
    }
    return FIELD_NONE;
}

static enum gv_err read_model(struct reading *reading, struct gv_json_value *value)
{
    enum gv_json_kind kind = gv_json_kind(value);
    struct gv_slice raw;
    enum gv_err err = gv_message_value(value, &raw);
    if (err == GV_OK && kind != GV_JSON_STRING && kind != GV_JSON_NULL) {
        if (reading->api == GV_API_OTHER) {
            return GV_OK; /* whatever it means there */
        }
        return refuse(reading, "\"model\"", kind, raw, "a string");
    }
    reading->model = raw;
    return err;
}

static enum gv_err on_member(void *owner, struct gv_slice name, struct gv_json_value *value)
{
    struct reading *reading = owner;
    int field = field_of(name, reading->api);
    reading->may_steer = reading->may_steer || gv_steering_concerns(name);
    if (field == FIELD_NONE) {
        return GV_OK;
    }
    if (field >= FIELD_LEADING) {
        return gv_message_value(value, &reading->leading[field - FIELD_LEADING]);
    }
    enum gv_err err;
    switch ((enum field)field) {
    case FIELD_MODEL:
        return read_model(reading, value);
    case FIELD_STREAM:
        return read_flag(value, &reading->stream);
    case FIELD_MESSAGES:
        return gv_messages_read(&reading->messages, value);
    case FIELD_INPUT:
        return gv_messages_read_input(&reading->messages, value);
    case FIELD_SYSTEM:
        return gv_messages_read_system(&reading->messages, value);
    case FIELD_EFFORT:
        return gv_json_kind(value) == GV_JSON_OBJECT
                   ? gv_json_members(value, on_effort_member, reading)
                   : GV_OK;
    case FIELD_PREVIOUS:
        return gv_message_value(value, &reading->previous);
    case FIELD_PROMPT:
        return read_prompt(reading, value);
    case FIELD_LOGPROBS:
        return read_logprobs(reading, value);
    case FIELD_SAMPLING:
        return gv_json_kind(value) == GV_JSON_ARRAY ? gv_json_items(value, on_sampling, reading)
                                                    : on_sampling(reading, value);
    case FIELD_N:
        err = read_count(value, &reading->n);
        reading->several_answers |= reading->n > 1;
        return err;
    case FIELD_ROUTER:
        reading->has_router_fields = true;
        return GV_OK;
    case FIELD_MAX_TOKENS:
        return read_count(value, &reading->max_tokens);
    case FIELD_IMAGES:
        return gv_message_value(value, &reading->media[GV_MEDIA_IMAGE]);
    case FIELD_AUDIO:
        return gv_message_value(value, &reading->media[GV_MEDIA_AUDIO]);
    case FIELD_VIDEO:
        return gv_message_value(value, &reading->media[GV_MEDIA_VIDEO]);
    case FIELD_NONE:
    case FIELD_LEADING:
        break;
    }
    return GV_OK;
}

/* Insert the leading fields at the front, the last one first. */
static enum gv_err write_leading(struct reading *reading)
{
    static const enum gv_tag tags[LEADING_COUNT] = {
        [LEADING_LORA] = GV_TAG_LORA,
        [LEADING_SALT] = GV_TAG_SALT,
        [LEADING_EXTRA_KEY] = GV_TAG_EXTRA_KEY,
        [LEADING_EFFORT] = GV_TAG_EFFORT,
        [LEADING_THINKING] = GV_TAG_TEMPLATE_ARGS,
        [LEADING_TEMPLATE] = GV_TAG_TEMPLATE,
        [LEADING_TEMPLATE_ARGS] = GV_TAG_TEMPLATE_ARGS,
        [LEADING_DOCUMENTS] = GV_TAG_DOCUMENTS,
        [LEADING_SPECIAL_TOKENS] = GV_TAG_SPECIAL_TOKENS,
        [LEADING_TRUNCATION] = GV_TAG_TRUNCATION,
        [LEADING_MEDIA_ARGS] = GV_TAG_MEDIA_ARGS,
        [LEADING_TOOLS] = GV_TAG_TOOLS,
        [LEADING_FUNCTIONS] = GV_TAG_TOOLS,
    };
    struct gv_messages *messages = &reading->messages;
    for (int leading = LEADING_COUNT; leading-- > 0;) {
        struct gv_slice piece = reading->leading[leading];
        if (piece.data == NULL) {
            continue;
        }
        enum gv_err err = gv_canonical_insert(messages->text, 0, tags[leading], piece);
        if (err != GV_OK) {
            return err;
        }
        size_t bytes = gv_canonical_bytes(tags[leading], piece);
        messages->answer_from += bytes;
        messages->answer_to += bytes;
    }
    return GV_OK;
}

/* A plain prompt comes behind the messages, if there are any. */
static enum gv_err write_prompt(struct reading *reading)
{
    struct gv_slice media[GV_MEDIA_COUNT];
    for (uint32_t kind = 0; kind < GV_MEDIA_COUNT; kind++) {
        media[kind] = reading->item_count > 0
                          ? gv_media_of_prompt(reading->media[kind], reading->prompt_index)
                          : reading->media[kind];
    }
    return gv_media_append_prompt(reading->messages.text, reading->prompt_tag, reading->prompt,
                                  media);
}

static enum gv_err read_body(struct reading *reading, struct gv_slice body, size_t spare)
{
    struct gv_json *json = reading->reader->json;
    enum gv_err err = gv_json_read(json, body, spare, on_member, reading);
    if (err == GV_EMISMATCH) {
        reading->problem = GV_PROBLEM_BAD_FIELD;
        gv_refusal_body(reading->reader->detail, body);
        return GV_EINVAL;
    }
    if (err == GV_EINVAL && reading->problem == GV_PROBLEM_BAD_JSON) {
        gv_refusal_json(reading->reader->detail, json, body);
    }
    if (err == GV_OK) {
        err = write_prompt(reading);
    }
    return err == GV_OK ? write_leading(reading) : err;
}

enum gv_err gv_prompt_reader_new(struct gv_prompt_reader **reader)
{
    struct gv_prompt_reader *made = gv_mem_new(GV_MEM_BUFFER, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    enum gv_err err = gv_json_new(&made->json);
    if (err != GV_OK) {
        gv_mem_free(GV_MEM_BUFFER, made);
        return err;
    }
    *reader = made;
    return GV_OK;
}

void gv_prompt_reader_free(struct gv_prompt_reader *reader)
{
    if (reader != NULL) {
        gv_json_free(reader->json);
        gv_mem_free(GV_MEM_BUFFER, reader);
    }
}

void gv_prompt_reader_lend(struct gv_prompt_reader *reader, struct gv_buf *buf)
{
    uint8_t *behind;
    reader->padded = NULL;
    if (buf->len > 0 && gv_buf_fit(buf, GV_PROMPT_SPARE_BYTES) == GV_OK &&
        gv_buf_reserve(buf, GV_PROMPT_SPARE_BYTES, &behind) == GV_OK) {
        memset(behind, 0, GV_PROMPT_SPARE_BYTES);
        reader->padded = gv_buf_slice(buf).data;
    }
}

const char *gv_prompt_reader_detail(const struct gv_prompt_reader *reader)
{
    return reader->detail;
}

/* A raw value of the JSON text at its place in the body. */
static struct gv_slice in_body(const struct reading *reading, struct gv_slice raw,
                               struct gv_slice body)
{
    size_t at = raw.len > 0 ? gv_json_offset(reading->reader->json, raw) : 0;
    return gv_slice_of(body.data + at, raw.len);
}

/* The name of the model: in the body, or with its escapes decoded in the reader. A longer name than
 * the reader has room for stays escaped. It is too long for any worker. */
static struct gv_slice model_of(const struct reading *reading, struct gv_slice body)
{
    struct gv_prompt_reader *reader = reading->reader;
    struct gv_slice model = reading->model;
    if (model.len == 0) {
        return model;
    }
    if (model.len > sizeof reader->model || memchr(model.data, '\\', model.len) == NULL) {
        return in_body(reading, model, body);
    }
    return gv_slice_of(reader->model, gv_escape_decode(model, reader->model));
}

static uint32_t batch_size_of(const struct reading *reading)
{
    uint32_t items = reading->item_count > 0 ? reading->item_count : reading->messages.batch_size;
    return items > 0 ? items : (reading->n > 1 ? reading->n : 0);
}

static void set_prompt(const struct reading *reading, struct gv_slice body,
                       struct gv_prompt *prompt)
{
    const struct gv_buf *text = reading->messages.text;
    size_t asked = reading->messages.answer_from;
    size_t answered = reading->messages.answer_to;
    bool is_answered = answered > asked && answered <= text->len;
    bool keeps = (ON(reading->api) & (ON_TEXT | ON_RESPONSES | ON_MESSAGES)) != 0;
    *prompt = (struct gv_prompt){
        .model = model_of(reading, body),
        .previous = in_body(reading, reading->previous, body),
        .stream = reading->stream,
        .records = keeps && reading->previous.len == 0,
        .logprobs = reading->logprobs,
        .several_answers = reading->several_answers,
        .has_router_fields = reading->has_router_fields,
        .may_steer = reading->may_steer,
        .batch_size = batch_size_of(reading),
        .max_tokens = reading->max_tokens,
        .canonical = gv_buf_slice(text),
        .asked_bytes = is_answered ? asked : 0,
        .answered_bytes = is_answered ? answered : 0,
    };
}

enum gv_err gv_prompt_read(struct gv_prompt_reader *reader, enum gv_api api, struct gv_slice body,
                           struct gv_buf *text, struct gv_prompt *prompt, enum gv_problem *problem)
{
    GV_ASSERT(api >= 0 && api < GV_API_COUNT);
    struct reading reading = {
        .api = api, .reader = reader, .problem = GV_PROBLEM_BAD_JSON, .messages = {.text = text}};
    gv_buf_clear(text);
    reader->detail[0] = '\0';
    size_t spare = body.data != NULL && body.data == reader->padded ? GV_PROMPT_SPARE_BYTES : 0;
    reader->padded = NULL;
    enum gv_err err = read_body(&reading, body, spare);
    if (err == GV_OK) {
        set_prompt(&reading, body, prompt);
        return GV_OK;
    }
    gv_buf_clear(text);
    if (err == GV_EINVAL && api == GV_API_OTHER) {
        *prompt = (struct gv_prompt){.may_steer = true, .canonical = gv_buf_slice(text)};
        return GV_OK;
    }
    if (err == GV_EINVAL) {
        *problem = reading.problem;
    }
    return err;
}
