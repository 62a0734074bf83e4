/*
 * test_paths.c - every path that engines serve, through the router: which worker answers it, and
 * what is refused.
 */
#include "grapevine/api/path.h"
#include "support/harness.h"

#define FORM_BODY                                                                                  \
    "--xx\r\nContent-Disposition: form-data; name=\"model\"\r\n\r\nmock-model\r\n--xx\r\n"         \
    "Content-Disposition: form-data; name=\"file\"; filename=\"a.wav\"\r\n\r\nRIFF\r\n--xx--\r\n"

static const char *const sglang[] = {"--kind", "sglang", NULL};
static const char *const vllm[] = {"--kind", "vllm", "--dev-mode", NULL};
static const char *const trtllm[] = {"--kind", "trtllm", NULL};
static const char *const llamacpp[] = {"--kind", "llamacpp", NULL};

static struct gv_reply ask(uint16_t port, const char *method, const char *path, const char *body)
{
    bool is_form = body != NULL && strncmp(body, "--xx", 4) == 0;
    return gv_talk_ask(port, method, path, is_form ? FORM : JSON, body);
}

/* ---- the table ---- */

#define USER  "\"messages\":[{\"role\":\"user\",\"content\":\"hi\"}]"
#define MODEL "\"model\":\"mock-model\""

struct row {
    const char *const *kind;
    const char *method;
    const char *path;
    const char *body;
    const char *answer; /* a part of it */
};

#define LORA "{\"lora_name\":\"ada\",\"lora_path\":\"/a\"}"

static const struct row rows[] = {
    {sglang, "POST", "/v1/chat/completions", "{" MODEL "," USER "}", "chat.completion"},
    {sglang, "POST", "/v1/completions", "{" MODEL ",\"prompt\":\"hi\"}", "text_completion"},
    {sglang, "POST", "/generate", "{\"text\":\"hi\"}", "meta_info"},
    {sglang, "POST", "/v1/embeddings", "{" MODEL ",\"input\":\"hi\"}", "embedding"},
    {sglang, "POST", "/v1/classify", "{" MODEL ",\"input\":\"hi\"}", "LABEL_0"},
    {sglang, "POST", "/v1/rerank", "{\"query\":\"a\",\"documents\":[\"b\"]}", "results"},
    {sglang, "POST", "/rerank", "{\"query\":\"a\",\"documents\":[\"b\"]}", "results"},
    {sglang, "POST", "/v1/responses", "{" MODEL ",\"input\":\"hi\"}", "\"object\":\"response\""},
    {sglang, "POST", "/v1/messages", "{" MODEL ",\"max_tokens\":3," USER "}", "\"stop_reason\""},
    {sglang, "POST", "/v1/messages/count_tokens", "{" MODEL "," USER "}", "input_tokens"},
    {sglang, "POST", "/tokenize", "{" MODEL ",\"prompt\":\"hi\"}", "[104,105]"},
    {sglang, "POST", "/detokenize", "{" MODEL ",\"tokens\":[104,105]}", "\"text\":\"hi\""},
    {sglang, "POST", "/v1/score", "{" MODEL ",\"query\":\"a\",\"items\":[\"b\"]}", "scores"},
    {sglang, "POST", "/v1/audio/transcriptions", FORM_BODY, "bytes, sum"},
    {sglang, "GET", "/ping", NULL, ""},
    {sglang, "GET", "/v1/loads", NULL, "num_running_reqs"},
    {sglang, "GET", "/model_info", NULL, "model_path"},
    {sglang, "GET", "/server_info", NULL, "max_total_num_tokens"},
    {sglang, "POST", "/load_lora_adapter", LORA, "\"loaded_adapters\":{\"ada\""},
    {sglang, "POST", "/unload_lora_adapter", LORA, "1 of 1 workers"},
    {sglang, "POST", "/abort_request", "{\"rid\":\"a\"}", "1 of 1 workers"},
    {sglang, "POST", "/flush_cache", NULL, "1 of 1 workers"},
    {vllm, "POST", "/v1/responses", "{" MODEL ",\"input\":\"hi\"}", "\"object\":\"response\""},
    {vllm, "POST", "/v1/chat/completions/batch", "{" MODEL ",\"messages\":[[],[]]}", "\"index\":1"},
    {vllm, "POST", "/inference/v1/generate", "{\"token_ids\":[104,105]}", "prompt_tokens"},
    {vllm, "POST", "/v2/rerank", "{\"query\":\"a\",\"documents\":[\"b\"]}", "results"},
    {vllm, "POST", "/v2/embed", "{" MODEL ",\"texts\":[\"a\"]}", "embeddings"},
    {vllm, "POST", "/score", "{" MODEL ",\"text_1\":\"a\",\"text_2\":\"b\"}", "\"score\""},
    {vllm, "POST", "/pooling", "{" MODEL ",\"input\":\"a\"}", "pooling"},
    {vllm, "POST", "/detokenize", "{" MODEL ",\"tokens\":[104,105]}", "\"prompt\":\"hi\""},
    {vllm, "POST", "/v1/audio/translations", FORM_BODY, "bytes, sum"},
    {vllm, "GET", "/version?x=1", NULL, "version"},
    {vllm, "POST", "/v1/load_lora_adapter", LORA, "1 of 1 workers"},
    {vllm, "POST", "/v1/unload_lora_adapter", LORA, "removed successfully"},
    {vllm, "POST", "/reset_prefix_cache", NULL, "1 of 1 workers"},
    {trtllm, "GET", "/version", NULL, "version"},
    {llamacpp, "POST", "/completion", "{\"prompt\":\"hi\",\"n_predict\":2}", "text_completion"},
    {llamacpp, "POST", "/infill", "{\"input_prefix\":\"a\",\"input_suffix\":\"b\"}", "usage"},
    {llamacpp, "POST", "/apply-template", "{" USER "}", "prompt"},
    {llamacpp, "POST", "/tokenize", "{\"content\":\"hi\"}", "[104,105]"},
    {llamacpp, "GET", "/props", NULL, "total_slots"},
};

