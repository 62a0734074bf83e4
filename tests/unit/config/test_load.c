/*
 * Values from flags, environment and key files, and the error messages for invalid ones.
 */
#include "run.h"

static void values_of_a_repeated_list_option_are_collected(void)
{
    struct run run;
    load(&run,
         FLAGS("--worker-urls", "http://a:1", "http://b:1,http://c:1", "--worker-urls=http://d:1",
               "--mesh-peer-urls", "http://127.0.0.1:7001", "--seeds", "localhost:7002",
               "--mesh-server-name", "n1", "--api-key", "k1", "--api-key", "k2"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL_FATAL(run.config.worker_urls.count, 4);
    CU_ASSERT_STRING_EQUAL(run.config.worker_urls.items[2], "http://c:1");
    CU_ASSERT_EQUAL_FATAL(run.config.seeds.count, 2);
    CU_ASSERT_STRING_EQUAL(run.config.seeds.items[0], "127.0.0.1:7001");
    CU_ASSERT_STRING_EQUAL(run.config.node_name, "n1");
    CU_ASSERT_EQUAL(run.config.api_keys.count, 2);
    CU_ASSERT_EQUAL(run.config.enable_mesh, 1);
    done(&run);
}

/* A request that crosses the node's close is lost. Envoy keeps an idle connection the longest. */
static void by_default_a_gateway_closes_an_idle_connection_before_the_node(void)
{
    struct run run;
    load(&run, NULL, NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    GV_ASSERT_THAT(run.config.client_idle_timeout_ms, >, 3600 * 1000);
    done(&run);
}

static void a_prefill_worker_may_have_a_bootstrap_port(void)
{
    struct run run;
    load(&run,
         FLAGS("--pd-disaggregation", "--prefill", "http://a:1", "8998", "--prefill", "http://b:1",
               "none", "--prefill", "http://c:1", "--decode", "http://d:1", "--decode",
               "http://e:1"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL_FATAL(run.config.prefill_count, 3);
    CU_ASSERT_EQUAL(run.config.prefills[0].bootstrap_port, 8998);
    CU_ASSERT_EQUAL(run.config.prefills[1].bootstrap_port, -1);
    CU_ASSERT_EQUAL(run.config.prefills[2].bootstrap_port, -1);
    CU_ASSERT_STRING_EQUAL(run.config.prefills[2].url, "http://c:1");
    CU_ASSERT_EQUAL(run.config.decode_urls.count, 2);
    done(&run);
    refuses(FLAGS("--pd-disaggregation", "--prefill", "http://a:1", "x", "--decode", "http://d:1"),
            "bootstrap port 'x'");
}

static void switches_can_be_written_in_three_ways(void)
{
    struct run run;
    load(&run, FLAGS("--log-json", "--disable-retries=true", "--no-log-json"), NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.log_json, 0);
    CU_ASSERT_EQUAL(run.config.disable_retries, 1);
    done(&run);
    refuses(FLAGS("--log-json", "false"), "'false': a value without a flag");
    refuses(FLAGS("--no-port"), "--no-port: no such flag");
    refuses(FLAGS("--port"), "--port: needs a value");
    refuses(FLAGS("--port", "--log-json"), "--port: needs a value");
    refuses(FLAGS("-x"), "-x: no such flag");
}

static void switches_levels_and_names_may_be_in_any_letter_case(void)
{
    struct run run;
    load(&run,
         FLAGS("--config", write_file("log_json: True\nabort_requests: yes\nlog_level: WARN\n"),
               "--policy", "Round_Robin", "--header-policy", "Strict", "--disable-retries=ON"),
         FLAGS("GRAPEVINE_DP_AWARE=No"));
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.log_json, 1);
    CU_ASSERT_EQUAL(run.config.abort_requests, 1);
    CU_ASSERT_EQUAL(run.config.disable_retries, 1);
    CU_ASSERT_EQUAL(run.config.dp_aware, 0);
    CU_ASSERT_EQUAL(run.config.log_level, GV_LOG_WARN);
    CU_ASSERT_EQUAL(run.config.header_policy_strict, 1);
    CU_ASSERT_STRING_EQUAL(run.config.policy, "round_robin");
    done(&run);
    (void)unlink(path);
}

/* As left by CRLF in a script or in the file of docker run --env-file, which also keeps quotes. */
static void blanks_and_quotes_around_values_in_the_environment_are_ignored(void)
{
    struct run run;
    load(&run, FLAGS("--queue-size", "7\r"),
         FLAGS("GRAPEVINE_PORT=\"8080\"\r", "GRAPEVINE_HOST='127.0.0.1'", "GRAPEVINE_API_KEY=k\r",
               "GRAPEVINE_LOG_JSON= true "));
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.queue_size, 7);
    CU_ASSERT_EQUAL(run.config.port, 8080);
    CU_ASSERT_EQUAL(run.config.log_json, 1);
    CU_ASSERT_STRING_EQUAL(run.config.host, "127.0.0.1");
    CU_ASSERT_STRING_EQUAL(run.config.api_keys.items[0], "k");
    done(&run);
    load(&run, NULL, FLAGS("GRAPEVINE_API_KEY=\"\""));
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_BAD);
    CU_ASSERT(has_message(&run, "GRAPEVINE_API_KEY: the key is in quotes; write it without them"));
    done(&run);
}

static void messages_show_control_characters_as_text(void)
{
    refuses(FLAGS("--port", "\x1b[2Jx"), "--port: '\\u001b[2Jx' is not a whole number");
}

/* A node with seeds needs no workers of its own. */
static void a_node_without_workers_warns_only_when_nobody_can_tell_it_of_any(void)
{
    struct run run;
    load(&run, FLAGS("--seeds", "127.0.0.1"), NULL);
    CU_ASSERT(has_message(&run, "this node learns them from the other nodes"));
    GV_ASSERT_LACKS(text_of(&run.err), "503");
    done(&run);
    load(&run, NULL, NULL);
    CU_ASSERT(has_message(&run, "no workers were given; every request gets 503"));
    done(&run);
}

static void a_mistyped_flag_suggests_the_most_similar_name(void)
{
    refuses(FLAGS("--sedes", "a"), "did you mean --seeds?");
    refuses(FLAGS("--workers-url", "a"), "did you mean --worker-urls?");
    refuses(FLAGS("--prot=1"), "did you mean --port?");
    refuses(FLAGS("--quite-something-else"), "see --help");
    CU_ASSERT_PTR_NULL(gv_option_nearest(gv_slice_text("")));
    CU_ASSERT_PTR_NULL(gv_option_nearest(gv_slice_text("zzzzzzzzzzzzz")));
    CU_ASSERT_STRING_EQUAL(gv_option_nearest(gv_slice_text("mesh_prot")), "mesh-port");
}

static void all_errors_are_reported_together(void)
{
    struct run run;
    load(&run, FLAGS("--port", "99999", "--cache-threshold", "2"), NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_BAD);
    CU_ASSERT(has_message(&run, "--port: 99999 is out of range; allowed is 0..65535"));
    CU_ASSERT(has_message(&run, "--cache-threshold: 2 is out of range; allowed is 0..1"));
    done(&run);
}

static void flags_take_precedence_over_environment_file_and_defaults(void)
{
    struct run run;
    const char *file = write_file("port: 1\nmesh_port: 2\nprometheus_port: 3\n"
                                  "worker_urls: [\"http://f:1\"]\n");
    load(&run, FLAGS("--config", file, "--port", "11"),
         FLAGS("GRAPEVINE_PORT=22", "GRAPEVINE_MESH_PORT=22",
               "GRAPEVINE_HOST=", "GRAPEVINE_WORKER_URLS=http://e:1,http://e:2"));
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.port, 11);
    CU_ASSERT_EQUAL(run.config.mesh_port, 22);
    CU_ASSERT_EQUAL(run.config.prometheus_port, 3);
    CU_ASSERT_STRING_EQUAL(run.config.host, "0.0.0.0"); /* an empty variable is ignored */
    CU_ASSERT_EQUAL(run.config.worker_urls.count, 2);
    CU_ASSERT_STRING_EQUAL(run.config.config_file, file);
    done(&run);
    load(&run, NULL, FLAGS("GRAPEVINE_PORT=tcp://10.0.0.1:80"));
    CU_ASSERT_EQUAL(run.config.port, 30000);
    CU_ASSERT(has_message(&run, "service link"));
    done(&run);
    load(&run, NULL, FLAGS("GRAPEVINE_PORT=eighty"));
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_BAD);
    CU_ASSERT(has_message(&run, "GRAPEVINE_PORT: 'eighty' is not a whole number"));
    done(&run);
    (void)unlink(file);
}

