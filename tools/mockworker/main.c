/*
 * mockworker - simulates inference engines, for tests, demos and benchmarks.
 *
 * It has the APIs of SGLang, vLLM and OpenAI-style engines, streams answers with their timing
 * (scheduler.h), has a prefix cache and reports cached tokens, and fails on request (control.c).
 * One process can be many engines, each on its own port. When all ports are open it prints one line
 * to stdout: "mockworker: ready on 127.0.0.1:9001 127.0.0.1:9002".
 *
 * `mockworker instant` follows a script instead (script/script.h).
 */
#include "common/flags.h"
#include "mock.h"
#include "script/script.h"
#include "turns/turns.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

static struct mock_options given = {
    .host = "127.0.0.1",
    .port = 9000,
    .worker_count = 1,
    .models = {"mock-model"},
    .model_count = 1,
    .engine = {.block_tokens = 16, .batch = {.max_batched_tokens = 2048, .cache_tokens = 524288}},
    .kv_tokens = UINT64_MAX,
    .output_tokens = 8,
    .output_tokens_max = 4096,
    .max_running = 256,
    .max_queued = MOCK_NO_LIMIT,
    .dp_size = 1,
    .event_tokens = 1,
    .bootstrap_port = 8998,
    .pd_timeout_ms = 5000,
};

/* Measured on vLLM 0.32.0 with a Llama of 4 layers and hidden size 256 on one CPU thread: 6.5 ms a
 * step and 0.75 ms for each running request, 0.2 ms for a prompt token (up to a length of about
 * 1,000 tokens; attention makes it 0.38 ms at 4,096 and 0.64 ms at 8,000), and 2,048 tokens in a
 * step. A model twice as wide and deep: 16 ms and 2.3 ms. */
static double prefill_tps = 5000, load_tps = 50000, decode_ms = 6.5, per_running_ms = 0.75;
static double speed = 1, tokenize_tps;
static uint32_t pd_protocol;
static bool has_pd_protocol, has_times;
static const char *profile_list, *engine_name;
/* These flags override a profile, wherever they stand. */
static double lora_load_ms = 200;
static bool has_kind, has_block_tokens, has_max_running, has_dp_size, has_event_tokens;

/* Cuts a copy of the argument, which may be read twice. */
static bool read_models(char *list)
{
    static char *copy;
    char *rest = NULL;
    free(copy);
    copy = strdup(list);
    char *at = copy != NULL ? strtok_r(copy, ",", &rest) : NULL;
    for (given.model_count = 0; at != NULL && given.model_count < MOCK_MODELS_MAX;
         at = strtok_r(NULL, ",", &rest)) {
        given.models[given.model_count++] = at;
    }
    return given.model_count > 0 && at == NULL;
}

