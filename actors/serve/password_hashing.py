"""A part of ServeActor: hashes and verifies passwords on worker threads, because bcrypt is slow by design."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.errors import Canceled, TooManyRequests
from actcd.core.usage.load import RequestOrigin
from actcd.services.interceptors.auth import refuse

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.messages.worker import Work
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.net.rpc import Call
    from actcd.services.interceptors.admission import Admission

HASHES_WAITING_MAX: Final = 10_000
"""Maximum number of passwords that wait to be hashed, as when a fleet restarts. Those of ended calls are skipped."""


class PasswordHashing:
    """Distributes jobs among *hashers*, and charges their processor time to the client's address."""

    def __init__(self, hashers: Sequence[Address[Work]], replies: PendingReplies, admission: Admission) -> None:
        self._hashers = hashers
        self._replies = replies
        self._admission = admission
        self._waiting_count = 0

    def run(self, call: Call, job: Callable[[], object], then: Callable[[object], None]) -> None:
        """Pass the result of *job* to *then*. If too many jobs wait, reject *call*."""
        if self._waiting_count >= HASHES_WAITING_MAX:
            refuse(call, TooManyRequests())
            return
        hasher = self._hashers[self._waiting_count % len(self._hashers)]
        self._waiting_count += 1
        origin = RequestOrigin("", call.peer, call.method.rpartition("/")[2], None)
        spent_s: list[float] = []

        def release() -> None:
            self._waiting_count -= 1
            self._admission.charge(origin, sum(spent_s))

        def work() -> object:
            return None if call.done else self._admission.meter.timed_job(job, spent_s)

        self._replies.run_for_call(
            hasher, work, lambda outcome: refuse(call, Canceled()) if outcome is None else then(outcome), release
        )
