"""schemathesis against real nodes: do they answer as the OpenAPI document says that they serve?

Generated requests add workers, which nodes then dial. openapi_hooks.py gives each of them the address of a mock of
this test. Where the system allows it, the test also runs in a network namespace that has only loopback.
GV_OPENAPI_SEED and GV_OPENAPI_EXAMPLES make other and longer runs.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
import unittest
import urllib.error
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[2] / "tools"))
from launcher.cluster import start_cluster, start_engines
from launcher.loopback import fetch, url_of
from launcher.process import Processes, wait_for

HERE = Path(__file__).resolve().parent
PROGRAMS = Path(os.environ["GV_BIN"])
SEED, EXAMPLES = os.environ.get("GV_OPENAPI_SEED", "1"), os.environ.get("GV_OPENAPI_EXAMPLES", "5")
OPERATOR, TENANT = "key-of-the-operator", "key-of-the-tenant"


def close(schema: Any) -> None:
    """Forbid the members that a schema does not name."""
    if isinstance(schema, dict) and schema.get("type") == "object":
        schema.setdefault("additionalProperties", False)
    for part in schema.values() if isinstance(schema, dict) else schema if isinstance(schema, list) else ():
        close(part)


def tightened(api: Any) -> Any:
    """Clients must expect new fields and errors. Here a field, status or code that is not described is a failure."""
    for name, schema in api["components"]["schemas"].items():
        if name not in ("WorkerSpec", "WorkerPatch"):  # of requests
            close(schema)
    for operation in (operation for methods in api["paths"].values() for operation in methods.values()):
        del operation["responses"]["default"]
        if operation["operationId"] != "getStatus":  # a generated ?node= would get only 421s
            operation["parameters"] = [one for one in operation["parameters"] if "$ref" not in one]
        close(operation["responses"])
        for response in operation["responses"].values():
            if "x-error-codes" in response:
                code = {"properties": {"code": {"enum": response["x-error-codes"]}}}
                content = response["content"]["application/json"]
                error = {"properties": {"error": code}}
                # Below /v1/rl, the member "error" is the code itself.
                named = {"properties": {"error": {"anyOf": [{"type": "object"}, code["properties"]["code"]]}}}
                content["schema"] = {
                    "allOf": [content["schema"], code, error, {"anyOf": [{"required": ["code"]}, named]}]
                }
    return api


class AdminApi(unittest.TestCase):
    def admin(self, path: str, body: object = None) -> Any:
        return json.loads(fetch(self.admin_port, path, body, OPERATOR))

    def setUp(self) -> None:
        """Two nodes that have served a tenant and have a rule, so that the lists in their answers are not empty."""
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.group = self.enterContext(Processes(self.folder, PROGRAMS))
        keyring = self.folder / "mesh.keys"
        subprocess.run([PROGRAMS / "vinectl", "keys", "generate", keyring], check=True, stdout=subprocess.DEVNULL)
        self.mocks = sorted(map(url_of, start_engines(self.group, "--count", 4)))
        flags = f"""--threads 1 --kv-events off --worker-urls {self.mocks[0]} --tenant-api-keys acme:{TENANT}
            --control-plane-api-keys 1:ann:admin:{OPERATOR} --dashboard-window-secs 6 --dashboard-timeout-secs 30"""
        self.nodes = start_cluster(self.group, 2, *flags.split(), "--enable-rl", "--mesh-keyring", keyring)
        self.data_port, self.admin_port = self.nodes[0].port, self.nodes[0].admin_port

        def ready_nodes() -> int:
            nodes = self.admin("/grapevine/v1/overview")["nodes"]
            return sum(node["state"] == "ready" for node in nodes)

        wait_for("two ready nodes", lambda: ready_nodes() == 2)
        self.admin("/grapevine/v1/models", {"name": "chat", "targets": [{"model": "mock-model"}]})
        chat = {"model": "chat", "max_tokens": 2, "messages": [{"role": "user", "content": "vine " * 400}]}
        fetch(self.data_port, "/v1/chat/completions", chat, TENANT)

    def test_both_ports_serve_the_document_of_the_manual_without_a_key(self) -> None:
        for port in (self.admin_port, self.data_port):
            served = fetch(port, "/grapevine/v1/openapi.json").encode()
            self.assertEqual(served, (HERE / "../../docs/reference/openapi.json").read_bytes())

    def test_the_data_port_tells_which_method_and_which_kind_of_key_to_use(self) -> None:
        for path, header, value in (("reload", "Allow", "POST"), ("status", "WWW-Authenticate", "Bearer")):
            with self.assertRaises(urllib.error.HTTPError) as refused:
                fetch(self.data_port, f"/grapevine/v1/{path}", key="wrong")
            with refused.exception as answer:
                self.assertEqual(answer.headers.get_all(header), [value])

    def test_generated_requests_get_the_answers_that_are_described(self) -> None:
        api = tightened(self.admin("/grapevine/v1/openapi.json"))
        (self.folder / "api.json").write_text(json.dumps(api))
        known = {
            "changed": self.admin("/workers", {"url": self.mocks[1]}),
            "removed": self.admin("/workers", {"url": self.mocks[2]}),
            "spare": self.mocks[3],
            "key": self.admin("/grapevine/v1/keys")["active"],
            "session": self.admin("/grapevine/v1/sessions")["sessions"][0]["id"],
        }
        wait_for("three ready workers", lambda: self.admin("/readiness")["healthy_workers"] == 3)
        flags = f"run api.json --no-color --seed {SEED} --max-examples {EXAMPLES}".split()
        command = [sys.executable, "-m", "schemathesis.cli", "--config-file", str(HERE / "schemathesis.toml"), *flags]
        hooks = {
            "SCHEMATHESIS_HOOKS": str(HERE / "openapi_hooks.py"),
            "KNOWN": json.dumps(known),
            "PYTHONDONTWRITEBYTECODE": "1",
            "PYTHONHASHSEED": "0",
        }
        run = subprocess.run(
            [*command, "--url", url_of(self.admin_port), "--header", f"Authorization: Bearer {OPERATOR}"],
            cwd=self.folder,
            env=os.environ | hooks,
            capture_output=True,
            text=True,
            check=False,
        )
        print(run.stdout, run.stderr)
        self.assertEqual(run.returncode, 0)
        self.assertEqual([program.is_running() for program in self.group.started], [True] * 3)
        named = re.findall(r"admin\.audit .* url=(\w+://[^/ ]+)", "".join(node.program.text() for node in self.nodes))
        self.assertEqual(set(named), set(self.mocks[1:]))

        # An operation that was only ever refused has not shown its answer. No generator can seal a key.
        names = {operation["operationId"] for methods in api["paths"].values() for operation in methods.values()}
        succeeded = set((self.folder / "succeeded").read_text().split())
        self.assertEqual(names - succeeded, {"installKey"})


def isolate() -> None:
    """Start anew in a network namespace, if this system has them."""
    isolated = ["unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
    environment = os.environ | {"GV_ISOLATED": "1", "PATH": os.environ["PATH"] + ":/usr/sbin:/sbin"}
    if (
        "GV_ISOLATED" not in os.environ
        and subprocess.call([*isolated, "true"], env=environment, stderr=subprocess.DEVNULL) == 0
    ):
        os.execvpe(isolated[0], [*isolated, sys.executable, *sys.argv], environment)


if __name__ == "__main__":
    os.environ["no_proxy"] = "*"
    isolate()
    unittest.main()
