/*
 * API keys: mistakes in files of keys, keys with two roles, and the placeholder of --print-config.
 */
#include "run.h"

/* The flag must refuse a file with these lines, naming the file, the line and the mistake. */
static void refuses_keys(const char *flag, const char *lines, const char *message)
{
    char wanted[300];
    write_file(lines);
    (void)snprintf(wanted, sizeof wanted, "%s:%s", path, message);
    refuses(FLAGS(flag, path), wanted);
    (void)unlink(path);
}

static void a_mistake_in_a_key_file_is_named_with_its_line(void)
{
    refuses_keys("--api-key-file", "# ours\n\"k1\"\n", "2: the key is in quotes; write it without");
    refuses_keys("--api-key-file", "'k1',\n", "1: the key is in quotes");
    refuses_keys("--api-key-file", "“k1”\n", "1: the key is in quotes");
    refuses_keys("--api-key-file", "k0\r\nk1,\r\n", "2: a comma or semicolon ends the key");
    refuses_keys("--api-key-file", "k0\nk1 k2\n", "2: the key has a space");
    refuses_keys("--api-key-file", "Bearer k1\n", "1: write the key without the word Bearer");
    refuses_keys("--api-key-file", "k–1\n", "1: byte 2 of the key is '–', and a header can only");
    refuses_keys("--api-key-file", "k\xe9\n", "1: byte 2 of the key is 0xe9, which is not UTF-8");
    refuses_keys("--api-key-file", "k\t1\n", "1: byte 2 of the key is a control character");
    refuses_keys("--api-key-file", "k0\nnull\n",
                 "2: the key is what an empty or unfilled template");
    refuses_keys("--api-key-file", "${API_KEY}\n", "1: the key is what an empty or unfilled");
    refuses_keys("--api-key-file", "$(API_KEY)\n", "1: the key is what an empty or unfilled");
    refuses_keys("--api-key-file", "[]\n", "1: the key is what an empty or unfilled");
    refuses_keys("--api-key-file", "[\"k1\"]\n", "1: the key is in quotes");
    refuses_keys("--api-key-file", "{\"key\":\"k1\"}\n", "1: the key is in quotes");
    refuses_keys("--api-key-file", "\\\"k1\\\"\n", "1: the key is in quotes");
    refuses_keys("--api-key-file", "k1\t# Ann\n", "1: a comment follows the key");
    refuses_keys("--api-key-file", "k1\xc2\xa0\n", "1: byte 3 of the key is a no-break space");
    refuses_keys("--tenant-api-keys-file", "acme: k1\n", "1: a space stands in front of the key");
    refuses(FLAGS("--api-key", "k1\nk2"), "the key has a line break; join its lines, or give");
    refuses_keys("--tenant-api-keys-file", "a:k\nJosé:k\n",
                 "2: the value is not NAME:KEY, the name");
    refuses_keys("--tenant-api-keys-file", "\"acme:k\"\n", "1: the key is in quotes");
    refuses_keys("--control-plane-api-keys-file", "op,Olivia,admin,k\n",
                 "1: the value is not ID:NAME:ROLE:KEY, the role admin or user, the parts");
    refuses_keys("--worker-api-key-file", "k1\nk2\n", "2: the file holds more than one key");
    refuses_keys("--worker-api-key-file", "'k1'\n", "1: the key is in quotes");
}