static void every_path_of_an_engine_is_answered_by_it(void)
{
    const size_t count = sizeof rows / sizeof rows[0];
    for (size_t i = 0; i < count;) {
        const char *const *kind = rows[i].kind;
        struct gv_world_node *node = gv_world_start_with(&world, 1, kind, NULL);
        for (; i < count && rows[i].kind == kind; i++) {
            struct gv_reply reply = ask(node->port, rows[i].method, rows[i].path, rows[i].body);
            bool is_right = reply.status == 200 && strstr(reply.body, rows[i].answer) != NULL;
            if (!is_right) {
                printf("%s %s %s: %d %.200s\n", kind[1], rows[i].method, rows[i].path, reply.status,
                       reply.body);
            }
            CU_ASSERT_TRUE(is_right);
        }
        gv_world_end(&world);
    }
}

static bool is_in_manual(const char *page, const char *target)
{
    char quoted[128];
    snprintf(quoted, sizeof quoted, "`%.*s`", (int)strcspn(target, "?"), target);
    return strstr(page, quoted) != NULL;
}

/* Paths for all workers are left out: the manual has them as patterns. */
static void every_path_in_the_table_above_is_in_the_manual(void)
{
    static char page[64 * 1024];
    char name[512];
    int count = 0;
    snprintf(name, sizeof name, "%s/docs/reference/paths.md", getenv("GV_SOURCE"));
    FILE *file = fopen(name, "r");
    CU_ASSERT_PTR_NOT_NULL_FATAL(file);
    GV_ASSERT_THAT(fread(page, 1, sizeof page - 1, file), <, sizeof page - 1);
    fclose(file);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        if (gv_path_reach(GV_METHOD_POST, rows[i].path) != GV_PATH_ALL) {
            bool is_listed = is_in_manual(page, rows[i].path);
            if (!is_listed) {
                printf("not in the manual: %s\n", rows[i].path);
            }
            CU_ASSERT(is_listed);
            count += 1;
        }
    }
    GV_ASSERT_THAT(count, >, 30);
}

/* ---- which paths pass ---- */

static void a_path_that_nobody_knows_is_the_engines_to_judge(void)
{
    struct gv_reply reply;
    char worker[600];
    struct gv_world_node *node = gv_world_start_with(&world, 1, vllm, NULL);
    static const char *const methods[] = {"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"};
    for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++) {
        /* The end of the connection tells the reader that the answer to HEAD has no body. */
        reply = gv_talk_ask(node->port, methods[i], "/never/heard/of?a=b", "Connection: close\r\n",
                            NULL);
        CU_ASSERT_EQUAL(reply.status, 404);
        CU_ASSERT(gv_reply_header(&reply, "x-grapevine-worker", worker, sizeof worker));
        CU_ASSERT_EQUAL(reply.body_len > 0, i != 1);
    }
    reply = ask(node->port, "GET", "/ping?deep=%31&b", NULL);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(gv_world_was_sent(&world.workers[0], "/ping?deep=%31&b"));
    gv_world_end(&world);
}

