"""The blocks of code in a document."""

from __future__ import annotations

import re
from textwrap import dedent

from tests.e2e.harness import ROOT


def blocks(document: str, language: str, section: str = "") -> list[str]:
    """Return the code blocks of *language* in a document, or in its *section*, in order.

    A block within a numbered step loses its indentation.
    """
    text = (ROOT / "docs" / document).read_text()
    if section:
        text = text.split(f"\n## {section}\n")[1].partition("\n## ")[0]
    return [dedent(block) for block in re.findall(rf"^ *```{language}\n(.*?)^ *```$", text, re.MULTILINE | re.DOTALL)]
