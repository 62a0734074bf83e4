"""Files that need each other in a circle, by the symbols of their object files."""

import subprocess
from collections.abc import Iterable
from pathlib import Path

FILES_MAX = 8  # in one circle

# file -> file that it needs -> the symbols that it takes from there
Graph = dict[str, dict[str, list[str]]]


def list_symbols(build: str, sources: Iterable[str]) -> dict[str, str]:
    """The output of nm for each source that is compiled under `build`."""
    targets = list(Path(build, "CMakeFiles").glob("*.dir"))
    names = {str(path): name for name in sources for target in targets if (path := target / f"{name}.o").is_file()}
    listings = dict.fromkeys(names.values(), "")
    out = subprocess.run(["nm", "-AgP", *names], capture_output=True, text=True, check=True).stdout if names else ""
    for line in out.splitlines():
        where, _, symbol = line.rpartition(": ")
        listings[names[where]] += symbol + "\n"
    return listings


def link(listings: dict[str, str]) -> Graph:
    """Join each undefined symbol to the file that defines it."""
    symbols = [(name, *line.split()[:2]) for name, text in listings.items() for line in text.splitlines()]
    homes = {symbol: name for name, symbol, kind in symbols if kind != "U"}
    graph: Graph = {name: {} for name in listings}
    for name, symbol, kind in symbols:
        if kind == "U" and symbol in homes:
            graph[name].setdefault(homes[symbol], []).append(symbol)
    return graph


def reachable(graph: Graph, start: str) -> set[str]:
    seen, stack = {start}, [start]
    while stack:
        fresh = graph[stack.pop()].keys() - seen
        seen |= fresh
        stack += fresh
    return seen


def find_circles(graph: Graph, files_max: int = FILES_MAX) -> list[list[str]]:
    """The strongly connected components of more than `files_max` files."""
    reach = {name: reachable(graph, name) for name in graph}
    components = {frozenset(other for other in reach[name] if name in reach[other]) for name in graph}
    return sorted(sorted(files) for files in components if len(files) > files_max)


def upward_edges(graph: Graph, circle: list[str]) -> list[str]:
    """Edges without which there would be no circle: a small feedback arc set, found by local search."""

    def weight(user: str, home: str) -> int:
        return len(graph[user].get(home, ()))

    order = list(circle)  # callers first
    for name in circle * len(circle):
        order.remove(name)
        costs = [0]  # of each place for `name`, compared with the first
        for other in order:
            costs.append(costs[-1] + weight(name, other) - weight(other, name))
        order.insert(costs.index(min(costs)), name)
    return [
        f"{user} -> {home}: {' '.join(graph[user][home])}"
        for place, user in enumerate(order)
        for home in order[:place]
        if weight(user, home)
    ]


def is_sound() -> bool:
    """A ring of eight files passes. One of nine is found, without its caller, and one edge opens it."""

    def ring(count: int) -> Graph:
        listings = {f"{i}.c": f"f{i} T 0 1\nf{(i + 1) % count} U\nmemcpy U" for i in range(count)}
        return link(listings | {"main.c": "main T 0 1\nf0 U"})

    nine = [f"{i}.c" for i in range(9)]
    return not find_circles(ring(8)) and find_circles(ring(9)) == [nine] and len(upward_edges(ring(9), nine)) == 1
