"""Archive users and roles when they change. Only snapshots contain the hashes of passwords."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.archive.base import write_auth
from actcd.archive.catalog import AUTH, Entry
from actcd.archive.errors import ArchiveError
from actcd.archive.source import auth_version, cluster_and_revision
from actcd.client.errors import EtcdError, Unavailable

if TYPE_CHECKING:
    from actcd.archive.jobs.shared import Shared

_REST_FACTOR: Final = 4
"""The pause after a snapshot is this multiple of its duration, which limits the load on the source."""
_REST_S_MAX: Final = 60.0


def keep_auth(shared: Shared) -> None:
    """Poll the version of users and roles until the session ends."""
    pause_s = retry_s = shared.poll_s
    while not shared.ending.wait(pause_s):
        pause_s = shared.poll_s
        try:
            if not shared.recorder.needs_base and auth_version(shared.source) != shared.auth:
                pause_s = max(pause_s, min(_REST_FACTOR * _save(shared), _REST_S_MAX))
        except Unavailable:
            continue  # the probe reports it
        except (ArchiveError, EtcdError, OSError) as error:
            if not shared.ending.is_set():
                shared.errors.note(AUTH, error)
            pause_s, retry_s = retry_s, min(2 * retry_s, _REST_S_MAX)
        else:
            retry_s = shared.poll_s
            shared.errors.clear(AUTH)


def _save(shared: Shared) -> float:
    """Write a segment with users and roles. Return the duration of the snapshot in seconds."""
    began_s, time_ms = shared.now_s(), shared.time_ms()
    _, revision = cluster_and_revision(shared.source)
    with shared.temporary_file() as file:
        with shared.snapshot() as snapshot:
            version = write_auth(snapshot, file.write, revision)
        took_s = shared.now_s() - began_s
        if version != shared.auth:  # else the snapshot is from a member that lags
            shared.put_from_snapshot(Entry(revision, revision, time_ms, shared.timeline, AUTH), file)
            shared.auth = version
            shared.logger.info("archived users and roles", revision=revision, took_s=round(took_s, 3))
    return took_s
