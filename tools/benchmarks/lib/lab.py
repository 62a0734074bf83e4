"""Runs `replay lab`, which simulates routers and engines in virtual time."""

import json
from pathlib import Path
from typing import Any

from .run import BIN, output_of

Json = dict[str, Any]
REPLAY = BIN / "replay"


def simulate(*flags: object, program: Path = REPLAY) -> list[Json]:
    """Returns the results. Agents have a line for each, and traces one object with all of them."""
    output = output_of(program, "lab", "--json", *flags)
    return json.loads(output)["results"] if output.startswith("{\n") else list(map(json.loads, output.splitlines()))
