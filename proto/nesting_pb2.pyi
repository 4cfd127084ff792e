# Generated from proto/nesting.proto by `make proto`; do not edit.
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class TxnLevel(_message.Message):
    __slots__ = ("success", "failure", "request_txn")
    SUCCESS_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_TXN_FIELD_NUMBER: _ClassVar[int]
    success: _containers.RepeatedScalarFieldContainer[bytes]
    failure: _containers.RepeatedScalarFieldContainer[bytes]
    request_txn: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, success: _Optional[_Iterable[bytes]] = ..., failure: _Optional[_Iterable[bytes]] = ..., request_txn: _Optional[_Iterable[bytes]] = ...) -> None: ...
