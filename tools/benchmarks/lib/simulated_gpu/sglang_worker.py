"""A worker for SGLang that sleeps for as long as the GPUs would compute. All else is SGLang's own."""

from __future__ import annotations

import mmap
import time
from typing import Any, ClassVar
from unittest import mock

import torch
from sglang.srt.layers.logits_processor import LogitsProcessorOutput
from sglang.srt.managers.tp_worker import TpModelWorker
from sglang.srt.managers.utils import GenerationBatchResult
from sglang.srt.mem_cache.kv_cache_configurator import KVCacheConfigurator
from sglang.srt.model_executor import model_runner
from sglang.srt.platforms import current_platform
from sglang.srt.runtime_context import get_parallel

from .model import UNLIMITED_RESPONSE_TOKENS, token_at
from .profiles import Batch
from .timeline import Board, Timeline

MAP_NORESERVE = 0x4000


def untouched_zeros(*shape: Any, dtype: Any = torch.float32, **_: Any) -> Any:
    """Like torch.zeros(), but only the pages that are written take memory."""
    tensor = torch.empty(*shape, dtype=dtype, device="meta")
    pages = mmap.mmap(-1, max(tensor.nbytes, 1), mmap.MAP_PRIVATE | MAP_NORESERVE)
    return torch.frombuffer(pages, dtype=torch.uint8)[: tensor.nbytes].view(dtype).view(tensor.shape)


class SimulatedRunner(model_runner.ModelRunner):  # type: ignore[misc]
    """It has no weights and no kernels. SGLang's own code sizes its pools, and makes their allocators."""

    board: ClassVar[Board]  # set before SGLang starts
    attn_backend = decode_cuda_graph_runner = prefill_cuda_graph_runner = sliding_window_size = None
    prefill_aware_swa = False
    preloaded_weights_bytes = weight_load_mem_usage = 0

    def load_model(self) -> None:
        self.model, self.dtype = torch.nn.Module(), self.model_config.dtype

    def alloc_memory_pool(self, *arguments: Any, **options: Any) -> None:
        KVCacheConfigurator._profile_available_bytes = lambda *_: self.board.profile.cache_bytes
        # On a CPU, SGLang would refuse an FP8 cache.
        with mock.patch("torch.zeros", untouched_zeros), mock.patch.object(current_platform, "is_cpu", lambda: False):
            super().alloc_memory_pool(*arguments, **options)

    def init_attention_backends(self) -> None:
        """There is no attention to compute."""

    def init_cuda_graphs(self, **_: Any) -> None:
        """There is nothing to capture."""


class Step(GenerationBatchResult):  # type: ignore[misc]
    """A result that is its own CUDA event, for which the scheduler waits before it reads the tokens."""

    def __init__(self, timeline: Timeline, number: int, **members: Any) -> None:
        super().__init__(copy_done=self, **members)
        self.timeline, self.number = timeline, number

    def copy_to_cpu(self, **_: Any) -> None:
        self.copy_done = self

    def synchronize(self) -> None:
        self.timeline.wait(self.number)


def logprobs_of(batch: Any, tokens: list[int]) -> Any:
    """The model is certain of each token. All positions of a prompt have the same alternatives."""
    output = LogitsProcessorOutput(None, next_token_logprobs=torch.zeros(len(tokens)))
    asked = [request.logprob for request in batch.reqs]
    top = [list(range(token, token + one.top_logprobs_num)) for token, one in zip(tokens, asked, strict=True)]
    for kind, ids in (("top", top), ("token_ids", [one.token_ids_logprob or [] for one in asked])):
        values = [[0.0 if one == token else -100.0 for one in row] for token, row in zip(tokens, ids, strict=True)]
        for part, rows in (("idx", ids), ("val", values)):
            setattr(output, f"next_token_{kind}_logprobs_{part}", rows)
            if batch.forward_mode.is_extend():
                spans = zip(rows, batch.extend_logprob_start_lens, batch.extend_lens, strict=True)
                setattr(output, f"input_{kind}_logprobs_{part}", [[row] * (end - start) for row, start, end in spans])
                output.input_token_logprobs = torch.zeros(batch.extend_num_tokens)
    return output


class SimulatedWorker(TpModelWorker):  # type: ignore[misc]
    def _init_model_runner(self) -> None:
        with mock.patch.object(model_runner, "ModelRunner", SimulatedRunner):
            super()._init_model_runner()
        self.timeline = Timeline(SimulatedRunner.board, get_parallel().tp_rank)
        self.chunked: Any = None  # the request whose prompt the last prefill has not finished

    def end_of(self, request: Any) -> int | None:
        """The position at which a response ends by itself. SGLang cuts a missing limit down to what fits."""
        asked, prompt_length = request.sampling_params, len(request.origin_input_ids)
        cache_tokens = self.model_runner.max_total_num_tokens - 2 * self.model_runner.page_size  # that one may take
        is_unlimited = prompt_length + asked.max_new_tokens >= min(self.model_config.context_len, cache_tokens)
        return prompt_length + max(UNLIMITED_RESPONSE_TOKENS, asked.min_new_tokens) if is_unlimited else None

    def forward_batch_generation(self, batch: Any, **_: Any) -> Step:
        """A batch is a prefill, a decode, or empty: an idle rank joins the steps of the others with one token."""
        now, work, tokens = time.monotonic(), Batch(tokens=0 if batch.reqs else 1), []
        is_prefill = batch.forward_mode.is_extend()
        counts = batch.extend_lens if is_prefill else [1] * len(batch.reqs)
        decoding = set(batch.decoding_reqs or ()) if is_prefill else set(batch.reqs)  # see --enable-mixed-chunk
        for request, count, position in zip(batch.reqs, counts, batch.seq_lens.tolist(), strict=True):
            work.add(count, position - count, 0 if request in decoding else position)
            tokens.append(token_at(position, self.end_of(request)))
        admits = not set(batch.reqs) <= {*decoding, self.chunked}
        # The overlap scheduler posts a step before it has read the last, unless it had nothing to do.
        continues = self.timeline.settled < self.timeline.posted or bool(decoding)
        self.chunked = batch.chunked_req if is_prefill else self.chunked
        self.timeline.totals.output_tokens += len(tokens) - (self.chunked in batch.reqs)
        return Step(
            self.timeline,
            self.timeline.post(work, now, admits=admits, continues=continues),
            logits_output=logprobs_of(batch, tokens) if batch.return_logprob else LogitsProcessorOutput(None),
            next_token_ids=torch.tensor(tokens, dtype=torch.int64),
        )
