"""Started by `run` beside it.

No alert may fire while the cluster is healthy. Then real faults must make every alert fire, and every query of the
dashboards must yield a number. The rules are those that are installed, with shorter times.
"""

import json
import math
import re
import resource
import signal
import sys
import threading
import time
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from launcher.cluster import Node, start_engines, start_node, worker_flags
from launcher.process import Processes, Program
from lib.routers import isolate
from lib.run import ask, build, output_of, processes

FILES = Path("packaging/monitoring")
WINDOW = "10s"
DEADLINE_S = 180
PROMETHEUS, COLLECTOR, ROUTER, ADMIN, MESH = 9090, 14318, 10000, 11000, 12000  # node N adds N to the last three
# Each fault has an engine with a model of its own, so that all of them can happen at once.
ENGINES = {
    "good": (8000, "--speed 0"),
    "dying": (8001, "--speed 0"),
    "failing": (8002, "--speed 0"),
    "spare,failing": (8006, "--speed 0"),  # takes the retries
    "breaking": (8003, "--speed 1"),
    "forgetful": (8004, "--speed 0 --capacity-tokens 0 --kv-tokens 500000"),
    "wasted": (8008, "--speed 0"),
    "refusing": (8009, "--speed 0"),
    "flagless": (8010, "--kind vllm --count 2"),
    "slow": (8005, "--max-running 1 --decode-ms 50"),
    "full": (8007, "--prefill-tps 1 --batch-tokens 16"),  # never ends a prefill, so further long prompts wait
}
# A tenant's key is its name. No worker has the model "absent", so its requests take the fallback.
TENANTS = "--tenant-api-keys modest:modest greedy:greedy --tenant-token-limit greedy=5000"
READER = "key-of-prometheus"
NAMES = "--model-alias alias=good --model-fallback absent=good"
TARGET = "--ttft-target-secs 60"  # only the requests that fail miss it
PROVIDER = (
    "--provider paid=http://127.0.0.1:8000/v1 --provider-model cloud=paid:good --provider-token-limit paid=5000 "
    "--tenant-models modest=*,cloud *=*"
)
Results = dict[str, bool]
history: list[dict[str, str]] = []  # of the one session at the model "wasted"


def chat(node: int, model: str, stream: bool = True, tenant: str = "modest") -> str | None:
    # A prompt that is repeated would stay with the engine that has answered it.
    mark = time.time() if model in ("failing", "full") else ""
    prompt = f"{mark} Why do vines climb?" * (20000 if model == "full" else 200)
    body: dict[str, Any] = {"model": model, "messages": [{"role": "user", "content": prompt}]}
    if model == "wasted":
        history.extend({"role": role, "content": f"Turn {len(history)}. " * 9} for role in ("assistant", "user"))
        body["messages"] = [{"role": "system", "content": f"It is {time.time()}."}, *body["messages"], *history]
    if stream:
        body |= {"stream": True, "stream_options": {"include_usage": True}}
    return ask(ROUTER + node, "/v1/chat/completions", json.dumps(body), tenant)


def keep_asking(node: int, model: str, tenant: str = "modest") -> None:
    def repeat() -> None:
        while True:
            chat(node, model, tenant=tenant)
            time.sleep(0.2)

    threading.Thread(target=repeat, daemon=True).start()


