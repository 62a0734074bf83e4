"""What is installed before a run, and what the user sees meanwhile."""

import contextlib
import io
import json
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from launcher import environments, progress
from launcher.process import wait_for
from lib import load_tool_setup, routers
from lib.load.fleets import dynamo
from lib.run import BenchmarkError


class Setup(unittest.TestCase):
    def test_a_long_step_shows_progress_and_keeps_its_exit_status(self) -> None:
        with contextlib.redirect_stderr(io.StringIO()) as printed, progress.progress("working", 0.001):
            wait_for("two reminders", lambda: printed.getvalue().count("still working after") >= 2)
        done = subprocess.run([sys.executable, progress.__file__, "failing", "sh", "-c", "exit 7"], capture_output=True)
        self.assertEqual((done.returncode, done.stdout, done.stderr.splitlines()[0]), (7, b"", b"failing"))

    def test_a_tokenizer_loses_its_length_limit_and_the_original_stays(self) -> None:
        source, scratch = (Path(self.enterContext(tempfile.TemporaryDirectory())) for _ in range(2))
        files = {"tokenizer_config.json": '{"model_max_length": 1024, "other": 1}', "vocab.json": "{}"}
        for name, text in files.items():
            (source / name).write_text(text)
        view = load_tool_setup.without_length_limit(source, scratch / "view")
        configs = [json.loads((view / name).read_text()) for name in files]
        self.assertEqual(configs, [{"model_max_length": 2**30, "other": 1}, {}])
        self.assertEqual({file.name: file.read_text() for file in source.iterdir()}, files)

    def test_a_python_that_uv_cannot_download_comes_from_conda_forge_or_is_asked_for(self) -> None:
        home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        uv, conda = home / "uv/bin/uv", home / "conda-create"
        uv.parent.mkdir(parents=True)
        uv.write_text('#!/bin/sh\n[ "$3" = pip ] || { ls "$8" >/dev/null && mkdir "$6"; }')
        conda.write_text("#!/bin/sh\nexit 1")
        for program in (uv, conda):
            program.chmod(0o755)
        self.enterContext(mock.patch.object(load_tool_setup, "HOME", home))
        self.enterContext(mock.patch.object(environments, "CONDA_CREATE", conda))
        self.enterContext(contextlib.redirect_stderr(io.StringIO()))
        with self.assertRaisesRegex(BenchmarkError, r"needs Python 3\.13\. Put one on the PATH"):
            load_tool_setup.install(load_tool_setup.INFERENCE_PERF)
        conda.write_text('#!/bin/sh\nmkdir -p "$1/bin/python" && rm "$0"')  # The second tool reuses it.
        for package in (load_tool_setup.INFERENCE_PERF, load_tool_setup.AIPERF):
            load_tool_setup.install(package)
            self.assertTrue(package.is_installed())

    def test_no_rival_gets_the_python_that_runs_the_benchmark(self) -> None:
        home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        uv, asked = home / "uv/bin/uv", home / "asked"
        uv.parent.mkdir(parents=True)
        uv.write_text(f'#!/bin/sh\n[ "$3" = pip ] || {{ echo "$8" >>{asked} && mkdir "$6"; }}')
        uv.chmod(0o755)
        self.enterContext(mock.patch.object(load_tool_setup, "HOME", home))
        self.enterContext(mock.patch.object(dynamo, "CACHE", home))
        self.enterContext(contextlib.redirect_stderr(io.StringIO()))
        programs = [routers.install(router)[0] for router in routers.ROUTERS] + [dynamo.install()]
        self.assertEqual(asked.read_text().split(), ["3.13"] * len(programs))
        self.assertTrue(all(Path(program).is_relative_to(home) for program in programs))

    def test_asking_for_help_installs_no_engine(self) -> None:
        cache = Path(self.enterContext(tempfile.TemporaryDirectory())) / "engines"
        self.assertIn(b"--up", subprocess.check_output(["tests/engines/run", "--cache", cache, "--help"]))
        self.assertFalse(cache.exists())

    def test_a_python_without_venv_needs_no_system_package(self) -> None:
        home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        run = self.enterContext(mock.patch("subprocess.run", return_value=mock.Mock(returncode=0)))
        with mock.patch("importlib.util.find_spec", lambda name: name == "pip"):
            environments.install_uv(home)
        self.assertEqual(run.call_args.args[0][-3:-1], ["--target", str(home / "uv")])
        with (
            mock.patch("shutil.which", side_effect=["/own/uv", None]),
            mock.patch("importlib.util.find_spec", lambda _: None),
        ):
            self.assertEqual(environments.install_uv(home), Path("/own/uv"))
            self.assertRaisesRegex(environments.InstallError, "Put uv on the PATH", environments.install_uv, home)
