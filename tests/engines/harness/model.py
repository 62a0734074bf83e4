"""A tiny Llama with random weights, for every engine, made without a download; and a small trained model.

The weights are random, the tokenizer is not: it is trained on the documents of this tree, so that a
token is a few bytes as with real models. Only whole words can be generated. Their text is cut into the
same tokens again when it comes back in the next turn of a conversation, as the text of a real model
mostly is; otherwise no engine could find an earlier answer in its cache.

After the token `<think>`, which only a template for reasoning writes, the model recites a fixed passage first.
"""

from __future__ import annotations

import itertools
import json
import re
from pathlib import Path
from typing import Any

import gguf
import huggingface_hub
import numpy as np
import numpy.typing as npt
from safetensors.numpy import load_file, save_file
from tokenizers import Tokenizer, decoders, models, pre_tokenizers, trainers

from launcher.process import NotReadyError

Weights = dict[str, npt.NDArray[np.float32]]

TRAINED = "HuggingFaceTB/SmolLM2-135M-Instruct"
VOCABULARY = 4096
HIDDEN, LAYERS, INNER = 256, 4, 768
HEAD, HEADS, KV_HEADS = 64, 4, 2
CONTEXT = 16384
WINDOW = 128
LORA_RANK = 8
SPECIAL = ["<|endoftext|>", "<|im_start|>", "<|im_end|>"]
MARKERS = ["<think>", "</think>"]  # the last tokens of the vocabulary
END = SPECIAL.index("<|im_end|>")
TEMPLATE = (
    "{% for message in messages %}<|im_start|>{{ message.role }}\n{{ message.content }}<|im_end|>\n"
    "{% endfor %}{% if add_generation_prompt %}<|im_start|>assistant\n{% endif %}"
)


def make_tokenizer(texts: list[str]) -> Tokenizer:
    """Byte-level BPE, as most models have it."""
    tokenizer = Tokenizer(models.BPE())
    tokenizer.pre_tokenizer = pre_tokenizers.ByteLevel(add_prefix_space=False)
    tokenizer.decoder = decoders.ByteLevel()
    trainer = trainers.BpeTrainer(
        vocab_size=VOCABULARY - len(MARKERS),
        special_tokens=SPECIAL,
        initial_alphabet=pre_tokenizers.ByteLevel.alphabet(),
        show_progress=False,
    )
    tokenizer.train_from_iterator(texts, trainer)
    tokenizer.add_tokens(MARKERS)
    if tokenizer.get_vocab_size() != VOCABULARY:
        raise ValueError("the documents are too short for a vocabulary of this size")
    return tokenizer


def whole_words(tokenizer: Tokenizer) -> list[int]:
    """Tokens that are a space and a short word, and become the same token again when they are read."""
    words = []
    for token in range(len(SPECIAL), VOCABULARY):
        text = tokenizer.decode([token])
        if re.fullmatch(r" [A-Za-z]{2,4}", text) and tokenizer.encode(text).ids == [token]:
            words.append(token)
    return words


def make_weights(words: list[int]) -> Weights:
    """Random weights under their names in a Llama checkpoint."""
    random = np.random.default_rng(1)

    def matrix(rows: int, columns: int, gain: float = 1.0) -> npt.NDArray[np.float32]:
        values = random.standard_normal((rows, columns), dtype=np.float32)
        values *= gain / columns**0.5
        return values

    # Scores spread so widely that tokens without a row of their own are next to impossible.
    head = np.zeros((VOCABULARY, HIDDEN), dtype=np.float32)
    head[words] = matrix(len(words), HIDDEN, gain=6.0)
    weights = {
        "model.embed_tokens.weight": matrix(VOCABULARY, HIDDEN, gain=HIDDEN**0.5),
        "model.norm.weight": np.ones(HIDDEN, dtype=np.float32),
        "lm_head.weight": head,
    }
    for layer in range(LAYERS):
        name = f"model.layers.{layer}"
        weights |= {
            f"{name}.input_layernorm.weight": np.ones(HIDDEN, dtype=np.float32),
            f"{name}.post_attention_layernorm.weight": np.ones(HIDDEN, dtype=np.float32),
            f"{name}.self_attn.q_proj.weight": matrix(HEADS * HEAD, HIDDEN),
            f"{name}.self_attn.k_proj.weight": matrix(KV_HEADS * HEAD, HIDDEN),
            f"{name}.self_attn.v_proj.weight": matrix(KV_HEADS * HEAD, HIDDEN),
            f"{name}.self_attn.o_proj.weight": matrix(HIDDEN, HEADS * HEAD),
            f"{name}.mlp.gate_proj.weight": matrix(INNER, HIDDEN),
            f"{name}.mlp.up_proj.weight": matrix(INNER, HIDDEN),
            f"{name}.mlp.down_proj.weight": matrix(HIDDEN, INNER),
        }
    return weights