static const struct flag flags[] = {
    {"--host ADDR", "address to listen on (127.0.0.1)", .text = &given.host},
    {"--port N", "port of the first engine; 0: the kernel chooses (9000)", .u16 = &given.port},
    {"--count N", "engines, on ports N, N+1, ... (1)", .u32 = &given.worker_count, .min = 1,
     .max = MOCK_WORKERS_MAX},
    {"--model A[,B...]", "served model; further ones are listed as well (mock-model)",
     .read = read_models, .takes = "1 to 2048 names"},
    {"--strict-model", "answer 404 to other models, also where its kind serves them",
     .on = &given.strict_model},
    {"--adapters N", "list the LoRA adapters lora-0 to lora-(N-1) (0)", .u32 = &given.adapter_count,
     .max = MOCK_MODELS_MAX},
    {"--max-loras N",
     "adapters, or models of ollama and llamacpp, that are loaded at a time (0: all)",
     .u32 = &given.engine.batch.adapter_slots, .max = SCHED_ADAPTERS_MAX - 1},
    {"--max-cpu-loras N", "adapters that are kept in the host's memory (as many)",
     .u32 = &given.engine.batch.host_adapters, .max = SCHED_ADAPTERS_MAX - 1},
    {"--lora-load-ms X", "a load from disk stops the engine for so long (200)",
     .real = &lora_load_ms},
    {"--lora-resolver PREFIX", "vllm: load an adapter with such a name when a request names it",
     .text = &given.resolved_prefix},
    {"--engine NAME",
     "have the profile, memory and times of a model on H100s: " GPUS_NAMES ", as in tools/h100",
     .text = &engine_name},
    {"--profile A,...",
     "be such an engine with its default flags: dense, hybrid, sliding-window, external-store, "
     "ranks, multi-token (all vllm) or llama; see tools/replay/profiles.md",
     .text = &profile_list},
    {"--stream-interval N", "tokens in each event of a stream but the first (1)",
     .u32 = &given.event_tokens, .on = &has_event_tokens, .min = 1, .max = 0x1p20},
    {"--block-tokens N", "tokens per cached block (16)", .u32 = &given.engine.block_tokens,
     .on = &has_block_tokens, .min = 1, .max = 0x1p20},
    {"--mtp", "vllm: compute the last block of each hit again, as version 0.32 does with MTP",
     .on = &given.engine.drops_last_block},
    {"--bytes-per-token N", "bytes of prompt that are a token (4)",
     .u32 = &given.engine.bytes_per_token, .min = 1, .max = 1024},
    {"--capacity-tokens N", "tokens the prefix cache holds at most; 0: no cache (524288)",
     .u64 = &given.engine.batch.cache_tokens, .max = 0x1p40},
    {"--kv-tokens N",
     "KV memory, for running requests and what is cached; without it the request that came last is "
     "preempted (as --capacity-tokens; 0: no limit)",
     .u64 = &given.kv_tokens, .max = 0x1p40},
    {"--told-tokens N", "tokens it says that its KV memory holds (as many as it does)",
     .u64 = &given.reported_tokens, .min = 1, .max = 0x1p40},
    {"--host-tokens N", "tokens that it keeps in the host's memory, as a second tier (0)",
     .u64 = &given.engine.host_tokens, .max = 0x1p40},
    {"--shared-store-tokens N",
     "sglang, vllm: tokens of a KV store that all engines of the process share (0)",
     .u64 = &given.shared_store_tokens, .max = 0x1p40},
    {"--hicache-write-policy P",
     "sglang: write_through, write_through_selective or write_back (write_through)",
     .u32 = &given.write_policy,
     FLAG_NAMES("write_through", "write_through_selective", "write_back")},
    {"--load-tps N", "tokens a second that it loads from either; 0: at once (50000)",
     .real = &load_tps},
    {"--max-running N", "requests that run at once, per rank; others wait (256)",
     .u32 = &given.max_running, .on = &has_max_running, .min = 1, .max = 0x1p20},
    {"--max-queued N", "sglang, vllm: requests that may wait; more are refused (no limit)",
     .u32 = &given.max_queued, .min = 1, .max = 0x1p20},
    {"--context-tokens N",
     "the context length; longer prompts are refused (it lists 131072, and takes any)",
     .u64 = &given.context_tokens, .min = 2, .max = 0x1p40},
    {"--template-tokens N", "tokens of the chat template, with which every chat begins (0)",
     .u32 = &given.template_tokens, .max = 0x1p16},
    {"--keep-alive-ms N", "vllm: a stream that is silent for so long gets a comment (never)",
     .u64 = &given.keep_alive_ms, .max = 3600000},
    {"--hang-on-sigterm",
     "on SIGTERM all answers stay open, as they sometimes do in vLLM and llama.cpp",
     .on = &given.hangs_on_sigterm},
    {"--sleep-idle-ms N", "llamacpp: say that it sleeps when it was idle for so long (never)",
     .u64 = &given.sleep_idle_ms, .max = 3600000},
    {"--metrics", "llamacpp: have /metrics", .on = &given.has_metrics},
    {"--no-slots", "llamacpp: have no /slots", .on = &given.lacks_slots},
    {"--disable-log-stats", "vllm: have only the metrics of its process", .on = &given.lacks_stats},
    {"--decode-ms X", "an iteration takes so long: one token for each of them (6.5)",
     .real = &decode_ms, .on = &has_times},
    {"--per-running-ms X", "and so much longer for each request in it (0.75)",
     .real = &per_running_ms, .on = &has_times},
    {"--prefill-tps N", "and as long as N prompt tokens a second take; 0: none (5000)",
     .real = &prefill_tps, .on = &has_times},
    {"--tokenize-tps N", "tokens a second that its one tokenizer reads; 0: it takes no time (0)",
     .real = &tokenize_tps},
    {"--batch-tokens N", "tokens of one iteration, so of a prompt at once (2048)",
     .u32 = &given.engine.batch.max_batched_tokens, .min = 1, .max = 0x1p30},
    {"--prefill-first", "no request decodes while a prompt can be computed, as in SGLang",
     .on = &given.engine.batch.prefill_first},
    {"--speed X", "run X times as fast; 0: nothing takes time (1)", .real = &speed},
    {"--output-tokens N", "tokens made when the request does not say (8)",
     .u32 = &given.output_tokens, .min = 1, .max = 0x1p20},
    {"--output-tokens-max N", "tokens made at most (4096)", .u32 = &given.output_tokens_max,
     .min = 1, .max = 0x1p20},
    {"--turns FILE",
     "reason and call tools: chats, messages and responses get the turns of this script (JSON)",
     .text = &given.turns_path},
    {"--answer TEXT",
     "chats, messages and responses get this text in every turn, instead of those of a script",
     .text = &given.answer},
    {"--exact-tokens",
     "sglang, vllm: count chats, messages and responses as /tokenize does, not by their bytes, and "
     "answer with one sentence; --turns and --answer count so too",
     .on = &given.exact_tokens},
    {"--hang-on TEXT",
     "the first request with this text in its body freezes its engine, until /_mock/speed",
     .text = &given.hang_on},
    {"--count-on",
     "completions and /generate go on with the three-digit number that ends their prompt, so an "
     "answer that is continued at another engine stays the same",
     .on = &given.counts_on},
    {"--ledger FILE", "append two lines of JSON for each request: what was asked, and computed",
     .text = &given.ledger_path},
    {"--enable-prompt-token-ids", "vllm: take a prompt of token ids beside messages",
     .on = &given.takes_token_ids},
    {"--older-vllm", "vllm: behave as 0.32 where that differs from 0.36",
     .on = &given.is_older_vllm},
    {"--ignore-token-ids", "sglang, too: ignore such a prompt, as older engines do",
     .on = &given.ignores_token_ids},
    {"--store", "vllm: store responses, as with VLLM_ENABLE_RESPONSES_API_STORE",
     .on = &given.has_store},
    {"--no-store", "other kinds: store no responses, as SGLang does by default",
     .on = &given.lacks_store},
    {"--enable-prompt-tokens-details",
     "vllm: tell the cached tokens in chats, completions and messages",
     .on = &given.tells_cached_tokens},
    {"--hide-cached-tokens", "other kinds: do not tell them there, as SGLang does by default",
     .on = &given.hides_cached_tokens},
    {"--task T", "vllm: embed or classify; such a pooling model has no completions",
     .text = &given.task},
    {"--dev-mode", "vllm: have /pause, /sleep and the other paths of VLLM_SERVER_DEV_MODE",
     .on = &given.is_dev_mode},
    {"--role R", "regular, prefill or decode (regular)", .u32 = &given.role,
     FLAG_NAMES("regular", "prefill", "decode")},
    {"--bootstrap-port N",
     "prefill: port of the first engine's rooms; 0: the kernel chooses (8998)",
     .u16 = &given.bootstrap_port},
    {"--kv-events N",
     "publish KV cache events from port N on, with a port for each rank, and replay them on as "
     "many "
     "after these; the next engine follows. 0: the kernel chooses (none are published)",
     .on = &given.has_kv_events, .u16 = &given.kv_events_port, .max = UINT16_MAX - 1},
    {"--peer-port N",
     "vllm: the engines pull prefixes from each other; requests name the first by port N, the next "
     "rank or engine by N+1 ... (they do not)",
     .u16 = &given.peer_port},
    {"--pd-timeout-ms N", "how long a leg waits for its other leg (5000)",
     .u64 = &given.pd_timeout_ms, .min = 1, .max = 3600000},
    {"--pd-protocol P", "sglang (rooms) or vllm (kv_transfer_params) (that of --kind)",
     .u32 = &pd_protocol, .on = &has_pd_protocol, FLAG_NAMES("sglang", "vllm")},
    {"--kind K",
     "whose paths and behaviour it has: sglang, vllm, trtllm, llamacpp, ollama or openai (sglang)",
     .u32 = &given.kind, .on = &has_kind,
     FLAG_NAMES("sglang", "vllm", "openai", "trtllm", "llamacpp", "ollama")},
    {"--dp-size N",
     "data-parallel ranks, which step together. Each has --capacity-tokens, or its share of them "
     "with the profile ranks (1)",
     .u32 = &given.dp_size, .on = &has_dp_size, .min = 1, .max = MOCK_RANKS_MAX},
    {"--worker-api-key KEY", "demand \"Authorization: Bearer KEY\"", .text = &given.api_key},
    {"--admin-api-key KEY", "sglang: demand this key instead on admin paths; a pause needs one",
     .text = &given.admin_key},
    {"--tls-cert FILE", "speak HTTPS with this certificate (PEM), read again on SIGHUP",
     .text = &given.tls_cert},
    {"--tls-key FILE", "its key", .text = &given.tls_key},
    {"--tls-client-ca FILE", "demand certificates that this authority vouches for",
     .text = &given.tls_client_ca},
    {.name = "",
     .help = "Control: POST /_mock/fault, /_mock/reset, /_mock/restart, /_mock/kill, /_mock/turns, "
             "/_mock/break;\n"
             "GET /_mock/stats, /_mock/turns (tools/mockworker/README.md). Add ?port=N to\n"
             "reach another engine of the same process. SIGTERM acts as on an engine of its kind; "
             "SIGINT ends it at once."},
    {.name = NULL}};

