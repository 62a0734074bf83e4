/*
 * Replacing members of JSON objects, and reading members and elements.
 */
#include "grapevine/http/splice.h"
#include "support/suite.h"
#include <stdio.h>
#include <stdlib.h>

#define TWO                                                                                        \
    (const struct gv_splice_field[])                                                               \
    {                                                                                              \
        {"room", {(const uint8_t *)"7", 1}},                                                       \
        {                                                                                          \
            "host", {(const uint8_t *)"\"h\"", 3}                                                  \
        }                                                                                          \
    }

static void becomes(const char *body, const char *wanted)
{
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_BUFFER, 4096);
    CU_ASSERT_EQUAL(gv_buf_append_text(&out, ">"), GV_OK);
    enum gv_err err = gv_splice(gv_slice_text(body), TWO, 2, &out);
    if (err != GV_OK || !gv_slice_is(gv_buf_slice(&out), wanted)) {
        printf("%s: %s became %.*s\n", gv_err_name(err), body, (int)out.len, (char *)out.data);
    }
    CU_ASSERT_EQUAL(err, GV_OK);
    CU_ASSERT(gv_slice_is(gv_buf_slice(&out), wanted));
    gv_buf_deinit(&out);
}

static void refuses(const char *body)
{
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_BUFFER, 4096);
    CU_ASSERT_EQUAL(gv_buf_append_text(&out, ">"), GV_OK);
    enum gv_err err = gv_splice(gv_slice_text(body), TWO, 2, &out);
    if (err != GV_EINVAL) {
        printf("%s: %s\n", gv_err_name(err), body);
    }
    CU_ASSERT_EQUAL(err, GV_EINVAL);
    CU_ASSERT(gv_slice_is(gv_buf_slice(&out), ">")); /* the output is unchanged */
    gv_buf_deinit(&out);
}

static void new_members_come_first(void)
{
    becomes("{\"a\":1}", ">{\"room\":7,\"host\":\"h\",\"a\":1}");
    becomes("{}", ">{\"room\":7,\"host\":\"h\"}");
    becomes(" { } ", ">{\"room\":7,\"host\":\"h\"}");
    becomes("{\"a\": {\"room\" : 5, \"b\":[1 , {}]} , \"c\" :null}",
            ">{\"room\":7,\"host\":\"h\",\"a\": {\"room\" : 5, \"b\":[1 , {}]} , \"c\" :null}");
}

static void existing_members_with_the_same_name_are_removed(void)
{
    becomes("{\"room\":1}", ">{\"room\":7,\"host\":\"h\"}");
    becomes("{\"room\":1,\"a\":2}", ">{\"room\":7,\"host\":\"h\",\"a\":2}");
    becomes("{\"a\":2,\"room\":[1,{\"x\":\"}\"}]}", ">{\"room\":7,\"host\":\"h\",\"a\":2}");
    becomes("{\"a\":2,\"room\":1,\"b\":3,\"host\":\"e\",\"room\":4,\"c\":5}",
            ">{\"room\":7,\"host\":\"h\",\"a\":2,\"b\":3,\"c\":5}");
    becomes("{\"Room\":1,\"roo\":2,\"rooms\":3}",
            ">{\"room\":7,\"host\":\"h\",\"Room\":1,\"roo\":2,\"rooms\":3}");
}

static void names_with_escapes_are_recognised(void)
{
    becomes("{\"ro\\u006fm\":1}", ">{\"room\":7,\"host\":\"h\"}");
    becomes("{\"\\u0072\\u006F\\u006f\\u006d\":1,\"a\":2}", ">{\"room\":7,\"host\":\"h\",\"a\":2}");
    becomes("{\"ro\\u016fm\":1}", ">{\"room\":7,\"host\":\"h\",\"ro\\u016fm\":1}");
    becomes("{\"room\\n\":1}", ">{\"room\":7,\"host\":\"h\",\"room\\n\":1}");
    becomes("{\"room\\u0000\":1}", ">{\"room\":7,\"host\":\"h\",\"room\\u0000\":1}");
}

static void anything_but_one_json_object_is_rejected(void)
{
    static const char *const bodies[] = {
        "",
        " ",
        "[]",
        "5",
        "\"x\"",
        "null",
        "{",
        "}",
        "{]",
        "{\"a\"}",
        "{\"a\":}",
        "{\"a\":1",
        "{\"a\":1,",
        "{\"a\":1,}",
        "{,}",
        "{\"a\":1 \"b\":2}",
        "{\"a\":1}x",
        "{\"a\":1}{}",
        "{a:1}",
        "{'a':1}",
        "{\"a\":tru}",
        "{\"a\":nul}",
        "{\"a\":01}",
        "{\"a\":+1}",
        "{\"a\":-}",
        "{\"a\":1.}",
        "{\"a\":.5}",
        "{\"a\":1e}",
        "{\"a\":NaN}",
        "{\"a\":\"x}",
        "{\"a\":\"\\x\"}",
        "{\"a\":\"\\u12g4\"}",
        "{\"a\":\"\\u12\"}",
        "{\"a\":\"\\",
        "{\"a\":\"\\u",
        "{\"a\":\"\x01\"}",
        "{\"a\":\"12345678\n12345678\"}",
        "{\"a\":[}]}",
        "{\"a\":[1,]}",
        "{\"a\":[1 2]}",
        "{\"a\":[1}}",
        "{\"a\":{\"b\"}}",
        "{\"a\":{\"b\":1]}",
        "{\"a\":{1:1}}",
    };
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        refuses(bodies[i]);
    }
}

