"""A MkDocs hook that warns of a page which GitHub would render differently, and of one that loads from another host.

MkDocs has an older dialect of Markdown: for example, a list needs a blank line before it. So each page is also
rendered by cmark-gfm, GitHub's own parser, and the two outlines are compared.
"""

import logging
import re
from html.parser import HTMLParser
from itertools import zip_longest
from typing import Any

import cmarkgfm

LOG = logging.getLogger("mkdocs.hooks.like_github")
# Paragraphs are left out, since the dialects differ on those inside list items, which only changes the spacing.
STRUCTURE = {*"h1 h2 h3 h4 h5 h6 ul ol li table tr th td pre blockquote code em strong img".split()}


class Outline(HTMLParser):
    """The structure and the words of some HTML, as a flat list."""

    def __init__(self, html: str) -> None:
        super().__init__()
        self.text = ""
        self.feed(re.sub(r'<a class="headerlink".*?</a>', "", html))
        self.parts = self.text.split()

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.text += f" <{tag}> " if tag in STRUCTURE else ""

    def handle_endtag(self, tag: str) -> None:
        self.text += f" </{tag}> " if tag in STRUCTURE else ""

    def handle_data(self, data: str) -> None:
        self.text += data


def on_page_markdown(markdown: str, **_: Any) -> str:
    """Translate the two common differences: the indentation inside lists, and escaped bars in the code of tables."""
    lines = []
    columns = [0]  # where the content of each open list item begins
    is_code = False
    for line in markdown.split("\n"):
        while line.strip() and line[: columns[-1]].strip():
            columns.pop()
        content = line[columns[-1] :]
        if content.startswith("|") and not is_code:
            content = re.sub(r"`[^`]*`", lambda code: code[0].replace("\\|", "|"), content)
        lines.append("    " * (len(columns) - 1) + content)
        is_code ^= content.startswith("```")
        if not is_code and (marker := re.match(r"([-*]|\d+\.) +", content)):
            columns.append(columns[-1] + marker.end())
    return "\n".join(lines)


def on_page_content(html: str, page: Any, **_: Any) -> None:
    options = cmarkgfm.Options.CMARK_OPT_UNSAFE  # keeps comments as comments
    theirs = Outline(cmarkgfm.markdown_to_html_with_extensions(page.file.content_string, options, ["table"])).parts
    ours = Outline(html).parts
    at = next((at for at, (our, their) in enumerate(zip_longest(ours, theirs)) if our != their), None)
    if at is not None:
        site, github = (" ".join(parts[max(at - 8, 0) : at + 8]) for parts in (ours, theirs))
        LOG.warning("%s is rendered differently:\n  the site: %s\n  GitHub:   %s", page.file.src_uri, site, github)
    for address in re.findall(r'<\w+ [^>]*\bsrc="((?:\w+:)?//[^"]*)', html):
        LOG.warning("%s loads %s from another host; put the file into docs/images", page.file.src_uri, address)
