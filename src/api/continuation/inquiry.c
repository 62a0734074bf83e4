/* inquiry.c - see inquiry.h. In each step, an ask_ function writes the question, and a read_
 * function takes the answer and chooses the next step. The table `steps` pairs them. */
#include "grapevine/api/inquiry.h"
#include "grapevine/base/text.h"

#include "api/continuation/probing.h"
#include "api/continuation/raw_answer.h"
#include "api/continuation/token_ids.h"

#define TEXT_BYTES_MAX (64u * 1024 * 1024) /* per buffer; above any answer or body */
#define JOINT_TOKENS   2u                  /* tokens that joining and trimming texts may save */

enum step {
    STEP_STORE,
    STEP_COUNT,
    STEP_SPACE,
    STEP_LENGTH,
    STEP_GROWTH,
    STEP_OPENING_IDS,
    STEP_OPENING_TEXT,
    STEP_TURN_IDS,
    STEP_TURN_TEXT,
    STEP_ANSWER,
    STEP_REASONING,
    STEP_PROMPT,
    STEP_TRANSLATION,
    STEP_RENDER,
    STEP_PROOF,
    STEP_SEND,
    STEP_NONE
};

static struct gv_token_ids tokens_in(struct gv_slice answer)
{
    return gv_token_ids_read(gv_member_of(answer, "tokens"));
}

static bool keep_ids(struct gv_inquiry *inquiry, struct gv_token_ids ids)
{
    gv_buf_clear(&inquiry->ids);
    return ids.count > 0 && gv_buf_append(&inquiry->ids, ids.inside) == GV_OK;
}

/* ---- choosing a method ---- */

/* Settle on the text method, which needs no proof. */
static void send_text(struct gv_inquiry *inquiry)
{
    const struct gv_transcript *transcript = inquiry->transcript;
    gv_continued_body_count_to_limit(inquiry->continued, inquiry->transcript);
    bool is_over =
        transcript->has_finish || gv_continued_body_is_exhausted(inquiry->continued, transcript);
    uint64_t measured = inquiry->plan.prompt_tokens;
    inquiry->plan = gv_transcript_text_plan(transcript, is_over);
    inquiry->plan.prompt_tokens = measured > 0 ? measured : inquiry->plan.prompt_tokens;
    inquiry->step = STEP_SEND;
}

/* Has the model generated markers around reasoning, which no event shows? */
static bool has_markers(const struct gv_inquiry *inquiry)
{
    return inquiry->transcript->reasoning.len > 0 && inquiry->continued->format->probing != NULL;
}

/* SGLang drops the reasoning of a continued message, unless it is in the content with its markers.
 * A pair cannot prove the token method, so there the text method sends that content. */
static bool wants_raw_text(const struct gv_inquiry *inquiry)
{
    return inquiry->abilities.takes_raw_answer && !inquiry->abilities.answers_alone &&
           has_markers(inquiry) && !inquiry->continued->has_unseen_tokens;
}

/* May the current step fail? These only make the text method more exact. */
static bool is_optional(const struct gv_inquiry *inquiry)
{
    return inquiry->step == STEP_COUNT ||
           (inquiry->plan.method == GV_RESUME_TEXT && inquiry->step >= STEP_OPENING_IDS &&
            inquiry->step <= STEP_REASONING);
}

static void begin_method(struct gv_inquiry *inquiry)
{
    const struct gv_transcript *transcript = inquiry->transcript;
    enum gv_resume_method method = gv_resume_methods_best(inquiry->methods, transcript);
    gv_buf_clear(&inquiry->opening);
    gv_buf_clear(&inquiry->raw.text);
    inquiry->by_message = false;
    inquiry->plan = (struct gv_resume_plan){.method = method, .keeps_id = inquiry->plan.keeps_id};
    inquiry->step = method == GV_RESUME_TEXT     ? STEP_COUNT
                    : method == GV_RESUME_TOKENS ? STEP_OPENING_IDS
                    : method == GV_RESUME_REPLAY ? STEP_SEND
                                                 : STEP_NONE;
    bool is_exact = transcript->prompt_tokens > 0 || transcript->solid_tokens == 0;
    bool needs_count =
        has_markers(inquiry) || (!is_exact && gv_continued_body_needs_count(inquiry->continued));
    if (method == GV_RESUME_TEXT && (!needs_count || inquiry->abilities.tokenize_member == NULL)) {
        send_text(inquiry);
    }
}

