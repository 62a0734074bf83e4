/*
 * test_adapter_loading.c - LoRA adapters that vLLM's resolver loads when a request names them.
 */
#include "engines/adapter_loading.h"
#include "integration/clock.h"
#include "support/harness.h"

#define VLLM "--kind", "vllm", "--pd-protocol", "vllm", "--strict-model"
/* Without retries, a request that reaches the wrong engine fails. */
#define NODE "--health-check-interval-secs", "3600", "--pd-protocol", "vllm", "--disable-retries"

static const char *const resolving[] = {VLLM, "--lora-resolver", "tuned-", NULL};

static int post(size_t node, const char *stem, size_t number)
{
    static int count;
    char body[128];
    (void)snprintf(body, sizeof body, "{\"model\":\"%s-%zu\",\"max_tokens\":2,\"prompt\":\"%d\"}",
                   stem, number, count++);
    return gv_talk_post_with(world.nodes[node % world.node_count].port, "/v1/completions",
                             "Authorization: Bearer key\r\n", body);
}

static int status_of(int fd)
{
    int status = gv_talk_read_status(fd);
    close(fd);
    return status;
}

static int ask(size_t node, const char *stem, size_t number)
{
    return status_of(post(node, stem, number));
}

static int count_copies(const char *name)
{
    int count = 0;
    for (size_t i = 0; i < world.worker_count; i++) {
        count += gv_talk_says(world.workers[i].port, "/v1/models", name) ? 1 : 0;
    }
    return count;
}

static void every_adapter_is_served_from_its_first_request(void)
{
    static const char *const fleets[][4] = {
        {"regular", "regular"}, {"prefill", "decode"}, {"regular", "prefill", "decode"}};
    for (size_t i = 0; i < 2 * (sizeof fleets / sizeof fleets[0]); i++) {
        bool has_second_model = i % 2 == 1;
        gv_world_init(&world, has_second_model ? 1 : 0,
                      ARGS(VLLM, "--model", "second", "--lora-resolver", "other-"));
        world.worker_flags = resolving;
        for (const char *const *role = fleets[i / 2]; *role != NULL; role++) {
            gv_world_add_worker(&world, *role);
        }
        gv_world_add_cluster(&world, 3, ARGS(NODE));
        for (size_t number = 0; number < 4; number++) {
            for (size_t node = number; node < number + 3; node++) {
                CU_ASSERT_EQUAL(ask(node, "tuned", number), 200);
            }
            CU_ASSERT_EQUAL(ask(number, "other", number), has_second_model ? 200 : 404);
            CU_ASSERT_EQUAL(ask(number, "missing", number), 404);
        }
        gv_world_end(&world);
    }
}

static void more_adapters_than_are_loaded_at_a_time_reach_all_ranks(void)
{
    int fds[2 * GV_ADAPTER_LOADS_MAX + 1];
    gv_world_init(&world, 1, ARGS(VLLM, "--model", "second"));
    world.worker_flags = ARGS(VLLM, "--lora-resolver", "tuned-", "--dp-size", "2");
    gv_world_add_worker(&world, "regular");
    struct gv_world_node *node = gv_world_add_node(&world, ARGS(NODE, "--dp-aware"));
    GV_AWAIT_THAT(gv_world_healthy(node), ==, 3);
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++) {
        fds[i] = post(0, "tuned", i);
    }
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++) {
        CU_ASSERT_EQUAL(status_of(fds[i]), 200);
    }
    struct gv_reply reply = gv_talk_ask(node->port, "GET", "/workers", NULL, NULL);
    CU_ASSERT_EQUAL(gv_test_count(reply.body, "\"tuned-0\""), 2);
    gv_world_end(&world);
}

/* A name that no engine has waits behind all earlier ones, so these have been dealt with. */
static void ask_and_settle(const char *stem)
{
    CU_ASSERT_EQUAL(ask(0, stem, 0), 200);
    CU_ASSERT_EQUAL(ask(0, "missing", 0), 404);
}

