"""An executor for vLLM that sleeps for as long as the GPUs would compute. All else is vLLM's own."""

from __future__ import annotations

import time
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any, ClassVar

import numpy as np
from vllm.v1.executor.abstract import Executor
from vllm.v1.outputs import LogprobsLists, ModelRunnerOutput

from .host_tier import HostTier
from .layers import describe_layers
from .model import FIRST_WORD_ID, UNLIMITED_RESPONSE_TOKENS, token_at
from .profiles import Batch
from .timeline import Board, Timeline


@dataclass(slots=True)
class Request:
    prefill_length: int  # of its prompt, and after a preemption also of its output so far
    end_position: int | None  # of the token with which it ends by itself
    logprob_count: int | None


class Step(Future[Any]):
    """vLLM's loop has no other work while it waits for a step, so the wait needs no thread."""

    def __init__(self, finish: Callable[[], Any]) -> None:
        super().__init__()
        self.finish = finish

    def result(self, timeout: float | None = None) -> Any:
        if not self.done():
            self.set_result(self.finish())
        return super().result()


def logprobs_of(sampled: list[list[int]], count: int) -> Any:
    """The model is certain of each token."""
    ids = np.tile(np.arange(FIRST_WORD_ID, FIRST_WORD_ID + count + 1), (len(sampled), 1))
    ids[:, :2] = [tokens or [0] for tokens in sampled]  # the sampled token comes first, and again as the most likely
    values = np.full(ids.shape, -100.0)
    values[:, :2] = 0
    return LogprobsLists(ids, values, np.ones(len(sampled), int))


class SimulatedGpu(Executor):  # type: ignore[misc]
    board: ClassVar[Board]  # set before vLLM starts

    def _init_executor(self) -> None:
        self.timeline = Timeline(self.board, self.parallel_config.data_parallel_rank_local or 0)
        self.layers = describe_layers(self.vllm_config)
        self.requests: dict[str, Request] = {}
        self.host_tier: HostTier | None = None

    @classmethod
    def supports_async_scheduling(cls) -> bool:
        return True

    def check_health(self) -> None:
        """A sleep cannot fail."""

    def collective_rpc(self, method: str, *_: Any, **__: Any) -> list[Any]:
        """Answers vLLM's questions to its workers. Their other methods only change what is on a GPU."""
        answers: dict[str, list[Any]] = {
            "get_kv_cache_layer_configs": [self.layers],
            "get_supported_kv_cache_layouts": [["LBNHC", "LBHNC"]],
            "determine_available_memory": [self.board.profile.cache_bytes],
            "get_supported_tasks": [("generate",)],
            "compile_or_warm_up_model": [],
        }
        return answers.get(method, [None])

    def initialize_from_config(self, configs: list[Any]) -> None:
        if self.vllm_config.kv_transfer_config is not None:
            profile = self.board.profile
            self.host_tier = HostTier(profile.cache_bytes // configs[0].num_blocks, profile.gpus_per_rank)

    def admit(self, new: Any) -> None:
        asked, prompt_length = new.sampling_params, len(new.prompt_token_ids)
        is_unlimited = prompt_length + asked.max_tokens >= self.model_config.max_model_len
        end_position = prompt_length + max(UNLIMITED_RESPONSE_TOKENS, asked.min_tokens) if is_unlimited else None
        self.requests[new.req_id] = Request(len(new.prefill_token_ids), end_position, asked.logprobs)

    def execute_model(self, plan: Any, non_block: bool = False) -> Any:
        now = time.monotonic()
        for name in plan.finished_req_ids:
            self.requests.pop(name, None)
        continued = plan.scheduled_cached_reqs
        computed = dict(zip(continued.req_ids, continued.num_computed_tokens, strict=True))
        for new in plan.scheduled_new_reqs:
            self.admit(new)
            computed[new.req_id] = new.num_computed_tokens

        batch, sampled, logprob_count = Batch(), [], -1
        for name, count in plan.num_scheduled_tokens.items():
            request, position = self.requests[name], computed[name] + count
            batch.add(count, computed[name], request.prefill_length)
            sampled.append([token_at(position, request.end_position)] if position >= request.prefill_length else [])
            if request.logprob_count is not None:
                logprob_count = max(logprob_count, request.logprob_count)
        output = ModelRunnerOutput(req_ids=list(plan.num_scheduled_tokens), sampled_token_ids=sampled)
        if logprob_count >= 0:
            output.logprobs = logprobs_of(sampled, logprob_count)
        if self.host_tier:
            self.host_tier.begin(plan.kv_connector_metadata, now)
        # A plan without tokens only tells the workers what has ended, and what to copy.
        admits, continues = bool(plan.scheduled_new_reqs), bool(continued.req_ids)
        step = self.timeline.post(batch, now, admits=admits, continues=continues) if sampled else None
        self.step = Step(lambda: self.finish(step, output))
        return self.sample_tokens(None, non_block)

    def finish(self, step: int | None, output: Any) -> Any:
        if step is not None:
            self.timeline.wait(step)
        self.timeline.totals.output_tokens += sum(map(len, output.sampled_token_ids))
        if self.host_tier:
            output.kv_connector_output = self.host_tier.take_ended(time.monotonic())
        return output

    def sample_tokens(self, grammar: Any, non_block: bool = False) -> Any:
        return self.step if non_block else self.step.result()

    def execute_dummy_batch(self) -> None:
        """An idle rank joins the steps of the others with one token. Like a busy one, it stays a step ahead."""
        step = self.timeline.post(Batch(tokens=1), time.monotonic(), admits=False, continues=False)
        self.timeline.wait(step - 1)