static void set_unless_given(uint32_t *option, bool is_given, uint32_t value)
{
    *option = is_given || value == 0 ? *option : value;
}

static void apply_profile(struct profile *profile)
{
    profile_read_flag(profile, profile_list);
    if (given.engine.batch.gpus != NULL) {
        GV_ASSERT(profile_add(profile, given.engine.batch.gpus->profile));
    }
    if (profile->evicts_at_random || profile->flush_s > 0 || profile->direct_tokens > 0) {
        flags_refuse("only `replay lab` simulates --profile %s", profile_list);
    }
    enum mock_kind kind = profile->llama_slots > 0 ? MOCK_LLAMACPP : MOCK_VLLM;
    if (has_kind && given.kind != kind) {
        flags_refuse("--profile %s is another kind of engine; leave out --kind", profile_list);
    }
    given.kind = kind;
    set_unless_given(&given.engine.block_tokens, has_block_tokens, profile->block_tokens);
    set_unless_given(&given.max_running, has_max_running, profile->llama_slots);
    set_unless_given(&given.dp_size, has_dp_size, profile->rank_count);
    set_unless_given(&given.event_tokens, has_event_tokens, profile->event_tokens);
    given.engine.checkpoint_blocks = profile_checkpoint_blocks(profile, given.engine.block_tokens);
    if (profile->rank_count > 0) {
        given.engine.batch.cache_tokens /= given.dp_size;
        given.kv_tokens /= given.kv_tokens != UINT64_MAX ? given.dp_size : 1;
        given.reported_tokens /= given.dp_size;
    }
    if (given.engine.host_tokens == 0) {
        given.engine.host_tokens = profile->store_times * given.engine.batch.cache_tokens;
    }
}