def add_passage(tokenizer: Tokenizer, weights: Weights) -> None:
    """Let each token of the passage decide the next one. The emoji is several tokens without a text of their own."""
    passage = "<think>A worker request answer prompt engine router</think>B cache\N{GRAPES} block"
    embedding, head = weights["model.embed_tokens.weight"], weights["lm_head.weight"]
    for token, following in itertools.pairwise(tokenizer.encode(passage).ids):
        head[following] = 3 * embedding[token] / np.linalg.norm(embedding[token])
        embedding[token] *= 100  # so that the layers add next to nothing


def write_json(path: Path, value: dict[str, Any]) -> None:
    path.write_text(json.dumps(value, indent=1), encoding="utf-8")


def write_checkpoint(folder: Path, tokenizer: Tokenizer, weights: Weights, **config: Any) -> None:
    """What vLLM and SGLang load. `config` overrides the settings of a Llama."""
    folder.mkdir(parents=True, exist_ok=True)
    tokenizer.save(str(folder / "tokenizer.json"))
    write_json(
        folder / "tokenizer_config.json",
        {
            "tokenizer_class": "PreTrainedTokenizerFast",
            "eos_token": SPECIAL[END],
            "pad_token": SPECIAL[0],
            "chat_template": TEMPLATE,
            "model_max_length": CONTEXT,
        },
    )
    write_json(
        folder / "config.json",
        {
            "architectures": ["LlamaForCausalLM"],
            "model_type": "llama",
            "hidden_size": HIDDEN,
            "intermediate_size": INNER,
            "num_hidden_layers": LAYERS,
            "num_attention_heads": HEADS,
            "num_key_value_heads": KV_HEADS,
            "head_dim": HEAD,
            "vocab_size": VOCABULARY,
            "max_position_embeddings": CONTEXT,
            "rms_norm_eps": 1e-5,
            "rope_theta": 10000.0,
            "hidden_act": "silu",
            "tie_word_embeddings": False,
            "bos_token_id": 0,
            "eos_token_id": END,
            "dtype": "float32",
        }
        | config,
    )
    save_file(weights, str(folder / "model.safetensors"), metadata={"format": "pt"})


def write_sliding(folder: Path, tokenizer: Tokenizer, weights: Weights) -> None:
    """A Gemma 3 of the same size, in which three layers of four see only the last WINDOW tokens."""
    # Gemma's norms multiply by 1 + weight, and it has four more in each layer.
    own = {name: np.zeros_like(tensor) if "norm" in name else tensor for name, tensor in weights.items()}
    for layer in range(LAYERS):
        for part in ("pre_feedforward_layernorm", "post_feedforward_layernorm"):
            own[f"model.layers.{layer}.{part}.weight"] = np.zeros(HIDDEN, dtype=np.float32)
        for part in ("q_norm", "k_norm"):
            own[f"model.layers.{layer}.self_attn.{part}.weight"] = np.zeros(HEAD, dtype=np.float32)
    own["model.embed_tokens.weight"] = weights["model.embed_tokens.weight"] / np.float32(HIDDEN**0.5)
    write_checkpoint(
        folder,
        tokenizer,
        own,
        architectures=["Gemma3ForCausalLM"],
        model_type="gemma3_text",
        hidden_activation="gelu_pytorch_tanh",
        query_pre_attn_scalar=HEAD,
        sliding_window=WINDOW,
        layer_types=["sliding_attention"] * (LAYERS - 1) + ["full_attention"],
    )


def write_experts(folder: Path, tokenizer: Tokenizer, weights: Weights) -> None:
    """A Mixtral whose two experts are copies of the Llama's layers, so it says the same."""
    own = {name: tensor for name, tensor in weights.items() if ".mlp." not in name}
    for layer in range(LAYERS):
        name = f"model.layers.{layer}"
        own[f"{name}.block_sparse_moe.gate.weight"] = np.eye(2, HIDDEN, dtype=np.float32)
        for expert, (new, old) in itertools.product((0, 1), (("w1", "gate"), ("w2", "down"), ("w3", "up"))):
            own[f"{name}.block_sparse_moe.experts.{expert}.{new}.weight"] = weights[f"{name}.mlp.{old}_proj.weight"]
    config = {"num_local_experts": 2, "num_experts_per_tok": 1}
    write_checkpoint(folder, tokenizer, own, architectures=["MixtralForCausalLM"], model_type="mixtral", **config)


