/*
 * test_spelling.c - a request and a response mean the same in every spelling.
 *
 * Each recording is written again with other white space, member order and escapes, and read in
 * other pieces. All that this layer finds in it is put into a summary, which must not change.
 */
#include "grapevine/api/answer_name.h"
#include "grapevine/api/answer_reader.h"
#include "grapevine/api/billing_line.h"
#include "grapevine/api/cached_tokens.h"
#include "grapevine/api/continued_body.h"
#include "grapevine/api/conversation.h"
#include "grapevine/api/provider_error.h"
#include "grapevine/api/signed_reasoning.h"
#include "grapevine/api/spent.h"
#include "grapevine/api/stored.h"
#include "grapevine/api/transcript.h"
#include "grapevine/api/unasked_usage.h"
#include "grapevine/base/text.h"
#include "grapevine/http/splice.h"
#include "support/answers.h"
#include "support/spelling.h"
#include "support/suite.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define SEEDS     60
#define MAX_BYTES ((size_t)1 << 24)
#define JSON      "application/json"
#define EVENTS    "text/event-stream"

struct exchange {
    const char *path;
    uint16_t status;
    const char *type;
    struct gv_slice body;
};

#define NOTE(summary, ...) GV_ASSERT(gv_buf_append_format(summary, __VA_ARGS__) == GV_OK)

static struct gv_buf new_buf(void)
{
    struct gv_buf buf;
    gv_buf_init(&buf, GV_MEM_GENERAL, MAX_BYTES);
    return buf;
}

static void append(struct gv_buf *buf, struct gv_slice bytes)
{
    GV_ASSERT(gv_buf_append(buf, bytes) == GV_OK);
}

static void note_text(struct gv_buf *summary, const char *label, struct gv_slice raw)
{
    uint8_t *where;
    NOTE(summary, "\n%s: ", label);
    GV_ASSERT(gv_buf_reserve(summary, raw.len + 1, &where) == GV_OK);
    gv_buf_commit(summary, gv_escape_normalise(raw, where, raw.len));
}

static enum gv_api api_of(const char *path)
{
    enum gv_api api;
    CU_ASSERT_FATAL(gv_api_find(gv_slice_text(path), &api));
    return api;
}

static const struct gv_api_path *route_of(const char *path)
{
    return gv_route_of(GV_METHOD_POST, gv_slice_text(path));
}

static void expect_same(struct gv_buf *wanted, struct gv_buf *got, const struct gv_buf *spelt)
{
    struct gv_slice texts[] = {gv_buf_slice(wanted), gv_buf_slice(got), gv_buf_slice(spelt)};
    bool is_same = gv_slice_equal(texts[0], texts[1]);
    for (size_t i = 0; i < 3 && !is_same; i++) {
        printf("%.*s\n--\n", (int)(texts[i].len < 2000 ? texts[i].len : 2000),
               (const char *)texts[i].data);
    }
    CU_ASSERT_FATAL(is_same);
}

/* ---- responses ---- */

/* The parts that see a response on its way to the client, in the order of the proxy's filters. */
struct relay {
    enum gv_api api;
    const struct gv_api_path *route;
    struct gv_answer_reader reader;
    struct gv_new_id new_id;
    struct gv_transcript transcript;
    struct gv_usage usage;
    struct gv_stream_position position;
    struct gv_member_walk name_walk;
    struct gv_buf renamed;
    struct gv_buf *summary;
};

static void pass_on(struct relay *relay, struct gv_slice bytes)
{
    struct gv_slice found;
    bool is_stream = relay->reader.form == GV_ANSWER_STREAM;
    if (gv_stored_read_id(&relay->new_id, bytes, &found)) {
        note_text(relay->summary, "id", found);
    }
    if (is_stream) {
        (void)gv_transcript_add(&relay->transcript, bytes, &found);
        gv_stream_position_advance(&relay->position, relay->api, bytes);
    }
    bool is_skipped =
        is_stream && !relay->reader.may_have_usage && relay->route->usage->is_under_usage;
    if (is_stream) {
        relay->usage.event_count = relay->reader.event_count;
        gv_usage_scan(&relay->usage, relay->route->usage,
                      gv_slice_of(bytes.data, is_skipped ? 0 : bytes.len));
    } else {
        gv_usage_feed(&relay->usage, relay->route->usage, bytes);
    }
    GV_ASSERT(gv_answer_name_replace(&relay->name_walk, gv_slice_text("<asked>"), bytes,
                                     &relay->renamed) == GV_OK);
}

