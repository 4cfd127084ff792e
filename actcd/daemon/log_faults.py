"""Finds out whether the member's log and the audit log can be written."""

from __future__ import annotations

import os
import stat
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

from actcd.config.validation import NOT_FILES
from actcd.daemon.wiring.extension_loader import ExtensionLoadError
from actcd.files.errors import error_text
from actcd.files.log_file import LogFile, standard_output_at
from actcd.files.status import exists, is_folder, is_link, kind_of

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from actcd.config.schema import Config
    from actcd.daemon.wiring.extension_loader import Extension


def open_required_logs(extensions: Iterable[Extension]) -> None:
    """Open and close the logs without which *extensions* must not run. Raises ExtensionLoadError."""
    for extension in extensions:
        path = Path(extension.required_log)
        try:
            if extension.required_log and kind_of(path) != stat.S_IFIFO:  # its reader would see an end
                path.parent.mkdir(parents=True, exist_ok=True)
                with closing(LogFile(path)) as file:
                    file.write(b"")
        except OSError as error:
            raise ExtensionLoadError(f"{extension.name} cannot open its log: {error_text(error)}") from error


def required_log_faults(config: Config, extensions: Iterable[Extension]) -> Iterator[str]:
    """Predict the errors of open_required_logs(), without a change of any file."""
    for extension in extensions:
        if extension.required_log and (fault := _fault(config, extension.required_log, makes_folder=True)):
            yield f"{extension.name} cannot open its log: {fault}"


def output_faults(config: Config) -> Iterator[str]:
    """Yield why files in `log-outputs` cannot be opened, without a change of any file."""
    settings = config.logging
    for output in () if "/dev/null" in settings.log_outputs else sorted(set(settings.log_outputs) - NOT_FILES):
        if fault := _fault(config, output, makes_folder=settings.enable_log_rotation):
            yield f"log-outputs: {fault}"


def _fault(config: Config, path: str, *, makes_folder: bool) -> str:
    try:
        return _visible_fault(config, path, makes_folder=makes_folder)
    except PermissionError:
        return f"{path} cannot be written" if _is_members_user(config) else ""
    except OSError as error:
        return f"{path} cannot be written: {error.strerror}"


def _is_members_user(config: Config) -> bool:
    """check-config may run as another user or on another machine, where permissions say nothing about the member's."""
    return os.access(config.member.data_dir, os.W_OK | os.X_OK)


def _visible_fault(config: Config, path: str, *, makes_folder: bool) -> str:
    if "\0" in path:
        return f"{path} cannot be written"
    if is_folder(path):
        return f"{path} is a folder"
    if standard_output_at(Path(path)) is not None:
        return ""
    if kind_of(path) == stat.S_IFSOCK:
        return f"{path} is a socket"
    if is_link(path) and not exists(path):  # a link, whose target gets no folder
        path, makes_folder = os.path.realpath(path), False
    nearest = next((each for each in (Path(path), *Path(path).parents) if exists(each, follows_link=False)), Path(path))
    if nearest != Path(path) and not is_folder(nearest):
        return f"{nearest} is not a folder"
    if not (makes_folder or is_folder(Path(path).parent)):
        return f"the folder of {path} does not exist"
    if _is_members_user(config) and not os.access(nearest, os.W_OK):
        return f"{path} cannot be written"
    return ""
