"""Installs load tools and rivals from PyPI, each into a virtual environment of its own, and downloads tokenizers."""

import importlib.util
import json
import os
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from launcher.progress import progress

from .run import BenchmarkError, output_of

HOME = Path.home() / ".cache/grapevine/load-tools"
UV = "uv==0.14.1"
CONDA_CREATE = Path(__file__).resolve().parents[3] / "packaging/setup/conda-create"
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


def install_uv() -> Path:
    """Debian's Python comes without venv and pip, and adding either takes root. So any one of three ways will do."""
    uv = HOME / "uv/bin/uv"
    if uv.exists():
        return uv
    if importlib.util.find_spec("ensurepip"):
        subprocess.run([sys.executable, "-m", "venv", HOME / "uv"], check=True)
        subprocess.run([HOME / "uv/bin/pip", "install", "--quiet", UV], check=True)
    elif importlib.util.find_spec("pip"):
        pip = (sys.executable, "-m", "pip", "install", "--quiet", "--upgrade")
        subprocess.run([*pip, "--target", HOME / "uv", UV], check=True)
    elif own := shutil.which("uv"):
        return Path(own)
    else:
        raise BenchmarkError(f"{sys.executable} has neither venv nor pip. Put uv on the PATH, which needs no root.")
    return uv


def _uv(*arguments: object) -> None:
    uv = install_uv()
    # uv downloads a Python if it finds none that fits, and it does not see the versions that pyenv has not selected.
    folders = [os.environ["PATH"], *map(str, sorted(Path.home().glob(".pyenv/versions/3.*/bin")))]
    output_of("env", f"PATH={os.pathsep.join(folders)}", uv, "--quiet", "--system-certs", *arguments)


def _create_environment(home: Path) -> None:
    """Hosts near GPUs often reach only package mirrors, from which uv cannot download a Python."""
    create = ("venv", "--clear", "--no-project", home, "--python")
    try:
        _uv(*create, PYTHON)
    except BenchmarkError as error:
        prefix = HOME / "python"
        if not (prefix / "installed.txt").exists():
            print(f"uv found no Python {PYTHON}, so one from conda-forge goes into {prefix}", file=sys.stderr)
            HOME.mkdir(parents=True, exist_ok=True)
            shutil.rmtree(prefix, ignore_errors=True)
            if subprocess.run([CONDA_CREATE, prefix, f"python={PYTHON}"], check=False).returncode != 0:
                raise BenchmarkError(
                    f"{error}\n{home.name} needs Python {PYTHON}. Put one on the PATH, and try again."
                ) from error
            (prefix / "installed.txt").touch()
        _uv(*create, prefix / "bin/python")


def install(package: Package) -> Path:
    """Install it unless it is there. Returns its Python."""
    python = package.home / "bin/python"
    if not package.is_installed():
        print(f"{package.name} {package.version} goes into {package.home} ({package.size})", file=sys.stderr)
        with progress(f"installing {package.name}"):
            _create_environment(package.home)
            pip = ("pip", "install", "--compile-bytecode", "--python", python)
            if package.needs:
                _uv(*pip, *package.needs.split())
            _uv(*pip, *(["--no-deps"] if package.needs else []), f"{package.name}=={package.version}")
        (package.home / "installed.txt").write_text(repr(package))
    return python


def install_pinned(home: Path, requirements: Path) -> None:
    """Replace `home` by an environment with exactly the packages of that file."""
    _create_environment(home)
    only_these = ("--only-binary", ":all:", "--no-deps", "--requirements", requirements)
    _uv("pip", "install", "--compile-bytecode", "--python", home / "bin/python", *only_these)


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