static void values_of_all_types_are_copied_unchanged(void)
{
    becomes("{\"a\":[true,false,null,-0.5e+10,0,12,\"\\u00e4\\n\\\\\",{\"b\":[[],{}]},\"\"]}",
            ">{\"room\":7,\"host\":\"h\",\"a\":[true,false,null,-0.5e+10,0,12,"
            "\"\\u00e4\\n\\\\\",{\"b\":[[],{}]},\"\"]}");
    becomes("{\"a\":\"a long text, longer than eight bytes, with \xc3\xa4 and \\\" in it\"}",
            ">{\"room\":7,\"host\":\"h\",\"a\":\"a long text, longer than eight bytes, with "
            "\xc3\xa4 and \\\" in it\"}");
}

static void each_byte_is_judged_alike_anywhere_in_a_string(void)
{
    for (int byte = 0; byte < 256; byte++) {
        for (size_t at = 0; at < 19; at++) {
            uint8_t body[] = "{\"a\":\"xxxxxxxxxxxxxxxxxxx\"}";
            body[strlen("{\"a\":\"") + at] = (uint8_t)byte;
            struct gv_buf out;
            gv_buf_init(&out, GV_MEM_BUFFER, 4096);
            CU_ASSERT_EQUAL(gv_splice(gv_slice_of(body, sizeof body - 1), TWO, 2, &out),
                            byte < 0x20 || byte == '"' || byte == '\\' ? GV_EINVAL : GV_OK);
            gv_buf_deinit(&out);
        }
    }
}

static void the_limit_on_nesting_is_exact(void)
{
    for (size_t depth = 1023; depth <= 1025; depth++) {
        char text[2200] = "{\"a\":";
        memset(text + 5, '[', depth);
        memset(text + 5 + depth, ']', depth);
        text[5 + 2 * depth] = '}';
        struct gv_buf out;
        gv_buf_init(&out, GV_MEM_BUFFER, 8192);
        enum gv_err err = gv_splice(gv_slice_text(text), TWO, 2, &out);
        CU_ASSERT_EQUAL(err, depth <= 1024 ? GV_OK : GV_EINVAL);
        gv_buf_deinit(&out);
    }
}

static void output_that_does_not_fit_is_removed(void)
{
    static const char body[] = "{\"a\":1,\"room\":2,\"b\":3}";
    static const char wanted[] = "{\"room\":7,\"host\":\"h\",\"a\":1,\"b\":3}";
    for (size_t max = 0; max <= sizeof wanted; max++) {
        struct gv_buf out;
        gv_buf_init(&out, GV_MEM_BUFFER, max);
        enum gv_err err = gv_splice(gv_slice_text(body), TWO, 2, &out);
        bool fits = max >= sizeof wanted - 1;
        CU_ASSERT_EQUAL(err, fits ? GV_OK : GV_ETOOBIG);
        CU_ASSERT_EQUAL(out.len, fits ? sizeof wanted - 1 : 0);
        gv_buf_deinit(&out);
    }
}

