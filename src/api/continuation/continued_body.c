/* continued_body.c - see continued_body.h. */
#include "grapevine/api/continued_body.h"

#include "api/continuation/edits.h"
#include "api/continuation/members.h"
#include "grapevine/api/prompt.h"
#include <inttypes.h>
#include <stdio.h>

#define OPTIONS_BYTES (1024u * 1024)
#define FIELDS_MAX    12u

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

/* Is the JSON number zero, in any spelling such as 0, -0.0 or 0e3? */
static bool is_zero(struct gv_slice number)
{
    size_t at = 0;
    while (at < number.len && strchr("-0.", number.data[at]) != NULL) {
        at += 1;
    }
    return at > 0 && (at == number.len || (number.data[at] | ' ') == 'e');
}

/* Read the members that have the same names in all APIs with a chat template. */
static void read_base(struct gv_continued_body *continued)
{
    struct gv_slice temperature;
    struct gv_slice shows_reasoning;
    GV_MEMBERS(gv_buf_slice(&continued->base), {"model", &continued->model},
               {"temperature", &temperature}, {"reasoning_effort", &continued->effort},
               {"chat_template", &continued->template},
               {"chat_template_kwargs", &continued->template_arguments},
               {"include_reasoning", &shows_reasoning});
    continued->is_greedy = is_zero(temperature);
    continued->has_unseen_tokens = gv_slice_is(shows_reasoning, "false");
}

/* Return the JSON object that holds the token limits. */
static struct gv_slice limits_of(const struct gv_continued_body *continued)
{
    const char *inside = continued->format->limits.inside;
    struct gv_slice options = gv_buf_slice(&continued->options);
    struct gv_slice object = gv_slice_text("{}");
    if (inside == NULL) {
        return options;
    }
    (void)gv_splice_find_set(options, inside, &object);
    return object;
}

/* SGLang's /generate has the seed beside the token limits. To vLLM and llama.cpp, -1 means none. */
static bool has_seed(const struct gv_continued_body *continued)
{
    struct gv_slice seed;
    bool is_set = gv_splice_find_set(gv_buf_slice(&continued->base), "seed", &seed) ||
                  gv_splice_find_set(limits_of(continued), "sampling_seed", &seed);
    return is_set && !gv_slice_is(seed, "-1");
}

enum gv_cut_reason gv_continued_body_init(struct gv_continued_body *continued, enum gv_api api,
                                          struct gv_buf *body, struct gv_slice options)
{
    const struct gv_request_format *format = gv_api_get(api)->request;
    *continued = (struct gv_continued_body){.format = format, .api = api, .base = *body};
    gv_buf_init(body, body->kind, body->max_bytes);
    gv_buf_init(&continued->options, GV_MEM_BUFFER, OPTIONS_BYTES);
    enum gv_err err = format->take_options(&continued->base, &continued->options);
    if (err == GV_OK && options.len > 0) {
        err = join(&continued->options, options);
    }
    if (err == GV_OK && format->probing != NULL) {
        read_base(continued);
    }
    continued->is_seeded = err == GV_OK && has_seed(continued);
    continued->obstacle = err == GV_OK ? format->judge(continued) : gv_cut_reason_of(err);
    return continued->obstacle;
}

void gv_continued_body_deinit(struct gv_continued_body *continued)
{
    gv_buf_deinit(&continued->base);
    gv_buf_deinit(&continued->options);
}

/* ---- limits on tokens ---- */

/* The most tokens that the answer may have, which has `made`; UINT64_MAX: there is no limit. A
 * default that the answer has already passed is not that of its engine. */
