/* raw_answer.c - see raw_answer.h. */
#include "api/continuation/raw_answer.h"

/* The placeholders in the sample. No JSON escape contains a Z, so no match starts inside one. */
#define ASK     "ZqAsk"
#define THOUGHT "ZqThought"
#define TEXT    "ZqText"
#define FIRST   "ZqFirst"
#define SECOND  "ZqSecond"
#define LAST    "ZqLast"

#define CALL(name)                                                                                 \
    "{\"id\":\"sample000\",\"type\":\"function\",\"function\":{\"name\":\"" name                   \
    "\",\"arguments\":\"{}\"}}"

#define TAG_BYTES_MAX 32u

/* Append a call as vLLM presents it to the model, where every tool is a function. A namespace
 * becomes a prefix, "namespace__name", and the text of a custom tool becomes the argument
 * "input". */
static void write_call(struct gv_slice call, struct gv_pieces *pieces)
{
    struct gv_slice function = gv_member_of(call, "function");
    struct gv_slice space = gv_inside_of(gv_member_of(call, "namespace"));
    struct gv_slice arguments = gv_member_of(function, "arguments");
    gv_pieces_text(pieces, ",{\"id\":");
    gv_pieces_add(pieces, gv_member_of(call, "id"));
    gv_pieces_text(pieces, ",\"type\":\"function\",\"function\":{\"name\":\"");
    gv_pieces_add(pieces, space);
    gv_pieces_text(pieces, space.len > 0 ? "__" : "");
    gv_pieces_add(pieces, gv_inside_of(gv_member_of(function, "name")));
    gv_pieces_text(pieces, "\",\"arguments\":");
    if (gv_escape_equals(gv_member_of(call, "type"), "\"custom\"")) {
        gv_pieces_text(pieces, "\"{\\\"input\\\": ");
        gv_pieces_escape(pieces, arguments);
        gv_pieces_text(pieces, "}\"");
    } else {
        gv_pieces_add(pieces, arguments);
    }
    gv_pieces_text(pieces, "}}");
}

/* The client's calls are enclosed in dummy calls. The two before them show what the template puts
 * between calls, and the one after them shows where they end. */
void gv_raw_answer_write_sample(const struct gv_transcript *transcript, bool has_turn,
                                struct gv_pieces *pieces)
{
    gv_pieces_text(pieces, "[{\"role\":\"user\",\"content\":\"" ASK "\"}");
    if (has_turn) {
        gv_pieces_text(pieces, ",{\"role\":\"assistant\",\"reasoning\":\"" THOUGHT
                               "\",\"reasoning_content\":\"" THOUGHT "\",\"content\":\"" TEXT "\"");
        if (transcript->call_count > 0) {
            gv_pieces_text(pieces, ",\"tool_calls\":[" CALL(FIRST) "," CALL(SECOND));
            struct gv_slice call;
            for (struct gv_slice rest = gv_buf_slice(&transcript->calls);
                 gv_splice_next(&rest, &call);) {
                write_call(call, pieces);
            }
            gv_pieces_text(pieces, "," CALL(LAST) "]");
        }
        gv_pieces_text(pieces, "}");
    }
    gv_pieces_text(pieces, "]");
}

/* ---- texts ---- */

static struct gv_slice behind(struct gv_slice text, size_t bytes)
{
    return bytes == 0 ? text : gv_slice_of(text.data + bytes, text.len - bytes);
}

static struct gv_slice trim_end(struct gv_slice text)
{
    return gv_slice_of(text.data, gv_json_trimmed_bytes(text));
}

static struct gv_slice trim_start(struct gv_slice text)
{
    static const char *const spaces[] = {" ", "\n", "\r", "\t"};
    for (size_t i = 0; i < sizeof spaces / sizeof spaces[0];) {
        size_t len = gv_escape_match(text, spaces[i]);
        text = len != SIZE_MAX ? behind(text, len) : text;
        i = len != SIZE_MAX ? 0 : i + 1;
    }
    return text;
}

static bool starts_blank(struct gv_slice text)
{
    return trim_start(text).len < text.len;
}

static bool ends_blank(struct gv_slice text)
{
    return trim_end(text).len < text.len;
}

