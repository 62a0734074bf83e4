"""A MkDocs hook that puts search.js in place of the theme's search worker, and adds the site's style sheet.

The theme's search treats every word of a query as a prefix, also "how" and "a", and does not stem it. That suits
keywords, but not questions: of 30 that a model wrote after reading only the README, it had the right page among the
first three for 16, and this search for 26.
"""

import json
import re
from pathlib import Path
from typing import Any

from mkdocs.contrib import search
from mkdocs.structure.files import File

HERE = Path(__file__).resolve().parent
LUNR = Path(search.__file__).parent / "templates/search/lunr.js"  # for its stemmer and stop words


def synonyms() -> list[list[str]]:
    lines = (HERE / "synonyms.txt").read_text(encoding="utf-8").splitlines()
    return [line.split(", ") for line in lines if line and not line.startswith("#")]


def topics(index: str) -> dict[str, str]:
    """What the index says of each page, by the page's address."""
    entries = re.findall(r"^- \[(.+?)\]\(([\w/-]+)\.md\)(.*)", index, re.M)
    return {f"{path}.html": f"{title} {description}" for title, path, description in entries}


def on_files(files: Any, config: Any) -> Any:
    (worker,) = (file for file in files if re.fullmatch(r"assets/javascripts/workers/search\..*\.js", file.src_uri))
    data = {"SYNONYMS": synonyms(), "TOPICS": topics(files.get_file_from_path("README.md").content_string)}
    parts = [LUNR.read_text(encoding="utf-8"), *(f"const {name} = {json.dumps(data[name])};" for name in data)]
    worker.content_string = "\n".join([*parts, (HERE / "search.js").read_text(encoding="utf-8")])
    files.append(File.generated(config, "site.css", abs_src_path=str(HERE / "site.css")))
    return files
