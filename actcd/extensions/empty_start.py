"""The words with which the archive and the backup extension refuse to let a member without data start empty."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from actcd.extension import Founding


def without_data(founding: Founding) -> str:
    return "the cluster has no data" if founding.follows_list else "this member has no data"


def how_to_start_anew(extension: str) -> str:
    return f"To start an empty cluster, set start-anew: true in the options of the {extension}"


def restore_command(founding: Founding, tool: str, source: str) -> str:
    """Return the command that restores *source* for this member. *tool* is `archive` or `snapshot`."""
    if founding.follows_list:
        return shlex.join(["actcd", "cluster", "restore", source])
    flags = [f"--{flag}={path}" for flag, path in _folders(founding).items()]
    return shlex.join(["actcd", tool, "restore", source, *flags, *founding.restore_flags])


def folders_to_empty(founding: Founding) -> str:
    return " and ".join(_folders(founding).values())


def how_to_restore(founding: Founding, tool: str, source: str, same_flags: str = "") -> str:
    """Return the steps of a restore by hand, without a final period. Several members also need the *same_flags*."""
    command = restore_command(founding, tool, source)
    if founding.follows_list:
        return f"Run `{command}`"
    if founding.member_count == 1:
        return f"To restore it, empty {folders_to_empty(founding)} and run `{command}`"
    command = f"{command} {same_flags}".rstrip()
    same_bump = ", and with the --bump-revision that the first attempt names" if tool == "snapshot" else ""
    return (
        f"To restore it, stop all members, empty {folders_to_empty(founding)} and run `{command}` on each member with "
        f"its own name{same_bump}. Start none before all are restored. If most members still have their data, start "
        "those instead, and replace this one by `actcd member remove` and `actcd member add`"
    )


def _folders(founding: Founding) -> dict[str, str]:
    folders = {"data-dir": str(founding.data_dir)}
    if (wal_dir := founding.new_wal_dir.parent) != founding.data_dir / "member" / "wal":
        folders["wal-dir"] = str(wal_dir)
    return folders
