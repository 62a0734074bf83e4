/*
 * test_inquiry.c - the questions to the next worker, and the request that follows from its answers.
 *
 * The worker is a list of answers. Its prompt has the ids 1 to 4, and the answer so far 7 and 8.
 * JSON is written with single quotes here.
 */
#include "grapevine/api/inquiry.h"
#include "support/suite.h"

#include <stdio.h>
#include <stdlib.h>

#define BYTES 4000

#define CHAT(more) "{" more "'model':'m','stream':true,'messages':[{'role':'user','content':'a'}]}"
#define RESPONSES(more) "{" more "'model':'m','stream':true,'input':'a'}"

#define TEMPLATE                                                                                   \
    "{'tokens':[9,3,4]}", "{'prompt':'ZqAsk<bot>'}", "{'tokens':[9]}",                             \
        "{'text':'ZqAsk<bot><t>ZqThought</t>ZqText'}"
#define ANSWER      TEMPLATE, "{'tokens':[7,8]}", "{'tokens':[8]}"
#define CHAT_PROMPT "{'prompt_token_ids':[1,2,3,4],'usage':{'prompt_tokens':4}}"
#define CHAT_PROOF(count, delta)                                                                   \
    "data: {'choices':[{'delta':{" delta "}}]}\n\ndata: {'usage':{'prompt_tokens':" #count "}}"    \
    "\n\n"
#define MESSAGES_PROOF(more)                                                                       \
    ("event: message_start\r\n"                                                                    \
     "data: {'message':{'usage':{'input_tokens':1,'cache_read_input_tokens':5}}}\r\n\r\n" more)
#define RESPONSES_PROMPT "{'input_messages':[{'tokens':[1,2,3,4]}],'usage':{'input_tokens':4}}"
#define RESPONSES_PROOF(count) ("data: {'response':{'usage':{'input_tokens':" #count "}}}\n\n")
#define IDS                    "'kv_transfer_params':{'prompt_token_ids':[1,2,3,4,7,8]}"

static const struct gv_abilities vllm = {.tokenize_member = "prompt",
                                         .continues_chat = true,
                                         .takes_prompt_ids = true,
                                         .reveals_store = true};
static const struct gv_abilities sglang = {
    .answers_alone = true, .continues_chat = true, .takes_raw_answer = true, .reveals_store = true};
static const struct gv_abilities unknown = {.continues_chat = false};

struct talk {
    enum gv_api api;
    const char *request;
    const struct gv_abilities *abilities; /* NULL: vllm */
    const char *reasoning;                /* NULL: "hm" */
    const char *text;
    uint32_t call_count;
    const char *answers[GV_INQUIRY_QUESTIONS_MAX]; /* a number in front is the status */
};

/* Of the last talk. */
static char bodies[GV_INQUIRY_QUESTIONS_MAX + 1][BYTES];
static const char *paths[GV_INQUIRY_QUESTIONS_MAX + 1];
static const char *last;
static struct gv_inquiry inquiry;

static const char *with_quotes(const char *text, char from, char to, char out[BYTES])
{
    snprintf(out, BYTES, "%s", text);
    for (char *at = out; (at = strchr(at, from)) != NULL; at++) {
        *at = to;
    }
    return out;
}

