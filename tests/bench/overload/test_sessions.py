"""`tools/bench load sessions`: the prompts that a trace becomes, its users and their figures. No engine runs."""

import asyncio
import itertools
import json
import re
import tempfile
import unittest
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any, ClassVar
from unittest import mock

from lib.load.contenders import Contender, Routers
from lib.load.figures import Figures, Request, Turn
from lib.load.reports.tables import row_for_each
from lib.load.store import Record, line_of, record_of
from lib.load.suites import sessions
from lib.load.suites.suite import Choice
from lib.load.workloads import client, recorded
from lib.load.workloads.client import Client
from lib.load.workloads.scripts import Cuts, Prompt, Script, Step, read_test_half, script_of, tokens_of
from lib.load.workloads.senders import Agents, Writer
from lib.load.workloads.traces import Json
from lib.run import BenchmarkError

ANSWER = b'data: {"content":"a","usage":{"prompt_tokens":1,"completion_tokens":1}}\n\ndata: [DONE]\n\n'
CUTS = Cuts(turns_max=20, pause_max_s=10)
FOREVER_S = 600


def row(*runs: tuple[int, int], **more: object) -> Json:
    """Ten tokens follow its last whole block."""
    tokens = 64 * sum(count for _, count in runs) + 10
    return {"agent": "", "t": 0, "type": "n", "in": tokens, "out": 50, "h": runs, "think_time": 0} | more


def call(agent: str, *rows: Json) -> Json:
    return {"type": "subagent", "requests": [each | {"agent": agent} for each in rows]}


def script(*session: Json, context_tokens: int = 262_144) -> Script:
    return script_of(list(session), CUTS.pause_max_s, context_tokens, Writer(), "1")


def steps(*session: Json, context_tokens: int = 262_144) -> list[Step]:
    return [step for stage in script(*session, context_tokens=context_tokens) for agent in stage for step in agent]


def shared_tokens(one: Prompt, other: Prompt) -> int:
    pairs = zip(*(b"".join(each.content for each in prompt) for prompt in (one, other)), strict=False)
    return len(list(itertools.takewhile(lambda pair: pair[0] == pair[1], pairs))) // 4


def roles(prompt: Prompt) -> str:
    return "".join(each.role[0] for each in prompt)


def write_trace(test: unittest.TestCase, *trace: list[Json]) -> Path:
    """Returns the folder for --traces."""
    folder = Path(test.enterContext(tempfile.TemporaryDirectory()))
    lines = (json.dumps(each | {"trace": f"t{at}"}) for at, session in enumerate(trace) for each in session)
    (folder / sessions.TRACE).parent.mkdir()
    (folder / sessions.TRACE).write_text("\n".join(lines))
    return folder


