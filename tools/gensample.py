"""The text of config/actcd.sample.yaml, from the schema."""

from __future__ import annotations

import textwrap
from itertools import groupby
from pathlib import Path

import yaml

from actcd.config.schema import CERTIFICATES, DECLARED, ROOT_PASSWORD_FILE, Declared
from actcd.config.value_types import DURATION_S
from tools.generated_text import notice

ROOT = Path(__file__).resolve().parent.parent
SAMPLE = ROOT / "config" / "actcd.sample.yaml"
EXAMPLES = {ROOT_PASSWORD_FILE: "/etc/actcd/root-password", CERTIFICATES: "certs"}
"""For the settings whose empty value is not their default."""
WIDTH = 116
HEAD = """\
# Every setting of actcd that a file can hold, with its meaning and its default.
#
# To change a setting in a copy of this file, remove the '#' directly before its key, and for keys inside an object also
# the one before the object's name. Check the file with: actcd check-config FILE. Start with: actcd --config-file FILE.
#
# Beside a file, flags and environment variables are ignored, except --name or ETCD_NAME to select an entry of members.
# Lists of URLs are separated by commas.
# Durations are whole nanoseconds, as in etcd; texts such as 5s are also accepted.
"""


def sample() -> str:
    in_file = [declared for declared in DECLARED if declared.setting.file_path]
    parts = [f"# {notice('config/schema.py')}\n#\n", HEAD]
    for title, group in groupby(in_file, key=lambda declared: declared.title):
        parts.append(f"\n# {title}\n\n")
        parts.append(_section(list(group)))
    return "".join(parts)


def _section(group: list[Declared]) -> str:
    """Return one section: first the keys at the top level, then each object with its keys."""
    lines: list[str] = []
    open_objects: tuple[str, ...] = ()
    for declared in sorted(group, key=_object_of):  # stable: the order of the schema within an object
        objects = _object_of(declared)
        shared = 0
        while shared < min(len(objects), len(open_objects)) and objects[shared] == open_objects[shared]:
            shared += 1
        lines.extend(f"\n#{'  ' * depth}{objects[depth]}:" for depth in range(shared, len(objects)))
        open_objects = objects
        lines.append(_entry(declared))
    return "\n".join(lines) + "\n"


def _object_of(declared: Declared) -> tuple[str, ...]:
    return declared.setting.file_path[:-1]


def _entry(declared: Declared) -> str:
    setting = declared.setting
    meaning = setting.meaning
    if setting.kind is DURATION_S and setting.default:
        meaning += f" Default: {setting.default_text}."
    if setting.shown_default is not None:
        meaning += f" Default: {setting.shown_default}."
    if setting.name in EXAMPLES:
        meaning += " Not set by default."
    indent = "  " * (len(setting.file_path) - 1)
    prose = textwrap.indent(textwrap.fill(meaning, WIDTH), "# ")
    shown = EXAMPLES.get(setting.name, setting.default)
    value = yaml.safe_dump(setting.kind.to_file(shown), width=1000, default_flow_style=True)
    value = value.removesuffix("\n").removesuffix("\n...")  # the end marker of a document with a single scalar
    return f"{prose}\n#{indent}{setting.file_path[-1]}: {value}"
