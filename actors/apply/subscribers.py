"""Notifies other actors of changes of the applied state: results, views, events, leases, members and permissions.

Observers on this thread get views that cost nothing, and use them only between the steps of ApplyActor. As soon as one
observer has another thread, all views are pinned, and barriers replace the order and the pace of a shared thread.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, assert_never

from actcd.actors.messages.apply import (
    IgnoreChanges,
    ObserveAuth,
    ObserveChanges,
    ObserveCluster,
    ObserveFullStore,
    ObserveLeases,
    ObserveOutcomes,
    ObserveView,
    Subscription,
)
from actcd.actors.messages.common import Barrier, MembershipUpdate, send_through
from actcd.actors.messages.serve import AuthUpdate, Completed, CompletionDeferred, Published, TokensUsed
from actcd.actors.messages.usage import StoreFull
from actcd.actors.messages.watch import Restored, RevisionsApplied
from actcd.actors.runtime.actor import NodeRef
from actcd.actors.runtime.address import Delivery
from actcd.core.lease.lease_events import Checkpointed, Granted, Promote, Revoked
from actcd.core.request_id import owner_of
from actcd.core.tuples import make_tuple
from actcd.core.types import Index, Term

if TYPE_CHECKING:
    from collections.abc import Sequence

    import structlog

    from actcd.actors.messages.serve import AuthEvent
    from actcd.actors.runtime.actor import Dispatcher
    from actcd.actors.runtime.address import Address
    from actcd.core.apply.applier import Applier
    from actcd.core.auth.tokens import TokenEvent
    from actcd.core.errors import EtcdError
    from actcd.core.lease.lease_events import LeaseEvent
    from actcd.core.mvcc.view import View
    from actcd.core.mvcc.watch.event import RevisionEvents
    from actcd.core.types import LeaseId, RequestId

    Notification = tuple[Address[Completed], Completed]
    """A waiting actor, and the results of its requests."""

BATCHES_PER_BARRIER: Final = 16
"""Observers on other threads are at most twice this many batches behind. Each batch has events and a pinned view."""


class CaughtUp:
    """Sent to ApplyActor through the mailboxes of its observers, which have then handled all earlier batches."""


class Subscribers:
    """The observers of the applied state. Belongs to ApplyActor. New ones receive the current state immediately."""

    def __init__(
        self, applier: Applier, dispatcher: Dispatcher, owner: Address[CaughtUp], logger: structlog.stdlib.BoundLogger
    ) -> None:
        self._applier = applier
        self._owner = owner
        self._dispatcher = dispatcher
        self._logger = logger
        self.term = Term(applier.store.applied_term)
        self.commit = Index(applier.store.applied_index)
        self._led_term = Term(0)
        """The term whose first entry was applied last."""
        self._rules = applier.auth.store.rules
        """The rules that the observers received last."""
        self._waiters: dict[int, Address[Completed]] = {}
        """The actors that wait for results, by the owner number in their request ids."""
        self._inline_owners: set[int] = set()
        """Owners whose actors run on this thread."""
        self._on_deferred: dict[int, Address[CompletionDeferred]] = {}
        self._views: list[Address[Published | Barrier]] = []
        self._changes: list[Address[RevisionsApplied | Restored | Barrier]] = []
        self._leases: list[Address[LeaseEvent]] = []
        self._auth: list[Address[AuthEvent]] = []
        self._cluster: list[Address[MembershipUpdate]] = []
        self._full_store: list[Address[StoreFull]] = []
        self.pins_views = False
        """Whether an observer of views or changes has another thread."""
        self._unconfirmed_count = 0
        """The number of batches that observers on other threads may not have handled yet."""

    def add(self, subscription: Subscription) -> None:
        """Register an observer, and send it the current state."""
        match subscription:
            case ObserveOutcomes():
                if (listener := subscription.on_deferred) is not None:
                    self._on_deferred[subscription.owner] = self._dispatcher.inline_ref(listener) or listener
                inline_ref = self._dispatcher.inline_ref(subscription.waiter)
                self._waiters[subscription.owner] = inline_ref or subscription.waiter
                if inline_ref is not None:
                    self._inline_owners.add(subscription.owner)
            case ObserveView():
                self.pins_views |= self._has_other_thread(subscription.observer)
                self._views.append(self._dispatcher.inline_ref(subscription.observer) or subscription.observer)
                subscription.observer.tell(self._published(self.view()))
            case ObserveChanges():
                self.pins_views |= self._has_other_thread(subscription.observer)
                if subscription.observer not in self._changes:
                    self._changes.append(subscription.observer)
                subscription.observer.tell(RevisionsApplied((), self.view(), self.term))
            case IgnoreChanges():
                self._changes.remove(subscription.observer)
            case ObserveFullStore():
                self._full_store.append(subscription.observer)
            case ObserveCluster():
                self._cluster.append(subscription.observer)
                subscription.observer.tell(self._membership())
            case ObserveLeases():
                self._leases.append(subscription.observer)
                self._introduce_leases(subscription.observer)
            case ObserveAuth():
                self._auth.append(subscription.observer)
                subscription.observer.tell(AuthUpdate(self._rules, ()))
            case _:
                assert_never(subscription)

    def view(self) -> View:
        """Return the current view, in the form that all observers may read."""
        view = self._applier.store.view()
        return view.pin() if self.pins_views else view

    def publish(self, view: View) -> None:
        """Send *view*, which is the current one, to the listeners."""
        published = self._published(view)
        for observer in self._views:
            observer.tell(published)

    def renew_views(self) -> None:
        """Send the current view to all observers.

        Their old pinned views keep written rows in memory, and obsolete files on the disk.
        """
        view = self.view()
        self.tell_changes((), view)
        self.publish(view)

    def tell_changes(self, changes: Sequence[RevisionEvents], view: View) -> None:
        """Send *changes* to the observers, even if there are none, because old views keep obsolete data on the disk."""
        for observer in self._changes:
            observer.tell(make_tuple(RevisionsApplied, (changes, view, self.term)))

    def sort_outcomes(
        self, outcomes: Sequence[tuple[RequestId, bytes | EtcdError]], *, early: bool
    ) -> tuple[list[Notification], list[Notification]]:
        """Group *outcomes* by their receivers.

        The first result contains those that are notified before the changes are published.

        These are receivers on this thread, if *early* is set: they process no further request of a client before the
        publication.
        """
        member = self._applier.headers.member_id
        by_owner: dict[int, list[tuple[RequestId, bytes | EtcdError]]] = {}
        for outcome in outcomes:
            owner = owner_of(outcome[0], member)
            if owner is not None and owner in self._waiters:
                by_owner.setdefault(owner, []).append(outcome)
        first: list[Notification] = []
        later: list[Notification] = []
        for owner, owned in by_owner.items():
            told = self._waiters[owner], make_tuple(Completed, (owned,))
            (first if early and owner in self._inline_owners else later).append(told)
        return first, later

    def complete(self, outcomes: Sequence[tuple[RequestId, bytes | EtcdError]]) -> None:
        """Send results whose effects are already readable."""
        for waiter, completed in self.sort_outcomes(outcomes, early=False)[1]:
            waiter.tell(completed)

    def tell_after_view(self, waiter: Address[Any], completed: Completed) -> None:
        """Send results once the observers have handled their changes, as they have on a shared thread.

        A client then reads its writes on any listener, and the limits of prefixes count them.
        """
        observers: list[Address[Barrier]] = [*self._changes, *self._views] if self.pins_views else []
        send_through([observer for observer in observers if observer is not waiter], Delivery(waiter, completed))

    @property
    def are_behind(self) -> bool:
        """Whether no further entries may be applied until CaughtUp arrives."""
        return self._unconfirmed_count >= 2 * BATCHES_PER_BARRIER

    def count_batch(self) -> None:
        """Count a published batch. Call it only if views are pinned."""
        self._unconfirmed_count += 1
        if self._unconfirmed_count % BATCHES_PER_BARRIER == 0:
            send_through([*self._changes, *self._views], Delivery(self._owner, CaughtUp()))

    def caught_up(self) -> None:
        self._unconfirmed_count -= BATCHES_PER_BARRIER

    def defer(self, request_id: RequestId) -> None:
        """Notify the waiting actor that this request takes longer."""
        owner = owner_of(request_id, self._applier.headers.member_id)
        if owner in self._on_deferred:
            self._on_deferred[owner].tell(CompletionDeferred([request_id]))

    def tell_auth(self, *more: TokenEvent) -> None:
        """Send new rules and changes of tokens.

        This happens first, because a new token must be valid as soon as its client receives it, and revoked permissions
        must end immediately.
        """
        auth = self._applier.auth
        rules, tokens = auth.store.rules, [*auth.take_token_events(), *more]
        if rules is self._rules and not tokens:
            return
        for change in auth.take_changes():
            self._logger.info("users or roles have changed", **change)
        if rules.enabled != self._rules.enabled:
            self._logger.info("authentication is on" if rules.enabled else "authentication is off")
        self._rules = rules
        for observer in self._auth:
            observer.tell(AuthUpdate(rules, tokens))

    def pass_on(self, used: TokensUsed) -> None:
        """Forward the tokens that one listener has received to all others."""
        for observer in self._auth:
            observer.tell(used)

    def tell_leases(self, events: Sequence[LeaseEvent]) -> None:
        """Send lease changes in the order of the entries."""
        for event in events:
            if isinstance(event, Promote):
                self._led_term = event.term
            for observer in self._leases:
                observer.tell(event)

    def tell_cluster(self) -> None:
        """Send the current members to the observers."""
        now = self._membership()
        for observer in self._cluster:
            observer.tell(now)

    def tell_full(self) -> None:
        for observer in self._full_store:
            observer.tell(StoreFull(self._applier.store.view().pin(), self._applier.data_bytes))

    def freeze(self) -> None:
        """Give all observers a pinned view, and keep it as the store's own until that is reset or replaced."""
        store = self._applier.store
        store.frozen = store.view().pin()
        self.publish(store.frozen)
        self.replace_watched_view()

    def replace_watched_view(self) -> None:
        """Give the observers of changes the current view immediately, because the earlier ones become unreadable.

        Through a mailbox it could come too late: an observer's jobs may run before its next message.
        """
        current = RevisionsApplied((), self.view(), self.term)
        for observer in self._changes:
            (self._dispatcher.inline_ref(observer) or observer).tell(current)

    def tell_restored(self, leases_before: set[LeaseId]) -> None:
        """Notify all observers that the store was replaced, including its leases."""
        view = self.view()
        for watcher in self._changes:
            watcher.tell(Restored(view, self.term))
        revoked = sorted(leases_before - {lease for lease, _, _ in self._applier.stored_leases()})
        for observer in self._leases:
            observer.tell(Revoked(revoked))
            self._introduce_leases(observer)
        self.tell_cluster()
        self.publish(view)

    def _has_other_thread(self, observer: Address[Any]) -> bool:
        """Whether *observer* is an actor of another dispatcher. Other addresses run on the thread of the sender."""
        return isinstance(observer, NodeRef) and self._dispatcher.inline_ref(observer) is None

    def _published(self, view: View) -> Published:
        store, data_bytes = self._applier.store, self._applier.data_bytes
        is_shrinking, unwritten_bytes = store.compaction.running, store.staging.unwritten_bytes
        return make_tuple(Published, (view, self.term, self.commit, data_bytes, is_shrinking, unwritten_bytes))

    def _introduce_leases(self, observer: Address[LeaseEvent]) -> None:
        stored = self._applier.stored_leases()
        observer.tell(Granted([(lease, ttl_s) for lease, ttl_s, _ in stored]))
        observer.tell(Checkpointed([(lease, remaining_s) for lease, _, remaining_s in stored if remaining_s]))
        observer.tell(Promote(self._led_term))

    def _membership(self) -> MembershipUpdate:
        cluster = self._applier.cluster
        return MembershipUpdate(
            tuple(cluster.members),
            tuple(cluster.removed),
            cluster.version,
            cluster.downgrade,
            self._applier.storage_version,
        )