class Scripts(unittest.TestCase):
    def test_a_turn_adds_a_response_and_a_question_up_to_the_recorded_size(self) -> None:
        first, second = (each.prompt for each in steps(row((1, 100)), row((1, 110))))
        self.assertEqual((tokens_of(first), tokens_of(second)), (6410, 7050))
        self.assertEqual((second[:2], roles(second), len(second[2].content)), (first, "suau", 4 * 50))

    def test_an_edit_ends_the_shared_prefix_and_keeps_the_last_messages(self) -> None:
        for blocks in (90, 70):
            played = steps(row((1, 50)), row((1, 100)), row((1, 105)), row((1, 20), (200, blocks)))
            before, after = played[2].prompt, played[3].prompt
            self.assertAlmostEqual(shared_tokens(before, after), 20 * 64, delta=32)
            self.assertEqual((after[-3], tokens_of(after)), (before[-1], 64 * (20 + blocks) + 10))

    def test_a_prompt_that_shares_no_block_is_an_edit_of_the_system_prompt(self) -> None:
        before, after = (each.prompt for each in steps(row((1, 500)), row((600, 510))))
        self.assertEqual((shared_tokens(before, after), after[1], roles(after)), (1, before[1], "suau"))

    def test_an_edit_right_after_the_system_prompt_leaves_that_whole(self) -> None:
        before, after = (each.prompt for each in steps(row((1, 100)), row((1, 20), (200, 90))))
        self.assertEqual((after[0], roles(after), tokens_of(after)), (before[0], "suau", 7050))

    def test_a_compaction_keeps_only_the_system_prompt(self) -> None:
        _, before, after = (each.prompt for each in steps(row((1, 50)), row((1, 100)), row((1, 10), (200, 20))))
        self.assertEqual((roles(after), after[0], tokens_of(after[:1])), ("su", before[0], 640))
        self.assertAlmostEqual(shared_tokens(before, after), 640, delta=32)

    def test_cut_prompts_still_extend_each_other_and_fit_the_engine(self) -> None:
        session = [row((1, 5000 + each), out=9000) for each in range(3)]
        for context_tokens, wanted in ((262_144, 250_000), (32_000, 28_000)):
            *_, before, last = steps(*session, context_tokens=context_tokens)
            self.assertEqual((tokens_of(last.prompt), last.output_tokens), (wanted, 4000))
            self.assertEqual(last.prompt[:-2], before.prompt)

    def test_subagents_share_their_own_prefix_and_their_time_is_no_pause_of_the_parent(self) -> None:
        one = call("a", row((100, 10), (110, 5)), row((100, 10), (110, 9), t=20, api_time=5, think_time=3))
        other = call("b", row((100, 10), (200, 5)))
        session = row((1, 50), think_time=7), one, other, row((1, 51), think_time=29), row((1, 52), think_time=99)
        pauses = [[[step.pause_s for step in agent] for agent in stage] for stage in script(*session)]
        self.assertEqual(pauses, [[[0]], [[0, 3], [0]], [[4, 10]]])
        parent, first, _, sibling, resumed, _ = (each.prompt for each in steps(*session))
        self.assertEqual((shared_tokens(parent, first), resumed[:2]), (0, parent))
        self.assertEqual((roles(sibling), sibling[0]), ("su", first[0]))

    def test_only_odd_sessions_are_played_and_a_long_one_keeps_its_first_subagent(self) -> None:
        long = [row((1, 1), t=at) for at in range(10)]
        calling = [*long[:7], row((9, 1), agent="a"), *long[7:]]
        half = read_test_half(write_trace(self, long[:1], long, long[:2], calling) / sessions.TRACE, 4)
        found = [[each.get("agent_id", each["t"]) for each in session] for session in half]
        self.assertEqual(found, [[0, 1, 2, 3], [5, 6, "a", 7, 8]])


class Waits(unittest.TestCase):
    SERVED = Turn("a", False, [Request(10, 11, 12)])

    def test_a_wait_begins_with_the_first_try_and_starts_are_no_stalls(self) -> None:
        retried = Turn("a", False, [Request(0, None, 300, "timeout"), Request(301, 320, 330)])
        figures = Figures.of_turns([Turn("b", True, [Request(0, 400, 401)]), retried, self.SERVED], 0, 1000)
        self.assertEqual((figures.longest_stall_s, figures.longest_start_s, figures.first_p50_s), (320, 400, 320))
        self.assertEqual((figures.sent, figures.failed, figures.failed_begun_sessions), (4, 1, 0))

    def test_a_turn_that_still_waits_counts_until_the_end_also_between_two_tries(self) -> None:
        for last in (Request(401), Request(401, None, 999.5, "timeout")):
            waiting = Turn("a", False, [Request(100, None, 400, "timeout"), last])
            self.assertEqual(Figures.of_turns([waiting, self.SERVED], 0, 1000).longest_stall_s, 900)

    def test_a_turn_that_was_given_up_counts_until_then(self) -> None:
        tries = [Request(100, None, 400, "timeout"), Request(401, None, 701, "timeout")]
        figures = Figures.of_turns([Turn("b", False, tries, is_given_up=True), self.SERVED], 0, 1000)
        self.assertEqual((figures.longest_stall_s, figures.failed_begun_sessions), (601, 1))


