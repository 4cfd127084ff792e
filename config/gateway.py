"""Flags of ``actcd gateway start``, which is in cli/serve/gateway.py."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from actcd.config.setting import flag
from actcd.config.value_types import DURATION_S, READ_PATH, SWITCH, TEXT

if TYPE_CHECKING:
    from collections.abc import Iterator

ENDPOINTS_DEFAULT: Final = "127.0.0.1:2379"


@dataclass(frozen=True, slots=True)
class GatewayFlags:
    """The values of the flags."""

    listen_addr: str = flag("Address to listen on.", TEXT, "127.0.0.1:23790")
    endpoints: str = flag(
        "Client addresses of the members, separated by commas; schemes are ignored.",
        TEXT,
        ENDPOINTS_DEFAULT,
        adds_up=True,
    )
    retry_delay: float = flag("Longest time until an unreachable member is tried again.", DURATION_S, 60.0)
    discovery_srv: str = flag("Domain whose SRV records list the members, instead of --endpoints.", TEXT, "")
    discovery_srv_name: str = flag("Suffix of the service's name in those records.", TEXT, "")
    insecure_discovery: bool = flag(
        "Whether to use members from DNS without verifying their certificates.", SWITCH, False
    )
    trusted_ca_file: str = flag(
        "CA certificate that verifies members from DNS; if empty, the system's CA certificates.", READ_PATH, ""
    )

    def refusals(self) -> Iterator[str]:
        """Yield the violated rules."""
        if self.retry_delay < 0:
            yield "--retry-delay must not be negative"