static void keys_can_be_read_from_a_file(void)
{
    struct run run;
    const char *file = write_file("# ours\nalpha\n\n  beta \n");
    load(&run, FLAGS("--api-key-file", file, "--print-config"), NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_DONE);
    GV_ASSERT_LACKS(text_of(&run.out), "alpha");
    GV_ASSERT_CONTAINS(text_of(&run.out), "\napi_key: \"(given, not shown)\" # flag\n");
    done(&run);
    load(&run, FLAGS("--api-key-file", file), NULL);
    CU_ASSERT_EQUAL_FATAL(run.config.api_keys.count, 2);
    CU_ASSERT_STRING_EQUAL(run.config.api_keys.items[1], "beta");
    done(&run);
    refuses(FLAGS("--worker-api-key-file", file), "holds more than one key");
    (void)unlink(file);
    refuses(FLAGS("--api-key-file", file), "cannot be read: No such file");
    file = write_file("# nothing\n");
    refuses(FLAGS("--api-key-file", file), "holds no key");
    (void)unlink(file);
}

/* With an empty template variable the API would otherwise be unprotected. */
static void an_empty_key_is_an_error_in_every_source(void)
{
    static const char *const secrets[] = {"api-key",
                                          "api-key-file",
                                          "tenant-api-keys",
                                          "tenant-api-keys-file",
                                          "worker-api-key",
                                          "worker-api-key-file",
                                          "worker-admin-api-key",
                                          "worker-admin-api-key-file",
                                          "control-plane-api-keys",
                                          "control-plane-api-keys-file"};
    for (size_t i = 0; i < sizeof secrets / sizeof secrets[0]; i++) {
        const struct gv_option *option = gv_option_find(gv_slice_text(secrets[i]));
        CU_ASSERT_PTR_NOT_NULL_FATAL(option);
        char flag[80];
        char wanted[200];
        (void)snprintf(flag, sizeof flag, "--%s=", secrets[i]);
        (void)snprintf(wanted, sizeof wanted,
                       "--%s: has no value, and would protect nothing; give one, or leave %s out",
                       secrets[i], secrets[i]);
        refuses(FLAGS(flag), wanted);
        refuses(FLAGS(flag, "--config-test"), wanted);
        char variable[GV_OPTION_NAME_BYTES];
        char setting[GV_OPTION_NAME_BYTES + 1];
        gv_option_variable(option, variable);
        (void)snprintf(setting, sizeof setting, "%s=", variable);
        (void)snprintf(wanted, sizeof wanted, "%s: has no value", variable);
        struct run run;
        load(&run, NULL, FLAGS(setting));
        CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_BAD);
        CU_ASSERT(has_message(&run, wanted));
        done(&run);
    }
}