/* Each of the answers must be asked for. Returns the way; GV_RESUME_COUNT: there is none. */
static enum gv_resume_method run(struct talk talk)
{
    char text[BYTES];
    struct gv_continued_body continued;
    struct gv_transcript transcript;
    struct gv_question question = {.path = NULL};
    struct gv_buf body;
    gv_buf_init(&body, GV_MEM_BUFFER, BYTES - 1);
    gv_transcript_init(&transcript, talk.api, BYTES);
    CU_ASSERT_EQUAL(gv_buf_append_text(&body, with_quotes(talk.request, '\'', '"', text)), GV_OK);
    CU_ASSERT_EQUAL(
        gv_buf_append_text(&transcript.reasoning, talk.reasoning ? talk.reasoning : "hm"), GV_OK);
    CU_ASSERT_EQUAL(gv_buf_append_text(&transcript.text, talk.text ? talk.text : ""), GV_OK);
    CU_ASSERT_EQUAL(gv_buf_append_text(&transcript.names, "\"id1\""), GV_OK);
    transcript.id_bytes = transcript.names.len;
    transcript.solid_bytes = transcript.text.len;
    transcript.solid_tokens = transcript.total_tokens = 1;
    transcript.call_count = talk.call_count;
    transcript.prompt_tokens = talk.api == GV_API_MESSAGES ? 4 : 0;
    (void)gv_continued_body_init(&continued, talk.api, &body, gv_slice_of(NULL, 0));
    gv_inquiry_init(&inquiry, &continued, &transcript, talk.abilities ? talk.abilities : &vllm,
                    GV_RESUME_ALL);
    enum gv_inquiry_result result;
    size_t i = 0;
    for (;; i++) {
        result = gv_inquiry_next(&inquiry, &question, &body);
        if (result != GV_INQUIRY_NONE) {
            CU_ASSERT_EQUAL(gv_splice_error(gv_buf_slice(&body)), SIZE_MAX);
        }
        (void)gv_slice_copy_text(gv_buf_slice(&body), text, BYTES);
        last = with_quotes(text, '"', '\'', bodies[i]);
        paths[i] = question.path != NULL ? question.path : "";
        if (result != GV_INQUIRY_ASK || talk.answers[i] == NULL) {
            break;
        }
        char *answer;
        long status = strtol(with_quotes(talk.answers[i], '\'', '"', text), &answer, 10);
        (void)gv_inquiry_take_answer(&inquiry, status > 0 ? (uint16_t)status : 200,
                                     gv_slice_text(answer));
    }
    CU_ASSERT_NOT_EQUAL(result, GV_INQUIRY_ASK);
    CU_ASSERT_PTR_NULL(talk.answers[i]);
    gv_inquiry_deinit(&inquiry);
    gv_continued_body_deinit(&continued);
    gv_transcript_deinit(&transcript);
    gv_buf_deinit(&body);
    return result == GV_INQUIRY_SEND ? inquiry.plan.method : GV_RESUME_COUNT;
}

#define METHOD(kind, ...) CU_ASSERT_EQUAL(run((struct talk){.api = __VA_ARGS__}), GV_RESUME_##kind)
#define HAS(body, part)   GV_ASSERT_CONTAINS(body, part)
#define LACKS(body, part) GV_ASSERT_LACKS(body, part)

/* ---- tokens ---- */

static void chat_goes_on_by_ids_after_a_proof_with_one_token(void)
{
    METHOD(TOKENS, GV_API_CHAT, CHAT("'max_tokens':10,'min_tokens':5,'reasoning_effort':'low',"),
           .answers = {ANSWER, CHAT_PROMPT, CHAT_PROOF(6, "'reasoning':'x'")});
    HAS(bodies[0], "'chat_template_kwargs':{'reasoning_effort':'low','enable_thinking':true}");
    HAS(bodies[4], "'prompt':'<t>hm'");
    HAS(bodies[6], "'max_tokens':1,'min_tokens':0,'stream':false");
    HAS(bodies[7], "'max_tokens':1,");
    HAS(bodies[7], IDS);
    HAS(last, "'max_tokens':8,'min_tokens':3," IDS);
    LACKS(last, "include_usage");
    CU_ASSERT_EQUAL(inquiry.plan.prompt_tokens, 4);
    CU_ASSERT_EQUAL(inquiry.plan.answer_tokens, 2);
    CU_ASSERT_EQUAL(inquiry.plan.reasoning_tokens, 1);
    CU_ASSERT_FALSE(inquiry.plan.is_over);
}

