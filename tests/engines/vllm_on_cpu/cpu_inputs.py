"""The kernels with which vLLM prepares a step and samples its tokens, in plain Python and without speculation.

Each takes the arguments of its namesake in vLLM. `requests` maps the rows of a batch to the places of their requests,
and `starts` has the first token of each row.
"""

from __future__ import annotations

from typing import Any

import torch


def spans(requests: Any, starts: Any) -> list[tuple[int, int, int]]:
    edges = starts.tolist()
    return [(request, edges[row], edges[row + 1]) for row, request in enumerate(requests.tolist())]


def gather_block_table_cpu(table: Any, output: Any, requests: Any, counts: Any, _padded: int) -> None:
    for row, request in enumerate(requests.tolist()):
        count = int(counts[request])
        output[row, :count] = table[request, :count]


def compute_slot_mapping_cpu(*arguments: Any) -> None:
    table, slots, requests, starts, positions, block_size, is_enabled, padding = arguments
    slots.fill_(padding)
    for request, start, end in spans(requests, starts) if is_enabled else []:
        at = positions[start:end]
        slots[start:end] = table[request, at // block_size].long() * block_size + at % block_size


def prepare_prefill_inputs_cpu(*arguments: Any) -> None:
    ids, _, requests, starts, all_ids, prompt_lengths, computed = arguments
    for request, start, end in spans(requests, starts):
        done = int(computed[request])
        if done < prompt_lengths[request]:
            ids[start:end] = all_ids[request, done : done + end - start]


def prepare_pos_seq_lens_cpu(requests: Any, starts: Any, computed: Any, positions: Any, lengths: Any) -> None:
    lengths.zero_()
    for row, (request, start, end) in enumerate(spans(requests, starts)):
        done = int(computed[request])
        lengths[row] = done + end - start
        positions[start:end] = torch.arange(done, done + end - start)


def combine_sampled_and_draft_tokens_cpu(*arguments: Any) -> Any:
    """Returns the tokens whose logits are needed."""
    ids, requests, last, starts, lengths, prompt_lengths, *_ = arguments
    rows = spans(requests, starts)
    for row, (request, _, end) in enumerate(rows):
        if lengths[row] > prompt_lengths[request]:
            ids[end - 1] = int(last[request])
    return torch.tensor([end - 1 for _, _, end in rows], dtype=torch.int64)


def post_update_cpu(*arguments: Any) -> None:
    requests, computed, last, frequencies, sampled, counts, rejected, starts, all_ids, lengths = arguments
    for row, request in enumerate(requests.tolist()):
        if request < 0:
            continue
        for token in sampled[row, : int(counts[row])].tolist():
            last[request] = token
            all_ids[request, int(lengths[request])] = token
            lengths[request] += 1
            if frequencies is not None:
                frequencies[request, token] += 1
        computed[request] += (0 if starts is None else int(starts[row + 1] - starts[row])) - int(rejected[row])


def gumbel_sample_cpu(*arguments: Any) -> Any:
    logits, requests, temperatures, seeds, positions, applies_temperature, *_ = arguments
    chosen = []
    for row, request in enumerate(requests.tolist()):
        scores, temperature = logits[row].float(), float(temperatures[request])
        if temperature > 0:
            source = torch.Generator().manual_seed(hash((int(seeds[request]), int(positions[row]))) % 2**63)
            noise = torch.empty_like(scores).exponential_(generator=source).log()
            scores = (scores / temperature if applies_temperature else scores) - noise
        chosen.append(int(scores.argmax()))
    return torch.tensor(chosen, dtype=torch.int64)


def apply_logit_bias_cpu(logits: Any, requests: Any, positions: Any, *arguments: Any) -> None:
    allowed_counts, allowed, bias_counts, bias_ids, bias, least_lengths, stop_counts, _, stop_ids, _ = arguments
    for row, request in enumerate(requests.tolist()):
        if count := int(allowed_counts[request]):
            ids = allowed[request, :count].long()
            kept = logits[row, ids]
            logits[row] = -torch.inf
            logits[row, ids] = kept
        count = int(bias_counts[request])
        logits[row, bias_ids[request, :count].long()] += bias[request, :count]
        if positions[row] + 1 < least_lengths[request]:
            logits[row, stop_ids[request, : int(stop_counts[request])].long()] = -torch.inf
