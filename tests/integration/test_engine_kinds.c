/*
 * test_engine_kinds.c - engines of each kind, played by fakes that answer as the real ones do: what
 * is asked of them, what is never asked, and API keys that the router lacks.
 */
#include "support/harness.h"
#include "support/log_capture.h"

/* What an engine answers to a GET of a path; other paths get 404. */
struct answer {
    const char *path; /* NULL ends the list */
    int status;       /* without the key; 200 with it */
    const char *body;
};

static const struct answer *_Atomic script;
static const char *engine_key; /* "": none is wanted */
static atomic_int asked_count; /* requests for `counted_path` */
static const char *counted_path;

static void play(const struct answer *answers, const char *key, const char *counted)
{
    script = answers;
    engine_key = key;
    counted_path = counted;
}

static bool reply_by_script(struct gv_fake *fake, int fd)
{
    char begin[80];
    snprintf(begin, sizeof begin, "GET %s ", counted_path);
    atomic_fetch_add(&asked_count, gv_fake_was_sent(fake, begin) ? 1 : 0);
    snprintf(begin, sizeof begin, "Bearer %s\r\n", engine_key);
    bool has_key = gv_fake_was_sent(fake, begin);
    if (gv_fake_was_sent(fake, "POST ")) {
        gv_fake_answer(fd, engine_key[0] == '\0' || has_key ? 200 : 401, "{}");
        return true;
    }
    for (const struct answer *at = script; at->path != NULL; at++) {
        snprintf(begin, sizeof begin, "GET %s ", at->path);
        if (gv_fake_was_sent(fake, begin)) {
            int status = has_key ? 200 : at->status;
            gv_fake_answer(fd, status, status == 200 ? at->body : "{\"error\":\"no\"}");
            return true;
        }
    }
    gv_fake_answer(fd, 404, "{}");
    return true;
}

static char first_model[GV_WORKER_MODEL_MAX]; /* of the worker that was read last; "" none */

static void read_worker(struct gv_worker *worker)
{
    const struct gv_registry_view *view = gv_registry_acquire(rig.registry);
    *worker = view->workers[0];
    snprintf(first_model, sizeof first_model, "%s",
             worker->model_count > 0 ? worker->models[0] : "");
    gv_registry_release(rig.registry, view);
}

/* Probe one fake engine until its worker is in `state`; `*worker` is what the registry then has.
 * `client_key`: the router's --api-key, or NULL. */
static void start(char *client_key, enum gv_worker_state state, struct gv_worker *worker)
{
    static char *keys[1];
    atomic_store(&asked_count, 0);
    gv_rig_init(&rig);
    keys[0] = client_key;
    rig.config.api_keys = (struct gv_config_list){keys, client_key != NULL ? 1 : 0};
    rig.config.load_monitor_interval_ms = 50;
    rig.config.health_interval_ms = 900000;
    struct gv_fake *fake =
        gv_rig_add_fake_as(&rig, reply_by_script, GV_POOL_REGULAR, GV_WORKER_PENDING);
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    GV_AWAIT(gv_rig_has_state(&rig, fake->url, state));
    read_worker(worker);
}

static int chat(const char *model)
{
    char body[200];
    snprintf(body, sizeof body,
             "{\"model\":\"%s\",\"messages\":[{\"role\":\"user\",\"content\":\"hello\"}]}", model);
    return gv_talk_status(rig.port, "POST", CHAT, NULL, body);
}

/* ---- llama.cpp ---- */

#define LLAMA_MODELS                                                                               \
    "{\"object\":\"list\",\"data\":[{\"id\":\"tiny.gguf\",\"owned_by\":\"llamacpp\"}]}"
#define LLAMA_PROPS "{\"default_generation_settings\":{\"n_ctx\":1024},\"total_slots\":4}"
#define LLAMA_SLOTS "[{\"id\":0,\"is_processing\":true},{\"id\":1,\"is_processing\":false}]"

static bool has_load(void)
{
    struct gv_load_report report;
    return gv_load_heard(rig.load, 0, &report) && report.running == 1;
}

