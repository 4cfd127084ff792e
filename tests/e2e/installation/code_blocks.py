"""The blocks of code in a document."""

from __future__ import annotations

import re

from tests.e2e.harness import ROOT


def blocks(document: str, language: str) -> list[str]:
    """Return all code blocks of *language* in a document, in order."""
    text = (ROOT / "docs" / document).read_text()
    return re.findall(rf"^```{language}\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)
