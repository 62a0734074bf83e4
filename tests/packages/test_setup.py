"""What tools/setup decides, on a system whose package managers are scripts that install nothing real."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from formats.source import ROOT

UTILITIES = "awk bash cat cp dirname env flock grep ln mkdir mktemp paste readlink rm sed sha256sum sort tail touch tr"
DEPENDENCIES = """\
compile 16 gcc gxx=16 program:cc
build 3.25 cmake cmake=3.31 program:cmake
build 8.1 libnew|libold lib library:lib
tests - tidy-14 tools=14 program:tidy-14
tests - nginx-light - program:server
real - sed - program:sed
"""


class Setup(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(ROOT / "packaging/setup", self.root / "packaging/setup")
        self.write("packaging/setup/dependencies.txt", DEPENDENCIES)
        self.write("packaging/setup/conda.sh", (ROOT / "packaging/setup/conda.sh").read_text() + "add_llhttp() { :; }")
        for name in ("tools/setup", "tools/environment.sh"):
            self.write(name, (ROOT / name).read_text())
        self.write(".python-version", "3.14\n")
        self.script("id", "echo 1000")
        self.script("cc", "echo cc 16.2.0")
        self.script("python3", "echo 3.14.8")
        self.script("cmake", "echo cmake version 3.25.1")
        self.script("pkg-config", "grep -q 'install.* lib' calls && echo 8.1")
        self.script("conda", 'echo conda "${@:8}" >>calls; mkdir -p $7/bin; cp bin/id $7/bin/tidy')
        for name in (*UTILITIES.split(), "install", "uname", "xargs"):
            (self.root / "bin" / name).symlink_to(str(shutil.which(name)))

    def write(self, name: str, text: str) -> None:
        (self.root / name).parent.mkdir(exist_ok=True)
        (self.root / name).touch(0o755)
        (self.root / name).write_text(text)

    def script(self, name: str, text: str) -> None:
        self.write(f"bin/{name}", f"#!/bin/bash\n{text}\n")

    def apt(self, offers: dict[str, str], *, has_sudo: bool = True) -> None:
        self.write("offers", "".join(f"{name}:\n  Candidate: {version}\n" for name, version in offers.items()))
        self.script("apt-cache", "cat offers")
        self.script("apt-get", "exit 1")
        self.script("sudo", 'echo "$*" >>calls; [ $2 != tee ] || cat; [ $2 != test ]' if has_sudo else "exit 1")

    def attempt(self, command: str = "tools/setup", status: int = 0, typed: str = "") -> str:
        """Returns the calls of the package managers, followed by the messages. With `typed`, it has a terminal."""
        stdin = subprocess.DEVNULL
        if typed:
            keyboard, stdin = os.openpty()
            self.addCleanup(os.close, keyboard)
            self.addCleanup(os.close, stdin)
            os.write(keyboard, typed.encode())
        self.write("calls", "")
        variables = {"PATH": f"{self.root}/bin", "HOME": str(self.root), "TMPDIR": str(self.root)}
        done = subprocess.run(["bash", "-ec", command], cwd=self.root, env=variables, stdin=stdin, capture_output=True)
        self.assertEqual(done.returncode, status, done.stderr)
        return (self.root / "calls").read_text() + done.stderr.decode()

    def test_installed_libraries_are_used_without_apt_unless_they_are_too_old(self) -> None:
        self.script("pkg-config", "echo 8.1")
        self.assertEqual(self.attempt('tools/setup; . tools/environment.sh; [ "$PATH" = "$HOME/bin" ]'), "")
        self.script("pkg-config", "echo 8.0.9")
        self.assertIn("conda gxx=16 cmake=3.31 lib ", self.attempt())

    def test_the_first_package_that_apt_offers_is_installed(self) -> None:
        for version, chosen in (("1:10.0-1", "libnew"), ("(none)", "libold"), ("9:6.0", "libold")):
            self.apt({"libnew": version, "libold": "8.1.0~5"})
            self.assertRegex(self.attempt(), f"recommends {chosen}\ntools/setup: installing {chosen}\n$")

    def test_apt_installs_nothing_if_one_of_its_versions_is_too_old(self) -> None:
        self.script("cmake", "echo cmake version 3.22.1")
        self.apt({"cmake": "3.22.1-1ubuntu1", "libnew": "9"})
        self.assertIn("apt-get update\nconda gxx=16 cmake", self.attempt())

    def test_without_root_the_toolchain_is_installed_once_and_again_when_it_is_incomplete(self) -> None:
        self.apt({"libnew": "9"}, has_sudo=False)
        self.assertIn("conda gxx=16 cmake", self.attempt())
        self.assertEqual(self.attempt('tools/setup; . tools/environment.sh; [ -f "$CMAKE_TOOLCHAIN_FILE" ]'), "")
        self.assertIn("conda gxx=16 cmake", self.attempt("rm build/setup/toolchain/.complete; tools/setup"))
        self.assertRegex(self.attempt("tools/setup --tests", 1), "sudo sh .*recommends nginx-light'")

    def test_an_old_compiler_is_replaced_once_and_the_libraries_stay(self) -> None:
        self.script("cc", "echo cc 12.2.0")
        self.apt({"gcc": "4:12.2.0-3", "libnew": "9"})
        self.write("specs", "-pie -rpath PREFIX/lib -z now\n")
        self.write("compiler", '#!/bin/bash\necho 16.2.0 "$@" $(cat ${0%/bin/*}/lib/gcc/*/*/*specs)\n')
        install = 'mkdir -p $7/{bin,lib/gcc/a/b}; cp compiler $7/bin/cc; sed "s|PREFIX|$7|" specs >$7/lib/gcc/a/b/specs'
        self.script("conda", f'echo conda "${{@:8}}" >>calls; {install}; echo -L$7/lib >$7/lib/gcc/a/b/conda.specs')
        self.assertIn("too old: gcc libnew\n", self.attempt("tools/setup --check", 1))
        self.assertRegex(self.attempt(), "recommends libnew\n-n true\nconda gxx=16\n")
        self.script("pkg-config", "echo 8.1")
        said = self.attempt("tools/setup; tools/setup --check; . tools/environment.sh; cc a.c >&2; cc -fsanitize=x >&2")
        self.assertRegex(said, r"^16.2.0 --sysroot=/ a.c -pie -z now\n16.2.0 .* -Wl,-rpath,\S+/lib -pie -z now\n$")

    def test_a_compiler_that_apt_offers_is_preferred(self) -> None:
        self.script("pkg-config", "echo 8.1")
        self.script("cc", "grep -q 'install.* gcc' calls && echo 16.1.0")
        self.apt({"gcc": "4:16.1.0-1"})
        self.assertRegex(self.attempt(), "recommends gcc\ntools/setup: installing gcc\n$")

    def test_the_tests_get_the_version_of_python_that_the_project_names(self) -> None:
        self.script("pkg-config", "echo 8.1")
        for version, is_replaced in (("3.11.2", True), ("3.14.0", False), ("3.15.1", True)):
            self.script("python3", f"echo {version}")
            self.assertEqual(self.attempt("rm -rf build .cache; tools/setup"), "")
            for mode in ("--real", "--python"):
                calls = self.attempt(f"rm -rf build .cache; tools/setup {mode}")
                self.assertEqual("conda python=3.14 pip\n" in calls, is_replaced)

    def test_a_failure_says_why_and_activates_nothing(self) -> None:
        self.script("conda", "mkdir $7; echo no network; exit 1")
        self.assertIn("no network", self.attempt(status=1))
        self.assertIn("needs micromamba", self.attempt("rm bin/{conda,python3}; tools/setup", 1))
        self.assertFalse((self.root / "build/setup/toolchain").is_symlink())

    def test_servers_are_not_started_and_linters_that_apt_lacks_come_from_conda(self) -> None:
        self.apt({"libnew": "9", "nginx-light": "1"})
        calls = self.attempt("tools/setup --tests; . tools/environment.sh; tidy-14")
        self.assertRegex(calls, r"policy-rc.d\n.* nginx-light\n.* nginx disable\n.*rm .*policy-rc.d\nconda tools=14\n")

    def evaluate(self, flags: str = "", typed: str = "") -> str:
        """Runs the evaluation command on a host with sudo. A real run ends at the build, which fails."""
        self.apt({"libnew": "9", "nginx-light": "1"})
        self.write("tools/build", "#!/bin/bash\necho built >>calls; exit 1\n")
        command = f"PYTHONPATH='{ROOT}/tools' '{sys.executable}' -B '{ROOT}/tools/benchmarks/public.py'"
        engines = "http://127.0.0.1:1 http://127.0.0.1:2"
        return self.attempt(f"rm -rf build .cache; {command} --engines {engines} {flags}", 1, typed)

    def test_the_evaluation_installs_system_packages_only_after_a_yes_and_only_for_the_build(self) -> None:
        self.assertRegex(self.evaluate(typed="y\n"), "recommends libnew\nbuilt\n.*system packages.*: libnew\n")
        for typed in ("", "\n", "n\n", "why\n", "\x04"):
            calls = self.evaluate(typed=typed)
            self.assertNotIn("apt-get", calls)
            self.assertRegex(calls, "conda gxx=16 cmake.*\nbuilt\n")

    def test_a_dry_run_of_the_evaluation_installs_nothing(self) -> None:
        # Any call of a package manager or of the build would stand before this message.
        asks_the_engines = "^tools/bench: cannot reach http://127.0.0.1:1/"
        self.assertRegex(self.evaluate("--dry-run", "y\n"), asks_the_engines)
        self.assertFalse((self.root / ".cache").exists())
        self.script("pkg-config", "echo 8.1")
        self.assertRegex(self.evaluate("--dry-run"), asks_the_engines)