static void answer_that_has_used_up_its_limit_gets_only_its_end(void)
{
    for (int limit = 2; limit <= 3; limit++) {
        METHOD(TOKENS, GV_API_CHAT, limit == 2 ? CHAT("'max_tokens':2,") : CHAT("'max_tokens':3,"),
               .answers = {ANSWER, CHAT_PROMPT, CHAT_PROOF(6, "")});
        CU_ASSERT_EQUAL(inquiry.plan.is_over, limit == 2);
    }
}

static void engine_that_ignores_ids_gets_a_last_message_if_that_is_proven(void)
{
    METHOD(TOKENS, GV_API_CHAT, CHAT(""),
           .answers = {ANSWER, CHAT_PROMPT, CHAT_PROOF(4, ""), CHAT_PROOF(6, "")});
    HAS(last, "{'role':'assistant','content':'<t>hm'}]");
    LACKS(last, "kv_transfer_params");
    METHOD(TOKENS, GV_API_RESPONSES, RESPONSES("'store':false,"),
           .answers = {ANSWER, RESPONSES_PROMPT, RESPONSES_PROOF(4), RESPONSES_PROOF(6)});
    HAS(last, "'input':[{'role':'user','content':'a'},{'type':'message'");
    METHOD(COUNT, GV_API_CHAT, CHAT(""),
           .answers = {ANSWER, CHAT_PROMPT, CHAT_PROOF(4, ""), CHAT_PROOF(7, "")});
    METHOD(COUNT, GV_API_CHAT, CHAT(""), .reasoning = "hm ", /* which a template may trim */
           .answers = {ANSWER, CHAT_PROMPT, CHAT_PROOF(4, "")});
}

static void sglang_gets_the_raw_answer_as_last_message_of_a_chat_only(void)
{
    METHOD(TOKENS, GV_API_CHAT, CHAT(""), &sglang, .text = "yes",
           .answers = {ANSWER, "{'usage':{'prompt_tokens':4}}", CHAT_PROOF(6, "'content':'x'")});
    LACKS(bodies[6], "return_token_ids");
    HAS(last, "'content':'<t>hm</t>yes'");
    HAS(last, "'continue_final_message':true");
    METHOD(COUNT, GV_API_MESSAGES, CHAT(""), &sglang);
}

static void parser_that_does_not_go_on_where_the_client_is_fails_the_proof(void)
{
    METHOD(COUNT, GV_API_CHAT, CHAT(""),
           .answers = {ANSWER, CHAT_PROMPT, CHAT_PROOF(6, "'content':'x'")});
    METHOD(TEXT, GV_API_CHAT, CHAT(""), .text = "yes",
           .answers = {ANSWER, CHAT_PROMPT, CHAT_PROOF(6, "'reasoning_content':'x'"), "404"});
    METHOD(
        COUNT, GV_API_MESSAGES, CHAT(""),
        .answers = {ANSWER, "{'tokens':[1,2,3,4]}",
                    MESSAGES_PROOF("data: {'type':'content_block_delta','delta':{'text':'x'}}")});
    METHOD(COUNT, GV_API_RESPONSES, RESPONSES("'store':false,"),
           .answers = {ANSWER, RESPONSES_PROMPT,
                       ("data: {'type':'response.output_text.delta','delta':'x'}\n"
                        "data: {'response':{'usage':{'input_tokens':6}}}")});
}

static void text_after_a_failed_proof_keeps_the_count_of_the_reasoning(void)
{
    METHOD(TEXT, GV_API_CHAT, CHAT(""), .text = "yes",
           .answers = {TEMPLATE, "{'tokens':[5,6,7,8]}", "{'tokens':[5,6,7]}", CHAT_PROMPT, "500",
                       "500", "404"});
    CU_ASSERT_EQUAL(inquiry.plan.reasoning_tokens, 3);
}