class Playing(unittest.IsolatedAsyncioTestCase):
    """Against a stand-in for a router, which tells the turns apart by their `max_tokens`."""

    PLAIN: ClassVar = [row((1, 2), out=1), row((1, 3), out=2)]
    CALLING: ClassVar = [
        row((1, 2), out=3),
        call("a", row((9, 2), out=4)),
        call("b", row((19, 2), out=5)),
        row((1, 3), out=6),
    ]

    async def asyncSetUp(self) -> None:
        self.seen: list[int] = []
        self.heads: list[str] = []
        self.holds: Callable[[int], bool] = lambda _: False
        self.refuses: Callable[[int], bool] = lambda _: False
        server = await asyncio.start_server(self.serve, "127.0.0.1")
        self.addCleanup(server.close)
        self.client = Client([server.sockets[0].getsockname()[1]])
        self.enterContext(mock.patch.object(client, "RETRY_S", (0, 0)))
        self.enterContext(mock.patch.object(recorded, "RAMP_S", 0))

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            self.heads.append(head := (await reader.readuntil(b"\r\n\r\n")).decode())
            body = json.loads(await reader.readexactly(int(re.findall(r"content-length: (\d+)", head)[0])))
            self.seen.append(turn := body["max_tokens"])
            if self.holds(turn):
                writer.write(b"HTTP/1.1 200 OK\r\n\r\n: keep-alive\n\n")
                await reader.read()
            else:
                writer.write(b"HTTP/1.1 429 No\r\n\r\n" if self.refuses(turn) else b"HTTP/1.1 200 OK\r\n\r\n" + ANSWER)
        except asyncio.IncompleteReadError, ConnectionError:
            pass  # The client has left.
        finally:
            writer.close()

    async def play(self, *played: list[Json], seconds: float = FOREVER_S) -> Figures:
        setting = mock.Mock(seconds=seconds, scale=mock.Mock(context_tokens=262_144))
        stage = mock.Mock(point=mock.Mock(load=1, seed=1), setting=setting, routers=Routers([]))
        stage.site.stopping.is_set.return_value = False
        workload = recorded.Recorded("", played, CUTS, FOREVER_S)
        return (await workload._play(stage, workload.players(stage, self.client, Writer()))).figures

    async def test_a_run_ends_with_its_set_and_a_parent_goes_on_after_its_subagents(self) -> None:
        figures = await self.play(self.PLAIN, self.CALLING)
        calling = [each for each in self.seen if each > 2]
        self.assertEqual((sorted(self.seen), calling[0], calling[-1]), ([1, 2, 3, 4, 5, 6], 3, 6))
        self.assertEqual((figures.sessions, figures.finished_sessions, figures.failed), (2, 2, 0))
        self.assertIsNotNone(figures.finish_s)
        self.assertNotIn("session", "".join(self.heads))

    async def test_a_set_that_the_time_cuts_has_no_time_to_finish(self) -> None:
        self.holds = lambda _: True
        figures = await self.play(self.PLAIN, seconds=0.05)
        self.assertEqual((figures.finish_s, figures.finished_sessions, figures.failed_begun_sessions), (None, 0, 0))

    async def test_failed_subagents_fail_one_begun_session_and_the_user_takes_the_next(self) -> None:
        self.refuses = lambda turn: turn in (4, 5)
        figures = await self.play(self.CALLING, self.PLAIN)
        self.assertEqual([Counter(self.seen)[turn] for turn in range(1, 7)], [1, 1, 1, 5, 5, 0])
        self.assertEqual((figures.finish_s, figures.finished_sessions, figures.failed_begun_sessions), (None, 1, 1))

    async def test_a_refused_start_is_tried_until_it_is_served(self) -> None:
        self.refuses = lambda _: len(self.seen) <= 7
        figures = await self.play(self.PLAIN)
        self.assertEqual((self.seen, figures.finished_sessions, figures.failed), ([1] * 8 + [2], 1, 7))

    async def test_a_client_that_gets_only_keep_alives_gives_up_after_five_tries(self) -> None:
        self.holds, impatient = (lambda _: True), replace(self.client, patience_s=0.01)
        self.assertIsNone(await impatient.turn([], 1, "", is_first=False, is_last=False))
        failures = [each.failure for each in impatient.requests]
        self.assertEqual(failures, ["TimeoutError('no token within 0.01 s')"] * 5)

    async def test_agents_without_a_limit_of_patience_try_on_and_mark_their_starts(self) -> None:
        self.refuses = lambda _: 1 < len(self.seen) <= 8
        agents = Agents(1, 1, (1, 1), 1, 5, turns=(2, 2), pause_s=(0, 0), ramp_s=0)
        ends = mock.AsyncMock(side_effect=[None, InterruptedError])
        with mock.patch.object(Client, "end_session", ends), self.assertRaises(ExceptionGroup):
            await agents.play(self.client, "1")
        turns = [(each.is_first, len(each.tries)) for each in self.client.turns]
        self.assertEqual(turns, [(True, 1), (False, 8), (True, 1), (False, 1)])


