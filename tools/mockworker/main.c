/*
 * mockworker - simulates inference engines, for tests, demos and benchmarks.
 *
 * It has the APIs of SGLang, vLLM and OpenAI-style engines, streams answers with their timing
 * (scheduler.h), has a prefix cache and reports cached tokens, and fails on request (control.c).
 * One process can be many engines, each on its own port. When all ports are open it prints one line
 * to stdout: "mockworker: ready on 127.0.0.1:9001 127.0.0.1:9002".
 *
 * `mockworker instant` and `mockworker words` follow a script instead (script/script.h).
 */
#include "mock.h"
#include "script/script.h"
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

static const char help[] =
    "mockworker - an inference engine without the inference\n"
    "\n"
    "  --host ADDR              address to listen on (127.0.0.1)\n"
    "  --port N                 port of the first engine; 0: the kernel chooses (9000)\n"
    "  --count N                engines, on ports N, N+1, ... (1)\n"
    "  --model A[,B...]         served model; further ones are listed as well (mock-model)\n"
    "  --strict-model           answer 404 to other models\n"
    "  --block-tokens N         tokens per cached block (16)\n"
    "  --bytes-per-token N      bytes of prompt that are a token (4)\n"
    "  --capacity-tokens N      tokens the prefix cache holds at most; 0: no cache (524288)\n"
    "  --kv-tokens N            KV memory, for running requests and what is cached; without it "
    "the\n"
    "                           request that came last is preempted (as --capacity-tokens; 0: no\n"
    "                           limit)\n"
    "  --told-tokens N          tokens it says that its KV memory holds (as many as it does)\n"
    "  --host-tokens N          tokens that it keeps in the host's memory, as a second tier (0)\n"
    "  --load-tps N             tokens a second that it loads from there; 0: at once (50000)\n"
    "  --max-running N          requests that run at once, per rank; others wait (256)\n"
    "  --decode-ms X            an iteration takes so long: one token for each of them (6.5)\n"
    "  --per-running-ms X       and so much longer for each request in it (0.75)\n"
    "  --prefill-tps N          and as long as N prompt tokens a second take; 0: none (5000)\n"
    "  --batch-tokens N         tokens of one iteration, so of a prompt at once (2048)\n"
    "  --prefill-first          no request decodes while a prompt can be computed, as in SGLang\n"
    "  --speed X                run X times as fast; 0: nothing takes time (1)\n"
    "  --output-tokens N        tokens made when the request does not say (8)\n"
    "  --output-tokens-max N    tokens made at most (4096)\n"
    "  --role R                 regular, prefill or decode (regular)\n"
    "  --bootstrap-port N       prefill: port of the first engine's rooms; 0: the kernel chooses "
    "(8998)\n"
    "  --kv-events N            publish KV cache events on port N and replay them on N+1, the "
    "next\n"
    "                           engine on N+2 ...; 0: the kernel chooses (none are published)\n"
    "  --pd-timeout-ms N        how long a leg waits for its other leg (5000)\n"
    "  --pd-protocol P          sglang (rooms) or vllm (kv_transfer_params) (sglang)\n"
    "  --kind K                 whose API it has: sglang, vllm, trtllm, llamacpp or openai\n"
    "                           (sglang)\n"
    "  --dp-size N              data-parallel ranks it says it has (1)\n"
    "  --worker-api-key KEY     demand \"Authorization: Bearer KEY\"\n"
    "  --tls-cert FILE          speak HTTPS with this certificate (PEM), read again on SIGHUP\n"
    "  --tls-key FILE           its key\n"
    "  --tls-client-ca FILE     demand certificates that this authority vouches for\n"
    "  --help\n"
    "\n"
    "Control: POST /_mock/fault, /_mock/reset, /_mock/restart; GET /_mock/stats. Add ?port=N to\n"
    "reach another engine of the same process.\n";

