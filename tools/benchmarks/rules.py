"""What does each rule and tuned constant of the routing code gain? (simulated)

Each rule of lib/rule_table.py is switched off in a copy of its file. The sources of src/routing that this concerns are
compiled again, and linked before the libraries of the dev build. The tree itself is never changed.
"""

import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import fmean, geometric_mean

from lib.driver import Driver
from lib.lab import simulate
from lib.rule import Lab, Model, Rule, Yardstick
from lib.rule_table import RULES
from lib.run import BenchmarkError, output_of
from lib.table import markdown

DRIVER = Driver(__doc__)
BUILD = Path("build/dev").resolve()


def sources_of(rule: Rule) -> list[Path]:
    """A constant that no header uses concerns only the sources that name it."""
    if rule.file.endswith(".c"):
        return [Path(rule.file)]
    sources = sorted(Path("src/routing").rglob("*.c"))
    headers = [*Path("include/grapevine/routing").rglob("*.h"), *Path("src/routing").rglob("*.h")]
    code = re.sub(r"/\*.*?\*/", "", "".join(header.read_text() for header in headers), flags=re.DOTALL)
    if rule.constant and len(re.findall(rf"\b{rule.constant}\b", code)) == 1:
        return [source for source in sources if rule.constant in source.read_text()]
    return sources


def compile_without(rule: Rule, folder: Path) -> list[str]:
    """Returns the objects."""
    copy = folder / rule.file
    copy.parent.mkdir(parents=True)
    copy.write_text(rule.switched_off(Path(rule.file).read_text()))
    entries = json.loads((BUILD / "compile_commands.json").read_text())
    commands = {Path(entry["file"]): shlex.split(entry["command"]) for entry in entries}
    objects = []
    for number, source in enumerate(sources_of(rule)):
        compiler, *words = commands[source.resolve()]
        paths = [f"-I{folder}/include", f"-I{folder}/src", f"-iquote{source.resolve().parent}"]
        objects.append(f"{folder}/{number}.o")
        original = copy if source == Path(rule.file) else source
        output_of(compiler, *paths, *words[: words.index("-o")], "-w", "-g0", "-o", objects[-1], "-c", original)
    return objects


def link(program: str, objects: list[str], folder: Path) -> Path:
    command = output_of("ninja", "-C", BUILD, "-t", "commands", "-s", f"bin/{program}")
    command = command.replace(f" -o bin/{program} ", f" {shlex.join([*objects, '-o', str(folder / program)])} ")
    subprocess.run(command, shell=True, check=True, cwd=BUILD)
    return folder / program


def measure_lab(lab: Lab, program: Path, traces: Path) -> dict[str, str]:
    words = [word.replace("DIR", str(traces)) for word in lab.flags.split()]
    results = [result for seed in lab.seeds for result in simulate(*words, "--seed", seed, program=program)]
    figures = {}
    for field in lab.fields:
        values = [float(result[field]) for result in results]
        mean = geometric_mean(values) if min(values) > 0 else fmean(values)
        figures[f"`{field}`"] = f"{mean:,.0f}" if mean >= 1000 else f"{mean:.3g}"
    return figures


def measure_model(model: Model, program: Path) -> str:
    """A test with seeds prints a verdict for each. Of any other, the cases count."""
    environment = os.environ | {"GV_SEEDS": model.seeds, "GV_QUICK": "1"}
    command = [str(program), model.suite, model.case]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    verdicts = re.findall(r"(good|BAD) seed=" if model.seeds else r"(passed|FAILED)\n", done.stdout)
    if not verdicts or done.returncode < 0:
        raise BenchmarkError(f"{program.name} {model.case}: {done.stderr or done.stdout}")
    return f"{verdicts.count('good') + verdicts.count('passed')} of {len(verdicts)}"


def measure(yardstick: Yardstick, program: Path, traces: Path) -> dict[str, str]:
    if isinstance(yardstick, Lab):
        return measure_lab(yardstick, program, traces)
    return {"good runs": measure_model(yardstick, program)}


@DRIVER.part(names=("speed/usual-prefill",))
def gains(traces: Path = Path("traces"), names: tuple[str, ...] = ()) -> None:
    """Each load with and without its rule. --names selects the rules whose names begin with one of its words."""
    for name in names:
        if not any(rule.name.startswith(name) for rule in RULES):
            raise BenchmarkError(f"no rule begins with '{name}'; tools/replay/rules.md lists them")
    rules = [rule for rule in RULES if rule.name.startswith(names or "")]
    programs = sorted({rule.yardstick.program for rule in rules})
    subprocess.run(["tools/build", "dev", *programs], check=True, stdout=sys.stderr)
    usual: dict[Yardstick, dict[str, str]] = {}
    rows = []
    for rule in rules:
        yardstick = rule.yardstick
        if yardstick not in usual:
            usual[yardstick] = measure(yardstick, BUILD / "bin" / yardstick.program, traces)
        with tempfile.TemporaryDirectory(prefix="grapevine-bench.") as name:
            program = link(yardstick.program, compile_without(rule, Path(name)), Path(name))
            without = measure(yardstick, program, traces)
        values = (rule.value(Path(rule.file).read_text()), rule.off) if rule.constant else ("", "")
        for figure, with_rule in usual[yardstick].items():
            rows.append((rule.name, rule.purpose, *values, yardstick.name, figure, with_rule, without[figure]))
            print(f"{rule.name}: {figure} {with_rule} with, {without[figure]} without", file=sys.stderr)
    head = ("rule", "purpose", "constant", "changed to", "load", "measure", "with", "without")
    print(markdown(head, rows, is_aligned=False))
    loads = [(yardstick.name, yardstick.command()) for yardstick in usual]
    print("\n" + markdown(("load", "command"), loads, is_aligned=False))


if __name__ == "__main__":
    DRIVER.main()
