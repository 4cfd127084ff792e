"""Identifies the source of a checkout by its content, so that results survive commits and rebases."""

import hashlib
import os
import subprocess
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


def read_source(root: Path) -> Source:
    def git(*arguments: str) -> str:
        return os.fsdecode(subprocess.check_output(["git", "--no-optional-locks", *arguments], cwd=root))

    code, documents = hashlib.sha256(), hashlib.sha256()
    for name in sorted(git("ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")):
        path = root / name
        if path.is_symlink() or path.is_file():
            content = bytes(path.readlink()) if path.is_symlink() else path.read_bytes()
            (documents if is_document(name) else code).update(os.fsencode(name) + hashlib.sha256(content).digest())
    commit = git("rev-parse", "--short=8", "HEAD").strip() + ("+" if git("status", "--porcelain") else "")
    return Source(commit, code.hexdigest(), documents.hexdigest())