enum option_name {
    OPT_HOST = 1,
    OPT_PORT,
    OPT_COUNT,
    OPT_MODEL,
    OPT_STRICT_MODEL,
    OPT_BLOCK_TOKENS,
    OPT_CAPACITY_TOKENS,
    OPT_REPORTED_TOKENS,
    OPT_HOST_TOKENS,
    OPT_LOAD_TPS,
    OPT_PREFILL_TPS,
    OPT_DECODE_MS,
    OPT_SPEED,
    OPT_OUTPUT_TOKENS,
    OPT_OUTPUT_TOKENS_MAX,
    OPT_MAX_RUNNING,
    OPT_KV_TOKENS,
    OPT_PER_RUNNING_MS,
    OPT_BATCH_TOKENS,
    OPT_PREFILL_FIRST,
    OPT_ROLE,
    OPT_BOOTSTRAP_PORT,
    OPT_PD_TIMEOUT_MS,
    OPT_PD_PROTOCOL,
    OPT_WORKER_API_KEY,
    OPT_KIND,
    OPT_DP_SIZE,
    OPT_TLS_CERT,
    OPT_TLS_KEY,
    OPT_TLS_CLIENT_CA,
    OPT_BYTES_PER_TOKEN,
    OPT_KV_EVENTS,
    OPT_HELP
};

static const struct option long_options[] = {
    {"host", required_argument, NULL, OPT_HOST},
    {"port", required_argument, NULL, OPT_PORT},
    {"count", required_argument, NULL, OPT_COUNT},
    {"model", required_argument, NULL, OPT_MODEL},
    {"strict-model", no_argument, NULL, OPT_STRICT_MODEL},
    {"block-tokens", required_argument, NULL, OPT_BLOCK_TOKENS},
    {"capacity-tokens", required_argument, NULL, OPT_CAPACITY_TOKENS},
    {"host-tokens", required_argument, NULL, OPT_HOST_TOKENS},
    {"load-tps", required_argument, NULL, OPT_LOAD_TPS},
    {"told-tokens", required_argument, NULL, OPT_REPORTED_TOKENS},
    {"prefill-tps", required_argument, NULL, OPT_PREFILL_TPS},
    {"decode-ms", required_argument, NULL, OPT_DECODE_MS},
    {"speed", required_argument, NULL, OPT_SPEED},
    {"output-tokens", required_argument, NULL, OPT_OUTPUT_TOKENS},
    {"output-tokens-max", required_argument, NULL, OPT_OUTPUT_TOKENS_MAX},
    {"max-running", required_argument, NULL, OPT_MAX_RUNNING},
    {"kv-tokens", required_argument, NULL, OPT_KV_TOKENS},
    {"per-running-ms", required_argument, NULL, OPT_PER_RUNNING_MS},
    {"batch-tokens", required_argument, NULL, OPT_BATCH_TOKENS},
    {"prefill-first", no_argument, NULL, OPT_PREFILL_FIRST},
    {"role", required_argument, NULL, OPT_ROLE},
    {"bootstrap-port", required_argument, NULL, OPT_BOOTSTRAP_PORT},
    {"pd-timeout-ms", required_argument, NULL, OPT_PD_TIMEOUT_MS},
    {"pd-protocol", required_argument, NULL, OPT_PD_PROTOCOL},
    {"worker-api-key", required_argument, NULL, OPT_WORKER_API_KEY},
    {"kind", required_argument, NULL, OPT_KIND},
    {"dp-size", required_argument, NULL, OPT_DP_SIZE},
    {"tls-cert", required_argument, NULL, OPT_TLS_CERT},
    {"tls-key", required_argument, NULL, OPT_TLS_KEY},
    {"tls-client-ca", required_argument, NULL, OPT_TLS_CLIENT_CA},
    {"bytes-per-token", required_argument, NULL, OPT_BYTES_PER_TOKEN},
    {"kv-events", required_argument, NULL, OPT_KV_EVENTS},
    {"help", no_argument, NULL, OPT_HELP},
    {NULL, 0, NULL, 0},
};