class Cluster:
    def __init__(self, group: Processes) -> None:
        self.group = group
        self.collector = group.start("build/collector", f"127.0.0.1:{COLLECTOR}")
        self.collector.wait_for_output("listening")
        self.engines = {}
        ports = []
        for model, (port, flags) in ENGINES.items():
            ports += start_engines(group, "--port", port, "--model", model, *flags.split())
            self.engines[model] = group.started[-1]
        workers = " ".join(worker_flags(ports))
        traces = f"--enable-trace --otlp-traces-endpoint 127.0.0.1:{COLLECTOR} --otel-queue-bytes 65536"
        exposed = "--stream-continuation off --disable-circuit-breaker"  # so that faults last
        self.nodes = [
            self.start_node(0, f"{workers} {traces} {exposed}"),
            self.start_node(1, f"{workers} --max-concurrent-requests 3"),
            self.start_node(2, workers),
        ]
        for node in self.nodes:
            node.wait_until_ready()

    def start_node(self, number: int, flags: str) -> Node:
        ports = f"--port {ROUTER + number} --prometheus-port {ADMIN + number} --mesh-port {MESH + number}"
        shared = f"--seeds 127.0.0.1:{MESH} --threads 1 --load-monitor-interval 1 {TENANTS} {NAMES} {PROVIDER}"
        operators = f"--control-plane-api-keys 1:prometheus:user:{READER}"
        return start_node(self.group, *f"{ports} {shared} {TARGET} {operators} {flags}".split())

    def start_prometheus(self) -> None:
        folder = self.group.folder
        rules = (FILES / "alerts.yaml").read_text().replace("[5m]", f"[{WINDOW}]")
        (folder / "alerts.yaml").write_text(re.sub(r"for: \w+", "for: 3s", rules))
        targets = [f"127.0.0.1:{ADMIN + node}" for node in range(4)]
        (folder / "read-only.key").write_text(READER + "\n")
        job = {"job_name": "routers", "authorization": {"credentials_file": "read-only.key"}}
        config = {
            "global": {"scrape_interval": "2s", "evaluation_interval": "1s"},
            "rule_files": ["alerts.yaml"],
            "scrape_configs": [job | {"static_configs": [{"targets": targets}]}],
        }
        (folder / "prometheus.yaml").write_text(json.dumps(config))
        files = (f"--config.file={folder}/prometheus.yaml", f"--storage.tsdb.path={folder}/data")
        prometheus = self.group.start("prometheus", *files, f"--web.listen-address=127.0.0.1:{PROMETHEUS}")
        prometheus.wait_until(lambda: len(query("count_over_time(gv_info[1m]) >= 6")) == 3)

    def start_misconfigured_node(self) -> None:
        """It has another cluster's name, no worker, few descriptors, and a certificate whose renewal fails."""
        cert = self.group.folder / "cert.pem"
        output_of(
            *f"openssl req -x509 -newkey ed25519 -nodes -days 1 -subj /CN=a -out {cert} -keyout {cert}.key".split()
        )
        node = self.start_node(3, f"--cluster-id other --tls-cert-path {cert} --tls-key-path {cert}.key").program
        node.wait_until(lambda: ask(ADMIN + 3, "/metrics", key=READER))
        cert.write_text("")
        limit = len(list(Path(f"/proc/{node.pid}/fd").iterdir())) + 4
        resource.prlimit(node.pid, resource.RLIMIT_NOFILE, (limit, limit))

    def break_message(self) -> None:
        """Only token ids could continue it, and the other engine lacks the flag for them."""
        port = ENGINES["flagless"][0]
        ask(port, "/_mock/turns", '{"turns": [{"text": "Vines climb towards the light, and hold on to trees."}]}')
        ask(port, "/_mock/break", '{"at": "text"}')
        body = {"model": "flagless", "stream": True, "max_tokens": 99, "messages": [{"role": "user", "content": "Hi"}]}
        ask(ROUTER + 1, "/v1/messages", json.dumps(body), "modest")

    def cause_faults(self) -> None:
        self.break_message()
        self.start_misconfigured_node()
        for process in (self.nodes[2].program, self.engines["dying"], self.collector):
            process.stop(signal.SIGKILL)
        ask(ENGINES["failing"][0], "/_mock/fault", '{"kind": "error", "count": 0}')
        ask(ENGINES["breaking"][0], "/_mock/fault", '{"kind": "close_mid_stream", "count": 0, "after_bytes": 600}')
        ask(ENGINES["refusing"][0], "/_mock/fault", '{"kind": "error", "status": 429, "count": 0}')
        for model in ("dying", "failing", "breaking", "forgetful", "alias", "absent", "wasted", "cloud"):
            keep_asking(0, model)
        keep_asking(0, "good", "greedy")
        for _ in range(6):
            keep_asking(1, "slow")
            keep_asking(0, "full")
            keep_asking(0, "refusing")