static uint64_t max_tokens_of(const struct gv_continued_body *continued, uint64_t made)
{
    const struct gv_token_limits *limits = &continued->format->limits;
    struct gv_slice object = limits_of(continued);
    struct gv_slice value;
    for (size_t i = 0; i < GV_TOKEN_LIMITS_MAX && limits->max_names[i] != NULL; i++) {
        if (gv_splice_find_set(object, limits->max_names[i], &value)) {
            return gv_splice_number(object, limits->max_names[i], UINT64_MAX);
        }
    }
    bool is_default = limits->default_tokens > 0 && !continued->has_no_default_limit &&
                      !gv_splice_find(object, limits->default_name, &value);
    return is_default && made <= limits->default_tokens ? limits->default_tokens : UINT64_MAX;
}

bool gv_continued_body_needs_count(const struct gv_continued_body *continued)
{
    return continued->format->limits.default_tokens > 0 || continued->wants_usage ||
           max_tokens_of(continued, 0) != UINT64_MAX;
}

bool gv_continued_body_is_answered(const struct gv_continued_body *continued,
                                   const struct gv_transcript *transcript, struct gv_slice *end)
{
    *end = transcript->is_done ? gv_slice_of(NULL, 0) : gv_api_get(continued->api)->stream->end;
    bool lacks_usage =
        continued->wants_usage && !continued->is_usage_hidden && !transcript->has_usage;
    return transcript->is_done || (transcript->has_finish && !lacks_usage);
}

void gv_continued_body_count_to_limit(const struct gv_continued_body *continued,
                                      struct gv_transcript *transcript)
{
    /* An answer that is further from the request's limit has met one of the engine instead. */
    const uint64_t unseen_tokens = 32;
    uint64_t limit = max_tokens_of(continued, transcript->total_tokens);
    if (transcript->is_at_limit && limit <= transcript->total_tokens + unseen_tokens) {
        transcript->total_tokens = limit;
        transcript->pending_tokens = 0;
    }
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
    char numbers[FIELDS_MAX][GV_EDITS_NUMBER_BYTES];
};

static void set(struct fields *fields, const char *name, struct gv_slice value)
{
    GV_ASSERT(fields->count < FIELDS_MAX);
    fields->fields[fields->count++] = (struct gv_splice_field){name, value};
}

static void set_number(struct fields *fields, const char *name, uint64_t value)
{
    char *text = fields->numbers[fields->count];
    snprintf(text, GV_EDITS_NUMBER_BYTES, "%" PRIu64, value);
    set(fields, name, gv_slice_text(text));
}

/* Add the token limits to `fields`, reduced by the `made` tokens that were already generated. */
static void set_limits(const struct gv_continued_body *continued, uint64_t max_tokens,
                       uint64_t made, struct fields *fields)
{
    const struct gv_token_limits *limits = &continued->format->limits;
    struct gv_slice object = limits_of(continued);
    struct gv_slice value;
    if (max_tokens != UINT64_MAX || max_tokens <= made) {
        uint64_t left = max_tokens <= made ? 1 : max_tokens - made;
        for (size_t i = 0; i < GV_TOKEN_LIMITS_MAX && limits->max_names[i] != NULL; i++) {
            if (gv_splice_find_set(object, limits->max_names[i], &value)) {
                set_number(fields, limits->max_names[i], left);
            }
        }
        if (fields->count == 0) {
            set_number(fields, limits->default_name, left);
        }
        /* The reasoning budget is not reduced, because vLLM counts the reasoning in the prompt
         * against it. But vLLM refuses a budget that is not below the token limit, so such a one is
         * removed. */
        if (limits->budget != NULL && gv_splice_find_set(object, limits->budget, &value) &&
            gv_splice_number(value, "budget_tokens", 0) >= left) {
            set(fields, limits->budget, gv_slice_text("null"));
        }
    }
    uint64_t least = limits->min_name != NULL ? gv_splice_number(object, limits->min_name, 0) : 0;
    if (least > 0) {
        set_number(fields, limits->min_name, least > made ? least - made : 0);
    }
}

/* ---- the request ---- */