/* Set the defaults, and read the flags again so that they override them. */
static void apply_engine(char **argv)
{
    const struct gpus *gpus = gpus_find(engine_name);
    if (gpus == NULL) {
        flags_refuse("--engine takes " GPUS_NAMES "; not: %s", engine_name);
    }
    given.engine.batch = sched_limits_of(gpus);
    given.engine.block_tokens = gpus->block_tokens;
    given.max_running = given.engine.batch.max_running;
    given.dp_size = gpus->rank_count;
    has_block_tokens = has_dp_size = true;
    profile_list = gpus->profile;
    tokenize_tps = 1e6 / given.engine.batch.tokenize_us_per_token;
    flags_read("mockworker", "", flags, argv);
    if (has_times) {
        flags_refuse("--engine has its own times; change them with --speed");
    }
}

/* The limits of the scheduler, from all options together. */
static void set_batch(struct sched_limits *batch)
{
    if (speed > 0) {
        batch->prefill_us_per_token = prefill_tps > 0 ? 1e6 / prefill_tps / speed : 0;
        batch->load_us_per_token = load_tps > 0 ? 1e6 / load_tps / speed : 0;
        batch->adapter_load_us = lora_load_ms * 1000 / speed;
        batch->step_us = decode_ms * 1000 / speed;
        batch->per_running_us = per_running_ms * 1000 / speed;
        batch->tokenize_us_per_token = tokenize_tps > 0 ? 1e6 / tokenize_tps / speed : 0;
    }
    batch->gpu_times = speed > 0 ? 1 / speed : 0;
    if (given.kv_tokens == UINT64_MAX) { /* not given */
        given.kv_tokens = batch->cache_tokens;
    }
    batch->memory_tokens = given.kv_tokens == 0 ? UINT64_MAX / 2 : given.kv_tokens;
    batch->keeps_order = given.kind == MOCK_OLLAMA;
    batch->max_running = given.max_running;
}

