"""A sweep measures one load of another part over TTFT targets."""

from dataclasses import replace
from functools import partial

from . import on_dynamo, on_mocks
from .contenders import DEFAULT, OFF
from .sweep_report import PAGE, report_of

# No router can meet 1 s here, since an idle engine takes longer to prefill the first turn of a session.
TARGET = replace(
    on_mocks.PART,
    name="target",
    data="target",
    loads=("60",),
    contenders=(OFF, DEFAULT, "2x", "1.5x", "1.25x", "0.5x", "1s"),
    other_contenders=(),
    runs=1,
    report=report_of,
    page=PAGE,
    is_sweep=True,
)
# Dynamo's routers work only with its own engines. Other routers reach the same engines through a frontend each.
# The data is that of the part `dynamo`, so that their common points are measured once.
FRONTIER = replace(
    on_dynamo.PART,
    name="frontier",
    loads=("2.0",),
    contenders=(
        *(OFF, "40s", "30s", "25s", "20s", "15s", "smg", "smg-tuned"),
        *on_dynamo.PART.contenders,
        "thunderagent-bounded",
    ),
    other_contenders=(),
    report=partial(report_of, chart_file="frontier.svg"),
    page=PAGE,
    is_sweep=True,
)
