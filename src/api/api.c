/*
 * api.c - the table of paths that engines are known to serve: how the body of each is read, and
 * with which methods it is harmless.
 *
 * Sources: the routes of SGLang, vLLM, TensorRT-LLM, llama.cpp and Ollama, which
 * tests/integration/engine_routes.txt lists. Paths that the router answers itself, or sends to all
 * workers (path.h), are not here.
 */
#include "grapevine/api/path.h"
#include "grapevine/api/prompt.h"
#include "grapevine/base/assert.h"

/* Sets of methods. With NO_QUERY, they count only for a request without a query. */
#define NONE     0u
#define GET      (1u << GV_METHOD_GET | 1u << GV_METHOD_HEAD)
#define POST     (1u << GV_METHOD_POST)
#define DELETE   (1u << GV_METHOD_DELETE)
#define NO_QUERY (1u << GV_METHOD_COUNT)

/* In a path, "{id}" stands for the id of something that an engine has stored, and a final '*' for
 * any rest. Such a folder is never harmless: nobody knows what later versions will put into it. */
static const struct {
    const char *path;
    enum gv_api api;
    unsigned harmless;
} paths[] = {
    {"/v1/chat/completions", GV_API_CHAT, POST},
    {"/v1/completions", GV_API_COMPLETIONS, POST},
    {"/generate", GV_API_GENERATE, POST},
    {"/v1/embeddings", GV_API_EMBEDDINGS, POST},
    {"/rerank", GV_API_RERANK, POST},
    {"/v1/rerank", GV_API_RERANK, POST},
    {"/v1/classify", GV_API_CLASSIFY, POST},
    {"/v1/responses", GV_API_RESPONSES, POST},
    {"/responses", GV_API_RESPONSES, POST},
    {"/v1/messages", GV_API_MESSAGES, POST},
    {"/v2/rerank", GV_API_RERANK, POST},
    {"/reranking", GV_API_RERANK, POST},
    {"/v1/reranking", GV_API_RERANK, POST},
    {"/v1/chat/completions/batch", GV_API_CHAT, POST},
    {"/chat/completions", GV_API_CHAT, POST},
    {"/completion", GV_API_COMPLETIONS, POST},
    {"/completions", GV_API_COMPLETIONS, POST},
    /* other ways to generate text */
    {"/infill", GV_API_OTHER, POST},
    {"/invocations", GV_API_OTHER, POST},
    {"/vertex_generate", GV_API_OTHER, POST},
    {"/inference/v1/generate", GV_API_OTHER, POST},
    {"/cohere/v2/chat", GV_API_OTHER, POST},
    {"/api/chat", GV_API_OTHER, POST},
    {"/api/generate", GV_API_OTHER, POST},
    {"/v1/responses/compact", GV_API_OTHER, POST},
    /* text in, something other than text out */
    {"/v1/messages/count_tokens", GV_API_OTHER, POST},
    {"/v1/chat/completions/input_tokens", GV_API_OTHER, POST},
    {"/chat/completions/input_tokens", GV_API_OTHER, POST},
    {"/v1/responses/input_tokens", GV_API_OTHER, POST},
    {"/responses/input_tokens", GV_API_OTHER, POST},
    {"/tokenize", GV_API_OTHER, POST},
    {"/v1/tokenize", GV_API_OTHER, POST},
    {"/detokenize", GV_API_OTHER, POST},
    {"/v1/detokenize", GV_API_OTHER, POST},
    {"/apply-template", GV_API_OTHER, POST},
    {"/v1/chat/completions/render", GV_API_OTHER, POST},
    {"/v1/completions/render", GV_API_OTHER, POST},
    {"/v1/messages/render", GV_API_OTHER, POST},
    {"/v1/responses/render", GV_API_OTHER, POST},
    {"/cohere/v2/chat/render", GV_API_OTHER, POST},
    {"/v1/chat/completions/derender", GV_API_OTHER, POST},
    {"/v1/completions/derender", GV_API_OTHER, POST},
    {"/score", GV_API_OTHER, POST},
    {"/v1/score", GV_API_OTHER, POST},
    {"/generative_scoring", GV_API_OTHER, POST},
    {"/pooling", GV_API_OTHER, POST},
    {"/classify", GV_API_OTHER, POST},
    {"/encode", GV_API_OTHER, POST},
    {"/embedding", GV_API_OTHER, POST},
    {"/embeddings", GV_API_OTHER, POST},
    {"/v2/embed", GV_API_OTHER, POST},
    {"/api/embed", GV_API_OTHER, POST},
    {"/api/embeddings", GV_API_OTHER, POST},
    {"/v1/decisions", GV_API_OTHER, POST},
    {"/v1/systemone", GV_API_OTHER, POST},
    {"/parse_function_call", GV_API_OTHER, POST},
    {"/separate_reasoning", GV_API_OTHER, POST},
    /* sound and pictures */
    {"/v1/audio/transcriptions", GV_API_OTHER, POST},
    {"/audio/transcriptions", GV_API_OTHER, POST},
    {"/v1/audio/translations", GV_API_OTHER, POST},
    {"/v1/audio/speech", GV_API_OTHER, POST},
    {"/v1/images/generations", GV_API_OTHER, POST},
    {"/v1/images/edits", GV_API_OTHER, POST},
    {"/v1/videos", GV_API_OTHER, POST},
    {"/v1/videos/sync", GV_API_OTHER, POST},
    {"/v1/videos/generations", GV_API_OTHER, POST},
    {"/v1/meshes", GV_API_OTHER, POST},
    /* what an engine has stored; only the client that asked for it knows its id */
    {"/v1/responses/{id}", GV_API_OTHER, GET | DELETE},
    {"/v1/responses/{id}/cancel", GV_API_OTHER, POST},
    {"/v1/images/{id}/content", GV_API_OTHER, GET},
    {"/v1/videos/{id}", GV_API_OTHER, GET | DELETE},
    {"/v1/videos/{id}/content", GV_API_OTHER, GET},
    {"/v1/meshes/{id}", GV_API_OTHER, GET | DELETE},
    {"/v1/meshes/{id}/content", GV_API_OTHER, GET},
    /* what an engine says about itself */
    {"/", GV_API_OTHER, GET},
    {"/version", GV_API_OTHER, GET},
    {"/api/version", GV_API_OTHER, GET},
    {"/ping", GV_API_OTHER, GET | POST},
    {"/ready", GV_API_OTHER, GET},
    {"/v1/health", GV_API_OTHER, GET},
    {"/models", GV_API_OTHER, GET | NO_QUERY}, /* with ?reload=1, llama.cpp changes its models */
    {"/api/tags", GV_API_OTHER, GET},
    {"/api/show", GV_API_OTHER, POST},
    {"/model_info", GV_API_OTHER, GET},
    {"/v1/model_info", GV_API_OTHER, GET},
    {"/server_info", GV_API_OTHER, GET},
    {"/tokenizer_info", GV_API_OTHER, GET},
    {"/props", GV_API_OTHER, GET},
    {"/lora-adapters", GV_API_OTHER, GET},
    {"/is_sleeping", GV_API_OTHER, GET},
    {"/is_paused", GV_API_OTHER, GET},
    /* the load, which tells of other clients */
    {"/load", GV_API_OTHER, NONE},
    {"/v1/loads", GV_API_OTHER, NONE},
    /* folders */
    {"/v1/chat/completions/*", GV_API_OTHER, NONE},
    {"/v1/completions/*", GV_API_OTHER, NONE},
    {"/v1/responses/*", GV_API_OTHER, NONE},
    {"/v1/audio/*", GV_API_OTHER, NONE},
    {"/v1/images/*", GV_API_OTHER, NONE},
    {"/v1/videos/*", GV_API_OTHER, NONE},
    {"/api/*", GV_API_OTHER, NONE},
};

