"""Loads the tokenizer and tokenizes aiperf's corpus once, in its fork server, rather than for 10 s in every run.

It changes neither the prompts nor what is measured. aiperf 0.13's decoding processes also cannot load a tokenizer from
a folder, and get this one instead. GV_TOKENIZER names the folder.
"""

import importlib
import os
from types import SimpleNamespace
from typing import Any

# Only aiperf's Python has the modules, so the checker of types cannot follow import statements.
_Tokenizer = importlib.import_module("aiperf.common.tokenizer").Tokenizer
_Generator = importlib.import_module("aiperf.dataset.generator.prompt").PromptGenerator

_tokenizer = _Tokenizer.from_pretrained(os.environ["GV_TOKENIZER"], resolve_alias=False)
_first = SimpleNamespace(_corpus=None, tokenizer=_tokenizer, debug=lambda _: None)
_Generator._initialize_corpus(_first)


def _share_corpus(generator: Any) -> None:
    generator._tokenized_corpus, generator._corpus_size = _first._tokenized_corpus, _first._corpus_size


_Tokenizer.from_pretrained = staticmethod(lambda *_, **__: _tokenizer)
_Generator._initialize_corpus = _share_corpus
