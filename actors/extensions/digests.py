"""The digests by which members compare their extensions. Any peer can read them, so they cover no secret."""

from __future__ import annotations

import dataclasses
import hashlib
import re
import sys
from codecs import BOM_UTF8
from collections.abc import Mapping
from enum import Enum
from pathlib import PurePath
from typing import TYPE_CHECKING, Any, Final
from weakref import WeakKeyDictionary

from actcd.actors.extensions.options import declared_kinds
from actcd.core.seats.extension_digests import ExtensionDigest
from actcd.core.secret import without_secrets
from actcd.inputs.kinds import PATHS, Input

if TYPE_CHECKING:
    from collections.abc import Container, Iterable
    from types import ModuleType

    from actcd.config.extensions import ExtensionEntry

DIGITS: Final = 4
"""Hexadecimal digits of a digest. So few that, for a secret with an unusual name, one guess in 65,536 would fit."""
SECRET_NAME: Final = re.compile(
    r"(?i)password|passwd|passphrase|secret|token|credential|authorization"
    r"|(api|access|private|signing|license)[-_]?key|(\b|_)(auth|dsn|pass|pin|pwd)(\b|_)"
)
URL_QUERY: Final = re.compile(r"(://[^?\s]*)\?\S*")
UNCOMPARED_KINDS: Final = (*PATHS, Input.PLACE, Input.PASSWORD)
RELEASED_PACKAGES: Final = frozenset(("actcd", "pykka", *sys.stdlib_module_names))
"""Their code is not compared, because it differs in each rolling upgrade."""

_sources: Final[WeakKeyDictionary[ModuleType, str]] = WeakKeyDictionary()
"""The digest of each module's file from when an entry first used it. The file may have been replaced since."""


def digest_of(entry: ExtensionEntry, make: type, options: object, rules: Iterable[bytes] = ()) -> ExtensionDigest:
    """Return the digests of *entry*, whose class is *make*, and which has given these *options*.

    *rules* are the contents of the files that the options of a guard have read.
    """
    given = {name.replace("-", "_") for name in entry.options}
    files = sorted(map(_lines_of, rules))
    described = (make.__module__, tuple(entry.guard), entry.requires_login, _fields(options, given), files)
    names = dict.fromkeys((entry.actor.partition(":")[0], *(base.__module__ for base in make.__mro__)))
    own = (name for name in names if name.partition(".")[0] not in RELEASED_PACKAGES)
    sources = [_source_digest(sys.modules[name]) for name in own if name in sys.modules]
    return ExtensionDigest(make.__name__, _short(described), _short(sources))


def _fields(options: Any, given: Container[str] | None = None) -> list[object]:
    """Return the fields of a dataclass that all members should share. Defaults are part of the module."""
    kinds = declared_kinds(type(options))
    values = {
        each.name: getattr(options, each.name, None)
        for each in dataclasses.fields(options)
        if each.compare and each.repr and (given is None or each.name in given)
        if getattr(options, each.name, None) != _default_of(each)
    }
    # An option such as `schema` has either a path or the content itself.
    return _items(
        {name: of for name, of in values.items() if kinds.get(name) not in UNCOMPARED_KINDS or type(of) is dict}
    )


def _default_of(field: dataclasses.Field[Any]) -> object:
    return field.default if field.default_factory is dataclasses.MISSING else field.default_factory()


def _items(values: Mapping[Any, object]) -> list[object]:
    shared = ((str(key), value) for key, value in values.items() if not isinstance(value, PurePath))
    return sorted(((key, _plain(value)) for key, value in shared if not _is_secret(key, value)), key=repr)


def _is_secret(name: str, value: object) -> bool:
    return bool(SECRET_NAME.search(name)) and not isinstance(value, bool)


def _plain(value: object) -> object:
    """Return *value* in a form whose repr is the same in each process."""
    if isinstance(value, Enum):
        return value.name
    if isinstance(value, str):
        return URL_QUERY.sub(r"\1", without_secrets(value))
    if isinstance(value, int | float | None):
        return value
    if isinstance(value, Mapping):
        return _items(value)
    if isinstance(value, list | tuple):
        return list(map(_plain, value))
    if isinstance(value, set | frozenset):
        return sorted(map(_plain, value), key=repr)
    return _fields(value) if dataclasses.is_dataclass(value) and not isinstance(value, type) else None


def _source_digest(module: ModuleType) -> str:
    if module not in _sources:
        try:
            source = module.__loader__.get_data(module.__file__)  # type: ignore[union-attr]
        except AttributeError, OSError:  # a program has made the module, or its file is gone
            source = b""
        _sources[module] = hashlib.sha256(b"\n".join(_lines_of(source))).hexdigest()
    return _sources[module]


def _lines_of(content: bytes) -> list[bytes]:
    """Return the lines of a file, without what editors on Windows add."""
    return content.removeprefix(BOM_UTF8).splitlines()


def _short(value: object) -> str:
    return hashlib.sha256(ascii(value).encode()).hexdigest()[:DIGITS]
