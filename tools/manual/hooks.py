"""MkDocs' hooks: they add the README, the other documents outside docs/, and linked source files to the site.

Documents link to each other and to source files by their paths in the repository, so that they can be read there.
On the site, each linked file becomes a page. A link to a missing file stays as it is, and fails the build.
"""

import os
import re
from pathlib import Path
from typing import Any, Final

from mkdocs.structure.files import File, InclusionLevel

ROOT: Final = Path(__file__).resolve().parents[2]
DOCS: Final = ROOT / "docs"
PAGES: Final = {
    ROOT / "README.md": "quick-start.md",
    ROOT / "ARCHITECTURE.md": "architecture.md",
    ROOT / "CONTRIBUTING.md": "contributing.md",
    ROOT / "CHANGELOG.md": "changelog.md",
    ROOT / "SECURITY.md": "security.md",
}
LINK: Final = re.compile(r"(?<=\]\()(?!\w+:|#)[^)#\s]+")
"""The path of a link to a file, without its anchor."""


def on_files(files: Any, config: Any) -> Any:
    documents = {**PAGES, **{Path(file.abs_src_path): file.src_uri for file in files.documentation_pages()}}
    sources: set[Path] = set()
    for path, uri in documents.items():
        text = _linked(_text(path), path, uri, sources)
        if path not in PAGES:
            files.remove(files.get_file_from_path(uri))
        files.append(File.generated(config, uri, content=text))
    for path in sorted(sources):
        files.append(File.generated(config, _uri(path), content=_listing(path), inclusion=InclusionLevel.NOT_IN_NAV))
    return files


def _text(path: Path) -> str:
    # A session of Python gets its own block, or the copy button would take it for output.
    text = re.sub(r"(?m)^(\$ .*\n)(?=>>> )", r"\1```\n\n```pycon\n", path.read_text())
    if path == ROOT / "README.md":  # the start page has its introduction, and the navigation its list of pages
        return "# Quick start" + text.partition("## Quick start")[2].partition("## Documentation")[0]
    return re.sub(r"\A<!-- Generated .*\n\n", "", text)  # MkDocs takes a page's title from its first line


def _linked(text: str, document: Path, uri: str, sources: set[Path]) -> str:
    """Return *text* with the site's links, and add the linked source files to *sources*."""

    def on_site(link: re.Match[str]) -> str:
        target = Path(os.path.normpath(document.parent / link[0]))
        if not target.exists():
            return link[0]
        if target not in PAGES and not target.is_relative_to(DOCS):
            sources.add(target)
        return os.path.relpath(_uri(target), Path(uri).parent)

    return LINK.sub(on_site, text)


def _uri(path: Path) -> str:
    if path.is_relative_to(DOCS):
        return str(path.relative_to(DOCS))
    return PAGES.get(path, f"source/{path.relative_to(ROOT)}.md")


def _listing(path: Path) -> str:
    """Return a page that shows a file, or the files of a folder."""
    parts = [f"---\nsearch: {{exclude: true}}\n---\n# {path.relative_to(ROOT)}"]
    for file in sorted(path.rglob("*")) if path.is_dir() else [path]:
        if file.is_file() and "__pycache__" not in file.parts:
            heading = f"## {file.relative_to(path)}\n\n" if path.is_dir() else ""
            parts.append(f"{heading}``````{file.suffix[1:] or 'text'}\n{file.read_text()}\n``````")
    return "\n\n".join(parts)