def query(expression: str) -> list[Any]:
    """The series that have a number. An invalid expression has none."""
    answer = ask(PROMETHEUS, "/api/v1/query?" + urlencode({"query": expression}))
    found = json.loads(answer)["data"]["result"] if answer else []
    return [series for series in found if math.isfinite(float(series["value"][1]))]


def dashboard_queries() -> dict[str, str]:
    queries = {}
    for path in sorted(FILES.glob("*.json")):
        dashboard = json.loads(path.read_text())
        values = {"$__rate_interval": WINDOW}
        found = {}
        for variable in dashboard["templating"]["list"]:
            if match := re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]):
                found[f"variable {variable['name']}"] = f"{match[1]} unless on ({match[2]}) vector(1)"
                values["$" + variable["name"]] = variable.get("allValue", "routers")
        for panel in dashboard["panels"]:
            found |= {f"{panel['title']} {target['refId']}": target["expr"] for target in panel.get("targets", [])}
        for title, expression in found.items():
            for name, value in values.items():
                expression = expression.replace(name, value)
            queries[f"{path.stem}: {title}"] = expression
    return queries


def alert_queries() -> dict[str, str]:
    names = re.findall(r"alert: (\w+)", (FILES / "alerts.yaml").read_text())
    return {f"{name} fires": f'ALERTS{{alertname="{name}", alertstate="firing"}}' for name in names}


def await_numbers(queries: dict[str, str]) -> Results:
    results = dict.fromkeys(queries, False)
    deadline = time.monotonic() + DEADLINE_S
    while not all(results.values()) and time.monotonic() < deadline:
        results = {name: has_one or bool(query(queries[name])) for name, has_one in results.items()}
        time.sleep(1)
    return results


def check_traces(collector: Program) -> Results:
    def spans() -> dict[str, Any]:
        batches = [json.loads(line) for line in re.findall(r"^(\{.*)\n", collector.log.read_text(), re.M)]
        return {span["name"]: span for batch in batches for span in batch["resourceSpans"][0]["scopeSpans"][0]["spans"]}

    root = "POST /v1/chat/completions"
    parents = dict.fromkeys(("wait", "decide", "attempt"), root)
    parents |= dict.fromkeys(("connect", "first_byte", "stream"), "attempt")
    began_s = time.time()
    usage = json.loads(chat(0, "good", stream=False) or "")["usage"]
    collector.wait_until(lambda: set(spans()) == {root, *parents})
    got = spans()
    attributes = {item["key"]: next(iter(item["value"].values())) for item in got[root]["attributes"]}
    return {
        "spans form a tree": all(got[name]["parentSpanId"] == got[above]["spanId"] for name, above in parents.items()),
        "spans have the time of day": began_s - 1 < int(got[root]["startTimeUnixNano"]) / 1e9 < time.time(),
        "spans name the model": attributes["gen_ai.request.model"] == "good",
        "spans count tokens": int(attributes["gen_ai.usage.input_tokens"]) == usage["prompt_tokens"],
    }


def main() -> None:
    build("grapevine", "mockworker")
    isolate()
    with processes() as group:
        cluster = Cluster(group)
        results = check_traces(cluster.collector)
        for node in range(3):
            keep_asking(node, "good")
        cluster.start_prometheus()
        firing = [series["metric"] for series in query('ALERTS{alertstate="firing"}')]
        results[f"no alert fires in a healthy cluster {firing or ''}"] = not firing
        cluster.cause_faults()
        results |= await_numbers(alert_queries() | dashboard_queries())
        alerts = json.loads(ask(PROMETHEUS, "/api/v1/alerts") or "")["data"]["alerts"]
        summaries = [alert["annotations"]["summary"] for alert in alerts]
        results["summaries have all their values"] = not any(re.search(r"<|  | \.|\(\)", text) for text in summaries)
    for name, is_good in results.items():
        print("ok    " if is_good else "FAILED", name)
    passed = sum(results.values())
    print(f"{passed} passed, {len(results) - passed} failed")
    sys.exit(passed != len(results))


if __name__ == "__main__":
    main()
