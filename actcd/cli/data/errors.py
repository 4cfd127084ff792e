"""Why a command refuses its data.  Each text is for the operator.

The operations that raise these errors are slow to import, and most commands need none of them.
"""


class NotUsable(Exception):
    """The data at a path is not suitable for the command."""


class NotConvertible(Exception):
    """The data directory cannot be converted."""


class RestoreError(Exception):
    """The snapshot cannot be restored with these options."""