static void only_known_paths_pass_if_that_is_configured(void)
{
    static const char *const flags[] = {"--forward-paths", "known", NULL};
    struct gv_world_node *node = gv_world_start_with(&world, 1, vllm, flags);
    CU_ASSERT_EQUAL(ask(node->port, "GET", "/version", NULL).status, 200);
    struct gv_reply reply = ask(node->port, "GET", "/never/heard/of", NULL);
    GV_ASSERT_REPLY(reply, 404, "--forward-paths");
    gv_world_end(&world);
}

static void administration_of_engines_is_refused_however_it_is_written(void)
{
    static const char *const paths[] = {
        "/start_profile",
        "/START_profile",
        "//start_profile/",
        "/base/start_profile",
        "/sleep",
        "/%73tart%5Fprofile",
        "/%2573tart_profile",
        "/v1/update_weights",
        "/collective_rpc?method=x",
        "/release_memory_occupation",
        "/start_profile%3fx",
    };
    struct gv_reply reply;
    struct gv_world_node *node = gv_world_start_with(&world, 1, sglang, NULL);
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        reply = ask(node->port, "POST", paths[i], "{}");
        if (reply.status != 403) {
            printf("%s: %d %s\n", paths[i], reply.status, reply.body);
        }
        GV_ASSERT_REPLY(reply, 403, "closed_path");
        GV_ASSERT_CONTAINS(reply.body, "--open-engine-paths");
    }
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "requests"), 0);
    gv_world_end(&world);
}

static void an_opened_path_reaches_all_workers_and_needs_an_operators_key(void)
{
    static const char *const flags[] = {"--open-engine-paths", "/Start_Profile/",
                                        "--control-plane-api-keys", "1:ann:admin:secret", NULL};
    struct gv_world_node *node = gv_world_start_with(&world, 2, sglang, flags);
    CU_ASSERT_EQUAL(ask(node->port, "POST", "/start_profile", "{}").status, 401);
    struct gv_reply reply =
        gv_talk_ask(node->port, "POST", "/start_profile", JSON "Authorization: Bearer secret\r\n",
                    "{\"num_steps\":3}");
    GV_ASSERT_REPLY(reply, 200, "2 of 2 workers");
    CU_ASSERT(gv_world_was_sent(&world.workers[0], "num_steps"));
    CU_ASSERT(gv_world_was_sent(&world.workers[1], "num_steps"));
    CU_ASSERT_EQUAL(ask(node->port, "POST", "/stop_profile", "{}").status, 403);
    gv_world_end(&world);
}

/* An engine would clean the path and answer it without an operator's key. */
static void the_routers_own_paths_are_not_forwarded_in_another_spelling(void)
{
    static const char *const paths[] = {
        "/%77orkers",  "//workers", "/Workers", "/v1//models", "/grapevine/v1/nothing",
        "/workers/a/b"};
    struct gv_world_node *node = gv_world_start_with(&world, 1, sglang, NULL);
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        char worker[600];
        struct gv_reply reply = ask(node->port, "GET", paths[i], NULL);
        CU_ASSERT_EQUAL(reply.status, 404);
        CU_ASSERT_FALSE(gv_reply_header(&reply, "x-grapevine-worker", worker, sizeof worker));
    }
    gv_world_end(&world);
}

/* Clients of /v1/messages have a header of their own for the key. */
static void a_key_may_come_as_x_api_key(void)
{
    static const char *const flags[] = {"--api-key", "sesame", NULL};
    static const char body[] = "{" MODEL ",\"max_tokens\":3," USER "}";
    struct gv_world_node *node = gv_world_start_with(&world, 1, sglang, flags);
    CU_ASSERT_EQUAL(
        gv_talk_status(node->port, "POST", "/v1/messages", "x-api-key: sesame\r\n", body), 200);
    CU_ASSERT_EQUAL(
        gv_talk_status(node->port, "POST", "/v1/messages", "x-api-key: wrong\r\n", body), 401);
    CU_ASSERT_EQUAL(gv_talk_get(node->port, "/version"), 401); /* every path needs the key */
    gv_world_end(&world);
}

/* ---- which worker ---- */

/* Send a dialog whose system prompt is `prompt`. The answering worker, and how much of the prompt
 * it was known to have, "match" as in x-grapevine-match. */