static bool has_prefix(struct gv_slice text, struct gv_slice prefix)
{
    return text.len >= prefix.len && gv_slice_equal(gv_slice_of(text.data, prefix.len), prefix);
}

static bool has_word(struct gv_slice text, const char *word)
{
    return text.len > 0 && gv_slice_find(text, gv_slice_text(word)) != NULL;
}

/* Set `*before` to what precedes `mark` in `*text`, and `*text` to what follows it. */
static bool split(struct gv_slice *text, const char *mark, struct gv_slice *before)
{
    const uint8_t *at = text->len > 0 ? gv_slice_find(*text, gv_slice_text(mark)) : NULL;
    if (at == NULL) {
        return false;
    }
    *before = gv_slice_of(text->data, (size_t)(at - text->data));
    *text = behind(*text, before->len + strlen(mark));
    return true;
}

/* Does `text` end with a whole character, and not inside an escape? */
static bool is_whole(struct gv_slice text)
{
    size_t at = 0;
    while (at < text.len) {
        bool is_long = at + 1 < text.len && text.data[at + 1] == 'u';
        at += text.data[at] != '\\' ? 1 : is_long ? 6 : 2;
    }
    return at == text.len;
}

/* ---- reading the sample ---- */

/* The markers that the model writes around its reasoning and tool calls. */
struct frame {
    bool has_reasoning;
    struct gv_slice opener; /* opens the reasoning, as "<think>"; empty if the prompt does */
    struct gv_slice closer;
    struct gv_slice gap;             /* the white space between the text and the first call */
    struct gv_slice call_head;       /* the start of a call, up to the tool's name */
    struct gv_slice calls;           /* the client's calls as rendered, from the first name on */
    char guessed[TAG_BYTES_MAX + 2]; /* the memory of `closer` if that is a guess */
};

/* Templates like DeepSeek-R1's end the prompt with "<think>" and drop the reasoning from all
 * messages, so the sample lacks the closing marker. It is guessed by adding a slash. After a wrong
 * guess the engine keeps reasoning, and the inquiry's proof fails. */
static void guess_closer(struct gv_slice prompt, struct frame *frame)
{
    prompt = trim_end(prompt);
    size_t at = prompt.len;
    while (at > 0 && prompt.data[at - 1] != '<') {
        at -= 1;
    }
    struct gv_slice name = behind(prompt, at);
    if (at > 0 && name.len < TAG_BYTES_MAX && has_word(name, "think") && name.data[0] != '/' &&
        name.data[name.len - 1] == '>') {
        memcpy(frame->guessed, "</", 2);
        memcpy(frame->guessed + 2, name.data, name.len);
        frame->closer = gv_slice_of(frame->guessed, name.len + 2);
        frame->has_reasoning = true;
    }
}

/* Find the markers around reasoning. `prompt` is what follows the user's question in the opening,
 * and `head` is what lies between that question and the answer's text in the turn. Returns false if
 * the template puts unknown markers before the text. */
static bool read_reasoning(struct gv_slice prompt, struct gv_slice head, struct frame *frame)
{
    struct gv_slice before;
    if (!split(&head, THOUGHT, &before)) {
        guess_closer(prompt, frame);
        return frame->has_reasoning || has_prefix(prompt, trim_end(head));
    }
    frame->closer = head;
    frame->has_reasoning = has_prefix(before, trim_end(prompt)) && trim_end(head).len > 0;
    if (frame->has_reasoning) {
        frame->opener = has_prefix(before, prompt)
                            ? behind(before, prompt.len)
                            : trim_start(behind(before, trim_end(prompt).len));
    }
    return true;
}

/* Find the client's calls in `rest`, the part of the turn after the text. Returns false unless a
 * later call starts like the first, which is not so if an outer marker encloses all calls. The
 * engine's tool parser starts afresh, and would not recognise the next call then. */
