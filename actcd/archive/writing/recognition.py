"""Find the timeline of a store. A restored or emptied store can keep its cluster id, so the id is not enough.

A store is identified by three things that etcd and actcd both report, so that nothing has to be written to it:

- Its raft log, which every restore begins anew. In one log the index only grows, and each revision takes an entry. So
  a store whose index is lower than recorded, or whose revision has risen by more than its index, is another one.
- The digests of its last revisions. They tell copies of a disk apart, which have the same log, once these differ.
- The revision of its users and roles, which only grows. It tells copies apart whose keys are still the same.
"""

from __future__ import annotations

from contextlib import closing, suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.archive.errors import BrokenTimeline, ColdObject, DamagedSegment, OtherHistory, Unreadable
from actcd.archive.format.base import auth_version_in
from actcd.archive.format.digests import digests_of, first_difference
from actcd.archive.format.layout import Position
from actcd.archive.timelines.claims import Claim, read_added_claim
from actcd.archive.timelines.identity import UnusableArchive, read_identity
from actcd.archive.timelines.lineage import Line
from actcd.archive.timelines.origin import TimelineOrigin
from actcd.archive.writing.events import Fragments, rows_of
from actcd.archive.writing.source import auth_version, cluster_and_revision, log_index, watch
from actcd.client.errors import EtcdError, Unavailable
from actcd.proto.rpc_pb2 import WatchResponse

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.archive.buckets.objects import Objects
    from actcd.archive.format.catalog import Timeline
    from actcd.archive.format.digests import Digests
    from actcd.archive.format.encryption import Recipients
    from actcd.archive.format.layout import AuthMark, AuthVersion
    from actcd.archive.writing.source import Source

_EMPTY: Final = Position(2, 1)
"""Each log begins with at least two entries that make no revision: a member, and the first entry of a leader."""


class Landmarks(NamedTuple):
    """The values that identify a timeline's store: its last revision, raft log position and digests."""

    revision: int
    """The last known revision."""
    position: Position
    digests: Digests
    """The digests of the last revisions up to `revision`."""
    cluster_id: int = 0
    """0 if it need not be compared."""


class Tip(NamedTuple):
    """The end of a timeline, from which a writer continues."""

    line: Line
    known: Landmarks
    chain: int = 0
    encrypted: str = ""
    auth: AuthMark | None = None
    """The last known version of the store's users and roles."""
    is_confirmed: bool = False
    """Whether digests were compared. If the store has compacted those revisions, only its raft log vouches for it."""
    cold: str = ""
    """The error's text if the last segment is in cold storage. Its digests and its encryption are unknown then."""

    def next_chain(self, now_ms: int) -> int:
        """Return the chain of the store's next segments: a new one, unless they are known to continue this tip.

        Two stores can begin to write an empty timeline at once, and their first changes have no earlier digests.
        """
        return self.chain if self.is_confirmed and self.known.revision else max(now_ms, self.chain + 1)


def check_position(source: Source, known: Landmarks) -> Position:
    """Return the position of the store. Raises OtherHistory if it cannot follow the *known* one, and EtcdError."""
    cluster_id, before = cluster_and_revision(source)
    index = log_index(source)
    _, after = cluster_and_revision(source)
    then = known.position if known.position.log_index else Position(0, known.revision)
    if before < max(known.revision, then.revision):
        raise OtherHistory(f"the store is at revision {before}, and was at {max(known.revision, then.revision)} before")
    if index < then.log_index or (then.revision and before - then.revision > index - then.log_index):
        raise OtherHistory(
            f"the store has another raft log, as after a restore: it is at entry {index} with revision {before}, and "
            f"was at entry {then.log_index} with revision {then.revision} before"
        )
    if known.cluster_id not in {0, cluster_id}:
        raise OtherHistory(f"the store has the cluster id {cluster_id:x}, and had {known.cluster_id:x} before")
    return Position(index, after)


def check_digests(source: Source, known: Landmarks) -> bool:
    """Return whether the store still has any of the *known* revisions. Call `check_position` first.

    Raises OtherHistory if one of them differs, and EtcdError.
    """
    digests = known.digests
    while digests:
        found, compacted = _replay(source, min(digests), max(digests))
        if not compacted:
            if revision := first_difference(digests, dict.fromkeys(digests, -1) | found):
                raise OtherHistory(f"revision {revision} of the store is not that of the archive")
            return True
        digests = {revision: digest for revision, digest in digests.items() if revision > compacted}
    return known.revision <= 1