static void llamacpp_has_slots_and_gets_only_requests_for_its_model(void)
{
    static const struct answer answers[] = {
        {"/health", 200, "{}"}, {"/v1/models", 200, LLAMA_MODELS}, {"/props", 200, LLAMA_PROPS},
        {"/metrics", 501, ""},  {"/slots", 200, LLAMA_SLOTS},      {NULL, 0, NULL}};
    struct gv_worker worker;
    play(answers, "", "/server_info");
    start(NULL, GV_WORKER_READY, &worker);
    CU_ASSERT_STRING_EQUAL(worker.runtime, "llamacpp");
    CU_ASSERT_STRING_EQUAL(first_model, "tiny.gguf");
    CU_ASSERT_EQUAL(worker.capacity_tokens, 4096);
    CU_ASSERT_EQUAL(atomic_load(&asked_count), 0);
    GV_AWAIT(has_load());
    CU_ASSERT_EQUAL(chat("tiny.gguf"), 200);
    CU_ASSERT_EQUAL(chat("gpt-4"), 404);
    gv_rig_stop(&rig);
}

/* Its list of models is open to all, so only another path tells that a key is wanted. */
static void llamacpp_that_wants_an_unknown_key_is_refused(void)
{
    static char wrong[] = "wrong";
    static const struct answer answers[] = {{"/health", 200, "{}"},
                                            {"/v1/models", 200, LLAMA_MODELS},
                                            {"/props", 401, LLAMA_PROPS},
                                            {NULL, 0, NULL}};
    struct gv_worker worker;
    play(answers, "secret", "");
    start(wrong, GV_WORKER_REFUSED, &worker);
    GV_ASSERT_CONTAINS(worker.reason, "--worker-api-key");
    gv_rig_stop(&rig);
}

/* ---- TensorRT-LLM ---- */

/* Its /metrics hands each statistic out once, so whoever asks takes them from another monitor. */
static void metrics_of_tensorrt_llm_are_never_asked_for(void)
{
    static const struct answer answers[] = {
        {"/health", 200, "{}"},
        {"/v1/models", 200, "{\"data\":[{\"id\":\"m\",\"owned_by\":\"tensorrt_llm\"}]}"},
        {"/version", 200, "{\"version\":\"1.2\"}"},
        {"/metrics", 200, "[]"},
        {NULL, 0, NULL}};
    struct gv_worker worker;
    play(answers, "", "/metrics");
    start(NULL, GV_WORKER_READY, &worker);
    CU_ASSERT_STRING_EQUAL(worker.runtime, "trtllm");
    CU_ASSERT_EQUAL(chat("m"), 200);
    CU_ASSERT_EQUAL(atomic_load(&asked_count), 0);
    gv_rig_stop(&rig);
}

static bool is_tensorrt_llm(void)
{
    struct gv_worker worker;
    read_worker(&worker);
    return strcmp(worker.runtime, "trtllm") == 0;
}

/* Without its list of models, /version makes it look like vLLM. */
static void owner_of_the_models_corrects_a_kind_that_was_guessed(void)
{
    static const struct answer answers[] = {
        {"/v1/models", 200, "{\"data\":[{\"id\":\"m\",\"owned_by\":\"tensorrt_llm\"}]}"},
        {"/health", 200, "{}"},
        {"/version", 200, "{\"version\":\"1.2\"}"},
        {NULL, 0, NULL}};
    struct gv_worker worker;
    play(answers + 1, "", "");
    gv_rig_init(&rig);
    struct gv_fake *fake =
        gv_rig_add_fake_as(&rig, reply_by_script, GV_POOL_REGULAR, GV_WORKER_PENDING);
    rig.config.health_interval_ms = 100;
    rig.config.health_timeout_ms = GV_PROCESS_DEADLINE_MS;
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    GV_AWAIT(gv_rig_has_state(&rig, fake->url, GV_WORKER_READY));
    read_worker(&worker);
    CU_ASSERT_STRING_EQUAL(worker.runtime, "vllm");
    script = answers;
    GV_AWAIT(is_tensorrt_llm());
    gv_rig_stop(&rig);
}

