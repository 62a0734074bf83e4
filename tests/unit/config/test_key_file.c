/* test_key_file.c - the lines of a file of keys, and both sides of each rule for a key's form. */
#include "grapevine/config/key_file.h"
#include "run.h"

static void keys_are_trimmed_and_numbered_by_their_lines(void)
{
    static const struct {
        const char *key;
        uint32_t line;
    } keys[] = {{"a", 2}, {"b#c", 5}, {"d e", 6}, {"last", 8}};
    struct gv_key_file file;
    char why[GV_KEY_WHY_BYTES];
    write_file("\na\n \t# note\n \t \n\t b#c \t\nd e\n#\n last");
    CU_ASSERT_FATAL(gv_key_file_open(path, &file, why));
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        CU_ASSERT_STRING_EQUAL(gv_key_file_next(&file), keys[i].key);
        CU_ASSERT_EQUAL(file.line, keys[i].line);
    }
    CU_ASSERT_PTR_NULL(gv_key_file_next(&file));
    gv_key_file_close(&file);
    (void)unlink(path);
    CU_ASSERT_FALSE(gv_key_file_open(path, &file, why));
    refuses(FLAGS("--api-key-file", path), "cannot be read");
    refuses(FLAGS("--api-key-file", write_file("# none\n")), "holds no key");
    (void)unlink(path);
}

static const char *mistake_of(const char *key)
{
    static char why[GV_KEY_WHY_BYTES];
    return gv_key_is_usable(gv_slice_text(key), why) ? "none" : why;
}

static void every_kind_of_quotes_and_of_unfilled_template_is_named(void)
{
    static const char *const quoted[] = {"\"\"",  "'k'",     "`k`",    "“k”",  "‘k’",
                                         "„k“",   "«k»",     "\"k\",", "'k',", "\\\"k\\\"",
                                         "['k']", "[\"k\"]", "{\"k\"}"};
    static const char *const unfilled[] = {"NULL",      "nil",        "<nil>", "None",
                                           "undefined", "<no value>", "[]",    "{}",
                                           "${K",       "{{K",        "$(K)"};
    for (size_t i = 0; i < sizeof quoted / sizeof quoted[0]; i++) {
        CU_ASSERT_STRING_EQUAL(mistake_of(quoted[i]),
                               "the key is in quotes; write it without them");
    }
    for (size_t i = 0; i < sizeof unfilled / sizeof unfilled[0]; i++) {
        GV_ASSERT_CONTAINS(mistake_of(unfilled[i]), "unfilled template");
    }
}

static void a_key_that_only_resembles_a_mistake_is_usable(void)
{
    static const char *const keys[] = {"\"", "\"k", "k\"", "$(K", "$(K)x", "K)",     "nulls",
                                       "#k", "k#1", "k,1", "k;1", "!~",    "Bearer", "k"};
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        CU_ASSERT_STRING_EQUAL(mistake_of(keys[i]), "none");
    }
}

