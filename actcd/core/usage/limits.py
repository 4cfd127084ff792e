"""The limits of the configuration: space below a prefix, and rates of a user or an address."""

from __future__ import annotations

from typing import Final, NamedTuple

from actcd.core.printable import printable_key

PREFIX: Final = "prefix"
USER: Final = "user"
ADDRESS: Final = "address"


class Limit(NamedTuple):
    """One entry of the setting `limits`."""

    kind: str
    subject: bytes
    """The prefix, the user's name, or the address or network."""
    count_max: float | None
    """Keys for a prefix, else requests per second."""
    bytes_max: float | None
    """Live bytes for a prefix, else bytes per second."""
    report_only: bool = False
    history_bytes_max: float | None = None
    """Replaced and deleted versions below a prefix."""

    @property
    def name(self) -> str:
        """The name in logs and metrics."""
        return f"{self.kind} {printable_key(self.subject)}"
