"""Identifies the source of a checkout by its content, so that results survive commits and rebases."""

import hashlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple


class Source(NamedTuple):
    commit: str
    """Ends with "+" if there are uncommitted changes."""
    code: str
    """The hash of all files that git does not ignore, except the documents."""
    documents: str
    """The hash of the documents."""


def is_document(name: str) -> bool:
    return name.endswith(".md") or name.startswith("docs/") or name == "mkdocs.yml"


def _git(root: Path, *arguments: str) -> str:
    return os.fsdecode(subprocess.check_output(["git", "--no-optional-locks", *arguments], cwd=root))


def _files(root: Path) -> Iterator[tuple[str, Path]]:
    for name in sorted(_git(root, "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")):
        path = root / name
        if path.is_symlink() or path.is_file():
            yield name, path


def modification_times(root: Path, *, with_documents: bool) -> dict[str, int]:
    """Return the time of each file. Unlike the content, it also reveals an edit that was undone."""
    return {name: path.lstat().st_mtime_ns for name, path in _files(root) if with_documents or not is_document(name)}


def read_source(root: Path) -> Source:
    code, documents = hashlib.sha256(), hashlib.sha256()
    for name, path in _files(root):
        content = bytes(path.readlink()) if path.is_symlink() else path.read_bytes()
        (documents if is_document(name) else code).update(os.fsencode(name) + hashlib.sha256(content).digest())
    commit = _git(root, "rev-parse", "--short=8", "HEAD").strip() + ("+" if _git(root, "status", "--porcelain") else "")
    return Source(commit, code.hexdigest(), documents.hexdigest())