static void find_returns_the_last_member_of_a_name(void)
{
    static const char *const cases[][2] = {
        {"{\"a\":1,\"x\": [1, {\"x\":2}] ,\"b\":2}", "[1, {\"x\":2}]"},
        {" { \"x\" : \"a\\\"}\" } ", "\"a\\\"}\""},
        {"{\"x\":1,\"\\u0078\":2}", "2"},
        {"{\"a\":{\"x\":1}}", NULL},
        {"{}", NULL},
        {"", NULL},
        {"[1]", NULL},
        {"{\"x\":1", NULL},
        {"{\"x\":}", NULL},
        {"{\"x\":1,}", NULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct gv_slice value = gv_slice_text("untouched");
        bool found = gv_splice_find(gv_slice_text(cases[i][0]), "x", &value);
        CU_ASSERT_EQUAL(found, cases[i][1] != NULL);
        CU_ASSERT_TRUE(!found || gv_slice_is(value, cases[i][1]));
    }
}

static void next_returns_the_elements_of_an_array(void)
{
    static const struct {
        const char *array;
        int count;
    } cases[] = {{"[1, \"a]\" ,{\"b\":[2]}]", 3},
                 {"[]", 0},
                 {" [ ] ", 0},
                 {"", 0},
                 {"{\"a\":1}", 0},
                 {"[1,", 1},
                 {"[1 2]", 1},
                 {"[tru]", 0}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct gv_slice rest = gv_slice_text(cases[i].array);
        struct gv_slice element;
        int count = 0;
        while (gv_splice_next(&rest, &element)) {
            count += 1;
        }
        CU_ASSERT_EQUAL(count, cases[i].count);
    }
}

/* Together both parts are what gv_splice() writes, but the body is neither read nor copied. */
static void fields_are_put_in_front_of_a_body_without_a_copy(void)
{
    static const char *const rows[][3] = {
        {"{\"a\":1}", "{\"n\":2,", "\"a\":1}"},
        {" \n{ \"a\" : [1] } ", "{\"n\":2,", "\"a\" : [1] } "},
        {"{}", "{\"n\":2", "}"},
        {"{ }\n", "{\"n\":2", "}\n"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_buf fields;
        struct gv_slice rest;
        struct gv_slice body = gv_slice_text(rows[i][0]);
        gv_buf_init(&fields, GV_MEM_BUFFER, 64);
        CU_ASSERT_EQUAL(gv_buf_append_text(&fields, "{\"n\":2}"), GV_OK);
        CU_ASSERT_EQUAL(gv_splice_front(body, &fields, &rest), GV_OK);
        CU_ASSERT(gv_slice_is(gv_buf_slice(&fields), rows[i][1]));
        CU_ASSERT(gv_slice_is(rest, rows[i][2]));
        CU_ASSERT_PTR_EQUAL(rest.data + rest.len, body.data + body.len);
        gv_buf_deinit(&fields);
    }
}

static void members_are_taken_out_and_leave_the_others_in_place(void)
{
    static const char *const names[] = {"x", "y"};
    static const char *const rows[][3] = {
        {"{\"a\":1,\"x\":2,\"b\":3}", "{\"a\":1,      \"b\":3}", "{\"x\":2}"},
        {"{\"x\":[{}],\"a\":1}", "{         \"a\":1}", "{\"x\":[{}]}"},
        {"{\"a\":1,\"x\":2,\"\\u0079\" : 3 }", "{\"a\":1                    }",
         "{\"x\":2,\"\\u0079\" : 3}"},
        {" {\"x\":1}", " {     }", "{\"x\":1}"},
        {"{\"x\":1,\"x\":2}", "{           }", "{\"x\":1,\"x\":2}"},
        {"{\"a\":{\"x\":1}}", "{\"a\":{\"x\":1}}", "{}"},
        {"{}", "{}", "{}"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_buf body;
        struct gv_buf taken;
        gv_buf_init(&body, GV_MEM_BUFFER, 64);
        gv_buf_init(&taken, GV_MEM_BUFFER, 64);
        CU_ASSERT_EQUAL(gv_buf_append_text(&body, rows[i][0]), GV_OK);
        CU_ASSERT_EQUAL(gv_splice_take(&body, names, 2, &taken), GV_OK);
        CU_ASSERT(gv_slice_is(gv_buf_slice(&body), rows[i][1]));
        CU_ASSERT(gv_slice_is(gv_buf_slice(&taken), rows[i][2]));
        gv_buf_deinit(&body);
        gv_buf_deinit(&taken);
    }
}

static void nothing_is_taken_out_of_invalid_json(void)
{
    static const char *const names[] = {"x"};
    static const char *const rows[] = {"",           "[]",          "{\"x\":1",        "{\"x\":1,}",
                                       "{\"x\":1}x", "{\"x\":1 2}", "{\"x\":1,\"a\":}"};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_buf body;
        struct gv_buf taken;
        gv_buf_init(&body, GV_MEM_BUFFER, 64);
        gv_buf_init(&taken, GV_MEM_BUFFER, 64);
        CU_ASSERT_EQUAL(gv_buf_append_text(&body, rows[i]), GV_OK);
        CU_ASSERT_EQUAL(gv_splice_take(&body, names, 1, &taken), GV_EINVAL);
        CU_ASSERT(gv_slice_is(gv_buf_slice(&body), rows[i]));
        CU_ASSERT_EQUAL(taken.len, 0);
        gv_buf_deinit(&body);
        gv_buf_deinit(&taken);
    }
}

GV_SUITE("http/splice", GV_CASE(members_are_taken_out_and_leave_the_others_in_place),
         GV_CASE(nothing_is_taken_out_of_invalid_json),
         GV_CASE(fields_are_put_in_front_of_a_body_without_a_copy),
         GV_CASE(find_returns_the_last_member_of_a_name),
         GV_CASE(next_returns_the_elements_of_an_array), GV_CASE(new_members_come_first),
         GV_CASE(existing_members_with_the_same_name_are_removed),
         GV_CASE(names_with_escapes_are_recognised),
         GV_CASE(anything_but_one_json_object_is_rejected),
         GV_CASE(values_of_all_types_are_copied_unchanged), GV_CASE(the_limit_on_nesting_is_exact),
         GV_CASE(each_byte_is_judged_alike_anywhere_in_a_string),
         GV_CASE(output_that_does_not_fit_is_removed))
