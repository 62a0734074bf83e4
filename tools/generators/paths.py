"""docs/reference/paths.md: the paths that go to engines, from the tables that decide where they go.

The rules that no table holds are in paths.txt, where "@NAME" stands for a table.
"""

import re
from collections import defaultdict
from collections.abc import Iterator

from .c_source import x_rows
from .page import SourceError, Tree, heading, table

ENGINES = ("vLLM", "SGLang", "TensorRT-LLM", "llama.cpp", "Ollama", "TEI")
ENGINE_ROUTES = "tests/integration/engine_routes.txt"


def engines_by_path(tree: Tree) -> dict[str, set[str]]:
    found = defaultdict(set)
    engine = ""
    for line in tree.read(ENGINE_ROUTES).splitlines():
        if line.startswith("#"):
            engine = next((name for name in ENGINES if line.startswith(f"# {name}")), engine)
            continue
        for path in line.split()[2:]:
            found[re.sub(r"/[a-z]+[_-]\d+(?=/|$)", "/{id}", path)].add(engine)
    return found


def initialiser(source: str, name: str) -> str:
    found = re.search(rf"\b{name}\[\] = \{{(.*?)\}};", source, re.S)
    if found is None:
        raise SourceError(f"tools/generators/paths.py finds no table {name}[] in src/api")
    return found[1]


def known_paths(tree: Tree) -> Iterator[tuple[str, str, str, str]]:
    """Each path with the name of its API, the methods with which a tenant reaches it, and what it computes."""
    for _constant, api in x_rows(tree, "GV_API_LIST"):
        source = tree.read(f"src/api/formats/{api}.c")
        for path, methods, work in re.findall(r'\{"(/[^"]*)", ([A-Z_| ]+), ([A-Z_]+)', initialiser(source, "paths")):
            methods = methods.replace(" | ANY_MODEL", "")
            shown = methods.replace(" | NO_QUERY", " without a query").replace(" |", ",").replace("NONE", "none")
            yield path, api, shown, work.removesuffix("_WORK").lower()


def patterns(tree: Tree, reach: str) -> str:
    """The patterns of one reach, under the comments that stand above them in the table."""
    groups = defaultdict(list)
    limits = {"ANY": "", "READS": " (GET, HEAD)", "WRITES": " (not GET, HEAD)"}
    about = ""
    rows = r'^    /\*(.*?)\*/|\{"([^"]+)", GV_PATH_(\w+), (\w+)\}'
    for comment, text, its, methods in re.findall(
        rows, initialiser(tree.read("src/api/path.c"), "patterns"), re.S | re.M
    ):
        about = comment or about
        if its == reach:
            groups[about].append(f"`/{text}`{limits[methods]}")
    return table(("concerns", "paths"), ((about, ", ".join(texts)) for about, texts in groups.items()))


def pages(tree: Tree) -> dict[str, str]:
    engines = engines_by_path(tree)
    rows = [
        (f"`{path}`", api, methods, work, ", ".join(name for name in ENGINES if name in engines[path]))
        for path, api, methods, work in known_paths(tree)
    ]
    tables = {
        "KNOWN": table(("path", "API", "methods for tenants", "computes", "engines"), rows),
        "ALL": patterns(tree, "ALL"),
        "CLOSED": patterns(tree, "CLOSED"),
    }
    text = re.sub(r"^@(\w+)\n\n", lambda found: tables[found[1]], tree.read("tools/generators/paths.txt"), flags=re.M)
    return {
        "docs/reference/paths.md": heading("Paths of engines", "`src/api/` and `tools/generators/paths.txt`") + text
    }