/* The engine stores responses, so it must generate the whole answer under the id that the client
 * has: only a replay does that. Even a replay fails after a tool call, which would be stored under
 * another call id than the one that the client will send its result for. */
static void begin_stored(struct gv_inquiry *inquiry)
{
    inquiry->methods &= inquiry->transcript->call_count == 0 ? GV_RESUME_BIT(GV_RESUME_REPLAY) : 0;
    inquiry->plan.keeps_id = true;
    inquiry->reason = GV_CUT_STORED;
    begin_method(inquiry);
}

static void ask_store(struct gv_inquiry *inquiry, struct gv_pieces *pieces)
{
    /* Every engine refuses this request, but one without a store gives a different reason. */
    gv_pieces_text(pieces, "{\"input\":\"a\",\"background\":true,\"store\":true,"
                           "\"previous_response_id\":\"resp_gv_none\"");
    gv_pieces_member(pieces, "model", inquiry->continued->model);
    gv_pieces_text(pieces, "}");
}

static void read_store(struct gv_inquiry *inquiry, uint16_t status, struct gv_slice answer)
{
    struct gv_slice param = gv_member_of(gv_member_of(answer, "error"), "param");
    if (status == 400 && answer.len > 0 &&
        (gv_escape_equals(param, "\"background\"") ||
         gv_escape_find(answer, "store is disabled") != NULL)) {
        begin_method(inquiry);
    } else {
        begin_stored(inquiry);
    }
}

/* ---- the text method ---- */

/* Tokenize the answer so far. Counting events is not exact: a busy vLLM merges tokens, and
 * llama.cpp sends no event for part of a character. A line break stands in for the marker that ends
 * the reasoning. */
static void ask_count(struct gv_inquiry *inquiry, struct gv_pieces *pieces)
{
    const struct gv_transcript *transcript = inquiry->transcript;
    gv_pieces_text(pieces, "{\"add_special_tokens\":false,\"");
    gv_pieces_text(pieces, inquiry->abilities.tokenize_member);
    gv_pieces_text(pieces, "\":\"");
    gv_pieces_add(pieces, gv_buf_slice(&transcript->reasoning));
    if (transcript->reasoning.len > 0 && transcript->solid_bytes > 0) {
        gv_pieces_text(pieces, "\\n");
    }
    gv_pieces_add(pieces, gv_transcript_solid(transcript));
    gv_pieces_text(pieces, "\"");
    gv_pieces_member(pieces, "model", gv_transcript_model(transcript));
    gv_pieces_text(pieces, "}");
}

static bool read_count(struct gv_inquiry *inquiry, struct gv_slice answer)
{
    uint64_t count = tokens_in(answer).count;
    if (count > 0) {
        gv_transcript_recount(inquiry->transcript, count);
    }
    if (has_markers(inquiry) && inquiry->abilities.answers_alone) {
        bool is_closed = inquiry->transcript->solid_bytes > 0;
        inquiry->step =
            is_closed && inquiry->abilities.template_path != NULL ? STEP_SPACE : STEP_LENGTH;
    } else if (count > 0 && has_markers(inquiry)) {
        inquiry->step = STEP_OPENING_IDS;
    } else {
        send_text(inquiry);
    }
    return true;
}

/* Render a sample to see which white space the template puts after reasoning. llama.cpp has already
 * streamed that white space, and would add it a second time to a continued message. */
static void ask_space(struct gv_inquiry *inquiry, struct gv_pieces *pieces)
{
    gv_pieces_text(pieces, "{\"messages\":");
    gv_raw_answer_write_sample(inquiry->transcript, true, pieces);
    gv_pieces_text(pieces, ",\"continue_final_message\":true,\"add_generation_prompt\":false");
    gv_probing_write_template(inquiry->continued, inquiry->continued->effort, pieces);
    gv_pieces_text(pieces, "}");
}

static bool read_space(struct gv_inquiry *inquiry, struct gv_slice answer)
{
    inquiry->reasoning_cut =
        gv_raw_answer_doubled_space(gv_inside_of(gv_member_of(answer, "prompt")),
                                    gv_buf_slice(&inquiry->transcript->reasoning));
    inquiry->step = STEP_LENGTH;
    return true;
}

