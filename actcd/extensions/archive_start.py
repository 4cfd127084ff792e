"""The start of a member without data that has an archive: it is refused, restores the archive, or starts empty."""

from __future__ import annotations

import os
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
from actcd.core.restores import revision_after_restore
from actcd.extension import FoundingRefused
from actcd.extensions.empty_start import (
    folders_to_empty,
    how_to_restore,
    how_to_start_anew,
    restore_command,
    without_data,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.archive.timelines.lineage import Line
    from actcd.core.seats.recovery import Predecessor
    from actcd.extension import Founding

_POLL_S: Final = 0.2
_ANEW: Final = how_to_start_anew("archive")
_ANEW_INSTEAD: Final = f"{_ANEW}, instead of restore-on-start"
INSTALLED_VARIABLE: Final = "ACTCD_INSTALLED_AT"
"""The time of the installation in seconds since 1970, which the chart and Compose set. They cannot take `start-anew`
back after the first start, so their declaration expires."""
INSTALLATION_S: Final = 3600.0


def guard_founding(
    founding: Founding, url: str, *, restores: bool, bump: int | None, starts_anew: bool = False
) -> None:
    """Return if the member may start empty, or the archive at *url* was restored. Raises FoundingRefused."""
    if starts_anew and not restores:
        return
    command = restore_command(founding, "archive", url)
    anew = _ANEW_INSTEAD if restores else _ANEW
    try:
        objects = open_objects(
            url,
            on_wait=lambda text: founding.logger.info("waiting for the archive", reason=text),
            pause=partial(_sleep, founding.given_up),
        )
        catalog = list_recent(objects)
        if all(timeline.last_revision <= 1 and not timeline.auth for timeline in catalog.timelines):
            is_missing = not any(timeline.bases for timeline in catalog.timelines)
            if restores and is_missing and not starts_anew:
                _expect_installation(founding, url)
            return
        lines = lines_of(objects, catalog)
        doubt = candidates(lines)[-1].doubt()
        choice = doubt and choice_needed(doubt, lines, lambda flag: f"(`{command} {flag}`)")
    except ArchiveError as error:
        raise FoundingRefused(
            f"this member has no data, and cannot see whether its archive has some: {error}. Make the archive "
            f"readable, and start the member again. {anew}"
        ) from error
    if restores and founding.member_count == 1:
        if choice:
            first = "" if founding.follows_list else f" into an emptied {folders_to_empty(founding)}"
            choices = " ".join(map(str.strip, str(choice).splitlines()))
            raise FoundingRefused(f"this member has no data, and needs a restore by hand{first}: {choices}")
        _restore(founding, url, bump)
        return
    can_restore = founding.follows_list or founding.member_count == 1
    automatic = ", or set restore-on-start: true" if can_restore else ". restore-on-start is only for a cluster of one"
    steps = how_to_restore(founding, "archive", url, "" if doubt else _same_state(lines))
    raise FoundingRefused(f"{without_data(founding)}, but its archive has. {steps}{automatic}. {anew}")


def _same_state(lines: Sequence[Line]) -> str:
    """Return the flags that give all members the newest state, even if the first ones have begun a new timeline."""
    newest = candidates(lines)[-1].timeline
    seen_revision = max(each.timeline.last_revision for each in lines)
    bump = revision_after_restore(newest.last_revision, seen_revision, None) - newest.last_revision
    return f"--timeline={newest.number} --bump-revision={bump}"


def _expect_installation(founding: Founding, url: str) -> None:
    """Raise FoundingRefused unless the cluster is being installed: a lost archive looks like a new one."""
    installed = os.environ.get(INSTALLED_VARIABLE, "").strip()
    if installed.isdecimal() and abs(time.time() - float(installed)) < INSTALLATION_S:
        return
    expired = f" {INSTALLED_VARIABLE} is {installed!r}, which is no time within an hour of now." if installed else ""
    raise FoundingRefused(
        f"{without_data(founding)}, and restore-on-start finds no archive in {url}. Mount the archive or bring it "
        f"back, and start the member again.{expired} {_ANEW}, and remove that after the first start"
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
            f"{'cluster' if founding.follows_list else 'archive'} restore`. {_ANEW_INSTEAD}"
        )
    founding.logger.info("restored the archive", output=output)
