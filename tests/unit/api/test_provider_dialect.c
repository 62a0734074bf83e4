/* The table of providers' differences, and the paths and bodies that follow from it. */
#include "api/provider/provider_rules.h"
#include "grapevine/api/provider_body.h"
#include "grapevine/base/prng.h"
#include "grapevine/http/escape.h"
#include "support/suite.h"
#include <stdio.h>

#define TEXT_BYTES 8192

static const struct gv_provider_dialect unknown = {.kind = NULL};

static void every_rule_has_a_source_and_a_known_kind(void)
{
    for (int type = GV_PROVIDER_RULE_HOST; type <= GV_PROVIDER_RULE_ERROR; type++) {
        const struct gv_provider_rule *rule = NULL;
        size_t count = 0;
        for (; (rule = gv_provider_rules_next(rule, (enum gv_provider_rule_type)type)) != NULL;
             count++) {
            CU_ASSERT(gv_slice_starts_with(gv_slice_text(rule->source), "https://"));
            if (rule->kind != NULL) {
                CU_ASSERT_PTR_NOT_NULL(gv_provider_kind_find(rule->kind));
            }
        }
        GV_ASSERT_THAT(count, >, 0);
    }
}

static void expect_path(const struct gv_provider_dialect *dialect, enum gv_public_api api,
                        const char *prefix, const char *expected)
{
    const char *path = api == GV_PUBLIC_ANTHROPIC          ? "/v1/messages"
                       : api == GV_PUBLIC_OPENAI_RESPONSES ? "/v1/responses/r"
                                                           : "/v1/chat/completions";
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_GENERAL, TEXT_BYTES);
    CU_ASSERT_EQUAL(
        gv_provider_dialect_append_path(dialect, api, prefix, gv_slice_text(path), &out), GV_OK);
    CU_ASSERT(gv_slice_is(gv_buf_slice(&out), expected));
    gv_buf_deinit(&out);
}

static void any_base_url_of_a_provider_serves_all_its_apis(void)
{
    static const char *const bases[] = {"", "/v1", "/anthropic", "/anthropic/v1"};
    struct gv_provider_dialect dialect = {.kind = gv_provider_kind_of_host("api.deepseek.com")};
    for (size_t i = 0; i < sizeof bases / sizeof bases[0]; i++) {
        expect_path(&dialect, GV_PUBLIC_ANTHROPIC, bases[i], "/anthropic/v1/messages");
        expect_path(&dialect, GV_PUBLIC_OPENAI_CHAT, bases[i], "/v1/chat/completions");
    }
    expect_path(&dialect, GV_PUBLIC_OPENAI_CHAT, "/beta", "/beta/chat/completions");
    strcpy(dialect.anthropic_path, "/");
    expect_path(&dialect, GV_PUBLIC_ANTHROPIC, "/beta", "/v1/messages");
    expect_path(&unknown, GV_PUBLIC_OPENAI_RESPONSES, "/a/openai/deployments/d",
                "/a/openai/responses/r");
    expect_path(&unknown, GV_PUBLIC_OPENAI_CHAT, "/openai/deployments/d",
                "/openai/deployments/d/chat/completions");
}

/* Write `json` again, with blanks around its punctuation and some letters as escapes. Single quotes
 * stand for double ones. Without `prng`, only these are replaced. */
static struct gv_slice respell(const char *json, struct gv_prng *prng, char out[TEXT_BYTES])
{
    size_t len = 0;
    bool is_in_string = false;
    for (; *json != '\0'; json++) {
        bool changes = prng != NULL && gv_prng_below(prng, 3) == 0;
        is_in_string = is_in_string != (*json == '\'');
        if (changes && is_in_string && *json != '\'') {
            len += (size_t)snprintf(out + len, TEXT_BYTES - len, "\\u%04x", *json);
        } else if (changes && !is_in_string && strchr("{}[],:", *json) != NULL) {
            len += (size_t)snprintf(out + len, TEXT_BYTES - len, "\n%c ", *json);
        } else {
            out[len++] = (char)(*json == '\'' ? '"' : *json);
        }
    }
    return gv_slice_of(out, len);
}

