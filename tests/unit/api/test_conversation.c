/* test_conversation.c - the turns of a conversation have one identity, and others have another. */
#include "grapevine/api/conversation.h"
#include "support/suite.h"

#define CHAT      "/v1/chat/completions"
#define SYSTEM(t) "{'role':'system','content':'" t "'}"
#define USER(t)   "{'role':'user','content':'" t "'}"
#define ANSWER(t) "{'role':'assistant','content':'" t "'}"

/* `json` has single quotes for double ones. */
static void identify(const char *path, const char *json, char identity[600])
{
    char body[600];
    size_t len = strlen(json);
    GV_ASSERT_THAT_FATAL(len, <, sizeof body);
    for (size_t i = 0; i < len; i++) {
        body[i] = (char)(json[i] == '\'' ? '"' : json[i]);
    }
    struct gv_prompt_reader *reader;
    struct gv_prompt prompt;
    struct gv_buf text;
    enum gv_api api;
    enum gv_problem problem;
    gv_buf_init(&text, GV_MEM_REQUEST, 4096);
    CU_ASSERT_FATAL(gv_api_find(gv_slice_text(path), &api));
    CU_ASSERT_EQUAL_FATAL(gv_prompt_reader_new(&reader), GV_OK);
    CU_ASSERT_EQUAL_FATAL(
        gv_prompt_read(reader, api, gv_slice_of(body, len), &text, &prompt, &problem), GV_OK);
    (void)gv_slice_copy_text(gv_conversation_find(&prompt, gv_slice_of(body, len)), identity, 600);
    gv_buf_deinit(&text);
    gv_prompt_reader_free(reader);
}

static bool is_same(const char *path, const char *one, const char *other)
{
    char identities[2][600];
    identify(path, one, identities[0]);
    identify(path, other, identities[1]);
    return strcmp(identities[0], identities[1]) == 0;
}

static void later_turns_of_a_chat_are_the_same_conversation(void)
{
    const char *first = "{'messages':[" SYSTEM("s") "," USER("env") "," USER("task") "]}";
    CU_ASSERT(
        is_same(CHAT, first,
                "{'messages':[" SYSTEM("s") "," USER("env") "," USER("task") "," ANSWER(
                    "a") "," USER("b") "," ANSWER("c") "," USER("d") "],'tools':[{'x':1}],"
                                                                     "'reasoning_effort':'low'}"));
    CU_ASSERT_FALSE(
        is_same(CHAT, first, "{'messages':[" SYSTEM("s") "," USER("env") "," USER("other") "]}"));
    CU_ASSERT_FALSE(
        is_same(CHAT, first, "{'messages':[" SYSTEM("t") "," USER("env") "," USER("task") "]}"));
}

static void a_greeting_does_not_make_all_conversations_one(void)
{
    CU_ASSERT_FALSE(is_same(CHAT, "{'messages':[" ANSWER("hi") "," USER("a") "]}",
                            "{'messages':[" ANSWER("hi") "," USER("b") "]}"));
}

static void markers_parts_and_billing_lines_of_messages_do_not_count(void)
{
    CU_ASSERT(is_same(
        "/v1/messages",
        "{'system':[{'type':'text','text':'x-anthropic-billing-header: 1'},{'type':'text','text':"
        "'s'}],'messages':[{'role':'user','content':[{'type':'text','text':'q','cache_control':{"
        "'type':'ephemeral'}}]}]}",
        "{'messages':[" USER("\\u0071") "," ANSWER("a") "," USER(
            "b") "],'system':[{'type':'text',"
                 "'text':'x-anthropic-billing-header: 2'},{'type':'text','text':'s'}]}"));
}

static void a_call_or_a_reasoning_is_the_first_answer_of_a_response(void)
{
    const char *first = "{'instructions':'s','input':'q'}";
    CU_ASSERT(is_same("/v1/responses", first,
                      "{'instructions':'s','input':[" USER(
                          "q") ",{'type':'function_call',"
                               "'call_id':'1','arguments':'{}'},{'call_id':'1','output':'o'}]}"));
    CU_ASSERT(is_same("/v1/responses", first,
                      "{'input':[" USER("q") ",{'type':'reasoning','summary':[]}," ANSWER(
                          "a") "],"
                               "'instructions':'s'}"));
}

static void a_cache_key_names_the_conversation_whatever_its_messages(void)
{
    CU_ASSERT(is_same("/v1/responses", "{'input':'a','prompt_cache_key':'k'}",
                      "{'prompt_cache_key':'k','input':'a summary'}"));
    CU_ASSERT_FALSE(is_same("/v1/responses", "{'input':'a','prompt_cache_key':'k'}",
                            "{'input':'a','prompt_cache_key':'l'}"));
    CU_ASSERT_FALSE(is_same("/v1/responses", "{'input':'a','prompt_cache_key':null}",
                            "{'input':'b','prompt_cache_key':null}"));
}

static void a_plain_prompt_counts_up_to_its_first_answer(void)
{
    CU_ASSERT(is_same("/generate", "{'text':'q<|im_start|>assistant\\n'}",
                      "{'text':'q<|im_start|>assistant\\na [/INST] b<|im_start|>assistant\\n'}"));
    CU_ASSERT(is_same("/v1/completions", "{'prompt':'User: q\\nAssistant:'}",
                      "{'prompt':'User: q\\nAssistant: a\\nUser: b\\nAssistant:'}"));
    CU_ASSERT_FALSE(is_same("/v1/completions", "{'prompt':'shared a'}", "{'prompt':'shared b'}"));
}

GV_SUITE("api/conversation", GV_CASE(later_turns_of_a_chat_are_the_same_conversation),
         GV_CASE(a_greeting_does_not_make_all_conversations_one),
         GV_CASE(markers_parts_and_billing_lines_of_messages_do_not_count),
         GV_CASE(a_call_or_a_reasoning_is_the_first_answer_of_a_response),
         GV_CASE(a_cache_key_names_the_conversation_whatever_its_messages),
         GV_CASE(a_plain_prompt_counts_up_to_its_first_answer))