def check_users(source: Source, archived: AuthVersion | None) -> None:
    """Raise BrokenTimeline if the *archived* users are newer than those of the store, provided that it reports them."""
    with suppress(EtcdError):
        if archived and (revision := auth_version(source).revision) < archived.revision:
            raise BrokenTimeline(f"the users are at revision {revision}, and were at {archived.revision} before")


def _replay(source: Source, first: int, last: int) -> tuple[dict[int, int], int]:
    """Return the store's digests of these revisions, or else its compacted revision."""
    found: dict[int, int] = {}
    fragments = Fragments()
    with closing(watch(source, max(first - 1, 1))) as stream:  # one more, because a compacted revision may lack rows
        for response in map(WatchResponse.FromString, stream):
            if response.compact_revision:
                return {}, response.compact_revision
            if response.canceled or (response.created and response.header.revision < last):
                raise Unavailable(f"the watch was ended: {response.cancel_reason or 'the member lags behind'}")
            found |= digests_of(rows_of(fragments.whole_revisions(response)))
            if max(found, default=0) >= last:
                return found, 0
    raise Unavailable("the watch has ended")


def read_tip(objects: Objects, line: Line) -> Tip:
    """Return the end of *line* according to its newest undamaged segment. Raises ObjectsError."""
    progress = (line.claim or Claim()).progress
    positions = [progress.position, line.origin.position if line.origin else Position()]
    entries = (*line.timeline.bases, *line.timeline.changes)
    for entry in sorted(entries, key=lambda each: (each.last_revision, each.time_ms), reverse=True):
        try:
            segment = objects.segment(entry.path, entry.size_bytes)
            position = max(*positions, segment.stamp.position)
            known = Landmarks(entry.last_revision, position, segment.window(entry.last_revision))
            auth = max(filter(None, (*segment.stamp.auth, progress.auth)), default=None)
            return Tip(line, known, segment.stamp.chain, segment.encrypted, auth)
        except DamagedSegment:
            continue
        except ColdObject as error:
            advice = f"{error}, or begin a new timeline with `actcd archive adopt`"
            return Tip(line, Landmarks(entry.last_revision, max(positions), {}), cold=advice)
    return Tip(line, Landmarks(0, max(positions), {}))


def confirm(source: Source, tip: Tip) -> Tip:
    """Compare *tip* with the store. Raises OtherHistory and EtcdError."""
    check_position(source, tip.known)
    return tip._replace(is_confirmed=check_digests(source, tip.known))


def confirm_end(source: Source, objects: Objects, timeline: Timeline, *, by_raft_log: bool = True) -> Tip:
    """Return the end of a *timeline* that was the store's so far. Raises BrokenTimeline, ObjectsError and EtcdError."""
    tip = read_tip(objects, Line(objects, timeline, ()))
    try:
        return confirm(source, tip if by_raft_log else tip._replace(known=tip.known._replace(position=Position())))
    except OtherHistory as error:
        raise BrokenTimeline(f"the end of timeline {timeline.number} is of another store: {error}") from error


def has_forked(source: Source, objects: Objects, before: Tip, now: Timeline) -> bool:
    """Return whether the store still has what its timeline had *before*, and another store has continued from there."""
    with suppress(OtherHistory):
        confirm(source, before)
        try:
            confirm_end(source, objects, now, by_raft_log=False)
        except BrokenTimeline:
            return True
    return False


def find_timeline(source: Source, objects: Objects, lines: Sequence[Line]) -> Tip:
    """Return the end of the timeline that the store continues. Raises OtherHistory if there is none.

    Raises ColdObject if only a cold object can decide that. While `archive.json` is cold, the store must prove by
    digests that the archive is its own.
    """
    cluster_id = cluster_and_revision(source)[0]
    try:
        owner_id = read_identity(objects).owner_id
    except ColdObject:
        with suppress(OtherHistory):
            tip = _find_among(source, objects, lines, cluster_id, owner_id=cluster_id)
            if tip.is_confirmed and tip.known.digests:
                return tip
        raise
    return _find_among(source, objects, lines, cluster_id, owner_id)


