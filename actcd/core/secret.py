"""Keeps secrets out of messages: a type for known ones, and a filter for those that were given in the wrong place."""

from __future__ import annotations

import re
from typing import Final, final

REDACTED: Final = "<redacted>"
_RECOGNIZABLE: Final = (
    r"(?i)AGE-SECRET-KEY-[\w-]+"  # in any case, because some settings are converted to lower case
    r"|BEGIN [A-Z ]{0,20}PRIVATE KEY(?s:.*?)(?:END [A-Z ]{0,20}PRIVATE KEY|\Z)"
    r"|LS0tLS1CRUdJTi[\w+/=]+"  # PEM in base64, as in a Secret of Kubernetes
    r"|(?:(?<=://)|(?<=:/))[^\s/@:]{0,128}:\S{0,256}(?=@)"  # user and password of a URL
    r"|(?<=[?&]sig=)[\w%+/=-]+"  # a shared access signature of Azure
    r"|whsec_[\w+/=]{16,}"  # the secret of a webhook
    r"|(?<=priv-key=)[\w+/-]+=+"  # a key in base64 within auth-token
)
_SEARCHED_BEFORE: Final = 16_000
"""Characters before a cut in which a secret may begin. A key with its certificates is shorter."""
_SEARCHED_AFTER: Final = 512
"""Characters after a cut that may be needed to recognize a secret, such as the @ after a password."""
_HIDDEN_FLAGS: Final = r"--?discovery(-password|-user|-token)?"


@final
class Secret:
    """A password or token. Printing, formatting or logging it never shows its text."""

    __slots__ = ("_text",)

    def __init__(self, text: str = "") -> None:
        self._text = text

    def reveal(self) -> str:
        """Return the text, for the code that sends or checks it."""
        return self._text

    def __repr__(self) -> str:
        return REDACTED if self._text else ""

    def __bool__(self) -> bool:
        return bool(self._text)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Secret) and self._text == other._text

    def __hash__(self) -> int:
        return hash(self._text)


def without_secrets(text: str) -> str:
    """Return *text* without private keys of age and in PEM, and without credentials in URLs."""
    return re.sub(_RECOGNIZABLE, REDACTED, text)


def shown_part(text: str, start: int, end: int) -> str:
    """Return `text[start:end]` without secrets, also those that a cut would make unrecognizable.

    Only the surroundings are searched, because a client can choose texts of megabytes.
    """
    pieces = []
    for found in re.compile(_RECOGNIZABLE).finditer(text, max(start - _SEARCHED_BEFORE, 0), end + _SEARCHED_AFTER):
        if found.end() > start and found.start() < end:
            pieces += [text[start : found.start()], REDACTED]
            start = found.end()
    return "".join([*pieces, text[start:end]])


def shown_beginning(data: bytes, bytes_max: int) -> bytes:
    """Return *data* for the log. If it has more than *bytes_max*, return that beginning without secrets."""
    if len(data) <= bytes_max:
        return data
    return shown_part(data[: bytes_max + _SEARCHED_AFTER].decode("latin-1"), 0, bytes_max).encode("latin-1")


def shown_arguments(arguments: list[str]) -> list[str]:
    """Return the command line of a member without secrets."""
    shown = []
    for before, argument in zip(["", *arguments], arguments, strict=False):
        flag, equals, _ = argument.partition("=")
        if re.fullmatch(_HIDDEN_FLAGS, before):
            shown.append(REDACTED)
        elif equals and re.fullmatch(_HIDDEN_FLAGS, flag):
            shown.append(f"{flag}={REDACTED}")
        else:
            shown.append(without_secrets(argument))
    return shown


def shown_path(path: str) -> str:
    """Return the name of a secret's unreadable file for a message, unless it may be the secret in place of its path."""
    return path if re.fullmatch(r"(?:~|\.{0,2})/[\w. -]+/[\w./ -]+", path) else "(name not shown)"