/* ---- SGLang ---- */

/* New versions log a warning each time that an old path is asked. */
static void old_paths_of_sglang_are_asked_only_if_the_new_ones_are_missing(void)
{
    static const struct answer recent[] = {
        {"/health", 200, "{}"},
        {"/v1/models", 200, "{\"data\":[{\"id\":\"m\",\"owned_by\":\"sglang\"}]}"},
        {"/server_info", 200, "{\"tp_size\":1,\"max_total_num_tokens\":70}"},
        {"/get_server_info", 200, "{\"tp_size\":1,\"max_total_num_tokens\":70}"},
        {NULL, 0, NULL}};
    static const struct answer old[] = {
        {"/health", 200, "{}"},
        {"/v1/models", 200, "{\"data\":[{\"id\":\"m\",\"owned_by\":\"sglang\"}]}"},
        {"/get_server_info", 200, "{\"tp_size\":1,\"max_total_num_tokens\":70}"},
        {NULL, 0, NULL}};
    for (int i = 0; i < 2; i++) {
        struct gv_worker worker;
        play(i == 0 ? recent : old, "", "/get_server_info");
        start(NULL, GV_WORKER_READY, &worker);
        CU_ASSERT_EQUAL(worker.capacity_tokens, 70);
        CU_ASSERT_EQUAL(atomic_load(&asked_count) > 0, i == 1);
        gv_rig_stop(&rig);
    }
}

/* It is asked only of an engine that lists no models. */
static void old_path_for_the_model_is_asked_only_if_the_new_one_is_missing(void)
{
    static const struct answer answers[] = {{"/model_info", 200, "{\"model_path\":\"m\"}"},
                                            {"/get_model_info", 200, "{\"model_path\":\"m\"}"},
                                            {"/health", 200, "{}"},
                                            {NULL, 0, NULL}};
    for (int i = 0; i < 2; i++) {
        struct gv_worker worker;
        play(answers + i, "", "/get_model_info");
        start(NULL, GV_WORKER_READY, &worker);
        CU_ASSERT_STRING_EQUAL(first_model, "m");
        CU_ASSERT_EQUAL(atomic_load(&asked_count) > 0, i == 1);
        gv_rig_stop(&rig);
    }
}

/* ---- models that come and go ---- */

/* The health checks would notice the adapter after a quarter of an hour. */
static void request_for_an_unknown_model_makes_the_router_ask_for_the_models(void)
{
    static const struct answer before[] = {
        {"/health", 200, "{}"},
        {"/v1/models", 200, "{\"data\":[{\"id\":\"m\",\"owned_by\":\"vllm\"}]}"},
        {NULL, 0, NULL}};
    static const struct answer after[] = {
        {"/v1/models", 200,
         "{\"data\":[{\"id\":\"m\",\"owned_by\":\"vllm\"},{\"id\":\"adapter\"}]}"},
        {NULL, 0, NULL}};
    struct gv_worker worker;
    play(before, "", "/v1/models");
    start(NULL, GV_WORKER_READY, &worker);
    CU_ASSERT_EQUAL(chat("adapter"), 404);
    script = after;
    GV_AWAIT_THAT(chat("adapter"), ==, 200);
    CU_ASSERT_EQUAL(chat("m"), 200);
    uint64_t since_us = gv_clock_us();
    int count = atomic_load(&asked_count);
    for (int i = 0; i < 200; i++) {
        CU_ASSERT_EQUAL(chat("nobody has this"), 404);
    }
    uint64_t seconds = (gv_clock_us() - since_us) / 1000000;
    GV_ASSERT_THAT(atomic_load(&asked_count) - count, <=, (int)seconds + 1);
    gv_rig_stop(&rig);
}