static void prompt_that_ends_otherwise_than_the_sample_gets_no_marks_of_it(void)
{
    METHOD(COUNT, GV_API_CHAT, CHAT(""),
           .answers = {ANSWER, "{'prompt_token_ids':[1,2,5,4],'usage':{'prompt_tokens':4}}"});
}

static void any_bad_answer_leads_to_the_next_way(void)
{
    static const char *const good[] = {ANSWER, CHAT_PROMPT};
    static const char *const bad[] = {"404{'tokens':[1]}", "", "{'tokens':[]}", "{'tokens':[1.5]}",
                                      "{'tokens':[[1]],'prompt':1}"};
    for (size_t at = 0; at < sizeof good / sizeof good[0]; at++) {
        for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
            struct talk talk = {.api = GV_API_CHAT, CHAT("'temperature':0,'max_tokens':9,")};
            memcpy(talk.answers, good, at * sizeof good[0]);
            talk.answers[at] = bad[i];
            CU_ASSERT_EQUAL(run(talk), GV_RESUME_REPLAY);
            HAS(last, "'max_tokens':9");
        }
    }
}

/* ---- messages ---- */

static void message_is_translated_as_vllm_does(void)
{
    METHOD(
        TOKENS, GV_API_MESSAGES,
        "{'system':[{'text':'x-anthropic-billing-header: 1'},{'text':'Be '},{'text':'brief'}],"
        "'messages':[{'role':'assistant','content':[{'type':'thinking','thinking':'so'},"
        "{'type':'text','text':'b'},{'type':'tool_use','id':'c','name':'f','input':{'k':\n'\\n'}}]}"
        ","
        "{'role':'user','content':[{'type':'text','text':'d'},{'type':'text','text':'e'},"
        "{'type':'tool_result','tool_use_id':'c','content':[{'type':'text','text':'1'},"
        "{'type':'text','text':'2'}]}]}],'tools':[{'name':'f','input_schema':{'a':1}}]}",
        .answers = {ANSWER, "{'tokens':[1,2,3,4]}", MESSAGES_PROOF("")});
    CU_ASSERT_STRING_EQUAL(
        bodies[6],
        "{'messages':[{'role':'system','content':'Be brief'},{'role':'assistant','content':'b',"
        "'reasoning':'so','tool_calls':[{'type':'function','id':'c','function':{'arguments':"
        "'{\\'k\\': \\'\\\\n\\'}','name':'f'}}]},{'role':'tool','content':'1\\n2','tool_call_id':"
        "'c'},{'role':'user','content':[{'type':'text','text':'d'},{'type':'text','text':'e'}]}],"
        "'tools':[{'type':'function','function':{'name':'f','parameters':{'a':1,'type':'object'}}}]"
        ","
        "'chat_template_kwargs':{}}");
    HAS(last, IDS);
}

static void translation_counts_only_with_the_number_of_tokens_of_the_first_worker(void)
{
    METHOD(TOKENS, GV_API_MESSAGES,
           "{'thinking':{'type':'disabled'},'system':'a','messages':[{'role':'user','content':'b'},"
           "{'role':'system','content':'c'}]}",
           .answers = {ANSWER, "400", "{'tokens':[2,3,4]}", "400", "{'tokens':[0,1,2,3,4]}",
                       "{'token_ids':[1,2,3,4]}", MESSAGES_PROOF("")});
    HAS(bodies[6], "{'role':'user','content':'b'},{'role':'system','content':'c'}]");
    HAS(bodies[7], "[{'role':'system','content':'ac'},{'role':'user','content':'b'}]");
    HAS(bodies[7], "'reasoning_effort':'none','enable_thinking':false");
    HAS(bodies[9], "'reasoning_effort':'low','enable_thinking':true");
    CU_ASSERT_STRING_EQUAL(paths[10], "/v1/messages/render");
    METHOD(COUNT, GV_API_MESSAGES, CHAT(""), .answers = {ANSWER, "{'tokens':[2,3,4]}", "404"});
}