static void an_adapter_gets_a_second_engine_and_more_only_under_load(void)
{
    int fds[4];
    gv_world_start_with(&world, 3, resolving, ARGS(NODE, "--policy", "round_robin"));
    for (int i = 0; i < 6; i++) {
        ask_and_settle("tuned");
    }
    CU_ASSERT_EQUAL_FATAL(count_copies("tuned-0"), 2);
    for (size_t i = 0; i < world.worker_count; i++) {
        if (gv_talk_says(world.workers[i].port, "/v1/models", "tuned-0")) {
            gv_world_fault(&world.workers[i], "{\"kind\":\"hang_before_head\",\"count\":2}");
        }
    }
    for (int i = 0; i < 4; i++) {
        fds[i] = post(0, "tuned", 0);
    }
    CU_ASSERT(gv_world_await_sum(&world, "in_flight", 4));
    GV_AWAIT(ask(0, "tuned", 0) == 200 && count_copies("tuned-0") == 3);
    for (int i = 0; i < 4; i++) {
        close(fds[i]);
    }
    gv_world_end(&world);
}

static void an_adapter_outlives_its_only_engine(void)
{
    struct gv_world_node *node = gv_world_start_with(&world, 2, resolving, ARGS(NODE));
    CU_ASSERT_EQUAL(ask(0, "tuned", 0), 200);
    CU_ASSERT_EQUAL(count_copies("tuned-0"), 1);
    size_t holder = gv_talk_says(world.workers[0].port, "/v1/models", "tuned-0") ? 0 : 1;
    CU_ASSERT_EQUAL(gv_world_remove_worker(node, world.workers[holder].url), 202);
    GV_AWAIT_THAT(gv_world_healthy(node), ==, 1);
    CU_ASSERT_EQUAL(ask(0, "tuned", 0), 200);
    gv_world_end(&world);
}

static void an_engine_without_a_resolver_is_seldom_asked_and_fails_no_request(void)
{
    gv_world_init(&world, 2, ARGS(VLLM));
    gv_world_control(&world.workers[0], "/v1/load_lora_adapter",
                     "{\"lora_name\":\"pinned-0\",\"lora_path\":\"/a\"}");
    gv_world_add_ready_node(&world, ARGS(NODE, "--policy", "round_robin"));
    for (long asked = 1; asked <= 2; asked++) {
        GV_AWAIT(ask(0, "pinned", 0) == 200 &&
                 gv_world_stat(&world.workers[1], "requests") >= asked);
        for (int i = 0; i < 20; i++) {
            CU_ASSERT_EQUAL(ask(0, "pinned", 0), 200);
            gv_test_skip_ms(200);
        }
        CU_ASSERT_EQUAL(gv_world_stat(&world.workers[1], "requests"), asked);
        gv_test_skip_ms(GV_ADAPTER_REFUSAL_MS);
    }
    gv_world_end(&world);
}

static void a_request_waits_for_a_slow_load_up_to_a_limit(void)
{
    gv_world_init(&world, 1, ARGS(VLLM, "--model", "second"));
    world.worker_flags = resolving;
    struct gv_world_worker *slow = gv_world_add_worker(&world, "regular");
    gv_world_add_ready_node(&world, ARGS(NODE));
    gv_world_fault(slow, "{\"kind\":\"slow\",\"ms\":20000,\"count\":1}");
    CU_ASSERT_EQUAL(ask(0, "tuned", 0), 200);
    gv_world_fault(slow, "{\"kind\":\"slow\",\"ms\":40000,\"count\":1}");
    CU_ASSERT_EQUAL(ask(0, "tuned", 1), 404);
    CU_ASSERT_EQUAL(ask(0, "tuned", 1), 200);
    gv_world_end(&world);
}

static void nothing_is_loaded_for_a_name_that_the_node_refuses(void)
{
    gv_world_start_with(
        &world, 1, resolving,
        ARGS(NODE, "--tenant-api-keys", "acme:key", "--tenant-models", "acme=tuned-1"));
    gv_world_add_ready_node(&world, ARGS(NODE, "--unknown-model", "refuse"));
    CU_ASSERT_EQUAL(ask(0, "tuned", 0), 404);
    CU_ASSERT_EQUAL(ask(1, "tuned", 0), 404);
    CU_ASSERT_EQUAL(ask(0, "tuned", 1), 200);
    CU_ASSERT_EQUAL(count_copies("tuned-0"), 0);
    gv_world_end(&world);
}