/* Timing options as given. set_batch() converts them to limits of the scheduler. */
struct timing {
    double prefill_tps;
    double load_tps;
    double decode_ms;
    double per_running_ms;
    double speed;
};

static GV_NORETURN void bad(const char *what, const char *text)
{
    (void)fprintf(stderr, "mockworker: %s: '%s' (try --help)\n", what, text);
    exit(2);
}

static uint64_t number(const char *text, uint64_t min, uint64_t max, const char *what)
{
    uint64_t value = 0;
    if (!gv_slice_to_u64(gv_slice_text(text), &value) || value < min || value > max) {
        bad(what, text);
    }
    return value;
}

static double real(const char *text, const char *what)
{
    char *end = NULL;
    double value = strtod(text, &end);
    if (end == text || *end != '\0' || !(value >= 0) || value > 1e12) {
        bad(what, text);
    }
    return value;
}

static enum mock_role role_of(const char *text)
{
    if (strcmp(text, "regular") == 0) {
        return MOCK_REGULAR;
    }
    if (strcmp(text, "prefill") == 0) {
        return MOCK_PREFILL;
    }
    if (strcmp(text, "decode") == 0) {
        return MOCK_DECODE;
    }
    bad("--role is regular, prefill or decode", text);
}

static enum mock_kind kind_of(const char *text)
{
    static const char *const names[] = {"sglang", "vllm", "openai", "trtllm", "llamacpp"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(text, names[i]) == 0) {
            return (enum mock_kind)i;
        }
    }
    bad("--kind is sglang, vllm, openai, trtllm or llamacpp", text);
}

/* Cuts the argument in place: argv lives as long as the program. */
static void read_models(struct mock_options *options, char *text)
{
    options->model_count = 0;
    char *rest = NULL;
    for (char *at = strtok_r(text, ",", &rest); at != NULL; at = strtok_r(NULL, ",", &rest)) {
        if (options->model_count == MOCK_MODELS_MAX) {
            bad("too many models", at);
        }
        options->models[options->model_count++] = at;
    }
    if (options->model_count == 0) {
        bad("--model needs a name", text);
    }
}

static void read_port_option(struct mock_options *options, int name)
{
    if (name == OPT_PORT) {
        options->port = (uint16_t)number(optarg, 0, UINT16_MAX, "--port");
    } else {
        options->bootstrap_port = (uint16_t)number(optarg, 0, UINT16_MAX, "--bootstrap-port");
    }
}

static void read_batch_option(struct mock_options *options, struct timing *timing, int name)
{
    switch (name) {
    case OPT_PREFILL_TPS:
        timing->prefill_tps = real(optarg, "--prefill-tps");
        break;
    case OPT_LOAD_TPS:
        timing->load_tps = real(optarg, "--load-tps");
        break;
    case OPT_DECODE_MS:
        timing->decode_ms = real(optarg, "--decode-ms");
        break;
    case OPT_PER_RUNNING_MS:
        timing->per_running_ms = real(optarg, "--per-running-ms");
        break;
    case OPT_SPEED:
        timing->speed = real(optarg, "--speed");
        break;
    case OPT_MAX_RUNNING:
        options->max_running = (uint32_t)number(optarg, 1, 1U << 20, "--max-running");
        break;
    case OPT_KV_TOKENS:
        options->kv_tokens = number(optarg, 0, 1ULL << 40, "--kv-tokens");
        break;
    case OPT_BATCH_TOKENS:
        options->engine.batch.max_batched_tokens =
            (uint32_t)number(optarg, 1, 1U << 30, "--batch-tokens");
        break;
    case OPT_PREFILL_FIRST:
        options->engine.batch.prefill_first = true;
        break;
    default: /* getopt_long() has printed what is wrong */
        exit(2);
    }
}

