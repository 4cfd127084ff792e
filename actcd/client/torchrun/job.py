"""The keys that the nodes of one job share.  Knows nothing of torch.

A write whose answer is lost is sent again, on a condition that lets it take effect only once.  All keys have one lease,
which every node renews, so they expire after the last node has ended.
"""

from __future__ import annotations

import hashlib
import os
import uuid
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import quote

from actcd.client.blocking.client import Client
from actcd.client.drivers.system import now
from actcd.client.errors import Compacted, EtcdError, OutcomeUnknown
from actcd.client.operations import Delete, Get, Key, Put

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from actcd.client.blocking.lease import Lease
    from actcd.client.items import Item
    from actcd.client.operations import Condition, Operation, TxnResult

TTL_S: Final = 60.0
TIMEOUT_S: Final = 60.0
ATTEMPTS_MAX: Final = 10
"""Attempts at a write whose answers are lost."""
_ALIASES: Final = {"ca": "ca_cert", "cert": "ssl_cert", "key": "ssl_cert_key"}
"""The names that PyTorch's backend etcd-v2 has for these options."""


class Job:
    """The state of a job's rendezvous, and the values that its nodes exchange."""

    def __init__(self, endpoints: str, run_id: str, options: Mapping[str, Any]) -> None:
        """*options* are those of ``--rdzv-conf``; raises ValueError."""
        prefix = f"{str(options.get('prefix', '/torchrun')).rstrip('/')}/{quote(run_id, safe='')}/"
        protocol = str(options.get("protocol", "")).strip().lower()
        if protocol not in {"", "http", "https"}:
            raise ValueError(f"protocol must be http or https, not {protocol!r}")
        listed = [each.strip() for each in endpoints.split(",") if each.strip()]
        files = {name: options.get(name) or options.get(alias) for name, alias in _ALIASES.items()}
        user = options.get("user")
        self._ttl_s = _seconds(options, "ttl", TTL_S)
        self._client = Client(
            [f"{protocol}://{each}" if protocol and "://" not in each else each for each in listed] or None,
            user=user,
            password=options.get("password")
            or (os.environ.get("ETCDCTL_PASSWORD") if user and ":" not in user else None),
            ca=files["ca"],
            cert=files["cert"],
            key=files["key"],
            server_name=options.get("server_name", ""),
            timeout=_seconds(options, "read_timeout", TIMEOUT_S),
            namespace=prefix,
        )
        self._lease_id = int.from_bytes(hashlib.sha256(prefix.encode()).digest()[:8]) >> 1
        self._lease: Lease | None = None

    def state(self) -> Item | None:
        """Return the state of the rendezvous."""
        self._kept_lease()
        return self._client.get("state")

    def set_state(self, state: bytes, revision: int) -> tuple[Item | None, bool]:
        """Replace the state if it is from *revision*; return the current state, and whether it is *state*."""
        put = Put("state", state, self._kept_lease())
        done, is_repeated = self._txn([Key("state").mod_revision == revision], [put, Get("state")], [Get("state")])
        current = done.item(-1)
        return current, done.succeeded or (is_repeated and current is not None and current.value == state)

    def change(self, key: str, function: Callable[[bytes | None], bytes | None]) -> bytes | None:
        """Replace the value of *key* by the result of *function*, exactly once, and return it.  None is no value."""
        name, receipt = f"store/{key}", f"receipts/{uuid.uuid4().hex}"
        item = self._client.get(name)
        while True:
            old = None if item is None else item.value
            new = function(old)
            if new == old:
                return new
            lease = self._kept_lease()
            done, _ = self._txn(
                [Key(name).mod_revision == (0 if item is None else item.mod_revision), Key(receipt).is_missing],
                [Delete(name) if new is None else Put(name, new, lease), Put(receipt, b"", lease)],
                [Get(name), Get(receipt)],
            )
            if done or done.item(1) is not None:
                return new
            item = done.item(0)

    def get(self, key: str, timeout_s: float) -> bytes | None:
        """Wait until *key* has a value, and return it; None after the timeout."""
        name, deadline_s = f"store/{key}", now() + timeout_s
        while True:
            found = self._client.range(name)
            if (item := next(found, None)) is not None:
                return item.value
            if now() >= deadline_s:
                return None
            watch = self._client.watch(name, start_revision=found.revision + 1, only="put")
            with watch, suppress(Compacted):
                if (event := watch.next(max(deadline_s - now(), 0.0))) is not None:
                    return event.value

    def count(self) -> int:
        """Return the number of values."""
        return self._client.count(prefix="store/")

    def _txn(
        self, when: Iterable[Condition], then: Iterable[Operation], otherwise: Iterable[Operation]
    ) -> tuple[TxnResult, bool]:
        """Return the result of a transaction that may be repeated, and whether it was."""
        for attempt in range(ATTEMPTS_MAX - 1):
            with suppress(OutcomeUnknown):
                return self._client.txn(when=when, then=then, otherwise=otherwise), attempt > 0
        return self._client.txn(when=when, then=then, otherwise=otherwise), True

    def _kept_lease(self) -> int:
        """Return the id of the job's lease, which this node renews from now on."""
        while self._lease is None or self._lease.lost:
            try:
                self._client.grant_lease(self._ttl_s, lease_id=self._lease_id)
            except OutcomeUnknown:
                continue
            except EtcdError as error:
                if "lease already exists" not in error.server_text:
                    raise
            self._lease = self._client.keep_lease(self._lease_id)
        return self._lease_id


def _seconds(options: Mapping[str, Any], name: str, default_s: float) -> float:
    with suppress(ValueError):
        if (seconds := float(options.get(name, default_s))) > 0:
            return seconds
    raise ValueError(f"{name} must be a positive number of seconds, not {options[name]!r}")