static int ask_as(const char *key, const char *path, const char *models)
{
    char header[64];
    char body[256];
    (void)snprintf(header, sizeof header, "Authorization: Bearer %s\r\n", key);
    (void)snprintf(body, sizeof body,
                   "{%s,\"max_tokens\":2,\"prompt\":\"a\",\"input\":\"a\","
                   "\"messages\":[{\"role\":\"user\",\"content\":\"a\"}]}",
                   models);
    return status_of(gv_talk_post_with(world.nodes[0].port, path, header, body));
}

/* The resolver joins the name to a folder, so each of these is the adapter "lab-secret". */
static void a_tenant_reaches_no_adapter_by_a_path_through_its_own(void)
{
    static const char *const paths[] = {"/v1/completions", "/v1/chat/completions", "/v1/messages",
                                        "/v1/responses",   "/v1/embeddings",       "/tokenize"};
    static const char *const spellings[] = {
        "\"model\":\"acme-sql/../lab-secret\"",
        "\"model\":\"acme-sql\\/\\u002e.\\/lab-secret\"",
        "\"model\":\"acme-sql//./../lab-secret/\"",
        "\"model\":\"m:acme-sql/../lab-secret\"",
        "\"model\":\"m\",\"lora_path\":\"acme-sql/\\u002e./lab-secret\"",
    };
    gv_world_start_with(&world, 1, ARGS(VLLM, "--model", "m", "--lora-resolver", "acme-"),
                        ARGS(NODE, "--tenant-api-keys", "acme:key", "lab:other", "--tenant-models",
                             "acme=m,acme-*", "lab=*"));
    CU_ASSERT_EQUAL(ask_as("key", paths[0], "\"model\":\"acme-sql\""), 200);
    for (int is_listed = 0; is_listed <= 1; is_listed++) {
        for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
            for (size_t j = 0; j < sizeof spellings / sizeof spellings[0]; j++) {
                CU_ASSERT_EQUAL(ask_as("key", paths[i], spellings[j]), 404);
            }
        }
        CU_ASSERT_EQUAL(count_copies("lab-secret"), is_listed);
        /* An engine may list such a name already, from before an upgrade or for a direct caller. */
        gv_world_control(&world.workers[0], "/tokenize",
                         "{\"model\":\"acme-sql/../lab-secret\",\"prompt\":\"a\"}");
        GV_AWAIT(ask_as("other", paths[0], spellings[0]) == 200);
    }
    gv_world_end(&world);
}

static void a_tenant_at_its_token_limit_has_no_adapter_loaded(void)
{
    static const char *const paths[] = {"/v1/completions", "/v1/chat/completions", "/v1/messages",
                                        "/v1/embeddings", "/tokenize"};
    static const char spent[] = "\"model\":\"m\"";
    gv_world_start_with(
        &world, 2, ARGS(VLLM, "--model", "m", "--lora-resolver", "tuned-"),
        ARGS(NODE, "--tenant-api-keys", "acme:acme", "lab:key", "--tenant-token-limit", "acme=1"));
    CU_ASSERT_EQUAL(ask_as("acme", paths[0], spent), 200);
    for (size_t i = 0; i < 100; i++) {
        char model[64];
        (void)snprintf(model, sizeof model, "\"model\":\"tuned-acme-%zu\"", i);
        CU_ASSERT_EQUAL(ask_as("acme", paths[i % (sizeof paths / sizeof paths[0])], model), 429);
    }
    CU_ASSERT_EQUAL(ask_as("acme", "/tokenize", spent), 200);
    ask_and_settle("tuned");
    CU_ASSERT_EQUAL(count_copies("tuned-acme"), 0);
    gv_world_end(&world);
}

static int post_raw(const char *path, const char *headers, const char *body)
{
    return status_of(gv_talk_post_with(world.nodes[0].port, path, headers, body));
}

