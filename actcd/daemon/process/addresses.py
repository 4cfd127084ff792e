"""The last lines of a start on a terminal: the addresses of the clients and of the console."""

from __future__ import annotations

import os
from threading import Timer
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from actcd.config.schema import Config

_CONSOLE: Final = "actcd.extensions.console."
_SETTLED_S: Final = 0.3
"""By then the log has the lines of the extensions, which start after the member serves."""


def addresses(config: Config) -> str:
    """Return the lines that tell people where to connect."""
    urls = config.clustering.advertise_client_urls
    text = f"{config.member.name} serves clients at {', '.join(map(str, urls))}\n"
    if any(entry.actor.startswith(_CONSOLE) for entry in config.own.extensions):
        text += f"Its console is at {(config.member.listen_client_http_urls or urls)[0]}/console\n"
    return text


def show_addresses(config: Config) -> None:
    """Print the addresses below the log of the start, if standard error is a terminal."""
    if os.isatty(2):
        timer = Timer(_SETTLED_S, os.write, (2, f"\n{addresses(config)}\n".encode(errors="replace")))
        timer.daemon = True
        timer.start()
