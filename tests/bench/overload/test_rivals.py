"""`tools/bench load rivals`: what rivals are told, the search, and the clients when a router dies. No engine runs."""

import asyncio
import json
import re
import selectors
import unittest
from dataclasses import replace
from functools import partial
from unittest import mock

from lib.load import contenders, schedule
from lib.load.contenders import DEFAULT, NATIVE_THUNDERAGENT, TWO_TIER, Contender, Routers
from lib.load.figures import Figures
from lib.load.point import Point
from lib.load.store import RESULTS, Record, Store
from lib.load.suites import rivals, rivals_report
from lib.load.tuning import ON_H100, SEEDS
from lib.load.workloads.client import Client
from lib.load.workloads.own import Skewed
from lib.load.workloads.senders import Agents, Writer

ANSWER = b'data: {"content":"a","usage":{"prompt_tokens":1,"completion_tokens":1}}\n\ndata: [DONE]\n\n'
QUICK = Agents(0, 1, (1, 1), 1, 5, turns=(3, 3), pause_s=(0.01, 0.01), ramp_s=0)
ALL = rivals.choices(rivals.LOADS, rivals.VARIANTS, 3)


class Plans(unittest.TestCase):
    def test_the_published_runs_are_complete(self) -> None:
        self.assertEqual(rivals.plan(ALL, 240, 3).missing(Store(RESULTS / rivals.SUITE.file).records), [])

    def test_the_page_and_the_chart_are_what_the_data_gives(self) -> None:
        files = rivals_report.files()
        self.assertEqual(list(files), [rivals_report.PAGE, rivals_report.CHART])
        for path, text in files.items():
            self.assertEqual(path.read_text(), text, "tools/bench load rivals --docs --report writes it")

    def test_grapevine_alone_is_measured_anew_on_default_engines_and_side_by_side(self) -> None:
        plan = rivals.plan(rivals.choices(rivals.LOADS, [DEFAULT], 3), 240, 3)
        covered = plan.covered(Store(RESULTS / rivals.SUITE.file).records)
        self.assertEqual([(each.contender.name, each.fleet) for each in covered], [(DEFAULT, "vllm-2-dense")] * 9)
        running = schedule.Schedule(mock.Mock(), Store(), plan)
        running._running[mock.Mock()] = plan.points[0]
        self.assertEqual(running._next(), replace(plan.points[0], seed=2))

    def test_one_seed_under_overload_chooses_the_tuning_of_both_loads(self) -> None:
        plan = rivals.plan(rivals.choices(("dense-15", "dense-42"), [TWO_TIER], 1), 240, 3)
        trials, best = plan.missing({}), ON_H100[TWO_TIER][0]
        self.assertEqual([(each.load, each.seed) for each in trials], [(42, SEEDS[0])] * (1 + len(ON_H100[TWO_TIER])))

        def record(point: Point) -> Record:
            figures = Figures(2 if point.contender.tuning == best else 1, 1, 1, 1)
            return Record(point, plan.setups[point.pair].setting, {"turns": figures})

        points = plan.missing({each: record(each) for each in trials})
        self.assertEqual([(each.load, each.contender.tuning) for each in points], [(15, best), (42, best)])


class Policies(unittest.TestCase):
    def policy(self, name: str, tuning: str) -> dict[str, object]:
        return contenders.dynamo_policy(Contender(name, 1, tuning))

    def test_parameters_go_to_the_part_of_dynamo_that_takes_them(self) -> None:
        for name, kind, selected in (
            (TWO_TIER, "dynamo-two-tier-cost-fn", {"x": 0.5}),
            (NATIVE_THUNDERAGENT, "thunderagent", {}),
        ):
            policy = self.policy(name, "--flag 1 x=0.5")
            instance = {"name": kind, "type": kind, "parameters": selected}
            self.assertEqual(policy.pop("worker_selection"), {"aggregated": kind, "instances": [instance]})
            classifier = {"request_classifier": {"type": kind, "parameters": {"x": 0.5}}}
            self.assertEqual(policy, {} if selected else classifier)

    def test_a_busy_threshold_gives_dynamo_the_tenants_weights(self) -> None:
        text = json.dumps(self.policy(TWO_TIER, "prefill_busy_threshold=0"))
        self.assertEqual(re.findall(r'"policy_family": "(.)", "quantum": (\d+)', text), [("a", "4096"), ("b", "1024")])
        self.assertIn('"parameters": {}', text)


class SkippingSelector(selectors.DefaultSelector):
    """Its time passes only while no socket is ready, so a run has the same turns on a machine of any speed."""

    now = 1000.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        ready = super().select(None if timeout is None else min(timeout, 0.001))
        if not ready:
            self.now += timeout or 0
        return ready


class SkewedTenants(unittest.IsolatedAsyncioTestCase):
    def loop_factory(self) -> asyncio.AbstractEventLoop:
        selector = SkippingSelector()
        self.enterContext(mock.patch("time.monotonic", lambda: selector.now))
        return asyncio.SelectorEventLoop(selector)

    async def asyncSetUp(self) -> None:
        """Plays against three stand-ins for routers, and notes the router, tenant and program of each request."""
        self.seen: list[tuple[int, str, dict[str, object]]] = []
        self.killed_at = 0  # in `seen`

        async def serve(number: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            try:
                head = (await reader.readuntil(b"\r\n\r\n")).decode()
                body = json.loads(await reader.readexactly(int(re.findall(r"content-length: (\d+)", head)[0])))
                tenant = re.findall(r"x-smg-tenant-id: (.)", head)[0]
                self.seen.append((number, tenant, json.loads(body["vllm_xargs"]["agentic_context"])))
                writer.write(b"HTTP/1.1 200 OK\r\n\r\n" + ANSWER)
            except asyncio.IncompleteReadError:
                pass  # The run has ended.
            writer.close()

        servers = [await asyncio.start_server(partial(serve, number), "127.0.0.1") for number in range(3)]
        for server in servers:
            self.addCleanup(server.close)

        def kill(_: object) -> None:
            self.killed_at = len(self.seen)
            servers[0].close()

        routers = Routers([], program={"hint": 6}, programs=[mock.Mock(send=kill)])
        stage = mock.Mock(point=mock.Mock(load=12, seed=1), setting=mock.Mock(seconds=0.4), routers=routers)
        workload, client = Skewed("", QUICK), Client([each.sockets[0].getsockname()[1] for each in servers])
        self.figures = await workload._measure(stage, workload.players(stage, client, Writer()))

    async def test_tenants_meet_only_after_the_kill_and_sessions_stay_with_their_router(self) -> None:
        before, after = self.seen[: self.killed_at], self.seen[self.killed_at :]
        self.assertEqual({each[:2] for each in before}, {(0, "a"), (1, "b"), (2, "b")})
        self.assertLessEqual({(1, "a"), (2, "a")}, {each[:2] for each in after})
        places = {(each[2]["program_id"], each[0]) for each in self.seen if each[0]}
        self.assertEqual(len(places), len(dict(places)))
        for phase in ("a before", "b before", "a after", "b after"):
            self.assertGreater(self.figures[phase].per_s, 0)

    async def test_only_the_last_turn_ends_a_program(self) -> None:
        first = self.seen[0][2]["program_id"]
        same = {"program_id": first, "expected_output_length": 5, "hint": 6}
        turns = [context for _, _, context in self.seen if context["program_id"] == first]
        self.assertEqual(turns, [same | {"expected_resume": each} for each in (True, True, False)])
