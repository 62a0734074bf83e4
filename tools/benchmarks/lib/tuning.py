"""The search over a rival's documented flags.

Every candidate runs with one seed, and the best two with another. The better mean wins. Reported runs have others.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from .table import markdown

SEEDS = (1001, 1002)
FINALISTS = 2
DEFAULTS = ""

_SMG_AFFINITY = "--balance-rel-threshold 4 --disable-worker-overload-protection --worker-warmup-secs 0"
_SMG_BALANCE = "--balance-abs-threshold 2 --balance-rel-threshold 1.1"
SMG_BY_SESSION = "--policy manual --assignment-mode min_group"  # Its clients name their sessions.
SMG = (_SMG_AFFINITY, _SMG_BALANCE, "--cache-threshold 0.7", "--policy prefix_hash", "--policy least_load")
SMG_OVERLOADED = (
    _SMG_AFFINITY,
    "--policy prefix_hash --prefix-token-count 2048",  # The hash has to reach beyond the shared system prompt.
    SMG_BY_SESSION,
    "--max-concurrent-requests 16 --queue-timeout-secs 600",
)

_DYNAMO_CREDIT, _DYNAMO_PREFILL = "--router-kv-overlap-score-credit 4", "--router-prefill-load-scale 10"
_DYNAMO_AFFINITY = f"{_DYNAMO_PREFILL} --router-kv-overlap-score-credit 100"
_DYNAMO_QUEUE = "--router-queue-policy wspt --router-queue-threshold"  # Cached and short prompts go first.
DYNAMO = (
    _DYNAMO_CREDIT,
    _DYNAMO_PREFILL,
    _DYNAMO_AFFINITY,
    f"{_DYNAMO_AFFINITY} --router-predicted-ttl-secs 10",  # It knows a prefix before the engine has reported it.
    f"{_DYNAMO_PREFILL} {_DYNAMO_CREDIT} {_DYNAMO_QUEUE} 1",
)
DYNAMO_BY_SESSION = "--router-session-affinity-ttl-secs 600"  # Its clients name their sessions.
DYNAMO_OVERLOADED = (
    _DYNAMO_CREDIT,
    _DYNAMO_AFFINITY,
    f"{_DYNAMO_AFFINITY} {_DYNAMO_QUEUE} 0",
    f"{_DYNAMO_AFFINITY} {_DYNAMO_QUEUE} 0.5",
    *(f"{DYNAMO_BY_SESSION} {_DYNAMO_QUEUE} {threshold}" for threshold in (0, 0.1, 0.5)),
)

_OFTEN = "--scheduler-interval-seconds 1"
THUNDERAGENT_BOUNDED = "--resume-timeout-seconds 60"
THUNDERAGENT = (
    _OFTEN,
    f"{_OFTEN} --pause-threshold 1 --pause-target 0.95 --resume-hysteresis 0.02",
    f"{_OFTEN} --acting-token-weight 0.5",
    THUNDERAGENT_BOUNDED,
)

Trial = tuple[str, int]  # flags and a seed


@dataclass(frozen=True)
class Tuning:
    """The search of one rival on one workload. The costs so far are its whole state, so it resumes anywhere."""

    rival: str
    workload: str
    candidates: tuple[str, ...]  # besides the defaults
    costs: Mapping[Trial, float]  # lower is better

    def _finalists(self) -> list[str]:
        return sorted((DEFAULTS, *self.candidates), key=lambda flags: self.costs[flags, SEEDS[0]])[:FINALISTS]

    def missing(self) -> list[Trial]:
        """The trials that can run now."""
        first = [(flags, SEEDS[0]) for flags in (DEFAULTS, *self.candidates) if (flags, SEEDS[0]) not in self.costs]
        return first or [(flags, SEEDS[1]) for flags in self._finalists() if (flags, SEEDS[1]) not in self.costs]

    def winner(self) -> str | None:
        """None until the search has ended."""
        if self.missing():
            return None
        return min(self._finalists(), key=lambda flags: sum(self.costs[flags, seed] for seed in SEEDS))


def winners(tunings: Iterable[Tuning]) -> str:
    """A table for the manual."""
    won: dict[tuple[str, str], list[str]] = {}
    for each in tunings:
        won.setdefault((each.rival, f"`{each.winner()}`" if each.winner() else "its defaults"), []).append(
            each.workload
        )
    rows = [(*winner, ", ".join(workloads)) for winner, workloads in sorted(won.items())]
    return markdown(("tuned rival", "best flags", "for"), rows, is_aligned=False)


def trials(tunings: Iterable[Tuning], measure: str) -> str:
    """A table for the terminal. A measure of which more is better has negative costs."""
    rows = []
    for each in tunings:
        for flags in (DEFAULTS, *each.candidates):
            cells = (f"{abs(each.costs[flags, seed]):.3g}" if (flags, seed) in each.costs else "-" for seed in SEEDS)
            rows.append((flags or "defaults", each.rival, each.workload, *cells, "yes" * (flags == each.winner())))
    return markdown(("flags", "rival", "workload", *(f"{measure}, seed {seed}" for seed in SEEDS), "won"), rows)