def write_hybrid(folder: Path, tokenizer: Tokenizer, weights: Weights) -> None:
    """A Qwen3.5 of two layers: one of Gated DeltaNet, and one of full attention.

    vLLM enlarges its blocks until one holds the recurrent state of a layer, which here takes over 500 tokens.
    """
    random = np.random.default_rng(3)
    head, kernel = 128, 4
    values = HEADS * head
    convolved = 2 * head + values
    shapes: dict[str, tuple[int, ...]] = {
        "0.linear_attn.in_proj_qkv.weight": (convolved, HIDDEN),
        "0.linear_attn.in_proj_z.weight": (values, HIDDEN),
        "0.linear_attn.in_proj_a.weight": (HEADS, HIDDEN),
        "0.linear_attn.in_proj_b.weight": (HEADS, HIDDEN),
        "0.linear_attn.conv1d.weight": (convolved, 1, kernel),
        "0.linear_attn.A_log": (HEADS,),
        "0.linear_attn.dt_bias": (HEADS,),
        "0.linear_attn.norm.weight": (head,),
        "0.linear_attn.out_proj.weight": (HIDDEN, values),
        "1.self_attn.q_proj.weight": (2 * HEADS * HEAD, HIDDEN),  # with the gate of the output
        "1.self_attn.q_norm.weight": (HEAD,),
        "1.self_attn.k_norm.weight": (HEAD,),
    }
    # Its norms multiply by 1 + weight.
    own = {
        name: np.zeros_like(tensor) if "norm" in name else tensor
        for name, tensor in weights.items()
        if not re.match(r"model\.layers\.(0\.self_attn|[2-9])", name)
    }
    for name, shape in shapes.items():
        own[f"model.layers.{name}"] = random.normal(0, shape[-1] ** -0.5, shape).astype(np.float32)
    write_checkpoint(
        folder,
        tokenizer,
        own,
        architectures=["Qwen3_5ForCausalLM"],
        model_type="qwen3_5_text",
        num_hidden_layers=2,
        layer_types=["linear_attention", "full_attention"],
        linear_num_key_heads=1,
        linear_num_value_heads=HEADS,
        linear_key_head_dim=head,
        linear_value_head_dim=head,
        linear_conv_kernel_dim=kernel,
        mamba_ssm_dtype="float32",
    )


def write_adapter(folder: Path) -> None:
    """A LoRA adapter that changes what the model says."""
    folder.mkdir(parents=True, exist_ok=True)
    random = np.random.default_rng(2)
    tensors = {}
    for layer in range(LAYERS):
        name = f"base_model.model.model.layers.{layer}.self_attn.q_proj"
        down = random.standard_normal((LORA_RANK, HIDDEN), dtype=np.float32)
        up = random.standard_normal((HEADS * HEAD, LORA_RANK), dtype=np.float32)
        tensors[f"{name}.lora_A.weight"] = down
        tensors[f"{name}.lora_B.weight"] = up
        values = name.replace("q_proj", "v_proj")  # SGLang takes no adapter that lacks this part
        tensors[f"{values}.lora_A.weight"] = np.zeros_like(down)
        tensors[f"{values}.lora_B.weight"] = np.zeros((KV_HEADS * HEAD, LORA_RANK), dtype=np.float32)
    save_file(tensors, str(folder / "adapter_model.safetensors"), metadata={"format": "pt"})
    write_json(
        folder / "adapter_config.json",
        {
            "peft_type": "LORA",
            "task_type": "CAUSAL_LM",
            "r": LORA_RANK,
            "lora_alpha": LORA_RANK,
            "lora_dropout": 0.0,
            "bias": "none",
            "target_modules": ["q_proj", "v_proj"],
        },
    )


GGUF_NAMES = {
    "input_layernorm": "attn_norm",
    "post_attention_layernorm": "ffn_norm",
    "self_attn.q_proj": "attn_q",
    "self_attn.k_proj": "attn_k",
    "self_attn.v_proj": "attn_v",
    "self_attn.o_proj": "attn_output",
    "mlp.gate_proj": "ffn_gate",
    "mlp.up_proj": "ffn_up",
    "mlp.down_proj": "ffn_down",
    "model.embed_tokens": "token_embd",
    "model.norm": "output_norm",
    "lm_head": "output",
}