/* Append the object of options to `out`, with `fields` and the insertion's options set. */
static enum gv_err write_options(const struct gv_continued_body *continued, struct fields *fields,
                                 const struct gv_insertion *insertion, struct gv_buf *out)
{
    const char *inside = continued->format->limits.inside;
    struct gv_buf limits;
    enum gv_err err = GV_OK;
    gv_buf_init(&limits, GV_MEM_BUFFER, OPTIONS_BYTES);
    if (inside != NULL) {
        err = gv_splice(limits_of(continued), fields->fields, fields->count, &limits);
        fields->count = 0;
        set(fields, inside, gv_buf_slice(&limits));
    }
    for (size_t i = 0; i < insertion->option_count; i++) {
        set(fields, insertion->options[i].name, insertion->options[i].value);
    }
    if (err == GV_OK) {
        err = gv_splice(gv_buf_slice(&continued->options), fields->fields, fields->count, out);
    }
    gv_buf_deinit(&limits);
    return err;
}

static bool has_members(struct gv_slice object)
{
    size_t at = 0;
    while (at < object.len && (object.data[at] <= ' ' || object.data[at] == '{')) {
        at += 1;
    }
    return at < object.len && object.data[at] != '}';
}

enum gv_err gv_continued_body_change(const struct gv_continued_body *continued,
                                     const struct gv_transcript *transcript,
                                     const struct gv_body_changes *changes, struct gv_buf *out)
{
    struct gv_slice base = gv_buf_slice(&continued->base);
    struct gv_insertion insertion = {.at = base.data + base.len};
    struct fields fields = {.count = 0};
    if (changes->insertion != NULL) {
        insertion = *changes->insertion;
    }
    if (!changes->keeps_limits) {
        set_limits(continued, max_tokens_of(continued, transcript->total_tokens), changes->made,
                   &fields);
    }
    for (size_t i = 0; i < changes->field_count; i++) {
        set(&fields, changes->fields[i].name, changes->fields[i].value);
    }
    enum gv_err err = write_options(continued, &fields, &insertion, out);
    if (err == GV_OK) {
        out->len -= 1; /* the closing brace */
        err = out->len > 1 && has_members(base) ? gv_buf_append_text(out, ",") : GV_OK;
    }
    const uint8_t *brace = base.data != NULL ? memchr(base.data, '{', base.len) : NULL;
    GV_ASSERT(brace != NULL); /* gv_splice_take() has checked that the body is an object */
    struct gv_slice before = gv_slice_of(brace + 1, (size_t)(insertion.at - brace - 1));
    const uint8_t *rest = insertion.at + insertion.replaced_bytes;
    struct gv_slice after = gv_slice_of(rest, (size_t)(base.data + base.len - rest));
    size_t bytes = base.len + GV_PROMPT_SPARE_BYTES;
    for (size_t i = 0; i < GV_INSERTION_PARTS_MAX; i++) {
        bytes += insertion.parts[i].len;
    }
    err = err == GV_OK ? gv_buf_fit(out, bytes) : err;
    err = err == GV_OK ? gv_buf_append(out, before) : err;
    err = err == GV_OK ? gv_splice_append(insertion.parts, GV_INSERTION_PARTS_MAX, out) : err;
    return err == GV_OK ? gv_buf_append(out, after) : err;
}

bool gv_continued_body_takes_text(const struct gv_continued_body *continued,
                                  const struct gv_transcript *transcript)
{
    struct gv_insertion insertion = {.at = NULL};
    return continued->format->extend == NULL ||
           continued->format->extend(continued, transcript, &insertion);
}

enum gv_err gv_continued_body_extend(const struct gv_continued_body *continued,
                                     const struct gv_transcript *transcript,
                                     struct gv_body_changes changes, struct gv_buf *out)
{
    struct gv_insertion insertion = {.at = NULL};
    if (continued->format->extend != NULL) {
        if (!continued->format->extend(continued, transcript, &insertion)) {
            return GV_EINVAL;
        }
        changes.insertion = &insertion;
    } else if (transcript->solid_bytes > 0 || transcript->reasoning.len > 0) {
        return GV_EINVAL;
    }
    return gv_continued_body_change(continued, transcript, &changes, out);
}