/* The names are only logged; the key must fit into a header. */
static void an_operator_may_have_a_name_in_any_script(void)
{
    struct run run;
    load(&run,
         FLAGS("--control-plane-api-keys-file",
               write_file("\xef\xbb\xbfop1:José:admin:k1\nop2:山田 太郎:User:k2")),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL_FATAL(run.config.control_keys.count, 2);
    CU_ASSERT_STRING_EQUAL(run.config.control_keys.items[0], "op1:José:admin:k1");
    done(&run);
    (void)unlink(path);
    refuses(FLAGS("--control-plane-api-keys", "op1:José:admin:ké"), "byte 2 of the key is 'é'");
}

static void a_worker_key_may_have_any_form_that_an_engine_takes(void)
{
    struct run run;
    load(&run, FLAGS("--worker-api-key", "two words"), NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_STRING_EQUAL(run.config.worker_api_key, "two words");
    CU_ASSERT(has_message(&run, "WARNING: --worker-api-key: the key has a space"));
    done(&run);
}

/* A password may have a comma, so it is taken; but it may also be two keys. */
static void a_key_that_looks_like_several_is_taken_with_a_warning(void)
{
    struct run run;
    load(&run, NULL, FLAGS("GRAPEVINE_API_KEY=k1,k2"));
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_STRING_EQUAL(run.config.api_keys.items[0], "k1,k2");
    CU_ASSERT(has_message(&run, "WARNING: GRAPEVINE_API_KEY: the key has a comma and is taken as"));
    done(&run);
    load(&run, FLAGS("--api-key-file", write_file("API_KEY=k1\n")), NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT(has_message(&run, ":1: the key is taken with the 'API_KEY=' in front of it"));
    done(&run);
    (void)unlink(path);
}

static void a_key_with_two_roles_is_refused_with_both_names(void)
{
    refuses(FLAGS("--api-key", "k", "--tenant-api-keys", "acme:k"),
            "--api-key and tenant 'acme' have the same key");
    refuses(FLAGS("--tenant-api-keys", "acme:k", "--tenant-api-keys", "beta:k"),
            "tenant 'acme' and tenant 'beta' have the same key");
    refuses(FLAGS("--control-plane-api-keys", "op1:A:user:k", "--control-plane-api-keys",
                  "op2:B:admin:k"),
            "user 'op1' of the control plane and admin 'op2' of the control plane have the same");
    refuses(FLAGS("--api-key", "k", "--control-plane-api-keys", "op2:B:admin:k"),
            "--api-key and admin 'op2' of the control plane have the same key");
    struct run run; /* the same role twice does no harm */
    load(&run,
         FLAGS("--api-key", "k", "--api-key", "k", "--tenant-api-keys", "acme:k2",
               "--tenant-api-keys", "acme:k2", "--tenant-api-keys", "beta:k3"),
         NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
    done(&run);
}

/* The keys are missing there, and without them the node would be open to everybody. */
static void a_printed_configuration_is_refused_until_its_keys_are_given(void)
{
    struct run printed;
    struct run run;
    load(&printed,
         FLAGS("--print-config", "--api-key", "k1", "--tenant-api-keys", "acme:k2",
               "--control-plane-api-keys", "op:A:admin:k3", "--worker-api-key", "k4"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(printed.outcome, GV_CONFIG_DONE);
    write_file(text_of(&printed.out));
    load(&run, FLAGS("--config", path), NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_BAD);
    CU_ASSERT(has_message(&run, ": api_key: '(given, not shown)' is what --print-config writes "
                                "instead of a key; put the key there, or remove the line and give "
                                "--api-key-file FILE"));
    CU_ASSERT(has_message(&run, ": tenant_api_keys: '(given"));
    CU_ASSERT(has_message(&run, ": control_plane_api_keys: '(given"));
    CU_ASSERT(has_message(&run, ": worker_api_key: '(given"));
    done(&run);
    load(&run,
         FLAGS("--config", path, "--api-key", "k1", "--tenant-api-keys", "acme:k2",
               "--control-plane-api-keys", "op:A:admin:k3"),
         FLAGS("GRAPEVINE_WORKER_API_KEY=k4"));
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.api_keys.count, 1);
    CU_ASSERT_STRING_EQUAL(run.config.worker_api_key, "k4");
    done(&run);
    done(&printed);
    (void)unlink(path);
}

static void a_configuration_printed_by_an_older_version_needs_its_key_again(void)
{
    struct run run;
    load(&run, FLAGS("--config", write_file("port: 1\n# api_key: (given, not shown) # flag\n")),
         NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_BAD);
    CU_ASSERT(has_message(&run, "so the node would serve everybody"));
    done(&run);
    load(&run, FLAGS("--config", path, "--api-key", "k"), NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT(has_message(&run, "the comment '# api_key: (given, not shown)' was printed instead "
                                "of a key, which is not in this file"));
    done(&run);
    (void)unlink(path);
}

static void a_key_with_remains_of_a_script_is_taken_with_a_warning(void)
{
    static const char *const cases[][3] = {
        {"--api-key", "\"k1", "with the quote at its edge"},
        {"--api-key", "k1'", "with the quote at its edge"},
        {"--api-key", "k1\\n", "were they meant as a line end?"},
        {"--worker-api-key", "KEY=k1", "with the 'KEY=' in front of it"}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct run run;
        load(&run, FLAGS(cases[i][0], cases[i][1]), NULL);
        CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
        CU_ASSERT(has_message(&run, cases[i][2]));
        done(&run);
    }
}

static void added_workers_get_the_admin_key_only_where_operators_alone_add_them(void)
{
    struct run run;
    load(&run, FLAGS("--admin-access", "clients"), FLAGS("GRAPEVINE_WORKER_ADMIN_API_KEY=k5"));
    CU_ASSERT_STRING_EQUAL(gv_config_worker_admin_key(&run.config, false), "k5");
    CU_ASSERT_PTR_NULL(gv_config_worker_admin_key(&run.config, true));
    done(&run);
    load(&run, FLAGS("--control-plane-api-keys", "op:A:admin:k3", "--worker-admin-api-key", "k5"),
         NULL);
    CU_ASSERT_STRING_EQUAL(gv_config_worker_admin_key(&run.config, true), "k5");
    done(&run);
}

GV_SUITE("config/key", GV_CASE(added_workers_get_the_admin_key_only_where_operators_alone_add_them),
         GV_CASE(a_configuration_printed_by_an_older_version_needs_its_key_again),
         GV_CASE(a_mistake_in_a_key_file_is_named_with_its_line),
         GV_CASE(an_operator_may_have_a_name_in_any_script),
         GV_CASE(a_worker_key_may_have_any_form_that_an_engine_takes),
         GV_CASE(a_key_that_looks_like_several_is_taken_with_a_warning),
         GV_CASE(a_key_with_two_roles_is_refused_with_both_names),
         GV_CASE(a_printed_configuration_is_refused_until_its_keys_are_given),
         GV_CASE(a_key_with_remains_of_a_script_is_taken_with_a_warning))