static void message_that_thinks_between_tools_is_rendered_without_thinking(void)
{
    METHOD(TOKENS, GV_API_MESSAGES, CHAT("'thinking':{'type':'between_tools'},"),
           .answers = {ANSWER, "{'tokens':[1,2,3,4]}", MESSAGES_PROOF("")});
    HAS(bodies[6], "'reasoning_effort':'none','enable_thinking':false");
}

static void least_tokens_of_messages_and_responses_are_reduced(void)
{
    METHOD(TOKENS, GV_API_MESSAGES, CHAT("'max_tokens':10,'min_tokens':5,"),
           .answers = {ANSWER, "{'tokens':[1,2,3,4]}", MESSAGES_PROOF("")});
    HAS(bodies[7], "'max_tokens':1,'min_tokens':0");
    HAS(last, "'max_tokens':8,'min_tokens':3");
    METHOD(TOKENS, GV_API_RESPONSES, RESPONSES("'store':false,'min_tokens':5,"),
           .answers = {ANSWER, RESPONSES_PROMPT, RESPONSES_PROOF(6)});
    HAS(bodies[7], "'min_tokens':0");
    HAS(last, "'min_tokens':3");
}

static void budget_for_thinking_stays_while_it_is_below_the_limit(void)
{
    METHOD(TOKENS, GV_API_MESSAGES, CHAT("'max_tokens':1027,'thinking':{'budget_tokens':1024},"),
           .answers = {ANSWER, "{'tokens':[1,2,3,4]}", MESSAGES_PROOF("")});
    HAS(bodies[7], "'max_tokens':1,'thinking':null");
    HAS(last, "'budget_tokens':1024");
    METHOD(TOKENS, GV_API_MESSAGES, CHAT("'max_tokens':1026,'thinking':{'budget_tokens':1024},"),
           .answers = {ANSWER, "{'tokens':[1,2,3,4]}", MESSAGES_PROOF("")});
    HAS(last, "'max_tokens':1024,'thinking':null");
}

/* ---- stored responses ---- */

static void engine_that_does_not_store_continues_a_response(void)
{
    METHOD(TOKENS, GV_API_RESPONSES, RESPONSES(""),
           .answers = {"400{'error':{'param':'background'}}", ANSWER, RESPONSES_PROMPT,
                       RESPONSES_PROOF(6)});
    HAS(bodies[7], "'store':false");
    HAS(bodies[8], "'store':false");
    HAS(last, IDS);
    METHOD(REPLAY, GV_API_RESPONSES, RESPONSES("'temperature':0,"), &sglang,
           .answers = {"400{'message':'Response store is disabled.'}"});
    CU_ASSERT_FALSE(inquiry.plan.keeps_id);
}

static void engine_that_may_store_only_replays_under_the_same_id(void)
{
    METHOD(REPLAY, GV_API_RESPONSES, RESPONSES("'temperature':0,'request_id':'x',"),
           .answers = {"404"});
    CU_ASSERT_TRUE(inquiry.plan.keeps_id);
    HAS(last, "'request_id':'id1'");
    LACKS(last, "'x'");
    METHOD(REPLAY, GV_API_RESPONSES, RESPONSES(""), &unknown, .reasoning = "");
    CU_ASSERT_TRUE(inquiry.plan.keeps_id);
    METHOD(COUNT, GV_API_RESPONSES, RESPONSES(""), .answers = {"400{'error':{'param':'input'}}"});
    CU_ASSERT_EQUAL(inquiry.reason, GV_CUT_STORED);
    METHOD(COUNT, GV_API_RESPONSES, RESPONSES("'temperature':0,"), .call_count = 1,
           .answers = {"404"});
    METHOD(COUNT, GV_API_RESPONSES, RESPONSES("'store':false,'previous_response_id':'r',"),
           .reasoning = "");
}