static void add_fields(struct gv_body_changes *changes, const struct gv_splice_field fields[2])
{
    for (size_t i = 0; i < 2 && fields[i].name != NULL; i++) {
        gv_body_changes_set(changes, fields[i].name, fields[i].value);
    }
}

static enum gv_err write_text(const struct gv_inquiry *inquiry, struct gv_body_changes changes,
                              struct gv_buf *out)
{
    struct gv_transcript view = *inquiry->transcript;
    view.reasoning.len -= inquiry->reasoning_cut;
    return gv_continued_body_extend(inquiry->continued, &view, changes, out);
}

static void ask_length(struct gv_inquiry *inquiry, struct gv_pieces *pieces)
{
    struct gv_body_changes changes = {.made = GV_BODY_ONE_TOKEN};
    add_fields(&changes, inquiry->continued->format->probing->whole);
    pieces->err = inquiry->step == STEP_GROWTH
                      ? write_text(inquiry, changes, pieces->out)
                      : gv_continued_body_change(inquiry->continued, inquiry->transcript, &changes,
                                                 pieces->out);
}

/* Read the prompt length without the answer (LENGTH), then with it (GROWTH). If it grows too
 * little, the template drops the reasoning and the model would resume without it, so a replay is
 * preferred. */
static bool read_length(struct gv_inquiry *inquiry, struct gv_slice answer)
{
    struct gv_token_probe probe = {.prompt_tokens = 0};
    uint64_t own = inquiry->plan.prompt_tokens;
    inquiry->continued->format->probing->read_prompt(answer, &probe);
    if (probe.prompt_tokens > 0 && inquiry->step == STEP_LENGTH) {
        inquiry->plan.prompt_tokens = probe.prompt_tokens;
        inquiry->step = STEP_GROWTH;
        return true;
    }
    if (probe.prompt_tokens > own &&
        probe.prompt_tokens - own + JOINT_TOKENS >= inquiry->transcript->solid_tokens) {
        gv_transcript_recount(inquiry->transcript, probe.prompt_tokens - own);
    } else if (probe.prompt_tokens > 0 &&
               (inquiry->methods & GV_RESUME_BIT(GV_RESUME_REPLAY)) != 0) {
        inquiry->plan = (struct gv_resume_plan){.method = GV_RESUME_REPLAY};
        inquiry->step = STEP_SEND;
        return true;
    }
    send_text(inquiry);
    return true;
}

/* ---- the token method: the ids of the answer ---- */

static void ask_sample(struct gv_inquiry *inquiry, struct gv_pieces *pieces)
{
    bool has_turn = inquiry->step == STEP_TURN_IDS;
    gv_pieces_text(pieces, "{\"messages\":");
    gv_raw_answer_write_sample(inquiry->transcript, has_turn, pieces);
    gv_pieces_member(pieces, "add_generation_prompt", gv_slice_text(has_turn ? "false" : "true"));
    gv_probing_write_template(inquiry->continued, inquiry->continued->effort, pieces);
    gv_pieces_text(pieces, "}");
}

static bool read_sample(struct gv_inquiry *inquiry, struct gv_slice answer)
{
    struct gv_token_ids ids = tokens_in(answer);
    if (inquiry->step == STEP_OPENING_IDS) {
        memcpy(inquiry->opening_last, ids.last, sizeof ids.last);
    }
    inquiry->step += 1;
    return keep_ids(inquiry, ids);
}

static void ask_text(struct gv_inquiry *inquiry, struct gv_pieces *pieces)
{
    gv_pieces_text(pieces, "{\"tokens\":[");
    gv_pieces_add(pieces, gv_buf_slice(&inquiry->ids));
    gv_pieces_text(pieces, "],\"skip_special_tokens\":false");
    gv_pieces_member(pieces, "model", inquiry->continued->model);
    gv_pieces_text(pieces, "}");
}