static bool is_refused_by_node(const char *path, const char *headers, const char *body)
{
    struct gv_reply reply =
        gv_talk_finish(gv_talk_post_with(world.nodes[0].port, path, headers, body));
    return reply.status == 404 && strstr(reply.body, "no worker serves this model") != NULL;
}

/* The engine's resolver finds every name, so it lists each that it has seen. */
static void no_caller_makes_a_resolver_see_an_odd_path(void)
{
    static const char *const paths[] = {"/v1/completions", "/v1/chat/completions", "/v1/messages",
                                        "/v1/responses",   "/v1/embeddings",       "/tokenize"};
    static const char *const names[] = {"../odd" /* and 600 digits */,
                                        "../odd",
                                        "/data/odd",
                                        "a/../../odd",
                                        "\\u002e.\\/odd",
                                        "./odd",
                                        "odd/",
                                        "a//odd",
                                        "/m:/../odd",
                                        "nick:/../odd"};
    for (int refuses = 0; refuses <= 1; refuses++) {
        gv_world_start_with(
            &world, 1, ARGS(VLLM, "--model", "/m", "--lora-resolver", ""),
            ARGS(NODE, "--model-alias", "nick=/m", "--unknown-model", refuses ? "refuse" : "load"));
        for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
            for (size_t j = 0; j < sizeof names / sizeof names[0]; j++) {
                char body[1024];
                (void)snprintf(
                    body, sizeof body,
                    "{\"model\":\"%s%.*d\",\"prompt\":\"a\",\"input\":\"a\",\"max_tokens\":2,"
                    "\"messages\":[{\"role\":\"user\",\"content\":\"a\"}]}",
                    names[j], j == 0 ? 600 : 0, 0);
                CU_ASSERT_EQUAL(post_raw(paths[i], "", body), 404);
            }
        }
        CU_ASSERT_EQUAL(post_raw("/tokenize", "", "{\"a\":[},\"model\":\"../odd\"}"), 404);
        CU_ASSERT(is_refused_by_node("/invocations",
                                     "X-Amzn-SageMaker-Adapter-Identifier: ../odd\r\n",
                                     "{\"prompt\":\"a\"}"));
        CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "requests"), 0);
        CU_ASSERT_EQUAL(ask_as("key", paths[0], "\"model\":\"/m\""), 200);
        CU_ASSERT_EQUAL(ask_as("key", paths[0], "\"model\":\"nick\""), 200);
        CU_ASSERT_EQUAL(ask(0, "team/..tuned", 0), refuses ? 404 : 200);
        CU_ASSERT_EQUAL(count_copies("odd"), 0);
        gv_world_end(&world);
    }
}

static void a_form_hides_no_odd_path_behind_its_file(void)
{
    static const char part[] = "--b\r\nContent-Disposition: form-data; name=\"model\"\r\n\r\n";
    static const char type[] = "Content-Type: multipart/form-data; boundary=b\r\n";
    const int file_bytes = 2 * 1024 * 1024;
    char *body = malloc((size_t)file_bytes + 512);
    gv_world_start_with(&world, 1, ARGS(VLLM, "--model", "/m", "--lora-resolver", "../"),
                        ARGS(NODE));
    for (int is_odd = 1; is_odd >= 0; is_odd--) {
        sprintf(body,
                "%s/m\r\n--b\r\nContent-Disposition: form-data; name=\"file\"; "
                "filename=\"a\"\r\n\r\n%0*d\r\n%s%s\r\n--b--\r\n",
                part, file_bytes, 0, part, is_odd ? "../odd" : "/m");
        CU_ASSERT_EQUAL(post_raw("/v1/audio/transcriptions", type, body), is_odd ? 404 : 200);
    }
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "requests"), 1);
    gv_world_end(&world);
    free(body);
}