def _find_among(source: Source, objects: Objects, lines: Sequence[Line], cluster_id: int, owner_id: int) -> Tip:
    """Search the timelines of *cluster_id*. One whose origin names no cluster belongs to *owner_id*."""
    own = [line for line in lines if ((line.origin and line.origin.cluster_id) or owner_id) == cluster_id]
    tips = [_with_added_claim(objects, read_tip(objects, line)) for line in own]
    tips = [tip for tip in tips if tip.line.origin or tip.known.revision]  # any store would fit the others
    # Without positions, a restored store would revive an abandoned timeline from before 0.1.0.
    tips = [tip for tip in tips if tip.known.position.log_index or tip is tips[-1]]
    found = _closest_match(source, objects, tips)
    # The timeline of a copy also matches if only this store's users have changed since.
    twins = [tip for tip in tips if tip.known.revision == found.known.revision and tip.line is not found.line]
    with suppress(OtherHistory):
        while twins := [tip for tip in twins if 0 < _users_revision(objects, found) < _users_revision(objects, tip)]:
            found = _closest_match(source, objects, twins)
    return found


def check_duplicates(source: Source, objects: Objects, later: Sequence[Line], since_revision: int) -> None:
    """Raise BrokenTimeline if one of the *later* timelines has changes that this store made after *since_revision*.

    While a store and its clone are equal, the writers of one store can choose different timelines.
    """
    recent = [line for line in later if any(each.last_revision > since_revision for each in line.timeline.changes)]
    try:
        tip = find_timeline(source, objects, recent)
    except ColdObject, OtherHistory:
        return
    if tip.is_confirmed and max(tip.known.digests, default=0) > since_revision:
        raise BrokenTimeline(f"another writer archives this store in timeline {tip.line.number}")


def _with_added_claim(objects: Objects, tip: Tip) -> Tip:
    """Return *tip* with the raft log position of the newest added claim, if that position is later.

    In a write-once bucket, only added claims record the position of an idle store. `read_tip` does not read them,
    because it runs every few seconds, and finding the newest one takes several listings.
    """
    claimed = (read_added_claim(objects, tip.line.number) or Claim()).progress.position
    return tip._replace(known=tip.known._replace(position=max(tip.known.position, claimed)))


def _users_revision(objects: Objects, tip: Tip) -> int:
    users = archived_auth(objects, tip.line)
    return users.revision if users else 0


def _closest_match(source: Source, objects: Objects, tips: Sequence[Tip]) -> Tip:
    possible: Tip | None = None
    fault: OtherHistory | None = None
    for tip in sorted(tips, key=lambda tip: (tip.known.position, tip.line.number), reverse=True):  # the closest first
        try:
            found = confirm(source, tip)
            check_users(source, archived_auth(objects, tip.line))
        except OtherHistory as error:
            fault = fault or error
            continue
        if tip.cold and possible is None:
            raise ColdObject(tip.cold)
        if found.is_confirmed and (tip.known.digests or possible is None):
            return found
        possible = possible or found
    if possible is None:
        raise fault or OtherHistory("there is no timeline that it may continue")
    return possible


def new_origin(source: Source, lines: Sequence[Line], now_ms: int, *, has_restored_log: bool = False) -> TimelineOrigin:
    """Return the origin of a timeline that the store begins after *lines*. Raises EtcdError.

    Its raft log began with a restore if its member says so, or if it is too short for the store's revisions.
    """
    cluster_id, revision = cluster_and_revision(source)  # read first, so that the raft index covers this revision
    position = check_position(source, Landmarks(0, Position(), {}))

    def may_have_grown_from(then: Position) -> bool:
        return 0 < revision - then.revision <= position.log_index - then.log_index

    # A restore counts once, and not again for a clone of that store, or a disk that was put back.
    origins = filter(None, (each.origin for each in lines))
    starts = [each.position for each in origins if each.is_restored and each.cluster_id == cluster_id]
    is_restored = has_restored_log or (revision > 1 and not may_have_grown_from(_EMPTY))
    ends = {each.number: each.end_ms for each in lines}
    return TimelineOrigin(now_ms, position, ends, cluster_id, is_restored and not any(map(may_have_grown_from, starts)))


def check_encryption(objects: Objects, tip: Tip, recipients: Recipients | None) -> None:
    """Raise UnusableArchive if a writer would add readable segments to an encrypted timeline.

    Raise ColdObject if it might.
    """
    if tip.cold and recipients is None:
        raise ColdObject(tip.cold)
    if tip.encrypted and recipients is None:
        raise UnusableArchive(f"{objects.url} is encrypted: give this writer the public key, too, by encrypt-to")


def archived_auth(objects: Objects, line: Line) -> AuthVersion | None:
    """Return the version of the newest users and roles in *line*; None if they cannot be read."""
    entry = line.timeline.auth_at(line.timeline.last_revision)
    try:
        return auth_version_in(objects.segment(entry.path, entry.size_bytes)) if entry else None
    except Unreadable:
        return None