static void expect_body(struct gv_provider_target target, const char *body, const char *expected,
                        const char *expected_dropped)
{
    struct gv_prng prng;
    struct gv_buf out;
    gv_prng_init(&prng, 1);
    gv_buf_init(&out, GV_MEM_BUFFER, SIZE_MAX / 2);
    for (int i = 0; i < 50; i++) {
        char text[TEXT_BYTES];
        char dropped[GV_PROVIDER_DROPPED_MAX];
        uint8_t plain[TEXT_BYTES];
        size_t len = 0;
        CU_ASSERT_EQUAL_FATAL(
            gv_provider_body_make(respell(body, i > 0 ? &prng : NULL, text), target, &out, dropped),
            GV_OK);
        size_t decoded_bytes = gv_escape_decode(gv_buf_slice(&out), plain);
        for (size_t at = 0; at < decoded_bytes; at++) {
            plain[len] = plain[at];
            len += plain[at] > ' ';
        }
        CU_ASSERT(gv_slice_equal(gv_slice_of(plain, len), respell(expected, NULL, text)));
        CU_ASSERT_STRING_EQUAL(dropped, expected_dropped);
    }
    gv_buf_deinit(&out);
}

static void a_chat_for_openai_has_its_names_and_tells_what_it_lost(void)
{
    struct gv_provider_target target = {&unknown, "o3", GV_PUBLIC_OPENAI_CHAT};
    expect_body(target, "{'max_tokens':7,'top_k':1,'a':{'top_k':2,'max_tokens':3},'min_p':null}",
                "{'max_completion_tokens':7,'a':{'top_k':2,'max_tokens':3},'model':'o3'}", "top_k");
    expect_body(target, "{'max_completion_tokens':null,'max_tokens':7}",
                "{'max_completion_tokens':7,'model':'o3'}", "");
    expect_body(target, "{'max_tokens':7,'max_completion_tokens':8}",
                "{'max_completion_tokens':8,'model':'o3'}", "max_tokens");
    expect_body(target, "{'top_k':1,'top_k':2}", "{'model':'o3'}", "top_k");
    target.api = GV_PUBLIC_OPENAI_OTHER;
    expect_body(target, "{'max_tokens':7}", "{'max_tokens':7,'model':'o3'}", "");
    target = (struct gv_provider_target){&unknown, "m", GV_PUBLIC_OPENAI_CHAT};
    expect_body(target, "{'max_tokens':7,'top_k':1}", "{'max_tokens':7,'top_k':1,'model':'m'}", "");
    expect_body(target,
                "{'cache_salt':'s','chat_template_kwargs':{},'api_a':1,'api_b':1,'VLLM_xargs':{},"
                "'lora_path':null}",
                "{'cache_salt':'s','model':'m'}", "chat_template_kwargs, api_*, vllm_xargs");
    target = (struct gv_provider_target){&(struct gv_provider_dialect){.is_peer = true}, "o3",
                                         GV_PUBLIC_OPENAI_CHAT};
    expect_body(target, "{'max_tokens':7,'top_k':1}", "{'max_tokens':7,'top_k':1,'model':'o3'}",
                "");
}

static void the_edits_of_an_operator_reach_into_arrays_and_win_over_the_table(void)
{
    static const struct gv_provider_dialect dialect = {
        .edit_count = 5,
        .edits = {{"m[].r", "longer", GV_PUBLIC_ALL},
                  {"m[].c[].x", "", GV_PUBLIC_ALL},
                  {"max_tokens", "max_tokens", GV_PUBLIC_ALL},
                  {"lora_path", "lora_path", GV_PUBLIC_ALL},
                  {"seed", "", GV_PUBLIC_ANTHROPIC}}};
    struct gv_provider_target target = {&dialect, "o3", GV_PUBLIC_OPENAI_CHAT};
    expect_body(target, "{'m':[{'r':1,'c':[{'x':1},{'y':1,'x':2},3]},'r',{'c':'x','r':[]}],'r':1}",
                "{'m':[{'longer':1,'c':[{},{'y':1},3]},'r',{'c':'x','longer':[]}],'r':1,"
                "'model':'o3'}",
                "m[].c[].x");
    expect_body(target, "{'max_tokens':7,'lora_path':'l','seed':1,'m':{'r':1}}",
                "{'max_tokens':7,'lora_path':'l','seed':1,'m':{'r':1},'model':'o3'}", "");
}