static void models_beyond_the_limit_are_counted_in_the_log(void)
{
    static char list[(GV_WORKER_MODELS_MAX + 1) * 20];
    static const struct answer answers[] = {
        {"/health", 200, "{}"}, {"/v1/models", 200, list}, {NULL, 0, NULL}};
    for (unsigned beyond = 0; beyond <= 1; beyond++) {
        struct gv_worker worker;
        char *at = stpcpy(list, "{\"data\":[");
        for (unsigned i = 0; i < GV_WORKER_MODELS_MAX + beyond; i++) {
            at += snprintf(at, 20, "{\"id\":\"a%u\"},", i);
        }
        (void)stpcpy(at - 1, "]}");
        play(answers, "", "");
        gv_capture_open();
        start(NULL, GV_WORKER_READY, &worker);
        CU_ASSERT_EQUAL(worker.model_count, GV_WORKER_MODELS_MAX);
        gv_rig_stop(&rig);
        CU_ASSERT_EQUAL(gv_capture_lines("worker.models_ignored", "", ""), (int)beyond);
        CU_ASSERT_EQUAL(gv_capture_lines(" count=1 ", "max_models=1024", ""), (int)beyond);
        gv_capture_close();
    }
}

/* ---- API keys ---- */

static const struct answer guarded[] = {
    {"/health", 200, "{}"},
    {"/v1/models", 401, "{\"data\":[{\"id\":\"m\",\"owned_by\":\"sglang\"}]}"},
    {"/server_info", 401, "{\"tp_size\":1,\"max_total_num_tokens\":70}"},
    {NULL, 0, NULL}};

/* A router without keys cannot know whether its clients bring the engine's key. */
static void engine_that_wants_an_unknown_key_has_a_reason_that_names_the_flag(void)
{
    static char wrong[] = "wrong";
    static const struct {
        char *client_key;
        enum gv_worker_state state;
    } rows[] = {{wrong, GV_WORKER_REFUSED}, {NULL, GV_WORKER_READY}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_worker worker;
        play(guarded, "secret", "");
        start(rows[i].client_key, rows[i].state, &worker);
        GV_ASSERT_CONTAINS(worker.reason, "--worker-api-key");
        CU_ASSERT_EQUAL(worker.model_count, 0);
        gv_rig_stop(&rig);
    }
}

/* Its models are unknown, so it would attract the requests of a model that another worker has. */
static void engine_that_wants_an_unknown_key_is_refused_beside_one_that_lists_its_models(void)
{
    struct gv_worker other;
    play(guarded, "secret", "");
    gv_rig_init(&rig);
    rig.config.health_interval_ms = 100;
    gv_worker_blank(&other);
    static const char *const models[] = {"m"};
    other.models = models;
    other.model_count = 1;
    snprintf(other.url, sizeof other.url, "http://zz.invalid:1");
    other.state = GV_WORKER_DRAINING;
    struct gv_fake *fake =
        gv_rig_add_fake_as(&rig, reply_by_script, GV_POOL_REGULAR, GV_WORKER_PENDING);
    CU_ASSERT_EQUAL_FATAL(gv_registry_put(rig.registry, &other), GV_OK);
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    GV_AWAIT(gv_rig_has_state(&rig, fake->url, GV_WORKER_REFUSED));
    gv_rig_stop(&rig);
}

/* The node passes on no key that it checks, so its health checks use none either. */
static void engine_that_takes_only_a_key_of_the_clients_is_refused(void)
{
    static char key[] = "secret";
    struct gv_worker worker;
    play(guarded, "secret", "");
    start(key, GV_WORKER_REFUSED, &worker);
    GV_ASSERT_CONTAINS(worker.reason, "gets none of a client: set --worker-api-key");
    gv_rig_stop(&rig);
}

/* Clients may bring a key that the router does not know. Then --model says what the worker serves,
 * if it is one of --worker-urls. */
