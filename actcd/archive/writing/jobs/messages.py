"""The messages between WriterActor and its jobs."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from concurrent.futures import Future

    from actcd.archive.format.catalog import Entry
    from actcd.archive.format.layout import AuthVersion, Position, Stamp
    from actcd.archive.timelines.writer_lock import WriterProgress
    from actcd.archive.writing.options import Status
    from actcd.archive.writing.recognition import Landmarks, Tip
    from actcd.archive.writing.recorder import Cut

# -- from outside ------------------------------------------------------------------------------------------------------


class Report(NamedTuple):
    """Compute the present state."""

    reply: Future[Status]


class Stop(NamedTuple):
    """Write the received changes, release the lock, and end. When *is_overdue*, end at once."""

    is_overdue: bool = False


# -- from any job ------------------------------------------------------------------------------------------------------


class OfSession(NamedTuple):
    """A message of a session's job. It is dropped if that session has ended."""

    session: int
    message: object


class Failed(NamedTuple):
    """An attempt has failed. The job retries."""

    job: str
    error: Exception
    delays_backup: bool = True


class Retry:
    """To a job: repeat a failed step now, instead of after its pause."""


class Recovered(NamedTuple):
    """An attempt has succeeded after a failed one."""

    job: str
    failed_for_s: float


# -- LockActor ---------------------------------------------------------------------------------------------------------


class Acquired(NamedTuple):
    """This process holds the lock, and continues from *tip*."""

    tip: Tip
    cluster_id: int
    position: Position
    """The present position of the store."""
    auth: AuthVersion | None
    """The version of the newest users and roles in the timeline."""
    complete_ms: int
    """The timeline contains all changes until this time; 0 if it is empty."""


class StandingBy(NamedTuple):
    """Another process writes the timeline of this store."""

    timeline: int
    revision: int
    lag_revisions: int
    behind_since_ms: int | None
    """The monotonic time at which the store had a revision that is still missing; None if there is none."""


class Displaced:
    """Another process has taken the lock."""


class Release(NamedTuple):
    """To LockActor: the session has ended. Release the lock, and look for the store's timeline again."""

    progress: WriterProgress
    is_broken: bool = False
    """Whether the store needs a new timeline even if it continues this one."""
    is_last: bool = False


class Released:
    """The response to the last Release."""


# -- WatchActor --------------------------------------------------------------------------------------------------------


class Connected(NamedTuple):
    """A watch has begun, and the store is the known one."""

    store_revision: int


class Skipped(NamedTuple):
    """The store has compacted the revisions to be watched."""

    compact_revision: int


class Paused(NamedTuple):
    """The job has read its share, or has no watch. It waits for Resume."""

    is_open: bool


class Resume(NamedTuple):
    """To WatchActor: read on, or begin a watch after the *known* revision."""

    known: Landmarks | None


class Disconnect:
    """To WatchActor: end the watch, because the buffer is full."""


# -- UploadActor -------------------------------------------------------------------------------------------------------


class Upload(NamedTuple):
    """To UploadActor: write the next segment, with the TTLs of these leases."""

    cut: Cut
    leases: list[int]


class Packed(NamedTuple):
    """A segment is compressed."""

    last_revision: int
    size_bytes: int
    lacks_ttls: bool
    """Whether the TTLs of some leases up to this segment could not be read."""


class Uploaded(NamedTuple):
    """The oldest segment is in the archive."""

    last_revision: int


class Ready:
    """All segments are in the archive, and the next one is due."""


# -- ProbeActor --------------------------------------------------------------------------------------------------------


class Probed(NamedTuple):
    """The store's revision according to a linearizable read that began at this monotonic time."""

    revision: int
    began_ms: int
    position: Position


class Compacted(NamedTuple):
    """The store was found to be compacted at *compact_revision* when it was at *revision*."""

    revision: int
    compact_revision: int


# -- BaseActor, AuthActor and UpkeepActor ------------------------------------------------------------------------------


class MakeBase(NamedTuple):
    """To BaseActor: write a base of the *known* store."""

    reason: str
    known: Landmarks
    stamp: Stamp
    time_ms: int
    """The timeline's time, before which the base must not be dated."""


class BaseArchived(NamedTuple):
    """A base is in the archive."""

    entry: Entry
    auth: AuthVersion


class AuthArchived(NamedTuple):
    """To AuthActor: the newest users and roles in the archive have this version; None: they cannot be read."""

    version: AuthVersion | None


class AuthSeen(NamedTuple):
    """The store has this version of users and roles."""

    version: AuthVersion
    is_archived: bool
    revision: int = 0
    """The store's revision, read after the version; 0 if that was not needed or possible."""


class Check(NamedTuple):
    """To UpkeepActor: the timeline should be restorable up to *revision*."""

    revision: int
    time_ms: int
    auth: AuthVersion | None
    """The last known version of the store's users and roles."""
    chain: int
    """The chain of the writer's next changes."""


class CheckDue:
    """UpkeepActor waits for Check."""


class Checked(NamedTuple):
    """The result of a check."""

    fault: str
    """Why the last state cannot be restored; empty if it can."""
    base_reason: str
    """Why another base is due; empty if none is."""
    base_ms: int
    """Time of the newest base."""
    is_auth_missing: bool


class Doubted(NamedTuple):
    """Restores now need --timeline, for this reason. An empty reason clears the warning."""

    reason: str
