/* openai_request.c - see openai_request.h. */
#include "api/formats/openai_request.h"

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
    "stream",
    "stream_options",
    "kv_transfer_params",
    "response_format",
    "tool_choice",
    "sampling_params",
};
#define OTHER_COUNT (sizeof others / sizeof others[0])

enum gv_err gv_openai_take_options(struct gv_buf *body, struct gv_buf *options)
{
    const char *names[OBSTACLE_COUNT + OTHER_COUNT];
    for (size_t i = 0; i < OBSTACLE_COUNT; i++) {
        names[i] = obstacles[i].name;
    }
    memcpy(names + OBSTACLE_COUNT, others, sizeof others);
    return gv_splice_take(body, names, sizeof names / sizeof names[0], options);
}

static enum gv_cut_reason find_obstacle(struct gv_slice object)
{
    struct gv_slice value;
    for (size_t i = 0; i < OBSTACLE_COUNT; i++) {
        if (gv_splice_find_set(object, obstacles[i].name, &value) &&
            !gv_slice_is(value, obstacles[i].harmless)) {
            return obstacles[i].reason;
        }
    }
    return GV_CUT_NONE;
}

bool gv_openai_forces_tool(struct gv_slice options)
{
    struct gv_slice choice;
    return gv_splice_find_set(options, "tool_choice", &choice) &&
           !gv_escape_equals(choice, "\"auto\"") && !gv_escape_equals(choice, "\"none\"");
}

/* Is the form of the answer prescribed? */
static bool is_structured(struct gv_slice options)
{
    struct gv_slice format;
    struct gv_slice type;
    bool has_format =
        gv_splice_find_set(options, "response_format", &format) &&
        !(gv_splice_find_set(format, "type", &type) && gv_escape_equals(type, "\"text\""));
    return has_format || gv_openai_forces_tool(options);
}

enum gv_cut_reason gv_openai_judge(struct gv_continued_body *continued)
{
    struct gv_slice options = gv_buf_slice(&continued->options);
    struct gv_slice value;
    continued->wants_usage = gv_splice_find_set(options, "stream_options", &value) &&
                             gv_splice_find_set(value, "include_usage", &value) &&
                             gv_slice_is(value, "true");
    enum gv_cut_reason reason = find_obstacle(options);
    if (reason == GV_CUT_NONE && gv_splice_find_set(options, "sampling_params", &value)) {
        reason = find_obstacle(value);
    }
    return reason == GV_CUT_NONE && is_structured(options) ? GV_CUT_STRUCTURED : reason;
}
