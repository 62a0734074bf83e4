/*
 * prompt.c - builds the canonical prompt in one pass over the JSON body.
 *
 * Pieces are written in the order of the body. Most clients send fields that come first in the
 * canonical prompt behind the messages, such as the tools. They are inserted at the end of the pass
 * by moving the text behind them, which is cheaper than a second pass.
 */
#include "grapevine/api/prompt.h"
#include "api/formats/format.h"
#include "api/request/canonical.h"
#include "api/request/json.h"
#include "api/request/loose_value.h"
#include "api/request/media.h"
#include "api/request/message.h"
#include "api/request/refusal.h"
#include "api/request/sizing.h"
#include "grapevine/api/model_fields.h"
#include "grapevine/api/steering.h"
#include "grapevine/base/assert.h"
#include "grapevine/http/escape.h"

struct gv_prompt_reader {
    struct gv_json *json;                     /* owned */
    const uint8_t *padded;                    /* the body that has padding behind it; NULL: none */
    bool *lacks_media;                        /* see gv_prompt_reader_keep_media() */
    bool skips_steering;                      /* see gv_prompt_reader_skip_steering() */
    uint8_t model[GV_PROMPT_MODEL_BYTES_MAX]; /* a model name whose escapes were decoded */
    char detail[GV_PROMPT_DETAIL_BYTES];
};

/* The state of one gv_prompt_read(). */
struct reading {
    const struct gv_api_spec *spec;
    struct gv_prompt_reader *reader;
    enum gv_problem problem;
    /* Raw values that are used after the pass. They point into the parser's text, and are empty if
     * absent. A media value covers all prompts of a batch. */
    struct gv_slice raw[GV_FIELD_COUNT];
    bool stream;
    bool logprobs;
    bool several_answers;
    bool has_router_fields;
    bool may_steer;
    uint32_t model_field_count;
    bool lacks_history; /* see read_thread() */
    enum gv_usage_request usage_request;
    struct gv_prompt_extras extras;
    uint32_t n;          /* number of requested completions */
    uint32_t item_count; /* prompts in a batch; 0: not a batch */
    uint32_t max_tokens;
    struct gv_messages messages; /* with the canonical prompt */
    struct gv_slice prompt;      /* of a batch the longest one */
    size_t prompt_bytes;         /* of its normal form */
    uint32_t prompt_index;       /* in the batch */
    enum gv_tag prompt_tag;
    size_t leading_bytes;            /* length of the leading fields in the canonical prompt */
    size_t salt_bytes, option_bytes; /* their parts before the tools; see struct gv_prompt_ends */
    size_t written_bytes;            /* length of `prompt` and its media in the canonical prompt */
    bool is_background;
    bool is_nested; /* "sampling_params" was found inside "parameters" */
    struct gv_sizing sizing;
};

