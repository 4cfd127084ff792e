"""Applies the rate limits to the calls of one listener, and selects the calls to measure.

Calls pass here only while `Admission.is_active` is true. A call is refused only after the longest delay, so that a
client that retries at once stays slow.
"""

from __future__ import annotations

from functools import partial
from random import Random
from typing import TYPE_CHECKING, Final

from actcd.core.apply.fast_path import parse_get
from actcd.core.errors import TooManyRequests
from actcd.core.usage.disk_usage import NAME_BYTES_MAX
from actcd.core.usage.load import RequestOrigin, Sampler
from actcd.core.usage.rates import DELAY_S_MAX, Rate, Rates
from actcd.net.rpc import Code, Status
from actcd.services.interceptors.auth import certified_name
from actcd.services.interceptors.limit_events import DELAYED, REFUSED, LimitEvents
from actcd.services.interceptors.metering import LoadMeter, MeteredCall
from actcd.services.interceptors.request_keys import is_deletion, is_read, keys_of

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    import structlog

    from actcd.core.steps import Steps
    from actcd.core.usage.limits import Limit
    from actcd.net.rpc import Call, Context, UnaryMethod
    from actcd.services.server import EtcdServer

LIMITED_METHODS: Final = frozenset(
    (
        *("Range", "RangeStream", "Put", "Txn", "LeaseGrant", "LeaseTimeToLive", "LeaseLeases"),
        *("Lock", "Campaign", "Proclaim", "Leader", "Authenticate"),
    )
)
"""The methods that rates limit. All others keep leases alive, free space, or repair and administer the cluster."""
WAITING_METHODS: Final = frozenset(("Lock", "Campaign"))
"""Methods that wait for other clients. Their duration does not count as load."""
DELAYED_MAX: Final = 10_000
DELAYED_BYTES_MAX: Final = 64 << 20
LARGE_BYTES_MIN: Final = 16 << 10

OVER_RATE: Final = Status(Code.RESOURCE_EXHAUSTED, TooManyRequests.text)
"""Status of a call above its rate, as in the table of errors of etcd's Go client. The gateway responds with 429."""


class Admission:
    """Belongs to the listener's thread. *now_s* returns monotonic seconds, and *thread_s* its processor time."""

    def __init__(
        self,
        node: EtcdServer,
        now_s: Callable[[], float],
        logger: structlog.stdlib.BoundLogger,
        thread_s: Callable[[], float] = lambda: 0.0,
    ) -> None:
        self.node = node
        self.now_s = now_s
        self._thread_s = thread_s
        self.is_active = self.is_measuring = self.has_rates = False
        self.rates = Rates()
        self.meter = LoadMeter(now_s, thread_s)
        self.events = LimitEvents(now_s, logger)
        self._measure_until_s = 0.0
        self._random = Random(0)
        self._samplers: list[Sampler] = []
        self._delayed_count = self._delayed_bytes = 0
        self.renewals = Entrance(self, "LeaseKeepAlive")

    def set_rates(self, limits: Sequence[Limit]) -> None:
        self.rates = Rates(limits, self.rates)
        self.has_rates = bool(self.rates.by_limit)
        self.is_active = self.is_measuring or self.has_rates

    def measure(self, duration_s: float) -> None:
        """Measure for at least *duration_s* from now."""
        self._measure_until_s = max(self._measure_until_s, self.now_s() + duration_s)
        self.is_active = self.is_measuring = True

    def tick(self, now_s: float) -> None:
        self.meter.tick()
        if not self.is_measuring:
            return
        for sampler in self._samplers:
            sampler.tick()
        if now_s >= self._measure_until_s:
            self.meter.stop()
            self.is_measuring, self.is_active = False, self.has_rates

    def sampler(self) -> Sampler:
        self._samplers.append(Sampler(self._random))
        return self._samplers[-1]

    def with_user(self, context: Context, then: Callable[[str], None]) -> None:
        """Call *then* with the user; without authentication, with the name in the client's certificate."""
        if self.node.auth.enabled:  # the method rejects a bad token
            self.node.identify(context, lambda identity: then(identity.user), lambda _error: then(""))
        else:
            then(certified_name(context) or "")

    def timed(self, context: Context, method: str, key: bytes, steps: Steps[bytes]) -> Steps[bytes]:
        """Run the *steps* of a read, and measure their processor time, even if a measurement begins after the read.

        A read that ends within its first step is short, and counts like other requests.
        """
        users: list[str] = []
        is_asked = is_long = False
        while True:
            is_measured = self.is_measuring
            began_s = self._thread_s() if is_measured else 0.0
            response: bytes | None = None
            try:
                next(steps)
                is_long = True
            except StopIteration as stop:
                response = stop.value
            if is_measured and is_long:
                spent_s = self._thread_s() - began_s
                if not is_asked:
                    is_asked = True
                    self.with_user(context, users.append)
                if users:
                    self.charge(RequestOrigin(users[0], context.peer, method, key[:NAME_BYTES_MAX] or None), spent_s)
            if response is not None:
                return response
            yield

    def charge(self, origin: RequestOrigin, processor_s: float) -> None:
        if self.is_measuring:
            self.meter.load.add(origin, 0, 0.0, 0, 0, processor_s)

    def delay(self, delay_s: float, size_bytes: int, then: Callable[[], None]) -> bool:
        """Call *then* after *delay_s*, for a request of *size_bytes*. Return False if too many calls or bytes wait."""
        if self._delayed_count >= DELAYED_MAX or self._delayed_bytes + size_bytes > DELAYED_BYTES_MAX:
            return False
        self._delayed_count += 1
        self._delayed_bytes += size_bytes
        self.node.call_later(delay_s, partial(self._end_delay, size_bytes, then))
        return True

    def _end_delay(self, size_bytes: int, then: Callable[[], None]) -> None:
        self._delayed_count -= 1
        self._delayed_bytes -= size_bytes
        then()