static bool read_text(struct gv_inquiry *inquiry, struct gv_slice answer)
{
    struct gv_slice of_vllm;
    struct gv_slice of_sglang;
    GV_MEMBERS(answer, {"prompt", &of_vllm}, {"text", &of_sglang});
    struct gv_slice text = gv_inside_of(of_vllm.len > 0 ? of_vllm : of_sglang);
    if (inquiry->step++ == STEP_OPENING_TEXT) {
        return text.len > 0 && gv_buf_append(&inquiry->opening, text) == GV_OK;
    }
    bool is_built = gv_raw_answer_build(gv_buf_slice(&inquiry->opening), text, inquiry->transcript,
                                        &inquiry->raw) == GV_OK;
    inquiry->by_message = is_built && wants_raw_text(inquiry);
    return is_built;
}

/* Tokenize the raw answer or its reasoning, apart from the prompt, as the model generated it.
 * SGLang counts the markers around reasoning as reasoning tokens, and vLLM does not. */
static void ask_tokens(struct gv_inquiry *inquiry, struct gv_pieces *pieces)
{
    const struct gv_raw_answer *raw = &inquiry->raw;
    struct gv_slice text = gv_buf_slice(&raw->text);
    if (inquiry->step == STEP_REASONING) {
        text = inquiry->abilities.takes_raw_answer
                   ? gv_slice_of(text.data, raw->marks_to)
                   : gv_slice_of(text.data + raw->reasoning_from,
                                 raw->reasoning_to - raw->reasoning_from);
    }
    gv_pieces_text(pieces, "{\"add_special_tokens\":false,\"prompt\":\"");
    gv_pieces_add(pieces, text);
    gv_pieces_text(pieces, "\"");
    gv_pieces_member(pieces, "model", inquiry->continued->model);
    gv_pieces_text(pieces, "}");
}

/* The text method needs only the number of the ids. 0: the question has failed. */
static void recount_text(struct gv_inquiry *inquiry, uint64_t count)
{
    if (count > 0 && inquiry->step == STEP_REASONING) {
        inquiry->transcript->reasoning_tokens = count;
    } else if (count > 0) {
        gv_transcript_recount(inquiry->transcript, count);
        if (inquiry->by_message) {
            inquiry->step = STEP_REASONING;
            return;
        }
    }
    send_text(inquiry);
}

static bool read_tokens(struct gv_inquiry *inquiry, struct gv_slice answer)
{
    struct gv_token_ids ids = tokens_in(answer);
    if (inquiry->plan.method == GV_RESUME_TEXT) {
        recount_text(inquiry, ids.count);
        return true;
    }
    bool is_answer = inquiry->step == STEP_ANSWER;
    if (is_answer && inquiry->transcript->reasoning.len > 0) {
        inquiry->step = STEP_REASONING;
    } else {
        bool translates = inquiry->continued->format->probing->translate != NULL;
        inquiry->step = translates ? STEP_TRANSLATION : STEP_PROMPT;
    }
    if (is_answer) {
        inquiry->plan.answer_tokens = ids.count;
        return keep_ids(inquiry, ids);
    }
    inquiry->plan.reasoning_tokens = ids.count;
    /* If the proof fails, the text method would otherwise count events, which a busy vLLM merges.
     */
    if (ids.count > 0) {
        inquiry->transcript->reasoning_tokens = ids.count;
    }
    return ids.count > 0;
}

/* ---- the token method: the ids of the prompt ---- */

/* Switch from token ids to a last message with the raw answer; false if that is impossible or
 * unsafe. vLLM passes such a message through the template, which may drop reasoning or trim white
 * space. The proof would miss that if the template adds as many tokens elsewhere. */
static bool fall_back_to_message(struct gv_inquiry *inquiry)
{
    struct gv_slice text = gv_buf_slice(&inquiry->raw.text);
    bool is_kept = !inquiry->raw.is_guessed && gv_json_trimmed_bytes(text) == text.len;
    bool can = !inquiry->by_message && inquiry->continued->format->probing->wrap != NULL &&
               (inquiry->abilities.takes_raw_answer || is_kept);
    inquiry->by_message = true;
    return can;
}