#define PATH_COUNT (sizeof paths / sizeof paths[0])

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

static bool fits(const char *row, struct gv_slice path)
{
    size_t at = 0;
    for (; at < path.len && row[at] != '{' && row[at] != '*'; at++) {
        if (row[at] == '\0' || (uint8_t)row[at] != path.data[at]) {
            return false;
        }
    }
    struct gv_slice rest = gv_slice_of(path.data + at, path.len - at);
    if (rest.len == 0 || row[at] == '*') {
        return rest.len > 0 || row[at] == '\0';
    }
    const uint8_t *slash = memchr(rest.data, '/', rest.len);
    size_t id_len = slash == NULL ? rest.len : (size_t)(slash - rest.data);
    return gv_path_is_id(gv_slice_of(rest.data, id_len)) &&
           gv_slice_is(gv_slice_of(rest.data + id_len, rest.len - id_len),
                       row + at + strlen("{id}"));
}

/* The index of the first row that `path` fits; PATH_COUNT: none. */
static size_t find_row(struct gv_slice path)
{
    size_t i = 0;
    while (i < PATH_COUNT && !fits(paths[i].path, path)) {
        i += 1;
    }
    return i;
}

bool gv_api_find(struct gv_slice path, enum gv_api *api)
{
    size_t i = find_row(path);
    if (i < PATH_COUNT) {
        *api = paths[i].api;
    }
    return i < PATH_COUNT;
}

bool gv_path_is_harmless(const struct gv_head *head)
{
    size_t i = find_row(head->path);
    unsigned harmless = i < PATH_COUNT ? paths[i].harmless : NONE;
    return (harmless & 1u << head->method) != 0 &&
           (head->query.len == 0 || (harmless & NO_QUERY) == 0);
}
