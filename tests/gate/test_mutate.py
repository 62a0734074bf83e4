"""tools/mutate tells caught mutants from those that are missed."""

import re
import subprocess
import tempfile
import unittest
from pathlib import Path

SOURCE = "src/base/buf.c"
LINES = [line.strip() for line in Path(SOURCE).read_text(encoding="utf-8").split("\n")]
LINE = "*buf = (struct gv_buf){.max_bytes = max_bytes, .kind = kind};"


def mutate(*arguments: str) -> subprocess.CompletedProcess[str]:
    command = ["tools/mutate", "--jobs", "1", "--suites", r"^unit\.base\.buf$", *arguments, SOURCE]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def verdicts_of(output: str) -> list[str]:
    return re.findall(r"^(\w[^:(]*?)(?: \(.*\))?: src/", output, re.M)


class Mutate(unittest.TestCase):
    def test_each_mutant_gets_its_verdict(self) -> None:
        changes = {
            LINE.replace("= max_bytes", "= max_bytes + 1"): "caught",
            LINE.replace("= max_bytes", "= max_bytes + (max_bytes == 987654321)"): "survived",
            LINE.replace("= max_bytes", "= (max_bytes)"): "compiled to the same code",
            LINE.replace("= max_bytes", "= no_such_name"): None,
        }
        place = f"{SOURCE}:{LINES.index(LINE) + 1}"
        with tempfile.NamedTemporaryFile("w") as earlier:
            earlier.write("".join(f"survived: {place}\n    - {LINE}\n    + {after}\n" for after in changes))
            earlier.flush()
            done = mutate("--again", earlier.name)
        self.assertEqual(verdicts_of(done.stdout), list(filter(None, changes.values())), done.stdout + done.stderr)
        self.assertEqual(done.returncode, 1)

    def test_a_seed_draws_as_many_mutants_as_were_asked_for(self) -> None:
        done = mutate("--count", "3", "--seed", "7")
        judged = [verdict for verdict in verdicts_of(done.stdout) if verdict != "compiled to the same code"]
        self.assertEqual(len(judged), 3, done.stdout + done.stderr)

    def test_a_path_without_c_files_is_refused(self) -> None:
        done = mutate("docs")
        self.assertEqual(done.returncode, 2)
        self.assertIn("has no C file of src/", done.stderr)
