"""The pages that the programs print themselves: the options of grapevine, and the commands of vinectl."""

import re

from generators.page import SourceError, Tree, heading, paragraph


def verbatim(text: str) -> str:
    return f"```text\n{text.strip()}\n```\n\n"


def vinectl(tree: Tree) -> str:
    overview = tree.run("vinectl", "--help")
    listed = re.search(r"^Commands:\n(.*?)\n\n", overview, re.M | re.S)
    if not listed:
        raise SourceError('vinectl --help has no part "Commands:"')
    commands = re.findall(r"^  (\w+)", listed[1], re.M)
    page = heading("vinectl", "`src/vinectl/command_table.c` and `src/vinectl/help.c`")
    page += paragraph("The commands are " + ", ".join(f"[{name}](#{name})" for name in commands) + ".")
    page += verbatim(overview)
    for name in commands:
        # The last line of each refers to the overview.
        details = tree.run("vinectl", name, "--help").rstrip().rpartition("\n")[0]
        page += f"## {name}\n\n" + verbatim(details)
    return page


def pages(tree: Tree) -> dict[str, str]:
    return {
        "docs/reference/options.md": tree.run("grapevine", "--help-markdown"),
        "docs/reference/vinectl.md": vinectl(tree),
    }
