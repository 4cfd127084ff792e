# Generated from proto/columns.proto by `make proto`; do not edit.
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class KeyValueColumns(_message.Message):
    __slots__ = ("key", "create_revision", "mod_revision", "version", "value", "lease")
    KEY_FIELD_NUMBER: _ClassVar[int]
    CREATE_REVISION_FIELD_NUMBER: _ClassVar[int]
    MOD_REVISION_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    key: _containers.RepeatedScalarFieldContainer[str]
    create_revision: _containers.RepeatedScalarFieldContainer[int]
    mod_revision: _containers.RepeatedScalarFieldContainer[int]
    version: _containers.RepeatedScalarFieldContainer[int]
    value: _containers.RepeatedScalarFieldContainer[bytes]
    lease: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, key: _Optional[_Iterable[str]] = ..., create_revision: _Optional[_Iterable[int]] = ..., mod_revision: _Optional[_Iterable[int]] = ..., version: _Optional[_Iterable[int]] = ..., value: _Optional[_Iterable[bytes]] = ..., lease: _Optional[_Iterable[int]] = ...) -> None: ...

class EventColumns(_message.Message):
    __slots__ = ("is_delete", "kv")
    IS_DELETE_FIELD_NUMBER: _ClassVar[int]
    KV_FIELD_NUMBER: _ClassVar[int]
    is_delete: _containers.RepeatedScalarFieldContainer[bool]
    kv: KeyValueColumns
    def __init__(self, is_delete: _Optional[_Iterable[bool]] = ..., kv: _Optional[_Union[KeyValueColumns, _Mapping]] = ...) -> None: ...

class WatchColumns(_message.Message):
    __slots__ = ("canceled", "events")
    CANCELED_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    canceled: bool
    events: EventColumns
    def __init__(self, canceled: _Optional[bool] = ..., events: _Optional[_Union[EventColumns, _Mapping]] = ...) -> None: ...

class EncodedEvents(_message.Message):
    __slots__ = ("is_delete", "kv")
    IS_DELETE_FIELD_NUMBER: _ClassVar[int]
    KV_FIELD_NUMBER: _ClassVar[int]
    is_delete: _containers.RepeatedScalarFieldContainer[bool]
    kv: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, is_delete: _Optional[_Iterable[bool]] = ..., kv: _Optional[_Iterable[bytes]] = ...) -> None: ...

class EncodedWatch(_message.Message):
    __slots__ = ("header", "created", "canceled", "fragment", "events")
    class Header(_message.Message):
        __slots__ = ("revision",)
        REVISION_FIELD_NUMBER: _ClassVar[int]
        revision: int
        def __init__(self, revision: _Optional[int] = ...) -> None: ...
    HEADER_FIELD_NUMBER: _ClassVar[int]
    CREATED_FIELD_NUMBER: _ClassVar[int]
    CANCELED_FIELD_NUMBER: _ClassVar[int]
    FRAGMENT_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    header: EncodedWatch.Header
    created: bool
    canceled: bool
    fragment: bool
    events: EncodedEvents
    def __init__(self, header: _Optional[_Union[EncodedWatch.Header, _Mapping]] = ..., created: _Optional[bool] = ..., canceled: _Optional[bool] = ..., fragment: _Optional[bool] = ..., events: _Optional[_Union[EncodedEvents, _Mapping]] = ...) -> None: ...

class RevisionColumns(_message.Message):
    __slots__ = ("mod_revision", "lease")
    MOD_REVISION_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    mod_revision: _containers.RepeatedScalarFieldContainer[int]
    lease: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, mod_revision: _Optional[_Iterable[int]] = ..., lease: _Optional[_Iterable[int]] = ...) -> None: ...