static void send_dialog(uint16_t port, const char *path, const char *before, const char *prompt,
                        const char *after, char worker[600], char match[32])
{
    char body[4096];
    snprintf(body, sizeof body, "%s%s%s", before, prompt, after);
    struct gv_reply reply = ask(port, "POST", path, body);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(gv_reply_header(&reply, "x-grapevine-worker", worker, 600));
    CU_ASSERT(gv_reply_header(&reply, "x-grapevine-match", match, 32));
}

static void a_dialog_finds_its_worker_in_every_api(void)
{
    struct gv_world_node *node = gv_world_start_with(&world, 4, sglang, NULL);
    for (int i = 0; i < 12; i++) {
        char prompt[2000];
        char worker[3][600];
        char match[3][32];
        gv_world_prompt(prompt, sizeof prompt, i);
        send_dialog(node->port, "/v1/chat/completions",
                    "{" MODEL ",\"messages\":[{\"role\":\"system\",\"content\":\"", prompt,
                    "\"},{\"role\":\"user\",\"content\":\"a\"}]}", worker[0], match[0]);
        send_dialog(node->port, "/v1/messages",
                    "{" MODEL ",\"max_tokens\":3,\"messages\":[{\"role\":\"user\",\"content\":"
                    "\"b\"}],\"system\":[{\"type\":\"text\",\"text\":\"",
                    prompt, "\"}]}", worker[1], match[1]);
        send_dialog(node->port, "/v1/responses", "{" MODEL ",\"input\":\"c\",\"instructions\":\"",
                    prompt, "\"}", worker[2], match[2]);
        CU_ASSERT_STRING_EQUAL(worker[0], worker[1]);
        CU_ASSERT_STRING_EQUAL(worker[0], worker[2]);
        CU_ASSERT_EQUAL(atoi(match[0]), 0);
        GV_ASSERT_THAT(strtol(match[1], NULL, 10), >, 0);
        GV_ASSERT_THAT(strtol(match[2], NULL, 10), >, 0);
    }
    gv_world_end(&world);
}

static void a_request_without_a_model_is_answered_where_models_differ(void)
{
    static const char *const other[] = {"--kind", "vllm",           "--model",
                                        "other",  "--strict-model", NULL};
    gv_world_init(&world, 1, vllm);
    world.worker_flags = other;
    gv_world_add_worker(&world, "regular");
    struct gv_world_node *node = gv_world_add_ready_node(&world, NULL);
    CU_ASSERT_EQUAL(ask(node->port, "GET", "/version", NULL).status, 200);
    for (int i = 0; i < 6; i++) { /* the query names the model */
        struct gv_reply reply = ask(node->port, "GET", "/ping?model=%6fther", NULL);
        CU_ASSERT_EQUAL(reply.status, 200);
        GV_ASSERT_HEADER(&reply, "x-grapevine-worker", world.workers[1].url);
        reply = ask(node->port, "POST", "/v1/audio/transcriptions", FORM_BODY);
        CU_ASSERT_EQUAL(reply.status, 200);
        GV_ASSERT_HEADER(&reply, "x-grapevine-worker", world.workers[0].url);
    }
    gv_world_end(&world);
}

static void one_worker_of_a_pair_answers_what_needs_no_pair(void)
{
    char worker[600];
    gv_world_add_worker(&world, "prefill");
    gv_world_add_worker(&world, "decode");
    struct gv_world_node *node = gv_world_add_ready_node(&world, NULL);
    struct gv_reply reply = ask(node->port, "POST", "/tokenize", "{\"prompt\":\"hi\"}");
    CU_ASSERT_EQUAL(reply.status, 200);
    GV_ASSERT_HEADER(&reply, "x-grapevine-worker", world.workers[0].url);
    reply = ask(node->port, "POST", "/v1/messages", "{" MODEL ",\"max_tokens\":3," USER "}");
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(gv_reply_header(&reply, "x-grapevine-prefill", worker, sizeof worker));
    gv_world_end(&world);
}

/* ---- all workers ---- */

static void adapters_are_loaded_and_unloaded_at_all_workers(void)
{
    static const char load[] = "{\"lora_name\":\"ada\",\"lora_path\":\"/a\"}";
    struct gv_world_node *node = gv_world_start_with(&world, 3, vllm, NULL);
    struct gv_reply reply = ask(node->port, "POST", "/v1/load_lora_adapter", load);
    GV_ASSERT_REPLY(reply, 200, "3 of 3 workers");
    GV_ASSERT_CONTAINS(reply.body, "added successfully");
    reply = ask(node->port, "POST", "/v1/load_lora_adapter", load);
    GV_ASSERT_REPLY(reply, 400, "0 of 3 workers");
    gv_world_order(&world.workers[1], "restart"); /* it has lost the adapter */
    reply = ask(node->port, "POST", "/v1/unload_lora_adapter", load);
    GV_ASSERT_REPLY(reply, 502, "2 of 3 workers");
    GV_ASSERT_CONTAINS(reply.body, "cannot be found");
    GV_ASSERT_CONTAINS(reply.body, "workers_failed");
    CU_ASSERT_EQUAL(ask(node->port, "POST", "/v1/load_lora_adapter?model=nobody", load).status,
                    404);
    gv_world_end(&world);
}

