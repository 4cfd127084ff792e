"""Deletes the key of a Lock or Campaign that has failed.  Otherwise it would win, and block all other clients."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.errors import Stopped
from actcd.core.mvcc.record import mod_revision_of
from actcd.proto.rpc_pb2 import Compare, DeleteRangeRequest, RequestOp, TxnRequest
from actcd.services.concurrency.inner import InnerCall
from actcd.services.concurrency.steps import TXN

if TYPE_CHECKING:
    from actcd.net.rpc import Routes, Status
    from actcd.services.concurrency.inner import Caller
    from actcd.services.concurrency.steps import Release
    from actcd.services.server import EtcdServer

PAUSE_S_MIN: Final = 0.1
PAUSE_S_MAX: Final = 3.0
"""The pause between two attempts doubles from the first to the second."""


def release(node: EtcdServer, routes: Routes, caller: Caller, step: Release, pause_s: float = PAUSE_S_MIN) -> None:
    """Repeat the deletion until it succeeds, the key ends with its lease, or a later call writes it."""

    def refused(status: Status) -> None:
        if status.message != Stopped.text:
            node.call_later(pause_s, repeat)

    def repeat() -> None:
        kv = node.reads.view.get(step.key)
        if kv is not None and mod_revision_of(kv) == step.revision:
            release(node, routes, caller, step, min(2 * pause_s, PAUSE_S_MAX))

    request = TxnRequest(
        compare=[Compare(result=Compare.EQUAL, target=Compare.MOD, key=step.key, mod_revision=step.revision)],
        success=[RequestOp(request_delete_range=DeleteRangeRequest(key=step.key))],
    )
    call = InnerCall(caller, TXN, lambda _response: None, refused)
    call.deadline_s = None
    routes.unary[TXN](call, request.SerializeToString())
