"""SGLang's own Llama, under the name by which SGLang finds a model in a module."""

from sglang.srt.models.llama import LlamaForCausalLM

EntryClass = LlamaForCausalLM
