/*
 * What is left of an engine's description of itself. JSON is written with single quotes here.
 */
#include "grapevine/api/description.h"
#include "support/suite.h"
#include <stdio.h>

#define TEXT_BYTES 512

static struct gv_slice with_double_quotes(const char *text, char copy[TEXT_BYTES])
{
    snprintf(copy, TEXT_BYTES, "%s", text);
    for (char *at = copy; (at = strchr(at, '\'')) != NULL;) {
        *at = '"';
    }
    return gv_slice_text(copy);
}

static void expect_filtered(const char *json, const char *wanted)
{
    char copies[2][TEXT_BYTES];
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_BUFFER, TEXT_BYTES);
    CU_ASSERT_EQUAL(gv_description_filter(with_double_quotes(json, copies[0]), &out), GV_OK);
    char got[TEXT_BYTES];
    CU_ASSERT_TRUE(gv_slice_copy_text(gv_buf_slice(&out), got, sizeof got));
    bool is_right = gv_slice_is(with_double_quotes(wanted, copies[1]), got);
    if (!is_right) {
        printf("%s became %s\n", json, got);
    }
    CU_ASSERT_TRUE(is_right);
    gv_buf_deinit(&out);
}

static void numbers_switches_and_listed_texts_stay(void)
{
    static const char json[] =
        "{'tp_size':2,'ratio':-1.5e3,'on':true,'api_key':null,'path':'','architectures':['A','B'],"
        "'internal_states':[{'attention_backend':'fa3'},{}],'status':{'value':'loaded'},"
        "'model_path':'s3://bucket/m','chat_template':'{{ a }} b: c@d?','num_key_value_heads':8}";
    expect_filtered(json, json);
}

static void every_other_text_is_redacted(void)
{
    expect_filtered("\r\n {'api_key' : 'a', 'never_heard_of': ['b', 1]}\n",
                    "{'api_key':'<redacted>','never_heard_of':['<redacted>',1]}");
    expect_filtered("{'x_backend_config':'a','backend':'b','model':{'token':'c'},'\\u0069d':'d'}",
                    "{'x_backend_config':'<redacted>','backend':'<redacted>',"
                    "'model':{'token':'<redacted>'},'\\u0069d':'d'}");
    expect_filtered("{'\\u006bey':7,'model':'s3\\u003a//a\\u0040b'}",
                    "{'\\u006bey':'<redacted>','model':'<redacted>'}");
    expect_filtered("{'env':[{'name':'HF_TOKEN','value':'a'}]}",
                    "{'env':[{'name':'HF_TOKEN','value':'<redacted>'}]}");
    expect_filtered("'a'", "'<redacted>'");
}

static void a_listed_text_is_redacted_if_it_has_credentials(void)
{
    expect_filtered(
        "{'model':'redis:\\/\\/:pw@h','root':'https://h/m?signature=a','host':'me:pw@h'}",
        "{'model':'<redacted>','root':'<redacted>','host':'<redacted>'}");
}

static void a_key_is_redacted_whatever_its_type(void)
{
    expect_filtered("{'key':7,'watermark_keys':[1,2],'api_keys':{'a':1}}",
                    "{'key':'<redacted>','watermark_keys':'<redacted>','api_keys':'<redacted>'}");
}

static void nesting_is_followed_up_to_its_limit(void)
{
    static const char open[] = "[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[";
    static const char close[] = "]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]";
    const int depth = GV_DESCRIPTION_DEPTH_MAX;
    char json[TEXT_BYTES];
    char wanted[TEXT_BYTES];
    snprintf(json, sizeof json, "%.*s1%.*s", depth, open, depth, close);
    expect_filtered(json, json);
    snprintf(json, sizeof json, "%.*s[1]%.*s", depth, open, depth, close);
    snprintf(wanted, sizeof wanted, "%.*s'<redacted>'%.*s", depth, open, depth, close);
    expect_filtered(json, wanted);
}

static void an_error_or_another_format_is_replaced(void)
{
    static const struct {
        const char *body;
        uint16_t status;
        uint16_t wanted;
    } rows[] = {{"{\"model\":\"sesame\"}", 300, 300},
                {"sesame", 500, 500},
                {"key=sesame", 200, 502},
                {"{\"model\":\"sesame\"", 200, 502},
                {"", 204, 502}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char text[TEXT_BYTES];
        struct gv_buf out;
        uint16_t status = rows[i].status;
        gv_buf_init(&out, GV_MEM_BUFFER, TEXT_BYTES);
        CU_ASSERT_EQUAL(gv_description_answer(&status, gv_slice_text(rows[i].body), &out), GV_OK);
        CU_ASSERT_EQUAL(status, rows[i].wanted);
        CU_ASSERT_TRUE(gv_slice_copy_text(gv_buf_slice(&out), text, sizeof text));
        GV_ASSERT_LACKS(text, "sesame");
        GV_ASSERT_CONTAINS(text, "\"code\":\"no_description\"");
        gv_buf_deinit(&out);
    }
}

GV_SUITE("api/description", GV_CASE(numbers_switches_and_listed_texts_stay),
         GV_CASE(every_other_text_is_redacted),
         GV_CASE(a_listed_text_is_redacted_if_it_has_credentials),
         GV_CASE(a_key_is_redacted_whatever_its_type), GV_CASE(nesting_is_followed_up_to_its_limit),
         GV_CASE(an_error_or_another_format_is_replaced))