class Entrance:
    """The admission to the method *name*."""

    def __init__(self, admission: Admission, name: str) -> None:
        self._admission = admission
        self._name = name
        self._is_limited = name in LIMITED_METHODS
        self._is_range = name == "Range"
        self._light = admission.sampler()
        self._heavy = admission.sampler()
        """A separate sampler for lists and large writes, because a few of them would be missed among many small
        calls."""

    def enter(self, method: UnaryMethod, call: Call, payload: bytes) -> None:
        """Pass a call to *method*: now, later or never."""
        admission, weight = self._admission, 0
        if admission.is_measuring:
            is_heavy = parse_get(payload) is None if self._is_range else len(payload) >= LARGE_BYTES_MIN
            weight = (self._heavy if is_heavy else self._light).weight()
        if not weight and not (admission.has_rates and self._is_limited):
            method(call, payload)
        elif weight or admission.rates.by_user:
            admission.with_user(call, partial(self._admit, method, call, payload, weight))
        else:
            self._admit(method, call, payload, 0, "")

    def count(self, stream: Context, size_bytes: int) -> None:
        """Measure a request on a stream that is never limited."""
        weight = self._light.weight()
        if weight:
            self._admission.with_user(stream, partial(self._count, stream.peer, None, weight, size_bytes))

    def _count(self, peer: str, key: bytes | None, weight: int, size_bytes: int, user: str) -> None:
        self._admission.meter.load.add(RequestOrigin(user, peer, self._name, key), weight, 0.0, weight * size_bytes, 0)

    def _admit(self, method: UnaryMethod, call: Call, payload: bytes, weight: int, user: str) -> None:
        admission = self._admission
        rates = admission.rates.of(user, call.peer) if admission.has_rates and self._is_limited else []
        if not rates or (self._name == "Txn" and is_deletion(payload)):
            self._run(method, call, payload, weight, user, [])
            return
        now_s = admission.now_s()
        delays = [(rate, rate.delay_s(now_s)) for rate in rates]
        delay_s = max([0.0] + [each_s for rate, each_s in delays if not rate.limit.report_only])
        is_admitted = delay_s <= DELAY_S_MAX and (
            not delay_s
            or admission.delay(delay_s, len(payload), partial(self._run, method, call, payload, weight, user, rates))
        )
        for rate, each_s in delays:
            is_refused = each_s > DELAY_S_MAX or not (is_admitted or rate.limit.report_only)
            if each_s:
                admission.events.note(rate.limit, REFUSED if is_refused else DELAYED, call, user)
            if is_admitted and not is_refused:
                rate.spend(now_s, 1, len(payload))
            elif is_admitted:  # the limit only reports, so the response is not charged to it either
                rates = [other for other in rates if other is not rate]
        if not is_admitted:
            self._refuse(call, payload, weight, user)
        elif not delay_s:
            self._run(method, call, payload, weight, user, rates)

    def _refuse(self, call: Call, payload: bytes, weight: int, user: str) -> None:
        if weight:
            self._count(call.peer, keys_of(self._name, payload)[0], weight, len(payload), user)
        if not self._admission.delay(DELAY_S_MAX, len(payload), partial(call.fail, OVER_RATE)):
            call.fail(OVER_RATE)

    def _run(self, method: UnaryMethod, call: Call, payload: bytes, weight: int, user: str, rates: list[Rate]) -> None:
        if call.done:
            return
        meter = self._admission.meter
        metered = MeteredCall(call, meter, rates)
        byte_rates = [rate for rate in rates if rate.limit.bytes_max]
        if byte_rates and is_read(self._name, payload):
            for rate in byte_rates:
                if rate.is_overdrawn(self._admission.now_s()):
                    self._refuse_read(metered, user, rate)
                    return
                meter.open_reads.setdefault(rate, {})[metered] = partial(self._refuse_read, metered, user)
        if weight and self._admission.is_measuring:
            key, written = keys_of(self._name, payload)
            for each, size_bytes in written:
                meter.load.add_write(each, weight, size_bytes)
            metered.measure(RequestOrigin(user, call.peer, self._name, key), weight, len(payload))
            if self._name in WAITING_METHODS:
                metered.end(0)
        method(metered if weight or rates else call, payload)

    def _refuse_read(self, call: Call, user: str, rate: Rate) -> None:
        """Refuse a read because the responses to others have used up its *rate* since it was admitted."""
        self._admission.events.note(rate.limit, REFUSED, call, user)
        call.fail(OVER_RATE)
