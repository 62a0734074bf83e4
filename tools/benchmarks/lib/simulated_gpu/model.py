"""The folder of a model without weights: its configuration, a chat template, and a tokenizer that takes any text.

The tokenizer is a byte-level BPE, as those of real models are, so no two texts have the same tokens. It is trained on
Python's own library, which has the code and the English that agents send. Besides, each space with three small letters
is one token. Engines say only such words, and loads that are made of them have four bytes a token.
"""

from __future__ import annotations

import itertools
import json
import string
import sysconfig
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

SPECIAL_TOKENS = ["<|endoftext|>", "<|im_start|>", "<|im_end|>"]
END_ID = SPECIAL_TOKENS.index("<|im_end|>")
WORDS = ["".join(letters) for letters in itertools.product(string.ascii_lowercase, repeat=3)]
FIRST_WORD_ID = len(SPECIAL_TOKENS)
TRAINED_TOKENS = 16384
CONTEXT_TOKENS = 262144
UNLIMITED_RESPONSE_TOKENS = 200  # the length of a response whose request has no limit
WORD_STRIDE = 7919  # a prime, with which the words repeat only when all were said

TEMPLATE = """\
{%- if tools %}<|im_start|>tools\n{{ tools | tojson }}<|im_end|>\n{% endif %}
{%- for message in messages %}<|im_start|>{{ message.role }}\n{{ message.content or '' }}
{%- if message.tool_calls %}{{ message.tool_calls | tojson }}{% endif %}<|im_end|>\n{% endfor %}
{%- if add_generation_prompt %}<|im_start|>assistant\n{% endif %}"""


def token_at(position: int, end_position: int | None) -> int:
    """A word depends only on its position, so that another engine continues a response in the same way."""
    return END_ID if position == end_position else FIRST_WORD_ID + position * WORD_STRIDE % len(WORDS)


def _empty_tokenizer() -> Any:
    from tokenizers import Tokenizer, decoders, models, pre_tokenizers

    tokenizer = Tokenizer(models.BPE(ignore_merges=True))
    tokenizer.pre_tokenizer = pre_tokenizers.ByteLevel(add_prefix_space=False)
    tokenizer.decoder = decoders.ByteLevel()
    return tokenizer


def _with_words(tokenizer: Any, words: Iterable[str], others: Iterable[str]) -> str:
    """The content of tokenizer.json. The special tokens come first, then the words, and then the others."""
    made = json.loads(tokenizer.to_str())
    space = tokenizer.pre_tokenizer.pre_tokenize_str(" a")[0][0][0]  # as a byte-level vocabulary writes it
    tokens = dict.fromkeys([*SPECIAL_TOKENS, *(space + word for word in words), *others])
    made["model"]["vocab"] = {token: number for number, token in enumerate(tokens)}
    tokenizer = tokenizer.from_str(json.dumps(made))
    tokenizer.add_special_tokens(SPECIAL_TOKENS)
    return str(tokenizer.to_str())


def make_word_tokenizer(token_count: int) -> str:
    """For random weights, which say any token. Nearly all are words, so a response is tokenized as it was generated."""
    tokenizer = _empty_tokenizer()
    alphabet = sorted(tokenizer.pre_tokenizer.alphabet())
    words = itertools.chain(WORDS, map("".join, itertools.product(string.ascii_lowercase, repeat=4)))
    return _with_words(tokenizer, itertools.islice(words, token_count - len(SPECIAL_TOKENS) - len(alphabet)), alphabet)


def make_tokenizer() -> str:
    """For a simulated GPU, which says only WORDS."""
    from tokenizers import pre_tokenizers, trainers

    library, tokenizer = Path(sysconfig.get_path("stdlib")), _empty_tokenizer()
    alphabet = pre_tokenizers.ByteLevel.alphabet()
    trainer = trainers.BpeTrainer(vocab_size=TRAINED_TOKENS, initial_alphabet=alphabet, show_progress=False)
    files = sorted([*library.glob("*.py"), *library.glob("pydoc_data/*.py")])
    tokenizer.train_from_iterator((file.read_text(errors="replace") for file in files), trainer)
    return _with_words(tokenizer, WORDS, json.loads(tokenizer.to_str())["model"]["vocab"])


def write_model(folder: Path, shape: Mapping[str, object], tokenizer: str) -> None:
    config = {
        **shape,
        "vocab_size": len(json.loads(tokenizer)["model"]["vocab"]),
        "max_position_embeddings": CONTEXT_TOKENS,
        "eos_token_id": END_ID,
        "dtype": "bfloat16",
    }
    tokenizer_config = {
        "tokenizer_class": "PreTrainedTokenizerFast",
        "eos_token": SPECIAL_TOKENS[END_ID],
        "pad_token": SPECIAL_TOKENS[0],
        "chat_template": TEMPLATE,
        "model_max_length": CONTEXT_TOKENS,
    }
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "config.json").write_text(json.dumps(config))
    (folder / "tokenizer_config.json").write_text(json.dumps(tokenizer_config))
    (folder / "tokenizer.json").write_text(tokenizer)
