"""Checks and copies the values that an extension passes to its member. All raise TypeError or ValueError."""

from __future__ import annotations

import inspect
import re
from operator import index
from typing import TYPE_CHECKING, Any, Final

from actcd.actors.messages.extension import Caller
from actcd.actors.messages.extension_supervisor import PageResponse
from actcd.core.auth.rules import AuthInfo
from actcd.core.metrics import Distribution, Sample
from actcd.core.secret import shown_beginning
from actcd.net.rpc import Code, Status
from actcd.services.http.metric_families import FAMILIES, Family, OwnSample

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping


STATUS_BYTES_MAX: Final = 2000
"""Longer texts are cut. gRPC's clients accept 8 KiB of trailers, in which a byte can take three."""

_HEADER_NAME: Final = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]+")
_HEADER_VALUE: Final = re.compile(r"[\t\x20-\x7e\x80-\xff]*")
_METRIC_NAME: Final = re.compile(r"[A-Za-z_:][A-Za-z0-9_:]*")
_LABEL_NAME: Final = re.compile(r"(?!__)[A-Za-z_][A-Za-z0-9_]*")
_PROCESS_METRIC: Final = re.compile(r"process_(cpu_seconds|\w+_fds|\w+_memory_bytes|start_time_seconds)(_total)?")
_METRIC_KINDS: Final = ("counter", "gauge", "summary", "histogram", "gaugehistogram", "unknown", "info", "stateset")


def checked[T](value: object, kind: type[T]) -> T:
    if not isinstance(value, kind):
        raise TypeError(f"expected {kind.__name__}, not {type(value).__name__}")
    return value


def check_blocking(function: object) -> None:
    """Refuse a function whose call would not run its body."""
    if not callable(function):
        raise TypeError(f"expected a function, not {type(function).__name__}")
    tests = (inspect.iscoroutinefunction, inspect.isasyncgenfunction, inspect.isgeneratorfunction)
    if any(test(function) for test in tests):
        name = getattr(function, "__name__", "a handler")
        raise TypeError(
            f"{name} must be a plain def, without async or yield: it has a thread of its own, and may block"
        )


def text_of(value: object) -> str:
    """Return *value* as a text that can be encoded."""
    return str(value).encode("utf-8", "backslashreplace").decode()


def checked_enum(value: object) -> Any:
    """Return the name or number of a value of an enum. A name that cannot be encoded crashes protobuf's C code."""
    return text_of(value) if isinstance(value, str) else value


def ticket_of(request: Any, kind: type) -> int:
    """Return the ticket of a message that belongs to a request of this *kind*."""
    other = type(request).__name__
    if other != kind.__name__ and other in {"PageRequest", "RpcRequest", "StreamOpened"}:
        raise TypeError(f"this method responds to a {kind.__name__}, not to a {other}")
    return index(request.ticket)


def checked_status(status: Status) -> Status:
    code, message = checked(status, Status)
    shown = shown_beginning(text_of(message).encode(), STATUS_BYTES_MAX)
    return Status(Code(code), shown[:STATUS_BYTES_MAX].decode(errors="ignore"))


def checked_caller(caller: Caller | None) -> Caller | None:
    if caller is None:
        return None
    user, revision = checked(caller.identity, AuthInfo)
    return Caller(text_of(caller.peer), AuthInfo(checked(user, str).encode().decode(), index(revision)))


def checked_page(status: int, headers: Iterable[tuple[str, str]], body: object) -> PageResponse:
    if not 200 <= index(status) <= 599 or not isinstance(body, bytes):
        raise ValueError(f"invalid response: status {status!r}, body of {type(body).__name__}")
    pairs = [(name, value) for name, value in headers]
    for name, value in pairs:
        if not _HEADER_NAME.fullmatch(name) or not _HEADER_VALUE.fullmatch(value):
            raise ValueError(f"invalid header: {name!r}: {value!r}")
    return PageResponse(int(status), pairs, body)


def checked_sample(sample: Sample, extension: str) -> Sample:
    """Return a sample of `NodeApi.publish`."""
    name, value, labels = checked(sample, Sample)
    family = FAMILIES.get(name)
    if family is None:
        if labels or isinstance(value, Distribution):
            raise ValueError(f"{name} needs node.registry, because it has labels or buckets")
        return own_sample(name, "unknown", "", name, {"extension": extension}, value)
    if len(labels) != len(family.labels):
        raise ValueError(f"{name} has the labels {family.labels}, not {labels!r}")
    if isinstance(value, Distribution) != (family.kind == "histogram"):
        raise TypeError(f"{name} is a {family.kind}")
    if isinstance(value, Distribution):
        counts = tuple(map(index, value.counts))
        value = Distribution(tuple(map(float, value.bounds)), counts, float(value.total))
        if len(counts) != len(value.bounds) + 1 or not all(0 <= count < 1 << 64 for count in counts):
            raise ValueError(f"{name} needs a count for each bound, and one more")
    else:
        value = float(value)
    return Sample(name, value, tuple(map(text_of, labels)))


def own_sample(group: str, kind: str, text: str, name: str, labels: Mapping[str, object], value: float) -> OwnSample:
    """Return the sample *name* of the family *group*, which an extension defines."""
    for each in (group, name):
        if not _METRIC_NAME.fullmatch(each) or each in FAMILIES or _PROCESS_METRIC.fullmatch(each):
            raise ValueError(f"{each!r} is not the name of a metric, or the member uses it")
    if kind not in _METRIC_KINDS or not all(map(_LABEL_NAME.fullmatch, labels)):
        raise ValueError(f"{name} has an invalid type or label")
    sample = OwnSample(name, float(value), tuple(map(text_of, labels.values())))
    return sample.of(group, Family(kind, text_of(text), tuple(labels)))