static void note_bill(struct gv_buf *summary, const struct gv_usage *usage, enum gv_api api)
{
    for (int name = 0; name < GV_USAGE_COUNT; name++) {
        NOTE(summary, " %d:%" PRIu64, usage->found[name], usage->tokens[name]);
    }
    for (int is_whole = 0; is_whole < 2; is_whole++) {
        struct gv_spending spending = {
            .api = api, .work = GV_WORK_TEXT, .prompt_estimate = 77, .is_whole = is_whole};
        struct gv_spent spent = gv_spent_of(usage, &spending);
        NOTE(summary, " bill %" PRIu64 " %" PRIu64 " %" PRIu64 " %s", spent.prompt_tokens,
             spent.cached_tokens, spent.output_tokens, gv_spent_mark(&spent));
    }
}

static size_t count_of(struct gv_slice text, const char *words)
{
    size_t count = 0;
    for (const uint8_t *at; (at = gv_escape_find(text, words)) != NULL; count++) {
        text = gv_slice_of(at + 1, text.len - (size_t)(at + 1 - text.data));
    }
    return count;
}

/* What the client gets if the node has asked for the counts, and if prefill's counts are put in. */
static void note_edits(struct relay *relay, struct gv_slice body, bool is_stream)
{
    struct gv_buf out = new_buf();
    struct gv_cached_tokens tokens;
    struct gv_usage usage = {.is_stream = is_stream};
    if (is_stream && relay->route->usage->needs_asking) {
        struct gv_unasked_usage unasked;
        struct gv_slice bytes = body;
        gv_unasked_usage_init(&unasked, relay->api, true);
        GV_ASSERT(gv_unasked_usage_feed(&unasked, &bytes, GV_UNASKED_KEEP_NOTHING) == GV_OK);
        NOTE(relay->summary, "\nunasked: %zu %zu", count_of(bytes, "data: "),
             count_of(bytes, "usage\""));
        for (struct gv_slice event; gv_sse_next(&bytes, &event);) {
            struct gv_slice json = gv_sse_data(event);
            if (json.len != 0 && json.data[0] == '{') {
                CU_ASSERT_EQUAL(gv_splice_error(json), SIZE_MAX);
            }
        }
        gv_unasked_usage_deinit(&unasked);
    }
    if (gv_api_get(relay->api)->answer != NULL) {
        gv_cached_tokens_begin(&tokens, relay->api,
                               gv_slice_text("{\"usage\":{\"cached_tokens\":3,\"input_tokens\":900,"
                                             "\"cache_read_input_tokens\":3}}"));
        if (gv_usage_is_in_parts(relay->api)) {
            GV_ASSERT(gv_cached_tokens_divide(&tokens, body, &out) == GV_OK);
        }
        gv_usage_feed(&usage, relay->route->usage,
                      out.len > 0 ? gv_buf_slice(&out)
                                  : gv_cached_tokens_correct(&tokens, body, &out));
        note_bill(relay->summary, &usage, relay->api);
    }
    gv_buf_deinit(&out);
}

static void note_transcript(struct gv_transcript *transcript, struct gv_buf *summary)
{
    bool can_continue = gv_transcript_read(transcript);
    NOTE(summary, "\ntranscript: limit %d", transcript->limit);
    if (can_continue) {
        NOTE(summary, " held %zu calls %u tokens %" PRIu64 " %" PRIu64 " ends %d%d%d",
             count_of(gv_transcript_rest(transcript), "data: "), transcript->call_count,
             transcript->total_tokens, transcript->solid_tokens, transcript->has_finish,
             transcript->is_at_limit, transcript->is_done);
        note_text(summary, "reasoning", gv_buf_slice(&transcript->reasoning));
        note_text(summary, "text", gv_buf_slice(&transcript->text));
        note_text(summary, "calls", gv_buf_slice(&transcript->calls));
    }
}

/* It stands for the signs that the kinds of engines declare. */
static enum gv_sign read_sign(struct gv_slice text)
{
    return gv_escape_find(text, "queue is full") != NULL ? GV_SIGN_FULL : GV_SIGN_NONE;
}

