"""Checks one listener's writes against the limits of prefixes, before they are proposed.

ApplyActor never checks the limits, because members with other limits, and members that run etcd, must get the same
results. The space of a write is reserved until UsageActor has counted it, so that concurrent writes at this listener
cannot take the same space. A write waits if only reservations are in its way, because their writes may fail, or if its
prefix is being recounted.
"""

from __future__ import annotations

from collections import deque
from functools import partial
from typing import TYPE_CHECKING, Final

from actcd.core.apply.auth import check_txn
from actcd.core.auth.permissions import WRITE
from actcd.core.errors import EtcdError, NoSpace
from actcd.core.usage.quotas import NO_SPACE, Quotas, Space, exceeds
from actcd.core.wire import tags
from actcd.proto.rpc_pb2 import PutRequest, TxnRequest
from actcd.services.interceptors.auth import refuse
from actcd.services.interceptors.limit_events import REFUSED
from actcd.services.rpc.kv import no_lease

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.messages.usage import SpaceUpdate
    from actcd.core.auth.rules import AuthInfo, AuthRules
    from actcd.core.mvcc.view import View
    from actcd.core.usage.limits import Limit
    from actcd.net.rpc import Call
    from actcd.services.interceptors.admission import Admission


PROMPT_REFUSALS_PER_TICK: Final = 20
REFUSAL_DELAY_S: Final = 0.1
"""Further refusals wait this long, because a client that tries again at once would otherwise occupy the listener."""

RETRY_S: Final = 0.02
WAIT_S_MAX: Final = 2.0
"""A waiting write is checked at growing intervals, and refused after this time."""


class PrefixLimits:
    """The limits, the space in use and the reservations. Belongs to the listener's thread."""

    def __init__(self, admission: Admission) -> None:
        self.is_active = self.is_store_nearly_full = False
        self._admission = admission
        self._refused_count = 0
        self._quotas = Quotas()
        self._used: dict[bytes, Space] = {}
        self._reserved: dict[bytes, Space] = {}
        self._reservations: deque[tuple[Call, dict[bytes, Space]]] = deque()
        self._ended: deque[tuple[int, dict[bytes, Space]]] = deque()
        """The reservations of writes that have ended, each with a revision that includes the write."""
        self._counted_revision = 0
        self._recounted: frozenset[bytes] = frozenset()
        self._waited_s: dict[Call, float] = {}

    def set_limits(self, limits: Sequence[Limit]) -> None:
        self._quotas = Quotas(limits)
        self._used = {prefix: self._used.get(prefix, NO_SPACE) for prefix in self._quotas.by_prefix}
        self.is_active = bool(self._used)

    def set_used(self, update: SpaceUpdate) -> None:
        self._used.update(update.used)
        self._counted_revision, self._recounted = update.revision, update.recounted

    def tick(self) -> None:
        self._refused_count = 0
        self._waited_s = {call: waited_s for call, waited_s in self._waited_s.items() if not call.done}

    def _release(self, revision: int) -> None:
        """Release the space of the writes that have ended and are counted. *revision* is the latest one."""
        while self._reservations and self._reservations[0][0].done:
            self._ended.append((revision, self._reservations.popleft()[1]))
        while self._ended and self._ended[0][0] <= self._counted_revision:
            for prefix, space in self._ended.popleft()[1].items():
                self._reserved[prefix] = self._reserved[prefix].minus(space)
        if not self._reservations and not self._ended:
            self._reserved.clear()

    def admit(
        self,
        call: Call,
        tag: bytes,
        body: bytes,
        view: View,
        rules: AuthRules,
        identity: AuthInfo,
        retry: Callable[[], None],
    ) -> bool:
        """Return whether a valid request may be proposed. If not, reject *call*, or call *retry* later."""
        try:
            growth = self._growth(tag, body, view, rules, identity)
        except EtcdError:
            return True  # it is denied when applied, and must not reserve others' space until then
        self._release(view.revision)
        for prefix, space in growth.items():
            used, is_nearly_full = self._used[prefix], self.is_store_nearly_full
            taken = used.plus(self._reserved.get(prefix, NO_SPACE))
            for limit in self._quotas.by_prefix[prefix]:
                if exceeds(limit, taken, space, is_nearly_full):
                    may_fit = prefix in self._recounted or not exceeds(limit, used, space, is_nearly_full)
                    if may_fit and not limit.report_only and self._wait(call, len(body), retry):
                        return False
                    self._admission.events.note(limit, REFUSED, call, identity.user)
                    if not limit.report_only:
                        self._refuse(call, len(body))
                        return False
        if growth:
            self._reservations.append((call, growth))
            for prefix, space in growth.items():
                self._reserved[prefix] = self._reserved.get(prefix, NO_SPACE).plus(space)
        return True

    def _wait(self, call: Call, size_bytes: int, retry: Callable[[], None]) -> bool:
        waited_s = self._waited_s.get(call, 0.0)
        delay_s = max(RETRY_S, waited_s / 8)
        self._waited_s[call] = waited_s + delay_s
        return waited_s < WAIT_S_MAX and self._admission.delay(
            delay_s, size_bytes, lambda: None if call.done else retry()
        )

    def _refuse(self, call: Call, size_bytes: int) -> None:
        self._refused_count += 1
        fail = partial(refuse, call, NoSpace())
        if self._refused_count <= PROMPT_REFUSALS_PER_TICK or not self._admission.delay(
            REFUSAL_DELAY_S, size_bytes, fail
        ):
            fail()

    def _growth(self, tag: bytes, body: bytes, view: View, rules: AuthRules, identity: AuthInfo) -> dict[bytes, Space]:
        """Return the space that a request adds, by prefix. Raises an EtcdError if the user lacks a permission."""
        if tag == tags.ENTRY_PUT:
            put = PutRequest.FromString(body)
            rules.check_key(identity, put.key, b"", WRITE)
            return self._quotas.put_growth(view, put)
        if tag == tags.ENTRY_TXN:
            txn = TxnRequest.FromString(body)
            if rules.enabled:
                check_txn(rules, identity, txn, no_lease)
            return self._quotas.txn_growth(view, txn)
        return {}