class Suites(unittest.TestCase):
    def choice(self, *names: str, cuts: Cuts = CUTS, **options: Any) -> Choice:
        suite = sessions.suite(names, sessions.Options(write_trace(self, *[[row((1, 2))]] * 200), cuts, **options))
        return Choice(suite, list(suite.loads.values()), [Contender("grapevine", 3)], range(1, 2))

    def record(self, choice: Choice, **figures: Any) -> Record:
        plan = choice.plan(choice.suite.seconds)
        point = plan.points[0]
        return Record(point, plan.setups[point.pair].setting, {"turns": Figures(1, 1, 1, 1, **figures)})

    def test_each_load_has_its_own_time_unless_one_is_given(self) -> None:
        for seconds, wanted in ((None, [3600, 3600, 3600, 900]), (1200, [1200] * 4)):
            choice = self.choice(*sessions.NAMES, seconds=seconds)
            setups = choice.plan(choice.suite.seconds).setups
            self.assertEqual([each.setting.seconds for each in setups.values()], wanted)

    def test_other_cuts_make_another_setting(self) -> None:
        all_cuts = CUTS, CUTS, replace(CUTS, pause_max_s=300), replace(CUTS, turns_max=30)
        self.assertEqual(len({self.record(self.choice("moe", cuts=each)).setting for each in all_cuts}), 3)

    def test_only_the_loads_that_play_the_trace_need_it(self) -> None:
        options = sessions.Options(None, CUTS)
        self.assertEqual(list(sessions.suite(["longer"], options).loads), ["longer"])
        self.assertRaisesRegex(BenchmarkError, "give --traces", sessions.suite, ["moe"], options)

    def test_the_fill_sets_the_users_and_each_needs_a_session(self) -> None:
        self.assertEqual([self.choice("moe", fill=each).loads[0].agents for each in (1, 5)], [20, 100])
        self.assertRaisesRegex(BenchmarkError, "100 test sessions for the 101", self.choice, "moe", fill=5.01)

    def test_a_record_without_the_figures_of_sessions_opens(self) -> None:
        line = line_of(record := self.record(self.choice("moe")))
        line["players"]["turns"] = {name: each for name, each in line["players"]["turns"].items() if each is not None}
        self.assertEqual(record_of(line), record)

    def test_an_unfinished_set_is_slower_than_any_other(self) -> None:
        choice = self.choice("moe")
        for times_s, wanted in (((900, None, 1000), "1000"), ((900, None, None), "-")):
            runs = [self.record(choice, finish_s=each) for each in times_s]
            _, [cells] = row_for_each({("moe", choice.contenders[0]): runs}, sessions.COLUMNS[:1])
            self.assertEqual(cells[-1], wanted)
