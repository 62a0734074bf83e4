"""The clients: how each is started, and how a model calls its tools."""

import contextlib
import json
import os
import select
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from launcher.process import PATIENCE_S
from suite import page
from suite.cluster import FailedError, expect

Call = dict[str, Any]  # in the form of mockworker's script


@dataclass(frozen=True)
class Client:
    name: str  # its heading in docs/serve/coding-agents.md, and behind a comma which of its choices it takes
    package: str
    path: str
    read: Callable[[str], Call]
    write: Callable[[str, str], Call]
    command: str = ""  # of a program: runs the task that follows without questions. An SDK has none
    language: str = "python"  # of the example of an SDK
    blocks: tuple[int, ...] = ()  # those of the section that make up the example, if it offers a choice
    keeps_reasoning: bool = True  # it sends the reasoning of earlier turns back
    is_slow: bool = False  # to start, so tools/check leaves it out

    @property
    def heading(self) -> str:
        return self.name.partition(",")[0]

    @property
    def is_python_sdk(self) -> bool:
        return not self.command and self.language == "python"


def tools(read: str, write: str, path_key: str) -> tuple[Callable[[str], Call], Callable[[str, str], Call]]:
    return (
        lambda path: {"name": read, "arguments": {path_key: path}},
        lambda path, content: {"name": write, "arguments": {path_key: path, "content": content}},
    )


def shell(command: str) -> Call:
    return {"name": "exec_command", "arguments": {"cmd": command, "login": False}}


CHAT, MESSAGES, RESPONSES = "/v1/chat/completions", "/v1/messages", "/v1/responses"
SDK_TOOLS = tools("read_file", "write_file", "path")
CLIENTS = [
    Client(
        "Codex",
        "@openai/codex",
        RESPONSES,
        lambda path: shell(f"cat {shlex.quote(path)}"),
        lambda path, content: shell(f"printf %s {shlex.quote(content)} >>{shlex.quote(path)}"),
        "codex exec --skip-git-repo-check --sandbox workspace-write",
    ),
    Client("opencode", "opencode-ai", CHAT, *tools("read", "write", "filePath"), "opencode run"),
    Client(
        "Qwen Code",
        "@qwen-code/qwen-code",
        CHAT,
        *tools("read_file", "write_file", "file_path"),
        "qwen --approval-mode auto-edit",
    ),
    Client(
        "Claude Code",
        "@anthropic-ai/claude-code",
        MESSAGES,
        *tools("Read", "Write", "file_path"),
        "claude --permission-mode acceptEdits --print",
    ),
    Client("openai-agents", "openai-agents", RESPONSES, *SDK_TOOLS),
    Client("Anthropic's tool runner", "anthropic", MESSAGES, *SDK_TOOLS),
    Client("pydantic-ai", "pydantic-ai-slim", MESSAGES, *SDK_TOOLS),
    Client("LangChain, chat", "langchain-openai", CHAT, *SDK_TOOLS, blocks=(0, 2), keeps_reasoning=False),
    Client("LangChain, Messages", "langchain-anthropic", MESSAGES, *SDK_TOOLS, blocks=(1, 2), is_slow=True),
    Client("Vercel's AI SDK, chat", "ai", CHAT, *SDK_TOOLS, language="js", blocks=(0, 2)),
    Client("Vercel's AI SDK, Messages", "ai", MESSAGES, *SDK_TOOLS, language="js", blocks=(1, 2)),
    Client("openai-go", "github.com/openai/openai-go/v3", CHAT, *SDK_TOOLS, language="go", keeps_reasoning=False),
]
HOSTS = Path(__file__).parents[1] / "hosts"  # what the examples in JavaScript and Go need around them


@dataclass(frozen=True)
class Ending:
    has_succeeded: bool
    output: str


def has_only_loopback() -> bool:
    addresses = subprocess.run(["ip", "-json", "address"], capture_output=True, check=True).stdout
    return all(link["ifname"] == "lo" or not link.get("addr_info") for link in json.loads(addresses))


def make_empty(folder: Path) -> Path:
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    return folder