static void read_engine_option(struct mock_options *options, struct timing *timing, int name)
{
    switch (name) {
    case OPT_BLOCK_TOKENS:
        options->engine.block_tokens = (uint32_t)number(optarg, 1, 1U << 20, "--block-tokens");
        break;
    case OPT_CAPACITY_TOKENS:
        options->engine.batch.cache_tokens = number(optarg, 0, 1ULL << 40, "--capacity-tokens");
        break;
    case OPT_KV_EVENTS:
        options->has_kv_events = true;
        options->kv_events_port = (uint16_t)number(optarg, 0, UINT16_MAX - 1, "--kv-events");
        break;
    case OPT_HOST_TOKENS:
        options->engine.host_tokens = number(optarg, 0, 1ULL << 40, "--host-tokens");
        break;
    case OPT_REPORTED_TOKENS:
        options->reported_tokens = number(optarg, 1, 1ULL << 40, "--told-tokens");
        break;
    case OPT_OUTPUT_TOKENS:
        options->output_tokens = (uint32_t)number(optarg, 1, 1U << 20, "--output-tokens");
        break;
    case OPT_OUTPUT_TOKENS_MAX:
        options->output_tokens_max = (uint32_t)number(optarg, 1, 1U << 20, "--output-tokens-max");
        break;
    case OPT_KIND:
        options->kind = kind_of(optarg);
        break;
    case OPT_BYTES_PER_TOKEN:
        options->engine.bytes_per_token = (uint32_t)number(optarg, 1, 1024, "--bytes-per-token");
        break;
    case OPT_DP_SIZE:
        options->dp_size = (uint32_t)number(optarg, 1, MOCK_RANKS_MAX, "--dp-size");
        break;
    default:
        read_batch_option(options, timing, name);
    }
}

static void read_options(struct mock_options *options, struct timing *timing, int argc, char **argv)
{
    int name;
    while ((name = getopt_long(argc, argv, "", long_options, NULL)) != -1) {
        switch (name) {
        case OPT_HELP:
            (void)fputs(help, stdout);
            exit(0);
        case OPT_HOST:
            options->host = optarg;
            break;
        case OPT_PORT:
        case OPT_BOOTSTRAP_PORT:
            read_port_option(options, name);
            break;
        case OPT_COUNT:
            options->worker_count = (uint32_t)number(optarg, 1, MOCK_WORKERS_MAX, "--count");
            break;
        case OPT_MODEL:
            read_models(options, optarg);
            break;
        case OPT_STRICT_MODEL:
            options->strict_model = true;
            break;
        case OPT_ROLE:
            options->role = role_of(optarg);
            break;
        case OPT_PD_TIMEOUT_MS:
            options->pd_timeout_ms = number(optarg, 1, 3600000, "--pd-timeout-ms");
            break;
        case OPT_PD_PROTOCOL:
            options->vllm = strcmp(optarg, "vllm") == 0;
            if (!options->vllm && strcmp(optarg, "sglang") != 0) {
                bad("--pd-protocol is sglang or vllm", optarg);
            }
            break;
        case OPT_WORKER_API_KEY:
            options->api_key = optarg;
            break;
        case OPT_TLS_CERT:
            options->tls_cert = optarg;
            break;
        case OPT_TLS_KEY:
            options->tls_key = optarg;
            break;
        case OPT_TLS_CLIENT_CA:
            options->tls_client_ca = optarg;
            break;
        default:
            read_engine_option(options, timing, name);
        }
    }
    if (optind < argc) {
        bad("no arguments are taken", argv[optind]);
    }
}

