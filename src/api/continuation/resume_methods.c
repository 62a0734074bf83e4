/*
 * resume_methods.c - see resume_methods.h.
 *
 * With the token method, vLLM gets ids in kv_transfer_params.prompt_token_ids; newer versions need
 * --enable-prompt-token-ids for that. SGLang gets a last message with the model's own markers. The
 * inquiry's one-token probes wait in the engine's queue, but with prefix caching the prompt is
 * computed only once.
 *
 * The token method is known to fail:
 *
 * - if vLLM ignores the ids, as it does without that flag or for a prompt with images. Chat and
 *   Responses then try a last message, with the same proof;
 * - for reasoning that the template neither renders in a last message nor opens in the prompt;
 * - after a tool call, if one marker encloses all calls of an answer, as with DeepSeek and Kimi;
 * - for the channels of gpt-oss.
 */
#include "grapevine/api/resume_methods.h"

static const struct gv_abilities any_engine = {
    .continues_chat = true,
    .continues_reasoning = true,
    .takes_prompt_ids = true,
    .stores_nothing = true,
};

bool gv_transcript_has_output(const struct gv_transcript *transcript)
{
    return transcript->reasoning.len > 0 || transcript->text.len > 0 ||
           transcript->call_count > 0 || transcript->has_output_after_call;
}

/* Return the possible methods that append the answer to the prompt, which are text and tokens. */
static unsigned find_appending_methods(const struct gv_continued_body *continued,
                                       const struct gv_transcript *transcript,
                                       const struct gv_abilities *abilities)
{
    const struct gv_request_format *format = continued->format;
    bool has_calls = transcript->call_count > 0;
    if (!has_calls && transcript->reasoning.len == 0 && transcript->solid_bytes == 0) {
        return GV_RESUME_BIT(GV_RESUME_TEXT); /* there is nothing to append */
    }
    bool takes_text = gv_transcript_is_reasoning(transcript) ? abilities->continues_reasoning
                                                             : abilities->continues_chat;
    bool has_text = takes_text && format->extend != NULL && !has_calls;
    bool takes_raw =
        abilities->takes_raw_answer && abilities->answers_alone && format->extend != NULL;
    bool has_tokens = (abilities->takes_prompt_ids || takes_raw) && !continued->has_unseen_tokens;
    return (has_text ? GV_RESUME_BIT(GV_RESUME_TEXT) : 0) |
           (has_tokens ? GV_RESUME_BIT(GV_RESUME_TOKENS) : 0);
}

unsigned gv_resume_methods_find(const struct gv_continued_body *continued,
                                const struct gv_transcript *transcript,
                                const struct gv_abilities *abilities)
{
    enum gv_cut_reason obstacle = continued->obstacle;
    /* The next engine would draw the seed's first numbers for the middle of the answer. After the
     * finish reason it only counts tokens. */
    bool needs_replay = continued->is_seeded && !transcript->has_finish;
    if (continued->format->probing == NULL) {
        return obstacle != GV_CUT_NONE
                   ? 0
                   : GV_RESUME_BIT(needs_replay ? GV_RESUME_REPLAY : GV_RESUME_TEXT);
    }
    if (obstacle != GV_CUT_NONE && obstacle != GV_CUT_STRUCTURED && obstacle != GV_CUT_PROMPT) {
        return 0;
    }
    if (!gv_transcript_has_output(transcript) && !transcript->has_finish) {
        return GV_RESUME_BIT(GV_RESUME_REPLAY);
    }
    abilities = abilities != NULL ? abilities : &any_engine;
    bool is_stored =
        continued->wants_store && !abilities->stores_nothing && !abilities->reveals_store;
    bool goes_on = obstacle == GV_CUT_NONE && !transcript->has_output_after_call && !is_stored &&
                   !needs_replay;
    return (goes_on ? find_appending_methods(continued, transcript, abilities) : 0) |
           (continued->is_greedy || continued->is_seeded ? GV_RESUME_BIT(GV_RESUME_REPLAY) : 0);
}

/* Text is preferred because it needs the fewest questions, except with reasoning, which templates
 * may drop. A replay comes last: it generates the whole answer again, and may turn out
 * different. */
enum gv_resume_method gv_resume_methods_best(unsigned methods,
                                             const struct gv_transcript *transcript)
{
    bool has_tokens = (methods & GV_RESUME_BIT(GV_RESUME_TOKENS)) != 0;
    if ((methods & GV_RESUME_BIT(GV_RESUME_TEXT)) != 0 &&
        !(has_tokens && transcript->reasoning.len > 0)) {
        return GV_RESUME_TEXT;
    }
    return has_tokens ? GV_RESUME_TOKENS : methods != 0 ? GV_RESUME_REPLAY : GV_RESUME_COUNT;
}

enum gv_cut_reason gv_resume_methods_obstacle(const struct gv_continued_body *continued,
                                              const struct gv_transcript *transcript)
{
    if (continued->obstacle != GV_CUT_NONE) {
        return continued->obstacle;
    }
    if (transcript->call_count > 0) {
        return GV_CUT_TOOLS;
    }
    if (transcript->has_output_after_call) {
        return GV_CUT_FORMAT;
    }
    return gv_transcript_is_reasoning(transcript) ? GV_CUT_REASONING : GV_CUT_NONE;
}

const char *gv_resume_method_name(enum gv_resume_method method)
{
    static const char *const names[GV_RESUME_COUNT] = {"text", "tokens", "replay"};
    GV_ASSERT(method < GV_RESUME_COUNT);
    return names[method];
}
