"""When each step of an engine ends, and how long its GPUs have waited for the CPU.

Each rank is a process of its own, and posts its batches on a board in shared memory. Every layer's experts need the
tokens of all ranks, so a step begins when the last rank has posted it, and lasts as long as the slowest takes. All
ranks work out the same times from the same posts, so they need no lock. Most engines have one rank.
"""

from __future__ import annotations

import ctypes
import time
from multiprocessing.sharedctypes import RawArray

from .profiles import Batch, Profile

# A shared machine delays processes for far longer than a real engine's host does. A step that only continues
# requests would have been the same in time, so it may begin up to so long before it is posted.
CATCH_UP_S = 0.25
KEPT_STEPS = 8  # an engine has at most two steps under way, so no rank is that far ahead of another
POLL_S = 0.001


class Post(ctypes.Structure):
    _fields_ = (
        ("step", ctypes.c_int64),  # counted from 1, and written last
        ("tokens", ctypes.c_int64),
        ("earliest_at", ctypes.c_double),
        ("own_s", ctypes.c_double),
        ("continues", ctypes.c_bool),  # it has requests of the step before, so a real GPU would not have rested
    )


class Totals(ctypes.Structure):
    _fields_ = tuple(
        (name, ctypes.c_double) for name in ("steps", "busy_s", "lost_s", "prompt_tokens", "output_tokens")
    )


class Board:
    """It must exist before the engine's processes are forked."""

    def __init__(self, profile: Profile) -> None:
        self.profile = profile
        self.ranks = profile.ranks
        self.posts = RawArray(Post, self.ranks * KEPT_STEPS)
        self.totals = RawArray(Totals, self.ranks)

    def posts_of(self, step: int) -> list[Post]:
        first = step % KEPT_STEPS * self.ranks
        return list(self.posts[first : first + self.ranks])


class Timeline:
    """One rank's view."""

    def __init__(self, board: Board, rank: int) -> None:
        self.board = board
        self.rank = rank
        self.totals = board.totals[rank]
        self.posted = 0
        self.settled = 0  # the last step whose end is known
        self.end_at = 0.0  # of that step

    def post(self, batch: Batch, now: float, *, admits: bool, continues: bool) -> int:
        """Returns the number of the step. `admits`: it has a request that is new, or was preempted."""
        self.posted += 1
        post = self.board.posts_of(self.posted)[self.rank]
        post.tokens, post.own_s, post.continues = batch.tokens, self.board.profile.own_s(batch), continues
        post.earliest_at = now if admits else now - CATCH_UP_S
        post.step = self.posted
        self.totals.prompt_tokens += batch.prompt_tokens
        return self.posted

    def settle(self, step: int) -> bool:
        """Work out the ends of the steps up to this one. False: a rank has not posted it yet."""
        while self.settled < step:
            posts = self.board.posts_of(self.settled + 1)
            if any(post.step != self.settled + 1 for post in posts):
                return False
            begin_at = max(self.end_at, *(post.earliest_at for post in posts))
            seconds = max(post.own_s for post in posts) + self.board.profile.shared_s(
                sum(post.tokens for post in posts)
            )
            if any(post.continues for post in posts):
                self.totals.lost_s += begin_at - self.end_at
            self.totals.steps += 1
            self.totals.busy_s += seconds
            self.settled, self.end_at = self.settled + 1, begin_at + seconds
        return True

    def wait(self, step: int) -> None:
        """Return when the step has ended."""
        while not self.settle(step):
            time.sleep(POLL_S)
        if (left_s := self.end_at - time.monotonic()) > 0:
            time.sleep(left_s)