/* Keep the prompt's length, and join its `ids` with those of the answer for the proof. */
static bool take_prompt(struct gv_inquiry *inquiry, uint64_t count, struct gv_token_ids ids)
{
    inquiry->plan.prompt_tokens = count;
    inquiry->step = STEP_PROOF;
    if (count == 0) {
        return false;
    }
    if (!inquiry->abilities.takes_prompt_ids || ids.count != count) {
        return fall_back_to_message(inquiry);
    }
    struct gv_pieces pieces = {.out = &inquiry->params};
    gv_pieces_text(&pieces, "{\"prompt_token_ids\":[");
    gv_pieces_add(&pieces, ids.inside);
    gv_pieces_text(&pieces, ",");
    gv_pieces_add(&pieces, gv_buf_slice(&inquiry->ids));
    gv_pieces_text(&pieces, "]}");
    /* The reasoning markers come from the sample, so the real prompt must end like the sample's. */
    return pieces.err == GV_OK && (inquiry->transcript->reasoning.len == 0 ||
                                   memcmp(ids.last, inquiry->opening_last, sizeof ids.last) == 0);
}

static void ask_prompt(struct gv_inquiry *inquiry, struct gv_pieces *pieces)
{
    const struct gv_probing *probing = inquiry->continued->format->probing;
    struct gv_body_changes changes = {.made = GV_BODY_ONE_TOKEN};
    add_fields(&changes, probing->whole);
    if (inquiry->abilities.takes_prompt_ids && probing->ids_switch != NULL) {
        gv_body_changes_set(&changes, probing->ids_switch, gv_slice_text("true"));
    }
    pieces->err =
        gv_continued_body_change(inquiry->continued, inquiry->transcript, &changes, pieces->out);
}

static bool read_prompt(struct gv_inquiry *inquiry, struct gv_slice answer)
{
    struct gv_token_probe probe = {.prompt_tokens = 0};
    inquiry->continued->format->probing->read_prompt(answer, &probe);
    return take_prompt(inquiry, probe.prompt_tokens, gv_token_ids_read(probe.ids));
}

/* Tokenize the next variant of the request translated to a chat. A variant is accepted only if it
 * has as many tokens as the first worker reported. If none is left, the engine's render path is
 * asked. */
static void ask_translation(struct gv_inquiry *inquiry, struct gv_pieces *pieces)
{
    const struct gv_probing *probing = inquiry->continued->format->probing;
    for (; inquiry->variant < GV_TRANSLATION_VARIANTS && inquiry->transcript->prompt_tokens > 0;
         inquiry->variant++) {
        gv_pieces_text(pieces, "{");
        if (probing->translate(inquiry->continued, inquiry->variant, pieces)) {
            gv_pieces_text(pieces, "}");
            return;
        }
        gv_buf_clear(pieces->out);
    }
    inquiry->step = STEP_RENDER;
    ask_prompt(inquiry, pieces);
}

static bool read_translation(struct gv_inquiry *inquiry, struct gv_slice answer)
{
    struct gv_token_ids ids = tokens_in(answer);
    inquiry->variant += 1;
    return ids.count != inquiry->transcript->prompt_tokens || take_prompt(inquiry, ids.count, ids);
}

static bool read_render(struct gv_inquiry *inquiry, struct gv_slice answer)
{
    struct gv_token_ids ids = gv_token_ids_read(gv_member_of(answer, "token_ids"));
    return take_prompt(inquiry, ids.count, ids);
}

/* ---- the token method: the proof ---- */

static enum gv_err write_tokens(const struct gv_inquiry *inquiry, struct gv_body_changes *changes,
                                struct gv_buf *out)
{
    const struct gv_continued_body *continued = inquiry->continued;
    struct gv_insertion insertion = {.at = NULL};
    if (!inquiry->by_message) {
        gv_body_changes_set(changes, "kv_transfer_params", gv_buf_slice(&inquiry->params));
    } else if (!continued->format->probing->wrap(continued, gv_buf_slice(&inquiry->raw.text),
                                                 &insertion)) {
        return GV_EINVAL;
    }
    struct gv_body_changes all = *changes;
    all.insertion = inquiry->by_message ? &insertion : NULL;
    return gv_continued_body_change(continued, inquiry->transcript, &all, out);
}

static void ask_proof(struct gv_inquiry *inquiry, struct gv_pieces *pieces)
{
    struct gv_body_changes changes = {.made = GV_BODY_ONE_TOKEN};
    add_fields(&changes, inquiry->continued->format->probing->streamed);
    pieces->err = write_tokens(inquiry, &changes, pieces->out);
}