/* Refuse a value by which the router cannot route. `what` is the place of the value. */
static enum gv_err refuse(struct reading *reading, const char *what, enum gv_json_kind kind,
                          struct gv_slice raw, const char *wanted)
{
    gv_refusal_value(reading->reader->detail, what, kind, raw, wanted);
    reading->problem = GV_PROBLEM_BAD_FIELD;
    return GV_EINVAL;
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
    gv_sizing_add_prompt(&reading->sizing, tag_of(kind), raw, bytes);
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
    /* The body has a second prompt member. The engine may use either, so both count as input. */
    if (reading->item_count == 0 && reading->prompt.len > 0) {
        gv_sizing_add_prompt(&reading->sizing, reading->prompt_tag, reading->prompt, 0);
        reading->sizing.prompt_count -= 1;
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

static enum gv_err read_samples(struct reading *reading, enum gv_sample_field field,
                                struct gv_json_value *value, uint32_t *n)
{
    enum gv_err err = gv_loose_count(value, n);
    reading->several_answers |= *n > 1;
    gv_sizing_note(&reading->sizing.sample_count, *n);
    reading->sizing.samples[field] = *n;
    return err;
}

static enum gv_err on_sampling_member(void *owner, struct gv_slice name,
                                      struct gv_json_value *value)
{
    struct reading *reading = owner;
    uint32_t n;
    if (gv_slice_is(name, "max_new_tokens") || gv_slice_is(name, "max_tokens") ||
        gv_slice_is(name, "num_predict")) {
        return gv_sizing_read_limit(&reading->sizing, value, &reading->max_tokens);
    }
    if (gv_slice_is(name, "sampling_params") && reading->spec->is_opaque && !reading->is_nested &&
        gv_json_kind(value) == GV_JSON_OBJECT) {
        reading->is_nested = true; /* recurse only once, or a body could overflow the stack */
        return gv_json_members(value, on_sampling_member, reading);
    }
    if (gv_slice_is(name, "prompt_logprobs")) {
        reading->extras.prompt_logprobs = gv_json_kind(value) != GV_JSON_NULL;
    }
    if (gv_slice_is(name, "beam_width")) {
        enum gv_err err = gv_sizing_read_sequences(&reading->sizing, name, value);
        reading->several_answers |= reading->sizing.samples[GV_SAMPLES_BEAM_WIDTH] > 1;
        return err;
    }
    return gv_slice_is(name, "n") ? read_samples(reading, GV_SAMPLES_NESTED_N, value, &n) : GV_OK;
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
        return gv_message_value(value, &reading->raw[GV_FIELD_EFFORT]);
    }
    if (gv_slice_is(name, "enabled") || gv_slice_is(name, "enable")) {
        return gv_message_value(value, &reading->raw[GV_FIELD_THINKING]);
    }
    return GV_OK;
}

static enum gv_err on_stream_option(void *owner, struct gv_slice name, struct gv_json_value *value)
{
    enum gv_usage_request *request = owner;
    bool is_asked = false;
    if (!gv_slice_is(name, "include_usage")) {
        return GV_OK;
    }
    bool is_bool = gv_json_kind(value) == GV_JSON_BOOL;
    enum gv_err err = gv_loose_flag(value, &is_asked);
    *request = !is_asked ? GV_ASKS_OTHER_OPTIONS : is_bool ? GV_ASKS_USAGE : GV_ASKS_USAGE_LOOSELY;
    return err;
}

static enum gv_err read_stream_options(struct gv_json_value *value, enum gv_usage_request *request)
{
    *request = GV_ASKS_OTHER_OPTIONS;
    return gv_json_kind(value) == GV_JSON_OBJECT ? gv_json_members(value, on_stream_option, request)
                                                 : GV_OK;
}

static enum gv_err on_thread_member(void *owner, struct gv_slice name, struct gv_json_value *value)
{
    struct reading *reading = owner;
    struct gv_slice type = {NULL, 0};
    if (!gv_slice_is(name, "type")) {
        return GV_OK;
    }
    enum gv_err err = gv_message_value(value, &type);
    reading->lacks_history = !gv_escape_equals(type, "create");
    return err;
}

/* A request that continues a "thread" may omit earlier messages. Engines ignore that member and
 * would answer without them, so only a request that creates a thread is accepted. */
static enum gv_err read_thread(struct reading *reading, struct gv_json_value *value)
{
    enum gv_json_kind kind = gv_json_kind(value);
    reading->lacks_history = kind != GV_JSON_NULL;
    return kind == GV_JSON_OBJECT ? gv_json_members(value, on_thread_member, reading) : GV_OK;
}

/* The members that engines take in any API. */
static const struct gv_api_field common_fields[] = {
    {GV_SLICE("model"), GV_FIELD_MODEL},
    {GV_SLICE("lora_path"), GV_FIELD_LORA},
    {GV_SLICE("cache_salt"), GV_FIELD_SALT},
    {GV_SLICE("rid"), GV_FIELD_ROUTER},
    {GV_SLICE("request_id"), GV_FIELD_ROUTER},
    {GV_SLICE("data_parallel_rank"), GV_FIELD_ROUTER},
    {GV_SLICE("routed_dp_rank"), GV_FIELD_ROUTER},
    {GV_SLICE("disagg_prefill_dp_rank"), GV_FIELD_ROUTER},
    {GV_SLICE("bootstrap_host"), GV_FIELD_ROUTER},
    {GV_SLICE("bootstrap_port"), GV_FIELD_ROUTER},
    {GV_SLICE("bootstrap_room"), GV_FIELD_ROUTER},
    {GV_SLICE("best_of"), GV_FIELD_SEQUENCES},
    {GV_SLICE("n_cmpl"), GV_FIELD_SEQUENCES},
    {GV_SLICE("echo"), GV_FIELD_ECHO},
    {GV_SLICE("prompt_logprobs"), GV_FIELD_PROMPT_LOGPROBS},
    {GV_SLICE("use_beam_search"), GV_FIELD_BEAMS},
    {GV_SLICE("return_routed_experts"), GV_FIELD_ROUTED_EXPERTS},
    {GV_SLICE("return_indexer_topk"), GV_FIELD_INDEXER_TOPK},
    {GV_SLICE("return_hidden_states"), GV_FIELD_HIDDEN_STATES},
    {.field = GV_FIELD_NONE},
};

static enum gv_field_use field_of(const struct gv_api_field *row, struct gv_slice name)
{
    while (row->field != GV_FIELD_NONE && !gv_slice_equal(name, row->name)) {
        row += 1;
    }
    return row->field;
}

static enum gv_err read_model(struct reading *reading, struct gv_json_value *value)
{
    enum gv_json_kind kind = gv_json_kind(value);
    struct gv_slice raw;
    enum gv_err err = gv_message_value(value, &raw);
    if (err == GV_OK && kind != GV_JSON_STRING && kind != GV_JSON_NULL) {
        if (reading->spec->is_opaque) {
            return GV_OK; /* whatever it means there */
        }
        return refuse(reading, "\"model\"", kind, raw, "a string");
    }
    reading->raw[GV_FIELD_MODEL] = raw;
    return err;
}

static enum gv_err on_member(void *owner, struct gv_slice name, struct gv_json_value *value)
{
    struct reading *reading = owner;
    enum gv_field_use field = field_of(reading->spec->fields, name);
    field = field == GV_FIELD_NONE ? field_of(common_fields, name) : field;
    reading->may_steer = reading->may_steer || gv_steering_concerns(name);
    reading->model_field_count += gv_model_fields_concern(name) ? 1 : 0;
    switch ((int)field) {
    case GV_FIELD_NONE:
        return GV_OK;
    case GV_FIELD_MODEL:
        return read_model(reading, value);
    case GV_FIELD_STREAM:
        return reading->spec->streams_by_default && gv_json_kind(value) == GV_JSON_NULL
                   ? GV_OK
                   : gv_loose_flag(value, &reading->stream);
    case GV_FIELD_STREAM_OPTIONS:
        return read_stream_options(value, &reading->usage_request);
    case GV_FIELD_MESSAGES:
        reading->sizing.is_conversation = true;
        return gv_messages_read(&reading->messages, value);
    case GV_FIELD_INPUT:
        return gv_messages_read_input(&reading->messages, value);
    case GV_FIELD_SYSTEM:
        return gv_messages_read_system(&reading->messages, value);
    case GV_FIELD_REASONING:
        return gv_json_kind(value) == GV_JSON_OBJECT
                   ? gv_json_members(value, on_effort_member, reading)
                   : GV_OK;
    case GV_FIELD_THREAD:
        return read_thread(reading, value);
    case GV_FIELD_PROMPT:
        return read_prompt(reading, value);
    case GV_FIELD_LOGPROBS:
        return read_logprobs(reading, value);
    case GV_FIELD_SAMPLING:
        return gv_json_kind(value) == GV_JSON_ARRAY ? gv_json_items(value, on_sampling, reading)
                                                    : on_sampling(reading, value);
    case GV_FIELD_N:
        return read_samples(reading, GV_SAMPLES_N, value, &reading->n);
    case GV_FIELD_SEQUENCES:
        return gv_sizing_read_sequences(&reading->sizing, name, value);
    case GV_FIELD_MORE:
    case GV_FIELD_PAIRED:
        return gv_sizing_read(&reading->sizing, name, value, field == GV_FIELD_PAIRED);
    case GV_FIELD_BACKGROUND:
        return gv_loose_flag(value, &reading->is_background);
    case GV_FIELD_ROUTER:
        reading->has_router_fields = true;
        return GV_OK;
    case GV_FIELD_ECHO:
        return gv_loose_flag(value, &reading->extras.echo);
    case GV_FIELD_PROMPT_LOGPROBS:
        reading->extras.prompt_logprobs = gv_json_kind(value) != GV_JSON_NULL;
        return GV_OK;
    case GV_FIELD_BEAMS:
        return gv_loose_flag(value, &reading->extras.beams);
    case GV_FIELD_ROUTED_EXPERTS:
        return gv_loose_flag(value, &reading->extras.routed_experts);
    case GV_FIELD_INDEXER_TOPK:
        return gv_loose_flag(value, &reading->extras.indexer_topk);
    case GV_FIELD_HIDDEN_STATES:
        return gv_loose_flags(value, &reading->extras.hidden_states);
    case GV_FIELD_MAX_TOKENS:
        return gv_sizing_read_limit(&reading->sizing, value, &reading->max_tokens);
    default:
        return gv_message_value(value, &reading->raw[field]);
    }
}

/* Insert the leading fields at the front, the last one first. */
static enum gv_err write_leading(struct reading *reading)
{
    static const enum gv_tag tags[GV_FIELD_COUNT] = {
        [GV_FIELD_LORA] = GV_TAG_LORA,
        [GV_FIELD_SALT] = GV_TAG_SALT,
        [GV_FIELD_EXTRA_KEY] = GV_TAG_EXTRA_KEY,
        [GV_FIELD_EFFORT] = GV_TAG_EFFORT,
        [GV_FIELD_THINKING] = GV_TAG_TEMPLATE_ARGS,
        [GV_FIELD_TEMPLATE] = GV_TAG_TEMPLATE,
        [GV_FIELD_TEMPLATE_ARGS] = GV_TAG_TEMPLATE_ARGS,
        [GV_FIELD_DOCUMENTS] = GV_TAG_DOCUMENTS,
        [GV_FIELD_SPECIAL_TOKENS] = GV_TAG_SPECIAL_TOKENS,
        [GV_FIELD_TRUNCATION] = GV_TAG_TRUNCATION,
        [GV_FIELD_MEDIA_ARGS] = GV_TAG_MEDIA_ARGS,
        [GV_FIELD_TOOLS] = GV_TAG_TOOLS,
        [GV_FIELD_FUNCTIONS] = GV_TAG_TOOLS,
        [GV_FIELD_PREFIX] = GV_TAG_TEXT,
    };
    struct gv_messages *messages = &reading->messages;
    for (int leading = GV_FIELD_COUNT; leading-- > GV_FIELD_LORA;) {
        struct gv_slice piece = reading->raw[leading];
        if (piece.data == NULL) {
            continue;
        }
        size_t before = messages->text->len;
        enum gv_err err = gv_canonical_insert(messages->text, 0, tags[leading], piece);
        if (err != GV_OK) {
            return err;
        }
        bool is_cut = messages->text->len == messages->text->max_bytes;
        size_t bytes =
            is_cut ? gv_canonical_bytes(tags[leading], piece) : messages->text->len - before;
        reading->leading_bytes += bytes;
        reading->salt_bytes += leading < GV_FIELD_EFFORT ? bytes : 0;
        reading->option_bytes += leading >= GV_FIELD_EFFORT && leading < GV_FIELD_TOOLS ? bytes : 0;
        messages->answer_from += bytes;
        messages->answer_to += bytes;
    }
    return GV_OK;
}

/* A plain prompt comes behind the messages, if there are any. */
static enum gv_err write_prompt(struct reading *reading)
{
    struct gv_slice media[GV_MEDIA_COUNT];
    bool has_media = false;
    for (uint32_t kind = 0; kind < GV_MEDIA_COUNT; kind++) {
        struct gv_slice all = reading->raw[GV_FIELD_IMAGES + kind];
        media[kind] =
            reading->item_count > 0 ? gv_media_of_prompt(all, reading->prompt_index) : all;
        gv_sizing_add_media(&reading->sizing, all);
        has_media = has_media || all.len > 0;
    }
    struct gv_buf *text = reading->messages.text;
    struct gv_slice suffix = reading->raw[GV_FIELD_SUFFIX];
    size_t from = text->len;
    enum gv_err err = gv_media_append_prompt(text, reading->prompt_tag, reading->prompt, media,
                                             &reading->messages.padded_count);
    reading->written_bytes = text->len - from;
    if (reading->item_count == 0 && reading->prompt.len > 0) {
        /* The written length saves a second pass over the text, unless it includes media. */
        gv_sizing_add_prompt(&reading->sizing, reading->prompt_tag, reading->prompt,
                             has_media ? 0 : reading->written_bytes);
    }
    return err == GV_OK && suffix.len > 0 ? gv_canonical_append(text, GV_TAG_TEXT, suffix) : err;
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
    if (err == GV_OK && reading->lacks_history) {
        reading->problem = GV_PROBLEM_THREAD;
        return GV_EINVAL;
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
    struct gv_slice model = reading->raw[GV_FIELD_MODEL];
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

/* All are 0 if the text was cut at the limit of its buffer. */
static struct gv_prompt_ends ends_of(const struct reading *reading)
{
    const struct gv_messages *messages = &reading->messages;
    size_t options = reading->salt_bytes + reading->option_bytes;
    size_t start = reading->leading_bytes + messages->system_bytes;
    size_t system = start + messages->instruction_bytes;
    size_t history = messages->history_bytes > 0 ? start + messages->history_bytes : 0;
    if (system > messages->text->len || history > messages->text->len) {
        return (struct gv_prompt_ends){.history = 0};
    }
    /* The text before a prompt to be filled in is a leading field, but neither tools nor system. */
    bool has_prefix = reading->raw[GV_FIELD_PREFIX].data != NULL;
    return (struct gv_prompt_ends){.salt = (uint32_t)reading->salt_bytes,
                                   .options = (uint32_t)options,
                                   .tools =
                                       (uint32_t)(has_prefix ? options : reading->leading_bytes),
                                   .system = (uint32_t)(has_prefix ? options : system),
                                   .history = (uint32_t)history};
}

static void set_prompt(const struct reading *reading, struct gv_slice body,
                       struct gv_prompt *prompt)
{
    const struct gv_buf *text = reading->messages.text;
    size_t asked = reading->messages.answer_from;
    size_t answered = reading->messages.answer_to;
    bool is_answered = answered > asked && answered <= text->len;
    size_t opening =
        reading->leading_bytes + reading->messages.system_bytes + reading->messages.opening_bytes;
    bool has_opening = reading->messages.opening_bytes > 0 && opening <= text->len;
    size_t uncounted = reading->written_bytes + reading->salt_bytes; /* a salt costs no token */
    uncounted = uncounted <= text->len ? uncounted : reading->written_bytes;
    *prompt = (struct gv_prompt){
        .model = model_of(reading, body),
        .adapter = in_body(reading, reading->raw[GV_FIELD_LORA], body),
        .previous = in_body(reading, reading->raw[GV_FIELD_PREVIOUS], body),
        .stream = reading->stream,
        .records = reading->spec->is_cached && reading->raw[GV_FIELD_PREVIOUS].len == 0,
        .logprobs = reading->logprobs,
        .several_answers = reading->several_answers,
        .has_router_fields = reading->has_router_fields,
        .may_steer = reading->may_steer,
        .has_more_models =
            reading->model_field_count > (reading->raw[GV_FIELD_MODEL].len > 0 ? 1 : 0),
        .is_background = reading->is_background,
        .size = gv_sizing_total(&reading->sizing, &reading->messages, uncounted,
                                reading->spec->samples),
        .usage_request = reading->usage_request,
        .extras = reading->extras,
        .batch_size = batch_size_of(reading),
        .max_tokens = reading->max_tokens,
        .canonical = gv_buf_slice(text),
        .asked_bytes = is_answered ? asked : 0,
        .answered_bytes = is_answered ? answered : 0,
        .opening_bytes = has_opening ? opening : text->len,
        .answer_count = reading->messages.answer_count,
        .ends = ends_of(reading),
        .ends_round = is_answered && reading->messages.ends_round,
        .omits_media = reading->messages.omits_media,
    };
}

void gv_prompt_reader_skip_steering(struct gv_prompt_reader *reader)
{
    reader->skips_steering = true;
}

void gv_prompt_reader_keep_media(struct gv_prompt_reader *reader, bool *lacks_media)
{
    reader->lacks_media = lacks_media;
}

enum gv_err gv_prompt_read(struct gv_prompt_reader *reader, enum gv_api api, struct gv_slice body,
                           struct gv_buf *text, struct gv_prompt *prompt, enum gv_problem *problem)
{
    GV_ASSERT(api >= 0 && api < GV_API_COUNT);
    struct reading reading = {.spec = gv_api_get(api),
                              .reader = reader,
                              .stream = gv_api_get(api)->streams_by_default,
                              .may_steer = reader->skips_steering,
                              .problem = GV_PROBLEM_BAD_JSON,
                              .messages = {.text = text, .lacks_media = reader->lacks_media}};
    reading.messages.padded_count = reader->lacks_media != NULL ? GV_CANONICAL_PADDED_MAX : 0;
    gv_buf_clear(text);
    reader->detail[0] = '\0';
    size_t spare = body.data != NULL && body.data == reader->padded ? GV_PROMPT_SPARE_BYTES : 0;
    reader->padded = NULL;
    reader->skips_steering = false;
    enum gv_err err = read_body(&reading, body, spare);
    if (err == GV_OK) {
        set_prompt(&reading, body, prompt);
        return GV_OK;
    }
    gv_buf_clear(text);
    if (err == GV_EINVAL && reading.spec->is_opaque) {
        *prompt = (struct gv_prompt){
            .may_steer = true, .has_more_models = true, .canonical = gv_buf_slice(text)};
        return GV_OK;
    }
    if (err == GV_EINVAL) {
        *problem = reading.problem;
    }
    return err;
}