def gguf_name(name: str) -> str:
    part = name.removesuffix(".weight")
    layer = re.fullmatch(r"model\.layers\.(\d+)\.(.+)", part)
    if layer:
        return f"blk.{layer[1]}.{GGUF_NAMES[layer[2]]}.weight"
    return f"{GGUF_NAMES[part]}.weight"


def write_gguf(path: Path, checkpoint: Path, pieces: str = "gpt-2") -> None:
    """A checkpoint as llama.cpp loads it. `pieces` is its name for the way in which the tokenizer cuts text."""
    config = json.loads((checkpoint / "config.json").read_text(encoding="utf-8"))
    tokenizer = Tokenizer.from_file(str(checkpoint / "tokenizer.json"))
    head = config["head_dim"]
    writer = gguf.GGUFWriter(str(path), "llama")
    writer.add_name("tiny")
    writer.add_context_length(CONTEXT)
    writer.add_embedding_length(config["hidden_size"])
    writer.add_block_count(config["num_hidden_layers"])
    writer.add_feed_forward_length(config["intermediate_size"])
    writer.add_head_count(config["num_attention_heads"])
    writer.add_head_count_kv(config["num_key_value_heads"])
    writer.add_key_length(head)
    writer.add_value_length(head)
    writer.add_rope_dimension_count(head)
    writer.add_rope_freq_base(config["rope_theta"])
    writer.add_layer_norm_rms_eps(config["rms_norm_eps"])
    writer.add_vocab_size(config["vocab_size"])
    writer.add_file_type(gguf.LlamaFileType.ALL_F32)
    merges = json.loads(tokenizer.to_str())["model"]["merges"]
    kinds = [gguf.TokenType.NORMAL] * config["vocab_size"]
    for token, added in tokenizer.get_added_tokens_decoder().items():
        kinds[token] = gguf.TokenType.CONTROL if added.special else gguf.TokenType.USER_DEFINED
    writer.add_tokenizer_model("gpt2")
    writer.add_tokenizer_pre(pieces)
    writer.add_token_list([tokenizer.id_to_token(token) or "" for token in range(len(kinds))])
    writer.add_token_types(kinds)
    writer.add_token_merges([m if isinstance(m, str) else " ".join(m) for m in merges])
    writer.add_bos_token_id(0)
    writer.add_eos_token_id(END)
    writer.add_add_bos_token(False)
    writer.add_chat_template(TEMPLATE)
    for name, tensor in load_file(str(checkpoint / "model.safetensors")).items():
        rows = np.arange(len(tensor))
        if "q_proj" in name or "k_proj" in name:  # the two rows of a rotary pair are neighbours there
            rows = rows.reshape(-1, 2, head // 2).swapaxes(1, 2).flatten()
        writer.add_tensor(gguf_name(name), tensor[rows])
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()


def download_trained(cache: Path) -> Path:
    """The folder of the trained model. The hub's client uses its copy when the hub cannot be reached."""
    huggingface_hub.utils.disable_progress_bars()
    files = ["*.json", "*.safetensors", "merges.txt"]
    try:
        folder = huggingface_hub.snapshot_download(
            TRAINED, cache_dir=cache / "hub", allow_patterns=files, ignore_patterns=["*/*"]
        )
    except OSError as error:
        raise NotReadyError(f"cannot download {TRAINED}: {error}") from error
    return Path(folder)


def write_all(folder: Path, documents: Path) -> None:
    """Write llama, sliding, experts, hybrid, adapter and tiny.gguf into `folder`."""
    sources = [*documents.rglob("*.md"), *documents.parent.glob("include/**/*.h")]  # docs/ alone is too short
    texts = [path.read_text(encoding="utf-8") for path in sorted(sources)]
    tokenizer = make_tokenizer(texts)
    weights = make_weights(whole_words(tokenizer))
    add_passage(tokenizer, weights)
    write_checkpoint(folder / "llama", tokenizer, weights)
    write_sliding(folder / "sliding", tokenizer, weights)
    write_experts(folder / "experts", tokenizer, weights)
    write_hybrid(folder / "hybrid", tokenizer, weights)
    write_adapter(folder / "adapter")
    write_gguf(folder / "tiny.gguf", folder / "llama")
