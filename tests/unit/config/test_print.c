/*
 * The output of --version, --help-markdown and --print-config.
 */
#include "run.h"
#include <openssl/opensslv.h>

static size_t occurrences(const char *text, const char *word)
{
    size_t count = 0;
    for (const char *at = strstr(text, word); at != NULL; at = strstr(at + 1, word)) {
        count += 1;
    }
    return count;
}

static void the_version_is_printed_with_or_without_the_libraries(void)
{
    struct run run;
    load(&run, FLAGS("--version"), NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_DONE);
    CU_ASSERT_STRING_EQUAL(text_of(&run.out), "grapevine " GV_VERSION "\n");
    done(&run);
    load(&run, FLAGS("--version-verbose", "--print-config"), NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_DONE);
    const char *verbose = text_of(&run.out);
    CU_ASSERT_PTR_EQUAL(strstr(verbose, "grapevine " GV_VERSION "\n"), verbose);
    GV_ASSERT_CONTAINS(verbose, "\n  openssl " OPENSSL_VERSION_STR);
    done(&run);
}

static void the_options_page_matches_the_table(void)
{
    const char *source = getenv("GV_SOURCE");
    char file_path[512];
    (void)snprintf(file_path, sizeof file_path, "%s/docs/reference/options.md",
                   source == NULL ? "." : source);
    FILE *file = fopen(file_path, "r");
    CU_ASSERT_PTR_NOT_NULL_FATAL(file);
    char *text = calloc(1, 1 << 18);
    size_t len = fread(text, 1, (1 << 18) - 1, file);
    (void)fclose(file);
    struct run run;
    load(&run, FLAGS("--help-markdown"), NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_DONE);
    CU_ASSERT_EQUAL(len, run.out.len);
    CU_ASSERT_STRING_EQUAL(text, text_of(&run.out)); /* else: grapevine --help-markdown */
    size_t count;
    (void)gv_option_table(&count);
    CU_ASSERT_EQUAL(occurrences(text, "\n| `--"), count);
    done(&run);
    free(text);
}

static void the_printed_configuration_can_be_loaded_again(void)
{
    struct run first;
    struct run second;
    load(&first,
         FLAGS("--print-config", "--pd-disaggregation", "--prefill", "http://a:1", "8998",
               "--prefill", "http://b:1", "--decode", "http://c:1", "--cache-threshold", "0.123456",
               "--connect-timeout-secs", "1.5", "--model", "a \"b\" \\ c", "--log-level", "error"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(first.outcome, GV_CONFIG_DONE);
    load(&second, FLAGS("--print-config", "--config", write_file(text_of(&first.out))), NULL);
    CU_ASSERT_EQUAL_FATAL(second.outcome, GV_CONFIG_DONE);
    /* Equal except for the comments, which name the sources. */
    const char *a = text_of(&first.out);
    const char *b = text_of(&second.out);
    while (*a != '\0' && *b != '\0') {
        size_t a_len = strcspn(a, "#\n");
        size_t b_len = strcspn(b, "#\n");
        CU_ASSERT(gv_slice_equal(gv_slice_of(a, a_len), gv_slice_of(b, b_len)));
        a += strcspn(a, "\n") + 1;
        b += strcspn(b, "\n") + 1;
    }
    CU_ASSERT_EQUAL(*a, *b);
    GV_ASSERT_CONTAINS(text_of(&first.out), "model: \"a \\\"b\\\" \\\\ c\" # flag\n");
    GV_ASSERT_CONTAINS(text_of(&second.out), "log_level: error # file\n");
    done(&first);
    done(&second);
    (void)unlink(path);
}

GV_SUITE("config/print", GV_CASE(the_version_is_printed_with_or_without_the_libraries),
         GV_CASE(the_options_page_matches_the_table),
         GV_CASE(the_printed_configuration_can_be_loaded_again))