/* Read the response in pieces of up to `most` bytes. Returns its verdict. */
static struct gv_verdict summarise(struct exchange exchange, size_t most, struct gv_prng *prng,
                                   struct gv_buf *summary)
{
    struct gv_header type = {GV_SLICE("content-type"), gv_slice_text(exchange.type)};
    bool is_json = strcmp(exchange.type, JSON) == 0;
    struct gv_slice body = exchange.body;
    struct gv_head head = {.status = exchange.status,
                           .headers = &type,
                           .header_count = 1,
                           .has_content_length = is_json,
                           .content_length = body.len};
    struct relay relay = {
        .api = api_of(exchange.path),
        .route = route_of(exchange.path),
        .usage = {.is_stream = !is_json, .is_lines = strstr(exchange.type, "ndjson") != NULL},
        .renamed = new_buf(),
        .summary = summary};
    struct gv_answer_reader *reader = &relay.reader;
    gv_transcript_init(&relay.transcript, relay.api, MAX_BYTES);
    relay.transcript.held_bytes_max = MAX_BYTES;
    gv_answer_reader_begin(reader, relay.api, &head, MAX_BYTES);
    reader->read_sign = read_sign;
    for (size_t at = 0, len; at < body.len; at += len) {
        len = most >= body.len ? most : 1 + gv_prng_below(prng, most);
        struct gv_slice bytes =
            gv_slice_of(body.data + at, len < body.len - at ? len : body.len - at);
        CU_ASSERT_EQUAL_FATAL(gv_answer_reader_feed(reader, &bytes), GV_OK);
        pass_on(&relay, bytes);
    }
    pass_on(&relay, gv_answer_reader_end(reader));
    struct gv_verdict verdict = reader->verdict;
    NOTE(summary, "\nverdict %d %d flags %d%d%d%d%d events %u names %zu number %u", verdict.kind,
         verdict.status, reader->has_output, reader->is_holding, reader->is_finished,
         reader->has_last_event, reader->lacks_error, reader->event_count,
         count_of(gv_buf_slice(&relay.renamed), "<asked>"), relay.position.next_number);
    note_bill(summary, &relay.usage, relay.api);
    if (verdict.kind != GV_VERDICT_OUTPUT) {
        struct gv_provider_failure failure =
            gv_provider_error_read(verdict.status, exchange.status == 200, body);
        NOTE(summary, "\nof a provider: %d %d %s %s", failure.error, failure.status, failure.code,
             failure.param);
    }
    note_text(summary, "position",
              gv_slice_text(relay.position.names != NULL ? relay.position.names : ""));
    note_transcript(&relay.transcript, summary);
    note_edits(&relay, body, strcmp(exchange.type, EVENTS) == 0);
    gv_answer_reader_reset(reader);
    gv_transcript_deinit(&relay.transcript);
    gv_stream_position_deinit(&relay.position);
    gv_buf_deinit(&relay.renamed);
    return verdict;
}

static struct gv_verdict check_response(struct exchange exchange)
{
    struct gv_buf wanted = new_buf();
    struct gv_verdict verdict = summarise(exchange, MAX_BYTES, NULL, &wanted);
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct gv_spelling spelling = gv_spelling_of(seed + exchange.body.len * SEEDS);
        struct gv_buf spelt = new_buf();
        struct gv_buf got = new_buf();
        (strcmp(exchange.type, JSON) == 0 ? gv_spelling_write : gv_spelling_write_stream)(
            &spelling, exchange.body, &spelt);
        struct exchange other = {exchange.path, exchange.status, exchange.type,
                                 gv_buf_slice(&spelt)};
        /* Beyond this length, the text of an error is not read. */
        if (exchange.status < 400 || spelt.len <= GV_VERDICT_TEXT_BYTES) {
            (void)summarise(other, (size_t)4 << gv_prng_below(&spelling.prng, 14), &spelling.prng,
                            &got);
            expect_same(&wanted, &got, &spelt);
        }
        gv_buf_deinit(&spelt);
        gv_buf_deinit(&got);
    }
    gv_buf_deinit(&wanted);
    return verdict;
}

/* A stream may also break behind any of its events. */
static void check_with_breaks(struct exchange exchange)
{
    struct gv_slice rest = exchange.body;
    struct gv_slice event;
    (void)check_response(exchange);
    for (size_t count = 1; strcmp(exchange.type, EVENTS) == 0 && gv_sse_next(&rest, &event);
         count++) {
        exchange.body.len = (size_t)(rest.data - exchange.body.data);
        if (count % 17 == 2) {
            (void)check_response(exchange);
        }
    }
}