/* Collect the prompt length and the kinds of output from the streamed answer to the proof. */
static struct gv_token_probe read_events(const struct gv_inquiry *inquiry, struct gv_slice rest)
{
    struct gv_token_probe probe = {.prompt_tokens = 0};
    struct gv_stream_event event;
    while (rest.len > 0) {
        if (gv_stream_event_read(inquiry->transcript->format, gv_text_take_line(&rest), &event)) {
            inquiry->continued->format->probing->read_prompt(event.json, &probe);
            probe.has_text |= event.text.len > 0;
            probe.has_reasoning |= event.reasoning.len > 0;
        }
    }
    return probe;
}

/* Check the prompt length, and the kind of the one generated token. An engine whose reasoning
 * parser ignores the prompt would send the remaining reasoning as text. No output at all is
 * accepted, because the token that closes the reasoning has none. */
static bool read_proof(struct gv_inquiry *inquiry, struct gv_slice answer)
{
    struct gv_transcript *transcript = inquiry->transcript;
    struct gv_resume_plan *plan = &inquiry->plan;
    struct gv_token_probe probe = read_events(inquiry, answer);
    inquiry->proof.expected_tokens = plan->prompt_tokens + plan->answer_tokens;
    inquiry->proof.counted_tokens = probe.prompt_tokens;
    if (inquiry->proof.counted_tokens != inquiry->proof.expected_tokens) {
        inquiry->has_ignored_ids =
            !inquiry->by_message && probe.prompt_tokens == plan->prompt_tokens;
        return fall_back_to_message(inquiry);
    }
    if (!transcript->has_finish && (inquiry->raw.is_open ? probe.has_text : probe.has_reasoning)) {
        return false;
    }
    gv_transcript_recount(transcript, plan->answer_tokens);
    gv_continued_body_count_to_limit(inquiry->continued, transcript);
    plan->is_over =
        transcript->has_finish || gv_continued_body_is_exhausted(inquiry->continued, transcript);
    inquiry->step = STEP_SEND;
    return true;
}

/* ---- the steps ---- */

static void write_request(struct gv_inquiry *inquiry, struct gv_pieces *pieces)
{
    const struct gv_transcript *transcript = inquiry->transcript;
    const struct gv_resume_plan *plan = &inquiry->plan;
    struct gv_body_changes changes = {.made =
                                          plan->is_over ? GV_BODY_ONE_TOKEN : plan->answer_tokens,
                                      .keeps_limits = plan->method == GV_RESUME_REPLAY};
    if (plan->method == GV_RESUME_TOKENS || inquiry->by_message) {
        pieces->err = write_tokens(inquiry, &changes, pieces->out);
    } else if (plan->method == GV_RESUME_TEXT) {
        pieces->err = write_text(inquiry, changes, pieces->out);
    } else if (plan->keeps_id && transcript->id_bytes == 0) {
        pieces->err = GV_EINVAL;
    } else {
        if (plan->keeps_id) {
            gv_body_changes_set(&changes, "request_id", gv_transcript_id(transcript));
        }
        pieces->err =
            gv_continued_body_change(inquiry->continued, transcript, &changes, pieces->out);
    }
}

static const struct {
    const char *name;
    const char *path;
    void (*write)(struct gv_inquiry *inquiry, struct gv_pieces *pieces);
    /* Returns false if the method has failed. */
    bool (*read)(struct gv_inquiry *inquiry, struct gv_slice answer);
} steps[STEP_NONE] = {
    [STEP_STORE] = {"store", NULL, ask_store, NULL},
    [STEP_COUNT] = {"count", "/tokenize", ask_count, read_count},
    [STEP_SPACE] = {"template", NULL, ask_space, read_space},
    [STEP_LENGTH] = {"prompt", NULL, ask_length, read_length},
    [STEP_GROWTH] = {"prompt", NULL, ask_length, read_length},
    [STEP_OPENING_IDS] = {"template", "/tokenize", ask_sample, read_sample},
    [STEP_OPENING_TEXT] = {"template", "/detokenize", ask_text, read_text},
    [STEP_TURN_IDS] = {"template", "/tokenize", ask_sample, read_sample},
    [STEP_TURN_TEXT] = {"template", "/detokenize", ask_text, read_text},
    [STEP_ANSWER] = {"answer", "/tokenize", ask_tokens, read_tokens},
    [STEP_REASONING] = {"answer", "/tokenize", ask_tokens, read_tokens},
    [STEP_PROMPT] = {"prompt", NULL, ask_prompt, read_prompt},
    [STEP_TRANSLATION] = {"prompt", "/tokenize", ask_translation, read_translation},
    [STEP_RENDER] = {"prompt", NULL, ask_prompt, read_render},
    [STEP_PROOF] = {"proof", NULL, ask_proof, read_proof},
    [STEP_SEND] = {"send", NULL, write_request, NULL},
};

