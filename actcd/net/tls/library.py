"""Whether the package cryptography can be used.  actcd-client does not require it, so any release may be installed."""

from __future__ import annotations

from typing import Final

RELEASE_MIN: Final = 42


def has_cryptography() -> bool:
    try:
        from cryptography import __version__

        if int(__version__.partition(".")[0]) < RELEASE_MIN:
            return False
        import cryptography.x509  # noqa: F401 - its compiled part may be for another Python
    except ImportError:
        return False
    return True