/* ---- requests ---- */

/* A template renders members in their order, so the canonical text itself counts only `in_order`.
 */
static struct gv_request_size summarise_request(const char *path, struct gv_slice json,
                                                bool in_order, struct gv_buf *summary)
{
    struct gv_prompt_reader *reader;
    struct gv_prompt prompt;
    enum gv_problem problem;
    enum gv_api api = api_of(path);
    struct gv_buf text = new_buf();
    struct gv_buf body = new_buf();
    append(&body, json);
    gv_billing_line_remove(&body);
    GV_ASSERT(gv_prompt_reader_new(&reader) == GV_OK);
    CU_ASSERT_EQUAL_FATAL(
        gv_prompt_read(reader, api, gv_buf_slice(&body), &text, &prompt, &problem), GV_OK);
    NOTE(summary, "size %" PRIu64 " %" PRIu64 " %u %u canonical %zu %zu %u %u flags %d%d%d%d%d%d",
         prompt.size.input.text_bytes, prompt.size.input.tokens, prompt.size.answer_count,
         prompt.size.max_tokens, prompt.canonical.len, prompt.opening_bytes, prompt.ends.system,
         prompt.ends.history, prompt.stream, prompt.logprobs, prompt.usage_request,
         prompt.omits_media, gv_signed_reasoning_is_in(json),
         gv_conversation_cache_key(json).len > 0);
    note_text(summary, "model", prompt.model);
    append(summary, gv_slice_of(prompt.canonical.data, in_order ? prompt.canonical.len : 0));
    if (gv_api_get(api)->request != NULL) {
        struct gv_continued_body continued;
        NOTE(summary, "\ncontinuation %d",
             gv_continued_body_init(&continued, api, &body, gv_slice_text("")));
        gv_continued_body_deinit(&continued);
    }
    gv_prompt_reader_free(reader);
    gv_buf_deinit(&text);
    gv_buf_deinit(&body);
    return prompt.size;
}

static void check_request(const char *path, struct gv_slice json)
{
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct gv_spelling spelling = gv_spelling_of(seed + json.len * SEEDS);
        struct gv_buf bufs[] = {new_buf(), new_buf(), new_buf()};
        gv_spelling_write(&spelling, json, &bufs[2]);
        (void)summarise_request(path, json, !spelling.reorders, &bufs[0]);
        (void)summarise_request(path, gv_buf_slice(&bufs[2]), !spelling.reorders, &bufs[1]);
        expect_same(&bufs[0], &bufs[1], &bufs[2]);
        for (size_t i = 0; i < 3; i++) {
            gv_buf_deinit(&bufs[i]);
        }
    }
}

/* ---- cases ---- */

/* Valid until the next call. */
static struct gv_slice load(const char *folder, const char *name)
{
    static char text[1 << 20];
    char path[4096];
    const char *root = getenv("GV_SOURCE");
    snprintf(path, sizeof path, "%s/tests/%s/%s", root != NULL ? root : ".", folder, name);
    FILE *file = fopen(path, "rb");
    GV_ASSERT(file != NULL);
    size_t len = fread(text, 1, sizeof text - 1, file);
    text[len] = '\0';
    (void)fclose(file);
    return gv_slice_of(text, len);
}

/* The rows below are easier to read with ' for each quote. Valid until the next call. */
static struct gv_slice quoted(const char *text)
{
    static uint8_t json[4096];
    GV_ASSERT(strlen(text) <= sizeof json);
    for (size_t i = 0; text[i] != '\0'; i++) {
        json[i] = (uint8_t)(text[i] == '\'' ? '"' : text[i]);
    }
    return gv_slice_of(json, strlen(text));
}

