"""PyTorch's interfaces of a rendezvous backend and of a store, for the keys of job.py."""

from __future__ import annotations

import os
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import torch.distributed
from torch.distributed.elastic.rendezvous import RendezvousConnectionError, dynamic_rendezvous

from actcd.client.drivers.system import now
from actcd.client.errors import EtcdError
from actcd.client.items import encode
from actcd.client.torchrun.job import Job

if TYPE_CHECKING:
    from collections.abc import Iterator
    from datetime import timedelta


def create_handler(parameters: Any) -> Any:
    """Return PyTorch's elastic handler, with its state and its store in etcd."""
    # Otherwise the workers of all later rounds would depend on a TCP store in the node that first had rank 0.
    os.environ.setdefault("TORCH_DISABLE_SHARE_RDZV_TCP_STORE", "1")
    job = Job(parameters.endpoint or "", parameters.run_id, parameters.config)
    return dynamic_rendezvous.create_handler(Store(job), Backend(job), parameters)


@contextmanager
def _as_rendezvous_error() -> Iterator[None]:
    try:
        yield
    except EtcdError as error:
        raise RendezvousConnectionError(f"etcd: {error}") from error


class Backend(dynamic_rendezvous.RendezvousBackend):  # type: ignore[misc]  # torch is not installed for mypy
    """The state of the rendezvous.  Its token is the revision of its key."""

    def __init__(self, job: Job) -> None:
        self._job = job

    @property
    def name(self) -> str:
        return "actcd"

    def get_state(self) -> tuple[bytes, int] | None:
        with _as_rendezvous_error():
            item = self._job.state()
        return None if item is None else (item.value, item.mod_revision)

    def set_state(self, state: bytes, token: object = None) -> tuple[bytes, int, bool] | None:
        revision = token if isinstance(token, int) else 0 if token is None else -1  # a foreign token matches nothing
        with _as_rendezvous_error():
            item, is_set = self._job.set_state(state, revision)
        return None if item is None else (item.value, item.mod_revision, is_set)


class Store(torch.distributed.Store):  # type: ignore[misc]  # as above
    """The values that the nodes exchange after each round.  Reads wait until a value is there."""

    def __init__(self, job: Job) -> None:
        super().__init__()
        self._job = job

    def set(self, key: str, value: str | bytes) -> None:
        self._job.change(key, lambda _: encode(value))

    def get(self, key: str) -> bytes:
        return self._get(key, self.timeout.total_seconds())

    def add(self, key: str, amount: int) -> int:
        return int(self._job.change(key, lambda old: encode(int(old or 0) + amount)) or 0)

    def append(self, key: str, value: str | bytes) -> None:
        self._job.change(key, lambda old: (old or b"") + encode(value))

    def compare_set(self, key: str, expected: str | bytes, desired: str | bytes) -> bytes:
        """Return the new value; *expected* if the key is missing and stays so, as PyTorch's stores do."""
        found = self._job.change(key, lambda old: encode(desired) if (old or b"") == encode(expected) else old)
        return encode(expected) if found is None else found

    def delete_key(self, key: str) -> bool:
        seen: list[bytes | None] = []
        self._job.change(key, seen.append)
        return seen[-1] is not None

    def check(self, keys: list[str]) -> bool:
        return all(self._job.get(key, 0.0) is not None for key in keys)

    def wait(self, keys: list[str], timeout: timedelta | None = None) -> None:
        deadline_s = now() + (self.timeout if timeout is None else timeout).total_seconds()
        for key in keys:
            self._get(key, deadline_s - now())

    def num_keys(self) -> int:
        return self._job.count()

    deleteKey, getNumKeys = delete_key, num_keys  # noqa: N815 - PyTorch's C++ code looks for these names

    def _get(self, key: str, timeout_s: float) -> bytes:
        value = self._job.get(key, timeout_s)
        if value is None:
            raise torch.distributed.DistStoreError(f"wait timeout: no node has set {key}")
        return value