static bool read_calls(struct gv_slice rest, struct frame *frame)
{
    struct gv_slice head;
    struct gv_slice between;
    struct gv_slice more;
    if (!split(&rest, FIRST, &head) || !split(&rest, SECOND, &between) ||
        !has_prefix(rest, between)) {
        return false;
    }
    rest = behind(rest, between.len);
    struct gv_slice calls = gv_slice_of(rest.data, 0);
    while (split(&rest, LAST, &more)) { /* take the last match: the calls may contain it */
        calls.len = (size_t)(more.data + more.len - calls.data);
    }
    frame->call_head = trim_start(head);
    frame->gap = gv_slice_of(head.data, head.len - frame->call_head.len);
    if (frame->call_head.len == 0 || calls.len <= frame->call_head.len) {
        return false;
    }
    frame->calls = gv_slice_of(calls.data, calls.len - frame->call_head.len);
    return gv_slice_equal(behind(calls, frame->calls.len), frame->call_head) &&
           is_whole(frame->calls);
}

/* Derive the markers from the two renderings of the sample. The channels of gpt-oss are refused,
 * because their parser expects every answer to start with a header, whatever the prompt ends
 * with. */
static bool read_frame(struct gv_slice opening, struct gv_slice turn,
                       const struct gv_transcript *transcript, struct frame *frame)
{
    struct gv_slice head;
    return split(&opening, ASK, &head) && split(&turn, ASK, &head) && split(&turn, TEXT, &head) &&
           !has_word(head, "<|channel|>") && read_reasoning(opening, head, frame) &&
           (frame->has_reasoning || transcript->reasoning.len == 0) &&
           (transcript->call_count == 0 || read_calls(turn, frame));
}

/* ---- writing the answer ---- */

/* Append the reasoning between its markers. It stays open if neither text nor a call follows. */
static void add_reasoning(const struct frame *frame, const struct gv_transcript *transcript,
                          struct gv_raw_answer *raw, struct gv_pieces *pieces)
{
    struct gv_slice reasoning = gv_buf_slice(&transcript->reasoning);
    struct gv_slice closer = trim_start(frame->closer);
    struct gv_slice mark = trim_end(closer);
    raw->is_open = transcript->text.len == 0 && transcript->call_count == 0;
    raw->is_guessed = frame->guessed[0] != '\0';
    gv_pieces_add(pieces, starts_blank(reasoning) ? trim_end(frame->opener) : frame->opener);
    raw->reasoning_from = trim_end(gv_buf_slice(&raw->text)).len;
    gv_pieces_add(pieces, reasoning);
    if (!raw->is_open && !ends_blank(reasoning)) {
        gv_pieces_add(pieces, gv_slice_of(frame->closer.data, frame->closer.len - closer.len));
    }
    raw->reasoning_to = raw->text.len;
    if (!raw->is_open) {
        gv_pieces_add(pieces, mark);
    }
    raw->marks_to = raw->text.len;
    if (!raw->is_open && !starts_blank(gv_buf_slice(&transcript->text))) {
        gv_pieces_add(pieces, behind(closer, mark.len));
    }
}

enum gv_err gv_raw_answer_build(struct gv_slice opening, struct gv_slice turn,
                                const struct gv_transcript *transcript, struct gv_raw_answer *raw)
{
    struct frame frame = {.has_reasoning = false};
    struct gv_pieces pieces = {.out = &raw->text};
    struct gv_slice text = gv_buf_slice(&transcript->text);
    if (!read_frame(opening, turn, transcript, &frame)) {
        return GV_EUNSUPPORTED;
    }
    if (transcript->reasoning.len > 0) {
        add_reasoning(&frame, transcript, raw, &pieces);
    }
    if (transcript->call_count == 0) {
        gv_pieces_add(&pieces, gv_transcript_solid(transcript));
        return pieces.err;
    }
    gv_pieces_add(&pieces, text);
    if (text.len > 0 && !ends_blank(text)) {
        gv_pieces_add(&pieces, frame.gap);
    }
    gv_pieces_add(&pieces, frame.call_head);
    gv_pieces_add(&pieces, transcript->has_finish ? trim_end(frame.calls) : frame.calls);
    return pieces.err;
}

size_t gv_raw_answer_doubled_space(struct gv_slice turn, struct gv_slice reasoning)
{
    struct gv_slice head;
    if (!split(&turn, THOUGHT, &head)) {
        return 0;
    }
    struct gv_slice space = gv_slice_of(turn.data, turn.len - trim_start(turn).len);
    struct gv_slice own = behind(reasoning, trim_end(reasoning).len);
    bool has_it = own.len >= space.len && gv_slice_equal(behind(own, own.len - space.len), space);
    return has_it && space.len < reasoning.len ? space.len : 0;
}
