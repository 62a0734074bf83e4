/*
 * api.c - the table of paths that engines are known to serve, and how the body of each is read.
 *
 * Sources: the routes of SGLang, vLLM, TensorRT-LLM and llama.cpp. Paths that the router answers
 * itself, or sends to all workers (path.h), are not here.
 */
#include "grapevine/base/assert.h"
#include "grapevine/http/prompt.h"

static const struct {
    const char *path; /* with a slash at its end: all paths below it */
    enum gv_api api;
} paths[] = {
    {"/v1/chat/completions", GV_API_CHAT},
    {"/v1/completions", GV_API_COMPLETIONS},
    {"/generate", GV_API_GENERATE},
    {"/v1/embeddings", GV_API_EMBEDDINGS},
    {"/rerank", GV_API_RERANK},
    {"/v1/rerank", GV_API_RERANK},
    {"/v1/classify", GV_API_CLASSIFY},
    {"/v1/responses", GV_API_RESPONSES},
    {"/responses", GV_API_RESPONSES},
    {"/v1/messages", GV_API_MESSAGES},
    {"/v2/rerank", GV_API_RERANK},
    {"/reranking", GV_API_RERANK},
    {"/v1/reranking", GV_API_RERANK},
    {"/v1/chat/completions/batch", GV_API_CHAT},
    {"/chat/completions", GV_API_CHAT},
    {"/completion", GV_API_COMPLETIONS},
    {"/completions", GV_API_COMPLETIONS},
    /* text in, something other than text out */
    {"/v1/messages/count_tokens", GV_API_OTHER},
    {"/v1/chat/completions/", GV_API_OTHER},
    {"/v1/completions/", GV_API_OTHER},
    {"/tokenize", GV_API_OTHER},
    {"/v1/tokenize", GV_API_OTHER},
    {"/detokenize", GV_API_OTHER},
    {"/v1/detokenize", GV_API_OTHER},
    {"/apply-template", GV_API_OTHER},
    {"/score", GV_API_OTHER},
    {"/v1/score", GV_API_OTHER},
    {"/pooling", GV_API_OTHER},
    {"/classify", GV_API_OTHER},
    {"/encode", GV_API_OTHER},
    {"/embedding", GV_API_OTHER},
    {"/embeddings", GV_API_OTHER},
    {"/v2/embed", GV_API_OTHER},
    {"/infill", GV_API_OTHER},
    {"/invocations", GV_API_OTHER},
    {"/vertex_generate", GV_API_OTHER},
    {"/inference/v1/generate", GV_API_OTHER},
    {"/v1/decisions", GV_API_OTHER},
    {"/parse_function_call", GV_API_OTHER},
    {"/separate_reasoning", GV_API_OTHER},
    {"/api/", GV_API_OTHER},
    /* what an engine has stored */
    {"/v1/responses/", GV_API_OTHER},
    {"/v1/videos/", GV_API_OTHER},
    /* sound and pictures */
    {"/v1/audio/", GV_API_OTHER},
    {"/v1/images/", GV_API_OTHER},
    {"/v1/videos", GV_API_OTHER},
    /* what an engine says about itself */
    {"/version", GV_API_OTHER},
    {"/ping", GV_API_OTHER},
    {"/ready", GV_API_OTHER},
    {"/load", GV_API_OTHER},
    {"/v1/loads", GV_API_OTHER},
    {"/model_info", GV_API_OTHER},
    {"/server_info", GV_API_OTHER},
    {"/tokenizer_info", GV_API_OTHER},
    {"/props", GV_API_OTHER},
    {"/lora-adapters", GV_API_OTHER},
    {"/is_sleeping", GV_API_OTHER},
    {"/is_paused", GV_API_OTHER},
};

const char *gv_api_name(enum gv_api api)
{
    static const char *const names[] = {
        [GV_API_CHAT] = "chat",           [GV_API_COMPLETIONS] = "completions",
        [GV_API_GENERATE] = "generate",   [GV_API_EMBEDDINGS] = "embeddings",
        [GV_API_RERANK] = "rerank",       [GV_API_CLASSIFY] = "classify",
        [GV_API_RESPONSES] = "responses", [GV_API_MESSAGES] = "messages",
        [GV_API_OTHER] = "other",
    };
    _Static_assert(sizeof names / sizeof names[0] == GV_API_COUNT, "a name for each");
    GV_ASSERT(api >= 0 && api < GV_API_COUNT);
    return names[api];
}

bool gv_api_find(struct gv_slice path, enum gv_api *api)
{
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        size_t len = strlen(paths[i].path);
        bool is_folder = paths[i].path[len - 1] == '/';
        if (is_folder ? path.len > len && gv_slice_starts_with(path, paths[i].path)
                      : gv_slice_is(path, paths[i].path)) {
            *api = paths[i].api;
            return true;
        }
    }
    return false;
}
