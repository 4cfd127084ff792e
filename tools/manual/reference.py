"""The reference of settings, commands and metrics as Markdown, from the declarations that the program itself uses."""

import re
from collections.abc import Iterator
from dataclasses import replace
from itertools import groupby
from textwrap import dedent

from actcd.cli.tools.commands import Command, help_of
from actcd.cli.tools.programs import program
from actcd.config.schema import DECLARED
from actcd.config.setting import Setting
from actcd.services.http.metric_families import FAMILIES


def settings() -> str:
    lines = []
    for title, group in groupby(DECLARED, key=lambda declared: declared.title):
        lines.append(f"## {title}")
        for declared in group:
            lines += _setting(declared.setting)
    return "\n\n".join(lines)


def _setting(setting: Setting) -> list[str]:
    default = setting.default_text
    facts = {
        "Default": setting.shown_default or (f"`{default}`" if default else "none"),
        "File": setting.file_key and f"`{setting.file_key}`",
        "Flag": setting.flag and f"`--{setting.name}`",
        "Variable": setting.flag and f"`{setting.variable}`",
    }
    notes = f" Note: {setting.note}." if setting.note else ""
    notes += " A running member follows changes in the file." if setting.reloads else ""
    shown = " · ".join(f"{name}: {fact}" for name, fact in facts.items() if fact)
    return [f"### {setting.name}", _as_text(setting.meaning + notes), shown]


def _as_text(text: str) -> str:
    """Escape the characters that Markdown would interpret, except in code."""
    return re.sub(r"`[^`]*`|[<*_\[]", lambda found: found[0] if len(found[0]) > 1 else f"&#{ord(found[0])};", text)


def metrics() -> str:
    lines = []
    for name, family in FAMILIES.items():
        if name.startswith("actcd_"):
            labels = ", ".join(f"`{label}`" for label in family.labels)
            lines.append(f"`{name}` ({family.kind}{labels and f'; by {labels}'})\n:   {_as_text(family.text)}")
    return "\n\n".join(lines)


def commands() -> str:
    every = sorted(program().commands, key=lambda command: command.name)
    lines = (line for command in every for line in _command(command, f"actcd {command.name}"))
    return "\n\n".join(_without_repeated_headings(lines))


def _without_repeated_headings(lines: Iterator[str]) -> Iterator[str]:
    """Keep commands of the same name under one heading: `defrag` has a form for running and for stopped members."""
    seen: set[str] = set()
    for line in lines:
        if line not in seen:
            yield line
        if line.startswith("#"):
            seen.add(line)


def _command(command: Command, path: str) -> Iterator[str]:
    yield f"{'##' if path.count(' ') == 1 else '###'} {path.removeprefix('actcd ')}"
    yield _as_text(command.meaning)
    for below in command.commands:
        yield from _command(below, f"{path} {below.name}")
    if not command.commands:
        usage, *sections = re.split(r"\n{2,}", help_of(replace(command, meaning=""), path).strip())
        yield f"```text\n{usage.removeprefix('Usage: ')}\n```"
        yield from map(_section, sections)


def _section(text: str) -> str:
    """Convert a section of a command's help, so that its lines can be wrapped to any width."""
    title, _, body = ("", "", text) if text.startswith(" ") else text.partition(":\n")
    if title == "Examples":
        return f"Examples:\n\n```sh\n{dedent(body)}\n```"
    entries = "\n\n".join(
        f"`{name}`\n:   {_as_text(' '.join(meaning.split()))}"
        for name, meaning in re.findall(r"^  (\S.*)((?:\n {6}.*)*)", body, re.MULTILINE)
    )
    if title == "Common flags":
        return f'<details markdown="1"><summary>{title}</summary>\n\n{entries}\n\n</details>'
    return entries
