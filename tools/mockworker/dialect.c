/*
 * dialect.c - how the kinds of engines differ in their answers; see struct dialect.
 *
 * The rows of SGLang, vLLM, llama.cpp and Ollama are what tests/engines/blackbox sees in the real
 * engines. The other two kinds have not been compared with any.
 */
#include "mock.h"

#define CHAT        API_BIT(GV_API_CHAT)
#define COMPLETIONS API_BIT(GV_API_COMPLETIONS)
#define GENERATE    API_BIT(GV_API_GENERATE)
#define MESSAGES    API_BIT(GV_API_MESSAGES)
#define RESPONSES   API_BIT(GV_API_RESPONSES)

static const struct dialect dialects[] = {
    [MOCK_SGLANG] = {.owner = "sglang",
                     .early_head_apis = GENERATE | MESSAGES | RESPONSES,
                     .early_finish_apis = COMPLETIONS,
                     .model_checking_apis = RESPONSES,
                     .has_generate = true,
                     .says_incomplete = true,
                     .on_sigterm = SIGTERM_DRAINS},
    [MOCK_VLLM] = {.owner = "vllm",
                   .early_head_apis = CHAT | COMPLETIONS | MESSAGES | RESPONSES,
                   .early_finish_apis = CHAT | COMPLETIONS,
                   .model_checking_apis = CHAT | COMPLETIONS | MESSAGES | RESPONSES,
                   .says_incomplete = true,
                   .on_sigterm = SIGTERM_ABORTS},
    [MOCK_OPENAI] = {.owner = "somebody", .has_generate = true},
    [MOCK_TRTLLM] = {.owner = "tensorrt_llm", .has_generate = true},
    [MOCK_LLAMACPP] = {.owner = "llamacpp", .on_sigterm = SIGTERM_CUTS_STREAMS},
    [MOCK_OLLAMA] = {.owner = "library",
                     .model_checking_apis = CHAT | COMPLETIONS | MESSAGES | RESPONSES,
                     .hides_cached_tokens = true},
};

const struct dialect *dialect_of(const struct mock_worker *worker)
{
    return &dialects[worker->mock->options.kind];
}

bool worker_hides_cached_tokens(const struct mock_worker *worker)
{
    const struct mock_options *options = &worker->mock->options;
    return worker_is(worker, MOCK_VLLM)
               ? !options->tells_cached_tokens
               : dialect_of(worker)->hides_cached_tokens || options->hides_cached_tokens;
}

bool worker_is(const struct mock_worker *worker, enum mock_kind kind)
{
    return worker->mock->options.kind == kind;
}

bool worker_is_older_vllm(const struct mock_worker *worker)
{
    return worker_is(worker, MOCK_VLLM) && worker->mock->options.is_older_vllm;
}

bool worker_is_newest_vllm(const struct mock_worker *worker)
{
    return worker_is(worker, MOCK_VLLM) && !worker->mock->options.is_older_vllm;
}