static void the_list_of_dropped_fields_ends_with_dots_at_its_limit(void)
{
    for (int more = 0; more < 2; more++) {
        struct gv_provider_dialect dialect = {.edit_count = 4};
        struct gv_buf body;
        struct gv_buf out;
        char dropped[GV_PROVIDER_DROPPED_MAX];
        gv_buf_init(&body, GV_MEM_BUFFER, TEXT_BYTES);
        gv_buf_init(&out, GV_MEM_BUFFER, TEXT_BYTES);
        for (int i = 0; i < 4; i++) { /* with three separators, they leave room for ", ..." */
            struct gv_provider_edit *edit = &dialect.edits[i];
            edit->apis = GV_PUBLIC_ALL;
            (void)snprintf(edit->field, sizeof edit->field, "%0*d", 125 + (i == 3 ? more : 0), i);
            CU_ASSERT_EQUAL(gv_buf_append_format(&body, "%s\"%s\":1%s", i == 0 ? "{" : ",",
                                                 edit->field, i == 3 ? "}" : ""),
                            GV_OK);
        }
        struct gv_provider_target target = {&dialect, "m", GV_PUBLIC_OPENAI_CHAT};
        CU_ASSERT_EQUAL(gv_provider_body_make(gv_buf_slice(&body), target, &out, dropped), GV_OK);
        CU_ASSERT_STRING_EQUAL(dropped + strlen(dropped) - 3, more ? "..." : "003");
        gv_buf_deinit(&body);
        gv_buf_deinit(&out);
    }
}

static void a_history_is_known_as_rejected_however_it_is_written(void)
{
    static const struct {
        const char *model;
        const char *body;
        bool is_rejected;
    } cases[] = {
        {"gpt-5", "{'input':['a',{'content':[{}],'type':'reasoning'}]}", true},
        {"gpt-5", "{'input':[{'type':'reasoning','content':[]},{'content':[{}]}]}", false},
        {"m", "{'input':[{'type':'reasoning','content':[{}]}]}", false},
        {"claude-x", "{'messages':[{'content':'a'},{'content':[{'type':'thinking'}]}]}", true},
        {"claude-x", "{'messages':[{'content':[{'input':{'type':'thinking'}}]}]}", false},
        {"gemini-3-pro", "{'messages':[{'tool_calls':[{}]}]}", true},
        {"gemini-4-pro", "{'messages':[{'tool_calls':[{}]}]}", true},
        {"gpt-6", "{'input':[{'type':'reasoning','content':[{}]}]}", true},
        {"gemini-2.5-pro", "{'messages':[{'tool_calls':[{}]}]}", false},
        {"accounts/fireworks/m", "{'messages':[{'reasoning':null},{'reasoning':'a'}]}", true},
        {"accounts/fireworks/m", "{'reasoning':'a','messages':[{'content':'reasoning'}]}", false},
    };
    static const struct gv_provider_dialect dropping = {
        .edit_count = 1, .edits = {{"messages[].reasoning", "", GV_PUBLIC_ALL}}};
    struct gv_prng prng;
    char text[TEXT_BYTES];
    gv_prng_init(&prng, 1);
    for (size_t i = 0; i < 50 * sizeof cases / sizeof cases[0]; i++) {
        struct gv_slice body = respell(cases[i / 50].body, &prng, text);
        const char *model = cases[i / 50].model;
        CU_ASSERT_EQUAL(gv_provider_dialect_rejects(&unknown, model, body),
                        cases[i / 50].is_rejected);
        CU_ASSERT_FALSE(gv_provider_dialect_rejects(&dropping, "accounts/fireworks/m", body));
    }
}

static void later_generations_of_a_model_keep_its_rules(void)
{
    static const char *const endings[] = {"", ".1", "-mini", "o", ".2-codex"};
    static const char *const others[] = {
        "gpt-35-turbo", "gpt-oss-120b", "gpt-", "gpt", "o", "olmo-3", ""};
    char model[32];
    for (int generation = 1; generation <= 12; generation++) {
        for (size_t i = 0; i < sizeof endings / sizeof endings[0]; i++) {
            (void)snprintf(model, sizeof model, "gpt-%d%s", generation, endings[i]);
            const char *kind = generation >= 5 ? "openai" : "other";
            CU_ASSERT_STRING_EQUAL(gv_provider_kind_of_model(&unknown, model), kind);
            (void)snprintf(model, sizeof model, "o%d%s", generation, endings[i]);
            CU_ASSERT_STRING_EQUAL(gv_provider_kind_of_model(&unknown, model), "openai");
        }
    }
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        CU_ASSERT_STRING_EQUAL(gv_provider_kind_of_model(&unknown, others[i]), "other");
    }
}

GV_SUITE("api/provider_dialect", GV_CASE(later_generations_of_a_model_keep_its_rules),
         GV_CASE(every_rule_has_a_source_and_a_known_kind),
         GV_CASE(any_base_url_of_a_provider_serves_all_its_apis),
         GV_CASE(a_chat_for_openai_has_its_names_and_tells_what_it_lost),
         GV_CASE(the_edits_of_an_operator_reach_into_arrays_and_win_over_the_table),
         GV_CASE(the_list_of_dropped_fields_ends_with_dots_at_its_limit),
         GV_CASE(a_history_is_known_as_rejected_however_it_is_written))
