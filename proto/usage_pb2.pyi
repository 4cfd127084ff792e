# Generated from proto/usage.proto by `make proto`; do not edit.
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class DiskUsageRequest(_message.Message):
    __slots__ = ("prefix", "depth", "prefixes_max", "keys_max", "separator")
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    DEPTH_FIELD_NUMBER: _ClassVar[int]
    PREFIXES_MAX_FIELD_NUMBER: _ClassVar[int]
    KEYS_MAX_FIELD_NUMBER: _ClassVar[int]
    SEPARATOR_FIELD_NUMBER: _ClassVar[int]
    prefix: bytes
    depth: int
    prefixes_max: int
    keys_max: int
    separator: bytes
    def __init__(self, prefix: _Optional[bytes] = ..., depth: _Optional[int] = ..., prefixes_max: _Optional[int] = ..., keys_max: _Optional[int] = ..., separator: _Optional[bytes] = ...) -> None: ...

class DiskUsageResponse(_message.Message):
    __slots__ = ("counted_keys", "expected_keys", "revision", "total", "prefixes", "keys")
    class Entry(_message.Message):
        __slots__ = ("name", "depth", "keys", "live_bytes", "history_bytes")
        NAME_FIELD_NUMBER: _ClassVar[int]
        DEPTH_FIELD_NUMBER: _ClassVar[int]
        KEYS_FIELD_NUMBER: _ClassVar[int]
        LIVE_BYTES_FIELD_NUMBER: _ClassVar[int]
        HISTORY_BYTES_FIELD_NUMBER: _ClassVar[int]
        name: bytes
        depth: int
        keys: int
        live_bytes: int
        history_bytes: int
        def __init__(self, name: _Optional[bytes] = ..., depth: _Optional[int] = ..., keys: _Optional[int] = ..., live_bytes: _Optional[int] = ..., history_bytes: _Optional[int] = ...) -> None: ...
    COUNTED_KEYS_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_KEYS_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    PREFIXES_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    counted_keys: int
    expected_keys: int
    revision: int
    total: DiskUsageResponse.Entry
    prefixes: _containers.RepeatedCompositeFieldContainer[DiskUsageResponse.Entry]
    keys: _containers.RepeatedCompositeFieldContainer[DiskUsageResponse.Entry]
    def __init__(self, counted_keys: _Optional[int] = ..., expected_keys: _Optional[int] = ..., revision: _Optional[int] = ..., total: _Optional[_Union[DiskUsageResponse.Entry, _Mapping]] = ..., prefixes: _Optional[_Iterable[_Union[DiskUsageResponse.Entry, _Mapping]]] = ..., keys: _Optional[_Iterable[_Union[DiskUsageResponse.Entry, _Mapping]]] = ...) -> None: ...

class TopRequest(_message.Message):
    __slots__ = ("duration_s",)
    DURATION_S_FIELD_NUMBER: _ClassVar[int]
    duration_s: float
    def __init__(self, duration_s: _Optional[float] = ...) -> None: ...

class TopResponse(_message.Message):
    __slots__ = ("duration_s", "rows", "watchers", "limits")
    class Row(_message.Message):
        __slots__ = ("table", "name", "user", "requests", "time_s", "received_bytes", "sent_bytes", "processor_s")
        TABLE_FIELD_NUMBER: _ClassVar[int]
        NAME_FIELD_NUMBER: _ClassVar[int]
        USER_FIELD_NUMBER: _ClassVar[int]
        REQUESTS_FIELD_NUMBER: _ClassVar[int]
        TIME_S_FIELD_NUMBER: _ClassVar[int]
        RECEIVED_BYTES_FIELD_NUMBER: _ClassVar[int]
        SENT_BYTES_FIELD_NUMBER: _ClassVar[int]
        PROCESSOR_S_FIELD_NUMBER: _ClassVar[int]
        table: str
        name: bytes
        user: str
        requests: int
        time_s: float
        received_bytes: int
        sent_bytes: int
        processor_s: float
        def __init__(self, table: _Optional[str] = ..., name: _Optional[bytes] = ..., user: _Optional[str] = ..., requests: _Optional[int] = ..., time_s: _Optional[float] = ..., received_bytes: _Optional[int] = ..., sent_bytes: _Optional[int] = ..., processor_s: _Optional[float] = ...) -> None: ...
    class Watchers(_message.Message):
        __slots__ = ("connection", "user", "key", "watchers", "backlog_revisions", "unsent_bytes")
        CONNECTION_FIELD_NUMBER: _ClassVar[int]
        USER_FIELD_NUMBER: _ClassVar[int]
        KEY_FIELD_NUMBER: _ClassVar[int]
        WATCHERS_FIELD_NUMBER: _ClassVar[int]
        BACKLOG_REVISIONS_FIELD_NUMBER: _ClassVar[int]
        UNSENT_BYTES_FIELD_NUMBER: _ClassVar[int]
        connection: str
        user: str
        key: bytes
        watchers: int
        backlog_revisions: int
        unsent_bytes: int
        def __init__(self, connection: _Optional[str] = ..., user: _Optional[str] = ..., key: _Optional[bytes] = ..., watchers: _Optional[int] = ..., backlog_revisions: _Optional[int] = ..., unsent_bytes: _Optional[int] = ...) -> None: ...
    class Limit(_message.Message):
        __slots__ = ("name", "report_only", "delayed", "refused", "used")
        NAME_FIELD_NUMBER: _ClassVar[int]
        REPORT_ONLY_FIELD_NUMBER: _ClassVar[int]
        DELAYED_FIELD_NUMBER: _ClassVar[int]
        REFUSED_FIELD_NUMBER: _ClassVar[int]
        USED_FIELD_NUMBER: _ClassVar[int]
        name: str
        report_only: bool
        delayed: int
        refused: int
        used: float
        def __init__(self, name: _Optional[str] = ..., report_only: _Optional[bool] = ..., delayed: _Optional[int] = ..., refused: _Optional[int] = ..., used: _Optional[float] = ...) -> None: ...
    DURATION_S_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    WATCHERS_FIELD_NUMBER: _ClassVar[int]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    duration_s: float
    rows: _containers.RepeatedCompositeFieldContainer[TopResponse.Row]
    watchers: _containers.RepeatedCompositeFieldContainer[TopResponse.Watchers]
    limits: _containers.RepeatedCompositeFieldContainer[TopResponse.Limit]
    def __init__(self, duration_s: _Optional[float] = ..., rows: _Optional[_Iterable[_Union[TopResponse.Row, _Mapping]]] = ..., watchers: _Optional[_Iterable[_Union[TopResponse.Watchers, _Mapping]]] = ..., limits: _Optional[_Iterable[_Union[TopResponse.Limit, _Mapping]]] = ...) -> None: ...