static void engine_with_an_unknown_key_is_ready_if_its_model_is_given(void)
{
    struct gv_worker worker;
    static char model[] = "m";
    play(guarded, "secret", "");
    gv_rig_init(&rig);
    rig.config.model = model;
    struct gv_fake *fake = gv_fake_start(reply_by_script);
    gv_worker_blank(&worker);
    worker.source = GV_SOURCE_FLAG;
    snprintf(worker.url, sizeof worker.url, "%s", fake->url);
    CU_ASSERT_EQUAL_FATAL(gv_registry_put(rig.registry, &worker), GV_OK);
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    GV_AWAIT(gv_rig_has_state(&rig, fake->url, GV_WORKER_READY));
    read_worker(&worker);
    CU_ASSERT_STRING_EQUAL(first_model, "m");
    gv_rig_stop(&rig);
}

static bool reply_open(struct gv_fake *fake, int fd)
{
    (void)fake;
    gv_fake_answer(fd, 200, "{\"data\":[{\"id\":\"m\",\"owned_by\":\"vllm\"}]}");
    return true;
}

static bool has_counts(uint32_t ready, uint32_t refused)
{
    const struct gv_registry_view *view = gv_registry_acquire(rig.registry);
    uint32_t counts[GV_WORKER_STATE_COUNT] = {0};
    for (uint32_t i = 0; i < view->count; i++) {
        counts[view->workers[i].state] += 1;
    }
    gv_registry_release(rig.registry, view);
    return counts[GV_WORKER_READY] == ready && counts[GV_WORKER_REFUSED] == refused;
}

/* Its next regular health check is a quarter of an hour away. */
static void engine_that_wants_an_unknown_key_is_refused_when_another_lists_its_models_later(void)
{
    struct gv_worker worker;
    play(guarded, "secret", "");
    start(NULL, GV_WORKER_READY, &worker);
    gv_rig_add_fake_as(&rig, reply_open, GV_POOL_REGULAR, GV_WORKER_PENDING);
    GV_AWAIT(has_counts(1, 1));
    CU_ASSERT_EQUAL(chat("m"), 200);
    gv_rig_stop(&rig);
}

static bool reply_as_guarded_llamacpp(struct gv_fake *fake, int fd)
{
    bool is_open =
        gv_fake_was_sent(fake, "GET /health ") || gv_fake_was_sent(fake, "GET /v1/models ");
    gv_fake_answer(fd, is_open ? 200 : 401, LLAMA_MODELS);
    return true;
}

/* They list their models without the key, which clients may bring. */
static void engines_that_all_list_their_models_and_want_a_key_are_ready(void)
{
    gv_rig_init(&rig);
    gv_rig_probe(&rig);
    gv_rig_start(&rig);
    for (uint32_t i = 0; i < 2; i++) {
        gv_rig_add_fake_as(&rig, reply_as_guarded_llamacpp, GV_POOL_REGULAR, GV_WORKER_PENDING);
        GV_AWAIT(has_counts(i + 1, 0));
    }
    gv_rig_stop(&rig);
}

GV_SUITE("integration/engine_kinds",
         GV_CASE(llamacpp_has_slots_and_gets_only_requests_for_its_model),
         GV_CASE(llamacpp_that_wants_an_unknown_key_is_refused),
         GV_CASE(metrics_of_tensorrt_llm_are_never_asked_for),
         GV_CASE(owner_of_the_models_corrects_a_kind_that_was_guessed),
         GV_CASE(old_paths_of_sglang_are_asked_only_if_the_new_ones_are_missing),
         GV_CASE(old_path_for_the_model_is_asked_only_if_the_new_one_is_missing),
         GV_CASE(request_for_an_unknown_model_makes_the_router_ask_for_the_models),
         GV_CASE(models_beyond_the_limit_are_counted_in_the_log),
         GV_CASE(engine_that_wants_an_unknown_key_has_a_reason_that_names_the_flag),
         GV_CASE(engine_that_wants_an_unknown_key_is_refused_beside_one_that_lists_its_models),
         GV_CASE(engine_that_takes_only_a_key_of_the_clients_is_refused),
         GV_CASE(engine_with_an_unknown_key_is_ready_if_its_model_is_given),
         GV_CASE(engine_that_wants_an_unknown_key_is_refused_when_another_lists_its_models_later),
         GV_CASE(engines_that_all_list_their_models_and_want_a_key_are_ready))
