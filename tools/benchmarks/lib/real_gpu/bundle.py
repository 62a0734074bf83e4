"""Packs Grapevine, vLLM, Dynamo and this benchmark into one archive for x86-64."""

import shutil
import subprocess
import sys
from pathlib import Path

from launcher import environments
from launcher.progress import progress

from .. import load_tool_setup
from ..run import BenchmarkError, output_of

HERE = Path(__file__).parent
PYTHON = "3.12"  # as in the script `run`
RESULTS = "results"  # likewise
PROGRAM = Path("build/portable-x86_64/bin/grapevine")
SOURCES = ("tools/bench", "tools/environment.sh", "tools/launcher", "tools/benchmarks", "tests/engines/packages")
# A dense text model on a Hopper GPU loads none of these, and they are most of a lean bundle.
NOT_FOR_HOPPER = (
    "vllm/vllm-rs",
    "vllm/_moe_C*.so",
    "vllm/vllm_flash_attn/_vllm_fa2_C*.so",
    "vllm/third_party/fmha_sm100/cutlass",
    "xgrammar/lib/*.a",
    "mistral_common/data/tekken*",
    "pycountry/locales",
)
WITH_SYMBOLS = ("xgrammar/*.so", "dynamo/*.so")


def _install(site: Path, is_lean: bool) -> None:
    lists = ["packages.txt"] if is_lean else ["packages.txt", "base.txt"]
    flags = ["--target", site, "--python-version", PYTHON, "--python-platform", "x86_64-manylinux_2_35"]
    flags += ["--no-deps", "--only-binary", ":all:", *(f"--requirements={HERE / name}" for name in lists)]
    try:
        environments.install(load_tool_setup.HOME, Path(sys.prefix), *flags, "--link-mode", "copy")
    except environments.InstallError as error:
        raise BenchmarkError(str(error)) from error


def _shrink(site: Path) -> None:
    for path in (path for pattern in NOT_FOR_HOPPER for path in list(site.glob(pattern))):
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    output_of("strip", *(path for pattern in WITH_SYMBOLS for path in site.glob(pattern)))


def copy_sources(folder: Path) -> None:
    """With these files, the benchmark runs without the checkout."""
    for name in output_of("git", "ls-files", *SOURCES, ":!tools/benchmarks/results").splitlines():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(name, folder / name)
    shutil.copy(HERE / "run", folder)


def pack(folder: Path, is_lean: bool) -> Path:
    """Fills `folder` anew, and returns its archive."""
    if (folder / RESULTS).exists():
        raise BenchmarkError(f"a new bundle would replace {folder / RESULTS}. Move that folder, or delete it.")
    subprocess.run(["tools/build-portable", "x86_64", PROGRAM.name], check=True, stdout=sys.stderr)
    shutil.rmtree(folder, ignore_errors=True)
    (folder / "bin").mkdir(parents=True)
    output_of("strip", "-o", folder / "bin" / PROGRAM.name, PROGRAM)
    copy_sources(folder)
    with progress("installing vLLM and Dynamo"):
        _install(folder / "site", is_lean)
    if is_lean:
        _shrink(folder / "site")
    archive = folder.with_suffix(".tar.zst")
    with progress(f"writing {archive}"):
        output_of("tar", "-I", "zstd -9 --long -T0", "-cf", archive, "-C", folder.parent, folder.name)
    return archive