static void a_mistake_is_found_at_either_end_of_a_key(void)
{
    static const char *const rows[][2] = {
        {"", "the key is empty"},
        {"k;", "semicolon ends the key; write each key alone, several on lines of their own"},
        {"k #", "a comment follows"},
        {" #k", "a comment follows"},
        {"k 1#", "the key has a space"},
        {"k ", "the key has a space"},
        {"k\n", "line break"},
        {"\x1f", "byte 1 of the key is a control character"},
        {"k\x7f", "byte 2 of the key is a control character"},
        {"k\xc3", "0xc3, which is not UTF-8; save the file as UTF-8, and use only ASCII in keys"},
        {"äk", "is 'ä', and a header can only carry ASCII; was the key pasted from a formatted"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        GV_ASSERT_CONTAINS(mistake_of(rows[i][0]), rows[i][1]);
    }
}

/* `warning` is a part of the one that the key must cause; NULL means that it causes none. */
static void assert_taken(const char *flag, const char *key, const char *warning)
{
    struct run run;
    load(&run, FLAGS("--worker-urls", "http://w", flag, key), NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
    if (warning != NULL) {
        GV_ASSERT_CONTAINS(text_of(&run.err), warning);
    } else {
        GV_ASSERT_LACKS(text_of(&run.err), "the key is taken");
    }
    done(&run);
}

static void a_warning_tells_a_variable_or_a_line_end_from_an_ordinary_key(void)
{
    static const char *const rows[][2] = {
        {"K_1=ab", "with the 'K_1=' in front of it; write the key alone"},
        {"a_b=ab", "with the 'a_b=' in front"},
        {"AB=cde", NULL},
        {"ABC==", NULL},
        {"aBc=de", NULL},
        {"ABC-de", NULL},
        {"k\\r", "the backslash and the letter at its end"},
        {"\\n", NULL},
        {"k\\t", NULL},
        {"kan", NULL},
        {"k'k", NULL},
        {"k,k", "write several keys into a key file, each on a"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_taken("--api-key", rows[i][0], rows[i][1]);
    }
    assert_taken("--tenant-api-keys", "acme:KEY=ab", "with the 'KEY=' in front");
}

static void a_key_and_a_header_of_a_provider_have_a_limit(void)
{
    char text[GV_API_KEY_BYTES_MAX + 2] = "";
    memset(text, 'k', GV_API_KEY_BYTES_MAX);
    assert_taken("--api-key", text, NULL);
    text[GV_API_KEY_BYTES_MAX] = 'k';
    refuses(FLAGS("--api-key", text), "a key of 4097 bytes; allowed is 1..4096");
    text[1] = '=';
    text[3] = ':';
    refuses(FLAGS("--provider-header", text), "write NAME=HEADER:VALUE in up to 4096 bytes");
    refuses(FLAGS("--provider-header", "p:q=a"), "write NAME=HEADER:VALUE in up to 4096 bytes");
}

static void names_and_templates_are_checked_in_each_kind_of_key(void)
{
    refuses(FLAGS("--worker-api-key", "${KEY}"), "unfilled template");
    refuses(FLAGS("--control-plane-api-keys", "o\x01p:A:admin:k"), "is not ID:NAME:ROLE:KEY");
    refuses(FLAGS("--control-plane-api-keys", "op:A\x01z:admin:k"), "is not ID:NAME:ROLE:KEY");
    refuses(FLAGS("--tenant-api-keys", "a@:k"), "or NAME@KEY_NAME:KEY, with 1 to 31 of them");
}

static void a_key_with_two_roles_is_found_among_others_of_any_length(void)
{
    refuses(FLAGS("--api-key", "kk", "--api-key", "k", "--api-key", "kkk", "--api-key", "zz",
                  "--tenant-api-keys", "a:aa", "--tenant-api-keys", "b:kkkk", "--tenant-api-keys",
                  "c@named:kk"),
            "--api-key and tenant 'c' have the same key, so it would have the rights of both; give "
            "each a key of its own");
    struct run run;
    load(&run,
         FLAGS("--api-key", "k", "--tenant-api-keys", "a:kk", "--control-plane-api-keys",
               "one:A:user:kkk", "--control-plane-api-keys", "two:B:user:kkk"),
         NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
    done(&run);
}

GV_SUITE("config/key_file", GV_CASE(keys_are_trimmed_and_numbered_by_their_lines),
         GV_CASE(every_kind_of_quotes_and_of_unfilled_template_is_named),
         GV_CASE(a_key_that_only_resembles_a_mistake_is_usable),
         GV_CASE(a_mistake_is_found_at_either_end_of_a_key),
         GV_CASE(a_warning_tells_a_variable_or_a_line_end_from_an_ordinary_key),
         GV_CASE(a_key_and_a_header_of_a_provider_have_a_limit),
         GV_CASE(names_and_templates_are_checked_in_each_kind_of_key),
         GV_CASE(a_key_with_two_roles_is_found_among_others_of_any_length))