static void an_odd_path_goes_to_the_engines_that_list_it_or_have_no_resolver(void)
{
    gv_world_init(&world, 2, ARGS(VLLM, "--lora-resolver", "/"));
    gv_world_control(&world.workers[0], "/v1/load_lora_adapter",
                     "{\"lora_name\":\"/data/a-0\",\"lora_path\":\"/a\"}");
    gv_world_add_ready_node(&world, ARGS(NODE));
    for (int i = 0; i < 4; i++) {
        ask_and_settle("/data/a");
    }
    CU_ASSERT_EQUAL(count_copies("/data/a"), 1);
    gv_world_end(&world);
    gv_world_start_with(&world, 1, ARGS("--kind", "llamacpp", "--model", "../models/a-0"),
                        ARGS(NODE));
    CU_ASSERT_EQUAL(ask(0, "../models/a", 0), 200);
    gv_world_end(&world);
}

static void sagemakers_header_names_no_model_outside_a_tenants_list(void)
{
    gv_world_start_with(&world, 1, ARGS(VLLM, "--model", "m", "--adapters", "1"),
                        ARGS(NODE, "--tenant-api-keys", "acme:key", "--tenant-models", "acme=m"));
    CU_ASSERT(is_refused_by_node(
        "/invocations",
        "Authorization: Bearer key\r\nX-Amzn-SageMaker-Adapter-Identifier: lora-0\r\n",
        "{\"model\":\"m\",\"prompt\":\"a\"}"));
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "requests"), 0);
    gv_world_end(&world);
}

static void a_limit_refuses_exactly_those_counts_of_tokens_that_would_load(void)
{
    static const char tuned[] = "\"model\":\"tuned-0\"";
    struct gv_world_node *node = gv_world_start_with(
        &world, 2, ARGS(VLLM, "--model", "m", "--lora-resolver", "tuned-"),
        ARGS("--disable-retries", "--health-check-interval-secs", "1", "--tenant-api-keys",
             "acme:acme", "lab:key", "--tenant-token-limit", "acme=1"));
    CU_ASSERT_EQUAL(ask_as("acme", "/v1/completions", tuned), 200);
    CU_ASSERT_EQUAL(ask_as("acme", "/tokenize", "\"model\":\"../tuned\""), 404);
    CU_ASSERT_EQUAL(ask_as("acme", "/tokenize", tuned), 200);
    CU_ASSERT_EQUAL(ask(0, "missing", 0), 404);
    CU_ASSERT_EQUAL_FATAL(count_copies("tuned-0"), 1);
    size_t holder = gv_talk_says(world.workers[0].port, "/v1/models", "tuned-0") ? 0 : 1;
    gv_world_fault(&world.workers[holder], "{\"kind\":\"health_down\",\"count\":1000}");
    GV_AWAIT_THAT(gv_world_healthy(node), ==, 1);
    CU_ASSERT_EQUAL(ask_as("acme", "/tokenize", tuned), 429);
    CU_ASSERT_EQUAL(count_copies("tuned-0"), 1);
    CU_ASSERT_EQUAL(ask_as("key", "/tokenize", tuned), 200);
    CU_ASSERT_EQUAL(count_copies("tuned-0"), 2);
    gv_world_end(&world);
}

GV_VIRTUAL_SUITE("node/adapter_loading", GV_CASE(a_tenant_at_its_token_limit_has_no_adapter_loaded),
                 GV_CASE(every_adapter_is_served_from_its_first_request),
                 GV_CASE(more_adapters_than_are_loaded_at_a_time_reach_all_ranks),
                 GV_CASE(an_adapter_gets_a_second_engine_and_more_only_under_load),
                 GV_CASE(an_adapter_outlives_its_only_engine),
                 GV_CASE(an_engine_without_a_resolver_is_seldom_asked_and_fails_no_request),
                 GV_CASE(a_request_waits_for_a_slow_load_up_to_a_limit),
                 GV_CASE(a_tenant_reaches_no_adapter_by_a_path_through_its_own),
                 GV_CASE(nothing_is_loaded_for_a_name_that_the_node_refuses),
                 GV_CASE(no_caller_makes_a_resolver_see_an_odd_path),
                 GV_CASE(a_form_hides_no_odd_path_behind_its_file),
                 GV_CASE(an_odd_path_goes_to_the_engines_that_list_it_or_have_no_resolver),
                 GV_CASE(sagemakers_header_names_no_model_outside_a_tenants_list),
                 GV_CASE(a_limit_refuses_exactly_those_counts_of_tokens_that_would_load))