/* ---- the choice ---- */

static void answer_without_output_is_replayed_whatever_its_form(void)
{
    METHOD(REPLAY, GV_API_CHAT, CHAT("'tool_choice':'required',"), &unknown, .reasoning = "");
    METHOD(REPLAY, GV_API_MESSAGES, CHAT("'tool_choice':{'type':'any'},"), .reasoning = "");
    METHOD(COUNT, GV_API_CHAT, CHAT("'n':2,"), .reasoning = "");
}

static void structured_or_hidden_output_is_replayed_only_at_temperature_0(void)
{
    METHOD(REPLAY, GV_API_CHAT, CHAT("'temperature':0.0e1,'tool_choice':'required',"));
    METHOD(COUNT, GV_API_CHAT, CHAT("'temperature':0.01,'tool_choice':'required',"));
    METHOD(COUNT, GV_API_MESSAGES, CHAT("'output_config':{'format':{}},"));
    METHOD(COUNT, GV_API_RESPONSES,
           RESPONSES("'store':false,'text':{'format':{'type':'json_object'}},"));
    METHOD(COUNT, GV_API_RESPONSES, RESPONSES("'store':false,'include_reasoning':false,"),
           .reasoning = "", .text = "yes");
}

static void text_with_reasoning_is_measured_and_gets_no_white_space_twice(void)
{
    const struct gv_abilities llama = {.tokenize_member = "content",
                                       .template_path = "/apply-template",
                                       .answers_alone = true,
                                       .continues_chat = true};
    METHOD(TEXT, GV_API_CHAT, CHAT("'max_tokens':9,"), &llama, .reasoning = "hm.\\n", .text = "yes",
           .answers = {"{'tokens':[1,2,3]}", "{'prompt':'<t>ZqThought\\n</t>ZqText'}",
                       "{'usage':{'prompt_tokens':4}}", "{'usage':{'prompt_tokens':9}}"});
    HAS(last, "'reasoning_content':'hm.',");
    HAS(last, "'max_tokens':4");
    CU_ASSERT_EQUAL(inquiry.plan.prompt_tokens, 4);
    CU_ASSERT_EQUAL(inquiry.plan.answer_tokens, 5);
    METHOD(TEXT, GV_API_CHAT, CHAT("'max_tokens':9,"), &llama, .reasoning = "hm.\\n", .text = "yes",
           .answers = {"{'tokens':[1,2,3]}", "{'prompt':'<t>ZqThought</t>ZqText'}", "404"});
    HAS(last, "'reasoning_content':'hm.\\n',");
    HAS(last, "'max_tokens':6");
}

static void template_that_drops_the_reasoning_of_a_message_makes_a_replay_better(void)
{
    const struct gv_abilities old = {
        .tokenize_member = "prompt", .answers_alone = true, .continues_chat = true};
    METHOD(REPLAY, GV_API_CHAT, CHAT("'temperature':0,"), &old, .text = "yes",
           .answers = {"{'tokens':[1,2,3,4]}", "{'usage':{'prompt_tokens':4}}",
                       "{'usage':{'prompt_tokens':5}}"});
    METHOD(TEXT, GV_API_CHAT, CHAT(""), &old, .text = "yes",
           .answers = {"{'tokens':[1,2,3,4]}", "{'usage':{'prompt_tokens':4}}",
                       "{'usage':{'prompt_tokens':5}}"});
    CU_ASSERT_EQUAL(inquiry.plan.prompt_tokens, 4);
    CU_ASSERT_EQUAL(inquiry.plan.answer_tokens, 4);
}