static void config_test_validates_the_configuration(void)
{
    struct run run;
    load(&run, FLAGS("--config-test", "--worker-urls", "http://a:1"), NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_TEST); /* main/ reads the files that it names */
    CU_ASSERT_EQUAL(run.err.len, 0);
    done(&run);
    refuses(FLAGS("--config-test", "--port", "x"), "--port: 'x' is not");
}

static void loading_that_runs_out_of_memory_leaks_nothing(void)
{
    char keys[64];
    (void)snprintf(keys, sizeof keys, "%s", write_file("a:k1\r\nb:k2\r\n"));
    const char *file = write_file("port: 5\nseeds: [\"127.0.0.1:1\", \"127.0.0.1:2\"]\n"
                                  "api_key: (given, not shown)\n");
    enum gv_config_outcome outcome = GV_CONFIG_BAD;
    uint64_t nth = 0;
    while (outcome != GV_CONFIG_RUN && nth < 2000) {
        struct run run;
        nth += 1;
        gv_mem_fail_nth(nth);
        load(&run,
             FLAGS("--config", file, "--pd-disaggregation", "--prefill", "http://a:1", "1",
                   "--decode", "http://b:1", "--mesh-insecure", "--api-key", "k",
                   "--tenant-api-keys-file", keys),
             FLAGS("GRAPEVINE_MODEL= m "));
        gv_mem_fail_nth(0);
        outcome = run.outcome;
        done(&run);
    }
    CU_ASSERT_EQUAL(outcome, GV_CONFIG_RUN);
    GV_ASSERT_THAT(nth, >, 20);
    (void)unlink(file);
    (void)unlink(keys);
}

GV_SUITE("config/load", GV_CASE(values_of_a_repeated_list_option_are_collected),
         GV_CASE(a_prefill_worker_may_have_a_bootstrap_port),
         GV_CASE(switches_can_be_written_in_three_ways),
         GV_CASE(switches_levels_and_names_may_be_in_any_letter_case),
         GV_CASE(blanks_and_quotes_around_values_in_the_environment_are_ignored),
         GV_CASE(messages_show_control_characters_as_text),
         GV_CASE(a_node_without_workers_warns_only_when_nobody_can_tell_it_of_any),
         GV_CASE(a_mistyped_flag_suggests_the_most_similar_name),
         GV_CASE(all_errors_are_reported_together),
         GV_CASE(flags_take_precedence_over_environment_file_and_defaults),
         GV_CASE(keys_can_be_read_from_a_file), GV_CASE(an_empty_key_is_an_error_in_every_source),
         GV_CASE(by_default_a_gateway_closes_an_idle_connection_before_the_node),
         GV_CASE(config_test_validates_the_configuration),
         GV_CASE(loading_that_runs_out_of_memory_leaks_nothing))
