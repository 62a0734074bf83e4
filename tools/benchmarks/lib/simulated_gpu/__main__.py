"""Starts real engines on simulated H100s, and tells whether the CPU kept up with them. tools/h100 runs this."""

from __future__ import annotations

import argparse
import contextlib
import gc
import importlib
import multiprocessing
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import NoReturn

from launcher.loopback import free_port, responds, url_of
from launcher.process import NotReadyError, wait_for

from . import validity
from .model import make_tokenizer, write_model
from .profiles import PROFILES
from .validity import Validity

NOT_VALID_EXIT = 3
CHECK_S = 60
START_S = 600
ENVIRONMENT = {
    "VLLM_TARGET_DEVICE": "cpu",
    "VLLM_HOST_IP": "127.0.0.1",
    "SGLANG_USE_CPU_ENGINE": "1",
    "SGLANG_HOST_IP": "127.0.0.1",
    "SGLANG_NCCL_SO_PATH": os.devnull,  # its ranks would use the NCCL that comes with torch
    "GLOO_SOCKET_IFNAME": "lo",
    "VLLM_WORKER_MULTIPROC_METHOD": "fork",
    "VLLM_NO_USAGE_STATS": "1",
    "HF_HUB_OFFLINE": "1",
    "OMP_NUM_THREADS": "1",
    "TOKENIZERS_PARALLELISM": "false",
    "TORCHDYNAMO_DISABLE": "1",
}


@dataclass
class Engine:
    port: int
    log: Path
    process: BaseProcess

    @property
    def url(self) -> str:
        return url_of(self.port)

    def check_alive(self) -> None:
        if not self.process.is_alive():
            errors = re.findall(r"(?m)^(?!.*WARNING).*?(\w*[Ee]rror: .*)", self.log.read_text())
            raise NotReadyError(f"the engine at {self.url} has ended: {errors[0] if errors else ''}; see {self.log}")

    def is_ready(self) -> bool:
        self.check_alive()
        return responds(self.port, validity.PATH) and responds(self.port, "/health")  # SGLang warms up first

    def kill(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid or 0, signal.SIGKILL)
        self.process.kill()  # which may not have made its group yet


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tools/h100", usage="see tools/h100 --help", add_help=False)
    parser.add_argument("profiles", nargs="+", choices=PROFILES, metavar="PROFILE")
    parser.add_argument("--engine", choices=("vllm", "sglang"), default="vllm")
    parser.add_argument("--cache", type=Path)
    parser.add_argument("--port", type=int, default=0)
    parser.add_argument("--run")
    parser.add_argument("--check", action="store_true")  # only these arguments
    words = sys.argv[1:]
    end = words.index("--") if "--" in words else len(words)
    options = parser.parse_args(words[:end], argparse.Namespace(flags=words[end + 1 :]))
    if options.engine == "sglang" and "hybrid" in options.profiles:
        parser.error("SGLang has no profile hybrid here; use dense, moe or ranks, or --engine vllm")
    return options


def start_engine(kind: str, name: str, folder: Path, port: int, flags: list[str]) -> Engine:
    # Only now, since an engine reads the environment while it is imported.
    server = importlib.import_module(f".{kind}_server", __package__)
    log = folder / f"{port}.log"

    def run() -> None:
        os.setsid()  # Linux shares the CPU between sessions first
        with log.open("w") as file:
            os.dup2(file.fileno(), 1)
            os.dup2(file.fileno(), 2)
        own = [flag.replace("{socket}", f"ipc://{folder}/{port}.socket") for flag in flags]
        server.serve(PROFILES[name], folder / name, port, own)

    gc.freeze()  # or the collector would copy the pages of all imports into each process
    process = multiprocessing.get_context("fork").Process(target=run)
    process.start()
    return Engine(port, log, process)


def run_command(command: str, urls: list[str], tokenizer: Path) -> int:
    before = validity.read(urls)
    environment = {**OWN_ENVIRONMENT, "ENGINE_URLS": " ".join(urls), "TOKENIZER": str(tokenizer)}
    code = subprocess.run(command, shell=True, env=environment, check=False).returncode
    result = Validity.between(before, validity.read(urls))
    print(f"tools/h100: {result}", file=sys.stderr)
    return code or (0 if result.is_valid else NOT_VALID_EXIT)


def stay_up(urls: list[str]) -> NoReturn:
    print("up until Ctrl-C", flush=True)
    last: dict[str, validity.Reading] = {}
    while True:
        for url in urls:
            with contextlib.suppress(OSError):  # a user may kill an engine on purpose
                before, last[url] = last.get(url), validity.read([url])
                if before and not (result := Validity.between(before, last[url])).is_valid:
                    print(f"tools/h100: the last minute at {url} was {result}", file=sys.stderr)
        time.sleep(CHECK_S)


def main() -> int:
    options = parse()
    if options.check:
        return 0
    folder = Path(tempfile.mkdtemp(prefix="grapevine-h100-"))
    os.environ.update(ENVIRONMENT, VLLM_CACHE_ROOT=str(options.cache / "h100"), VLLM_CONFIG_ROOT=str(folder))
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    engines: list[Engine] = []
    try:
        tokenizer = make_tokenizer()
        for name in set(options.profiles):
            write_model(folder / name, PROFILES[name].config, tokenizer)
        for number, name in enumerate(options.profiles):
            port = options.port + number if options.port else free_port()
            engines.append(start_engine(options.engine, name, folder, port, options.flags))
        for name, engine in zip(options.profiles, engines, strict=True):
            wait_for(f"the start of the engine at {engine.url}; see {engine.log}", engine.is_ready, START_S, 0.5)
            print(
                f"{name} {engine.url} pid={engine.process.pid} model={PROFILES[name].model} log={engine.log}",
                flush=True,
            )
        urls = [engine.url for engine in engines]
        code = run_command(options.run, urls, folder / options.profiles[0]) if options.run else stay_up(urls)
    except KeyboardInterrupt:
        code = 130 if options.run else 0
    except (NotReadyError, OSError) as error:
        print(f"tools/h100: {error}. The logs are in {folder}", file=sys.stderr)
        return 1
    finally:
        for engine in engines:
            engine.kill()
    shutil.rmtree(folder)
    return code


OWN_ENVIRONMENT = dict(os.environ)  # the user's, without what only the engines need

if __name__ == "__main__":
    sys.exit(main())
