"""The rules of the manual: the length of its pages, the index and the navigation, and what points into it."""

import posixpath
import re
from collections.abc import Iterator, Mapping

# Words as `wc -w` counts them, with code and tables. Generated pages and decision records have no limit.
MANUAL_WORDS_MAX = 35_000  # all of docs/ but the reference and the internals
PAGE_WORDS_MAX = 1_500
OTHER_WORDS_MAX = {
    "README.md": 750,  # it is read in a minute
    "ARCHITECTURE.md": 2_400,  # the design, and then the map of the sources
    "docs/monitor/troubleshooting.md": 2_000,
    "docs/internals/protocol.md": 3_500,  # a specification must be complete
}
REFERENCE, INTERNALS = "docs/reference/", "docs/internals/"
BEHAVIOR = "docs/reference/behavior/"  # the only part of the reference that is not generated
DECISIONS = "docs/internals/decisions/"
INDEX, NAVIGATION = "docs/README.md", "mkdocs.yml"
POINTING = ("src/", "include/", "packaging/", "cluster-configs/", "cmake/", "proto/", "tools/")
# Prose that a generator copies into its page; it counts.
TEMPLATES = ("tools/generators/paths.txt", "tools/generators/headers.txt")
UPGRADES = "docs/deploy/upgrades.md"
HISTORIES = (UPGRADES, "docs/internals/protocol.md")  # they may name earlier releases

Pages = Mapping[str, str]  # the text of each Markdown file and template, and of the navigation, by its path


def written_pages(pages: Pages) -> list[str]:
    return [
        name
        for name in pages
        if name.startswith(BEHAVIOR) or (name.startswith("docs/") and not name.startswith((REFERENCE, DECISIONS)))
    ]


def prose(text: str) -> str:
    return re.sub(r"^ *```.*?^ *```", "", text, flags=re.M | re.S)


def anchors(text: str) -> set[str]:
    """The names by which links reach the headings of a page."""
    headings = re.findall(r"^#+ (.*)", prose(text), re.M)
    return {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings}


def links(name: str, text: str) -> Iterator[tuple[str, str]]:
    """The file and the anchor, which may be empty, of each link of a page into the tree."""
    for path, anchor in re.findall(r"\]\((?!\w+:)([^)#\s]*)#?([^)\s]*)\)", prose(text)):
        yield posixpath.normpath(posixpath.join(posixpath.dirname(name), path)) if path else name, anchor


def unlisted(pages: Pages) -> Iterator[str]:
    """Every page is in the index and in the site's navigation. The site lists two folders by itself."""
    wanted = {name for name in pages if name.startswith("docs/") and not name.startswith((DECISIONS, BEHAVIOR))}
    wanted.remove(INDEX)
    indexed = {path for path, _ in links(INDEX, pages[INDEX])}
    entries = re.findall(r"^ +- (?:.*: )?(\S+\.md)$", pages[NAVIGATION], re.M)
    navigated = {posixpath.normpath(f"docs/{entry}") for entry in entries}
    yield from (f"{INDEX}: no link to {name}" for name in sorted(wanted - indexed))
    yield from (f"{NAVIGATION}: nav lacks {name}" for name in sorted(wanted - navigated))
    yield from (f"{NAVIGATION}: there is no {name}" for name in sorted(navigated - set(pages)))


def broken_mentions(pages: Pages, sources: Mapping[str, str]) -> Iterator[str]:
    """Messages, help, alerts, charts and comments name pages by their path from the root, perhaps with an anchor."""
    for name, text in sources.items():
        joined = re.sub(r'"[\s\\]*\n\s*"', "", text)  # a string of C may go on in the next line
        joined = re.sub(r"https?://\S+", "", joined)  # the manuals of others
        for path, anchor in re.findall(r"(?<![\w-])(docs/[\w/-]+\.md)(?:#([\w-]+))?", joined):
            if path not in pages:
                yield f"{name}: there is no {path}"
            elif anchor and anchor not in anchors(pages[path]):
                yield f"{name}: {path} has no heading #{anchor}"


def outdated(pages: Pages) -> Iterator[str]:
    """The manual describes and measures the newest release of the changelog. A command may name its baseline."""
    _, *earlier = re.findall(r"^## (\d+\.\d+\.\d+)$", pages["CHANGELOG.md"], re.M)
    for name in ["README.md", *written_pages(pages)]:
        for version in re.findall(r"(?<!--version )\b\d+(?:\.\d+)+", prose(pages[name])):
            if version in earlier and name not in HISTORIES:
                yield f"{name} names release {version}; measure again, or move the remark to {HISTORIES[0]}"


def crowded_cells(pages: Pages) -> Iterator[str]:
    """A cell such as "584; 0.03" makes the reader count along its heading."""
    for name, text in pages.items():
        for cell in re.findall(r"\| (\d[\d.,]*(?: %| of \d+)?; \d[\d.,; %of]*\w*) (?=\|)", prose(text)):
            yield f"{name}: the cell '{cell}' has several figures; give each a row or a column"


def failures(pages: Pages) -> Iterator[str]:
    for name in ["README.md", "ARCHITECTURE.md", *written_pages(pages), *TEMPLATES]:
        words, words_max = len(pages[name].split()), OTHER_WORDS_MAX.get(name, PAGE_WORDS_MAX)
        if words > words_max:
            yield f"{name} has {words} words, over {words_max}; give each task a page of its own"
    manual = [name for name in written_pages(pages) if not name.startswith((REFERENCE, INTERNALS))]
    if (words := sum(len(pages[name].split()) for name in manual)) > MANUAL_WORDS_MAX:
        yield f"the manual has {words} words, over {MANUAL_WORDS_MAX}; cut repetition, or move edge cases to {BEHAVIOR}"
    yield from unlisted(pages)
    yield from outdated(pages)
    yield from crowded_cells(pages)
    for name, text in pages.items():
        if name in TEMPLATES:
            continue  # its links are judged in the generated page
        for path, anchor in links(name, text):
            if anchor and path in pages and anchor not in anchors(pages[path]):
                yield f"{name}: {path} has no heading #{anchor}"
