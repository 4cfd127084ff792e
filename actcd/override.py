"""``@override``, which Python's own typing has from 3.12 on.

It marks a method that a base class documents.  The type checker verifies that the base class has this method.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from typing_extensions import override
else:

    def override(method):  # noqa: ANN001, ANN201 - the signature is typing's
        """Return *method* unchanged."""
        return method


__all__ = ["override"]
