"""The table in which benchmarks compare routers round by round."""

import io
import math
import unittest
from contextlib import redirect_stdout

from lib.table import Table


class Rounds(unittest.TestCase):
    def test_a_round_without_a_result_shifts_no_other(self) -> None:
        table = Table()
        for ours, theirs in ((1.0, math.nan), (math.nan, 2.0), (4.0, 8.0)):
            table.add("latency", "grapevine", ours)
            table.add("latency", "rival", theirs)
            table.add("latency", "stuck", math.nan)
        with redirect_stdout(io.StringIO()) as printed:
            table.print("rival", "stuck")
        cells = printed.getvalue().splitlines()[-1].replace("|", " ").split()
        self.assertEqual(cells, ["latency", "2.50", "5.00", "-", "0.50", "-"])