/* The limits of the scheduler, from all options together. */
static void set_batch(struct mock_options *options, const struct timing *timing)
{
    struct sched_limits *batch = &options->engine.batch;
    if (timing->speed > 0 && timing->prefill_tps > 0) {
        batch->prefill_us_per_token = 1e6 / timing->prefill_tps / timing->speed;
    }
    if (timing->speed > 0 && timing->load_tps > 0) {
        batch->load_us_per_token = 1e6 / timing->load_tps / timing->speed;
    }
    if (timing->speed > 0) {
        batch->step_us = timing->decode_ms * 1000 / timing->speed;
        batch->per_running_us = timing->per_running_ms * 1000 / timing->speed;
    }
    if (options->kv_tokens == UINT64_MAX) { /* not given */
        options->kv_tokens = batch->cache_tokens;
    }
    batch->memory_tokens = options->kv_tokens == 0 ? UINT64_MAX / 2 : options->kv_tokens;
    batch->max_running = options->max_running * options->dp_size;
}

static struct mock_options options_of(int argc, char **argv)
{
    struct mock_options options = {
        .host = "127.0.0.1",
        .port = 9000,
        .worker_count = 1,
        .models = {"mock-model"},
        .model_count = 1,
        .engine = {.block_tokens = 16,
                   .batch = {.max_batched_tokens = 2048, .cache_tokens = 524288}},
        .kv_tokens = UINT64_MAX,
        .output_tokens = 8,
        .output_tokens_max = 4096,
        .max_running = 256,
        .dp_size = 1,
        .bootstrap_port = 8998,
        .pd_timeout_ms = 5000,
    };
    /* Measured on vLLM 0.32.0 with a Llama of 4 layers and hidden size 256 on one CPU thread: 6.5
     * ms a step and 0.75 ms for each running request, 0.2 ms for a prompt token (up to a length of
     * about 1,000 tokens; attention makes it 0.38 ms at 4,096 and 0.64 ms at 8,000), and 2,048
     * tokens in a step. A model twice as wide and deep: 16 ms and 2.3 ms. */
    struct timing timing = {.prefill_tps = 5000,
                            .load_tps = 50000,
                            .decode_ms = 6.5,
                            .per_running_ms = 0.75,
                            .speed = 1};
    read_options(&options, &timing, argc, argv);
    set_batch(&options, &timing);
    if ((options.port != 0 && options.port + options.worker_count - 1 > UINT16_MAX) ||
        (options.bootstrap_port != 0 &&
         options.bootstrap_port + options.worker_count - 1 > UINT16_MAX)) {
        bad("ports would run past 65535 with --count", "");
    }
    if ((options.tls_cert == NULL) != (options.tls_key == NULL) ||
        (options.tls_client_ca != NULL && options.tls_cert == NULL)) {
        bad("--tls-cert and --tls-key go together", "");
    }
    return options;
}

static void on_stop(void *owner, int signum)
{
    (void)signum;
    struct mock *mock = owner;
    gv_loop_stop(mock->loop);
}

static void on_hangup(void *owner, int signum)
{
    (void)signum;
    struct mock *mock = owner;
    gv_tls_reload(mock->tls, true);
}

static enum gv_err open_tls(struct mock *mock)
{
    const struct mock_options *given = &mock->options;
    if (given->tls_cert == NULL) {
        return GV_OK;
    }
    char error[GV_TLS_TROUBLE_BYTES];
    struct gv_tls_options options = {
        .name = "clients",
        .side = GV_TLS_ACCEPTING,
        .cert_path = given->tls_cert,
        .key_path = given->tls_key,
        .ca_paths = (char *const *)&given->tls_client_ca,
        .ca_count = given->tls_client_ca == NULL ? 0 : 1,
        .proof = given->tls_client_ca == NULL ? GV_TLS_PROOF_NONE : GV_TLS_PROOF_REQUIRED,
    };
    enum gv_err err = gv_tls_open(&options, &mock->tls, error);
    if (err != GV_OK) {
        (void)fprintf(stderr, "mockworker: %s\n", error);
        return err;
    }
    return gv_signal_open(mock->loop, SIGHUP, on_hangup, mock);
}

/* Find out what precedes an earlier answer in a canonical prompt, by reading one whose text is "x".
 */
