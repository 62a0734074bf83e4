/*
 * The command lines of SMG, sglang-router and vllm-router.
 */
#include "foreign_flags.h"
#include "run.h"

static bool is_known(struct gv_slice name)
{
    char flag[96];
    struct run run;
    (void)snprintf(flag, sizeof flag, "--%.*s", (int)name.len, (const char *)name.data);
    load(&run, FLAGS(flag, "1"), NULL);
    bool known = strstr(text_of(&run.err), "no such flag") == NULL;
    done(&run);
    if (!known) {
        printf("\n%s is unknown\n", flag);
    }
    return known;
}

static void no_flag_of_the_three_routers_is_unknown(void)
{
    size_t count = 0;
    for (size_t i = 0; i < sizeof foreign_flags / sizeof foreign_flags[0]; i++) {
        const char *at = foreign_flags[i];
        struct gv_slice name;
        while (gv_option_next_word(&at, &name)) {
            CU_ASSERT(is_known(name));
            count += 1;
        }
    }
    CU_ASSERT_EQUAL(count, 241);
}

static void flags_that_other_routers_call_otherwise_set_our_options(void)
{
    struct run run;
    load(&run,
         FLAGS("--ca-cert-paths", "/a.pem", "/b.pem", "--cache-match-threshold=0.5",
               "--spill-abs-threshold", "7", "--spill-rel-threshold", "2", "--tenant-api-key",
               "red:1234567890", "--tenant-api-key=blue:0987654321", "--sticky-sessions",
               "--sticky-key-idle-secs", "60", "--worker-overload-waiting-requests", "3",
               "--worker-overload-token-usage", "0.7", "--upstream-pool-idle-timeout-secs", "4"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    const struct gv_config *c = &run.config;
    CU_ASSERT_EQUAL(c->ca_cert_paths.count, 2);
    CU_ASSERT_EQUAL(c->cache_threshold, 0.5);
    CU_ASSERT_EQUAL(c->balance_abs_threshold, 7);
    CU_ASSERT_EQUAL(c->balance_rel_threshold, 2);
    CU_ASSERT_EQUAL(c->tenant_api_keys.count, 2);
    CU_ASSERT_EQUAL(c->routing_key_override, 1);
    CU_ASSERT_EQUAL(c->manual_idle_ms, 60000);
    CU_ASSERT_EQUAL(c->overload_waiting_requests, 3);
    CU_ASSERT_EQUAL(c->overload_token_usage_threshold, 0.7);
    CU_ASSERT_EQUAL(c->pool_idle_timeout_ms, 4000);
    done(&run);
}

/* As keys of a file, with values as people save them. */
static void their_names_work_in_files_too(void)
{
    struct run run;
    load(&run,
         FLAGS("--config",
               write_file("sticky_sessions: True\r\npolicy: \"Consistent_Hash\"\r\n"
                          "cache-match-threshold: '0.4'\r\nca_cert_paths: [/a.pem, /b.pem]\r\n")),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.routing_key_override, 1);
    CU_ASSERT_STRING_EQUAL(run.config.policy, "consistent_hashing");
    CU_ASSERT_EQUAL(run.config.cache_threshold, 0.4);
    CU_ASSERT_EQUAL(run.config.ca_cert_paths.count, 2);
    done(&run);
    (void)unlink(path);
}

static void zero_means_no_limit_for_times_of_clients_and_connections(void)
{
    struct run run;
    load(&run,
         FLAGS("--header-read-timeout-secs", "0", "--idle-connection-timeout-secs", "0",
               "--stream-body-stall-timeout-secs", "0", "--upstream-pool-idle-timeout-secs", "0"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.client_head_timeout_ms, 3600000);
    CU_ASSERT_EQUAL(run.config.client_body_timeout_ms, 3600000);
    CU_ASSERT_EQUAL(run.config.pool_idle_timeout_ms, 3600000);
    CU_ASSERT_EQUAL(run.config.client_idle_timeout_ms, 604800000);
    done(&run);
    load(&run, FLAGS("--header-read-timeout-secs", "0.0001"), NULL); /* a time, if a short one */
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.client_head_timeout_ms, 1);
    done(&run);
}

static void policies_of_vllm_router_have_a_counterpart(void)
{
    struct run run;
    load(&run, FLAGS("--policy", "consistent_hash"), NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_STRING_EQUAL(run.config.policy, "consistent_hashing");
    CU_ASSERT_EQUAL(run.config.routing_key_headers.count, 4);
    CU_ASSERT_STRING_EQUAL(run.config.routing_key_headers.items[1], "x-session-id");
    CU_ASSERT(has_message(&run, "--policy: 'consistent_hash' is taken as consistent_hashing"));
    done(&run);
    load(&run, FLAGS("--policy=Sticky_Least_Loaded", "--routing-key-headers", "x-trajectory"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_STRING_EQUAL(run.config.policy, "manual");
    CU_ASSERT_STRING_EQUAL(run.config.assignment_mode, "min_group");
    CU_ASSERT_EQUAL(run.config.routing_key_headers.count, 1); /* what the user says, wins */
    done(&run);
    load(&run, FLAGS("--policy", "kv_aware"), NULL);
    CU_ASSERT_STRING_EQUAL(run.config.policy, "prefix_cost");
    done(&run);
}

static void vllm_pairs_and_ranks_need_no_other_flags(void)
{
    struct run run;
    load(&run,
         FLAGS("--policy", "consistent_hash", "--vllm-pd-disaggregation", "--prefill",
               "http://127.0.0.1:8081", "--prefill", "http://127.0.0.1:8082", "None", "--decode",
               "http://127.0.0.1:8083", "--intra-node-data-parallel-size", "1"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.pd_disaggregation, 1);
    CU_ASSERT_STRING_EQUAL(run.config.pd_protocol, "vllm");
    CU_ASSERT_EQUAL(run.config.prefill_count, 2);
    CU_ASSERT_EQUAL(run.config.dp_aware, 0);
    done(&run);
    load(&run,
         FLAGS("--kv-connector", "mooncake", "--vllm-pd-disaggregation", "--prefill",
               "http://127.0.0.1:8081", "8998", "--decode", "http://127.0.0.1:8083",
               "--intra-node-data-parallel-size=8"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_STRING_EQUAL(run.config.pd_protocol, "vllm-mooncake"); /* whichever flag is first */
    CU_ASSERT_EQUAL(run.config.dp_aware, 1);
    done(&run);
    refuses(FLAGS("--kv-connector", "moriio"), "--pd-protocol: 'moriio' is none of sglang");
}

/* What SMG's Helm chart passes with its default values and two workers. */
static void the_arguments_of_the_helm_chart_start_a_node(void)
{
    struct run run;
    load(&run,
         FLAGS("--host", "0.0.0.0", "--port", "30000", "--policy", "cache_aware", "--worker-urls",
               "http://smg-worker-a:8000", "http://smg-worker-b:8000", "--cache-threshold", "0.3",
               "--eviction-interval", "120", "--max-tree-size", "67108864", "--block-size", "16",
               "--max-concurrent-requests", "-1", "--disable-health-check", "--prometheus-port",
               "29000", "--log-level", "info", "--api-key", "secret123"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.worker_urls.count, 2);
    CU_ASSERT_EQUAL(run.config.disable_health_check, 1);
    done(&run);
    refuses(FLAGS("--worker-urls", "grpc://smg-worker-a:8001"), "only http:// and https://");
}

static void missing_features_are_notes_or_errors_that_say_what_to_do(void)
{
    struct run run;
    load(&run,
         FLAGS("--eviction-interval", "5", "--max-concurrent-requests", "-1", "--log-json",
               "--disable-tokenizer-autoload", "--prefill-max-inflight-requests-per-worker", "0"),
         NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT(has_message(&run, "--eviction-interval has no effect"));
    CU_ASSERT(has_message(&run, "--disable-tokenizer-autoload has no effect"));
    CU_ASSERT(has_message(&run, "--prefill-max-inflight-requests-per-worker has no effect"));
    CU_ASSERT_EQUAL(run.config.log_json, 1);
    done(&run);
    refuses(FLAGS("--prefill-max-inflight-requests-per-worker=15"),
            "--prefill-max-inflight-requests-per-worker is not supported");
    refuses(FLAGS("--served-model-name", "a"), "give the worker the other name");
    load(&run, FLAGS("--enable-wasm", "--served-model-name", "x", "--compat=warn", "--log-json"),
         NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT(has_message(&run, "--enable-wasm is not supported and is ignored"));
    CU_ASSERT_EQUAL(run.config.log_json, 1);
    done(&run);
    refuses(FLAGS("--compat", "maybe"), "--compat: 'maybe' is not strict or warn");
}

static void the_command_launch_may_stay_and_serve_is_explained(void)
{
    struct run run;
    load(&run, FLAGS("launch", "--port", "1234"), NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.port, 1234);
    done(&run);
    refuses(FLAGS("serve", "--model", "m", "--tp", "2"), "'serve': engines are not started here");
    refuses(FLAGS("--port", "1", "launch"), "'launch': a value without a flag");
}

static void several_operators_may_follow_one_flag(void)
{
    struct run run;
    load(&run,
         FLAGS("--control-plane-api-keys", "key1:Service Account:admin:secret123",
               "key2:Read Only:user:secret456", "--log-json"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.control_keys.count, 2);
    done(&run);
    refuses(FLAGS("--api-key", "my", "key"), "'key': a value without a flag");
}

static void variables_that_protected_another_router_are_not_dropped_silently(void)
{
    struct run run;
    load(&run, NULL,
         FLAGS("CONTROL_PLANE_API_KEYS=k1:Ops:admin:secret123", "JWT_ISSUER=https://x"));
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.control_keys.count, 1);
    CU_ASSERT(has_message(&run, "JWT_ISSUER is set but has no effect"));
    done(&run);
    load(&run, NULL,
         FLAGS("CONTROL_PLANE_API_KEYS=nonsense",
               "GRAPEVINE_CONTROL_PLANE_API_KEYS=k2:Ops:user:secret456"));
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN); /* our own variable goes first */
    CU_ASSERT_EQUAL(run.config.control_keys.count, 1);
    done(&run);
}

static void an_asterisk_allows_any_origin(void)
{
    struct run run;
    load(&run, FLAGS("--cors-allowed-origins", "*"), NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.cors_allowed_origins.count, 0);
    done(&run);
    refuses(FLAGS("--cors-allowed-origins", "*", "https://a"), "'*' allows any origin");
}

/* The lines of SMG's manual. There the mesh is open to everybody who reaches the port. */
static void a_mesh_line_that_could_not_work_is_an_error_at_the_start(void)
{
    refuses(FLAGS("--enable-mesh", "--mesh-server-name", "router-1", "--mesh-advertise-host",
                  "192.0.2.10", "--mesh-port", "39527"),
            "--mesh-advertise-host 192.0.2.10 tells other hosts to come here");
    refuses(FLAGS("--enable-mesh", "--mesh-peer-urls", "router-2:39527"),
            "--seeds router-2:39527 is another host");
    struct run run;
    load(&run,
         FLAGS("--enable-mesh", "--mesh-server-name", "router-1", "--mesh-advertise-host",
               "192.0.2.10", "--mesh-peer-urls", "192.0.2.11:39527", "--mesh-insecure"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_STRING_EQUAL(run.config.mesh_host, "0.0.0.0");
    done(&run);
}

/* Does --NAME=VALUE give the configuration of --NAME=NEAREST, with a note? */
static void expect_nearest(struct gv_slice name, const char *value, bool is_less)
{
    const struct gv_option *option = gv_option_find(name);
    char flags[2][128];
    struct run runs[2];
    (void)snprintf(flags[0], sizeof flags[0], "--%.*s=%s", (int)name.len, name.data, value);
    (void)snprintf(flags[1], sizeof flags[1], "--%s=%.15g", option->name,
                   is_less ? option->least : option->most);
    for (int i = 0; i < 2; i++) {
        load(&runs[i], FLAGS(flags[i], "--retry-max-backoff-ms=600000", flags[i], "--print-config"),
             NULL);
        CU_ASSERT_EQUAL(runs[i].outcome, GV_CONFIG_DONE);
        CU_ASSERT_EQUAL(strstr(text_of(&runs[i].err), "is taken as") != NULL, i == 0);
    }
    CU_ASSERT_STRING_EQUAL(text_of(&runs[0].out), text_of(&runs[1].out));
    done(&runs[0]);
    done(&runs[1]);
}

/* Ports and shares have the same ends there. */
static void no_number_is_too_large_for_a_flag_of_the_three_routers(void)
{
    size_t count = 0;
    for (size_t i = 0; i < sizeof foreign_flags / sizeof foreign_flags[0]; i++) {
        struct gv_slice name;
        for (const char *at = foreign_flags[i]; gv_option_next_word(&at, &name);) {
            const struct gv_option *option = gv_option_find(name);
            if (option != NULL && option->type > GV_OPTION_PORT && option->type <= GV_OPTION_REAL &&
                option->most > 1) {
                expect_nearest(name, "18446744073709551615", false);
                count += 1;
            }
        }
    }
    GV_ASSERT_THAT(count, >=, 35);
    expect_nearest(gv_slice_text("health-check-interval-secs"), "999999", false);
    expect_nearest(gv_slice_text("balance-token-usage-threshold"), "2", false);
    expect_nearest(gv_slice_text("overload-token-usage-threshold"), "2", false);
    refuses(FLAGS("--cache-threshold=2"), "out of range");
    refuses(FLAGS("--threads=99999"), "out of range");
    refuses(FLAGS("--config", write_file("health_check_interval_secs: 999999\n")), "out of range");
}

static void small_numbers_that_work_at_other_routers_are_raised(void)
{
    struct gv_slice name;
    const char *at = "prefix-token-count prefix-hash-load-factor max-tree-size max-idle-secs "
                     "queue-timeout-secs health-check-interval-secs health-failure-threshold "
                     "health-success-threshold rl-control-timeout-secs rl-fanout-concurrency";
    while (gv_option_next_word(&at, &name)) {
        expect_nearest(name, "0", true);
    }
    refuses(FLAGS("--health-check-timeout-secs=0"), "out of range");
    refuses(FLAGS("--max-payload-size=512"), "out of range");
}

static void enable_rl_turns_admission_off_unless_that_is_given(void)
{
    struct run run;
    load(&run, FLAGS("--enable-rl", "--rl-control-timeout-secs=7", "--rl-fanout-concurrency=64"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT(run.config.admission_off);
    CU_ASSERT_EQUAL(run.config.rl_timeout_ms, 7000);
    CU_ASSERT_EQUAL(run.config.rl_concurrency, 64);
    CU_ASSERT_EQUAL(run.config.worker_freeze_ms, 0);
    done(&run);
    load(&run, FLAGS("--admission=on", "--enable-rl"), NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_FALSE(run.config.admission_off);
    done(&run);
}

static void expect_advice(struct run *run, enum gv_config_outcome outcome)
{
    CU_ASSERT_EQUAL(run->outcome, outcome);
    CU_ASSERT(has_message(run, "remove it; clients always get the codes"));
    done(run);
}

static void a_removed_option_is_an_error_unless_it_has_its_former_default(void)
{
    struct run run;
    load(&run, FLAGS("--error-codes", "0.1"), NULL);
    expect_advice(&run, GV_CONFIG_BAD);
    load(&run, FLAGS("--error-codes=0.2"), NULL);
    expect_advice(&run, GV_CONFIG_RUN);
    load(&run, FLAGS("--port", "1"), FLAGS("GRAPEVINE_ERROR_CODES=0.1"));
    expect_advice(&run, GV_CONFIG_BAD);
    load(&run, FLAGS("--port", "1"), FLAGS("GRAPEVINE_ERROR_CODES=0.2"));
    expect_advice(&run, GV_CONFIG_RUN);

    static const char *const files[] = {"error_codes: \"0.2\" # default\nport: 1\n",
                                        "error_codes: 0.1\n", "error_codes: [0.2]\n"};
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        load(&run, FLAGS("--config", write_file(files[i])), NULL);
        if (i == 0) {
            CU_ASSERT_EQUAL(run.config.port, 1);
        }
        expect_advice(&run, i == 0 ? GV_CONFIG_RUN : GV_CONFIG_BAD);
        (void)unlink(path);
    }
}

GV_SUITE("config/compat", GV_CASE(a_removed_option_is_an_error_unless_it_has_its_former_default),
         GV_CASE(no_number_is_too_large_for_a_flag_of_the_three_routers),
         GV_CASE(small_numbers_that_work_at_other_routers_are_raised),
         GV_CASE(enable_rl_turns_admission_off_unless_that_is_given),
         GV_CASE(no_flag_of_the_three_routers_is_unknown),
         GV_CASE(flags_that_other_routers_call_otherwise_set_our_options),
         GV_CASE(their_names_work_in_files_too),
         GV_CASE(zero_means_no_limit_for_times_of_clients_and_connections),
         GV_CASE(policies_of_vllm_router_have_a_counterpart),
         GV_CASE(vllm_pairs_and_ranks_need_no_other_flags),
         GV_CASE(the_arguments_of_the_helm_chart_start_a_node),
         GV_CASE(missing_features_are_notes_or_errors_that_say_what_to_do),
         GV_CASE(the_command_launch_may_stay_and_serve_is_explained),
         GV_CASE(several_operators_may_follow_one_flag),
         GV_CASE(variables_that_protected_another_router_are_not_dropped_silently),
         GV_CASE(an_asterisk_allows_any_origin),
         GV_CASE(a_mesh_line_that_could_not_work_is_an_error_at_the_start))
