/*
 * other.c - all other paths of engines: those that they are known to serve, and the members in
 * which their bodies may have a prompt.
 *
 * Sources: the routes of SGLang, vLLM, TensorRT-LLM, llama.cpp and Ollama, which
 * tests/integration/engine_routes.txt lists. Paths that the router answers itself, or sends to all
 * workers (path.h), are not here.
 */
#include "api/formats/openai.h"

static const struct gv_api_path paths[] = {
    /* other ways to generate text */
    {"/invocations", POST},
    {"/vertex_generate", POST},
    {"/cohere/v2/chat", POST},
    {"/api/chat", POST},
    {"/api/generate", POST},
    {"/v1/responses/compact", POST},
    /* tokens, templates and parsers */
    {"/v1/messages/count_tokens", POST | NO_COMPUTE},
    {"/v1/chat/completions/input_tokens", POST | NO_COMPUTE},
    {"/chat/completions/input_tokens", POST | NO_COMPUTE},
    {"/v1/responses/input_tokens", POST | NO_COMPUTE},
    {"/responses/input_tokens", POST | NO_COMPUTE},
    {"/tokenize", POST | NO_COMPUTE},
    {"/v1/tokenize", POST | NO_COMPUTE},
    {"/detokenize", POST | NO_COMPUTE},
    {"/v1/detokenize", POST | NO_COMPUTE},
    {"/apply-template", POST | NO_COMPUTE},
    {"/v1/chat/completions/render", POST | NO_COMPUTE},
    {"/v1/completions/render", POST | NO_COMPUTE},
    {"/v1/messages/render", POST | NO_COMPUTE},
    {"/v1/responses/render", POST | NO_COMPUTE},
    {"/cohere/v2/chat/render", POST | NO_COMPUTE},
    {"/v1/chat/completions/derender", POST | NO_COMPUTE},
    {"/v1/completions/derender", POST | NO_COMPUTE},
    {"/parse_function_call", POST | NO_COMPUTE},
    {"/separate_reasoning", POST | NO_COMPUTE},
    /* text in, something other than text out */
    {"/score", POST},
    {"/v1/score", POST},
    {"/generative_scoring", POST},
    {"/pooling", POST},
    {"/classify", POST},
    {"/encode", POST},
    {"/embedding", POST},
    {"/embeddings", POST},
    {"/v2/embed", POST},
    {"/api/embed", POST},
    {"/api/embeddings", POST},
    {"/v1/decisions", POST},
    {"/v1/systemone", POST},
    /* sound and pictures */
    {"/v1/audio/transcriptions", POST},
    {"/audio/transcriptions", POST},
    {"/v1/audio/translations", POST},
    {"/v1/audio/speech", POST},
    {"/v1/images/generations", POST},
    {"/v1/images/edits", POST},
    {"/v1/videos", POST},
    {"/v1/videos/sync", POST},
    {"/v1/videos/generations", POST},
    {"/v1/meshes", POST},
    /* what an engine has stored; only the client that asked for it knows its id */
    {"/v1/responses/{id}", GET | DELETE},
    {"/v1/responses/{id}/cancel", POST},
    {"/v1/images/{id}/content", GET},
    {"/v1/videos/{id}", GET | DELETE},
    {"/v1/videos/{id}/content", GET},
    {"/v1/meshes/{id}", GET | DELETE},
    {"/v1/meshes/{id}/content", GET},
    /* what an engine says about itself */
    {"/", GET},
    {"/version", GET},
    {"/api/version", GET},
    {"/ping", GET | POST},
    {"/ready", GET},
    {"/v1/health", GET},
    {"/models", GET | NO_QUERY}, /* with ?reload=1, llama.cpp changes its models */
    {"/api/tags", GET},
    {"/api/show", POST | NO_COMPUTE},
    {"/model_info", GET},
    {"/v1/model_info", GET},
    {"/server_info", GET},
    {"/tokenizer_info", GET},
    {"/props", GET},
    {"/lora-adapters", GET},
    {"/is_sleeping", GET},
    {"/is_paused", GET},
    /* the load, which tells of other clients */
    {"/load", NONE},
    {"/v1/loads", NONE},
    /* folders */
    {"/v1/chat/completions/*", NONE},
    {"/v1/completions/*", NONE},
    {"/v1/responses/*", NONE},
    {"/v1/audio/*", NONE},
    {"/v1/images/*", NONE},
    {"/v1/videos/*", NONE},
    {"/api/*", NONE},
    {0},
};

static const struct gv_api_field fields[] = {
    {GV_SLICE("stream"), GV_FIELD_STREAM},
    {GV_SLICE("messages"), GV_FIELD_MESSAGES},
    {GV_SLICE("system"), GV_FIELD_SYSTEM},
    {GV_SLICE("instructions"), GV_FIELD_SYSTEM},
    {GV_SLICE("prompt"), GV_FIELD_PROMPT},
    {GV_SLICE("text"), GV_FIELD_PROMPT},
    {GV_SLICE("input_ids"), GV_FIELD_PROMPT},
    {GV_SLICE("input"), GV_FIELD_PROMPT},
    {GV_SLICE("query"), GV_FIELD_PROMPT},
    {GV_SLICE("queries"), GV_FIELD_PROMPT}, /* this and the next two are of scores */
    {GV_SLICE("text_1"), GV_FIELD_PROMPT},
    {GV_SLICE("data_1"), GV_FIELD_PROMPT},
    {GV_SLICE("texts"), GV_FIELD_PROMPT},   /* /v2/embed */
    {GV_SLICE("content"), GV_FIELD_PROMPT}, /* /tokenize of llama.cpp */
    {GV_SLICE("tokens"), GV_FIELD_PROMPT},  /* /detokenize */
    {GV_SLICE("reasoning_effort"), GV_FIELD_EFFORT},
    {GV_SLICE("chat_template"), GV_FIELD_TEMPLATE},
    {GV_SLICE("chat_template_kwargs"), GV_FIELD_TEMPLATE_ARGS},
    {GV_SLICE("tools"), GV_FIELD_TOOLS},
    {.field = GV_FIELD_NONE},
};

const struct gv_api_spec gv_api_other = {
    .name = "other",
    .id_prefix = "req-",
    .paths = paths,
    .fields = fields,
    .is_opaque = true,
    .is_model_optional = true,
    .pair_use = GV_PAIR_USE_ONE,
    .usage = &gv_openai_usage,
    .collection = "/v1/videos",
};
