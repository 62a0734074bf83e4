"""docs/reference/metrics.md, from every GV_METRIC() row and from the counters of the mesh.

The meaning is the row's help text, followed by its `.remark`, which has what is too long for /metrics.
"""

import re
from dataclasses import dataclass

from generators.c_source import code_list, refuse, sentence, sources, string, strings, x_rows
from generators.page import Tree, heading, paragraph, table

# The first pattern that matches the name behind "gv_" decides.
SECTIONS = {
    "Requests": r"http|time_to|ttft_|token_time|router_|retries|client_|exchanges|proxy_",
    "Workers": r"worker(?!_(working|horizon))|engine_|upstream_|idle_up|panic_|discovery_",
    "Models and autoscaling": r"model_",
    "Routing and caches": r"decisions|prompt_|cached_|trie_|prefills?_",
    "Admission control and queues": r"queue_|admission_|requests_awaiting|worker_",
    "Mid-stream failover": r"stream_",
    "Tenants": r"tenant_",
    "Providers and fallbacks": r"provider_|fallback_",
    "The mesh": r"mesh_",
    "The process and its network": r"",
}

INTRODUCTION = """Look up a metric that a node serves at `/metrics` of its admin port (`--prometheus-port`).
[monitoring.md](../monitor/monitoring.md) shows how to scrape them, and has alerts and dashboards.
A metric is absent until it
has a value, and so are those of features that are off."""
ADDING = """Counters and histograms count the requests of one node, so take their `sum` over the nodes. Gauges of
workers and models describe the whole cluster on every node, so take their `max`."""
LABELS = """The label `worker` is the worker's URL, `pool` is `regular`, `prefill` or `decode`, and `key` is
`POOL::MODEL`. `loop` is a thread of the node, `endpoint` is the API of a request (`local` if the node serves it
itself), and `class` is a [priority class](../features/admission-control.md)."""
TERMS = """[concepts.md](../start/concepts.md) explains the terms.
In the metrics of the mesh, an operation is one change to
the index of cached prefixes, a batch is a message with several operations, and a snapshot is a copy of a node's state.
A session is a TCP connection between two nodes there, and a datagram is a UDP message that checks who is alive."""


@dataclass
class Metric:
    name: str
    kind: str
    labels: list[str]
    meaning: str


def read_metrics(tree: Tree) -> list[Metric]:
    metrics: list[Metric] = []
    faults: list[str] = []
    for file in sources(tree):
        for found, (_, kind, literal, text, *rest) in file.calls(r"(?<=\n)GV_METRIC"):
            place, name = file.place(found.start()), string(literal)
            members = {key.strip(". \n"): value for key, _, value in (item.partition("=") for item in rest)}
            labels, remark = strings(members.get("labels", "")), string(members.get("remark", ""))
            if not name or not string(text):
                faults.append(f"{place}: metric {name} has no description: give it a name and a help as text")
            strangers = set(re.findall(r"^`([a-z]+)` is ", remark)) - set(labels)
            faults += [f"{place}: {name} has no label {label}" for label in sorted(strangers)]
            meaning = " ".join(sentence(part) for part in (string(text), remark) if part)
            metrics.append(Metric(name, kind.lower(), labels, meaning))
        for counters in re.findall(r"(\w+)\(COUNTER_FAMILY\)", file.code):
            for name, text in x_rows(tree, counters):
                metrics.append(Metric(f"gv_mesh_{name}_total", "counter", [], sentence(string(text))))
        faults += [
            f"{file.place(found.start())}: metric {found[1]} is not defined by a GV_METRIC() row"
            for found in re.finditer(r'\.name =\s*"(gv_\w+)"', file.code)
        ]
    refuse(faults)
    return sorted(metrics, key=lambda metric: metric.name)


def section_of(metric: Metric) -> str:
    return next(title for title, pattern in SECTIONS.items() if re.match(pattern, metric.name.removeprefix("gv_")))


def values(tree: Tree, title: str, macro: str) -> str:
    rows = [[f"`{string(name)}`", sentence(string(text))] for _, name, text in x_rows(tree, macro)]
    return f"## {title}\n\n" + table(["Value", "Meaning"], rows)


def pages(tree: Tree) -> dict[str, str]:
    metrics = read_metrics(tree)
    text = heading("Metrics", "their definitions in `src`")
    text += "".join(map(paragraph, (INTRODUCTION, ADDING, LABELS, TERMS)))
    for title in SECTIONS:
        rows = [[f"`{m.name}`", m.kind, code_list(m.labels), m.meaning] for m in metrics if section_of(m) == title]
        text += f"## {title}\n\n" + table(["Name", "Type", "Labels", "Meaning"], rows)
    text += values(tree, "Rules by which a worker is chosen", "GV_RULE_LIST")
    return {"docs/reference/metrics.md": text + values(tree, "Alarms of the mesh", "GV_ALARM_LIST")}
