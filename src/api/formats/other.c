/*
 * other.c - all other paths of engines: those that they are known to serve, and the members in
 * which their bodies may have a prompt.
 *
 * Sources: the routes of SGLang, vLLM, TensorRT-LLM, llama.cpp, Ollama and TEI, which
 * tests/integration/engine_routes.txt lists. Paths that the router answers itself, or sends to all
 * workers (path.h), are not here.
 */
#include "api/formats/format.h"

static const struct gv_api_path paths[] = {
    /* other paths that generate text */
    {"/invocations", POST, TEXT(openai)},
    {"/vertex_generate", POST, TEXT(vertex)},
    {"/cohere/v2/chat", POST, TEXT(cohere_chat)},
    {"/v1/responses/compact", POST, TEXT(responses)},
    /* tokens, templates and parsers */
    {"/v1/messages/count_tokens", POST, NOTHING},
    {"/v1/chat/completions/input_tokens", POST, NOTHING},
    {"/chat/completions/input_tokens", POST, NOTHING},
    {"/v1/responses/input_tokens", POST, NOTHING},
    {"/responses/input_tokens", POST, NOTHING},
    {"/tokenize", POST, NOTHING},
    {"/v1/tokenize", POST, NOTHING},
    {"/detokenize", POST, NOTHING},
    {"/v1/detokenize", POST, NOTHING},
    {"/decode", POST, NOTHING},
    {"/apply-template", POST, NOTHING},
    {"/v1/chat/completions/render", POST, NOTHING},
    {"/v1/completions/render", POST, NOTHING},
    {"/v1/messages/render", POST, NOTHING},
    {"/v1/responses/render", POST, NOTHING},
    {"/cohere/v2/chat/render", POST, NOTHING},
    {"/v1/chat/completions/derender", POST, NOTHING},
    {"/v1/completions/derender", POST, NOTHING},
    {"/parse_function_call", POST, NOTHING},
    {"/separate_reasoning", POST, NOTHING},
    /* text in, something other than text out */
    {"/score", POST, PROMPT(any)},
    {"/v1/score", POST, PROMPT(any)},
    {"/generative_scoring", POST, PROMPT(any)},
    {"/pooling", POST, PROMPT(any)},
    {"/classify", POST, PROMPT(any)},
    {"/encode", POST, PROMPT(any)},
    {"/embedding", POST, PROMPT(any)},
    {"/embeddings", POST, PROMPT(any)},
    {"/embed", POST, PROMPT(any)},
    {"/embed_all", POST, PROMPT(any)},
    {"/embed_sparse", POST, PROMPT(any)},
    {"/similarity", POST, PROMPT(any)},
    {"/v2/embed", POST, PROMPT(cohere_embed)},
    {"/api/embed", POST, PROMPT(ollama)},
    {"/api/embeddings", POST, PROMPT(ollama)},
    {"/v1/decisions", POST, PROMPT(any)},
    {"/v1/systemone", POST, PROMPT(any)},
    /* sound and pictures */
    {"/v1/audio/transcriptions", POST, MEDIA},
    {"/audio/transcriptions", POST, MEDIA},
    {"/v1/audio/translations", POST, MEDIA},
    {"/v1/audio/speech", POST, MEDIA},
    {"/v1/images/generations", POST, MEDIA},
    {"/v1/images/edits", POST, MEDIA},
    {"/v1/videos", POST, MEDIA},
    {"/v1/videos/sync", POST, MEDIA},
    {"/v1/videos/generations", POST, MEDIA},
    {"/v1/meshes", POST, MEDIA},
    /* stored items, whose ids only the client that created them knows */
    {"/v1/responses/{id}", GET | DELETE, NOTHING},
    {"/v1/responses/{id}/cancel", POST | ANY_MODEL, NOTHING},
    {"/v1/images/{id}/content", GET, NOTHING},
    {"/v1/videos/{id}", GET | DELETE, NOTHING},
    {"/v1/videos/{id}/content", GET, NOTHING},
    {"/v1/meshes/{id}", GET | DELETE, NOTHING},
    {"/v1/meshes/{id}/content", GET, NOTHING},
    /* what an engine says about itself */
    {"/", GET, NOTHING},
    {"/version", GET, NOTHING},
    {"/api/version", GET, NOTHING},
    {"/ping", GET | POST | ANY_MODEL, NOTHING},
    {"/ready", GET, NOTHING},
    {"/v1/health", GET, NOTHING},
    {"/models", GET | NO_QUERY, NOTHING}, /* with ?reload=1, llama.cpp changes its models */
    {"/api/tags", GET, NOTHING},
    {"/api/show", POST, NOTHING},
    {"/info", GET, NOTHING},
    {"/model_info", GET, NOTHING},
    {"/v1/model_info", GET, NOTHING},
    {"/server_info", GET, NOTHING},
    {"/tokenizer_info", GET, NOTHING},
    {"/props", GET, NOTHING},
    {"/lora-adapters", GET, NOTHING},
    {"/is_sleeping", GET, NOTHING},
    {"/is_paused", GET, NOTHING},
    /* the load, which reveals the activity of other clients */
    {"/load", NONE, NOTHING},
    {"/v1/loads", NONE, NOTHING},
    /* wildcards for the remaining paths of these families */
    {"/v1/chat/completions/*", NONE, UNKNOWN_WORK},
    {"/v1/completions/*", NONE, UNKNOWN_WORK},
    {"/v1/responses/*", NONE, UNKNOWN_WORK},
    {"/v1/audio/*", NONE, UNKNOWN_WORK},
    {"/v1/images/*", NONE, UNKNOWN_WORK},
    {"/v1/videos/*", NONE, UNKNOWN_WORK},
    {"/api/*", NONE, UNKNOWN_WORK},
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
    {GV_SLICE("queries"), GV_FIELD_PROMPT}, /* this and the next two: /score */
    {GV_SLICE("text_1"), GV_FIELD_PROMPT},
    {GV_SLICE("data_1"), GV_FIELD_PROMPT},
    {GV_SLICE("texts"), GV_FIELD_PROMPT},   /* /v2/embed */
    {GV_SLICE("content"), GV_FIELD_PROMPT}, /* /tokenize of llama.cpp */
    {GV_SLICE("tokens"), GV_FIELD_PROMPT},  /* /detokenize */
    {GV_SLICE("instances"), GV_FIELD_MORE}, /* /vertex_generate */
    {GV_SLICE("inputs"), GV_FIELD_MORE},    /* /v2/embed */
    {GV_SLICE("images"), GV_FIELD_MORE},
    {GV_SLICE("image_data"), GV_FIELD_MORE},
    {GV_SLICE("suffix"), GV_FIELD_MORE},
    {GV_SLICE("context"), GV_FIELD_MORE},
    {GV_SLICE("state"), GV_FIELD_MORE}, /* this and the next: /v1/decisions */
    {GV_SLICE("questions"), GV_FIELD_PAIRED},
    {GV_SLICE("documents"), GV_FIELD_PAIRED},
    {GV_SLICE("items"), GV_FIELD_PAIRED},
    {GV_SLICE("text_2"), GV_FIELD_PAIRED},
    {GV_SLICE("data_2"), GV_FIELD_PAIRED},
    {GV_SLICE("previous_response_id"), GV_FIELD_PREVIOUS},
    {GV_SLICE("n"), GV_FIELD_N},
    {GV_SLICE("max_tokens"), GV_FIELD_MAX_TOKENS},
    {GV_SLICE("max_completion_tokens"), GV_FIELD_MAX_TOKENS},
    {GV_SLICE("parameters"), GV_FIELD_SAMPLING}, /* /vertex_generate */
    {GV_SLICE("options"), GV_FIELD_SAMPLING},    /* Ollama */
    {GV_SLICE("stream_options"), GV_FIELD_STREAM_OPTIONS},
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
    .collection = "/v1/videos",
};
