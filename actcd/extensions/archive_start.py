"""The start of a member without data beside an archive that has some: it is refused, or restores the archive."""

from __future__ import annotations

import shlex
import socket
import subprocess
import sys
import time
from functools import partial
from typing import TYPE_CHECKING, Final

from actcd.archive.buckets.objects import open_objects
from actcd.archive.errors import ArchiveError
from actcd.archive.timelines.lineage import candidates, choice_needed, lines_of
from actcd.archive.timelines.recent import list_recent
from actcd.archive.writing.takeover import predecessor_in
from actcd.client.log import warn_once
from actcd.extension import FoundingRefused

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.core.seats.recovery import Predecessor
    from actcd.extension import Founding

_POLL_S: Final = 0.2
_ANEW: Final = "To start an empty cluster, set start-anew: true in the options of the archive"


def guard_founding(founding: Founding, url: str, *, restores: bool, bump: int | None) -> None:
    """Return if the archive at *url* has no keys, or was restored. Raises FoundingRefused."""
    folders = {"data-dir": founding.data_dir}
    if (wal_dir := founding.new_wal_dir.parent) != founding.data_dir / "member" / "wal":
        folders["wal-dir"] = wal_dir
    emptied = " and ".join(map(str, folders.values()))
    flags = [*(f"--{flag}={path}" for flag, path in folders.items()), *founding.restore_flags]
    words = ["cluster", "restore", url] if founding.follows_list else ["archive", "restore", url, *flags]
    command = shlex.join(["actcd", *words])
    try:
        objects = open_objects(
            url,
            on_wait=lambda text: founding.logger.info("waiting for the archive", reason=text),
            pause=partial(_sleep, founding.given_up),
        )
        catalog = list_recent(objects)
        if all(timeline.last_revision <= 1 and not timeline.auth for timeline in catalog.timelines):
            return
        lines = lines_of(objects, catalog)
        doubt = candidates(lines)[-1].doubt()
        choice = doubt and choice_needed(doubt, lines, lambda flag: f"(`{command} {flag}`)")
    except ArchiveError as error:
        raise FoundingRefused(
            f"this member has no data, and cannot see whether its archive has some: {error}. Make the archive "
            f"readable, and start the member again. {_ANEW}"
        ) from error
    if restores and founding.member_count == 1:
        if choice:
            first = "" if founding.follows_list else f" into an emptied {emptied}"
            choices = " ".join(map(str.strip, str(choice).splitlines()))
            raise FoundingRefused(f"this member has no data, and needs a restore by hand{first}: {choices}")
        _restore(founding, url, bump)
        return
    if founding.follows_list:
        raise FoundingRefused(
            f"the cluster has no data, but its archive has. Run `{command}`, or set restore-on-start: true. {_ANEW}"
        )
    how = (
        "or set restore-on-start: true"
        if founding.member_count == 1
        else "on each member with its own name; restore-on-start is only for a cluster of one. If most members still "
        "have their data, start those instead, and replace this one by `actcd member remove` and `actcd member add`"
    )
    raise FoundingRefused(
        f"this member has no data, but its archive {url} has. To restore it, empty {emptied} and run `{command}` "
        f"{how}. {_ANEW}"
    )


def archived_cluster(url: str, cluster_ids: Sequence[int], given_up: Callable[[], bool]) -> Predecessor | None:
    """Return the cluster of the archive at *url*, unless it runs on other seats. Raises FoundingRefused."""
    sleep = partial(_sleep, given_up)
    try:
        return predecessor_in(open_objects(url, on_wait=warn_once, pause=sleep), cluster_ids, sleep)
    except ArchiveError as error:
        raise FoundingRefused(f"{error}. If the archive refuses the new cluster, run `actcd archive adopt`") from error


def _sleep(given_up: Callable[[], bool], length_s: float) -> None:
    if given_up():
        raise FoundingRefused("the member is stopping")
    time.sleep(length_s)


def _restore(founding: Founding, url: str, bump: int | None) -> None:
    """Run `actcd archive restore`, in a process of its own, which returns its memory."""
    folders = (f"--data-dir={founding.new_data_dir}", f"--wal-dir={founding.new_wal_dir}")
    bumping = () if bump is None else (f"--bump-revision={bump}",)
    words = ("archive", "restore", *folders, *founding.restore_flags, *bumping, "--", url)
    founding.logger.info("restoring the archive, because this member has no data", url=url)
    ours, its = socket.socketpair()  # communicate() would close a pipe of Popen
    with (
        ours,
        its,
        subprocess.Popen(  # noqa: S603 - actcd itself
            [sys.executable, "-P", "-m", "actcd.cli.child", *words],
            stdin=its.fileno(),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as process,
    ):
        while True:
            try:
                output = process.communicate(timeout=_POLL_S)[0].strip()
                break
            except subprocess.TimeoutExpired:
                if founding.given_up():
                    process.terminate()
    if process.returncode:
        raise FoundingRefused(
            f"this member has no data, and restore-on-start has failed: {output}. Restore it with `actcd "
            f"{'cluster' if founding.follows_list else 'archive'} restore`. {_ANEW}, instead of restore-on-start"
        )
    founding.logger.info("restored the archive", output=output)
