"""Makes the virtual environments of engines, rivals and load tools, with uv.

As a program:

    environments.py CACHE create VERSION HOME [UV_FLAG...]   replace HOME by an empty environment of that Python
    environments.py CACHE install HOME UV_FLAG...            run `uv pip install` for it

CACHE is the folder that gets uv, and any Python that the machine lacks.
"""

import importlib.util
import os
import shutil
import subprocess
import sys
from pathlib import Path

UV = "uv==0.14.1"
CONDA_CREATE = Path(__file__).resolve().parents[2] / "packaging/setup/conda-create"


class InstallError(Exception):
    """Its text is for the user."""


def _run(*command: object) -> None:
    done = subprocess.run([*map(str, command)], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise InstallError(f"{' '.join(map(str, command))} failed:\n{done.stdout}{done.stderr}")


def install_uv(cache: Path) -> Path:
    """Debian's Python comes without venv and pip, and adding either takes root. So any one of three ways will do."""
    uv = cache / "uv/bin/uv"
    if uv.exists():
        return uv
    if importlib.util.find_spec("ensurepip"):
        _run(sys.executable, "-m", "venv", cache / "uv")
        _run(cache / "uv/bin/pip", "install", UV)
    elif importlib.util.find_spec("pip"):
        _run(sys.executable, "-m", "pip", "install", "--upgrade", "--target", cache / "uv", UV)
    elif own := shutil.which("uv"):
        return Path(own)
    else:
        raise InstallError(f"{sys.executable} has neither venv nor pip. Put uv on the PATH, which needs no root.")
    return uv


def create(cache: Path, version: str, home: Path, *flags: str) -> None:
    """Hosts near GPUs often reach only package mirrors, so a missing Python comes from conda-forge and not from uv."""
    # uv does not see the versions that pyenv has not selected.
    folders = [os.environ["PATH"], *map(str, sorted(Path.home().glob(".pyenv/versions/3.*/bin")))]
    uv = ("env", f"PATH={os.pathsep.join(folders)}", "UV_PYTHON_DOWNLOADS=never", install_uv(cache))
    command = (*uv, "--quiet", "--system-certs", "venv", "--clear", "--no-project", home, *flags, "--python")
    try:
        _run(*command, version)
    except InstallError as error:
        prefix = cache / f"python-{version}"
        if not (prefix / ".complete").exists():
            print(f"uv found no Python {version}, so one from conda-forge goes into {prefix}", file=sys.stderr)
            cache.mkdir(parents=True, exist_ok=True)
            shutil.rmtree(prefix, ignore_errors=True)
            if subprocess.run([CONDA_CREATE, prefix, f"python={version}"], check=False).returncode != 0:
                advice = f"{home.name} needs Python {version}. Put one on the PATH, and try again."
                raise InstallError(f"{error}\n{advice}") from error
            (prefix / ".complete").touch()
        _run(*command, prefix / "bin/python")


def install(cache: Path, home: Path, *flags: object) -> None:
    _run(install_uv(cache), "--quiet", "--system-certs", "pip", "install", "--python", home / "bin/python", *flags)


if __name__ == "__main__":
    try:
        match sys.argv[1:]:
            case [folder, "create", wanted, target, *rest]:
                create(Path(folder), wanted, Path(target), *rest)
            case [folder, "install", target, *rest]:
                install(Path(folder), Path(target), *rest)
            case _:
                sys.exit(__doc__)
    except InstallError as failure:
        sys.exit(str(failure))
