"""No setting is accepted and then ignored."""

from __future__ import annotations

import re

from actcd.config.schema import DECLARED
from tests.tidy.sources import modules

READERS = ("actors/seat", "cli", "config", "daemon")
"""Layers that read settings. All others get values."""

WITHOUT_A_READER = {
    "socket-reuse-address": "is always so on listeners, with Go as here",
    "logger": "has a single value, which its check demands",
}


def test_every_setting_is_read_or_warns() -> None:
    """A setting that is never read must warn that it has no effect."""
    code = "\n".join(
        line
        for layer in READERS
        for path in modules(layer)
        if path.name not in {"schema.py", "setting.py"}
        for line in path.read_text().splitlines()
        if not line.lstrip().startswith("from ")  # a module may have the same name as a setting
    )
    read = set(re.findall(r"(?<!self)\.(\w+)", code))
    unread = [
        each.setting.name
        for each in DECLARED
        if each.setting.note is None and each.attribute not in read and f'"{each.setting.name}"' not in code
    ]
    assert unread == sorted(WITHOUT_A_READER, key=[each.setting.name for each in DECLARED].index)