static void recordings_of_real_engines_mean_the_same_in_every_spelling(void)
{
    static const char *const files[] = {"vllm.txt", "sglang.txt", "llamacpp.txt", "ollama.txt"};
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        size_t count = 0;
        for (struct gv_slice rest = load("recordings", files[i]); rest.len > 0; count++) {
            char line[256];
            char *words[5];
            char *more = NULL;
            CU_ASSERT_FATAL(gv_slice_copy_text(gv_text_take_line(&rest), line, sizeof line));
            for (size_t k = 0; k < 5; k++) {
                words[k] = strtok_r(k == 0 ? line : NULL, " ", &more);
                GV_ASSERT(words[k] != NULL);
            }
            size_t asked = strtoul(words[3], NULL, 10);
            size_t answered = strtoul(words[4], NULL, 10);
            check_request(words[0], gv_slice_of(rest.data, asked));
            check_with_breaks((struct exchange){words[0], (uint16_t)strtoul(words[1], NULL, 10),
                                                words[2],
                                                gv_slice_of(rest.data + asked + 1, answered)});
            rest = gv_slice_of(rest.data + asked + answered + 2, rest.len - asked - answered - 2);
        }
        GV_ASSERT_THAT(count, >=, 15);
    }
}

static void recorded_streams_of_the_fuzz_corpus_do_too(void)
{
    static const char *const rows[][2] = {
        {"chat-tokens", "/v1/chat/completions"}, {"chat-replay", "/v1/chat/completions"},
        {"messages-tokens", "/v1/messages"},     {"messages-replay", "/v1/messages"},
        {"responses-tokens", "/v1/responses"},   {"responses-replay", "/v1/responses"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_slice file = load("fuzz/corpus/events", rows[i][0]);
        for (const char *at = (const char *)file.data; *at != '\0';
             at += 1 + strcspn(at + 1, "|")) {
            struct gv_slice stream = gv_slice_of(at + 1, strcspn(at + 1, "|"));
            stream.len = gv_sse_whole_bytes(stream, 0);
            (void)check_response((struct exchange){rows[i][1], 200, EVENTS, stream});
        }
    }
}

static void every_ending_in_every_api_does_too(void)
{
    for (int i = 0; i < GV_ANSWERS_APIS * 5 * 4; i++) {
        struct gv_answers_plan plan = {.api = (enum gv_answers_api)(i % GV_ANSWERS_APIS),
                                       .end = (enum gv_answers_end)(i / GV_ANSWERS_APIS % 5),
                                       .is_stream = i / 25 % 2 == 1,
                                       .has_preamble = true,
                                       .to = i / 50 * 3};
        char text[GV_ANSWERS_BYTES];
        struct gv_slice body = gv_slice_of(text, gv_answers_write(&plan, text));
        if (plan.is_stream || body.len > 0) {
            (void)check_response((struct exchange){gv_answers_path(plan.api), 200,
                                                   plan.is_stream ? EVENTS : JSON, body});
        }
    }
}

#define CHAT "/v1/chat/completions"
#define CHUNK(more)                                                                                \
    "data: {'id':'c','choices':[{'index':0,'delta':{'content':'a'},'finish_reason':" more "\n\n"
#define TOKEN CHUNK("null}]}")

static void failures_are_recognised_in_every_spelling(void)
{
    static const struct {
        struct exchange exchange;
        const char *body;
        struct gv_verdict verdict;
    } rows[] = {
        {{"/v1/responses", 400, JSON, {0}},
         "{'error':{'message':'500: down','code':400}}",
         {GV_VERDICT_FAILED, 500}},
        {{"/v1/responses", 400, JSON, {0}},
         "{'object':'error','message':'503: The request queue is full.'}",
         {GV_VERDICT_REFUSED, 503}},
        {{"/v1/responses", 400, JSON, {0}},
         "{'error':{'message':'no','input':{'message':'500: mine'}}}",
         {GV_VERDICT_REJECTED, 400}},
        {{CHAT, 400, JSON, {0}},
         "{'error':{'message':'beyond the maximum context length'}}",
         {GV_VERDICT_TOO_LONG, 400}},
        {{CHAT, 200, JSON, {0}},
         "{'id':'a response that begins with other members','error':{'code':502}}",
         {GV_VERDICT_FAILED, 502}},
        {{CHAT, 200, JSON, {0}},
         "{'choices':[{'finish_reason':'error'}]}",
         {GV_VERDICT_FAILED, 500}},
        {{CHAT, 200, JSON, {0}},
         "{'error':null,'choices':[{'message':{'content':'error'},'finish_reason':'stop'}]}",
         {GV_VERDICT_OUTPUT, 200}},
        {{CHAT, 200, EVENTS, {0}},
         TOKEN CHUNK("null}],'error':{'code':502}}"),
         {GV_VERDICT_FAILED, 502}},
        {{CHAT, 200, EVENTS, {0}},
         TOKEN CHUNK("'abort','more':{'finish_reason':null}}]}"),
         {GV_VERDICT_ABORTED, 200}},
        {{"/v1/completions", 200, EVENTS, {0}},
         "data: "
         "{'id':'c','choices':[{'text':'a','finish_reason':null}],'usage':{'prompt_tokens':0,'"
         "completion_tokens':0}}\n\n",
         {GV_VERDICT_STOPPED, 502}},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct exchange exchange = rows[i].exchange;
        exchange.body = quoted(rows[i].body);
        struct gv_verdict verdict = check_response(exchange);
        CU_ASSERT_EQUAL(verdict.kind, rows[i].verdict.kind);
        CU_ASSERT_EQUAL(verdict.status, rows[i].verdict.status);
    }
}

#define ITERATIONS                                                                                 \
    "'usage':{'input_tokens':100,'output_tokens':10,'cache_read_input_tokens':0,'iterations':["    \
    "{'type':'compaction','input_tokens':100000,'cache_read_input_tokens':40000,'cache_creation_"  \
    "input_tokens':10000,'output_tokens':3000},"                                                   \
    "{'type':'message','input_tokens':100,'output_tokens':10}]}"

static void the_bill_has_what_a_provider_bills_in_every_spelling(void)
{
    static const struct {
        const char *path, *body;
        uint64_t prompt, cached, output;
    } rows[] = {
        {CHAT, "{'usage':{'prompt_tokens':100,'completion_tokens':100,'total_tokens':2000}}", 100,
         0, 1900},
        {CHAT, "{'usage':{'prompt_tokens':21,'completion_tokens':0,'total_tokens':81}}", 21, 0, 60},
        {CHAT, "{'usage':{'prompt_tokens':21,'total_tokens':81}}", 21, 0, 60},
        {CHAT,
         "{'usage':{'prompt_tokens':9,'completion_tokens':5,'total_tokens':14,'completion_tokens_"
         "details':{'reasoning_tokens':3}}}",
         9, 0, 5},
        {CHAT, "{'usage':{'prompt_tokens':9,'completion_tokens':5,'total_tokens':0}}", 9, 0, 5},
        {CHAT,
         TOKEN CHUNK(
             "'stop'}],'usage':{'prompt_tokens':9,'completion_tokens':2,'total_tokens':90}}"),
         9, 0, 81},
        {"/v1/responses",
         "{'status':'completed','usage':{'input_tokens':9,'output_tokens':2,'total_tokens':90}}", 9,
         0, 81},
        {"/v1/embeddings", "{'usage':{'total_tokens':500}}", 500, 0, 0},
        {"/v1/embeddings", "{'usage':{'total_tokens':5}}", 5, 0, 0},
        {"/v1/messages", "{'type':'message','stop_reason':'end_turn'," ITERATIONS "}", 150100,
         40000, 3010},
        {"/v1/messages", "{'usage':{'input_tokens':9,'output_tokens':5,'iterations':[]}}", 9, 0, 5},
        {"/v1/messages", /* a later list replaces an earlier one */
         "data: {'type':'message_start','message':{" ITERATIONS "}}\n\n"
         "data: {'type':'message_delta','delta':{'stop_reason':'end_turn'}," ITERATIONS "}\n\n",
         150100, 40000, 3010},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_usage usage = {.is_stream = rows[i].body[0] != '{'};
        const struct gv_api_path *route = route_of(rows[i].path);
        struct gv_slice body = quoted(rows[i].body);
        gv_usage_feed(&usage, route->usage, body);
        struct gv_spent spent = gv_spent_of(
            &usage,
            &(struct gv_spending){.work = route->work, .prompt_estimate = 77, .is_whole = true});
        CU_ASSERT_EQUAL(spent.prompt_tokens, rows[i].prompt);
        CU_ASSERT_EQUAL(spent.cached_tokens, rows[i].cached);
        CU_ASSERT_EQUAL(spent.output_tokens, rows[i].output);
        (void)check_response(
            (struct exchange){rows[i].path, 200, usage.is_stream ? EVENTS : JSON, body});
    }
}

#define USER(content) "[{'role':'user','content':" content "}]"
#define IMAGE(url)    "[{'type':'image_url','image_url':{'url':'" url "'}}]"

static void requests_of_every_shape_cost_the_same_in_every_spelling(void)
{
    static const char *const rows[][2] = {
        {CHAT, "{'stream':'true','max_tokens':'12','prompt_cache_key':'k','messages':" USER(
                   IMAGE("http://a/b/c.png")) "}"},
        {CHAT, "{'tool_choice':'auto','response_format':{'type':'text'},'messages':" USER(
                   "[{'type':'image_url','uuid':'u','image_url':{'url':null}}]") "}"},
        {CHAT, "{'messages':[{'role':'assistant','tool_calls':[{'id':'1','cache_control':{'type':'"
               "ephemeral'},'extra_content':{'google':{'thought_signature':'s'}}}]}]}"},
        {"/v1/chat/completions/batch",
         "{'messages':[" USER("'a'") "," USER(IMAGE("http://a/b")) "]}"},
        {"/v1/messages", "{'system':[{'type':'text','text':'x-anthropic-billing-header: a=1; "
                         "b=2;\\nBe brief.'}],'messages':" USER(
                             "[{'type':'image','source':{'type':'url','url':'http://a/"
                             "b'}},{'type':'thinking','thinking':'t','signature':'s'}]") "}"},
        {"/v1/responses", "{'include':['message.output_text.logprobs'],'input':" USER(
                              "[{'type':'input_image','image_url':'http://a/b'}]") "}"},
        {"/generate", "{'text':'é <image> / <image>','image_data':['http://a/b','c']}"},
        {"/generate", "{'text':['a','longer <image>'],'image_data':[null,['http://a/b']]}"},
        {"/generate", "{'input_ids':[1,2,9,3],'image_data':'http://a/b'}"},
        {"/v1/embeddings", "{'input':[{'image':'a','text':'é/b'},{'images':['a',{'k':1},'b']}]}"},
        {"/v1/embeddings", "{'input':[[1,2,3],[],[4]]}"},
        {"/v1/rerank", "{'query':'é','documents':['a/b','c']}"},
        {"/api/chat", "{'messages':[{'role':'user','content':'a','images':['b/c']}]}"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        check_request(rows[i][0], quoted(rows[i][1]));
    }
}

static void text_costs_the_same_as_a_string_and_as_a_part(void)
{
#define PART(type) "[{'type':'" type "','text':'a vine'}]"
    static const char *const rows[][3] = {
        {CHAT, "{'messages':" USER("'a vine'") "}", "{'messages':" USER(PART("text")) "}"},
        {"/v1/chat/completions/batch", "{'messages':[" USER("'a'") "," USER("'a vine'") "]}",
         "{'messages':[" USER("'a'") "," USER(PART("text")) "]}"},
        {"/v1/messages", "{'system':'a vine','messages':" USER("'a vine'") "}",
         "{'system':" PART("text") ",'messages':" USER(PART("text")) "}"},
        {"/v1/responses", "{'input':'a vine'}", "{'input':" USER(PART("input_text")) "}"},
        {"/v1/embeddings", "{'messages':" USER("'a vine'") "}",
         "{'messages':" USER(PART("text")) "}"},
        {"/score", "{'data_1':'a','data_2':['a vine']}",
         "{'data_1':'a','data_2':{'content':" PART("text") "}}"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_buf first = new_buf();
        struct gv_buf second = new_buf();
        GV_ASSERT_THAT(
            summarise_request(rows[i][0], quoted(rows[i][1]), true, &first).input.text_bytes, >,
            strlen("a vine"));
        (void)summarise_request(rows[i][0], quoted(rows[i][2]), true, &second);
        expect_same(&first, &second, &second);
        gv_buf_deinit(&first);
        gv_buf_deinit(&second);
    }
}

GV_SUITE("api/spelling", GV_CASE(recordings_of_real_engines_mean_the_same_in_every_spelling),
         GV_CASE(recorded_streams_of_the_fuzz_corpus_do_too),
         GV_CASE(every_ending_in_every_api_does_too),
         GV_CASE(failures_are_recognised_in_every_spelling),
         GV_CASE(the_bill_has_what_a_provider_bills_in_every_spelling),
         GV_CASE(requests_of_every_shape_cost_the_same_in_every_spelling),
         GV_CASE(text_costs_the_same_as_a_string_and_as_a_part))
