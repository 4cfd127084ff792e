"""The HTTP headers that an extension receives."""

from __future__ import annotations

from typing import Any, override


class Headers(dict[str, str]):
    """A dict with lower-case names, whose look-ups ignore case."""

    @override
    def __getitem__(self, name: str) -> str:
        return super().__getitem__(self._stored(name))

    @override
    def __contains__(self, name: object) -> bool:
        return super().__contains__(self._stored(name))

    @override
    def get(self, name: str, default: Any = None, /) -> Any:
        return super().get(self._stored(name), default)

    @override
    def pop(self, name: str, /, *default: Any) -> Any:
        return super().pop(self._stored(name), *default)

    @override
    def setdefault(self, name: str, default: Any = None, /) -> Any:
        return self[name] if name in self else super().setdefault(name, default)

    @override
    def copy(self) -> Headers:
        return Headers(self)

    def _stored(self, name: Any) -> Any:
        """Return the key for *name*. The extension may have added a key with capitals."""
        return name.lower() if isinstance(name, str) and not super().__contains__(name) else name