static void what_all_workers_answer_alike_is_in_the_answer(void)
{
    static const char load[] = "{\"lora_name\":\"ada\",\"lora_path\":\"/a\"}";
    struct gv_world_node *node = gv_world_start_with(&world, 2, sglang, NULL);
    struct gv_reply reply = ask(node->port, "POST", "/load_lora_adapter", load);
    GV_ASSERT_REPLY(reply, 200, "{\"success\":true");
    CU_ASSERT_EQUAL(ask(node->port, "POST", "/abort_request", "{\"rid\":\"x\"}").status, 200);
    CU_ASSERT_EQUAL(gv_world_sum(&world, "aborts"), 2);
    gv_world_end(&world);
}

static void an_emptied_cache_is_forgotten(void)
{
    char prompt[2000];
    char worker[600];
    char match[32];
    static const char before[] = "{" MODEL ",\"input\":\"";
    struct gv_world_node *node = gv_world_start_with(&world, 2, vllm, NULL);
    gv_world_prompt(prompt, sizeof prompt, 1);
    send_dialog(node->port, "/v1/responses", before, prompt, "\"}", worker, match);
    send_dialog(node->port, "/v1/responses", before, prompt, "\"}", worker, match);
    GV_ASSERT_THAT(strtol(match, NULL, 10), >, 0);
    CU_ASSERT_EQUAL(ask(node->port, "POST", "/reset_prefix_cache", NULL).status, 200);
    send_dialog(node->port, "/v1/responses", before, prompt, "\"}", worker, match);
    CU_ASSERT_EQUAL(atoi(match), 0);
    gv_world_end(&world);
}

/* Programs test their settings with the list of models, and send the key as they do for a chat. */
static void the_list_of_models_refuses_a_wrong_key_in_either_header(void)
{
    static const char *const flags[] = {"--api-key", "sesame", "--control-plane-api-keys",
                                        "1:ann:admin:sk-ann", NULL};
    static const char *const paths[] = {"/v1/models", "/v1/models/mock-model"};
    static const struct {
        const char *header;
        int status;
    } keys[] = {
        {"Authorization: Bearer wrong\r\n", 401},  {"x-api-key: wrong\r\n", 401},
        {"Authorization: Bearer sesame\r\n", 200}, {"x-api-key: sesame\r\n", 200},
        {"Authorization: Bearer sk-ann\r\n", 200}, {NULL, 401},
    };
    struct gv_world_node *node = gv_world_start_with(&world, 1, sglang, flags);
    for (size_t i = 0; i < 2 * (sizeof keys / sizeof keys[0]); i++) {
        CU_ASSERT_EQUAL(gv_talk_status(node->port, "GET", paths[i % 2], keys[i / 2].header, NULL),
                        keys[i / 2].status);
    }
    gv_world_end(&world);
}

GV_SUITE("integration/paths", GV_CASE(every_path_of_an_engine_is_answered_by_it),
         GV_CASE(every_path_in_the_table_above_is_in_the_manual),
         GV_CASE(a_path_that_nobody_knows_is_the_engines_to_judge),
         GV_CASE(only_known_paths_pass_if_that_is_configured),
         GV_CASE(administration_of_engines_is_refused_however_it_is_written),
         GV_CASE(an_opened_path_reaches_all_workers_and_needs_an_operators_key),
         GV_CASE(the_routers_own_paths_are_not_forwarded_in_another_spelling),
         GV_CASE(a_key_may_come_as_x_api_key), GV_CASE(a_dialog_finds_its_worker_in_every_api),
         GV_CASE(a_request_without_a_model_is_answered_where_models_differ),
         GV_CASE(one_worker_of_a_pair_answers_what_needs_no_pair),
         GV_CASE(adapters_are_loaded_and_unloaded_at_all_workers),
         GV_CASE(what_all_workers_answer_alike_is_in_the_answer),
         GV_CASE(an_emptied_cache_is_forgotten),
         GV_CASE(the_list_of_models_refuses_a_wrong_key_in_either_header))