void gv_inquiry_init(struct gv_inquiry *inquiry, const struct gv_continued_body *continued,
                     struct gv_transcript *transcript, const struct gv_abilities *abilities,
                     unsigned methods)
{
    *inquiry = (struct gv_inquiry){
        .continued = continued,
        .transcript = transcript,
        .abilities = *abilities,
        .methods = methods & gv_resume_methods_find(continued, transcript, abilities)};
    gv_buf_init(&inquiry->raw.text, GV_MEM_BUFFER, TEXT_BYTES_MAX);
    gv_buf_init(&inquiry->opening, GV_MEM_BUFFER, TEXT_BYTES_MAX);
    gv_buf_init(&inquiry->ids, GV_MEM_BUFFER, TEXT_BYTES_MAX);
    gv_buf_init(&inquiry->params, GV_MEM_BUFFER, TEXT_BYTES_MAX);
    if (!continued->wants_store || abilities->stores_nothing) {
        begin_method(inquiry);
    } else if (abilities->reveals_store) {
        inquiry->step = STEP_STORE;
    } else {
        begin_stored(inquiry);
    }
}

void gv_inquiry_deinit(struct gv_inquiry *inquiry)
{
    gv_buf_deinit(&inquiry->raw.text);
    gv_buf_deinit(&inquiry->opening);
    gv_buf_deinit(&inquiry->ids);
    gv_buf_deinit(&inquiry->params);
}

static void give_up_method(struct gv_inquiry *inquiry)
{
    inquiry->methods &= inquiry->step == STEP_STORE ? 0 : ~GV_RESUME_BIT(inquiry->plan.method);
    begin_method(inquiry);
}

static const char *path_of(const struct gv_inquiry *inquiry)
{
    return inquiry->step == STEP_RENDER  ? inquiry->continued->format->probing->render_path
           : inquiry->step == STEP_SPACE ? inquiry->abilities.template_path
                                         : steps[inquiry->step].path;
}

enum gv_inquiry_result gv_inquiry_next(struct gv_inquiry *inquiry, struct gv_question *question,
                                       struct gv_buf *body)
{
    while (inquiry->step != STEP_NONE) {
        struct gv_pieces pieces = {.out = body};
        gv_buf_clear(body);
        steps[inquiry->step].write(inquiry, &pieces);
        if (pieces.err == GV_OK) {
            question->path = path_of(inquiry);
            /* A passing failure of the worker must not cost the model its reasoning. */
            question->is_optional = is_optional(inquiry) && !wants_raw_text(inquiry);
            return inquiry->step == STEP_SEND ? GV_INQUIRY_SEND : GV_INQUIRY_ASK;
        }
        gv_cut_reason_note(&inquiry->reason,
                           pieces.err == GV_EINVAL ? GV_CUT_PROMPT : gv_cut_reason_of(pieces.err));
        give_up_method(inquiry);
    }
    return GV_INQUIRY_NONE;
}

bool gv_inquiry_take_answer(struct gv_inquiry *inquiry, uint16_t status, struct gv_slice answer)
{
    GV_ASSERT(inquiry->step < STEP_SEND);
    inquiry->has_ignored_ids = false;
    if (inquiry->step == STEP_STORE) {
        read_store(inquiry, status, answer);
    } else if (!steps[inquiry->step].read(inquiry, status == 200 ? answer : gv_slice_text(""))) {
        if (!is_optional(inquiry)) {
            give_up_method(inquiry);
            return false;
        }
        send_text(inquiry);
    }
    return true;
}

const char *gv_inquiry_step_name(const struct gv_inquiry *inquiry)
{
    return inquiry->step < STEP_NONE ? steps[inquiry->step].name : "none";
}
