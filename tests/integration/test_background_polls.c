/*
 * test_background_polls.c - a tenant's response in the background is polled until it ends, and
 * then gets a second line in the access log.
 */
#include "grapevine/proxy/tenants.h"
#include "support/harness.h"
#include "support/log_capture.h"

#define POLL    "GET /v1/responses/resp_1"
#define RUNNING "{\"id\":\"resp_1\",\"status\":\"in_progress\"}"
#define STEP_MS                                                                                    \
    9000 /* This is above the pause between the polls here, and below their timeout.               \
          */

static struct gv_fake *engine;

static void start_a_response(void)
{
    CU_ASSERT_EQUAL(
        gv_talk_status(
            rig.port, "POST", "/v1/responses",
            JSON "Authorization: Bearer sk-acme\r\nX-Request-Id: job-7\r\n",
            "{\"model\":\"m\",\"input\":\"hi\",\"background\":true,\"max_output_tokens\":50}"),
        200);
}

static void begin_with_a_running_response(void)
{
    static char key[] = "acme@laptop:sk-acme";
    static char *keys[] = {key};
    gv_capture_open();
    gv_rig_init(&rig);
    engine = gv_engine_start(NULL, gv_engine_by_route);
    gv_engine_serve(engine, "POST /v1/responses", 200, RUNNING);
    gv_engine_serve(engine, POLL, 200, RUNNING);
    gv_rig_add_worker(&rig, engine->url, GV_POOL_REGULAR, GV_WORKER_READY);
    CU_ASSERT_EQUAL(gv_registry_set_models(rig.registry, gv_slice_text(engine->url), ARGS("m"), 1),
                    GV_OK);
    rig.config.tenant_api_keys = (struct gv_config_list){.items = keys, .count = 1};
    CU_ASSERT_EQUAL_FATAL(gv_tenants_new(&rig.config, NULL, &rig.shared.tenants), GV_OK);
    gv_rig_start(&rig);
    start_a_response();
    GV_AWAIT_THAT(gv_engine_count(engine, POLL), >, 0);
}

static void end(void)
{
    gv_rig_stop(&rig);
    gv_tenants_free(rig.shared.tenants);
    gv_capture_close();
}

/* The request wakes the loop, which would otherwise sleep until its next tick. */
static void skip_a_step(void)
{
    gv_test_skip_ms(STEP_MS);
    (void)gv_talk_get(rig.port, "/liveness");
}

static void let_a_step_pass(void)
{
    int polls = gv_engine_count(engine, POLL);
    skip_a_step();
    GV_AWAIT_THAT(gv_engine_count(engine, POLL), >, polls);
}

static int bills_with(const char *text)
{
    return gv_capture_lines("method=GET path=/v1/responses/resp_1 status=200 ", text, "");
}

static void await_bill(int status, const char *body)
{
    gv_engine_serve(engine, POLL, status, body);
    skip_a_step();
    GV_AWAIT_THAT(bills_with(""), ==, 1);
}

static void the_second_line_has_the_reported_counts_and_names_the_request(void)
{
    static const char *const parts[] = {
        " client=127.0.0.1:", " tenant=acme ",    " request_id=job-7 ", " protocol=HTTP/1.1 ",
        " model=m ",          " api_key=laptop ", " prompt_tokens=11 ", " output_tokens=7 "};
    begin_with_a_running_response();
    gv_engine_serve(engine, POLL, 500, "{}"); /* An error is no end. */
    let_a_step_pass();
    await_bill(200,
               "{\"status\":\"completed\",\"usage\":{\"input_tokens\":11,\"output_tokens\":7}}");
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        CU_ASSERT_STRING_EQUAL(bills_with(parts[i]) == 1 ? parts[i] : "missing", parts[i]);
    }
    CU_ASSERT_EQUAL(bills_with(engine->url), 1);
    CU_ASSERT_EQUAL(gv_capture_lines("method=POST", " prompt_tokens=0 ", " output_tokens=0 "), 1);
    end();
}

/* In a step, a usual engine generates more than the 50 tokens that the request allows. */
static void a_response_that_the_engine_has_lost_costs_no_output_however_long_it_ran(void)
{
    begin_with_a_running_response();
    for (int i = 0; i < 3; i++) {
        let_a_step_pass();
    }
    await_bill(404, RUNNING);
    CU_ASSERT_EQUAL(bills_with(" output_tokens=0 estimated=both "), 1);
    end();
}

/* The polls for a younger response show that the node has had several occasions. */
static void the_pause_between_polls_is_a_tenth_of_the_age_of_the_response(void)
{
    static const char young_poll[] = "GET /v1/responses/resp_2";
    begin_with_a_running_response();
    let_a_step_pass();
    let_a_step_pass();
    uint64_t from_us = gv_clock_us();
    int polls = gv_engine_count(engine, POLL);
    gv_engine_serve(engine, "POST /v1/responses", 200, "{\"id\":\"resp_2\",\"status\":\"queued\"}");
    gv_engine_serve(engine, young_poll, 500, "{}");
    start_a_response();
    GV_AWAIT_THAT(gv_engine_count(engine, young_poll), >=, 5);
    polls = gv_engine_count(engine, POLL) - polls;
    /* One may have been on its way, and the next may have been due at once. */
    GV_ASSERT_THAT(polls, <=, 2 + (int)((gv_clock_us() - from_us) / 1000 / (2 * STEP_MS / 10)));
    end();
}

static void a_node_that_stops_bills_a_response_whose_poll_is_unanswered(void)
{
    begin_with_a_running_response();
    gv_engine_serve(engine, POLL, GV_ENGINE_HELD, "");
    let_a_step_pass();
    gv_rig_stop(&rig);
    CU_ASSERT_EQUAL(bills_with(" estimated=both "), 1);
    gv_tenants_free(rig.shared.tenants);
    gv_capture_close();
}

GV_SUITE("integration/background_polls",
         GV_CASE(the_second_line_has_the_reported_counts_and_names_the_request),
         GV_CASE(a_response_that_the_engine_has_lost_costs_no_output_however_long_it_ran),
         GV_CASE(the_pause_between_polls_is_a_tenth_of_the_age_of_the_response),
         GV_CASE(a_node_that_stops_bills_a_response_whose_poll_is_unanswered))
