/* test_trace.c - the forms of --otlp-traces-endpoint. Nothing is sent. */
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

GV_SUITE("config/trace", GV_CASE(scheme_and_path_are_added_where_they_are_missing),
         GV_CASE(an_endpoint_for_grpc_is_refused_with_advice))
