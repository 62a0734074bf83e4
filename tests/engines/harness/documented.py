"""The kinds of requests that each engine's documentation shows, written for the tiny model.

They follow vLLM's pages on online serving and pooling models, SGLang's on its native and OpenAI APIs, the README of
llama.cpp's server, and Ollama's API reference.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from harness.engines import IS_NEWEST_VLLM, MODEL

Body = dict[str, Any]


@dataclass(frozen=True)
class Request:
    method: str
    path: str
    body: Body | None = None
    status: int = 200  # the engine's own, so that a mistake in a request cannot pass as two equal errors
    content_type: str = "application/json"


def get(*paths: str) -> list[Request]:
    return [Request("GET", path) for path in paths]


def post(path: str, base: Body | None, *variants: Body, status: int = 200) -> list[Request]:
    """One request for each variant of `base`, or for `base` alone."""
    bodies = [(base or {}) | variant for variant in variants]
    return [Request("POST", path, body, status) for body in bodies] or [Request("POST", path, base, status)]


def both(path: str, base: Body, *variants: Body, status: int = 200) -> list[Request]:
    """The same with and without streaming."""
    return [
        each for stream in (False, True) for each in post(path, base | {"stream": stream}, *variants, status=status)
    ]


def as_curl(path: str, body: Body) -> Request:
    """`curl -d` calls its JSON a form."""
    return Request("POST", path, body, content_type="application/x-www-form-urlencoded")


TEXT, TEXTS, IDS = "The worker has", ["The node", "A cache block"], [300, 301, 302]
NAMED: Body = {"model": MODEL}
USER: list[Body] = [{"role": "user", "content": TEXT}]
PARTS: list[Body] = [{"role": "user", "content": [{"type": "text", "text": TEXT}]}]
IMAGE: list[Body] = [
    {"role": "user", "content": [{"type": "image_url", "image_url": {"url": "data:image/png;base64,AAAA"}}]}
]
BEGUN = [*USER, {"role": "assistant", "content": "The"}]
SCHEMA: Body = {"type": "object", "properties": {"up": {"type": "boolean"}}, "required": ["up"]}
FUNCTION: Body = {"name": "probe", "description": "Asks a worker.", "parameters": SCHEMA}
TOOLS = [{"type": "function", "function": FUNCTION}]
GRAMMAR = 'root ::= "up" | "down"'


def after_call(arguments: object) -> list[Body]:
    call = {"id": "c1", "type": "function", "function": {"name": "probe", "arguments": arguments}}
    return [
        *USER,
        {"role": "assistant", "content": "", "tool_calls": [call]},
        {"role": "tool", "tool_call_id": "c1", "content": "up"},
    ]


CHATS, COMPLETIONS = "/v1/chat/completions", "/v1/completions"
SHORT: Body = {"max_tokens": 4, "temperature": 0}
CHAT = NAMED | SHORT | {"messages": USER}
COMPLETION = NAMED | SHORT | {"prompt": TEXT}
RESPONSE = NAMED | {"input": TEXT, "max_output_tokens": 16, "temperature": 0}
RERANK = NAMED | {"query": TEXT, "documents": TEXTS}
SAMPLES: Body = {"n": 2, "temperature": 1}

OPENAI = [
    *both(
        CHATS,
        CHAT,
        {},
        {"messages": PARTS},
        {"messages": [{"role": "system", "content": TEXT}, *BEGUN, *USER]},
        {"stop": ["\n"], "seed": 1, "top_p": 0.9, "frequency_penalty": 0.1, "user": "one"},
        {"logprobs": True, "top_logprobs": 2},
        {"response_format": {"type": "json_object"}},
        {"response_format": {"type": "json_schema", "json_schema": {"name": "state", "schema": SCHEMA}}},
    ),
    *post(CHATS, CHAT | {"stream": True}, *({"stream_options": {"include_usage": on}} for on in (True, False))),
    *both(COMPLETIONS, COMPLETION, {}, {"logprobs": 2}),
    *both("/v1/responses", RESPONSE, {}, {"instructions": TEXT, "input": USER}),
    *both("/v1/messages", CHAT, {}, {"system": TEXT, "messages": PARTS, "stop_sequences": ["\n"]}),
    *post(CHATS, CHAT, {"messages": 1}, status=400),
    *get("/v1/models"),
]
BEYOND_OLLAMA = [
    *both(
        CHATS,
        CHAT,
        SAMPLES,
        {"tools": TOOLS, "tool_choice": "none", "messages": after_call("{}")},
        {"chat_template_kwargs": {"enable_thinking": False}, "top_k": 5, "logit_bias": {"300": 1}},
    ),
    *post(CHATS, SHORT | {"messages": USER}),
    *both(COMPLETIONS, COMPLETION, SAMPLES, {"prompt": TEXTS}, {"prompt": IDS}, {"prompt": [IDS, IDS]}),
    *post("/v1/messages/count_tokens", NAMED | {"messages": USER}),
    *get("/health", "/metrics"),
]
EMBEDDINGS = post("/v1/embeddings", NAMED | {"input": TEXT}, {}, {"input": TEXTS}, {"encoding_format": "base64"})
EMBEDDED_IDS = post("/v1/embeddings", NAMED, {"input": IDS}, {"input": [IDS, IDS]})
# The examples of SGLang and llama.cpp name any model, since these engines serve theirs under all names.
# Some engines respond to these with their own model. A node refuses them.
OTHER_NAMES = post(CHATS, CHAT, {"model": "default"}, {"model": "gpt-3.5-turbo"})
ANY_NAME = [*OTHER_NAMES, *post(CHATS, CHAT, {"model": ""})]

VLLM = [
    *OPENAI,
    *BEYOND_OLLAMA,
    *both(
        CHATS,
        CHAT,
        {"structured_outputs": {"choice": ["up", "down"]}},
        {"structured_outputs": {"regex": "[a-z]+"}},
        {"tools": TOOLS, "tool_choice": {"type": "function", "function": {"name": "probe"}}},
        {"tools": TOOLS},
        {"messages": BEGUN, "continue_final_message": True, "add_generation_prompt": False},
        {"return_token_ids": True},
        {"cache_salt": "salt", "request_id": "mine", "priority": 0},
        # This computes prompt log-probabilities, for which the newest vLLM has no CPU kernel here.
        {"echo": not IS_NEWEST_VLLM},
    ),
    *post(CHATS, CHAT | {"stream": True, "stream_options": {"include_usage": True, "continuous_usage_stats": True}}),
    *post(CHATS, CHAT, {"model": "absent"}, status=404),
    *post(f"{CHATS}/batch", CHAT | {"messages": [USER, PARTS]}),
    *both(COMPLETIONS, COMPLETION, {"echo": True}, {"return_token_ids": True}, {"truncate_prompt_tokens": 2}),
    *post(
        COMPLETIONS, COMPLETION, {"use_beam_search": True, "n": 2}, {"prompt": IDS * 3000, "truncate_prompt_tokens": 8}
    ),
    *post(COMPLETIONS, COMPLETION, {"suffix": TEXT}, {"prompt": IDS * 3000}, status=400),
    *post(f"{CHATS}/render", CHAT),
    *post(f"{COMPLETIONS}/render", COMPLETION),
    *both("/inference/v1/generate", NAMED | {"token_ids": IDS, "sampling_params": SHORT}),
    *both("/invocations", {}, CHAT, COMPLETION),
    *post("/generative_scoring", NAMED | {"query": TEXT, "items": TEXTS, "label_token_ids": IDS}),
    *post("/tokenize", NAMED, {"prompt": TEXT, "return_token_strs": True}, {"messages": USER}),
    *post("/detokenize", NAMED | {"tokens": IDS}),
    *post("/ping", None),
    *get("/ping", "/version", "/load", "/tokenizer_info", "/server_info", "/is_sleeping", "/docs", "/openapi.json"),
    Request("GET", "/v1/responses/resp_0", status=404),
    *post("/v1/responses/resp_0/cancel", None, status=404),
    *post("/v1/unload_lora_adapter", {"lora_name": "absent"}, status=404),
    *post("/reset_prefix_cache", None),
    *post("/resume", None),
]
VLLM_POOLING = [
    *EMBEDDINGS,
    *EMBEDDED_IDS,
    *post("/v1/embeddings", NAMED, {"messages": USER}, {"input": TEXT, "encoding_format": "bytes"}),
    *post("/pooling", NAMED, {"input": TEXTS}, {"messages": USER}),
    *post("/v2/embed", NAMED | {"texts": TEXTS, "embedding_types": ["float"]}),
    *(
        each
        for path in ("/score", "/v1/score")
        for each in post(path, NAMED, {"queries": TEXT, "documents": TEXTS}, {"text_1": TEXTS, "text_2": TEXTS})
    ),
    *(each for path in ("/rerank", "/v1/rerank", "/v2/rerank") for each in post(path, RERANK, {}, {"top_n": 1})),
    *post("/invocations", NAMED | {"input": TEXT}),
    *post(CHATS, CHAT, status=404),
]

SAMPLING: Body = {"max_new_tokens": 4, "temperature": 0}
NATIVE = NAMED | {"options": {"num_predict": 4, "temperature": 0}}
SGLANG = [
    *OPENAI,
    *BEYOND_OLLAMA,
    *ANY_NAME,
    *both(CHATS, CHAT, {"regex": "(up|down)"}, {"ebnf": GRAMMAR}, {"messages": BEGUN, "continue_final_message": True}),
    *both(
        "/generate",
        {"sampling_params": SAMPLING},
        {"text": TEXT},
        {"text": TEXTS},
        {"input_ids": IDS},
        {"input_ids": [IDS, IDS]},
        {"text": TEXT, "return_logprob": True, "top_logprobs_num": 2, "logprob_start_len": 0},
        {"text": TEXT, "sampling_params": SAMPLING | {"regex": "(up|down)"}},
        {"text": TEXT, "sampling_params": SAMPLING | {"n": 2}},
        {"text": TEXT, "sampling_params": {"max_new_tokens": 0}},
        {"text": TEXTS, "sampling_params": [SAMPLING, SAMPLING]},
    ),
    Request("PUT", "/generate", {"text": TEXT, "sampling_params": SAMPLING}),
    *post("/generate", {}, status=400),
    *post("/v1/score", NAMED | {"query": TEXT, "items": TEXTS, "label_token_ids": IDS, "apply_softmax": True}),
    *post("/tokenize", NAMED, {"prompt": TEXT}, {"prompt": TEXTS}),
    *post("/detokenize", NAMED | {"tokens": IDS}),
    *post("/separate_reasoning", {"text": "<think>a</think>b", "reasoning_parser": "qwen3"}),
    *post("/parse_function_call", {"text": TEXT, "tool_call_parser": "qwen", "tools": TOOLS}),
    *both("/api/chat", NATIVE | {"messages": USER}),
    *both("/api/generate", NATIVE | {"prompt": TEXT}),
    *post("/api/show", NAMED),
    *post("/invocations", CHAT),
    *get("/get_model_info", "/model_info", "/get_server_info", "/server_info", "/health_generate", "/v1/loads"),
    *get(f"/v1/models/{MODEL}", "/api/tags", "/docs", "/openapi.json"),
    *post("/abort_request", {"rid": "absent"}),
    *post("/flush_cache", None),
    *get("/flush_cache"),
]
# A PD pair takes one sample a request, and does not generate at these paths. Its loads are those of a prefill worker.
NOT_FOR_PAIRS = ("/api/chat", "/api/generate", "/invocations", "/v1/loads")
SGLANG_PAIR = [each for each in SGLANG if each.path not in NOT_FOR_PAIRS and "'n': 2" not in str(each.body)]
SGLANG_POOLING = [
    *EMBEDDINGS,
    *EMBEDDED_IDS,
    *post("/encode", {}, {"text": TEXT}, {"text": TEXTS}, {"input_ids": IDS}),
    *post("/classify", NAMED | {"text": TEXTS}),
    *post("/v1/rerank", RERANK, {}, {"top_n": 1, "return_documents": False}),
]

PREDICTION: Body = {"prompt": TEXT, "n_predict": 4, "temperature": 0}
LLAMA = [
    *OPENAI,
    *BEYOND_OLLAMA,
    *ANY_NAME,
    *both(
        "/completion",
        PREDICTION,
        {},
        {"prompt": IDS},
        {"prompt": [*IDS, TEXT, *IDS]},
        {"prompt": {"prompt_string": TEXT}},
        {"prompt": [TEXT, IDS, {"prompt_string": TEXT}]},
        {"n_predict": 0},
        {"n_cmpl": 2},
        {"n_probs": 2, "return_tokens": True},
        {"grammar": GRAMMAR},
        {"json_schema": SCHEMA},
        {"logit_bias": [[300, False]], "id_slot": 1, "cache_prompt": False},
        {"timings_per_token": True, "return_progress": True},
        {"response_fields": ["content", "generation_settings/n_predict"]},
    ),
    *both(CHATS, CHAT, {"messages": BEGUN}, {"timings_per_token": True, "return_progress": True}),
    as_curl("/completion", PREDICTION),
    as_curl(CHATS, CHAT),
    *post("/completion", PREDICTION, {"prompt": IDS * 3000}, status=400),
    *post("/tokenize", {"content": TEXT}, {}, {"with_pieces": True}),
    *post("/detokenize", {"tokens": IDS}),
    *post("/apply-template", {"messages": USER}),
    *both(CHATS, CHAT | {"messages": IMAGE}, status=500),
    *post("/infill", {"input_prefix": TEXT, "input_suffix": TEXT}, status=501),
    *post("/v1/embeddings", {"input": TEXT}, status=501),
    *get("/v1/health", "/props", "/models", "/lora-adapters", "/slots"),
]
LLAMA_POOLING = [
    *EMBEDDINGS,
    *EMBEDDED_IDS,
    *post("/embedding", {}, {"content": TEXT}, {"content": TEXTS, "embd_normalize": -1}),
    *post("/embeddings", {"input": TEXTS}),
]
LLAMA_RERANKING = [
    each
    for path in ("/rerank", "/reranking", "/v1/rerank", "/v1/reranking")
    for each in post(path, {"query": TEXT}, RERANK | {"top_n": 1}, {"texts": TEXTS, "return_text": True})
]

OLLAMA = [
    *OPENAI,
    *both(
        "/api/generate",
        NATIVE | {"prompt": TEXT},
        {},
        {"raw": True},
        {"system": TEXT, "context": IDS},
        {"format": "json"},
        {"format": SCHEMA},
    ),
    *both(
        "/api/chat",
        NATIVE | {"messages": USER},
        {},
        {"model": f"{MODEL}:latest", "think": False},
        {"format": SCHEMA},
        {"messages": after_call({"up": True})},
        {"logprobs": True},
    ),
    as_curl("/api/generate", NATIVE | {"prompt": TEXT}),
    as_curl("/api/chat", NATIVE | {"messages": USER}),
    *post("/api/chat", NATIVE | {"messages": USER, "model": "absent"}, status=404),
    *post("/api/show", {}, NAMED, NAMED | {"verbose": True}, {"name": MODEL}),
    *post("/api/show", {"model": "absent"}, status=404),
    *get("/", "/api/version", "/api/tags", "/api/ps", f"/v1/models/{MODEL}", f"/v1/models/{MODEL}:latest"),
    Request("HEAD", "/"),
    *EMBEDDINGS,
    *post("/api/embed", NAMED, {"input": TEXT}, {"input": TEXTS}),
    *post("/api/embeddings", NAMED | {"prompt": TEXT}),
    # Without a prompt, these load and unload the model.
    *post("/api/generate", NAMED, {}, {"keep_alive": 0}),
    *post("/api/chat", NAMED | {"messages": []}, {}, {"keep_alive": 0}),
    Request("DELETE", "/api/delete", {"model": "absent"}, 404),
]