static void pair_counts_the_markers_of_reasoning_if_it_can(void)
{
    const struct gv_abilities pair = {.tokenize_member = "prompt", .continues_chat = true};
    struct talk talk = {GV_API_CHAT, CHAT("'max_tokens':9,"), &pair, .text = "yes",
                        .answers = {"{'tokens':[1,2,3]}", TEMPLATE, "{'tokens':[1,2,3,4,5]}"}};
    CU_ASSERT_EQUAL(run(talk), GV_RESUME_TEXT);
    HAS(bodies[5], "'prompt':'<t>hm</t>yes'");
    HAS(last, "'max_tokens':4");
    for (size_t failed = 5; failed > 0; failed--) {
        talk.answers[failed] = "404";
        talk.answers[failed + 1] = NULL;
        CU_ASSERT_EQUAL(run(talk), GV_RESUME_TEXT);
        HAS(last, "'max_tokens':6");
    }
}

static void sglang_pair_gets_the_reasoning_with_its_markers_if_they_are_known(void)
{
    const struct gv_abilities pair = {
        .tokenize_member = "prompt", .continues_chat = true, .takes_raw_answer = true};
    METHOD(TEXT, GV_API_CHAT, CHAT(""), &pair, .reasoning = "\\n\\n", .text = "\\n\\nyes",
           .answers = {"{'tokens':[1]}", TEMPLATE, "{'tokens':[1,2,3,4,5]}", "{'tokens':[1,2,3]}"});
    CU_ASSERT_EQUAL(inquiry.plan.answer_tokens, 5);
    CU_ASSERT_EQUAL(inquiry.plan.reasoning_tokens, 3);
    HAS(last, "'content':'<t>\\n\\n</t>\\n\\nyes'}");
    METHOD(TEXT, GV_API_CHAT, CHAT(""), &pair, .text = "yes", .answers = {"{'tokens':[1]}", "404"});
    HAS(last, "'content':'yes','reasoning_content':'hm'");
}

static void plain_text_of_a_chat_needs_only_its_count(void)
{
    METHOD(TEXT, GV_API_CHAT, CHAT("'max_tokens':9,"), .reasoning = "", .text = "yes",
           .answers = {"{'tokens':[1,2,3]}"});
    HAS(last, "'max_tokens':6");
}

GV_SUITE("api/inquiry", GV_CASE(chat_goes_on_by_ids_after_a_proof_with_one_token),
         GV_CASE(answer_that_has_used_up_its_limit_gets_only_its_end),
         GV_CASE(engine_that_ignores_ids_gets_a_last_message_if_that_is_proven),
         GV_CASE(sglang_gets_the_raw_answer_as_last_message_of_a_chat_only),
         GV_CASE(parser_that_does_not_go_on_where_the_client_is_fails_the_proof),
         GV_CASE(text_after_a_failed_proof_keeps_the_count_of_the_reasoning),
         GV_CASE(prompt_that_ends_otherwise_than_the_sample_gets_no_marks_of_it),
         GV_CASE(any_bad_answer_leads_to_the_next_way), GV_CASE(message_is_translated_as_vllm_does),
         GV_CASE(translation_counts_only_with_the_number_of_tokens_of_the_first_worker),
         GV_CASE(message_that_thinks_between_tools_is_rendered_without_thinking),
         GV_CASE(least_tokens_of_messages_and_responses_are_reduced),
         GV_CASE(budget_for_thinking_stays_while_it_is_below_the_limit),
         GV_CASE(engine_that_does_not_store_continues_a_response),
         GV_CASE(engine_that_may_store_only_replays_under_the_same_id),
         GV_CASE(answer_without_output_is_replayed_whatever_its_form),
         GV_CASE(structured_or_hidden_output_is_replayed_only_at_temperature_0),
         GV_CASE(text_with_reasoning_is_measured_and_gets_no_white_space_twice),
         GV_CASE(template_that_drops_the_reasoning_of_a_message_makes_a_replay_better),
         GV_CASE(pair_counts_the_markers_of_reasoning_if_it_can),
         GV_CASE(sglang_pair_gets_the_reasoning_with_its_markers_if_they_are_known),
         GV_CASE(plain_text_of_a_chat_needs_only_its_count))
