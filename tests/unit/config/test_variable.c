/*
 * Environment variables and lists, as files of variables and templates write them.
 */
#include "run.h"

static void a_list_may_have_line_ends_quotes_and_brackets(void)
{
    static const char *const forms[] = {
        "GRAPEVINE_SEEDS=localhost:1\r\n[::1]:2\r\n", "GRAPEVINE_SEEDS=\"localhost:1, [::1]:2\"",
        "GRAPEVINE_SEEDS=\"localhost:1\",\"[::1]:2\"", "GRAPEVINE_SEEDS=['localhost:1', '[::1]:2']",
        "GRAPEVINE_SEEDS=[\n  \"localhost:1\",\n  \"[::1]:2\"\n]"};
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        struct run run;
        load(&run, NULL, FLAGS(forms[i]));
        CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
        CU_ASSERT_EQUAL_FATAL(run.config.seeds.count, 2);
        CU_ASSERT_STRING_EQUAL(run.config.seeds.items[0], "localhost:1");
        CU_ASSERT_STRING_EQUAL(run.config.seeds.items[1], "[::1]:2");
        done(&run);
    }
}

static void prefill_workers_may_stand_on_lines_with_tabs(void)
{
    struct run run;
    load(&run, FLAGS("--pd-disaggregation", "--decode", "http://c:1"),
         FLAGS("GRAPEVINE_PREFILL=http://a:1\t8998\r\nhttp://b:1 none\r\n"));
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL_FATAL(run.config.prefill_count, 2);
    CU_ASSERT_EQUAL(run.config.prefills[0].bootstrap_port, 8998);
    CU_ASSERT_STRING_EQUAL(run.config.prefills[1].url, "http://b:1");
    done(&run);
}

static void items_of_a_yaml_list_lose_their_blanks_as_single_values_do(void)
{
    struct run run;
    load(&run,
         FLAGS("--config", write_file("api_key:\n  - |\n    k1\nworker_urls: [' http://a:1 ']\n")),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_STRING_EQUAL(run.config.api_keys.items[0], "k1");
    CU_ASSERT_STRING_EQUAL(run.config.worker_urls.items[0], "http://a:1");
    done(&run);
    (void)unlink(path);
}

static void the_path_of_the_file_may_be_in_quotes_and_empty_quotes_are_no_value(void)
{
    struct run run;
    char variable[100];
    (void)snprintf(variable, sizeof variable, "GRAPEVINE_CONFIG=\"%s\"\r",
                   write_file("port: 8080\nmodel: m\n"));
    load(&run, NULL, FLAGS(variable, "GRAPEVINE_PORT=\"\"", "GRAPEVINE_MODEL=''\r"));
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.port, 8080);
    CU_ASSERT_STRING_EQUAL(run.config.model, "m");
    done(&run);
    (void)unlink(path);
}

static void a_node_whose_only_keys_are_in_an_ignored_variable_does_not_start(void)
{
    static const char *const variables[] = {
        "grapevine_api_key=sesame", "GRAPEVINE_API-KEY-FILE=keys",
        "GRAPEVINE_TENANT_API_KEYS =acme:sesame", "API_KEY_VALIDATION_URLS=https://keys.example"};
    struct run run;
    for (size_t i = 0; i < sizeof variables / sizeof variables[0]; i++) {
        load(&run, NULL, FLAGS(variables[i]));
        CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_BAD);
        CU_ASSERT(has_message(&run, "would serve everybody; give the keys with --api-key-file"));
        done(&run);
        load(&run, FLAGS("--tenant-api-keys", "acme:k"), FLAGS(variables[i]));
        CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
        done(&run);
    }
    load(&run, NULL, FLAGS("grapevine_port=1"));
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
    done(&run);
}

static void a_variable_that_nearly_names_an_option_gets_a_warning_without_its_value(void)
{
    static const char *const cases[][2] = {
        {"grapevine_api_key=sesame",
         "'grapevine_api_key' has no effect; name it GRAPEVINE_API_KEY"},
        {"\xef\xbb\xbfGRAPEVINE_API_KEY=sesame", "'\\ufeffGRAPEVINE_API_KEY' has no effect"},
        {"GRAPEVINE_API_KEY = sesame", "'GRAPEVINE_API_KEY ' has no effect"},
        {"GRAPEVINE_API-KEY=sesame", "name it GRAPEVINE_API_KEY"},
        {"GRAPEVINE_MESH_SERVER_NAME=sesame", "name it GRAPEVINE_NODE_NAME"},
        {"Grapevine_Config=sesame", "name it GRAPEVINE_CONFIG"}};
    struct run run;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        load(&run, FLAGS("--api-key", "k"), FLAGS(cases[i][0]));
        CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
        CU_ASSERT(has_message(&run, cases[i][1]));
        GV_ASSERT_LACKS(text_of(&run.err), "sesame");
        done(&run);
    }
    load(
        &run, NULL,
        FLAGS("GRAPEVINE_API_KEY=k", "GRAPEVINE_SERVICE_HOST=x", "GRAPEVINE_ENDPOINT=x", "PORT=1"));
    GV_ASSERT_LACKS(text_of(&run.err), "has no effect");
    done(&run);
}

static void a_list_of_authorities_without_an_item_is_refused(void)
{
    refuses(FLAGS("--tls-client-ca-path", "[]"), "has no value, and would protect nothing");
    refuses(FLAGS("--tls-client-ca-path", ","), "has no value, and would protect nothing");
}

GV_SUITE("config/variable", GV_CASE(a_list_may_have_line_ends_quotes_and_brackets),
         GV_CASE(prefill_workers_may_stand_on_lines_with_tabs),
         GV_CASE(items_of_a_yaml_list_lose_their_blanks_as_single_values_do),
         GV_CASE(the_path_of_the_file_may_be_in_quotes_and_empty_quotes_are_no_value),
         GV_CASE(a_node_whose_only_keys_are_in_an_ignored_variable_does_not_start),
         GV_CASE(a_variable_that_nearly_names_an_option_gets_a_warning_without_its_value),
         GV_CASE(a_list_of_authorities_without_an_item_is_refused))
