"""A namespace: all keys are stored below a prefix that the program does not see.  Pure.

Translates requests into the namespace and responses out of it.  The rules are those of etcd's client package
``namespace``, except that keys are checked in every operation of a transaction.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from actcd.client.errors import InvalidRequest
from actcd.core.prefixes import prefix_end
from actcd.proto import rpc_pb2 as rpc
from actcd.proto.paths import PATHS

if TYPE_CHECKING:
    from google.protobuf.message import Message

Change = Callable[[Any], None]
"""Changes a message in place.  For a request, it raises an error if a key is empty."""


class MethodRewriter(NamedTuple):
    """Translation of one method's messages at the border of a namespace."""

    request: type[Message]
    enter: Change
    response: type[Message]
    leave: Change


class KeyNamespace:
    """The namespace of all keys that begin with *prefix*, which is not empty."""

    def __init__(self, prefix: bytes) -> None:
        self.prefix: Final = prefix
        self._end: Final = prefix_end(prefix)
        self.passages: Final = self._passages()

    def interval(self, key: bytes, end: bytes) -> tuple[bytes, bytes]:
        """Return the range [key, end) as stored at the members."""
        if not end:
            return self.prefix + key, b""
        return self.prefix + key, self._end if end == b"\0" else self.prefix + end

    def outside(self, key: bytes) -> bytes:
        """Return a member's *key* as clients see it."""
        return key[len(self.prefix) :]

    def _passages(self) -> dict[str, MethodRewriter]:
        ranged = MethodRewriter(rpc.RangeRequest, self._enter_range, rpc.RangeResponse, self._leave_range)
        return {
            PATHS["Range"]: ranged,
            PATHS["RangeStream"]: ranged._replace(
                response=rpc.RangeStreamResponse, leave=lambda answer: self._leave_range(answer.range_response)
            ),
            PATHS["Put"]: MethodRewriter(rpc.PutRequest, self._enter_key, rpc.PutResponse, self._leave_put),
            PATHS["DeleteRange"]: MethodRewriter(
                rpc.DeleteRangeRequest, self._enter_range, rpc.DeleteRangeResponse, self._leave_delete
            ),
            PATHS["Txn"]: MethodRewriter(rpc.TxnRequest, self._enter_txn, rpc.TxnResponse, self._leave_txn),
            PATHS["LeaseTimeToLive"]: MethodRewriter(
                rpc.LeaseTimeToLiveRequest, self._nothing, rpc.LeaseTimeToLiveResponse, self._leave_lease
            ),
        }

    # -- requests ----------------------------------------------------------------------------------------------------

    def _empty_key(self) -> Exception:
        return InvalidRequest("key is not provided")

    def _nothing(self, message: Message) -> None:
        """Leave a message without keys unchanged."""

    def _enter_key(self, request: Any) -> None:  # any message with a key
        if not request.key:
            raise self._empty_key()
        request.key = self.prefix + request.key

    def _enter_range(self, request: Any) -> None:  # any message with key and range_end
        if not request.key:
            raise self._empty_key()
        request.key, request.range_end = self.interval(request.key, request.range_end)

    def _enter_txn(self, request: rpc.TxnRequest) -> None:
        for compare in request.compare:
            self._enter_range(compare)
        for operation in (*request.success, *request.failure):
            match operation.WhichOneof("request"):
                case "request_range":
                    self._enter_range(operation.request_range)
                case "request_put":
                    self._enter_key(operation.request_put)
                case "request_delete_range":
                    self._enter_range(operation.request_delete_range)
                case "request_txn":
                    self._enter_txn(operation.request_txn)

    # -- responses ---------------------------------------------------------------------------------------------------

    def _leave_key(self, answer: Any) -> None:  # any message with a key
        answer.key = self.outside(answer.key)

    def _leave_range(self, answer: rpc.RangeResponse) -> None:
        for pair in answer.kvs:
            pair.key = self.outside(pair.key)

    def _leave_put(self, answer: rpc.PutResponse) -> None:
        if answer.HasField("prev_kv"):
            self._leave_key(answer.prev_kv)

    def _leave_delete(self, answer: rpc.DeleteRangeResponse) -> None:
        for pair in answer.prev_kvs:
            self._leave_key(pair)

    def _leave_txn(self, answer: rpc.TxnResponse) -> None:
        for response in answer.responses:
            match response.WhichOneof("response"):
                case "response_range":
                    self._leave_range(response.response_range)
                case "response_put":
                    self._leave_put(response.response_put)
                case "response_delete_range":
                    self._leave_delete(response.response_delete_range)
                case "response_txn":
                    self._leave_txn(response.response_txn)

    def _leave_lease(self, answer: rpc.LeaseTimeToLiveResponse) -> None:
        inside = [self.outside(key) for key in answer.keys if key.startswith(self.prefix)]
        del answer.keys[:]
        answer.keys.extend(inside)
