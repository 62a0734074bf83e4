"""A tiny Llama that recites `scripts.py`, and notices any token of its answer so far that is not its own.

A trained model would forgive a prompt in which a line break is lost or the reasoning is missing. These weights are
computed instead. The first two layers make a hash of the tokens since the last `<|im_start|>`, and of the last word in
the prompt that chooses a script. The third looks the hash up. If it is not that of a script's beginning, the model says
`<lost>` and ends. The right token is so far ahead that the answer is the same at any usual temperature.
"""

from __future__ import annotations

import json
import re
from pathlib import Path

import numpy as np
import numpy.typing as npt
from tokenizers import Regex, Tokenizer, decoders, models, pre_tokenizers, trainers

from harness import model
from harness.scripts import SCRIPTS, TOOLS

type Array = npt.NDArray[np.float64]

LOST, IMAGE = "<lost>", "<image>"
TAGS = ["<think>", "</think>", "<tool_call>", "</tool_call>", "</tool_response>", LOST, IMAGE]
PIECES = r"[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}| ?[^\s\p{L}\p{N}]+[\r\n]*|\s*[\r\n]+|\s+(?!\S)|\s+"  # cut as by Qwen's
TEMPLATE = Path(__file__).with_name("tools.jinja")

# The templates, as changes to tools.jinja.
NO_THOUGHT = "{{- '<think>\\n\\n</think>\\n\\n' -}}"
OPENS = (NO_THOUGHT, NO_THOUGHT + "{%- else -%}{{- '<think>\\n' -}}")
DROPS = ("loop.index0 > question.at and (thought or loop.last)", "false")
AS_XML = [
    ("""{"name": "' + call.function.name + '", "arguments": '""", "<function=' + call.function.name + '>\\n'"),
    (
        "{{- given if given is string else given | tojson -}}",
        "{% for key in given %}{{ '<parameter=' ~ key ~ '>\\n' ~ given[key] ~ '\\n</parameter>\\n' }}{% endfor %}",
    ),
    ("'}\\n</tool_call>'", "'</function>\\n</tool_call>'"),
]
TEMPLATES = {
    "plain": [],
    "opening": [OPENS],  # the prompt opens the reasoning
    "trimming": [
        OPENS,
        ("text_of(message) -%}\n    {%- if message.role", "text_of(message) | trim -%}{%- if message.role"),
    ],
    "dropping": [OPENS, DROPS],  # no message keeps its reasoning
    "xml": [OPENS, *AS_XML],
    "thoughtless": [DROPS, (NO_THOUGHT, "")],  # of a model that does not reason
}

