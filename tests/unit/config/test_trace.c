/* test_trace.c - the forms of --otlp-traces-endpoint and --otlp-headers. Nothing is sent. */
#include "run.h"

static void completes(const char *given, const char *url)
{
    struct run run;
    load(&run, FLAGS("--enable-trace", "--otlp-traces-endpoint", given), NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_STRING_EQUAL(run.config.otlp_endpoint, url);
    done(&run);
}

static void scheme_and_path_are_added_where_they_are_missing(void)
{
    completes("otel.test:4318", "http://otel.test:4318/v1/traces");
    completes("[::1]:4318", "http://[::1]:4318/v1/traces");
    completes("https://otel.test/", "https://otel.test/v1/traces");
    completes("http://otel.test:4317/otlp/v1/traces", "http://otel.test:4317/otlp/v1/traces");
}

static void an_endpoint_for_grpc_is_refused_with_advice(void)
{
    refuses(FLAGS("--enable-trace", "--otlp-traces-endpoint", "otel.test:4317"), "give port 4318");
    refuses(FLAGS("--enable-trace", "--otlp-traces-endpoint", "grpc://otel.test"), "write HOST");
}

static void headers_are_checked_and_limited(void)
{
    static char longest[4098] = "a=";
    const char *flags[2 * 17 + 1] = {NULL};
    struct run run;
    memset(longest + 2, 'x', 4094);
    for (size_t i = 0; i < 16; i++) {
        flags[2 * i] = "--otlp-headers";
        flags[2 * i + 1] = i == 0 ? longest : "Authorization=Basic a2V5=";
    }
    load(&run, flags, NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.otlp_headers.count, 16);
    done(&run);
    flags[32] = "--otlp-headers";
    flags[33] = "a=b";
    refuses(flags, "more than 16");
    longest[4096] = 'x';
    const char *const wrong[] = {longest, "name: value", "a b=c", "=c", "a=", "a=b\r\nHost: c"};
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        refuses(FLAGS("--otlp-headers", wrong[i]), "write NAME=VALUE");
    }
    refuses(FLAGS("--otlp-headers", "content-length=1"), "set by the router");
    refuses(FLAGS("--enable-trace", "--otlp-api-key", "key", "--otlp-headers", "authorization=x"),
            "both set Authorization");
}

GV_SUITE("config/trace", GV_CASE(headers_are_checked_and_limited),
         GV_CASE(scheme_and_path_are_added_where_they_are_missing),
         GV_CASE(an_endpoint_for_grpc_is_refused_with_advice))