class Launcher:
    """Runs one client with an empty home folder, and with no variable of the caller."""

    def __init__(self, client: Client, folder: Path, packages: Path, node_packages: Path) -> None:
        self.client = client
        self.node_packages = node_packages
        self.folder = folder
        self.workspace = folder / "workspace"  # the same in each run, since clients send its path
        self.home = folder / "home"
        self.environment = {"HOME": str(self.home), "TMPDIR": str(folder / "tmp"), "LANG": "C.UTF-8"}
        # The shell, and node for the clients that are written in JavaScript.
        commands = f"{node_packages}/bin:{Path(shutil.which('node') or '/usr/bin/node').parent}:/usr/bin:/bin"
        self.environment |= {"PYTHONPATH": str(packages)} if client.is_python_sdk else {"PATH": commands}
        self.host: subprocess.Popen[str] | None = None

    def run(self, port: int, task: str, setup: str = "") -> Ending:
        """For a program, the shell commands `setup` change the configuration of the page."""
        make_empty(self.home)
        make_empty(self.folder / "tmp")
        return self.run_sdk(port, task) if self.client.is_python_sdk else self.run_program(port, task, setup)

    def example(self, port: int) -> str:
        return page.code_of(self.client.heading, self.client.language, port, self.client.blocks)

    def make_js_program(self, port: int) -> str:
        source = make_empty(self.folder / "source")
        (source / "node_modules").symlink_to(self.node_packages / "node_modules")
        (source / "main.mjs").write_text((HOSTS / "host.mjs").read_text() + self.example(port), encoding="utf-8")
        return shlex.join(["node", str(source / "main.mjs")])

    def make_go_program(self, port: int) -> str:
        """The example reads the address from its environment, so it is built once."""
        source = self.folder / "source"
        if not (source / "main").exists():
            shutil.copytree(HOSTS, source, dirs_exist_ok=True)
            (source / "host.go").write_text((HOSTS / "host.go").read_text() + self.example(port), encoding="utf-8")
            built = subprocess.run(["go", "build", "-o", "main"], cwd=source, capture_output=True, text=True)
            expect(built.returncode == 0, f"the example does not build: {built.stderr}")
        return shlex.quote(str(source / "main"))

    def run_program(self, port: int, task: str, setup: str) -> Ending:
        expect(has_only_loopback(), "the programs call their makers, so they run only where there is no network")
        for block in page.blocks_of(self.client.heading, port):
            if block.file:
                (self.home / block.file).parent.mkdir(parents=True, exist_ok=True)
                (self.home / block.file).write_text(block.text, encoding="utf-8")
        makers = {"js": self.make_js_program, "go": self.make_go_program}
        command = self.client.command or makers[self.client.language](port)
        script = f"{page.code_of(self.client.heading, 'sh', port)}{setup}\nexec {command} {shlex.quote(task)}"
        log = self.folder / "output.log"
        with log.open("wb") as output:
            process = subprocess.Popen(
                ["/bin/sh", "-ec", script],
                cwd=self.workspace,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        try:
            return Ending(process.wait(PATIENCE_S) == 0, log.read_text(encoding="utf-8", errors="replace"))
        except subprocess.TimeoutExpired:
            raise FailedError(f"it did not end within {PATIENCE_S} s") from None
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def run_sdk(self, port: int, task: str) -> Ending:
        if not self.host:
            with (self.folder / "output.log").open("ab") as log:
                command = [sys.executable, "-P", "-S", str(Path(__file__).with_name("sdk_host.py"))]
                pipe = subprocess.PIPE
                self.host = subprocess.Popen(
                    command, env=self.environment, stdin=pipe, stdout=pipe, stderr=log, text=True
                )
        assert self.host.stdin and self.host.stdout
        job = {"code": self.example(port), "task": task, "folder": str(self.workspace)}
        print(json.dumps(job), file=self.host.stdin, flush=True)
        reply = select.select([self.host.stdout], [], [], PATIENCE_S)[0] and self.host.stdout.readline()
        if not reply:
            self.close()
            raise FailedError(f"it crashed, or did not end within {PATIENCE_S} s")
        return Ending(**json.loads(reply))

    def close(self) -> None:
        if self.host:
            self.host.kill()
            self.host.communicate()
            self.host = None