VOCABULARY, HIDDEN, HEADS, KV_HEADS, HEAD, LAYERS = 1024, 256, 16, 4, 64, 3
ROPE_THETA = 1e6
TURNS = ROPE_THETA ** (-np.arange(HEAD // 2) / (HEAD // 2))  # of each rotary pair, in radians per token
LONGEST = HEADS**2  # tokens that the hash covers

# The parts of the hidden state. ONE is so large that a norm divides every state by the same number.
WIDTH = 32
HASH, WORD, NEXT = slice(0, WIDTH), slice(WIDTH, 2 * WIDTH), slice(2 * WIDTH, 6 * WIDTH)
ONE, IS_START, IS_WORD, SQUARE = range(6 * WIDTH, 6 * WIDTH + 4)
LARGE = 1e6

# Rotary pairs: the fast ones single out one distance, and a slow one gives a score that falls with the distance.
FAST, START_SLOPE, WORD_SLOPE, START_LEVEL = range(16), 24, 25, 31
SHARP = 60.0  # a score that leaves nothing to the other tokens


def make_tokenizer() -> Tokenizer:
    """Words are tokens, but what is not ASCII stays bytes, so that some tokens have no text of their own."""
    tokenizer = Tokenizer(models.BPE())
    as_bytes = pre_tokenizers.ByteLevel(add_prefix_space=False, use_regex=False)
    tokenizer.pre_tokenizer = pre_tokenizers.Sequence([pre_tokenizers.Split(Regex(PIECES), "isolated"), as_bytes])
    tokenizer.decoder = decoders.ByteLevel()
    texts = [script.spoken() for script in SCRIPTS.values()] + [json.dumps(TOOLS), TEMPLATE.read_text(encoding="utf-8")]
    added = TAGS + [word for word in SCRIPTS if word]
    trainer = trainers.BpeTrainer(
        vocab_size=VOCABULARY - len(added),
        special_tokens=model.SPECIAL,
        initial_alphabet=pre_tokenizers.ByteLevel.alphabet(),
        show_progress=False,
    )
    tokenizer.train_from_iterator([part for text in texts for part in re.split(r"[^\0-~]|</?\w+>", text)], trainer)
    tokenizer.add_tokens(added)
    tokenizer.add_tokens([f"<unused{number}>" for number in range(tokenizer.get_vocab_size(), VOCABULARY)])
    return tokenizer


class Hash:
    """What the first two layers compute. Each adds to a token's hash those of 15 earlier ones, turned differently."""

    def __init__(self, tokenizer: Tokenizer) -> None:
        random = np.random.default_rng(3)
        self.tokens = unit_rows(random, VOCABULARY, WIDTH)
        self.words = np.zeros((VOCABULARY, WIDTH))
        chosen = [tokenizer.token_to_id(word) for word in SCRIPTS if word]
        self.words[chosen] = unit_rows(random, len(chosen), WIDTH)
        self.turns = np.linalg.qr(random.standard_normal((2, HEADS, WIDTH, WIDTH))).Q

    def of_each_beginning(self, turn: list[int], word: list[int]) -> Array:
        states: Array = self.tokens[turn]
        places = np.arange(len(turn))
        for layer in range(2):
            earlier = [states[np.maximum(places - head * HEADS**layer, 0)] for head in range(HEADS)]
            states = states + sum(earlier[head] @ self.turns[layer, head].T for head in range(1, HEADS))
        states += self.words[word].sum(axis=0)
        return states


def unit_rows(random: np.random.Generator, rows: int, columns: int) -> Array:
    values = random.standard_normal((rows, columns))
    values /= np.linalg.norm(values, axis=1, keepdims=True)
    return values


def make_table(tokenizer: Tokenizer, hashing: Hash) -> list[tuple[Array, int]]:
    """The hash of each beginning of each answer, with the token that follows it."""
    table: dict[tuple[str | int, ...], tuple[Array, int]] = {}
    for word, script in SCRIPTS.items():
        for thinks in (True, False):
            turn = tokenizer.encode(f"<|im_start|>assistant\n{script.spoken(thinks=thinks)}<|im_end|>").ids
            if len(turn) > LONGEST:
                raise ValueError(f"the script {word} has more than {LONGEST} tokens")
            hashes = hashing.of_each_beginning(turn, tokenizer.encode(word).ids)
            for place, following in enumerate(turn[1:]):
                table.setdefault((word, *turn[: place + 1]), (hashes[place], following))
    return list(table.values())


def hashing_attention(layer: int, hashing: Hash) -> dict[str, Array]:
    """Head n looks back n tokens, or 16 n in the second layer, but not past the turn's start. Head 0 finds the word."""
    query, key = np.zeros((HEADS, HEAD, HIDDEN)), np.zeros((HEAD, HIDDEN))
    value, out = np.zeros((HEAD, HIDDEN)), np.zeros((HIDDEN, HEADS, HEAD))

    def score(head: int, pair: int, height: float, angle: float) -> None:
        """Add height * cos(TURNS[pair] * distance + angle) for the tokens whose key has this pair."""
        query[head, [pair, pair + HEAD // 2], ONE] = np.array([np.cos(angle), np.sin(angle)]) * height / LARGE

    key[FAST, ONE], key[FAST, IS_START] = 1 / LARGE, -1
    key[[START_SLOPE, START_LEVEL], IS_START] = key[WORD_SLOPE, IS_WORD] = 1
    value[:, : 2 * WIDTH] = np.eye(HEAD)
    for head in range(1, HEADS):
        distance = head * HEADS**layer
        for pair in FAST:
            score(head, pair, SHARP, -TURNS[pair] * distance)
        score(head, START_LEVEL, SHARP * len(FAST), 0)
        score(head, START_SLOPE, SHARP / TURNS[START_SLOPE], np.pi / 2 - TURNS[START_SLOPE] * (distance + 0.5))
        out[HASH, head, HASH] = hashing.turns[layer, head]
    if layer == 1:
        score(0, WORD_SLOPE, SHARP / TURNS[WORD_SLOPE], np.pi / 4)
        out[HASH, 0, WORD] = np.eye(WIDTH)
    return {
        "self_attn.q_proj": query.reshape(-1, HIDDEN) * HEAD**0.5,
        "self_attn.k_proj": np.tile(key, (KV_HEADS, 1)),
        "self_attn.v_proj": np.tile(value, (KV_HEADS, 1)),
        "self_attn.o_proj": out.reshape(HIDDEN, -1),
    }


def feed_forward(layer: int, table: list[tuple[Array, int]], codes: Array) -> dict[str, Array]:
    """The second layer squares the hash, so that a neuron of the third can tell the distance from its own hash."""
    inner = -(-len(table) // 64) * 64
    gate, up, down = np.zeros((inner, HIDDEN)), np.zeros((inner, HIDDEN)), np.zeros((HIDDEN, inner))
    if layer == 1:  # silu(x) * x + silu(-x) * -x is x * x
        gate[: 2 * WIDTH, HASH] = up[: 2 * WIDTH, HASH] = np.vstack([np.eye(WIDTH), -np.eye(WIDTH)])
        down[SQUARE, : 2 * WIDTH] = 1
    if layer == 2:
        near = 0.1  # a squared distance; one wrong token makes about 2
        for neuron, (own, following) in enumerate(table):
            gate[neuron, HASH], gate[neuron, SQUARE], gate[neuron, ONE] = 2 * own, -1, (near - own @ own) / LARGE
            down[NEXT, neuron] = codes[following]
        gate *= SHARP / near
        up[:, ONE] = 1 / SHARP / LARGE
    return {"mlp.gate_proj": gate, "mlp.up_proj": up, "mlp.down_proj": down}


def make_weights(tokenizer: Tokenizer) -> model.Weights:
    hashing = Hash(tokenizer)
    table = make_table(tokenizer, hashing)
    codes = unit_rows(np.random.default_rng(4), VOCABULARY, NEXT.stop - NEXT.start)
    lost = tokenizer.token_to_id(LOST)
    embedding, head = np.zeros((VOCABULARY, HIDDEN)), np.zeros((VOCABULARY, HIDDEN))
    embedding[:, HASH], embedding[:, WORD], embedding[:, ONE] = hashing.tokens, hashing.words, LARGE
    embedding[:, IS_WORD] = hashing.words.any(axis=1)
    embedding[model.SPECIAL.index("<|im_start|>"), IS_START] = 1
    embedding[lost, NEXT] = codes[model.END]
    head[:, NEXT] = 3 * SHARP * codes
    head[lost, ONE] = SHARP / LARGE
    norm = np.full(HIDDEN, LARGE / HIDDEN**0.5)  # undoes the division
    weights = {"model.embed_tokens": embedding, "model.norm": norm, "lm_head": head}
    for layer in range(LAYERS):
        parts = hashing_attention(min(layer, 1), hashing) | feed_forward(layer, table, codes)
        parts |= {"input_layernorm": norm, "post_attention_layernorm": norm}
        if layer == 2:
            parts["self_attn.o_proj"] *= 0
        weights |= {f"model.layers.{layer}.{name}": part for name, part in parts.items()}
    return {f"{name}.weight": part.astype(np.float32) for name, part in weights.items()}


def write_templates(folder: Path) -> None:
    for name, changes in TEMPLATES.items():
        template = TEMPLATE.read_text(encoding="utf-8")
        for old, new in changes:
            if template.count(old) != 1:
                raise ValueError(f"{TEMPLATE.name} does not have {old!r} once")
            template = template.replace(old, new)
        (folder / f"{name}.jinja").write_text(template, encoding="utf-8")


def write_seeing(folder: Path, checkpoint: Path, tokenizer: Tokenizer, weights: model.Weights) -> None:
    """A LLaVA around the model, to which any image is the word SAY_CALL. So it notices when an image is left out."""
    side, width = 16, 64
    shapes = {"embeddings.class_embedding": [width], "embeddings.position_embedding.weight": [5, width]}
    shapes["embeddings.patch_embedding.weight"] = [width, 3, side // 2, side // 2]
    squares = [*(f"self_attn.{part}_proj" for part in ("q", "k", "v", "out")), "mlp.fc1", "mlp.fc2"]
    for name in squares:
        shapes |= {f"encoder.layers.0.{name}.weight": [width, width], f"encoder.layers.0.{name}.bias": [width]}
    for name in ("pre_layrnorm", "post_layernorm", "encoder.layers.0.layer_norm1", "encoder.layers.0.layer_norm2"):
        shapes |= {f"{name}.weight": [width], f"{name}.bias": [width]}
    shapes = {f"vision_tower.vision_model.{name}": shape for name, shape in shapes.items()}
    projector = {"1.weight": [HIDDEN, width], "1.bias": [HIDDEN], "2.weight": [HIDDEN, HIDDEN]}
    shapes |= {f"multi_modal_projector.linear_{name}": shape for name, shape in projector.items()}
    own = {name: np.zeros(shape, dtype=np.float32) for name, shape in shapes.items()}
    own["multi_modal_projector.linear_2.bias"] = weights["model.embed_tokens.weight"][tokenizer.token_to_id("SAY_CALL")]
    own |= {f"language_model.{name}": tensor for name, tensor in weights.items()}
    model.write_checkpoint(folder, tokenizer, own)
    eye = {"model_type": "clip_vision_model", "image_size": side, "patch_size": side // 2, "num_hidden_layers": 1}
    config = {
        "architectures": ["LlavaForConditionalGeneration"],
        "model_type": "llava",
        "text_config": json.loads((checkpoint / "config.json").read_text(encoding="utf-8")),
        "vision_config": eye | {"hidden_size": width, "intermediate_size": width, "num_attention_heads": 1},
        "vision_feature_layer": -1,
        "image_token_index": tokenizer.token_to_id(IMAGE),
        "tie_word_embeddings": False,
    }
    model.write_json(folder / "config.json", config)
    sizes = {"size": {"shortest_edge": side}, "crop_size": {"height": side, "width": side}}
    model.write_json(folder / "preprocessor_config.json", {"image_processor_type": "CLIPImageProcessor"} | sizes)
    patches = {"patch_size": side // 2, "num_additional_image_tokens": 1, "vision_feature_select_strategy": "default"}
    model.write_json(folder / "processor_config.json", {"processor_class": "LlavaProcessor"} | patches)


def write(folder: Path) -> None:
    """What the engines load, and the templates to choose from."""
    tokenizer = make_tokenizer()
    weights = make_weights(tokenizer)
    model.write_checkpoint(
        folder,
        tokenizer,
        weights,
        vocab_size=VOCABULARY,
        hidden_size=HIDDEN,
        intermediate_size=len(weights["model.layers.0.mlp.up_proj.weight"]),
        num_hidden_layers=LAYERS,
        num_attention_heads=HEADS,
        num_key_value_heads=KV_HEADS,
        head_dim=HEAD,
        rope_theta=ROPE_THETA,
    )
    write_templates(folder)
    model.write_gguf(folder / "reciter.gguf", folder, "qwen2")
    write_seeing(folder / "seeing", folder, tokenizer, weights)
