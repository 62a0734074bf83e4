"""Installs load tools and rivals from PyPI, each into a virtual environment of its own, and downloads tokenizers."""

import json
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from launcher import environments
from launcher.progress import progress

from .run import BenchmarkError

HOME = Path.home() / ".cache/grapevine/load-tools"
# Every tool and rival has wheels for this version. Most have none for the newest, which may be running this script.
PYTHON = "3.13"
TOKENIZER_TOKENS_MAX = 2**30
TOKENIZER_FILES = ("config.json", "*token*.json", "*token*.model", "vocab.*", "merges.txt", "chat_template.*")


@dataclass(frozen=True)
class Package:
    name: str
    version: str
    size: str  # on disk
    needs: str = ""  # If set, these are installed in place of the package's own dependencies.

    @property
    def home(self) -> Path:
        return HOME / f"{self.name}-{self.version}"

    def is_installed(self) -> bool:
        done = self.home / "installed.txt"
        return done.exists() and done.read_text() == repr(self)


INFERENCE_PERF = Package("inference-perf", "0.7.0", "0.8 GB")
AIPERF = Package("aiperf", "0.13.0", "0.9 GB")
# SGLang's own dependencies would bring kernels for GPUs. These are what its benchmark imports.
SGLANG = Package(
    "sglang",
    "1.0.1",
    "5 GB, most of it PyTorch",
    "torch==2.13.0 torchvision==0.28.0 transformers==5.19.0 aiohttp datasets ipython meteorjson msgspec pillow psutil "
    "pybase64 pydantic pyzmq requests",
)


def make_environment(home: Path, *steps: Sequence[object]) -> None:
    """Replace `home` by a new environment. Each step has the arguments of one `uv pip install`."""
    try:
        environments.create(HOME, PYTHON, home)
        for step in steps:
            environments.install(HOME, home, "--compile-bytecode", *step)
    except environments.InstallError as error:
        raise BenchmarkError(str(error)) from error


def install(package: Package) -> Path:
    """Install it unless it is there. Returns its Python."""
    python = package.home / "bin/python"
    if not package.is_installed():
        print(f"{package.name} {package.version} goes into {package.home} ({package.size})", file=sys.stderr)
        with progress(f"installing {package.name}"):
            named = [*(["--no-deps"] if package.needs else []), f"{package.name}=={package.version}"]
            make_environment(package.home, *filter(None, (package.needs.split(), named)))
        (package.home / "installed.txt").write_text(repr(package))
    return python


def tokenizer(name: str, python: Path) -> Path:
    """The folder of a tokenizer: `name` itself, or a download from Hugging Face by the Python of any load tool."""
    if Path(name).is_dir():
        return Path(name).resolve()
    folder = HOME / "tokenizers" / name.replace("/", "--")
    if not (folder / "downloaded").exists():
        script = (
            "import sys, huggingface_hub as hub;"
            "hub.snapshot_download(sys.argv[1], local_dir=sys.argv[2], allow_patterns=sys.argv[3:])"
        )
        command = [str(python), "-c", script, name, str(folder), *TOKENIZER_FILES]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode != 0 or not any(folder.glob("*token*")):
            raise BenchmarkError(
                f"the tokenizer {name!r} is neither a folder nor a model that Hugging Face provides. "
                "Name one with --tokenizer, and set HF_TOKEN for a gated model."
            )
        (folder / "downloaded").touch()
    return folder


def without_length_limit(source: Path, folder: Path) -> Path:
    """A view of a tokenizer. inference-perf cuts text at its `model_max_length`, though engines may accept more."""
    file = source / "tokenizer_config.json"
    try:
        config = json.loads(file.read_bytes()) | {"model_max_length": TOKENIZER_TOKENS_MAX}
    except (OSError, ValueError, TypeError):
        return source  # The tool says what is wrong with it, if anything.
    folder.mkdir()
    for other in set(source.iterdir()) - {file}:
        (folder / other.name).symlink_to(other)
    (folder / file.name).write_text(json.dumps(config))
    return folder