static enum gv_err read_history_prefix(struct mock *mock)
{
    static const char body[] = "{\"messages\":[{\"role\":\"assistant\",\"content\":\"x\"}]}";
    struct gv_prompt prompt;
    enum gv_problem problem;
    enum gv_err err = gv_prompt_read(mock->reader, GV_API_CHAT, gv_slice_text(body), &mock->prompt,
                                     &prompt, &problem);
    if (err != GV_OK) {
        return err;
    }
    GV_ASSERT(prompt.canonical.len > 0 && prompt.canonical.data[prompt.canonical.len - 1] == 'x');
    return gv_buf_append(&mock->history_prefix,
                         gv_slice_of(prompt.canonical.data, prompt.canonical.len - 1));
}

static enum gv_err open_all(struct mock *mock)
{
    enum gv_err err = gv_loop_new("mockworker", &mock->loop);
    if (err == GV_OK) {
        err = open_tls(mock);
    }
    if (err == GV_OK) {
        err = gv_prompt_reader_new(&mock->reader);
    }
    if (err == GV_OK) {
        err = read_history_prefix(mock);
    }
    if (err == GV_OK) {
        err = gv_resolver_open(mock->loop, &mock->resolver);
    }
    for (int i = 0; err == GV_OK && i < 2; i++) {
        err = gv_signal_open(mock->loop, i == 0 ? SIGINT : SIGTERM, on_stop, mock);
    }
    for (uint32_t i = 0; err == GV_OK && i < mock->options.worker_count; i++) {
        mock->workers[i].mock = mock;
        err = worker_open(&mock->workers[i], i);
        if (err != GV_OK) {
            (void)fprintf(stderr, "mockworker: cannot listen on %s, engine %u: %s\n",
                          mock->options.host, i, gv_err_text(err));
        }
    }
    return err;
}

static void print_ready(const struct mock *mock)
{
    (void)printf("mockworker: ready on");
    for (uint32_t i = 0; i < mock->options.worker_count; i++) {
        (void)printf(" %s", mock->workers[i].name);
    }
    if (mock->options.role == MOCK_PREFILL) {
        (void)printf(" bootstrap");
        for (uint32_t i = 0; i < mock->options.worker_count; i++) {
            (void)printf(" %u", mock->workers[i].bootstrap_port);
        }
    }
    (void)printf("\n");
    (void)fflush(stdout);
}

int main(int argc, char **argv)
{
    if (argc > 1) {
        script_run(argv + 1);
    }
    struct mock mock = {.options = options_of(argc, argv)};
    (void)signal(SIGPIPE, SIG_IGN);
    (void)gv_raise_file_limit();
    gv_buf_init(&mock.prompt, GV_MEM_BUFFER, 2 * (size_t)MOCK_BODY_BYTES_MAX);
    gv_buf_init(&mock.history_prefix, GV_MEM_BUFFER, 256);
    mock.workers = gv_mem_new(GV_MEM_GENERAL, mock.options.worker_count * sizeof *mock.workers);
    enum gv_err err = mock.workers == NULL ? GV_ENOMEM : open_all(&mock);
    if (err == GV_OK) {
        print_ready(&mock);
        gv_loop_run(mock.loop);
    } else {
        (void)fprintf(stderr, "mockworker: cannot start: %s\n", gv_err_text(err));
    }
    for (uint32_t i = 0; mock.workers != NULL && i < mock.options.worker_count; i++) {
        worker_close(&mock.workers[i]);
    }
    if (mock.loop != NULL) {
        gv_resolver_close(mock.resolver);
        gv_loop_free(mock.loop);
    }
    gv_tls_free(mock.tls);
    for (uint32_t i = 0; mock.workers != NULL && i < mock.options.worker_count; i++) {
        worker_deinit(&mock.workers[i]);
    }
    gv_prompt_reader_free(mock.reader);
    gv_buf_deinit(&mock.prompt);
    gv_buf_deinit(&mock.history_prefix);
    gv_mem_free(GV_MEM_GENERAL, mock.workers);
    return err == GV_OK ? 0 : 1;
}
