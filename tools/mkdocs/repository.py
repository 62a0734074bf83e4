"""A MkDocs hook that lets the site follow links as GitHub does: out of docs/, to source files, and to folders.

The site must not depend on where the repository is hosted, so it gets a page for each such target. Those from outside
docs/ are under repository/. A source file becomes a page of code, and a folder without a README a list of its files.
"""

import posixpath
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File, InclusionLevel

ROOT = Path(__file__).resolve().parents[2]
OUTSIDE = "repository/"
# Code is matched first, so that what looks like a link inside it stays as it is.
LINK = re.compile(r"^ *```.*?^ *```|`[^`\n]*`|\]\((?!\w+:)(?P<path>[^)#\s]+)(?P<anchor>#[^)\s]*)?\)", re.M | re.S)


def page_of(path: str) -> str:
    """The name under which MkDocs knows the file or folder at `path` of the repository."""
    is_inside = path.startswith("docs/")
    if (ROOT / path).is_dir():
        path += "/README.md"
    elif not is_inside and not path.endswith(".md"):
        path += ".md"
    return path.removeprefix("docs/") if is_inside else OUTSIDE + path


def markdown_of(path: str) -> tuple[str, str]:
    """The text of the page for `path`, and the folder to which its links are relative."""
    file = ROOT / path
    if (file / "README.md").is_file():
        return markdown_of(f"{path}/README.md")
    if file.is_dir():
        entries = sorted(entry.name for entry in file.iterdir() if entry.name != "__pycache__")
        return f"# {path}/\n\n" + "".join(f"- [{name}]({name})\n" for name in entries), path
    text = file.read_text(encoding="utf-8")
    if file.suffix != ".md":
        text = f"# {path}\n\n```{file.suffix[1:] or 'text'}\n{text.rstrip()}\n```\n"
    return text, posixpath.dirname(path)


def relink(text: str, folder: str, page: str, include: Callable[[str], str]) -> str:
    def replace(found: re.Match[str]) -> str:
        if not found["path"]:
            return found[0]
        target = include(posixpath.normpath(posixpath.join(folder, found["path"])))
        return f"]({posixpath.relpath(target, posixpath.dirname(page) or '.')}{found['anchor'] or ''})"

    return LINK.sub(replace, text)


def resolve_nav(entry: Any, include: Callable[[str], str], pages: list[str]) -> Any:
    """An entry of the navigation may leave docs/, or name a folder, which stands for its pages."""
    if isinstance(entry, list):
        return [resolve_nav(part, include, pages) for part in entry]
    if isinstance(entry, dict):
        return {title: resolve_nav(part, include, pages) for title, part in entry.items()}
    page = include(posixpath.normpath(f"docs/{entry}"))
    return [{"Overview": page}, *(name for name in pages if name.startswith(entry))] if entry.endswith("/") else page


def on_files(files: Any, config: Any) -> Any:
    written = sorted(file.src_uri for file in files.documentation_pages())
    waiting = [f"docs/{name}" for name in written]

    def include(path: str) -> str:
        """A target that does not exist gets no page, so MkDocs reports the link."""
        page = page_of(path)
        if (ROOT / path).exists() and not files.get_file_from_path(page):
            files.append(File.generated(config, page, content="", inclusion=InclusionLevel.NOT_IN_NAV))
            waiting.append(path)
        return page

    config.nav = resolve_nav(config.nav, include, written)
    while waiting:
        path = waiting.pop()
        page = page_of(path)
        files.get_file_from_path(page).content_string = relink(*markdown_of(path), page, include)
    return files