static struct mock_options options_of(char **argv)
{
    flags_read(
        "mockworker",
        "an inference engine without the inference\n"
        "mockworker instant|words - engines that follow a script (mockworker instant --help)",
        flags, argv);
    if (engine_name != NULL) {
        apply_engine(argv);
    }
    if (profile_list != NULL) {
        apply_profile(&given.profile);
    }
    given.vllm = has_pd_protocol ? pd_protocol == 1 : given.kind == MOCK_VLLM;
    set_batch(&given.engine.batch);
    if (given.shared_store_tokens > 0 && given.kind == MOCK_SGLANG &&
        given.engine.host_tokens == 0) {
        /* HiCache reaches its storage through the host tier, by default of twice the size. */
        given.engine.host_tokens = 2 * given.engine.batch.cache_tokens;
    }
    if (given.port + given.worker_count - 1 > UINT16_MAX ||
        given.bootstrap_port + given.worker_count - 1 > UINT16_MAX) {
        flags_refuse("ports would run past 65535 with --count");
    }
    if (given.max_queued != MOCK_NO_LIMIT && given.kind != MOCK_SGLANG && given.kind != MOCK_VLLM) {
        flags_refuse("only the kinds sglang and vllm have --max-queued");
    }
    if (given.shared_store_tokens > 0 && given.kind != MOCK_SGLANG && given.kind != MOCK_VLLM) {
        flags_refuse("only the kinds sglang and vllm have --shared-store-tokens");
    }
    if (given.peer_port > 0 && (given.kind != MOCK_VLLM || given.engine.host_tokens == 0)) {
        flags_refuse("--peer-port needs --kind vllm and --host-tokens");
    }
    if ((given.tls_cert == NULL) != (given.tls_key == NULL) ||
        (given.tls_client_ca != NULL && given.tls_cert == NULL)) {
        flags_refuse("--tls-cert and --tls-key go together");
    }
    return given;
}

static void on_stop(void *owner, int signum)
{
    struct mock *mock = owner;
    if (signum == SIGTERM) {
        operator_terminate(mock);
    } else {
        gv_loop_stop(mock->loop);
    }
}

static void on_hangup(void *owner, int signum)
{
    (void)signum;
    struct mock *mock = owner;
    gv_tls_reload(mock->tls, true);
}

static enum gv_err open_tls(struct mock *mock)
{
    if (given.tls_cert == NULL) {
        return GV_OK;
    }
    char error[GV_TLS_TROUBLE_BYTES];
    struct gv_tls_options options = {
        .name = "clients",
        .side = GV_TLS_ACCEPTING,
        .cert_path = given.tls_cert,
        .key_path = given.tls_key,
        .ca_paths = (char *const *)&given.tls_client_ca,
        .ca_count = given.tls_client_ca == NULL ? 0 : 1,
        .proof = given.tls_client_ca == NULL ? GV_TLS_PROOF_NONE : GV_TLS_PROOF_REQUIRED,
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

static enum gv_err read_turns(struct mock *mock)
{
    if (given.answer != NULL) {
        /* An empty script turns on the template, the tokenizer, the breaks and the log. */
        return turns_load(&mock->turns, json_pack("{s:[]}", "turns")) == NULL ? GV_OK : GV_ENOMEM;
    }
    if (given.turns_path == NULL) {
        return GV_OK;
    }
    json_error_t error;
    json_t *script = json_load_file(given.turns_path, 0, &error);
    const char *problem = script == NULL ? error.text : turns_load(&mock->turns, script);
    if (problem != NULL) {
        (void)fprintf(stderr, "mockworker: %s: %s\n", given.turns_path, problem);
    }
    return problem == NULL ? GV_OK : GV_EINVAL;
}

static enum gv_err open_all(struct mock *mock)
{
    enum gv_err err = gv_loop_new("mockworker", &mock->loop);
    if (err == GV_OK) {
        err = read_turns(mock);
    }
    if (err == GV_OK) {
        err = ledger_open(mock);
    }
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
        err = gv_http_client_open(mock->loop, NULL, NULL, &mock->client);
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
    struct mock mock = {.options = options_of(argv)};
    (void)signal(SIGPIPE, SIG_IGN);
    (void)gv_raise_file_limit();
    gv_buf_init(&mock.prompt, GV_MEM_BUFFER, 2 * (size_t)MOCK_BODY_BYTES_MAX);
    gv_buf_init(&mock.history_prefix, GV_MEM_BUFFER, 256);
    host_cache_init(&mock.shared_store.blocks);
    mock.shared_store.capacity_tokens = mock.options.shared_store_tokens;
    mock.shared_store.write_policy = mock.options.write_policy;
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
        gv_http_client_close(mock.client);
        gv_loop_free(mock.loop);
    }
    gv_tls_free(mock.tls);
    for (uint32_t i = 0; mock.workers != NULL && i < mock.options.worker_count; i++) {
        worker_deinit(&mock.workers[i]);
    }
    turns_deinit(&mock.turns);
    host_cache_deinit(&mock.shared_store.blocks);
    gv_prompt_reader_free(mock.reader);
    gv_buf_deinit(&mock.prompt);
    gv_buf_deinit(&mock.history_prefix);
    gv_mem_free(GV_MEM_GENERAL, mock.workers);
    return err == GV_OK ? 0 : 1;
}
