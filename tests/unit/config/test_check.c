/*
 * Values that are valid alone but contradict each other.
 */
#include "run.h"

static void contradicting_options_are_errors(void)
{
    refuses(FLAGS("--pd-disaggregation", "--prefill", "http://a:1"), "--decode is missing");
    refuses(FLAGS("--pd-disaggregation", "--decode", "http://a:1"), "--prefill is missing");
    refuses(FLAGS("--prefill", "http://a:1"), "--decode is missing");
    refuses(FLAGS("--loopback-workers", "own"), "neither per-host nor shared");
    refuses(FLAGS("--model-pd-protocol", "m=nixl"), "'m=nixl' is not MODEL=PROTOCOL");
    refuses(FLAGS("--model-pd-protocol", "=vllm"), "'=vllm' is not MODEL=PROTOCOL");
    refuses(FLAGS("--model-pd-protocol", "m=vllm", "m=sglang"), "a second protocol");
    refuses(FLAGS("--policy", "best"), "there is no policy 'best'; there are");
    refuses(FLAGS("--decode-policy", "best"), "--decode-policy: there is no policy");
    refuses(FLAGS("--assignment-mode", "max_load"), "is none of random, min_load and min_group");
    refuses(FLAGS("--worker-urls", "a:1"), "--worker-urls: 'a:1'");
    refuses(FLAGS("--worker-urls", "grpc://a:1"),
            "only http:// and https:// workers are supported");
    refuses(FLAGS("--tls-cert-path", "a"), "--tls-cert-path needs --tls-key-path");
    refuses(FLAGS("--client-key-path", "a"), "--client-key-path needs --client-cert-path");
    refuses(FLAGS("--admin-tls-key-path", "a"), "--admin-tls-key-path needs --admin-tls-cert-path");
    refuses(FLAGS("--tls-client-ca-path", "a"), "--tls-client-ca-path needs --tls-cert-path");
    refuses(FLAGS("--admin-tls-client-ca-path", "a"), "needs --admin-tls-cert-path");
    refuses(FLAGS("--tls-client-auth", "maybe"), "is neither required nor optional");
    refuses(FLAGS("--worker-urls", "http://a:1", "http://A:1/"), "http://a:1 is given twice");
    refuses(FLAGS("--port", "29000"), "--port and --prometheus-port are both 29000");
    refuses(FLAGS("--enable-mesh", "--mesh-port", "30000"), "--mesh-port 30000 is also --port");
    refuses(FLAGS("--control-plane-api-keys", "1:a:admin:k", "--worker-admin-api-key", "k"),
            "--worker-admin-api-key is the key of the operator '1'");
    refuses(FLAGS("--admin-access", "all"), "'all' is not local, operators or clients");
    refuses(FLAGS("--retry-initial-backoff-ms", "31s"), "is larger than --retry-max-backoff-ms");
    refuses(FLAGS("--first-byte-timeout-secs", "1801"), "is larger than --request-timeout-secs");
    refuses(FLAGS("--health-check-endpoint", "health"), "does not begin with '/'");
    refuses(FLAGS("--block-bytes", "100"), "100 is not a power of two");
    refuses(FLAGS("--node-name", "a:b"), "--node-name: 'a:b' may contain only");
}

static void paths_for_tenants_are_checked(void)
{
    static const char *const malformed[] = {
        "api/ps", "get:/a", "OPTIONS:/a", "GET:", "/a*", "/*/b", "/a?b"};
    struct run run;
    for (size_t i = 0; i < sizeof malformed / sizeof malformed[0]; i++) {
        refuses(FLAGS("--open-tenant-paths", malformed[i]), "has none of the forms");
    }
    refuses(FLAGS("--open-tenant-paths", "/v1/load_lora_adapter"), "needs the key of an operator");
    refuses(FLAGS("--open-tenant-paths", "/sleep", "--open-engine-paths", "/sleep"),
            "needs the key of an operator");
    load(&run, FLAGS("--open-tenant-paths", "/*", "DELETE:/a/*", "/sleep"), NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
    done(&run);
}

static void a_mesh_without_keys_stays_on_loopback_by_default(void)
{
    struct run run;
    refuses(FLAGS("--enable-mesh", "--mesh-host", "0.0.0.0"), "make a key ring");
    refuses(FLAGS("--seeds", "10.0.0.1:39527"), "--mesh-insecure");
    load(&run, FLAGS("--enable-mesh", "--mesh-host", "127.0.0.1", "--seeds", "127.0.0.2"), NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
    done(&run);
    load(&run, FLAGS("--seeds", "10.0.0.1:39527", "--mesh-insecure", "--host", "10.0.0.2"), NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_STRING_EQUAL(run.config.mesh_host, "10.0.0.2");
    done(&run);
    load(&run, FLAGS("--seeds", "10.0.0.1:39527", "--mesh-keyring", "/k"), NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_STRING_EQUAL(run.config.mesh_host, "");
    done(&run);
}

GV_SUITE("config/check", GV_CASE(contradicting_options_are_errors),
         GV_CASE(paths_for_tenants_are_checked),
         GV_CASE(a_mesh_without_keys_stays_on_loopback_by_default))
