"""The live keys and bytes below each limited prefix.

A prefix is counted once, in a pinned view, and follows the changes after that view. Both add to the same sum, which is
therefore too low until the count ends, and never refuses a write that fits.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.actors.messages.usage import SpaceUpdate
from actcd.actors.runtime.scheduler import UPKEEP
from actcd.core.metrics import Sample
from actcd.core.mvcc.key_encoding import prefix_range
from actcd.core.mvcc.watch.event import ManyEvents
from actcd.core.usage.disk_usage import UsageCounter
from actcd.core.usage.limits import PREFIX, Limit
from actcd.core.usage.quotas import NO_SPACE, Quotas, Space
from actcd.core.usage.stored_versions import stored_versions

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from actcd.actors.runtime.scheduler import Scheduler
    from actcd.core.mvcc.view import View
    from actcd.core.mvcc.watch.event import RevisionEvents
    from actcd.core.steps import Steps


class PrefixSpaces:
    """Belongs to UsageActor. *notify* sends a message to the listeners."""

    def __init__(self, scheduler: Scheduler, notify: Callable[[SpaceUpdate], None]) -> None:
        self._scheduler = scheduler
        self._notify = notify
        self._quotas = Quotas()
        self.used: dict[bytes, Space] = {}
        self._counts: dict[bytes, _Count] = {}
        """The latest count of each prefix. A new prefix has none until the next view."""

    def set_limits(self, limits: Sequence[Limit]) -> None:
        self._quotas = Quotas(limits)
        self.used = {prefix: self.used.get(prefix, NO_SPACE) for prefix in self._quotas.by_prefix}
        for prefix in self._counts.keys() - self.used.keys():
            self._counts.pop(prefix).done = True

    def follow(self, revisions: Sequence[RevisionEvents], view: View) -> None:
        """Add the changes in *revisions*, which *view* contains."""
        changed: dict[bytes, None] = {}
        unknown = [prefix for prefix in self.used if prefix not in self._counts] if self._lacks_counts else []
        for revision, events in revisions:
            if isinstance(events, ManyEvents):  # their sizes are not in memory
                unknown += [prefix for prefix in self.used if events.may_concern(*prefix_range(prefix))]
                continue
            for prefix, change in self._quotas.changes(events).items():
                if prefix in self._counts and revision > self._counts[prefix].revision:
                    self.used[prefix] = self.used[prefix].plus(change)
                    changed[prefix] = None
        if changed:
            self._publish(changed)
        if unknown:
            self._count_all(dict.fromkeys(unknown), view)

    def count_again(self, view: View) -> None:
        if self.used:
            self._count_all(list(self.used), view)

    def used_part(self, limit: Limit) -> float:
        """Return the larger of the parts of *limit*'s keys and bytes that are in use; -1 for a rate."""
        if limit.kind != PREFIX:
            return -1.0
        pairs = zip(self.used[limit.subject], (limit.count_max, limit.bytes_max), strict=True)
        return max(max(used, 0) / most if most else 1.0 for used, most in pairs if most is not None)

    def samples(self) -> list[Sample]:
        return [
            Sample("actcd_limit_used_ratio", self.used_part(limit), (limit.name, str(limit.report_only).lower()))
            for limits in self._quotas.by_prefix.values()
            for limit in limits
        ]

    @property
    def _lacks_counts(self) -> bool:
        return len(self._counts) < len(self.used)

    def _count_all(self, prefixes: Iterable[bytes], view: View) -> None:
        pinned = view.pin()
        for prefix in prefixes:
            if prefix in self._counts:
                self._counts[prefix].done = True
            count = self._counts[prefix] = _Count(pinned.revision)
            self.used[prefix] = NO_SPACE
            self._scheduler.run(self._count(prefix, pinned), lambda _: None, UPKEEP, count, at_once=False)
        self._publish(prefixes)

    def _count(self, prefix: bytes, view: View) -> Steps[None]:
        counter, counted = UsageCounter(prefix), NO_SPACE
        for versions in stored_versions(view, prefix):
            counter.add(versions)
            counted = self._add_counted(prefix, counter, counted)
            yield
        counter.result()
        self._add_counted(prefix, counter, counted)

    def _add_counted(self, prefix: bytes, counter: UsageCounter, before: Space) -> Space:
        counted = Space(counter.keys_count, counter.live_bytes)
        self.used[prefix] = self.used[prefix].plus(counted).minus(before)
        self._publish((prefix,))
        return counted

    def _publish(self, prefixes: Iterable[bytes]) -> None:
        self._notify(SpaceUpdate(tuple([(prefix, self.used[prefix]) for prefix in prefixes])))


class _Count:
    """The client of a job that counts a prefix at *revision*."""

    peer = "limits"

    def __init__(self, revision: int) -> None:
        self.revision = revision
        self.done = False
